//! Derives from a failed run what its violation has shown, and what preceded it. `results::explore` compares findings by that.

use super::outcome;
use crate::run::checks::evaluation::CheckedRun;
use crate::run::checks::replicas::{self, DIGEST_CHECK};
use crate::run::checks::server_logs::complaints::ALARM;
use checker::history::faults::Step;
use checker::{Anomaly, Validity, Verdict};
use itertools::Itertools;
use nemesis::explore::Episode;
use nemesis::scenario::Scenario;
use results::Results;
use results::explore::{Cause, Finding, NeededInjection, Observation, Responder, kinds};
use std::collections::BTreeMap;

/// Most bugs show as one of these.
pub(super) const COMMON_KINDS: [&str; 6] = [
    kinds::LOST_WRITE,
    kinds::STALE_READ,
    kinds::NOT_LINEARIZABLE,
    kinds::DIVERGED,
    kinds::CRASH,
    kinds::CRASH_LOOP,
];

/// What clients and backups see if they read from a replica that differs.
const READS_OF_WRONG_REPLICA: [&str; 5] = [
    kinds::STALE_READ,
    kinds::NOT_LINEARIZABLE,
    "stale-list-read",
    "contradicted-read",
    "backups-violation",
];

/// Returns the cause of a finding as far as its record tells it.
pub(crate) fn from_record(finding: &Finding, seen: &Observation) -> Cause {
    let mut cause = seen.signs();
    cause.conditions.clone_from(&finding.conditions);
    cause.responders.extend(seen.responder);
    if finding.scenario.is_none() && finding.site.is_none() {
        cause.conditions = "no-fault".into();
    }
    if cause.conditions == "no-fault" {
        return cause;
    }
    // Replication hides many mistakes of a server, so its absence says more than a point that no control has confirmed.
    if seen.situations.contains(Cause::SINGLE_NODE)
        && finding.needs_point != Some(true)
        && !cause.is_identified_by_error()
    {
        cause.situation = Some(Cause::SINGLE_NODE.into());
        return cause;
    }
    cause.situation = finding.situations.last().map(|each| each.name.clone());
    add_location(&mut cause, finding);
    cause
}

/// Adds the scenario of a finding to its cause, and its point if that describes it.
fn add_location(cause: &mut Cause, finding: &Finding) {
    if finding
        .needs_point
        .unwrap_or_else(|| is_located_by_point(finding, cause))
    {
        let hit = finding.site.as_ref().zip(finding.action.as_ref());
        cause.injection = hit.map(|(site, action)| injection(action, &site.phase, &site.point));
    }
    cause.scenario.clone_from(&finding.scenario);
}

/// Prepares a finding for an entry in the file of known findings. A search takes all similar violations of a single server for one
/// finding, but an entry must not excuse more than was seen, so it also names the point or the scenario.
pub(crate) fn narrow(finding: &mut Finding) {
    if !finding.identity().is_any_single_node() {
        return;
    }
    // A reduction has shown that the fault suffices, wherever it hits.
    let fails_at_any_moment = finding.needs_point == Some(false)
        && finding.site.is_some()
        && finding.scenario.as_deref().is_none_or(is_chain);
    if let Some(mut cause) = finding.cause.clone()
        && (!fails_at_any_moment || cause.conditions == "unknown")
    {
        add_location(&mut cause, finding);
        finding.cause = Some(cause);
    }
}

/// Returns whether a finding whose point has not been tested is better described by that than by its scenario.
fn is_located_by_point(finding: &Finding, signs: &Cause) -> bool {
    // The point then only steers what is avoided.
    if signs.is_identified_by_error() {
        return true;
    }
    let is_chain = finding.scenario.as_deref().is_none_or(is_chain);
    if finding.is_reproduced {
        // In a scenario that aims at a situation, an injection is often incidental.
        return is_chain || finding.situations.is_empty();
    }
    // The point is a guess. But the chains are half of the search, so a common kind in any of them would be far too broad.
    is_chain
        && kinds::with_consequences(&signs.kinds)
            .iter()
            .any(|kind| COMMON_KINDS.contains(&kind.as_str()))
}

