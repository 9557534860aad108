//! An exploration: rounds in which [`nemesis::explore`] runs scenarios, and crashes the store at the file operations that it
//! sees.
//!
//! Each round is an ordinary run on a fresh cluster, with a directory, checks and a report of its own. A round ends at its first
//! violation, which is then reduced to a finding by further runs.
//!
//! | module | job |
//! |---|---|
//! | `library` | the built-in and the user's scenarios |
//! | `variation` | the settings, load and other faults that are drawn for a round |
//! | `outcome` | the record of a checked round, and the episode that a violation is attributed to |
//! | `triage` | which violations are known, and when the others are reduced |
//! | `replay` | the steps of a finding, the specs that repeat them, and their milder variants |
//! | `reduce` | the runs that find the mildest variant that still fails |
//! | `missing_sync` | the syncs whose absence may have caused a finding |
//! | `finding` | the bug report |

mod finding;
pub(crate) mod library;
mod missing_sync;
mod outcome;
mod reduce;
mod replay;
mod triage;
mod variation;

pub(crate) use reduce::{FINDING_SPEC, TIMED_SPEC};
pub(crate) use variation::{base_spec, default_spec, make_faults_explicit};

use super::ConsecutiveErrors;
use super::part::Part;
use crate::exit::{Failure, Result};
use crate::progress::Progress;
use crate::run::evaluation::CheckedRun;
use crate::run::session::Session;
use crate::run_store::remove_data;
use crate::spec::{Span, Spec};
use checker::Validity;
use itertools::Itertools;
use nemesis::explore::{Action, Explorer, Site};
use nemesis::scenario::Scenario;
use results::amounts::pluralize;
use results::explore::{Entry, Exploration, Round, Store, Summary};
use results::report::Document;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use systems::System;

/// Duration of a round's load, before it is scaled by the spec's `fault_time_scale`. The load also lasts at least
/// `LOAD_PER_OVERHEAD` times as long as deploying and checking a round.
const ROUND_TIME: Duration = Duration::from_secs(20);
const LOAD_PER_OVERHEAD: u32 = 4;
/// No round begins with less time than this left.
const MIN_ROUND_TIME: Duration = Duration::from_secs(3);
/// A search with fewer injections is unknown. It was too short, or its machine was overloaded.
const MIN_INJECTIONS: usize = 10;
const PROGRESS_INTERVAL: Duration = Duration::from_millis(250);

pub(crate) struct Search<'a> {
    store: &'a Store,
    header: Exploration,
    spec: Spec,
    /// The server program; `None` selects the built-in one.
    binary: Option<PathBuf>,
    session: &'a Session,
    explorer: Arc<Explorer>,
    entries: Vec<Entry>,
    unreduced: Vec<triage::Violation>,
    /// When the exploration would have begun if it had never been interrupted.
    began: Instant,
    /// The shortest time that a round has taken besides its load.
    overhead: Option<Duration>,
}

/// Returns the header of a new exploration. The caller adds the user's options.
pub(crate) fn header(spec: &Spec, system: &dyn System, seed: u64) -> Exploration {
    use nemesis::explore::Phase;
    let is_possible = |phase: &Phase| match phase {
        Phase::Maintenance => !system.maintenance().is_empty(),
        Phase::CatchUp | Phase::Election => spec.nodes >= 3,
        Phase::Truncation => spec.nodes >= 3 && spec.nodes % 2 == 1,
        Phase::Join => {
            let rejoins = system
                .servers()
                .is_some_and(|servers| servers.rejoins_empty());
            spec.nodes >= 3
                && (rejoins || system.admin().is_some_and(|admin| admin.changes_members()))
        }
        _ => true,
    };
    let mut header = Exploration::default();
    header.name.clone_from(&spec.name);
    (header.seed, header.nodes) = (seed, spec.nodes);
    header.system = system.name().to_owned();
    header.filesystem = spec
        .filesystem()
        .map(|level| level.name().to_owned())
        .unwrap_or_default();
    header.settings = spec.system_settings();
    header.why_no_large_values = crate::run::prefill::why_no_texts(spec, system);
    header.min_injections = MIN_INJECTIONS;
    header.version = env!("CARGO_PKG_VERSION").to_owned();
    header.started = jiff::Timestamp::now().to_string();
    header.phases = Phase::ALL
        .iter()
        .filter(|phase| is_possible(phase))
        .map(Phase::to_string)
        .collect();
    header
}

/// Returns the excluded fault kinds and scenarios in the form that the header stores, or an error if one of them cannot be excluded.
pub(crate) fn excluded_faults(names: &[String], spec: &Spec) -> Result<Vec<String>> {
    let excludable = Explorer::EXCLUDABLE.map(nemesis::Kind::name);
    for name in names {
        if !excludable.contains(&name.as_str())
            && Scenario::built_in().all(|each| each.name() != name)
        {
            let choices = excludable.join(", ");
            return Err(Failure::usage(format!(
                "without: cannot exclude `{name}`. Choose from {choices}, or name a scenario"
            )));
        }
        if spec.nemesis.contains(name) {
            return Err(Failure::usage(format!(
                "without: `{name}` is also listed under nemesis. Remove one of them"
            )));
        }
    }
    Ok(names.iter().cloned().sorted().dedup().collect())
}

