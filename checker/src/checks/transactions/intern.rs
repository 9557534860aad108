//! Assigns dense ids to the transactions and keys of a history, for use by the inference and the graph.
//!
//! Keys, values and the lists returned by reads are borrowed from the history, not copied.

use super::Datatype;
use crate::history::{Operation, StructureError};
use crate::meter::{Exhausted, Meter};
use crate::{History, Key, Mop, MopResult, Op, Ret, UnknownReason, Value};
use rustc_hash::FxHashMap;

/// A transaction's index in invocation order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct TxnId(pub u32);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct KeyId(pub u32);

/// The outcome of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TransactionStatus {
    Committed,
    Aborted,
    /// The outcome is indeterminate, and none of its writes was read.
    Unknown,
    /// The outcome was indeterminate, but a committed transaction read one of its writes, so it took effect.
    Observed,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Action<'a> {
    Append(i64),
    ReadList(&'a [i64]),
    Write(&'a Value),
    Read(&'a Value),
    /// A read whose result is unknown.
    Unseen,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct TxnStep<'a> {
    pub key: KeyId,
    pub action: Action<'a>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Txn<'a> {
    pub operation: Operation<'a>,
    pub status: TransactionStatus,
    first_step: u32,
    end_step: u32,
}

/// The transactions of one datatype in a history.
#[derive(Debug)]
pub(super) struct Transactions<'a> {
    pub all: Vec<Txn<'a>>,
    steps: Vec<TxnStep<'a>>,
    pub keys: Vec<&'a Key>,
    /// Whether each key is also modified by unsupported operations, such as compare-and-set. Nothing is inferred about
    /// such keys.
    pub foreign: Vec<bool>,
    /// Whether the history records the real-time order between processes.
    pub has_time: bool,
}

/// The reason why the transactions of a history cannot be checked.
#[derive(Debug, thiserror::Error)]
pub(super) enum CheckError {
    #[error("not a history: {0}")]
    Structure(#[from] StructureError),
    #[error(
        "the transaction at index {index} uses both lists and registers, so it cannot be checked as list-append or as rw-register"
    )]
    Mixed { index: u64 },
    #[error("the history has more than {} operations or steps", u32::MAX)]
    TooLong,
    #[error(transparent)]
    Exhausted(#[from] Exhausted),
}

impl CheckError {
    pub fn verdict(&self) -> crate::Verdict {
        match self {
            Self::Exhausted(exhausted) => exhausted.verdict(),
            other => crate::Verdict::unknown(UnknownReason::Other, other.to_string()),
        }
    }
}

impl TxnId {
    pub fn at(self) -> usize {
        self.0 as usize
    }
}

impl KeyId {
    pub fn at(self) -> usize {
        self.0 as usize
    }
}

impl TransactionStatus {
    /// Returns whether the transaction is known to have taken effect.
    pub fn happened(self) -> bool {
        matches!(
            self,
            TransactionStatus::Committed | TransactionStatus::Observed
        )
    }
}

impl<'a> Transactions<'a> {
    /// Extracts the transactions of datatype `kind` from `history`.
    pub fn from_history(
        history: &'a History,
        kind: Datatype,
        meter: &mut Meter,
    ) -> Result<Self, CheckError> {
        meter.stage("pairing invocations with completions")?;
        meter.reserve::<Operation<'_>>(history.events.len() / 2 + 1)?;
        let operations = history.operations()?;
        meter.stage("indexing transactions and keys")?;
        meter.reserve::<Txn<'_>>(operations.len())?;
        let mut reader = Reader {
            keys: FxHashMap::default(),
            transactions: Transactions {
                all: Vec::with_capacity(operations.len()),
                steps: Vec::with_capacity(operations.len()),
                keys: Vec::new(),
                foreign: Vec::new(),
                has_time: !history.sessions_only,
            },
        };
        for operation in operations {
            reader.read(operation, kind)?;
            meter.work(1)?;
        }
        let transactions = reader.transactions;
        if transactions.steps.len() >= u32::MAX as usize {
            return Err(CheckError::TooLong);
        }
        meter.release::<Operation<'_>>(history.events.len() / 2 + 1);
        meter.reserve::<TxnStep<'_>>(transactions.steps.len())?;
        meter.reserve::<(Key, u64)>(transactions.keys.len())?;
        Ok(transactions)
    }

    pub fn ids(&self) -> impl DoubleEndedIterator<Item = TxnId> + use<> {
        (0..self.all.len() as u32).map(TxnId)
    }

    pub fn get(&self, id: TxnId) -> &Txn<'a> {
        &self.all[id.at()]
    }

    pub fn steps(&self, id: TxnId) -> &[TxnStep<'a>] {
        let txn = &self.all[id.at()];
        &self.steps[txn.first_step as usize..txn.end_step as usize]
    }

    /// Returns the global index of a transaction's first step.
    pub fn first_step(&self, id: TxnId) -> usize {
        self.all[id.at()].first_step as usize
    }

    pub fn steps_total(&self) -> usize {
        self.steps.len()
    }

    pub fn happened(&self, id: TxnId) -> bool {
        self.all[id.at()].status.happened()
    }

    /// Records that a committed transaction read a write of `id`.
    pub fn observe(&mut self, id: TxnId) {
        let status = &mut self.all[id.at()].status;
        if *status == TransactionStatus::Unknown {
            *status = TransactionStatus::Observed;
        }
    }
}

/// The datatypes that a transaction uses. A transaction that only read nil fits either.
struct Uses {
    lists: bool,
    registers: bool,
}

impl Uses {
    fn new(ops: &[Mop], seen: Option<&[MopResult]>) -> Self {
        let seen = seen.unwrap_or_default();
        let is_register_value =
            |seen: &MopResult| matches!(seen, MopResult::Value(value) if *value != Value::Nil);
        Self {
            lists: ops.iter().any(|op| matches!(op, Mop::Append { .. }))
                || seen.iter().any(|seen| matches!(seen, MopResult::List(_))),
            registers: ops.iter().any(|op| matches!(op, Mop::Write { .. }))
                || seen.iter().any(is_register_value),
        }
    }

    fn fits(&self, kind: Datatype) -> bool {
        match kind {
            Datatype::ListAppend => !self.registers,
            Datatype::RwRegister => !self.lists,
        }
    }
}

/// Returns whether an operation counts as a transaction of the given datatype.
pub(super) fn is_of(kind: Datatype, op: &Op, ret: Option<&Ret>) -> bool {
    match (op, kind) {
        (Op::Txn { ops }, _) => {
            let seen = match ret {
                Some(Ret::Txn(seen)) => Some(&**seen),
                _ => None,
            };
            Uses::new(ops, seen).fits(kind)
        }
        (Op::Append { .. } | Op::List { .. }, Datatype::ListAppend) => true,
        (Op::Write { .. } | Op::Read { .. } | Op::ReadAll { .. }, Datatype::RwRegister) => true,
        _ => false,
    }
}

struct Reader<'a> {
    keys: FxHashMap<&'a Key, KeyId>,
    transactions: Transactions<'a>,
}

