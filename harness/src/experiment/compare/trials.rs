//! Measures the cells of a comparison, and writes its report. A trial that fails affects only its own cells.

use super::faults;
use super::sides::SideSpec;
use super::speed::SpeedTrial;
use crate::exit::Result;
use crate::experiment::crash::Restarts;
use crate::experiment::queue::Task;
use crate::experiment::{
    self, Measure, Reports, blame_store, bounded, deadline, machine_error, queue,
};
use crate::run::data::make_private;
use crate::run::prepare;
use crate::run::session::Session;
use crate::run_store::remove_data;
use crate::series::same_program;
use crate::spec::{Span, TestSpec};
use checker::Validity;
use itertools::Itertools;
use results::conclusion::Item;
use results::experiment::{Cell, ComparisonReport, Experiment, Fault, Method, Store, Trial};
use results::records::series::{Header, SeriesDir};
use serde::{Deserialize, Serialize};
use std::path::Path;
use std::time::{Duration, Instant};

/// Spare time adds rounds up to this number.
const MAX_ROUNDS: u32 = 20;
/// Another round begins only if this multiple of the mean round fits into the time.
const ROUND_MARGIN: f64 = 1.1;
/// The end of the budget is kept for stopping a trial that runs over, and for the report.
const RESERVE: Duration = Duration::from_secs(10);

/// What is needed to resume a comparison, besides its experiment. It is stored as `sides.json`.
#[derive(Serialize, Deserialize)]
pub(crate) struct Sides {
    /// In the order of the experiment's variants.
    pub sides: Vec<SideSpec>,
    /// Whether spare time adds rounds.
    pub fills_budget: bool,
}

pub(crate) type SidesStore = SeriesDir<Sides>;

impl Header for Sides {
    const NAME: &'static str = "sides";
    const LINES: &'static str = Experiment::LINES;
    const FORMAT: u32 = 1;
    type Line = Trial;
}

impl Sides {
    pub fn specs(&self) -> impl Iterator<Item = &TestSpec> {
        self.sides.iter().map(|side| &side.spec)
    }

    /// Returns an error if the program of a side is not the one with which the comparison began.
    pub fn check_program(
        &self,
        side: usize,
        directory: &Path,
        experiment: &Experiment,
    ) -> Result<()> {
        match &experiment.variants[side].side {
            Some(facts) if facts.program.is_some() => {
                let now = self.sides[side].validate()?.program()?;
                same_program(directory, &facts.program, &now, "start a new comparison")
            }
            _ => Ok(()),
        }
    }

    /// Runs the trials that are due, until the time is up or the user interrupts.
    pub async fn run(
        &self,
        session: &Session,
        directory: &Path,
        experiment: &mut Experiment,
    ) -> Result<()> {
        let left = |budget_s: f64| {
            Duration::from_secs_f64((budget_s - experiment.spent_s()).max(0.0))
                .saturating_sub(RESERVE)
        };
        let until = experiment
            .budget_s
            .map(|budget_s| Instant::now() + left(budget_s));
        let mut trials = Trials {
            sides: self,
            session,
            directory,
        };
        experiment::run(
            session,
            Some(&Store::at(directory)),
            experiment,
            &mut trials,
            until,
        )
        .await
        .map(drop)
    }
}

struct Trials<'a> {
    sides: &'a Sides,
    session: &'a Session,
    directory: &'a Path,
}

/// The cells that share a trial, in the order in which it measures them.
type Parts = Vec<(Fault, Trial)>;

impl Measure for Trials<'_> {
    async fn measure(
        &mut self,
        experiment: &mut Experiment,
        tasks: &[Task],
        until: Option<Instant>,
    ) -> Result<Option<Vec<Trial>>> {
        let cells = Vec::from_iter(
            tasks
                .iter()
                .filter_map(|task| Some((task, experiment.cell(task.cell)?))),
        );
        let Some(&(
            first,
            Cell {
                variant,
                method,
                wanted,
                ..
            },
        )) = cells.first()
        else {
            return Ok(None);
        };
        let shared = cells.iter().filter(|(task, cell)| {
            (task.number, cell.variant, cell.method) == (first.number, *variant, *method)
        });
        let mut parts = Vec::from_iter(
            shared.map(|(task, cell)| (cell.fault, Trial::new(cell.number, task.number))),
        );
        parts.sort_by_key(|(fault, _)| faults::position(*fault));

        let side = &self.sides.sides[*variant];
        self.sides
            .check_program(*variant, self.directory, experiment)?;
        let left = match until {
            Some(until) => format!(
                "{} left",
                Span::whole_seconds(until.saturating_duration_since(Instant::now()) + RESERVE)
            ),
            None => format!(
                "about {} left",
                Span::whole_seconds(Duration::from_secs_f64(queue::remaining_s(experiment)))
            ),
        };
        let what = parts.iter().map(|(fault, _)| fault.title()).join(", ");
        let progress = self.session.progress();
        progress.note(&format!(
            "{left}; round {} of {}, {}: {what}",
            first.number,
            first.number.max(*wanted),
            side.name
        ));

        let measured = if *method == Method::Crash {
            self.unchecked_trial(side, &mut parts, first.seed, until)
                .await
        } else {
            self.checked_run(side, &mut parts, first.seed, until).await
        };
        match measured {
            Ok(None) => return Ok(None),
            Ok(Some(())) => {}
            Err(failure) => {
                let failure = blame_store(failure)?;
                let error = systems::log_excerpt::one_line(&failure.to_string());
                progress.note(&format!("{}: {error}", side.name));
                // The loads for speed come last, so only their part may be half done.
                let unfinished = parts
                    .iter_mut()
                    .filter(|(fault, trial)| *fault == Fault::Control || trial.samples.is_empty());
                unfinished.for_each(|(_, trial)| trial.error = Some(error.clone()));
            }
        }
        Ok(Some(parts.into_iter().map(|(_, trial)| trial).collect()))
    }

    fn wants_another_round(&mut self, experiment: &Experiment, left_s: f64) -> Result<bool> {
        let rounds = experiment
            .cells
            .iter()
            .map(|cell| cell.wanted)
            .max()
            .unwrap_or(MAX_ROUNDS);
        let has_time =
            left_s.is_finite() && left_s >= ROUND_MARGIN * experiment.spent_s() / f64::from(rounds);
        Ok(self.sides.fills_budget && has_time && rounds < MAX_ROUNDS)
    }
}

