//! The state of an exploration, and how its rounds begin.
//!
//! | module | job |
//! |---|---|
//! | `next_job` | decides which job starts next |
//! | `dispatch` | the loop that starts the jobs, and ends them in time |
//! | `record` | records a job that has ended |
//! | `repeat`, `reproduce` | the rounds that repeat an overloaded one, or a known finding |

mod dispatch;
mod next_job;
mod record;
mod repeat;
mod reproduce;

pub(super) use dispatch::{reduce_remaining, run};

use super::activity::Activity;
use super::known::avoidance;
use super::trials::Trials;
use super::violation::Violation;
use super::{library, variation};
use crate::exit::{Failure, Result};
use crate::progress::Progress;
use crate::run::checks::evaluation::CheckedRun;
use crate::run::session::Session;
use crate::run::{prepare, servers};
use crate::series::ConsecutiveErrors;
use crate::series::part::Part;
use crate::spec::{Span, TestSpec};
use nemesis::explore::{Action, Explorer, FIRST_PASS, Site};
use results::amounts::pluralize;
use results::explore::{
    Entry, Exploration, Finding, KnownFinding, ShortRetention, Store, Summary, Tally,
};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use systems::TradeOff;
use tokio::sync::watch;

/// Limits of the duration of a round's load, before they are scaled by the spec's `fault_time_scale`. In between, it lasts as
/// long as the search has run: short rounds try many settings early, and long ones save deployments. The load also lasts at least
/// `LOAD_PER_OVERHEAD` times as long as deploying and checking a round.
const ROUND_TIME: (Duration, Duration) = (Duration::from_secs(20), Duration::from_secs(180));
const LOAD_PER_OVERHEAD: u32 = 12;
/// A round has one draw of settings, so a slow deployment lengthens it only as far as this many still fit into the search.
const MIN_DRAWS: u32 = 5;
/// No round begins with less time than this left.
const MIN_ROUND_TIME: Duration = Duration::from_secs(3);
/// A round is stopped this long after the time is over, or three times a server's startup timeout. That is enough to prove that
/// a server never recovers. Before then, one step may take twice as long.
const MAX_WAIT: Duration = Duration::from_secs(45);
/// The progress line names a step that has taken this long.
const SHOWN_WAIT: Duration = Duration::from_secs(15);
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

impl<'a> Launcher<'a> {
    /// Returns a launcher, and the sender that stops its rounds.
    fn new(
        store: &'a Store,
        binary: Option<PathBuf>,
        session: &'a Session,
    ) -> (Self, watch::Sender<bool>) {
        let (rounds, stop_rounds) = session.with_trigger();
        let launcher = Self {
            store,
            binary,
            session,
            rounds,
        };
        (launcher, stop_rounds)
    }

