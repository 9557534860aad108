//! Expands a sweep's spec into cells: every combination of settings with every fault, plus a control for each
//! combination.

use super::spec::{FaultSpec, SweepSpec};
use crate::exit::{Failure, Result};
use crate::experiment;
use crate::experiment::checked_run::{CellPlan, CellPlanner, Pace, set_cells, title};
use crate::run::prepare::{self, ValidatedTest};
use crate::series::part::Part;
use crate::series::vary::{self, Axes};
use itertools::Itertools;
use results::experiment::{CellSetup, Experiment, Fault, Interval};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use systems::backups::INTERVAL_SETTING;

/// The cells of a sweep, and the spec that their runs derive from.
pub(crate) struct SweepGrid {
    /// The cells of this machine's part.
    pub plans: Vec<CellPlan>,
    /// Combinations that are skipped, each with the reason.
    pub left_out: Vec<String>,
    pub base: ValidatedTest,
    pub pace: Pace,
    /// The variants of the whole grid, so that all parts have the same axis, and the cells of this part.
    layout: Experiment,
}

impl SweepGrid {
    /// Returns an error unless it has a cell with this number.
    pub fn check_cell(&self, number: u32) -> Result<()> {
        let mut numbers = self.plans.iter().map(|plan| plan.cell.number);
        if numbers.clone().contains(&number) {
            return Ok(());
        }
        // A part of a sweep has only some of the numbers.
        let cells = if numbers.clone().eq(1..=self.plans.len() as u32) {
            format!("1 to {}", self.plans.len())
        } else {
            numbers.join(", ")
        };
        Err(Failure::usage(format!(
            "--cell {number}: no such cell; the cells are {cells}"
        )))
    }

    /// Returns the experiment of this grid. It keeps the origin, the targets and the trials of `begun`.
    pub fn experiment(&self, begun: Experiment) -> Experiment {
        let layout = self.layout.clone();
        let mut experiment = Experiment {
            axis: layout.axis,
            variants: layout.variants,
            cells: layout.cells,
            judged: layout.judged,
            precision: layout.precision,
            remarks: self
                .left_out
                .iter()
                .map(|what| format!("Left out: {what}"))
                .collect(),
            omissions: Vec::new(),
            conditions: Vec::new(),
            ..begun
        };
        let mut settings = self.base.settings();
        // The default interval between backups is that of our tests, which is nobody's current one.
        if !self.base.spec.settings.contains_key(INTERVAL_SETTING) {
            settings.remove(INTERVAL_SETTING);
        }
        for variant in &mut experiment.variants {
            variant.is_current = variant
                .settings
                .iter()
                .all(|(key, value)| settings.get(key) == Some(value));
        }
        experiment::describe(&mut experiment, &self.base);
        experiment
    }
}

/// Builds the grid. Anything that a run would reject is rejected here, with the name of its cell.
pub(crate) fn build(sweep: &SweepSpec, binary: &Option<PathBuf>) -> Result<SweepGrid> {
    sweep.validate()?;
    let spec = sweep.base_spec()?;
    let base = prepare::validate(spec.clone(), binary.clone())?;
    let mut pace = sweep.pace();
    let mut builder = Builder {
        sweep,
        planner: CellPlanner {
            pace: &pace,
            base: &spec,
            system: base.system.as_ref(),
            binary,
        },
        plans: Vec::new(),
        left_out: Vec::new(),
        controlled: BTreeSet::new(),
    };
    let has_no_axes = |entry: &&FaultSpec| entry.vary.is_empty();
    let (common, own): (Vec<&FaultSpec>, Vec<&FaultSpec>) =
        sweep.scenarios.iter().partition(has_no_axes);
    builder.add(&sweep.vary, &common)?;
    for entry in own {
        builder.add(&sweep.vary.overridden(&entry.vary), &[entry])?;
    }
    let Builder {
        mut plans,
        left_out,
        ..
    } = builder;
    let mut layout = Experiment {
        precision: sweep.precision,
        ..Experiment::default()
    };
    set_cells(&mut layout, &plans, &sweep.varied());
    if let Some(part) = sweep.part {
        retain_part(part, &mut plans)?;
        layout
            .cells
            .retain(|cell| plans.iter().any(|plan| plan.cell.number == cell.number));
        layout
            .judged
            .retain(|fault| plans.iter().any(|plan| plan.cell.fault == *fault));
    }
    // Without sharing, the pauses have their full range whatever the interval.
    if pace.is_shared {
        let background = plans.first().and_then(|plan| plan.spec.background.as_ref());
        pace.write_per_s = background.map(|load| load.rate as f64);
    }
    Ok(SweepGrid {
        plans,
        left_out,
        base,
        pace,
        layout,
    })
}

