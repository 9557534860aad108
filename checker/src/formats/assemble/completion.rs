//! Pairs a completion with its invocation, and corrects the invocation by what the result reveals.

use super::{Assembler, PendingInvocation, structure};
use crate::findings::registers::written;
use crate::formats::accounts::MapRead;
use crate::formats::datum::Datum;
use crate::formats::expected::Shape;
use crate::formats::kafka;
use crate::formats::line::{FINAL_FIELD, FieldError, Line};
use crate::formats::operations::{self, keyed};
use crate::formats::pairs::Family;
use crate::history::jsonl::SINGLE_KEY;
use crate::history::structure::{StructureError, on_key};
use crate::{Key, Op, Phase, ProcessId, Reason, Ret, Value};

impl Assembler {
    pub(super) fn complete(
        &mut self,
        process: ProcessId,
        f: &'static str,
        line: &Line<'_>,
    ) -> Result<(), FieldError> {
        let client = self
            .clients
            .get_mut(process)
            .filter(|client| !client.crashed);
        let Some((client, open)) = client.and_then(|client| {
            let open = client.open.take()?;
            Some((client, open))
        }) else {
            let process = process.0;
            return Err(structure(StructureError::NotInvoked { process, f }));
        };
        let name = client.name;
        let independent_key = client.independent_key.take();
        let lock_argument = client.lock_argument.take();
        self.is_open[open.event - self.sent] = false;
        if line.kind == "info" {
            client.crashed = true;
            // In files from other tools, a later invocation with this id starts a new process.
            client.open = self.history.header.is_some().then_some(open);
        }
        let invocation = &self.history.events[open.event - self.sent];
        let key = line.key.map(operations::key).transpose()?;
        let is_other = |key| invocation.op.key().is_some_and(|invoked| *invoked != key);
        if f != open.f || key.clone().is_some_and(is_other) {
            let error = StructureError::Different {
                process: process.0,
                f,
                key: on_key(key.as_ref()),
                open: open.f,
                open_key: on_key(invocation.op.key()),
                index: invocation.index,
            };
            let field = if f == open.f { "key" } else { "f" };
            return Err(FieldError::new(field, error.to_string()));
        }
        let value = line.value.unwrap_or(Datum::Nil);
        let reason = || {
            Reason::new(match (line.error, value) {
                (Some(error), _) => error.to_plain_string(),
                (None, Datum::Word(_)) if line.kind == "info" => value.to_plain_string(),
                _ => "unstated".to_owned(),
            })
        };
        let op = invocation.op.clone();
        if let Some(op) = kafka::completion(&op, line) {
            let phase = match line.kind {
                "ok" => Phase::Ok(Ret::Done),
                "fail" => Phase::Fail(reason()),
                _ => Phase::Info(reason()),
            };
            self.history.events[open.event - self.sent].op = op.clone();
            self.push(name, phase, op);
            return Ok(());
        }
        if matches!(op, Op::Read { .. }) && line.is_set(FINAL_FIELD) {
            self.final_reads.push(open.index);
        }
        if matches!(op, Op::Acquire { .. } | Op::Release { .. }) && self.outlet.is_none() {
            let result = value.exactly().map_or(value, |[_, result]| result);
            self.owners.record(name, open.event, result);
        }
        if open.is_bare && !matches!(value, Datum::Map(_)) && line.kind == "ok" {
            self.observed_without_key(f);
        }
        let (op, phase) = match line.kind {
            "fail" if line.is_mismatch => {
                let op = into_mismatch(op);
                self.history.events[open.event - self.sent].op = op.clone();
                (op, Phase::Ok(Ret::Done))
            }
            "fail" => (op, Phase::Fail(reason())),
            _ if f == "drain" => {
                return self.expand_drain(name, open, independent_key.is_some(), line.kind, value);
            }
            "info" => (op, Phase::Info(reason())),
            _ if f == "insert" => (op, Phase::Ok(Ret::Done)),
            _ if lock_argument.is_some_and(|argument| argument == value.to_value()) => {
                (op, Phase::Ok(Ret::Done))
            }
            _ => self.apply_result(process, open, independent_key.as_ref(), op, value)?,
        };
        if independent_key.is_some() {
            self.complete_pair(open, line, value);
        }
        self.push(name, phase, op);
        Ok(())
    }

    /// Records that an operation without a key or an argument succeeded.
    fn observed_without_key(&mut self, f: &str) {
        let has_one_object = !matches!(
            self.shapes.expected,
            Shape::Registers | Shape::Accounts | Shape::Bank
        );
        let family = Family::from_observer(f)
            .filter(|family| has_one_object || matches!(family, Family::Queues));
        if family.is_some_and(|family| self.pairs.saw_keyless_observer(family)) {
            self.shapes.hold_collections.insert(SINGLE_KEY);
        }
    }

