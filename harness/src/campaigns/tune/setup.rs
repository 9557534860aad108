//! Creates the records with which a tuning starts, and reads those of any release.

use super::design::{Candidates, Capacity, MAX_CHECK_STATE_BYTES, Plan, Planner, Speed};
use super::{Tuner, why_no_disks};
use crate::campaigns::experiment::{is_lost_to_machine, queue};
use crate::campaigns::sweep::schedule;
use crate::exit::{Failure, Result};
use crate::progress::Progress;
use crate::run::prepare::{self, ValidatedTest};
use crate::run::{prefill, session};
use crate::spec::{Span, TestSpec};
use results::amounts::{count, duration, size};
use results::conclusion::Subject;
use results::experiment::{Experiment, MIN_SAMPLES, Method, Metric, released};
use results::sweep::Scenario;
use results::tune::{Design, Sizing, Store, Tuning};
use std::path::{Path, PathBuf};
use std::time::Duration;
use systems::IntervalSetting;

/// The shortest time budget in which a plan can have an answer.
pub const MIN_TIME: Duration = Duration::from_secs(120);
/// The faults of a tuning without `--after`.
const DEFAULT_FAULTS: [Scenario; 4] = [
    Scenario::KillAll,
    Scenario::PowerLoss,
    Scenario::Partition,
    Scenario::Lag,
];
/// The speed that `--plan` assumes.
const TYPICAL_WRITES_PER_S: f64 = 8_000.0;
/// The time of a crash trial in a tuning that an earlier release has planned.
const EARLIER_TRIAL_S: f64 = 20.0;

/// Validates the spec of a tuning. Its state may be larger than the prefill of a run can be, because no run loads it.
pub fn validate(mut spec: TestSpec, binary: Option<PathBuf>) -> Result<ValidatedTest> {
    let excess = spec.prefill.0.saturating_sub(MAX_CHECK_STATE_BYTES);
    spec.prefill.0 -= excess;
    let mut checked = prepare::validate(spec, binary)?;
    checked.spec.prefill.0 += excess;
    Ok(checked)
}

/// Returns what a store lacks for crash trials.
pub fn crash_requirement(checked: &ValidatedTest) -> Option<&'static str> {
    let system = checked.system.as_ref();
    if !prefill::takes_texts(system) {
        Some("a store that accepts text values")
    } else if system.archive().is_some_and(|archive| !archive.is_in_run()) {
        Some("a store without an external archive")
    } else if system.shares_folder() {
        // A crash trial copies only the data directories, and only they lose power.
        Some("a store without a shared directory")
    } else {
        None
    }
}

/// Returns why a fault cannot be injected into this store in this environment, if that is so.
fn why_unavailable(
    fault: Scenario,
    checked: &ValidatedTest,
    binary: Option<PathBuf>,
    environment: &str,
) -> Option<String> {
    if !fault.hits_all() && checked.spec.nodes < 3 {
        return Some("it needs at least 3 nodes, so that a majority remains".into());
    }
    let (kind, ..) = schedule::fault(fault)?;
    let mut spec = checked.spec.clone();
    spec.schedule = schedule::example(fault)
        .into_iter()
        .map(Into::into)
        .collect();
    spec.prefill.0 = spec.prefill.0.min(MAX_CHECK_STATE_BYTES);
    prepare::why_impossible(spec, binary, kind, environment)
}

/// Returns the part of the design that the spec determines.
pub fn design(checked: &ValidatedTest) -> Design {
    let (system, spec) = (checked.system.as_ref(), &checked.spec);
    let mut conditions = system.versions();
    conditions.push(("nodes".into(), spec.nodes.to_string()));
    let maintenance = Vec::from_iter(
        system
            .upkeep()
            .iter()
            .map(|(task, every)| format!("{task} every {}", Span(*every))),
    );
    if spec.maintenance == Some(true) && !maintenance.is_empty() {
        conditions.push((
            "maintenance".into(),
            format!("after the prefill, then {}", maintenance.join(", ")),
        ));
    }
    if spec.maintenance == Some(false) && !maintenance.is_empty() {
        conditions.push(("maintenance".into(), "none".into()));
    }
    Design {
        fixed_prefill: true,
        prefill_bytes: spec.prefill.0,
        settings: checked.settings(),
        conditions,
        ..Design::default()
    }
}