/// Runs or resumes the exploration in a directory that the caller has locked, and writes its reports.
pub(crate) async fn search(
    store: &Store,
    binary: Option<PathBuf>,
    session: &Session,
) -> Result<(Summary, Document)> {
    search_until(store, binary, session, &|_| false).await
}

/// Like [`search`], but also ends after the first round for which `is_done` holds.
pub(crate) async fn search_until(
    store: &Store,
    binary: Option<PathBuf>,
    session: &Session,
    is_done: &(dyn Fn(&Summary) -> bool + Sync),
) -> Result<(Summary, Document)> {
    let publish_as = |finished| -> Result<(Summary, Document)> {
        let mut header = store.header()?;
        header.finished = finished;
        store.write_header(&header)?;
        let summary = store.summary()?;
        let document = publish(store, &summary)?;
        Ok((summary, document))
    };
    // Publish as unfinished first, so that killing this process cannot leave the reports of an earlier, finished
    // search.
    publish_as(false)?;
    let search_result = Search::open(store, binary, session)?.run(is_done).await;
    let published = publish_as(search_result.is_ok() && !session.interrupt().happened());
    search_result.and(published)
}

/// Writes the results and the report of an exploration into its directory, and returns the report.
pub(crate) fn publish(store: &Store, summary: &Summary) -> Result<Document> {
    let document = results::explore::document(summary, store.path());
    store.write("results.json", &serde_json::to_string_pretty(summary)?)?;
    store.write("report.html", &document.html())?;
    store.write("junit.xml", &results::explore::junit(summary, store.path()))?;
    Ok(document)
}

impl<'a> Search<'a> {
    /// Resumes from the records in the directory, which the caller must have locked.
    pub fn open(store: &'a Store, binary: Option<PathBuf>, session: &'a Session) -> Result<Self> {
        let (header, entries) = (store.header()?, store.lines()?);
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
        explorer.set_scenarios(library::selected(store, &header)?);
        let summary = Summary::new(&header, &entries);
        for known in &summary.scenarios {
            let time = Duration::try_from_secs_f64(known.seconds).unwrap_or_default();
            explorer.remember_scenario(&known.scenario.name, time, known.episodes);
        }
        for known in &summary.sites {
            // Skip sites that a later release wrote in a format that this one cannot parse.
            let Ok(site) = serde_json::from_value::<Site>(serde_json::json!(known.site)) else {
                continue;
            };
            let tries = Action::ALL.map(|action| {
                (
                    action,
                    known
                        .actions
                        .get(action.name())
                        .map_or(0, |tally| tally.tried),
                )
            });
            explorer.remember(site, tries.into_iter().filter(|(_, tries)| *tries > 0));
        }
        let now = Instant::now();
        Ok(Self {
            spec: Spec::read(&Store::spec(store.path()))?,
            began: now
                .checked_sub(Duration::from_secs_f64(summary.seconds))
                .unwrap_or(now),
            explorer: Arc::new(explorer),
            overhead: None,
            unreduced: Vec::new(),
            store,
            header,
            binary,
            session,
            entries,
        })
    }

    /// Runs rounds until the time is up, and returns their summary.
    async fn run(mut self, is_done: &(dyn Fn(&Summary) -> bool + Sync)) -> Result<Summary> {
        let mut errors = ConsecutiveErrors::default();
        loop {
            let summary = self.summary();
            let remaining =
                Duration::from_secs_f64(self.header.time_s).saturating_sub(self.began.elapsed());
            let remaining = remaining.saturating_sub(self.overhead.unwrap_or_default());
            let is_over = remaining < MIN_ROUND_TIME && !summary.rounds.is_empty()
                || self.header.fail_fast && !summary.findings.is_empty()
                || is_done(&summary)
                || summary.rounds.last().is_some_and(|round| round.bypassed)
                || summary.why_nothing_can_run().is_some()
                || self.session.interrupt().happened();
            if is_over {
                self.reduce_findings(true).await?;
                return Ok(self.summary());
            }
            let seed = variation::round_seed(&self.header, summary.rounds.len());
            let began = Instant::now();
            match self.round(seed, remaining, &summary).await {
                Ok(()) => drop(errors.should_stop(true)),
                // If a round fails to run before any injection, the setup is wrong, so do not retry.
                Err(failure) if !summary.has_injected() || errors.should_stop(false) => {
                    return Err(failure);
                }
                Err(failure) => {
                    self.session
                        .progress()
                        .note(&format!("a round failed to run: {failure}"));
                    let mut round = Round::default();
                    (round.seed, round.seconds) = (seed, began.elapsed().as_secs_f64());
                    round.reason = failure.to_string();
                    round.blame = Some(super::suite::runner::blame_for(&failure));
                    self.explorer.take_round();
                    self.append(Entry::Round(round))?;
                }
            }
        }
    }

