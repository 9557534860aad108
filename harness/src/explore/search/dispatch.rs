//! The loop of an exploration. It starts the jobs that `next_job` asks for, as many as the machine can carry, and records each when
//! it has ended.

use super::next_job::{Job, Next, Stage, Status};
use super::{Begun, Ended, Launcher, Search};
use crate::explore::activity::Activity;

use crate::exit::{Failure, Result};
use crate::progress::Progress;
use crate::run::jobs::Jobs;
use crate::run::session::Session;
use futures::future::LocalBoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use nemesis::explore::Explorer;
use results::explore::{KnownFinding, Store, Summary};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::watch;

const SAMPLE_INTERVAL: Duration = Duration::from_millis(250);
/// An episode that is still running this long after the time of the search skips its remaining steps.
const EPISODE_OVERTIME: Duration = Duration::from_secs(10);
/// A round that has been in one step for this long often needs another minute.
const SLOW_STEP: Duration = Duration::from_secs(15);

/// The verdict depends on a control, so it may outlast the search.
const MAX_CONTROL_TIME: Duration = Duration::from_secs(180);

/// Runs or resumes the exploration in a directory that the caller has locked, until its time is up or `is_done` holds.
pub(in crate::explore) async fn run(
    store: &Store,
    binary: Option<PathBuf>,
    session: &Session,
    is_done: &(dyn Fn(&Summary) -> bool + Sync),
) -> Result<()> {
    let (launcher, stop_rounds) = Launcher::new(store, binary, session);
    let mut dispatcher = Dispatcher::new(Search::open(&launcher)?);
    dispatcher.has_answer = is_done(&dispatcher.search.summary);
    loop {
        let status = dispatcher.status();
        if dispatcher.has_answer || dispatcher.failure.is_some() {
            stop_rounds.send_replace(true);
        }
        match status.next() {
            Next::Start(job) => {
                let started = dispatcher.start(job);
                dispatcher.note_failure(started);
            }
            Next::Wait => {}
            Next::Finish => return dispatcher.failure.map_or(Ok(()), Err),
        }
        if dispatcher.await_job().await {
            dispatcher.has_answer |= is_done(&dispatcher.search.summary);
        }
    }
}

/// Reduces the findings that the search in a directory has left, for at most `time`.
pub(in crate::explore) async fn reduce_remaining(
    store: &Store,
    binary: Option<PathBuf>,
    session: &Session,
    time: Duration,
) -> Result<()> {
    let (launcher, _never_stopped) = Launcher::new(store, binary, session);
    let (mut search, deadline) = (Search::open(&launcher)?, Instant::now() + time);
    search.header.reduces = true;
    search.unreduced = search.stored_violations()?;
    while let Some(index) = search.next_turn() {
        let began = Instant::now();
        let mut trials = search.begin_turn(index, deadline);
        trials.take_turn(&search.sites()).await?;
        search.record_turn(trials, began.elapsed())?;
        // Their reductions decide these.
        search.unreduced.extend(
            search
                .unidentified
                .drain(..)
                .map(|(violation, _)| violation),
        );
        if session.interrupt().happened() || Instant::now() >= deadline {
            break;
        }
    }
    Ok(())
}

struct Dispatcher<'a> {
    search: Search<'a>,
    limit: Jobs,
    activity: Activity,
    /// The running jobs, by their numbers.
    jobs: BTreeMap<usize, Running>,
    futures: FuturesUnordered<LocalBoxFuture<'a, (usize, Ended<'a>)>>,
    jobs_begun: usize,
    /// The known findings whose reproducers have not begun.
    reproducers: Vec<KnownFinding>,
    /// When the reproducer that is running must stop.
    reproducer_deadline: Instant,
    /// The broad triggers that the running rounds leave out.
    avoided: Vec<String>,
    has_answer: bool,
    /// The first error. The search ends with it.
    failure: Option<Failure>,
}

struct Running {
    job: Job,
    /// For a job that is one round: its explorer, and the sender that stops it.
    round: Option<(Arc<Explorer>, watch::Sender<bool>)>,
}

