//! Chooses the seed of a run and builds its fault plan.

use crate::exit::{Failure, Result};
use crate::spec::{Span, TestSpec};
use nemesis::{FaultKind, FaultPlan, Schedule, Target};
use std::time::Duration;
use systems::System;

/// The faults to mix into an exploration are generated as for a run of this length, and then used one at a time.
pub(super) const OTHER_FAULTS_TIME: Span = Span(Duration::from_secs(120));

/// Returns the plan of an exploration's round: its length, and the faults to mix in.
pub(super) fn other_faults(
    spec: &TestSpec,
    kinds: &[FaultKind],
    seed: u64,
    system: &dyn System,
) -> Result<FaultPlan> {
    let time = Span(OTHER_FAULTS_TIME.0 * spec.fault_time_scale.unwrap_or(1));
    let mut plan = plan_for(
        &TestSpec {
            time,
            ..spec.clone()
        },
        kinds,
        seed,
        system,
    )?;
    plan.duration_ms = spec.time.millis();
    Ok(plan)
}

/// Like [`fault_plan`], but adapts the generated faults to the system.
pub(crate) fn plan_for(
    spec: &TestSpec,
    kinds: &[FaultKind],
    seed: u64,
    system: &dyn System,
) -> Result<FaultPlan> {
    let mut plan = fault_plan(spec, kinds, seed)?;
    if spec.schedule.is_empty() {
        plan.adapt(system);
    }
    Ok(plan)
}

/// Returns the fault plan: the spec's schedule, or else one generated from the seed. Rejects a plan that cannot be
/// followed.
pub(crate) fn fault_plan(spec: &TestSpec, kinds: &[FaultKind], seed: u64) -> Result<FaultPlan> {
    if !spec.schedule.is_empty() {
        let mut plan = FaultPlan::from_faults(seed, spec.nodes, spec.time.0, &spec.schedule);
        plan.check()
            .map_err(|error| Failure::usage(format!("schedule: {error}")))?;
        plan.normalize();
        return Ok(plan);
    }
    let scale = spec.fault_time_scale.unwrap_or(1).max(1);
    let schedule = Schedule::new(spec.nodes, spec.time.0 / scale, kinds);
    let mut plan = schedule.generate(seed).map_err(|error| match scale {
        1 => Failure::usage(format!("nemesis: {error}")),
        _ => Failure::usage(format!(
            "nemesis: with the time divided by `fault_time_scale` ({scale}), {error}"
        )),
    })?;
    plan.duration_ms = spec.time.millis();
    for fault in &mut plan.faults {
        fault.start_ms *= u64::from(scale);
        fault.duration_ms *= u64::from(scale);
        fault.pause_ms *= u64::from(scale);
    }
    apply_targets(&mut plan, &spec.nemesis);
    if spec.upgrade_once {
        plan.upgrade_once();
    }
    plan.overlap(spec.overlap.unwrap_or(1));
    Ok(plan)
}

/// Returns the kind and the target of a fault that is named as in `--after`.
pub(crate) fn targeted_fault(name: &str) -> Option<(FaultKind, Target)> {
    match name {
        "kill-leader" => Some((FaultKind::Kill, Target::Leader)),
        "kill-follower" => Some((FaultKind::Kill, Target::Follower)),
        "kill-all" => Some((FaultKind::Kill, Target::All)),
        "pause-leader" => Some((FaultKind::Pause, Target::Leader)),
        _ => None,
    }
}

/// Gives the generated faults of a kind, in turn, the targets that its names have. The kind's own name keeps the drawn target.
fn apply_targets(plan: &mut FaultPlan, names: &[String]) {
    for kind in [FaultKind::Kill, FaultKind::Pause] {
        let mut targets = Vec::new();
        for name in names {
            match targeted_fault(name) {
                Some((named, target)) if named == kind => targets.push(Some(target)),
                None if name == kind.name() => targets.push(None),
                _ => {}
            }
        }
        let faults = plan.faults.iter_mut().filter(|fault| fault.kind == kind);
        for (fault, target) in faults.zip(targets.iter().cycle()) {
            if let Some(target) = target {
                fault.target = target.clone();
            }
        }
    }
}

/// Returns a seed for a run that does not specify one.
pub fn fresh_seed() -> u64 {
    let time = std::time::SystemTime::UNIX_EPOCH
        .elapsed()
        .unwrap_or(Duration::ZERO);
    // Keep it short enough to type.
    workloads::seed::derive(time.as_nanos() as u64, "seed") % 1_000_000_000
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_defaults_of_every_shipped_store_make_a_spec_with_faults() {
        for description in systems::described::shipped::all() {
            let mut spec = TestSpec::default()
                .with_defaults_of(Some(&description.system))
                .unwrap();
            let built_in = TestSpec::default().with_defaults_of(None).unwrap();
            assert_eq!(spec == built_in, description.defaults.is_empty());
            spec.adapt_to(Some(description)).unwrap();
            spec.validate().unwrap();
            let plan = fault_plan(&spec, &[nemesis::FaultKind::Kill], 1).unwrap();
            plan.check().unwrap();
            assert!(
                plan.faults[2].duration_ms >= 800 * u64::from(spec.fault_time_scale.unwrap_or(1))
            );
        }
    }
}
