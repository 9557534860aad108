//! Lists what a run could have exercised but did not. A check proves nothing about a case that never occurred.
//!
//! Each gap is one sentence that starts with its topic. Gaps do not change the verdict; mandatory coverage is enforced
//! by [`super::gates`].

use super::faults::FaultSummary;
use crate::records::recorded::Recorded;
use checker::history::observed::Sample;
use checker::{Key, Phase};
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// Returns the gaps that were noted during the run, followed by those that its records reveal.
pub(super) fn not_exercised(recorded: &Recorded, faults: &[FaultSummary]) -> Vec<String> {
    let mut found = recorded.run.not_exercised.clone();
    let gaps = [
        clients(recorded),
        servers(recorded, faults),
        schedule(recorded, faults),
    ];
    for sentence in gaps.into_iter().flatten() {
        if !found.contains(&sentence) {
            found.push(sentence);
        }
    }
    found
}

/// The outcomes of the operations of one kind.
#[derive(Default)]
struct Outcomes {
    ok: u64,
    fail: u64,
}

fn clients(recorded: &Recorded) -> Vec<String> {
    let mut outcomes: BTreeMap<&'static str, Outcomes> = BTreeMap::new();
    let mut invoked = 0u64;
    let mut completed = 0u64;
    let mut info = 0u64;
    for event in &recorded.history.events {
        let outcomes = outcomes.entry(event.op.name()).or_default();
        match event.phase {
            Phase::Invoke => invoked += 1,
            Phase::Ok(_) => outcomes.ok += 1,
            Phase::Fail(_) => outcomes.fail += 1,
            Phase::Info(_) => info += 1,
        }
        completed += u64::from(event.phase != Phase::Invoke);
    }
    let mut found = Vec::new();
    if invoked == 0 {
        return vec!["Operations: no client sent a request.".into()];
    }
    for (name, outcomes) in &outcomes {
        if outcomes.ok == 0 {
            found.push(format!("Operations: no {name} succeeded."));
        }
    }
    if outcomes.get("cas").is_some_and(|cas| cas.fail == 0) {
        found.push("Conditions: no cas failed, so its comparison was not tested.".into());
    }
    if info == 0 && completed == invoked {
        found.push(
            "Unknown outcomes: every operation got a definite response, so indeterminate operations were not tested."
                .into(),
        );
    }
    if !has_conflict(recorded) {
        found.push(
            "Concurrency: no write overlapped with another operation on the same key.".into(),
        );
    }
    found
}

/// Returns whether a write was ever concurrent with another operation on the same key. An operation without a single
/// key conflicts with all keys.
fn has_conflict(recorded: &Recorded) -> bool {
    let mut pending: HashMap<_, (Option<&Key>, bool)> = HashMap::new();
    for event in &recorded.history.events {
        match event.phase {
            Phase::Invoke => {
                let (key, writes) = (event.op.key(), !event.op.is_read_only());
                let conflicts = |other: &(Option<&Key>, bool)| {
                    let is_same_key = match (key, other.0) {
                        (Some(this_key), Some(other_key)) => this_key == other_key,
                        _ => true,
                    };
                    is_same_key && (writes || other.1)
                };
                if pending.values().any(conflicts) {
                    return true;
                }
                pending.insert(event.process, (key, writes));
            }
            // An indeterminate operation may still take effect, but its client no longer waits for it.
            _ => {
                pending.remove(&event.process);
            }
        }
    }
    false
}

fn servers(recorded: &Recorded, faults: &[FaultSummary]) -> Vec<String> {
    let up = || recorded.samples.iter().filter(|sample| sample.up);
    if up().next().is_none() {
        return if recorded.run.nodes.is_empty() {
            Vec::new()
        } else {
            vec!["Servers: none reported its status, so elections, snapshots and checkpoints were not observed.".into()]
        };
    }
    let mut found = Vec::new();
    let leaders: BTreeSet<(u64, &str)> = up()
        .filter(|sample| sample.role == "leader")
        .map(|sample| (sample.term, sample.node.as_str()))
        .collect();
    match leaders.len() {
        0 => found.push("Elections: no server reported being the leader.".into()),
        1 => found.push("Elections: the leader never changed.".into()),
        _ => {}
    }
    let max_count = |counter: fn(&Sample) -> Option<u64>| up().filter_map(counter).max();
    // A restart can reset a counter before any sample shows it.
    let proven = faults.iter().map(|fault| fault.snapshots_installed).max();
    let sampled = max_count(|s| s.snapshots_installed.max(s.snapshots_installed_total));
    match sampled.max(proven.filter(|count| *count > 0)) {
        None => found.push("Snapshots: no server reports whether it received one.".into()),
        Some(0) => found.push(
            "Snapshots: no server received one; all lagging servers caught up from the log.".into(),
        ),
        Some(_) => {}
    }
    match max_count(|sample| sample.checkpoints_written) {
        None => found.push("Checkpoints: no server reports whether it wrote one.".into()),
        Some(0) => found.push("Checkpoints: no server wrote one.".into()),
        Some(_) => {}
    }
    let restarts: Vec<_> = faults
        .iter()
        .filter_map(|fault| fault.rto.as_ref())
        .flat_map(|rto| rto.recovery.values())
        .collect();
    let replayed = |entries: &u64| *entries > 0;
    let ends_servers = |fault: &FaultSummary| {
        let mut records = recorded.faults.iter();
        fault.effective
            && records.any(|record| record.fault == fault.id && record.traits().ends_servers)
    };
    if restarts.is_empty() && faults.iter().any(ends_servers) {
        found.push("Restarts: no server reports what it read from its disk.".into());
    } else if restarts.is_empty() {
        found.push("Restarts: no server recovered from its disk.".into());
    } else if restarts
        .iter()
        .all(|recovery| !recovery.counts.get("replayed_entries").is_none_or(replayed))
    {
        found.push("Replay: no restarted server had log entries to replay.".into());
    }
    found
}

