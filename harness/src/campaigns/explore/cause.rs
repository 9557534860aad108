//! Derives what identifies a finding across explorations: what it needs, and the kinds of message with which it shows.

use crate::run::evaluation::CheckedRun;
use crate::run::server_logs::mask_numbers;
use checker::{Validity, Verdict};
use itertools::Itertools;
use results::Results;
use results::explore::{Cause, Finding, NeededInjection, Responder};

/// Separates the name of a failure from the error that the server has logged.
const ERROR_SEPARATOR: &str = ": ";
/// The rest of an error mostly names the data at hand.
const MAX_ERROR_CHARS: usize = 100;

/// Returns the cause of a finding as far as its record tells it, given the results of its run.
pub(crate) fn from_record(finding: &Finding, results: &Results) -> Cause {
    let mut cause = Cause::default();
    (cause.symptom, cause.conditions) = (finding.symptom.clone(), finding.conditions.clone());
    cause.messages = messages(results);
    if finding.conditions == "no-fault" {
        return cause;
    }
    let hit = finding.site.as_ref().zip(finding.action.as_ref());
    cause.injection = hit
        .filter(|_| finding.needs_point != Some(false))
        .map(|(site, action)| injection(action, &site.phase, &site.point));
    cause.situation = finding.situations.last().map(|each| each.name.clone());
    cause.scenario.clone_from(&finding.scenario);
    cause
}

/// Returns the cause of a finding, given the run that shows it.
pub(super) fn from_run(finding: &Finding, run: &CheckedRun) -> Cause {
    let mut cause = from_record(finding, &run.results);
    cause.responders.extend(Responder::from_run(&run.recorded));
    cause
}

/// Returns whether a server has kept running without catching up.
pub(super) fn is_stall(cause: &Cause) -> bool {
    cause.messages.iter().any(|message| message == "stalled")
}

pub(super) fn injection(action: &str, phase: &str, point: &str) -> NeededInjection {
    let mut injection = NeededInjection::default();
    (injection.action, injection.phase, injection.point) =
        (action.into(), phase.into(), point.into());
    injection
}

/// Returns the kinds of message of the checks that prove the worst symptom of a run.
pub(super) fn messages(results: &Results) -> Vec<String> {
    let worst = super::outcome::symptoms(results)
        .first()
        .map(|(worst, _)| *worst);
    let invalid = results.checks.iter().filter(|(check, verdict)| {
        verdict.valid == Validity::Invalid && Some(super::outcome::symptom_of(check)) == worst
    });
    let messages = invalid.map(|(check, verdict)| message(check, verdict));
    messages.sorted().dedup().collect()
}

/// Returns whether a message quotes the store's own error, which few bugs share.
pub(super) fn quotes_an_error(message: &str) -> bool {
    message.contains(ERROR_SEPARATOR)
}

pub(super) fn message(check: &str, verdict: &Verdict) -> String {
    let detail = |name: &str| {
        verdict
            .details
            .get(name)
            .unwrap_or(&serde_json::Value::Null)
    };
    let failure = &detail("failures")[0];
    let logged = detail("found")
        .as_object()
        .and_then(|lines| lines.iter().next());
    match (
        failure["symptom"].as_str(),
        logged,
        detail("symptom").as_str(),
    ) {
        // The line that is quoted for a server that only stalls is a guess.
        (Some(symptom @ "crash-loop"), ..) => with_error(symptom, &failure["error"]),
        (None, Some((category, lines)), _) => with_error(category, &lines[0]["text"]),
        (Some(symptom), ..) | (_, _, Some(symptom)) => symptom.to_owned(),
        // A headline begins with the anomaly, which is followed by a count, its nodes or a colon.
        _ => verdict.headline().map_or(check.to_owned(), |headline| {
            let anomaly = headline.split([':', '.']).next().unwrap_or_default();
            let words = anomaly.split(' ');
            let is_place = |word: &&str| ["on", "at"].contains(word) || word.starts_with('(');
            mask_numbers(&words.take_while(|word| !is_place(word)).join(" "))
        }),
    }
}

fn with_error(name: &str, error: &serde_json::Value) -> String {
    let Some(error) = error.as_str() else {
        return name.to_owned();
    };
    let error = error
        .rsplit_once(" (nodes/")
        .map_or(error, |(text, _)| text);
    // A path begins with the directory of its run.
    let words = error.split_whitespace();
    let mut words = words.map(|word| word.rsplit('/').next().unwrap_or(word));
    let error = mask_numbers(&words.join(" "));
    let error = String::from_iter(error.chars().take(MAX_ERROR_CHARS));
    format!("{name}{ERROR_SEPARATOR}{}", error.trim_end())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_message_keeps_the_anomaly_or_the_error_and_loses_what_varies_between_runs() {
        let failure = |symptom: &str| json!([{"symptom": symptom, "error": "bad record 17 in /runs/a1/nodes/n2/data/wal-9 (nodes/n2/server.log:31)"}]);
        for (detail, value, expected) in [
            (
                "headline",
                json!("Lost write on n1 and n3: 4 appends"),
                "Lost write",
            ),
            ("headline", json!("Stale read: key 0"), "Stale read"),
            (
                "headline",
                json!("Stale reads (15) on n2: a"),
                "Stale reads",
            ),
            (
                "failures",
                failure("crash-loop"),
                "crash-loop: bad record # in wal-#",
            ),
            ("failures", failure("stalled"), "stalled"),
            (
                "found",
                json!({"panic": [{"text": "panic: page 12"}]}),
                "panic: panic: page #",
            ),
            ("symptom", json!("two-leaders"), "two-leaders"),
            ("other", json!(1), "check"),
        ] {
            assert_eq!(
                message(
                    "check",
                    &Verdict::invalid("n1 is wrong").with(detail, value)
                ),
                expected
            );
        }
    }
}
