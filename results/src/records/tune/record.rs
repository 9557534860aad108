//! The parameters of a tuning, and the record of each trial.

use super::design::{Design, Limits, Purpose};
use crate::records::recorded::Program;
use crate::records::sweep::{Cell, Durability, Interval, Measure, Repeat, Scenario, Target};
use checker::history::promises::Unit;
use serde::{Deserialize, Serialize};

/// The parameters of a tuning, which are fixed before anything runs.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Tuning {
    pub name: String,
    pub seed: u64,
    pub system: String,
    pub started: String,
    pub version: String,
    /// The command that resumes it.
    pub resume: String,
    pub program: Option<Program>,
    pub machine: Vec<(String, String)>,
    /// The interval setting, its unit, and its minimum and maximum value.
    pub setting: String,
    pub unit: Unit,
    pub from: u64,
    pub to: u64,
    pub target: Target,
    /// The fault whose recoveries the target applies to.
    pub after: Scenario,
    /// The durability that the other settings promise, if the system declares it.
    pub durability: Option<Durability>,
    /// Time limit for all trials together.
    pub budget_s: f64,
    /// Requested writes per second.
    pub aimed_per_s: f64,
    /// Size of a written value, used to convert log bytes to entries.
    pub write_bytes: u64,
    /// Limits on the costs.
    #[serde(default)]
    pub limits: Limits,
    /// `None` in tunings of earlier versions, whose runs differed in more than the setting.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub design: Option<Design>,
    /// The trials, which are stored separately in `trials.jsonl`.
    #[serde(skip)]
    pub trials: Vec<Trial>,
}

/// One run, one restart, or the writing of one state.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Trial {
    /// Its scenario and settings. Cells are numbered from 1 across all trials.
    pub cell: Cell,
    /// The value of the interval; `None` if checkpoints were disabled.
    pub number: Option<u64>,
    /// Its duration, including all overhead.
    pub seconds: f64,
    pub repeat: Repeat,
    /// Its role in the design, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub purpose: Option<Purpose>,
}

impl Tuning {
    /// Returns the duration that the RTO applies to.
    pub fn measure(&self) -> Measure {
        self.after.measure()
    }

    /// Returns the trials with the fault that the target applies to.
    pub fn trials_of_target(&self) -> impl Iterator<Item = &Trial> {
        let trials = self.trials.iter();
        trials.filter(|trial| trial.cell.scenario == self.after)
    }

    pub fn interval(&self, number: u64) -> Interval {
        self.unit.interval(number)
    }

    /// Formats a value of the setting, as in `checkpoint.every=20000`.
    pub fn assignment(&self, number: u64) -> String {
        format!("{}={}", self.setting, self.unit.text(number))
    }

    /// Returns the remaining time, in seconds.
    pub fn left_s(&self) -> f64 {
        self.budget_s - self.trials.iter().map(|trial| trial.seconds).sum::<f64>()
    }
}
