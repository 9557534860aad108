//! Finds the entry that a violation matches, and the control that must confirm that. No I/O.
//!
//! An episode has many faults, so it may have had the trigger of an entry by coincidence. Unless the store's own error identifies the
//! bug, the violation must therefore recur with that trigger, and vanish without it. This is rare, since triggers are mostly avoided.

use super::super::cause::COMMON_KINDS;
use super::super::replay::{NO_POWER_LOSS, Replay, Variant};
use super::super::violation::{Setup, Violation};
use nemesis::FaultKind;
use results::explore::{Cause, KnownFinding, Trigger};

#[derive(Debug, PartialEq)]
pub(in crate::explore) enum Match<'k> {
    Certain(&'k KnownFinding),
    NeedsControl(&'k KnownFinding),
    None,
}

pub(in crate::explore) fn find<'k>(violation: &Violation, known: &'k [KnownFinding]) -> Match<'k> {
    let Some(seen) = &violation.finding.observation else {
        return Match::None;
    };
    let mut best = Match::None;
    // The steps of a reproducer are the trigger itself.
    let own = known
        .iter()
        .find(|entry| violation.reproduces.as_ref() == Some(&entry.name));
    if let Some(entry) = own
        && entry.matches.looks_like(seen)
    {
        return Match::Certain(entry);
    }
    for entry in known
        .iter()
        .filter(|entry| !entry.is_trade_off && !is_unlocated(entry) && entry.matches.matches(seen))
    {
        if !needs_control(&entry.matches) || is_reduced_to(violation, &entry.matches) {
            return Match::Certain(entry);
        }
        if !violation.refuted.contains(&entry.name) {
            best = Match::NeedsControl(entry);
        }
    }
    best
}

/// Returns whether `accept` of an earlier release has written the entry for any violation of a common kind on a single server. That
/// would hide every further bug of those rounds, so the entry stands only for its own reproducer.
pub(super) fn is_unlocated(entry: &KnownFinding) -> bool {
    let cause = &entry.matches;
    let has_common_kind = cause
        .kinds
        .iter()
        .any(|kind| COMMON_KINDS.contains(&kind.as_str()));
    let has_conditions = !["", "unknown"].contains(&cause.conditions.as_str());
    !entry.accepted.is_empty() && cause.is_any_single_node() && !has_conditions && has_common_kind
}

/// A user who lists `faults` has accepted whatever follows them. A scenario cannot be taken out of its own steps.
fn needs_control(known: &Cause) -> bool {
    let can_be_left_out =
        |trigger: &Trigger<'_>| !matches!(trigger, Trigger::Situation(_) | Trigger::Scenario(_));
    !known.is_identified_by_error()
        && known.faults.is_empty()
        && known.triggers().iter().any(can_be_left_out)
}

fn is_reduced_to(violation: &Violation, known: &Cause) -> bool {
    let finding = &violation.finding;
    let mut triggers = finding.cause.iter().flat_map(Cause::triggers);
    finding.is_reproduced
        && !finding.is_reduction_unfinished
        && triggers.any(|own| known.triggers().contains(&own))
}

/// Returns a replay without the trigger of a known finding, or `None` if it does not have that.
pub(in crate::explore) fn control(
    known: &Cause,
    replay: &Replay,
    setup: &Setup,
) -> Option<Variant> {
    match *known.triggers().first()? {
        Trigger::MissingSync(point) if replay.loses_power() => {
            Some(replay.with_sync(point.parse().ok()?))
        }
        Trigger::Fault(_) if replay.loses_power() => {
            Some(replay.with_power_losses_as(NO_POWER_LOSS, FaultKind::Kill))
        }
        Trigger::ShortInterval(_) => Some(replay.with_setting(setup.longer_interval.as_ref()?)),
        Trigger::Task(name) => replay.without_task(name),
        Trigger::Traffic(_) => {
            let has_all = known
                .traffic
                .iter()
                .all(|name| replay.traffic.contains(name));
            has_all.then(|| replay.without_traffic(&known.traffic))
        }
        Trigger::Injection { .. } => {
            let without = replay.without_hits(
                &format!("without the {}", known.describe()),
                |site, action| {
                    known.needs_injection(action.name(), site.phase.name(), &site.point.to_string())
                },
            );
            (without.replay.scenario != replay.scenario).then_some(without)
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{from_value, json};

    #[test]
    fn a_trigger_needs_its_control_and_a_reproducer_excuses_only_its_own_kinds() {
        let entry = KnownFinding {
            name: "a".into(),
            matches: from_value(json!({"kinds": ["stale-read"], "task": "move"})).unwrap(),
            ..KnownFinding::default()
        };
        let known = [entry];
        for (kinds, is_own, is_refuted, expected) in [
            (
                &["stale-read"][..],
                false,
                false,
                Match::NeedsControl(&known[0]),
            ),
            (&["stale-read"], false, true, Match::None),
            (&["stale-read"], true, false, Match::Certain(&known[0])),
            (&["stale-read", "lost-write"], true, false, Match::None),
        ] {
            let mut violation = Violation::default();
            violation.finding.observation =
                from_value(json!({"kinds": kinds, "tasks": ["move"]})).unwrap();
            violation.reproduces = is_own.then(|| "a".into());
            violation.refuted.extend(is_refuted.then(|| "a".into()));
            assert_eq!(find(&violation, &known), expected);
        }
    }

    #[test]
    fn an_accepted_entry_for_any_lost_write_of_a_single_node_excuses_only_its_reproducer() {
        for (accepted, conditions, is_own, is_known) in [
            ("2027-01-01", "", false, false),
            ("2027-01-01", "", true, true),
            ("2027-01-01", "kill", false, true),
            ("", "", false, true),
        ] {
            let mut entry = KnownFinding {
                name: "a".into(),
                accepted: accepted.into(),
                ..KnownFinding::default()
            };
            let cause = json!({"kinds": ["lost-write"], "situation": "single-node", "conditions": conditions});
            entry.matches = from_value(cause).unwrap();
            let seen =
                json!({"kinds": ["lost-write"], "situations": ["single-node"], "faults": ["kill"]});
            let mut violation = Violation::default();
            violation.finding.observation = from_value(seen).unwrap();
            violation.reproduces = is_own.then(|| "a".into());
            assert_eq!(
                find(&violation, &[entry]) != Match::None,
                is_known,
                "{accepted} {conditions} {is_own}"
            );
        }
    }

    #[test]
    fn only_the_status_after_a_known_loss_of_data_is_its_aftermath() {
        for (symptom, conditions, kind, is_aftermath) in [
            ("wrong-data", "lost-data", "log-gap", true),
            ("wrong-data", "kill", "log-gap", false),
            ("crash", "lost-data", "log-gap", false),
            ("wrong-data", "lost-data", "crash", false),
            ("wrong-data", "lost-data", "duplicate-append", false),
        ] {
            let known =
                json!({"symptom": symptom, "kinds": ["lost-write"], "conditions": conditions});
            let known: Cause = from_value(known).unwrap();
            let seen = from_value(json!({"symptom": "wrong-status", "kinds": [kind]})).unwrap();
            assert_eq!(known.looks_like(&seen), is_aftermath, "{known:?} {kind}");
        }
    }
}
