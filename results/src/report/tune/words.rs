//! The answer of a tuning in sentences.

use crate::amounts::{count, duration};
use crate::report::sweep::words;
use crate::sweep::{Durability, Scenario};
use crate::tune::{Answer, Outcome, Tried, Tuning};

/// What a scenario does, as the end of "recovery from".
pub(super) fn after(scenario: Scenario) -> &'static str {
    match scenario {
        Scenario::KillAll => "the loss of all servers",
        Scenario::PowerLoss => "a loss of all power",
        Scenario::KillLeader => "the loss of the leader",
        Scenario::KillFollower => "the restart of a follower",
        Scenario::Partition => "a leader that is cut off",
        Scenario::Lag | Scenario::LoseEverything | Scenario::Control => "a fault",
    }
}

pub(super) fn sentences(tuning: &Tuning, answer: &Answer) -> Vec<String> {
    let target = words::target(tuning.target);
    let after = after(tuning.after);
    let mut lines = Vec::new();
    if let Some(run) = answer.violations.first() {
        lines.push(format!(
            "{} of the runs proved a violation: see {run} before anything else.",
            answer.violations.len()
        ));
    }
    if let Some(said) = super::controlled::Said::of(tuning, answer) {
        return [lines, said.sentences(), loss(tuning, answer)].concat();
    }
    match (answer.outcome, answer.chosen()) {
        (Outcome::Found, Some(chosen)) => {
            lines.push(format!("{} meets {target}.", chosen.assignment));
            lines.push(evidence(tuning, chosen, after));
            lines.push(next(tuning, answer, chosen));
        }
        (Outcome::Impossible, _) => {
            let least = answer.tried.first();
            let least = least.map_or(String::new(), |one| {
                format!(
                    " The least that can be had is about {}, with {}: that is what starting, loading and electing take.",
                    words::quantile(one.waited.p95),
                    one.assignment
                )
            });
            lines.push(format!("No {} meets {target}.{least}", tuning.setting));
        }
        _ => lines.push(format!(
            "The time was over before there was an answer: {}. Give it more by --for, or go on with: {}",
            match answer.model {
                None => "too few recoveries were seen to end",
                Some(_) if answer.tried.is_empty() => "no setting was tried yet",
                Some(_) => "no setting was tried often enough",
            },
            tuning.resume
        )),
    }
    lines.extend(loss(tuning, answer));
    lines.push(
        "An earlier version began this tuning. Its runs differ in length and state as well, so they don't show what the \
         setting causes: a new tuning does."
            .into(),
    );
    lines
}

fn evidence(tuning: &Tuning, chosen: &Tried, after: &str) -> String {
    let p95 = words::quantile(chosen.waited.p95);
    let margin = tuning
        .target
        .rto_ms
        .zip(chosen.waited.p95.filter(|p95| p95.ms > 0.0));
    let margin = margin.map_or(String::new(), |(target, p95)| {
        format!(", {:.1} times within the target", target / p95.ms)
    });
    format!(
        "Recovery from {after} took {p95} at the 95th percentile of {}{margin}. So at least {} of all end in time, with 95 % confidence.",
        chosen.waited.n,
        words::percent(chosen.surely())
    )
}

fn next(tuning: &Tuning, answer: &Answer, chosen: &Tried) -> String {
    match answer.cheaper() {
        Some(cheaper) if cheaper.within == cheaper.waited.n => format!(
            "Rarer checkpoints might do as well: with {} {} of {} recoveries ended in time. More time (--for) would tell.",
            cheaper.assignment, cheaper.within, cheaper.waited.n
        ),
        Some(cheaper) => {
            let missed = format!(
                "The next cheaper one that was tried, {}, missed the target in {} of {} recoveries.",
                cheaper.assignment,
                cheaper.waited.n - cheaper.within,
                cheaper.waited.n
            );
            let between = answer.unsure().iter().map(|one| {
                let (within, n) = (one.within, one.waited.n);
                format!(
                    " {} met it in {within} of {n}, too few to be sure.",
                    one.assignment
                )
            });
            missed + &between.collect::<String>()
        }
        None if chosen.number == tuning.to => {
            "Checkpoints can't be rarer by this setting.".to_owned()
        }
        None => "Rarer checkpoints might do as well: there was no time to try any.".to_owned(),
    }
}

fn loss(tuning: &Tuning, answer: &Answer) -> Vec<String> {
    if tuning.target.rpo_s.is_none() {
        return Vec::new();
    }
    let promised = match tuning.durability {
        Some(Durability::Always) => "The settings promise that a loss of power takes nothing.",
        Some(Durability::WithinSeconds(_)) => {
            "The settings promise that a loss of power takes no more than that."
        }
        Some(Durability::Checkpointed) => {
            "A loss of power takes all since the last checkpoint, which bounds the setting, too."
        }
        None => "What a loss of power may take does not follow from the settings of this system.",
    };
    let seen = match answer.loss {
        None => "None was tried.".to_owned(),
        Some(loss) if loss.lost == 0 => format!(
            "One was tried {}: none of {} acknowledged writes was gone.",
            times(loss.runs),
            count(loss.acknowledged)
        ),
        Some(loss) => format!(
            "One was tried {}: {} of {} acknowledged writes were gone, {} of work.",
            times(loss.runs),
            count(loss.lost),
            count(loss.acknowledged),
            duration(loss.seconds * 1e3)
        ),
    };
    vec![format!("{promised} {seen}")]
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
