//! The checked runs of a comparison. All failovers and catch-ups share one, and a power loss has its own.

use crate::experiment::checked_run::schedule;
use crate::explore::known::trade_offs::explaining;
use crate::run::checks::evaluation::{CheckedRun, ledgers_of};
use crate::spec::{Span, TestSpec};
use checker::Validity;

use nemesis::{FaultKind, ScheduledFault};
use rand::RngExt;
use results::RunInterval;
use results::experiment::{Check, Fault, Trial};
use std::time::Duration;
use systems::System;

/// Simulated disks would make a larger state slow to load.
pub(super) const MAX_POWER_LOSS_STATE_BYTES: u64 = 1 << 20;
/// The longest that a fault waits for a failover.
pub(super) const MAX_FAILOVER_S: f64 = 60.0;
/// The load before the first fault and between two, to which a random part is added so that no timer of the store is always in the same phase.
const WARM_UP_MS: u64 = 2_500;
const PAUSE_MS: u64 = 1_500;
const RANDOM_PAUSE_MS: u64 = 1_000;
/// The shortest duration of a fault. One that removes the leader lasts until another server has taken over.
const MIN_DURATION_MS: u64 = 500;
/// The longest wait for steady service after a fault. A power loss may take every write so far, which leaves nothing to check
/// unless the service has resumed.
const STEADY_WITHIN_MS: u64 = 2_000;
const STEADY_AFTER_POWER_LOSS_MS: u64 = 30_000;
/// The time that a schedule allows for each fault, besides the wait for a failover.
const TIME_PER_FAULT: Duration = Duration::from_secs(60);
/// A fault is charged with the losses among the writes from this long before it, in nanoseconds.
const AT_STAKE_BEFORE: u64 = PAUSE_MS * 1_000_000;

/// Returns a fault's position in its trial. A frozen server may take long to be trusted again, and a lag needs no failover.
pub(super) fn position(fault: Fault) -> Option<usize> {
    use Fault::*;
    [
        KillLeader,
        Partition,
        PauseLeader,
        KillFollower,
        Lag,
        PowerLoss,
        KillAll,
        Control,
    ]
    .iter()
    .position(|other| *other == fault)
}

/// Returns how long a replaced leader needs to become a follower. An earlier fault would find two leaders, or interrupt its catch-up.
pub(super) fn demotion(system: &dyn System) -> Duration {
    let detection = system.failure_detection();
    detection.map_or(Duration::ZERO, |detection| detection.demotion)
}

/// Returns the spec of a run with these faults, which are numbered from 1.
pub(super) fn spec(base: &TestSpec, faults: &[Fault], demotion: Duration, seed: u64) -> TestSpec {
    let mut random = workloads::seed::stream(seed, "comparison");
    let mut start_ms = WARM_UP_MS + random.random_range(0..RANDOM_PAUSE_MS);
    let mut spec = TestSpec {
        background: None,
        time: Span((TIME_PER_FAULT + demotion) * faults.len() as u32),
        ..base.clone()
    };
    for (number, fault) in (1..).zip(faults) {
        let Some((kind, target, variant)) = schedule::injection(*fault) else {
            continue;
        };
        if *fault == Fault::PowerLoss {
            spec.prefill.0 = spec.prefill.0.min(MAX_POWER_LOSS_STATE_BYTES);
        }
        let pause_ms = if kind == FaultKind::PowerLoss {
            // When the probes succeed again, each client may still wait for a request that was lost.
            base.deadline.millis() + PAUSE_MS
        } else if number as usize == faults.len() {
            0
        } else {
            PAUSE_MS.max(demotion.as_millis() as u64) + random.random_range(0..RANDOM_PAUSE_MS)
        };
        let steady_within_ms = if kind == FaultKind::PowerLoss {
            STEADY_AFTER_POWER_LOSS_MS
        } else {
            STEADY_WITHIN_MS
        };
        spec.schedule.push(
            ScheduledFault::new(kind, target, MIN_DURATION_MS)
                .until_failover()
                .with(|fault| {
                    (fault.number, fault.variant, fault.start_ms, fault.pause_ms) =
                        (number, variant, start_ms, pause_ms);
                    fault.steady_within_ms = Some(steady_within_ms);
                }),
        );
        start_ms += MIN_DURATION_MS + pause_ms;
    }
    spec
}

