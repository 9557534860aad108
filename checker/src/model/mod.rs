//! Sequential specifications of data types, against which concurrent histories are checked.
//!
//! A [`Model`] is a state that defines which operations are possible and which states they lead to. Each built-in model
//! has its own file, and [`visit_by_name`] looks them up by name.
//!
//! A custom model needs only one method:
//!
//! ```
//! use shakedown_judge::linearizability::Linearizable;
//! use shakedown_judge::model::Model;
//! use shakedown_judge::{Budget, Checker, History, Op, Ret, Validity, Value};
//!
//! /// A register that keeps the greatest number written to it.
//! #[derive(Clone, Debug, PartialEq, Eq, Hash)]
//! struct Maximum(i64);
//!
//! impl Model for Maximum {
//!     fn step(&self, op: &Op, ret: Option<&Ret>) -> Option<Self> {
//!         match (op, ret) {
//!             (Op::Write { value: Value::Int(n), .. }, _) => Some(Maximum(self.0.max(*n))),
//!             // Unknown outcome: a read changes nothing.
//!             (Op::Read { .. }, None) => Some(self.clone()),
//!             (Op::Read { .. }, Some(Ret::Value(Value::Int(n)))) => (*n == self.0).then(|| self.clone()),
//!             _ => None,
//!         }
//!     }
//! }
//!
//! let file = br#"{"process":0,"type":"invoke","f":"write","key":1,"value":5}
//! {"process":0,"type":"ok","f":"write","key":1,"value":5}
//! {"process":0,"type":"invoke","f":"write","key":1,"value":3}
//! {"process":0,"type":"ok","f":"write","key":1,"value":3}
//! {"process":1,"type":"invoke","f":"read","key":1}
//! {"process":1,"type":"ok","f":"read","key":1,"value":3}
//! "#;
//! let history = History::from_reader(&file[..], "example").unwrap();
//! let maximum = Linearizable::new(Maximum(0), |op| matches!(op, Op::Read { .. } | Op::Write { .. }));
//! let verdict = maximum.check(&history, Budget::default());
//! assert_eq!(verdict.valid, Validity::Invalid);
//! ```

mod accounts;
pub(crate) mod catalogue;
mod counter;
mod fenced_lock;
mod fifo_queue;
mod key_value;
mod log;
mod multi_register;
mod mutex;
mod permits;
mod register;
mod semaphore;
mod set;
mod stack;

pub(crate) use accounts::Accounts;
pub use catalogue::{Visitor, visit_by_name};
pub(crate) use catalogue::{is_counter_op, is_register_op};
pub(crate) use counter::Counter;
pub(crate) use fenced_lock::FencedLock;
pub(crate) use fifo_queue::FifoQueue;
pub(crate) use key_value::KeyValue;
pub(crate) use log::Log;
pub(crate) use multi_register::MultiRegister;
pub(crate) use mutex::Mutex;
pub use register::Register;
pub(crate) use semaphore::Semaphore;
pub(crate) use set::Set;
pub(crate) use stack::Stack;

use crate::history::Operation;
use crate::linearizability::heuristics::Effort;
pub use crate::linearizability::procedures::Decision;
pub use crate::linearizability::procedures::texts::OperationClass;
use crate::{Key, Op, Ret, Value};
use std::fmt::Debug;
use std::hash::Hash;

/// The sequential specification of an object. A value of this type is one state of the object.
pub trait Model: Clone + Eq + Hash + Debug + Send + Sync {
    /// Whether an operation's result identifies the operations that it depends on, as described by [`Op`]: a read
    /// depends on the write of its value, and a dequeue on the enqueue. A small subset of the operations can then
    /// refute a history. Otherwise each operation is assumed to depend on all earlier updates.
    const TRACEABLE: bool = false;

    /// Whether the state is a single value, to which [`Op::Concat`] appends as it does in [`KeyValue`].
    const CONCATENATES: bool = false;

