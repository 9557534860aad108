//! Plots the costs of each setting against the checkpoint interval.

use super::scale::Scale;
use super::{FRAME, color, key, up_to};
use crate::amounts::rate;
use crate::amounts::{duration, size};
use crate::report::draw::{Line, Plot};
use crate::sweep::{Costs, Spread};
use itertools::Itertools;

/// One metric, plotted against the interval.
struct Panel {
    name: &'static str,
    title: &'static str,
    value: fn(&Costs) -> Option<Spread>,
    text: fn(f64) -> String,
    bytes: bool,
}

const PANELS: [Panel; 4] = [
    Panel {
        name: "cost-throughput",
        title: "Entries committed per second, without faults: means of the controls with 95 % intervals",
        value: |cost| cost.entries_per_s,
        text: rate,
        bytes: false,
    },
    Panel {
        name: "cost-p99",
        title: "Latency at the 99th percentile, without faults",
        value: |cost| cost.p99_ms,
        text: duration,
        bytes: false,
    },
    Panel {
        name: "cost-bytes",
        title: "Checkpoint bytes written by all servers per committed entry",
        value: |cost| without_interval(cost.bytes_per_entry),
        text: bytes,
        bytes: true,
    },
    Panel {
        name: "cost-disk",
        title: "Final size of the largest data directory",
        value: |cost| without_interval(cost.disk_bytes),
        text: bytes,
        bytes: true,
    },
];

fn bytes(value: f64) -> String {
    size(value.round() as u64)
}

fn without_interval(value: Option<f64>) -> Option<Spread> {
    value.map(|mean| Spread::new(mean, None))
}

/// Returns a plot for each metric that has data.
pub fn costs(costs: &[Costs]) -> Vec<Plot> {
    let plots = PANELS.iter().filter_map(|panel| draw(panel, costs));
    plots.collect()
}

fn draw(panel: &Panel, costs: &[Costs]) -> Option<Plot> {
    let shown: Vec<_> = costs
        .iter()
        .filter_map(|cost| Some((cost.name.as_str(), cost.interval?, (panel.value)(cost)?)))
        .collect();
    if shown.is_empty() {
        return None;
    }
    let curves = shown.iter().map(|(name, ..)| *name).unique().collect_vec();
    let scale = Scale::new(shown.iter().map(|(_, interval, _)| *interval));
    let tops = shown
        .iter()
        .map(|(.., spread)| spread.high.unwrap_or(spread.mean));
    let y = up_to(tops);
    Some(Plot::draw(panel.name, panel.title, FRAME, |canvas| {
        let steps = if panel.bytes {
            y.steps_of_bytes(6)
        } else {
            y.steps(6)
        };
        canvas.rows(&y, steps, panel.text);
        scale.draw(canvas);
        for (at, name) in curves.iter().enumerate() {
            let curve_points = shown.iter().filter(|(curve_name, ..)| curve_name == name);
            let mut points: Vec<(i32, Spread)> = curve_points
                .map(|(_, interval, spread)| (scale.x(*interval), *spread))
                .collect();
            points.sort_by_key(|(x, _)| *x);
            let means = points.iter().map(|(x, spread)| (*x, y.at(spread.mean)));
            canvas.path(means.clone(), color(at), Line::Solid(2));
            for (mean, (x, spread)) in means.zip(&points) {
                canvas.dot(mean, 3, color(at), 1.0);
                if let (Some(low), Some(high)) = (spread.low, spread.high) {
                    canvas.line((*x, y.at(low)), (*x, y.at(high)), color(at));
                }
            }
        }
        canvas.key(&key(curves.iter().copied()));
    }))
}
