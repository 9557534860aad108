//! The loop of an exploration. It starts as many jobs as the machine can carry, and records each when it has ended. A job is a
//! round, the reduction of a finding, or the control of a match with a known one.

mod record;
mod repeat;
mod reproduce;

use super::activity::Activity;
use super::known::avoidance;
use super::known::matching::Match;
use super::triage::Violation;
use super::{library, reduce, variation};
use crate::campaigns::ConsecutiveErrors;
use crate::campaigns::part::Part;
use crate::exit::{Failure, Result};
use crate::progress::Progress;
use crate::run::evaluation::CheckedRun;
use crate::run::jobs::Jobs;
use crate::run::session::Session;
use crate::run::{prepare, servers};
use crate::spec::{Span, TestSpec};
use futures::StreamExt;
use futures::future::LocalBoxFuture;
use futures::stream::FuturesUnordered;
use nemesis::explore::{Action, Explorer, Site};
use results::amounts::pluralize;
use results::explore::{
    Attempt, Entry, Exploration, Finding, ShortRetention, Store, Summary, Tally,
};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use systems::internal::TradeOff;

/// Duration of a round's load, before it is scaled by the spec's `fault_time_scale`. The load also lasts at least
/// `LOAD_PER_OVERHEAD` times as long as deploying and checking a round.
const ROUND_TIME: Duration = Duration::from_secs(20);
const LOAD_PER_OVERHEAD: u32 = 12;
/// A round has one draw of settings, so a slow deployment lengthens it only as far as this many still fit into the search.
const MIN_DRAWS: u32 = 5;
/// No round begins with less time than this left.
const MIN_ROUND_TIME: Duration = Duration::from_secs(3);
/// Once the time is over, a round is stopped if one step has taken this long, or three times a server's startup timeout. That
/// is enough to prove that a server never recovers. Before then, a step may take twice as long.
const MAX_WAIT: Duration = Duration::from_secs(45);
/// The progress line names a step that has taken this long.
const SHOWN_WAIT: Duration = Duration::from_secs(15);
const SAMPLE_INTERVAL: Duration = Duration::from_millis(100);
/// A search until all actions are tried gives up after this many rounds in a row without a new one. The others are at points
/// that the store hardly ever passes.
const MAX_FRUITLESS_ROUNDS: usize = 30;

/// Executes the runs of an exploration.
pub(super) struct Launcher<'a> {
    pub store: &'a Store,
    /// The server program; `None` selects the built-in one.
    binary: Option<PathBuf>,
    pub session: &'a Session,
    /// The session of the rounds, which are also stopped when the search has its answer.
    rounds: Session,
}

impl Launcher<'_> {
    /// Executes one run without showing its progress.
    pub async fn run_once(
        &self,
        spec: TestSpec,
        seed: u64,
        explorer: Option<Arc<Explorer>>,
    ) -> Result<CheckedRun> {
        let (binary, runs, silent) = (self.binary.clone(), self.store.runs(), Progress::new(true));
        self.session
            .run_beside(spec, seed, binary, runs, silent, explorer)
            .await
    }

    /// Returns a path relative to the exploration's directory, as the records store it.
    pub fn relative(&self, path: &Path) -> String {
        let relative = path.strip_prefix(self.store.path()).unwrap_or(path);
        relative.display().to_string()
    }
}

pub(super) struct Search<'a> {
    pub launcher: &'a Launcher<'a>,
    pub header: Exploration,
    spec: TestSpec,
    explorer: Explorer,
    entries: Vec<Entry>,
    /// The summary of `entries`.
    pub summary: Summary,
    /// The violations that have not been compared with the known findings, and the new ones that wait for their reduction.
    pub unidentified: Vec<Violation>,
    pub unreduced: Vec<Violation>,
    pub trade_offs: Vec<TradeOff>,
    /// The snapshot interval, unless the user has set it.
    pub drawn_interval: Option<systems::IntervalSetting>,
    pub short_retention: Option<ShortRetention>,
    max_wait: Duration,
    /// When the exploration would have begun if it had never been interrupted.
    pub began: Instant,
    /// The shortest time that a round has taken besides its load.
    overhead: Option<Duration>,
    rounds_begun: usize,
    /// The injections before it was resumed.
    injections_before: usize,
    /// The recent rounds in a row that have tried no new action.
    fruitless_rounds: usize,
    errors: ConsecutiveErrors,
}

/// A round that has begun.
struct Begun {
    index: usize,
    seed: u64,
    spec: TestSpec,
    explorer: Arc<Explorer>,
    at: Instant,
    /// The round that it repeats alone.
    repeats: Option<String>,
    /// The known finding whose reproducer it runs.
    reproduces: Option<String>,
}

enum Ended {
    Round(Box<(Begun, Result<CheckedRun>)>),
    Reduction(Box<Result<Finding>>),
    Control(Box<(Violation, Match, Result<Option<Attempt>>)>),
}

