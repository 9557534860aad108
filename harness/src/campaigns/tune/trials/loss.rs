//! The trials that measure the RPO: crashes of a cluster with the stated data, until one has hit the worst moment.

use super::Trials;
use crate::campaigns::tune::design::{MAX_CYCLE_SHARE, is_time};
use crate::campaigns::tune::restarts::{Crash, Loss, Moment, Restarts};
use crate::exit::Result;
use results::sweep::{Repeat, WaitTime};
use results::tune::{Level, Purpose, Sample};
use std::time::Duration;

/// The load before a first and a second crash. They fall on different parts of a cycle of one second.
const LOAD_TIMES: [Duration; 2] = [Duration::from_millis(1_900), Duration::from_millis(2_400)];
/// With an RPO to decide, a cycle may take this share of the time budget.
const MAX_CYCLE_SHARE_FOR_TARGET: f64 = 0.06;
/// A longer cycle gets a load of this multiple of the RPO, so that a store which misses it can be seen to.
const RPO_MARGIN: f64 = 1.25;
/// A simulated disk would prolong the checkpoints of a larger state, and with them the loss.
const MAX_SIMULATED_STATE_BYTES: u64 = 16 << 20;

impl Trials<'_> {
    /// Measures the RPO of a variant, if it is a value of the tuned setting. After a failure, the report says why the others have
    /// none.
    pub(super) async fn measure_loss(
        &mut self,
        restarts: &mut Restarts,
        variant: usize,
    ) -> Result<()> {
        // Without simulated disks there is only a lower bound, which is worth its time if it may miss a target.
        let has_disks = self.sizing.why_no_power_loss.is_none();
        // A tuning without `clusters` was planned before power losses were, and has no time for them.
        let is_due = self.sizing.clusters.is_some()
            && (has_disks || self.tuning.target.rpo_s.is_some())
            && self.sizing.power_loss(variant).is_none();
        let tuned = self.design.factors.first().filter(|_| is_due);
        let Some(level) = tuned.and_then(|factor| factor.level_of(variant)).cloned() else {
            return Ok(());
        };
        self.provide_base(restarts, variant).await?;
        self.note(&format!("measuring the RPO with {}", self.name(variant)));
        match self.worst_loss(restarts, &level, has_disks).await {
            Ok(sample) => self.add_sample(sample)?,
            Err(failure) => {
                let why = format!("with {}, {failure}", self.name(variant));
                self.note(&format!("cannot measure the RPO: {why}"));
                self.sizing.why_no_power_loss = Some(why);
                self.sizing.write(self.engine.store.path())?;
                if self.sizing.is_remote {
                    restarts
                        .abandon(self.timed(variant)?.system.as_ref())
                        .await?;
                } else {
                    restarts.reset(self.timed_nodes()).await?;
                }
            }
        }
        self.record(Purpose::Pilot, variant, Repeat::default())
    }

    async fn worst_loss(
        &self,
        restarts: &mut Restarts,
        level: &Level,
        has_disks: bool,
    ) -> Result<Sample> {
        let (checked, rate) = (self.timed(level.variant)?, self.design.writes_per_s);
        let rpo_s = self.tuning.target.rpo_s;
        let max_s =
            self.tuning.budget_s * rpo_s.map_or(MAX_CYCLE_SHARE, |_| MAX_CYCLE_SHARE_FOR_TARGET);
        let cycle_s = level
            .interval
            .map(|writes| writes / rate)
            .filter(|seconds| *seconds <= max_s);
        let long_s = rpo_s.map_or(0.0, |seconds| (RPO_MARGIN * seconds).min(2.0 * max_s));
        let mut search = Search {
            has_disks,
            is_large: checked.spec.prefill.0 > MAX_SIMULATED_STATE_BYTES,
            has_timer: is_time(self.tuning.unit),
            cycle: cycle_s.map(Duration::from_secs_f64),
            long: LOAD_TIMES[1].max(Duration::from_secs_f64(long_s)),
            done: Vec::new(),
        };
        while let Some(next) = search.next() {
            let crash = restarts.crash(
                &checked,
                self.is_clonable(&checked),
                rate,
                next,
                self.session.progress(),
            );
            search.done.push((next, crash.await?));
        }
        Ok(search.sample(level.variant))
    }
}

/// Chooses the crashes of one variant. A store goes back to its last checkpoint, or to its last sync, or loses nothing.
struct Search {
    has_disks: bool,
    is_large: bool,
    has_timer: bool,
    /// The time between two checkpoints, if there is time to wait for a few.
    cycle: Option<Duration>,
    /// The load if there is not.
    long: Duration,
    done: Vec<((Crash, Moment), Loss)>,
}

