//! Makes two variants identical in everything except what is being compared.
//!
//! A test adapts to its system: it omits unsupported faults and uses the workloads that the system supports. In a
//! comparison, anything that one side has to omit is omitted on both sides.

use super::interleaved::VariantPair;
use crate::exit::{Failure, Result};
use crate::run::prepare;
use crate::spec::{Adaptable, Span, TestSpec};
use nemesis::{FaultKind, ScheduledFault, Target};
use std::time::Duration;

/// Time before the first fault.
const LEAD_MS: u64 = 2_500;
/// The minimum time for which a killed leader stays down. Other faults last `OTHER_MS`. Any fault that removes the leader also
/// lasts until another server has taken over.
const KILL_MS: u64 = 2_000;
const OTHER_MS: u64 = 1_000;
const PAUSE_MS: u64 = 1_200;
/// Default duration of a run without kills.
const DEFAULT_DURATION: Duration = Duration::from_secs(20);

/// Aligns both specs and returns a sentence for each omission. `keep_time` is set if the user has specified a duration.
pub(crate) fn align_variants(
    pair: &mut VariantPair,
    environment: &str,
    keep_time: bool,
) -> Result<Vec<String>> {
    let VariantPair { a, b } = pair;
    let (validated_a, validated_b) = (a.checked()?, b.checked()?);
    let (a, b) = (&mut a.spec, &mut b.spec);
    let mut left_out = Vec::new();
    if a.nemesis == b.nemesis && a.schedule.is_empty() && b.schedule.is_empty() {
        let mut kinds = validated_a.kinds.clone();
        for side in [&validated_a, &validated_b] {
            let (supported, missing) = side.faults_in(environment)?;
            kinds.retain(|kind| supported.contains(kind));
            let name = side.system.name();
            left_out.extend(missing.iter().map(|why| {
                format!("on both sides, because {name} does not support it, the fault {why}")
            }));
        }
        left_out.dedup();
        a.nemesis
            .retain(|name| prepare::targeted_fault(name).is_some());
        let has_target = |kind: &FaultKind| {
            a.nemesis
                .iter()
                .filter_map(|name| prepare::targeted_fault(name))
                .any(|(named, _)| named == *kind)
        };
        let others = Vec::from_iter(
            kinds
                .iter()
                .filter(|kind| !has_target(kind))
                .map(FaultKind::to_string),
        );
        a.nemesis.extend(others);
        b.nemesis.clone_from(&a.nemesis);
        if !keep_time {
            // Leave time for each kind of fault once, and for a second leader kill.
            let faults = schedule(a, 0)?;
            let end = faults
                .get(kinds.len())
                .or(faults.last())
                .map(|last| end_ms(last).div_ceil(1_000));
            let fitted = TestSpec {
                time: Span(end.map_or(DEFAULT_DURATION, Duration::from_secs)),
                ..a.clone()
            };
            // A test with a low rate needs its full duration to reach `min_ops`.
            let suffices =
                |spec: &TestSpec| spec.rate * fitted.time.0.as_secs() >= 2 * spec.min_ops;
            if suffices(a) && suffices(b) && prepare::fault_plan(&fitted, &kinds, 0).is_ok() {
                (a.time, b.time) = (fitted.time, fitted.time);
            }
        }
    }
    let (validated_a, validated_b) = (validated_a.spec, validated_b.spec);
    if a.workloads == b.workloads && validated_a.workloads != validated_b.workloads {
        a.workloads = Vec::from_iter(
            validated_a
                .workloads
                .iter()
                .filter(|name| validated_b.workloads.contains(name))
                .cloned(),
        );
        if a.workloads.is_empty() {
            return Err(Failure::usage(
                "--ab: the variants have no default workload in common; pass the same --workload to both",
            ));
        }
        b.workloads.clone_from(&a.workloads);
        a.make_explicit(Adaptable::Workloads);
        b.make_explicit(Adaptable::Workloads);
    }
    if a.probe_every == b.probe_every {
        a.probe_every = validated_a.probe_every.max(validated_b.probe_every);
        b.probe_every = a.probe_every;
    }
    if a.prefill == b.prefill {
        a.prefill.0 = validated_a.prefill.0.min(validated_b.prefill.0);
        b.prefill = a.prefill;
    }
    Ok(left_out)
}

