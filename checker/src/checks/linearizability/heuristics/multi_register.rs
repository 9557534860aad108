//! Converts the operations of a [`MultiRegister`](crate::model::MultiRegister) into transactions over integer ids.

use super::Effort;
use super::registers::{self, Problem, ValueId};
use crate::graph::Rows;
use crate::linearizability::procedures::Span;
use crate::{Key, Mop, MopResult, Op, Ret, Value};
use rustc_hash::FxHashMap;

static NIL: Value = Value::Nil;

/// A read or a write of one register: (key, value, whether it is a write).
type Access<'a> = (&'a Key, &'a Value, bool);

/// Returns a linearization as indices into the operations, or `None` if the search gives up.
pub(crate) fn find_order<'a>(
    mut spans: Vec<Span<'a>>,
    initial: impl Fn(&Key) -> &'a Value,
    effort: &mut Effort,
) -> Option<Vec<usize>> {
    // The search supports only blind writes in optional transactions.
    spans.retain(|span| !(span.is_optional() && matches!(span.op, Op::Cas { .. })));
    let mut accesses = Vec::new();
    let mut keys: FxHashMap<&Key, u32> = FxHashMap::default();
    let mut values: FxHashMap<(u32, &Value), ValueId> = FxHashMap::default();
    for span in &spans {
        list_accesses(span, &mut accesses)?;
        for (key, ..) in accesses.drain(..) {
            let next = keys.len() as u32;
            if *keys.entry(key).or_insert(next) == next {
                values.insert((next, initial(key)), next);
            }
        }
    }
    let mut problem = Problem {
        times: spans
            .iter()
            .map(|span| (span.call, span.deadline))
            .collect(),
        reads: Rows::new(),
        writes: Rows::new(),
        key_of: (0..keys.len() as u32).collect(),
        keys: keys.len(),
    };
    let mut written: Vec<ValueId> = Vec::new();
    for span in &spans {
        list_accesses(span, &mut accesses)?;
        for (key, value, is_write) in accesses.drain(..) {
            let (key, key_of) = (keys[key], &mut problem.key_of);
            let value = *values.entry((key, value)).or_insert_with(|| {
                key_of.push(key);
                key_of.len() as ValueId - 1
            });
            match (
                written
                    .iter_mut()
                    .find(|own_write| key_of[**own_write as usize] == key),
                is_write,
            ) {
                (Some(own_write), true) => *own_write = value,
                (None, true) => written.push(value),
                (Some(own_write), false) if *own_write != value => return None,
                (Some(_), false) => {}
                (None, false) => problem.reads.push(value),
            }
        }
        problem.reads.end_row();
        problem.writes.push_row(&written);
        written.clear();
    }
    drop(values);
    let order = registers::find_order(problem, effort)?;
    Some(order.iter().map(|txn| spans[*txn as usize].at).collect())
}

/// Lists the accesses of an operation in program order. Returns `None` if the model does not support the operation.
fn list_accesses<'a>(span: &Span<'a>, accesses: &mut Vec<Access<'a>>) -> Option<()> {
    match (span.op, span.ret) {
        (Op::Read { key }, Some(Ret::Value(value))) => accesses.push((key, value, false)),
        (Op::ReadAll { .. }, Some(Ret::Map(seen))) => {
            accesses.extend(seen.iter().map(|(key, value)| (key, value, false)));
        }
        (Op::Write { key, value }, None | Some(Ret::Done)) => accesses.push((key, value, true)),
        (Op::Delete { key }, None | Some(Ret::Done)) => accesses.push((key, &NIL, true)),
        (Op::Cas { key, from, to }, Some(Ret::Done)) => {
            accesses.extend([(key, from, false), (key, to, true)]);
        }
        (Op::Txn { ops }, None | Some(Ret::Txn(_))) => {
            for (at, op) in ops.iter().enumerate() {
                let seen = match span.ret {
                    Some(Ret::Txn(seen)) => Some(seen.get(at)?),
                    _ => None,
                };
                match (op, seen) {
                    (Mop::Write { key, value }, None | Some(MopResult::Done)) => {
                        accesses.push((key, value, true));
                    }
                    (Mop::Read { key }, Some(MopResult::Value(value))) => {
                        accesses.push((key, value, false));
                    }
                    (Mop::Read { .. }, None) => {}
                    _ => return None,
                }
            }
        }
        _ => return None,
    }
    Some(())
}