fn schedule(recorded: &Recorded, faults: &[FaultSummary]) -> Vec<String> {
    let mut found = Vec::new();
    if recorded.ledgers.is_empty() {
        found.push(
            "Durability: no ledger workload ran, so the number of lost writes (RPO) is unknown."
                .into(),
        );
    }
    let effective = || faults.iter().filter(|fault| fault.effective);
    if effective().next().is_none() {
        found.push("Faults: none took effect.".into());
        return found;
    }
    for kind in &recorded.run.nemesis {
        if !effective().any(|fault| fault.kind.name() == kind) {
            found.push(format!(
                "Faults: {kind} was requested but never took effect."
            ));
        }
    }
    let hit = |what: &str| effective().any(|fault| fault.role.split('+').any(|role| role == what));
    if !hit("leader") {
        let is_known = recorded
            .samples
            .iter()
            .any(|sample| sample.role == "leader");
        found.push(if is_known {
            "Faults: none hit the leader.".into()
        } else {
            "Faults: it is unknown whether any hit a leader, because no server reported being one."
                .into()
        });
    }
    if !hit("majority") {
        found.push("Faults: none hit a majority.".into());
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use checker::history::observed::ServerStatus;
    use checker::{Event, Op, ProcessId, Reason, Ret};

    fn event(process: u64, op: Op, phase: Phase) -> Event {
        Event {
            index: 0,
            time: 0,
            process: ProcessId(process),
            phase,
            op,
        }
    }

    fn cas() -> Op {
        Op::Cas {
            key: 1.into(),
            from: 1.into(),
            to: 2.into(),
        }
    }

    fn recorded(events: Vec<Event>) -> Recorded {
        let mut recorded = Recorded::default();
        recorded.history.events = events;
        recorded
    }

    #[test]
    fn sequential_successful_operations_leave_three_gaps() {
        let gaps = clients(&recorded(vec![
            event(0, cas(), Phase::Invoke),
            event(0, cas(), Phase::Ok(Ret::Done)),
            event(1, cas(), Phase::Invoke),
            event(1, cas(), Phase::Ok(Ret::Done)),
        ]));
        let topics: Vec<&str> = gaps.iter().filter_map(|s| s.split(':').next()).collect();
        assert_eq!(topics, ["Conditions", "Unknown outcomes", "Concurrency"]);
    }

    #[test]
    fn a_conflict_a_failed_cas_and_an_unknown_outcome_leave_no_gap() {
        let gaps = clients(&recorded(vec![
            event(0, cas(), Phase::Invoke),
            event(1, cas(), Phase::Invoke),
            event(0, cas(), Phase::Ok(Ret::Done)),
            event(1, cas(), Phase::Fail(Reason::new("cas-failed"))),
            event(2, cas(), Phase::Invoke),
            event(2, cas(), Phase::Info(Reason::new("timeout"))),
        ]));
        assert!(gaps.is_empty(), "{gaps:?}");
    }

    #[test]
    fn an_operation_that_never_succeeded_is_named() {
        let gaps = clients(&recorded(vec![
            event(0, cas(), Phase::Invoke),
            event(0, cas(), Phase::Fail(Reason::new("cas-failed"))),
        ]));
        assert!(
            gaps.contains(&"Operations: no cas succeeded.".to_owned()),
            "{gaps:?}"
        );
    }

    #[test]
    fn a_single_leader_means_that_elections_were_not_exercised() {
        let leader_sample = |term| Sample {
            up: true,
            node: "n1".into(),
            status: ServerStatus {
                role: "leader".into(),
                term,
                ..ServerStatus::default()
            },
            ..Sample::default()
        };
        let mut recorded = recorded(Vec::new());
        recorded.samples = vec![leader_sample(1), leader_sample(1)];
        let changed = |recorded: &Recorded| {
            !servers(recorded, &[]).contains(&"Elections: the leader never changed.".to_owned())
        };
        assert!(!changed(&recorded));
        recorded.samples.push(leader_sample(2));
        assert!(changed(&recorded));
    }
}
