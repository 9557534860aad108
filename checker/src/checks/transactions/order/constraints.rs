//! The constraints that a consistency model imposes on the version order.
//!
//! Every model is expressed as a total order of *time points*. Under serializability, a transaction has one time point.
//! Under snapshot isolation it has two, its snapshot and its commit (Cerone and Gotsman, "Analysing Snapshot
//! Isolation", 2016), and if two transactions write the same object, one must commit before the other takes its
//! snapshot. Dropping this last requirement gives prefix consistency.
//!
//! If a transaction read version w and another transaction o wrote the same object, then either o's version is older
//! than w or the reader precedes o. The weaker models require this only if o is *visible* to the reader (Cerone,
//! Bernardi and Gotsman, "A Framework for Transactional Consistency Models with Atomic Visibility", 2015).

use super::super::anomalies::Scope;
use super::super::models::Isolation;

/// A model's constraints: the additional orders to respect, the time points of a transaction, and the visibility rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Constraints {
    pub scope: Scope,
    pub points: TimePoints,
    pub visibility: Visibility,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TimePoints {
    One,
    /// A snapshot point and a commit point.
    Two {
        /// Whether concurrent writers of an object conflict: no transaction may write it between another writer's
        /// snapshot and commit.
        is_exclusive: bool,
    },
}

/// The other writers of an object that are visible to a read, so that the read must not miss their writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Visibility {
    /// All writers that precede the reader.
    All,
    /// The writers that precede the reader through ww and wr edges, ignoring rw edges.
    Seen,
    /// The writers that the reader read from, directly or transitively.
    Causes,
    /// The writers that the reader read any object from.
    Sources,
    /// The writers that the reader had read from before this read.
    EarlierSources,
    /// The [`Sources`](Visibility::Sources), plus the preceding writers that have a write conflict with the reader.
    SourcesAndConflicts,
    /// All writers that precede the reader, if the reader also wrote the object.
    Conflicts,
}

impl Constraints {
    /// Returns the constraints of a model, or `None` if the search for cycles of known dependencies already decides it.
    pub fn for_model(model: Isolation) -> Option<Self> {
        use Isolation::*;
        let scope = match model {
            StrongSessionSnapshotIsolation | StrongSessionSerializable => Scope::Process,
            StrongSnapshotIsolation | StrictSerializable => Scope::Realtime,
            _ => Scope::Data,
        };
        let one = |visibility| (TimePoints::One, visibility);
        let two = |is_exclusive| (TimePoints::Two { is_exclusive }, Visibility::All);
        let (points, visibility) = match model {
            ReadUncommitted
            | ReadCommitted
            | StrongSessionReadUncommitted
            | StrongSessionReadCommitted
            | StrongReadUncommitted
            | StrongReadCommitted => return None,
            MonotonicAtomicView => one(Visibility::EarlierSources),
            CursorStability => one(Visibility::Conflicts),
            ReadAtomic => one(Visibility::Sources),
            UpdateAtomic => one(Visibility::SourcesAndConflicts),
            Causal => one(Visibility::Causes),
            ConsistentView | ParallelSnapshotIsolation => one(Visibility::Seen),
            Prefix => two(false),
            SnapshotIsolation | StrongSessionSnapshotIsolation | StrongSnapshotIsolation => {
                two(true)
            }
            RepeatableRead | Serializable | StrongSessionSerializable | StrictSerializable => {
                one(Visibility::All)
            }
        };
        Some(Self {
            scope,
            points,
            visibility,
        })
    }
}

impl TimePoints {
    /// Returns the number of time points for the given number of transactions.
    pub fn count(self, transactions: usize) -> usize {
        match self {
            TimePoints::One => transactions,
            TimePoints::Two { .. } => 2 * transactions,
        }
    }

    /// Returns the time point at which a transaction reads.
    pub fn reading(self, transaction: u32) -> u32 {
        match self {
            TimePoints::One => transaction,
            TimePoints::Two { .. } => 2 * transaction,
        }
    }

    /// Returns the time point at which a transaction's writes take effect.
    pub fn writing(self, transaction: u32) -> u32 {
        match self {
            TimePoints::One => transaction,
            TimePoints::Two { .. } => 2 * transaction + 1,
        }
    }

    /// Returns the time point of a writer that must follow the older versions of the object.
    pub fn succeeding(self, transaction: u32) -> u32 {
        match self {
            TimePoints::Two { is_exclusive: true } => self.reading(transaction),
            _ => self.writing(transaction),
        }
    }

    /// Returns the transaction that a time point belongs to.
    pub fn transaction(self, point: u32) -> u32 {
        match self {
            TimePoints::One => point,
            TimePoints::Two { .. } => point / 2,
        }
    }
}
