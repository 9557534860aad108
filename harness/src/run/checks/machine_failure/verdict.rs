//! Makes the violations unknown that a failure of the machine can explain, and adds the verdict of `machine`.

use super::CHECK;
use super::incidents::{self, Incident, STOP_TIME};
use super::watch::Conditions;
use crate::run::checks::disk_stops::can_be_deliberate;
use crate::run::checks::server_checks::{AVAILABILITY, CRASHES, LOG_PATTERNS};
use crate::run::checks::suspect::Evidence;
use crate::run::checks::{durability, recovery};
use crate::run::environment::tunnel;
use checker::{History, LogMatch, UnknownReason, Validity, Verdict};
use results::diagnosis::Suspect;
use results::observe::Probe;
use results::{MachineFailure, Results};
use std::collections::BTreeMap;

/// One failure within an invalid verdict.
enum Symptom {
    /// A server exited or panicked, at this time if that is known.
    Stop { node: String, time: Option<u64> },
    /// The store missed a deadline, from this time on if that is known.
    Lateness { from: Option<u64> },
    /// A server made no progress.
    Stall,
    /// The store did something that no failure of the machine can cause.
    Mistake,
}

impl Incident {
    fn explains(&self, symptom: &Symptom) -> bool {
        match symptom {
            Symptom::Stop { node, time } => self.stops.iter().any(|(stopped, during)| {
                stopped == node && time.is_none_or(|time| during.contains(&time))
            }),
            Symptom::Lateness { from } => from.is_none_or(|from| self.since <= from + STOP_TIME),
            Symptom::Stall => self.can_stall,
            Symptom::Mistake => false,
        }
    }
}

/// Applies the failures of the machine to the verdicts of all checks. Returns these failures, beginning with the one that has
/// excused a violation.
pub(crate) fn apply(
    verdicts: &mut BTreeMap<String, Verdict>,
    evidence: &Evidence,
    history: &History,
    probes: &[Probe],
) -> Vec<MachineFailure> {
    let conditions = Conditions::read(evidence.directory).unwrap_or_else(|error| {
        let unreadable = format!("the state of the machine cannot be read: {error}");
        verdicts.insert(
            CHECK.into(),
            Verdict::unknown(UnknownReason::Other, unreadable),
        );
        Conditions::default()
    });
    let mut incidents = Vec::from_iter(incidents::of_clients(history, probes));
    if verdicts.values().any(|each| each.valid != Validity::Valid) {
        incidents.extend(incidents::of_servers(evidence, history));
    }
    incidents.extend(incidents::observed(&conditions, evidence));
    if let Some(decisive) = excuse(verdicts, &incidents, &|line| evidence.time_of(line)) {
        incidents[..=decisive].rotate_right(1);
    }
    let failures = incidents.into_iter().map(|incident| incident.failure);
    failures.chain(tunnel::failure(verdicts)).collect()
}

/// Makes each invalid verdict unknown all of whose symptoms an incident explains. Returns the position of the incident that
/// leaves the run undecided, if there is one.
fn excuse(
    verdicts: &mut BTreeMap<String, Verdict>,
    incidents: &[Incident],
    time_of_line: &dyn Fn(&LogMatch) -> Option<u64>,
) -> Option<usize> {
    let mut excused = Vec::new();
    for (check, verdict) in verdicts.iter_mut() {
        if verdict.valid != Validity::Invalid || incidents.is_empty() {
            continue;
        }
        let symptoms = symptoms(check, verdict, time_of_line);
        let causes = (symptoms.iter())
            .map(|symptom| incidents.iter().position(|each| each.explains(symptom)));
        let Some(&[cause, ..]) = Option::<Vec<_>>::from_iter(causes).as_deref() else {
            continue;
        };
        let failure = &incidents[cause].failure;
        let violation = verdict.first_line().trim_end_matches('.');
        let reason = format!("{failure}. That may have caused this failure: {violation}");
        excused.push((check == AVAILABILITY, cause, reason));
        verdict.make_unknown(
            UnknownReason::Other,
            format!("{}; but {failure}", verdict.reason),
        );
        verdict.detach::<Suspect>();
    }
    // An outage says the least about what happened.
    let excused = excused.into_iter().min_by_key(|(is_outage, ..)| *is_outage);
    let (position, reason) = match excused {
        Some((_, position, reason)) => (position, reason),
        None => {
            let position = incidents.iter().position(|each| each.has_hit_clients)?;
            (position, incidents[position].failure.to_string())
        }
    };
    verdicts.insert(CHECK.into(), Verdict::unknown(UnknownReason::Other, reason));
    Some(position)
}

