//! Generates histories of an atomic store in memory, for benchmarks and long tests.

use checker::{Event, History, Key, Op, Phase, ProcessId, Reason, Ret, Value};
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64;
use std::collections::HashMap;

#[derive(Clone, Copy, Debug)]
pub struct Shape {
    pub operations: usize,
    pub processes: usize,
    pub keys: i64,
    /// Number of distinct values to write. `None` makes every value unique.
    pub values: Option<i64>,
    /// Percentage of CAS operations.
    pub cas: u32,
    /// Number of indeterminate operations per 1,000.
    pub crashed: u32,
    pub seed: u64,
}

/// An iterator over the events of a linearizable store.
pub struct Events {
    shape: Shape,
    rng: Pcg64,
    stored: HashMap<i64, Value>,
    pending: Vec<PendingOp>,
    idle: Vec<u64>,
    next_process: u64,
    invoked: usize,
    index: u64,
    last_unique_value: i64,
}

struct PendingOp {
    process: u64,
    op: Op,
    key: i64,
    ret: Option<Ret>,
    is_applied: bool,
}

impl Events {
    pub fn new(shape: Shape) -> Self {
        Self {
            shape,
            rng: Pcg64::seed_from_u64(shape.seed),
            stored: HashMap::new(),
            pending: Vec::new(),
            idle: (0..shape.processes as u64).collect(),
            next_process: shape.processes as u64,
            invoked: 0,
            index: 0,
            last_unique_value: 0,
        }
    }

    fn value(&mut self) -> Value {
        match self.shape.values {
            Some(count) => Value::Int(self.rng.random_range(0..count)),
            None => {
                self.last_unique_value += 1;
                Value::Int(self.last_unique_value)
            }
        }
    }

    fn op(&mut self, number: i64) -> Op {
        let key = Key::Int(number);
        if self.rng.random_range(0..100) < self.shape.cas {
            let from = if self.rng.random_bool(0.7) {
                self.stored.get(&number).cloned().unwrap_or(Value::Nil)
            } else {
                self.value()
            };
            let to = self.value();
            Op::Cas { key, from, to }
        } else if self.rng.random_bool(0.5) {
            let value = self.value();
            Op::Write { key, value }
        } else {
            Op::Read { key }
        }
    }

    fn event(&mut self, process: u64, phase: Phase, op: Op) -> Event {
        let index = self.index;
        self.index += 1;
        Event {
            index,
            time: index * 10_000,
            process: ProcessId(process),
            phase,
            op,
        }
    }

    /// Applies a pending operation to the store.
    fn take_effect(&mut self, at: usize) {
        let PendingOp { op, key, .. } = &self.pending[at];
        let stored = self.stored.entry(*key).or_insert(Value::Nil);
        let ret = match op {
            Op::Write { value, .. } => {
                *stored = value.clone();
                Some(Ret::Done)
            }
            Op::Cas { from, to, .. } if from == stored => {
                *stored = to.clone();
                Some(Ret::Done)
            }
            Op::Cas { .. } => None,
            _ => Some(Ret::Value(stored.clone())),
        };
        self.pending[at].ret = ret;
        self.pending[at].is_applied = true;
    }
}

impl Iterator for Events {
    type Item = Event;

    fn next(&mut self) -> Option<Event> {
        loop {
            let can_invoke = self.invoked < self.shape.operations && !self.idle.is_empty();
            if !can_invoke && self.pending.is_empty() {
                return None;
            }
            if can_invoke && (self.pending.is_empty() || self.rng.random_bool(0.5)) {
                let at = self.rng.random_range(0..self.idle.len());
                let process = self.idle.swap_remove(at);
                let key = self.rng.random_range(0..self.shape.keys);
                let op = self.op(key);
                self.pending.push(PendingOp {
                    process,
                    op: op.clone(),
                    key,
                    ret: None,
                    is_applied: false,
                });
                self.invoked += 1;
                return Some(self.event(process, Phase::Invoke, op));
            }
            let at = self.rng.random_range(0..self.pending.len());
            if !self.pending[at].is_applied {
                self.take_effect(at);
                continue;
            }
            let crashed = self.rng.random_range(0..1_000) < self.shape.crashed;
            let pending = self.pending.swap_remove(at);
            if crashed {
                self.idle.push(self.next_process);
                self.next_process += 1;
                let phase = Phase::Info(Reason::new("timeout"));
                return Some(self.event(pending.process, phase, pending.op));
            }
            self.idle.push(pending.process);
            let phase = pending
                .ret
                .map_or_else(|| Phase::Fail(Reason::new("mismatch")), Phase::Ok);
            return Some(self.event(pending.process, phase, pending.op));
        }
    }
}

/// Generates a complete history.
pub fn history(shape: Shape) -> History {
    History {
        events: Events::new(shape).collect(),
        ..History::default()
    }
}

/// Changes the result of a read, or of several if necessary, until `is_violation` holds. Only reads after the fraction
/// `part` of the history are changed. Returns false if no change causes a violation.
pub fn plant(history: &mut History, part: f64, is_violation: impl Fn(&History) -> bool) -> bool {
    let from = (history.events.len() as f64 * part) as usize;
    // Use recently written values as the wrong results.
    let mut candidates: Vec<Value> = history.events[..from]
        .iter()
        .rev()
        .filter_map(|event| match &event.op {
            Op::Write { value, .. } => Some(value.clone()),
            _ => None,
        })
        .take(50)
        .collect();
    candidates.sort();
    candidates.dedup();
    candidates.truncate(10);
    for at in from..history.events.len() {
        let Phase::Ok(Ret::Value(seen)) = history.events[at].phase.clone() else {
            continue;
        };
        for other in candidates.iter().filter(|other| **other != seen) {
            history.events[at].phase = Phase::Ok(Ret::Value(other.clone()));
            if is_violation(history) {
                return true;
            }
        }
        history.events[at].phase = Phase::Ok(Ret::Value(seen));
    }
    // Indeterminate operations can explain a single wrong read, so change as many reads as necessary.
    for at in from..history.events.len() {
        let Phase::Ok(Ret::Value(seen)) = &history.events[at].phase else {
            continue;
        };
        let Some(other) = candidates.iter().find(|other| *other != seen) else {
            continue;
        };
        history.events[at].phase = Phase::Ok(Ret::Value(other.clone()));
        if is_violation(history) {
            return true;
        }
    }
    false
}
