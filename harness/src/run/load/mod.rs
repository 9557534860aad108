//! The load phase of a run, in which clients, probes, status polls and the nemesis run together, followed by healing,
//! the quiet period and the final reads.

pub(crate) mod background;
pub(crate) mod capacity;
pub(crate) mod interpreter;
pub(crate) mod maintenance;
pub(crate) mod prefill;
pub(crate) mod recovering;
pub(crate) mod server_load;
pub(crate) mod traffic;
pub(crate) mod warm_up;
pub(crate) mod workload;

use super::faults::{self, ActiveFaults};
use super::prepare::PreparedRun;
use crate::exit::{Failure, Result};
use crate::interrupt::Interrupt;
use crate::progress::{Progress, ProgressState};
use crate::run::checks::durability::LossWatch;
use crate::run::checks::machine_failure::Watch;
use crate::run::checks::online::OnlineCheckers;
use crate::run::checks::recovery::{self, Control, RecoveryMonitor};
use crate::run::checks::replicas::{self, WriteTracker, Written};
use crate::run::checks::server_checks::await_logged_violation;
use crate::run::checks::server_logs::{Quotations, ServerLogs};
use crate::run::observe::recent::Recent;
use crate::run::observe::watchers::Watchers;
use crate::spec::Adaptable;
use crate::spec::stored::SavedSpec;
use checker::history::Header;
use checker::history::faults::FaultRecord;
use checker::{Validity, Verdict};
use futures::FutureExt;
use interpreter::{Clock, Interpreter, NemesisNote, Recorder};
use itertools::Itertools;
use maintenance::Maintenance;
use recovering::Recovering;
use results::RunDir;
use server_load::ServerLoad;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use systems::Clients;
use systems::log_excerpt;
use tokio::sync::{mpsc, watch};
use workloads::generator::{EveryServer, Stagger, TimeLimit};

/// Timeout of the final reads, each of which is retried until it succeeds.
const FINAL_READS_TIMEOUT: Duration = Duration::from_secs(60);
/// The shorter timeout that applies if a server is certain not to recover and no write has succeeded for this long.
const SHORT_FINAL_READS_TIMEOUT: Duration = Duration::from_secs(3);
/// The time that they have left after an interrupt.
const INTERRUPTED_FINAL_READS_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for forming the cluster again after the faults.
const FORM_TIMEOUT: Duration = Duration::from_secs(15);
/// Interval between updates of the progress line.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(250);

/// Runs the load and the faults on the deployed cluster, heals it, and performs the final reads. All records are on
/// disk when this returns. Returns remarks on deviations from the plan.
pub async fn run(
    prepared: &PreparedRun,
    directory: &RunDir,
    processes: Arc<nemesis::ProcessJournal>,
    stored: &mut SavedSpec,
    machine: &Watch,
    progress: &Progress,
    interrupt: &Interrupt,
) -> Result<Vec<String>> {
    let (interrupt, _watcher) = &stop_when_abandoned(prepared, interrupt, progress);
    let maintenance = Maintenance::new(prepared.system.as_ref(), &prepared.spec, progress);
    let mut prefill_shortfall = None;
    let mut overload = None;
    let before = async {
        if prepared.spec.prefill.0 > 0 {
            progress.phase("prefill", &prepared.spec.prefill.to_string());
            if let Some(shortfall) = prefill::fill(
                prepared.system.as_ref(),
                &prepared.spec,
                prepared.spec.prefill.0,
                progress,
            )
            .await?
            {
                progress.note(&format!("prefill: {shortfall}"));
                prefill_shortfall = Some(format!("Prefill: {shortfall}."));
            }
        }
        prepared.limit_links_and_disks().await?;
        crate::run::load::warm_up::run(prepared).await;
        overload = crate::run::load::capacity::advice(prepared)
            .await
            .inspect(|advice| progress.note(advice));
        maintenance.once().await;
        if let Some(fast_start) = prepared.system.fast_start()
            && let Err(error) = fast_start.fill_start_cache().await
        {
            tracing::warn!(%error, "the servers start more slowly than they could");
        }
        Ok::<_, Failure>(())
    };
    tokio::select! {
        done = before => done?,
        () = interrupt.wait() => {}
    }
    if prepared.spec.is_automatic(Adaptable::Prefill) {
        stored.run.not_exercised.extend(prefill_shortfall);
    } else {
        record_undelivered(prepared, stored, prefill_shortfall);
    }
    let mut run =
        RunState::begin(prepared, directory, processes, stored, progress, interrupt).await?;
    machine.set_clock(run.clock);
    let (started_at, losses) = (Instant::now(), run.losses.clone());
    let (clock, load) = (
        run.clock,
        maintenance.run_during(|| started_at.elapsed(), run.load()),
    );
    let load = LossWatch::sync_during(losses.as_deref(), prepared, clock, Box::pin(load));
    let summary =
        crate::run::checks::backups::run_during(prepared, directory, clock, progress, load)
            .await???;
    run.quiet(&summary).await?;
    run.final_reads().await?;
    let remarks = Vec::from_iter(overload.into_iter().chain(run.end().await?));
    crate::run::checks::disk_limits::save(prepared, directory, Some(clock)).await?;
    let failed_steps = prepared
        .system
        .failed_steps()
        .into_iter()
        .chain(losses.and_then(|watch| watch.sync_error()));
    crate::run::checks::failed_steps::save(directory, failed_steps.chain(maintenance.failures()))?;
    match summary.aborted {
        Some(why) => Err(Failure::harness(why)),
        None => Ok(remarks),
    }
}

