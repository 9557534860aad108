//! Explanations of random histories: the counterexample is invalid and minimal, and independent verification agrees
//! with the checker and rejects tampered evidence.

use crate::explain::script::Script;
use checker::explain::shrink::{Hints, shrink};
use checker::explain::verify::{Flaw, Limits, Refutation, linearization, refute};
use checker::explain::{DrawnOutcome, explain, explain_all};
use checker::history::NemesisEvent;
use checker::linearizability::Linearizable;
use checker::model::{Model, Register};
use checker::{
    Budget, Checker, History, Key, Op, Phase, Reason, Ret, UnknownReason, Validity, Value, Verdict,
    check_all, checkers_for,
};
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64;
use serde_json::json;
use std::time::{Duration, Instant};

const TIME: Duration = Duration::from_secs(20);

fn within(time: Duration) -> Budget {
    Budget {
        time,
        ..Budget::default()
    }
}

fn key(n: i64) -> Key {
    Key::Int(n)
}

fn write(key_: i64, value: i64) -> Op {
    let (key, value) = (key(key_), value.into());
    Op::Write { key, value }
}

fn read(key_: i64) -> Op {
    Op::Read { key: key(key_) }
}

fn saw(value: i64) -> Phase {
    Phase::Ok(Ret::Value(value.into()))
}

fn limits() -> Limits {
    Limits {
        deadline: Instant::now() + TIME,
        configurations: 1_000_000,
    }
}

/// Generates a history of one register whose operations occasionally return a wrong result.
fn random_history(seed: u64) -> History {
    let mut rng = Pcg64::seed_from_u64(seed);
    let mut script = Script::default();
    let mut state = Value::Nil;
    let mut open: Vec<(u64, Op, Option<Ret>)> = Vec::new();
    let mut next_process = 0;
    let mut fresh = 0;
    for _ in 0..rng.random_range(6..26) {
        if open.len() < 4 && rng.random_bool(0.55) {
            fresh += 1;
            let expected_value = rng.random_range(1..=fresh);
            let op = match rng.random_range(0..5) {
                0 | 1 => write(1, fresh),
                2 => Op::Cas {
                    key: key(1),
                    from: expected_value.into(),
                    to: (fresh + 100).into(),
                },
                _ => read(1),
            };
            script.event(next_process, Phase::Invoke, op.clone());
            open.push((next_process, op, None));
            next_process += 1;
        } else if !open.is_empty() {
            let at = rng.random_range(0..open.len());
            let (process, op, _) = open.remove(at);
            let is_faulty = rng.random_bool(0.12);
            let phase = match &op {
                Op::Read { .. } if is_faulty => saw(rng.random_range(0..=fresh)),
                Op::Read { .. } => Phase::Ok(Ret::Value(state.clone())),
                Op::Write { value, .. } => {
                    if !is_faulty {
                        state = value.clone();
                    }
                    match rng.random_range(0..10) {
                        0 => Phase::Info(Reason::new("timeout")),
                        1 if is_faulty => Phase::Fail(Reason::new("refused")),
                        _ => Phase::Ok(Ret::Done),
                    }
                }
                Op::Cas { from, to, .. } if *from == state || is_faulty => {
                    state = to.clone();
                    Phase::Ok(Ret::Done)
                }
                _ => Phase::Fail(Reason::new("another value")),
            };
            script.event(process, phase, op);
        }
    }
    script.history
}

fn checker() -> Linearizable<Register> {
    Linearizable::cas_register()
}

