//! Checks the session guarantees (Terry et al. 1994) for registers with unique values.
//!
//! The versions of a register are the values that it held, starting with nil. A system provides all four guarantees if
//! there is a single version order in which each process
//!
//! - never reads a version older than one that it wrote (*read your writes*) or read before (*monotonic reads*);
//! - writes only versions newer than those that it wrote (*monotonic writes*) or read before (*writes follow reads*).
//!
//! Each guarantee yields constraints that one version precedes another, either strictly or not. They can all be
//! satisfied if and only if no cycle of constraints contains two distinct versions or a strict constraint. To limit the
//! number of constraints, an auxiliary node represents everything that a process has written (or read) so far. It
//! follows all those versions, and precedes every version that must follow them. The graph is therefore linear in the
//! length of the history, and so is the time to find its cycles (Tarjan 1972).
//!
//! A CAS is a read of its expected value followed by a write of its new value. An indeterminate operation counts only
//! if its value was observed. Values that were written twice are ambiguous and are ignored. If such a value was read
//! and no violation is found, the verdict is unknown.

mod graph;
mod versions;

use crate::explain::wording::action;
use crate::findings::examine;
use crate::history::Operation;
use crate::linearizability::objects;
use crate::meter::{Exhausted, Meter};
use crate::model::{Model, Register, is_register_op};
use crate::verdict::{Budget, Checker, Verdict};
use crate::violation::Anomaly;
use crate::{History, Op, Ret, UnknownReason, Value};
use graph::{Edge, Graph};
use std::collections::HashMap;
use std::fmt;
use std::str::FromStr;
use versions::{Access, AccessKind, accesses};

/// A session guarantee: a property of the operations of a single client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Guarantee {
    ReadYourWrites,
    MonotonicReads,
    MonotonicWrites,
    WritesFollowReads,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "unknown session guarantee {0:?}; known: read-your-writes, monotonic-reads, monotonic-writes, writes-follow-reads"
)]
pub struct UnknownGuarantee(pub String);

/// Checks a combination of session guarantees.
#[derive(Clone, Debug)]
pub struct Session {
    guarantees: Vec<Guarantee>,
}

/// The evidence that no version order satisfies all processes.
#[derive(Clone, Debug, PartialEq)]
pub struct Contradiction {
    /// A one-sentence explanation.
    pub reason: String,
    /// The invocation indices of the operations involved.
    pub operations: Vec<u64>,
    pub broken: Vec<Guarantee>,
}

/// The result for one register.
#[derive(Debug, Default)]
struct RegisterResult {
    contradiction: Option<Contradiction>,
    reads: u64,
    /// Number of reads of values that were written more than once.
    ambiguous_reads: u64,
}

impl Guarantee {
    pub const ALL: [Guarantee; 4] = [
        Guarantee::ReadYourWrites,
        Guarantee::MonotonicReads,
        Guarantee::MonotonicWrites,
        Guarantee::WritesFollowReads,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Guarantee::ReadYourWrites => "read-your-writes",
            Guarantee::MonotonicReads => "monotonic-reads",
            Guarantee::MonotonicWrites => "monotonic-writes",
            Guarantee::WritesFollowReads => "writes-follow-reads",
        }
    }

    /// Returns the guarantee that orders an access of kind `first` before a later access of kind `second`.
    fn between(first: AccessKind, second: AccessKind) -> Self {
        match (first, second) {
            (AccessKind::Write, AccessKind::Read) => Guarantee::ReadYourWrites,
            (AccessKind::Read, AccessKind::Read) => Guarantee::MonotonicReads,
            (AccessKind::Write, AccessKind::Write) => Guarantee::MonotonicWrites,
            (AccessKind::Read, AccessKind::Write) => Guarantee::WritesFollowReads,
        }
    }
}

impl fmt::Display for Guarantee {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Guarantee {
    type Err = UnknownGuarantee;

    fn from_str(text: &str) -> Result<Self, UnknownGuarantee> {
        let found = Guarantee::ALL
            .into_iter()
            .find(|guarantee| guarantee.name() == text);
        found.ok_or_else(|| UnknownGuarantee(text.to_owned()))
    }
}

impl Default for Session {
    fn default() -> Self {
        Self::with_guarantees(Guarantee::ALL.to_vec())
    }
}

impl Session {
    pub fn with_guarantees(guarantees: Vec<Guarantee>) -> Self {
        Self { guarantees }
    }

    /// Returns a violation of the guarantees by the operations on one register, if there is one. Returns `None` without
    /// checking if any operation has no footprint in this model.
    pub fn contradiction<M: Model>(
        &self,
        initial: &Value,
        operations: &[Operation<'_>],
    ) -> Option<Contradiction> {
        let has_footprint = |operation: &Operation<'_>| {
            operation.failure().is_some() || M::footprint(operation.op(), operation.ret()).is_some()
        };
        if operations.iter().all(has_footprint) {
            let meter = &mut Meter::new(Budget::UNLIMITED);
            self.check_register::<M>(initial, operations, meter)
                .ok()?
                .contradiction
        } else {
            None
        }
    }