/// Returns the fault schedule of a run with kills: a leader kill, then each other kind once, repeated while time
/// remains. This gives every pair of runs a recovery to compare.
///
/// A run without kills keeps its own schedule. If that is empty, its faults are drawn from the seed as usual.
pub(crate) fn schedule(spec: &TestSpec, seed: u64) -> Result<Vec<ScheduledFault>> {
    if spec
        .nemesis
        .iter()
        .any(|name| prepare::targeted_fault(name).is_some())
    {
        return Ok(spec.schedule.clone());
    }
    let mut kinds: Vec<FaultKind> = spec
        .nemesis
        .iter()
        .flat_map(|name| nemesis::parse_kind(name))
        .collect();
    if !spec.schedule.is_empty() || !kinds.contains(&FaultKind::Kill) {
        return Ok(spec.schedule.clone());
    }
    kinds.sort_by_key(|kind| *kind != FaultKind::Kill);
    let default_length_spec = TestSpec {
        time: TestSpec::default().time,
        ..spec.clone()
    };
    let mut faults: Vec<ScheduledFault> = Vec::new();
    for (number, kind) in (1..).zip(kinds.iter().cycle()) {
        let drawn = prepare::fault_plan(
            &default_length_spec,
            &[*kind],
            results::trials::seed(seed, number),
        )?
        .faults
        .swap_remove(0);
        let fault = match kind {
            FaultKind::Kill => drawn.with(|fault| {
                fault.target = Target::Leader;
                fault.duration_ms = KILL_MS;
            }),
            // Faults that must last until they have had their effect keep their longer duration.
            _ if drawn.duration_ms >= 2 * OTHER_MS => drawn,
            _ => drawn.with(|fault| fault.duration_ms = OTHER_MS),
        }
        .with(|fault| {
            fault.number = number;
            fault.start_ms = faults.last().map_or(LEAD_MS, end_ms);
            fault.pause_ms = PAUSE_MS;
        });
        if end_ms(&fault) > spec.time.millis() {
            break;
        }
        faults.push(fault.until_failover());
    }
    Ok(faults)
}

fn end_ms(fault: &ScheduledFault) -> u64 {
    fault.start_ms + fault.duration_ms + fault.pause_ms
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::experiment::compare::interleaved::ComparedVariant;

    #[test]
    fn unsupported_faults_are_omitted_on_both_sides_and_every_run_kills_its_leader() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("small.yaml");
        let text = "{system: small, port: 1, server: {start: [sh], status: {get: /, is-leader: {text: a}}}, \
                    operations: {read: {get: /, value: text}, write: {put: '/{value}'}, cas: {post: '/{to}'}}}";
        std::fs::write(&file, text).unwrap();
        let [a, b] = ["strata", file.to_str().unwrap()].map(|system| ComparedVariant {
            flags: String::new(),
            spec: TestSpec {
                system: system.into(),
                ..TestSpec::default()
            },
            binary: None,
        });
        let mut pair = VariantPair { a, b };
        let left_out = align_variants(&mut pair, "netns", false).unwrap();
        assert!(
            left_out.len() == 1 && left_out[0].contains("small does not support it, the fault lag"),
            "{left_out:?}"
        );
        assert_eq!(
            pair.a.spec,
            TestSpec {
                system: "strata".into(),
                ..pair.b.spec
            }
        );
        assert_eq!(pair.a.spec.workloads, ["register"]);
        for seed in 0..20 {
            let faults = schedule(&pair.a.spec, seed).unwrap();
            let kinds = Vec::from_iter(faults.iter().map(|fault| fault.kind));
            assert_eq!(
                kinds,
                [
                    FaultKind::Kill,
                    FaultKind::Pause,
                    FaultKind::Partition,
                    FaultKind::Kill
                ]
            );
            assert!(faults[0].target == Target::Leader && faults[3].target == Target::Leader);
        }
    }
}
