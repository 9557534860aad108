//! Stores the episodes of a run that follows scenarios, and checks that a test's scenario has really run.

use super::faults::adopt_schedule;
use crate::exit::{At as _, Result};
use crate::spec::scenario::STORED;
use crate::spec::stored::SavedSpec;
use checker::{UnknownReason, Verdict};
use itertools::Itertools;
use nemesis::explore::{Episode, Explorer};
use nemesis::scenario::Scenario;
use results::RunDir;
use results::amounts::pluralize;
use results::explore::{EpisodeRecord, Situation, TaskRecord};
use serde::{Deserialize, Serialize};

/// The name of the check in `results.json`.
pub(crate) const CHECK: &str = "scenario";
const FILE: &str = "episodes.json";

#[derive(Serialize, Deserialize)]
struct Episodes {
    /// The situations that the scenario can reach.
    situations: Vec<String>,
    /// Why the cluster did not allow the scenario.
    unavailable: Option<String>,
    episodes: Vec<EpisodeRecord>,
}

pub(crate) fn record(episode: &Episode) -> EpisodeRecord {
    let mut record = EpisodeRecord {
        scenario: episode
            .scenario
            .as_ref()
            .map(Scenario::name)
            .unwrap_or_default()
            .to_owned(),
        seconds: episode.took.as_secs_f64(),
        ..EpisodeRecord::default()
    };
    record.abandoned.clone_from(&episode.abandoned);
    record.unchecked.clone_from(&episode.unchecked);
    record.tasks = Vec::from_iter(episode.tasks.iter().map(|task| {
        let mut record = TaskRecord::new(task.name, task.error.clone());
        record.target_state = Some(task.target_state.to_string());
        record
    }));
    let situations = episode.situations.iter();
    record.situations = situations
        .map(|each| Situation::new(&each.name, &each.proof))
        .collect();
    record
}

/// Writes a scenario into the run directory, and makes the stored spec refer to it.
pub(super) fn adopt_scenario(
    stored: &mut SavedSpec,
    scenario: &Scenario,
    directory: &RunDir,
) -> Result<()> {
    let path = directory.path().join(STORED);
    stored.spec.nemesis = vec![STORED.to_owned()];
    stored.run.nemesis = scenario.kinds().iter().map(ToString::to_string).collect();
    stored.run.unplanned_faults.clear();
    std::fs::write(&path, scenario.to_yaml()).harness_at(&path)
}

/// Stores what an explorer has done. A round gets its steps as its own faults, so that it can be repeated like any
/// other run.
pub(super) fn store(
    stored: &mut SavedSpec,
    explorer: &Explorer,
    summary: &nemesis::ExecutionSummary,
    directory: &RunDir,
) -> Result<()> {
    let episodes = explorer.episodes();
    if let Some(scenario) = explorer.repeated_scenario() {
        stored.run.scheduled_faults = summary.planned as u32;
        let file = Episodes {
            situations: scenario
                .situations()
                .into_iter()
                .map(str::to_owned)
                .collect(),
            unavailable: explorer.why_idle(),
            episodes: episodes.iter().map(record).collect(),
        };
        let path = directory.path().join(FILE);
        return std::fs::write(&path, serde_json::to_vec_pretty(&file)?).harness_at(&path);
    }
    adopt_schedule(stored, summary);
    if episodes.iter().any(|episode| episode.needs_scenario) {
        stored.spec.schedule.clear();
        let scenarios = episodes.iter().flat_map(|episode| &episode.scenario);
        adopt_scenario(stored, &Scenario::concat(scenarios), directory)?;
    }
    Ok(())
}

/// Returns the verdict on a run that has repeated a scenario.
pub(super) fn check(directory: &RunDir) -> Verdict {
    match read(directory) {
        Ok(episodes) => verdict(&episodes),
        Err(error) => Verdict::unknown(
            UnknownReason::Other,
            format!("{FILE} cannot be read: {error}"),
        ),
    }
}

/// Returns how often a run's scenario has run to its end, or `None` if it has no scenario.
pub(super) fn completed(directory: &RunDir) -> Option<u32> {
    let episodes = read(directory).ok()?.episodes.into_iter();
    Some(
        episodes
            .filter(|episode| episode.abandoned.is_none())
            .count() as u32,
    )
}

fn read(directory: &RunDir) -> anyhow::Result<Episodes> {
    Ok(serde_json::from_slice(&std::fs::read(
        directory.path().join(FILE),
    )?)?)
}

fn verdict(file: &Episodes) -> Verdict {
    let episodes = &file.episodes;
    let completed = episodes
        .iter()
        .filter(|episode| episode.abandoned.is_none())
        .count();
    if completed == 0 {
        let abandoned = episodes
            .iter()
            .find_map(|episode| episode.abandoned.as_ref());
        let why = file.unavailable.as_ref().or(abandoned);
        let why = why.map(|why| format!(": {why}")).unwrap_or_default();
        return Verdict::too_little_data(format!("it never ran to its end{why}"));
    }
    let reached = || episodes.iter().flat_map(|episode| &episode.situations);
    let ran = format!(
        "{completed} of {} ran to the end",
        pluralize(episodes.len(), "repetition")
    );
    if reached().next().is_none() && !file.situations.is_empty() {
        let names = file
            .situations
            .iter()
            .map(|name| format!("`{name}`"))
            .join(" or ");
        return Verdict::too_little_data(format!("{ran}, but none was proved to reach {names}"));
    }
    let situations = reached()
        .unique_by(|situation| &situation.name)
        .map(|first| {
            let count = reached().filter(|other| other.name == first.name).count();
            format!(
                "; `{}` was reached {} (first: {})",
                first.name,
                pluralize(count, "time"),
                first.proof
            )
        });
    let mut verdict = Verdict::valid();
    verdict.reason = ran + &String::from_iter(situations);
    verdict
}

#[cfg(test)]
mod tests {
    use super::*;
    use checker::Validity;
    use serde_json::json;

    #[test]
    fn a_scenario_that_never_completes_or_reaches_nothing_is_unknown() {
        let reached = json!({"situations": [{"name": "tail", "proof": "n1 had 3 entries"}]});
        for (episodes, valid, reason) in [
            (json!([]), Validity::Unknown, "never ran"),
            (
                json!([{"abandoned": "no leader"}]),
                Validity::Unknown,
                "its end: no leader",
            ),
            (
                json!([{}]),
                Validity::Unknown,
                "none was proved to reach `tail`",
            ),
            (
                json!([{"abandoned": "no leader"}, reached]),
                Validity::Valid,
                "1 of 2 repetitions",
            ),
        ] {
            let file = json!({"situations": ["tail"], "episodes": episodes});
            let verdict = verdict(&serde_json::from_value(file).unwrap());
            assert!(
                verdict.valid == valid && verdict.reason.contains(reason),
                "{verdict:?}"
            );
        }
    }
}
