//! The trials that are whole runs: the final consistency check, and recoveries from faults that a restart cannot reproduce.

use super::Trials;
use crate::campaigns::sweep::executor::RunRequest;
use crate::campaigns::sweep::grid::title;
use crate::campaigns::sweep::schedule::{self, QUIET};
use crate::campaigns::sweep::spec::SweepSpec;
use crate::campaigns::tune::design::sized::MAX_CHECK_STATE_BYTES;
use crate::campaigns::tune::plan;
use crate::campaigns::tune::steps::CHECK_S;
use crate::exit::{Failure, Result};
use crate::run::prepare::{self, ValidatedSpec};
use crate::spec::{Setting, Span};
use results::sweep::{Cell, Durability, Interval, Repeat, Scenario, WaitTime};
use results::trials;
use results::tune::{BASELINE, Purpose, Sizing};
use std::time::Duration;

/// Minimum seconds between two faults of a run.
const FAULT_S: f64 = 4.0;
const MAX_FAULTS: u32 = 10;

impl Trials<'_> {
    /// Runs the consistency check. With an RPO, its fault is a power loss if the environment can inject one.
    pub(super) async fn check(&mut self, variant: usize) -> Result<()> {
        self.note(&format!(
            "checking the store for consistency with {}",
            self.name(variant)
        ));
        let (purpose, seed) = (
            Purpose::Check { variant },
            trials::seed(self.tuning.seed, 0),
        );
        // A loss that the store has not declared would fail the check, although the report already gives it as the RPO.
        let system = self.checked(variant)?.system;
        let is_declared = self.tuning.durability.is_some()
            || system
                .storage()
                .is_some_and(|storage| !storage.permitted_losses().is_empty());
        let undeclared = self.sizing.as_ref().filter(|_| !is_declared);
        let lost = undeclared.and_then(|sizing| sizing.power_loss(variant));
        if undeclared.is_some_and(Sizing::keeps_only_checkpoints) {
            self.note("the check has no fault, because this store keeps only its checkpoints");
            return self
                .run(purpose, variant, Scenario::Control, CHECK_S, seed)
                .await;
        }
        if self.tuning.target.rpo_s.is_some()
            && lost.is_none_or(|lost| lost == WaitTime::Ms(0.0))
            && self.tuning.durability != Some(Durability::Checkpointed)
        {
            match self
                .run(purpose, variant, Scenario::PowerLoss, CHECK_S, seed)
                .await
            {
                Err(Failure::Usage(why)) => self.note(&format!("skipping the power loss: {why}")),
                run_result => return run_result,
            }
        }
        let scenario = match self.tuning.after {
            Scenario::Lag => Scenario::KillFollower,
            other => other,
        };
        self.run(purpose, variant, scenario, CHECK_S, seed).await
    }

    /// Executes a run whose length and faults depend only on the seed.
    pub(super) async fn run(
        &mut self,
        purpose: Purpose,
        variant: usize,
        scenario: Scenario,
        load_s: f64,
        seed: u64,
    ) -> Result<()> {
        let faults = if scenario.may_lose() || matches!(purpose, Purpose::Check { .. }) {
            1
        } else {
            ((load_s / FAULT_S) as u32).clamp(1, MAX_FAULTS)
        };
        let spacing = Duration::from_secs_f64((load_s / f64::from(faults)).max(FAULT_S));
        let mut checked = self.checked(variant)?;
        if self.sizing.is_some() {
            checked.spec.prefill.0 = checked.spec.prefill.0.min(MAX_CHECK_STATE_BYTES);
        }
        if let Some(background) = &mut checked.spec.background {
            background.rate = self.design.writes_per_s as u64;
        }
        let mut cell = Cell {
            scenario,
            wanted: faults,
            ..self.cell(variant)
        };
        let pauses = (spacing / 2, spacing / 3);
        match self.make(checked, &mut cell, pauses, seed).await? {
            Some(repeat) => self.append(Some(purpose), self.number(variant), cell, repeat),
            None => Ok(()),
        }
    }

    /// Executes the run of a cell, and fills in the cell's interval and durability. Faults are between `gap` and `gap +
    /// spread` apart. Returns `None` if the run was interrupted.
    async fn make(
        &mut self,
        checked: ValidatedSpec,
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
            control_time: Span(gap + spread),
            ..SweepSpec::default()
        };
        let planned = schedule::schedule(&pace, cell.scenario, cell.wanted, spread, seed);
        spec.quiet.0 = spec.quiet.0.min(QUIET);
        (spec.schedule, spec.time) = (planned.faults, planned.time);
        let wanted = RunRequest {
            cell,
            number: 1,
            faults: cell.wanted,
            seed,
            expected: planned.expected,
        };
        self.executor.make(self.session, spec, wanted).await
    }

    /// Resumes a tuning that an earlier version started without a design.
    pub(super) async fn without_design(&mut self) -> Result<()> {
        while let Some(trial) = plan::next(&self.tuning, self.executor.total(Duration::ZERO)) {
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
                ..self.cell(BASELINE)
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
}