/// Runs or resumes the exploration in a directory that the caller has locked, until its time is up or `is_done` holds.
pub(super) async fn run(
    store: &Store,
    binary: Option<PathBuf>,
    session: &Session,
    is_done: &(dyn Fn(&Summary) -> bool + Sync),
) -> Result<()> {
    let (rounds, stop_rounds) = session.with_trigger();
    let launcher = Launcher {
        store,
        binary,
        session,
        rounds,
    };
    let mut search = Search::open(&launcher)?;
    let (mut jobs, mut activity) = (Jobs::new(session.jobs()), Activity::new());
    let mut running = FuturesUnordered::<LocalBoxFuture<'_, (usize, Ended)>>::new();
    let (mut result, mut has_answer) = (Ok(()), search.has_answer() || is_done(&search.summary));
    let (mut triggers, mut reproducers) = (BTreeMap::new(), search.unreproduced());
    // The jobs on whose results it depends whether a violation is known.
    let mut deciding = BTreeSet::new();
    for number in 0.. {
        if has_answer || result.is_err() {
            stop_rounds.send_replace(true);
        }
        let is_interrupted = session.interrupt().happened();
        reproducers.retain(|_| !has_answer && !is_interrupted && result.is_ok());
        let mut control = None;
        if deciding.is_empty() && reproducers.is_empty() && !activity.is_reducing() {
            match search.identify() {
                Ok(doubtful) => control = doubtful,
                Err(failure) => result = result.and(Err(failure)),
            }
        }
        let is_identified =
            control.is_none() && deciding.is_empty() && search.unidentified.is_empty();
        has_answer = has_answer || is_identified && search.has_answer();
        let is_over = has_answer || search.is_out_of_time() || is_interrupted;
        let proving = if session.can_isolate() {
            activity.proving().min(jobs.limit())
        } else {
            0
        };
        // Once there is a finding, no repeat can change the verdict of a search that is over.
        let is_settled = is_over && is_identified && !search.summary.findings.is_empty();
        let repeat = if is_settled || session.interrupt().happened() {
            None
        } else {
            search.next_to_repeat()
        };
        let has_room = if repeat.is_some() {
            running.is_empty()
        } else {
            activity.running() < jobs.limit() + proving
        };
        // The last reductions have the machine to themselves.
        let may_reduce = !activity.is_reducing() && (!is_over || running.is_empty());
        if let Some((violation, mut found)) = control {
            activity.begin(number, None);
            deciding.insert(number);
            let launcher = &launcher;
            running.push(Box::pin(async move {
                let control = found
                    .control
                    .take()
                    .expect("a doubtful match has a control");
                let passed = reduce::run_control(launcher, &violation, control).await;
                (number, Ended::Control(Box::new((violation, found, passed))))
            }));
        } else if result.is_ok()
            && has_room
            && may_reduce
            && repeat.is_none()
            && search.unidentified.is_empty()
            && let Some(violation) = search.next_to_reduce(jobs.limit(), is_over)
        {
            activity.begin(number, None);
            let reduction = reduce::reduce(&launcher, violation);
            running.push(Box::pin(async move {
                (number, Ended::Reduction(Box::new(reduction.await)))
            }));
        } else if result.is_ok()
            && has_room
            && (!is_over || repeat.is_some() || !reproducers.is_empty())
        {
            let (begun, session) = match repeat {
                Some(run) => {
                    activity.reset_gauge();
                    (search.begin_repeat(run), session)
                }
                None => match reproducers.pop() {
                    Some(known) => {
                        deciding.insert(number);
                        (search.begin_reproducer(&known), &launcher.rounds)
                    }
                    None => (search.begin_round(), &launcher.rounds),
                },
            };
            match begun {
                Ok(round) => {
                    let progress = Progress::new(true);
                    activity.begin(number, Some((round.explorer.clone(), progress.clone())));
                    let (spec, explorer) = (round.spec.clone(), Some(round.explorer.clone()));
                    let (binary, (session, trigger)) =
                        (launcher.binary.clone(), session.with_trigger());
                    triggers.insert(number, trigger);
                    running.push(Box::pin(async move {
                        let run = session.run_beside(
                            spec,
                            round.seed,
                            binary,
                            store.runs(),
                            progress,
                            explorer,
                        );
                        (number, Ended::Round(Box::new((round, run.await))))
                    }));
                }
                Err(failure) => result = Err(failure),
            }
        }
        // A job that has begun must end by itself, so that it cleans up.
        let ended = tokio::time::timeout(SAMPLE_INTERVAL, running.next()).await;
        jobs.observe(activity.sample(), activity.running() - proving);
        // Starved clusters wait out one timeout after the other, which keeps the others starved for minutes.
        if jobs.is_thrashing()
            && triggers.len() > jobs.limit() + proving
            && let Some((_, newest)) = triggers.pop_last()
        {
            newest.send_replace(true);
        }
        for (number, step, time) in activity.waits() {
            let limit = search.max_wait * if is_over { 1 } else { 2 };
            if let Some(trigger) = triggers.get(&number).filter(|_| time > limit)
                && !trigger.send_replace(true)
            {
                let note = format!(
                    "a round is stopped after {} s in the step `{step}`",
                    time.as_secs()
                );
                session.progress().note(&note);
            }
        }
        search.show_progress(&activity);
        match ended {
            Ok(None) if search.unidentified.is_empty() || result.is_err() => break,
            Ok(Some((number, ended))) => {
                triggers.remove(&number);
                deciding.remove(&number);
                result = result.and(search.finish_job(ended, activity.end(number)));
                has_answer = has_answer || is_done(&search.summary);
            }
            Ok(None) | Err(_) => {}
        }
    }
    result
}

