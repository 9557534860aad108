//! Tests which anomaly, node and fault a headline names.

use super::*;
use crate::history::NemesisEvent;
use crate::{Budget, Event, Key, Op, Phase, ProcessId, Reason, Ret, Value};
use serde_json::json;

const MS: u64 = 1_000_000;

/// An operation: its request, its outcome, and the times of both in milliseconds.
type Step = (Op, Phase, u64, u64);

fn write(value: i64, from: u64, to: u64) -> Step {
    let (key, value) = (Key::Int(0), Value::Int(value));
    (Op::Write { key, value }, Phase::Ok(Ret::Done), from, to)
}

fn read(value: impl Into<Option<i64>>, from: u64, to: u64) -> Step {
    let value = value.into().map_or(Value::Nil, Value::Int);
    let op = Op::Read { key: Key::Int(0) };
    (op, Phase::Ok(Ret::Value(value)), from, to)
}

fn ending(phase: fn(Reason) -> Phase, (op, _, from, to): Step) -> Step {
    (op, phase(Reason::new("error")), from, to)
}

/// Returns a history in which each operation has its own process, with partitions of n2 in the given intervals.
fn history(steps: &[Step], partitions: &[(u64, u64)]) -> History {
    let mut history = History::default();
    for (process, (op, outcome, from, to)) in (0..).zip(steps) {
        for (phase, time) in [(Phase::Invoke, from), (outcome.clone(), to)] {
            history.events.push(Event {
                index: 0,
                time: time * MS,
                process: ProcessId(process),
                phase,
                op: op.clone(),
            });
        }
    }
    history.events.sort_by_key(|event| event.time);
    for (index, event) in (0..).zip(&mut history.events) {
        event.index = index;
    }
    for (fault, (from, to)) in (1..).zip(partitions) {
        for (f, time) in [("partition", from), ("heal-partition", to)] {
            history.nemesis.push(NemesisEvent {
                index: 0,
                time: time * MS,
                f: f.to_owned(),
                value: json!({"fault": fault, "targets": ["n2"]}),
            });
        }
    }
    history
}

/// Returns the invalid verdict. Reads are sent to n2, and everything else to n1.
fn violation(model: &str, history: &History) -> Verdict {
    let checkers = crate::checkers_for(model).unwrap();
    let mut verdicts = crate::check_all(history, &checkers, Budget::default());
    crate::explain::explain_all(history, &checkers, &mut verdicts, Budget::default());
    let node_of = |index: u64| {
        let is_read = history.events[index as usize].op.is_read_only();
        Some(if is_read { "n2" } else { "n1" })
    };
    add_all(history, &checkers, &mut verdicts, &node_of);
    let mut verdicts = verdicts.into_values();
    verdicts
        .find(|verdict| verdict.valid == Validity::Invalid)
        .unwrap()
}

fn stale_read() -> [Step; 3] {
    [
        write(74, 1_000, 1_010),
        write(111, 4_500, 4_520),
        read(74, 4_580, 4_590),
    ]
}

#[test]
fn a_long_value_is_abbreviated() {
    let mut steps = stale_read();
    let (key, value) = (Key::Int(0), Value::from("x".repeat(5_000).as_str()));
    steps[1].0 = Op::Write { key, value };
    let verdict = violation("register", &history(&steps, &[]));
    let headline = verdict.first_line();
    assert!(headline.len() < 200, "{headline}");
    assert!(
        headline.contains("x\" had been acknowledged at 4.52 s"),
        "{headline}"
    );
}

#[test]
fn a_stale_read_is_named_with_its_node_and_the_fault_in_force() {
    let verdict = violation("register", &history(&stale_read(), &[(4_000, 5_000)]));
    assert_eq!(
        verdict.first_line(),
        "Stale read on n2: key 0 returned 74 at 4.59 s, although 111 had been acknowledged at 4.52 s. \
         Fault 1 (partition on n2) was in force."
    );
    assert_eq!(verdict.second_line(), Some(verdict.reason.as_str()));
    assert_eq!(
        Vec::from_iter(verdict.process_nodes.clone()),
        [(0, "n1".into()), (1, "n1".into()), (2, "n2".into())]
    );
}