impl<'a> Reader<'a> {
    fn key(&mut self, key: &'a Key) -> KeyId {
        let next = KeyId(self.transactions.keys.len() as u32);
        let id = *self.keys.entry(key).or_insert(next);
        if id == next {
            self.transactions.keys.push(key);
            self.transactions.foreign.push(false);
        }
        id
    }

    fn step(&mut self, key: &'a Key, action: Action<'a>) {
        let key = self.key(key);
        self.transactions.steps.push(TxnStep { key, action });
    }

    fn read(&mut self, operation: Operation<'a>, kind: Datatype) -> Result<(), CheckError> {
        let first_step = self.transactions.steps.len();
        let lists = matches!(kind, Datatype::ListAppend);
        match operation.op() {
            Op::Txn { ops } => {
                let seen = match operation.ret() {
                    Some(Ret::Txn(seen)) => Some(&**seen),
                    _ => None,
                };
                let uses = Uses::new(ops, seen);
                if uses.lists && uses.registers {
                    let index = operation.invocation.index;
                    return Err(CheckError::Mixed { index });
                }
                if !uses.fits(kind) {
                    return Ok(());
                }
                for (at, op) in ops.iter().enumerate() {
                    let action = match (op, seen.map(|seen| &seen[at])) {
                        (Mop::Append { value, .. }, _) => Action::Append(*value),
                        (Mop::Write { value, .. }, _) => Action::Write(value),
                        (Mop::Read { .. }, Some(MopResult::List(list))) => Action::ReadList(list),
                        (Mop::Read { .. }, Some(MopResult::Value(_))) if lists => {
                            Action::ReadList(&[])
                        }
                        (Mop::Read { .. }, Some(MopResult::Value(value))) => Action::Read(value),
                        (Mop::Read { .. }, _) => Action::Unseen,
                    };
                    self.step(op.key(), action);
                }
            }
            Op::Append { key, value } if lists => self.step(key, Action::Append(*value)),
            Op::List { key } if lists => {
                let action = match operation.ret() {
                    Some(Ret::List(list)) => Action::ReadList(list),
                    _ => Action::Unseen,
                };
                self.step(key, action);
            }
            Op::Write { key, value } if !lists => self.step(key, Action::Write(value)),
            Op::Read { key } if !lists => {
                let action = match operation.ret() {
                    Some(Ret::Value(value)) => Action::Read(value),
                    _ => Action::Unseen,
                };
                self.step(key, action);
            }
            Op::ReadAll { keys } if !lists => {
                let seen = match operation.ret() {
                    Some(Ret::Map(entries)) => Some(entries),
                    _ => None,
                };
                for (at, key) in keys.iter().enumerate() {
                    let action = seen.map_or(Action::Unseen, |seen| Action::Read(&seen[at].1));
                    self.step(key, action);
                }
            }
            Op::Cas { key, .. } | Op::Delete { key } | Op::Concat { key, .. } if !lists => {
                let key = self.key(key);
                self.transactions.foreign[key.at()] = true;
                return Ok(());
            }
            _ => return Ok(()),
        }
        let status = if operation.is_ok() {
            TransactionStatus::Committed
        } else if operation.is_unknown() {
            TransactionStatus::Unknown
        } else {
            TransactionStatus::Aborted
        };
        self.transactions.all.push(Txn {
            operation,
            status,
            first_step: first_step as u32,
            end_step: self.transactions.steps.len() as u32,
        });
        Ok(())
    }
}