#[test]
fn cores_of_random_histories_are_invalid_minimal_and_confirmed_by_all_orders() {
    let mut invalid = 0;
    for seed in 0..1_500 {
        let history = random_history(seed);
        let checker = checker();
        let verdict = checker.check(&history, Budget::default());
        if verdict.valid != Validity::Invalid {
            continue;
        }
        invalid += 1;
        let check = |history: &History| checker.decide(history, Budget::default());
        let shrunk = shrink(None, &history, &Hints::default(), &check, TIME)
            .unwrap()
            .unwrap_or_else(|| panic!("seed {seed}: not shrunk"));
        assert!(shrunk.minimal && shrunk.stopped.is_none(), "seed {seed}");
        let operations = shrunk.core.operations().unwrap();
        assert_eq!(operations.len(), shrunk.operations.len());
        let refuted = refute(&Register::default(), &operations, limits());
        assert!(
            matches!(refuted, Refutation::Proven(_)),
            "seed {seed}: {refuted:?}"
        );
        for index in &shrunk.operations {
            let reduced = shrunk.without(&history, *index).unwrap();
            assert_ne!(
                check(&reduced),
                Validity::Invalid,
                "seed {seed} without {index}"
            );
            let operations = reduced.operations().unwrap();
            let refuted = refute(&Register::default(), &operations, limits());
            assert!(
                matches!(refuted, Refutation::Found(_)),
                "seed {seed}: {refuted:?}"
            );
        }
    }
    assert!(invalid > 300, "{invalid}");
}

#[test]
fn independent_verification_agrees_with_the_checker_on_random_histories() {
    for seed in 2_000..3_500 {
        let history = random_history(seed);
        let operations = history.operations().unwrap();
        let valid = checker().decide(&history, Budget::default());
        match refute(&Register::default(), &operations, limits()) {
            Refutation::Proven(text) => assert_eq!(valid, Validity::Invalid, "{seed}: {text}"),
            Refutation::Found(order) => {
                assert_ne!(valid, Validity::Invalid, "{seed}");
                linearization(&Register::default(), &operations, &order).unwrap();
                tamper(&history, &order);
            }
            Refutation::Open(text) => panic!("{seed}: {text}"),
        }
    }
}

/// Corrupts a legal order in several ways and asserts that each is rejected for the right reason.
fn tamper(history: &History, order: &[usize]) {
    let operations = history.operations().unwrap();
    let check = |order: &[usize]| linearization(&Register::default(), &operations, order);
    for at in 0..order.len() {
        let operation = &operations[order[at]];
        let index = operation.invocation.index;
        let mut reduced = order.to_vec();
        reduced.remove(at);
        if operation.is_ok() {
            assert!(check(&reduced).is_err(), "an operation is missing");
        }
        let mut twice = order.to_vec();
        twice.insert(at, order[at]);
        assert_eq!(check(&twice).unwrap_err(), Flaw::Twice(index));
        // Move the operation before one that precedes it in real time.
        let earlier = order[..at].iter().position(|other| {
            let other = &operations[*other];
            other.is_ok() && other.completed_at < Some(operation.invoked_at)
        });
        if let Some(earlier) = earlier {
            let mut moved = order.to_vec();
            moved[earlier..=at].rotate_right(1);
            assert!(check(&moved).is_err(), "real time was broken");
        }
    }
    if let Some(failed) = operations
        .iter()
        .position(|entry| entry.failure().is_some())
    {
        let index = operations[failed].invocation.index;
        let mut extended = order.to_vec();
        extended.push(failed);
        assert_eq!(check(&extended).unwrap_err(), Flaw::Failed(index));
    }
    assert_eq!(check(&[operations.len()]).unwrap_err(), Flaw::Unknown(0));
    // Change a read's result so that it contradicts the state.
    for at in 0..history.events.len() {
        let mut corrupted = history.clone();
        let Phase::Ok(Ret::Value(value)) = &mut corrupted.events[at].phase else {
            continue;
        };
        *value = Value::Int(-5);
        let operations = corrupted.operations().unwrap();
        let flaw = linearization(&Register::default(), &operations, order).unwrap_err();
        assert!(matches!(flaw, Flaw::Impossible { .. }), "{flaw}");
    }
}