impl<'a> Dispatcher<'a> {
    fn new(search: Search<'a>) -> Self {
        Self {
            limit: Jobs::new(search.launcher.session.jobs()),
            activity: Activity::new(),
            jobs: BTreeMap::new(),
            futures: FuturesUnordered::new(),
            jobs_begun: 0,
            reproducers: search.due_reproducers(),
            reproducer_deadline: Instant::now(),
            avoided: search.broad_triggers(),
            has_answer: false,
            failure: None,
            search,
        }
    }

    fn status(&mut self) -> Status {
        let search = &self.search;
        let running = Vec::from_iter(self.jobs.values().map(|running| running.job));
        // A violation counts as a finding until it is identified.
        let is_deciding = running.contains(&Job::Identification);
        self.has_answer |= !is_deciding && search.unidentified.is_empty() && search.has_answer();
        let stage = if self.failure.is_some() || search.launcher.session.interrupt().happened() {
            Stage::Stopping
        } else if self.has_answer {
            Stage::Answered
        } else if search.is_out_of_time() {
            Stage::OutOfTime
        } else {
            Stage::Searching
        };
        let waiting = [
            (
                Job::Reproducer,
                !self.reproducers.is_empty()
                    && search.time_for_reproducer(self.limit.limit()).is_some(),
            ),
            (
                Job::Identification,
                !search.unidentified.is_empty() && self.failure.is_none(),
            ),
            (Job::Repeat, search.next_to_repeat().is_some()),
            (
                Job::Reduction,
                search
                    .next_to_reduce(self.limit.limit(), self.has_answer)
                    .is_some()
                    && (self.has_answer || !search.postpones_reductions()),
            ),
        ];
        let waiting = waiting.into_iter().filter(|(_, is_waiting)| *is_waiting);
        Status {
            stage,
            running,
            max_jobs: self.limit.limit(),
            waiting: waiting.map(|(job, _)| job).collect(),
            has_urgent_reduction: search.is_next_turn_urgent(),
            has_findings: !search.summary.findings.is_empty(),
            has_slow_round: self
                .activity
                .waits()
                .any(|(_, _, waited)| waited >= SLOW_STEP),
            open_repeats: search.summary.rounds_to_repeat().count(),
        }
    }

    /// Starts a job, unless it has turned out to need no run.
    fn start(&mut self, job: Job) -> Result<()> {
        let launcher = self.search.launcher;
        let search = &mut self.search;
        match job {
            Job::Round => {
                let round = search.begin_round()?;
                self.start_round(job, round, &launcher.rounds);
            }
            Job::Reproducer => {
                if let Some(known) = self.reproducers.pop()
                    && let Some(time) = search.time_for_reproducer(self.limit.limit())
                {
                    self.reproducer_deadline = Instant::now() + time;
                    let round = search.begin_reproducer(&known, time)?;
                    self.start_round(job, round, &launcher.rounds);
                }
            }
            Job::Repeat => {
                if let Some(run) = search.next_to_repeat() {
                    let round = search.begin_repeat(run)?;
                    self.start_round(job, round, launcher.session);
                }
            }
            Job::Identification => {
                if let Some((violation, entry)) = search.unidentified.pop() {
                    let mut trials =
                        search.begin_trials(violation, Instant::now() + MAX_CONTROL_TIME);
                    let work = async move {
                        let is_confirmed = trials.depends_on(&entry.matches).await;
                        Ended::Control(Box::new((trials, entry)), is_confirmed)
                    };
                    self.add(Running { job, round: None }, None, work.boxed_local());
                }
            }
            Job::Reduction => {
                if let Some((index, deadline)) =
                    search.next_to_reduce(self.limit.limit(), self.has_answer)
                {
                    let mut trials = search.begin_turn(index, deadline);
                    let sites = search.sites();
                    let work = async move {
                        let result = trials.take_turn(&sites).await;
                        Ended::Turn(Box::new(trials), result)
                    };
                    self.add(Running { job, round: None }, None, work.boxed_local());
                }
            }
        }
        Ok(())
    }

