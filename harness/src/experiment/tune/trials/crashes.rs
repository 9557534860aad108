//! A crash trial: one clone of the state gives a variant's RTO, its RPO and its costs.
//!
//! The clone takes writes until its log is full, and crashes. With a power loss, it runs on a simulated disk, and its files are
//! copied before they lose what was not synced, so the same crash is also a kill. The recovered server then completes the cycle,
//! which measures the costs.

use super::Trials;
use super::loss::Search;
use crate::exit::{Failure, Result};
use crate::experiment::crash::intervals::{first_trigger, is_time};
use crate::experiment::crash::{
    Absence, Crash, Crashed, Fill, FilledLog, Loss, Moment, Tail, Writer, state_timeout,
};
use crate::experiment::queue::Task;
use crate::experiment::tune::design::{CYCLES_TO_ALIGN, WATCHED_SHARE};
use crate::experiment::{blame_store, queue};
use crate::run::prepare::ValidatedTest;
use itertools::Itertools;
use results::amounts::duration;
use results::experiment::{Experiment, Fault, MIN_SAMPLES, Method, Metric, Trial, rank};
use results::{Measurement, MissingReason};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use testbed::page_cache::PageCache;

/// Time is short if the trials that are due need more than this share of what is left.
const USABLE_TIME_SHARE: f64 = 0.9;

/// The trial of each cell that a crash trial serves.
pub(super) type Parts = BTreeMap<Fault, Trial>;

/// One execution of a crash trial.
pub(super) struct CrashTrial<'a> {
    pub trials: &'a Trials<'a>,
    pub checked: &'a ValidatedTest,
    pub tail: &'a Tail<'a>,
    pub variant: usize,
    pub round: u32,
    /// The election that is added to the restarts of a single server, in seconds.
    election_s: Option<f64>,
}

impl Trials<'_> {
    fn left_s(&self) -> f64 {
        self.until
            .saturating_duration_since(Instant::now())
            .as_secs_f64()
    }

    /// Measures one of the first tasks, and the other cells of its variant that are due. A failure makes only these cells unknown.
    pub(super) async fn crash_trial(
        &mut self,
        experiment: &mut Experiment,
        tasks: &[Task],
    ) -> Result<Vec<Trial>> {
        let cells = tasks
            .iter()
            .filter_map(|task| Some((experiment.cell(task.cell)?, task.number)));
        let cells = Vec::from_iter(cells.filter(|(cell, _)| cell.method == Method::Crash));
        let (first, round) = cells[0];
        let mut variant = first.variant;
        if round == 1 {
            // The shortest interval shows soonest how a checkpoint ends, which spares the longer ones a whole cycle.
            let peers = cells
                .iter()
                .filter(|(cell, round)| *round == 1 && cell.priority == first.priority);
            let interval =
                |variant: &usize| experiment.variants[*variant].interval.map_or(0.0, rank);
            let shortest = peers
                .map(|(cell, _)| cell.variant)
                .min_by(|a, b| interval(a).total_cmp(&interval(b)));
            variant = shortest.unwrap_or(variant);
        }
        let own = cells
            .iter()
            .filter(|(cell, _)| cell.variant == variant)
            .unique_by(|(cell, _)| cell.number);
        let mut parts = Parts::from_iter(
            own.map(|(cell, round)| (cell.fault, Trial::new(cell.number, *round))),
        );
        self.measure_elections(experiment, variant).await?;
        let name = &experiment.variants[variant].name;
        self.provide_base(variant).await?;
        self.session
            .progress()
            .phase(&self.with_time_left(&format!("round {round}")), name);

        let checked = self.timed(variant)?;
        // Shorter loads only add noise to the costs, which is better than leaving out cells.
        let is_hurried = queue::remaining_s(experiment) > USABLE_TIME_SHARE * self.left_s();
        let tail = Tail {
            is_hurried,
            plan: &self.plan,
            design: &self.plan.design,
            targets: self.targets,
            budget_s: self.budget_s,
            setting: first_trigger(
                self.interval_setting(&checked)?,
                &checked.system.other_triggers(&self.plan.interval_setting),
                &checked.settings(),
                (&self.plan, &self.plan.design),
            ),
            is_clonable: self.is_clonable(&checked),
            seed: tasks[0].seed,
            progress: self.session.progress(),
        };
        // Each round has an election of its own, which all variants share.
        let elections = self.plan.elections_ms.get(&self.electing_variant(variant));
        let election_s = elections
            .into_iter()
            .flatten()
            .cycle()
            .nth(round as usize - 1)
            .map(|ms| ms / 1e3);
        let trial = CrashTrial {
            trials: self,
            checked: &checked,
            tail: &tail,
            variant,
            round,
            election_s,
        };
        let earlier = experiment
            .cells
            .iter()
            .filter(|cell| cell.variant == variant)
            .flat_map(|cell| experiment.trials_of(cell.number));
        let has_bound = earlier
            .flat_map(|trial| trial.readings(Metric::Rpo))
            .any(|loss| matches!(loss, Measurement::AtLeast(_)));
        match trial.run(&mut parts, has_bound).await {
            Ok(is_worst_before_sync) => self.is_worst_before_sync |= is_worst_before_sync,
            Err(failure) => {
                let closed = self.close().await;
                let error = format!("with {name}, {}", blame_store(failure)?);
                self.note(&format!("the trial failed: {error}"));
                for part in parts.values_mut().filter(|part| {
                    !part
                        .samples
                        .iter()
                        .any(|sample| sample.reading.value().is_some())
                }) {
                    part.error = Some(error.clone());
                }
                closed?;
            }
        }
        let time = |(fault, part): (&Fault, &Trial)| {
            Some(format!(
                "{fault} {}",
                duration(1e3 * part.value(Metric::recovery_from(*fault))?)
            ))
        };
        let times = parts.iter().filter_map(time).join(", ");
        if !times.is_empty() {
            self.session.progress().note(&times);
        }
        Ok(parts.into_values().collect())
    }
}