#[test]
fn explanations_of_random_histories_are_consistent() {
    for seed in 5_000..5_600 {
        let history = random_history(seed);
        let checker = checker();
        let verdict = checker.check(&history, Budget::default());
        let Some(explanation) = explain(&history, &checker, &verdict, within(TIME)) else {
            assert_ne!(verdict.valid, Validity::Invalid, "{seed}");
            continue;
        };
        assert!(
            explanation.verification.confirmed,
            "{seed}: {explanation:?}"
        );
        assert!(explanation.core.minimal && explanation.core.remarks.is_empty());
        let mentioned_only = explanation
            .operations
            .iter()
            .filter(|entry| entry.is_context)
            .count();
        assert_eq!(
            explanation.operations.len() - mentioned_only,
            explanation.core.operations
        );
        let stuck = explanation
            .operations
            .iter()
            .filter(|entry| entry.stuck)
            .count();
        assert_eq!(stuck, 1, "{seed}: {explanation:?}");
        // The embedded history file contains exactly the counterexample.
        let core = History::from_reader(explanation.history.as_bytes(), "core").unwrap();
        assert_eq!(checker.decide(&core, Budget::default()), Validity::Invalid);
        assert_eq!(
            core.operations().unwrap().len(),
            explanation.core.operations
        );
        // The order is legal without the offending operation.
        let placement = explanation
            .longest_order
            .as_ref()
            .unwrap_or_else(|| panic!("{seed}"));
        let culprit = &explanation.operations[placement.stuck];
        assert!(culprit.stuck);
        let operations = history.operations().unwrap();
        let find = |index: u64| {
            operations
                .iter()
                .find(|entry| entry.invocation.index == index)
                .unwrap()
        };
        let mut state = Register::default();
        let mut latest = 0;
        for order_step in &placement.order {
            let drawn = &explanation.operations[order_step.operation];
            let operation = find(drawn.index);
            let ended = drawn
                .completed_at
                .is_some_and(|end| Some(end) < culprit.completed_at);
            let ret = operation.ret().filter(|_| ended);
            state = state
                .step(operation.op(), ret)
                .unwrap_or_else(|| panic!("{seed}"));
            assert_eq!(state.describe(), order_step.after, "{seed}");
            assert!(
                !ended || drawn.completed_at > Some(latest),
                "{seed}: against time"
            );
            latest = latest.max(drawn.invoked_at);
        }
        for drawn in &explanation.operations {
            let required = drawn.outcome == DrawnOutcome::Happened
                && drawn.completed_at < culprit.completed_at;
            let position = explanation
                .operations
                .iter()
                .position(|entry| entry == drawn);
            let is_in_order = placement
                .order
                .iter()
                .any(|order_step| Some(order_step.operation) == position);
            assert!(is_in_order || !required, "{seed}: {drawn:?} is missing");
        }
        assert!(placement.complete, "{seed}");
        let culprit = find(culprit.index);
        // None of the reported states allows the offending operation's result.
        for found in &placement.states {
            let value = match found.as_str() {
                "nil" => Value::Nil,
                number => Value::Int(number.parse().unwrap()),
            };
            let possible = Register::with_initial(value).step(culprit.op(), culprit.ret());
            assert!(possible.is_none(), "{seed}: {explanation:?}");
        }
    }
}

#[test]
fn a_tampered_core_is_not_confirmed() {
    let mut script = Script::default();
    script.whole(0, write(1, 1), Phase::Ok(Ret::Done));
    script.whole(1, write(1, 2), Phase::Ok(Ret::Done));
    script.whole(2, read(1), saw(1));
    let operations = script.history.operations().unwrap();
    let refuted = refute(&Register::default(), &operations, limits());
    assert!(matches!(refuted, Refutation::Proven(_)));
    for (at, phase) in [
        (5, saw(2)),
        (5, Phase::Fail(Reason::new("refused"))),
        (3, Phase::Info(Reason::new("timeout"))),
        (3, Phase::Fail(Reason::new("refused"))),
    ] {
        let mut tampered = script.history.clone();
        tampered.events[at].phase = phase;
        let operations = tampered.operations().unwrap();
        let refuted = refute(&Register::default(), &operations, limits());
        assert!(matches!(refuted, Refutation::Found(_)), "{at}");
    }
}

