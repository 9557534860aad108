//! Expands a sweep's spec into cells: every combination of settings with every scenario, plus a control for each
//! combination.

use super::shared_setup::SharedSetup;
use super::spec::{ScenarioSpec, SweepSpec};
use crate::campaigns::part::Part;
use crate::campaigns::vary::{self, Axes};
use crate::exit::{Failure, Result};
use crate::run::prepare::{self, ValidatedTest};
use crate::spec::TestSpec;
use itertools::Itertools;
use results::sweep::{Cell, Interval, Scenario};
use std::collections::BTreeMap;
use std::path::PathBuf;
use systems::internal::{bucket_use, time_unit};
use systems::{System, Unit};
use text::units;

/// The cells of a sweep, and the spec that their runs derive from.
pub(crate) struct SweepGrid {
    pub points: Vec<GridPoint>,
    /// Combinations that are skipped, each with the reason.
    pub left_out: Vec<String>,
    /// The names of the varied settings, in the order of the spec.
    pub varied: Vec<String>,
    /// The calibration cases, in the order of the spec.
    pub cases: Vec<GridPoint>,
    pub base: ValidatedTest,
}

/// A cell and the parameters of its runs.
pub(crate) struct GridPoint {
    pub cell: Cell,
    /// The spec of its runs, before their faults are scheduled.
    pub spec: TestSpec,
    pub recoveries: u32,
    /// Number of faults in one run; 0 for a control.
    pub per_run: u32,
    /// `None` if it cannot share a run with other cells.
    pub common: Option<SharedSetup>,
}

impl SweepGrid {
    /// Returns the cell with this number.
    pub fn point(&self, number: u32) -> Result<&GridPoint> {
        Ok(&self.points[self.position(number)?])
    }

    /// Returns the index of the cell with this number in `points`.
    pub fn position(&self, number: u32) -> Result<usize> {
        let mut points = self.points.iter();
        let found = points.position(|point| point.cell.number == number);
        found.ok_or_else(|| {
            // A part of a sweep has only some of the numbers.
            let numbers = self.points.iter().map(|point| point.cell.number);
            let cells = if numbers.clone().eq(1..=self.points.len() as u32) {
                format!("1 to {}", self.points.len())
            } else {
                numbers.map(|number| number.to_string()).join(", ")
            };
            Failure::usage(format!(
                "--cell {number}: no such cell; the cells are {cells}"
            ))
        })
    }
}

impl GridPoint {
    /// Returns the number of runs that are needed if every fault yields a recovery.
    pub fn runs(&self) -> u32 {
        match self.per_run {
            0 => self.recoveries,
            faults_per_run => self.recoveries.div_ceil(faults_per_run),
        }
    }
}

/// Builds the grid. Anything that a run would reject is rejected here, with the name of its cell.
pub(crate) fn build(sweep: &SweepSpec, binary: &Option<PathBuf>) -> Result<SweepGrid> {
    sweep.validate()?;
    let base = sweep.base_spec()?;
    let checked = prepare::validate(base.clone(), binary.clone())?;
    let system = checked.system.clone();
    let builder = Builder {
        sweep,
        base: &base,
        system: system.as_ref(),
        binary,
    };
    let scenario_axes = sweep
        .scenarios
        .iter()
        .flat_map(|scenario_spec| scenario_spec.vary.names());
    let mut grid = SweepGrid {
        points: Vec::new(),
        left_out: Vec::new(),
        varied: sweep
            .vary
            .names()
            .chain(scenario_axes)
            .unique()
            .map_into()
            .collect(),
        cases: Vec::new(),
        base: checked,
    };
    let has_no_axes = |planned: &&ScenarioSpec| planned.vary.is_empty();
    let (common, own): (Vec<&ScenarioSpec>, Vec<&ScenarioSpec>) =
        sweep.scenarios.iter().partition(has_no_axes);
    builder.add(&mut grid, &sweep.vary, &common)?;
    for planned in own {
        let axes = sweep.vary.overridden(&planned.vary);
        builder.add(&mut grid, &axes, &[planned])?;
    }
    if let Some(part) = sweep.part {
        retain_part(part, &mut grid.points)?;
    }
    for (number, case) in (1..).zip(&sweep.calibrate) {
        let with = texts(&case.with);
        let named = |error: Failure| error.context(format_args!("calibrate, {number}"));
        let mut point = builder
            .point(number, case.scenario, &BTreeMap::new(), &with)
            .map_err(named)?;
        point.spec.name = format!("{}-calibration-{number}", sweep.name);
        point.recoveries = point.per_run.max(1) * sweep.calibrations;
        grid.cases.push(point);
    }
    Ok(grid)
}

