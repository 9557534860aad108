//! Plans a tuning after a pilot, and measures the cells of its experiment.
//!
//! [`states`] and [`empty`] prepare the crash trials, [`crashes`] carries them out, and [`loss`] finds the worst moment. [`runs`] has
//! the cells that need a checked cluster.

mod crashes;
mod empty;
mod loss;
mod runs;
mod states;

use super::Tuner;
use super::design::{Candidates, Capacity, Planner, Speed, is_time};
use super::restarts::Restarts;
use super::setup::{self, Records};
use crate::campaigns::experiment::{self, Measure, Measured, bounded};
use crate::campaigns::sweep::executor::RunExecutor;
use crate::campaigns::sweep::queue::Task;
use crate::exit::{Failure, Result};
use crate::run::prepare::ValidatedTest;
use crate::run::session::Session;
use crate::spec::{Setting, Size, Span};
use results::experiment::{
    Experiment, Method, Outcome, PREPARATION, Store, Summary, Trial, released,
};
use results::sweep::Repeat;
use results::tune::{BASELINE, Design, STATE_SIZE, Sizing, Tuning};
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::{Duration, Instant};
use systems::IntervalSetting;

/// Share of the time budget for which the pilot loads a sample of the state.
const PILOT_LOAD_SHARE: f64 = 0.01;
const QUICK_PILOT_LOAD_TIME: Duration = Duration::from_secs(1);
/// Maximum size of that sample.
const MAX_PILOT_BYTES: u64 = 128 << 20;

/// Runs until there is an answer, the time runs out, or it is interrupted.
pub(super) async fn run(engine: &Tuner<'_>, session: &Session) -> Result<()> {
    let start = Instant::now();
    let Some(Records {
        tuning,
        sizing,
        mut experiment,
    }) = setup::open(engine, session.progress())?
    else {
        return Ok(());
    };
    let mut trials = Trials {
        engine,
        session,
        executor: RunExecutor::new(
            engine.store.path(),
            engine.store.runs(),
            engine.binary.clone(),
            tuning.program.clone(),
        ),
        design: tuning.design.clone().unwrap_or_default(),
        until: start + Duration::from_secs_f64(tuning.left_s().max(0.0)),
        tuning,
        sizing,
        restarts: None,
        bases: BTreeSet::new(),
        is_worst_before_sync: false,
    };
    let ran = trials.run(&mut experiment, start).await;
    let closed = trials.close().await;
    // The base states take long to load, so they are kept if the tuning is likely to be resumed.
    let is_open = ran.is_ok() && Summary::new(&experiment).advice.outcome == Outcome::Unsure;
    let states = trials.states();
    if (session.interrupt().happened() || is_open) && states.exists() && !trials.sizing.is_remote {
        trials.note(&format!(
            "keeping the servers' data in {} for a resume",
            states.display()
        ));
    } else if !matches!(ran, Err(Failure::Harness(_))) || trials.sizing.source.is_some() {
        testbed::files::remove_dir(&states)?;
    }
    ran.and(closed)
}

struct Trials<'a> {
    engine: &'a Tuner<'a>,
    session: &'a Session,
    executor: RunExecutor,
    tuning: Tuning,
    design: Design,
    sizing: Sizing,
    /// The end of the time budget.
    until: Instant,
    /// The nodes of the crash trials, while they are open.
    restarts: Option<Restarts>,
    /// The sizes of the base states that have been provided since they were opened.
    bases: BTreeSet<u64>,
    /// Whether the store has been seen to lose most just before a sync.
    is_worst_before_sync: bool,
}