pub(super) fn is_chain(scenario: &str) -> bool {
    built_in(scenario).is_some_and(Scenario::is_chain)
}

fn built_in(name: &str) -> Option<&'static Scenario> {
    Scenario::built_in().find(|scenario| scenario.name() == name)
}

fn injection(action: &str, phase: &str, point: &str) -> NeededInjection {
    NeededInjection {
        action: action.into(),
        phase: phase.into(),
        point: point.into(),
    }
}

/// Returns the signs of a run, and the faults of its suspect episodes.
pub(super) fn observe(run: &CheckedRun, suspects: &[Episode]) -> Observation {
    let mut seen = signs(&run.results);
    seen.responder = Responder::from_run(&run.recorded);
    let marks = &run.results.marks;
    seen.load_ms = marks.load_end.saturating_sub(marks.load_start) / 1_000_000;
    for hit in suspects
        .last()
        .into_iter()
        .flat_map(|episode| &episode.hits)
    {
        let point = hit.site.point.to_string();
        seen.injections
            .push(injection(hit.action.name(), hit.site.phase.name(), &point));
    }
    for scenario in suspects.iter().flat_map(|episode| &episode.scenario) {
        seen.scenarios.insert(scenario.name().into());
        seen.tasks.extend(scenario.tasks());
        // A violation may end its episode before the situation is proved.
        let situations = built_in(scenario.name()).unwrap_or(scenario).situations();
        seen.situations
            .extend(situations.into_iter().map(String::from));
        seen.faults
            .extend(scenario.kinds().iter().map(ToString::to_string));
        if scenario.tears_writes() {
            seen.faults.insert("torn-write".into());
        }
    }
    for fault in suspects.iter().flat_map(|episode| &episode.schedule) {
        let mut records = run.recorded.faults.iter();
        let record =
            records.find(|record| record.fault == fault.number && record.step == Step::Intend);
        seen.faults
            .extend(record.map(|record| record.kind.to_string()));
    }
    if seen.faults.contains("power-loss") {
        seen.faults.insert("kill".into());
    }
    seen
}

/// Returns the symptom of a run, its kinds of violation and the errors of its servers.
pub(crate) fn signs(results: &Results) -> Observation {
    let mut seen = Observation::default();
    let has_wrong_data = has_wrong_data(results);
    let checks = results.checks.iter();
    let invalid = checks.filter(|(_, verdict)| verdict.valid == Validity::Invalid);
    for (check, verdict) in invalid.sorted_by_key(|(check, _)| outcome::severity(check)) {
        match check.as_str() {
            // These only see the consequences of a worse violation.
            "availability" if !seen.kinds.is_empty() => {}
            "crashes" | "log-patterns" if seen.kinds.iter().any(|kind| kinds::is_crash(kind)) => {}
            "log-patterns" if has_wrong_data && is_only_alarm(verdict) => {}
            "crashes" | "log-patterns" => add_crash(&mut seen, results),
            "recovery" => add_failures(&mut seen, verdict),
            _ => seen.kinds.push(kind(check, verdict)),
        }
    }
    seen.symptom
        .extend(outcome::symptoms(results).first().map(|(worst, _)| *worst));
    seen.kinds = seen.kinds.into_iter().unique().collect();
    seen.errors = seen.errors.into_iter().unique().collect();
    // Once data are lost or differ, watchers only see that in other ways.
    let is_damage = |kind: &String| [kinds::LOST_WRITE, kinds::DIVERGED].contains(&kind.as_str());
    if seen.kinds.iter().any(is_damage) {
        seen.kinds
            .retain(|kind| !kinds::OF_WATCHES.contains(&kind.as_str()));
    }
    let about_replicas = [DIGEST_CHECK, replicas::CHECK].map(|check| results.checks.get(check));
    let mut fields = about_replicas
        .into_iter()
        .flatten()
        .map(|verdict| &verdict.witness.differing_fields);
    let fields = fields
        .find(|fields| !fields.is_empty())
        .into_iter()
        .flatten();
    let fields = Vec::from_iter(fields.map(|field| kinds::mask_word(field)));
    let is_of_divergence = |kind: &String| READS_OF_WRONG_REPLICA.contains(&kind.as_str());
    let is_explained =
        |kind: &String| kind == kinds::DIVERGED || kinds::is_crash(kind) || is_of_divergence(kind);
    if !fields.is_empty() && seen.kinds.iter().all(is_explained) {
        seen.kinds.retain(|kind| !is_of_divergence(kind));
        seen.differs = fields;
    }
    seen
}

