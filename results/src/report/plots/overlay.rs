//! Plots for comparisons: the recoveries of both sides aligned at the fault, and the change of each metric with its
//! interval.

use super::rate;
use crate::analysis::compare::aligned::Overlay;
use crate::analysis::compare::{Change, Group, Row, Verdict};
use crate::report::draw::{Color, Font, Frame, Line, Plot, Point, Side};

/// Plots the throughput around the faults of one kind.
pub fn overlay(recovery: &Overlay) -> Plot {
    let sides = [(&recovery.base, Color::Blue), (&recovery.new, Color::Amber)];
    let high = sides
        .iter()
        .flat_map(|(band, _)| band.high.iter().flatten());
    let high = high.copied().fold(10.0, f64::max) * 1.05;
    let from = recovery.from_ms as f64 / 1e3;
    let bin = recovery.bin_ms as f64 / 1e3;
    let bins = recovery.base.median.len();
    let frame = Frame::new(36, 176, 28);
    let x = frame.x(from, from + bins as f64 * bin);
    let y = frame.y(0.0, high);
    let title = format!(
        "Successful operations per second around {}: median of {} faults (base) and {} (new), middle 80 % shaded",
        recovery.kind, recovery.base.faults, recovery.new.faults
    );
    let name = format!("overlay-{}", recovery.kind);
    Plot::draw(name, title, frame, |canvas| {
        canvas.key(&[("base", Color::Blue), ("new", Color::Amber)]);
        canvas.columns(&x, x.steps(20), |second| match second {
            0.0 => "fault".to_owned(),
            second => format!("{second:+} s"),
        });
        canvas.rows(&y, y.steps(4), rate);
        canvas.column(x.at(0.0), Color::Ink);
        for (band, color) in sides {
            let point_at = |(bin_at, rate): (usize, &Option<f64>)| {
                Some((x.at(from + (bin_at as f64 + 0.5) * bin), y.at((*rate)?)))
            };
            let line = |rates: &[Option<f64>]| -> Vec<Point> {
                rates.iter().enumerate().filter_map(point_at).collect()
            };
            let outline = line(&band.high)
                .into_iter()
                .chain(line(&band.low).into_iter().rev());
            canvas.area(outline, color, 0.15);
            canvas.path(line(&band.median), color, Line::Solid(2));
        }
    })
}

/// Plots the relative change of each metric with its interval. Returns `None` if no metric has one.
pub fn changes(group: &Group) -> Option<Plot> {
    const ROW: i32 = 22;
    /// Limits of the axis. It is logarithmic, so halving and doubling are equally far from zero. Arrows mark values
    /// beyond it.
    const AXIS_LIMITS: (f64, f64) = (-0.632, 1.718);
    let known: Vec<(&Row, f64, f64, f64)> = group
        .rows
        .iter()
        // If some metrics have a verdict, omit those that are not comparable.
        .filter(|row| group.not_comparable.is_some() || row.verdict != Verdict::NotComparable)
        .filter_map(|row| match row.change? {
            Change::Relative { value, interval } => {
                let interval = interval?;
                Some((row, value, interval.low, interval.high))
            }
            Change::Absolute { .. } => None,
        })
        .collect();
    if known.is_empty() {
        return None;
    }
    let frame = Frame::new(6, ROW * known.len() as i32 + 8, 28);
    let frame = Frame {
        left: 250,
        right: frame.right - 20,
        ..frame
    };
    let x = frame.x(AXIS_LIMITS.0, AXIS_LIMITS.1).by(f64::ln_1p);
    let title = "Change of each metric from base to new, with its 95 % interval";
    Some(Plot::draw("changes", title, frame, |canvas| {
        let marks = vec![-0.6, -0.4, -0.2, 0.0, 0.25, 0.5, 1.0];
        canvas.columns(&x, marks, |ratio| match ratio {
            0.0 => "same".to_owned(),
            1.0 => "double".to_owned(),
            ratio => format!("{:+.0} %", ratio * 100.0),
        });
        canvas.column(x.at(0.0), Color::Ink);
        for (at, (row, value, low, high)) in known.iter().enumerate() {
            let y = frame.top + 10 + ROW * at as i32;
            let color = match row.verdict {
                Verdict::Regressed => Color::Red,
                Verdict::Improved => Color::Green,
                Verdict::WithinNoise | Verdict::NotJudged | Verdict::NotComparable => Color::Muted,
            };
            let (value, from, to) = (x.at(*value), x.at(*low), x.at(*high));
            canvas.label(&row.metric, (frame.left - 24, y), Font::NAME, Side::Right);
            canvas.bar((from, to), (y - 1, y + 1), color, 0.8);
            let arrow = Font::NAME.size(14.0).color(color);
            if *low < AXIS_LIMITS.0 {
                canvas.label("‹", (from - 8, y - 1), arrow, Side::Center);
            }
            if *high > AXIS_LIMITS.1 {
                canvas.label("›", (to + 8, y - 1), arrow, Side::Center);
            }
            canvas.bar((value - 4, value + 4), (y - 4, y + 4), color, 1.0);
        }
    }))
}