    /// Records the alternative interpretation of the next event, a completion, if the `[a b]` of its invocation may be
    /// a single value rather than `[key value]`.
    fn complete_pair(&mut self, open: PendingInvocation, line: &Line<'_>, value: Datum<'_>) {
        let Some(family) = Family::from_writer(open.f) else {
            return;
        };
        let completed = match line.kind {
            "ok" if self.pairs.is_ambiguous(family) && value.exactly::<2>().is_some() => {
                self.operation(open.f, SINGLE_KEY, value, None).ok()
            }
            _ => None,
        };
        let position = self.next_position();
        if let Some(invoked) = self.pairs.get_mut(family, open.event) {
            if let Some(completed) = completed {
                *invoked = completed;
            }
            if line.is_mismatch {
                *invoked = into_mismatch(invoked.clone());
            }
            let op = invoked.clone();
            self.pairs.add(family, position, op);
        }
    }

    /// Returns the operation as refined by its result, and its outcome. Also updates the invocation to match.
    #[inline]
    fn apply_result(
        &mut self,
        process: ProcessId,
        open: PendingInvocation,
        scope: Option<&Key>,
        op: Op,
        value: Datum<'_>,
    ) -> Result<(Op, Phase), FieldError> {
        let value = match scope {
            None => value,
            Some(key) => match value.exactly() {
                Some([on, value]) if *key == operations::key(on)? => value,
                _ if !op.has_no_result() || keyed(open.f, value).is_some() => {
                    let what = format!("[{key} ...], with the key of its invocation");
                    return Err(FieldError::expected("value", &what, value));
                }
                _ => value,
            },
        };
        let context = self.context(scope);
        // A number read from a key is one account's balance. Anything else is the result of reading the whole bank.
        let is_whole_bank = self.shapes.expected == Shape::Bank
            && matches!(op, Op::Read { .. })
            && (open.is_bare || (scope.is_some() && !matches!(value, Datum::Int(_))));
        let (op, ret) = if is_whole_bank {
            context.all_registers(value)
        } else {
            context.result(op, value)?
        };
        if let Ret::Txn(seen) = &ret {
            self.shapes.committed(seen);
        }
        let completed_at = self.next_position();
        let invoked = &mut self.history.events[open.event - self.sent].op;
        if *invoked != op {
            if let Op::Read { key } = invoked {
                self.shapes.reads.insert(key.clone(), op.clone());
                if matches!(op, Op::ReadAll { .. }) && self.outlet.is_none() {
                    self.map_reads.push(MapRead {
                        invoked_at: open.event,
                        completed_at,
                        scope: scope.cloned(),
                    });
                }
            } else if self.exact && (self.history.header.is_some() || !writes_nil(invoked)) {
                let (process, f) = (process.0, open.f);
                let problem = format!(
                    "process {process} completes its {f} with a different value than it invoked"
                );
                return Err(FieldError::new("value", problem));
            }
            invoked.clone_from(&op);
            self.shapes.invoked(&op);
        }
        Ok((op, Phase::Ok(ret)))
    }

    /// Expands a drain, which dequeues until the queue is empty. It becomes a dequeue that returns nil, plus one
    /// concurrent dequeue by another process for each value returned.
    fn expand_drain(
        &mut self,
        name: ProcessId,
        open: PendingInvocation,
        is_keyed: bool,
        kind: &str,
        value: Datum<'_>,
    ) -> Result<(), FieldError> {
        if kind != "ok" {
            return Err(FieldError::new(
                "type",
                "a drain with an unknown outcome cannot be checked",
            ));
        }
        let values = match value.exactly() {
            Some([_, values]) if is_keyed => values,
            _ => value,
        };
        // A nil element would be mistaken for an empty queue.
        let element = |item: Datum<'_>| match item {
            Datum::Nil => item.to_malformed(),
            _ => item.to_value(),
        };
        let values = match values {
            Datum::List(items) | Datum::Set(items) => items.map(element).collect(),
            Datum::Nil => Vec::new(),
            other => vec![other.to_malformed()],
        };
        let op = self.history.events[open.event - self.sent].op.clone();
        let mut consumer = None;
        for value in values {
            let consumer = *consumer.get_or_insert_with(|| self.successor());
            self.push(consumer, Phase::Invoke, op.clone());
            let dequeued = Phase::Ok(Ret::Value(value));
            self.push(consumer, dequeued, op.clone());
        }
        self.push(name, Phase::Ok(Ret::Value(Value::Nil)), op);
        Ok(())
    }
}

/// Returns a cas as one that found another value than it expected.
fn into_mismatch(op: Op) -> Op {
    match op {
        Op::Cas { key, from, to } => Op::CasMismatch { key, from, to },
        op => op,
    }
}

/// Returns whether an invocation writes nil, as a placeholder for a value that its completion supplies.
fn writes_nil(op: &Op) -> bool {
    match op {
        Op::Enqueue { value, .. } | Op::Push { value, .. } => *value == Value::Nil,
        op => written(op).iter().any(|(_, value)| **value == Value::Nil),
    }
}
