//! Tests the weaker consistency models against their definitions.

use crate::models::corrupt;
use crate::models::definition::ordered;
use crate::notation;
use checker::generate::Kind;
use checker::history::Operation;
use checker::model::{self, Model, Register};
use checker::weak::{BoundedStaleness, Guarantee, Sequential, Session};
use checker::{Budget, Checker, History, Op, Phase, Ret, Validity, Value};
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64;
use std::collections::HashSet;
use std::time::Duration;

fn cases() -> u64 {
    crate::cases::cases(1_200)
}

fn expected(truth: bool, operations: &[Operation<'_>]) -> Validity {
    if !operations.iter().any(|operation| operation.is_ok()) {
        Validity::Unknown
    } else if truth {
        Validity::Valid
    } else {
        Validity::Invalid
    }
}

/// Shifts events in time while preserving the order within each process.
fn shift(history: &mut History, rng: &mut Pcg64) {
    for _ in 0..rng.random_range(0..30) {
        let at = rng.random_range(0..history.events.len() - 1);
        if history.events[at].process != history.events[at + 1].process {
            history.events.swap(at, at + 1);
        }
    }
    for (at, event) in history.events.iter_mut().enumerate() {
        event.index = at as u64;
        event.time = at as u64 * 1_000;
    }
}

/// Compares sequential consistency and bounded staleness, which both wrap a sequential model, with their definitions.
struct Compare {
    kind: Kind,
    values: usize,
}

impl model::Visitor for Compare {
    type Output = ();

    fn visit<M: Model + 'static>(self, initial: M, owns: fn(&Op) -> bool) {
        let mut good = [0; 2];
        for seed in 0..cases() {
            let mut rng = Pcg64::seed_from_u64(seed);
            let mut history = corrupt::small(self.kind, self.values, seed, &mut rng);
            shift(&mut history, &mut rng);
            let operations = history.operations().unwrap();
            let by_process = |a: &Operation<'_>, b: &Operation<'_>| {
                a.invocation.process == b.invocation.process && a.invoked_at < b.invoked_at
            };
            let bound = rng.random_range(0..8_000);
            let within_bound = |a: &Operation<'_>, b: &Operation<'_>| {
                if b.op().is_read_only() {
                    let ended = a.completion.map_or(u64::MAX, |event| event.time);
                    ended < b.invocation.time.saturating_sub(bound)
                } else {
                    a.completed_at.is_some_and(|end| end < b.invoked_at)
                }
            };
            let truths = [
                ordered(&initial, &operations, &by_process),
                ordered(&initial, &operations, &within_bound),
            ];
            let checkers: [Box<dyn Checker>; 2] = [
                Box::new(Sequential::new(initial.clone(), owns)),
                Box::new(BoundedStaleness::new(
                    Duration::from_nanos(bound),
                    initial.clone(),
                    owns,
                )),
            ];
            for at in 0..2 {
                let verdict = checkers[at].check(&history, Budget::default());
                assert_eq!(
                    verdict.valid,
                    expected(truths[at], &operations),
                    "{} {} seed {seed}: {} {:#?}",
                    checkers[at].name(),
                    self.kind,
                    verdict.reason,
                    history.events
                );
                good[at] += u64::from(truths[at]);
            }
        }
        println!(
            "{} with {} values: {good:?} are good",
            self.kind, self.values
        );
        for good in good {
            assert!(
                good > cases() / 10 && good < cases() - cases() / 25,
                "{good} are good"
            );
        }
    }
}

#[test]
fn sequential_consistency_and_bounded_staleness_match_their_definitions() {
    for (kind, values) in [
        (Kind::CasRegister, 0),
        (Kind::CasRegister, 2),
        (Kind::KeyValue, 2),
        (Kind::Set, 0),
        (Kind::FifoQueue, 0),
        (Kind::Counter, 1),
    ] {
        let compare = Compare { kind, values };
        model::visit_by_name(kind.name(), None, compare).expect("the model exists");
    }
}

