//! Checks read committed, read atomic and causal consistency with sessions, as defined by dbcop, Plume and AWDIT
//! (Biswas and Enea, "On the Complexity of Checking Transactional Consistency", 2019).
//!
//! There must be a total commit order that respects session order and puts writers before their readers. A read must
//! return the latest version, in that order, among the transactions that the reader has *observed*. The observed set
//! does not depend on the commit order, so no search is needed: each observed writer must commit before the writer that
//! was read, and a commit order exists unless these constraints form a cycle.

mod constraints;
#[cfg(feature = "formats")]
mod table;

use super::infer::{Ambiguities, Detected, Evidence, registers, time};
use super::intern::{self, Action, CheckError, KeyId, Transactions, TxnId};
use super::order::Versions;
use super::{AnomalyKind, Datatype};
use crate::graph::Rows;
use crate::meter::{Exhausted, Meter};
use crate::violation::Anomaly;
use crate::{Budget, Checker, History, Op, Ret, UnknownReason, Verdict};
use constraints::{Accesses, Names, Violation};
use rustc_hash::{FxHashMap, FxHashSet};

/// A checker for register transactions. The levels differ in which transactions a read has observed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CommitOrder {
    /// A read observes the writers that its transaction has already read from.
    ReadCommitted,
    /// A read observes all writers that its transaction reads from, and the earlier transactions of its session.
    ReadAtomic,
    /// The transitive closure of what `ReadAtomic` observes.
    Causal,
}

impl CommitOrder {
    /// Looks up a level by the two parts of a name such as `rw-register=session-causal`.
    pub fn by_name(datatype: &str, level: &str) -> Option<Self> {
        let mut all = [Self::ReadCommitted, Self::ReadAtomic, Self::Causal].into_iter();
        all.find(|known| known.name() == datatype && known.level() == level)
    }

    fn level(self) -> &'static str {
        match self {
            Self::ReadCommitted => "session-read-committed",
            Self::ReadAtomic => "session-read-atomic",
            Self::Causal => "session-causal",
        }
    }

    fn run_check(self, history: &History, meter: &mut Meter) -> Result<Verdict, CheckError> {
        let mut transactions = Transactions::from_history(history, Datatype::RwRegister, meter)?;
        let (mut detected, mut ambiguities) = (Detected::default(), Ambiguities::default());
        let data = registers::infer(&mut transactions, &mut detected, &mut ambiguities, meter)?;
        let violation = match wrong_read(data.transactions(), &detected) {
            None => accesses(&data, &data.versions(meter)?, true, meter)?
                .violation(self, &data, meter)?,
            wrong => wrong,
        };
        let all = &data.transactions().all;
        let committed = all.iter().filter(|txn| txn.operation.is_ok()).count();
        let verdict = match violation {
            Some(violation) => self.violated(violation),
            None if committed == 0 => {
                Verdict::too_little_data("no rw-register transaction was committed")
            }
            None if ambiguities.count > 0 => {
                Verdict::unknown(UnknownReason::Other, ambiguities.why)
            }
            None => Verdict::valid(),
        };
        Ok(verdict
            .with("transactions", all.len())
            .with("committed", committed))
    }

    /// Returns the transactions of a cycle of constraints, in order of their ids, or `None` if some commit order
    /// satisfies this level without its session constraints.
    ///
    /// Causal consistency keeps the sessions, because its vector clocks grow with their number. That check is stricter
    /// than necessary, so a cycle proves nothing by itself.
    pub(super) fn cycle_without_sessions(
        self,
        data: &impl Evidence,
        versions: &Versions,
        meter: &mut Meter,
    ) -> Result<Option<Vec<TxnId>>, Exhausted> {
        let accesses = accesses(data, versions, self == Self::Causal, meter)?;
        let transactions = data.transactions();
        Ok(accesses.violation(self, data, meter)?.map(|(_, indices)| {
            let indices = FxHashSet::from_iter(indices);
            let is_involved = |id: &TxnId| indices.contains(&transactions.index(*id));
            transactions.ids().filter(is_involved).collect()
        }))
    }

    fn violated(self, (why, operations): Violation) -> Verdict {
        let reason = format!("not {}: {why}", self.level());
        let violation = Anomaly::IsolationViolation.seen(reason.clone());
        violation
            .verdict_with_reason(reason)
            .with_operations(operations)
    }
}

