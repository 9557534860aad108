//! Tests that no correct history is refused: not by a subset of it, nor by a rule of the search, nor by a mistake in that.

use super::definition::linearizable;
use super::random::{SMALL, Shape, random_history};
use super::results_of_all_searches;
use crate::explain::traces::Traces;
use crate::linearizability::Linearizable;
use crate::linearizability::planted::{Mistake, PLANTED};
use crate::linearizability::second_opinion::Evidence;
use crate::model::{
    Counter, FencedLock, FifoQueue, KeyValue, Log, Model, MultiRegister, Mutex, Register,
    Semaphore, Set, Stack,
};
use crate::{
    Budget, Checker, Event, History, Key, Op, Phase, ProcessId, Reason, Ret, Validity, Value,
    Verdict,
};
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64;
use std::time::Duration;

const KEY: Key = Key::Int(0);

/// Returns a correct history of random calls from `calls`, by clients that follow no protocol.
fn correct_history<M: Model>(initial: &M, calls: &[(Op, Ret)], rng: &mut Pcg64) -> History {
    let mut state = initial.clone();
    let mut events = Vec::new();
    // The time from which each process is free.
    let mut free_at: Vec<u64> = Vec::new();
    for step in 1..=10 {
        let possible = Vec::from_iter(
            calls
                .iter()
                .filter_map(|(op, ret)| Some((op, ret, state.step(op, Some(ret))?))),
        );
        if possible.is_empty() {
            break;
        }
        // Only one result of each read is possible, so reads would be rare.
        let reads = possible.iter().filter(|(op, ..)| op.is_read_only());
        let possible = Vec::from_iter(
            possible
                .iter()
                .chain(reads.cycle().take(possible.len() / 2)),
        );
        let (op, ret, next) = possible[rng.random_range(0..possible.len())];
        let instant = 100 + step * 10;
        let times_out = rng.random_ratio(1, 4);
        if !times_out || rng.random_ratio(2, 3) {
            state = next.clone();
        }
        let (invoked, completed, phase) = if times_out {
            let invoked = instant - rng.random_range(1..60);
            (invoked, invoked + 5, Phase::Info(Reason::new("timeout")))
        } else {
            (
                instant - rng.random_range(1..9),
                instant + rng.random_range(1..12),
                Phase::Ok((*ret).clone()),
            )
        };
        let process = free_at
            .iter()
            .position(|time| *time < invoked)
            .unwrap_or(free_at.len());
        free_at.resize(free_at.len().max(process + 1), 0);
        free_at[process] = if times_out { u64::MAX } else { completed };
        for (time, phase) in [(invoked, Phase::Invoke), (completed, phase)] {
            events.push(Event {
                index: 0,
                time,
                process: ProcessId(process as u64),
                phase,
                op: (*op).clone(),
            });
        }
    }
    events.sort_by_key(|event| event.time);
    for (index, event) in (0..).zip(&mut events) {
        event.index = index;
    }
    History {
        events,
        ..History::default()
    }
}

