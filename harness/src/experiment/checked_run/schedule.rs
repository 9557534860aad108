//! Schedules the faults of a run: one kind of fault, at times that hit checkpoints of all ages.

use crate::spec::Span;
use nemesis::{FaultKind, Restart, ScheduledFault, Shape, Target, Variant};
use rand::RngExt;
use results::experiment::{CellSetup, Fault, Interval};
use std::time::Duration;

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

/// The default time from a kill to the restart.
pub const DOWN: Duration = Duration::from_millis(100);

/// How the runs of an experiment are timed. The sweep file has the same fields.
#[derive(Clone, Debug)]
pub struct Pace {
    /// The start of the runs' names.
    pub name: String,
    pub control_time: Span,
    pub warmup: Span,
    pub down: Span,
    pub gap: Span,
    pub spread: Span,
    pub is_shared: bool,
    /// The expected write rate, which turns an interval in entries into a time.
    pub write_per_s: Option<f64>,
}

/// The faults of a run of one cell.
#[derive(Clone, Debug, PartialEq)]
pub struct Schedule {
    /// Empty for a control.
    pub faults: Vec<ScheduledFault>,
    /// Expected duration.
    pub expected: Duration,
    /// Maximum duration.
    pub time: Span,
}

/// Schedules the faults of one run. With `is_shared`, the next fault or the end of the run comes as soon as the
/// store is steady.
pub fn schedule(pace: &Pace, fault: Fault, faults: u32, spread: Duration, seed: u64) -> Schedule {
    let Some(template) = bare(fault) else {
        return Schedule {
            faults: Vec::new(),
            expected: pace.control_time.0,
            time: pace.control_time,
        };
    };
    let (steady_within_ms, steady) = if pace.is_shared {
        (Some(pace.gap.millis()), STEADY)
    } else {
        (None, pace.gap.0)
    };
    let mut rng = workloads::seed::stream(seed, "sweep");
    let mut random = || spread.mul_f64(rng.random());
    let length = duration(pace, fault);
    let mut at = pace.warmup.0 + random();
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
            ..template.clone()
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
fn spread(pace: &Pace, interval: Option<Interval>) -> Duration {
    let max = pace.spread.0;
    period(interval, pace.write_per_s).map_or(max, |seconds| {
        let min = max.min(Duration::from_secs(1));
        Duration::try_from_secs_f64(seconds).map_or(max, |period| period.clamp(min, max))
    })
}

/// Like [`spread`], but the loss of all disks must hit backups and snapshots of every age, however long their interval is.
pub(crate) fn spread_for(pace: &Pace, cell: &CellSetup) -> Duration {
    let mut whole_interval_s = cell.backup_interval_s();
    if let (Fault::LoseEverything, Some(Interval::Seconds(seconds))) = (cell.fault, cell.interval) {
        whole_interval_s = Some(whole_interval_s.unwrap_or(0.0).max(seconds));
    }
    whole_interval_s.map_or_else(|| spread(pace, cell.interval), Duration::from_secs_f64)
}

/// Returns the seconds between two checkpoints, if they are known.
pub fn period(interval: Option<Interval>, write_per_s: Option<f64>) -> Option<f64> {
    match interval {
        Some(Interval::Entries(entries)) => write_per_s.map(|rate| entries as f64 / rate),
        Some(Interval::Seconds(seconds)) => Some(seconds),
        Some(Interval::Bytes(_) | Interval::Never) | None => None,
    }
}

/// Returns a schedule with one such fault, for validating a cell.
pub fn example(fault: Fault) -> Vec<ScheduledFault> {
    Vec::from_iter(bare(fault))
}

/// Returns the expected duration of a fault.
pub(super) fn duration(pace: &Pace, fault: Fault) -> Duration {
    match fault {
        Fault::Lag => LAG,
        _ => pace.down.0,
    }
}

/// Returns a fault without its times.
pub(super) fn bare(fault: Fault) -> Option<ScheduledFault> {
    injection(fault).map(|(kind, target, variant)| ScheduledFault {
        number: 1,
        variant,
        ..ScheduledFault::new(kind, target, 0)
    })
}

/// Returns what the nemesis injects for a fault.
pub fn injection(fault: Fault) -> Option<(FaultKind, Target, Option<Variant>)> {
    let isolate_leader = Variant::Partition(Shape::LeaderAlone);
    Some(match fault {
        Fault::Control => return None,
        Fault::KillLeader => (FaultKind::Kill, Target::Leader, None),
        Fault::PauseLeader => (FaultKind::Pause, Target::Leader, None),
        Fault::KillFollower => (FaultKind::Kill, Target::Follower, None),
        Fault::KillAll => (FaultKind::Kill, Target::All, Some(Restart::Cold.into())),
        Fault::PowerLoss => (FaultKind::PowerLoss, Target::All, None),
        Fault::Lag => (FaultKind::Lag, Target::Follower, None),
        Fault::Partition => (FaultKind::Partition, Target::Leader, Some(isolate_leader)),
        Fault::LoseEverything => (FaultKind::LoseEverything, Target::All, None),
    })
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub fn default_pace() -> Pace {
        let seconds = |seconds| Span(Duration::from_secs(seconds));
        Pace {
            name: "test".into(),
            control_time: seconds(5),
            warmup: seconds(3),
            down: Span(DOWN),
            gap: seconds(3),
            spread: seconds(10),
            is_shared: false,
            write_per_s: Some(1_000.0),
        }
    }

    #[test]
    fn the_seed_determines_the_fault_times() {
        let pace = default_pace();
        let of = |seed| schedule(&pace, Fault::KillLeader, 5, pace.spread.0, seed);
        assert_eq!(of(1), of(1));
        assert_ne!(of(1), of(2));
    }

    #[test]
    fn a_run_lasts_until_its_last_recovery_has_been_observed() {
        let pace = default_pace();
        let all = schedule(&pace, Fault::KillAll, 3, Duration::ZERO, 7);
        assert_eq!(all.faults.len(), 3);
        assert_eq!(all.faults[0].start_ms, 3_000);
        assert_eq!(all.faults[2].start_ms, 3_000 + 2 * 4_100);
        assert_eq!(all.time.0, Duration::from_millis(3_000 + 3 * 4_100));
        let control = schedule(&pace, Fault::Control, 0, Duration::ZERO, 7);
        assert_eq!((control.faults.len(), control.time), (0, pace.control_time));
    }

    #[test]
    fn a_run_that_waits_for_a_steady_state_is_expected_to_end_before_its_limit() {
        let pace = Pace {
            is_shared: true,
            ..default_pace()
        };
        let one = schedule(&pace, Fault::PowerLoss, 1, Duration::ZERO, 7);
        assert_eq!(one.faults[0].steady_within_ms, Some(3_000));
        assert_eq!(one.faults[0].pause_ms, 0);
        assert_eq!(one.expected, Duration::from_millis(3_000 + 1_900));
        assert_eq!(one.time.0, Duration::from_millis(7_350));
    }

    #[test]
    fn fault_times_are_spread_over_one_checkpoint_interval() {
        let pace = default_pace();
        let of = |interval| spread(&pace, interval).as_secs();
        assert_eq!(of(Some(Interval::Entries(4_000))), 4);
        assert_eq!(of(Some(Interval::Entries(10))), 1);
        assert_eq!(of(Some(Interval::Entries(1_000_000))), 10);
        assert_eq!(of(Some(Interval::Seconds(2.0))), 2);
        assert_eq!(of(Some(Interval::Never)), 10);
        assert_eq!(
            spread(
                &Pace {
                    write_per_s: None,
                    ..default_pace()
                },
                Some(Interval::Entries(4_000))
            ),
            pace.spread.0
        );
    }

    #[test]
    fn the_loss_of_all_disks_falls_anywhere_in_a_long_snapshot_interval() {
        for (fault, expected_s) in [(Fault::LoseEverything, 60), (Fault::KillAll, 10)] {
            let cell = CellSetup {
                number: 1,
                fault,
                settings: [("snapshot.seconds".into(), "60".into())].into(),
                interval: Some(Interval::Seconds(60.0)),
                durability: None,
            };
            assert_eq!(spread_for(&default_pace(), &cell).as_secs(), expected_s);
        }
    }
}
