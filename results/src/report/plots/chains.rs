//! Plots the length of each server's checkpoint chain over time, with one row per node on a common scale.

use super::timeline::Timeline;
use crate::analysis::measure::Results;
use crate::records::recorded::Recorded;
use crate::report::draw::{Color, Font, Plot, Side};

const ROW: i32 = 40;
/// Height of the longest chain within a row.
const MAX_BAR_HEIGHT: u64 = 32;

/// Returns `None` if no server reported a chain.
pub(super) fn draw(recorded: &Recorded, results: &Results, time: &Timeline) -> Option<Plot> {
    let longest = results.checkpoints.all.chain_longest;
    if longest == 0 {
        return None;
    }
    let nodes: Vec<&String> = results.checkpoints.by_node.keys().collect();
    let title = format!(
        "Files in each server's chain of checkpoints over time; a row is {longest} files high"
    );
    let height = nodes.len() as i32 * ROW;
    Some(time.time_plot("chains", title, height, &[], |canvas| {
        let (left, right) = (canvas.frame.left, canvas.frame.right);
        for (row, node) in nodes.iter().enumerate() {
            let floor = canvas.frame.top + (row as i32 + 1) * ROW;
            canvas.label(node, (left - 34, floor - ROW / 2), Font::NAME, Side::Right);
            let full = (left - 8, floor - MAX_BAR_HEIGHT as i32);
            let small = Font::SMALL.size(10.0);
            canvas.label(longest.to_string(), full, small, Side::Right);
            canvas.line((left - 82, floor), (right, floor), Color::Grid);
            for (x, files) in time.merge_bins(&bins(recorded, time, node)) {
                if let Some(files) = files.filter(|files| *files > 0) {
                    let above = floor - (files * MAX_BAR_HEIGHT / longest).max(1) as i32;
                    canvas.bar(x, (above, floor), Color::Blue, 0.35);
                    canvas.line((x.0, above), (x.1, above), Color::Blue);
                }
            }
        }
    }))
}

/// Returns the longest chain in each bin, or `None` where the server did not respond.
fn bins(recorded: &Recorded, time: &Timeline, node: &str) -> Vec<Option<u64>> {
    let mut bins = vec![None; time.bins()];
    for sample in recorded.status_of(node) {
        if let Some(bin) = time.bin_of(sample.time) {
            bins[bin] = bins[bin].max(Some(sample.checkpoint_chain));
        }
    }
    bins
}
