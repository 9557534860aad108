//! Generates small random histories.

use crate::model::{Model, Register};
use crate::{Event, History, Key, Op, Phase, ProcessId, Reason, Ret, Value};
use rand::RngExt;
use rand_pcg::Pcg64;

/// A register without footprints, which disables the optimizations based on values.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Opaque(pub Register);

impl Model for Opaque {
    fn step(&self, op: &Op, ret: Option<&Ret>) -> Option<Self> {
        self.0.step(op, ret).map(Opaque)
    }
}

/// An append-only list, as an example of a model whose state is not a single value.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Log(Vec<i64>);

impl Model for Log {
    fn step(&self, op: &Op, ret: Option<&Ret>) -> Option<Self> {
        match (op, ret) {
            (Op::Append { value, .. }, _) => {
                let mut next = self.clone();
                next.0.push(*value);
                Some(next)
            }
            (Op::List { .. }, Some(Ret::List(items))) => (*items == self.0).then(|| self.clone()),
            _ => None,
        }
    }
}

#[derive(Clone, Copy)]
pub struct Shape {
    /// The initial value of the register. `None` means nil.
    pub initial: Option<i64>,
    pub operations: usize,
    pub processes: u64,
    /// Number of distinct values to write. `None` makes every value unique.
    pub values: Option<i64>,
    pub cas: u32,
    pub info: u32,
    pub wrong: u32,
    pub lists: bool,
}

impl Shape {
    pub fn initial(&self) -> Value {
        self.initial.map_or(Value::Nil, Value::Int)
    }
}

/// Generates a history of an atomic object that sometimes returns a wrong result.
pub fn random_history(rng: &mut Pcg64, shape: Shape) -> History {
    struct PendingOp {
        process: u64,
        op: Op,
        ret: Option<Ret>,
    }
    let key = Key::Int(0);
    let mut history = History::default();
    let mut record = |process: u64, phase: Phase, op: &Op| {
        let index = history.events.len() as u64;
        history.events.push(Event {
            index,
            time: index * 1_000_000,
            process: ProcessId(process),
            phase,
            op: op.clone(),
        });
    };
    let mut stored = shape.initial();
    let mut list: Vec<i64> = Vec::new();
    let mut last_unique_value = 0;
    let mut next_process = shape.processes;
    let mut processes: Vec<u64> = (0..shape.processes).collect();
    let mut pending: Vec<PendingOp> = Vec::new();
    let mut invoked = 0;
    while invoked < shape.operations || !pending.is_empty() {
        let mut value = |rng: &mut Pcg64| match shape.values {
            Some(count) => Value::Int(rng.random_range(0..count)),
            None => {
                last_unique_value += 1;
                Value::Int(last_unique_value)
            }
        };
        if invoked < shape.operations
            && !processes.is_empty()
            && (pending.is_empty() || rng.random_bool(0.5))
        {
            let process = processes.remove(rng.random_range(0..processes.len()));
            let key = key.clone();
            let op = if shape.lists {
                if rng.random_bool(0.5) {
                    Op::Append {
                        key,
                        value: rng.random_range(0..3),
                    }
                } else {
                    Op::List { key }
                }
            } else if rng.random_range(0..100) < shape.cas {
                let from = if rng.random_bool(0.7) {
                    stored.clone()
                } else {
                    Value::Int(rng.random_range(0..3))
                };
                Op::Cas {
                    key,
                    from,
                    to: value(rng),
                }
            } else if rng.random_bool(0.5) {
                Op::Write {
                    key,
                    value: value(rng),
                }
            } else {
                Op::Read { key }
            };
            record(process, Phase::Invoke, &op);
            pending.push(PendingOp {
                process,
                op,
                ret: None,
            });
            invoked += 1;
            continue;
        }
        let at = rng.random_range(0..pending.len());
        if pending[at].ret.is_none() && rng.random_bool(0.6) {
            let wrong = rng.random_range(0..100) < shape.wrong;
            pending[at].ret = match pending[at].op.clone() {
                Op::Read { .. } if wrong => Some(Ret::Value(Value::Int(rng.random_range(0..3)))),
                Op::Read { .. } => Some(Ret::Value(stored.clone())),
                Op::Write { value, .. } => {
                    stored = value;
                    Some(Ret::Done)
                }
                Op::Cas { from, to, .. } if from == stored || wrong => {
                    stored = to;
                    Some(Ret::Done)
                }
                Op::Cas { .. } => None,
                Op::Append { value, .. } => {
                    list.push(value);
                    Some(Ret::Done)
                }
                Op::List { .. } if wrong => Some(Ret::List(list[..list.len() / 2].to_vec())),
                Op::List { .. } => Some(Ret::List(list.clone())),
                _ => None,
            };
            continue;
        }
        let PendingOp { process, op, ret } = pending.remove(at);
        if rng.random_range(0..100) < shape.info {
            if rng.random_bool(0.5) {
                record(process, Phase::Info(Reason::new("timeout")), &op);
            }
            processes.push(next_process);
            next_process += 1;
        } else {
            record(
                process,
                ret.map_or(Phase::Fail(Reason::new("no")), Phase::Ok),
                &op,
            );
            processes.push(process);
        }
    }
    history
}

pub const SMALL: Shape = Shape {
    initial: None,
    operations: 7,
    processes: 3,
    values: Some(3),
    cas: 30,
    info: 15,
    wrong: 15,
    lists: false,
};
