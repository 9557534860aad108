//! The report section on snapshots and checkpoints: how servers caught up, and what checkpoints cost.

use super::returns;
use crate::amounts::{amplification, count, micros, ratio, size};
use crate::analysis::measure::{CatchUp, CatchUpMethod, CheckpointMetrics, FaultSummary, Results};
use crate::report::document::{Facts, Rows, Section, heading, link, strong};
use crate::report::plots::Plots;

pub(super) fn section(results: &Results, plots: &Plots) -> Section {
    let found = &results.checkpoints;
    let all = &found.all;
    let written = found.measured.then(|| {
        format!(
            "{} written; chain of {} files at most, write amplification {}, longest pause {}",
            count(all.written),
            all.chain_longest,
            amplification(all.write_amplification),
            micros(all.longest_pause_us),
        )
    });
    let facts = Facts::default()
        .with_any("caught up", returns::catch_up_summary(results))
        .with_any("margin", returns::closest_race(results))
        .with_any("checkpoints", written);
    let section = Section::new("state", "Snapshots and checkpoints")
        .push(facts)
        .push_detail(heading("How servers caught up"));
    let section = if results.faults.iter().all(|fault| fault.returns.is_empty()) {
        section.push_detail("No server was kept offline for long, and none received a snapshot.")
    } else {
        section
            .explain("A lagging server catches up from the log. If the log no longer reaches back far enough, it receives a snapshot: \
            either a delta with the pages that changed since one of its own checkpoints (the base), or the full state.")
            .push_detail(catch_ups(results))
    };
    let section = section.push_detail(heading("Checkpoints"));
    if found.measured {
        section
            .explain("The bytes written per byte changed, the number of files that a restart would have read, and the longest time \
            for which a checkpoint paused a server.")
            .plots(&plots.chains, true)
            .push_detail(checkpoints(results))
    } else {
        section.push_detail("No server reported checkpoint statistics.")
    }
}

fn catch_ups(results: &Results) -> Rows<(&FaultSummary, &CatchUp)> {
    let faults = results.faults.iter();
    let catch_ups =
        faults.flat_map(|fault| fault.returns.iter().map(move |catch_up| (fault, catch_up)));
    let size_if_known = |bytes: u64| (bytes > 0).then(|| size(bytes));
    Rows::new(catch_ups)
        .number("#", |(fault, _)| {
            link(fault.id, format!("#fault-{}", fault.id))
        })
        .text("fault", |(fault, _)| fault.title())
        .text("server", |(_, catch_up)| &catch_up.node)
        .text("by", |(_, catch_up)| match catch_up.by {
            CatchUpMethod::Log => "log".into(),
            by => strong(by.name()),
        })
        .number("transferred", |(_, catch_up)| size_if_known(catch_up.bytes))
        .number("full size", |(_, catch_up)| {
            size_if_known(catch_up.full_bytes)
        })
        .number("ratio", |(_, catch_up)| ratio(catch_up.ratio))
        .number("caught up", |(fault, _)| {
            results.format_sampled(fault.rto.as_ref().and_then(|rto| rto.rejoin_ms))
        })
        .number("base index", |(_, catch_up)| catch_up.base.map(count))
        .number("snapshots", |(_, catch_up)| catch_up.images.to_string())
        .faint(|(_, catch_up)| catch_up.by == CatchUpMethod::Log)
}

fn checkpoints(results: &Results) -> Rows<(&str, &CheckpointMetrics)> {
    let found = &results.checkpoints;
    let nodes = found
        .by_node
        .iter()
        .map(|(node, metrics)| (node.as_str(), metrics));
    let all = (found.by_node.len() > 1).then_some(("all", &found.all));
    Rows::new(nodes.chain(all))
        .text("server", |(name, _)| *name)
        .number("write amplification", |(_, stats)| {
            amplification(stats.write_amplification)
        })
        .number("longest chain", |(_, stats)| {
            stats.chain_longest.to_string()
        })
        .number("at the end", |(_, stats)| stats.chain_last.to_string())
        .number("longest pause", |(_, stats)| micros(stats.longest_pause_us))
        .number("checkpoints", |(_, stats)| count(stats.written))
        .number("written", |(_, stats)| size(stats.bytes_written))
        .number("changed", |(_, stats)| size(stats.bytes_changed))
}
