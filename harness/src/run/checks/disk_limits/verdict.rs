//! Makes the violations unknown that a refused call can explain, and adds the verdict of `simulated-disk`.

use super::causes::{self, Cause, ErrorReport, Stop, TOLERANCE, Timeline, UNSEEN_CALLS};
use super::{CHECK, FILE, Link, Record, Refusal};
use crate::run::checks::consequences::{Consequences, DiskEffect};
use crate::run::checks::recovery;
use crate::run::checks::recovery::events::EventKind;
use crate::run::checks::server_checks::{AVAILABILITY, CRASHES, LOG_PATTERNS};
use crate::run::checks::server_logs::mask_numbers;
use crate::run::checks::suspect::Evidence;
use checker::fault_windows::FaultWindow;
use checker::history::Phase;
use checker::{History, UnknownReason, Validity, Verdict};
use itertools::Itertools;
use nemesis::FaultKind;
use std::collections::{BTreeMap, HashSet};

const MANUAL: &str = "docs/faults.md";
/// Maximum number of characters that are quoted of a server's error.
const MAX_QUOTED_CHARS: usize = 160;

/// One failure within an invalid verdict.
struct Symptom {
    /// The node, if only its own disk can be the cause.
    node: Option<String>,
    /// The latest time at which it can have been caused.
    time: u64,
}

/// Applies the limits of the simulated disks to the verdicts of all other checks.
pub(crate) fn apply(
    verdicts: &mut BTreeMap<String, Verdict>,
    evidence: &Evidence,
    history: &History,
) {
    let verdict = match Record::read(evidence.directory) {
        Ok(record) => record.and_then(|record| check(&record, verdicts, evidence, history)),
        Err(error) => Some(Verdict::unknown(
            UnknownReason::Other,
            format!("{FILE} cannot be read: {error}"),
        )),
    };
    verdicts.extend(verdict.map(|verdict| (CHECK.to_owned(), verdict)));
}

fn check(
    record: &Record,
    verdicts: &mut BTreeMap<String, Verdict>,
    evidence: &Evidence,
    history: &History,
) -> Option<Verdict> {
    let refusals = record.refusals.iter().unique_by(|refusal| &refusal.call);
    let refusals = Vec::from_iter(refusals.map(Refusal::describe));
    if let Some(error) = &record.start_failure {
        // The other checks have seen nothing.
        verdicts.clear();
        let cause = if refusals.is_empty() {
            format!("the simulated disk refuses {UNSEEN_CALLS}, although ext4 accepts them")
        } else {
            refusals.join("; ")
        };
        return Some(Verdict::unknown(
            UnknownReason::Other,
            format!("{cause} ({MANUAL}). That may be why the store did not start: {error}"),
        ));
    }
    let faults = FaultWindow::from_records(evidence.records);
    // Whatever is undecided is named after the refusal too, such as the operations of a server that is down.
    if verdicts
        .values()
        .any(|verdict| verdict.valid != Validity::Valid)
    {
        let causes = timeline(verdicts, evidence, history, &faults).causes(&record.refusals);
        if let Some(reason) = excuse(verdicts, &causes, |check, verdict| {
            symptoms(check, verdict, evidence)
        }) {
            return Some(Verdict::unknown(UnknownReason::Other, reason));
        }
    }
    let is_relied_on = |owner: &str| {
        let hits = |fault: &FaultWindow| {
            fault
                .targets
                .iter()
                .any(|node| causes::is_disk_of(owner, Some(node)))
        };
        faults
            .iter()
            .any(|fault| acts_on_disk(fault.kind) && hits(fault))
    };
    if let Some(link) = record
        .external_links
        .iter()
        .find(|link| is_relied_on(&link.node))
    {
        return Some(Verdict::unknown(
            UnknownReason::Other,
            format!(
                "{}, so the faults of its disk prove nothing about that data. Keep the store's data in {{data}} or in a declared \
             volume ({MANUAL})",
                link.describe()
            ),
        ));
    }
    if let Some(file) = (record.external_files.iter()).find(|file| is_relied_on(&file.node)) {
        return Some(Verdict::unknown(UnknownReason::Other, file.describe()));
    }
    let notes = record
        .external_links
        .iter()
        .take(1)
        .map(Link::describe)
        .chain(refusals);
    let mut verdict = Verdict::valid();
    verdict.reason = Vec::from_iter(notes).join("; ");
    (!verdict.reason.is_empty()).then_some(verdict)
}