/// Records load that the spec asked for and the store did not get. That fails a gate, except in the rounds of an exploration and
/// their replays, whose load was drawn.
fn record_undelivered(
    prepared: &PreparedRun,
    stored: &mut SavedSpec,
    sentences: impl IntoIterator<Item = String>,
) {
    for sentence in sentences {
        if prepared.explorer.is_none() {
            stored.run.undelivered_load.push(sentence.clone());
        }
        stored.run.not_exercised.push(sentence);
    }
}

/// Records the achieved rate of the background writes, and what is missing.
fn record_background(prepared: &PreparedRun, stored: &mut SavedSpec, tally: &background::Tally) {
    let Some(requested) = &prepared.spec.background else {
        return;
    };
    stored.run.background_per_s = tally.rate();
    match (tally.absence(), tally.shortfall(requested)) {
        // An experiment chooses the rate of its runs itself, from an estimate of what the machine can do.
        (None, Some(shortfall)) if prepared.plan.paces_itself() => {
            stored.run.not_exercised.push(shortfall)
        }
        (absence, shortfall) => record_undelivered(prepared, stored, absence.or(shortfall)),
    }
}

/// Returns an interrupt that also happens when all remote machines have given up the run, and the task that watches them.
fn stop_when_abandoned(
    prepared: &PreparedRun,
    interrupt: &Interrupt,
    progress: &Progress,
) -> (Interrupt, tokio::task::JoinSet<()>) {
    let mut watcher = tokio::task::JoinSet::new();
    let (Some(environment), Some(_)) =
        (prepared.environment.clone(), prepared.remote_environment())
    else {
        return (interrupt.clone(), watcher);
    };
    let (interrupt, trigger) = interrupt.with_trigger();
    let progress = progress.clone();
    let work = async move {
        while !environment.is_abandoned() {
            tokio::time::sleep(PROGRESS_INTERVAL).await;
        }
        progress.note("stopping: all hosts have given up the run");
        trigger.send_replace(true);
    };
    watcher.spawn(work.boxed());
    (interrupt, watcher)
}

/// The state that the phases of a run share.
struct RunState<'a> {
    prepared: &'a PreparedRun,
    directory: &'a RunDir,
    stored: &'a mut SavedSpec,
    progress: &'a Progress,
    interrupt: &'a Interrupt,
    clock: Clock,
    interpreter: Interpreter,
    /// Carries the nemesis's events to the history.
    notes: mpsc::UnboundedSender<NemesisNote>,
    recorder: Recorder,
    watchers: Watchers,
    online: Option<OnlineCheckers>,
    /// Becomes true when a violation is detected during the run.
    violation: watch::Receiver<bool>,
    written: Written,
    losses: Option<Arc<LossWatch>>,
    /// This and `recovery` are `None` for a system without servers.
    nemesis: Option<nemesis::Context>,
    recovery: Option<RecoveryMonitor>,
    control: Arc<Control>,
    remarks: Vec<String>,
}