/// Returns the part of the sizing that the spec determines, for a tuning of the interval `key`. `listed` are the faults of `--after`.
pub fn sizing(
    listed: &[Scenario],
    has_rpo: bool,
    checked: &ValidatedTest,
    binary: Option<PathBuf>,
    key: &str,
) -> Result<Sizing> {
    let environment = session::choose_environment(checked)?.name;
    let mut sizing = Sizing::default();
    sizing.state_bytes = checked.spec.prefill.0;
    sizing.is_remote = prepare::requested_environment_kind(&checked.spec)?.is_remote();
    sizing.store_default = checked
        .system
        .operator()
        .and_then(|operator| operator.stock_value(key));
    sizing.has_crashes = crash_requirement(checked).is_none();
    sizing.is_isolated = sizing.has_crashes && !sizing.is_remote;
    sizing.why_no_power_loss = why_no_disks(&environment);
    sizing.clusters = Some(MIN_SAMPLES);
    let mut faults = if listed.is_empty() {
        DEFAULT_FAULTS.to_vec()
    } else {
        listed.to_vec()
    };
    if has_rpo && !faults.contains(&Scenario::PowerLoss) {
        faults.push(Scenario::PowerLoss);
    }
    for fault in &faults {
        match why_unavailable(*fault, checked, binary.clone(), &environment) {
            None => sizing.faults.push(*fault),
            Some(why) if !listed.contains(fault) && *fault != Scenario::KillAll => {
                sizing
                    .left_out
                    .push(format!("Left out {fault}: {}.", why.trim_end_matches('.')));
                let is_possible_in =
                    |other: &str| why_unavailable(*fault, checked, binary.clone(), other).is_none();
                if is_lost_to_machine(*fault, &checked.spec, &environment, is_possible_in) {
                    sizing.skipped_faults.push((*fault, why));
                }
            }
            Some(why) => return Err(Failure::usage(format!("--after {fault}: {why}"))),
        }
    }
    sizing.judged = if listed.is_empty() {
        vec![Scenario::KillAll]
    } else {
        listed.to_vec()
    };
    Ok(sizing)
}

/// Returns the experiment of a plan.
pub fn experiment(tuning: &Tuning, plan: &Plan, current: &ValidatedTest) -> Experiment {
    let Plan {
        design,
        sizing,
        cells,
    } = plan;
    let tuning = Tuning {
        design: Some(design.clone()),
        ..tuning.clone()
    };
    let mut experiment = Experiment {
        cells: cells.clone(),
        judged: sizing.judged.clone(),
        remarks: sizing.left_out.clone(),
        is_quick: sizing.is_quick,
        ..Experiment::from_tuning(&tuning, sizing)
    };
    for (fault, why) in &sizing.skipped_faults {
        experiment.omit(Subject::Fault, fault.name(), why);
    }
    let state = if sizing.source.is_some() {
        "your data"
    } else {
        "a state"
    };
    let load = format!(
        "{state} of {}, then values of {} at {} per second",
        size(design.prefill_bytes),
        size(tuning.write_bytes),
        count(design.writes_per_s as u64)
    );
    experiment.conditions.push(("load".into(), load));
    let restarts = match sizing {
        _ if !sizing.has_crashes => "warm, in whole runs",
        _ if sizing.is_in_memory => "from a file system in memory, which cannot be cold",
        _ if sizing.is_remote => "cold, of all servers on their own machines",
        _ if sizing.is_isolated => {
            "cold, of one server with the machine to itself; if yours share a machine, pass --shared-machine"
        }
        _ => "cold, of all servers on one machine",
    };
    experiment
        .conditions
        .push(("restarts".into(), restarts.into()));
    if sizing.is_isolated && current.spec.nodes > 1 {
        experiment
            .understated
            .extend([Metric::P99, Metric::Memory, Metric::Disk]);
        experiment.remarks.push("The costs are those of one server that does not replicate, so they cannot meet a limit. \
            A tuning that is started with a limit, or with --shared-machine, measures the cluster.".into());
    }
    if sizing.is_in_memory && !sizing.is_throttled() {
        experiment.understated.push(Metric::Rto);
        experiment.remarks.push(
            "The data were on a file system in memory, so the restarts cannot meet an RTO. \
            Put the directory of the runs, or that of the inventory, on a disk."
                .into(),
        );
    }
    if sizing.is_throttled() {
        let bandwidth = sizing
            .disk_bytes_per_s
            .map(|rate| format!("{}/s", size(rate)));
        let latency = sizing
            .disk_latency_ms
            .map(|ms| format!("{} latency", duration(ms)));
        let limits = Vec::from_iter(bandwidth.into_iter().chain(latency)).join(" and ");
        experiment.conditions.push((
            "disk".into(),
            format!("{limits} for each server in cold recoveries"),
        ));
    }
    if design.writes_per_s < tuning.aimed_per_s {
        let [requested, reached] =
            [tuning.aimed_per_s, design.writes_per_s].map(|rate| count(rate as u64));
        experiment.remarks.push(format!("The store cannot sustain {requested} writes per second on this machine, so it got {reached}, and latencies are lower bounds."));
    }
    if let Some(run) = cells.iter().find(|cell| cell.method == Method::Run) {
        let runs = format!(
            "a state of {}, with {} background writes per second",
            size(run.state_bytes),
            count(sizing.run_writes_per_s as u64)
        );
        experiment.conditions.push(("timed runs".into(), runs));
        if run.state_bytes < sizing.state_bytes {
            experiment.remarks.push(format!("The runs had a state of only {}, so their catch-ups and restarts are lower bounds.", size(run.state_bytes)));
        }
    }
    crate::campaigns::experiment::describe(&mut experiment, current);
    experiment
}

