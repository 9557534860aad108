//! Fits recovery time to log length with one line through the recoveries of all settings. The work of a restart depends
//! on the log that it finds, not on the setting that produced that log.
//!
//! A restart without a checkpoint is corrected by adding the mean load time.

use crate::analysis::statistics::line::{self, Line};
use crate::analysis::statistics::{bisect, mean, student, variance};
use crate::records::sweep::{Interval, Recovered};
use crate::records::tune::{Trial, Tuning};
use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Model {
    /// Recovery time in milliseconds as a function of the number of log entries.
    pub line: Line,
    /// Mean of the log lengths, and the sum of their squared distances from it.
    mean_entries: f64,
    spread: f64,
    /// Entries committed per second of load.
    pub write_per_s: f64,
    /// Time to write a checkpoint. The writes during that time must be replayed too.
    pub checkpoint_ms: f64,
    /// The longest log that was replayed.
    pub longest: f64,
    write_bytes: f64,
}

/// A target is met if this share of recoveries finishes within it.
pub const SHARE: f64 = 0.95;
/// Minimum number of points for estimating the error of the line.
const MIN_POINTS: usize = 4;

impl Model {
    /// Returns `None` if there are too few recoveries, or all logs have the same length.
    pub fn fit(tuning: &Tuning) -> Option<Self> {
        let measure = tuning.measure();
        let trials = || tuning.trials_of_target();
        let recoveries = || trials().flat_map(|trial| &trial.repeat.recoveries);
        let write_per_s = write_per_s(tuning);
        let load = |recovery: &Recovered| {
            let ms = recovery.phases_ms.get("load").copied();
            ms.filter(|_| recovery.loaded_bytes.is_some_and(|bytes| bytes > 0))
        };
        let loads: Vec<f64> = recoveries().filter_map(load).collect();
        let mean_load = mean(&loads).unwrap_or_default();
        let points: Vec<(f64, f64)> = trials()
            .flat_map(|trial| {
                trial
                    .repeat
                    .recoveries
                    .iter()
                    .map(move |recovery| (trial, recovery))
            })
            .filter_map(|(trial, recovery)| {
                let missing = match load(recovery) {
                    Some(_) => 0.0,
                    None => mean_load,
                };
                Some((
                    log_length(tuning, trial, recovery)?,
                    measure.value_in(recovery)?.reading().known() + missing,
                ))
            })
            .collect();
        if points.len() < MIN_POINTS {
            return None;
        }
        let fitted = line::fit(&points)?;
        let line = if fitted.slope > 0.0 {
            fitted
        } else {
            // The log has no effect, so only the mean and the scatter remain.
            let times: Vec<f64> = points.iter().map(|(_, ms)| *ms).collect();
            Line {
                slope: 0.0,
                intercept: mean(&times)?,
                residual: variance(&times).map(f64::sqrt),
                r_squared: 0.0,
                ..fitted
            }
        };
        let entries: Vec<f64> = points.iter().map(|(entries, _)| *entries).collect();
        let mean_entries = mean(&entries)?;
        let costs = || tuning.trials.iter().map(|trial| &trial.repeat.cost);
        Some(Self {
            line,
            mean_entries,
            spread: entries
                .iter()
                .map(|length| (length - mean_entries).powi(2))
                .sum(),
            write_per_s,
            checkpoint_ms: costs()
                .filter_map(|cost| cost.checkpoint_ms)
                .fold(0.0, f64::max),
            longest: entries.into_iter().fold(0.0, f64::max),
            write_bytes: tuning.write_bytes.max(1) as f64,
        })
    }

    /// Returns the mean recovery time for a log of this many entries.
    pub fn expected_ms(&self, entries: f64) -> f64 {
        self.line.at(entries)
    }