impl<'a> RunState<'a> {
    async fn begin(
        prepared: &'a PreparedRun,
        directory: &'a RunDir,
        processes: Arc<nemesis::ProcessJournal>,
        stored: &'a mut SavedSpec,
        progress: &'a Progress,
        interrupt: &'a Interrupt,
    ) -> Result<Self> {
        let losses = LossWatch::start(prepared, directory).await?;
        let clock = Clock::start();
        let (notes, nemesis_notes) = mpsc::unbounded_channel();
        let clients = prepared.clients(0..prepared.spec.clients).await?;
        let interpreter = Interpreter::new(clock, clients, prepared.spec.deadline.0, nemesis_notes);
        let header = Header {
            version: 1,
            workload: prepared.workload.name().to_owned(),
            model: prepared.workload.model().to_owned(),
        };
        let mut recorder = Recorder::create(&directory.history(), header)?;
        let (violated, violation) = watch::channel(false);
        if let Some(watch) = losses.clone() {
            recorder.subscribe(move |event| {
                watch.observe(event);
                true
            });
        }
        let online = online(prepared, progress, violated.clone(), losses.clone())?;
        if let Some(online) = &online {
            let events = online.events();
            recorder.subscribe(move |event| events.send(event));
        }
        let (watchers, written) = (
            Watchers::start(prepared, directory, clock)?,
            Written::default(),
        );
        let nemesis = prepared.nemesis(clock, processes);
        let recovery = nemesis.clone().map(|ctx| {
            let observed = (watchers.recent.clone(), written.clone(), losses.clone());
            RecoveryMonitor::start(
                prepared,
                ctx,
                directory,
                observed,
                progress.clone(),
                violated,
            )
        });
        let recovery = recovery.transpose()?;
        Ok(Self {
            control: recovery
                .as_ref()
                .map(|monitor| monitor.control.clone())
                .unwrap_or_default(),
            watchers,
            nemesis,
            recovery,
            prepared,
            directory,
            stored,
            progress,
            interrupt,
            clock,
            interpreter,
            notes,
            recorder,
            online,
            violation,
            written,
            losses,
            remarks: Vec::new(),
        })
    }

