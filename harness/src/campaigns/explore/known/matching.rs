//! Finds the entry that a violation matches, and the control that must confirm that. No I/O.
//!
//! An episode has many faults, so it may have had the trigger of an entry by coincidence. Unless the store's own error identifies the
//! bug, the violation must therefore recur with that trigger, and vanish without it. This is rare, since triggers are mostly avoided.

use super::super::replay::{NO_POWER_LOSS, Replay, Variant};
use super::super::violation::{Setup, Violation};
use nemesis::Kind;
use results::explore::{Cause, KnownFinding, Observation, Trigger, kinds};

#[derive(Debug, PartialEq)]
pub(in super::super) enum Match<'k> {
    Certain(&'k KnownFinding),
    NeedsControl(&'k KnownFinding),
    None,
}

pub(in super::super) fn find<'k>(violation: &Violation, known: &'k [KnownFinding]) -> Match<'k> {
    let Some(seen) = &violation.finding.observation else {
        return Match::None;
    };
    let mut best = Match::None;
    // The steps of a reproducer are the trigger itself.
    let own = known
        .iter()
        .find(|entry| violation.reproduces.as_ref() == Some(&entry.name));
    if let Some(entry) = own
        && entry.matches.looks_like(&without_aftermath(
            &entry.matches,
            &without_known_crash(entry, seen, known),
        ))
    {
        return Match::Certain(entry);
    }
    for entry in known
        .iter()
        .filter(|entry| !entry.is_trade_off && entry.matches.matches(seen))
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

/// Removes a crash whose error another entry has. One bug can both lose data and prevent a start, and then has two entries.
fn without_known_crash(
    own: &KnownFinding,
    seen: &Observation,
    known: &[KnownFinding],
) -> Observation {
    let mut crash = seen.clone();
    crash.symptom = kinds::CRASH.into();
    crash.kinds.retain(|kind| kinds::is_crash(kind));
    let has_crash = |entry: &KnownFinding| {
        entry.name != own.name
            && entry.matches.is_identified_by_error()
            && entry.matches.matches(&crash)
    };
    let mut rest = seen.clone();
    if !crash.kinds.is_empty() && crash.kinds != seen.kinds && known.iter().any(has_crash) {
        rest.kinds.retain(|kind| !kinds::is_crash(kind));
        rest.errors.clear();
    }
    rest
}

/// Removes the kinds that follow by chance when a reproducer destroys a server's state. The search reports these as new, but in a
/// reproducer they would fail one night after the other. Other wrong data and any crash remain.
pub(in super::super) fn without_aftermath(known: &Cause, seen: &Observation) -> Observation {
    const AFTERMATH: [&str; 4] = [kinds::OUTAGE, "log-gap", "term-regressed", "two-leaders"];
    let mut seen = seen.clone();
    if known.symptom == kinds::WRONG_DATA && seen.faults.contains("power-loss") {
        seen.kinds
            .retain(|kind| known.kinds.contains(kind) || !AFTERMATH.contains(&kind.as_str()));
    }
    seen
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
pub(in super::super) fn control(known: &Cause, replay: &Replay, setup: &Setup) -> Option<Variant> {
    match *known.triggers().first()? {
        Trigger::MissingSync(point) if replay.loses_power() => {
            Some(replay.with_sync(point.parse().ok()?))
        }
        Trigger::Fault(_) if replay.loses_power() => {
            Some(replay.with_power_losses_as(NO_POWER_LOSS, Kind::Kill))
        }
        Trigger::ShortInterval(_) => Some(replay.with_setting(setup.longer_interval.as_ref()?)),
        Trigger::Task(name) => replay.without_task(name),
        Trigger::Traffic(_) => replay.without_traffic(&known.traffic),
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
        let mut entry = KnownFinding::default();
        entry.name = "a".into();
        entry.matches = from_value(json!({"kinds": ["stale-read"], "task": "move"})).unwrap();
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
    fn only_the_status_after_a_known_loss_of_data_is_aftermath() {
        for (symptom, fault, kind, is_aftermath) in [
            ("wrong-data", "power-loss", "log-gap", true),
            ("wrong-data", "kill", "log-gap", false),
            ("crash", "power-loss", "log-gap", false),
            ("wrong-data", "power-loss", "crash", false),
            ("wrong-data", "power-loss", "duplicate-append", false),
        ] {
            let known = from_value(json!({"symptom": symptom})).unwrap();
            let seen = from_value(json!({"kinds": [kind], "faults": [fault]})).unwrap();
            assert_eq!(
                without_aftermath(&known, &seen).kinds.is_empty(),
                is_aftermath
            );
        }
    }

    #[test]
    fn a_reproducer_may_also_meet_the_crash_of_another_entry_but_nothing_else() {
        let entry = |name, matches| {
            from_value(
                json!({"name": name, "title": "", "issue": "", "system": "", "matches": matches}),
            )
            .unwrap()
        };
        let known = [
            entry("loss", json!({"kinds": ["lost-write"], "task": "move"})),
            entry(
                "gap",
                json!({"symptom": "does-not-recover", "kinds": ["crash-loop"], "errors": ["the log has a gap"]}),
            ),
        ];
        for (kind, error, expected) in [
            ("lost-write", "the log has a gap", Match::Certain(&known[0])),
            ("lost-write", "bad checksum", Match::None),
            ("duplicate-append", "the log has a gap", Match::None),
        ] {
            let mut violation = Violation::default();
            violation.finding.observation = from_value(
                json!({"symptom": "wrong-data", "kinds": [kind, "crash-loop"], "errors": [error]}),
            )
            .unwrap();
            violation.reproduces = Some("loss".into());
            assert_eq!(find(&violation, &known), expected);
        }
    }
}