impl Measure for Trials<'_> {
    async fn measure(
        &mut self,
        experiment: &Experiment,
        tasks: &[Task],
        until: Option<Instant>,
    ) -> Result<Option<Vec<Measured>>> {
        if experiment
            .cell(tasks[0].cell)
            .is_some_and(|cell| cell.method == Method::Crash)
        {
            let session = self.session;
            return bounded(
                session,
                Some(self.until),
                self.crash_trial(experiment, tasks),
            )
            .await;
        }
        // A run needs the addresses and the hosts of the crash trials.
        self.close().await?;
        self.checked_run(experiment, tasks, until).await
    }

    fn record(
        &mut self,
        experiment: &Experiment,
        trial: &Trial,
        run: Option<Repeat>,
    ) -> Result<()> {
        Ok(released::record_in_tuning(
            self.engine.store,
            &mut self.tuning,
            &mut self.sizing,
            (experiment.cell(trial.cell), trial),
            run,
        )?)
    }
}

impl Trials<'_> {
    async fn run(&mut self, experiment: &mut Experiment, start: Instant) -> Result<()> {
        let (directory, session, until) = (self.engine.store.path(), self.session, self.until);
        // A tuning without a plan gets a new experiment.
        if self.design.is_laid_out() {
            experiment::supersede_earlier_samples(directory, experiment)?;
        }
        let is_prepared = bounded(session, Some(until), self.prepare(experiment))
            .await?
            .is_some();
        let store = Store::at(directory);
        experiment::record(
            Some(&store),
            experiment,
            self,
            vec![(Trial::new(PREPARATION, 0), None)],
            start,
        )?;
        if is_prepared {
            experiment::run(session, Some(&store), experiment, self, Some(until)).await?;
        }
        Ok(())
    }

    /// Plans the tuning unless it has a plan, and does what all crash trials need.
    async fn prepare(&mut self, experiment: &mut Experiment) -> Result<()> {
        if !self.design.is_laid_out() {
            *experiment = self.plan().await?;
        }
        let due = experiment::queue::due(experiment);
        let cells = due.iter().filter_map(|task| experiment.cell(task.cell));
        let variants = BTreeSet::from_iter(
            cells
                .filter(|cell| cell.method == Method::Crash)
                .map(|cell| cell.variant),
        );
        for variant in &variants {
            self.measure_elections(*variant).await?;
        }
        for variant in variants {
            self.provide_base(variant).await?;
        }
        Ok(())
    }

    /// Lays out the tuning, announces what it will measure, and stores its experiment.
    async fn plan(&mut self) -> Result<Experiment> {
        let (current, directory) = (self.checked(BASELINE)?, self.engine.store.path());
        let setting = self.interval_setting(&current)?;
        let mut capacity = if self.sizing.has_crashes {
            self.pilot(setting).await?
        } else {
            Capacity::from_speed(Speed::assumed(&self.tuning))
        };
        capacity.run_nodes = if self.sizing.is_remote {
            1
        } else {
            current.spec.nodes as u64
        };
        let candidates = Candidates::for_system(current.system.as_ref());
        let planner = Planner {
            tuning: &self.tuning,
            design: &self.design,
            sizing: &self.sizing,
            setting,
            candidates: &candidates,
            capacity,
        };
        let plan = planner.plan().map_err(Failure::usage)?;
        let mut experiment = setup::experiment(&self.tuning, &plan, &current);
        self.session
            .progress()
            .note(&planner.lines(&plan, &experiment).join("\n"));
        // The pilots of earlier attempts have used a part of the budget.
        experiment.trials.push(Trial {
            seconds: self.tuning.budget_s - self.tuning.left_s(),
            ..Trial::new(PREPARATION, 0)
        });
        experiment.write(directory)?;
        plan.sizing.write(directory)?;
        self.tuning.design = Some(plan.design.clone());
        (self.design, self.sizing) = (plan.design, plan.sizing);
        // This comes last, because it marks the plan as complete.
        self.engine.store.write_header(&self.tuning)?;
        Ok(experiment)
    }

    /// Measures the speed of the store and the resources of the machine.
    async fn pilot(&mut self, setting: IntervalSetting) -> Result<Capacity> {
        self.open().await?;
        self.try_one_server().await?;
        if self.sizing.source.is_some() {
            // Data that cannot be used must be refused before anything is measured.
            self.provide_base(BASELINE).await?;
        }
        self.note("measuring how fast the store accepts writes");
        let load_time = if self.sizing.is_quick {
            QUICK_PILOT_LOAD_TIME
        } else {
            Duration::from_secs_f64(PILOT_LOAD_SHARE * self.tuning.budget_s)
        };
        let mut piloted = if is_time(setting.unit) {
            self.loading(setting, self.design.prefill_bytes)?.0
        } else {
            self.timed(BASELINE)?
        };
        piloted.spec.prefill.0 = piloted.spec.prefill.0.min(MAX_PILOT_BYTES);
        let mut capacity = self
            .restarts()
            .measure_capacity(&piloted, load_time)
            .await?;
        capacity.is_clonable = self.is_clonable(&piloted);
        self.sizing.is_in_memory = self.restarts().is_in_memory().await?;
        Ok(capacity)
    }

    fn states(&self) -> PathBuf {
        self.engine.store.path().join("states")
    }

    async fn open(&mut self) -> Result<()> {
        if self.restarts.is_none() {
            let (session, current) = (self.session, self.timed(BASELINE)?);
            self.restarts = Some(
                Restarts::open(
                    session.environment(),
                    &current,
                    &self.states(),
                    &self.sizing,
                    session.progress(),
                )
                .await?,
            );
        }
        Ok(())
    }

    /// Replaces the nodes of the crash trials, and whatever runs on them, with this many empty ones.
    async fn reset(&mut self, nodes: usize) -> Result<()> {
        self.open().await?;
        match &mut self.restarts {
            Some(restarts) => restarts.reset(nodes).await,
            None => Ok(()),
        }
    }

    async fn close(&mut self) -> Result<()> {
        self.bases.clear();
        match self.restarts.take() {
            Some(restarts) => restarts.close().await,
            None => Ok(()),
        }
    }

    fn restarts(&self) -> &Restarts {
        self.restarts
            .as_ref()
            .expect("`open` precedes every crash trial")
    }

    fn interval_setting(&self, checked: &ValidatedTest) -> Result<IntervalSetting> {
        setup::interval_setting(&self.tuning, checked)
    }

    /// Returns the number of servers in the clusters whose restarts are timed.
    fn timed_nodes(&self) -> usize {
        if self.sizing.is_isolated {
            1
        } else {
            self.engine.base.nodes
        }
    }

    /// Returns the spec of a variant with that many servers.
    fn timed(&self, variant: usize) -> Result<ValidatedTest> {
        self.with_nodes(variant, self.timed_nodes())
    }

    /// Returns the spec of a variant with all servers.
    fn checked(&self, variant: usize) -> Result<ValidatedTest> {
        self.with_nodes(variant, self.engine.base.nodes)
    }

    fn with_nodes(&self, variant: usize, nodes: usize) -> Result<ValidatedTest> {
        let mut spec = self.engine.base.clone();
        spec.nodes = nodes;
        spec.prefill = Size(self.design.prefill_bytes);
        for (key, value) in self
            .design
            .variants
            .get(variant)
            .cloned()
            .unwrap_or_default()
        {
            match key.as_str() {
                STATE_SIZE => spec.prefill = value.parse().map_err(Failure::harness)?,
                _ => drop(spec.settings.insert(key, Setting(value))),
            }
        }
        setup::validate(spec, self.engine.binary.clone())
    }

    fn left(&self) -> Span {
        Span::whole_seconds(self.until.saturating_duration_since(Instant::now()))
    }

    fn note(&self, what: &str) {
        self.session.progress().note(&self.with_time_left(what));
    }

    /// Adds the remaining time to a progress message, unless this is a quick tuning, which ends long before its time budget.
    fn with_time_left(&self, what: &str) -> String {
        if self.sizing.is_quick {
            what.to_owned()
        } else {
            format!("{} left; {what}", self.left())
        }
    }
}