    /// Returns the share of recoveries that finish within `ms`, for logs that are uniformly distributed up to
    /// `longest`.
    pub fn share_within(&self, ms: f64, longest: f64) -> f64 {
        const AGES: u32 = 24;
        let n = self.line.n as f64;
        let residual = self.line.residual.unwrap_or_default().max(1e-6);
        let at = |entries: f64| {
            let leverage = (entries - self.mean_entries).powi(2) / self.spread;
            let standard_error = residual * (1.0 + 1.0 / n + leverage).sqrt();
            student::cdf((ms - self.expected_ms(entries)) / standard_error, n - 2.0)
        };
        let ages = (0..AGES).map(|age| (f64::from(age) + 0.5) / f64::from(AGES));
        ages.map(|age| at(age * longest)).sum::<f64>() / f64::from(AGES)
    }

    /// Returns the 95th percentile of the recovery time.
    pub fn likely_ms(&self, longest: f64) -> f64 {
        let max = 10.0 * self.expected_ms(longest).max(1.0);
        bisect((0.0, max), 24, |ms| self.share_within(ms, longest) < SHARE).0
    }

    /// Returns the longest log with which `share` of the recoveries finish within `ms`, or `None` if even an empty log
    /// is too slow.
    pub fn longest_within(&self, ms: f64, share: f64) -> Option<f64> {
        let meets_target = |longest: f64| self.share_within(ms, longest) >= share;
        if !meets_target(0.0) {
            return None;
        }
        let mut max = self.longest.max(1.0);
        while meets_target(max) {
            max *= 2.0;
            // The log length has no measurable effect.
            if max > 100.0 * self.longest.max(1.0) {
                return Some(max);
            }
        }
        Some(bisect((0.0, max), 24, meets_target).0)
    }

    /// Returns the longest log that a restart can find: one interval, plus the writes while the next checkpoint is
    /// written.
    pub fn log_of(&self, interval: Interval) -> f64 {
        entries_in(interval, self.write_per_s, self.write_bytes) + self.entries_during_checkpoint()
    }

    fn entries_during_checkpoint(&self) -> f64 {
        self.checkpoint_ms / 1e3 * self.write_per_s
    }

    /// Returns the unrounded value of the setting whose log is at most this long.
    pub fn number_of(&self, tuning: &Tuning, entries: f64) -> f64 {
        let entries = entries - self.entries_during_checkpoint();
        match tuning.interval(1) {
            Interval::Bytes(_) => entries * self.write_bytes,
            Interval::Seconds(_) => entries / self.write_per_s,
            Interval::Entries(_) | Interval::Never => entries,
        }
    }

    /// Returns the seconds between two checkpoints at the measured write rate.
    pub fn seconds_of(&self, interval: Interval) -> f64 {
        match interval {
            Interval::Seconds(seconds) => seconds,
            Interval::Never => f64::INFINITY,
            _ => (self.log_of(interval) - self.entries_during_checkpoint()) / self.write_per_s,
        }
    }
}

/// Returns the number of entries that a restart replayed, as the system reports it or from its observed checkpoints.
/// Failing that, it is estimated from the uptime, because such systems usually write a checkpoint when they start.
pub fn log_length(tuning: &Tuning, trial: &Trial, recovery: &Recovered) -> Option<f64> {
    if let Some(entries) = recovery.replayed_entries.or(recovery.age_entries) {
        return Some(entries as f64);
    }
    let written = recovery.calm_ms? / 1e3 * write_per_s(tuning);
    let interval = trial.cell.interval.unwrap_or(Interval::Never);
    let write_bytes = tuning.write_bytes.max(1) as f64;
    Some(written % entries_in(interval, write_per_s(tuning), write_bytes))
}

fn entries_in(interval: Interval, write_per_s: f64, write_bytes: f64) -> f64 {
    match interval {
        Interval::Entries(entries) => entries as f64,
        Interval::Bytes(bytes) => bytes as f64 / write_bytes,
        Interval::Seconds(seconds) => seconds * write_per_s,
        Interval::Never => f64::INFINITY,
    }
}

/// Returns the measured entries per second, or the rate of the load if the system does not report them.
fn write_per_s(tuning: &Tuning) -> f64 {
    let rates = tuning
        .trials
        .iter()
        .map(|trial| trial.repeat.cost.entries_per_s);
    let known: Vec<f64> = rates.filter(|rate| *rate > 0.0).collect();
    mean(&known).unwrap_or(tuning.aimed_per_s).max(1.0)
}
