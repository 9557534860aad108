//! The main phase and what follows it: clients, probes, status polls and the nemesis together; then healing, quiet,
//! and the final reads.

use super::faults::{self, ActiveFaults};
use super::recovering::Recovering;
use super::recovery::{self, Control, RecoveryMonitor};
use super::replicas::{self, Noting, Written};
use super::server_load::ServerLoad;
use super::upkeep::Upkeep;
use super::watchers::Watchers;
use super::{online::Online, prefill, prepare::Prepared};
use crate::exit::{Failure, Result};
use crate::interpreter::{Clock, Interpreter, NemesisNote, Recorder};
use crate::interrupt::Interrupt;
use crate::progress::{Now, Progress};
use crate::spec::stored::Stored;
use crate::watch::recent::Recent;
use checker::history::Header;
use checker::history::faults::FaultRecord;
use checker::{Validity, Verdict};
use itertools::Itertools;
use results::Folder;
use std::sync::Arc;
use std::time::{Duration, Instant};
use systems::last_words;
use tokio::sync::{mpsc, watch};
use workloads::generator::{EveryServer, Stagger, TimeLimit};

/// Bound of the final reads: each is tried again until it succeeds.
const FINALE: Duration = Duration::from_secs(60);
/// The same once a server is certain not to recover, and no server has taken a write for this long.
const HOPELESS_FINAL_READS: Duration = Duration::from_secs(3);
/// Timeout for forming the cluster again after the faults.
const FORM_TIMEOUT: Duration = Duration::from_secs(15);
/// How often the progress line is made new.
const REFRESH: Duration = Duration::from_millis(250);

/// Loads the deployed cluster, breaks it, heals it and reads what is left. Everything is on disk when it returns;
/// what it returns are remarks on what went otherwise than planned.
pub async fn run(
    prepared: &Prepared,
    folder: &Folder,
    processes: Arc<nemesis::ProcessJournal>,
    stored: &mut Stored,
    progress: &Progress,
    interrupt: &Interrupt,
) -> Result<Vec<String>> {
    let upkeep = Upkeep::of(prepared.system.as_ref(), &prepared.spec, progress);
    let before = async {
        if prepared.spec.prefill.0 > 0 {
            progress.phase("prefill", &prepared.spec.prefill.to_string());
            if let Some(less) = prefill::shown(prepared, prepared.spec.prefill.0, progress).await? {
                progress.note(&format!("prefill: {less}"));
            }
        }
        super::warm::up(prepared).await;
        upkeep.once().await;
        Ok::<_, Failure>(())
    };
    tokio::select! {
        done = before => done?,
        () = interrupt.comes() => {}
    }
    let mut run = Underway::begin(prepared, folder, processes, stored, progress, interrupt).await?;
    let began = Instant::now();
    let (clock, load) = (run.clock, upkeep.beside(|| began.elapsed(), run.load()));
    let summary = super::backups::beside(prepared, folder, clock, progress, load).await??;
    run.quiet(&summary).await?;
    run.final_reads().await?;
    let remarks = run.end().await?;
    match summary.aborted {
        Some(why) => Err(Failure::harness(why)),
        None => Ok(remarks),
    }
}

/// What the phases of a run share.
struct Underway<'a> {
    prepared: &'a Prepared,
    folder: &'a Folder,
    stored: &'a mut Stored,
    progress: &'a Progress,
    interrupt: &'a Interrupt,
    clock: Clock,
    interpreter: Interpreter,
    /// The nemesis's way into the history.
    notes: mpsc::UnboundedSender<NemesisNote>,
    recorder: Recorder,
    watchers: Watchers,
    online: Option<Online>,
    /// Turns true when the judgement during the run finds a violation.
    violation: watch::Receiver<bool>,
    written: Written,
    /// Both are absent for a system without servers.
    nemesis: Option<nemesis::Context>,
    recovery: Option<RecoveryMonitor>,
    control: Arc<Control>,
    remarks: Vec<String>,
}

