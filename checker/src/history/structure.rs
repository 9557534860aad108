//! Well-formedness of histories: a process has at most one pending operation, and a completion must match that
//! operation.
//!
//! [`Structure`] validates events incrementally, and [`History::operations`] pairs invocations with completions for the
//! checkers.

use super::{Event, History, Key, Mop, MopResult, Op, Phase, ProcessId, Reason, Ret};
use std::borrow::Borrow;
use std::collections::HashMap;

/// A violation of well-formedness by the events of one process.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StructureError {
    #[error("process {process} completes {f} without having invoked it")]
    NotInvoked { process: u64, f: &'static str },
    #[error(
        "process {process} invokes {f} while its {open} (index {index}) is still open; after an unknown outcome a client must continue as a new process"
    )]
    StillOpen {
        process: u64,
        f: &'static str,
        open: &'static str,
        index: u64,
    },
    #[error("process {process} invoked {open}{open_key} (index {index}) but completes {f}{key}")]
    Different {
        process: u64,
        f: &'static str,
        key: String,
        open: &'static str,
        open_key: String,
        index: u64,
    },
    #[error("process {process} completes {f} with the result of another kind of operation")]
    WrongResult { process: u64, f: &'static str },
}

/// Tracks the pending operation of each process in a stream of events.
#[derive(Debug, Default)]
pub struct Structure {
    open: ByProcess<Open<Op>>,
}

/// A map keyed by process id. Almost all ids are small and index directly into a vector.
#[derive(Debug)]
pub(crate) struct ByProcess<T> {
    small: Vec<Option<T>>,
    large: HashMap<ProcessId, T>,
}

/// Ids from this value on are stored in the hash map.
const MAX_DENSE_ID: u64 = 1 << 14;

/// A pending operation. `O` is an [`Op`], or a reference to one if the events outlive it.
#[derive(Debug)]
struct Open<O> {
    op: O,
    index: u64,
    /// The caller's position for the invocation, by which [`History::operations`] finds it again.
    position: usize,
    /// Whether the operation completed with `info`. It then stays pending forever, since it may still take effect.
    crashed: bool,
}

/// An operation from invocation to completion.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Operation<'a> {
    pub invocation: &'a Event,
    /// The completion, or `None` if the history ended first.
    pub completion: Option<&'a Event>,
    /// The position in [`History::events`]. Together with `completed_at`, it defines the real-time order.
    pub invoked_at: usize,
    pub completed_at: Option<usize>,
}

impl Structure {
    /// Validates the next event. For a completion, returns the position of its invocation.
    pub fn accept(
        &mut self,
        position: usize,
        event: &Event,
    ) -> Result<Option<usize>, StructureError> {
        self.open.accept(position, event, Op::clone)
    }
}

impl<O: Borrow<Op>> ByProcess<Open<O>> {
    #[inline]
    fn accept<'e>(
        &mut self,
        position: usize,
        event: &'e Event,
        store_op: impl Fn(&'e Op) -> O,
    ) -> Result<Option<usize>, StructureError> {
        let process = event.process.0;
        if matches!(event.phase, Phase::Invoke) {
            if let Some(open) = self.get(event.process) {
                return Err(StructureError::StillOpen {
                    process,
                    f: event.op.name(),
                    open: open.op.borrow().name(),
                    index: open.index,
                });
            }
            let open = Open {
                op: store_op(&event.op),
                index: event.index,
                position,
                crashed: false,
            };
            self.insert(event.process, open);
            return Ok(None);
        }
        let Some(open) = self.get_mut(event.process).filter(|open| !open.crashed) else {
            return Err(StructureError::NotInvoked {
                process,
                f: event.op.name(),
            });
        };
        if *open.op.borrow() != event.op {
            return Err(StructureError::Different {
                process,
                f: event.op.name(),
                key: on_key(event.op.key()),
                open: open.op.borrow().name(),
                open_key: on_key(open.op.borrow().key()),
                index: open.index,
            });
        }
        if let Phase::Ok(ret) = &event.phase
            && !event.op.returns(ret)
        {
            return Err(StructureError::WrongResult {
                process,
                f: event.op.name(),
            });
        }
        let position = open.position;
        if matches!(event.phase, Phase::Info(_)) {
            open.crashed = true;
        } else {
            self.remove(event.process);
        }
        Ok(Some(position))
    }
}

impl<T> Default for ByProcess<T> {
    fn default() -> Self {
        Self {
            small: Vec::new(),
            large: HashMap::new(),
        }
    }
}

impl<T> ByProcess<T> {
    pub fn get(&self, process: ProcessId) -> Option<&T> {
        if process.0 < MAX_DENSE_ID {
            self.small.get(process.0 as usize)?.as_ref()
        } else {
            self.large.get(&process)
        }
    }

