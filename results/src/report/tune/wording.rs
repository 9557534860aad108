//! Formats the result of a tuning as sentences.

use super::{Report, uncontrolled};
use crate::amounts::{count, duration};
use crate::report::recommendation;
use crate::sweep::{Durability, Scenario};
use crate::tune::{Sizing, Tradeoff, Tuning, TuningResult};

/// Returns the words that complete "recovery from".
pub(super) fn fault_name(scenario: Scenario) -> &'static str {
    match scenario {
        Scenario::KillAll => "the loss of all servers",
        Scenario::PowerLoss => "a power loss",
        Scenario::KillLeader => "the loss of the leader",
        Scenario::KillFollower => "the restart of a follower",
        Scenario::Partition => "a partitioned leader",
        Scenario::Lag => "a follower's absence",
        Scenario::LoseEverything | Scenario::Control => "a fault",
    }
}

pub(super) fn sentences(tuning: &Tuning, sizing: &Sizing, tradeoff: &Tradeoff) -> Vec<String> {
    let result = &tradeoff.answer;
    let warning = recommendation::violations(result.violations.len());
    let mut lines = Vec::from_iter(
        warning.map(|warning| format!("{warning} See {}.", result.violations.join(", "))),
    );
    lines.extend(match Report::new(tuning, sizing, tradeoff) {
        Some(report) => report.sentences(),
        None => uncontrolled::sentences(tuning, result),
    });
    let has_curve = tradeoff
        .points
        .iter()
        .any(|point| point.power_loss.is_some());
    if !has_curve || result.loss.is_some() {
        lines.extend(loss(tuning, result));
    }
    lines
}

pub(super) fn out_of_time(tuning: &Tuning) -> String {
    format!(
        "The time ran out before there was an answer. To continue: {} --for 10m",
        tuning.resume
    )
}

fn loss(tuning: &Tuning, result: &TuningResult) -> Vec<String> {
    if tuning.target.rpo_s.is_none() {
        return Vec::new();
    }
    let promised = match tuning.durability {
        Some(Durability::Always) => {
            "The settings promise that a power loss loses no acknowledged write."
        }
        Some(Durability::WithinSeconds(_)) => {
            "The settings promise that a power loss stays within the RPO."
        }
        Some(Durability::Checkpointed) => {
            "A power loss loses all writes since the last checkpoint, so the RPO also bounds the interval."
        }
        None => "The settings of this system do not declare what a power loss may lose.",
    };
    let observed = match result.loss {
        None => "No power loss was tested.".to_owned(),
        Some(loss) if loss.lost == 0 => format!(
            "A power loss was tested {}: none of {} acknowledged writes was lost.",
            times(loss.runs),
            count(loss.acknowledged)
        ),
        Some(loss) => format!(
            "A power loss was tested {}: {} of {} acknowledged writes were lost, spanning {}.",
            times(loss.runs),
            count(loss.lost),
            count(loss.acknowledged),
            duration(loss.seconds * 1e3)
        ),
    };
    vec![format!("{promised} {observed}")]
}

fn times(n: u64) -> String {
    match n {
        1 => "once".to_owned(),
        n => format!("{n} times"),
    }
}
