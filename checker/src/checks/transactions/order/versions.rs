//! The writer and the readers of each version. This is everything that a version order has to explain.

use super::super::intern::{KeyId, TxnId};
use crate::meter::{Exhausted, Meter};

/// An index into the list of all versions.
pub(in super::super) type VersionId = u32;

/// The initial version of an object.
pub(in super::super) const INITIAL: VersionId = u32::MAX;

/// The final write to an object by a transaction that took effect.
#[derive(Clone, Copy, Debug)]
pub(in super::super) struct Version {
    pub key: KeyId,
    pub writer: TxnId,
}

/// A read of another transaction's version, or of the initial version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in super::super) struct Read {
    pub key: KeyId,
    pub version: VersionId,
}

/// The versions of all objects, and their readers.
#[derive(Debug)]
pub(in super::super) struct Versions {
    /// Sorted by writer.
    all: Vec<Version>,
    written_from: Vec<u32>,
    reads: Vec<Read>,
    read_from: Vec<u32>,
    pub keys: usize,
    /// For each object, the known prefix of its version order. All other versions follow it. The outer vector is empty
    /// if no object has a known order.
    pub certain: Vec<Vec<VersionId>>,
}

/// Assigns consecutive ids to the writes that installed a version. All other writes get [`INITIAL`].
pub(in super::super) fn number(installed: impl Iterator<Item = bool>) -> Vec<VersionId> {
    let mut next = 0;
    let numbers = installed.map(|is_installed| {
        next += VersionId::from(is_installed);
        if is_installed { next - 1 } else { INITIAL }
    });
    numbers.collect()
}

impl Versions {
    /// Builds the table. `written` yields all writes sorted by writer, with their [ids](number). `reads` is called to
    /// collect the reads of each transaction.
    pub fn new(
        (transactions, keys): (usize, usize),
        written: impl Iterator<Item = (VersionId, Version)>,
        mut reads: impl FnMut(TxnId, &mut Vec<Read>),
        meter: &mut Meter,
    ) -> Result<Self, Exhausted> {
        let written = written.filter(|(number, _)| *number != INITIAL);
        let all: Vec<Version> = written.map(|(_, version)| version).collect();
        meter.reserve::<Version>(all.capacity())?;
        meter.reserve::<u32>(2 * (transactions + 1))?;
        let mut written_from = vec![0; transactions + 1];
        for version in &all {
            written_from[version.writer.at() + 1] += 1;
        }
        for at in 0..transactions {
            written_from[at + 1] += written_from[at];
        }
        let mut versions = Self {
            all,
            written_from,
            reads: Vec::new(),
            read_from: Vec::with_capacity(transactions + 1),
            keys,
            certain: Vec::new(),
        };
        let mut txn_reads = Vec::new();
        for id in (0..transactions as u32).map(TxnId) {
            versions.read_from.push(versions.reads.len() as u32);
            reads(id, &mut txn_reads);
            meter.work(1 + txn_reads.len())?;
            // Repeated reads of the same version count once.
            if txn_reads.len() > 1 {
                txn_reads.sort_unstable();
                txn_reads.dedup();
            }
            versions.reads.append(&mut txn_reads);
        }
        versions.read_from.push(versions.reads.len() as u32);
        meter.reserve::<Read>(versions.reads.capacity())?;
        Ok(versions)
    }

    pub fn len(&self) -> usize {
        self.all.len()
    }

    pub fn get(&self, version: VersionId) -> Version {
        self.all[version as usize]
    }

    /// Returns the writer of a version, or `None` for the initial version.
    pub fn writer(&self, version: VersionId) -> Option<TxnId> {
        (version != INITIAL).then(|| self.get(version).writer)
    }

    /// Returns the versions that a transaction wrote.
    pub fn written(&self, writer: TxnId) -> impl Iterator<Item = (VersionId, KeyId)> + Clone {
        let all = self.written_from[writer.at()]..self.written_from[writer.at() + 1];
        all.map(|version| (version, self.get(version).key))
    }

    pub fn reads(&self, reader: TxnId) -> &[Read] {
        let (first, end) = (self.read_from[reader.at()], self.read_from[reader.at() + 1]);
        &self.reads[first as usize..end as usize]
    }

    /// Returns whether a transaction wrote an object.
    pub fn writes(&self, writer: TxnId, key: KeyId) -> bool {
        self.written(writer)
            .any(|(_, written_key)| written_key == key)
    }
}
