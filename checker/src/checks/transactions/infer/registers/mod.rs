//! Inference for registers. A read reveals only one version, so less is known about the version order than for lists.
//!
//! If the values written to a register are distinct, these rules hold:
//!
//! - A read identifies the transaction that wrote its value.
//! - Nil precedes every written version.
//! - If a transaction read a version and then wrote the register, its version follows the one it read, and every other
//!   reader of that version precedes it.
//! - In models that respect real time, a version precedes the writes of all transactions invoked after its writer
//!   completed.

mod edges;
mod inspect;

use super::super::intern::{Action, KeyId, TransactionStatus, Transactions, TxnId};
use super::super::order::{self, VersionId};
use super::{Ambiguities, Detected};
use crate::Value;
use crate::meter::{Exhausted, Meter};
use rustc_hash::FxHashMap;

type WriteId = u32;

#[derive(Clone, Copy, Debug)]
struct Write<'a> {
    key: KeyId,
    value: &'a Value,
    writer: TxnId,
    /// Whether its transaction wrote the register again.
    is_intermediate: bool,
    /// Whether another transaction or the initial state has the same value, so that a read does not identify its
    /// writer.
    is_ambiguous: bool,
}

/// The version that a read saw.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Version {
    /// The initial state of the register.
    Initial,
    Written(WriteId),
    /// A value that was never written.
    Garbage,
    /// A value whose writer cannot be identified.
    Unknown,
}

/// The result of inference for all registers.
pub(in super::super) struct Registers<'t, 'a> {
    transactions: &'t Transactions<'a>,
    index: Index<'a>,
}

struct Index<'a> {
    writes: Vec<Write<'a>>,
    by_value: FxHashMap<(KeyId, &'a Value), WriteId>,
    /// The version that each step read, by global step index. `None` for writes and for the steps of transactions that
    /// are not known to have committed.
    seen: Vec<Option<Version>>,
    /// The version that each write installed, or `INITIAL` if it installed none.
    numbers: Vec<VersionId>,
}

/// Infers the versions and detects the anomalies that are not cycles. Indeterminate transactions whose writes were read
/// are marked as observed.
pub(in super::super) fn infer<'t, 'a>(
    transactions: &'t mut Transactions<'a>,
    detected: &mut Detected,
    ambiguities: &mut Ambiguities,
    meter: &mut Meter,
) -> Result<Registers<'t, 'a>, Exhausted> {
    let mut index = Index::new(transactions, meter)?;
    index.observe(transactions, ambiguities, meter)?;
    index.number(transactions, meter)?;
    let registers = Registers {
        transactions,
        index,
    };
    registers.inspect(detected, meter)?;
    Ok(registers)
}

impl<'a> Index<'a> {
    /// Indexes the writes by register and value.
    fn new(transactions: &Transactions<'a>, meter: &mut Meter) -> Result<Self, Exhausted> {
        meter.stage("indexing writes")?;
        let count = transactions
            .ids()
            .flat_map(|id| transactions.steps(id))
            .filter(|step| matches!(step.action, Action::Write(_)))
            .count();
        meter.reserve::<Write<'_>>(count)?;
        // Each map entry also needs a control byte, and the total is doubled for spare capacity.
        meter.reserve::<(KeyId, &Value, WriteId, u64)>(2 * count)?;
        let mut index = Index {
            writes: Vec::with_capacity(count),
            by_value: FxHashMap::default(),
            seen: Vec::new(),
            numbers: Vec::new(),
        };
        index.by_value.reserve(count);
        let aborted = |id| transactions.get(id).status == TransactionStatus::Aborted;
        let mut written_by = vec![(TxnId(u32::MAX), 0); transactions.keys.len()];
        for id in transactions.ids() {
            for step in transactions.steps(id) {
                let Action::Write(value) = step.action else {
                    continue;
                };
                meter.work(1)?;
                let next = index.writes.len() as WriteId;
                let (by, earlier) = written_by[step.key.at()];
                if by == id {
                    index.writes[earlier as usize].is_intermediate = true;
                }
                written_by[step.key.at()] = (id, next);
                index.writes.push(Write {
                    key: step.key,
                    value,
                    writer: id,
                    is_intermediate: false,
                    is_ambiguous: *value == Value::Nil,
                });
                let entry = index.by_value.entry((step.key, value)).or_insert(next);
                if *entry == next {
                    continue;
                }
                let other_writer = index.writes[*entry as usize].writer;
                // An aborted write of the same value causes no ambiguity, because it did not take effect. If one
                // transaction wrote the value twice, the later write counts.
                if aborted(other_writer) || other_writer == id {
                    *entry = next;
                } else if !aborted(id) {
                    index.writes[*entry as usize].is_ambiguous = true;
                }
            }
        }
        Ok(index)
    }

