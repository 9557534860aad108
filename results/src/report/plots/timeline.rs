//! The parts that all time plots of a run share: the time axis, its bins, and the faults as background bands.

use crate::analysis::measure::{lifecycles, served};
use crate::records::recorded::Recorded;
use crate::report::draw::{Axis, Canvas, Color, Font, Frame, Plot, Side, width};
use checker::history::faults::FaultKind;
use checker::history::observed::Probe;

/// The time axis of a run, in nanoseconds since its start.
pub(super) struct Timeline {
    pub from: u64,
    pub to: u64,
    /// The faults that took effect.
    pub faults: Vec<Band>,
}

pub(super) struct Band {
    pub id: u32,
    pub kind: FaultKind,
    pub color: Color,
    pub from: u64,
    pub to: u64,
    pub targets: String,
}

impl Timeline {
    pub fn new(recorded: &Recorded) -> Self {
        let marks = &recorded.marks;
        let faults = lifecycles(recorded).into_iter().filter_map(|lifecycle| {
            let mut from = lifecycle.effective?;
            // Its follower is cut off long before it is far enough behind.
            if lifecycle.kind == FaultKind::Lag {
                from = lifecycle.intend;
            }
            let to = lifecycle
                .healed
                .or(lifecycle.heal)
                .unwrap_or(lifecycle.window_end);
            Some(Band {
                id: lifecycle.id,
                from,
                to: to.max(from),
                targets: lifecycle.targets.join(" "),
                kind: lifecycle.kind,
                color: lifecycle.traits.color.into(),
            })
        });
        Self {
            from: marks.load_start.saturating_sub(500_000_000),
            to: marks
                .final_reads_start
                .max(marks.load_end)
                .max(marks.load_start + 1_000_000_000),
            faults: faults.collect(),
        }
    }

    /// Returns the frame of a time plot. Only the heights differ between plots.
    pub fn frame(above: i32, values: i32) -> Frame {
        // `cursor.js` assumes the same bottom margin.
        Frame::new(above, values, 26)
    }

    fn axis(&self) -> Axis {
        let [from, to] = [self.from, self.to].map(|time| time as f64 / 1e9);
        Self::frame(0, 0).x(from, to)
    }

    pub fn x(&self, time: u64) -> i32 {
        self.x_of_seconds(time as f64 / 1e9)
    }

    pub(crate) fn x_of_seconds(&self, seconds: f64) -> i32 {
        self.axis().at(seconds)
    }

    /// Returns the length of a bin: about three pixels, but at least 50 ms.
    pub fn bin(&self) -> u64 {
        ((self.to - self.from) / 300).max(50_000_000)
    }

    pub fn bins(&self) -> usize {
        (self.to - self.from).div_ceil(self.bin()) as usize
    }

    /// Returns the bin that contains a time, or `None` if it is outside the axis.
    pub(crate) fn bin_of(&self, time: u64) -> Option<usize> {
        (self.from..self.to)
            .contains(&time)
            .then(|| ((time - self.from) / self.bin()) as usize)
    }

    /// Returns, for each bin, how many of the selected probes were served and how many there were.
    pub fn served(
        &self,
        recorded: &Recorded,
        is_selected: impl Fn(&Probe) -> bool,
    ) -> Vec<(u32, u32)> {
        let mut counts = vec![(0, 0); self.bins()];
        for probe in recorded.probes.iter().filter(|probe| is_selected(probe)) {
            if let Some(bin) = self.bin_of(probe.intended) {
                counts[bin].0 += u32::from(served(probe, &recorded.method));
                counts[bin].1 += 1;
            }
        }
        counts
    }

    /// Merges adjacent bins with equal values, and returns the x range and the value of each group.
    pub(crate) fn merge_bins<T: Copy + PartialEq>(&self, bins: &[T]) -> Vec<((i32, i32), T)> {
        let x = |bin: usize| self.x(self.from + bin as u64 * self.bin());
        let mut from = 0;
        let identical = bins.chunk_by(|a, b| a == b).map(|identical| {
            let begin = from;
            from += identical.len();
            ((x(begin), x(from)), identical[0])
        });
        identical.collect()
    }

    /// Draws a time plot with its legend, the fault bands and the time axis.
    pub(crate) fn time_plot(
        &self,
        name: &str,
        title: impl Into<String>,
        height: i32,
        key: &[(&str, Color)],
        draw: impl FnOnce(&mut Canvas),
    ) -> Plot {
        Plot::draw(name, title, Self::frame(42, height), |canvas| {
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

    /// Draws the faults as bands, labeled with their number and kind. A label is shortened or omitted if the next band
    /// is near.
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

/// Returns the first text that fits into `room`.
pub(super) fn fitting(texts: [String; 2], room: i32) -> Option<String> {
    texts.into_iter().find(|text| width(text) <= room)
}
