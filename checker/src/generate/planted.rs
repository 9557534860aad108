//! The violations that can be planted in a generated history.

use crate::names::named;

named! {
    /// A kind of violation.
    pub enum Planted {
        /// A read returns the state from before an acknowledged write.
        StaleRead = "stale-read",
        /// An acknowledged write is permanently lost.
        LostWrite = "lost-write",
        /// Two compare-and-set operations from the same value both succeed.
        SplitBrainCas = "split-brain-cas",
        /// A write that was reported as failed is visible.
        FailedWrite = "failed-write",
        /// A read returns a value that was never written.
        Phantom = "phantom",
        /// A value is stored or returned twice.
        Duplicate = "duplicate",
        /// Two values are returned in the wrong order.
        Reorder = "reorder",
        /// A lock is granted although no permit is free.
        TooManyHolders = "too-many-holders",
        /// A lock is released by a client that does not hold it.
        ForeignRelease = "foreign-release",
        /// A lock is granted with the fencing token of an earlier holder.
        StaleToken = "stale-token",
        /// A read sees only part of a transaction.
        TornRead = "torn-read",
        /// Two transactions overwrite each other. This and the other G names are from Adya (1999).
        G0 = "g0",
        /// A write of an aborted transaction is read.
        G1a = "g1a",
        /// An intermediate write of a transaction is read.
        G1b = "g1b",
        /// Two transactions each read a write of the other.
        G1c = "g1c",
        /// A transaction sees one write of another transaction and misses a second.
        GSingle = "g-single",
        /// Two transactions each miss a write of the other (write skew).
        G2Item = "g2-item",
        /// Two transactions update the same version, and neither sees the other.
        LostUpdate = "lost-update",
        /// A transaction does not see its own write.
        Internal = "internal",
    }

    pub struct UnknownPlanted("unknown violation");
}