    /// Runs clients and faults until the time has elapsed and the last fault is healed.
    async fn load(&mut self) -> Result<nemesis::ExecutionSummary> {
        let (spec, clock) = (&self.prepared.spec, self.clock);
        let planned = self.prepared.plan.faults.len();
        let what = match self.prepared.scenario() {
            Some(scenario) => format!("{} clients, scenario {}", spec.clients, scenario.name()),
            None => format!(
                "{} clients, {} planned",
                spec.clients,
                results::amounts::pluralize(planned, "fault")
            ),
        };
        self.progress.phase("load", &what);
        let active = ActiveFaults::default();
        // The load continues as long as there are faults, so that every recovery is observed under load. The faults
        // stop early on an interrupt, on a violation, or when the history can no longer be written.
        let (stop_load, stop_faults) = (watch::Sender::new(false), watch::Sender::new(false));
        let mut background_tasks = tokio::task::JoinSet::new();
        background_tasks.spawn(self.show(active.clone()).boxed());
        background_tasks.spawn(forward_flag(self.interrupt.watch(), stop_faults.clone()).boxed());
        background_tasks
            .spawn(forward_flag(self.control.failed.subscribe(), stop_faults.clone()).boxed());
        if spec.fail_fast {
            background_tasks
                .spawn(forward_flag(self.violation.clone(), stop_faults.clone()).boxed());
        }
        if let Some(explorer) = self.prepared.explorer.clone().filter(|_| spec.fail_fast) {
            // A server may recover from a panic, but the episodes after a violation can no longer be decided.
            let logged =
                await_logged_violation(self.directory.clone(), self.stored.run.clone(), clock);
            let work = async move {
                logged.await;
                explorer.end_round();
            };
            background_tasks.spawn(work.boxed());
        }
        self.stored.marks.load_start = clock.now();
        self.stored.save(self.directory).await?;
        // Take the time again, because writing the file was not instant.
        self.stored.marks.load_start = clock.now();
        let mut load_stopped = stop_load.subscribe();
        let recovering = Recovering::new(self.control.clone());
        let (mut background, background_tally) =
            crate::run::load::background::start(self.prepared, &recovering);
        let traffic = crate::run::load::traffic::start(self.prepared, &recovering, &mut background);
        let operations = generator(self.prepared, &active, &self.watchers.recent, &recovering);
        let mut generator = WriteTracker {
            generator: operations,
            written: self.written.clone(),
            clock,
        };
        let faults = async {
            let mut stopped = stop_faults.subscribe();
            let listeners = faults::Listeners {
                notes: self.notes.clone(),
                active,
                recent: self.watchers.recent.clone(),
                recovery: self.control.clone(),
                recovering,
                heals: self.watchers.heals.clone(),
            };
            let context = self.nemesis.clone();
            let stop = stopped.clone();
            let summary =
                faults::run(self.prepared, self.directory, context, listeners, stop).await;
            // The load lasts for the requested time even if the plan ends early or is empty. The exceptions are
            // self-paced plans and explorations, whose pauses are not known in advance.
            let min_end = if self.prepared.plan.paces_itself() || self.prepared.explorer.is_some() {
                clock.now()
            } else {
                spec.time.nanos()
            };
            let load_is_over = async {
                tokio::time::sleep_until(clock.instant(min_end)).await;
                // Any follower catches up once the writes have stopped.
                while self.control.catching_up().is_some() {
                    tokio::time::sleep(PROGRESS_INTERVAL).await;
                }
            };
            tokio::select! {
                () = load_is_over => {}
                _ = stopped.wait_for(|stop| *stop) => {}
            }
            stop_load.send_replace(true);
            background.shutdown().await;
            summary
        };
        let load = async {
            let loaded = self
                .interpreter
                .run(&mut generator, &mut self.recorder, &mut load_stopped)
                .await;
            if loaded.is_err() {
                stop_faults.send_replace(true);
            }
            loaded
        };
        let save_bucket_usage =
            crate::run::observe::bucket_usage::start(self.prepared.system.as_ref());
        let (loaded, summary) = tokio::join!(load, faults);
        background_tasks.abort_all();
        save_bucket_usage(self.directory)?;
        let failed_traffic = crate::run::load::traffic::save(&traffic, self.directory)?;
        record_background(self.prepared, self.stored, &background_tally.lock());
        record_undelivered(self.prepared, self.stored, failed_traffic);
        self.stored.marks.load_end = clock.now();
        self.stored.marks.all_healed = clock.now();
        self.stored.save(self.directory).await?;
        let summary = summary?;
        loaded?;
        if let Some(explorer) = &self.prepared.explorer {
            super::episodes::store(self.stored, explorer, &summary, self.directory)?;
        } else {
            faults::write_replay(self.stored, &summary, self.directory)?;
            let skipped = crate::run::checks::skipped_faults::by_delay(
                spec,
                &self.prepared.plan,
                summary.left_out,
            );
            self.stored.run.skipped_faults.extend(skipped);
        }
        Ok(summary)
    }

    /// Keeps the progress line up to date.
    fn show(&self, active: ActiveFaults) -> impl Future<Output = ()> + use<> {
        let (progress, recent) = (self.progress.clone(), self.watchers.recent.clone());
        let (clock, counts) = (self.clock, self.interpreter.counts());
        let total = self.prepared.spec.time.0;
        let planned = self.prepared.plan.faults.len() as u32;
        async move {
            let mut before = 0;
            let mut ticks = tokio::time::interval(PROGRESS_INTERVAL);
            loop {
                ticks.tick().await;
                let counts = *counts.borrow();
                let done = counts.ok + counts.fail + counts.info;
                let (number, faults) = active.now();
                progress.update(&ProgressState {
                    elapsed: Some(Duration::from_nanos(clock.now())),
                    total: Some(total),
                    ops_per_second: Some((done - before) as f64 / PROGRESS_INTERVAL.as_secs_f64()),
                    ok: counts.ok,
                    fail: counts.fail,
                    info: counts.info,
                    faults,
                    fault_number: (planned > 0).then_some((number.min(planned), planned)),
                    leader: recent.leader(),
                });
                before = done;
            }
        }
    }

