//! The files that repeat a finding, in the directory of the run that failed.

use super::replay::Replay;
use super::search::Launcher;
use crate::exit::{At as _, Result};
use crate::run::checks::evaluation::CheckedRun;
use crate::run::checks::reproducer;
use crate::spec::stored::SavedSpec;
use crate::spec::{self, TestSpec};
use nemesis::explore::Episode;
use nemesis::scenario::Scenario;
use results::explore::{FailureRate, Finding};
use std::time::Duration;

/// Limits of the time that the spec of a finding allows for its repetitions. It ends at its first violation, or after enough passes.
const FINDING_TIME: (Duration, Duration) = (Duration::from_secs(60), Duration::from_secs(1_800));
const TIMED_REPETITIONS: u32 = 20;

/// The spec repeats the scenario. The timed spec has the
/// same faults as a schedule, and exists only if a schedule can express them.
pub(crate) const FINDING_SPEC: &str = "finding.yaml";
pub(crate) const FINDING_SCENARIO: &str = "finding-scenario.yaml";
pub(crate) const TIMED_SPEC: &str = "finding-timed.yaml";
/// The spec that repeats a whole round, for a finding whose last episodes did not fail alone.
const ROUND_SPEC: &str = "finding-round.yaml";
/// The directory with the scenarios of the other suspect episodes, each named `NUMBER.SCENARIO.yaml`.
const EARLIER_EPISODES: &str = "finding-earlier";

impl Launcher<'_> {
    /// Writes the files of a finding into the directory of the run that failed, and returns the path of its spec.
    pub(super) fn write_finding_specs(
        &self,
        replay: &Replay,
        round: &TestSpec,
        failed: &CheckedRun,
        episode: Option<&Episode>,
        failure_rate: FailureRate,
    ) -> Result<String> {
        let write = |name: &str, text: String| {
            let path = failed.directory.path().join(name);
            std::fs::write(&path, text).harness_at(&path)
        };
        if !replay.scenario.is_empty() {
            write(FINDING_SCENARIO, replay.scenario.to_yaml())?;
        }
        if let Some(timed) =
            episode.and_then(|episode| replay.timed_spec(round, episode, TIMED_REPETITIONS))
        {
            write(TIMED_SPEC, serde_yaml::to_string(&timed)?)?;
        }
        // A repetition may take longer than it did.
        let repetitions = 2 * reproducer::repetitions(failure_rate);
        let mut spec = replay.spec(round, FINDING_SCENARIO, FINDING_TIME.0, repetitions);
        spec.time.0 = spec.time.0.min(FINDING_TIME.1);
        // Without steps, there is nothing to count.
        spec.failure_rate =
            Some(failure_rate).filter(|rate| rate.failed == 0 || !replay.scenario.is_empty());
        write(FINDING_SPEC, serde_yaml::to_string(&spec)?)?;
        Ok(self.relative(&failed.directory.path().join(FINDING_SPEC)))
    }

    /// Writes a spec that repeats all faults of a round, and returns its path.
    pub(super) fn write_round_spec(&self, round: &str) -> Result<String> {
        let directory = results::RunDir::open(&self.store.path().join(round))?;
        let (mut spec, path) = (
            SavedSpec::read(&directory)?.spec,
            directory.path().join(ROUND_SPEC),
        );
        spec.failure_rate = Some(FailureRate::default());
        std::fs::write(&path, serde_yaml::to_string(&spec)?).harness_at(&path)?;
        Ok(self.relative(&path))
    }

    /// Keeps the suspect episodes before the last for `shakedown shrink`.
    pub(super) fn write_earlier_episodes(
        &self,
        failed: &CheckedRun,
        episodes: &[Episode],
    ) -> Result<()> {
        let directory = failed.directory.path().join(EARLIER_EPISODES);
        let scenarios = episodes.iter().flat_map(|episode| &episode.scenario);
        for (number, scenario) in scenarios.filter(|each| !each.is_empty()).enumerate() {
            let path = directory.join(format!("{number}.{}.yaml", scenario.name()));
            std::fs::create_dir_all(&directory).harness_at(&directory)?;
            std::fs::write(&path, scenario.to_yaml()).harness_at(&path)?;
        }
        Ok(())
    }

    /// Returns the spec and the suspect episodes of a finding, unless its run has been removed.
    pub(super) fn read_finding(
        &self,
        finding: &Finding,
    ) -> Result<Option<(TestSpec, Vec<Episode>)>> {
        let directory = self.store.path().join(&finding.run);
        if !directory.join(FINDING_SPEC).exists() {
            return Ok(None);
        }
        let mut spec = TestSpec::read(&directory.join(FINDING_SPEC))?;
        spec.failure_rate = None;
        // A spec only names the file system if its own steps have a power loss.
        if !finding.is_reproduced {
            spec.filesystem =
                TestSpec::read(&results::explore::Store::spec(self.store.path()))?.filesystem;
        }
        let earlier = directory
            .join(EARLIER_EPISODES)
            .read_dir()
            .into_iter()
            .flatten();
        let mut files = Vec::from_iter(earlier.flatten().map(|entry| entry.path()));
        files.sort();
        files.extend(
            spec.scenario_entry()
                .and_then(spec::scenario::file)
                .map(Into::into),
        );
        let mut episodes = Vec::new();
        for file in files {
            let stem = file.file_stem().unwrap_or_default().to_string_lossy();
            let name = stem
                .split_once('.')
                .map(|(_, name)| name)
                .or(finding.scenario.as_deref());
            let episode = Episode {
                scenario: Some(
                    Scenario::parse(name.unwrap_or(&stem), &spec::settings(&file)?, &stem)
                        .usage_at(&file)?,
                ),
                ..Episode::default()
            };
            episodes.push(episode);
        }
        Ok(Some((spec, episodes)))
    }
}