impl Search {
    fn next(&self) -> Option<(Crash, Moment)> {
        let long = Moment::After(self.long);
        let at_checkpoint = self.cycle.map(Moment::BeforeCheckpoint);
        let crashes = if !self.has_disks {
            vec![(Crash::Kill, at_checkpoint.unwrap_or(long))]
        } else if self
            .done
            .iter()
            .all(|(_, loss)| loss.ms == 0.0 && !loss.is_total)
        {
            // A checkpoint on a timer may have completed just before the first.
            let times = &LOAD_TIMES[..if self.has_timer { 2 } else { 1 }];
            Vec::from_iter(
                times
                    .iter()
                    .map(|time| (Crash::PowerLoss, Moment::After(*time))),
            )
        } else if self.done.iter().any(|(_, loss)| loss.is_worst) {
            Vec::new()
        } else {
            let kill = at_checkpoint
                .filter(|_| self.is_large)
                .map(|moment| (Crash::Kill, moment));
            let power_loss = [
                at_checkpoint,
                Some(Moment::BeforeSync),
                self.cycle.is_none().then_some(long),
            ];
            let power_loss = power_loss
                .into_iter()
                .flatten()
                .map(|moment| (Crash::PowerLoss, moment));
            kill.into_iter().chain(power_loss).collect()
        };
        crashes
            .into_iter()
            .find(|crash| self.done.iter().all(|(done, _)| done != crash))
    }

    fn sample(&self, variant: usize) -> Sample {
        let ms = self
            .done
            .iter()
            .map(|(_, loss)| loss.ms)
            .fold(0.0, f64::max);
        let worst = self.done.iter().find(|(_, loss)| loss.is_worst);
        let is_total = self.done.iter().all(|(_, loss)| loss.is_total);
        let is_exact = self.has_disks && (worst.is_some() || ms == 0.0 && !is_total);
        Sample::Loss {
            variant,
            lost: if is_exact {
                WaitTime::Ms(ms)
            } else {
                WaitTime::LongerThanMs(ms)
            },
            is_back_at_checkpoint: is_total
                || worst.is_some_and(|((_, moment), _)| *moment != Moment::BeforeSync),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the RPO that is found for a simulated store, and the crashes that it took.
    fn found(
        has_disks: bool,
        cycle_s: Option<u64>,
        store: fn(Crash, Moment) -> (f64, bool),
    ) -> (WaitTime, usize) {
        let mut search = Search {
            has_disks,
            is_large: true,
            has_timer: true,
            cycle: cycle_s.map(Duration::from_secs),
            long: Duration::from_secs(6),
            done: Vec::new(),
        };
        while let Some((crash, moment)) = search.next() {
            let (ms, is_worst) = store(crash, moment);
            search.done.push((
                (crash, moment),
                Loss {
                    ms,
                    is_worst,
                    is_total: false,
                },
            ));
        }
        let Sample::Loss { lost, .. } = search.sample(0) else {
            unreachable!()
        };
        (lost, search.done.len())
    }

    /// Keeps only its snapshots, which take 8 s each.
    fn snapshots(_: Crash, moment: Moment) -> (f64, bool) {
        match moment {
            Moment::BeforeCheckpoint(_) => (19_000.0, true),
            Moment::After(time) => (time.as_secs_f64() * 1e3, false),
            Moment::BeforeSync => (3_000.0, false),
        }
    }

    #[test]
    fn a_store_that_keeps_only_snapshots_is_crashed_just_before_one_completes() {
        assert_eq!(found(true, Some(3), snapshots), (WaitTime::Ms(19_000.0), 2));
    }

    #[test]
    fn a_cycle_that_is_too_long_or_a_mere_kill_gives_a_lower_bound() {
        assert_eq!(
            found(true, None, snapshots).0,
            WaitTime::LongerThanMs(6_000.0)
        );
        assert_eq!(
            found(false, Some(3), snapshots).0,
            WaitTime::LongerThanMs(19_000.0)
        );
        assert_eq!(
            found(false, Some(3), |_, _| (0.0, false)).0,
            WaitTime::LongerThanMs(0.0)
        );
    }

    #[test]
    fn a_store_that_syncs_on_a_timer_is_crashed_just_before_a_sync() {
        let store = |crash, moment| match (crash, moment) {
            (Crash::Kill, _) => (0.0, false),
            (_, Moment::BeforeSync) => (1_000.0, true),
            _ => (400.0, false),
        };
        assert_eq!(found(true, Some(3), store).0, WaitTime::Ms(1_000.0));
    }

    #[test]
    fn a_store_that_syncs_every_write_loses_nothing() {
        assert_eq!(
            found(true, Some(3), |_, _| (0.0, false)),
            (WaitTime::Ms(0.0), 2)
        );
    }
}