fn has_wrong_data(results: &Results) -> bool {
    let symptoms = outcome::symptoms(results);
    symptoms.iter().any(|(name, _)| *name == kinds::WRONG_DATA)
}

/// Returns whether the logs have nothing but the store's own alarms, such as a digest mismatch.
fn is_only_alarm(log_patterns: &Verdict) -> bool {
    log_patterns.witness.log_matches.keys().eq([ALARM])
}

/// Returns the violations of a run, each as a run with only its own verdicts. A crash with a distinctive error is one, and wrong data
/// are another. Either may be the only sign of a second bug, and each is recognized by itself.
pub(super) fn violations(run: CheckedRun) -> Vec<CheckedRun> {
    let part = |is_crash: bool| {
        let mut part = CheckedRun {
            report: Default::default(),
            directory: run.directory.clone(),
            recorded: run.recorded.clone(),
            results: run.results.clone(),
        };
        keep_verdicts(&mut part.results.checks, is_crash);
        keep_verdicts(&mut part.recorded.verdicts, is_crash);
        part
    };
    if has_separate_crash(&run.results) {
        vec![part(false), part(true)]
    } else {
        vec![run]
    }
}

fn has_separate_crash(results: &Results) -> bool {
    has_wrong_data(results)
        && signs(results)
            .errors
            .iter()
            .any(|error| kinds::is_distinctive(error))
}

/// Keeps the invalid verdicts about the data, or else all the others. A server that is down also causes outages and stalls.
fn keep_verdicts(verdicts: &mut BTreeMap<String, Verdict>, is_crash: bool) {
    verdicts.retain(|check, verdict| {
        verdict.valid != Validity::Invalid || outcome::is_about_data(check) != is_crash
    });
}

fn kind(check: &str, verdict: &Verdict) -> String {
    let on_server = verdict.witness.symptom.clone();
    on_server
        .or(verdict.anomaly().map(Anomaly::name))
        .unwrap_or_else(|| kinds::from_check(check))
}

/// The first failure is the worst, and the other servers may only be waiting for that one.
fn add_failures(seen: &mut Observation, recovery: &Verdict) {
    let failures = &recovery.witness.failed_recoveries;
    let first = failures.first().map(|failure| failure.symptom.clone());
    seen.kinds
        .push(first.unwrap_or_else(|| kinds::from_check("recovery")));
    for failure in failures {
        let error = failure.error.as_deref().map(mask_quotation);
        if failure.symptom == kinds::CRASH_LOOP {
            seen.errors.extend(error);
        } else {
            seen.logged.extend(error);
        }
    }
}

