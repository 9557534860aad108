//! Verifies the witness of an anomaly against the history, independently of the code that found it.
//!
//! Each step of a cycle must follow directly from a few events. Nothing is inferred in advance, so a bug in the
//! inference cannot go unnoticed here. Each step takes time linear in the size of the history.

use super::anomalies::{AnomalyKind, CycleClass, Scope};
use super::findings::special_cases;
use super::graph::{Kinds, PROCESS, REALTIME, RW, WR, WW};
use super::{AnomalyStep, AnomalyWitness, Datatype, EdgeKind};
use crate::history::{Operation, StructureError};
use crate::{History, Key, Mop, MopResult, Op, Ret, Value};
use std::collections::HashMap;

/// The reason why a witness does not prove its anomaly.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum VerifyError {
    #[error("not a history: {0}")]
    Structure(#[from] StructureError),
    #[error("the witness has no steps")]
    Empty,
    #[error("the witness omits {0} of the cycle's steps")]
    Shortened(usize),
    #[error("no transaction was invoked at index {0}")]
    NoTransaction(u64),
    #[error("the transaction at index {0} failed, or there is no evidence that it took effect")]
    DidNotHappen(u64),
    #[error("step {step} of the cycle has no edge")]
    NoEdge { step: usize },
    #[error(
        "there is no {kind} dependency from the transaction at index {from} to the one at index {to}"
    )]
    NoDependency { from: u64, to: u64, kind: EdgeKind },
    #[error("the cycle is {is}, not {name}")]
    Misnamed { name: AnomalyKind, is: AnomalyKind },
    #[error("{0} is not a dependency cycle, so it cannot be verified here")]
    NotACycle(AnomalyKind),
}