#[test]
fn a_stale_read_among_thousands_is_explained_by_three_operations_and_its_fault() {
    let mut script = Script::default();
    for round in 0..4_000 {
        script.whole(0, write(round % 7, round), Phase::Ok(Ret::Done));
        script.whole(1, read(round % 7), saw(round));
    }
    let stale = script.whole(2, read(3), saw(3_993 - 14));
    let history = &mut script.history;
    history.nemesis.push(NemesisEvent {
        index: stale - 40,
        time: (stale - 40) * crate::explain::script::MS,
        f: "partition".to_owned(),
        value: json!({"fault": 1, "targets": ["n1"]}),
    });
    let checkers = checkers_for("register").unwrap();
    let mut verdicts = check_all(history, &checkers, Budget::default());
    explain_all(history, &checkers, &mut verdicts, within(TIME));
    let explanation = verdicts["linearizable"].explanation().unwrap().clone();
    let labels: Vec<&str> = explanation
        .operations
        .iter()
        .map(|entry| entry.label.as_str())
        .collect();
    assert_eq!(labels, ["write 3979", "write 3993", "read 3979"]);
    assert_eq!(explanation.object, "key 3");
    assert_eq!(
        (explanation.core.operations, explanation.core.total),
        (3, 8_001)
    );
    let placement = explanation.longest_order.unwrap();
    assert_eq!(
        (placement.before, placement.states),
        (2, vec!["3993".to_owned()])
    );
    assert_eq!(explanation.faults[0].name, "partition n1");
    assert!(verdicts["stats"].explanation().is_none());
}

#[test]
fn an_unknown_outcome_is_shown_as_unknown() {
    let mut script = Script::default();
    script.event(0, Phase::Invoke, write(1, 1));
    script.event(0, Phase::Info(Reason::new("timeout")), write(1, 1));
    script.whole(1, read(1), saw(1));
    script.whole(2, read(1), Phase::Ok(Ret::Value(Value::Nil)));
    let checker = checker();
    let verdict = checker.check(&script.history, Budget::default());
    let explanation = explain(&script.history, &checker, &verdict, within(TIME)).unwrap();
    let outcomes: Vec<DrawnOutcome> = explanation
        .operations
        .iter()
        .map(|entry| entry.outcome)
        .collect();
    assert_eq!(
        outcomes,
        [
            DrawnOutcome::Unknown,
            DrawnOutcome::Happened,
            DrawnOutcome::Happened
        ]
    );
    assert_eq!(explanation.operations[0].completed_at, None);
}

/// A checker that rejects every non-empty history without useful details.
struct RejectAll;

impl Checker for RejectAll {
    fn name(&self) -> &'static str {
        "sullen"
    }

    fn check(&self, history: &History, _: Budget) -> Verdict {
        match history.events.len() {
            0 => Verdict::unknown(UnknownReason::Other, "nothing"),
            n => Verdict::invalid(format!("{n} events")).with_operations([0, 12_345]),
        }
    }
}

/// A checker that panics on any history but the original, and hence during shrinking.
struct PanicsWhenShrunk(usize);

impl Checker for PanicsWhenShrunk {
    fn name(&self) -> &'static str {
        "brittle"
    }

    fn check(&self, history: &History, _: Budget) -> Verdict {
        assert_eq!(history.events.len(), self.0, "it has been changed");
        Verdict::invalid("as ever")
    }
}

#[test]
fn any_checker_is_explained_by_a_subhistory_that_it_rejects() {
    let history = random_history(1);
    let verdict = RejectAll.check(&history, Budget::default());
    let explanation = explain(&history, &RejectAll, &verdict, within(TIME)).unwrap();
    assert_eq!(explanation.core.operations, 1);
    assert!(explanation.longest_order.is_none());
    assert_eq!(
        explanation.verification.text,
        "sullen also rejects these operations in isolation"
    );
}