/// Returns the verdict of a run whose directory has this name.
pub(super) fn check(run: &CheckedRun, name: String, system: &dyn System) -> Check {
    let CheckedRun {
        recorded, results, ..
    } = run;
    let is_invalid = results.valid == Validity::Invalid;
    let trade_off = is_invalid
        .then(|| explaining(&system.trade_offs(), recorded, results))
        .flatten();
    Check {
        permitted_losses: if trade_off.is_some() {
            results.rpo.lost
        } else {
            results.permitted_losses()
        },
        verdict: results.valid,
        reason: results.reason.clone(),
        trade_off,
        run: name,
        repeat: recorded.run.repeat.clone(),
        operations: Some(results.ops.ok + results.ops.fail + results.ops.info),
        ..Check::default()
    }
}

/// Adds the samples of the fault with this number.
pub(super) fn measure(trial: &mut Trial, fault: Fault, number: u32, run: &CheckedRun) {
    let CheckedRun {
        recorded, results, ..
    } = run;
    let effective = |is_chosen: &dyn Fn(u32) -> bool| {
        let chosen = results.faults.iter().filter(|other| is_chosen(other.id));
        chosen
            .filter_map(|other| Some((other.effective_ms? * 1e6) as u64))
            .min()
    };
    let before = |time: u64| time.saturating_sub(AT_STAKE_BEFORE);
    let own = effective(&|other| other == number).unwrap_or(results.marks.load_end);
    let at_stake = RunInterval {
        from: if number == 1 {
            results.marks.load_start
        } else {
            before(own)
        },
        // A leader that has been replaced may still acknowledge writes that it then loses.
        to: match fault {
            Fault::PowerLoss => own,
            _ => effective(&|other| other > number).map_or(results.marks.load_end, before),
        },
        faults: Some((number, number)),
    };
    trial.add_fault(
        fault,
        number,
        (recorded, results),
        &ledgers_of(&at_stake, recorded),
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_seed_alone_determines_the_faults_and_each_leader_stays_away_until_it_is_replaced() {
        let mut faults = [&[Fault::Lag][..], &Fault::FAILOVERS].concat();
        faults.sort_by_key(|fault| position(*fault));
        let other = TestSpec {
            system: "etcd".into(),
            ..TestSpec::default()
        };
        let schedule = spec(&TestSpec::default(), &faults, Duration::ZERO, 7).schedule;
        assert_eq!(schedule, spec(&other, &faults, Duration::ZERO, 7).schedule);
        assert_ne!(schedule, spec(&other, &faults, Duration::ZERO, 8).schedule);
        let kinds = Vec::from_iter(schedule.iter().map(|fault| {
            (
                fault.kind,
                fault.failover_timeout().map(|time| time.as_secs_f64()),
            )
        }));
        let wait = Some(MAX_FAILOVER_S);
        assert_eq!(
            kinds,
            [
                (FaultKind::Kill, wait),
                (FaultKind::Partition, wait),
                (FaultKind::Pause, wait),
                (FaultKind::Lag, None)
            ]
        );
    }

    #[test]
    fn the_load_outlasts_the_requests_that_a_power_loss_left_unanswered() {
        let base = TestSpec::default();
        let schedule = spec(&base, &[Fault::PowerLoss], Duration::ZERO, 7).schedule;
        assert!(schedule[0].pause_ms > base.deadline.millis());
    }

    #[test]
    fn the_next_fault_waits_until_the_old_leader_has_been_demoted() {
        let description = systems::registry::described("redis-sentinel")
            .unwrap()
            .unwrap();
        let redis =
            systems::described::Described::uninstalled(description, &Default::default()).unwrap();
        let schedule = spec(&TestSpec::default(), &Fault::FAILOVERS, demotion(&redis), 7).schedule;
        assert!(
            schedule[..2].iter().all(|fault| fault.pause_ms > 15_000),
            "{schedule:?}"
        );
    }
}
