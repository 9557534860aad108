//! Infers the order of transactions from the values that they read.
//!
//! [`lists`] and [`registers`] infer each object's version order, the anomalies that are not cycles, and the ww, wr and
//! rw dependencies. [`time`] adds process order and real-time order.

pub(super) mod lists;
pub(super) mod registers;
pub(super) mod time;

use super::anomalies::AnomalyKind;
use super::graph::{Builder, Kinds};
use super::intern::{KeyId, Transactions, TxnId};
use super::order::{Read, Versions};
use super::witness::AnomalyWitness;
use crate::meter::{Exhausted, Meter};
use std::collections::BTreeMap;

/// Maximum number of anomalies of each name to describe. The rest are only counted.
pub(super) const SHOWN_PER_NAME: usize = 8;

/// The anomalies found that are not dependency cycles.
#[derive(Debug, Default)]
pub(super) struct Detected {
    pub counts: BTreeMap<AnomalyKind, u64>,
    pub shown: Vec<AnomalyWitness>,
}

impl Detected {
    /// Counts an anomaly, and describes it unless [`SHOWN_PER_NAME`] of its name were already described.
    pub fn add(
        &mut self,
        name: AnomalyKind,
        all: &Transactions<'_>,
        involved: &[TxnId],
        why: impl FnOnce() -> String,
    ) {
        let count = self.counts.entry(name).or_default();
        *count += 1;
        if *count <= SHOWN_PER_NAME as u64 {
            self.shown.push(all.anomaly(name, involved, why()));
        }
    }
}

/// Ambiguities that prevent a valid verdict, such as reads whose writer cannot be identified.
#[derive(Debug, Default)]
pub(super) struct Ambiguities {
    pub count: u64,
    /// A description of the first ambiguity.
    pub why: String,
}

impl Ambiguities {
    pub fn add(&mut self, why: impl FnOnce() -> String) {
        if self.count == 0 {
            self.why = why();
        }
        self.count += 1;
    }
}

/// The dependencies and versions inferred from the reads and writes of one datatype.
pub(super) trait Evidence {
    fn transactions(&self) -> &Transactions<'_>;

    /// Adds the data dependencies to the graph.
    fn add_edges(&self, graph: &mut Builder, meter: &mut Meter) -> Result<(), Exhausted>;

    /// Describes the direct evidence for a dependency, if there is any.
    fn why(&self, from: TxnId, to: TxnId, kind: Kinds) -> Option<String>;

    /// Appends a transaction's reads of other transactions' writes or of the initial state, in program order.
    fn reads(&self, id: TxnId, into: &mut Vec<Read>);

    /// Returns the versions of all objects.
    fn versions(&self, meter: &mut Meter) -> Result<Versions, Exhausted>;

    /// Formats the last value that a transaction wrote to an object.
    fn written(&self, id: TxnId, key: KeyId) -> String;
}
