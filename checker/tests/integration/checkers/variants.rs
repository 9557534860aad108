//! Tests broadcast, at-least-once queues, predicate inserts, the linearizable bank, repeated suffixes and initial
//! values, and parsing these workloads and Kafka logs from files.

use crate::checkers::agreement::{Witness, agree, check};
use crate::checkers::simulation::{Object, before, linearizable, operations};
use checker::history::Operation;
use checker::{Checker, History, Key, Op, Ret, Validity, Value, checkers_for};
use rand::RngExt;
use rand_pcg::Pcg64;

/// An object defined by its state, a generator of operations, and a function that applies them.
struct FnObject(
    Vec<i64>,
    fn(&mut Pcg64) -> Op,
    fn(&mut Vec<i64>, &Op) -> Ret,
);

impl Object for FnObject {
    fn next_op(&mut self, rng: &mut Pcg64) -> Op {
        self.1(rng)
    }

    /// Occasionally discards the operation's effect.
    fn apply(&mut self, op: &Op, rng: &mut Pcg64) -> Ret {
        if rng.random_bool(0.15) {
            self.2(&mut self.0.clone(), op)
        } else {
            self.2(&mut self.0, op)
        }
    }
}

const KEY: Key = Key::Int(1);

fn model(name: &str) -> Box<dyn Checker> {
    checkers_for(name).unwrap().remove(1)
}

pub fn validity(is_correct: bool, has_evidence: bool) -> Validity {
    match (is_correct, has_evidence) {
        (false, _) => Validity::Invalid,
        (_, true) => Validity::Valid,
        _ => Validity::Unknown,
    }
}

fn collection(state: &mut Vec<i64>, op: &Op) -> Ret {
    match op {
        Op::Add { value, .. }
        | Op::Enqueue {
            value: Value::Int(value),
            ..
        } => state.push(*value),
        Op::List { .. } => return Ret::List(state.clone()),
        Op::Dequeue { .. } => return Ret::Value(state.pop().map_or(Value::Nil, Value::Int)),
        _ => {}
    }
    Ret::Done
}

#[test]
fn random_broadcasts_are_checked_by_comparing_each_read_with_each_message() {
    let next_op = |rng: &mut Pcg64| {
        if rng.random_bool(0.3) {
            Op::Add {
                key: KEY,
                value: rng.random_range(0..9),
            }
        } else {
            Op::List { key: KEY }
        }
    };
    let oracle = |history: &History| {
        let history_ops = operations(history);
        let sends = |call: &Operation<'_>, value: &i64| {
            *call.op()
                == Op::Add {
                    key: KEY,
                    value: *value,
                }
                && call.failure().is_none()
        };
        let acknowledged = || {
            history_ops
                .iter()
                .filter(|call| call.ret() == Some(&Ret::Done))
        };
        let (mut is_correct, mut is_read) = (true, false);
        for read in &history_ops {
            let Some(Ret::List(messages)) = read.ret() else {
                continue;
            };
            is_correct &= messages.iter().all(|value| {
                history_ops
                    .iter()
                    .any(|call| sends(call, value) && !before(read, call))
            });
            let continues = history_ops.iter().any(|call| {
                call.invocation.process == read.invocation.process && before(read, call)
            });
            if !continues && acknowledged().all(|call| before(call, read)) {
                is_read = true;
                is_correct &=
                    acknowledged().all(|call| messages.iter().any(|value| sends(call, value)));
            }
        }
        validity(is_correct, is_read && acknowledged().count() > 0)
    };
    agree(
        &*model("broadcast"),
        |_| FnObject(vec![], next_op, collection),
        oracle,
        Witness::Alone,
    );
}

#[test]
fn a_queue_that_may_repeat_is_a_total_queue_without_the_repeats() {
    let next_op = |rng: &mut Pcg64| {
        if rng.random_bool(0.4) {
            Op::Enqueue {
                key: KEY,
                value: Value::Int(rng.random()),
            }
        } else {
            Op::Dequeue { key: KEY }
        }
    };
    let oracle = |history: &History| {
        let (mut deduplicated, mut seen) = (history.clone(), std::collections::HashSet::new());
        for event in &mut deduplicated.events {
            if matches!(event.phase, checker::Phase::Ok(Ret::Value(Value::Int(value))) if !seen.insert(value))
            {
                event.phase = checker::Phase::Fail(checker::Reason::new("again"));
            }
        }
        crate::checkers::total_queue::oracle(&deduplicated)
    };
    agree(
        &*model("total-queue=at-least-once"),
        |_| FnObject(vec![], next_op, collection),
        oracle,
        Witness::InContext,
    );
}

#[test]
fn random_inserts_are_checked_by_comparing_all_pairs() {
    let next_op = |rng: &mut Pcg64| Op::Cas {
        key: Key::Int(rng.random_range(0..30)),
        from: Value::Nil,
        to: 1.into(),
    };
    let oracle = |history: &History| {
        let mut history_ops = operations(history);
        history_ops.retain(Operation::is_ok);
        validity(
            history_ops
                .iter()
                .all(|a| history_ops.iter().all(|b| a == b || a.op() != b.op())),
            !history_ops.is_empty(),
        )
    };
    agree(
        &*model("adya-g2"),
        |_| FnObject(vec![], next_op, collection),
        oracle,
        Witness::Alone,
    );
}

