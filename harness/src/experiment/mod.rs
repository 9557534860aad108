//! The loop of every experiment: ask the [`queue`] for the next trial, measure it, and record it.
//!
//! A command only builds an [`Experiment`] and provides a [`Measure`]. [`checked_run`] measures cells in runs whose
//! clients are checked, and [`crash`] by crashing clones of a state. A trial counts once its line is on disk, so an interrupted experiment resumes from those lines.
//!
//! A trial that is cut short is dropped, unless it has proved a violation. One that the machine has spoilt is no attempt of its cell.

pub(crate) mod checked_run;
pub(crate) mod compare;
pub(crate) mod crash;
pub(crate) mod queue;
pub(crate) mod sweep;
pub(crate) mod tune;

use crate::exit::{Failure, Result};
use crate::run::environment::{machine, tunnel};
use crate::run::prepare::ValidatedTest;
use crate::run::session::Session;
use crate::series::ConsecutiveErrors;
use crate::spec::TestSpec;
use queue::Task;
use results::MachineFailure;
use results::conclusion::Conclusion;
use results::experiment::{Experiment, Fault, PREPARATION, Report, Store, Trial};
use results::report::Document;
use std::path::{Path, PathBuf};
use std::time::Instant;

pub(crate) const FIGURE_FILE: &str = "figure.svg";

/// Why the trials have stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum End {
    /// Every cell has its samples, or has used up its trials.
    Complete,
    /// The command was interrupted or ran out of time.
    Early,
}

/// The reports of an experiment.
pub(crate) struct Reports {
    directory: PathBuf,
    pub document: Document,
    pub json: serde_json::Value,
    pub conclusion: Conclusion,
    /// The further files, by name.
    pub files: Vec<(&'static str, String)>,
}

pub(crate) trait Measure {
    /// Measures the first task, and any others that can share its trial. Returns `None` if it was interrupted, or cannot end by `until`,
    /// without a violation. Returns a [`machine_error`] if the machine has failed.
    async fn measure(
        &mut self,
        experiment: &mut Experiment,
        tasks: &[Task],
        until: Option<Instant>,
    ) -> Result<Option<Vec<Trial>>>;

    /// Changes the variants or the cells in the light of the trials so far, and stores the experiment if it does.
    fn adapt(&mut self, _experiment: &mut Experiment) -> Result<()> {
        Ok(())
    }

