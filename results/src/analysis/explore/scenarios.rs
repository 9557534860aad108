//! Counts the episodes of each scenario, and how often each situation was reached.

use crate::records::explore::{EpisodeRecord, Outcome, ScenarioRecord};
use itertools::Itertools;
use serde::{Deserialize, Serialize};

/// The episodes of one scenario. Those that neither survived nor failed are undecided.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct ScenarioCoverage {
    #[serde(flatten)]
    pub scenario: ScenarioRecord,
    pub episodes: u32,
    pub survived: u32,
    pub failed: u32,
    /// Number of episodes that did not run to their end, and the reason of the last.
    pub abandoned: u32,
    pub last_abandoned: Option<String>,
    pub seconds: f64,
    /// Number of the episodes that have survived and ran to their end, and of those that have survived and reached a situation.
    #[serde(default)]
    pub completed: u32,
    #[serde(default)]
    pub with_situation: u32,
}

/// The episodes that reached one situation.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct SituationCoverage {
    pub name: String,
    pub reached: u32,
    pub survived: u32,
    pub failed: u32,
    /// The proof of the first episode that reached it.
    pub proof: Option<String>,
    /// Why the cluster allows none of the scenarios that lead to it.
    pub unavailable: Option<String>,
}

pub(super) fn scenarios(
    known: &[ScenarioRecord],
    episodes: &[EpisodeRecord],
) -> Vec<ScenarioCoverage> {
    let coverage = known.iter().map(|scenario| {
        let own = || {
            episodes
                .iter()
                .filter(|episode| episode.scenario == scenario.name)
        };
        let abandoned = || own().filter_map(|episode| episode.abandoned.as_ref());
        ScenarioCoverage {
            scenario: scenario.clone(),
            episodes: own().count() as u32,
            survived: count(own(), Outcome::Survived),
            failed: count(own(), Outcome::Failed),
            abandoned: abandoned().count() as u32,
            completed: count(
                own().filter(|episode| episode.abandoned.is_none()),
                Outcome::Survived,
            ),
            with_situation: count(
                own().filter(|episode| !episode.situations.is_empty()),
                Outcome::Survived,
            ),
            last_abandoned: abandoned().next_back().cloned(),
            seconds: own().fold(0.0, |sum, episode| sum + episode.seconds),
        }
    });
    coverage.collect()
}

pub(super) fn situations(
    known: &[ScenarioRecord],
    episodes: &[EpisodeRecord],
) -> Vec<SituationCoverage> {
    let names = known
        .iter()
        .flat_map(|scenario| &scenario.situations)
        .unique();
    let coverage = names.map(|name| {
        let proof = |episode: &EpisodeRecord| {
            let situation = episode
                .situations
                .iter()
                .find(|situation| situation.name == *name)?;
            Some(situation.proof.clone())
        };
        let reached = || episodes.iter().filter(|episode| proof(episode).is_some());
        let scenarios = known
            .iter()
            .filter(|scenario| scenario.situations.contains(name));
        let reasons =
            Option::<Vec<_>>::from_iter(scenarios.map(|scenario| scenario.unavailable.clone()));
        SituationCoverage {
            name: name.clone(),
            reached: reached().count() as u32,
            survived: count(reached(), Outcome::Survived),
            failed: count(reached(), Outcome::Failed),
            proof: episodes.iter().find_map(proof),
            unavailable: reasons.and_then(|reasons| reasons.into_iter().next()),
        }
    });
    coverage.collect()
}

fn count<'e>(episodes: impl Iterator<Item = &'e EpisodeRecord>, outcome: Outcome) -> u32 {
    episodes
        .filter(|episode| episode.outcome == outcome)
        .count() as u32
}