    /// Executes one run without showing its progress, and stops it at the deadline.
    pub async fn run_once(
        &self,
        spec: TestSpec,
        seed: u64,
        explorer: Option<Arc<Explorer>>,
        deadline: Instant,
    ) -> Result<CheckedRun> {
        let (binary, runs, silent) = (self.binary.clone(), self.store.runs(), Progress::new(true));
        let (session, stop) = self.session.with_trigger();
        let mut run = Box::pin(session.run_beside(spec, seed, binary, runs, silent, explorer));
        if let Ok(ended) = tokio::time::timeout_at(deadline.into(), &mut run).await {
            return ended;
        }
        stop.send_replace(true);
        run.await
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
    pub spec: TestSpec,
    explorer: Explorer,
    entries: Vec<Entry>,
    /// The summary of `entries`.
    pub summary: Summary,
    /// The violations that wait for the control of their match with a known finding.
    pub unidentified: Vec<(Violation, KnownFinding)>,
    /// The rounds and runs of the violations that are being tried, or have been.
    in_trials: Vec<String>,
    pub documented_settings: Vec<systems::SettingDoc>,
    /// The new violations that wait for a turn of their reduction.
    pub unreduced: Vec<Violation>,
    /// The violations whose trials are running.
    pub being_tried: Vec<Finding>,
    pub trade_offs: Vec<TradeOff>,
    /// The snapshot interval, unless the user has set it.
    pub drawn_interval: Option<systems::IntervalSetting>,
    pub short_retention: Option<ShortRetention>,
    max_wait: Duration,
    /// When the exploration would have begun if it had never been interrupted.
    pub began: Instant,
    /// The shortest time that a round has taken besides its load.
    overhead: Option<Duration>,
    /// The rounds of the search itself, without repeats and reproducers.
    rounds_begun: usize,
    /// The indexes of the rounds that an overload has stopped before their first episode. Their draws get a second chance.
    lost_draws: Vec<usize>,
    /// The workloads of each round that has begun.
    drawn_workloads: Vec<String>,
    /// The injections before it was resumed.
    injections_before: usize,
    /// The recent rounds in a row that have tried no new action.
    fruitless_rounds: usize,
    errors: ConsecutiveErrors,
}

/// A round that has begun.
struct Begun {
    /// The index of its draw, unless that has been used before.
    new_index: Option<usize>,
    seed: u64,
    spec: TestSpec,
    explorer: Arc<Explorer>,
    at: Instant,
    /// The round that it repeats alone.
    repeats: Option<String>,
    /// The known finding whose reproducer it runs.
    reproduces: Option<String>,
    /// What it leaves out because of each finding.
    avoided_for: BTreeMap<String, Vec<String>>,
}

enum Ended<'a> {
    Round(Box<(Begun, Result<CheckedRun>)>),
    Turn(Box<Trials<'a>>, Result<()>),
    /// With whether it has confirmed the match.
    Control(Box<(Trials<'a>, KnownFinding)>, Result<bool>),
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
        explorer.leave_alone(fixed.chain(tasks));
        let system = prepare::check_explorable(spec.clone(), launcher.binary.clone())?.system;
        let mut trade_offs = system.trade_offs();
        trade_offs.retain(|each| header.known.iter().any(|known| known.name == each.name));
        let max_wait = MAX_WAIT.max(3 * servers::startup_timeout(system.as_ref()));
        let full_retention = system.bucket_use().and_then(|bucket| bucket.full_retention);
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
            in_trials: Vec::new(),
            documented_settings: system.settings(),
            spec,
            began: now
                .checked_sub(Duration::from_secs_f64(summary.seconds))
                .unwrap_or(now),
            explorer,
            rounds_begun: summary
                .rounds
                .iter()
                .filter(|round| round.reproduces.is_none() && round.repeats.is_none())
                .count(),
            drawn_workloads: Vec::from_iter(
                summary
                    .rounds
                    .iter()
                    .flat_map(|round| round.workloads.clone()),
            ),
            injections_before: summary.injections,
            fruitless_rounds: 0,
            lost_draws: Vec::new(),
            errors: ConsecutiveErrors::default(),
            overhead: None,
            unreduced: Vec::new(),
            being_tried: Vec::new(),
            launcher,
            header,
            entries,
            summary,
        })
    }

    /// Returns the time that the user has given the search.
    pub fn limit(&self) -> Duration {
        Duration::from_secs_f64(self.header.time_s)
    }

    /// Returns the time that is left for the load of another round.
    fn remaining(&self) -> Duration {
        self.limit()
            .saturating_sub(self.began.elapsed() + self.overhead.unwrap_or_default())
    }

    fn is_out_of_time(&self) -> bool {
        self.remaining() < MIN_ROUND_TIME && self.rounds_begun > 0
    }

    /// Returns whether reductions must wait, because the search needs all its time to start each scenario once. A search that is too
    /// short for that anyway reduces as usual.
    fn postpones_reductions(&self) -> bool {
        // A bug that keeps ending rounds delays the scenarios more than its controls do.
        !self.is_next_turn_urgent()
            && self.began.elapsed() < FIRST_PASS
            && FIRST_PASS < self.limit()
            && self.explorer.is_first_pass_late()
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

    /// Begins to try a violation, whose runs must meanwhile stay on the disk.
    fn begin_trials(&mut self, violation: Violation, deadline: Instant) -> Trials<'a> {
        self.in_trials.extend([
            violation.finding.round.clone(),
            violation.finding.run.clone(),
        ]);
        self.being_tried.push(violation.finding.clone());
        Trials::new(self.launcher, violation, self.trade_offs.clone(), deadline)
    }

