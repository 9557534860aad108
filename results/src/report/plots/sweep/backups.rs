//! RPO, RTO and cost against the interval between backups, on one horizontal scale.

use super::scale::Scale;
use super::{FRAME, up_to};
use crate::amounts::{duration, size};
use crate::analysis::statistics::mean;
use crate::analysis::sweep::backups::{BACKUP_INTERVAL, BackupCell};
use crate::report::draw::{Canvas, Color, Line, Plot};
use crate::sweep::Target;

/// The values of one cell in a plot: every measurement, and a bound.
type Values = (Vec<f64>, Option<f64>);

/// The name and the title of a plot, its values, and the target.
type PlotSpec<'a> = (
    &'a str,
    &'a str,
    &'a dyn Fn(&BackupCell) -> Values,
    Option<f64>,
);

/// Returns the plots of cells that differ only in their interval. `suffix` makes their names unique.
pub(crate) fn backups(
    cells: &[&BackupCell],
    target: Target,
    suffix: &str,
    setting: &str,
) -> Vec<Plot> {
    let (interval, kind) = match setting {
        BACKUP_INTERVAL => ("the backup interval", "Backup"),
        _ => (setting, "Uploaded"),
    };
    let rpo = |cell: &BackupCell| {
        let lost = cell.lost.iter().map(|(_, seconds)| seconds * 1e3);
        (
            lost.collect(),
            cell.worst_rpo_s().map(|seconds| seconds * 1e3),
        )
    };
    let rto = |cell: &BackupCell| {
        (
            cell.rto
                .iter()
                .map(|wait_time| wait_time.reading().known())
                .collect(),
            None,
        )
    };
    let bytes = |cell: &BackupCell| (Vec::from_iter(cell.bytes_per_hour()), None);
    let plots: [PlotSpec; 3] = [
        (
            "rpo",
            &format!("RPO against {interval}: each loss, and the mean"),
            &rpo,
            target.rpo_s.map(|seconds| seconds * 1e3),
        ),
        (
            "rto",
            &format!("RTO against {interval}: each restore, and the mean"),
            &rto,
            target.rto_ms,
        ),
        (
            "bytes",
            &format!("{kind} bytes per hour against {interval}"),
            &bytes,
            None,
        ),
    ];
    let scale = Scale::new(cells.iter().map(|cell| cell.interval()));
    let draw = |(name, title, values, target): PlotSpec| {
        let columns = Vec::from_iter(
            cells
                .iter()
                .map(|cell| (scale.x(cell.interval()), values(cell))),
        );
        let all = columns
            .iter()
            .flat_map(|(_, (points, bound))| points.iter().chain(bound))
            .copied();
        let highest = all.reduce(f64::max)?;
        // A distant target would flatten the curve.
        let target = target.filter(|target| *target <= 3.0 * highest);
        Some(Plot::draw(
            format!("backups-{name}{suffix}"),
            title,
            FRAME,
            |canvas: &mut Canvas| {
                let y = up_to(target.into_iter().chain([highest]));
                if name == "bytes" {
                    canvas.rows(&y, y.steps_of_bytes(6), |bytes| size(bytes.round() as u64));
                } else {
                    canvas.rows(&y, y.steps(6), duration);
                }
                scale.draw(canvas);
                let mut key = vec![("measured", Color::Blue)];
                for (x, (points, _)) in &columns {
                    points
                        .iter()
                        .for_each(|point| canvas.dot((*x, y.at(*point)), 3, Color::Blue, 0.5));
                }
                let means = columns
                    .iter()
                    .filter_map(|(x, (points, _))| Some((*x, y.at(mean(points)?))));
                canvas.path(means, Color::Blue, Line::Solid(2));
                let bounds = Vec::from_iter(
                    columns
                        .iter()
                        .filter_map(|(x, (_, bound))| Some((*x, y.at((*bound)?)))),
                );
                if !bounds.is_empty() {
                    canvas.path(bounds, Color::Amber, Line::Dashed(2));
                    key.push(("worst case", Color::Amber));
                }
                if let Some(target) = target {
                    canvas.line(
                        (FRAME.left, y.at(target)),
                        (FRAME.right, y.at(target)),
                        Color::Green,
                    );
                    key.push(("target", Color::Green));
                }
                canvas.key(&key);
            },
        ))
    };
    plots.into_iter().filter_map(draw).collect()
}
