//! Predicts the duration of a recovery from independently calibrated parameters.
//!
//! A restart loads a checkpoint of S bytes, replays the N entries after it, starts and joins:
//! restart = R + S/B + N/r₁. Where all servers restart, service waits for that and an election: service = E + S/B + N/r.
//! After the loss of a leader, service only waits for an election. A follower that needs a snapshot waits for its
//! transfer.

use crate::records::sweep::Measure;
use crate::records::sweep::{Calibration, Cell, Interval, Measured, Recovered, Scenario};
use serde::{Deserialize, Serialize};

/// A prediction by its parts, in milliseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Predicted {
    /// The part that does not depend on the checkpoint: startup, joining and election.
    pub fixed_ms: f64,
    pub load_ms: f64,
    pub replay_ms: f64,
    /// Time to transfer a snapshot.
    pub install_ms: f64,
}

impl Predicted {
    pub fn total_ms(&self) -> f64 {
        self.fixed_ms + self.load_ms + self.replay_ms + self.install_ms
    }

    /// Returns whether replay is at least half of the total.
    pub fn is_mostly_replay(&self) -> bool {
        self.replay_ms * 2.0 >= self.total_ms()
    }
}

/// Predicts one recovery from what it loaded and replayed. Returns `None` if a parameter was not measured.
pub fn predict(
    calibration: &Calibration,
    scenario: Scenario,
    measure: Measure,
    recovered: &Recovered,
) -> Option<Predicted> {
    let mean = |measured: &Option<Measured>| measured.map(|measured| measured.mean);
    let fixed_only = |fixed: Option<f64>| {
        Some(Predicted {
            fixed_ms: fixed?,
            ..Predicted::default()
        })
    };
    let restart = |fixed: Option<f64>, replay_per_s: &Option<Measured>| {
        let part = |amount: Option<u64>, rate: Option<f64>| match amount? {
            0 => Some(0.0),
            amount => Some(amount as f64 / rate? * 1e3),
        };
        Some(Predicted {
            fixed_ms: fixed?,
            load_ms: part(recovered.loaded_bytes, mean(&calibration.load_per_s))?,
            replay_ms: part(recovered.replayed_entries, mean(replay_per_s))?,
            install_ms: 0.0,
        })
    };
    match (measure, scenario) {
        (_, Scenario::Control) => None,
        (Measure::Service, Scenario::KillLeader | Scenario::Partition) => {
            fixed_only(mean(&calibration.failover_ms))
        }
        (Measure::Service, Scenario::KillAll | Scenario::PowerLoss) => {
            let fixed = mean(&calibration.cold_start_ms);
            restart(fixed, &calibration.replay_per_s)
        }
        // No calibration measures a restore from the archive.
        (_, Scenario::LoseEverything) => None,
        (Measure::Service, Scenario::KillFollower | Scenario::Lag) => None,
        (Measure::Restart, Scenario::Lag) => Some(Predicted {
            install_ms: recovered.received_bytes? as f64 / mean(&calibration.install_per_s)? * 1e3,
            ..Predicted::default()
        }),
        (Measure::Restart, Scenario::Partition | Scenario::KillAll | Scenario::PowerLoss) => None,
        (Measure::Restart, Scenario::KillLeader | Scenario::KillFollower) => {
            let fixed = mean(&calibration.restart_ms);
            restart(fixed, &calibration.replay_of_one_per_s)
        }
    }
}

