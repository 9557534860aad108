//! A candidate version order for every object, and the dependencies that it implies.

use super::super::graph::{Builder, Graph, Kinds, Node, RW, VIA, WR, WW};
use super::super::infer::Evidence;
use super::super::infer::time::{self, Ends};
use super::super::intern::{KeyId, Transactions, TxnId};
use super::constraints::Constraints;
use super::subproblem::Subproblem;
use super::versions::{INITIAL, VersionId, Versions};
use crate::graph::Rows;
use crate::meter::{Exhausted, Meter};

/// A candidate version order for every object.
pub(super) struct CandidateOrder<'v> {
    pub versions: &'v Versions,
    /// The versions of each object, in order.
    order: Rows<VersionId>,
    /// The position of each version in `order`.
    positions: Vec<u32>,
}

/// The transactions to include in a dependency graph.
pub(super) enum Selection<'t, 'h> {
    All(&'t Transactions<'h>),
    /// Sorted by id.
    Some(Vec<TxnId>),
}

impl Selection<'_, '_> {
    pub fn count(&self) -> usize {
        match self {
            Selection::All(transactions) => transactions.all.len(),
            Selection::Some(selected) => selected.len(),
        }
    }

    /// Returns the index of a transaction within the selection.
    pub fn position(&self, id: TxnId) -> Option<u32> {
        match self {
            Selection::All(_) => Some(id.0),
            Selection::Some(selected) => selected
                .binary_search(&id)
                .ok()
                .map(|position| position as u32),
        }
    }

    pub fn id(&self, position: u32) -> TxnId {
        match self {
            Selection::All(_) => TxnId(position),
            Selection::Some(selected) => selected[position as usize],
        }
    }
}

impl<'v> CandidateOrder<'v> {
    pub fn new(
        order: &[TxnId],
        versions: &'v Versions,
        meter: &mut Meter,
    ) -> Result<Self, Exhausted> {
        meter.reserve::<(VersionId, u32)>(versions.len())?;
        meter.reserve::<u32>(versions.keys + 1)?;
        let certain = versions.certain.iter().flatten().copied();
        let mut is_certain = vec![false; versions.len()];
        for version in certain.clone() {
            is_certain[version as usize] = true;
        }
        let others = order.iter().flat_map(|id| versions.written(*id));
        let others = others.filter(|(version, _)| !is_certain[*version as usize]);
        let all = certain.chain(others.map(|(version, _)| version));
        let all = all.map(|version| (versions.get(version).key.0, version));
        let order = Rows::from_pairs(versions.keys, all);
        let mut positions = vec![0; versions.len()];
        for (position, version) in (0..).zip(order.all()) {
            positions[*version as usize] = position;
        }
        Ok(Self {
            versions,
            order,
            positions,
        })
    }

    /// Returns the successor of a version. The successor of `INITIAL` is the object's first version.
    fn next(&self, key: KeyId, version: VersionId) -> Option<VersionId> {
        let key_range = self.order.range(key.0);
        let position = match version {
            INITIAL => key_range.start,
            version => self.positions[version as usize] as usize + 1,
        };
        (position < key_range.end).then(|| self.order.all()[position])
    }

    /// Permutes the versions written by the members of a subproblem so that they follow its solution `order`.
    pub fn rearrange(&mut self, subproblem: &Subproblem, order: &[u32]) {
        let points = subproblem.constraints.points;
        for object in &subproblem.objects {
            let mut writers = object.writers.clone();
            writers.sort_unstable_by_key(|writer| order[points.writing(*writer) as usize]);
            let version = |writer: &u32| {
                let mut written = self.versions.written(subproblem.members[*writer as usize]);
                written
                    .find(|(_, key)| *key == object.key)
                    .map(|(version, _)| version)
            };
            let found: Vec<VersionId> = writers.iter().filter_map(version).collect();
            let mut positions: Vec<u32> = found
                .iter()
                .map(|version| self.positions[*version as usize])
                .collect();
            positions.sort_unstable();
            for (version, position) in found.into_iter().zip(positions) {
                self.positions[version as usize] = position;
                self.order.set(position as usize, version);
            }
        }
    }

    /// Builds the graph of all dependencies between the time points of the selected transactions.
    pub fn dependencies(
        &self,
        constraints: Constraints,
        selection: &Selection<'_, '_>,
        data: &impl Evidence,
        meter: &mut Meter,
    ) -> Result<Graph, Exhausted> {
        meter.stage("ordering versions")?;
        let points = constraints.points;
        let mut graph = Builder::new(points.count(selection.count()));
        match selection {
            Selection::All(all) => self.add_data(
                constraints,
                selection,
                time::happened(all),
                &mut graph,
                meter,
            )?,
            Selection::Some(selected) => self.add_data(
                constraints,
                selection,
                selected.iter().copied(),
                &mut graph,
                meter,
            )?,
        }
        // This is only called for selected transactions.
        let position = |id: TxnId| selection.position(id).unwrap_or_default();
        let ends = Ends {
            leave: |id: TxnId| points.writing(position(id)),
            enter: |id: TxnId| points.reading(position(id)),
        };
        let (scope, transactions) = (constraints.scope, data.transactions());
        match selection {
            Selection::All(all) => {
                let all = time::happened(all);
                time::add_for(scope, transactions, all, &mut graph, &ends, meter)?;
            }
            Selection::Some(selected) => {
                let selected = selected.iter().copied();
                time::add_for(scope, transactions, selected, &mut graph, &ends, meter)?;
            }
        }
        graph.build(meter)
    }

    fn add_data(
        &self,
        constraints: Constraints,
        selection: &Selection<'_, '_>,
        ids: impl Iterator<Item = TxnId>,
        graph: &mut Builder,
        meter: &mut Meter,
    ) -> Result<(), Exhausted> {
        let points = constraints.points;
        let mut edge = |from: Node, to: Node, kind: Kinds| {
            if from != to {
                graph.edge(from, to, kind);
            }
        };
        let writer_position =
            |version: VersionId| selection.position(self.versions.writer(version)?);
        for id in ids {
            meter.work(2)?;
            let Some(member) = selection.position(id) else {
                continue;
            };
            edge(points.reading(member), points.writing(member), VIA);
            for read in self.versions.reads(id) {
                if let Some(writer) = writer_position(read.version) {
                    edge(points.writing(writer), points.reading(member), WR);
                }
                let next = self.next(read.key, read.version);
                if let Some(next) = next.and_then(writer_position) {
                    edge(points.reading(member), points.writing(next), RW);
                }
            }
            for (version, key) in self.versions.written(id) {
                let next = self.next(key, version);
                if let Some(next) = next.and_then(writer_position) {
                    edge(points.writing(member), points.succeeding(next), WW);
                }
            }
        }
        Ok(())
    }
}