    /// Returns whether a server is certain not to recover.
    fn has_failed(&self) -> bool {
        *self.control.failed.borrow()
    }

    /// Waits for the servers to recover, and then for the quiet period.
    async fn quiet(&mut self, summary: &nemesis::ExecutionSummary) -> Result<()> {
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
        self.remarks = exit_remarks(
            &self.directory.read_faults()?.items,
            &Quotations::new(&logs),
        );
        if !self.has_failed() {
            self.remarks.extend(remarks(summary));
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

    async fn final_reads(&mut self) -> Result<()> {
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
        let remark = final_reads_remark(
            &unresponsive,
            nodes.len(),
            prepared.system.properties().clients,
        );
        self.stored.run.not_exercised.extend(remark);
        Ok(())
    }

    /// Stops the observers and the recorder, compares the replicas, and returns the remarks on the whole run.
    async fn end(mut self) -> Result<Vec<String>> {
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
            self.remarks.extend(online_checker_remarks(verdicts));
        }
        if self.stored.run.unprobed {
            let why = "no probes were sent, since the system declares no operation that they can use: availability and \
                       recovery times are not measured";
            self.remarks.push(why.into());
        }
        self.remarks.extend(gaps(self.prepared, self.clock));
        for remark in &self.remarks {
            self.progress.note(remark);
        }
        Ok(self.remarks)
    }
}

/// Returns what to report about the servers, out of `servers`, that did not serve all final reads.
fn final_reads_remark(unresponsive: &[&str], servers: usize, clients: Clients) -> Option<String> {
    let names = unresponsive.join(", ");
    let is_one_serving = unresponsive.len() + 1 == servers;
    if unresponsive.is_empty() || is_one_serving && clients == Clients::Leader {
        None
    } else if is_one_serving && servers > 2 {
        Some(format!(
            "Final reads: only one server served them all, and {names} did not. If only the leader serves clients, add \
             `cluster: {{clients: leader}}` to the description, so that the load goes there."
        ))
    } else {
        Some(format!(
            "Final reads: {names} did not respond to all of them, so data stored only there counts as lost."
        ))
    }
}

/// Returns the generator of the load phase, paced at the spec's rate.
fn generator(
    prepared: &PreparedRun,
    active: &ActiveFaults,
    recent: &Recent,
    recovering: &Recovering,
) -> TimeLimit {
    let paced = Stagger::new(
        (prepared.spec.rate + ServerLoad::follower_rate(prepared)) as f64,
        ServerLoad::wrap(prepared, active, recent, recovering),
        workloads::seed::stream(prepared.seed, "stagger"),
    );
    // The plan may overrun `time` when faults are slow, but the overrun is bounded.
    let failovers = prepared
        .plan
        .faults
        .iter()
        .filter_map(|fault| fault.failover_timeout());
    let max_time = prepared.spec.time.0 * 4 + Duration::from_secs(60) + failovers.sum::<Duration>();
    TimeLimit::new(max_time, Box::new(paced))
}

/// Starts the checkers that support checking during the run.
fn online(
    prepared: &PreparedRun,
    progress: &Progress,
    violated: watch::Sender<bool>,
    losses: Option<Arc<LossWatch>>,
) -> Result<Option<OnlineCheckers>> {
    // A restore may undo acknowledged writes, and which ones is known only after the run.
    if prepared.may_roll_back() {
        return Ok(None);
    }
    let spec = &prepared.spec;
    let checkers = crate::run::load::workload::checkers(&spec.workloads)?;
    let budget = if prepared.explorer.is_some() {
        crate::run::checks::online::budget_in_exploration(spec.check_budget())
    } else {
        spec.check_budget()
    };
    let may_be_excused = move || losses.as_ref().is_some_and(|watch| watch.may_have_lost());
    OnlineCheckers::start(
        &checkers,
        budget,
        progress.clone(),
        violated,
        may_be_excused,
    )
    .map_err(|error| Failure::harness(format!("cannot start the online checker thread: {error}")))
}

/// Returns a remark for each online checker that gave up.
fn online_checker_remarks(
    verdicts: std::result::Result<Vec<Verdict>, tokio::task::JoinError>,
) -> Vec<String> {
    let verdicts = verdicts.unwrap_or_default().into_iter();
    verdicts
        .filter(|verdict| verdict.valid == Validity::Unknown)
        .filter(|verdict| verdict.unknown_reason() != Some(checker::UnknownReason::TooLittleData))
        .map(|verdict| format!("checking during the run gave up: {}", verdict.reason))
        .collect()
}

/// Returns one sentence for each server that exited outside of a fault.
fn exit_remarks(records: &[FaultRecord], quotations: &Quotations) -> Vec<String> {
    let exits = records.iter().filter(|record| record.is_exit());
    let remark = |exit: &FaultRecord| {
        let cause = quotations.cause_of_exit(exit.error.as_deref().unwrap_or_default());
        format!(
            "{} exited unexpectedly at {}: {cause}",
            exit.targets.join(", "),
            recovery::seconds(exit.time)
        )
    };
    exits.unique_by(|exit| &exit.targets).map(remark).collect()
}

/// Returns one remark for each fault that was not healed and each `heal` without effect, and one if faults were skipped.
fn remarks(summary: &nemesis::ExecutionSummary) -> Vec<String> {
    let unhealed = summary.unhealed.iter();
    let unhealed = unhealed.map(|what| format!("not healed: {}", log_excerpt::one_line(what)));
    let left_out = (summary.left_out > 0).then(|| {
        format!(
            "{} of {} planned faults were skipped, because earlier faults had used up twice the planned time",
            summary.left_out, summary.planned
        )
    });
    let idle_heals = summary.idle_heals.iter().map(|names| {
        format!(
            "the step `heal: {names}` healed nothing. It heals a fault by its label, or an unlabelled one by all of its servers"
        )
    });
    unhealed.chain(left_out).chain(idle_heals).collect()
}

/// Returns one remark for each period in which the controller could not reach a node. Reboots are reported by their
/// faults.
fn gaps(prepared: &PreparedRun, clock: Clock) -> Vec<String> {
    let gaps = prepared.environment.iter().flat_map(|env| env.outages());
    let at = |moment: Instant| clock.time_of(moment) as f64 / 1e9;
    gaps.filter(|gap| !gap.is_requested)
        .map(|gap| {
            let until = match gap.back {
                Some(back) => format!("to {:.1} s", at(back)),
                None => "on".to_owned(),
            };
            format!(
                "{}: the controller had no connection to it from {:.1} s {until} ({})",
                gap.node,
                at(gap.lost),
                gap.why
            )
        })
        .collect()
}

/// Sets `stop` when `flag` becomes true.
async fn forward_flag(mut flag: watch::Receiver<bool>, stop: watch::Sender<bool>) {
    if flag.wait_for(|happened| *happened).await.is_ok() {
        stop.send_replace(true);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn followers_that_refuse_the_final_reads_are_reported_unless_the_description_says_so() {
        let remark = |servers: &[&str], clients| final_reads_remark(servers, 3, clients);
        assert_eq!(remark(&[], Clients::All), None);
        assert_eq!(remark(&["n1", "n2"], Clients::Leader), None);
        assert!(
            remark(&["n1", "n2"], Clients::All)
                .unwrap()
                .contains("clients: leader")
        );
        assert!(
            remark(&["n1"], Clients::All)
                .unwrap()
                .contains("counts as lost")
        );
        assert!(
            remark(&["n1", "n2", "n3"], Clients::Leader)
                .unwrap()
                .contains("counts as lost")
        );
    }
}
