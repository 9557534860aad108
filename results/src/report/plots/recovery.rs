//! Plots an overview of all recoveries, each relative to the time at which its fault took effect (t0): detection,
//! election, first success, steady state and catch-up. [`super::milestones`] plots a single fault in detail.

use crate::amounts::duration;
use crate::analysis::measure::{FaultSummary, Results, Rto};
use crate::report::draw::{Axis, Canvas, Color, Font, Frame, Plot, Side};

const ROW: i32 = 32;

/// Maximum number of faults in the overview, to keep it readable.
const ROWS_MAX: usize = 60;

/// Returns a frame with room for a name on the left and a value on the right.
pub(super) fn frame(above: i32, values: i32, right: i32) -> Frame {
    let frame = Frame::new(above, values, 26);
    Frame {
        left: 232,
        right: frame.right - right,
        ..frame
    }
}

/// Returns an axis in milliseconds, from `before` ahead of t0 to slightly past `longest`.
pub(super) fn since_fault(frame: &Frame, before: f64, longest: f64) -> Axis {
    frame.x(-before, longest.max(50.0) * 1.02)
}

/// Draws the labels of the time axis.
pub(super) fn times(canvas: &mut Canvas, x: &Axis) {
    let steps: Vec<f64> = x.steps(9).into_iter().filter(|ms| *ms >= 0.0).collect();
    let use_seconds = steps.get(1).is_some_and(|step| *step >= 100.0);
    canvas.columns(x, steps, |ms| match ms {
        0.0 => "t0".to_owned(),
        ms if use_seconds => format!("{} s", (ms / 10.0).round() / 100.0),
        ms => format!("{ms} ms"),
    });
}

/// The times of one fault, relative to its t0.
struct Times<'a> {
    fault: &'a FaultSummary,
    rto: &'a Rto,
    heal: Option<f64>,
    healed: Option<f64>,
    first_write: Option<f64>,
}

impl<'a> Times<'a> {
    fn new(results: &Results, fault: &'a FaultSummary) -> Option<Self> {
        let (rto, t0) = (fault.rto.as_ref()?, fault.effective_ms?);
        let after = |time: Option<f64>| time.map(|time| (time - t0).max(0.0));
        Some(Self {
            fault,
            rto,
            heal: after(fault.heal_ms),
            healed: after(fault.healed_ms),
            first_write: rto
                .first_write_ms
                .filter(|ms| *ms >= results.rto.resolution_ms),
        })
    }

    /// Returns the time at which the targets had caught up.
    fn rejoined(&self) -> Option<f64> {
        Some(self.heal? + self.rto.rejoin_ms?)
    }

    fn elected(&self) -> Option<f64> {
        Some(self.rto.detect_ms.unwrap_or_default() + self.rto.elect_ms?)
    }

    fn longest(&self) -> f64 {
        let persistent = [
            self.rto.first_success_kept_ms,
            self.rto.first_success_new_ms,
        ];
        [
            self.healed,
            self.rejoined(),
            self.rto.steady_ms,
            self.first_write,
            self.elected(),
        ]
        .into_iter()
        .chain(persistent)
        .flatten()
        .fold(0.0, f64::max)
    }
}

const PHASES: [(&str, Color); 5] = [
    ("until detected", Color::Amber),
    ("electing", Color::Pink),
    ("until a write", Color::Red),
    ("until steady", Color::Blue),
    ("catching up", Color::Green),
];

