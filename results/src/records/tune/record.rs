//! What a tuning is asked, and what its runs brought.

use super::design::{Design, Limits, Purpose};
use crate::records::recorded::Program;
use crate::records::sweep::{Cell, Durability, Interval, Measure, Repeat, Scenario, Target};
use checker::history::promises::Unit;
use serde::{Deserialize, Serialize};

/// What is settled before anything runs.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Tuning {
    pub name: String,
    pub seed: u64,
    pub system: String,
    pub started: String,
    pub version: String,
    /// The command that goes on with it.
    pub resume: String,
    pub program: Option<Program>,
    pub machine: Vec<(String, String)>,
    /// The setting that is looked for, what its number counts, and the least and the most that it may be.
    pub setting: String,
    pub unit: Unit,
    pub from: u64,
    pub to: u64,
    pub target: Target,
    /// The target is about recoveries from this.
    pub after: Scenario,
    /// What the other settings promise of a loss of power, if the system tells.
    pub durability: Option<Durability>,
    /// What all runs together may take.
    pub budget_s: f64,
    /// Writes in a second that the load aims at.
    pub aimed_per_s: f64,
    /// Bytes of a write of the load: turns bytes of log into entries.
    pub write_bytes: u64,
    /// Targets besides those of recovery.
    #[serde(default)]
    pub limits: Limits,
    /// Absent in tunings of earlier versions, whose runs differed in more than the setting.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub design: Option<Design>,
    /// Kept in a file of its own.
    #[serde(skip)]
    pub trials: Vec<Trial>,
}

/// One run, one restart, or the writing of one state.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Trial {
    /// Its scenario and its setting; counts from 1 over all runs.
    pub cell: Cell,
    /// The number that the setting had; absent where no checkpoint was to come.
    pub number: Option<u64>,
    /// How long it took, with all that belongs to a run.
    pub seconds: f64,
    pub repeat: Repeat,
    /// Its place in the design, where there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub purpose: Option<Purpose>,
}

impl Tuning {
    /// What the target is about.
    pub fn measure(&self) -> Measure {
        self.after.measure()
    }

    /// Those of the fault that the target is for.
    pub fn trials_of_target(&self) -> impl Iterator<Item = &Trial> {
        let trials = self.trials.iter();
        trials.filter(|trial| trial.cell.scenario == self.after)
    }

    pub fn interval(&self, number: u64) -> Interval {
        self.unit.interval(number)
    }

    /// `checkpoint.every=20000`.
    pub fn assignment(&self, number: u64) -> String {
        format!("{}={}", self.setting, self.unit.text(number))
    }

    /// What is left of the budget.
    pub fn left_s(&self) -> f64 {
        self.budget_s - self.trials.iter().map(|trial| trial.seconds).sum::<f64>()
    }
}