    pub fn get_mut(&mut self, process: ProcessId) -> Option<&mut T> {
        if process.0 < MAX_DENSE_ID {
            self.small.get_mut(process.0 as usize)?.as_mut()
        } else {
            self.large.get_mut(&process)
        }
    }

    #[inline]
    pub fn insert(&mut self, process: ProcessId, value: T) {
        if process.0 >= MAX_DENSE_ID {
            self.large.insert(process, value);
            return;
        }
        let at = process.0 as usize;
        if at >= self.small.len() {
            self.small
                .resize_with((at + 1).next_multiple_of(32), || None);
        }
        self.small[at] = Some(value);
    }

    fn remove(&mut self, process: ProcessId) {
        match self.small.get_mut(process.0 as usize) {
            Some(value) => *value = None,
            None => drop(self.large.remove(&process)),
        }
    }
}

/// Formats the " on key ..." suffix that follows an operation's name in messages.
pub(crate) fn on_key(key: Option<&Key>) -> String {
    key.map_or_else(String::new, |key| format!(" on key {key}"))
}

impl History {
    /// Pairs the events into operations, in invocation order.
    pub fn operations(&self) -> Result<Vec<Operation<'_>>, StructureError> {
        let mut open = ByProcess::default();
        let mut operations: Vec<Operation<'_>> = Vec::with_capacity(self.events.len() / 2 + 1);
        for (at, event) in self.events.iter().enumerate() {
            match open.accept(operations.len(), event, |op| op)? {
                None => operations.push(Operation {
                    invocation: event,
                    completion: None,
                    invoked_at: at,
                    completed_at: None,
                }),
                Some(position) => {
                    operations[position].completion = Some(event);
                    operations[position].completed_at = Some(at);
                }
            }
        }
        Ok(operations)
    }
}

impl<'a> Operation<'a> {
    pub fn op(&self) -> &'a Op {
        &self.invocation.op
    }

    /// Returns the result if the operation succeeded.
    pub fn ret(&self) -> Option<&'a Ret> {
        match self.completion.map(|event| &event.phase) {
            Some(Phase::Ok(ret)) => Some(ret),
            _ => None,
        }
    }

    pub fn is_ok(&self) -> bool {
        self.ret().is_some()
    }

    /// Returns the position of the completion if the operation succeeded.
    pub(crate) fn succeeded_at(&self) -> Option<usize> {
        self.completed_at.filter(|_| self.is_ok())
    }

    /// Returns whether this operation succeeded before `other` was invoked.
    pub fn precedes(&self, other: &Operation<'_>) -> bool {
        self.succeeded_at()
            .is_some_and(|end| end < other.invoked_at)
    }

    /// Returns the reason if the operation definitely failed.
    pub fn failure(&self) -> Option<&'a Reason> {
        match self.completion.map(|event| &event.phase) {
            Some(Phase::Fail(reason)) => Some(reason),
            _ => None,
        }
    }

    /// Returns whether this is a read that is ignored because it returned nil, as in Knossos.
    pub(crate) fn is_ignored_nil_read(&self) -> bool {
        self.failure()
            .is_some_and(|reason| reason.is_ignored_nil_read())
    }

    /// Returns whether the outcome is unknown.
    pub fn is_unknown(&self) -> bool {
        matches!(
            self.completion.map(|event| &event.phase),
            None | Some(Phase::Info(_))
        )
    }
}

impl Op {
    /// Returns whether `ret` has the right type for this operation.
    #[inline]
    pub fn returns(&self, ret: &Ret) -> bool {
        match (self, ret) {
            (Op::Acquire { .. } | Op::Call { .. }, Ret::Done | Ret::Value(_)) => true,
            (Op::Send { .. }, Ret::Value(_)) => true,
            (Op::Poll { .. }, Ret::Map(records)) => records
                .iter()
                .all(|record| matches!(record, (Key::Int(_), _))),
            (
                Op::Read { .. } | Op::Dequeue { .. } | Op::Pop { .. } | Op::Generate { .. },
                Ret::Value(_),
            ) => true,
            (Op::List { .. }, Ret::List(_)) | (Op::Watch { .. }, Ret::Map(_)) => true,
            (Op::ReadAll { keys }, Ret::Map(entries)) => {
                keys.iter().eq(entries.iter().map(|(key, _)| key))
            }
            (Op::Txn { ops }, Ret::Txn(seen)) => {
                ops.len() == seen.len()
                    && ops.iter().zip(&**seen).all(|(op, seen)| {
                        matches!(op, Mop::Read { .. }) != matches!(seen, MopResult::Done)
                    })
            }
            (op, Ret::Done) => op.has_no_result(),
            _ => false,
        }
    }
}