/// The error of a crash is the first forbidden line of a log or, if that says too little, the cause of the first exit.
fn add_crash(seen: &mut Observation, results: &Results) {
    let witness = |check: &str| results.checks.get(check).map(|verdict| &verdict.witness);
    let categories = witness("log-patterns")
        .into_iter()
        .flat_map(|witness| witness.log_matches.values());
    let first_lines = categories.filter_map(|lines| lines.first());
    let lines = Vec::from_iter(first_lines.sorted_by_key(|found| found.line));
    let mask = |error: &str| kinds::mask(&systems::log_excerpt::readable(error));
    let exit_error =
        witness("crashes").and_then(|witness| witness.crashes.first()?.error.as_deref());
    let errors = lines
        .iter()
        .map(|found| found.text.as_str())
        .chain(exit_error);
    let errors = errors.map(mask).filter(|error| !error.is_empty());
    seen.kinds.push(kinds::CRASH.into());
    seen.has_survived_errors = results
        .checks
        .get("crashes")
        .is_some_and(|verdict| verdict.valid == Validity::Valid);
    seen.errors
        .extend(errors.find_or_last(|error| kinds::is_distinctive(error)));
    if let [first, second, ..] = lines[..]
        && first.line + 1 == second.line
    {
        seen.continuation = Some(mask(&second.text));
    }
}