/// A step of a transaction, including the result if it is a read.
#[derive(Clone, Copy, Debug)]
enum Access<'a> {
    Read(&'a [i64]),
    Append(i64),
    Get(&'a Value),
    Set(&'a Value),
}

struct Verifier<'o, 'a> {
    kind: Datatype,
    operations: &'o [Operation<'a>],
    by_index: HashMap<u64, usize>,
}

/// Verifies that every step of a cycle is a dependency, and that the cycle matches its name.
///
/// A dependency without direct evidence comes with its derivation ([`AnomalyStep::because`]), which is verified in the
/// same way. Every version order then contains at least one of these cycles.
pub fn verify(
    history: &History,
    kind: Datatype,
    anomaly: &AnomalyWitness,
) -> Result<(), VerifyError> {
    let is_cycle = anomaly.steps.iter().any(|step| step.edge.is_some());
    if !is_cycle && !matches!(anomaly.name, AnomalyKind::Cycle(..)) {
        return Err(VerifyError::NotACycle(anomaly.name));
    }
    if anomaly.left_out > 0 {
        return Err(VerifyError::Shortened(anomaly.left_out));
    }
    for cycle in look_up(&history.operations()?, kind, &anomaly.steps)? {
        // The cycle may be more severe than its name, if an edge holds in a narrower scope than claimed.
        if !is_a(&cycle, anomaly.name) {
            return Err(VerifyError::Misnamed {
                name: anomaly.name,
                is: name(&cycle),
            });
        }
    }
    Ok(())
}

/// Verifies the dependencies of a cycle against the operations, and returns the kind and scope of each.
///
/// The main cycle comes last. Before it come the cycles that would exist if one of its derived dependencies did not
/// hold.
pub(crate) fn look_up(
    operations: &[Operation<'_>],
    kind: Datatype,
    steps: &[AnomalyStep],
) -> Result<Vec<Edges>, VerifyError> {
    let indices = operations
        .iter()
        .map(|operation| operation.invocation.index);
    let verifier = Verifier {
        kind,
        operations,
        by_index: indices.zip(0..).collect(),
    };
    let mut cycles = Vec::new();
    let cycle = verifier.edges(steps, false, &Assumptions::new(), &mut cycles)?;
    cycles.push(cycle);
    Ok(cycles)
}

pub(crate) type Edges = Vec<(EdgeKind, Scope)>;

/// The dependencies assumed while verifying a derivation, as (from, to, kind). Transactions are identified by the
/// positions of their invocations.
type Assumptions = Vec<(usize, usize, EdgeKind)>;

/// Returns whether a cycle with these edges is the given anomaly or a more severe one.
pub(crate) fn is_a(edges: &Edges, anomaly: AnomalyKind) -> bool {
    let is = name(edges);
    let severe = AnomalyKind::Cycle(CycleClass::G1c, Scope::Data);
    if matches!(anomaly, AnomalyKind::Cycle(..)) {
        // A model that forbids cycles with rw edges also forbids cycles without them.
        let has_rw = |name| {
            !matches!(
                name,
                AnomalyKind::Cycle(CycleClass::G0 | CycleClass::G1c, _)
            )
        };
        return is.implies(anomaly)
            || (!has_rw(is) && has_rw(anomaly) && scope_of(is) <= scope_of(anomaly));
    }
    let kinds: Vec<Kinds> = edges
        .iter()
        .map(|(kind, _)| match kind {
            EdgeKind::Ww => WW,
            EdgeKind::Wr => WR,
            EdgeKind::Rw => RW,
            EdgeKind::Process => PROCESS,
            EdgeKind::Realtime => REALTIME,
        })
        .collect();
    // The order of the reads within a transaction is not verified.
    let anomaly = match anomaly {
        AnomalyKind::ObservedTransactionVanishes => AnomalyKind::FracturedRead,
        other => other,
    };
    is.implies(severe)
        || special_cases(&kinds)
            .iter()
            .any(|special_case| special_case.implies(anomaly))
}

fn scope_of(name: AnomalyKind) -> Option<Scope> {
    match name {
        AnomalyKind::Cycle(_, scope) => Some(scope),
        _ => None,
    }
}

/// Classifies a cycle by its edges.
pub(crate) fn name(edges: &Edges) -> AnomalyKind {
    let scope = edges.iter().map(|(_, scope)| *scope).max();
    let rw: Vec<bool> = edges
        .iter()
        .map(|(kind, _)| *kind == EdgeKind::Rw)
        .collect();
    let adjacent = (0..rw.len()).any(|at| rw[at] && rw[(at + 1) % rw.len()]);
    let shape = match rw.iter().filter(|is_rw| **is_rw).count() {
        0 if edges.iter().any(|(kind, _)| *kind == EdgeKind::Wr) => CycleClass::G1c,
        0 => CycleClass::G0,
        1 => CycleClass::GSingle,
        _ if adjacent => CycleClass::G2Item,
        _ => CycleClass::GNonadjacent,
    };
    AnomalyKind::Cycle(shape, scope.unwrap_or(Scope::Data))
}

impl<'o, 'a> Verifier<'o, 'a> {
    /// Verifies the dependency from each step to the next, and from the last to the first unless `is_path` is set.
    fn edges(
        &self,
        steps: &[AnomalyStep],
        is_path: bool,
        assumed: &Assumptions,
        cycles: &mut Vec<Edges>,
    ) -> Result<Edges, VerifyError> {
        if steps.is_empty() {
            return Err(VerifyError::Empty);
        }
        let mut edges = Edges::new();
        let count = steps.len() - usize::from(is_path);
        for (at, step) in steps[..count].iter().enumerate() {
            let next = &steps[(at + 1) % steps.len()];
            let edge = step.edge.ok_or(VerifyError::NoEdge { step: at })?;
            let (from, to) = (self.find(step.index)?, self.find(next.index)?);
            let is_assumed = assumed.contains(&(from.invoked_at, to.invoked_at, edge));
            let scope = if from.invoked_at == to.invoked_at {
                None
            } else if is_assumed {
                Some(Scope::Data)
            } else if !step.because.is_empty() {
                self.derived((from, to, edge), &step.because, assumed, cycles)?
            } else {
                self.scope(from, to, edge)
            };
            let scope = scope.ok_or(VerifyError::NoDependency {
                from: step.index,
                to: next.index,
                kind: edge,
            })?;
            edges.push((edge, scope));
        }
        Ok(edges)
    }

    /// Verifies a dependency that follows from a path, or from the cycle that would exist without it.
    fn derived(
        &self,
        (from, to, kind): (&Operation<'a>, &Operation<'a>, EdgeKind),
        because: &[AnomalyStep],
        assumed: &Assumptions,
        cycles: &mut Vec<Edges>,
    ) -> Result<Option<Scope>, VerifyError> {
        let ends = because.first().zip(because.last());
        let (first, last) = ends.ok_or(VerifyError::Empty)?;
        let mut opposite = self.opposite(from, to, kind);
        let is_cycle = last.edge.is_some();
        let (first, last) = (self.find(first.index)?, self.find(last.index)?);
        // Determine the edge that closes the path into a cycle.
        let closing = match kind {
            _ if is_cycle => None,
            EdgeKind::Ww if self.overwrites(last, to, from) => Some((last, from, EdgeKind::Rw)),
            EdgeKind::Ww if last.invoked_at == to.invoked_at => Some((to, from, EdgeKind::Ww)),
            EdgeKind::Rw if self.overwrites(from, first, to) => Some((to, first, EdgeKind::Ww)),
            _ => return Ok(None),
        };
        if let Some((end, start, edge)) = closing {
            let is_closed =
                last.invoked_at == end.invoked_at && first.invoked_at == start.invoked_at;
            let is_opposite = opposite.contains(&(end.invoked_at, start.invoked_at, edge));
            if !is_closed || !is_opposite {
                return Ok(None);
            }
        }
        opposite.extend(assumed);
        let mut edges = self.edges(because, !is_cycle, &opposite, cycles)?;
        edges.extend(closing.map(|(_, _, edge)| (edge, Scope::Data)));
        let scope = edges.iter().map(|(_, scope)| *scope).max();
        cycles.push(edges);
        Ok(scope)
    }

    /// Returns the dependencies that would hold if the given ww or rw dependency did not.
    fn opposite(&self, from: &Operation<'a>, to: &Operation<'a>, kind: EdgeKind) -> Assumptions {
        let (first, second) = (from.invoked_at, to.invoked_at);
        let share_written_key = |one: &Operation<'a>, other: &Operation<'a>| {
            let other = written_keys(other);
            written_keys(one).iter().any(|key| other.contains(key))
        };
        let all = self.operations.iter();
        match kind {
            EdgeKind::Ww if share_written_key(from, to) => all
                .filter(|reader| self.overwrites(reader, to, from))
                .map(|reader| (reader.invoked_at, first, EdgeKind::Rw))
                .chain([(second, first, EdgeKind::Ww)])
                .collect(),
            EdgeKind::Rw => all
                .filter(|source| self.overwrites(from, source, to))
                .map(|source| (second, source.invoked_at, EdgeKind::Ww))
                .collect(),
            _ => Assumptions::new(),
        }
    }

    /// Returns whether `reader` read a version from `source` of an object that `writer` also wrote.
    fn overwrites(
        &self,
        reader: &Operation<'a>,
        source: &Operation<'a>,
        writer: &Operation<'a>,
    ) -> bool {
        let keys = written_keys(writer);
        let are_distinct = writer.invoked_at != reader.invoked_at
            && writer.invoked_at != source.invoked_at
            && source.invoked_at != reader.invoked_at;
        are_distinct
            && reader.is_ok()
            && self
                .last_read_from(source, reader)
                .iter()
                .any(|key| keys.contains(key))
    }

    /// Returns the objects for which `to` read the version that `from` wrote.
    fn last_read_from(&self, from: &Operation<'a>, to: &Operation<'a>) -> Vec<&'a Key> {
        let reader_accesses = accesses(to);
        let is_last = |key: &Key, list: &[i64]| {
            let mut others = list.iter().rev().filter(|value| {
                let is_own = |append| append == **value;
                !appends(&reader_accesses, key).any(is_own)
            });
            let last = others.next();
            last.is_some_and(|last| appends(&accesses(from), key).any(|append| append == *last))
        };
        let mut keys = self.read_from(from, to);
        keys.retain(|key| {
            reader_accesses.iter().any(|(other_key, read)| match read {
                Access::Read(list) => other_key == key && is_last(key, list),
                Access::Get(_) => other_key == key,
                _ => false,
            })
        });
        keys
    }

    fn find(&self, index: u64) -> Result<&Operation<'a>, VerifyError> {
        let at = self.by_index.get(&index);
        let at = *at.ok_or(VerifyError::NoTransaction(index))?;
        let operation = &self.operations[at];
        let happened =
            operation.is_ok() || (operation.is_unknown() && self.was_read_from(operation));
        happened
            .then_some(operation)
            .ok_or(VerifyError::DidNotHappen(index))
    }

    /// Returns the scope in which the dependency has direct evidence, or `None` if it has none.
    fn scope(&self, from: &Operation<'a>, to: &Operation<'a>, kind: EdgeKind) -> Option<Scope> {
        let is_earlier = from.is_ok() && from.completed_at.is_some_and(|at| at < to.invoked_at);
        match kind {
            EdgeKind::Realtime => is_earlier.then_some(Scope::Realtime),
            EdgeKind::Process => {
                let is_same = from.invocation.process == to.invocation.process;
                (is_same && from.invoked_at < to.invoked_at).then_some(Scope::Process)
            }
            EdgeKind::Wr => self.is_wr(from, to).then_some(Scope::Data),
            EdgeKind::Ww => self.is_ww(from, to).then_some(Scope::Data),
            EdgeKind::Rw => match self.kind {
                Datatype::ListAppend => self.is_rw_of_lists(from, to).then_some(Scope::Data),
                Datatype::RwRegister => self.rw_of_registers(from, to),
            },
        }
    }

    fn was_read_from(&self, writer: &Operation<'a>) -> bool {
        self.operations
            .iter()
            .any(|reader| reader.is_ok() && self.is_wr(writer, reader))
    }

    fn is_wr(&self, from: &Operation<'a>, to: &Operation<'a>) -> bool {
        !self.read_from(from, to).is_empty()
    }

    /// Returns the objects in which `to` observed a write of `from`.
    fn read_from(&self, from: &Operation<'a>, to: &Operation<'a>) -> Vec<&'a Key> {
        let written = accesses(from);
        let observes_write = |(key, read): &(&'a Key, Access<'a>)| {
            match read {
            Access::Read(list) => written.iter().any(|(other_key, write)| {
                matches!(write, Access::Append(value) if other_key == key && list.contains(value))
            }),
            Access::Get(value) => written.iter().any(|(other_key, write)| {
                let is_set = matches!(write, Access::Set(set) if other_key == key && set == value);
                is_set && self.is_only_writer(from, key, value)
            }),
            _ => false,
        }
        };
        let reads = accesses(to).into_iter();
        reads.filter(observes_write).map(|(key, _)| key).collect()
    }

    /// Lists only grow, so an element of a read precedes both the later elements and all appends that the read lacks.
    fn is_ww(&self, from: &Operation<'a>, to: &Operation<'a>) -> bool {
        let (first, second) = (accesses(from), accesses(to));
        let reads = self.operations.iter().filter(|operation| operation.is_ok());
        reads.flat_map(accesses).any(|(key, read)| {
            let Access::Read(list) = read else {
                return false;
            };
            let position_of = |value: i64| list.iter().position(|element| *element == value);
            appends(&first, key).any(|a| {
                position_of(a).is_some_and(|a| {
                    appends(&second, key).any(|b| position_of(b).is_none_or(|b| a < b))
                })
            })
        })
    }

    fn is_rw_of_lists(&self, from: &Operation<'a>, to: &Operation<'a>) -> bool {
        let second = accesses(to);
        accesses(from).iter().any(|(key, read)| match read {
            Access::Read(list) => appends(&second, key).any(|value| !list.contains(&value)),
            _ => false,
        })
    }

    fn rw_of_registers(&self, from: &Operation<'a>, to: &Operation<'a>) -> Option<Scope> {
        let second = accesses(to);
        let scopes = accesses(from).into_iter().filter_map(|(key, read)| {
            let Access::Get(value) = read else {
                return None;
            };
            let is_write = |(other_key, access): &(&Key, Access<'_>)| {
                *other_key == key && matches!(access, Access::Set(_))
            };
            let set_at = second.iter().position(is_write)?;
            let writers = self.writers(key, value);
            if *value == Value::Nil {
                return writers.is_empty().then_some(Scope::Data);
            }
            let [writer] = writers[..] else {
                return None;
            };
            let read_too = second[..set_at].iter().any(|(other_key, access)| {
                *other_key == key
                    && matches!(access, Access::Get(read_value) if *read_value == value)
            });
            if read_too {
                return Some(Scope::Data);
            }
            let is_late = writer.is_ok() && writer.completed_at? < to.invoked_at;
            is_late.then_some(Scope::Realtime)
        });
        scopes.min()
    }

    /// Returns the transactions that wrote a value, excluding those that failed.
    fn writers(&self, key: &Key, value: &Value) -> Vec<&Operation<'a>> {
        let all = self.operations.iter();
        all.filter(|operation| operation.failure().is_none())
            .filter(|operation| {
                accesses(operation).iter().any(|(other_key, access)| {
                    *other_key == key && matches!(access, Access::Set(set) if *set == value)
                })
            })
            .collect()
    }

    fn is_only_writer(&self, writer: &Operation<'a>, key: &Key, value: &Value) -> bool {
        let writers = self.writers(key, value);
        writers.len() == 1 && writers[0].invoked_at == writer.invoked_at && *value != Value::Nil
    }
}

