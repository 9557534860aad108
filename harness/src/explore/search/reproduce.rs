//! Runs the reproducers of the known findings, one at a time beside the search. Those that get no time come first the next night.

use super::{Begun, Search};
use crate::exit::Result;
use crate::explore::known::{avoidance, file};
use crate::spec::{Setting, Span, TestSpec};
use results::explore::{FIXED_CHANCE, KnownFinding, Summary, has_effect_of};
use std::time::Duration;

/// Reproducers get one part in this many of the time, at most.
const PARTS: u32 = 5;
/// Limits of the time of one reproducer, with its deployment and its checks.
const MIN_TIME: Duration = Duration::from_secs(4);
const MAX_TIME: Duration = Duration::from_secs(90);
/// A reproducer that has never failed runs in one night of this many, with this many repetitions.
const UNPROVEN_PERIOD: u32 = 4;
const UNPROVEN_REPETITIONS: u32 = 5;

/// Returns the known findings whose reproducers are due, with the one that has waited longest at the end.
fn due(summary: &Summary) -> Vec<&KnownFinding> {
    // Without a history of the earlier nights, lots decide.
    let lot = |known: &KnownFinding| {
        workloads::seed::derive(
            0,
            &format!("{} {}", summary.exploration.started, known.name),
        )
    };
    let history = |known| summary.history_of(known).cloned().unwrap_or_default();
    let mut due = Vec::from_iter(summary.exploration.known.iter().filter(|known| {
        let history = history(known);
        // Tonight counts as skipped until it has run.
        match history.skipped {
            0 => false,
            _ if known.total_failure_rate(&history).failed > 0 => true,
            1 if history.passes == 0 => lot(known).is_multiple_of(UNPROVEN_PERIOD.into()),
            nights => nights >= UNPROVEN_PERIOD,
        }
    }));
    due.sort_by_key(|known| lot(known));
    due.sort_by_key(|known| history(known).skipped);
    due
}

impl Search<'_> {
    pub(super) fn due_reproducers(&self) -> Vec<KnownFinding> {
        let has_file =
            |known: &&KnownFinding| file::stored(self.launcher.store.path(), &known.name).exists();
        due(&self.summary)
            .into_iter()
            .filter(has_file)
            .cloned()
            .collect()
    }

    /// Returns how long a reproducer that begins now may run among this many jobs, or `None` if none may begin.
    pub(super) fn time_for_reproducer(&self, jobs: usize) -> Option<Duration> {
        let earlier = self
            .summary
            .rounds
            .iter()
            .filter(|round| round.reproduces.is_some());
        let spent = earlier
            .map(|round| Duration::from_secs_f64(round.share_s.unwrap_or(round.seconds)))
            .sum();
        let unspent = (self.limit() / PARTS).saturating_sub(spent) * jobs as u32;
        let time = unspent.min(self.remaining()).min(MAX_TIME);
        (time >= MIN_TIME + self.overhead.unwrap_or_default()).then_some(time)
    }

    pub(super) fn begin_reproducer(
        &mut self,
        known: &KnownFinding,
        time: Duration,
    ) -> Result<Begun> {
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
        // The rest is for the deployment, the last repetition and the checks.
        spec.time = Span::whole_seconds(time * 2 / 3);
        spec.failure_rate = None;

        // It must be able to fail by its own cause, and by no other.
        let hits = spec
            .scenario()?
            .map(|scenario| scenario.hits())
            .unwrap_or_default();
        let mut syncs = avoidance::syncs(&self.summary);
        syncs.retain(|sync| {
            let disarmed = avoidance::disarmed_point(sync);
            let prevents_tear = hits.iter().any(|(site, action)| {
                Some(&site.point) == disarmed.as_ref() && has_effect_of(action.name(), "torn-write")
            });
            known.matches.missing_sync != Some(sync.to_string()) && !prevents_tear
        });
        let mut begun = self.begin_replay(spec, syncs)?;
        begun
            .explorer
            .limit_repetitions(repetitions.unwrap_or(UNPROVEN_REPETITIONS));
        let what = format!("the reproducer of {}", known.name);
        self.launcher.session.progress().phase("explore", &what);
        begun.reproduces = Some(known.name.clone());
        Ok(begun)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use itertools::Itertools;
    use results::explore::Exploration;
    use serde_json::{from_value, json};

    /// Returns the reproducers that run in twelve nights, each of which has time for one.
    fn nights(failures: &[(&str, u32)]) -> Vec<String> {
        let mut header = Exploration::default();
        for (name, failed) in failures {
            let entry = json!({"name": name, "title": "", "issue": "", "system": "", "matches": {}, "failure-rate": {"failed": failed, "repetitions": 1}});
            header.known.push(from_value(entry).unwrap());
        }
        let nights = (0..12).filter_map(|_| {
            let name = due(&Summary::new(&header, &[]))
                .pop()
                .map(|known| known.name.clone());
            let round = name.as_ref().map(|name| {
                from_value(json!({"entry": "round", "reproduces": {"name": name, "passes": 1}}))
                    .unwrap()
            });
            header.history = Summary::new(&header, round.as_slice()).history;
            name
        });
        nights.collect()
    }

    #[test]
    fn reproducers_take_turns_and_one_that_has_never_failed_runs_every_fourth_night() {
        let order = nights(&[("a", 1), ("b", 1), ("c", 1)]);
        assert!(
            order.len() == 12 && order.windows(3).all(|names| names.iter().all_unique()),
            "{order:?}"
        );
        assert_eq!(nights(&[("a", 0)]).len(), 3);
    }
}