    fn summary(&self) -> Summary {
        Summary::new(&self.header, &self.entries)
    }

    fn append(&mut self, entry: Entry) -> Result<()> {
        self.store.append(&entry)?;
        self.entries.push(entry);
        Ok(())
    }

    async fn round(
        &mut self,
        seed: u64,
        remaining: Duration,
        summary_before: &Summary,
    ) -> Result<()> {
        let mut spec = variation::draw(
            &self.spec,
            self.binary.clone(),
            self.session.environment(),
            seed,
            summary_before.rounds.len(),
            &self.explorer,
        )?;
        let default_time = (ROUND_TIME * spec.stretch.unwrap_or(1))
            .max(self.overhead.unwrap_or_default() * LOAD_PER_OVERHEAD);
        spec.time = Span::whole_seconds(default_time.min(remaining).max(MIN_ROUND_TIME));
        let (began, progress) = (Instant::now(), self.session.progress());
        progress.phase(
            "explore",
            &format!("round {}", summary_before.rounds.len() + 1),
        );
        let run = self.run_once(spec.clone(), seed, Some(self.explorer.clone()));
        let mut checked = tokio::select! {
            checked = run => checked?,
            never = self.show_progress(summary_before) => never,
        };
        outcome::excuse_outage(&mut checked.results, crate::run::machine::load_per_cpu());
        let log = self.explorer.take_round();
        let load = Duration::from_nanos(
            checked
                .results
                .marks
                .load_end
                .saturating_sub(checked.results.marks.load_start),
        );
        let overhead = began.elapsed().saturating_sub(load);
        if checked.results.valid != Validity::Invalid {
            self.overhead = Some(self.overhead.map_or(overhead, |min| min.min(overhead)));
        }

        let sites = outcome::sites(&log, &self.explorer);
        let last_sites = self
            .entries
            .iter()
            .rfind(|entry| matches!(entry, Entry::Sites { .. }));
        if last_sites != Some(&sites) {
            self.append(sites)?;
        }
        let scenarios = outcome::scenarios(&log);
        if !log.scenarios.is_empty() && !self.entries.contains(&scenarios) {
            self.append(scenarios)?;
        }
        let suspects = outcome::suspects(&checked, &log.episodes);
        let mut round = outcome::round(&checked, &log, suspects.last().copied());
        (round.run, round.seconds) = (
            self.relative(checked.folder.path()),
            began.elapsed().as_secs_f64(),
        );
        round.settings = spec.system_settings();
        round
            .settings
            .retain(|name, _| !self.header.settings.contains_key(name));
        let is_invalid = round.valid == Some(Validity::Invalid);
        if round.valid == Some(Validity::Unknown) && !self.session.interrupt().happened() {
            progress.note(&format!(
                "round {} is undecided: {}",
                summary_before.rounds.len() + 1,
                round.reason
            ));
        }
        if !is_invalid {
            self.append(Entry::Round(round))?;
            remove_data(checked.folder.path())?;
            return self.reduce_findings(false).await;
        }
        let episodes = suspects.iter().map(|at| log.episodes[*at].clone());
        self.record_violation(round, &checked, spec, episodes.collect())?;
        self.reduce_findings(false).await
    }

    /// Executes one run without showing its progress.
    async fn run_once(
        &self,
        spec: Spec,
        seed: u64,
        explorer: Option<Arc<Explorer>>,
    ) -> Result<CheckedRun> {
        let (runs, silent) = (self.store.runs(), Progress::new(true));
        let run = self
            .session
            .run_with(spec, seed, self.binary.clone(), &runs, &silent, explorer);
        // The future is large, and a debug build copies it to the stack in each of its many callers.
        Box::pin(run).await
    }

    async fn show_progress<T>(&self, summary_before: &Summary) -> T {
        let injections_before = self.explorer.injections();
        loop {
            let injections = summary_before.injections
                + (self.explorer.injections() - injections_before) as usize;
            let (tried, known) = self.explorer.coverage();
            self.session.progress().show(format!(
                "{}/{:.0} s, round {}, {}, {tried} of {} tried, {}",
                self.began.elapsed().as_secs(),
                self.header.time_s,
                summary_before.rounds.len() + 1,
                pluralize(injections, "injection"),
                pluralize(known, "crash point"),
                pluralize(summary_before.findings.len(), "finding"),
            ));
            tokio::time::sleep(PROGRESS_INTERVAL).await;
        }
    }

    /// Returns a path relative to the exploration's directory, as the records store it.
    fn relative(&self, path: &Path) -> String {
        let relative = path.strip_prefix(self.store.path()).unwrap_or(path);
        relative.display().to_string()
    }
}