#[test]
fn a_failed_explanation_keeps_the_verdict() {
    let history = random_history(1);
    let checkers: Vec<Box<dyn Checker>> = vec![Box::new(PanicsWhenShrunk(history.events.len()))];
    let mut verdicts = check_all(&history, &checkers, Budget::default());
    explain_all(&history, &checkers, &mut verdicts, within(TIME));
    let verdict = &verdicts["brittle"];
    assert_eq!(
        (verdict.valid, verdict.reason.as_str()),
        (Validity::Invalid, "as ever")
    );
    assert!(verdict.details().contains_key("unexplained"));
}

#[test]
fn a_large_counterexample_is_drawn_partially_with_a_remark() {
    // This checker rejects any history of 100 or more operations, so the counterexample stays large.
    struct Long;
    impl Checker for Long {
        fn name(&self) -> &'static str {
            "long"
        }
        fn check(&self, history: &History, _: Budget) -> Verdict {
            match history.events.len() {
                0..200 => Verdict::valid(),
                _ => Verdict::invalid("too long"),
            }
        }
    }
    let mut script = Script::default();
    for round in 0..150 {
        script.whole(0, write(1, round), Phase::Ok(Ret::Done));
    }
    let verdict = Long.check(&script.history, Budget::default());
    let explanation = explain(&script.history, &Long, &verdict, within(TIME)).unwrap();
    assert_eq!(explanation.core.operations, 100);
    assert_eq!(
        explanation.operations.len(),
        checker::explain::MAX_DRAWN_OPERATIONS
    );
    assert_eq!(
        explanation.core.remarks,
        ["the diagram omits 60 of these 100 operations"]
    );
}

#[test]
fn an_explanation_ends_in_time_however_slow_the_checker_is() {
    struct Slow;
    impl Checker for Slow {
        fn name(&self) -> &'static str {
            "slow"
        }
        fn check(&self, history: &History, budget: Budget) -> Verdict {
            std::thread::sleep(budget.time.min(Duration::from_millis(60)));
            match history.events.len() {
                0..1_990 => Verdict::unknown(UnknownReason::Other, "too slow"),
                _ => Verdict::invalid("too long"),
            }
        }
    }
    let mut script = Script::default();
    for round in 0..1_000 {
        script.whole(0, write(1, round), Phase::Ok(Ret::Done));
    }
    let verdict = Slow.check(&script.history, Budget::default());
    let started = Instant::now();
    let explanation = explain(
        &script.history,
        &Slow,
        &verdict,
        within(Duration::from_secs(1)),
    )
    .unwrap();
    assert!(
        started.elapsed() < Duration::from_secs(8),
        "{:?}",
        started.elapsed()
    );
    assert!(!explanation.core.minimal);
    assert!(!explanation.core.remarks.is_empty());
}

#[test]
fn the_prefix_of_a_long_order_is_replaced_by_its_resulting_state() {
    let cas = |from: i64| Op::Cas {
        key: key(1),
        from: from.into(),
        to: (from + 1).into(),
    };
    let mut script = Script::default();
    script.whole(0, write(1, 0), Phase::Ok(Ret::Done));
    for from in 0..30 {
        script.whole(from as u64, cas(from), Phase::Ok(Ret::Done));
    }
    // Two cas operations succeed from the same value, and each depends on the whole chain before it.
    script.whole(90, cas(29), Phase::Ok(Ret::Done));
    let checker = checker();
    let verdict = checker.check(&script.history, Budget::default());
    let explanation = explain(&script.history, &checker, &verdict, within(TIME)).unwrap();
    assert_eq!(
        (explanation.core.operations, explanation.core.total),
        (32, 32)
    );
    assert!(explanation.verification.confirmed);
    let placement = explanation.longest_order.unwrap();
    assert_eq!(placement.hidden + placement.order.len(), 31);
    assert!(
        (1..10).contains(&placement.order.len()),
        "{}",
        placement.order.len()
    );
    assert_eq!(placement.initial, (placement.hidden - 1).to_string());
    assert_eq!(placement.states, ["30"]);
    assert_eq!(explanation.operations.len(), placement.order.len() + 1);
    assert!(explanation.core.remarks[0].contains("starts from the resulting state"));
}
