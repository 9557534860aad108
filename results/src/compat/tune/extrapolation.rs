//! Extrapolates the measured speeds to larger states and rarer failures. Unlike `prediction`, it does not test the
//! result.
//!
//! A recovery takes a fixed time, plus loading the checkpoint, plus replaying the log. The optimum interval for a mean
//! time between failures M is T* = sqrt(2 C M r/w), as in a sweep. The cost C is taken to be the whole time of writing
//! a checkpoint, so T* is an upper bound.

use super::model::Model;
use crate::records::sweep::Recovered;
use crate::records::tune::Tuning;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Extrapolation {
    /// Checkpoint bytes that a restart loads per second while all servers restart on one machine. It is 0 if the store
    /// loads lazily, and `states` is then empty.
    pub load_per_s: f64,
    pub states: Vec<State>,
    pub failures: Vec<Failures>,
}

/// The recovery of a state of this size with the chosen setting.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct State {
    pub bytes: u64,
    pub load_ms: f64,
    /// Recovery time with a log of half an interval.
    pub recovery_ms: f64,
}

/// The consequences of a mean time between failures.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Failures {
    pub apart_s: f64,
    /// Upper bound for the optimum checkpoint interval.
    pub optimum_s: f64,
    /// Downtime per year with the chosen setting.
    pub away_in_a_year_s: f64,
}

const YEAR: f64 = 365.25 * 86_400.0;
const FAILURE_INTERVALS_S: [f64; 3] = [86_400.0, 30.0 * 86_400.0, YEAR];
const STATES: [u64; 4] = [1 << 28, 1 << 30, 100 << 30, 1 << 40];

impl Extrapolation {
    /// Returns `None` if the system does not report what it loaded. `log` is the longest log of the chosen setting.
    pub fn new(tuning: &Tuning, model: &Model, log: f64) -> Option<Self> {
        let trials = tuning.trials_of_target();
        let recoveries: Vec<&Recovered> =
            trials.flat_map(|trial| &trial.repeat.recoveries).collect();
        let reports_load = |recovery: &&Recovered| recovery.loaded_bytes.is_some();
        if !recoveries.iter().any(reports_load) {
            return None;
        }
        let load = |recovery: &Recovered| {
            let bytes = recovery.loaded_bytes.filter(|bytes| *bytes > 0)? as f64;
            Some((bytes, *recovery.phases_ms.get("load")?))
        };
        let loads: Vec<(f64, f64)> = recoveries.into_iter().filter_map(load).collect();
        let (bytes, ms) = loads
            .iter()
            .fold((0.0, 0.0), |(a, b), (bytes, ms)| (a + bytes, b + ms));
        let per_ms = if ms > 0.0 { bytes / ms } else { 0.0 };
        let mean_load_ms = ms / loads.len().max(1) as f64;
        let typical_ms = model.expected_ms(log / 2.0);
        let states = STATES.map(|bytes| {
            let load_ms = bytes as f64 / per_ms;
            State {
                bytes,
                load_ms,
                recovery_ms: typical_ms - mean_load_ms + load_ms,
            }
        });
        let replay_per_s = 1e3 / model.line.slope;
        let failures = FAILURE_INTERVALS_S.map(|apart_s| Failures {
            apart_s,
            optimum_s: (2.0 * model.checkpoint_ms / 1e3 * apart_s * replay_per_s
                / model.write_per_s)
                .sqrt(),
            away_in_a_year_s: YEAR / apart_s * typical_ms / 1e3,
        });
        Some(Self {
            load_per_s: per_ms * 1e3,
            states: if ms > 0.0 {
                states.to_vec()
            } else {
                Vec::new()
            },
            failures: if model.line.slope > 0.0 {
                failures.to_vec()
            } else {
                Vec::new()
            },
        })
    }
}
