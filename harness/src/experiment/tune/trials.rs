//! Plans a tuning after a pilot, and measures the cells of its experiment.
//!
//! [`states`] and [`empty`] prepare the crash trials, [`ageing`] and [`crashes`] carry them out, and [`loss`] finds the worst moment. [`runs`] has
//! the cells that need a checked cluster, and [`forecast`] corrects the plan's estimate.

mod ageing;
mod crashes;
mod empty;
pub(super) mod forecast;
mod loss;
mod runs;
mod states;

use super::Tuner;
use super::design::retention;
use super::setup;
use crate::exit::{Failure, Result};
use crate::experiment::checked_run::RunExecutor;
use crate::experiment::crash::Restarts;
use crate::experiment::crash::capacity::{Capacity, Speed};
use crate::experiment::crash::intervals::is_time;
use crate::experiment::queue::Task;
use crate::experiment::{self, Measure, bounded};
use crate::run::data::make_private;
use crate::run::prepare::ValidatedTest;
use crate::run::replication;
use crate::run::session::Session;
use crate::spec::{Setting, Size, Span};
use results::experiment::{
    BASELINE, Experiment, Method, Outcome, PREPARATION, STATE_SIZE, Store, Summary, Targets, Trial,
    TunePlan,
};
use std::cell::RefCell;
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
pub(super) async fn run(
    engine: &Tuner<'_>,
    session: &Session,
    experiment: &mut Experiment,
) -> Result<()> {
    let start = Instant::now();
    let Some(plan) = setup::plan_with_work(experiment) else {
        return Ok(());
    };
    let runs = Store::at(engine.directory).runs();
    let mut trials = Trials {
        engine,
        session,
        executor: RunExecutor::new(
            engine.directory,
            runs,
            engine.binary.clone(),
            experiment.program.clone(),
        ),
        plan: plan.clone(),
        targets: experiment.targets,
        budget_s: experiment.budget_s.unwrap_or_default(),
        is_quick: experiment.is_quick,
        until: start + Duration::from_secs_f64(experiment.left_s().max(0.0)),
        restarts: None,
        bases: BTreeSet::new(),
        is_worst_before_sync: false,
        overruns: RefCell::default(),
        announced: forecast::Announced::default(),
    };
    let ran = trials.run(experiment, start).await;
    let closed = trials.close().await;
    // The base states take long to load, so they are kept if the tuning is likely to be resumed.
    let is_open = ran.is_ok() && Summary::new(experiment).advice.outcome == Outcome::Unsure;
    let states = trials.states();
    if (session.interrupt().happened() || is_open) && states.exists() && !trials.plan.is_remote {
        trials.note(&format!(
            "keeping the servers' data in {} for a resume",
            states.display()
        ));
    } else if !matches!(ran, Err(Failure::Harness(_))) || trials.plan.source.is_some() {
        testbed::files::remove_dir(&states)?;
    }
    ran.and(closed)
}

struct Trials<'a> {
    engine: &'a Tuner<'a>,
    session: &'a Session,
    executor: RunExecutor,
    plan: TunePlan,
    targets: Targets,
    budget_s: f64,
    is_quick: bool,
    /// The end of the time budget.
    until: Instant,
    /// The nodes of the crash trials, while they are open.
    restarts: Option<Restarts>,
    /// The sizes of the base states that have been provided since they were opened.
    bases: BTreeSet<u64>,
    /// Whether the store has been seen to lose most just before a sync.
    is_worst_before_sync: bool,
    overruns: RefCell<ageing::Overruns>,
    announced: forecast::Announced,
}

impl Measure for Trials<'_> {
    async fn measure(
        &mut self,
        experiment: &mut Experiment,
        tasks: &[Task],
        until: Option<Instant>,
    ) -> Result<Option<Vec<Trial>>> {
        if !self.is_quick
            && let Some(news) = self.announced.update(forecast::Forecast::new(experiment))
        {
            self.note(&news);
        }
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

    fn adapt(&mut self, experiment: &mut Experiment) -> Result<()> {
        if self.plan.raised_retention.is_some() {
            return Ok(());
        }
        let Some(writes) = retention::needed_writes(experiment) else {
            return Ok(());
        };
        let current = self.checked(BASELINE)?;
        let longer = replication::longer_retention(&current.spec, current.system.as_ref(), writes);
        // The user's own values of that setting stay as they are.
        let is_varied = |key: &str| experiment.varied().iter().any(|varied| *varied == key);
        let Some((key, value)) = longer.filter(|(key, _)| !is_varied(key)) else {
            return Ok(());
        };
        self.note(&format!(
            "a follower keeps installing snapshots, so the tuning goes on with {key}={value}"
        ));
        retention::raise(experiment, &mut self.plan, key, &value);
        experiment::add_config_lines(experiment, &current);
        Ok(experiment.write(self.engine.directory)?)
    }
}