impl<'a> Search<'a> {
    /// Resumes from the records in the directory.
    fn open(launcher: &'a Launcher<'a>) -> Result<Self> {
        let store = launcher.store;
        let (header, entries) = (store.header()?, store.lines()?);
        let (summary, now) = (Summary::new(&header, &entries), Instant::now());
        let spec = TestSpec::read(&Store::spec(store.path()))?;
        let explorer = resume_explorer(store, &header, &summary)?;
        let excludes_tasks = header.without.iter().any(|name| name == super::ALL_TASKS);
        let tasks = super::own_names(&spec)
            .into_iter()
            .filter(|_| excludes_tasks)
            .map(str::to_owned);
        let fixed = header.without.iter().chain(header.settings.keys()).cloned();
        nemesis::internal::leave_alone(&explorer, fixed.chain(tasks));
        let system = prepare::check_explorable(spec.clone(), launcher.binary.clone())?.system;
        let mut trade_offs = systems::internal::trade_offs(system.as_ref());
        trade_offs.retain(|each| header.known.iter().any(|known| known.name == each.name));
        let max_wait = MAX_WAIT.max(3 * servers::startup_timeout(system.as_ref()));
        let full_retention =
            systems::internal::bucket_use(system.as_ref()).and_then(|bucket| bucket.full_retention);
        Ok(Self {
            short_retention: full_retention.map(|default| {
                let mut retention = ShortRetention::default();
                (retention.setting, retention.store_default) = default;
                retention
            }),
            max_wait: max_wait * spec.fault_time_scale.unwrap_or(1),
            trade_offs,
            drawn_interval: (system.intervals().first().copied())
                .filter(|interval| !spec.settings.contains_key(interval.key)),
            unidentified: Vec::new(),
            spec,
            began: now
                .checked_sub(Duration::from_secs_f64(summary.seconds))
                .unwrap_or(now),
            explorer,
            rounds_begun: summary.rounds.len(),
            injections_before: summary.injections,
            fruitless_rounds: 0,
            errors: ConsecutiveErrors::default(),
            overhead: None,
            unreduced: Vec::new(),
            launcher,
            header,
            entries,
            summary,
        })
    }

    /// Returns the time that is left for the load of another round.
    fn remaining(&self) -> Duration {
        let limit = Duration::from_secs_f64(self.header.time_s);
        limit.saturating_sub(self.began.elapsed() + self.overhead.unwrap_or_default())
    }

    fn is_out_of_time(&self) -> bool {
        self.remaining() < MIN_ROUND_TIME && self.rounds_begun > 0
    }

    /// Returns whether more rounds would add nothing that was asked for.
    fn has_answer(&self) -> bool {
        let (summary, (tried, all)) = (&self.summary, self.summary.actions_tried());
        let is_covered = tried == all && tried > 0 || self.fruitless_rounds >= MAX_FRUITLESS_ROUNDS;
        self.header.fail_fast && !summary.findings.is_empty()
            || self.header.until_covered && is_covered
            || summary.rounds.last().is_some_and(|round| round.bypassed)
            || summary.why_nothing_can_run().is_some()
    }

    pub fn append(&mut self, entry: Entry) -> Result<()> {
        self.launcher.store.append(&entry)?;
        self.entries.push(entry);
        self.summary = Summary::new(&self.header, &self.entries);
        Ok(())
    }

