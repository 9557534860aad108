//! Plots recovery time against the checkpoint interval: each recovery, the means with their confidence intervals, the
//! prediction, and the breakdown into phases.

use super::scale::{Mark, Scale};
use super::{FRAME, color, key, up_to};
use crate::amounts::duration;
use crate::analysis::measure::Recovery;
use crate::records::reading::Reading;
use crate::report::draw::{Axis, Canvas, Color, Font, Line, Plot, Side};
use crate::sweep::{Chart, Curve, CurveCell};
use itertools::Itertools;

/// Plots the recoveries, means and predictions of one scenario.
pub fn durations(chart: &Chart, marks: &[Mark]) -> Plot {
    let curve_cells = || chart.curves.iter().flat_map(|curve| &curve.places);
    let scale = Scale::new(curve_cells().map(|curve_cell| curve_cell.interval));
    let points = curve_cells().flat_map(|curve_cell| &curve_cell.points);
    let predicted = curve_cells().filter_map(|curve_cell| curve_cell.predicted_ms);
    let y = up_to(
        points
            .map(|point| point.waited.reading().known())
            .chain(predicted),
    );
    let (scenario, measure) = (chart.scenario, chart.measure.name());
    let title = format!(
        "{measure} after {scenario} against the checkpoint interval: points, means with 95 % intervals, dashed: predicted"
    );
    Plot::draw(format!("{scenario}-{measure}"), title, FRAME, |canvas| {
        canvas.rows(&y, y.steps(6), duration);
        scale.draw(canvas);
        scale.marks(canvas, marks);
        for (at, curve) in chart.curves.iter().enumerate() {
            draw(canvas, curve, color(at), x_offset(chart, at), &scale, &y);
        }
        let mut key = key(chart.curves.iter().map(|curve| curve.name.as_str()));
        if curve_cells().any(|curve_cell| curve_cell.summary.censored > 0) {
            key.push(("▲ did not finish", Color::Ink));
        }
        canvas.key(&key);
    })
}

/// Returns the horizontal offset that separates curves at the same interval.
fn x_offset(chart: &Chart, curve: usize) -> i32 {
    8 * (2 * curve as i32 - (chart.curves.len() as i32 - 1))
}

fn draw(canvas: &mut Canvas, curve: &Curve, color: Color, x_offset: i32, scale: &Scale, y: &Axis) {
    for curve_cell in &curve.places {
        let x = scale.x(curve_cell.interval) + x_offset;
        for (at, point) in curve_cell.points.iter().enumerate() {
            // A deterministic jitter keeps points with the same duration apart.
            let x = x - 5 + (at as i32 * 7) % 11;
            match point.waited.reading() {
                Reading::AtLeast(ms) => canvas.at_least((x, y.at(ms)), color),
                Reading::Exactly(ms) => canvas.dot((x, y.at(ms)), 2, color, 0.45),
            }
        }
        let summary = &curve_cell.summary;
        if let Some(mean) = summary.mean_ms.map(|mean| y.at(mean)) {
            canvas.bar((x - 8, x + 8), (mean - 1, mean + 1), color, 1.0);
        }
        if let (Some(low), Some(high)) = (summary.mean_low_ms, summary.mean_high_ms) {
            canvas.line((x, y.at(low)), (x, y.at(high)), color);
        }
    }
    let predicted = curve.places.iter().filter_map(|curve_cell| {
        Some((
            scale.x(curve_cell.interval) + x_offset,
            y.at(curve_cell.predicted_ms?),
        ))
    });
    canvas.path(predicted, color, Line::Dashed(1));
}

/// Plots the mean duration of each restart phase. Returns `None` if the servers report no phases.
pub fn phases(chart: &Chart) -> Option<Plot> {
    const COLORS: [Color; 6] = [
        Color::Muted,
        Color::Sky,
        Color::Amber,
        Color::Blue,
        Color::Green,
        Color::Pink,
    ];
    let curve_cells = || chart.curves.iter().flat_map(|curve| &curve.places);
    let order = Vec::from_iter(
        curve_cells()
            .flat_map(reported_phases)
            .map(|(name, _)| name)
            .unique(),
    );
    if order.is_empty() {
        return None;
    }
    let key: Vec<(&str, Color)> = order
        .iter()
        .map(String::as_str)
        .zip(COLORS.into_iter().cycle())
        .collect();
    let scale = Scale::new(curve_cells().map(|curve_cell| curve_cell.interval));
    let total = |curve_cell: &CurveCell| {
        reported_phases(curve_cell)
            .iter()
            .map(|(_, ms)| ms)
            .sum::<f64>()
    };
    let y = up_to(curve_cells().map(total));
    let several = chart.curves.len() > 1;
    let title = format!(
        "Mean phases of a restart after {}, as the servers report them{}",
        chart.scenario,
        if several {
            curve_names(chart)
        } else {
            String::new()
        }
    );
    let name = format!("{}-phases", chart.scenario);
    Some(Plot::draw(name, title, FRAME, |canvas| {
        canvas.rows(&y, y.steps(6), duration);
        scale.draw(canvas);
        for (at, curve) in chart.curves.iter().enumerate() {
            for curve_cell in &curve.places {
                let x = scale.x(curve_cell.interval) + x_offset(chart, at);
                let mut below = 0.0;
                for (name, ms) in reported_phases(curve_cell) {
                    let extent = (y.at(below + ms), y.at(below));
                    let color = key.iter().find(|(known, _)| *known == name);
                    let color = color.map_or(Color::Muted, |(_, color)| *color);
                    canvas.bar((x - 6, x + 6), extent, color, 1.0);
                    below += ms;
                }
                if below > 0.0 && several {
                    let above = (x, y.at(below) - 8);
                    canvas.label(letter(at), above, Font::SMALL.size(10.0), Side::Center);
                }
            }
        }
        let (left, right) = ((FRAME.left, FRAME.bottom), (FRAME.right, FRAME.bottom));
        canvas.line(left, right, Color::Muted);
        canvas.key(&key);
    }))
}

/// Returns the top-level phases that the servers report.
fn reported_phases(curve_cell: &CurveCell) -> Vec<(String, f64)> {
    let recovery = Recovery {
        phases_ms: curve_cell.phases_ms.clone(),
        ..Recovery::default()
    };
    let reported_phases = recovery.phases().filter(|(name, _)| {
        Recovery::part_of(name).is_none() && !matches!(*name, "detect" | "elect")
    });
    reported_phases
        .map(|(name, ms)| (name.to_owned(), ms))
        .collect()
}

fn curve_names(chart: &Chart) -> String {
    let curves = chart.curves.iter().enumerate();
    let mut labels = curves.map(|(at, curve)| format!("{}: {}", letter(at), curve.name));
    format!("; in the order of the curves ({})", labels.join("; "))
}

fn letter(at: usize) -> String {
    char::from(b'a' + (at % 26) as u8).to_string()
}
