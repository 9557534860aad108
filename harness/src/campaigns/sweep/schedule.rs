//! Schedules the faults of a run: one kind of fault, at times that hit checkpoints of all ages.

use super::spec::SweepSpec;
use crate::spec::Span;
use nemesis::{Kind, ScheduledFault, Shape, Target, Variant};
use rand::RngExt;
use results::sweep::{Cell, Interval, Scenario};
use std::time::Duration;

/// The kind, target and variant of a fault.
pub type Fault = (Kind, Target, Option<Variant>);

/// Expected duration of the fault `lag`, which ends by itself.
pub const LAG: Duration = Duration::from_millis(3_500);
/// Expected duration of a recovery, used to size a run.
pub const RECOVERY: Duration = Duration::from_secs(1);
/// Expected time from a recovery until the store is steady.
pub const STEADY: Duration = Duration::from_millis(800);
/// The load is stopped after this multiple of its expected duration.
pub const MARGIN: f64 = 1.5;

/// The quiet period before the final reads. It is short because every recovery has been observed by then.
pub const QUIET: Duration = Duration::from_millis(500);

/// The faults of a run of one scenario.
#[derive(Clone, Debug, PartialEq)]
pub struct Schedule {
    /// Empty for a control.
    pub faults: Vec<ScheduledFault>,
    /// Expected duration.
    pub expected: Duration,
    /// Maximum duration.
    pub time: Span,
}

/// Schedules the faults of one run. With `sweep.shared`, the next fault or the end of the run comes as soon as the
/// store is steady.
pub fn schedule(
    sweep: &SweepSpec,
    scenario: Scenario,
    faults: u32,
    spread: Duration,
    seed: u64,
) -> Schedule {
    let Some(fault) = bare(scenario) else {
        return Schedule {
            faults: Vec::new(),
            expected: sweep.control_time.0,
            time: sweep.control_time,
        };
    };
    let (steady_within_ms, steady) = if sweep.is_shared() {
        (Some(sweep.gap.millis()), STEADY)
    } else {
        (None, sweep.gap.0)
    };
    let mut rng = workloads::seed::stream(seed, "sweep");
    let mut random = || spread.mul_f64(rng.random());
    let length = duration(sweep, scenario);
    let mut at = sweep.warmup.0 + random();
    let mut planned = Vec::new();
    for number in 1..=faults {
        // The pause starts after the recovery from the previous fault.
        let random = if number == faults {
            Duration::ZERO
        } else {
            random()
        };
        let pause = match steady_within_ms {
            Some(_) => random,
            None => steady + random,
        };
        planned.push(ScheduledFault {
            number,
            start_ms: at.as_millis() as u64,
            duration_ms: length.as_millis() as u64,
            pause_ms: pause.as_millis() as u64,
            steady_within_ms,
            ..fault.clone()
        });
        at += length + RECOVERY + steady + random;
    }
    let latest = match steady_within_ms {
        Some(_) => at.mul_f64(MARGIN),
        None => at,
    };
    Schedule {
        faults: planned,
        expected: at,
        time: Span(Duration::from_millis(latest.as_millis() as u64)),
    }
}

/// Returns the range of the random delay before a fault: one checkpoint interval, limited by the spec.
pub fn spread(sweep: &SweepSpec, interval: Option<Interval>, write_per_s: Option<f64>) -> Duration {
    let max = sweep.spread.0;
    period(interval, write_per_s).map_or(max, |seconds| {
        let min = max.min(Duration::from_secs(1));
        Duration::try_from_secs_f64(seconds).map_or(max, |period| period.clamp(min, max))
    })
}

/// Like [`spread`], but the loss of all disks must hit backups and snapshots of every age, however long their interval is.
pub(crate) fn spread_for(sweep: &SweepSpec, cell: &Cell, write_per_s: Option<f64>) -> Duration {
    let mut whole_interval_s = cell.backup_interval_s();
    if let (Scenario::LoseEverything, Some(Interval::Seconds(seconds))) =
        (cell.scenario, cell.interval)
    {
        whole_interval_s = Some(whole_interval_s.unwrap_or(0.0).max(seconds));
    }
    whole_interval_s.map_or_else(
        || spread(sweep, cell.interval, write_per_s),
        Duration::from_secs_f64,
    )
}

/// Returns the seconds between two checkpoints, if they are known.
pub fn period(interval: Option<Interval>, write_per_s: Option<f64>) -> Option<f64> {
    match interval {
        Some(Interval::Entries(entries)) => write_per_s.map(|rate| entries as f64 / rate),
        Some(Interval::Seconds(seconds)) => Some(seconds),
        Some(Interval::Bytes(_) | Interval::Never) | None => None,
    }
}

