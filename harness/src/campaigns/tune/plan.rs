//! Plans the next run of a tuning that an earlier version started without a design. The plan depends only on the
//! recorded runs, so an interruption does not change it.

use results::sweep::{Durability, Interval, Scenario};
use results::tune::{Model, SettingRuns, Tuning, TuningResult};
use std::time::Duration;

#[doc(hidden)]
pub use crate::compat::campaigns_tune_plan::*;

/// A planned run.
#[derive(Clone, Debug, PartialEq)]
pub struct PlannedTrial {
    /// The value of the setting; `None` disables checkpoints.
    pub number: Option<u64>,
    pub scenario: Scenario,
    pub faults: u32,
    /// Minimum time between two faults. A random time of up to `spread` is added.
    pub gap: Duration,
    pub spread: Duration,
    pub why: String,
}

/// Number of recoveries needed to confirm a setting, and to show that the next cheaper one misses the target.
const CONFIRMING_RECOVERIES: u64 = 20;
const MIN_RECOVERIES: u64 = 8;
/// Maximum number of faults in one run.
const MAX_FAULTS: u32 = 10;
/// Time from a recovery to the next fault.
const GAP: Duration = Duration::from_millis(1_500);
/// Expected downtime and recovery time of a fault.
const FAULT_TIME: Duration = Duration::from_millis(1_600);
/// Number of faults in the first run, in which the log grows from fault to fault.
const FIRST_RUN_FAULTS: u32 = 8;
/// Shares of the budget for the load of the first run, and of any other.
const FIRST_RUN_SHARE: f64 = 0.18;
const RUN_SHARE: f64 = 0.25;
/// The next cheaper setting is chosen so that this share of its recoveries should meet the target. It then mostly
/// misses, even if the machine becomes a little faster.
const CHEAPER_SHARE: f64 = 0.25;
const MAX_MISSING_SHARE: f64 = 0.35;
/// Minimum and maximum ratio of its interval to the recommended one.
const CHEAPER_RATIO: (f64, f64) = (1.5, 10.0);
/// A setting that was tried is kept if it is at least this share of what the model would now choose.
const MIN_REUSE_SHARE: f64 = 0.6;
/// Share of recoveries that should finish in time, slightly more than the target requires.
const SHARE: f64 = 0.97;
/// Share of the RTO that is aimed for, because the machine may be slower at another time.
const RTO_SHARE: f64 = 0.8;
const FALLBACK_SHARE: f64 = 0.9;

/// Returns the next run that fits into the time, or `None` if the tuning is done. `overhead` is the time that a run
/// needs besides its load.
pub fn next(tuning: &Tuning, overhead: Duration) -> Option<PlannedTrial> {
    let planner = Planner {
        tuning,
        left: tuning.left_s() - overhead.as_secs_f64(),
        result: TuningResult::new(tuning),
    };
    planner.next()
}

/// Returns how many intervals the random pauses before this many faults take: the mean plus two standard deviations.
fn intervals(faults: u32) -> f64 {
    let n = f64::from(faults);
    n / 2.0 + 2.0 * (n / 12.0).sqrt()
}

struct Planner<'a> {
    tuning: &'a Tuning,
    /// Seconds that remain for the load of a run.
    left: f64,
    result: TuningResult,
}

