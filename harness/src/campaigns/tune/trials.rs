//! Makes the trials that [`steps`] or [`plan`] asks for, and writes each down.

use super::design::{self, Candidates, Speed};
use super::restarts::Restarts;
use super::steps::{self, CHECK_S, TuningStep};
use super::{TuneEngine, plan};
use crate::campaigns::sweep::grid::title;
use crate::campaigns::sweep::maker::{Maker, Wanted};
use crate::campaigns::sweep::schedule::{self, QUIET};
use crate::campaigns::sweep::spec::SweepSpec;
use crate::exit::{Failure, Result};
use crate::run::prepare::{self, Checked};
use crate::run::servers;
use crate::run::session::Session;
use crate::spec::{Setting, Size, Span};
use itertools::Itertools;
use results::amounts::{assigned, count, duration, or_else};
use results::sweep::{Cell, Durability, Interval, Repeat, Scenario};
use results::trials;
use results::tune::{
    Controlled, Design, Method, Outcome, Purpose, STATE_SIZE, Store, TODAY, Trial, Tuning,
};
use std::time::{Duration, Instant};

/// Where runs are made there is no pilot: deploying is taken to need so many seconds.
const DEPLOY_S: f64 = 3.0;
/// In a run: the least time from one fault to the next, in seconds, and the most faults.
const FAULT_S: f64 = 4.0;
const MOST_FAULTS: u32 = 10;

/// Until there is an answer, the time is over, or it is interrupted.
pub(super) async fn run(engine: &TuneEngine<'_>, session: &Session) -> Result<()> {
    let tuning = Store::read(engine.store.path())?;
    let (binary, program) = (engine.binary.clone(), tuning.program.clone());
    let maker = Maker::new(engine.store.path(), engine.store.runs(), binary, program);
    let design = tuning.design.clone().unwrap_or_default();
    let mut trials = Trials {
        engine,
        session,
        maker,
        tuning,
        design,
        since: Instant::now(),
    };
    if trials.tuning.design.is_none() {
        return trials.without_design().await;
    }
    let states = engine.store.path().join("states");
    let check = match trials.design.method {
        Method::Runs => trials.measure(None).await?,
        Method::Restarts => {
            let mut restarts =
                Restarts::open(session.environment(), engine.base.nodes, &states).await?;
            let left = trials.left();
            let measured = tokio::select! {
                measured = tokio::time::timeout(left, trials.measure(Some(&mut restarts))) => measured.ok(),
                () = session.interrupt().comes() => None,
            };
            restarts.close().await?;
            match measured {
                Some(check) => check?,
                None => trials
                    .record(Purpose::Unfinished, TODAY, Repeat::default())
                    .map(|()| None)?,
            }
        }
    };
    if let Some(variant) = check {
        trials.check(variant).await?;
    }
    // They are large, and stay only where somebody is likely to go on.
    let found = Controlled::of(&trials.tuning, &trials.design);
    match session.interrupt().happened()
        || found.outcome == Outcome::Unsure && found.tuned.is_some()
    {
        true if states.exists() => trials.note(&format!(
            "the servers' data stay in {} for going on",
            states.display()
        )),
        _ => testbed::files::remove_folder(&states)?,
    }
    Ok(())
}

struct Trials<'a> {
    engine: &'a TuneEngine<'a>,
    session: &'a Session,
    maker: Maker,
    tuning: Tuning,
    design: Design,
    /// The end of the last trial.
    since: Instant,
}