/// Returns the objects that a transaction writes.
fn written_keys<'a>(operation: &Operation<'a>) -> Vec<&'a Key> {
    let writes = accesses(operation).into_iter();
    writes
        .filter(|(_, access)| matches!(access, Access::Set(_) | Access::Append(_)))
        .map(|(key, _)| key)
        .collect()
}

fn appends<'s, 'a>(
    steps: &'s [(&'a Key, Access<'a>)],
    key: &'s Key,
) -> impl Iterator<Item = i64> + 's {
    steps
        .iter()
        .filter_map(move |(other_key, access)| match access {
            Access::Append(value) if *other_key == key => Some(*value),
            _ => None,
        })
}

/// Returns the steps of a transaction. Reads with an unknown result are omitted.
fn accesses<'a>(operation: &Operation<'a>) -> Vec<(&'a Key, Access<'a>)> {
    let ret = operation.ret();
    match (operation.op(), ret) {
        (Op::Append { key, value }, _) => vec![(key, Access::Append(*value))],
        (Op::List { key }, Some(Ret::List(list))) => vec![(key, Access::Read(list))],
        (Op::Write { key, value }, _) => vec![(key, Access::Set(value))],
        (Op::Read { key }, Some(Ret::Value(value))) => vec![(key, Access::Get(value))],
        (Op::ReadAll { .. }, Some(Ret::Map(entries))) => entries
            .iter()
            .map(|(key, value)| (key, Access::Get(value)))
            .collect(),
        (Op::Txn { ops }, ret) => {
            let seen = match ret {
                Some(Ret::Txn(seen)) => Some(seen),
                _ => None,
            };
            let step = |(at, op): (usize, &'a Mop)| match op {
                Mop::Append { key, value } => vec![(key, Access::Append(*value))],
                Mop::Write { key, value } => vec![(key, Access::Set(value))],
                Mop::Read { key } => match seen.map(|seen| &seen[at]) {
                    Some(MopResult::List(list)) => vec![(key, Access::Read(list))],
                    // Nil also represents an empty list.
                    Some(MopResult::Value(Value::Nil)) => {
                        vec![(key, Access::Read(&[])), (key, Access::Get(&Value::Nil))]
                    }
                    Some(MopResult::Value(value)) => vec![(key, Access::Get(value))],
                    _ => Vec::new(),
                },
            };
            ops.iter().enumerate().flat_map(step).collect()
        }
        _ => Vec::new(),
    }
}