/// Keeps only the cells of one part. Cells stay with their control, because they are only comparable on the same
/// machine.
fn retain_part(part: Part, points: &mut Vec<GridPoint>) -> Result<()> {
    let cells: Vec<Cell> = points.iter().map(|point| point.cell.clone()).collect();
    let controls = cells
        .iter()
        .filter(|cell| cell.scenario == Scenario::Control);
    let controls: Vec<&Cell> = controls.collect();
    let mut position = 0..;
    points.retain(|point| {
        let cell = &point.cell;
        let control = controls.iter().position(|control| cell.belongs_to(control));
        // Without controls, each cell is assigned separately.
        let own = position.next().unwrap_or_default();
        part.has(control.unwrap_or(own))
    });
    if points.is_empty() {
        Err(Failure::usage(format!(
            "--part {part}: this part is empty, because there are fewer combinations of settings ({}) than parts",
            controls.len().max(1)
        )))
    } else {
        Ok(())
    }
}

/// Returns the interval that a cell's own settings give. A store may have others, and its guarantees name only the first.
fn varied_interval(system: &dyn System, settings: &BTreeMap<String, String>) -> Option<Interval> {
    let is_varied = |key: &str| {
        settings
            .keys()
            .any(|name| name.strip_prefix("settings.").unwrap_or(name) == key)
    };
    let setting = system
        .intervals()
        .into_iter()
        .find(|setting| is_varied(setting.key))?;
    let value = system
        .operator()?
        .setting(setting.key)
        .filter(|value| Some(value.as_str()) != setting.never)?;
    match setting.unit {
        Unit::Entries => value.parse().ok().map(Interval::Entries),
        Unit::Bytes => units::Unit::Bytes.count(&value).ok().map(Interval::Bytes),
        Unit::Seconds | Unit::SecondsAndChanges => value
            .split_whitespace()
            .next()?
            .parse()
            .ok()
            .map(Interval::Seconds),
        Unit::SecondsWithUnit => {
            units::duration(&value).map(|time| Interval::Seconds(time.as_secs_f64()))
        }
        _ => None,
    }
}

/// Derives the specs of cells from a base.
pub(crate) struct Builder<'a> {
    pub sweep: &'a SweepSpec,
    pub base: &'a TestSpec,
    pub system: &'a dyn System,
    pub binary: &'a Option<PathBuf>,
}

