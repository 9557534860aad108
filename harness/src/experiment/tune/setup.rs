//! Builds the experiment of a tuning in two steps: [`begin`] has what the spec determines, and [`lay_out`] adds the variants and the
//! cells once the speed of the store is known.

use super::design::{Layout, MAX_CHECK_STATE_BYTES, Planner};
use crate::exit::{Failure, Result};
use crate::experiment::checked_run::schedule;
use crate::experiment::crash::capacity::{Capacity, Speed};
use crate::experiment::crash::intervals::first_trigger;
use crate::experiment::{is_lost_to_machine, queue, why_no_disks};
use crate::run::environment::machine;
use crate::run::load::prefill;
use crate::run::prepare::{self, ValidatedTest};
use crate::run::session;
use crate::spec::{Span, TestSpec};
use results::amounts::{count, duration, listed, size};
use results::conclusion::Subject;
use results::experiment::{Design, Experiment, Fault, Method, Metric, Targets, TunePlan};
use std::path::PathBuf;
use std::time::Duration;
use systems::IntervalSetting;

/// The shortest time budget in which a plan can have an answer.
pub const MIN_TIME: Duration = Duration::from_secs(120);
/// The faults of a tuning without `--after`.
const DEFAULT_FAULTS: [Fault; 4] = [
    Fault::KillAll,
    Fault::PowerLoss,
    Fault::Partition,
    Fault::Lag,
];
/// The speed that `--plan` assumes.
const TYPICAL_WRITES_PER_S: f64 = 8_000.0;

/// Validates the spec of a tuning. Its state may be larger than the prefill of a run can be, because no run loads it.
pub fn validate(mut spec: TestSpec, binary: Option<PathBuf>) -> Result<ValidatedTest> {
    let excess = spec.prefill.0.saturating_sub(MAX_CHECK_STATE_BYTES);
    spec.prefill.0 -= excess;
    let mut checked = prepare::validate(spec, binary)?;
    checked.spec.prefill.0 += excess;
    Ok(checked)
}

/// Rejects a state that the store would refuse.
pub fn check_capacity(checked: &ValidatedTest) -> Result<()> {
    match checked.system.capacity() {
        Some((key, bytes)) if checked.spec.prefill.0 >= bytes => Err(Failure::usage(format!(
            "a state of {} does not fit into {}, which refuses writes at {}. Pass your own value with --set {key}=SIZE",
            size(checked.spec.prefill.0),
            checked.system.name(),
            size(bytes)
        ))),
        _ => Ok(()),
    }
}

/// Returns what a store lacks for crash trials.
pub fn crash_requirement(checked: &ValidatedTest) -> Option<&'static str> {
    let system = checked.system.as_ref();
    if !prefill::takes_texts(system) {
        Some("a store that accepts text values")
    } else if system.archive().is_some_and(|archive| !archive.is_in_run()) {
        Some("a store without an external archive")
    } else if system.properties().uses_shared_dir {
        // A crash trial copies only the data directories, and only they lose power.
        Some("a store without a shared directory")
    } else {
        None
    }
}

/// Returns why a fault cannot be injected into this store in this environment, if that is so.
fn why_unavailable(
    fault: Fault,
    checked: &ValidatedTest,
    binary: Option<PathBuf>,
    environment: &str,
) -> Option<String> {
    if !fault.hits_all() && checked.spec.nodes < 3 {
        return Some("it needs at least 3 nodes, so that a majority remains".into());
    }
    let (kind, ..) = schedule::injection(fault)?;
    let mut spec = checked.spec.clone();
    spec.schedule = schedule::example(fault);
    spec.prefill.0 = spec.prefill.0.min(MAX_CHECK_STATE_BYTES);
    prepare::why_impossible(spec, binary, kind, environment)
}

