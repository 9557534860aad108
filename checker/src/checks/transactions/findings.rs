//! Collects the results of an analysis and turns them into a verdict.

use super::anomalies::AnomalyKind;
use super::graph::{Builder, Kinds, RW, WR, WW};
use super::infer::{Ambiguities, Detected, Evidence, time};
use super::intern::{CheckError, TransactionStatus, Transactions};
use super::search::{self, Cycle, Cycles};
use super::{AnomalyStep, AnomalyWitness, Isolation, TransactionChecker};
use crate::meter::{Exhausted, Meter};
use crate::{UnknownReason, Validity, Verdict};
use serde_json::{Map, Value as Json, json};

/// The results of an analysis, which may have stopped early.
#[derive(Debug, Default)]
pub(super) struct Findings {
    pub detected: Detected,
    pub ambiguities: Ambiguities,
    pub found: Cycles,
    pub cycles: Vec<AnomalyWitness>,
    pub order: Order,
    metrics: Map<String, Json>,
    committed: usize,
}

/// The outcome of the search for a version order that the model allows.
#[derive(Debug, Default)]
pub(super) enum Order {
    /// No search was run, because the cycle search covers everything that the model requires.
    #[default]
    NotSearched,
    /// An allowed order exists.
    Cycles,
    /// The search neither found an order nor ruled one out.
    Open(String),
}

impl Findings {
    pub fn count(&mut self, transactions: &Transactions<'_>) {
        let count = |status| {
            let all = transactions.all.iter();
            all.filter(|txn| txn.status == status).count()
        };
        self.committed = count(TransactionStatus::Committed);
        for (name, metric) in [
            ("transactions", transactions.all.len()),
            ("committed", self.committed),
            ("failed", count(TransactionStatus::Aborted)),
            ("unknown", count(TransactionStatus::Unknown)),
            ("steps", transactions.steps_total()),
            ("objects", transactions.keys.len()),
        ] {
            self.metrics.insert(name.to_owned(), json!(metric));
        }
    }

    /// Returns whether no anomaly has been found so far and every read identifies its writer.
    pub fn is_clean(&self) -> bool {
        self.detected.counts.is_empty() && self.ambiguities.count == 0
    }

    /// Builds the dependency graph and searches it for cycles.
    pub fn connect(&mut self, data: &impl Evidence, meter: &mut Meter) -> Result<(), Exhausted> {
        let transactions = data.transactions();
        let mut builder = Builder::new(transactions.all.len());
        data.add_edges(&mut builder, meter)?;
        time::add(transactions, &mut builder, meter)?;
        let graph = builder.build(meter)?;
        self.metrics
            .insert("dependencies".into(), json!(graph.edges()));
        let searched = search::search(graph, &mut self.found, meter);
        for (name, cycles) in &self.found.cycles {
            let described = cycles
                .iter()
                .map(|cycle| transactions.cycle(*name, cycle, data));
            self.cycles.extend(described);
        }
        searched
    }

    /// Returns the most severe anomaly that the model forbids.
    pub fn culprit(&self, model: Isolation) -> Option<&AnomalyWitness> {
        let all = self.detected.shown.iter().chain(&self.cycles);
        all.filter(|anomaly| model.forbids(anomaly.name))
            .min_by_key(|anomaly| (anomaly.name, anomaly.steps.len()))
    }

    /// Builds the verdict. `stopped` is the reason why the analysis ended early, if it did.
    pub fn verdict(self, by: &TransactionChecker, stopped: Option<CheckError>) -> Verdict {
        let model = by.model;
        let incomplete = self
            .found
            .incomplete
            .iter()
            .find(|name| model.forbids(**name));
        let verdict = if let Some(culprit) = self.culprit(model) {
            let mut operations = Vec::new();
            collect_indices(&culprit.steps, &mut operations);
            let violation =
                crate::violation::Anomaly::Transactional(culprit.name).seen(culprit.why.clone());
            violation
                .verdict_with_reason(format!("not {model}: {violation}"))
                .with_operations(operations)
        } else if let Some(cause) = &stopped {
            cause.verdict()
        } else if self.committed == 0 {
            Verdict::too_little_data(format!("no {} transaction was committed", by.kind.name()))
        } else if self.ambiguities.count > 0 {
            Verdict::unknown(UnknownReason::Other, self.ambiguities.why.clone())
        } else {
            match (&self.order, incomplete) {
                (Order::Open(why), _) => Verdict::unknown(UnknownReason::WorkLimit, why.clone()),
                (Order::NotSearched, Some(name)) => Verdict::unknown(
                    UnknownReason::WorkLimit,
                    format!(
                        "the history has dependency cycles, but the search for {name} among them reached its work limit"
                    ),
                ),
                _ => Verdict::valid(),
            }
        };
        let stopped = stopped.filter(|_| verdict.valid == Validity::Invalid);
        self.details(verdict.with("model", model.name()), stopped)
    }

