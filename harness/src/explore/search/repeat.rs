//! Repeats the last episodes of a round whose failure the machine may have caused, with no other job running (`run::machine_failure`).
//!
//! The steps are kept in the round's directory, so a search that is resumed still repeats them.

use super::{Begun, Search};
use crate::exit::{At as _, Result};
use crate::explore::known::avoidance;
use crate::explore::replay::Replay;
use crate::explore::trials::MIN_REPETITIONS;
use crate::spec::TestSpec;
use nemesis::explore::{Avoided, Episode, Explorer};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};
use testbed::disk::Point;

const SPEC: &str = "repeat.yaml";
const MIN_TIME: Duration = Duration::from_secs(15);
/// Maximum number of repeats of one round while they prove nothing.
const MAX_RUNS: usize = 2;
/// Maximum share of the time for repeats in a search that has failed anyway. No other job runs beside them.
const MAX_SHARE: f64 = 0.2;

/// Writes the files that repeat these episodes into the directory of their round.
pub(super) fn save(directory: &Path, round: &TestSpec, episodes: &[Episode]) -> Result<()> {
    let replay = Replay::new(episodes, round);
    // A scenario is named after its file.
    let scenario = format!("repeat/{}.yaml", replay.scenario.name());
    std::fs::create_dir_all(directory.join("repeat")).harness_at(directory)?;
    let spec = replay.spec(round, &scenario, MIN_TIME, MIN_REPETITIONS);
    let mut files = vec![(SPEC, serde_yaml::to_string(&spec)?)];
    if !replay.scenario.is_empty() {
        files.push((&scenario, replay.scenario.to_yaml()));
    }
    files.into_iter().try_for_each(|(name, text)| {
        let path = directory.join(name);
        std::fs::write(&path, text).harness_at(&path)
    })
}

impl Search<'_> {
    /// Returns the directory of the round that must be repeated next.
    pub(super) fn next_to_repeat(&self) -> Option<String> {
        let rounds = &self.summary.rounds;
        let repeats = |run: &str| {
            let repeats = rounds
                .iter()
                .filter(|round| round.repeats.as_deref() == Some(run));
            repeats.count()
        };
        let earlier = rounds.iter().filter(|round| round.repeats.is_some());
        let spent: f64 = earlier.map(|round| round.seconds).sum();
        let allowed = MAX_SHARE * self.began.elapsed().as_secs_f64() - spent;
        let has_failed = !self.summary.findings.is_empty() && self.unidentified.is_empty();
        let open = self.summary.rounds_to_repeat();
        let open = open.filter(|round| !has_failed || round.seconds < allowed);
        let mut open = open.map(|round| &round.run);
        let has_files = |run: &str| self.launcher.store.path().join(run).join(SPEC).exists();
        open.find(|run| repeats(run) < MAX_RUNS && has_files(run))
            .cloned()
    }

    pub(super) fn begin_repeat(&mut self, run: String) -> Result<Begun> {
        let spec = TestSpec::read(&self.launcher.store.path().join(&run).join(SPEC))?;
        let syncs = avoidance::syncs(&self.summary);
        let progress = self.launcher.session.progress();
        progress.phase("repeat", &format!("the end of {run}, alone"));
        Ok(Begun {
            repeats: Some(run),
            ..self.begin_replay(spec, syncs)?
        })
    }

    /// Begins a round that repeats the scenario of a spec, while the disks sync after these points.
    pub(super) fn begin_replay(&mut self, spec: TestSpec, syncs: Vec<Point>) -> Result<Begun> {
        let explorer = spec.scenario()?.map_or_else(
            || {
                let explorer = Explorer::new(|_| true);
                explorer.set_scenarios([]);
                explorer
            },
            Explorer::repeating,
        );
        explorer.avoid(Avoided {
            syncs,
            ..Avoided::default()
        });
        let index = self.summary.rounds.len();
        Ok(Begun {
            new_index: None,
            avoided_for: Default::default(),
            seed: workloads::seed::derive(self.header.seed, &format!("repeat {index}"))
                % 1_000_000_000,
            spec,
            explorer: Arc::new(explorer),
            at: Instant::now(),
            repeats: None,
            reproduces: None,
        })
    }
}
