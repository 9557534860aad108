//! The phases of a run after its load: the quiet period, the final reads, and the comparison of the replicas.

use super::{RunState, remarks};
use crate::exit::Result;
use crate::run::checks::replicas;
use crate::run::checks::server_logs::{Quotations, ServerLogs};
use futures::FutureExt;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::watch;
use workloads::generator::EveryServer;

/// Timeout of the final reads, each of which is retried until it succeeds.
const FINAL_READS_TIMEOUT: Duration = Duration::from_secs(60);
/// The shorter timeout that applies if a server is certain not to recover and no write has succeeded for this long.
const SHORT_FINAL_READS_TIMEOUT: Duration = Duration::from_secs(3);
/// The time that they have left after an interrupt.
const INTERRUPTED_FINAL_READS_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for forming the cluster again after the faults.
const FORM_TIMEOUT: Duration = Duration::from_secs(15);

impl RunState<'_> {
    /// Waits for the servers to recover, and then for the quiet period.
    pub(super) async fn quiet(&mut self, summary: &nemesis::ExecutionSummary) -> Result<()> {
        let spec = &self.prepared.spec;
        self.progress
            .phase("quiet", &format!("{} without faults", spec.quiet_period));
        let failed_fast = spec.fail_fast && *self.violation.borrow();
        let ended_early = self.has_failed();
        let environment = self.prepared.environment.as_ref();
        let is_abandoned = environment.is_some_and(|environment| environment.is_abandoned());
        if let Some(monitor) = &mut self.recovery {
            // This repeats the description's `bootstrap`, without which a store that has lost its schema never becomes ready.
            let form = async {
                if !ended_early && !failed_fast && !is_abandoned {
                    let _ = tokio::time::timeout(
                        FORM_TIMEOUT,
                        self.prepared.system.ready(FORM_TIMEOUT),
                    )
                    .await;
                }
            };
            tokio::join!(
                monitor.finish(failed_fast || ended_early, self.interrupt),
                form
            )
            .0?;
        }
        // The final process check must not record these exits again.
        if let Some(ctx) = &self.nemesis {
            let processes = self
                .prepared
                .nodes()
                .into_iter()
                .filter_map(|node| ctx.process(&node));
            let (supervisor, now) = (&self.control.supervisor, self.clock.now());
            let exited = processes.filter(|process| {
                supervisor.has_seen_exit(process)
                    || supervisor.crash_loop(&process.node, now).is_some()
            });
            exited.for_each(|process| ctx.forget(&process.node));
        }
        let logs = ServerLogs::new(self.directory, self.clock.now());
        self.remarks = remarks::exits(
            &self.directory.read_faults()?.items,
            &Quotations::new(&logs),
        );
        if !self.has_failed() {
            self.remarks.extend(remarks::faults(summary));
        }
        if is_abandoned {
            let early = "the run ended early, because all hosts had given it up";
            self.remarks.push(early.into());
        } else if ended_early && !self.control.is_lost() {
            self.remarks
                .push("the load ended early, because a server was certain not to recover".into());
        } else if ended_early {
            self.remarks
                .push("the load ended early, because the cluster was not restored".into());
        } else if failed_fast {
            let early = "the load ended at the first violation (fail-fast)";
            self.remarks.push(early.into());
        }
        if !self.interrupt.happened() && !self.has_failed() {
            tokio::time::sleep(spec.quiet_period.0).await;
        }
        Ok(())
    }

    pub(super) async fn final_reads(&mut self) -> Result<()> {
        self.progress.phase("read", "final reads");
        self.stored.marks.final_reads_start = self.clock.now();
        self.stored.save(self.directory).await?;
        let (stop, mut stopped) = watch::channel(false);
        let since_write = self
            .clock
            .now()
            .saturating_sub(self.watchers.recent.written_at().unwrap_or(0));
        let should_give_up = self.control.is_lost()
            || (self.has_failed() || self.control.is_down.load(Ordering::Relaxed))
                && Duration::from_nanos(since_write) >= SHORT_FINAL_READS_TIMEOUT;
        let limit = if should_give_up {
            SHORT_FINAL_READS_TIMEOUT
        } else {
            FINAL_READS_TIMEOUT
        };
        let (interrupt, environment) = (self.interrupt.clone(), self.prepared.environment.clone());
        let work = async move {
            let interrupted = async {
                interrupt.wait().await;
                if !environment.is_some_and(|environment| environment.is_abandoned()) {
                    tokio::time::sleep(INTERRUPTED_FINAL_READS_TIMEOUT).await;
                }
            };
            let _ = tokio::time::timeout(limit, interrupted).await;
            stop.send_replace(true);
        };
        let timeout_task = tokio::spawn(work.boxed());
        let (prepared, spec) = (self.prepared, &self.prepared.spec);
        let mut nodes = prepared.nodes();
        if prepared.system.servers().is_none() {
            nodes.truncate(1);
        }
        let extra_clients = prepared.clients(spec.clients..nodes.len()).await?;
        if !extra_clients.is_empty() {
            self.stored.run.final_readers_from =
                Some(self.interpreter.add(extra_clients, spec.deadline.0));
        }
        let threads = spec.clients.max(nodes.len()) as u64;
        let mut final_reads = EveryServer::new(
            prepared.workload.final_reads(prepared.seed),
            nodes.len(),
            threads,
        );
        self.interpreter
            .run(&mut final_reads, &mut self.recorder, &mut stopped)
            .await?;
        timeout_task.abort();
        let unresponsive: Vec<&str> = final_reads
            .incomplete_servers()
            .map(|at| nodes[at].as_str())
            .collect();
        let remark = remarks::final_reads(
            &unresponsive,
            nodes.len(),
            prepared.system.properties().clients,
        );
        self.stored.run.not_exercised.extend(remark);
        Ok(())
    }

    /// Stops the observers and the recorder, compares the replicas, and returns the remarks on the whole run.
    pub(super) async fn end(mut self) -> Result<Vec<String>> {
        let has_lost_server = self.has_failed();
        let has_failed =
            has_lost_server || self.prepared.spec.fail_fast && *self.violation.borrow();
        self.watchers.finish().await?;
        self.stored.marks.end = self.clock.now();
        self.recorder.finish()?;
        let spec = &self.prepared.spec;
        if spec.nodes > 1 && self.prepared.environment.is_some() {
            let objects = replicas::chosen(self.prepared, &self.written);
            let skip_reason = if !spec.compare_replicas {
                Some("`compare_replicas` is false".to_owned())
            } else if objects.is_empty() {
                Some("the system has no `local-reads` for what was written".to_owned())
            } else {
                self.progress.phase(
                    "replicas",
                    &format!("{} keys of each server", objects.len()),
                );
                let end = replicas::EndOfRun {
                    written: &self.written,
                    time: self.stored.marks.end,
                    has_failed,
                };
                replicas::compare(self.prepared, &objects, end, self.directory, self.interrupt)
                    .await?
            };
            self.stored
                .run
                .not_exercised
                .extend(skip_reason.map(|why| format!("Replicas: not compared, since {why}.")));
        }
        // A sweep measures recoveries of a state that may be too large to hash in time.
        let only_measures = self.prepared.plan.paces_itself()
            && spec.traffic.is_empty()
            && self.prepared.explorer.is_none();
        // Watchers are the first to notice replicas that number their events differently. Only the digests say that they do.
        let explains_watches = !has_lost_server && self.prepared.workload.model().contains("watch");
        if let Some(ctx) = &self.nemesis
            && !only_measures
            && spec.compare_replicas
            && (!has_failed || explains_watches)
        {
            let gaps =
                replicas::compare_finally(ctx, &self.written, self.directory, self.interrupt)
                    .await?;
            self.stored.run.not_exercised.extend(gaps);
        }
        if let Some(ctx) = &self.nemesis
            && !has_lost_server
            && !self.interrupt.happened()
        {
            replicas::describe_divergence(ctx, self.directory).await?;
        }
        if let Some(online) = self.online {
            let verdicts = testbed::blocking::spawn(|| online.finish()).await;
            self.remarks.extend(remarks::online_checkers(verdicts));
        }
        if self.stored.run.unprobed {
            let why = "no probes were sent, since the system declares no operation that they can use: availability and \
                       recovery times are not measured";
            self.remarks.push(why.into());
        }
        self.remarks
            .extend(remarks::gaps(self.prepared, self.clock));
        for remark in &self.remarks {
            self.progress.note(remark);
        }
        Ok(self.remarks)
    }
}