/// Returns whether a run has failed, but only in ways in which a correct store fails when it is starved.
pub(crate) fn is_only_late(results: &Results) -> bool {
    let checks = results.checks.iter();
    let mut symptoms = checks
        .filter(|(_, verdict)| verdict.valid == Validity::Invalid)
        .flat_map(|(check, verdict)| symptoms(check, verdict, &|_| None))
        .peekable();
    symptoms.peek().is_some()
        && symptoms.all(|symptom| matches!(symptom, Symptom::Lateness { .. } | Symptom::Stall))
}

/// Returns the failures of an invalid verdict. There is at least one.
fn symptoms(
    check: &str,
    verdict: &Verdict,
    time_of_line: &dyn Fn(&LogMatch) -> Option<u64>,
) -> Vec<Symptom> {
    let witness = &verdict.witness;
    let stop = |node: &str, time| Symptom::Stop {
        node: node.to_owned(),
        time,
    };
    let mut symptoms = Vec::new();
    match check {
        CRASHES => {
            symptoms.extend(
                witness
                    .crashes
                    .iter()
                    .map(|crash| stop(&crash.node, Some(crash.time()))),
            );
        }
        LOG_PATTERNS => {
            for (category, lines) in &witness.log_matches {
                for line in lines {
                    let text = &line.text;
                    let is_stop = can_be_deliberate(category, text)
                        || incidents::quoted_shortage(text).is_some();
                    symptoms.push(if is_stop {
                        stop(&line.node, time_of_line(line))
                    } else {
                        Symptom::Mistake
                    });
                }
            }
        }
        AVAILABILITY => symptoms.extend(witness.outages.iter().map(|outage| Symptom::Lateness {
            from: Some(outage.began_at()),
        })),
        // The check `crashes` has the time of each exit of a crash loop.
        recovery::CHECK => symptoms.extend(witness.failed_recoveries.iter().map(|failure| {
            if failure.symptom == "crash-loop" {
                stop(&failure.node, None)
            } else {
                Symptom::Stall
            }
        })),
        durability::CHECK if durability::rests_on_time(verdict) => {
            symptoms.push(Symptom::Lateness { from: None });
        }
        _ => {}
    }
    if symptoms.is_empty() {
        symptoms.push(Symptom::Mistake);
    }
    symptoms
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::checks::recovery::SECOND;
    use crate::run::checks::server_logs::ServerLogs;
    use checker::history::faults::{FaultRecord, Step};
    use itertools::Itertools;
    use results::{MachineFailureKind, Recorded, Run, RunDir};
    use serde_json::{Value as Json, json};

    const NO_SPACE: &str = "panic: write wal: no space left on device";
    const NO_FILES: &str = "OSError: [Errno 24] Too many open files";

    /// Each violation happens on n1, 20 s into the run.
    fn violations() -> Vec<(&'static str, &'static str, Verdict)> {
        let with = |detail: &str, entry: Json| Verdict::invalid("wrong").with(detail, entry);
        let logged = |category: &str| {
            with(
                "found",
                json!({category: [{"node": "n1", "file": "", "line": 1, "text": ""}]}),
            )
        };
        let failed = |how| with("failures", json!([{"node": "n1", "symptom": how}]));
        let crash = json!([{"node": "n1", "time_ms": 20_000, "cause": ""}]);
        let outage = json!([{"from_ms": 20_000, "to_ms": 30_000, "attempts": 9}]);
        vec![
            ("outage", "availability", with("outages", outage)),
            ("bound", "durability", with("anomaly", json!("beyond-time"))),
            ("stall", "recovery", failed("stalled")),
            ("crash", "crashes", with("crashes", crash)),
            ("crash-loop", "recovery", failed("crash-loop")),
            ("panic", "log-patterns", logged("panic")),
            ("race", "log-patterns", logged("race")),
            ("alarm", "log-patterns", logged("failed self-check")),
            ("hole", "durability", with("anomaly", json!("hole"))),
            ("lost-write", "ledger", Verdict::invalid("wrong")),
            ("stale-read", "linearizable", Verdict::invalid("wrong")),
            ("divergence", "replicas", Verdict::invalid("wrong")),
            ("two-leaders", "server-status", Verdict::invalid("wrong")),
        ]
    }

    fn exit(node: &str, second: u64, error: &str) -> FaultRecord {
        FaultRecord::from_exit(9, second * SECOND, node.into(), false, error.into())
    }

    fn results(
        verdicts: BTreeMap<String, Verdict>,
        conditions: Json,
        records: &[FaultRecord],
    ) -> Results {
        let root = tempfile::tempdir().unwrap();
        let directory = &RunDir::create(root.path(), "machine", 1).unwrap();
        std::fs::write(
            directory.path().join("machine.json"),
            conditions.to_string(),
        )
        .unwrap();
        let mut recorded = Recorded {
            run: Run {
                nodes: vec!["n1".into(), "n2".into()],
                ..Run::default()
            },
            verdicts,
            ..Recorded::default()
        };
        let evidence = Evidence {
            directory,
            run: &recorded.run,
            events: &[],
            records,
            logs: &ServerLogs::new(directory, 0),
        };
        let problems = apply(&mut recorded.verdicts, &evidence, &recorded.history, &[]);
        recorded.run.machine_problems = problems;
        let mut results = results::measure(&recorded);
        super::super::name_in(&mut results);
        results
    }

    /// Returns the names of the violations that become a failure of the machine.
    fn excused(conditions: Json, records: &[FaultRecord]) -> String {
        let excused = violations().into_iter().filter(|(_, check, verdict)| {
            let verdicts = [((*check).to_owned(), verdict.clone())].into();
            let results = results(verdicts, conditions.clone(), records);
            let is_excused = results.valid == Validity::Unknown;
            assert_eq!(results.machine_failure.is_some(), is_excused);
            assert_eq!(results.reason.starts_with("machine: "), is_excused);
            is_excused
        });
        excused.map(|(name, ..)| name).join(" ")
    }

    #[test]
    fn a_failure_of_the_machine_excuses_only_what_it_can_cause() {
        let (late, stalled) = ("outage bound", "outage bound stall");
        let stopped = "outage bound stall crash crash-loop panic";
        for (conditions, expected) in [
            (json!({}), ""),
            (json!({"runnable_per_cpu": 11}), late),
            (json!({"pause_ms": 3_000}), late),
            (json!({"runnable_per_cpu": 20}), stalled),
            (json!({"clock_jump_ms": 60_000}), stalled),
            (json!({"was_low_on_memory": true}), stalled),
            (json!({"disk_full_at": 19 * SECOND}), stopped),
            (json!({"full_hosts": ["n1"]}), stopped),
            (json!({"full_hosts": ["n2"]}), stalled),
        ] {
            assert_eq!(excused(conditions.clone(), &[]), expected, "{conditions}");
        }
        for (record, expected) in [
            (exit("n1", 20, NO_SPACE), stopped),
            (exit("n1", 20, NO_FILES), stopped),
            (exit("n2", 20, NO_SPACE), stalled),
            (exit("n1", 20, "panic: index out of range"), ""),
        ] {
            assert_eq!(excused(json!({}), &[record]), expected);
        }
    }

    #[test]
    fn a_shortage_explains_neither_an_earlier_failure_nor_a_much_later_crash() {
        let after = excused(json!({"disk_full_at": 40 * SECOND}), &[]);
        let before = excused(json!({}), &[exit("n1", 5, NO_FILES)]);
        let has = |names: &str, name| names.split(' ').contains(&name);
        assert!(!has(&after, "crash") && !has(&after, "outage"), "{after}");
        assert!(!has(&before, "crash"), "{before}");
    }

    #[test]
    fn an_injected_full_disk_is_no_failure_of_the_machine() {
        let injected = FaultRecord {
            fault: 1,
            step: Step::Intend,
            kind: nemesis::FaultKind::DiskFull,
            ..exit("n2", 10, "")
        };
        assert_eq!(
            excused(json!({}), &[injected, exit("n1", 20, NO_SPACE)]),
            ""
        );
    }

    #[test]
    fn a_lost_write_stands_beside_an_excused_crash() {
        let verdicts = violations().into_iter();
        let verdicts = verdicts.filter(|(name, ..)| ["crash", "lost-write"].contains(name));
        let verdicts = verdicts.map(|(_, check, verdict)| (check.to_owned(), verdict));
        let results = results(verdicts.collect(), json!({"disk_full_at": 0}), &[]);
        assert_eq!(results.reason, "ledger: wrong");
        assert_eq!(results.valid, Validity::Invalid);
        assert_eq!(results.machine_failure, None);
        let problems = &results.run.machine_problems;
        assert_eq!(problems[0].kind, MachineFailureKind::FullDisk);
    }

    #[test]
    fn only_missed_deadlines_are_lateness() {
        let late = violations().into_iter().filter(|(_, check, verdict)| {
            let verdicts = [((*check).to_owned(), verdict.clone())].into();
            is_only_late(&results(verdicts, json!({}), &[]))
        });
        assert_eq!(late.map(|(name, ..)| name).join(" "), "outage bound stall");
    }
}
