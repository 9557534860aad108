//! Executes the transactions serially, each at some instant between its invocation and its completion.
//!
//! The sweep visits the events in real-time order. A transaction takes effect at its completion, or earlier if another
//! transaction T needs it to go first. That applies to the writers of the versions that T read, to the pending readers
//! of the versions that T overwrites, and to other writers of the same object that completed before a reader of T's
//! version began.
//!
//! This usually explains the history of a correct store. A failure proves nothing, but the order is still a good
//! starting point for the other searches.

use super::super::infer::time;
use super::super::intern::{KeyId, Transactions, TxnId};
use super::versions::{INITIAL, Read, VersionId, Versions};
use crate::meter::{Exhausted, Meter};

/// Maximum recursion depth. Longer chains of waiting transactions take effect in an arbitrary order.
const MAX_DEPTH: u32 = 500;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Waiting,
    /// The transaction is waiting for its predecessors to take effect.
    InProgress,
    Done,
}

struct Sweep<'s> {
    versions: &'s Versions,
    states: Vec<State>,
    /// The current version of each object.
    current: Vec<VersionId>,
    /// For each object, the transactions that access it and have been invoked but have not taken effect.
    open: Vec<Vec<TxnId>>,
    /// The invocation position of the last reader of each version.
    read_until: Vec<u32>,
    /// The position by which each transaction must have taken effect: its completion or, if its outcome is
    /// indeterminate, the first completion of a transaction that read from it.
    due: Vec<u32>,
    /// A stack of transactions that must take effect before those in progress.
    first: Vec<TxnId>,
    order: Vec<TxnId>,
}

/// Returns the transactions that took effect, in an order that respects real time and may explain their reads.
pub(super) fn sweep(
    transactions: &Transactions<'_>,
    versions: &Versions,
    meter: &mut Meter,
) -> Result<Vec<TxnId>, Exhausted> {
    meter.stage("executing the transactions one by one")?;
    let count = transactions.all.len();
    meter.reserve::<(State, TxnId, (usize, TxnId))>(count)?;
    meter.reserve::<(VersionId, Vec<TxnId>)>(versions.keys)?;
    meter.reserve::<u32>(versions.len() + count)?;
    let mut due = vec![u32::MAX; count];
    let mut read_until = vec![0; versions.len()];
    for id in transactions.ids() {
        let invoked_at = position(transactions.get(id).operation.invoked_at);
        for read in versions
            .reads(id)
            .iter()
            .filter(|read| read.version != INITIAL)
        {
            // Transactions are visited in invocation order, so the last reader wins.
            read_until[read.version as usize] = invoked_at;
            let writer = versions.get(read.version).writer;
            let completed_at = transactions.get(id).operation.completed_at;
            due[writer.at()] = due[writer.at()].min(completed_at.map_or(u32::MAX, position));
        }
    }
    for id in transactions.ids() {
        let operation = &transactions.get(id).operation;
        if let Some(completed_at) = operation.succeeded_at() {
            due[id.at()] = position(completed_at);
        }
    }
    let mut sweep = Sweep {
        versions,
        states: vec![State::Waiting; count],
        current: vec![INITIAL; versions.keys],
        open: vec![Vec::new(); versions.keys],
        read_until,
        due,
        first: Vec::new(),
        order: Vec::with_capacity(count),
    };
    let mut completions = time::completions(transactions, time::happened(transactions))
        .into_iter()
        .peekable();
    for id in transactions.ids().filter(|id| transactions.happened(*id)) {
        meter.work(4)?;
        let invoked_at = transactions.get(id).operation.invoked_at;
        while let Some((_, completed_txn)) = completions.next_if(|(at, _)| *at < invoked_at) {
            sweep.execute(completed_txn, 0);
        }
        sweep.begin(id);
    }
    for (_, completed_txn) in completions {
        sweep.execute(completed_txn, 0);
    }
    for id in transactions.ids().filter(|id| transactions.happened(*id)) {
        sweep.execute(id, 0);
    }
    meter.release::<(State, (usize, TxnId))>(count);
    meter.release::<(VersionId, Vec<TxnId>)>(versions.keys);
    meter.release::<u32>(versions.len() + count);
    Ok(sweep.order)
}

/// Returns the objects that a transaction accesses, once for each version read or written.
fn touched(versions: &Versions, id: TxnId) -> impl Iterator<Item = KeyId> {
    let read = versions.reads(id).iter().map(|read| read.key);
    read.chain(versions.written(id).map(|(_, key)| key))
}