impl Trials<'_> {
    async fn run(&mut self, experiment: &mut Experiment, start: Instant) -> Result<()> {
        let (session, until) = (self.session, self.until);
        let is_prepared = bounded(session, Some(until), self.prepare(experiment))
            .await?
            .is_some();
        let store = Store::at(self.engine.directory);
        experiment::record(
            Some(&store),
            experiment,
            vec![Trial::new(PREPARATION, 0)],
            start,
        )?;
        if is_prepared {
            experiment::run(session, Some(&store), experiment, self, Some(until)).await?;
        }
        Ok(())
    }

    /// Plans the tuning unless it has a plan, and does what all crash trials need.
    async fn prepare(&mut self, experiment: &mut Experiment) -> Result<()> {
        if !self.plan.design.is_laid_out() {
            self.lay_out(experiment).await?;
        }
        let due = experiment::queue::due(experiment);
        let cells = due.iter().filter_map(|task| experiment.cell(task.cell));
        let cells = Vec::from_iter(cells.filter(|cell| cell.method == Method::Crash));
        let variants = BTreeSet::from_iter(cells.iter().map(|cell| cell.variant));
        for variant in &variants {
            self.measure_elections(experiment, *variant).await?;
        }
        for variant in variants {
            self.provide_base(variant).await?;
        }
        Ok(())
    }

    /// Lays out the tuning, announces what it will measure, and stores its experiment.
    async fn lay_out(&mut self, experiment: &mut Experiment) -> Result<()> {
        let current = self.checked(BASELINE)?;
        let setting = self.interval_setting(&current)?;
        let mut capacity = if self.plan.has_crashes {
            self.pilot(setting).await?
        } else {
            Capacity::from_speed(Speed::assumed(&self.plan))
        };
        capacity.run_nodes = if self.plan.is_remote {
            1
        } else {
            current.spec.nodes as u64
        };
        let lines = setup::lay_out(experiment, &mut self.plan, capacity, &current)?;
        self.session.progress().note(&lines.join("\n"));
        Ok(experiment.write(self.engine.directory)?)
    }

    /// Measures the speed of the store and the resources of the machine.
    async fn pilot(&mut self, setting: IntervalSetting) -> Result<Capacity> {
        self.open().await?;
        self.try_one_server().await?;
        if self.plan.source.is_some() {
            // Data that cannot be used must be refused before anything is measured.
            self.provide_base(BASELINE).await?;
        }
        self.note("measuring how fast the store accepts writes");
        let load_time = if self.is_quick {
            QUICK_PILOT_LOAD_TIME
        } else {
            Duration::from_secs_f64(PILOT_LOAD_SHARE * self.budget_s)
        };
        let mut piloted = if is_time(setting.unit) {
            self.loading(setting, self.plan.design.prefill_bytes)?.0
        } else {
            self.timed(BASELINE)?
        };
        piloted.spec.prefill.0 = piloted.spec.prefill.0.min(MAX_PILOT_BYTES);
        let mut capacity = self
            .restarts()
            .measure_capacity(&piloted, load_time)
            .await?;
        capacity.is_clonable = self.is_clonable(&piloted);
        self.plan.is_in_memory = self.restarts().is_in_memory().await?;
        Ok(capacity)
    }

    fn states(&self) -> PathBuf {
        self.engine.directory.join("states")
    }

    async fn open(&mut self) -> Result<()> {
        if self.restarts.is_none() {
            let (session, current) = (self.session, self.timed(BASELINE)?);
            let (plan, states) = (&self.plan, self.states());
            if plan.source.is_some() {
                make_private(&states)?;
            }
            let latency = Duration::from_secs_f64(plan.disk_latency_ms.unwrap_or(0.0) / 1e3);
            let throttle = plan
                .is_throttled()
                .then_some((plan.disk_bytes_per_s, latency));
            let opened = Restarts::open(
                session.environment(),
                &current,
                &states,
                plan.is_remote,
                throttle,
                session.progress(),
            );
            self.restarts = Some(opened.await?);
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
        setup::interval_setting(&self.plan, checked)
    }

    /// Returns the number of servers in the clusters whose restarts are timed.
    fn timed_nodes(&self) -> usize {
        if self.plan.is_isolated {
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
        spec.prefill = Size(self.plan.design.prefill_bytes);
        for (key, value) in self
            .plan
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
        if self.is_quick {
            what.to_owned()
        } else {
            format!("{} left; {what}", self.left())
        }
    }
}