/// Returns the accesses to the register in invocation order, as (process, whether it is a write, value).
fn accesses(operations: &[Operation<'_>]) -> Vec<(u64, bool, Value)> {
    let seen: Vec<&Value> = operations
        .iter()
        .filter_map(|operation| match (operation.op(), operation.ret()) {
            (Op::Read { .. }, Some(Ret::Value(value))) => Some(value),
            (Op::Cas { from, .. }, Some(_)) => Some(from),
            _ => None,
        })
        .collect();
    let mut accesses = Vec::new();
    for operation in operations {
        let process = operation.invocation.process.0;
        let is_known = |value: &Value| operation.is_ok() || seen.contains(&value);
        match (operation.op(), operation.ret()) {
            _ if operation.failure().is_some() => {}
            (Op::Read { .. }, Some(Ret::Value(value))) => {
                accesses.push((process, false, value.clone()));
            }
            (Op::Write { value, .. }, _) if is_known(value) => {
                accesses.push((process, true, value.clone()));
            }
            (Op::Cas { from, to, .. }, _) if is_known(to) => {
                accesses.push((process, false, from.clone()));
                accesses.push((process, true, to.clone()));
            }
            _ => {}
        }
    }
    accesses
}

/// Implements the definition: returns whether some version order that starts with nil satisfies every process.
fn any_order_satisfies(
    accesses: &[(u64, bool, Value)],
    order: &mut Vec<Value>,
    rest: &mut Vec<Value>,
    guarantees: &[Guarantee],
) -> bool {
    if rest.is_empty() {
        return satisfies(accesses, order, guarantees);
    }
    (0..rest.len()).any(|at| {
        let value = rest.remove(at);
        order.push(value);
        let found = any_order_satisfies(accesses, order, rest, guarantees);
        let value = order.pop().expect("just pushed");
        rest.insert(at, value);
        found
    })
}

fn satisfies(accesses: &[(u64, bool, Value)], order: &[Value], guarantees: &[Guarantee]) -> bool {
    let rank = |value: &Value| order.iter().position(|other| other == value);
    accesses
        .iter()
        .enumerate()
        .all(|(at, (process, writes, value))| {
            let before = accesses[..at].iter().filter(|(other, ..)| other == process);
            before.into_iter().all(|(_, wrote, other)| {
                let guarantee = match (wrote, writes) {
                    (true, false) => Guarantee::ReadYourWrites,
                    (false, false) => Guarantee::MonotonicReads,
                    (true, true) => Guarantee::MonotonicWrites,
                    (false, true) => Guarantee::WritesFollowReads,
                };
                !guarantees.contains(&guarantee)
                    || if *writes {
                        rank(other) < rank(value)
                    } else {
                        rank(other) <= rank(value)
                    }
            })
        })
}

#[test]
fn session_guarantees_match_their_definitions() {
    let mut good = 0;
    let mut by_guarantee = [0; 4];
    for seed in 0..4 * cases() {
        let mut rng = Pcg64::seed_from_u64(seed);
        let mut history = corrupt::small(Kind::Register, 0, seed, &mut rng);
        shift(&mut history, &mut rng);
        for event in &mut history.events {
            if let Phase::Ok(Ret::Value(value)) = &mut event.phase
                && rng.random_bool(0.3)
            {
                *value = [Value::Nil, Value::Int(1), Value::Int(2)][rng.random_range(0..3)].clone();
            }
        }
        let operations = history.operations().unwrap();
        // Check all guarantees, one of them, or two of them.
        let guarantees = match seed % 3 {
            0 => Guarantee::ALL.to_vec(),
            1 => vec![Guarantee::ALL[seed as usize % 4]],
            _ => vec![
                Guarantee::ALL[seed as usize % 4],
                Guarantee::ALL[seed as usize / 4 % 4],
            ],
        };
        let accesses = accesses(&operations);
        let mut versions: Vec<Value> = Vec::new();
        for (_, writes, value) in &accesses {
            if *writes {
                versions.push(value.clone());
            }
        }
        let has_garbage_read = accesses
            .iter()
            .any(|(_, _, value)| *value != Value::Nil && !versions.contains(value));
        let distinct: HashSet<&Value> = versions.iter().collect();
        assert_eq!(distinct.len(), versions.len(), "values are unique");
        let truth = !has_garbage_read
            && any_order_satisfies(&accesses, &mut vec![Value::Nil], &mut versions, &guarantees);
        let found = Session::with_guarantees(guarantees.clone())
            .contradiction::<Register>(&Value::Nil, &operations);
        assert_eq!(
            found.is_none(),
            truth,
            "seed {seed}, {guarantees:?}: {found:?} {:#?}",
            history.events
        );
        if let Some(found) = found {
            for broken in &found.broken {
                by_guarantee[*broken as usize] += 1;
            }
            assert!(!found.operations.is_empty());
        } else {
            good += 1;
        }
    }
    println!("{good} good; {by_guarantee:?}");
    assert!(good > cases() && good < 4 * cases() - cases() / 4);
    assert!(
        by_guarantee.iter().all(|count| *count > 10),
        "{by_guarantee:?}"
    );
}

#[test]
fn a_session_violation_is_explained() {
    let explain = |script: &str| {
        let verdict = Session::default().check(&notation::history(script), Budget::default());
        assert_eq!(verdict.valid, Validity::Invalid);
        (
            verdict.reason.clone(),
            verdict.details()["operations"].to_string(),
        )
    };
    assert_eq!(
        explain("0 0 write 7 1\n2 0 read 7"),
        (
            "key 7 violates read-your-writes: the initial value was nil; process 0 wrote 1 (index 0), then read nil (index 2): no order of these values satisfies all sessions".to_owned(),
            "[0,2]".to_owned()
        )
    );
    assert_eq!(
        explain("0 0 write 7 1\n2 0 write 7 2\n4 1 read 7 = 2\n6 1 read 7 = 1"),
        (
            "key 7 violates monotonic-reads and monotonic-writes: process 0 wrote 1 (index 0), then wrote 2 (index 2); process 1 read 2 (index 4), then read 1 (index 6): no order of these values satisfies all sessions".to_owned(),
            "[0,2,4,6]".to_owned()
        )
    );
}

#[test]
fn repeated_values_leave_sessions_undecided() {
    let history = notation::history("0 0 write 7 1\n2 1 write 7 1\n4 0 read 7 = 1");
    let verdict = Session::default().check(&history, Budget::default());
    assert_eq!(verdict.valid, Validity::Unknown);
    assert!(
        verdict.reason.starts_with("1 of 1 reads saw values"),
        "{}",
        verdict.reason
    );
}

#[test]
fn a_stale_read_is_sequential_and_stale_within_its_bound() {
    // The read begins at 4 ms, and the write of 2 completed at 3 ms.
    let history = notation::history("0 0 write 7 1\n2 0 write 7 2\n4 1 read 7 = 1");
    let valid = |name: &str| {
        let checkers = checker::checkers_for(name).unwrap();
        let verdict = checkers[1].check(&history, Budget::default());
        println!("{name}: {}", verdict.reason);
        verdict.valid
    };
    assert_eq!(valid("register"), Validity::Invalid);
    assert_eq!(valid("sequential"), Validity::Valid);
    assert_eq!(valid("session"), Validity::Valid);
    assert_eq!(valid("bounded-staleness=1ms"), Validity::Valid);
    assert_eq!(valid("bounded-staleness=999us"), Validity::Invalid);
}