/// Returns a schedule with one fault of the scenario, for validating a cell.
pub fn example(scenario: Scenario) -> Vec<ScheduledFault> {
    Vec::from_iter(bare(scenario))
}

/// Returns the expected duration of a fault.
pub(super) fn duration(sweep: &SweepSpec, scenario: Scenario) -> Duration {
    match scenario {
        Scenario::Lag => LAG,
        _ => sweep.down.0,
    }
}

/// Returns the fault of a scenario, without its times.
pub(super) fn bare(scenario: Scenario) -> Option<ScheduledFault> {
    fault(scenario).map(|(kind, target, variant)| ScheduledFault {
        number: 1,
        variant,
        ..ScheduledFault::new(kind, target, 0)
    })
}

pub fn fault(scenario: Scenario) -> Option<Fault> {
    let isolate_leader = Variant::Partition(Shape::LeaderAlone);
    Some(match scenario {
        Scenario::Control => return None,
        Scenario::KillLeader => (Kind::Kill, Target::Leader, None),
        Scenario::KillFollower => (Kind::Kill, Target::Follower, None),
        Scenario::KillAll => (Kind::Kill, Target::All, None),
        Scenario::PowerLoss => (Kind::PowerLoss, Target::All, None),
        Scenario::Lag => (Kind::Lag, Target::Follower, None),
        Scenario::Partition => (Kind::Partition, Target::Leader, Some(isolate_leader)),
        Scenario::LoseEverything => (Kind::LoseEverything, Target::All, None),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_seed_determines_the_fault_times() {
        let sweep = SweepSpec::default();
        let of = |seed| schedule(&sweep, Scenario::KillLeader, 5, sweep.spread.0, seed);
        assert_eq!(of(1), of(1));
        assert_ne!(of(1), of(2));
    }

    #[test]
    fn a_run_lasts_until_its_last_recovery_has_been_observed() {
        let sweep = SweepSpec::default();
        let all = schedule(&sweep, Scenario::KillAll, 3, Duration::ZERO, 7);
        assert_eq!(all.faults.len(), 3);
        assert_eq!(all.faults[0].start_ms, 3_000);
        assert_eq!(all.faults[2].start_ms, 3_000 + 2 * 4_100);
        assert_eq!(all.time.0, Duration::from_millis(3_000 + 3 * 4_100));
        let control = schedule(&sweep, Scenario::Control, 0, Duration::ZERO, 7);
        assert_eq!(
            (control.faults.len(), control.time),
            (0, sweep.control_time)
        );
    }

    #[test]
    fn a_run_that_waits_for_a_steady_state_is_expected_to_end_before_its_limit() {
        let sweep = SweepSpec {
            shared: Some(true),
            ..SweepSpec::default()
        };
        let one = schedule(&sweep, Scenario::PowerLoss, 1, Duration::ZERO, 7);
        assert_eq!(one.faults[0].steady_within_ms, Some(3_000));
        assert_eq!(one.faults[0].pause_ms, 0);
        assert_eq!(one.expected, Duration::from_millis(3_000 + 1_900));
        assert_eq!(one.time.0, Duration::from_millis(7_350));
    }

    #[test]
    fn fault_times_are_spread_over_one_checkpoint_interval() {
        let sweep = SweepSpec::default();
        let of = |interval| spread(&sweep, interval, Some(1_000.0)).as_secs();
        assert_eq!(of(Some(Interval::Entries(4_000))), 4);
        assert_eq!(of(Some(Interval::Entries(10))), 1);
        assert_eq!(of(Some(Interval::Entries(1_000_000))), 10);
        assert_eq!(of(Some(Interval::Seconds(2.0))), 2);
        assert_eq!(of(Some(Interval::Never)), 10);
        assert_eq!(
            spread(&sweep, Some(Interval::Entries(4_000)), None),
            sweep.spread.0
        );
    }

    #[test]
    fn the_loss_of_all_disks_falls_anywhere_in_a_long_snapshot_interval() {
        for (scenario, expected_s) in [(Scenario::LoseEverything, 60), (Scenario::KillAll, 10)] {
            let cell = Cell {
                number: 1,
                scenario,
                settings: [("snapshot.seconds".into(), "60".into())].into(),
                interval: Some(Interval::Seconds(60.0)),
                durability: None,
                wanted: 4,
            };
            assert_eq!(
                spread_for(&SweepSpec::default(), &cell, None).as_secs(),
                expected_s
            );
        }
    }
}