/// Returns what all trials share, as names and values.
fn conditions(checked: &ValidatedTest) -> Vec<(String, String)> {
    let (system, spec) = (checked.system.as_ref(), &checked.spec);
    let mut conditions = system.versions();
    conditions.push(("nodes".into(), spec.nodes.to_string()));
    let maintenance = Vec::from_iter(
        system
            .periodic_tasks()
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
    conditions
}

/// Returns a tuning of the interval `key`, as far as the spec determines it. `listed` are the faults of `--after`.
pub fn begin(
    checked: &ValidatedTest,
    binary: Option<PathBuf>,
    key: &str,
    listed: &[Fault],
    targets: Targets,
) -> Result<(Experiment, TunePlan)> {
    let (system, spec) = (checked.system.as_ref(), &checked.spec);
    let environment = session::choose_environment(checked)?.name;
    let mut experiment = Experiment {
        title: format!("Tuning {}", system.name()),
        system: system.name().to_owned(),
        started: jiff::Timestamp::now().to_string(),
        version: text::RELEASE.into(),
        machine: machine::facts(),
        judged: if listed.is_empty() {
            vec![Fault::KillAll]
        } else {
            listed.to_vec()
        },
        targets,
        state_bytes: spec.prefill.0,
        conditions: conditions(checked),
        ..Experiment::default()
    };
    let is_remote = prepare::requested_environment_kind(spec)?.is_remote();
    let has_crashes = crash_requirement(checked).is_none();
    let mut plan = TunePlan {
        interval_setting: key.to_owned(),
        store_default: system
            .configuration()
            .and_then(|configuration| configuration.stock_value(key)),
        settings: checked.settings(),
        durability: system.guarantees().durability,
        requested_writes_per_s: spec.writes_per_s() as f64,
        write_bytes: spec.background.clone().unwrap_or_default().value.0,
        has_crashes,
        is_isolated: has_crashes && !is_remote,
        is_remote,
        has_slow_link: spec
            .link
            .as_ref()
            .is_some_and(|link| link.bandwidth.is_some()),
        why_no_power_loss: why_no_disks(&environment),
        ..TunePlan::default()
    };
    let mut faults = if listed.is_empty() {
        DEFAULT_FAULTS.to_vec()
    } else {
        listed.to_vec()
    };
    if targets.rpo_s.is_some() && !faults.contains(&Fault::PowerLoss) {
        faults.push(Fault::PowerLoss);
    }
    if targets.catch_up_s.is_some() && faults.iter().all(|fault| fault.takes_service()) {
        faults.push(Fault::Lag);
    }
    for fault in &faults {
        match why_unavailable(*fault, checked, binary.clone(), &environment) {
            None => plan.faults.push(*fault),
            Some(why) if !listed.contains(fault) && *fault != Fault::KillAll => {
                experiment
                    .remarks
                    .push(format!("Left out {fault}: {}.", why.trim_end_matches('.')));
                let is_possible_in =
                    |other: &str| why_unavailable(*fault, checked, binary.clone(), other).is_none();
                if is_lost_to_machine(*fault, &checked.spec, &environment, is_possible_in) {
                    experiment.omit(Subject::Fault, fault.name(), &why);
                }
            }
            Some(why) => return Err(Failure::usage(format!("--after {fault}: {why}"))),
        }
    }
    if targets.catch_up_s.is_some() && plan.faults.iter().all(|fault| fault.takes_service()) {
        let why = why_unavailable(Fault::Lag, checked, binary, &environment).unwrap_or_default();
        return Err(Failure::usage(format!(
            "--catch-up: no follower can be left behind: {why}"
        )));
    }
    experiment.judge(targets, &plan.faults);
    Ok((experiment, plan))
}

/// Adds the variants and the cells to a tuning, and returns the lines that announce them. `current` has no setting changed.
pub(super) fn lay_out(
    experiment: &mut Experiment,
    plan: &mut TunePlan,
    capacity: Capacity,
    current: &ValidatedTest,
) -> Result<Vec<String>> {
    let (begun, requested) = (experiment.clone(), plan.clone());
    let planner = Planner {
        experiment: &begun,
        plan: &requested,
        setting: interval_setting(plan, current)?,
        other_triggers: current.system.other_triggers(&plan.interval_setting),
        max_state_bytes: current.system.capacity().map(|(_, bytes)| bytes),
        suggestions: current.system.recovery_settings(),
        capacity,
    };
    let layout = planner.lay_out().map_err(Failure::usage)?;
    plan.design = layout.design.clone();
    experiment.variants = plan.variants();
    experiment.cells = layout.cells.clone();
    experiment.state_bytes = layout.state_bytes;
    experiment
        .remarks
        .extend(other_triggers(experiment, &planner, &layout));
    describe(experiment, plan, &layout, current);
    experiment.tuning = Some(plan.clone());
    Ok(planner.lines(&layout, experiment))
}

/// Returns a sentence for each other interval that starts the checkpoints of some variants before their own.
fn other_triggers(experiment: &Experiment, planner: &Planner, layout: &Layout) -> Vec<String> {
    let sentence = |trigger: &IntervalSetting| {
        let variants = experiment.variants.iter().enumerate();
        let affected = variants.filter(|(position, variant)| {
            variant.smaller_than.is_none()
                && planner.trigger(&layout.design, *position).0 == *trigger
        });
        let names = listed(&Vec::from_iter(
            affected.map(|(_, variant)| variant.name.clone()),
        ))?;
        Some(format!(
            "At your write rate, {} starts the checkpoints with {names}, so {} has no effect there.",
            trigger.key, planner.setting.key
        ))
    };
    planner.other_triggers.iter().filter_map(sentence).collect()
}

/// Adds the conditions of the trials, and the limits of their method.
fn describe(
    experiment: &mut Experiment,
    plan: &TunePlan,
    layout: &Layout,
    current: &ValidatedTest,
) {
    let Layout { design, cells, .. } = layout;
    let state = if plan.source.is_some() {
        "your data"
    } else {
        "a state"
    };
    let load = format!(
        "{state} of {}, then values of {} at {} per second",
        size(design.prefill_bytes),
        size(plan.write_bytes),
        count(design.writes_per_s as u64)
    );
    experiment.conditions.push(("load".into(), load));
    let restarts = match plan {
        _ if !plan.has_crashes => "cold, of all servers, in whole runs",
        _ if plan.is_in_memory => "from a file system in memory, which cannot be cold",
        _ if plan.is_remote => "cold, of all servers on their own machines",
        _ if plan.is_isolated => {
            "cold, of one server with the machine to itself; if yours share a machine, pass --shared-machine"
        }
        _ => "cold, of all servers on one machine",
    };
    experiment
        .conditions
        .push(("restarts".into(), restarts.into()));
    if plan.is_isolated && current.spec.nodes > 1 {
        experiment
            .understated
            .extend([Metric::P99, Metric::Memory, Metric::Disk]);
        experiment.remarks.push("The costs are those of one server that does not replicate, so they cannot meet a limit. \
            A tuning that is started with a limit, or with --shared-machine, measures the cluster.".into());
    }
    if plan.is_in_memory && !plan.is_throttled() {
        experiment.understated.push(Metric::Rto);
        experiment.remarks.push(
            "The data were on a file system in memory, so the restarts cannot meet an RTO. \
            Put the directory of the runs, or that of the inventory, on a disk."
                .into(),
        );
    }
    if plan.is_throttled() {
        let bandwidth = plan
            .disk_bytes_per_s
            .map(|rate| format!("{}/s", size(rate)));
        let latency = plan
            .disk_latency_ms
            .map(|ms| format!("{} latency", duration(ms)));
        let limits = Vec::from_iter(bandwidth.into_iter().chain(latency)).join(" and ");
        experiment.conditions.push((
            "disk".into(),
            format!("{limits} for each server in cold recoveries"),
        ));
    }
    if design.writes_per_s < plan.requested_writes_per_s {
        let [requested, reached] =
            [plan.requested_writes_per_s, design.writes_per_s].map(|rate| count(rate as u64));
        experiment.remarks.push(format!("The store cannot sustain {requested} writes per second on this machine, so it got {reached}, and latencies are lower bounds."));
    }
    if let Some(run) = cells.iter().find(|cell| cell.method == Method::Run) {
        let runs = format!(
            "a state of {}, with {} background writes per second",
            size(run.state_bytes),
            count(design.run_writes_per_s as u64)
        );
        experiment.conditions.push(("timed runs".into(), runs));
        if run.state_bytes < layout.state_bytes {
            experiment.remarks.push(format!("The runs had a state of only {}, so their catch-ups and restarts are lower bounds.", size(run.state_bytes)));
        }
    }
    crate::experiment::describe(experiment, current);
}

/// Lays out a tuning for a store of a typical speed, and returns the lines that describe it.
pub fn preview(
    experiment: &mut Experiment,
    mut plan: TunePlan,
    checked: &ValidatedTest,
) -> Result<Vec<String>> {
    let speed = Speed {
        deploy_s: 1.0,
        max_per_s: TYPICAL_WRITES_PER_S.max(2.0 * plan.requested_writes_per_s),
    };
    let capacity = Capacity {
        is_clonable: checked.system.tunable().is_some(),
        ..Capacity::from_speed(speed)
    };
    lay_out(experiment, &mut plan, capacity, checked)
}

/// Returns the interval that starts the checkpoints of a spec: `setting`, or another one that its write rate reaches first.
pub fn effective_interval(setting: IntervalSetting, checked: &ValidatedTest) -> IntervalSetting {
    let spec = &checked.spec;
    let plan = TunePlan {
        write_bytes: spec.background.clone().unwrap_or_default().value.0,
        ..TunePlan::default()
    };
    let design = Design {
        writes_per_s: spec.writes_per_s() as f64,
        prefill_bytes: spec.prefill.0,
        ..Design::default()
    };
    let others = checked.system.other_triggers(setting.key);
    first_trigger(setting, &others, &checked.settings(), (&plan, &design))
}

pub(super) fn interval_setting(
    plan: &TunePlan,
    checked: &ValidatedTest,
) -> Result<IntervalSetting> {
    let key = &plan.interval_setting;
    let found = checked
        .system
        .intervals()
        .into_iter()
        .find(|setting| setting.key == key);
    found.ok_or_else(|| {
        Failure::usage(format!(
            "{key} is no longer an interval of {}",
            checked.system.name()
        ))
    })
}

/// Returns the plan of a tuning that has something to measure in the time that is left.
pub fn plan_with_work(experiment: &Experiment) -> Option<&TunePlan> {
    let plan = experiment.tuning.as_ref()?;
    let has_work =
        !plan.design.is_laid_out() || !queue::next(experiment, experiment.left_s()).is_empty();
    has_work.then_some(plan)
}
