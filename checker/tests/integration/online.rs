//! Tests checking a history while it is being recorded.

#[path = "../../benches/histories/mod.rs"]
mod histories;

use checker::linearizability::Linearizable;
use checker::{Budget, Checker, Event, Key, Op, Phase, ProcessId, Reason, Ret, Validity, Value};
use histories::{Events, Shape, history, plant};
use std::time::Duration;

const SHAPE: Shape = Shape {
    operations: 20_000,
    processes: 10,
    keys: 5,
    values: Some(5),
    cas: 30,
    crashed: 5,
    seed: 1,
};

const BUDGET: Budget = Budget {
    time: Duration::from_secs(300),
    memory: 256 << 20,
};

#[test]
fn online_and_offline_verdicts_agree() {
    let checker = Linearizable::cas_register();
    let mut invalid = 0;
    for seed in 0..12 {
        let shape = Shape {
            operations: 4_000,
            values: [Some(3), Some(50), None][seed as usize % 3],
            seed,
            ..SHAPE
        };
        let mut history = history(shape);
        if seed % 4 != 0 {
            plant(&mut history, 0.7, |history| {
                checker.decide(history, BUDGET) == Validity::Invalid
            });
        }
        let mut online = checker.online(BUDGET);
        for event in &history.events {
            online.observe(event);
        }
        let verdict = online.finish();
        assert_eq!(
            verdict.valid,
            checker.decide(&history, BUDGET),
            "seed {seed}: {}",
            verdict.reason
        );
        invalid += u32::from(verdict.valid == Validity::Invalid);
    }
    assert!(invalid > 3, "{invalid} of 12 were invalid");
}

#[test]
fn memory_does_not_grow_with_the_history() {
    let max_buffered = |operations| {
        let shape = Shape {
            operations,
            values: None,
            ..SHAPE
        };
        let mut online = Linearizable::cas_register().online(BUDGET);
        let mut peak_buffered = 0;
        for event in Events::new(shape) {
            online.observe(&event);
            peak_buffered = peak_buffered.max(online.buffered());
        }
        assert_eq!(online.finish().valid, Validity::Valid);
        peak_buffered
    };
    let (short, long) = (max_buffered(5_000), max_buffered(40_000));
    // Of the 35,000 additional operations, only some of the 180 with an unknown outcome may be retained.
    assert!(long < short + 400, "{short} held, then {long}");
}

#[test]
fn a_violation_is_detected_before_the_history_ends() {
    let mut history = history(SHAPE);
    let checker = Linearizable::cas_register();
    let planted = plant(&mut history, 0.3, |history| {
        checker.decide(history, BUDGET) == Validity::Invalid
    });
    assert!(planted);
    let mut online = checker.online(BUDGET);
    let mut known_at = None;
    for (at, event) in history.events.iter().enumerate() {
        online.observe(event);
        if known_at.is_none() && online.early().is_some() {
            known_at = Some(at);
        }
    }
    let verdict = online.finish();
    assert_eq!(verdict.valid, Validity::Invalid, "{}", verdict.reason);
    assert!(
        known_at.is_some_and(|at| at < history.events.len() / 2),
        "{known_at:?}"
    );
    assert!(
        verdict
            .reason
            .contains("is not allowed by any order of the preceding operations"),
        "{}",
        verdict.reason
    );
    assert_eq!(verdict.witness.operations.len(), 1);
}

fn event(index: u64, process: u64, phase: Phase, value: i64) -> Event {
    Event {
        index,
        time: index,
        process: ProcessId(process),
        phase,
        op: Op::Write {
            key: Key::Int(0),
            value: Value::Int(value),
        },
    }
}

#[test]
fn an_operation_that_never_completes_eventually_exhausts_the_memory_budget() {
    let mut online = Linearizable::cas_register().online(Budget {
        memory: 1 << 20,
        ..BUDGET
    });
    online.observe(&event(0, 0, Phase::Invoke, 0));
    for at in 1..60_000 {
        online.observe(&event(2 * at, at, Phase::Invoke, 1));
        online.observe(&event(2 * at + 1, at, Phase::Ok(Ret::Done), 1));
    }
    let verdict = online.finish();
    assert_eq!(verdict.valid, Validity::Unknown);
    assert!(
        verdict.reason.starts_with("memory ran out after"),
        "{}",
        verdict.reason
    );
}

#[test]
fn malformed_histories_are_rejected() {
    let mut online = Linearizable::cas_register().online(BUDGET);
    online.observe(&event(0, 1, Phase::Ok(Ret::Done), 1));
    let verdict = online.finish();
    assert_eq!(verdict.valid, Validity::Unknown);
    assert_eq!(
        verdict.reason,
        "not a history: process 1 completes an operation that it did not invoke (index 0)"
    );
}

#[test]
fn a_history_without_a_success_is_unknown() {
    let mut online = Linearizable::cas_register().online(BUDGET);
    online.observe(&event(0, 1, Phase::Invoke, 1));
    online.observe(&event(1, 1, Phase::Info(Reason::new("timeout")), 1));
    assert_eq!(online.finish().valid, Validity::Unknown);
}
