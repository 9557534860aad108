//! A builder for small test histories.

use checker::{Event, History, Mop, MopResult, Op, Phase, ProcessId, Reason, Ret};

pub const MS: u64 = 1_000_000;

/// Builds a history whose events are one millisecond apart.
#[derive(Default)]
pub struct Script {
    pub history: History,
}

impl Script {
    pub fn event(&mut self, process: u64, phase: Phase, op: Op) -> u64 {
        let index = self.history.events.len() as u64;
        self.history.events.push(Event {
            index,
            time: index * MS,
            process: ProcessId(process),
            phase,
            op,
        });
        index
    }

    /// Appends an invocation and its completion, and returns the index of the invocation.
    pub fn whole(&mut self, process: u64, op: Op, phase: Phase) -> u64 {
        let index = self.event(process, Phase::Invoke, op.clone());
        self.event(process, phase, op);
        index
    }

    /// Appends a committed transaction with the given steps and results.
    pub fn txn(&mut self, process: u64, steps: &[(Mop, MopResult)]) -> u64 {
        let (op, seen) = txn(steps);
        self.whole(process, op, Phase::Ok(Ret::Txn(seen)))
    }

    pub fn failed_txn(&mut self, process: u64, steps: &[(Mop, MopResult)]) -> u64 {
        let (op, _) = txn(steps);
        self.whole(process, op, Phase::Fail(Reason::new("aborted")))
    }
}

fn txn(steps: &[(Mop, MopResult)]) -> (Op, std::sync::Arc<[MopResult]>) {
    let ops = steps.iter().map(|(op, _)| op.clone()).collect();
    let seen = steps.iter().map(|(_, seen)| seen.clone()).collect();
    (Op::Txn { ops }, seen)
}

pub fn read(key: &str, items: &[i64]) -> (Mop, MopResult) {
    (Mop::Read { key: key.into() }, MopResult::List(items.into()))
}

pub fn append(key: &str, value: i64) -> (Mop, MopResult) {
    let key = key.into();
    (Mop::Append { key, value }, MopResult::Done)
}

pub fn get(key: &str, value: Option<i64>) -> (Mop, MopResult) {
    let value = value.map_or(checker::Value::Nil, checker::Value::Int);
    (Mop::Read { key: key.into() }, MopResult::Value(value))
}

pub fn put(key: &str, value: i64) -> (Mop, MopResult) {
    let (key, value) = (key.into(), value.into());
    (Mop::Write { key, value }, MopResult::Done)
}