    fn details(mut self, mut verdict: Verdict, stopped: Option<CheckError>) -> Verdict {
        for (name, metric) in std::mem::take(&mut self.metrics) {
            verdict = verdict.with(&name, metric);
        }
        let names = self.names();
        let mut anomalies = self.detected.shown;
        anomalies.append(&mut self.cycles);
        anomalies.sort_by_key(|anomaly| (anomaly.name, anomaly.steps.len()));
        if !anomalies.is_empty() {
            let counts = self.detected.counts.iter();
            let counts: Map<String, Json> = counts
                .map(|(name, count)| (name.to_string(), json!(count)))
                .collect();
            verdict.witness.anomalies = anomalies;
            verdict = verdict.with("anomaly_counts", counts);
        }
        if self.found.components > 0 {
            verdict = verdict
                .with("components", self.found.components)
                .with("greatest_component", self.found.largest);
        }
        if let Some(cause) = stopped {
            verdict = verdict.with("stopped", cause.to_string());
        }
        if !self.found.incomplete.is_empty() {
            verdict = verdict.with("partly_searched", json!(self.found.incomplete));
        }
        if self.ambiguities.count > 0 {
            verdict = verdict.with("doubts", self.ambiguities.count);
        }
        let violated = Isolation::excluded_by(&names);
        let weakest = Isolation::weakest(&violated);
        let also_violated: Vec<Isolation> = violated
            .iter()
            .filter(|model| !weakest.contains(model))
            .copied()
            .collect();
        let possible: Vec<Isolation> = Isolation::all()
            .filter(|model| !violated.contains(model))
            .collect();
        verdict
            .with("not", json!(weakest))
            .with("also_not", json!(also_violated))
            .with("may_be", json!(Isolation::strongest(&possible)))
    }

    /// Returns the names of all anomalies found, including the weaker models' names for the cycles.
    fn names(&self) -> Vec<AnomalyKind> {
        let acyclic = self.detected.counts.keys().copied();
        let cycles = self.found.cycles.values().flatten();
        let kinds = |cycle: &Cycle| cycle.iter().map(|(_, kind)| *kind).collect::<Vec<Kinds>>();
        let cycles = cycles.flat_map(|cycle| special_cases(&kinds(cycle)));
        let described = self.cycles.iter().map(|anomaly| anomaly.name);
        acyclic.chain(cycles).chain(described).collect()
    }
}

/// Collects the indices of the transactions in `steps` and of those that their dependencies are derived from.
fn collect_indices(steps: &[AnomalyStep], indices: &mut Vec<u64>) {
    for step in steps {
        if !indices.contains(&step.index) {
            indices.push(step.index);
        }
    }
    for step in steps {
        collect_indices(&step.because, indices);
    }
}

/// Returns the names under which models without a total version order forbid a cycle of data dependencies.
pub(super) fn special_cases(kinds: &[Kinds]) -> Vec<AnomalyKind> {
    let count = |edge_kind: Kinds| kinds.iter().filter(|kind| **kind == edge_kind).count();
    let (ww, wr, rw) = (count(WW), count(WR), count(RW));
    if ww + wr + rw < kinds.len() || rw == 0 {
        return Vec::new();
    }
    let mut names = Vec::new();
    match (ww, wr, rw) {
        (0, 1, 1) => names.push(AnomalyKind::FracturedRead),
        (0, _, 1) => names.push(AnomalyKind::CausalityViolation),
        (1, 0, 1) => names.push(AnomalyKind::StaleOverwrite),
        _ => {}
    }
    let before = kinds.iter().cycle().skip(kinds.len() - 1);
    if kinds
        .iter()
        .zip(before)
        .all(|(kind, before)| *kind != RW || *before == WR)
    {
        names.push(AnomalyKind::LongFork);
    }
    names
}

#[cfg(test)]
mod tests {
    use super::super::anomalies::{CycleClass, Scope};
    use super::*;

    #[test]
    fn cycles_map_to_the_anomalies_of_weaker_models() {
        let anomalies_for = special_cases;
        assert_eq!(
            anomalies_for(&[WR, RW]),
            [AnomalyKind::FracturedRead, AnomalyKind::LongFork]
        );
        assert_eq!(
            anomalies_for(&[WR, WR, RW]),
            [AnomalyKind::CausalityViolation, AnomalyKind::LongFork]
        );
        assert_eq!(anomalies_for(&[RW, WW]), [AnomalyKind::StaleOverwrite]);
        assert_eq!(anomalies_for(&[WR, RW, WR, RW]), [AnomalyKind::LongFork]);
        assert_eq!(anomalies_for(&[RW, WW, WR]), [AnomalyKind::LongFork]);
        assert_eq!(anomalies_for(&[WR, WW, RW]), []);
        assert_eq!(anomalies_for(&[RW, RW]), []);
        let name = AnomalyKind::Cycle(CycleClass::GSingle, Scope::Data);
        assert!(
            anomalies_for(&[WR, RW])
                .iter()
                .any(|anomaly_kind| anomaly_kind.implies(name))
        );
    }
}
