//! Declares the built-in models, and looks them up by name.

use super::{
    Accounts, Counter, FencedLock, FifoQueue, KeyValue, Log, Model, MultiRegister, Mutex, Register,
    Semaphore, Set, Stack,
};
use crate::history::data::canonical_number;
use crate::history::elements;
use crate::linearizability::{self, Linearizable};
use crate::registry::{Create, Definition, ReadShape, Reads};
use crate::{Checker, Key, Mop, Op, Value};
use std::collections::BTreeMap;

/// A callback that is generic over the type of the model.
pub trait Visitor {
    type Output;

    /// Receives the model. `initial` is the initial state of every object, and `owns` selects the model's operations.
    fn visit<M: Model + 'static>(self, initial: M, owns: fn(&Op) -> bool) -> Self::Output;
}

/// Declares the models. `initial` parses the argument into the initial state, and `owns` selects the operations.
macro_rules! models {
    ($($id:ident { name: $name:literal, help: $help:literal, reads: $reads:expr, initial: $initial:expr, owns: $owns:expr, })+) => {
        $(pub(crate) static $id: Definition = Definition {
            name: $name,
            help: $help,
            property: linearizability::PROPERTY,
            reads: $reads,
            // Violations of linearizability are confirmed by an independent search.
            confirm: None,
            create: Create::WithArgument(|argument| visit_by_name($name, argument, MakeLinearizable)),
        };)+

        /// Passes the model with this name to the visitor. `argument` is the text after `=`, as in `semaphore=3` or
        /// `cas-register=0`. Returns `None` if the name is unknown or the argument is invalid.
        pub fn visit_by_name<V: Visitor>(name: &str, argument: Option<&str>, visitor: V) -> Option<V::Output> {
            match name {
                $($name => Some(visitor.visit($initial(argument)?, $owns)),)+
                _ => None,
            }
        }
    };
}

models! {
    CAS_REGISTER {
        name: "cas-register",
        help: "read, write and cas of single values; linearizable; initially nil, or as given: cas-register=0",
        reads: Reads::IgnoringNil(ReadShape::Single),
        initial: register,
        owns: is_register_op,
    }
    COUNTER {
        name: "counter",
        help: "add and read of numbers; linearizable; initially 0",
        reads: Reads::Returning(ReadShape::Counter),
        initial: plain::<Counter>,
        owns: is_counter_op,
    }
    FENCED_LOCK {
        name: "fenced-lock",
        help: "acquire and release of locks with increasing fencing tokens; linearizable",
        reads: Reads::None,
        initial: plain::<FencedLock>,
        owns: is_lock_op,
    }
    FIFO_QUEUE {
        name: "fifo-queue",
        help: "enqueue and dequeue (nil if empty); linearizable",
        reads: Reads::None,
        initial: plain::<FifoQueue>,
        owns: is_queue_op,
    }
    KEY_VALUE {
        name: "key-value",
        help: "read, write, delete, cas and concat of single values; linearizable; initially nil, or as given: \
            key-value=\"\" for the empty string",
        reads: Reads::Returning(ReadShape::Single),
        initial: key_value,
        owns: is_key_value_op,
    }
    LINEARIZABLE_BANK {
        name: "linearizable-bank",
        help: "transfer and reads of accounts, without overdrafts; linearizable; initially nil, or as given: \
            linearizable-bank=0:100,1:0",
        reads: Reads::Returning(ReadShape::Accounts),
        initial: accounts,
        owns: is_bank_op,
    }
    LOG {
        name: "log",
        help: "append and list; linearizable; initially empty",
        reads: Reads::Returning(ReadShape::List),
        initial: plain::<Log>,
        owns: is_log_op,
    }
    MULTI_REGISTER {
        name: "multi-register",
        help: "transactions and single reads and writes, with all registers as one object; linearizable; initially \
            nil, or as given: multi-register=x:1,y:2",
        reads: Reads::IgnoringNil(ReadShape::Registers),
        initial: registers,
        owns: is_multi_register_op,
    }
    MUTEX {
        name: "mutex",
        help: "acquire and release of locks, not reentrant; linearizable",
        reads: Reads::None,
        initial: plain::<Mutex>,
        owns: is_lock_op,
    }
    REGISTER {
        name: "register",
        help: "read and write of single values; linearizable; initially nil, or as given: register=0",
        reads: Reads::IgnoringNil(ReadShape::Single),
        initial: register,
        owns: is_register_op,
    }
    SEMAPHORE {
        name: "semaphore",
        help: "acquire and release of permits; semaphore=N sets their number (default 1); linearizable",
        reads: Reads::None,
        initial: semaphore,
        owns: is_lock_op,
    }
    SET {
        name: "set",
        help: "add, remove and list of numbers; linearizable; initially empty",
        reads: Reads::Returning(ReadShape::List),
        initial: plain::<Set>,
        owns: is_set_op,
    }
    STACK {
        name: "stack",
        help: "push and pop (nil if empty); linearizable",
        reads: Reads::None,
        initial: plain::<Stack>,
        owns: is_stack_op,
    }
}

/// Builds a linearizability checker for any model.
struct MakeLinearizable;

impl Visitor for MakeLinearizable {
    type Output = Box<dyn Checker>;

    fn visit<M: Model + 'static>(self, initial: M, owns: fn(&Op) -> bool) -> Box<dyn Checker> {
        Box::new(Linearizable::new(initial, owns))
    }
}

/// Returns the initial state of a model that takes no argument.
fn plain<M: Default>(argument: Option<&str>) -> Option<M> {
    argument.is_none().then(M::default)
}

/// Parses a register's initial value. A plain register is a CAS register on which CAS is never used.
fn register(held: Option<&str>) -> Option<Register> {
    Some(held.map_or_else(Register::default, |held| {
        Register::with_initial(value(held))
    }))
}

fn key_value(held: Option<&str>) -> Option<KeyValue> {
    register(held).map(KeyValue::from)
}

fn semaphore(permits: Option<&str>) -> Option<Semaphore> {
    let permits = permits.unwrap_or("1").parse().ok();
    permits
        .filter(|permits| *permits > 0)
        .map(Semaphore::with_permits)
}

fn accounts(balances: Option<&str>) -> Option<Accounts> {
    registers(balances).map(Accounts)
}

/// Parses an initial value. A shell removes the quotes of `""`, so no text at all is the empty string too.
pub(crate) fn value(text: &str) -> Value {
    match text.parse() {
        Ok(number) => Value::Int(number),
        Err(_) if text == "\"\"" => Value::from(""),
        Err(_) if text == "nil" => Value::Nil,
        Err(_) if matches!(text, "true" | "false") || text.starts_with(['[', '{']) => {
            Value::from_edn(text)
        }
        Err(_) => canonical_number(text)
            .map_or_else(|| Value::from(text), |number| Value::from_edn(&number)),
    }
}

fn registers(pairs: Option<&str>) -> Option<MultiRegister> {
    initial_values(pairs).map(MultiRegister::with_initial)
}

/// Parses the initial values of registers from text such as `x:1,y:2`.
pub(crate) fn initial_values(pairs: Option<&str>) -> Option<BTreeMap<Key, Value>> {
    let mut held = BTreeMap::new();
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
    Some(held)
}

fn is_bank_op(op: &Op) -> bool {
    is_multi_register_op(op) || matches!(op, Op::Transfer { .. })
}

pub(crate) fn is_register_op(op: &Op) -> bool {
    matches!(
        op,
        Op::Read { .. } | Op::Write { .. } | Op::Cas { .. } | Op::CasMismatch { .. }
    )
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