/// Finds a read of a value that was never committed, or a read that misses its own transaction's latest write.
fn wrong_read(transactions: &Transactions<'_>, detected: &Detected) -> Option<Violation> {
    let forbidden = [
        AnomalyKind::GarbageRead,
        AnomalyKind::G1a,
        AnomalyKind::G1b,
        AnomalyKind::FutureRead,
    ];
    if let Some(anomaly) = detected
        .shown
        .iter()
        .find(|anomaly| forbidden.contains(&anomaly.name))
    {
        let indices = anomaly.steps.iter().map(|step| step.index).collect();
        return Some((format!("{}: {}", anomaly.name, anomaly.why), indices));
    }
    for id in time::happened(transactions) {
        let mut own = FxHashMap::default();
        for step in transactions.steps(id) {
            match (step.action, own.get(&step.key).copied()) {
                (Action::Write(value), _) => drop(own.insert(step.key, value)),
                (Action::Read(value), Some(written)) if value != written => {
                    let (who, key) = (transactions.name(id), transactions.keys[step.key.at()]);
                    let why = format!(
                        "internal: {who} read {value} in {key}, where it had written {written}"
                    );
                    return Some((why, vec![transactions.index(id)]));
                }
                _ => {}
            }
        }
    }
    None
}

/// Collects the reads and writes. If `has_sessions` is false, each transaction gets a session of its own.
fn accesses(
    data: &impl Evidence,
    versions: &Versions,
    has_sessions: bool,
    meter: &mut Meter,
) -> Result<Accesses, Exhausted> {
    let transactions = data.transactions();
    let initial = transactions.all.len() as u32;
    let (mut reads, mut writes, mut own) = (Rows::new(), Rows::new(), Vec::new());
    let (mut sessions, mut members) = (FxHashMap::default(), Vec::new());
    for id in (0..=initial).map(TxnId) {
        if id.0 != initial && transactions.happened(id) {
            meter.work(transactions.steps(id).len())?;
            let next = sessions.len() as u32;
            let session = if has_sessions {
                data.process(id.0)
            } else {
                id.0.into()
            };
            members.push((*sessions.entry(session).or_insert(next), id.0));
            data.reads(id, &mut own);
            for read in own.drain(..) {
                reads.push((
                    read.key.0,
                    versions.writer(read.version).map_or(initial, |id| id.0),
                ));
            }
            versions.written(id).for_each(|(_, key)| writes.push(key.0));
        }
        reads.end_row();
        writes.end_row();
    }
    writes.sort_each();
    Ok(Accesses {
        sessions: Rows::from_pairs(sessions.len(), members.iter().copied()),
        reads,
        writes,
        keys: versions.keys,
    })
}

impl<D: Evidence> Names for D {
    fn index(&self, txn: u32) -> u64 {
        self.transactions().index(TxnId(txn))
    }

    fn process(&self, txn: u32) -> u64 {
        self.transactions()
            .get(TxnId(txn))
            .operation
            .invocation
            .process
            .0
    }

    fn register(&self, key: u32) -> String {
        self.transactions().keys[key as usize].to_string()
    }

    fn value(&self, writer: u32, key: u32) -> String {
        self.written(TxnId(writer), KeyId(key))
    }
}

impl Checker for CommitOrder {
    fn name(&self) -> &'static str {
        Datatype::RwRegister.name()
    }

    fn covers(&self, op: &Op, ret: Option<&Ret>) -> bool {
        intern::is_of(Datatype::RwRegister, op, ret)
    }

    fn compares_processes_in_time(&self) -> bool {
        false
    }

    fn check(&self, history: &History, budget: Budget) -> Verdict {
        let verdict = self.run_check(history, &mut Meter::new(budget));
        verdict
            .unwrap_or_else(|cause| cause.verdict())
            .with("model", self.level())
    }
}
