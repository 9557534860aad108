//! The models by name.

use super::{
    Accounts, Counter, FencedLock, FifoQueue, KeyValue, Log, Model, MultiRegister, Mutex, Register,
    Semaphore, Set, Stack,
};
use crate::history::data::canonical_number;
use crate::history::elements;
use crate::{Key, Mop, Op, Value};

/// Does something with a model of whatever type.
pub trait Visitor {
    type Output;

    /// `initial` is the state of every object at first, `owns` picks its operations.
    fn visit<M: Model + 'static>(self, initial: M, owns: fn(&Op) -> bool) -> Self::Output;
}

/// Hands the model of this name to the visitor. `argument` is what follows `=` in `semaphore=3` or
/// `cas-register=0`. `None`: there is no such model, or not with this argument.
pub fn with<V: Visitor>(name: &str, argument: Option<&str>, visitor: V) -> Option<V::Output> {
    if name == "semaphore" {
        let permits = argument.unwrap_or("1").parse().ok();
        let permits = permits.filter(|permits| *permits > 0)?;
        return Some(visitor.visit(Semaphore::with_permits(permits), of_locks));
    }
    // What the objects hold at first; a plain register is one on which nobody uses cas.
    if let ("register" | "cas-register", Some(held)) = (name, argument) {
        return Some(visitor.visit(Register::holding(value(held)), of_registers));
    }
    if name == "multi-register" {
        return Some(visitor.visit(registers(argument)?, of_multi_registers));
    }
    if name == "linearizable-bank" {
        return Some(visitor.visit(Accounts(registers(argument)?), of_accounts));
    }
    if argument.is_some() {
        return None;
    }
    Some(match name {
        "register" | "cas-register" => visitor.visit(Register::default(), of_registers),
        "key-value" => visitor.visit(KeyValue::default(), of_key_value),
        "mutex" => visitor.visit(Mutex::default(), of_locks),
        "fenced-lock" => visitor.visit(FencedLock::default(), of_locks),
        "counter" => visitor.visit(Counter::default(), of_counters),
        "set" => visitor.visit(Set::default(), of_sets),
        "fifo-queue" => visitor.visit(FifoQueue::default(), of_queues),
        "stack" => visitor.visit(Stack::default(), of_stacks),
        "log" => visitor.visit(Log::default(), of_logs),
        _ => return None,
    })
}

fn value(word: &str) -> Value {
    match word.parse() {
        Ok(number) => Value::Int(number),
        Err(_) if word == "nil" => Value::Nil,
        Err(_) if matches!(word, "true" | "false") || word.starts_with(['[', '{']) => {
            Value::from_edn(word)
        }
        Err(_) => canonical_number(word)
            .map_or_else(|| Value::from(word), |number| Value::from_edn(&number)),
    }
}

/// Registers that hold at first what `x:1,y:2` says.
fn registers(pairs: Option<&str>) -> Option<MultiRegister> {
    let mut held = std::collections::BTreeMap::new();
    for pair in pairs.into_iter().flat_map(|pairs| pairs.split(',')) {
        let (key, word) = pair.rsplit_once(':')?;
        let (key, word) = (key.trim(), word.trim());
        let before = held.insert(
            key.parse().map_or_else(|_| Key::from(key), Key::Int),
            value(word),
        );
        if key.is_empty() || word.is_empty() || before.is_some() {
            return None;
        }
    }
    Some(MultiRegister::holding(held))
}

fn of_accounts(op: &Op) -> bool {
    of_multi_registers(op) || matches!(op, Op::Transfer { .. })
}

pub(crate) fn of_registers(op: &Op) -> bool {
    matches!(op, Op::Read { .. } | Op::Write { .. } | Op::Cas { .. })
}

fn of_key_value(op: &Op) -> bool {
    of_registers(op) || matches!(op, Op::Delete { .. } | Op::Concat { .. })
}

fn of_multi_registers(op: &Op) -> bool {
    match op {
        Op::Txn { ops } => !ops.iter().any(|step| matches!(step, Mop::Append { .. })),
        _ => of_registers(op) || matches!(op, Op::Delete { .. } | Op::ReadAll { .. }),
    }
}

fn of_locks(op: &Op) -> bool {
    matches!(op, Op::Acquire { .. } | Op::Release { .. })
}

pub(crate) fn of_counters(op: &Op) -> bool {
    match op {
        Op::Add { value, .. } => !elements::is_interned(*value),
        _ => matches!(op, Op::Read { .. }),
    }
}

fn of_sets(op: &Op) -> bool {
    matches!(op, Op::Add { .. } | Op::Remove { .. } | Op::List { .. })
}

fn of_queues(op: &Op) -> bool {
    matches!(op, Op::Enqueue { .. } | Op::Dequeue { .. })
}

fn of_stacks(op: &Op) -> bool {
    matches!(op, Op::Push { .. } | Op::Pop { .. })
}

fn of_logs(op: &Op) -> bool {
    matches!(op, Op::Append { .. } | Op::List { .. })
}
