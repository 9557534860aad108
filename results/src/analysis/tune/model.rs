//! How long a recovery takes for the log that it replays: a straight line through all recoveries of all settings, since
//! what a restart has to do depends on the log that it finds and not on the setting that made it so long.
//!
//! A restart that had no checkpoint to load counts as if it had taken the mean time of loading one.

use crate::analysis::statistics::line::{self, Line};
use crate::analysis::statistics::{bisect, mean, student, variance};
use crate::records::sweep::{Interval, Recovered};
use crate::records::tune::{Trial, Tuning};
use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Model {
    /// Milliseconds over entries of the log.
    pub line: Line,
    /// Mean of the log lengths, and the sum of their squared distances from it.
    mean_entries: f64,
    spread: f64,
    /// Entries committed in a second of load.
    pub write_per_s: f64,
    /// What comes while a checkpoint is written has to be replayed, too.
    pub checkpoint_ms: f64,
    /// The longest log that was replayed.
    pub longest: f64,
    write_bytes: f64,
}

/// A target is met if this share of recoveries ends within it.
pub const SHARE: f64 = 0.95;
/// A line through fewer says nothing of how far it is off.
const FEWEST: usize = 4;

impl Model {
    /// `None` where too few recoveries ended, or all logs were of one length.
    pub fn of(tuning: &Tuning) -> Option<Self> {
        let measure = tuning.measure();
        let trials = || tuning.trials_of_target();
        let recoveries = || trials().flat_map(|trial| &trial.repeat.recoveries);
        let write_per_s = write_per_s(tuning);
        let load = |one: &Recovered| {
            let ms = one.phases_ms.get("load").copied();
            ms.filter(|_| one.loaded_bytes.is_some_and(|bytes| bytes > 0))
        };
        let loads: Vec<f64> = recoveries().filter_map(load).collect();
        let mean_load = mean(&loads).unwrap_or_default();
        let points: Vec<(f64, f64)> = trials()
            .flat_map(|trial| trial.repeat.recoveries.iter().map(move |one| (trial, one)))
            .filter_map(|(trial, one)| {
                let missing = match load(one) {
                    Some(_) => 0.0,
                    None => mean_load,
                };
                Some((
                    log_length(tuning, trial, one)?,
                    measure.of(one)?.reading().known() + missing,
                ))
            })
            .collect();
        if points.len() < FEWEST {
            return None;
        }
        let fitted = line::fit(&points)?;
        let line = match fitted.slope > 0.0 {
            true => fitted,
            // A log that makes nothing longer: what is left is their scatter.
            false => {
                let times: Vec<f64> = points.iter().map(|(_, ms)| *ms).collect();
                Line {
                    slope: 0.0,
                    intercept: mean(&times)?,
                    residual: variance(&times).map(f64::sqrt),
                    r_squared: 0.0,
                    ..fitted
                }
            }
        };
        let entries: Vec<f64> = points.iter().map(|(entries, _)| *entries).collect();
        let mean_entries = mean(&entries)?;
        let costs = || tuning.trials.iter().map(|trial| &trial.repeat.cost);
        Some(Self {
            line,
            mean_entries,
            spread: entries.iter().map(|one| (one - mean_entries).powi(2)).sum(),
            write_per_s,
            checkpoint_ms: costs()
                .filter_map(|cost| cost.checkpoint_ms)
                .fold(0.0, f64::max),
            longest: entries.into_iter().fold(0.0, f64::max),
            write_bytes: tuning.write_bytes.max(1) as f64,
        })
    }

    /// On average, with a log of so many entries.
    pub fn expected_ms(&self, entries: f64) -> f64 {
        self.line.at(entries)
    }

    /// The share of recoveries that end within a time, where faults come at random and logs are up to so long.
    pub fn share_within(&self, ms: f64, longest: f64) -> f64 {
        const AGES: u32 = 24;
        let n = self.line.n as f64;
        let residual = self.line.residual.unwrap_or_default().max(1e-6);
        let at = |entries: f64| {
            let away = (entries - self.mean_entries).powi(2) / self.spread;
            let off = residual * (1.0 + 1.0 / n + away).sqrt();
            student::below((ms - self.expected_ms(entries)) / off, n - 2.0)
        };
        let ages = (0..AGES).map(|age| (f64::from(age) + 0.5) / f64::from(AGES));
        ages.map(|age| at(age * longest)).sum::<f64>() / f64::from(AGES)
    }

    /// 95 of 100 recoveries end within this.
    pub fn likely_ms(&self, longest: f64) -> f64 {
        let most = 10.0 * self.expected_ms(longest).max(1.0);
        bisect((0.0, most), 24, |ms| self.share_within(ms, longest) < SHARE).0
    }

    /// The longest log with which a share of recoveries ends within a time; `None` where not even an empty one will do.
    pub fn longest_within(&self, ms: f64, share: f64) -> Option<f64> {
        let does = |longest: f64| self.share_within(ms, longest) >= share;
        if !does(0.0) {
            return None;
        }
        let mut most = self.longest.max(1.0);
        while does(most) {
            most *= 2.0;
            // It does not matter how long it is, as far as anybody could tell.
            if most > 100.0 * self.longest.max(1.0) {
                return Some(most);
            }
        }
        Some(bisect((0.0, most), 24, does).0)
    }

    /// The log that a restart may find at the most: that of an interval, and what comes while the next checkpoint is
    /// written.
    pub fn log_of(&self, interval: Interval) -> f64 {
        entries_in(interval, self.write_per_s, self.write_bytes) + self.while_written()
    }

    fn while_written(&self) -> f64 {
        self.checkpoint_ms / 1e3 * self.write_per_s
    }

    /// The number of a setting whose log is at most so long, as a fraction.
    pub fn number_of(&self, tuning: &Tuning, entries: f64) -> f64 {
        let entries = entries - self.while_written();
        match tuning.interval(1) {
            Interval::Bytes(_) => entries * self.write_bytes,
            Interval::Seconds(_) => entries / self.write_per_s,
            Interval::Entries(_) | Interval::Never => entries,
        }
    }

    /// From one checkpoint to the next, at the load of the runs.
    pub fn seconds_of(&self, interval: Interval) -> f64 {
        match interval {
            Interval::Seconds(seconds) => seconds,
            Interval::Never => f64::INFINITY,
            _ => (self.log_of(interval) - self.while_written()) / self.write_per_s,
        }
    }
}

/// What the restart had to replay, as the system says it, as its checkpoints were seen to come, or else as long as it had
/// run: systems that tell neither mostly write a checkpoint when they start.
pub fn log_length(tuning: &Tuning, trial: &Trial, one: &Recovered) -> Option<f64> {
    if let Some(entries) = one.replayed_entries.or(one.age_entries) {
        return Some(entries as f64);
    }
    let written = one.calm_ms? / 1e3 * write_per_s(tuning);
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

/// Entries committed in a second, as seen; of a system that does not tell, as the load aims at.
fn write_per_s(tuning: &Tuning) -> f64 {
    let rates = tuning
        .trials
        .iter()
        .map(|trial| trial.repeat.cost.entries_per_s);
    let known: Vec<f64> = rates.filter(|rate| *rate > 0.0).collect();
    mean(&known).unwrap_or(tuning.aimed_per_s).max(1.0)
}
