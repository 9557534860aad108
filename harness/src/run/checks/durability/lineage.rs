//! Links each result to the writes whose values it shows.
//!
//! That is possible if each value is written once to its key, as in registers, lists, sets and logs. Keys that an operation uses
//! together form a *group*. In a group with any other operation, such as an increment or a dequeue, nothing is linked.

use checker::history::Operation;
use checker::store::{ObjectType, is_stream, object_type};
use checker::{Key, Mop, MopResult, Op, Phase, Ret, Value};
use std::collections::{HashMap, HashSet};

pub(super) struct Lineage<'a> {
    /// One for each operation, in the same order.
    pub nodes: Vec<Node<'a>>,
}

pub(super) struct Node<'a> {
    pub group: usize,
    pub role: Role,
    /// The positions of the writes whose values the operation has read.
    pub sources: Vec<usize>,
    /// Empty in a group that is not linked.
    pub written_keys: Vec<&'a Key>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    /// A read whose sources explain its whole result.
    TracedRead,
    /// A write that affects only results that show its value. If there is none, the history is as valid without it.
    RemovableWrite,
    /// A transaction that reads, in a store that may lose the writes to one key and keep those to another. Its survival does
    /// not prove that of the writes that it has read.
    NonAtomic,
    /// Any other operation. A record in a log, for example, also determines the offsets of later ones.
    Other,
}

type Version<'a> = (&'a Key, Value);

impl<'a> Lineage<'a> {
    /// `keeps_prefix` is whether every loss leaves a prefix of all writes.
    pub fn new(operations: &[Operation<'a>], keeps_prefix: bool) -> Self {
        let groups = groups(operations);
        let (mut writers, mut unlinked) = (HashMap::new(), HashSet::new());
        // A nil in these groups has no certain source.
        let mut with_deletes = HashSet::new();
        for (at, operation) in operations.iter().enumerate() {
            if matches!(operation.completion, Some(event) if matches!(event.phase, Phase::Fail(_)))
            {
                continue;
            }
            let Some(versions) = written(&operation.invocation.op) else {
                unlinked.insert(groups[at]);
                continue;
            };
            for version in versions {
                if version.1 == Value::Nil {
                    with_deletes.insert(groups[at]);
                } else if writers.insert(version, at).is_some() {
                    unlinked.insert(groups[at]);
                }
            }
        }
        let nodes = operations.iter().zip(groups).map(|(operation, group)| {
            let op = &operation.invocation.op;
            let Some(versions) = written(op).filter(|_| !unlinked.contains(&group)) else {
                return Node {
                    group,
                    role: Role::Other,
                    sources: Vec::new(),
                    written_keys: Vec::new(),
                };
            };
            let deletes = versions.iter().any(|(_, value)| *value == Value::Nil);
            let role = match op {
                _ if op.is_read_only() && !with_deletes.contains(&group) => Role::TracedRead,
                Op::Txn { ops }
                    if !keeps_prefix && ops.iter().any(|step| matches!(step, Mop::Read { .. })) =>
                {
                    Role::NonAtomic
                }
                _ if op.is_read_only() || deletes => Role::Other,
                Op::Send { .. } | Op::Publish { .. } | Op::Remove { .. } => Role::Other,
                _ => Role::RemovableWrite,
            };
            let observed = observed(operation);
            let sources = observed.iter().filter_map(|version| writers.get(version));
            Node {
                group,
                role,
                sources: sources.copied().collect(),
                written_keys: versions.into_iter().map(|(key, _)| key).collect(),
            }
        });
        Self {
            nodes: nodes.collect(),
        }
    }
}

/// Returns the group of each operation.
fn groups(operations: &[Operation<'_>]) -> Vec<usize> {
    // A union-find forest of operations, in which each is joined to the first one that used each of its keys.
    let mut parents = Vec::from_iter(0..operations.len());
    fn root(parents: &mut [usize], mut at: usize) -> usize {
        while parents[at] != at {
            parents[at] = parents[parents[at]];
            at = parents[at];
        }
        at
    }
    let mut first_users = HashMap::new();
    for (at, operation) in operations.iter().enumerate() {
        let keys = match &operation.invocation.op {
            Op::Transfer { from, to, .. } => vec![from, to],
            Op::ReadAll { keys } => keys.iter().collect(),
            Op::Txn { ops } => ops.iter().map(Mop::key).collect(),
            op => op.key().into_iter().collect(),
        };
        for key in keys {
            let first = root(&mut parents, *first_users.entry(key).or_insert(at));
            let own = root(&mut parents, at);
            parents[own] = first;
        }
    }
    (0..operations.len())
        .map(|at| root(&mut parents, at))
        .collect()
}

/// Returns the values that an operation writes, or `None` if later results do not show them as such.
fn written(op: &Op) -> Option<Vec<Version<'_>>> {
    Some(match op {
        _ if op.is_read_only() => Vec::new(),
        Op::Write { key, value } | Op::Cas { key, to: value, .. } => vec![(key, value.clone())],
        Op::Delete { key } => vec![(key, Value::Nil)],
        Op::Append { key, value } | Op::Send { key, value } | Op::Publish { key, value } => {
            vec![(key, Value::Int(*value))]
        }
        Op::Add { key, value } if object_type(key) == ObjectType::Set => {
            vec![(key, Value::Int(*value))]
        }
        Op::Remove { key, value } if is_stream(key) => {
            vec![(key, Value::Int(value.wrapping_neg()))]
        }
        Op::Txn { ops } => Vec::from_iter(ops.iter().filter_map(|step| match step {
            Mop::Read { .. } => None,
            Mop::Write { key, value } => Some((key, value.clone())),
            Mop::Append { key, value } => Some((key, Value::Int(*value))),
        })),
        _ => return None,
    })
}

/// Returns the values that an operation has found, if it has taken effect.
fn observed<'a>(operation: &Operation<'a>) -> Vec<Version<'a>> {
    let elements = |key, elements: &[i64]| {
        Vec::from_iter(elements.iter().map(|element| (key, Value::Int(*element))))
    };
    let result = operation.completion.and_then(|event| match &event.phase {
        Phase::Ok(result) => Some(result),
        _ => None,
    });
    match (&operation.invocation.op, result) {
        (Op::Cas { key, from, .. }, _) => vec![(key, from.clone())],
        (Op::Read { key }, Some(Ret::Value(value))) => vec![(key, value.clone())],
        (Op::List { key }, Some(Ret::List(list))) => elements(key, list),
        (Op::ReadAll { .. }, Some(Ret::Map(values))) => {
            Vec::from_iter(values.iter().map(|(key, value)| (key, value.clone())))
        }
        (Op::Poll { key, .. } | Op::Watch { key, .. }, Some(Ret::Map(records))) => {
            Vec::from_iter(records.iter().map(|(_, value)| (key, value.clone())))
        }
        (Op::Txn { ops }, Some(Ret::Txn(results))) => {
            let steps = ops.iter().zip(results.iter());
            Vec::from_iter(steps.flat_map(|(step, result)| match result {
                MopResult::Done => Vec::new(),
                MopResult::Value(value) => vec![(step.key(), value.clone())],
                MopResult::List(list) => elements(step.key(), list),
            }))
        }
        _ => Vec::new(),
    }
}
