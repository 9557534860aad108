//! Finds the RPO. If a trial's own crash has lost something or could have, but not at the worst moment, further clones crash until one has hit it.

use super::crashes::{CrashTrial, Parts};
use crate::exit::Result;
use crate::experiment::crash::intervals::{MAX_CYCLE_SHARE, is_time, writes_per_unit};
use crate::experiment::crash::{Crash, Loss, Moment};
use results::Measurement;
use results::experiment::{Fault, Metric};
use std::time::Duration;

/// The load before a crash at no particular moment.
const LOAD_TIME: Duration = Duration::from_millis(2_400);
/// With an RPO to decide, a cycle may take this share of the time budget.
const MAX_CYCLE_SHARE_FOR_TARGET: f64 = 0.06;
/// A longer cycle gets a load of this multiple of the RPO, so that a store which misses it can be seen to.
const RPO_MARGIN: f64 = 1.25;
/// A simulated disk would prolong the checkpoints of a larger state, and with them the loss.
const MAX_SIMULATED_STATE_BYTES: u64 = 16 << 20;

impl CrashTrial<'_> {
    /// Adds the RPO to the trial of the power loss, or else to that of the kill. With `has_bound`, no further crash can improve it.
    pub(super) async fn find_worst_loss(
        &self,
        search: &mut Search,
        parts: &mut Parts,
        has_bound: bool,
    ) -> Result<()> {
        let (restarts, checked) = (self.trials.restarts(), self.checked);
        let lacks_restart = |parts: &Parts| {
            parts
                .get(&Fault::PowerLoss)
                .is_some_and(|part| part.value(Metric::Rto).is_none())
        };
        loop {
            let next = match search.next() {
                _ if lacks_restart(parts) => (Crash::PowerLoss, search.moment_of_power_loss()),
                Some(next) if !has_bound => next,
                _ => break,
            };
            let writer = restarts.start_variant(checked, self.tail, next.0).await?;
            let crashed = restarts.crash(&writer, next.0, next.1, false).await?;
            if next.0 == Crash::PowerLoss {
                restarts.lose_power()?;
            }
            let part = if lacks_restart(parts) {
                parts.get_mut(&Fault::PowerLoss)
            } else {
                None
            };
            self.time_restart(part).await?;
            search.add(next, restarts.read_loss(checked, &crashed).await?);
            restarts.stop(checked).await?;
        }
        let fault = if search.has_disks {
            Fault::PowerLoss
        } else {
            Fault::KillAll
        };
        if let (Some(part), Some(loss)) = (parts.get_mut(&fault), search.result()) {
            part.samples.retain(|sample| sample.metric != Metric::Rpo);
            part.add(Metric::Rpo, loss);
            if search.has_disks {
                part.add_value(
                    Metric::WritesAtStake,
                    Some(
                        search
                            .done
                            .iter()
                            .map(|(_, loss)| loss.acknowledged as f64)
                            .sum(),
                    ),
                );
            }
        }
        Ok(())
    }
}

/// Chooses the crashes of one trial. A store goes back to its last checkpoint, or to its last sync, or loses nothing.
pub(super) struct Search {
    has_disks: bool,
    /// Whether a simulated disk would distort the loss of a store that keeps only its checkpoints.
    is_large: bool,
    has_timer: bool,
    /// Whether an earlier trial has found the worst moment before a sync.
    prefers_sync: bool,
    /// The time between two checkpoints, if there is time to wait for a few.
    cycle: Option<Duration>,
    /// The load if there is not.
    long: Duration,
    done: Vec<((Crash, Moment), Loss)>,
}