fn assert_never_refused<M: Model>(initial: M, calls: &[(Op, Ret)]) {
    let seeds = std::env::var("SHAKEDOWN_SEEDS").map_or(100, |seeds| seeds.parse().unwrap());
    for seed in 0..seeds {
        let rng = &mut Pcg64::seed_from_u64(seed);
        let history = correct_history(&initial, calls, rng);
        let operations = history.operations().unwrap();
        let context = || {
            let described = Vec::from_iter(operations.iter().map(|each| {
                format!(
                    "{:?}",
                    (each.invoked_at, each.completed_at, each.op(), each.ret())
                )
            }));
            format!("{initial:?}, seed {seed}: {described:#?}")
        };
        assert!(
            !results_of_all_searches(&initial, &history, &operations).contains(&false),
            "{}",
            context()
        );
        let verdict = Linearizable::new(initial.clone(), |_| true)
            .decide_operations(&operations, Budget::default());
        assert_ne!(verdict, Validity::Invalid, "{}", context());

        let traces = Traces::under::<M>(&operations);
        for _ in 0..20 {
            let chosen = [(); 2].map(|()| rng.random_range(0..operations.len() as u32));
            let members = traces.open(&chosen, usize::MAX).unwrap();
            let subset = Vec::from_iter(members.iter().map(|at| operations[*at as usize]));
            assert!(
                linearizable(&initial, &subset),
                "the subset {members:?} of {}",
                context()
            );
        }

        let accused = operations[rng.random_range(0..operations.len())]
            .invocation
            .index;
        let evidence = Evidence {
            initial: &initial,
            operations: &operations,
            missing_until: None,
        };
        let verdict = evidence.review(
            "key 0",
            Verdict::invalid("wrong").with_operations(vec![accused]),
            Duration::MAX,
        );
        assert_eq!(
            verdict.valid,
            Validity::Unknown,
            "an accusation of {accused} in {}",
            context()
        );
    }
}

#[test]
fn no_correct_history_of_a_string_is_refused() {
    let strings = ["", "a", "b", "aa", "ab", "ba", "bb", "aab", "aba", "abb"].map(Value::from);
    for written in [Value::from("ab"), Value::from(""), Value::Int(1)] {
        let mut calls = vec![
            (Op::Delete { key: KEY }, Ret::Done),
            (
                Op::Write {
                    key: KEY,
                    value: written,
                },
                Ret::Done,
            ),
        ];
        calls.extend(["a", "b", ""].map(|suffix| {
            (
                Op::Concat {
                    key: KEY,
                    suffix: suffix.into(),
                },
                Ret::Done,
            )
        }));
        for value in strings.iter().cloned().chain([Value::Nil, Value::Int(1)]) {
            calls.push((Op::Read { key: KEY }, Ret::Value(value.clone())));
            calls.push((
                Op::Cas {
                    key: KEY,
                    from: value,
                    to: "a".into(),
                },
                Ret::Done,
            ));
        }
        assert_never_refused(KeyValue::default(), &calls);
    }
}

#[test]
fn no_correct_history_of_a_register_is_refused() {
    let mut calls = Vec::new();
    for (from, to) in [(0, 1), (1, 2), (2, 3), (3, 1), (2, 0)] {
        calls.push((
            Op::Cas {
                key: KEY,
                from: from.into(),
                to: to.into(),
            },
            Ret::Done,
        ));
        calls.push((Op::Read { key: KEY }, Ret::Value(from.into())));
    }
    calls.extend([0, 2].map(|value| {
        (
            Op::Write {
                key: KEY,
                value: value.into(),
            },
            Ret::Done,
        )
    }));
    assert_never_refused(Register::default(), &calls);
    assert_never_refused(MultiRegister::default(), &calls);
}

#[test]
fn no_correct_history_of_a_lock_is_refused() {
    for owners in [
        &[Value::Nil][..],
        &[Value::Int(1), Value::Int(2)],
        &[Value::Nil, Value::Int(1)],
    ] {
        let mut calls = Vec::new();
        for owner in owners {
            calls.push((
                Op::Acquire {
                    key: KEY,
                    owner: owner.clone(),
                },
                Ret::Done,
            ));
            calls.push((
                Op::Release {
                    key: KEY,
                    owner: owner.clone(),
                },
                Ret::Done,
            ));
        }
        assert_never_refused(Mutex::default(), &calls);
        assert_never_refused(Semaphore::with_permits(2), &calls);
        calls.retain(|(op, _)| matches!(op, Op::Release { .. }));
        for (token, owner) in (1..30).zip(owners.iter().cloned().cycle()) {
            calls.push((
                Op::Acquire { key: KEY, owner },
                Ret::Value(Value::Int(token)),
            ));
        }
        assert_never_refused(FencedLock::default(), &calls);
    }
}

