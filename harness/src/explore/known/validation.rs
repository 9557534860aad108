//! Refuses an entry that has an unknown word, or that would match nearly everything. Either would make a night green in silence.

use super::super::cause::COMMON_KINDS;
use nemesis::FaultKind;
use nemesis::explore::{Action, Phase};
use results::explore::{Cause, KnownFinding, kinds};
use testbed::disk::Point;

/// The conditions that are not the name of a fault.
const CONDITIONS: [&str; 8] = [
    "no-fault",
    "lost-data",
    "torn-write",
    "ordered",
    "posix",
    "io-error",
    "slow-request",
    "unknown",
];
/// The variants of `power-loss` count as one more fault.
const TORN_WRITE: &str = "torn-write";
/// Most episodes have one of these.
const COMMON_FAULTS: [&str; 7] = [
    "kill",
    "partition",
    "pause",
    "hold",
    "transfer",
    "maintenance",
    "stop",
];

/// Checks a normalized entry.
pub(super) fn check(entry: &KnownFinding) -> Result<(), String> {
    if entry.is_trade_off {
        return Err("trade-offs belong in the store's description".into());
    }
    if !results::migrate::has_whole_cause(entry) {
        if let Some(kind) = entry.matches.kinds.iter().find(|kind| !kinds::exists(kind)) {
            let names = kinds::names();
            let hint = text::similar::hint(kind, names.iter().map(String::as_str));
            return Err(format!(
                "there is no kind of violation `{kind}`{hint}. docs/known-findings.md lists them"
            ));
        }
        check_breadth(&entry.matches)?;
    }
    Ok(())
}

/// Checks an entry as it is written.
pub(super) fn check_words(entry: &KnownFinding) -> Result<(), String> {
    let KnownFinding { matches, avoid, .. } = entry;
    let faults = Vec::from_iter(FaultKind::injected().map(FaultKind::name));
    // The conditions say more about these.
    let mut conditions = [&CONDITIONS[..], &faults].concat();
    conditions.retain(|name| !["power-loss", "disk-error", "disk-full"].contains(name));
    let injection = matches.injection.iter();

    one_of("symptom", matches.symptom.lines(), &kinds::SYMPTOMS)?;
    one_of(
        "conditions",
        matches.conditions.split_terminator(", "),
        &conditions,
    )?;
    one_of(
        "faults",
        matches.faults.iter().chain(&avoid.faults),
        &[&faults[..], &[TORN_WRITE]].concat(),
    )?;
    one_of(
        "action",
        injection
            .clone()
            .map(|each| &each.action)
            .chain(avoid.injections.keys()),
        &Action::ALL.map(Action::name),
    )?;
    one_of(
        "phase",
        injection.clone().map(|each| &each.phase),
        &Phase::ALL.map(Phase::name),
    )?;
    let points = injection
        .map(|each| &each.point)
        .chain(&matches.also_at)
        .chain(&matches.missing_sync);
    for point in points.chain(avoid.injections.values().flatten()) {
        point.parse::<Point>().map_err(|error| error.to_string())?;
    }
    if matches.injection.is_none() && !matches.also_at.is_empty() {
        return Err("`also-at` needs an `injection`".into());
    }
    Ok(())
}

fn one_of(
    field: &str,
    mut words: impl Iterator<Item = impl AsRef<str>>,
    allowed: &[&str],
) -> Result<(), String> {
    match words.find(|word| !allowed.contains(&word.as_ref())) {
        Some(word) => Err(format!(
            "{field}: `{}` is none of {}",
            word.as_ref(),
            allowed.join(", ")
        )),
        None => Ok(()),
    }
}

fn check_breadth(cause: &Cause) -> Result<(), String> {
    let none_among = |words: &[String], common: &[&str]| {
        !words.is_empty() && words.iter().all(|word| !common.contains(&word.as_str()))
    };
    if cause.is_identified_by_signs()
        || none_among(&cause.faults, &COMMON_FAULTS)
        || none_among(&cause.kinds, &COMMON_KINDS)
    {
        return Ok(());
    }
    let has_conditions = !["", "unknown"].contains(&cause.conditions.as_str());
    let has_need = has_conditions || !cause.triggers().is_empty() || !cause.responders.is_empty();
    let advice = match cause
        .errors
        .iter()
        .find(|error| !kinds::is_distinctive(error))
    {
        _ if has_need && !cause.kinds.is_empty() => return Ok(()),
        Some(error) => format!("Quote more of the store's error than `{error}`"),
        None if cause.kinds.is_empty() => "List its `kinds` or the store's `errors`".into(),
        None => {
            "Add what it needs, such as `faults`, `task` or `scenario`, or the store's `errors`"
                .into()
        }
    };
    Err(format!("it would match nearly every bug. {advice}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_word_and_a_pattern_for_nearly_everything_are_refused() {
        for (matches, problem) in [
            ("errors: [crc mismatch]", None),
            ("faults: [disk-error, disk-full]", None),
            ("kinds: [term-regressed]", None),
            ("messages: [Lost write], conditions: kill", None),
            (
                "messages: [Lost write], conditions: power-loss",
                Some("lost-data"),
            ),
            (
                "messages: [Lost wirte], conditions: kill",
                Some("`lost-write`"),
            ),
            ("kinds: [stalled], symptom: Crash", Some("wrong-data")),
            ("faults: [eio]", Some("disk-error")),
            (
                "kinds: [stalled], injection: {action: boom, phase: steady, point: after write a}",
                Some("torn-write"),
            ),
            ("kinds: [stalled], missing-sync: the log", Some("the log")),
            ("", Some("nearly every")),
            ("symptom: crash", Some("nearly every")),
            ("faults: [kill]", Some("nearly every")),
            ("kinds: [lost-write]", Some("nearly every")),
            (
                "kinds: [lost-write, crash], errors: [crc mismatch]",
                Some("nearly every"),
            ),
            (
                "errors: [crc mismatch, 'panic: runtime error']",
                Some("Quote more"),
            ),
        ] {
            let text =
                format!("{{name: a, title: t, issue: i, system: s, matches: {{{matches}}}}}");
            let mut entry: KnownFinding = serde_yaml::from_str(&text).unwrap();
            results::migrate::known_finding(&mut entry);
            match (check_words(&entry).and(check(&entry)), problem) {
                (Err(message), Some(problem)) => {
                    assert!(message.contains(problem), "{matches}: {message}")
                }
                (result, _) => assert_eq!(result.err().as_deref(), problem, "{matches}"),
            }
        }
    }
}