impl<'a> Underway<'a> {
    async fn begin(
        prepared: &'a Prepared,
        folder: &'a Folder,
        processes: Arc<nemesis::ProcessJournal>,
        stored: &'a mut Stored,
        progress: &'a Progress,
        interrupt: &'a Interrupt,
    ) -> Result<Self> {
        let clock = Clock::start();
        let (notes, nemesis_notes) = mpsc::unbounded_channel();
        let clients = prepared.clients(0..prepared.spec.clients).await?;
        let interpreter = Interpreter::new(clock, clients, prepared.spec.deadline.0, nemesis_notes);
        let header = Header {
            version: 1,
            workload: prepared.workload.name().to_owned(),
            model: prepared.workload.model().to_owned(),
        };
        let mut recorder = Recorder::create(&folder.history(), header)?;
        let (violated, violation) = watch::channel(false);
        let online = online(prepared, progress, violated.clone())?;
        if let Some(online) = &online {
            let events = online.events();
            recorder.judged_by(move |event| events.send(event));
        }
        let (watchers, written) = (
            Watchers::start(prepared, folder, clock)?,
            Written::default(),
        );
        let nemesis = prepared.nemesis(clock, processes);
        let recovery = nemesis.clone().map(|ctx| {
            let observed = (watchers.recent.clone(), written.clone());
            RecoveryMonitor::start(prepared, ctx, folder, observed, progress.clone(), violated)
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
            folder,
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
            remarks: Vec::new(),
        })
    }

