//! Where the time of an exploration went.

use crate::amounts::{duration, percent};
use crate::analysis::explore::Summary;
use crate::records::explore::StepTime;
use crate::report::document::{Rows, Section};
use itertools::Itertools;

fn total(summary: &Summary, field: fn(&StepTime) -> f64) -> f64 {
    summary.steps.values().map(field).sum()
}

/// Describes how many clusters ran at once, and what an injection has cost.
pub(super) fn machine_use(summary: &Summary) -> Option<String> {
    let (wall_s, cpu_s) = (
        total(summary, |step| step.wall_s),
        total(summary, |step| step.cpu_s),
    );
    let searching_s = summary.injections as f64 * 60.0 / summary.injections_per_minute()?;
    (wall_s > 0.0).then(|| {
        format!(
            "{:.1} jobs and {:.1} CPUs on average, {} of CPU time for each injection",
            wall_s / searching_s,
            cpu_s / searching_s,
            duration(cpu_s * 1e3 / summary.injections as f64)
        )
    })
}

pub(super) fn steps(summary: &Summary) -> Section {
    let section = Section::new("time", "Where the time went");
    let (wall_s, cpu_s) = (
        total(summary, |step| step.wall_s),
        total(summary, |step| step.cpu_s),
    );
    if wall_s == 0.0 || cpu_s == 0.0 {
        return section;
    }
    let steps = summary
        .steps
        .iter()
        .sorted_by(|(_, a), (_, b)| b.wall_s.total_cmp(&a.wall_s));
    let rows = Rows::new(steps)
        .text("step", |(name, _)| *name)
        .number("wall time", |(_, step)| duration(step.wall_s * 1e3))
        .number("share", |(_, step)| percent(step.wall_s / wall_s))
        .number("CPU time", |(_, step)| duration(step.cpu_s * 1e3))
        .meaning("Of the harness, the servers and the clients. Jobs that run side by side are charged equal parts")
        .number("CPU share", |(_, step)| percent(step.cpu_s / cpu_s));
    section.push_detail(rows)
}