#[test]
fn random_banks_are_checked_by_trying_all_orders() {
    let next_op = |rng: &mut Pcg64| match (rng.random_range(0..2), rng.random_range(-2..3)) {
        (from, amount @ 1..) => Op::Transfer {
            from: from.into(),
            to: (1 - from).into(),
            amount,
        },
        (account, _) => Op::Read {
            key: account.into(),
        },
    };
    const BANK: fn(&mut Vec<i64>, &Op) -> Ret = |state, op| match *op {
        Op::Transfer {
            from: Key::Int(from),
            amount,
            ..
        } => {
            state[from as usize] -= amount;
            state[1 - from as usize] += amount;
            Ret::Done
        }
        Op::Read {
            key: Key::Int(account),
        } => Ret::Value(state[account as usize].into()),
        _ => unreachable!(),
    };
    let oracle = |history: &History| {
        let history_ops = operations(history);
        let is_correct = linearizable(&history_ops, &vec![3, 2], |state, op| {
            let mut next = state.clone();
            let ret = BANK(&mut next, op);
            if next.iter().any(|balance| *balance < 0) {
                return Ret::Value("overdrawn".into());
            }
            *state = next;
            ret
        });
        validity(is_correct, history_ops.iter().any(Operation::is_ok))
    };
    agree(
        &*model("linearizable-bank=0:3,1:2"),
        |_| FnObject(vec![3, 2], next_op, BANK),
        oracle,
        Witness::Unnamed,
    );
}

#[test]
fn strings_with_repeated_suffixes_match_brute_force() {
    let next_op = |rng: &mut Pcg64| {
        let fragment = ["a", "b", "ab", "c"][rng.random_range(0..4)];
        match rng.random_range(0..12) {
            0 => Op::Delete { key: KEY },
            1..3 => Op::Write {
                key: KEY,
                value: fragment.into(),
            },
            3..7 => Op::Concat {
                key: KEY,
                suffix: fragment.into(),
            },
            _ => Op::Read { key: KEY },
        }
    };
    let text = |state: &mut Vec<i64>, op: &Op| {
        match op {
            Op::Delete { .. } => state.clear(),
            Op::Write {
                value: Value::Text(text),
                ..
            } => *state = text.bytes().map(i64::from).collect(),
            Op::Concat { suffix, .. } => state.extend(suffix.bytes().map(i64::from)),
            _ if state.is_empty() => return Ret::Value(Value::Nil),
            _ => {
                return Ret::Value(
                    String::from_iter(state.iter().map(|byte| char::from(*byte as u8)))
                        .as_str()
                        .into(),
                );
            }
        }
        Ret::Done
    };
    let oracle = |history: &History| {
        let history_ops = operations(history);
        validity(
            linearizable(&history_ops, &vec![], text),
            history_ops.iter().any(Operation::is_ok),
        )
    };
    agree(
        &*model("key-value"),
        |_| FnObject(vec![], next_op, text),
        oracle,
        Witness::Unnamed,
    );
}

#[test]
fn these_workloads_are_parsed_from_files() {
    // Each script lists sequential operations as `f`, the invocation's value, and the completion's value.
    for (name, script, expected) in [
        (
            "kafka",
            "send 7 0;send 8 2;poll 0 [[0,7],[2,8]];poll 3 []",
            "valid",
        ),
        (
            "kafka",
            "send 7 0;send 8 0",
            "invalid lost record: log 0 has two records at the same offset",
        ),
        (
            "kafka",
            "send 7 0;poll 0 []",
            "invalid lost record in log 0:",
        ),
        (
            "kafka",
            "send 7 0;poll 0 [[0,7],[1,7]]",
            "invalid duplicate record in log 0",
        ),
        (
            "kafka",
            "send 7 1;send 8 0",
            "invalid records out of order in log 0",
        ),
        (
            "kafka",
            "send 7 0;send 8 1;poll 0 [[1,8]];poll 0 [[0,7]]",
            "invalid skipped record in log 0",
        ),
        (
            "kafka",
            "send 7 0;send 7 1",
            "unknown 7 was sent to log 0 twice",
        ),
        (
            "broadcast",
            "broadcast 1 1;read null [];read null [1]",
            "valid",
        ),
        (
            "broadcast",
            "broadcast 1 1;read null []",
            "invalid lost message: 1",
        ),
        (
            "adya-g2",
            "insert [1,[null,5]] [1,[null,5]];insert [2,[6,null]] [2,[6,null]]",
            "valid",
        ),
        (
            "adya-g2",
            "insert [1,[null,5]] [1,[null,5]];insert [1,[6,null]] [1,[6,null]]",
            "invalid G2",
        ),
        (
            "multi-register=x:1,2:b",
            r#"read-all ["x",2] [["x",1],[2,"b"]]"#,
            "valid",
        ),
        (
            "multi-register=x:1",
            r#"read-all ["x"] [["x",null]]"#,
            "invalid",
        ),
    ] {
        let mut file = String::new();
        for tokens in script
            .split(';')
            .map(|operation| Vec::from_iter(operation.split(' ')))
        {
            for (kind, value) in [("invoke", tokens[1]), ("ok", tokens[2])] {
                file += &format!(
                    "{{\"process\":0,\"type\":\"{kind}\",\"f\":\"{}\",\"value\":{value}}}\n",
                    tokens[0]
                );
            }
        }
        let history = History::from_reader(file.as_bytes(), script).unwrap();
        let verdict = check(&*model(name), &history);
        let summary = format!("{} {}", verdict.valid, verdict.reason);
        assert!(summary.starts_with(expected), "{script}: {summary}");
        let mut writer = checker::history::jsonl::Writer::without_header(Vec::new());
        history
            .events
            .iter()
            .for_each(|event| writer.append(event).unwrap());
        assert_eq!(
            History::from_reader(&writer.into_inner().unwrap()[..], script)
                .unwrap()
                .events,
            history.events
        );
    }
}
