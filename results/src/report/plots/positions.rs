//! Plots each server's position in the log over time, with the start of the leader's log and the installed snapshots.
//!
//! A follower in a loop of snapshots is a staircase that never reaches the others.

use super::timeline::Timeline;
use crate::amounts::count;
use crate::analysis::measure::installs;
use crate::records::recorded::Recorded;
use crate::report::draw::{Axis, Color, Line, Plot, Point};
use checker::history::observed::Sample;
use itertools::Itertools;

const HEIGHT: i32 = 196;
const COLORS: [Color; 6] = [
    Color::Blue,
    Color::Green,
    Color::Pink,
    Color::Amber,
    Color::Sky,
    Color::Ink,
];

/// Returns `None` if no server reported an applied index.
pub(super) fn draw(recorded: &Recorded, time: &Timeline) -> Option<Plot> {
    let samples = recorded.samples.iter();
    let shown =
        Vec::from_iter(samples.filter(|sample| sample.up && time.bin_of(sample.time).is_some()));
    // A server that is still loading may report 0, which would flatten the plot of a long log.
    let positions = shown
        .iter()
        .filter_map(|sample| sample.applied)
        .filter(|applied| *applied > 0);
    let (low, high) = positions.minmax().into_option()?;
    let nodes = shown
        .iter()
        .map(|sample| sample.node.as_str())
        .sorted()
        .dedup();
    let nodes = Vec::from_iter(nodes.zip(COLORS.into_iter().cycle()));
    let leaders = || {
        shown
            .iter()
            .copied()
            .filter(|sample| sample.role == "leader")
    };
    let mut key = nodes.clone();
    if leaders().any(|sample| sample.first_index.is_some()) {
        key.push(("start of the leader's log", Color::Muted));
    }
    let installed = Vec::from_iter(nodes.iter().flat_map(|(node, _)| installs(recorded, node)));
    if !installed.is_empty() {
        key.push(("snapshot installed", Color::Red));
    }
    let title = "Position of each server in the log over time";
    Some(time.time_plot("positions", title, HEIGHT, &key, |canvas| {
        let y = canvas.frame.y(low as f64, high as f64 + 1.0);
        let whole_steps = y.steps(5).into_iter().filter(|step| step.fract() == 0.0);
        canvas.rows(&y, whole_steps.collect(), |index| count(index as u64));
        for line in lines(time, &y, leaders(), |sample| sample.first_index) {
            canvas.path(line, Color::Muted, Line::Dashed(1));
        }
        for (node, color) in &nodes {
            let own = recorded
                .samples
                .iter()
                .filter(|sample| sample.node == *node);
            for line in lines(time, &y, own, |sample| sample.applied.filter(|_| sample.up)) {
                canvas.path(line, *color, Line::Solid(2));
            }
        }
        for sample in installed
            .iter()
            .filter(|sample| time.bin_of(sample.time).is_some())
        {
            let at = (
                time.x(sample.time),
                y.at(sample.applied.unwrap_or(low) as f64),
            );
            canvas.dot(at, 4, Color::Red, 1.0);
        }
    }))
}

/// Returns the lines through the first sample of each bin. A sample without an index leaves a gap.
fn lines<'a>(
    time: &Timeline,
    y: &Axis,
    samples: impl Iterator<Item = &'a Sample>,
    index: impl Fn(&Sample) -> Option<u64>,
) -> Vec<Vec<Point>> {
    let shown = samples.filter(|sample| time.bin_of(sample.time).is_some());
    let points = shown
        .dedup_by(|a, b| time.bin_of(a.time) == time.bin_of(b.time))
        .map(|sample| Some((time.x(sample.time), y.at(index(sample)? as f64))));
    let points = Vec::from_iter(points);
    let lines = points
        .split(Option::is_none)
        .filter(|line| !line.is_empty());
    lines
        .map(|line| line.iter().flatten().copied().collect())
        .collect()
}
