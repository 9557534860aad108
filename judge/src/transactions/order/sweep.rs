//! Executes the transactions one by one, each at a moment between its invocation and its completion.
//!
//! Time passes from event to event. A transaction takes effect when it is completed, or earlier, when
//! another one can't do without: who wrote what it read, who still has to read what it replaces, and who
//! wrote the same object but did not last: its own version was read by somebody who began after that other
//! one had ended.
//!
//! Mostly this explains what a right store did. Where it does not, nothing is shown by that: the order
//! is then a good beginning for those who look further.

use super::super::infer::time;
use super::super::intern::{KeyId, Transactions, TxnId};
use super::versions::{INITIAL, Read, VersionId, Versions};
use crate::meter::{Exhausted, Meter};

/// Transactions that wait for one another in a longer chain take effect in some order.
const DEEPEST: u32 = 500;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Waiting,
    /// It waits for others that have to come first.
    Underway,
    Done,
}

struct Sweep<'s> {
    versions: &'s Versions,
    states: Vec<State>,
    /// What each object holds.
    holds: Vec<VersionId>,
    /// Those that are invoked, not done, and read or write an object.
    open: Vec<Vec<TxnId>>,
    /// When the last reader of a version was invoked.
    read_until: Vec<u32>,
    /// When a transaction must have taken effect: when it was completed, or, if nobody knows of that, when the
    /// first was completed that read something of it.
    due: Vec<u32>,
    /// Transactions that have to come before others that are underway.
    first: Vec<TxnId>,
    order: Vec<TxnId>,
}

/// The transactions that happened, in an order that keeps real time, and maybe explains what they read.
pub(super) fn sweep(
    transactions: &Transactions<'_>,
    versions: &Versions,
    meter: &mut Meter,
) -> Result<Vec<TxnId>, Exhausted> {
    meter.stage("executing the transactions one by one")?;
    let count = transactions.all.len();
    meter.room::<(State, TxnId, (usize, TxnId))>(count)?;
    meter.room::<(VersionId, Vec<TxnId>)>(versions.keys)?;
    meter.room::<u32>(versions.len() + count)?;
    let mut due = vec![u32::MAX; count];
    let mut read_until = vec![0; versions.len()];
    for id in transactions.ids() {
        let invoked_at = position(transactions.get(id).operation.invoked_at);
        for read in versions
            .reads(id)
            .iter()
            .filter(|read| read.version != INITIAL)
        {
            // Later ones come later.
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
        holds: vec![INITIAL; versions.keys],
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
        while let Some((_, ended)) = completions.next_if(|(at, _)| *at < invoked_at) {
            sweep.execute(ended, 0);
        }
        sweep.begin(id);
    }
    for (_, ended) in completions {
        sweep.execute(ended, 0);
    }
    for id in transactions.ids().filter(|id| transactions.happened(*id)) {
        sweep.execute(id, 0);
    }
    meter.give_back::<(State, (usize, TxnId))>(count);
    meter.give_back::<(VersionId, Vec<TxnId>)>(versions.keys);
    meter.give_back::<u32>(versions.len() + count);
    Ok(sweep.order)
}

/// Each object once for every version read or written.
fn touched(versions: &Versions, id: TxnId) -> impl Iterator<Item = KeyId> {
    let read = versions.reads(id).iter().map(|read| read.key);
    read.chain(versions.written(id).map(|(_, key)| key))
}

/// Positions in a history fit: it has fewer transactions than that.
fn position(at: usize) -> u32 {
    u32::try_from(at).unwrap_or(u32::MAX)
}

impl Sweep<'_> {
    fn begin(&mut self, id: TxnId) {
        for key in touched(self.versions, id) {
            self.open[key.at()].push(id);
        }
    }

    /// Lets a transaction take effect now, and before it all that have to.
    fn execute(&mut self, id: TxnId, depth: u32) {
        if self.states[id.at()] != State::Waiting || depth > DEEPEST {
            return;
        }
        self.states[id.at()] = State::Underway;
        self.execute_first(depth, |sweep| sweep.sources_of(id));
        self.execute_first(depth, |sweep| sweep.writers_before(id));
        self.execute_first(depth, |sweep| sweep.readers_before(id));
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

    /// Who wrote what it read.
    fn sources_of(&mut self, id: TxnId) {
        let versions = self.versions;
        let sources = versions.reads(id).iter();
        let sources = sources.filter_map(|read| versions.writer(read.version));
        let waiting = |source: &TxnId| self.states[source.at()] == State::Waiting;
        let sources: Vec<TxnId> = sources.filter(waiting).collect();
        self.first.extend(sources);
    }

    /// Who wrote the same object and was due before the last reader of its version began.
    fn writers_before(&mut self, id: TxnId) {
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

    /// Who read what it replaces.
    fn readers_before(&mut self, id: TxnId) {
        let versions = self.versions;
        for (_, key) in versions.written(id) {
            let holds = self.holds[key.at()];
            for other in &self.open[key.at()] {
                let saw = |read: &Read| read.key == key && read.version == holds;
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
            self.holds[key.at()] = version;
        }
        for key in touched(versions, id) {
            self.open[key.at()].retain(|other| *other != id);
        }
    }
}

/// Whether an order of the transactions keeps real time and explains all that they read: every read shows
/// the last version written before it.
pub(super) fn explains(
    transactions: &Transactions<'_>,
    versions: &Versions,
    order: &[TxnId],
    meter: &mut Meter,
) -> Result<bool, Exhausted> {
    meter.stage("confirming an order of the transactions")?;
    let mut is_there = vec![false; transactions.all.len()];
    let mut holds = vec![INITIAL; versions.keys];
    let mut latest = 0;
    for id in order {
        meter.work(1)?;
        let operation = &transactions.get(*id).operation;
        let is_late = operation.is_ok() && operation.completed_at.is_some_and(|at| at < latest);
        let is_again = std::mem::replace(&mut is_there[id.at()], true);
        let reads = versions.reads(*id).iter();
        let is_wrong = reads
            .clone()
            .any(|read| holds[read.key.at()] != read.version);
        if is_late || is_again || is_wrong {
            return Ok(false);
        }
        latest = latest.max(operation.invoked_at);
        for (version, key) in versions.written(*id) {
            holds[key.at()] = version;
        }
    }
    let mut happened = transactions.ids().filter(|id| transactions.happened(*id));
    Ok(happened.all(|id| is_there[id.at()]))
}
