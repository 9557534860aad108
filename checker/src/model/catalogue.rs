//! Looks up the built-in models by name.

use super::{
    Accounts, Counter, FencedLock, FifoQueue, KeyValue, Log, Model, MultiRegister, Mutex, Register,
    Semaphore, Set, Stack,
};
use crate::history::data::canonical_number;
use crate::history::elements;
use crate::{Key, Mop, Op, Value};

/// A callback that is generic over the type of the model.
pub trait Visitor {
    type Output;

    /// Receives the model. `initial` is the initial state of every object, and `owns` selects the model's operations.
    fn visit<M: Model + 'static>(self, initial: M, owns: fn(&Op) -> bool) -> Self::Output;
}

/// Passes the model with this name to the visitor. `argument` is the text after `=`, as in `semaphore=3` or
/// `cas-register=0`. Returns `None` if the name is unknown or the argument is invalid.
pub fn with<V: Visitor>(name: &str, argument: Option<&str>, visitor: V) -> Option<V::Output> {
    if name == "semaphore" {
        let permits = argument.unwrap_or("1").parse().ok();
        let permits = permits.filter(|permits| *permits > 0)?;
        return Some(visitor.visit(Semaphore::with_permits(permits), is_lock_op));
    }
    // The argument is the initial value. A plain register is a CAS register on which CAS is never used.
    if let ("register" | "cas-register", Some(held)) = (name, argument) {
        return Some(visitor.visit(Register::holding(value(held)), is_register_op));
    }
    if name == "multi-register" {
        return Some(visitor.visit(registers(argument)?, is_multi_register_op));
    }
    if name == "linearizable-bank" {
        return Some(visitor.visit(Accounts(registers(argument)?), is_bank_op));
    }
    if argument.is_some() {
        return None;
    }
    Some(match name {
        "register" | "cas-register" => visitor.visit(Register::default(), is_register_op),
        "key-value" => visitor.visit(KeyValue::default(), is_key_value_op),
        "mutex" => visitor.visit(Mutex::default(), is_lock_op),
        "fenced-lock" => visitor.visit(FencedLock::default(), is_lock_op),
        "counter" => visitor.visit(Counter::default(), is_counter_op),
        "set" => visitor.visit(Set::default(), is_set_op),
        "fifo-queue" => visitor.visit(FifoQueue::default(), is_queue_op),
        "stack" => visitor.visit(Stack::default(), is_stack_op),
        "log" => visitor.visit(Log::default(), is_log_op),
        _ => return None,
    })
}

fn value(text: &str) -> Value {
    match text.parse() {
        Ok(number) => Value::Int(number),
        Err(_) if text == "nil" => Value::Nil,
        Err(_) if matches!(text, "true" | "false") || text.starts_with(['[', '{']) => {
            Value::from_edn(text)
        }
        Err(_) => canonical_number(text)
            .map_or_else(|| Value::from(text), |number| Value::from_edn(&number)),
    }
}

/// Parses the initial values of registers from text such as `x:1,y:2`.
fn registers(pairs: Option<&str>) -> Option<MultiRegister> {
    let mut held = std::collections::BTreeMap::new();
    for pair in pairs.into_iter().flat_map(|pairs| pairs.split(',')) {
        let (key, text) = pair.rsplit_once(':')?;
        let (key, text) = (key.trim(), text.trim());
        let before = held.insert(
            key.parse().map_or_else(|_| Key::from(key), Key::Int),
            value(text),
        );
        if key.is_empty() || text.is_empty() || before.is_some() {
            return None;
        }
    }
    Some(MultiRegister::holding(held))
}

fn is_bank_op(op: &Op) -> bool {
    is_multi_register_op(op) || matches!(op, Op::Transfer { .. })
}

pub(crate) fn is_register_op(op: &Op) -> bool {
    matches!(op, Op::Read { .. } | Op::Write { .. } | Op::Cas { .. })
}

fn is_key_value_op(op: &Op) -> bool {
    is_register_op(op) || matches!(op, Op::Delete { .. } | Op::Concat { .. })
}

fn is_multi_register_op(op: &Op) -> bool {
    match op {
        Op::Txn { ops } => !ops.iter().any(|step| matches!(step, Mop::Append { .. })),
        _ => is_register_op(op) || matches!(op, Op::Delete { .. } | Op::ReadAll { .. }),
    }
}

fn is_lock_op(op: &Op) -> bool {
    matches!(op, Op::Acquire { .. } | Op::Release { .. })
}

pub(crate) fn is_counter_op(op: &Op) -> bool {
    match op {
        Op::Add { value, .. } => !elements::is_interned(*value),
        _ => matches!(op, Op::Read { .. }),
    }
}

fn is_set_op(op: &Op) -> bool {
    matches!(op, Op::Add { .. } | Op::Remove { .. } | Op::List { .. })
}

fn is_queue_op(op: &Op) -> bool {
    matches!(op, Op::Enqueue { .. } | Op::Dequeue { .. })
}

fn is_stack_op(op: &Op) -> bool {
    matches!(op, Op::Push { .. } | Op::Pop { .. })
}

fn is_log_op(op: &Op) -> bool {
    matches!(op, Op::Append { .. } | Op::List { .. })
}