/// Predicts a cell's mean for faults that hit all checkpoint ages uniformly. When a checkpoint becomes durable, its age
/// is the time it took to write. The age then grows by one interval, or by the time to write the next checkpoint if
/// that is longer. Returns `None` if the interval cannot be converted to entries.
pub fn expected(calibration: &Calibration, cell: &Cell, measure: Measure) -> Option<Predicted> {
    if !cell.scenario.restarts() {
        return None;
    }
    let interval = match cell.interval? {
        Interval::Entries(entries) => entries as f64,
        Interval::Seconds(seconds) => seconds * calibration.write_per_s?.mean,
        Interval::Bytes(_) | Interval::Never => return None,
    };
    let written = calibration.checkpoint_ms.zip(calibration.write_per_s);
    let while_writing = written.map_or(0.0, |(ms, rate)| ms.mean / 1e3 * rate.mean);
    let entries = while_writing + interval.max(while_writing) / 2.0;
    let loaded_bytes = if calibration.loads_nothing {
        0
    } else {
        calibration.state_bytes?.mean as u64
    };
    let typical = Recovered {
        loaded_bytes: Some(loaded_bytes),
        replayed_entries: Some(entries.round() as u64),
        ..Recovered::default()
    };
    predict(calibration, cell.scenario, measure, &typical)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn measured(mean: f64) -> Option<Measured> {
        Measured::from_values(&[mean])
    }

    fn calibration() -> Calibration {
        Calibration {
            replay_per_s: measured(100_000.0),
            replay_of_one_per_s: measured(100_000.0),
            load_per_s: measured(1e9),
            loads_nothing: false,
            write_per_s: measured(5_000.0),
            restart_ms: measured(80.0),
            cold_start_ms: measured(400.0),
            failover_ms: measured(350.0),
            install_per_s: measured(1e8),
            state_bytes: measured(5e7),
            checkpoint_ms: None,
        }
    }

    fn restart(loaded: u64, replayed: u64) -> Recovered {
        Recovered {
            loaded_bytes: Some(loaded),
            replayed_entries: Some(replayed),
            ..Recovered::default()
        }
    }

    fn total(scenario: Scenario, measure: Measure, recovered: &Recovered) -> Option<f64> {
        predict(&calibration(), scenario, measure, recovered)
            .map(|prediction| prediction.total_ms())
    }

    #[test]
    fn a_restart_loads_replays_and_joins() {
        let recovery = restart(100_000_000, 30_000);
        let predict_for = |scenario, measure| total(scenario, measure, &recovery);
        assert_eq!(
            predict_for(Scenario::KillFollower, Measure::Restart),
            Some(480.0)
        );
        assert_eq!(
            predict_for(Scenario::KillAll, Measure::Service),
            Some(800.0)
        );
        assert_eq!(
            predict_for(Scenario::KillLeader, Measure::Service),
            Some(350.0)
        );
        assert_eq!(predict_for(Scenario::KillFollower, Measure::Service), None);
    }

    #[test]
    fn replay_dominates_for_a_long_log_but_not_for_a_short_one() {
        let predict_for = |entries| {
            let recovery = restart(0, entries);
            predict(
                &calibration(),
                Scenario::KillFollower,
                Measure::Restart,
                &recovery,
            )
            .unwrap()
        };
        assert!(predict_for(8_000).is_mostly_replay() && !predict_for(7_000).is_mostly_replay());
    }

    #[test]
    fn the_time_to_install_a_snapshot_follows_from_its_size() {
        let recovery = Recovered {
            received_bytes: Some(5_000_000),
            ..Recovered::default()
        };
        assert_eq!(
            total(Scenario::Lag, Measure::Restart, &recovery),
            Some(50.0)
        );
    }

    #[test]
    fn there_is_no_prediction_without_calibration() {
        let uncalibrated = Calibration::default();
        let recovery = restart(1, 1);
        assert_eq!(
            predict(
                &uncalibrated,
                Scenario::KillAll,
                Measure::Service,
                &recovery
            ),
            None
        );
        // The load rate is not needed if nothing is loaded.
        let mut without_load_rate = calibration();
        without_load_rate.load_per_s = None;
        let predict_for = |recovery: &Recovered| {
            predict(
                &without_load_rate,
                Scenario::KillFollower,
                Measure::Restart,
                recovery,
            )
        };
        assert!(predict_for(&restart(0, 5)).is_some() && predict_for(&restart(5, 5)).is_none());
    }

    #[test]
    fn the_expected_log_is_half_an_interval_plus_the_writes_during_a_checkpoint() {
        let cell = |interval| Cell {
            number: 1,
            scenario: Scenario::KillFollower,
            settings: Default::default(),
            interval: Some(interval),
            durability: None,
            wanted: 0,
        };
        let predict_for = |interval| {
            let expected = expected(&calibration(), &cell(interval), Measure::Restart);
            expected.map(|prediction| prediction.total_ms().round())
        };
        assert_eq!(
            predict_for(Interval::Entries(20_000)),
            Some(80.0 + 50.0 + 100.0)
        );
        assert_eq!(
            predict_for(Interval::Seconds(4.0)),
            Some(80.0 + 50.0 + 100.0)
        );
        assert_eq!(predict_for(Interval::Never), None);
        // Lazy loading does not delay the recovery.
        let mut lazy = calibration();
        (lazy.load_per_s, lazy.loads_nothing) = (None, true);
        let prediction = expected(&lazy, &cell(Interval::Entries(20_000)), Measure::Restart);
        assert_eq!(
            prediction.map(|prediction| prediction.total_ms().round()),
            Some(80.0 + 100.0)
        );
        let mut slow = calibration();
        slow.checkpoint_ms = measured(1_000.0);
        let predict_for = |entries| {
            let cell = cell(Interval::Entries(entries));
            expected(&slow, &cell, Measure::Restart).map(|prediction| prediction.replay_ms.round())
        };
        // 5,000 entries arrive while a checkpoint is written, and as many again while the next one is.
        assert_eq!(predict_for(20_000), Some(150.0));
        assert_eq!(predict_for(100), Some(75.0));
    }
}