impl CrashTrial<'_> {
    /// Returns whether the worst loss came before a sync. With `has_bound`, an earlier trial has failed to find the worst moment.
    async fn run(&self, parts: &mut Parts, has_bound: bool) -> Result<bool> {
        let (restarts, checked) = (self.trials.restarts(), self.checked);
        let mut search = Search::new(self, parts.contains_key(&Fault::PowerLoss));
        let crash = search.first_crash();
        let has_crash = parts.keys().any(|fault| fault.hits_all());
        let writer = restarts
            .start_variant(
                checked,
                self.tail,
                if has_crash { crash } else { Crash::Kill },
            )
            .await?;
        let mut was_full = false;
        if has_crash {
            let age = self.age(&writer).await?;
            let moment = self.moment(&writer).await;
            let crashed = restarts
                .crash(&writer, crash, moment, !is_time(self.tail.setting.unit))
                .await?;
            let loss = self.recover(&crashed, crash, parts).await?;
            was_full = crashed.log.is_some_and(FilledLog::is_full);
            search.add((crash, crashed.moment), loss);
            self.add_log(&crashed, loss, parts);
            for part in parts
                .values_mut()
                .filter(|part| part.value(Metric::Rto).is_some())
            {
                part.add_value(Metric::Age, age.map(f64::from));
            }
            restarts.continue_warm(checked).await?;
        }
        if let Some(part) = parts.get_mut(&Fault::Lag) {
            self.catch_up(&writer, part).await?;
        }
        // A cluster with a follower in a loop never settles.
        let has_loop = parts
            .values()
            .any(|part| part.value(Metric::Loops).is_some());
        if has_loop {
            parts.remove(&Fault::Control);
        }
        if let Some(part) = parts.get_mut(&Fault::Control) {
            writer
                .measure_costs(part, was_full, self.trials.left_s())
                .await?;
        }
        restarts.stop(checked).await?;
        if has_crash {
            self.find_worst_loss(&mut search, parts, has_bound).await?;
        }
        Ok(search.is_worst_before_sync())
    }

    /// Returns when to crash. A short cycle is watched at the write rate, and so is one that cannot be hurried.
    async fn moment(&self, writer: &Writer<'_>) -> Moment {
        let Tail {
            plan,
            design,
            setting,
            ..
        } = self.tail;
        let Some(interval) = writer.interval(self.checked.spec.prefill.0) else {
            return Moment::FullLog;
        };
        let cycle = Duration::from_secs_f64(interval / design.writes_per_s);
        let cycle = match writer.overrun() {
            // Checkpoints that outlast their interval follow each other without a pause.
            Some(overrun) if overrun.has_ended => cycle.max(overrun.time),
            Some(_) => return Moment::FullLog,
            None => cycle,
        };
        // The rounds after the planned ones confirm an answer, and have time for a log that is filled at the user's rate.
        let watched_s = if self.round > MIN_SAMPLES {
            design.trial_s
        } else {
            WATCHED_SHARE * design.trial_s
        };
        let is_short = CYCLES_TO_ALIGN * cycle.as_secs_f64() <= watched_s
            && self
                .trials
                .restarts()
                .shows_checkpoints(self.checked.system.as_ref())
                .await;
        let is_watched = if is_time(setting.unit) {
            interval <= design.writes as f64
        } else {
            is_short && plan.fixed_writes.is_none()
        };
        if is_watched {
            Moment::BeforeCheckpoint(cycle)
        } else {
            Moment::FullLog
        }
    }

    /// Times the restarts after a crash, and leaves the servers running. Returns what the crash has lost.
    async fn recover(&self, crashed: &Crashed, crash: Crash, parts: &mut Parts) -> Result<Loss> {
        let (restarts, checked) = (self.trials.restarts(), self.checked);
        let (is_power_loss, is_kill) = (
            crash == Crash::PowerLoss,
            parts.contains_key(&Fault::KillAll),
        );
        // A warm restart is only reported, so one is enough.
        let has_warm = is_kill && self.round == 1;
        if is_kill && is_power_loss || has_warm {
            restarts.save().await?;
        }
        let mut loss = None;
        if is_power_loss {
            restarts.lose_power()?;
            self.time_restart(parts.get_mut(&Fault::PowerLoss)).await?;
            loss = Some(restarts.read_loss(checked, crashed).await?);
        }
        if is_kill || !is_power_loss {
            if is_power_loss {
                restarts.restore(checked).await?;
            }
            self.time_restart(parts.get_mut(&Fault::KillAll)).await?;
            let own = restarts.read_loss(checked, crashed).await?;
            if let (Some(part), true) = (parts.get_mut(&Fault::KillAll), own.is_any()) {
                // This only shows that a kill loses writes. The worst loss goes to the cell that has the RPO.
                part.add(Metric::Rpo, Measurement::AtLeast(f64::MIN_POSITIVE));
            }
            loss = loss.or(Some(own));
        }
        if let (Some(part), true) = (parts.get_mut(&Fault::KillAll), has_warm) {
            restarts.restore(checked).await?;
            let warm = restarts
                .restart(checked, PageCache::Warm, self.timeout())
                .await?;
            part.add(Metric::WarmRto, self.with_election(warm.time_s));
        }
        loss.ok_or_else(|| Failure::harness("the crash was not followed by a restart"))
    }

    /// Restarts the stopped servers cold, and adds the samples to `part`.
    pub(super) async fn time_restart(&self, part: Option<&mut Trial>) -> Result<()> {
        let restarted = self
            .trials
            .restarts()
            .restart(self.checked, PageCache::Cold, self.timeout())
            .await;
        let Some(part) = part else {
            return restarted.map(drop);
        };
        // A server that does not come back must not be replaced by another sample.
        part.add(
            Metric::Rto,
            restarted
                .as_ref()
                .map_or(Measurement::default(), |restart| {
                    self.with_election(restart.time_s)
                }),
        );
        let restart = restarted?;
        part.add_value(Metric::Election, self.election_s);
        part.add_value(
            Metric::RestartCpu,
            restart.usage.map(|(cpu, _)| cpu.as_secs_f64()),
        );
        part.add_value(
            Metric::RestartReads,
            restart.usage.and_then(|(_, bytes)| Some(bytes? as f64)),
        );
        part.add_value(
            Metric::Log,
            restart.replayed_entries.map(|entries| entries as f64),
        );
        if restart.time_s.is_measured() {
            Ok(())
        } else {
            Err(Failure::harness(format!(
                "no write was accepted within {:?} of the restart",
                self.timeout()
            )))
        }
    }

    fn with_election(&self, time: Measurement) -> Measurement {
        match (time, self.election_s) {
            (Measurement::Measured(seconds), Some(election_s)) => {
                Measurement::Measured(seconds + election_s)
            }
            _ => time,
        }
    }

    fn timeout(&self) -> Duration {
        let rto = Duration::from_secs_f64(self.tail.targets.rto_s.unwrap_or_default());
        state_timeout(self.checked).max(2 * rto)
    }

    /// Adds the log at the crash to the trials of its restarts. The trial of the costs gets it too.
    fn add_log(&self, crashed: &Crashed, loss: Loss, parts: &mut Parts) {
        let replayed = parts.values().find_map(|part| part.value(Metric::Log));
        for (fault, part) in parts
            .iter_mut()
            .filter(|(fault, part)| **fault == Fault::Control || part.value(Metric::Rto).is_some())
        {
            part.add_value(Metric::Writes, Some(crashed.writes as f64));
            // A store that goes back to its checkpoint has no log to fill.
            let Some(log) = crashed
                .log
                .filter(|log| log.is_observed || !loss.is_total && !loss.is_worst)
            else {
                continue;
            };
            if part.value(Metric::Log).is_none() {
                let length = replayed.unwrap_or(log.writes);
                part.add(
                    Metric::Log,
                    if log.is_observed || replayed.is_some() {
                        Measurement::Measured(length)
                    } else {
                        Measurement::Predicted(length)
                    },
                );
            }
            part.add_value(Metric::LogBytes, log.bytes.map(|bytes| bytes as f64));
            if *fault != Fault::Control {
                let basis = if log.is_observed {
                    Measurement::Measured
                } else {
                    Measurement::Predicted
                };
                match log.fill {
                    Fill::EndOfCycle => {}
                    Fill::Share(share) => part.add(Metric::LogFill, basis(share)),
                    Fill::Unknown => part.add(
                        Metric::LogFill,
                        Measurement::Missing(MissingReason::NoCheckpoint),
                    ),
                }
            }
        }
    }

    async fn catch_up(&self, writer: &Writer<'_>, part: &mut Trial) -> Result<()> {
        if self.round == 1 {
            // The first absence always includes a checkpoint.
            writer.fill_log(0).await?;
        }
        let absence = Absence {
            design: self.tail.design,
            seconds: self.tail.plan.downtime_s,
            seed: self.tail.seed,
            limit: self.timeout(),
            round: self.round,
        };
        self.trials
            .restarts()
            .catch_up(self.checked, &absence, self.tail.progress, part)
            .await?;
        self.trials.restarts().continue_warm(self.checked).await
    }
}