impl Search {
    pub fn new(trial: &CrashTrial<'_>, has_disks: bool) -> Self {
        let (tail, state_bytes) = (trial.tail, trial.checked.spec.prefill.0);
        let (setting, rpo_s) = (tail.setting, tail.targets.rpo_s);
        let usual_s = MAX_CYCLE_SHARE * tail.design.trial_s;
        let max_s = rpo_s.map_or(usual_s, |_| {
            usual_s.max(MAX_CYCLE_SHARE_FOR_TARGET * tail.budget_s)
        });
        let number = trial
            .checked
            .settings()
            .get(setting.key)
            .and_then(|value| setting.number(value, tail.design.writes_per_s));
        let cycle_s = number.map(|number| {
            number as f64 * writes_per_unit(setting.unit, tail.plan, tail.design, state_bytes)
                / tail.design.writes_per_s
        });
        let long_s = rpo_s.map_or(0.0, |seconds| (RPO_MARGIN * seconds).min(2.0 * max_s));
        Self {
            has_disks,
            is_large: state_bytes > MAX_SIMULATED_STATE_BYTES,
            has_timer: is_time(setting.unit),
            prefers_sync: trial.trials.is_worst_before_sync,
            cycle: cycle_s
                .filter(|seconds| *seconds <= max_s)
                .map(Duration::from_secs_f64),
            long: LOAD_TIME.max(Duration::from_secs_f64(long_s)),
            done: Vec::new(),
        }
    }

    /// Returns the kind of the trial's own crash.
    pub fn first_crash(&self) -> Crash {
        if self.has_disks && !(self.is_large && self.has_timer) {
            Crash::PowerLoss
        } else {
            Crash::Kill
        }
    }

    /// Returns when the power fails if the first crash was only a kill. If that has lost writes, there is no log to fill.
    fn moment_of_power_loss(&self) -> Moment {
        match self.done.first() {
            Some(((_, moment), loss)) if !loss.is_any() => *moment,
            _ => Moment::After(LOAD_TIME),
        }
    }

    pub fn add(&mut self, crash: (Crash, Moment), loss: Loss) {
        self.done.push((crash, loss));
    }

    fn worst(&self) -> Option<Moment> {
        self.done
            .iter()
            .find(|(_, loss)| loss.is_worst)
            .map(|((_, moment), _)| *moment)
    }

    pub fn is_worst_before_sync(&self) -> bool {
        self.worst() == Some(Moment::BeforeSync)
    }

    fn next(&self) -> Option<(Crash, Moment)> {
        if self.worst().is_some()
            || self
                .done
                .iter()
                .all(|(_, loss)| !loss.is_any() && !loss.may_be_luck)
        {
            return None;
        }
        let (long, at_checkpoint) = (
            Moment::After(self.long),
            self.cycle.map(Moment::BeforeCheckpoint),
        );
        let mut crashes = vec![(Crash::Kill, at_checkpoint.unwrap_or(long))];
        if self.has_disks {
            if !self.is_large || at_checkpoint.is_none() {
                crashes.clear();
            }
            crashes.extend(at_checkpoint.map(|moment| (Crash::PowerLoss, moment)));
            let position = if self.prefers_sync { 0 } else { crashes.len() };
            crashes.insert(position, (Crash::PowerLoss, Moment::BeforeSync));
            crashes.extend(self.cycle.is_none().then_some((Crash::PowerLoss, long)));
        }
        crashes
            .into_iter()
            .find(|crash| self.done.iter().all(|(done, _)| done != crash))
    }