impl Planner<'_> {
    fn next(&self) -> Option<PlannedTrial> {
        let Some(model) = &self.result.model else {
            return self.growing_log_trial();
        };
        let Some(number) = self.candidate(model) else {
            return self.shortest(model);
        };
        let cheaper = self.cheaper(model, number);
        let first = [
            (number, 1, "testing the candidate setting"),
            (cheaper, 1, "testing a longer interval"),
            (number, MIN_RECOVERIES, "repeating the candidate setting"),
        ];
        let then = [
            (
                number,
                CONFIRMING_RECOVERIES,
                "confirming the candidate setting",
            ),
            (
                cheaper,
                MIN_RECOVERIES,
                "confirming that a longer interval misses the target",
            ),
        ];
        let next_incomplete = |steps: &[(u64, u64, &str)]| {
            let found = |number| self.tried(number).map_or(0, |runs| runs.waited.n);
            let mut steps = steps.iter().filter(|(at, min, _)| found(*at) < *min);
            steps.find_map(|(at, _, why)| self.attempt(model, *at, why))
        };
        let needs_loss_trial = self.tuning.target.rpo_s.is_some() && self.result.loss.is_none();
        next_incomplete(&first)
            .or_else(|| needs_loss_trial.then(|| self.power_loss(number)).flatten())
            .or_else(|| next_incomplete(&then))
    }

    /// Returns the next setting that should miss the target, preferring one that was already tried.
    fn cheaper(&self, model: &Model, number: u64) -> u64 {
        let target = self.tuning.target.rto_ms.unwrap_or(f64::INFINITY);
        let [min, max] = [CHEAPER_RATIO.0, CHEAPER_RATIO.1].map(|times| number as f64 * times);
        let misses = |runs: &&SettingRuns| {
            let log = model.log_of(self.tuning.interval(runs.number));
            (min..=max).contains(&(runs.number as f64))
                && model.share_within(target, log) <= MAX_MISSING_SHARE
        };
        if let Some(runs) = self.result.tried.iter().find(misses) {
            return runs.number;
        }
        let longest = model.longest_within(target, CHEAPER_SHARE);
        let desired = longest.map_or(min, |longest| model.number_of(self.tuning, longest));
        // At a low write rate, a run may be too short for that interval. Use about the longest that it can cover.
        let desired = desired.min(0.94 * self.max_interval(model, 1));
        results::tune::two_digits(desired.clamp(min, max)).min(self.tuning.to)
    }

    fn tried(&self, number: u64) -> Option<&SettingRuns> {
        let mut tried = self.result.tried.iter();
        tried.find(|runs| runs.number == number)
    }

    /// Plans the first run, in which the log grows from fault to fault with as few checkpoints as possible.
    fn growing_log_trial(&self) -> Option<PlannedTrial> {
        // Give up after two runs without a model.
        if self.tuning.trials.len() >= 2 {
            return None;
        }
        let load = (self.tuning.budget_s * FIRST_RUN_SHARE).min(self.left);
        let max = (load / (GAP + FAULT_TIME).as_secs_f64()) as u32;
        let faults = max.min(FIRST_RUN_FAULTS);
        let gap = Duration::try_from_secs_f64(load / f64::from(faults.max(1))).ok()?;
        // The fit needs several points.
        (faults >= FIRST_RUN_FAULTS / 2).then(|| PlannedTrial {
            number: None,
            scenario: self.tuning.after,
            faults,
            gap: gap - FAULT_TIME,
            spread: Duration::ZERO,
            why: "measuring replay time with a growing log".into(),
        })
    }

    /// Returns the longest interval that should meet the target, preferring one that was already tried.
    fn candidate(&self, model: &Model) -> Option<u64> {
        let target = self.tuning.target.rto_ms?;
        // Longer intervals do not fit into the time.
        let max_feasible = self.max_interval(model, 5);
        let tried = self.result.tried.iter().rev();
        let mut tried = tried.filter(|runs| runs.number as f64 <= max_feasible);
        // A fit through few points may be too uncertain to allow any log. Further runs will improve it.
        let longest = [target * RTO_SHARE, target]
            .into_iter()
            .filter_map(|target| model.longest_within(target, SHARE))
            .find(|longest| *longest > model.longest / 10.0)
            .or_else(|| model.longest_within(target, FALLBACK_SHARE));
        let ideal = longest.and_then(|longest| model.setting_for(self.tuning, longest));
        let desired = ideal.map(|ideal| (ideal as f64).min(max_feasible));
        match tried.find(|runs| runs.seems_to_meet() && !self.result.contradicts(runs)) {
            Some(runs) if runs.waited.n >= MIN_RECOVERIES => Some(runs.number),
            Some(runs)
                if desired
                    .is_none_or(|desired| runs.number as f64 >= desired * MIN_REUSE_SHARE) =>
            {
                Some(runs.number)
            }
            _ => {
                let number = results::tune::two_digits(desired?).max(self.min_interval(model));
                (number >= self.tuning.from).then_some(number)
            }
        }
    }

    /// Returns the longest interval for which a run can have this many faults at all checkpoint ages.
    fn max_interval(&self, model: &Model, faults: u32) -> f64 {
        let fixed = f64::from(faults) * (GAP + FAULT_TIME).as_secs_f64();
        let load = self.tuning.budget_s * RUN_SHARE;
        let seconds = ((load - fixed) / intervals(faults)).max(1.0);
        match self.tuning.interval(1) {
            Interval::Seconds(_) => seconds,
            _ => {
                let entries = seconds * model.write_per_s;
                model.number_of(self.tuning, entries + model.log_of(Interval::Entries(0)))
            }
        }
    }

    /// Plans a run with the shortest interval, to show the best possible recovery when no setting should meet the
    /// target.
    fn shortest(&self, model: &Model) -> Option<PlannedTrial> {
        let min = self.min_interval(model);
        let near = |runs: &&SettingRuns| runs.number <= min.saturating_mul(2);
        match self.result.tried.first().filter(near) {
            Some(runs) if runs.waited.n >= MIN_RECOVERIES => None,
            Some(runs) => self.attempt(
                model,
                runs.number,
                "confirming the fastest possible recovery",
            ),
            _ => self.attempt(model, min, "measuring the fastest possible recovery"),
        }
    }

    /// Returns the interval below which more checkpoints make no measurable difference.
    fn min_interval(&self, model: &Model) -> u64 {
        let tenth = 0.1 * model.expected_ms(0.0) / model.line.slope.max(1e-9);
        let number = model.number_of(self.tuning, tenth.min(model.write_per_s));
        self.tuning.from.max(results::tune::two_digits(number))
    }

    fn attempt(&self, model: &Model, number: u64, why: &str) -> Option<PlannedTrial> {
        let period = model.seconds_of(self.tuning.interval(number));
        let load = (self.tuning.budget_s * RUN_SHARE).min(self.left);
        let duration = |faults: u32| {
            f64::from(faults) * (GAP + FAULT_TIME).as_secs_f64() + period * intervals(faults)
        };
        let faults = (1..=MAX_FAULTS)
            .rev()
            .find(|faults| duration(*faults) <= load)?;
        Some(PlannedTrial {
            number: Some(number),
            scenario: self.tuning.after,
            faults,
            gap: GAP,
            spread: Duration::from_secs_f64(period.min(load)),
            why: why.to_owned(),
        })
    }

    fn power_loss(&self, number: u64) -> Option<PlannedTrial> {
        let load = Duration::from_secs(8);
        let possible = self.tuning.durability != Some(Durability::Checkpointed)
            && self.left >= load.as_secs_f64();
        possible.then(|| PlannedTrial {
            number: Some(number),
            scenario: Scenario::PowerLoss,
            faults: 1,
            gap: GAP,
            spread: Duration::from_secs(3),
            why: "measuring the writes lost in a power loss".into(),
        })
    }
}