#[test]
fn no_correct_history_of_a_queue_or_a_stack_is_refused() {
    for items in [[Value::Int(1), Value::Int(2)], [Value::Int(1), Value::Nil]] {
        let calls = |add: fn(Value) -> Op, take: Op| {
            let adds = items.iter().map(|item| (add(item.clone()), Ret::Done));
            let results = items.iter().chain(&items).chain([&Value::Nil]);
            Vec::from_iter(adds.chain(results.map(|item| (take.clone(), Ret::Value(item.clone())))))
        };
        assert_never_refused(
            FifoQueue::default(),
            &calls(
                |value| Op::Enqueue { key: KEY, value },
                Op::Dequeue { key: KEY },
            ),
        );
        assert_never_refused(
            Stack::default(),
            &calls(|value| Op::Push { key: KEY, value }, Op::Pop { key: KEY }),
        );
    }
}

#[test]
fn no_correct_history_of_a_counter_a_set_or_a_log_is_refused() {
    let updates =
        |update: fn(i64) -> Op| Vec::from_iter([-1, 2].map(|value| (update(value), Ret::Done)));
    let adds = updates(|value| Op::Add { key: KEY, value });
    let sums =
        Vec::from_iter((-5..10).map(|sum| (Op::Read { key: KEY }, Ret::Value(Value::Int(sum)))));
    assert_never_refused(Counter::default(), &[adds.clone(), sums].concat());
    let lists = (0..5).flat_map(|len| {
        (0..1 << len).map(move |bits| Vec::from_iter((0..len).map(|at| [-1, 2][bits >> at & 1])))
    });
    let lists = Vec::from_iter(lists.map(|list| (Op::List { key: KEY }, Ret::List(list))));
    assert_never_refused(
        Set::default(),
        &[
            adds,
            updates(|value| Op::Remove { key: KEY, value }),
            lists.clone(),
        ]
        .concat(),
    );
    assert_never_refused(
        Log::default(),
        &[updates(|value| Op::Append { key: KEY, value }), lists].concat(),
    );
}

#[test]
fn every_false_violation_of_a_planted_mistake_is_overturned() {
    use Mistake::*;
    let shape = Shape {
        operations: 14,
        info: 35,
        cas: 40,
        wrong: 0,
        ..SMALL
    };
    let checker = Linearizable::new(Register::with_initial(shape.initial()), |_| true);
    for mistake in [
        RepeatedValueIsUnique,
        LaterWriteIsInvisible,
        ObservedTimeoutIsDropped,
        ClassIsIgnored,
        TimeoutsDoNotChain,
    ] {
        PLANTED.set(Some(mistake));
        let mut overturned = 0;
        for seed in 0..1_000 {
            let history = random_history(&mut Pcg64::seed_from_u64(seed), shape);
            let mut online = checker.online(Budget::default()).with_segment_len(3);
            history
                .events
                .iter()
                .for_each(|event| online.observe(event));
            for verdict in [checker.check(&history, Budget::default()), online.finish()] {
                assert_ne!(
                    verdict.valid,
                    Validity::Invalid,
                    "{mistake:?}, seed {seed}: {}",
                    verdict.reason
                );
                if verdict.reason.contains("shakedown has a bug") {
                    overturned += 1;
                }
            }
        }
        assert!(overturned > 0, "{mistake:?} had no effect");
    }
    PLANTED.set(None);
}

#[test]
fn a_violation_without_enough_evidence_stands_as_unconfirmed() {
    let evidence = Evidence {
        initial: &Register::default(),
        operations: &[],
        missing_until: Some(9),
    };
    let verdict = evidence.review("key 0", Verdict::invalid("wrong"), Duration::ZERO);
    assert_eq!(verdict.valid, Validity::Invalid);
    assert!(verdict.reason.starts_with("wrong; unconfirmed"));
}
