//! Derives the parameters of the predictions from the calibration runs.
//!
//! A restarting server reads its log before it applies it, so the cost of an entry appears in two phases: open and
//! replay. The replay rate is the median slope of their sum over the number of entries. If only one server restarts,
//! the others keep writing and it takes longer to join, so that slope covers the whole restart except loading. The
//! constant part of a restart is estimated from short logs, because a small error in the rate causes a large error for
//! a long log.

use crate::analysis::statistics::{line, median};
use crate::records::run_dir::Result;
use crate::records::sweep::{
    Calibration, CalibrationRun, Measured, Recovered, Scenario, Store, Sweep, WaitTime,
};
use itertools::Itertools;
use std::path::Path;

/// Minimum numbers of entries and bytes from which a rate is derived.
const MIN_REPLAYED_ENTRIES: u64 = 1_000;
const MIN_LOADED_BYTES: u64 = 1 << 20;
/// A slope needs a longest log that is at least this multiple of the shortest.
const MIN_RATIO: u64 = 3;
/// A log is short if the longest is at least this multiple of it. Short logs are used alone only if there are enough of
/// them.
const SHORT_RATIO: u64 = 10;
const MIN_SHORT_LOGS: usize = 3;

impl Store {
    /// Reads all records so far. It writes nothing, so the sweep may still be running.
    pub fn read(path: &Path) -> Result<Sweep> {
        let store = Self::at(path);
        Ok(Sweep {
            calibration: Calibration::from_runs(&store.calibrated()?),
            repeats: store.lines()?,
            ..store.header()?
        })
    }
}

impl Calibration {
    pub fn from_runs(runs: &[CalibrationRun]) -> Self {
        let faults = |scenarios: &'static [Scenario]| {
            let runs = runs.iter();
            let runs = runs.filter(move |run| scenarios.contains(&run.scenario));
            runs.flat_map(|run| &run.repeat.recoveries)
        };
        let restarts: Vec<&Recovered> = faults(&Scenario::ALL)
            .filter(|recovery| recovery.phases_ms.contains_key("load"))
            .collect();
        const SINGLE_SERVER: &[Scenario] = &[Scenario::KillFollower, Scenario::KillLeader];
        let (replay_per_s, replay_of_one_per_s) = (
            replayed_per_s(restarts.iter().copied()),
            slope(faults(SINGLE_SERVER).filter_map(|recovery| {
                let WaitTime::Ms(ms) = recovery.restart? else {
                    return None;
                };
                Some((recovery.replayed_entries?, ms - phase(recovery, "load")?))
            })),
        );
        let rate = |amount: Option<u64>, min: u64, ms: Option<f64>| {
            let (amount, ms) = (amount?, ms?);
            (amount >= min && ms > 0.0).then(|| amount as f64 / ms * 1e3)
        };
        // The part of a duration that is neither loading nor replay.
        let constant =
            |recovery: &Recovered, total: Option<WaitTime>, per_s: Option<Measured>| match total? {
                WaitTime::Ms(ms) => {
                    let replaying = match recovery.replayed_entries? {
                        0 => 0.0,
                        entries => entries as f64 / per_s?.mean * 1e3,
                    };
                    Some((ms - phase(recovery, "load")? - replaying).max(0.0))
                }
                _ => None,
            };
        let costs = || runs.iter().map(|run| &run.repeat.cost);
        let controls = runs.iter().filter(|run| run.scenario == Scenario::Control);
        let written = controls.map(|run| run.repeat.cost.entries_per_s);
        Self {
            replay_per_s,
            replay_of_one_per_s,
            load_per_s: measured(restarts.iter().filter_map(|recovery| {
                rate(
                    recovery.loaded_bytes,
                    MIN_LOADED_BYTES,
                    phase(recovery, "load"),
                )
            })),
            loads_nothing: !restarts.is_empty()
                && restarts
                    .iter()
                    .all(|recovery| recovery.loaded_bytes == Some(0)),
            write_per_s: measured(written.filter(|rate| *rate > 0.0)),
            restart_ms: measure_uncensored(
                with_short_logs(faults(SINGLE_SERVER)),
                |recovery| recovery.restart,
                |recovery| constant(recovery, recovery.restart, replay_of_one_per_s),
            ),
            cold_start_ms: measure_uncensored(
                with_short_logs(faults(&[Scenario::KillAll])),
                |recovery| recovery.service,
                |recovery| constant(recovery, recovery.service, replay_per_s),
            ),
            failover_ms: measure_uncensored(
                faults(&[Scenario::KillLeader]),
                |recovery| recovery.service,
                |recovery| Some(recovery.service?.reading().known()),
            ),
            install_per_s: measure_uncensored(
                faults(&[Scenario::Lag]),
                |recovery| recovery.restart,
                |recovery| {
                    rate(
                        recovery.received_bytes,
                        1,
                        Some(recovery.restart?.reading().known()),
                    )
                },
            ),
            state_bytes: measured(costs().filter_map(|cost| Some(cost.state_bytes? as f64))),
            checkpoint_ms: measured(costs().filter_map(|cost| cost.checkpoint_ms)),
        }
    }
}

