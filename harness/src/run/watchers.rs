//! Starts the tasks that observe a run: probes, status polls and log offsets, and the task that writes their
//! observations.

use super::prepare::PreparedRun;
use super::server_logs;
use crate::exit::{Failure, Result};
use crate::interpreter::Clock;
use crate::watch::{Observation, probes::Prober, recent::Recent, status};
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
    writer: tokio::task::JoinHandle<Result<()>>,
    pub recent: Recent,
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
            tasks.spawn(
                prober
                    .run_unless(Arc::new(is_paused), stopped.clone())
                    .boxed(),
            );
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
                status::run_beside(
                    prepared.load_control().unwrap_or_default(),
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
        let recent = Recent::late_after(prepared.system.late_after());
        let (probes, status) = (directory.append_probes()?, directory.append_status()?);
        let writer = tokio::spawn(write(received, recent.clone(), probes, status));
        Ok(Self {
            stop,
            tasks,
            writer,
            recent,
        })
    }

    /// Stops the tasks and waits for the probes in flight, each of which has a timeout.
    pub async fn finish(mut self) -> Result<()> {
        self.stop.send_replace(true);
        while self.tasks.join_next().await.is_some() {}
        self.writer
            .await
            .map_err(|error| Failure::harness(format!("observations: {error}")))?
    }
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
