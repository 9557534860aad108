//! The panel of the race between an install and the compaction of the log.

use super::COLORS;
use super::panel::{Area, Columns, Drawn, Panel, Series};
use super::scale::Scale;
use crate::analysis::experiment::{Rejoin, Row};
use crate::records::experiment::Metric;
use crate::records::measurement::Measurement;
use crate::report::experiment::tables::short;

const TITLE: &str = "Rejoining: the log must outlast an install. On top: the write rate up to which a follower rejoins";
/// The scale leaves room above the highest value for the rates, by this factor.
const HEADROOM: f64 = 4.0;

pub(super) fn draw(area: &Area<'_>, rows: &[&Row], columns: &Columns) -> Drawn {
    let rejoins = Vec::from_iter(rows.iter().map(|row| row.rejoin.unwrap_or_default()));
    let series = |metric: Metric, color, value: fn(&Rejoin) -> Measurement| Series {
        name: metric.title().into(),
        color,
        values: rejoins.iter().map(value).collect(),
        samples: Vec::new(),
    };
    let all = [
        series(Metric::RetainedLog, COLORS[0], |rejoin| {
            rejoin.retained_log_s
        }),
        series(Metric::Install, COLORS[5], |rejoin| rejoin.install_s),
    ];
    let values = || all.iter().flat_map(Series::all_values);
    let scale = Scale::logarithmic(values().chain(values().map(|seconds| HEADROOM * seconds)));
    let mut panel = Panel::new(area, TITLE, columns, scale, &|seconds| {
        Metric::Install.format(*seconds)
    })?;
    panel.plot(&all, &[])?;
    let rates = rejoins.iter().map(|rejoin| rejoin.max_writes_per_s);
    panel.head_columns(rates.map(|rate| short(Metric::RejoinRate, rate)))
}