/// Returns the entries that a server reads and replays per second, according to its own report.
pub(super) fn replayed_per_s<'a>(
    restarts: impl Iterator<Item = &'a Recovered>,
) -> Option<Measured> {
    slope(restarts.filter_map(|recovery| {
        let open = phase(recovery, "open").unwrap_or_default();
        Some((
            recovery.replayed_entries?,
            open + phase(recovery, "replay")?,
        ))
    }))
}

/// Returns the recoveries with a short log, or all if there are too few of those.
fn with_short_logs<'a>(faults: impl Iterator<Item = &'a Recovered>) -> Vec<&'a Recovered> {
    let faults: Vec<&Recovered> = faults.collect();
    let log = |recovery: &Recovered| recovery.replayed_entries.or(recovery.age_entries);
    let longest = faults.iter().filter_map(|recovery| log(recovery)).max();
    let is_short = |recovery: &&Recovered| {
        let times = |entries: u64| entries.saturating_mul(SHORT_RATIO);
        log(recovery)
            .zip(longest)
            .is_some_and(|(length, longest)| times(length) <= longest)
    };
    let short: Vec<&Recovered> = faults.iter().copied().filter(is_short).collect();
    if short.len() >= MIN_SHORT_LOGS {
        short
    } else {
        faults
    }
}

/// Summarizes `value` over the recoveries. Returns `None` if one is censored, because the mean without it would be too
/// low.
fn measure_uncensored<'a>(
    faults: impl IntoIterator<Item = &'a Recovered>,
    wait_time: fn(&Recovered) -> Option<WaitTime>,
    value: impl Fn(&Recovered) -> Option<f64>,
) -> Option<Measured> {
    let faults: Vec<&Recovered> = faults.into_iter().collect();
    let is_censored = |recovery: &&Recovered| {
        wait_time(recovery).is_some_and(|recovery| !recovery.reading().is_exact())
    };
    if faults.iter().any(is_censored) {
        None
    } else {
        measured(faults.into_iter().filter_map(value))
    }
}

fn phase(recovery: &Recovered, name: &str) -> Option<f64> {
    recovery.phases_ms.get(name).copied()
}

/// Fits a rate in entries per second to pairs of entries and milliseconds. The range covers the individual restarts.
fn slope(points: impl Iterator<Item = (u64, f64)>) -> Option<Measured> {
    let points: Vec<(f64, f64)> = points.map(|(entries, ms)| (entries as f64, ms)).collect();
    let entries = points.iter().map(|(entries, _)| *entries);
    let (min, max) = entries.minmax().into_option()?;
    if max < MIN_REPLAYED_ENTRIES as f64 || max < min * MIN_RATIO as f64 {
        return None;
    }
    let slope = line::median_slope(&points).filter(|slope| *slope > 0.0)?;
    let intercepts: Vec<f64> = points
        .iter()
        .map(|(entries, ms)| ms - slope * entries)
        .collect();
    let constant = median(&intercepts)?;
    let per_restart_rates = points
        .iter()
        .filter(|(entries, ms)| *entries >= max / 10.0 && *ms > constant)
        .map(|(entries, ms)| entries / (ms - constant) * 1e3);
    let rate_range = measured(per_restart_rates)?;
    Some(Measured {
        n: points.len() as u64,
        mean: 1e3 / slope,
        ..rate_range
    })
}

