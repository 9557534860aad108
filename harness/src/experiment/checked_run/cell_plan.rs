//! Derives the spec of a cell's runs from a base spec, and finds out what the cell's settings mean for the store.

use super::{Pace, SharedSetup, schedule};
use crate::exit::Result;
use crate::run::{prepare, replication};
use crate::series::vary;
use crate::spec::TestSpec;
use results::Replication;
use results::experiment::{CellSetup, Experiment, Fault, Interval};
use std::collections::BTreeMap;
use std::path::PathBuf;
use systems::{System, time_unit};

/// A cell and the parameters of its runs.
pub(crate) struct CellPlan {
    pub cell: CellSetup,
    /// The spec of its runs, before their faults are scheduled.
    pub spec: TestSpec,
    /// Number of recoveries to measure, or of runs for a control.
    pub wanted: u32,
    /// Maximum number of recoveries in one run; 1 for a control.
    pub per_run: u32,
    /// `None` if it cannot share a run with other cells.
    pub common: Option<SharedSetup>,
    pub replication: Option<Replication>,
}

impl CellPlan {
    /// Returns the number of runs that are needed if every fault yields a recovery.
    pub fn runs(&self) -> u32 {
        self.wanted.div_ceil(self.per_run)
    }
}

/// Makes these the cells of an experiment. `varied` has the names of the varied settings, in the order of the spec.
pub(crate) fn set_cells(experiment: &mut Experiment, plans: &[CellPlan], varied: &[String]) {
    let grid = Vec::from_iter(plans.iter().map(|plan| plan.cell.clone()));
    experiment.set_grid(&grid, varied);
    for (cell, plan) in experiment.cells.iter_mut().zip(plans) {
        cell.wanted = plan.wanted;
        cell.per_trial = plan.per_run;
    }
}

pub(crate) struct CellPlanner<'a> {
    pub pace: &'a Pace,
    pub base: &'a TestSpec,
    pub system: &'a dyn System,
    pub binary: &'a Option<PathBuf>,
}

impl CellPlanner<'_> {
    /// Returns the plan of a cell that wants one run with one fault. `with` has the values that apply besides the varied `settings`.
    pub fn plan(
        &self,
        number: u32,
        fault: Fault,
        settings: &BTreeMap<String, String>,
        with: &BTreeMap<String, String>,
    ) -> Result<CellPlan> {
        let mut spec = self.base.clone();
        vary::apply_values(&mut spec, self.system, with)?;
        vary::apply_values(&mut spec, self.system, settings)?;
        spec.name = format!("{}-{number:03}", self.pace.name);
        spec.schedule = Vec::from_iter(schedule::bare(fault));
        spec.validate()?;
        let checked = prepare::validate(spec.clone(), self.binary.clone())?;
        let guarantees = checked.system.guarantees();
        let common = if self.pace.is_shared {
            SharedSetup::new(&spec, fault, checked.system.as_ref())
        } else {
            None
        };
        let mut cell = CellSetup {
            number,
            fault,
            settings: settings.clone(),
            interval: varied_interval(checked.system.as_ref(), settings).or(guarantees.interval),
            durability: guarantees.durability,
        };
        cell.interval = cell
            .backup_interval_s()
            .map(Interval::Seconds)
            .or(cell.interval);
        if let Some(bucket) = checked
            .system
            .bucket_use()
            .filter(|bucket| bucket.restores_itself)
        {
            let time = |name: &String| {
                Some(time_unit(name)? * checked.system.setting(name)?.parse().ok()?)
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
        Ok(CellPlan {
            replication: replication::conditions(&spec, checked.system.as_ref()),
            cell,
            spec,
            wanted: 1,
            per_run: 1,
            common,
        })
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
    let interval = setting.interval(&system.setting(setting.key)?)?;
    // With this one disabled, another may still apply.
    (interval != Interval::Never).then_some(interval)
}

/// Formats a cell, as in `kill-leader, checkpoint.every=100 sync=always`.
pub(crate) fn title(fault: Fault, settings: &BTreeMap<String, String>) -> String {
    if settings.is_empty() {
        fault.to_string()
    } else {
        format!("{fault}, {}", results::amounts::assigned(settings, " "))
    }
}
