//! Executes and records the trials that [`steps`] chooses.

mod empty;
mod loss;
mod runs;
mod states;

use super::design::{Candidates, Capacity, Planner, Speed, is_time};
use super::restarts::Restarts;
use super::steps::{self, TuningStep};
use super::{Tuner, setup, why_no_disks};
use crate::campaigns::sweep::executor::RunExecutor;
use crate::exit::{Failure, Result};
use crate::run::prepare::ValidatedTest;
use crate::run::session::Session;
use crate::spec::{Setting, Size, Span};
use results::amounts::{assigned, duration, or_else};
use results::sweep::{Cell, Repeat};
use results::trials;
use results::tune::{
    BASELINE, Design, Method, Outcome, Purpose, STATE_SIZE, Sample, Sizing, Trial, Tuning,
};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};
use systems::IntervalSetting;

/// Share of the time budget for which the pilot loads a sample of the state.
const PILOT_LOAD_SHARE: f64 = 0.01;
/// Maximum size of that sample.
const MAX_PILOT_BYTES: u64 = 128 << 20;

/// Runs until there is an answer, the time runs out, or it is interrupted.
pub(super) async fn run(engine: &Tuner<'_>, session: &Session) -> Result<()> {
    let Some((tuning, sizing)) = setup::open(engine, session.progress())? else {
        return Ok(());
    };
    let (binary, program) = (engine.binary.clone(), tuning.program.clone());
    let executor = RunExecutor::new(engine.store.path(), engine.store.runs(), binary, program);
    let design = tuning.design.clone().unwrap_or_default();
    let mut trials = Trials {
        engine,
        session,
        executor,
        tuning,
        design,
        sizing,
        bases: BTreeSet::new(),
        since: Instant::now(),
    };
    let states = engine.store.path().join("states");
    let check = match trials.design.method {
        Method::Runs => trials.measure(None).await?,
        Method::Restarts => {
            let mut restarts = Restarts::open(
                session.environment(),
                &trials.timed(BASELINE)?,
                &states,
                &trials.sizing,
                session.progress(),
            )
            .await?;
            let left = trials.left();
            let measured = tokio::select! {
                measured = tokio::time::timeout(left, trials.measure(Some(&mut restarts))) => measured.ok(),
                () = session.interrupt().wait() => None,
            };
            restarts.close().await?;
            let has_source = trials.sizing.source.is_some();
            match measured {
                Some(Err(refusal))
                    if has_source
                        || !trials.design.is_laid_out() && matches!(refusal, Failure::Usage(_)) =>
                {
                    testbed::files::remove_dir(&states)?;
                    return Err(refusal);
                }
                Some(check) => check?,
                None => trials
                    .record(Purpose::Unfinished, BASELINE, Repeat::default())
                    .map(|()| None)?,
            }
        }
    };
    if let Some(variant) = check {
        trials.check(variant).await?;
    }
    // The states are large, so they are kept only if the tuning is likely to be resumed.
    let found = steps::findings(&trials.tuning, &trials.design, &trials.sizing);
    let is_open = found.outcome == Outcome::Unsure && found.tuned.is_some();
    if (session.interrupt().happened() || is_open) && states.exists() && !trials.sizing.is_remote {
        trials.note(&format!(
            "keeping the servers' data in {} for a resume",
            states.display()
        ));
    } else {
        testbed::files::remove_dir(&states)?;
    }
    Ok(())
}

struct Trials<'a> {
    engine: &'a Tuner<'a>,
    session: &'a Session,
    executor: RunExecutor,
    tuning: Tuning,
    design: Design,
    sizing: Sizing,
    /// The sizes of the base states that have been provided since the tuning was started or resumed.
    bases: BTreeSet<u64>,
    /// The end of the last trial.
    since: Instant,
}