/// Returns the experiment that a store of a typical speed would get, and the lines that describe it.
pub fn preview(
    tuning: &Tuning,
    sizing: &Sizing,
    checked: &ValidatedTest,
) -> Result<(Experiment, Vec<String>)> {
    let (design, candidates) = (
        tuning.design.clone().unwrap_or_default(),
        Candidates::for_system(checked.system.as_ref()),
    );
    let speed = Speed {
        deploy_s: 1.0,
        most_per_s: TYPICAL_WRITES_PER_S.max(2.0 * tuning.aimed_per_s),
    };
    let capacity = Capacity {
        is_clonable: checked.system.tunable().is_some(),
        ..Capacity::from_speed(speed)
    };
    let planner = Planner {
        tuning,
        design: &design,
        sizing,
        setting: interval_setting(tuning, checked)?,
        candidates: &candidates,
        capacity,
    };
    let plan = planner.plan().map_err(Failure::usage)?;
    let experiment = experiment(tuning, &plan, checked);
    let lines = planner.lines(&plan, &experiment);
    Ok((experiment, lines))
}

pub(super) fn interval_setting(
    tuning: &Tuning,
    checked: &ValidatedTest,
) -> Result<IntervalSetting> {
    let found = checked
        .system
        .intervals()
        .into_iter()
        .find(|setting| setting.key == tuning.setting);
    found.ok_or_else(|| {
        Failure::usage(format!(
            "{} is no longer an interval of {}",
            tuning.setting, tuning.system
        ))
    })
}

/// The records of a tuning. Its experiment has no cells until it has been planned.
pub struct Records {
    pub tuning: Tuning,
    pub sizing: Sizing,
    pub experiment: Experiment,
}

impl Records {
    /// Returns whether anything remains to be measured in the time that is left.
    pub fn has_work(&self) -> bool {
        let tuning = &self.tuning;
        match &tuning.design {
            Some(design) => {
                !design.is_laid_out() || !queue::next(&self.experiment, tuning.left_s()).is_empty()
            }
            None => {
                !released::has_answer(tuning) && tuning.left_s().round() >= MIN_TIME.as_secs_f64()
            }
        }
    }
}

/// Reads a tuning of any release.
pub fn read(directory: &Path) -> Result<Records> {
    read_with(directory, Store::read(directory).map_err(Failure::usage)?)
}

/// Like [`read`], with the targets and the time of this header.
pub fn read_with(directory: &Path, tuning: Tuning) -> Result<Records> {
    let sizing = Sizing::read(directory)
        .map_err(Failure::usage)?
        .unwrap_or_else(|| Sizing::converted(&tuning));
    let stored = Experiment::read(directory).map_err(Failure::usage)?;
    let experiment = stored.unwrap_or_else(|| released::from_earlier_tuning(&tuning, &sizing));
    // A resume may have changed these.
    let experiment = Experiment {
        targets: (&tuning).into(),
        budget_s: Some(tuning.budget_s),
        ..experiment
    };
    Ok(Records {
        tuning,
        sizing,
        experiment,
    })
}

/// Reads a tuning, and adds what the records of an earlier release lack. Returns `None` if no trial is due.
pub(super) fn open(engine: &Tuner<'_>, progress: &Progress) -> Result<Option<Records>> {
    let directory = engine.store.path();
    let mut records = read(directory)?;
    if !records.has_work() {
        return Ok(None);
    }
    let Records {
        tuning,
        sizing,
        experiment,
    } = &mut records;
    let is_planned = tuning.design.as_ref().is_some_and(Design::is_laid_out);
    if tuning.design.is_none() {
        progress.note("planning anew: the runs of the earlier version are kept, but cannot be compared with new trials");
    }
    if sizing.faults.is_empty() {
        let checked = validate(engine.base.clone(), engine.binary.clone())?;
        let new = self::sizing(
            &[tuning.after],
            tuning.target.rpo_s.is_some(),
            &checked,
            engine.binary.clone(),
            &tuning.setting,
        )?;
        if sizing.is_converted {
            let state_bytes = sizing.state_bytes;
            *sizing = new;
            sizing.cache = directory.join("states/cache");
            // Those releases restarted all servers together.
            sizing.is_isolated &= !is_planned;
            sizing.state_bytes = if is_planned {
                state_bytes
            } else {
                sizing.state_bytes
            };
        } else {
            (sizing.faults, sizing.judged, sizing.has_crashes) =
                (new.faults, new.judged, new.has_crashes);
        }
        let design = tuning.design.get_or_insert_with(|| design(&checked));
        (sizing.trial_s, sizing.run_writes_per_s) = (EARLIER_TRIAL_S, design.writes_per_s);
        if is_planned {
            experiment.write(directory)?;
        }
        sizing.write(directory)?;
    }
    Ok(Some(records))
}