    /// Returns the state after `op` returned `ret`, or `None` if that is impossible in this state. If `ret` is `None`,
    /// the operation is indeterminate: the result is the state after it takes effect, or `None` if it cannot.
    ///
    /// Operations for which [`Op::is_read_only`] is true must leave the state unchanged.
    fn step(&self, op: &Op, ret: Option<&Ret>) -> Option<Self>;

    /// Like [`step`](Self::step), but without copying the state. If the operation is impossible, returns `false` and
    /// leaves the state unchanged. Override this if the state can be large.
    fn step_in_place(&mut self, op: &Op, ret: Option<&Ret>) -> bool {
        self.step(op, ret).map(|next| *self = next).is_some()
    }

    /// Returns the state after `op` has returned `ret`, if that is the same for every state in which it can do so. A violation after
    /// such an operation can be confirmed without the history before it.
    fn known_state_after(_op: &Op, _ret: &Ret) -> Option<Self> {
        None
    }

    /// Returns whether the model can use this result. A history with a result that it cannot use is not valid, and
    /// [`check_all`](crate::check_all) names the operation.
    fn understands(_op: &Op, _ret: &Ret) -> bool {
        true
    }

    /// Returns the key of the independent object that an operation accesses, or `None` if there is only one object.
    /// Checking objects separately is exact, because linearizability is local (Herlihy and Wing 1990, theorem 1).
    fn partition(op: &Op) -> Option<Key> {
        op.key().cloned()
    }

    /// Returns the values that `op` observes and installs, for models whose state is a single value. If every operation
    /// has a footprint, the search can look ahead. The result must agree with [`step`](Self::step).
    fn footprint(_op: &Op, _ret: Option<&Ret>) -> Option<Footprint> {
        None
    }

    /// Returns the footprints of all operations on one object with initial state `self`. Override this if the
    /// operations together reveal more than each does alone. The footprints may be less precise than
    /// [`step`](Self::step), provided that linearizability is unaffected.
    fn footprints(&self, operations: &[OperationClass<'_>]) -> Option<Vec<Footprint>> {
        let each = operations.iter();
        each.map(|class| Self::footprint(class.op, class.ret))
            .collect()
    }

    /// Returns the state as a single value, for models with footprints.
    fn value(&self) -> Option<Value> {
        None
    }

    /// Decides linearizability of one object with initial state `self` without a search, if that is possible (see
    /// the module `special`). Only events before position `end` of the history count. `None` falls back to the
    /// search.
    fn decide(&self, _operations: &[Operation<'_>], _end: u32) -> Option<Decision> {
        None
    }

    /// Returns the index of an operation that no order allows, if counting shows one. It is only called when the search is slow.
    fn refute_by_counting(&self, _operations: &[Operation<'_>]) -> Option<usize> {
        None
    }

    /// Searches for a linearization with a model-specific heuristic. `None` proves nothing.
    fn find_order(
        &self,
        _operations: &[Operation<'_>],
        _effort: &mut Effort,
    ) -> Option<Vec<usize>> {
        None
    }

    /// Returns the indices of a few conflicting operations, for explaining a history that [`decide`](Self::decide)
    /// refuted.
    fn contradiction(&self, _operations: &[Operation<'_>]) -> Vec<usize> {
        Vec::new()
    }

    /// Returns the approximate size of the state in bytes, which the search uses to enforce its memory limit. Override
    /// this if the state grows with the history.
    fn memory(&self) -> usize {
        size_of::<Self>()
    }

    /// Formats the state for explanations, such as `2`, `held by 3` or `[1 2 3]`.
    fn describe(&self) -> String {
        match self.value() {
            Some(value) => value.to_string(),
            None => crate::explain::wording::plain(&format!("{self:?}")),
        }
    }
}

/// The effect of an operation on an object whose state is a single value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Footprint {
    /// The value that the object must hold for the operation to be possible. `None` means any value.
    pub observes: Option<Value>,
    /// The value that the object holds afterwards. `None` means that it is unchanged.
    pub installs: Option<Value>,
}
