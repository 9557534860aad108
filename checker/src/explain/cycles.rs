//! Independently verifies transactional anomalies.
//!
//! This module builds neither a dependency graph nor a version order. Each edge of a reported cycle is a claim about
//! two transactions, and [`transactions::verify`] looks for the reads and writes in the history that prove it.
//! Anomalies without a cycle are verified in `acyclic`.

use super::acyclic;
use super::explanation::{CycleStep, DrawnAnomaly};
use crate::history::Operation;
use crate::transactions::verify::{Edges, is_a, look_up, name};
use crate::transactions::{self, AnomalyKind, Datatype, EdgeKind, Scope, VerifyError};
use crate::{Key, Mop, Op};
use std::collections::HashSet;

/// The reason why an anomaly could not be confirmed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Flaw {
    #[error("the history has no transaction at index {0}")]
    Unknown(u64),
    #[error("the transaction at index {0} appears twice")]
    Twice(u64),
    #[error("there is no evidence that the transaction at index {0} committed")]
    NotCommitted(u64),
    #[error("a cycle needs at least two transactions")]
    Short,
    #[error("the cycle is not closed: the transaction at index {0} has no outgoing dependency")]
    Open(u64),
    #[error("the history has no evidence of a {kind} dependency from index {from} to index {to}")]
    Unfounded { from: u64, to: u64, kind: String },
    #[error("these dependencies do not form a {name}: {why}")]
    Misnamed { name: String, why: &'static str },
    #[error("the listed transactions do not exhibit {0}")]
    NotShown(String),
    #[error("independent verification is not implemented for {0}")]
    NoSecondLook(String),
    #[error(transparent)]
    Refuted(VerifyError),
}

impl From<VerifyError> for Flaw {
    fn from(refuted: VerifyError) -> Self {
        match refuted {
            VerifyError::NoTransaction(index) => Flaw::Unknown(index),
            VerifyError::DidNotHappen(index) => Flaw::NotCommitted(index),
            VerifyError::NoDependency { from, to, kind } => Flaw::Unfounded {
                from,
                to,
                kind: kind.to_string(),
            },
            other => Flaw::Refuted(other),
        }
    }
}

/// Verifies an anomaly against the operations of a history, and returns a description of the evidence.
pub fn verify(operations: &[Operation<'_>], anomaly: &DrawnAnomaly) -> Result<String, Flaw> {
    let mut seen_indices = HashSet::new();
    if let Some(duplicate) = anomaly
        .steps
        .iter()
        .find(|step| !seen_indices.insert(step.index))
    {
        return Err(Flaw::Twice(duplicate.index));
    }
    let operations = &relevant_operations(operations, &anomaly.steps);
    if anomaly.steps.iter().all(|step| step.edge.is_none()) {
        return acyclic::verify(operations, anomaly);
    }
    if anomaly.steps.len() < 2 {
        return Err(Flaw::Short);
    }
    let misnamed = |why| Flaw::Misnamed {
        name: anomaly.name.clone(),
        why,
    };
    let expected: AnomalyKind = anomaly
        .name
        .parse()
        .map_err(|_| misnamed("that is not the name of a cycle type"))?;
    let steps = anomaly.steps.iter().map(|step| match step.edge {
        Some(_) => to_anomaly_step(step),
        None => Err(Flaw::Open(step.index)),
    });
    let steps = steps.collect::<Result<Vec<transactions::AnomalyStep>, Flaw>>()?;
    let appends = |operation: &Operation<'_>| match operation.op() {
        Op::Txn { ops } => ops.iter().any(|op| matches!(op, Mop::Append { .. })),
        _ => false,
    };
    let kind = if operations.iter().any(appends) {
        Datatype::ListAppend
    } else {
        Datatype::RwRegister
    };
    let cycles = look_up(operations, kind, &steps)?;
    let has_reasons = anomaly.steps.iter().any(|step| !step.because.is_empty());
    if has_reasons {
        if !cycles.iter().all(|cycle| is_a(cycle, expected)) {
            return Err(misnamed("one of the supporting cycles is a weaker anomaly"));
        }
        return Ok(format!(
            "each dependency and its premises were verified against the history, and they form a {}",
            anomaly.name
        ));
    }
    let assumes_order = cycles.iter().flatten().any(assumes_real_time);
    if !cycles.iter().all(|cycle| has_exact_type(cycle, expected)) {
        return Err(misnamed(
            "they have other types, or they rely on real-time order",
        ));
    }
    let mut text = format!(
        "each of the {} dependencies was verified against the history, and they form a {}",
        steps.len(),
        anomaly.name
    );
    if assumes_order {
        text.push_str(
            ", provided that a register's versions follow the order of its writes in real time",
        );
    }
    Ok(text)
}

/// Returns the operations that access a key used by a transaction in `steps`. Verification needs no others.
fn relevant_operations<'a>(
    operations: &[Operation<'a>],
    steps: &[CycleStep],
) -> Vec<Operation<'a>> {
    let (mut named, mut todo) = (HashSet::new(), vec![steps]);
    while let Some(steps) = todo.pop() {
        named.extend(steps.iter().map(|step| step.index));
        todo.extend(steps.iter().map(|step| &*step.because));
    }
    let is_named = |operation: &&Operation<'_>| named.contains(&operation.invocation.index);
    let keys = operations
        .iter()
        .filter(is_named)
        .flat_map(|operation| keys_of(operation.op()));
    let expected: HashSet<&Key> = keys.collect();
    let uses_relevant_key =
        |operation: &&Operation<'_>| keys_of(operation.op()).any(|key| expected.contains(key));
    operations
        .iter()
        .filter(uses_relevant_key)
        .copied()
        .collect()
}

fn keys_of(op: &Op) -> impl Iterator<Item = &Key> {
    let (ops, keys): (&[Mop], &[Key]) = match op {
        Op::Txn { ops } => (ops, &[]),
        Op::ReadAll { keys } => (&[], keys),
        _ => (&[], &[]),
    };
    ops.iter().map(Mop::key).chain(keys).chain(op.key())
}

/// Converts a step to the dependency that it claims, dropping the descriptions.
fn to_anomaly_step(step: &CycleStep) -> Result<transactions::AnomalyStep, Flaw> {
    let edge = step.edge.as_deref().map(|edge| {
        let kinds = EdgeKind::ALL.into_iter();
        let kind = kinds.into_iter().find(|kind| kind.to_string() == edge);
        kind.ok_or_else(|| Flaw::NoSecondLook(edge.to_owned()))
    });
    let because = step.because.iter().map(to_anomaly_step);
    Ok(transactions::AnomalyStep {
        index: step.index,
        text: String::new(),
        edge: edge.transpose()?,
        why: String::new(),
        because: because.collect::<Result<_, Flaw>>()?,
    })
}

/// Returns whether a dependency assumes that a register's version order follows real time.
fn assumes_real_time((kind, scope): &(EdgeKind, Scope)) -> bool {
    *kind == EdgeKind::Rw && *scope == Scope::Realtime
}

/// Returns whether `wanted` is the cycle's own type, rather than a broader type that includes it.
fn has_exact_type(cycle: &Edges, expected: AnomalyKind) -> bool {
    let AnomalyKind::Cycle(shape, scope) = expected else {
        return is_a(cycle, expected);
    };
    let mut edges = cycle.clone();
    for edge in edges.iter_mut().filter(|edge| assumes_real_time(edge)) {
        edge.1 = Scope::Data;
    }
    matches!(name(&edges), AnomalyKind::Cycle(is, needs) if is == shape && needs <= scope)
}
