//! Starts the tasks that observe a run: probes, status polls and log offsets, and the task that writes their
//! observations.

use crate::exit::{Failure, Result};
use crate::run::checks::server_logs;
use crate::run::load::interpreter::Clock;
use crate::run::observe::catch_up::CatchUpProber;
use crate::run::observe::probes::Prober;
use crate::run::observe::recent::Recent;
use crate::run::observe::writes::WriteProber;
use crate::run::observe::{Observation, status};
use crate::run::prepare::PreparedRun;
use checker::history::faults::FaultRecord;
use futures::FutureExt;
use results::RunDir;
use results::lines::Lines;
use results::observe::{Probe, Sample};
use std::sync::Arc;
use tokio::sync::{mpsc, watch};

/// Handles of the observer tasks.
pub struct Watchers {
    stop: watch::Sender<bool>,
    tasks: tokio::task::JoinSet<()>,
    writers: tokio::task::JoinSet<Result<()>>,
    pub recent: Recent,
    /// Takes the faults after which a catch-up is timed by a marker.
    pub heals: mpsc::UnboundedSender<FaultRecord>,
}

impl Watchers {
    pub fn start(prepared: &PreparedRun, directory: &RunDir, clock: Clock) -> Result<Self> {
        let (stop, stopped) = watch::channel(false);
        let (observations, received) = mpsc::unbounded_channel();
        let mut tasks = tokio::task::JoinSet::new();
        let (system, nodes) = (prepared.system.clone(), prepared.nodes());
        if let Some(requests) = prepared.probes {
            let prober = Prober {
                requests,
                system: system.clone(),
                nodes,
                clock,
                every: prepared.spec.probe_every.0,
                observations: observations.clone(),
            };
            let control = prepared.load_control();
            let is_paused = move || control.as_ref().is_some_and(|control| control.is_silent());
            tasks.spawn(prober.run(Arc::new(is_paused), stopped.clone()).boxed());
        }
        let recent = Recent::late_after(prepared.system.properties().slow_response_threshold);
        let mut writers = tokio::task::JoinSet::new();
        let (heals, healed) = mpsc::unbounded_channel();
        // A scenario decides which requests a server gets, and when.
        if let (Some(requests), None) = (prepared.write_probes(), prepared.load_control()) {
            let (probes, received) = mpsc::unbounded_channel();
            writers.spawn(append_all(received, directory.append_write_probes()?).boxed());
            let prober = WriteProber {
                system: system.clone(),
                nodes: prepared.nodes(),
                requests,
                clock,
                every: prepared.spec.probe_every.0,
                recent: recent.clone(),
                probes,
            };
            tasks.spawn(prober.run(stopped.clone()).boxed());
            let (probes, received) = mpsc::unbounded_channel();
            writers.spawn(append_all(received, directory.append_catch_ups()?).boxed());
            let prober = CatchUpProber {
                system: system.clone(),
                nodes: prepared.nodes(),
                requests,
                clock,
                every: prepared.spec.status_every.0,
                probes,
            };
            tasks.spawn(prober.run(healed, stopped.clone()).boxed());
        }
        if let Some(environment) = &prepared.environment {
            let offsets = Arc::new(server_logs::create_offsets(directory)?);
            for node in environment.nodes() {
                let (system, node, offsets) = (system.clone(), node.clone(), offsets.clone());
                tasks.spawn(
                    server_logs::record_offsets(system, node, clock, offsets, stopped.clone())
                        .boxed(),
                );
            }
            let every = prepared.spec.status_every.0;
            tasks.spawn(
                status::run(
                    prepared.load_control(),
                    system,
                    environment.nodes().to_vec(),
                    clock,
                    every,
                    observations,
                    stopped,
                )
                .boxed(),
            );
        }

        let (probes, status) = (directory.append_probes()?, directory.append_status()?);
        writers.spawn(write(received, recent.clone(), probes, status).boxed());
        Ok(Self {
            stop,
            tasks,
            writers,
            recent,
            heals,
        })
    }

    /// Stops the tasks and waits for the probes in flight, each of which has a timeout.
    pub async fn finish(mut self) -> Result<()> {
        self.stop.send_replace(true);
        let failed = |error| {
            Failure::harness(format!(
                "an observer of the run failed, so its measurements are incomplete: {error}"
            ))
        };
        let mut outcome = Ok(());
        while let Some(finished) = self.tasks.join_next().await {
            outcome = outcome.and(finished.map_err(failed));
        }
        while let Some(finished) = self.writers.join_next().await {
            finished.map_err(failed)??;
        }
        outcome
    }
}

impl PreparedRun {
    /// Returns the requests of the probes, if the store has servers and a write that probes can use.
    pub(crate) fn write_probes(&self) -> Option<crate::run::observe::requests::Requests> {
        self.environment.as_ref()?;
        self.probes
            .filter(|requests| !requests.write(0, 0).is_read_only())
    }
}

/// Writes records to a file until all senders are dropped.
async fn append_all<T: serde::Serialize>(
    mut records: mpsc::UnboundedReceiver<T>,
    file: Lines<T>,
) -> Result<()> {
    while let Some(record) = records.recv().await {
        file.append(&record)?;
    }
    Ok(file.sync()?)
}

/// Writes observations to disk and passes them to `recent`, until all senders are dropped.
async fn write(
    mut observations: mpsc::UnboundedReceiver<Observation>,
    recent: Recent,
    probes: Lines<Probe>,
    status: Lines<Sample>,
) -> Result<()> {
    while let Some(observation) = observations.recv().await {
        recent.observe(&observation);
        match observation {
            Observation::Probe(probe) => probes.append(&probe)?,
            Observation::Sample(sample) => status.append(&sample)?,
        }
    }
    probes.sync()?;
    Ok(status.sync()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_observer_that_panics_fails_the_run() {
        let mut watchers = Watchers {
            stop: watch::Sender::new(false),
            tasks: Default::default(),
            writers: Default::default(),
            recent: Recent::default(),
            heals: mpsc::unbounded_channel().0,
        };
        watchers.tasks.spawn(async { panic!("a bug in a prober") });
        let failure = watchers.finish().await.unwrap_err().to_string();
        assert!(failure.contains("a bug in a prober"), "{failure}");
    }
}