    /// Begins the next turn of a waiting violation. Its first runs leave out the traffic with which other findings would end them.
    fn begin_turn(&mut self, index: usize, deadline: Instant) -> Trials<'a> {
        let mut violation = self.unreduced.remove(index);
        if violation.finding.turns == 0 {
            let avoided = avoidance::for_round(&avoidance::present(&self.summary), 0);
            violation.setup.leave_out(&avoided.draws);
        }
        self.begin_trials(violation, deadline)
    }

    fn broad_triggers(&self) -> Vec<String> {
        let present = avoidance::present(&self.summary);
        Vec::from_iter(
            avoidance::broad_triggers(&present)
                .iter()
                .map(ToString::to_string),
        )
    }

    /// Returns the known sites, in the order of the store's operations.
    fn sites(&self) -> Vec<Site> {
        let sites = self.summary.sites.iter();
        sites
            .filter_map(|known| serde_json::from_value(serde_json::json!(known.site)).ok())
            .collect()
    }

    fn round_time(&self) -> Duration {
        let scale = self.spec.fault_time_scale.unwrap_or(1);
        let by_age = self
            .began
            .elapsed()
            .clamp(ROUND_TIME.0 * scale, ROUND_TIME.1 * scale);
        let by_overhead =
            (self.overhead.unwrap_or_default() * LOAD_PER_OVERHEAD).min(self.limit() / MIN_DRAWS);
        by_age.max(by_overhead)
    }

    fn begin_round(&mut self) -> Result<Begun> {
        let lost_draw = self.lost_draws.pop();
        let index = lost_draw.unwrap_or(self.rounds_begun);
        let explorer = self.explorer.fork();
        let session = self.launcher.session;
        let (seed, binary) = (
            variation::round_seed(&self.header, index),
            self.launcher.binary.clone(),
        );
        let (time, environment) = (self.round_time(), session.environment());
        let avoided = avoidance::for_round(&avoidance::present(&self.summary), index);
        explorer.avoid(avoided.faults);
        let mut without = avoided.draws;
        without.extend_from_slice(&self.header.without);
        let mut spec = variation::draw(&variation::Request {
            base: &self.spec,
            without: &without,
            earlier_workloads: &self.drawn_workloads,
            binary,
            environment,
            seed,
            index,
            time,
            explorer: &explorer,
        })?;
        self.drawn_workloads
            .extend(variation::workloads::names(&spec));
        let interval = self.drawn_interval.filter(|_| avoided.short_interval);
        let longer = interval.and_then(|interval| variation::longer_interval(&spec, &interval));
        spec.settings.extend(longer);
        spec.ignored_errors
            .extend(avoidance::ignored_errors(&self.summary));
        spec.time = Span::whole_seconds(spec.time.0.min(self.remaining()).max(MIN_ROUND_TIME));
        if lost_draw.is_none() {
            self.rounds_begun += 1;
        }
        if index <= self.summary.rounds.len() {
            session
                .progress()
                .phase("explore", &format!("round {}", index + 1));
        }
        Ok(Begun {
            new_index: lost_draw.is_none().then_some(index),
            seed,
            spec,
            explorer: Arc::new(explorer),
            at: Instant::now(),
            repeats: None,
            reproduces: None,
            avoided_for: avoided.descriptions,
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
    for kind in Explorer::EXCLUDABLE {
        if header.without.iter().any(|name| name == kind.name()) {
            explorer.exclude(kind);
        }
    }
    explorer.set_scenarios(library::selected(store, header)?);
    explorer.remember_scenarios(summary.scenarios.iter().map(|known| {
        let time = Duration::try_from_secs_f64(known.seconds).unwrap_or_default();
        (known.scenario.name.as_str(), time, known.episodes)
    }));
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