impl Trials<'_> {
    /// Executes every step but the final consistency check. Returns the variant to check, if that is due.
    async fn measure(&mut self, mut restarts: Option<&mut Restarts>) -> Result<Option<usize>> {
        if !self.design.is_laid_out() || self.next_step(|_| true).is_some() {
            let (directory, now) = (self.engine.store.path(), self.checked(BASELINE)?.program()?);
            crate::campaigns::same_program(
                directory,
                &self.tuning.program,
                &now,
                "pass the original with --binary, or start a new tuning",
            )?;
        }
        if !self.design.is_laid_out() {
            if let Some(restarts) = &mut restarts {
                self.try_one_server(restarts).await?;
                if self.sizing.source.is_some() {
                    // Data that cannot be used must be refused before anything is measured.
                    self.provide_base(restarts, BASELINE).await?;
                }
            }
            self.plan(restarts.as_deref()).await?;
        }
        while !self.session.interrupt().happened() {
            let has_state = |variant| {
                restarts.as_ref().is_some_and(|restarts| {
                    self.slots(variant)
                        .iter()
                        .all(|slot| restarts.has_state(*slot))
                })
            };
            match (self.next_step(has_state), &mut restarts) {
                (Some(TuningStep::Check(variant)), _) => return Ok(Some(variant)),
                (Some(TuningStep::State(variant)), Some(restarts)) => {
                    self.measure_elections(restarts, variant).await?;
                    self.measure_loss(restarts, variant).await?;
                    self.state(restarts, variant).await?
                }
                (Some(TuningStep::Rounds(rounds, variants)), restarts) => {
                    for round in rounds {
                        self.round(restarts.as_deref_mut(), round, &variants)
                            .await?;
                    }
                }
                _ => break,
            }
        }
        Ok(None)
    }

    fn next_step(&self, has_state: impl Fn(usize) -> bool) -> Option<TuningStep> {
        steps::next_step(&self.tuning, &self.design, &self.sizing, has_state)
    }

    /// Measures the speed of the store and the resources of the machine.
    async fn pilot(&mut self, restarts: &Restarts, setting: IntervalSetting) -> Result<Capacity> {
        self.note("measuring how fast the store accepts writes");
        let load_time = Duration::from_secs_f64(PILOT_LOAD_SHARE * self.tuning.budget_s);
        let mut piloted = if is_time(setting.unit) {
            self.loading(setting, self.design.prefill_bytes)?.0
        } else {
            self.timed(BASELINE)?
        };
        piloted.spec.prefill.0 = piloted.spec.prefill.0.min(MAX_PILOT_BYTES);
        let mut capacity = restarts.measure_capacity(&piloted, load_time).await?;
        capacity.is_clonable = self.is_clonable(&piloted);
        self.record(Purpose::Pilot, BASELINE, Repeat::default())?;
        self.sizing.is_in_memory = restarts.is_in_memory().await?;
        self.sizing.why_no_power_loss = why_no_disks(self.session.environment());
        Ok(capacity)
    }

    /// Lays out the tuning, and announces what it will measure.
    async fn plan(&mut self, restarts: Option<&Restarts>) -> Result<()> {
        let (current, directory) = (self.timed(BASELINE)?, self.engine.store.path());
        let setting = self.interval_setting(&current)?;
        let capacity = match restarts {
            Some(restarts) => self.pilot(restarts, setting).await?,
            None => Capacity {
                nodes: current.spec.nodes as u64,
                ..Capacity::from_speed(Speed::assumed(&self.tuning))
            },
        };
        let planner = Planner {
            tuning: &self.tuning,
            design: &self.design,
            sizing: &self.sizing,
            setting,
            candidates: &Candidates::for_system(current.system.as_ref()),
            capacity,
        };
        let plan = planner.plan().map_err(Failure::usage)?;
        self.session
            .progress()
            .note(&plan.lines(&self.tuning).join("\n"));
        plan.sizing.write(directory)?;
        self.tuning.design = Some(plan.design.clone());
        self.design = plan.design;
        self.sizing = plan.sizing;
        Ok(self.engine.store.write_header(&self.tuning)?)
    }

    fn interval_setting(&self, checked: &ValidatedTest) -> Result<IntervalSetting> {
        let (key, mut intervals) = (&self.tuning.setting, checked.system.intervals().into_iter());
        let found = intervals.find(|setting| setting.key == key);
        found.ok_or_else(|| {
            Failure::usage(format!(
                "{key} is no longer an interval of {}",
                self.tuning.system
            ))
        })
    }

    fn add_sample(&mut self, sample: Sample) -> Result<()> {
        Ok(self.sizing.append(self.engine.store.path(), sample)?)
    }

    async fn round(
        &mut self,
        mut restarts: Option<&mut Restarts>,
        round: u32,
        variants: &[usize],
    ) -> Result<()> {
        let seed = trials::seed(self.tuning.seed, round);
        let mut times = Vec::new();
        for variant in trials::order(self.tuning.seed, round, variants.iter().copied()) {
            let purpose = Purpose::Recovery { variant, round };
            let Some(restarts) = &mut restarts else {
                if !self.session.interrupt().happened() {
                    self.note(&format!("round {round}, {}", self.name(variant)));
                    self.run(
                        purpose,
                        variant,
                        self.tuning.after,
                        self.design.load_s,
                        seed,
                    )
                    .await?;
                }
                continue;
            };
            let recovered = self.recover(restarts, variant, round).await;
            let recovered = recovered.map_err(|failure| {
                failure.context(format!("restart with {}", self.name(variant)))
            })?;
            times.extend(
                (recovered.service.or(recovered.restart))
                    .map(|waited| (variant, duration(waited.reading().known()))),
            );
            self.record(
                purpose,
                variant,
                Repeat {
                    seed,
                    recoveries: vec![recovered],
                    ..Repeat::default()
                },
            )?;
        }
        times.sort();
        let times = Vec::from_iter(
            times
                .iter()
                .map(|(variant, time)| format!("{time} with {}", self.name(*variant))),
        );
        if !times.is_empty() {
            let phase = format!("{} left; round {round}", Span::whole_seconds(self.left()));
            self.session.progress().phase(&phase, &times.join("; "));
        }
        Ok(())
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
        for (key, value) in self.cell(variant).settings {
            match key.as_str() {
                STATE_SIZE => spec.prefill = value.parse().map_err(Failure::harness)?,
                _ => drop(spec.settings.insert(key, Setting(value))),
            }
        }
        setup::validate(spec, self.engine.binary.clone())
    }

    fn cell(&self, variant: usize) -> Cell {
        Cell {
            number: self.tuning.trials.len() as u32 + 1,
            scenario: self.tuning.after,
            settings: self
                .design
                .variants
                .get(variant)
                .cloned()
                .unwrap_or_default(),
            interval: None,
            durability: self.tuning.durability,
            wanted: 1,
        }
    }

    fn record(&mut self, purpose: Purpose, variant: usize, repeat: Repeat) -> Result<()> {
        // Such a trial has no history to check.
        let repeat = Repeat {
            valid: checker::Validity::Unknown,
            ..repeat
        };
        self.append(purpose, variant, self.cell(variant), repeat)
    }

    /// Returns the value that a variant has for the tuned setting.
    fn number(&self, variant: usize) -> Option<u64> {
        let mut factors = self.design.factors.iter();
        let factor = factors.find(|factor| factor.name == self.tuning.setting)?;
        factor.level_of(variant)?.number
    }

    fn append(
        &mut self,
        purpose: Purpose,
        variant: usize,
        cell: Cell,
        repeat: Repeat,
    ) -> Result<()> {
        let trial = Trial {
            cell,
            number: self.number(variant),
            seconds: std::mem::replace(&mut self.since, Instant::now())
                .elapsed()
                .as_secs_f64(),
            repeat,
            purpose: Some(purpose),
        };
        self.engine.store.append(&trial)?;
        self.tuning.trials.push(trial);
        Ok(())
    }

    fn name(&self, variant: usize) -> String {
        or_else(
            assigned(&self.cell(variant).settings, ", "),
            "the current settings",
        )
    }

    fn left(&self) -> Duration {
        Duration::from_secs_f64(self.tuning.left_s().max(0.0))
    }

    fn note(&self, what: &str) {
        self.session.progress().note(&format!(
            "{} left; {what}",
            Span::whole_seconds(self.left())
        ));
    }
}
