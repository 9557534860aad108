//! Formats the result of a tuning as sentences.

use super::controlled::DesignReport;
use crate::amounts::{count, duration};
use crate::report::recommendation;
use crate::report::sweep::wording;
use crate::sweep::{Durability, Scenario};
use crate::tune::{Outcome, SettingRuns, Sizing, Tradeoff, Tuning, TuningResult};

/// The additional records and findings of a tuning that starts from the user's state size.
pub(super) type SizedFindings<'a> = (&'a Sizing, &'a Tradeoff);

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

pub(super) fn sentences(
    tuning: &Tuning,
    result: &TuningResult,
    sized: Option<SizedFindings<'_>>,
) -> Vec<String> {
    let target = wording::target(tuning.target);
    let after = fault_name(tuning.after);
    let warning = recommendation::violations(result.violations.len());
    let mut lines = Vec::from_iter(
        warning.map(|warning| format!("{warning} See {}.", result.violations.join(", "))),
    );
    if let Some(report) = DesignReport::new(tuning, result, sized) {
        lines.extend(report.sentences());
        let has_curve = sized
            .is_some_and(|(_, found)| found.points.iter().any(|point| point.power_loss.is_some()));
        if !has_curve || result.loss.is_some() {
            lines.extend(loss(tuning, result));
        }
        return lines;
    }
    match (result.outcome, result.chosen()) {
        (Outcome::Found, Some(chosen)) => {
            lines.push(format!("{} meets {target}.", chosen.assignment));
            lines.push(evidence(tuning, chosen, after));
            lines.push(cheaper_sentence(tuning, result, chosen));
        }
        (Outcome::Impossible, _) => {
            let min = result.tried.first();
            let min = min.map_or(String::new(), |candidate| {
                format!(
                    " The fastest recovery takes about {}, with {}. That time is spent on startup, loading and leader election.",
                    wording::quantile(candidate.waited.p95),
                    candidate.assignment
                )
            });
            lines.push(format!("No value of {} meets {target}.{min}", tuning.setting));
        }
        _ => lines.push(format!(
            "The time ran out before there was an answer: {}. Pass --for to add time, and resume with: {}",
            match result.model {
                None => "too few recoveries finished",
                Some(_) if result.tried.is_empty() => "no setting was tried yet",
                Some(_) => "no setting was tried often enough",
            },
            tuning.resume
        )),
    }
    lines.extend(loss(tuning, result));
    lines.push(
        "An earlier version started this tuning. Its runs also differ in length and state size, so they do not isolate the \
        effect of the setting. Start a new tuning to measure it."
            .into(),
    );
    lines
}

fn evidence(tuning: &Tuning, chosen: &SettingRuns, after: &str) -> String {
    let p95 = wording::quantile(chosen.waited.p95);
    let margin = tuning
        .target
        .rto_ms
        .zip(chosen.waited.p95.filter(|p95| p95.ms > 0.0));
    let margin = margin.map_or(String::new(), |(target, p95)| {
        format!(", a margin of {:.1}x", target / p95.ms)
    });
    format!(
        "Recovery from {after} took {p95} at the 95th percentile (n = {}){margin}. With 95 % confidence, at least {} of recoveries finish in time.",
        chosen.waited.n,
        wording::percent(chosen.on_time_lower_bound())
    )
}

fn cheaper_sentence(tuning: &Tuning, result: &TuningResult, chosen: &SettingRuns) -> String {
    match result.cheaper() {
        Some(cheaper) if cheaper.within == cheaper.waited.n => format!(
            "A longer interval might also meet the target: with {}, {} of {} recoveries finished in time. Resume with --for to confirm it.",
            cheaper.assignment, cheaper.within, cheaper.waited.n
        ),
        Some(cheaper) => {
            let missed = format!(
                "The next cheaper setting that was tried, {}, missed the target in {} of {} recoveries.",
                cheaper.assignment,
                cheaper.waited.n - cheaper.within,
                cheaper.waited.n
            );
            let between = result.unconfirmed().iter().map(|candidate| {
                let (within, n) = (candidate.within, candidate.waited.n);
                format!(
                    " {} met it in {within} of {n}, too few to be sure.",
                    candidate.assignment
                )
            });
            missed + &between.collect::<String>()
        }
        None if chosen.number == tuning.to => {
            "This is the longest interval that the setting allows.".to_owned()
        }
        None => "A longer interval might also meet the target, but there was no time to try one."
            .to_owned(),
    }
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

pub(super) fn rate(per_hour: f64) -> String {
    match per_hour {
        few if few < 10.0 => format!("{few:.1}"),
        many => count(many.round() as u64),
    }
}