impl Link {
    fn describe(&self) -> String {
        let Self { node, link } = self;
        format!(
            "{node} wrote `{}` through the symbolic link `{}` -> `{}`, which leaves the simulated disk",
            link.file, link.path, link.target
        )
    }
}

fn acts_on_disk(kind: FaultKind) -> bool {
    Consequences::new(kind).disk != DiskEffect::None
        || matches!(kind, FaultKind::PowerLoss | FaultKind::DiskSlow)
}

/// Makes each invalid verdict unknown all of whose symptoms follow a cause. Returns the reason why the run is undecided, if a
/// cause has to do with that.
fn excuse(
    verdicts: &mut BTreeMap<String, Verdict>,
    causes: &[Cause],
    symptoms: impl Fn(&str, &Verdict) -> Vec<Symptom>,
) -> Option<String> {
    let explain = |symptom: &Symptom| {
        let mut causes = causes.iter();
        causes.find(|cause| {
            cause.time <= symptom.time && causes::is_disk_of(&cause.node, symptom.node.as_deref())
        })
    };
    let mut reasons = Vec::new();
    for (check, verdict) in verdicts
        .iter_mut()
        .filter(|(_, verdict)| verdict.valid == Validity::Invalid)
    {
        let explained: Option<Vec<_>> = symptoms(check, verdict).iter().map(explain).collect();
        if let Some(cause) = explained.as_ref().and_then(|causes| causes.first()) {
            let failure = verdict.first_line().trim_end_matches('.');
            let reason = format!(
                "{} ({MANUAL}). That may have caused this failure: {failure}",
                cause.description
            );
            reasons.push((check == AVAILABILITY, reason));
            let excused = format!(
                "{}; but the simulated disk had refused a call",
                verdict.reason
            );
            verdict.make_unknown(UnknownReason::Other, excused);
        }
    }
    // An outage says the least about what happened.
    let excused = reasons.into_iter().min_by_key(|(is_outage, _)| *is_outage);
    let is_undecided = verdicts
        .values()
        .all(|verdict| verdict.valid != Validity::Invalid);
    let undecided = causes.first().filter(|_| is_undecided);
    (excused.map(|(_, reason)| reason))
        .or(undecided.map(|cause| format!("{} ({MANUAL})", cause.description)))
}

/// Returns the failures of an invalid verdict. One without a time may have been caused at any time.
fn symptoms(check: &str, verdict: &Verdict, evidence: &Evidence) -> Vec<Symptom> {
    let witness = &verdict.witness;
    let on_node = |node: &str, time| Symptom {
        node: Some(node.to_owned()),
        time,
    };
    let anywhere = |time| Symptom { node: None, time };
    let symptoms: Vec<_> = match check {
        CRASHES => Vec::from_iter(
            witness
                .crashes
                .iter()
                .map(|crash| on_node(&crash.node, crash.time())),
        ),
        LOG_PATTERNS => {
            let lines = witness.log_matches.values().flatten();
            lines
                .map(|line| on_node(&line.node, evidence.time_of(line).unwrap_or(u64::MAX)))
                .collect()
        }
        // The request that met the refusal began before it.
        AVAILABILITY => Vec::from_iter(
            witness
                .outages
                .iter()
                .map(|outage| anywhere(outage.began_at() + TOLERANCE)),
        ),
        // A server may fail to recover because another one is down.
        recovery::CHECK => {
            let failures = evidence
                .events
                .iter()
                .filter(|event| matches!(event.kind, EventKind::Failed(_)));
            failures.map(|event| anywhere(event.time)).collect()
        }
        _ => Vec::from_iter(
            evidence
                .finding(check, verdict)
                .map(|finding| anywhere(finding.first_bad)),
        ),
    };
    if symptoms.is_empty() {
        vec![anywhere(u64::MAX)]
    } else {
        symptoms
    }
}