/// Converts a position in the history to `u32`. It fits, because the size of a history is limited.
fn position(at: usize) -> u32 {
    u32::try_from(at).unwrap_or(u32::MAX)
}

impl Sweep<'_> {
    fn begin(&mut self, id: TxnId) {
        for key in touched(self.versions, id) {
            self.open[key.at()].push(id);
        }
    }

    /// Applies a transaction now, after all transactions that must precede it.
    fn execute(&mut self, id: TxnId, depth: u32) {
        if self.states[id.at()] != State::Waiting || depth > MAX_DEPTH {
            return;
        }
        self.states[id.at()] = State::InProgress;
        self.execute_first(depth, |sweep| sweep.schedule_sources(id));
        self.execute_first(depth, |sweep| sweep.schedule_earlier_writers(id));
        self.execute_first(depth, |sweep| sweep.schedule_earlier_readers(id));
        self.take_effect(id);
    }

    fn execute_first(&mut self, depth: u32, find: impl FnOnce(&mut Self)) {
        let start = self.first.len();
        find(self);
        while self.first.len() > start {
            if let Some(other) = self.first.pop() {
                self.execute(other, depth + 1);
            }
        }
    }

    /// Schedules the writers of the versions that a transaction read.
    fn schedule_sources(&mut self, id: TxnId) {
        let versions = self.versions;
        let sources = versions.reads(id).iter();
        let sources = sources.filter_map(|read| versions.writer(read.version));
        let waiting = |source: &TxnId| self.states[source.at()] == State::Waiting;
        let sources: Vec<TxnId> = sources.filter(waiting).collect();
        self.first.extend(sources);
    }

    /// Schedules the other writers of the same objects that were due before the last reader of this transaction's
    /// version began.
    fn schedule_earlier_writers(&mut self, id: TxnId) {
        let versions = self.versions;
        for (version, key) in versions.written(id) {
            let until = self.read_until[version as usize];
            for other in &self.open[key.at()] {
                let is_due = self.due[other.at()] < until;
                if *other != id && is_due && versions.writes(*other, key) {
                    self.first.push(*other);
                }
            }
        }
    }

    /// Schedules the readers of the versions that a transaction overwrites.
    fn schedule_earlier_readers(&mut self, id: TxnId) {
        let versions = self.versions;
        for (_, key) in versions.written(id) {
            let current = self.current[key.at()];
            for other in &self.open[key.at()] {
                let saw = |read: &Read| read.key == key && read.version == current;
                if *other != id && versions.reads(*other).iter().any(saw) {
                    self.first.push(*other);
                }
            }
        }
    }

    fn take_effect(&mut self, id: TxnId) {
        self.states[id.at()] = State::Done;
        self.order.push(id);
        let versions = self.versions;
        for (version, key) in versions.written(id) {
            self.current[key.at()] = version;
        }
        for key in touched(versions, id) {
            self.open[key.at()].retain(|other| *other != id);
        }
    }
}

/// Returns whether an order of the transactions respects real time and explains all reads: every read returns the last
/// version written before it.
pub(super) fn explains(
    transactions: &Transactions<'_>,
    versions: &Versions,
    order: &[TxnId],
    meter: &mut Meter,
) -> Result<bool, Exhausted> {
    meter.stage("confirming an order of the transactions")?;
    let mut is_ordered = vec![false; transactions.all.len()];
    let mut current = vec![INITIAL; versions.keys];
    let mut latest = 0;
    for id in order {
        meter.work(1)?;
        let operation = &transactions.get(*id).operation;
        let is_late = operation.is_ok() && operation.completed_at.is_some_and(|at| at < latest);
        let is_duplicate = std::mem::replace(&mut is_ordered[id.at()], true);
        let reads = versions.reads(*id).iter();
        let is_wrong = reads
            .clone()
            .any(|read| current[read.key.at()] != read.version);
        if is_late || is_duplicate || is_wrong {
            return Ok(false);
        }
        latest = latest.max(operation.invoked_at);
        for (version, key) in versions.written(*id) {
            current[key.at()] = version;
        }
    }
    let mut happened = transactions.ids().filter(|id| transactions.happened(*id));
    Ok(happened.all(|id| is_ordered[id.at()]))
}