fn measured(values: impl Iterator<Item = f64>) -> Option<Measured> {
    Measured::from_values(&values.collect::<Vec<_>>())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::sweep::Repeat;
    use std::collections::BTreeMap;

    /// Opening takes 10 ms. For each thousand entries, it takes 4 ms more, replay 1 ms and joining 3 ms. Starting and
    /// joining take another 35 ms.
    fn restart(replayed: u64, loaded: u64, load_ms: f64) -> Recovered {
        let thousands = replayed as f64 / 1e3;
        let phases = [
            ("open", 10.0 + thousands * 4.0),
            ("load", load_ms),
            ("replay", thousands),
            ("join", 5.0 + thousands * 3.0),
        ];
        Recovered {
            restart: Some(WaitTime::Ms(45.0 + load_ms + thousands * 8.0)),
            replayed_entries: Some(replayed),
            loaded_bytes: Some(loaded),
            phases_ms: BTreeMap::from(phases.map(|(name, ms)| (name.to_owned(), ms))),
            ..Recovered::default()
        }
    }

    fn kill_follower_run(recoveries: Vec<Recovered>) -> CalibrationRun {
        CalibrationRun {
            scenario: Scenario::KillFollower,
            case: 1,
            repeat: Repeat {
                recoveries,
                ..Repeat::default()
            },
        }
    }

    fn assert_mean(measured: Option<Measured>, mean: f64) -> u64 {
        let measured = measured.expect("it was measured");
        assert!((measured.mean / mean - 1.0).abs() < 1e-9, "{measured:?}");
        measured.n
    }

    #[test]
    fn the_replay_rate_is_the_slope_and_the_restart_time_is_the_intercept() {
        let runs = [kill_follower_run(vec![
            restart(10_000, 0, 0.0),
            restart(50_000, 0, 0.0),
            restart(500, 4 << 20, 2.0),
        ])];
        let calibration = Calibration::from_runs(&runs);
        assert_eq!(assert_mean(calibration.replay_per_s, 200_000.0), 3);
        assert_eq!(assert_mean(calibration.replay_of_one_per_s, 125_000.0), 3);
        assert_eq!(
            assert_mean(calibration.load_per_s, (4 << 20) as f64 * 500.0),
            1
        );
        assert_eq!(assert_mean(calibration.restart_ms, 45.0), 3);
        assert_eq!(calibration.failover_ms, None);
        assert!(!calibration.loads_nothing);
        let later = [1_000, 50_000].map(|entries| restart(entries, 0, 0.0));
        assert!(Calibration::from_runs(&[kill_follower_run(later.into())]).loads_nothing);
    }

    #[test]
    fn logs_of_the_same_length_yield_no_rate() {
        let matching = Calibration::from_runs(&[kill_follower_run(vec![
            restart(9_000, 0, 0.0),
            restart(9_900, 0, 0.0),
        ])]);
        assert_eq!((matching.replay_per_s, matching.restart_ms), (None, None));
        let short = Calibration::from_runs(&[kill_follower_run(vec![
            restart(9, 0, 0.0),
            restart(99, 0, 0.0),
        ])]);
        assert_eq!(short.replay_per_s, None);
    }

    #[test]
    fn the_constant_part_of_a_restart_is_estimated_from_short_logs() {
        let mut recoveries: Vec<Recovered> = (1..=3).map(|n| restart(n * 1_000, 0, 0.0)).collect();
        // One slow restart and one censored restart, neither of which may affect the constant part.
        let mut slow = restart(200_000, 0, 0.0);
        slow.restart = Some(WaitTime::Ms(2_645.0));
        let mut open = restart(300_000, 0, 0.0);
        open.restart = Some(WaitTime::LongerThanMs(3_000.0));
        recoveries.extend([slow, open]);
        let constant = Calibration::from_runs(&[kill_follower_run(recoveries)])
            .restart_ms
            .unwrap();
        assert_eq!(constant.n, 3);
        assert!((35.0..45.0).contains(&constant.mean), "{constant:?}");
    }

    #[test]
    fn a_censored_restart_yields_no_duration() {
        let mut open = restart(50_000, 0, 0.0);
        open.restart = Some(WaitTime::LongerThanMs(900.0));
        let calibration = Calibration::from_runs(&[kill_follower_run(vec![open])]);
        assert_eq!(calibration.restart_ms, None);
    }
}
