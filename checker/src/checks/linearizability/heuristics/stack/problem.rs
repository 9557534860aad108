//! The operations of one stack, with values and times interned as integers.

use crate::linearizability::procedures::{NO_DEADLINE, Span};
use crate::{Op, Ret, Value};
use rustc_hash::FxHashMap;

/// An index into [`Problem::operations`].
pub(super) type OpId = u32;

/// The value of a pop that found the stack empty.
pub(super) const EMPTY: u32 = 0;

/// A successful operation. Times are indices into [`Problem::events`].
#[derive(Clone, Copy)]
pub(super) struct Operation {
    /// Index among all operations of the stack.
    pub at: u32,
    pub is_push: bool,
    pub value: u32,
    pub call: u32,
    pub deadline: u32,
}

/// Indeterminate operations, each as (earliest time at which it can take effect, index among all operations).
pub(super) type Optional = Vec<(u32, u32)>;

/// How the successful operations use a value.
#[derive(Clone, Copy, Default)]
pub(super) struct Uses {
    pub pushes: u32,
    pub last_pop_deadline: u32,
}

pub(super) struct Problem {
    pub operations: Vec<Operation>,
    /// The calls and deadlines of the operations, in time order.
    pub events: Vec<OpId>,
    /// The position of each event in the history.
    pub positions: Vec<u32>,
    pub optional_pops: Optional,
    /// The indeterminate pushes, keyed by value.
    pub optional_pushes: FxHashMap<u32, Optional>,
    /// The usage of each value, indexed by value.
    pub uses: Vec<Uses>,
}

impl Problem {
    /// Returns `None` if an operation is not a stack operation, or pushes nil.
    pub fn new(spans: &[Span<'_>]) -> Option<Self> {
        let mut times: Vec<(u32, OpId)> = Vec::with_capacity(2 * spans.len());
        let mut values: FxHashMap<&Value, u32> = FxHashMap::default();
        values.insert(&Value::Nil, EMPTY);
        let (mut operations, mut optional) = (Vec::with_capacity(spans.len()), Vec::new());
        for span in spans {
            let (is_push, value) = match (span.op, span.ret) {
                (Op::Push { value, .. }, None | Some(Ret::Done)) if *value != Value::Nil => {
                    (true, value)
                }
                (Op::Pop { .. }, Some(Ret::Value(value))) => (false, value),
                (Op::Pop { .. }, None) => (false, &Value::Nil),
                _ => return None,
            };
            let next = values.len() as u32;
            let operation = Operation {
                at: span.at as u32,
                is_push,
                value: *values.entry(value).or_insert(next),
                call: NO_DEADLINE,
                deadline: NO_DEADLINE,
            };
            if span.is_optional() {
                optional.push((span.call, operation));
            } else {
                let id = operations.len() as OpId;
                times.extend([(span.call, id), (span.deadline, id)]);
                operations.push(operation);
            }
        }
        times.sort_unstable();
        let mut uses = vec![Uses::default(); values.len()];
        for (time, (_, id)) in (0..).zip(&times) {
            let operation = &mut operations[*id as usize];
            if operation.call == NO_DEADLINE {
                operation.call = time;
                continue;
            }
            operation.deadline = time;
            let uses = &mut uses[operation.value as usize];
            if operation.is_push {
                uses.pushes += 1;
            } else {
                uses.last_pop_deadline = time;
            }
        }
        let (mut optional_pops, mut optional_pushes) = (Vec::new(), FxHashMap::default());
        for (call, operation) in optional {
            let list = if operation.is_push {
                optional_pushes.entry(operation.value).or_default()
            } else {
                &mut optional_pops
            };
            let from = times.partition_point(|(time, _)| *time < call);
            list.push((from as u32, operation.at));
        }
        Some(Self {
            operations,
            events: times.iter().map(|(_, id)| *id).collect(),
            positions: times.iter().map(|(position, _)| *position).collect(),
            optional_pops,
            optional_pushes,
            uses,
        })
    }

    pub fn get(&self, id: OpId) -> &Operation {
        &self.operations[id as usize]
    }
}

/// Returns how many of the operations can take effect by `time`.
pub(super) fn called_by(optional: &Optional, time: u32) -> u32 {
    optional.partition_point(|(from, _)| *from <= time) as u32
}
