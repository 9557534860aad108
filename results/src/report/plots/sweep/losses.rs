//! Plots the lost writes (RPO) against the checkpoint interval.

use super::scale::Scale;
use super::{FRAME, color, key, up_to};
use crate::amounts::duration;
use crate::report::draw::{Line, Plot};
use crate::sweep::{Chart, CurveCell, Loss};
use itertools::Itertools;

/// The vertical axis reaches at least this far, so that a sweep without a loss has a readable scale.
const MIN_AXIS_MS: f64 = 100.0;

/// Plots the worst loss of each cell of a chart. Returns `None` if no cell has measured one.
pub(crate) fn losses(chart: &Chart, losses: &[Loss]) -> Option<Plot> {
    let worst_ms = |cell: &CurveCell| {
        let loss = losses
            .iter()
            .find(|loss| loss.cell == cell.cell && loss.runs > 0)?;
        Some(loss.worst_seconds * 1e3)
    };
    let cells = || chart.curves.iter().flat_map(|curve| &curve.places);
    let max_ms = cells().filter_map(worst_ms).reduce(f64::max)?;
    let scale = Scale::new(cells().map(|cell| cell.interval));
    let y = up_to([max_ms, MIN_AXIS_MS].into_iter());
    let name = format!("rpo-{}", chart.scenario);
    let title = format!(
        "RPO after {}: the period whose writes the worst run lost",
        chart.scenario
    );
    Some(Plot::draw(name, title, FRAME, |canvas| {
        canvas.rows(&y, y.steps(6), duration);
        scale.draw(canvas);
        for (index, curve) in chart.curves.iter().enumerate() {
            let position = |cell: &CurveCell| Some((scale.x(cell.interval), y.at(worst_ms(cell)?)));
            let points = curve
                .places
                .iter()
                .filter_map(position)
                .sorted()
                .collect_vec();
            if points.len() > 1 {
                canvas.path(points.iter().copied(), color(index), Line::Solid(2));
            }
            for point in points {
                canvas.dot(point, 3, color(index), 1.0);
            }
        }
        canvas.key(&key(chart.curves.iter().map(|curve| curve.name.as_str())));
    }))
}