fn timeline(
    verdicts: &BTreeMap<String, Verdict>,
    evidence: &Evidence,
    history: &History,
    faults: &[FaultWindow],
) -> Timeline {
    let node_of = |process| evidence.run.node_of_process(process);
    let operations = history.operations().unwrap_or_default();
    let served = operations
        .iter()
        .filter(|operation| operation.is_ok())
        .map(|operation| operation.invocation);
    Timeline {
        reports: error_reports(evidence, history),
        stops: stops(verdicts, evidence),
        fault_starts: faults.iter().map(|fault| fault.from).collect(),
        served: served
            .filter_map(|event| Some((node_of(event.process.0)?.to_owned(), event.time)))
            .collect(),
    }
}

fn stops(verdicts: &BTreeMap<String, Verdict>, evidence: &Evidence) -> Vec<Stop> {
    let exits = evidence.records.iter().filter(|record| record.is_exit());
    let mut stops = Vec::from_iter(exits.map(|exit| Stop {
        node: exit.targets.first().cloned(),
        during: exit.time..=exit.time,
    }));
    for event in evidence.events {
        if let EventKind::Failed(finding) = &event.kind {
            let end = if finding.symptom == "crash-loop" {
                finding.first_bad
            } else {
                event.time
            };
            stops.push(Stop {
                node: Some(finding.node.clone()),
                during: finding.first_bad..=end,
            });
        }
    }
    for check in [LOG_PATTERNS, AVAILABILITY] {
        let invalid = verdicts
            .get(check)
            .filter(|verdict| verdict.valid == Validity::Invalid);
        let symptoms = invalid
            .into_iter()
            .flat_map(|verdict| symptoms(check, verdict, evidence));
        let timed = symptoms.filter(|symptom| symptom.time < u64::MAX);
        stops.extend(timed.map(|Symptom { node, time }| Stop {
            node,
            during: time..=time,
        }));
    }
    stops
}

fn error_reports(evidence: &Evidence, history: &History) -> Vec<ErrorReport> {
    let (mut reports, mut known) = (Vec::new(), HashSet::new());
    let mut add = |node: &str, time: u64, text: &str| {
        if let Some(errno) = causes::named_error(text)
            && known.insert((node.to_owned(), mask_numbers(text)))
        {
            let text = text.trim().chars().take(MAX_QUOTED_CHARS).collect();
            reports.push(ErrorReport {
                node: node.to_owned(),
                time,
                errno,
                text,
            });
        }
    };
    for node in &evidence.run.nodes {
        evidence.logs.read_all(node, |line| {
            line.time
                .into_iter()
                .for_each(|time| add(node, time, &line.text))
        });
    }
    for event in &history.events {
        if let Phase::Fail(error) | Phase::Info(error) = &event.phase
            && let Some(node) = evidence.run.node_of_process(event.process.0)
        {
            add(node, event.time, &error.0);
        }
    }
    reports
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_verdict_is_excused_only_if_each_of_its_failures_follows_a_cause() {
        let causes = [Cause {
            node: "n1".into(),
            time: 5,
            description: "refused".into(),
        }];
        for (failures, expected) in [
            (&[(None, 6)][..], Validity::Unknown),
            (&[(Some("n1"), 6), (Some("n1"), 9)], Validity::Unknown),
            (&[(None, 4)], Validity::Invalid),
            (&[(Some("n2"), 6)], Validity::Invalid),
            (&[(Some("n1"), 6), (Some("n2"), 9)], Validity::Invalid),
            (&[(Some("n1"), 4), (Some("n1"), 6)], Validity::Invalid),
        ] {
            let mut verdicts = BTreeMap::from([(CRASHES.to_owned(), Verdict::invalid("exited"))]);
            let symptom = |(node, time): &(Option<&str>, u64)| Symptom {
                node: node.map(str::to_owned),
                time: *time,
            };
            let reason = excuse(&mut verdicts, &causes, |_, _| {
                failures.iter().map(symptom).collect()
            });
            assert_eq!(verdicts[CRASHES].valid, expected, "{failures:?}");
            assert_eq!(reason.is_some(), expected == Validity::Unknown);
        }
    }
}