    fn begin_round(&mut self) -> Result<Begun> {
        let (index, explorer, session) = (
            self.rounds_begun,
            self.explorer.fork(),
            self.launcher.session,
        );
        let (seed, binary) = (
            variation::round_seed(&self.header, index),
            self.launcher.binary.clone(),
        );
        let time = (self.overhead.unwrap_or_default() * LOAD_PER_OVERHEAD)
            .min(Duration::from_secs_f64(self.header.time_s) / MIN_DRAWS)
            .max(ROUND_TIME * self.spec.fault_time_scale.unwrap_or(1));
        let environment = session.environment();
        let avoided = avoidance::for_round(&avoidance::triggers(&self.summary), index);
        nemesis::internal::avoid(&explorer, avoided.faults);
        let mut without = avoided.traffic;
        without.extend_from_slice(&self.header.without);
        let mut spec = variation::draw(
            (&self.spec, &without),
            binary,
            environment,
            seed,
            index,
            time,
            &explorer,
        )?;
        let interval = self.drawn_interval.filter(|_| avoided.short_interval);
        let longer = interval.and_then(|interval| variation::longer_interval(&spec, &interval));
        spec.settings.extend(longer);
        spec.time = Span::whole_seconds(spec.time.0.min(self.remaining()).max(MIN_ROUND_TIME));
        self.rounds_begun += 1;
        if index == self.summary.rounds.len() {
            session
                .progress()
                .phase("explore", &format!("round {}", index + 1));
        }
        Ok(Begun {
            index,
            seed,
            spec,
            explorer: Arc::new(explorer),
            at: Instant::now(),
            repeats: None,
            reproduces: None,
        })
    }

    fn show_progress(&self, activity: &Activity) {
        let (summary, (tried, known)) = (&self.summary, self.explorer.coverage());
        let elapsed_s = self.began.elapsed().as_secs();
        let time = match (self.header.until_covered, summary.minutes_to_cover()) {
            (true, Some(minutes)) => format!("{elapsed_s} s, at least {minutes} min left"),
            (true, None) => format!("{elapsed_s} s"),
            (false, _) => format!("{elapsed_s}/{:.0} s", self.header.time_s),
        };
        let longest = activity.waits().max_by_key(|(.., time)| *time);
        let wait = longest.filter(|(.., time)| *time >= SHOWN_WAIT);
        let wait = wait
            .map(|(_, step, time)| format!("; a round has spent {} s on `{step}`", time.as_secs()));
        self.launcher.session.progress().show(format!(
            "{time}, round {}, {}, {}, {tried} of {} tried, {}{}",
            self.rounds_begun,
            pluralize(activity.running(), "job"),
            pluralize(
                self.injections_before + self.explorer.injections() as usize,
                "injection"
            ),
            pluralize(known, "crash point"),
            pluralize(summary.findings.len(), "finding"),
            wait.unwrap_or_default(),
        ));
    }
}

/// Returns an explorer that knows what the exploration has tried so far.
fn resume_explorer(store: &Store, header: &Exploration, summary: &Summary) -> Result<Explorer> {
    let part: Option<Part> = header
        .part
        .as_deref()
        .map(str::parse)
        .transpose()
        .map_err(Failure::usage)?;
    let explorer = Explorer::new(move |site| {
        let hash = workloads::seed::derive(0, &site.to_string());
        part.is_none_or(|part| part.has(hash as usize))
    });
    // The other names are those of scenarios.
    for kind in header.without.iter().filter_map(|name| name.parse().ok()) {
        explorer.exclude(kind);
    }
    explorer.set_scenarios(library::selected(store, header)?);
    explorer.remember_scenarios(summary.scenarios.iter().map(|known| {
        let time = Duration::try_from_secs_f64(known.seconds).unwrap_or_default();
        (known.scenario.name.as_str(), time, known.episodes)
    }));
    for reached in summary.situations.iter().filter(|known| known.reached > 0) {
        nemesis::internal::remember_situation(&explorer, &reached.name);
    }
    for known in &summary.sites {
        // Skip sites that a later release wrote in a format that this one cannot parse.
        let Ok(site) = serde_json::from_value::<Site>(serde_json::json!(known.site)) else {
            continue;
        };
        explorer.remember(site.clone(), decided_tries(&known.actions));
        if header.earlier.iter().any(|old| old.site == known.site) {
            explorer.mark_as_old(&site);
        }
    }
    Ok(explorer)
}

/// Returns how often each action has had a verdict. An undecided injection has shown nothing, so a later search repeats it.
fn decided_tries(tallies: &BTreeMap<String, Tally>) -> impl Iterator<Item = (Action, u32)> {
    Action::ALL.into_iter().filter_map(|action| {
        let tally = tallies.get(action.name())?;
        Some((action, tally.survived + tally.failed)).filter(|(_, tries)| *tries > 0)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_undecided_injection_is_not_remembered_as_tried() {
        let tallies = serde_json::json!({
            "kill": {"tried": 4, "survived": 2, "failed": 1},
            "power-loss": {"tried": 2, "survived": 0, "failed": 0},
        });
        let tallies = serde_json::from_value(tallies).unwrap();
        assert_eq!(Vec::from_iter(decided_tries(&tallies)), [(Action::Kill, 3)]);
    }
}
