//! The trials that are whole runs: the final consistency check, and recoveries from faults that a restart cannot reproduce.

use super::Trials;
use crate::campaigns::sweep::executor::RunRequest;

use crate::campaigns::sweep::schedule::{self, QUIET};
use crate::campaigns::sweep::spec::SweepSpec;
use crate::campaigns::tune::design::MAX_CHECK_STATE_BYTES;

use crate::campaigns::tune::steps::CHECK_S;
use crate::exit::{Failure, Result};

use crate::spec::Span;
use results::sweep::{Cell, Durability, Scenario};
use results::trials;
use results::tune::{Method, Purpose, Sizing};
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
        let undeclared = (!is_declared).then_some(&self.sizing);
        let lost = undeclared.and_then(|sizing| sizing.power_loss(variant));
        if undeclared.is_some_and(Sizing::keeps_only_checkpoints) {
            self.note("the check has no fault, because this store keeps only its checkpoints");
            return self
                .run(purpose, variant, Scenario::Control, CHECK_S, seed)
                .await;
        }
        if self.tuning.target.rpo_s.is_some()
            && lost.is_none_or(|lost| lost.reading().known() == 0.0)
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
        if self.design.method == Method::Restarts {
            checked.spec.prefill.0 = checked.spec.prefill.0.min(MAX_CHECK_STATE_BYTES);
        }
        if let Some(background) = &mut checked.spec.background {
            background.rate = self.design.writes_per_s as u64;
        }
        let (mut spec, guarantees) = (checked.spec, checked.system.guarantees());
        let cell = Cell {
            scenario,
            wanted: faults,
            interval: guarantees.interval,
            durability: guarantees.durability,
            ..self.cell(variant)
        };
        let (gap, spread) = (spacing / 2, spacing / 3);
        let pace = SweepSpec {
            warmup: Span(Duration::from_secs(1)),
            gap: Span(gap),
            control_time: Span(gap + spread),
            ..SweepSpec::default()
        };
        let planned = schedule::schedule(&pace, cell.scenario, cell.wanted, spread, seed);
        spec.quiet_period.0 = spec.quiet_period.0.min(QUIET);
        spec.schedule = planned.faults.into_iter().map(Into::into).collect();
        spec.time = planned.time;
        let wanted = RunRequest {
            cell: &cell,
            number: 1,
            faults: cell.wanted,
            seed,
            expected: planned.expected,
        };
        let repeat = self
            .executor
            .execute_cell(self.session, spec, wanted)
            .await?;
        repeat.map_or(Ok(()), |repeat| self.append(purpose, variant, cell, repeat))
    }
}