    fn start_round(&mut self, job: Job, round: Begun, session: &Session) {
        let launcher = self.search.launcher;
        let (session, stop) = session.with_trigger();
        let (explorer, progress) = (round.explorer.clone(), Progress::new(true));
        let watched = Some((explorer.clone(), progress.clone()));
        let work = async move {
            let (binary, runs) = (launcher.binary.clone(), launcher.store.runs());
            let (spec, explorer) = (round.spec.clone(), Some(round.explorer.clone()));
            let run = session.run_beside(spec, round.seed, binary, runs, progress, explorer);
            let run = run.await;
            Ended::Round(Box::new((round, run)))
        };
        let round = Some((explorer, stop));
        self.add(Running { job, round }, watched, work.boxed_local());
    }

    fn add(
        &mut self,
        running: Running,
        watched: Option<(Arc<Explorer>, Progress)>,
        work: LocalBoxFuture<'a, Ended<'a>>,
    ) {
        let number = self.jobs_begun;
        self.jobs_begun += 1;
        self.activity.begin(number, watched);
        self.jobs.insert(number, running);
        (self.futures).push(work.map(move |ended| (number, ended)).boxed_local());
    }

    /// Waits briefly for a job to end, and watches the others. Returns whether one has ended.
    async fn await_job(&mut self) -> bool {
        let ended = tokio::time::timeout(SAMPLE_INTERVAL, self.futures.next()).await;
        self.limit.observe(self.activity.sample(), self.jobs.len());
        self.stop_surplus_round();
        self.end_overdue_rounds();
        self.search.show_progress(&self.activity);
        let Ok(Some((number, ended))) = ended else {
            return false;
        };
        self.jobs.remove(&number);
        let recorded = self.search.finish_job(ended, self.activity.end(number));
        self.note_failure(recorded);
        self.end_outdated_rounds();
        true
    }

    /// Ends the running rounds after their episodes if there is something new to avoid. They would most likely meet it again.
    fn end_outdated_rounds(&mut self) {
        let earlier = std::mem::replace(&mut self.avoided, self.search.broad_triggers());
        if self.avoided.iter().all(|trigger| earlier.contains(trigger)) {
            return;
        }
        let rounds = self
            .jobs
            .values()
            .filter(|running| running.job == Job::Round);
        for (explorer, _) in rounds.flat_map(|running| &running.round) {
            explorer.end_round();
        }
    }

    fn note_failure(&mut self, result: Result<()>) {
        self.failure = self.failure.take().or(result.err());
    }

    /// Starved clusters wait out one timeout after the other, which keeps the others starved for minutes.
    fn stop_surplus_round(&self) {
        let rounds = self.jobs.values().flat_map(|running| &running.round);
        let live = Vec::from_iter(rounds.filter(|(_, stop)| !*stop.borrow()));
        if !self.limit.is_thrashing() || live.len() <= self.limit.limit() {
            return;
        }
        // The injections of a stopped round may stay undecided, so this takes the newest round that has the fewest.
        let newest_first = live.into_iter().rev();
        if let Some((explorer, stop)) =
            newest_first.min_by_key(|(explorer, _)| explorer.injections_of_round())
        {
            explorer.shed_round();
            stop.send_replace(true);
        }
    }

    fn end_overdue_rounds(&self) {
        let search = &self.search;
        for Running { job, round } in self.jobs.values() {
            if let (Job::Reproducer, Some((_, stop))) = (job, round)
                && Instant::now() >= self.reproducer_deadline
            {
                stop.send_replace(true);
            }
        }
        let overtime = search.began.elapsed().saturating_sub(search.limit());
        for (number, step, waited) in self.activity.waits() {
            let Running { job, round } = &self.jobs[&number];
            let Some((explorer, stop)) = round else {
                continue;
            };
            // The other jobs have limits of their own.
            let overtime = if *job == Job::Round {
                overtime
            } else {
                Duration::ZERO
            };
            if !overtime.is_zero() {
                explorer.end_round();
            }
            if overtime > EPISODE_OVERTIME {
                explorer.cut_round();
            }
            let is_stuck = waited > 2 * search.max_wait || overtime.min(waited) > search.max_wait;
            if is_stuck && !stop.send_replace(true) {
                let seconds = waited.as_secs();
                let note = format!("a round is stopped after {seconds} s in the step `{step}`");
                search.launcher.session.progress().note(&note);
            }
        }
    }
}