/// Masks an error that may end in its location.
pub(super) fn mask_quotation(error: &str) -> String {
    kinds::mask(
        error
            .rsplit_once(" (nodes/")
            .map_or(error, |(text, _)| text),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    #[test]
    fn a_lost_write_of_a_single_node_is_located_by_that_unless_a_control_needs_its_point() {
        let seen = |situations: &[&str]| -> Observation {
            let seen =
                json!({"symptom": "wrong-data", "kinds": ["lost-write"], "situations": situations});
            serde_json::from_value(seen).unwrap()
        };
        let mut finding = Finding {
            scenario: Some("hold-snapshot".into()),
            ..Finding::default()
        };
        let identity = from_record(&finding, &seen(&[Cause::SINGLE_NODE])).identity();
        assert!(identity.matches(&seen(&[Cause::SINGLE_NODE])));
        assert!(!identity.matches(&seen(&[])));
        finding.needs_point = Some(true);
        assert_eq!(
            from_record(&finding, &seen(&[Cause::SINGLE_NODE])).situation,
            None
        );
    }

    #[test]
    fn the_entry_for_a_lost_write_of_a_single_node_matches_only_where_it_was_seen() {
        let seen = |situation: &str, scenario: &str, point: &str| -> Observation {
            let seen = json!({
                "symptom": "wrong-data", "kinds": ["lost-write"], "situations": [situation], "scenarios": [scenario],
                "injections": [{"action": "kill", "phase": "steady", "point": point}],
            });
            serde_json::from_value(seen).unwrap()
        };
        let single = Cause::SINGLE_NODE;
        for (scenario, elsewhere) in [
            ("steady", seen(single, "steady", "after write b")),
            ("hold-snapshot", seen(single, "steady", "after write a")),
        ] {
            let site = json!({"point": "after write a", "phase": "steady", "role": "leader"});
            let finding = json!({"symptom": "wrong-data", "scenario": scenario, "site": site, "action": "kill"});
            let mut finding: Finding = serde_json::from_value(finding).unwrap();
            let own = seen(single, scenario, "after write a");
            finding.cause = Some(from_record(&finding, &own));
            let in_search = finding.identity();
            assert!(in_search.matches(&elsewhere));
            narrow(&mut finding);
            let entry = finding.identity();
            assert!(
                entry.matches(&own) && !entry.matches(&elsewhere),
                "{entry:?}"
            );
            assert!(!entry.matches(&seen("", scenario, "after write a")));
            assert!(!entry.is_any_single_node() && !entry.is_same(&in_search));
        }
    }

    #[test]
    fn a_run_has_the_kinds_of_all_its_checks_except_their_consequences() {
        let with = |check: &str, name, value: Value| {
            (
                check.to_owned(),
                Verdict::invalid("wrong").with(name, value),
            )
        };
        let failure = |symptom: &str| {
            with(
                "recovery",
                "failures",
                json!([{"node": "n2", "symptom": symptom, "error": "bad record 17 (nodes/n2/server.log:31)"}]),
            )
        };
        let lost = with(
            "ledger",
            "violation",
            json!({"anomaly": "lost-write", "description": ""}),
        );
        let traceback = with(
            "log-patterns",
            "found",
            json!({"panic": [{"node": "n2", "file": "", "line": 1, "text": "Traceback (most recent call last):"}]}),
        );
        let exit = with(
            "crashes",
            "crashes",
            json!([{"node": "n2", "time_ms": 1, "cause": "", "error": "KeyError: 12"}]),
        );
        let outage = with("availability", "count", json!(1));
        for (verdicts, expected) in [
            (vec![outage.clone()], &["outage"][..]),
            (
                vec![failure("crash-loop"), exit.clone(), outage],
                &["crash-loop: bad record #"],
            ),
            (vec![failure("stalled")], &["stalled"]),
            (
                vec![exit, traceback, lost],
                &["lost-write", "crash: KeyError: #"],
            ),
            (
                vec![with("server-status", "symptom", json!("two-leaders"))],
                &["two-leaders"],
            ),
            (vec![with("bank-2", "count", json!(1))], &["bank-violation"]),
        ] {
            let results = results::measure(&results::Recorded {
                verdicts: verdicts.into_iter().collect(),
                ..Default::default()
            });
            let seen = signs(&results);
            let with_error = |kind: &String| match seen.errors.first() {
                Some(error) if kinds::is_crash(kind) => format!("{kind}: {error}"),
                _ => kind.clone(),
            };
            assert_eq!(Vec::from_iter(seen.kinds.iter().map(with_error)), expected);
        }
    }

    #[test]
    fn a_panic_beside_a_divergence_is_a_second_violation_but_an_alarm_or_a_wrong_event_is_not() {
        let logged = |category: &str, text: &str| {
            let found = json!({category: [{"node": "n2", "file": "", "line": 1, "text": text}]});
            (
                "log-patterns",
                Verdict::invalid("logged").with("found", found),
            )
        };
        let event = json!({"anomaly": "watchers-disagree", "description": ""});
        let event = ("watch", Verdict::invalid("wrong").with("violation", event));
        let read = |anomaly: &str| {
            let violation = json!({"anomaly": anomaly, "description": ""});
            (
                "ledger",
                Verdict::invalid("wrong").with("violation", violation),
            )
        };
        let digest = Verdict::invalid("differ").with("fields", vec!["revision"]);
        let verdicts = [(DIGEST_CHECK, digest), read("lost-write")];
        let lost = signs(&results::measure(&results::Recorded {
            verdicts: verdicts
                .map(|(check, verdict)| (check.to_owned(), verdict))
                .into(),
            ..Default::default()
        }));
        assert!(lost.kinds.contains(&"lost-write".into()) && lost.differs.is_empty());
        for (second, expected) in [
            (
                logged("panic", "panic: nil bucket 7"),
                &[
                    "replicas-diverged: keys[].lease",
                    "crash: panic: nil bucket #",
                ][..],
            ),
            (
                logged(ALARM, "found different hash values"),
                &["replicas-diverged: keys[].lease"],
            ),
            (event, &["replicas-diverged: keys[].lease"]),
            (read("stale-read"), &["replicas-diverged: keys[].lease"]),
        ] {
            let digest = Verdict::invalid("differ").with("fields", vec!["keys[].lease"]);
            let verdicts = [(DIGEST_CHECK, digest), second];
            let recorded = results::Recorded {
                verdicts: verdicts
                    .map(|(check, verdict)| (check.to_owned(), verdict))
                    .into(),
                ..Default::default()
            };
            let root = tempfile::tempdir().unwrap();
            let run = CheckedRun {
                report: Default::default(),
                directory: results::RunDir::create(root.path(), "round", 1).unwrap(),
                results: results::measure(&recorded),
                recorded,
            };
            let all = Vec::from_iter(violations(run).iter().map(|part| signs(&part.results)));
            assert_eq!(
                Vec::from_iter(all.iter().map(|seen| seen.signs().title())),
                expected
            );
            assert!(all.iter().all(|seen| seen.kinds.len() == 1), "{all:?}");
        }
    }
}
