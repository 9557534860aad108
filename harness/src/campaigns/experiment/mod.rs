//! The loop of every experiment: ask the [`queue`] for the next trial, measure it, and record it.
//!
//! A command only builds an [`Experiment`] and provides a [`Measure`]. [`runs`] measures cells in checked runs, for sweeps and
//! tunings alike. A trial counts once its line is on disk, so an interrupted experiment resumes from those lines.

pub(crate) mod queue;
pub(crate) mod runs;

use super::sweep::SweepEnd;
use super::sweep::queue::Task;
use crate::exit::{self, Result};
use crate::run::prepare::ValidatedTest;
use crate::run::session::Session;
use results::experiment::{Experiment, Outcome, PREPARATION, Report, Store, Trial};
use results::report::Document;
use results::sweep::Repeat;
use std::path::Path;
use std::time::Instant;

pub(crate) const FIGURE_FILE: &str = "figure.svg";

/// A trial, with the released record of its run if it had one.
pub(crate) type Measured = (Trial, Option<Repeat>);

/// The report of an experiment, once its files are written.
pub(crate) struct Published {
    pub document: Document,
    pub json: serde_json::Value,
    pub code: u8,
}

pub(crate) trait Measure {
    /// Measures the first task, and any others that can share its trial. Returns `None` if it was interrupted, or cannot end by `until`.
    async fn measure(
        &mut self,
        experiment: &Experiment,
        tasks: &[Task],
        until: Option<Instant>,
    ) -> Result<Option<Vec<Measured>>>;

    /// Appends a trial to the command's released records.
    fn record(
        &mut self,
        _experiment: &Experiment,
        _trial: &Trial,
        _run: Option<Repeat>,
    ) -> Result<()> {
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
) -> Result<SweepEnd> {
    loop {
        let start = Instant::now();
        let left_s = until.map_or(f64::INFINITY, |until| {
            until.saturating_duration_since(start).as_secs_f64()
        });
        let tasks = queue::next(experiment, left_s);
        if tasks.is_empty() {
            if !queue::due(experiment).is_empty()
                || !measure.wants_another_round(experiment, left_s)?
            {
                return Ok(SweepEnd::Complete);
            }
            experiment
                .cells
                .iter_mut()
                .for_each(|cell| cell.wanted += 1);
            store
                .map(|store| store.write_header(experiment))
                .transpose()?;
            continue;
        }
        if session.interrupt().happened() {
            return Ok(SweepEnd::Early);
        }
        let Some(measured) = measure.measure(experiment, &tasks, until).await? else {
            // The time of an unfinished trial counts against a budget too.
            if experiment.budget_s.is_some() {
                record(
                    store,
                    experiment,
                    measure,
                    vec![(Trial::new(PREPARATION, 0), None)],
                    start,
                )?;
            }
            return Ok(SweepEnd::Early);
        };
        record(store, experiment, measure, measured, start)?;
        if let Some(remark) = crate::run::tunnel::first_remark()
            && !experiment.remarks.iter().any(|earlier| earlier == remark)
        {
            experiment.remarks.push(remark.to_owned());
            store
                .map(|store| store.write_header(experiment))
                .transpose()?;
        }
    }
}

/// Discards the samples of an earlier release that must not be mixed with new ones. It replaces the file of the trials, so it
/// must be called before any is appended.
pub(crate) fn supersede_earlier_samples(
    directory: &Path,
    experiment: &mut Experiment,
) -> Result<()> {
    if experiment.has_earlier_samples() {
        experiment.supersede_earlier_samples();
        experiment.write(directory)?;
    }
    Ok(())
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
    measure: &mut impl Measure,
    measured: Vec<Measured>,
    start: Instant,
) -> Result<()> {
    let seconds = start.elapsed().as_secs_f64() / measured.len() as f64;
    for (trial, run) in measured {
        let trial = Trial { seconds, ..trial };
        measure.record(experiment, &trial, run)?;
        store.map(|store| store.append(&trial)).transpose()?;
        experiment.trials.push(trial);
    }
    Ok(())
}

/// Adds what only the system knows: its lines of configuration, and its deviations from stock. `current` has no varied setting changed.
pub(crate) fn describe(experiment: &mut Experiment, current: &ValidatedTest) {
    let operator = current.system.operator();
    for variant in &mut experiment.variants {
        let lines = variant
            .settings
            .iter()
            .filter_map(|(key, value)| operator?.config_line(key, value));
        variant.config_lines = lines.collect();
    }
    let varied = Vec::from_iter(
        experiment
            .variants
            .iter()
            .flat_map(|variant| variant.settings.keys()),
    );
    let deviations = systems::internal::deviations(current.system.as_ref()).into_iter();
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

/// Adds a remark if this is a debug build, whose clients and built-in store are slow.
pub(crate) fn note_debug_build(experiment: &mut Experiment) {
    if cfg!(debug_assertions) {
        experiment.remarks.push(
            "This is a debug build of shakedown, so its times are only a demonstration. Measure with a release build.".into(),
        );
    }
}

/// Writes the report files. `released` has the keys of `results.json` from earlier releases.
pub(crate) fn publish(
    directory: &Path,
    report: &Report<'_>,
    document: Document,
    mut released: serde_json::Value,
) -> Result<Published> {
    released["sentence"] = report.sentence().into();
    released["experiment"] = serde_json::to_value(report.experiment)?;
    released["summary"] = serde_json::to_value(&report.summary)?;
    let published = Published {
        document,
        json: released,
        code: exit_code(report),
    };
    published.write(directory, report.experiment, report.figure())?;
    Ok(published)
}

impl Published {
    /// Writes the files that the reports of all experiments have.
    pub fn write(
        &self,
        directory: &Path,
        experiment: &Experiment,
        figure: Option<String>,
    ) -> Result<()> {
        let store = Store::at(directory);
        store.write("results.json", &serde_json::to_string_pretty(&self.json)?)?;
        store.write("samples.csv", &experiment.samples_csv())?;
        if let Some(figure) = figure {
            store.write(FIGURE_FILE, &figure)?;
        }
        store.write("report.md", &self.document.markdown())?;
        Ok(store.write("report.html", &self.document.html())?)
    }
}

/// Returns the exit code. Advice that rests on fewer samples than a required cell wants counts as unknown.
fn exit_code(report: &Report<'_>) -> u8 {
    let experiment = report.experiment;
    let lacks_samples = experiment
        .cells
        .iter()
        .any(|cell| cell.priority == 0 && !queue::is_complete(experiment, cell));
    match report.summary.advice.outcome {
        _ if !report.summary.violations.is_empty() => exit::INVALID,
        Outcome::NoSetting => exit::THRESHOLD,
        Outcome::Unsure => exit::UNKNOWN,
        _ if lacks_samples => exit::UNKNOWN,
        Outcome::Keep | Outcome::Change | Outcome::NoTarget => exit::VALID,
    }
}