    fn check_register<M: Model>(
        &self,
        initial: &Value,
        operations: &[Operation<'_>],
        meter: &mut Meter,
    ) -> Result<RegisterResult, Exhausted> {
        let found = accesses::<M>(initial, operations);
        let mut result = RegisterResult {
            contradiction: None,
            reads: found.reads,
            ambiguous_reads: found.ambiguous_reads,
        };
        if let Some((at, value)) = &found.garbage_read {
            let operation = &operations[*at];
            result.contradiction = Some(Contradiction {
                reason: format!("{}, but {value} was never written", describe(operation)),
                operations: vec![operation.invocation.index],
                broken: Vec::new(),
            });
            return Ok(result);
        }
        let graph = self.constraints(operations, &found.accesses, found.versions.len());
        let cycle = graph.contradiction(meter)?;
        result.contradiction = cycle.map(|cycle| explain(operations, &found.versions, &cycle));
        Ok(result)
    }

    /// Builds the constraint graph for all processes. Version 0 is the initial version.
    fn constraints(
        &self,
        operations: &[Operation<'_>],
        accesses: &[Access],
        versions: usize,
    ) -> Graph {
        let mut graph = Graph::new(versions);
        for version in 1..versions as u32 {
            graph.constraint(0, version, true, Edge::Initial);
        }
        // For each process, the auxiliary nodes that follow all its writes and all its reads so far.
        let mut latest: HashMap<u64, [Option<u32>; 2]> = HashMap::new();
        for (number, access) in accesses.iter().enumerate() {
            let process = operations[access.at].invocation.process.0;
            let points = latest.entry(process).or_default();
            for first in [AccessKind::Write, AccessKind::Read] {
                let is_guaranteed = self
                    .guarantees
                    .contains(&Guarantee::between(first, access.kind));
                if let (Some(point), true) = (points[first as usize], is_guaranteed) {
                    let newer = access.kind == AccessKind::Write;
                    graph.constraint(point, access.version, newer, Edge::Leave(number));
                }
            }
            let point = graph.point();
            graph.constraint(access.version, point, false, Edge::Enter(number));
            if let Some(before) = points[access.kind as usize].replace(point) {
                graph.constraint(before, point, false, Edge::Along);
            }
            // A CAS writes a newer version than it observed, regardless of the guarantees.
            if let Some(found) = access.found {
                graph.constraint(found, access.version, true, Edge::Cas(number));
            }
        }
        graph.accesses = accesses.to_vec();
        graph
    }
}

impl Checker for Session {
    fn name(&self) -> &'static str {
        super::SESSION.name
    }

    fn covers(&self, op: &Op, _ret: Option<&Ret>) -> bool {
        is_register_op(op)
    }

    fn compares_processes_in_time(&self) -> bool {
        false
    }

    fn check(&self, history: &History, budget: Budget) -> Verdict {
        examine(history, budget, |operations, meter| {
            let objects = objects::<Register>(operations, is_register_op);
            let (mut reads, mut ambiguous) = (0, 0);
            let mut broken: Option<Verdict> = None;
            let mut refuted: Vec<String> = Vec::new();
            for object in &objects {
                let result =
                    self.check_register::<Register>(&Value::Nil, &object.operations, meter)?;
                reads += result.reads;
                ambiguous += result.ambiguous_reads;
                let Some(found) = result.contradiction else {
                    continue;
                };
                let name = object.name();
                broken.get_or_insert_with(|| found.verdict(&name).with_key(object.key.clone()));
                refuted.push(name);
            }
            let verdict = match broken {
                Some(verdict) => {
                    refuted.truncate(20);
                    verdict.with("refuted", refuted)
                }
                None if reads == 0 => Verdict::too_little_data(
                    "no register read succeeded, so there is nothing to check",
                ),
                None if ambiguous > 0 => Verdict::unknown(
                    UnknownReason::Other,
                    format!(
                        "{ambiguous} of {reads} reads saw values that were written more than once; session guarantees can be checked only for unique values"
                    ),
                ),
                None => Verdict::valid(),
            };
            Ok(verdict.with("objects", objects.len()).with("reads", reads))
        })
    }
}

impl Contradiction {
    /// Builds the verdict for the register with the given name.
    fn verdict(self, name: &str) -> Verdict {
        let names: Vec<&str> = self
            .broken
            .iter()
            .map(|guarantee| guarantee.name())
            .collect();
        let guarantees = if names.is_empty() {
            "the session guarantees".to_owned()
        } else {
            names.join(" and ")
        };
        let reason = format!("{name} violates {guarantees}: {}", self.reason);
        Anomaly::SessionGuaranteeViolation
            .seen(reason.clone())
            .verdict_with_reason(reason)
            .with("guarantees", names)
            .with_operations(self.operations)
    }
}

/// Describes a cycle of constraints.
fn explain(
    operations: &[Operation<'_>],
    versions: &[Value],
    cycle: &[graph::Constraint],
) -> Contradiction {
    let mut sentences: Vec<String> = Vec::new();
    let mut named: Vec<u64> = Vec::new();
    let mut broken: Vec<Guarantee> = Vec::new();
    for constraint in cycle {
        match constraint {
            graph::Constraint::Initial => {
                sentences.push(format!("the initial value was {}", versions[0]));
            }
            graph::Constraint::Cas(access) => {
                let operation = &operations[access.at];
                sentences.push(describe(operation));
                named.push(operation.invocation.index);
            }
            graph::Constraint::Process(first, second) => {
                let (a, b) = (&operations[first.at], &operations[second.at]);
                let guarantee = Guarantee::between(first.kind, second.kind);
                broken.push(guarantee);
                sentences.push(format!("{}, then {}", describe(a), describe_action(b)));
                named.extend([a.invocation.index, b.invocation.index]);
            }
        }
    }
    named.sort_unstable();
    named.dedup();
    broken.sort_unstable();
    broken.dedup();
    Contradiction {
        reason: format!(
            "{}: no order of these values satisfies all sessions",
            sentences.join("; ")
        ),
        operations: named,
        broken,
    }
}

fn describe(operation: &Operation<'_>) -> String {
    let process = operation.invocation.process;
    format!("process {process} {}", describe_action(operation))
}

fn describe_action(operation: &Operation<'_>) -> String {
    format!(
        "{} (index {})",
        action(operation),
        operation.invocation.index
    )
}
