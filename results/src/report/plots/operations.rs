//! Plots the latency and the throughput of client operations over the course of a run.

use super::rate;
use super::series::Series;
use super::timeline::Timeline;
use crate::amounts::duration;
use crate::report::draw::{Axis, Color, Line, Plot, Point};

/// Plots the latency of the operations that succeeded or timed out, on a logarithmic scale.
pub(super) fn latency(series: &Series, time: &Timeline) -> Plot {
    let title = "Latency of operations over time: median, p99 and maximum";
    let key = [
        ("p50", Color::Blue),
        ("p99", Color::Red),
        ("max", Color::Muted),
    ];
    time.time_plot("latency", title, 196, &key, |canvas| {
        let curves = [(&series.max, 1), (&series.p99, 2), (&series.p50, 2)];
        let known = || {
            curves
                .iter()
                .flat_map(|(ms, _)| ms.iter().flatten().copied())
        };
        let low = 10f64.powf(known().fold(1.0, f64::min).log10().floor());
        let high = known().fold(10.0, f64::max) * 1.3;
        let y = canvas.frame.y(low, high).by(f64::log10);
        canvas.rows(&y, y.powers_of_ten(), duration);
        for ((ms, width), (_, color)) in curves.into_iter().zip(key.into_iter().rev()) {
            // A bin without operations leaves a gap in the line.
            for known in coordinates(series, time, &y, ms).split(Option::is_none) {
                canvas.path(known.iter().flatten().copied(), color, Line::Solid(width));
            }
        }
    })
}

pub(super) fn throughput(series: &Series, time: &Timeline) -> Plot {
    let title = "Operations per second over time: ok, fail and unknown";
    let key = [
        ("ok", Color::Blue),
        ("fail", Color::Pink),
        ("unknown", Color::Red),
    ];
    time.time_plot("throughput", title, 156, &key, |canvas| {
        let curves = [&series.ok, &series.fail, &series.unknown];
        let highest = curves
            .iter()
            .copied()
            .flatten()
            .copied()
            .fold(10.0, f64::max);
        let y = canvas.frame.y(0.0, highest * 1.05);
        canvas.rows(&y, y.steps(5), rate);
        for (rates, (name, color)) in curves.into_iter().zip(key) {
            let rates: Vec<Option<f64>> = rates.iter().copied().map(Some).collect();
            let line: Vec<Point> = coordinates(series, time, &y, &rates)
                .into_iter()
                .flatten()
                .collect();
            if name == "ok" {
                canvas.under(&line, canvas.frame.bottom, color);
            }
            canvas.path(line, color, Line::Solid(2));
        }
    })
}

/// Returns the coordinates of each bin's value, at the center of the bin.
fn coordinates(
    series: &Series,
    time: &Timeline,
    y: &Axis,
    values: &[Option<f64>],
) -> Vec<Option<Point>> {
    let middle = |bin: usize| series.from_s + (bin as f64 + 0.5) * series.bin_s;
    let bins = values.iter().enumerate();
    bins.map(|(bin, value)| Some((time.x_of_seconds(middle(bin)), y.at((*value)?))))
        .collect()
}
