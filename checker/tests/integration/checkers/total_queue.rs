use crate::checkers::agreement::{Witness, agree, checker_for};
use crate::checkers::simulation::{Object, operations};
use checker::history::Operation;
use checker::{History, Op, Ret, Validity, Value};
use rand::RngExt;
use rand_pcg::Pcg64;

fn enqueue(n: i64) -> Op {
    Op::Enqueue {
        key: 1.into(),
        value: n.into(),
    }
}

fn dequeue() -> Op {
    Op::Dequeue { key: 1.into() }
}

fn value(n: i64) -> Ret {
    Ret::Value(Value::Int(n))
}

fn nothing() -> Ret {
    Ret::Value(Value::Nil)
}

/// A queue that loses and duplicates values.
struct LossyQueue {
    held: Vec<i64>,
    values: i64,
    flaw_rate: f64,
}

impl Object for LossyQueue {
    fn next_op(&mut self, rng: &mut Pcg64) -> Op {
        if rng.random_bool(0.45) {
            enqueue(rng.random_range(0..self.values))
        } else {
            dequeue()
        }
    }

    fn apply(&mut self, op: &Op, rng: &mut Pcg64) -> Ret {
        let flawed = rng.random_bool(self.flaw_rate);
        match op {
            Op::Enqueue {
                value: Value::Int(n),
                ..
            } => {
                if !flawed {
                    self.held.push(*n);
                }
                Ret::Done
            }
            _ if self.held.is_empty() => nothing(),
            _ => {
                let n = self.held[0];
                if !flawed {
                    self.held.remove(0);
                }
                value(n)
            }
        }
    }
}

/// Tries every matching of dequeues to distinct enqueues, looking for one that leaves at most `excused` of the `due`
/// enqueues unmatched.
fn matches(
    dequeues: &[&Operation<'_>],
    enqueues: &[&Operation<'_>],
    taken: &mut Vec<bool>,
    due: &dyn Fn(&Operation<'_>) -> bool,
    excused: usize,
) -> bool {
    let Some((dequeue, rest)) = dequeues.split_first() else {
        let missing = enqueues
            .iter()
            .zip(&*taken)
            .filter(|(e, taken)| !**taken && due(e));
        return missing.count() <= excused;
    };
    let Some(Ret::Value(dequeued)) = dequeue.ret() else {
        panic!("a dequeue that succeeded");
    };
    (0..enqueues.len()).any(|i| {
        let fits = matches!(enqueues[i].op(), Op::Enqueue { value, .. } if value == dequeued)
            && Some(enqueues[i].invoked_at) < dequeue.completed_at;
        if taken[i] || !fits {
            return false;
        }
        taken[i] = true;
        let found = matches(rest, enqueues, taken, due, excused);
        taken[i] = false;
        found
    })
}

pub fn oracle(history: &History) -> Validity {
    let history_ops = operations(history);
    let enqueues: Vec<&Operation<'_>> = history_ops
        .iter()
        .filter(|o| matches!(o.op(), Op::Enqueue { .. }) && o.failure().is_none())
        .collect();
    let taken: Vec<&Operation<'_>> = history_ops
        .iter()
        .filter(|o| o.op() == &dequeue())
        .collect();
    let dequeues: Vec<&Operation<'_>> = taken
        .iter()
        .filter(|o| o.ret().is_some_and(|ret| *ret != nothing()))
        .copied()
        .collect();
    let empty = taken.iter().rfind(|o| o.ret() == Some(&nothing()));
    let excused = taken.iter().filter(|o| o.is_unknown()).count();
    let lost = |e: &Operation<'_>| {
        e.is_ok() && empty.is_some_and(|empty| e.completed_at < Some(empty.invoked_at))
    };
    let none_taken = &mut vec![false; enqueues.len()];
    if !matches(&dequeues, &enqueues, none_taken, &lost, excused) {
        return Validity::Invalid;
    }
    // Any other missing value may still be in the queue.
    let acknowledged = |e: &Operation<'_>| e.is_ok();
    let mut min_unmatched = |due: &dyn Fn(&Operation<'_>) -> bool| {
        (0..).find(|missing| matches(&dequeues, &enqueues, none_taken, due, *missing))
    };
    let is_drained = min_unmatched(&acknowledged) == min_unmatched(&lost);
    let no_dequeue_succeeded = dequeues.is_empty() && empty.is_none();
    if enqueues.iter().any(|e| e.is_ok()) && is_drained && !no_dequeue_succeeded {
        Validity::Valid
    } else {
        Validity::Unknown
    }
}

#[test]
fn random_queues_are_checked_by_trying_all_pairings() {
    agree(
        &*checker_for("total-queue"),
        |rng| LossyQueue {
            held: Vec::new(),
            values: [3, 100][rng.random_range(0..2)],
            flaw_rate: [0.0, 0.1, 0.3][rng.random_range(0..3)],
        },
        oracle,
        Witness::InContext,
    );
}