/// Keeps only the cells of one part. Cells stay with their control, because they are only comparable on the same
/// machine.
fn retain_part(part: Part, plans: &mut Vec<CellPlan>) -> Result<()> {
    let cells: Vec<CellSetup> = plans.iter().map(|plan| plan.cell.clone()).collect();
    let controls = cells.iter().filter(|cell| cell.fault == Fault::Control);
    let controls: Vec<&CellSetup> = controls.collect();
    let mut position = 0..;
    plans.retain(|plan| {
        let cell = &plan.cell;
        let control = controls
            .iter()
            .position(|control| belongs_to(cell, control));
        // Without controls, each cell is assigned separately.
        let own = position.next().unwrap_or_default();
        part.has(control.unwrap_or(own))
    });
    if plans.is_empty() {
        Err(Failure::usage(format!(
            "--part {part}: this part is empty, because there are fewer combinations of settings ({}) than parts",
            controls.len().max(1)
        )))
    } else {
        Ok(())
    }
}

/// Returns whether a cell has the settings of `control`: the same values for those that both set, and the same interval and
/// durability.
fn belongs_to(cell: &CellSetup, control: &CellSetup) -> bool {
    let is_same = |(name, value): (&String, &String)| {
        control
            .settings
            .get(name)
            .is_none_or(|other| other == value)
    };
    cell.interval == control.interval
        && cell.durability == control.durability
        && cell.settings.iter().all(is_same)
}

struct Builder<'a> {
    sweep: &'a SweepSpec,
    planner: CellPlanner<'a>,
    plans: Vec<CellPlan>,
    left_out: Vec<String>,
    /// The combinations that have a control.
    controlled: BTreeSet<BTreeMap<String, String>>,
}

impl Builder<'_> {
    fn add(&mut self, axes: &Axes, entries: &[&FaultSpec]) -> Result<()> {
        for combination in axes.combinations() {
            let settings = combination.into_iter();
            let settings = settings.map(|(name, value)| (name.to_owned(), vary::text(value)));
            let settings: BTreeMap<String, String> = settings.collect();
            if self.sweep.controls > 0 && self.controlled.insert(settings.clone()) {
                let control = FaultSpec {
                    recoveries: Some(self.sweep.controls),
                    ..FaultSpec::new(Fault::Control)
                };
                self.push(&control, &settings)?;
            }
            for entry in entries {
                self.push(entry, &settings)?;
            }
        }
        Ok(())
    }

    fn push(&mut self, entry: &FaultSpec, settings: &BTreeMap<String, String>) -> Result<()> {
        let (fault, number) = (entry.fault, self.plans.len() as u32 + 1);
        let title = title(fault, settings);
        let mut plan = self
            .planner
            .plan(number, fault, settings, &texts(&entry.with))
            .map_err(|error| error.context(format_args!("cell {title}")))?;
        if fault == Fault::Lag && plan.cell.interval == Some(Interval::Never) {
            self.left_out.push(format!(
                "{title}: a log that is never compacted cannot force a snapshot transfer."
            ));
            return Ok(());
        }
        // Lost writes are counted at the end of a run and cannot be attributed to one of several faults.
        if fault != Fault::Control && !fault.may_lose() {
            plan.per_run = entry.per_run.unwrap_or(self.sweep.per_run).max(1);
        }
        plan.wanted = entry.recoveries.unwrap_or(self.sweep.recoveries);
        self.plans.push(plan);
        Ok(())
    }
}