impl Trials<'_> {
    /// Returns `None` if the run was interrupted, or has not ended by `until`, and has proved no violation.
    async fn checked_run(
        &self,
        side: &SideSpec,
        parts: &mut Parts,
        seed: u64,
        until: Option<Instant>,
    ) -> Result<Option<()>> {
        let system = side.validate()?.system;
        let spec = faults::spec(
            &side.spec,
            &Vec::from_iter(parts.iter().map(|(fault, _)| *fault)),
            faults::demotion(system.as_ref()),
            seed,
        );
        // A run must heal its faults and remove its cluster, so it is stopped like one that the user interrupts.
        let (session, stop) = self.session.with_trigger();
        let overrun = async {
            deadline(until).await;
            stop.send_replace(true);
            std::future::pending().await
        };
        let runs = Store::at(self.directory).runs();
        let run = tokio::select! {
            run = Box::pin(session.execute(spec, seed, side.binary.clone(), &runs)) => run,
            never = overrun => never,
        };
        let is_stopped = session.interrupt().happened();
        let run = match run {
            Err(_) if is_stopped => return Ok(None),
            run => run?,
        };
        let directory = run.directory.path();
        let name = directory
            .strip_prefix(self.directory)
            .unwrap_or(directory)
            .display()
            .to_string();
        let check = faults::check(&run, name, system.as_ref());
        let verdict = check
            .trade_off
            .as_ref()
            .map_or(check.verdict.to_string(), |name| {
                format!("the documented trade-off `{name}`")
            });
        session
            .progress()
            .note(&format!("{verdict}: {}", check.reason));
        if check.verdict != Validity::Invalid || check.trade_off.is_some() {
            remove_data(directory)?;
            if is_stopped {
                return Ok(None);
            }
        }
        if let Some(failure) = &run.results.machine_failure {
            return Err(machine_error(failure.clone()));
        }
        for (number, (fault, trial)) in (1..).zip(parts) {
            let stopped = is_stopped.then_some("the run was stopped before its end");
            match stopped.or(crate::run::environment::tunnel::why_untimed(&run.results)) {
                Some(why) => trial.error = Some(why.to_owned()),
                None => faults::measure(trial, *fault, number, &run),
            }
            trial.check = Some(check.clone());
        }
        Ok(Some(()))
    }

    /// Measures a cold restart and the speed. Returns `None` if that was interrupted, or has not ended by `until`.
    async fn unchecked_trial(
        &self,
        side: &SideSpec,
        parts: &mut Parts,
        seed: u64,
        until: Option<Instant>,
    ) -> Result<Option<()>> {
        let (session, checked, states) = (
            self.session,
            side.validate()?,
            self.directory.join("states"),
        );
        let is_remote = prepare::requested_environment_kind(&checked.spec)?.is_remote();
        if checked.spec.data.is_some() {
            make_private(&states)?;
        }
        let cluster = Restarts::open(
            session.environment(),
            &checked,
            &states,
            is_remote,
            checked.spec.disk_speed.map(|speed| speed.limits()),
            session.progress(),
        )
        .await?;
        let speed = SpeedTrial {
            cluster: &cluster,
            checked: &checked,
            seed,
            progress: session.progress(),
        };
        let work = async {
            let mut unwanted = Trial::default();
            let costs = parts.iter_mut().find(|(fault, _)| *fault == Fault::Control);
            speed
                .load_state(costs.map_or(&mut unwanted, |(_, trial)| trial))
                .await?;
            for (fault, trial) in parts {
                match fault {
                    Fault::Control => speed.measure_speed(trial).await?,
                    _ => speed.restart(trial).await?,
                }
            }
            Ok(())
        };
        let measured = bounded(session, until, Box::pin(work)).await;
        cluster.close().await?;
        testbed::files::remove_dir(&states)?;
        measured
    }
}

/// Returns the reports of the trials so far. `stopped` says why they have ended early.
pub(crate) fn reports(
    directory: &Path,
    mut experiment: Experiment,
    stopped: Option<Item>,
) -> Result<Reports> {
    experiment.omissions.splice(0..0, stopped);
    let report = ComparisonReport::new(&experiment);
    let sentences =
        Vec::from_iter((0..experiment.variants.len()).map(|side| report.sentence(side)));
    let json = serde_json::json!({"sentences": sentences, "standings": report.standings});
    let pages = (report.document(), report.figure());
    let mut reports = Reports::new(directory, &experiment, &report.conclusion, pages, json)?;
    reports.files.extend(report.plots());
    Ok(reports)
}