    /// Returns the RPO in seconds, or `None` if the crashes were kills that lost nothing, or no loss could have been seen.
    fn result(&self) -> Option<Measurement> {
        if self.done.iter().all(|(_, loss)| *loss == Loss::UNKNOWN) {
            return None;
        }
        if self.done.iter().all(|(_, loss)| !loss.is_any()) {
            return self.has_disks.then_some(Measurement::Measured(0.0));
        }
        // The writes that fill a log are hurried, so their loss says nothing about the time.
        let paced = self
            .done
            .iter()
            .filter(|((_, moment), _)| *moment != Moment::FullLog);
        let seconds = paced
            .map(|(_, loss)| loss.ms / 1e3)
            .fold(f64::MIN_POSITIVE, f64::max);
        Some(if self.has_disks && self.worst().is_some() {
            Measurement::Measured(seconds)
        } else {
            Measurement::AtLeast(seconds)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn search(has_disks: bool, cycle_s: Option<u64>) -> Search {
        Search {
            has_disks,
            is_large: true,
            has_timer: false,
            prefers_sync: false,
            cycle: cycle_s.map(Duration::from_secs),
            long: Duration::from_secs(6),
            done: Vec::new(),
        }
    }

    /// Returns the RPO of a store that loses these milliseconds in each crash, and the number of crashes.
    fn found(
        has_disks: bool,
        cycle_s: Option<u64>,
        store: fn(Crash, Moment) -> (f64, bool),
    ) -> (Option<Measurement>, usize) {
        let mut search = search(has_disks, cycle_s);
        let mut next = Some((search.first_crash(), Moment::FullLog));
        while let Some((crash, moment)) = next {
            let (ms, is_worst) = store(crash, moment);
            search.add(
                (crash, moment),
                Loss {
                    ms,
                    is_worst,
                    is_total: false,
                    // A store that loses something at any moment does not sync every write.
                    may_be_luck: store(Crash::PowerLoss, Moment::BeforeSync).0 > 0.0,
                    acknowledged: 100,
                },
            );
            next = search.next();
        }
        (search.result(), search.done.len())
    }

    /// Keeps only its snapshots, which take 8 s each.
    fn snapshots(_: Crash, moment: Moment) -> (f64, bool) {
        match moment {
            Moment::BeforeCheckpoint(_) => (19_000.0, true),
            Moment::After(time) => (time.as_secs_f64() * 1e3, false),
            Moment::BeforeSync => (3_000.0, false),
            Moment::FullLog => (60_000.0, false),
        }
    }

    #[test]
    fn a_store_that_keeps_only_snapshots_is_crashed_just_before_one_completes() {
        assert_eq!(
            found(true, Some(3), snapshots),
            (Some(Measurement::Measured(19.0)), 2)
        );
    }

    #[test]
    fn a_cycle_that_is_too_long_or_a_mere_kill_gives_a_lower_bound() {
        assert_eq!(
            found(true, None, snapshots).0,
            Some(Measurement::AtLeast(6.0))
        );
        assert_eq!(
            found(false, Some(3), snapshots).0,
            Some(Measurement::AtLeast(19.0))
        );
        assert_eq!(found(false, Some(3), |_, _| (0.0, false)).0, None);
    }

    #[test]
    fn a_store_that_syncs_on_a_timer_is_crashed_just_before_a_sync() {
        let store = |crash, moment| match (crash, moment) {
            (Crash::Kill, _) => (0.0, false),
            (_, Moment::BeforeSync) => (1_000.0, true),
            _ => (400.0, false),
        };
        assert_eq!(
            found(true, Some(3), store).0,
            Some(Measurement::Measured(1.0))
        );
    }

    #[test]
    fn a_power_loss_right_after_a_sync_does_not_make_the_rpo_zero() {
        let store = |_, moment| {
            if moment == Moment::BeforeSync {
                (1_000.0, true)
            } else {
                (0.0, false)
            }
        };
        assert_eq!(
            found(true, Some(3), store).0,
            Some(Measurement::Measured(1.0))
        );
    }

    #[test]
    fn a_store_whose_writes_cannot_be_read_has_no_rpo() {
        let mut search = search(true, Some(3));
        search.add((Crash::PowerLoss, Moment::FullLog), Loss::UNKNOWN);
        assert_eq!((search.next(), search.result()), (None, None));
    }

    #[test]
    fn a_store_that_syncs_every_write_needs_no_second_crash() {
        assert_eq!(
            found(true, Some(3), |_, _| (0.0, false)),
            (Some(Measurement::Measured(0.0)), 1)
        );
    }
}