    /// Clients and faults together, until the time is over and the last fault is healed.
    async fn load(&mut self) -> Result<nemesis::Summary> {
        let (spec, clock) = (&self.prepared.spec, self.clock);
        let planned = self.prepared.plan.faults.len();
        let what = format!("{} clients, {planned} faults planned", spec.clients);
        self.progress.phase("load", &what);
        let active = ActiveFaults::default();
        // The load goes on for as long as there are faults, so that every recovery is watched under load. The faults end when
        // the user or the judgement says so, or when nothing can be recorded any more.
        let (stop_load, stop_faults) = (watch::Sender::new(false), watch::Sender::new(false));
        let mut beside = tokio::task::JoinSet::new();
        beside.spawn(self.show(active.clone()));
        beside.spawn(pass_on(self.interrupt.watch(), stop_faults.clone()));
        beside.spawn(pass_on(
            self.control.failed.subscribe(),
            stop_faults.clone(),
        ));
        if spec.fail_fast {
            beside.spawn(pass_on(self.violation.clone(), stop_faults.clone()));
        }
        self.stored.marks.load_start = clock.now();
        self.stored.keep(self.folder).await?;
        // Writing it took its time.
        self.stored.marks.load_start = clock.now();
        let mut load_stopped = stop_load.subscribe();
        let recovering = Recovering::new(self.control.clone());
        let mut background = super::background::start(self.prepared, &recovering);
        let operations = generator(self.prepared, &active, &self.watchers.recent, &recovering);
        let mut generator = Noting {
            generator: operations,
            written: self.written.clone(),
            clock,
        };
        let faults = async {
            let mut stopped = stop_faults.subscribe();
            let company = faults::Company {
                notes: self.notes.clone(),
                active,
                recent: self.watchers.recent.clone(),
                recovery: self.control.clone(),
                recovering,
            };
            let context = self.nemesis.clone();
            let stop = stopped.clone();
            let summary = faults::run(self.prepared, self.folder, context, company, stop).await;
            // A run whose plan ends early, or that has none, lasts as long as it was asked to; unless nobody could know
            // how long its pauses are.
            let least = if self.prepared.plan.paces_itself() || self.prepared.explorer.is_some() {
                clock.now()
            } else {
                spec.time.nanos()
            };
            tokio::select! {
                () = tokio::time::sleep_until(clock.instant(least)) => {}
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
        let (loaded, summary) = tokio::join!(load, faults);
        beside.abort_all();
        self.stored.marks.load_end = clock.now();
        self.stored.marks.all_healed = clock.now();
        self.stored.keep(self.folder).await?;
        let summary = summary?;
        loaded?;
        if self.prepared.explorer.is_some() {
            faults::adopt_schedule(self.stored, &summary);
        } else {
            faults::keep_replay(self.stored, &summary, self.folder)?;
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
            let mut ticks = tokio::time::interval(REFRESH);
            loop {
                ticks.tick().await;
                let counts = *counts.borrow();
                let done = counts.ok + counts.fail + counts.info;
                let (number, faults) = active.now();
                progress.update(&Now {
                    elapsed: Some(Duration::from_nanos(clock.now())),
                    total: Some(total),
                    ops_per_second: Some((done - before) as f64 / REFRESH.as_secs_f64()),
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

    /// Waits for the servers to recover, and then leaves the cluster alone.
    async fn quiet(&mut self, summary: &nemesis::Summary) -> Result<()> {
        let spec = &self.prepared.spec;
        self.progress
            .phase("quiet", &format!("{} without faults", spec.quiet));
        let failed_fast = spec.fail_fast && *self.violation.borrow();
        let ended_early = self.has_failed();
        if let Some(monitor) = &mut self.recovery {
            // This repeats the description's `form`, without which a store that has lost its schema never becomes ready.
            let form = async {
                if !ended_early && !failed_fast {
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
        // The last look at the processes must not record these exits again.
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
        self.remarks = exit_remarks(&self.folder.read_faults()?.items);
        if !self.has_failed() {
            self.remarks.extend(remarks(summary));
        }
        if ended_early && !self.control.is_lost() {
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
            tokio::time::sleep(spec.quiet.0).await;
        }
        Ok(())
    }

    async fn final_reads(&mut self) -> Result<()> {
        self.progress.phase("finale", "final reads");
        self.stored.marks.finale_start = self.clock.now();
        self.stored.keep(self.folder).await?;
        let (stop, mut stopped) = watch::channel(false);
        let since_write = self
            .clock
            .now()
            .saturating_sub(self.watchers.recent.written_at().unwrap_or(0));
        let is_hopeless = self.control.is_lost()
            || self.has_failed() && Duration::from_nanos(since_write) >= HOPELESS_FINAL_READS;
        let limit = if is_hopeless {
            HOPELESS_FINAL_READS
        } else {
            FINALE
        };
        let bound = tokio::spawn(async move {
            tokio::time::sleep(limit).await;
            stop.send_replace(true);
        });
        let (prepared, spec) = (self.prepared, &self.prepared.spec);
        let mut nodes = prepared.nodes();
        if prepared.system.servers().is_none() {
            nodes.truncate(1);
        }
        let more = prepared.clients(spec.clients..nodes.len()).await?;
        if !more.is_empty() {
            self.stored.run.final_readers_from = Some(self.interpreter.add(more, spec.deadline.0));
        }
        let threads = spec.clients.max(nodes.len()) as u64;
        let mut finale = EveryServer::new(
            prepared.workload.finale(prepared.seed),
            nodes.len(),
            threads,
        );
        self.interpreter
            .run(&mut finale, &mut self.recorder, &mut stopped)
            .await?;
        bound.abort();
        let unheard: Vec<&str> = finale.unheard().map(|at| nodes[at].as_str()).collect();
        if !unheard.is_empty() {
            self.stored.run.not_exercised.push(format!(
                "Final reads: not all were answered by {}, so what is only there counts as lost.",
                unheard.join(", ")
            ));
        }
        Ok(())
    }

    /// Ends whoever watched and recorded; returns the remarks on the whole run.
    async fn end(mut self) -> Result<Vec<String>> {
        let has_failed =
            self.has_failed() || self.prepared.spec.fail_fast && *self.violation.borrow();
        self.watchers.finish().await?;
        self.stored.marks.end = self.clock.now();
        self.recorder.finish()?;
        let spec = &self.prepared.spec;
        if spec.nodes > 1 && self.prepared.environment.is_some() {
            let objects = replicas::chosen(self.prepared, &self.written);
            let why_not = if !spec.compare_replicas {
                Some("the spec says so".to_owned())
            } else if objects.is_empty() {
                Some("the system has no `own` reads for what was written".to_owned())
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
                replicas::compare(self.prepared, &objects, end, self.folder, self.interrupt).await?
            };
            self.stored
                .run
                .not_exercised
                .extend(why_not.map(|why| format!("Replicas: not compared, since {why}.")));
        }
        if let Some(online) = self.online {
            let verdicts = tokio::task::spawn_blocking(|| online.finish()).await;
            self.remarks.extend(gave_up(verdicts));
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

/// The operations of the main phase, at the rate of the spec.
fn generator(
    prepared: &Prepared,
    active: &ActiveFaults,
    recent: &Recent,
    recovering: &Recovering,
) -> TimeLimit {
    let paced = Stagger::new(
        prepared.spec.rate as f64,
        ServerLoad::of(prepared, active, recent, recovering),
        workloads::seed::stream(prepared.seed, "stagger"),
    );
    // The schedule may overrun its time when faults take longer; not without end, though.
    let most = prepared.spec.time.0 * 4 + Duration::from_secs(60);
    TimeLimit::new(most, Box::new(paced))
}

/// The judgement that goes on with the run, by the checkers that can.
fn online(
    prepared: &Prepared,
    progress: &Progress,
    violated: watch::Sender<bool>,
) -> Result<Option<Online>> {
    // What an archive lacked may be gone afterwards: that is known when the run is over.
    let mut faults = prepared.plan.faults.iter();
    if faults.any(|fault| fault.traits().takes_back) {
        return Ok(None);
    }
    let spec = &prepared.spec;
    let checkers = super::workload::checkers(&spec.workloads)?;
    let budget = spec.check_budget();
    Online::start(&checkers, budget, progress.clone(), violated)
        .map_err(|error| Failure::harness(format!("no thread for judging: {error}")))
}

/// Why the judgement during the run told nothing, if so.
fn gave_up(verdicts: std::result::Result<Vec<Verdict>, tokio::task::JoinError>) -> Vec<String> {
    let verdicts = verdicts.unwrap_or_default().into_iter();
    verdicts
        .filter(|verdict| verdict.valid == Validity::Unknown)
        .map(|verdict| format!("judging during the run gave up: {}", verdict.reason))
        .collect()
}

/// Returns one sentence for each server that exited outside of a fault.
fn exit_remarks(records: &[FaultRecord]) -> Vec<String> {
    let exits = records.iter().filter(|record| record.is_exit());
    let remark = |exit: &FaultRecord| {
        let cause = last_words::cause(exit.error.as_deref().unwrap_or_default());
        format!(
            "{} exited by itself at {}: {cause}",
            exit.targets.join(", "),
            recovery::seconds(exit.time)
        )
    };
    exits.unique_by(|exit| &exit.targets).map(remark).collect()
}

/// What went otherwise than planned, one sentence each.
fn remarks(summary: &nemesis::Summary) -> Vec<String> {
    let unhealed = summary.unhealed.iter();
    let unhealed = unhealed.map(|what| format!("not healed: {}", last_words::one_line(what)));
    let left_out = (summary.left_out > 0).then(|| {
        format!(
            "{} of {} planned faults were left out: those before them took so long that twice the time was over",
            summary.left_out, summary.planned
        )
    });
    unhealed.chain(left_out).collect()
}

/// When a node could not be told anything, one sentence each. That of a reboot is told by the fault.
fn gaps(prepared: &Prepared, clock: Clock) -> Vec<String> {
    let gaps = prepared.environment.iter().flat_map(|env| env.gaps());
    let at = |moment: Instant| clock.time_of(moment) as f64 / 1e9;
    gaps.filter(|gap| !gap.asked_for)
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

/// Sets `stop` when the flag turns true.
async fn pass_on(mut interrupted: watch::Receiver<bool>, stop: watch::Sender<bool>) {
    if interrupted.wait_for(|happened| *happened).await.is_ok() {
        stop.send_replace(true);
    }
}
