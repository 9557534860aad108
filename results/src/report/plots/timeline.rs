//! What the pictures over the time of a run share: their scale, its bins, and the faults as bands behind them.

use crate::analysis::measure::{lives, served};
use crate::records::recorded::Recorded;
use crate::report::draw::{Axis, Canvas, Color, Font, Frame, Picture, Side, width};
use checker::history::observed::Probe;

/// Times are in nanoseconds since the start.
pub(super) struct Timeline {
    pub from: u64,
    pub to: u64,
    /// Those that took effect.
    pub faults: Vec<Band>,
}

pub(super) struct Band {
    pub id: u32,
    pub kind: String,
    pub color: Color,
    pub from: u64,
    pub to: u64,
    pub targets: String,
}

impl Timeline {
    pub fn of(recorded: &Recorded) -> Self {
        let marks = &recorded.marks;
        let faults = lives(recorded).into_iter().filter_map(|life| {
            let from = life.effective?;
            let to = life.healed.or(life.heal).unwrap_or(life.window_end);
            Some(Band {
                id: life.id,
                from,
                to: to.max(from),
                targets: life.targets.join(" "),
                kind: life.kind,
                color: life.traits.color.into(),
            })
        });
        Self {
            from: marks.load_start.saturating_sub(500_000_000),
            to: marks
                .finale_start
                .max(marks.load_end)
                .max(marks.load_start + 1_000_000_000),
            faults: faults.collect(),
        }
    }

    /// Of all pictures over time: their frame, but for its heights.
    pub fn frame(above: i32, values: i32) -> Frame {
        // The cursor of the page ends as far above the bottom.
        Frame::new(above, values, 26)
    }

    fn axis(&self) -> Axis {
        let [from, to] = [self.from, self.to].map(|time| time as f64 / 1e9);
        Self::frame(0, 0).x(from, to)
    }

    pub fn x(&self, time: u64) -> i32 {
        self.x_of_seconds(time as f64 / 1e9)
    }

    pub fn x_of_seconds(&self, seconds: f64) -> i32 {
        self.axis().at(seconds)
    }

    /// Length of a bin: about three pixels, at least 50 ms.
    pub fn bin(&self) -> u64 {
        ((self.to - self.from) / 300).max(50_000_000)
    }

    pub fn bins(&self) -> usize {
        (self.to - self.from).div_ceil(self.bin()) as usize
    }

    /// The bin of a time, if it is shown.
    pub fn bin_of(&self, time: u64) -> Option<usize> {
        (self.from..self.to)
            .contains(&time)
            .then(|| ((time - self.from) / self.bin()) as usize)
    }

    /// Of each bin, how many of the wanted probes were served, and how many there were.
    pub fn served(&self, recorded: &Recorded, wanted: impl Fn(&Probe) -> bool) -> Vec<(u32, u32)> {
        let mut counts = vec![(0, 0); self.bins()];
        for probe in recorded.probes.iter().filter(|probe| wanted(probe)) {
            if let Some(bin) = self.bin_of(probe.intended) {
                counts[bin].0 += u32::from(served(probe, &recorded.method));
                counts[bin].1 += 1;
            }
        }
        counts
    }

    /// Neighbouring bins that are alike as one stretch of the picture.
    pub fn stretches<T: Copy + PartialEq>(&self, bins: &[T]) -> Vec<((i32, i32), T)> {
        let x = |bin: usize| self.x(self.from + bin as u64 * self.bin());
        let mut from = 0;
        let alike = bins.chunk_by(|a, b| a == b).map(|alike| {
            let begin = from;
            from += alike.len();
            ((x(begin), x(from)), alike[0])
        });
        alike.collect()
    }

    /// A picture with its key, the faults behind it, and the times below.
    pub fn picture(
        &self,
        name: &str,
        title: impl Into<String>,
        height: i32,
        key: &[(&str, Color)],
        draw: impl FnOnce(&mut Canvas),
    ) -> Picture {
        Picture::draw(name, title, Self::frame(42, height), |canvas| {
            canvas.key(key);
            self.shade(canvas);
            self.times(canvas);
            draw(canvas);
        })
    }

    pub fn times(&self, canvas: &mut Canvas) {
        let axis = self.axis();
        canvas.columns(&axis, axis.steps(12), |seconds| format!("{seconds} s"));
    }

    /// The faults as bands, each with its number and kind above it; only the number, or nothing, where the next one is near.
    fn shade(&self, canvas: &mut Canvas) {
        let Frame { top, bottom, .. } = canvas.frame;
        let next = self.faults.iter().skip(1).map(|next| self.x(next.from));
        let ends = next.chain([canvas.frame.width]);
        for (band, end) in self.faults.iter().zip(ends) {
            let (from, to) = (self.x(band.from), self.x(band.to));
            canvas.bar((from, to), (top, bottom), band.color, 0.13);
            canvas.column(from, band.color);
            let texts = [format!("{} {}", band.id, band.kind), band.id.to_string()];
            if let Some(text) = fitting(texts, end - from - 5) {
                canvas.label(text, (from, top - 8), Font::SMALL, Side::Left);
            }
        }
    }
}

/// The first text that has room.
pub(super) fn fitting(texts: [String; 2], room: i32) -> Option<String> {
    texts.into_iter().find(|text| width(text) <= room)
}
