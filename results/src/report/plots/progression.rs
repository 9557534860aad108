//! Plots one metric over a sequence of runs or suite runs, with its median level between change points.

use super::operations::{latency, throughput};
use super::series::Series;
use super::timeline::Timeline;
use crate::analysis::metrics::{Unit, value};
use crate::analysis::statistics::censored::Reading;
use crate::analysis::statistics::change::{ChangePoint, levels};
use crate::analysis::suite::trend::Trend;
use crate::records::recorded::{Marks, Recorded};
use crate::report::draw::{Color, Font, Frame, Plot, Side, width};
use checker::history::faults::FaultRecord;

/// The value of one run or suite run.
#[derive(Clone, Debug, PartialEq)]
pub struct Dot {
    pub reading: Reading,
    /// Label on the x axis, which is shown if there is room.
    pub label: String,
    /// Whether to highlight the dot by color and shape.
    pub bad: bool,
}

/// Plots the dots at equal distances, regardless of the time between them. There must be at least one.
pub fn progression(title: &str, dots: &[Dot], changes: &[ChangePoint], unit: Unit) -> Plot {
    let readings: Vec<Reading> = dots.iter().map(|dot| dot.reading).collect();
    let known = || readings.iter().map(|reading| reading.known());
    let (lowest, highest) = (
        known().fold(f64::INFINITY, f64::min),
        known().fold(0.0, f64::max),
    );
    // Pad the axis, so that noise does not look like a large change.
    let padding = match ((highest - lowest) * 0.15).max(highest * 0.05) {
        0.0 => 1.0,
        padding => padding,
    };
    let frame = Frame::new(28, 160, 28);
    let y = frame.y((lowest - padding).max(lowest.min(0.0)), highest + padding);
    let x = Frame {
        left: frame.left + 10,
        right: frame.right - 10,
        ..frame
    };
    let x = x.x(0.0, dots.len().saturating_sub(1).max(1) as f64);
    Plot::draw("progression", title, frame, |canvas| {
        canvas.rows(&y, y.steps(4), |number| value(number, unit));
        // Count from the end, so that the newest dot always has a label.
        let labelled = (0..dots.len()).rev().step_by(dots.len().div_ceil(6));
        canvas.columns(&x, labelled.map(|at| at as f64).collect(), |at| {
            dots[at as usize].label.clone()
        });
        for (from, to, level) in levels(&readings, changes) {
            let [from, to] = [from, to].map(|at| x.at(at as f64 - 0.5));
            let y = y.at(level.known());
            canvas.bar((from, to), (y - 1, y + 1), Color::Green, 0.9);
        }
        let mut next_free_x = 0;
        for change in changes {
            let at = x.at(change.at as f64 - 0.5);
            canvas.column(at, Color::Amber);
            let text = format!("since {}", dots[change.at].label);
            let text_width = width(&text);
            // Put the label on the side of the line that has room, and omit it if it would overlap the previous one.
            let (from, anchor_x, side) = if at > (frame.left + frame.right) / 2 {
                (at - 4 - text_width, at - 4, Side::Right)
            } else {
                (at + 4, at + 4, Side::Left)
            };
            if from >= next_free_x {
                next_free_x = from + text_width;
                canvas.label(text, (anchor_x, frame.top - 8), Font::SMALL, side);
            }
        }
        for (at, dot) in dots.iter().enumerate() {
            let point = (x.at(at as f64), y.at(dot.reading.known()));
            let color = if dot.bad { Color::Red } else { Color::Blue };
            match dot.reading {
                Reading::AtLeast(_) => canvas.at_least(point, color),
                Reading::Exactly(_) if dot.bad => canvas.cross(point, 5, color),
                Reading::Exactly(_) => canvas.dot(point, 3, color, 1.0),
            }
        }
    })
}

/// Plots one metric of a test over the suite runs.
pub fn trend(trend: &Trend) -> Plot {
    let Trend { metric, test, .. } = trend;
    let title = format!("{} of {test}: {}", metric.name, metric.help);
    let suite_runs = trend.points.iter().map(|(suite_run, reading)| Dot {
        reading: *reading,
        label: suite_run.clone(),
        bad: false,
    });
    progression(
        &title,
        &suite_runs.collect::<Vec<_>>(),
        &trend.changes,
        metric.unit,
    )
}

/// Returns the throughput and latency plots of a run in progress.
pub fn growing(series: &Series, faults: &[FaultRecord]) -> [Plot; 2] {
    let end = (series.to_s * 1e9) as u64;
    let recorded = Recorded {
        faults: faults.to_vec(),
        marks: Marks {
            load_end: end,
            all_healed: end,
            final_reads_start: end,
            end,
            ..Marks::default()
        },
        ..Recorded::default()
    };
    let time = Timeline::new(&recorded);
    [throughput(series, &time), latency(series, &time)]
}