/// Plots one row per fault. Faults that do not count toward the RTO are dimmed.
pub(super) fn overview(results: &Results) -> Option<Plot> {
    let mut all: Vec<Times<'_>> = results
        .faults
        .iter()
        .filter_map(|fault| Times::new(results, fault))
        .collect();
    if all.is_empty() {
        return None;
    }
    let total = all.len();
    if total > ROWS_MAX {
        all.sort_by(|a, b| b.rto.downtime_ms().total_cmp(&a.rto.downtime_ms()));
        all.truncate(ROWS_MAX);
        all.sort_by_key(|times| times.fault.id);
    }
    let title = if total > ROWS_MAX {
        format!("Recovery from the {ROWS_MAX} slowest of {total} faults")
    } else {
        "Recovery from each fault, from the moment it took effect".to_owned()
    };
    let frame = frame(30, all.len() as i32 * ROW, 96);
    let x = since_fault(
        &frame,
        0.0,
        all.iter().map(Times::longest).fold(0.0, f64::max),
    );
    let values = frame.right + 12;
    Some(Plot::draw("recovery", title, frame, |canvas| {
        canvas.key_from(10, &PHASES);
        canvas.label(
            "first success",
            (values, 12),
            Font::SMALL.size(12.0),
            Side::Left,
        );
        times(canvas, &x);
        for (row, times) in all.iter().enumerate() {
            let y = frame.top + row as i32 * ROW;
            let middle = y + ROW / 2;
            let fault = times.fault;
            let name = format!(
                "{}  {} {}",
                fault.id,
                fault.title(),
                shortened(&fault.targets)
            );
            let ink = if times.rto.due {
                Color::Ink
            } else {
                Color::Muted
            };
            canvas.label(name, (10, middle), Font::NAME.color(ink), Side::Left);
            // Draw the duration of the fault as a pale background bar.
            let until = times.healed.unwrap_or(times.rto.window_ms);
            let fault_span = (x.at(0.0), x.at(until));
            canvas.bar(fault_span, (y + 2, y + ROW - 2), fault.color().into(), 0.13);
            segments(canvas, &x, times, (y + 6, y + ROW - 12));
            if let (Some(heal), Some(rejoined)) = (times.heal, times.rejoined()) {
                let catch_up_span = (x.at(heal), x.at(rejoined));
                canvas.bar(
                    catch_up_span,
                    (y + ROW - 10, y + ROW - 5),
                    Color::Green,
                    1.0,
                );
            }
            let resolution = results.rto.resolution_ms;
            let (value, color) = match (times.first_write, times.rto) {
                (Some(ms), _) => (duration(ms), Color::Ink),
                (None, rto) if rto.below_resolution && !rto.due => {
                    ("no outage".to_owned(), Color::Muted)
                }
                (None, rto) if rto.first_write_ms.is_some() => {
                    (format!("< {}", duration(resolution)), Color::Muted)
                }
                (None, rto) if !rto.censored.is_empty() => {
                    (format!("> {}", duration(rto.window_ms)), Color::Red)
                }
                _ => ("unknown".to_owned(), Color::Muted),
            };
            let font = Font::NAME.size(13.0).color(color);
            canvas.label(value, (values, middle), font, Side::Left);
        }
    }))
}

/// Draws the outage in segments until detection, election and the first write, and then a thinner bar until steady state.
fn segments(canvas: &mut Canvas, x: &Axis, times: &Times<'_>, y: (i32, i32)) {
    let is_censored = times.rto.is_censored("first_write");
    let outage_end = times
        .first_write
        .or(is_censored.then_some(times.rto.window_ms));
    let mut from = 0.0;
    if let Some(first) = outage_end {
        for (to, color) in [
            (times.rto.detect_ms, Color::Amber),
            (times.elected(), Color::Pink),
            (outage_end, Color::Red),
        ] {
            if let Some(to) = to.map(|to| to.min(first)).filter(|to| *to > from) {
                canvas.bar((x.at(from), x.at(to)), y, color, 1.0);
                from = to;
            }
        }
    }
    if let Some(steady) = times.rto.steady_ms.filter(|steady| *steady > from) {
        let middle = (y.0 + y.1) / 2;
        let until = (x.at(from), x.at(steady));
        canvas.bar(until, (middle - 2, middle + 2), Color::Blue, 1.0);
    }
}

fn shortened(targets: &[String]) -> String {
    match targets.len() {
        0..=3 => targets.join(" "),
        n => format!("{} +{}", targets[..2].join(" "), n - 2),
    }
}