impl Builder<'_> {
    fn add(&self, grid: &mut SweepGrid, axes: &Axes, scenarios: &[&ScenarioSpec]) -> Result<()> {
        for combination in axes.combinations() {
            let settings = combination.into_iter();
            let settings = settings.map(|(name, value)| (name.to_owned(), vary::text(value)));
            let settings: BTreeMap<String, String> = settings.collect();
            let known = |point: &GridPoint| {
                point.cell.scenario == Scenario::Control && point.cell.settings == settings
            };
            if self.sweep.controls > 0 && !grid.points.iter().any(known) {
                let control = ScenarioSpec {
                    recoveries: Some(self.sweep.controls),
                    ..ScenarioSpec::new(Scenario::Control)
                };
                self.push(grid, &control, &settings)?;
            }
            for planned in scenarios {
                self.push(grid, planned, &settings)?;
            }
        }
        Ok(())
    }

    fn push(
        &self,
        grid: &mut SweepGrid,
        planned: &ScenarioSpec,
        settings: &BTreeMap<String, String>,
    ) -> Result<()> {
        let scenario = planned.scenario;
        let number = grid.points.len() as u32 + 1;
        let title = title(scenario, settings);
        let mut point = self
            .point(number, scenario, settings, &texts(&planned.with))
            .map_err(|error| error.context(format_args!("cell {title}")))?;
        if scenario == Scenario::Lag && point.cell.interval == Some(Interval::Never) {
            grid.left_out.push(format!(
                "{title}: a log that is never compacted cannot force a snapshot transfer."
            ));
            return Ok(());
        }
        point.per_run = planned.per_run.unwrap_or(point.per_run);
        point.recoveries = planned.recoveries.unwrap_or(point.recoveries);
        point.cell.wanted = point.recoveries;
        grid.points.push(point);
        Ok(())
    }

    /// Returns a point with the sweep's default numbers of recoveries and faults.
    pub fn point(
        &self,
        number: u32,
        scenario: Scenario,
        settings: &BTreeMap<String, String>,
        with: &BTreeMap<String, String>,
    ) -> Result<GridPoint> {
        let mut spec = self.base.clone();
        vary::apply_values(&mut spec, self.system, with)?;
        vary::apply_values(&mut spec, self.system, settings)?;
        spec.name = format!("{}-{number:03}", self.sweep.name);
        spec.schedule = Vec::from_iter(super::schedule::bare(scenario));
        spec.validate()?;
        let checked = prepare::validate(spec.clone(), self.binary.clone())?;
        let guarantees = checked.system.guarantees();
        let common = if self.sweep.is_shared() {
            SharedSetup::new(&spec, scenario, checked.system.as_ref())
        } else {
            None
        };
        let mut cell = Cell {
            number,
            scenario,
            settings: settings.clone(),
            interval: varied_interval(checked.system.as_ref(), settings).or(guarantees.interval),
            durability: guarantees.durability,
            wanted: 0,
        };
        cell.interval = cell
            .backup_interval_s()
            .map(Interval::Seconds)
            .or(cell.interval);
        if let Some(bucket) =
            bucket_use(checked.system.as_ref()).filter(|bucket| bucket.restores_itself)
        {
            let time = |name: &String| {
                Some(time_unit(name)? * checked.system.operator()?.setting(name)?.parse().ok()?)
            };
            let varied = settings
                .keys()
                .filter(|name| !name.starts_with("bucket."))
                .find_map(time);
            cell.interval = varied
                .map(|time| Interval::Seconds(time.as_secs_f64()))
                .or(cell.interval);
            cell.durability = bucket
                .upload_interval
                .as_ref()
                .and_then(time)
                .map(|time| systems::Durability::WithinSeconds(time.as_secs_f64()));
        }
        Ok(GridPoint {
            cell,
            spec,
            recoveries: self.sweep.recoveries,
            per_run: match scenario {
                Scenario::Control => 0,
                // Lost writes are counted at the end of a run and cannot be attributed to one of several faults.
                _ if scenario.may_lose() => 1,
                _ => self.sweep.per_run,
            },
            common,
        })
    }
}

fn texts(with: &BTreeMap<String, crate::spec::Setting>) -> BTreeMap<String, String> {
    let texts = with
        .iter()
        .map(|(name, value)| (name.clone(), value.0.clone()));
    texts.collect()
}

/// Formats a cell, as in `kill-leader, checkpoint.every=100 sync=always`.
pub fn title(scenario: Scenario, settings: &BTreeMap<String, String>) -> String {
    if settings.is_empty() {
        scenario.to_string()
    } else {
        format!("{scenario}, {}", results::amounts::assigned(settings, " "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use results::sweep::Durability;

    fn build(text: &str) -> Result<SweepGrid> {
        let sweep = SweepSpec::parse(text, "my.yaml").unwrap();
        // Any executable can stand in for the server.
        super::build(&sweep, &Some("/bin/true".into()))
    }

    fn titles(grid: &SweepGrid) -> Vec<String> {
        let cells = grid.points.iter().map(|point| &point.cell);
        cells
            .map(|cell| title(cell.scenario, &cell.settings))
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
        let numbers: Vec<u32> = grid.points.iter().map(|point| point.cell.number).collect();
        assert_eq!(numbers, [1, 2, 3, 4, 5]);
        assert_eq!(grid.points[0].cell.interval, Some(Interval::Entries(100)));
        assert_eq!(grid.points[1].runs(), 4);
        assert_eq!(grid.points[0].runs(), 3);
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
        assert_eq!(grid.varied, ["checkpoint.every", "sync"]);
        let loss = &grid.points[3];
        assert_eq!((loss.per_run, loss.runs()), (1, 20));
        assert_eq!(loss.spec.system_settings()["disk"], "power-loss");
        assert_eq!(loss.cell.durability, Some(Durability::Always));
        assert!(!grid.points[2].spec.system_settings().contains_key("disk"));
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
            (
                "calibrate: [{scenario: lag, with: {nodse: 3}}]",
                "calibrate, 1: vary: nodse",
            ),
        ] {
            let failure = build(text).err().expect("it is refused");
            assert_eq!(failure.code(), crate::exit::USAGE);
            assert!(failure.to_string().contains(named), "{text}: {failure}");
        }
    }
}
