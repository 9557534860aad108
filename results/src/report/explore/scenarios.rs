//! The sections on the scenarios of an exploration, and on the situations that they have reached.

use crate::amounts::duration;
use crate::analysis::explore::{ScenarioCoverage, SituationCoverage, Summary};
use crate::report::document::{Rows, Section, Text, bad};
use itertools::Itertools;
use std::collections::BTreeMap;

pub(super) fn situations(summary: &Summary) -> Section {
    let section = Section::new("situations", "Situations");
    let possible = Vec::from_iter(
        summary
            .situations
            .iter()
            .filter(|each| each.unavailable.is_none()),
    );
    if possible.is_empty() {
        return section;
    }
    let rows = Rows::new(possible)
        .text("situation", |each: &&SituationCoverage| &each.name)
        .number("reached", |each| each.reached)
        .meaning("Episodes in which the servers' status or the clients' results proved it")
        .number("failed", |each| failures(each.failed))
        .text("first proof", |each| {
            each.proof.as_deref().unwrap_or("not reached")
        })
        .stacked();
    section.push(rows)
}

pub(super) fn scenarios(summary: &Summary) -> Section {
    let section = Section::new("scenarios", "Scenarios");
    let possible = Vec::from_iter(
        summary
            .scenarios
            .iter()
            .filter(|each| each.scenario.unavailable.is_none()),
    );
    if possible.is_empty() {
        return section;
    }
    let rows = Rows::new(possible)
        .text("scenario", |each: &&ScenarioCoverage| &each.scenario.name)
        .number("episodes", |each| each.episodes)
        .number("failed", |each| failures(each.failed))
        .number("abandoned", |each| each.abandoned)
        .meaning("Episodes in which a step could not complete, such as a wait for a leader. That is no violation")
        .number("took", |each| duration(each.seconds * 1e3))
        .text("what happens", |each| &each.scenario.about)
        .stacked();
    section.push_detail(rows)
}

/// Returns the results of each maintenance task, by its name.
pub(super) fn task_results(summary: &Summary) -> BTreeMap<&str, Vec<Option<&str>>> {
    let results = (summary.tasks.iter()).map(|task| (task.name.as_str(), task.error.as_deref()));
    results.into_group_map().into_iter().collect()
}

/// Returns how often a task has met a server in this state.
pub(super) fn pair_count(summary: &Summary, task: &str, state: &str) -> usize {
    summary
        .tasks
        .iter()
        .filter(|each| each.name == task && each.target_state.as_deref() == Some(state))
        .count()
}

pub(super) fn tasks(summary: &Summary) -> Section {
    let (section, results) = (Section::new("tasks", "Tasks"), task_results(summary));
    if results.is_empty() {
        return section;
    }
    let mut rows = Rows::new(results)
        .text("task", |(name, _)| *name)
        .number("started", |(_, errors)| errors.len())
        .number("done", |(_, errors)| {
            errors.iter().filter(|error| error.is_none()).count()
        })
        .meaning("The others were skipped, refused or blocked. That is no violation");
    for state in &summary.reach.target_states {
        rows = rows.number(state, |(name, _)| match pair_count(summary, name, state) { 0 => bad("never"), count => Text::from(count) }).meaning("How often it began while its target was in this state. For a task without a target, any server counts");
    }
    let rows = rows
        .text("last error", |(_, errors)| {
            errors
                .iter()
                .rev()
                .find_map(|error| *error)
                .unwrap_or_default()
        })
        .stacked();
    section.push_detail(rows)
}

fn failures(count: u32) -> Text {
    if count == 0 {
        Text::from("0")
    } else {
        bad(count)
    }
}
