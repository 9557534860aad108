//! Makes two variants alike in all that was not asked to differ.
//!
//! A test adapts to its system: it leaves out faults that can't be had, and takes the workloads that are served. In a
//! comparison, what one side has to do without, both do.

use super::interleaved::Pair;
use crate::exit::{Failure, Result};
use crate::run::prepare;
use crate::spec::{Span, Spec};
use nemesis::{Kind, PlannedFault, Target};
use std::time::Duration;

/// Before the first fault.
const LEAD_MS: u64 = 2_500;
/// How long a leader stays dead, which must be enough for another to take over, and how long other faults last.
const KILL_MS: u64 = 2_000;
const OTHER_MS: u64 = 1_000;
const PAUSE_MS: u64 = 1_200;
/// Of a run without kills, unless a time is given.
const USUAL_TIME: Duration = Duration::from_secs(20);

/// Changes the specs of both, and says what they do without. `keep_time`: the user has given one.
pub fn make_alike(pair: &mut Pair, environment: &str, keep_time: bool) -> Result<Vec<String>> {
    let Pair { a, b } = pair;
    let (ours, theirs) = (a.checked()?, b.checked()?);
    let (a, b) = (&mut a.spec, &mut b.spec);
    let mut left_out = Vec::new();
    if a.nemesis == b.nemesis && a.schedule.is_empty() && b.schedule.is_empty() {
        let mut kinds = ours.kinds.clone();
        for side in [&ours, &theirs] {
            let (had, missing) = side.faults_in(environment)?;
            kinds.retain(|kind| had.contains(kind));
            let name = side.system.name();
            left_out.extend(
                missing
                    .iter()
                    .map(|why| format!("on both sides, as {name} can't have it, the fault {why}")),
            );
        }
        left_out.dedup();
        a.nemesis = kinds.iter().map(Kind::to_string).collect();
        b.nemesis.clone_from(&a.nemesis);
        if !keep_time {
            // Each kind once, and the leader a second time.
            let faults = faults(a, 0)?;
            let end = faults
                .get(kinds.len())
                .or(faults.last())
                .map(|last| end_ms(last).div_ceil(1_000));
            let fitted = Spec {
                time: Span(end.map_or(USUAL_TIME, Duration::from_secs)),
                ..a.clone()
            };
            // Slow loads need their time to be judged at all.
            let suffices = |spec: &Spec| spec.rate * fitted.time.0.as_secs() >= 2 * spec.min_ops;
            if suffices(a) && suffices(b) && prepare::plan(&fitted, &kinds, 0).is_ok() {
                (a.time, b.time) = (fitted.time, fitted.time);
            }
        }
    }
    let (ours, theirs) = (ours.spec, theirs.spec);
    if a.workloads == b.workloads && ours.workloads != theirs.workloads {
        a.workloads = Vec::from_iter(
            ours.workloads
                .iter()
                .filter(|name| theirs.workloads.contains(name))
                .cloned(),
        );
        if a.workloads.is_empty() {
            return Err(Failure::usage(
                "--ab: the usual workloads of the two differ; give both the same --workload",
            ));
        }
        b.workloads.clone_from(&a.workloads);
    }
    if a.probe_every == b.probe_every {
        a.probe_every = ours.probe_every.max(theirs.probe_every);
        b.probe_every = a.probe_every;
    }
    if a.prefill == b.prefill {
        a.prefill.0 = ours.prefill.0.min(theirs.prefill.0);
        b.prefill = a.prefill;
    }
    Ok(left_out)
}

/// The faults of a run with kills: the leader is killed, then each other kind comes once, and so on for as long as there is time.
/// So every pair of runs has a recovery to compare. None for a run without kills, whose seed draws them as usual.
pub fn faults(spec: &Spec, seed: u64) -> Result<Vec<PlannedFault>> {
    let mut kinds: Vec<Kind> = spec.nemesis.iter().flat_map(|name| name.parse()).collect();
    if !spec.schedule.is_empty() || !kinds.contains(&Kind::Kill) {
        return Ok(spec.schedule.clone());
    }
    kinds.sort_by_key(|kind| *kind != Kind::Kill);
    let long = Spec {
        time: Spec::default().time,
        ..spec.clone()
    };
    let mut faults: Vec<PlannedFault> = Vec::new();
    for (number, kind) in (1..).zip(kinds.iter().cycle()) {
        let drawn = prepare::plan(&long, &[*kind], results::trials::seed(seed, number))?
            .faults
            .swap_remove(0);
        let fault = PlannedFault {
            number,
            start_ms: faults.last().map_or(LEAD_MS, end_ms),
            pause_ms: PAUSE_MS,
            ..match kind {
                Kind::Kill => PlannedFault {
                    target: Target::Leader,
                    duration_ms: KILL_MS,
                    ..drawn
                },
                // Those that last until they have had their effect take longer.
                _ if drawn.duration_ms >= 2 * OTHER_MS => drawn,
                _ => PlannedFault {
                    duration_ms: OTHER_MS,
                    ..drawn
                },
            }
        };
        if end_ms(&fault) > spec.time.millis() {
            break;
        }
        faults.push(fault);
    }
    Ok(faults)
}

fn end_ms(fault: &PlannedFault) -> u64 {
    fault.start_ms + fault.duration_ms + fault.pause_ms
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaigns::compare::interleaved::Variant;

    #[test]
    fn what_one_side_can_not_have_both_do_without_and_every_run_kills_its_leader() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("small.yaml");
        let text = "{system: small, port: 1, server: {start: [sh], status: {get: /, leads: {text: a}}}, \
                    operations: {read: {get: /, value: text}, write: {put: /}, cas: {post: /}}}";
        std::fs::write(&file, text).unwrap();
        let [a, b] = ["strata", file.to_str().unwrap()].map(|system| Variant {
            flags: String::new(),
            spec: Spec {
                system: system.into(),
                ..Spec::default()
            },
            binary: None,
        });
        let mut pair = Pair { a, b };
        let left_out = make_alike(&mut pair, "netns", false).unwrap();
        assert!(
            left_out.len() == 1 && left_out[0].contains("small can't have it, the fault lag"),
            "{left_out:?}"
        );
        assert_eq!(
            pair.a.spec,
            Spec {
                system: "strata".into(),
                ..pair.b.spec
            }
        );
        assert_eq!(pair.a.spec.workloads, ["register"]);
        for seed in 0..20 {
            let faults = faults(&pair.a.spec, seed).unwrap();
            let kinds = Vec::from_iter(faults.iter().map(|fault| fault.kind));
            assert_eq!(
                kinds,
                [Kind::Kill, Kind::Pause, Kind::Partition, Kind::Kill]
            );
            assert!(faults[0].target == Target::Leader && faults[3].target == Target::Leader);
        }
    }
}