    fn version(&self, transactions: &Transactions<'a>, key: KeyId, value: &'a Value) -> Version {
        if transactions.foreign[key.at()] {
            return Version::Unknown;
        }
        match self.by_value.get(&(key, value)) {
            Some(id) if self.writes[*id as usize].is_ambiguous => Version::Unknown,
            Some(id) => Version::Written(*id),
            None if *value == Value::Nil => Version::Initial,
            None => Version::Garbage,
        }
    }

    /// Resolves each read to a version, and marks its writer as observed.
    fn observe(
        &mut self,
        transactions: &mut Transactions<'a>,
        ambiguities: &mut Ambiguities,
        meter: &mut Meter,
    ) -> Result<(), Exhausted> {
        meter.stage("matching reads to writes")?;
        meter.reserve::<Option<Version>>(transactions.steps_total())?;
        self.seen = vec![None; transactions.steps_total()];
        for id in transactions.ids() {
            if transactions.get(id).status != TransactionStatus::Committed {
                continue;
            }
            for at in 0..transactions.steps(id).len() {
                meter.work(1)?;
                let step = transactions.steps(id)[at];
                let Action::Read(value) = step.action else {
                    continue;
                };
                let version = self.version(transactions, step.key, value);
                self.seen[transactions.first_step(id) + at] = Some(version);
                match version {
                    Version::Written(write) => {
                        transactions.observe(self.writes[write as usize].writer);
                    }
                    Version::Unknown => ambiguities.add(|| {
                        format!(
                            "{} read {value} in {}, but its writer cannot be identified: the register held that value more than once, or unsupported operations modify it",
                            transactions.name(id),
                            transactions.keys[step.key.at()]
                        )
                    }),
                    Version::Initial | Version::Garbage => {}
                }
            }
        }
        Ok(())
    }

    fn number(
        &mut self,
        transactions: &Transactions<'a>,
        meter: &mut Meter,
    ) -> Result<(), Exhausted> {
        meter.reserve::<VersionId>(self.writes.len())?;
        let writes = self.writes.iter();
        self.numbers = order::number(
            writes.map(|write| !write.is_intermediate && transactions.happened(write.writer)),
        );
        Ok(())
    }
}

impl<'a> Registers<'_, 'a> {
    /// Returns the version that each step of a transaction read.
    fn seen(&self, id: TxnId) -> &[Option<Version>] {
        let first = self.transactions.first_step(id);
        &self.index.seen[first..first + self.transactions.steps(id).len()]
    }

    fn write(&self, id: WriteId) -> &Write<'a> {
        &self.index.writes[id as usize]
    }

    /// Returns a transaction's reads in program order.
    fn reads(&self, id: TxnId) -> impl Iterator<Item = (KeyId, Version)> + '_ {
        let steps = self.transactions.steps(id).iter().zip(self.seen(id));
        steps.filter_map(|(step, seen)| Some((step.key, (*seen)?)))
    }

    /// Returns the registers that a transaction read and then wrote, each with the version it read first. Reads after a
    /// write are ignored, since they see the transaction's own value.
    fn read_modify_writes(&self, id: TxnId) -> Vec<(KeyId, Version)> {
        let steps = self.transactions.steps(id);
        let mut by_key: Vec<(KeyId, usize)> = steps.iter().map(|step| step.key).zip(0..).collect();
        by_key.sort_unstable();
        let read_modify_write = |of_key: &[(KeyId, usize)]| {
            let (key, first) = of_key[0];
            let version = self.seen(id)[first]?;
            let mut later = of_key[1..].iter().map(|(_, at)| steps[*at].action);
            later
                .any(|action| matches!(action, Action::Write(_)))
                .then_some((key, version))
        };
        by_key
            .chunk_by(|a, b| a.0 == b.0)
            .filter_map(read_modify_write)
            .collect()
    }

    fn committed(&self) -> impl Iterator<Item = TxnId> + '_ {
        self.transactions
            .ids()
            .filter(|id| self.transactions.get(*id).status == TransactionStatus::Committed)
    }
}