    /// Returns whether the cells get another round, once all have their samples and `left_s` seconds remain.
    fn wants_another_round(&mut self, _experiment: &Experiment, _left_s: f64) -> Result<bool> {
        Ok(false)
    }
}

/// Runs the trials that are due, until there are none, the time is up, or the session is interrupted. Without a store, they are only
/// recorded by `measure`.
pub(crate) async fn run(
    session: &Session,
    store: Option<&Store>,
    experiment: &mut Experiment,
    measure: &mut impl Measure,
    until: Option<Instant>,
) -> Result<End> {
    let mut machine_failures = ConsecutiveErrors::default();
    let mut busy_machine = machine::busy_remark();
    loop {
        measure.adapt(experiment)?;
        let start = Instant::now();
        let left_s = until.map_or(f64::INFINITY, |until| {
            until.saturating_duration_since(start).as_secs_f64()
        });
        let tasks = queue::next(experiment, left_s);
        if tasks.is_empty() {
            if !queue::due(experiment).is_empty()
                || !measure.wants_another_round(experiment, left_s)?
            {
                return Ok(End::Complete);
            }
            experiment
                .cells
                .iter_mut()
                .for_each(|cell| cell.wanted += 1);
            experiment.extra_rounds += 1;
            store
                .map(|store| store.write_header(experiment))
                .transpose()?;
            continue;
        }
        if session.interrupt().happened() {
            return Ok(End::Early);
        }
        let measured = match measure
            .measure(experiment, &tasks, until)
            .await
            .map_err(attributed)
        {
            Err(failure) if failure.machine_failure().is_some() => {
                session
                    .progress()
                    .note(&format!("this trial does not count: {failure}"));
                let spoilt = Trial {
                    error: Some(failure.to_string()),
                    ..Trial::new(PREPARATION, 0)
                };
                // A full disk refuses the record too.
                let recorded = record(store, experiment, vec![spoilt], start);
                if recorded.is_err() || machine_failures.should_stop(false) {
                    return Err(failure);
                }
                continue;
            }
            measured => measured?,
        };
        machine_failures = ConsecutiveErrors::default();
        let Some(measured) = measured else {
            // The time of an unfinished trial counts against a budget too.
            if experiment.budget_s.is_some() {
                record(store, experiment, vec![Trial::new(PREPARATION, 0)], start)?;
            }
            return Ok(End::Early);
        };
        record(store, experiment, measured, start)?;
        let broken_tunnel = tunnel::first_remark().map(str::to_owned);
        for remark in busy_machine.take().into_iter().chain(broken_tunnel) {
            if !experiment.remarks.contains(&remark) {
                experiment.remarks.push(remark);
                store
                    .map(|store| store.write_header(experiment))
                    .transpose()?;
            }
        }
    }
}

/// Returns the error with which a trial reports a failure of the machine.
pub(crate) fn machine_error(failure: MachineFailure) -> Failure {
    Failure::Harness(anyhow::Error::msg(failure))
}

/// Marks an error as a failure of the machine if it quotes a shortage. A run does that itself, but a trial without one does not.
pub(crate) fn attributed(failure: Failure) -> Failure {
    match failure.machine_failure() {
        Some(_) => failure,
        None => failure.attribute_shortage(),
    }
}

/// Returns the error of a failed trial, to be recorded against its store. Fails with it instead if the machine has caused it.
pub(crate) fn blame_store(failure: Failure) -> Result<Failure> {
    let failure = attributed(failure);
    match failure.machine_failure() {
        Some(_) => Err(failure),
        None => Ok(failure),
    }
}

/// Returns `None` if the work was interrupted, or has not ended by `until`.
pub(crate) async fn bounded<T>(
    session: &Session,
    until: Option<Instant>,
    work: impl Future<Output = Result<T>>,
) -> Result<Option<T>> {
    tokio::select! {
        done = work => done.map(Some),
        () = deadline(until) => Ok(None),
        () = session.interrupt().wait() => Ok(None),
    }
}

/// Completes at `until`, or never if there is none.
pub(crate) async fn deadline(until: Option<Instant>) {
    match until {
        Some(until) => tokio::time::sleep_until(until.into()).await,
        None => std::future::pending().await,
    }
}

/// Records trials that have shared the time since `start`.
pub(crate) fn record(
    store: Option<&Store>,
    experiment: &mut Experiment,
    measured: Vec<Trial>,
    start: Instant,
) -> Result<()> {
    let seconds = start.elapsed().as_secs_f64() / measured.len() as f64;
    for trial in measured {
        let trial = Trial { seconds, ..trial };
        store.map(|store| store.append(&trial)).transpose()?;
        experiment.trials.push(trial);
    }
    Ok(())
}

/// Adds what only the system knows: its lines of configuration, and its deviations from stock. `current` has no varied setting changed.
pub(crate) fn describe(experiment: &mut Experiment, current: &ValidatedTest) {
    add_config_lines(experiment, current);
    experiment.conditions.extend(current.spec.conditions());
    let varied = experiment.varied();
    let deviations = current.system.deviations().into_iter();
    experiment.deviations = deviations
        .filter(|deviation| !varied.iter().any(|key| *key == deviation.key))
        .map(|deviation| deviation.to_string())
        .collect();
    experiment.conditions.push((
        "settings".into(),
        results::amounts::assigned(&current.settings(), ", "),
    ));
    note_debug_build(experiment);
}

pub(crate) fn add_config_lines(experiment: &mut Experiment, current: &ValidatedTest) {
    let configuration = current.system.configuration();
    for variant in &mut experiment.variants {
        let lines = variant
            .settings
            .iter()
            .filter_map(|(key, value)| configuration?.config_line(key, value));
        variant.config_lines = lines.collect();
    }
}

/// Returns why a trial cannot mount simulated disks in this environment, if that is so.
pub(crate) fn why_no_disks(environment: &str) -> Option<String> {
    match environment {
        "netns" => testbed::disk::unavailable(),
        // Only a machine's agent can tell.
        "ssh" | "vagrant" => None,
        other => Some(format!("the environment is {other}, which has none")),
    }
}

/// Returns whether a default fault is unavailable through this machine, and neither through the store nor through the user's choice
/// of `loopback`. `is_possible_in` checks the fault for an environment.
pub(crate) fn is_lost_to_machine(
    fault: Fault,
    spec: &TestSpec,
    environment: &str,
    is_possible_in: impl Fn(&str) -> bool,
) -> bool {
    let lacks_disks = fault == Fault::PowerLoss && why_no_disks(environment).is_some();
    let lacks_namespaces = spec.env == "auto" && is_possible_in("netns");
    spec.env != "loopback" && (lacks_disks || lacks_namespaces)
}

/// Adds a remark if this is a debug build, whose clients and built-in store are slow.
pub(crate) fn note_debug_build(experiment: &mut Experiment) {
    if cfg!(debug_assertions) {
        experiment.remarks.push(
            "This is a debug build of shakedown, so its times are only a demonstration. Measure with a release build.".into(),
        );
    }
}

impl Reports {
    /// Returns the reports that all experiments have. `json` has the other keys of `results.json`.
    pub fn new(
        directory: &Path,
        experiment: &Experiment,
        conclusion: &Conclusion,
        (document, figure): (Document, Option<String>),
        mut json: serde_json::Value,
    ) -> Result<Self> {
        json["experiment"] = serde_json::to_value(experiment)?;
        json["conclusion"] = serde_json::to_value(conclusion)?;
        let mut files = vec![("samples.csv", experiment.samples_csv())];
        files.extend(figure.map(|figure| (FIGURE_FILE, figure)));
        Ok(Self {
            directory: directory.to_owned(),
            document,
            json,
            conclusion: conclusion.clone(),
            files,
        })
    }

    /// Returns the reports of a tuning or a sweep. `json` has the keys of `results.json` that only one of them has.
    pub fn with_advice(
        directory: &Path,
        report: &Report<'_>,
        document: Document,
        mut json: serde_json::Value,
    ) -> Result<Self> {
        json["sentence"] = report.sentence().into();
        json["summary"] = serde_json::to_value(&report.summary)?;
        let conclusion = &report.summary.conclusion;
        Self::new(
            directory,
            report.experiment,
            conclusion,
            (document, report.figure()),
            json,
        )
    }

    pub fn page(&self) -> PathBuf {
        Store::at(&self.directory).report()
    }

    pub fn write(&self) -> Result<()> {
        let store = Store::at(&self.directory);
        store.write("results.json", &serde_json::to_string_pretty(&self.json)?)?;
        for (name, text) in &self.files {
            store.write(name, text)?;
        }
        store.write("report.md", &self.document.markdown())?;
        Ok(store.write("report.html", &self.document.html())?)
    }
}
