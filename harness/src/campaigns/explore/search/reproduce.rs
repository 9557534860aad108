//! Runs the reproducers of the known findings, each as a round, before the search begins.

use super::{Begun, Search};
use crate::campaigns::explore::known::{avoidance, file};
use crate::exit::Result;
use crate::spec::{Setting, Span, TestSpec};
use results::explore::{FIXED_CHANCE, KnownFinding, Trigger};
use std::time::Duration;

/// Limits of the time of one reproducer. Together they get half of the search's time, if that is in between.
const TIME_RANGE: (Duration, Duration) = (Duration::from_secs(20), Duration::from_secs(90));
/// A reproducer that can show a fix in this many repetitions need not share that time. With the bug, it fails early.
const QUICK_REPETITIONS: u32 = 15;
/// The repetitions of a reproducer that has never failed.
const DEFAULT_REPETITIONS: u32 = 5;

impl Search<'_> {
    /// Returns the known findings whose reproducers have not run.
    pub(super) fn unreproduced(&self) -> Vec<KnownFinding> {
        let has_run = |known: &KnownFinding| {
            let mut rounds = self
                .summary
                .rounds
                .iter()
                .flat_map(|round| &round.reproduces);
            rounds.any(|round| round.name == known.name)
        };
        let directory = self.launcher.store.path();
        let known = self.header.known.iter().rev();
        let open =
            known.filter(|known| file::stored(directory, &known.name).exists() && !has_run(known));
        open.cloned().collect()
    }

    pub(super) fn begin_reproducer(&mut self, known: &KnownFinding) -> Result<Begun> {
        let mut spec = TestSpec::read(&file::stored(self.launcher.store.path(), &known.name))?;
        // The exploration decides which build is tested, and where.
        let base = &self.spec;
        (spec.system, spec.env, spec.inventory) = (
            base.system.clone(),
            base.env.clone(),
            base.inventory.clone(),
        );
        spec.upgrade_to = spec.upgrade_to.and(base.upgrade_to.clone());
        let fixed = self.header.settings.iter();
        (spec.settings).extend(fixed.map(|(name, value)| (name.clone(), Setting(value.clone()))));
        let history = self.summary.history_of(known).cloned().unwrap_or_default();
        let repetitions = known
            .total_failure_rate(&history)
            .repetitions_for(FIXED_CHANCE / 2.0);
        let is_quick =
            history.fixed.is_none() && repetitions.is_some_and(|count| count <= QUICK_REPETITIONS);
        let parts = if is_quick {
            2
        } else {
            2 * self.header.known.len() as u32
        };
        let share = Duration::from_secs_f64(self.header.time_s) / parts;
        (spec.time, spec.failure_rate) = (
            Span::whole_seconds(share.clamp(TIME_RANGE.0, TIME_RANGE.1)),
            None,
        );

        // It must fail by its own cause.
        let mut syncs = avoidance::syncs(&avoidance::triggers(&self.summary));
        syncs.retain(|point| known.matches.trigger() != Trigger::MissingSync(&point.to_string()));
        let mut begun = self.begin_replay(spec, syncs)?;
        nemesis::internal::limit_repetitions(
            &begun.explorer,
            repetitions.unwrap_or(DEFAULT_REPETITIONS),
        );
        let what = format!("the reproducer of {}", known.name);
        self.launcher.session.progress().phase("explore", &what);
        begun.reproduces = Some(known.name.clone());
        Ok(begun)
    }
}