fn texts(with: &BTreeMap<String, crate::spec::Setting>) -> BTreeMap<String, String> {
    let texts = with
        .iter()
        .map(|(name, value)| (name.clone(), value.0.clone()));
    texts.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use results::experiment::Durability;

    fn build(text: &str) -> Result<SweepGrid> {
        let sweep = SweepSpec::parse(text, "my.yaml").unwrap();
        // Any executable can stand in for the server.
        super::build(&sweep, &Some("/bin/true".into()))
    }

    fn titles(grid: &SweepGrid) -> Vec<String> {
        let cells = grid.plans.iter().map(|plan| &plan.cell);
        cells
            .map(|cell| title(cell.fault, &cell.settings))
            .collect()
    }

    #[test]
    fn every_combination_has_its_control_and_its_scenarios() {
        let grid = build("vary: {checkpoint.every: [100, 0]}\nscenarios: [kill-all, lag]").unwrap();
        assert_eq!(
            titles(&grid),
            [
                "control, checkpoint.every=100",
                "kill-all, checkpoint.every=100",
                "lag, checkpoint.every=100",
                "control, checkpoint.every=0",
                "kill-all, checkpoint.every=0",
            ]
        );
        assert!(grid.left_out[0].starts_with("lag, checkpoint.every=0: a log"));
        let numbers: Vec<u32> = grid.plans.iter().map(|plan| plan.cell.number).collect();
        assert_eq!(numbers, [1, 2, 3, 4, 5]);
        assert_eq!(grid.plans[0].cell.interval, Some(Interval::Entries(100)));
        assert_eq!(grid.plans[1].runs(), 4);
        assert_eq!(grid.plans[0].runs(), 3);
    }

    #[test]
    fn a_scenario_may_have_its_own_axes_and_shares_controls() {
        let grid = build(
            "vary: {checkpoint.every: [100]}\ncontrols: 1\nscenarios:\n  - kill-leader\n  \
             - {scenario: power-loss, with: {disk: power-loss}, vary: {sync: [always, never]}}",
        )
        .unwrap();
        assert_eq!(
            titles(&grid),
            [
                "control, checkpoint.every=100",
                "kill-leader, checkpoint.every=100",
                "control, checkpoint.every=100 sync=always",
                "power-loss, checkpoint.every=100 sync=always",
                "control, checkpoint.every=100 sync=never",
                "power-loss, checkpoint.every=100 sync=never",
            ]
        );
        assert_eq!(
            Vec::from_iter(grid.layout.varied()),
            ["checkpoint.every", "sync"]
        );
        let loss = &grid.plans[3];
        assert_eq!((loss.per_run, loss.runs()), (1, 20));
        assert_eq!(loss.spec.system_settings()["disk"], "power-loss");
        assert_eq!(loss.cell.durability, Some(Durability::Always));
        assert!(!grid.plans[2].spec.system_settings().contains_key("disk"));
    }

    #[test]
    fn an_invalid_run_is_rejected_with_the_name_of_its_cell() {
        for (text, named) in [
            (
                "vary: {sync: [sometimes]}",
                "cell control, sync=sometimes: strata: setting `sync` cannot be `sometimes`",
            ),
            (
                "{base: {env: loopback}, scenarios: [power-loss]}",
                "cell power-loss: nemesis: cannot inject `power-loss`",
            ),
            ("vary: {nodes: [3, 30]}", "nodes: 30 is outside 1 to 9"),
        ] {
            let failure = build(text).err().expect("it is refused");
            assert_eq!(failure.code(), crate::exit::USAGE);
            assert!(failure.to_string().contains(named), "{text}: {failure}");
        }
    }
}