impl Trials<'_> {
    /// Everything but the judged run at the end; returns the variant of that, if one is due.
    async fn measure(&mut self, mut restarts: Option<&mut Restarts>) -> Result<Option<usize>> {
        if !self.design.is_laid_out() || steps::next(&self.tuning, &self.design, |_| true).is_some()
        {
            let (folder, now) = (self.engine.store.path(), self.checked(TODAY)?.program()?);
            crate::campaigns::same_program(
                folder,
                &self.tuning.program,
                &now,
                "name that one by --binary, or begin anew",
            )?;
        }
        if !self.design.is_laid_out() {
            self.lay_out(restarts.as_deref()).await?;
        }
        while !self.session.interrupt().happened() {
            let has_state = |variant| {
                restarts
                    .as_ref()
                    .is_some_and(|restarts| restarts.has_state(variant))
            };
            match (
                steps::next(&self.tuning, &self.design, has_state),
                &mut restarts,
            ) {
                (Some(TuningStep::Check(variant)), _) => return Ok(Some(variant)),
                (Some(TuningStep::State(variant)), Some(restarts)) => {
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

    /// Goes on with a tuning that an earlier version began.
    async fn without_design(&mut self) -> Result<()> {
        while let Some(trial) = plan::next(&self.tuning, self.maker.total(Duration::ZERO)) {
            let tuning = &self.tuning;
            let value = match (trial.number, &self.engine.never) {
                (None, Some(never)) => never.clone(),
                (number, _) => tuning.unit.text(number.unwrap_or(tuning.to)),
            };
            let mut cell = Cell {
                scenario: trial.scenario,
                settings: [(tuning.setting.clone(), value.clone())].into(),
                interval: trial.number.is_none().then_some(Interval::Never),
                wanted: trial.faults,
                ..self.cell(TODAY)
            };
            let mut spec = self.engine.base.clone();
            spec.settings.insert(tuning.setting.clone(), Setting(value));
            let checked = prepare::check(spec, self.engine.binary.clone())?;
            let run = format!("run {}", cell.number);
            let title = title(cell.scenario, &cell.settings);
            self.note(&format!("{run}, {}: {title}", trial.why));
            let seed = workloads::seed::derive(tuning.seed, &run) % 1_000_000_000;
            let pauses = (trial.gap, trial.spread);
            match self.make(checked, &mut cell, pauses, seed).await? {
                Some(repeat) => self.append(None, trial.number, cell, repeat)?,
                None => break,
            }
        }
        Ok(())
    }

    async fn lay_out(&mut self, restarts: Option<&Restarts>) -> Result<()> {
        let today = self.checked(TODAY)?;
        let speed = match restarts {
            Some(restarts) => {
                self.note("measuring how fast the store takes writes");
                let speed = restarts.pilot(&today).await?;
                let mut repeat = Repeat::default();
                repeat.cost.entries_per_s = speed.most_per_s;
                self.record(Purpose::Pilot, TODAY, repeat)?;
                speed
            }
            None => Speed {
                deploy_s: DEPLOY_S,
                most_per_s: 2.0 * self.tuning.aimed_per_s,
            },
        };
        self.design = design::lay_out(
            &self.tuning,
            &self.design,
            &Candidates::of(today.system.as_ref()),
            speed,
        );
        self.tuning.design = Some(self.design.clone());
        self.engine.store.settle(&self.tuning)?;
        let mut names = self.design.factors.iter().map(|factor| &factor.name);
        self.note(&format!(
            "screening {}, with {} writes at {} a second",
            names.join(", "),
            count(self.design.writes),
            count(self.design.writes_per_s as u64)
        ));
        Ok(())
    }

    async fn state(&mut self, restarts: &mut Restarts, variant: usize) -> Result<()> {
        self.note(&format!("writing a state with {}", self.name(variant)));
        let (checked, progress) = (self.checked(variant)?, self.session.progress());
        let written = restarts
            .write_state(variant, &checked, &self.design, self.tuning.seed, progress)
            .await;
        let (cost, log) = written.map_err(|failure| failure.of(self.name(variant)))?;
        self.record(
            Purpose::State { variant, log },
            variant,
            Repeat {
                cost,
                ..Repeat::default()
            },
        )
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
            let checked = self.checked(variant)?;
            let answers = servers::answer_within(checked.system.as_ref());
            let limit = 2 * answers.max(Duration::from_secs_f64(
                self.tuning.target.rto_ms.unwrap_or_default() / 1e3,
            ));
            let recovered = restarts.recover(variant, &checked, limit).await;
            let recovered = recovered
                .map_err(|failure| failure.of(format!("restart with {}", self.name(variant))))?;
            times.extend(
                recovered
                    .service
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

    /// With an RPO its fault is a loss of power, where one can be had.
    async fn check(&mut self, variant: usize) -> Result<()> {
        self.note(&format!(
            "checking the store's answers with {}",
            self.name(variant)
        ));
        let (purpose, seed) = (
            Purpose::Check { variant },
            trials::seed(self.tuning.seed, 0),
        );
        if self.tuning.target.rpo_s.is_some()
            && self.tuning.durability != Some(Durability::Checkpointed)
        {
            match self
                .run(purpose, variant, Scenario::PowerLoss, CHECK_S, seed)
                .await
            {
                Err(Failure::Usage(why)) => self.note(&format!("no loss of power is tried: {why}")),
                made => return made,
            }
        }
        self.run(purpose, variant, self.tuning.after, CHECK_S, seed)
            .await
    }

    /// A run whose length and faults follow from the seed alone.
    async fn run(
        &mut self,
        purpose: Purpose,
        variant: usize,
        scenario: Scenario,
        load_s: f64,
        seed: u64,
    ) -> Result<()> {
        let faults = match scenario.may_lose() || matches!(purpose, Purpose::Check { .. }) {
            true => 1,
            false => ((load_s / FAULT_S) as u32).clamp(1, MOST_FAULTS),
        };
        let apart = Duration::from_secs_f64((load_s / f64::from(faults)).max(FAULT_S));
        let mut checked = self.checked(variant)?;
        if let Some(background) = &mut checked.spec.background {
            background.rate = self.design.writes_per_s as u64;
        }
        let mut cell = Cell {
            scenario,
            wanted: faults,
            ..self.cell(variant)
        };
        let pauses = (apart / 2, apart / 3);
        match self.make(checked, &mut cell, pauses, seed).await? {
            Some(repeat) => self.append(Some(purpose), self.number(variant), cell, repeat),
            None => Ok(()),
        }
    }

    /// The run of a cell, which is completed with what its settings guarantee; `None` if it was interrupted. Between two faults
    /// is the `gap` at least, and up to the `spread` more.
    async fn make(
        &mut self,
        checked: Checked,
        cell: &mut Cell,
        (gap, spread): (Duration, Duration),
        seed: u64,
    ) -> Result<Option<Repeat>> {
        let (mut spec, guarantees) = (checked.spec, checked.system.guarantees());
        cell.interval = cell.interval.or(guarantees.interval);
        cell.durability = guarantees.durability;
        let pace = SweepSpec {
            warmup: Span(Duration::from_secs(1)),
            gap: Span(gap),
            ..SweepSpec::default()
        };
        let planned = schedule::schedule(&pace, cell.scenario, cell.wanted, spread, seed);
        spec.quiet.0 = spec.quiet.0.min(QUIET);
        (spec.schedule, spec.time) = (planned.faults, planned.time);
        let wanted = Wanted {
            cell,
            number: 1,
            faults: cell.wanted,
            seed,
            expected: planned.expected,
        };
        self.maker.make(self.session, spec, wanted).await
    }

    fn checked(&self, variant: usize) -> Result<Checked> {
        let mut spec = self.engine.base.clone();
        spec.prefill = Size(self.design.prefill_bytes);
        for (key, value) in self.cell(variant).settings {
            match key.as_str() {
                STATE_SIZE => spec.prefill = value.parse().map_err(Failure::harness)?,
                _ => drop(spec.settings.insert(key, Setting(value))),
            }
        }
        prepare::check(spec, self.engine.binary.clone())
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
        // Nothing of it was judged.
        let repeat = Repeat {
            valid: checker::Validity::Unknown,
            ..repeat
        };
        let cell = self.cell(variant);
        self.append(Some(purpose), self.number(variant), cell, repeat)
    }

    /// The number that a variant has for the setting that is looked for.
    fn number(&self, variant: usize) -> Option<u64> {
        let mut factors = self.design.factors.iter();
        let factor = factors.find(|factor| factor.name == self.tuning.setting)?;
        factor.level_of(variant)?.number
    }

    fn append(
        &mut self,
        purpose: Option<Purpose>,
        number: Option<u64>,
        cell: Cell,
        repeat: Repeat,
    ) -> Result<()> {
        let trial = Trial {
            cell,
            number,
            seconds: std::mem::replace(&mut self.since, Instant::now())
                .elapsed()
                .as_secs_f64(),
            repeat,
            purpose,
        };
        self.engine.store.append(&trial)?;
        self.tuning.trials.push(trial);
        Ok(())
    }

    fn name(&self, variant: usize) -> String {
        or_else(
            assigned(&self.cell(variant).settings, ", "),
            "today's settings",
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