#[test]
fn a_fault_is_in_force_only_if_it_overlaps_the_read() {
    for (partitions, expected) in [
        (&[(5_000, 6_000)][..], ""),
        (
            &[(100, 200), (300, 400)],
            " Fault 2 (partition on n2) had been healed at 400.0 ms.",
        ),
        (
            &[(100, 200), (2_000, 2_500), (3_000, 3_500)],
            " Fault 2 (partition on n2) and 1 more were in force between these operations.",
        ),
        (
            &[(2_000, 4_585), (4_586, 6_000)],
            " Faults 1 (partition on n2) and 2 (partition on n2) were in force.",
        ),
        (
            &[
                (2_000, 6_000),
                (2_100, 6_100),
                (2_200, 6_200),
                (2_300, 6_300),
            ],
            " Faults 1 (partition on n2), 4 (partition on n2) and 2 others were in force.",
        ),
    ] {
        let verdict = violation("register", &history(&stale_read(), partitions));
        let (_, context) = verdict.first_line().split_once("4.52 s.").unwrap();
        assert_eq!(context, expected);
    }
}

#[test]
fn an_anomaly_is_named_only_if_its_definition_holds() {
    let cases = [
        (
            "register",
            vec![write(1, 1, 2), read(None, 3, 4)],
            "Stale read",
        ),
        (
            "register=0",
            vec![write(1, 1, 2), read(0, 3, 4)],
            "Stale read",
        ),
        (
            "register",
            vec![write(1, 1, 2), write(2, 3, 9), read(2, 4, 5), read(1, 6, 7)],
            "Stale read",
        ),
        (
            "register=0",
            vec![write(1, 1, 2), read(None, 3, 4)],
            "Read of an unwritten value",
        ),
        (
            "register",
            vec![read(1, 1, 2), write(1, 3, 4)],
            "Read of an unwritten value",
        ),
        (
            "register",
            vec![ending(Phase::Fail, write(1, 1, 2)), read(1, 3, 4)],
            "Read of a failed write",
        ),
        // The write of 1 never completed, but the first read shows that it is older than 2.
        (
            "register",
            vec![
                ending(Phase::Info, write(1, 1, 2)),
                read(1, 3, 4),
                write(2, 5, 6),
                read(1, 7, 8),
            ],
            "Stale read",
        ),
        // The first read may have seen the initial value, so the write of 1 may be newer than 2.
        (
            "register=1",
            vec![
                ending(Phase::Info, write(1, 1, 2)),
                read(1, 3, 4),
                write(2, 5, 6),
                read(1, 7, 8),
                write(3, 9, 10),
                read(1, 11, 12),
            ],
            "Linearizability violation",
        ),
        // The reads do not show which of the two writes of 1 has taken effect.
        (
            "register",
            vec![
                ending(Phase::Info, write(1, 1, 2)),
                ending(Phase::Info, write(1, 1, 2)),
                read(1, 3, 4),
                write(2, 5, 6),
                read(1, 7, 8),
                write(3, 9, 10),
                read(1, 11, 12),
            ],
            "Linearizability violation",
        ),
    ];
    for (model, steps, anomaly) in cases {
        let verdict = violation(model, &history(&steps, &[]));
        let (named, _) = verdict.first_line().split_once(" on n2: ").unwrap();
        assert_eq!(named, anomaly, "{}", verdict.reason);
    }
}

#[test]
fn other_checkers_record_the_anomaly_in_their_verdict() {
    let steps = [read(5, 1, 2), read(4, 3, 4)];
    let verdict = violation("monotonic", &history(&steps, &[]));
    assert_eq!(
        verdict.first_line(),
        "Non-monotonic read on n2: key 0 went back from 5, read by process 0 at 1.0 ms (index 0), to 4, read by \
         process 1 at 3.0 ms (index 2) after that."
    );
    assert_eq!(verdict.second_line(), None);
}
