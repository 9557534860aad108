//! Decides which objects are lists or sets and which are registers, and converts each read to match its object.
//!
//! During parsing, each `read` is classified by the shape of its result. Afterwards, the whole history and the
//! [expected shape](super::expected) decide. A result that does not match its object is a wrong response from the
//! server. It is converted to a value that was never written, which checkers report as a violation.

use super::datum::malformed;
use super::expected::Shape;
use crate::history::elements;
use crate::history::{IGNORED_NIL_READ, Operation, WILDCARD_NIL_READ};
use crate::{History, Key, Mop, MopResult, Op, Phase, Reason, Ret, Value};
use rustc_hash::{FxHashMap, FxHashSet};

/// Facts collected during parsing. For most histories they show that no second pass is needed.
#[derive(Default)]
pub struct Shapes {
    pub expected: Shape,
    /// The actual operation of each object's `read`, if it returned more than a single value.
    pub reads: FxHashMap<Key, Op>,
    /// Registers to which a collection was written. A collection read from them is a single value.
    pub hold_collections: FxHashSet<Key>,
    /// Whether some `add` was named `broadcast`, which rules out a counter.
    pub has_broadcasts: bool,
    pub has_transfers: bool,
    has_reads: bool,
    has_concats: bool,
    has_list_operations: bool,
    steps_use_lists: bool,
    steps_use_registers: bool,
}

impl Shapes {
    /// Records an invocation.
    #[inline]
    pub fn invoked(&mut self, op: &Op) {
        match op {
            Op::Read { .. } => self.has_reads = true,
            Op::Concat { .. } => self.has_concats = true,
            Op::Append { .. } | Op::List { .. } => self.has_list_operations = true,
            Op::Transfer { .. } => self.has_transfers = true,
            Op::Write { key, value } | Op::Cas { key, to: value, .. } => self.written(key, value),
            Op::Txn { ops } => {
                for step in ops.iter() {
                    match step {
                        Mop::Write { key, value } => {
                            self.steps_use_registers = true;
                            self.written(key, value);
                        }
                        Mop::Append { .. } => self.steps_use_lists = true,
                        Mop::Read { .. } => {}
                    }
                }
            }
            _ => {}
        }
    }

    /// Records the results of a transaction's steps.
    pub fn committed(&mut self, seen: &[MopResult]) {
        for seen in seen {
            match seen {
                MopResult::List(_) => self.steps_use_lists = true,
                MopResult::Done | MopResult::Value(Value::Nil) => {}
                MopResult::Value(_) => self.steps_use_registers = true,
            }
        }
    }

    #[inline]
    fn written(&mut self, key: &Key, value: &Value) {
        if value
            .as_edn()
            .is_some_and(|edn| edn.starts_with(['[', '{', '#']))
        {
            self.hold_collections.insert(key.clone());
        }
    }

    /// Rewrites the reads of a whole history.
    pub fn settle(&self, history: &mut History) {
        let (expects_lists, expects_values) = (self.expected == Shape::List, self.expects_values());
        let is_headerless = history.header.is_none();
        let may_have_lists = expects_lists || self.has_broadcasts || self.has_list_operations;
        if !self.reads.is_empty()
            || (self.has_concats && may_have_lists)
            || (self.has_reads && (expects_lists || (is_headerless && may_have_lists)))
        {
            for (at, op, ret) in self.changes(history) {
                let event = &mut history.events[at];
                event.op = op;
                if let Some(ret) = ret {
                    event.phase = Phase::Ok(ret);
                }
            }
        }
        if (self.steps_use_lists || expects_lists)
            && (self.steps_use_registers || expects_values)
            && (self.steps_use_lists || self.steps_use_registers)
        {
            self.convert_txn_reads(history);
        }
    }

    fn expects_values(&self) -> bool {
        !matches!(self.expected, Shape::Any | Shape::List)
    }

    /// Returns the events to replace: their positions, operations and, for successful completions, results.
    fn changes(&self, history: &History) -> Vec<(usize, Op, Option<Ret>)> {
        let operations = history.operations().unwrap_or_default();
        let mut usages: FxHashMap<&Key, Usage> = FxHashMap::default();
        let mut overall = Usage::default();
        for operation in &operations {
            overall.record(operation);
            if let Some(key) = operation.op().key() {
                usages.entry(key).or_default().record(operation);
            }
        }
        let all_accounts = self
            .reads
            .values()
            .find(|op| matches!(op, Op::ReadAll { .. }));
        let context = Overall {
            usage: overall,
            writes_add: usages.values().any(|usage| usage.listed && usage.written),
            has_maps: all_accounts.is_some(),
            is_headerless: history.header.is_none(),
        };
        let mut changes = Vec::new();
        for operation in &operations {
            let Some(key) = operation.op().key() else {
                continue;
            };
            let (usage, read_as) = (&usages[key], self.reads.get(key));
            let kind = self.kind(usage, read_as.is_some(), &context);
            let (op, ret) = match (kind, operation.op(), operation.ret()) {
                (Kind::List, Op::Read { .. }, ret) => {
                    let ret = match ret {
                        Some(Ret::Value(value)) => Some(Ret::List(as_list(value))),
                        _ => None,
                    };
                    (Op::List { key: key.clone() }, ret)
                }
                (Kind::List, Op::Write { value, .. }, _) => {
                    let (key, value) = (key.clone(), elements::intern(value.clone()));
                    (Op::Add { key, value }, None)
                }
                (Kind::List, Op::Concat { suffix, .. }, _) => {
                    let (key, value) = (key.clone(), elements::intern(Value::Text(suffix.clone())));
                    (Op::Append { key, value }, None)
                }
                (Kind::Register, Op::List { .. }, Some(Ret::List(items))) if read_as.is_some() => (
                    Op::Read { key: key.clone() },
                    Some(Ret::Value(as_value(items))),
                ),
                // A read without a result is assumed to be like the other reads of all accounts.
                (_, Op::Read { .. }, None) if !usage.is_register() => match (read_as, all_accounts)
                {
                    (Some(all @ Op::ReadAll { .. }), _) => (all.clone(), None),
                    (None, Some(_)) if !overall.has_scalars() => {
                        (Op::ReadAll { keys: [].into() }, None)
                    }
                    _ => continue,
                },
                _ => continue,
            };
            changes.extend(operation.completed_at.map(|at| (at, op.clone(), ret)));
            changes.push((operation.invoked_at, op, None));
        }
        changes
    }

    /// Classifies an object. `read_returned_collection` is true if some `read` of it returned a collection.
    fn kind(&self, usage: &Usage, read_returned_collection: bool, overall: &Overall) -> Kind {
        let is_list = usage.listed || usage.appended || (usage.added && self.has_broadcasts);
        if usage.replaced || (usage.written && (usage.appended || usage.has_scalars())) {
            return if usage.appended || usage.added {
                Kind::Unclear
            } else {
                Kind::Register
            };
        }
        // If a set or list history is checked against a register model, the model is wrong, not the results.
        if self.expects_values() && !usage.appended {
            let has_lists = overall.usage.added || overall.usage.appended;
            if usage.written || usage.has_scalars() || !has_lists {
                return Kind::Register;
            }
        }
        let is_list = if self.expected == Shape::List {
            // Likewise, do not convert counters or strings just because the model expects lists.
            let is_other = usage.read_numbers || (usage.concatenated && usage.read_non_numbers);
            is_list
                || (!is_other
                    && (!usage.written || overall.writes_add)
                    && (overall.is_headerless || usage.added || usage.concatenated))
        } else if !overall.is_headerless {
            is_list && !usage.has_scalars() && (read_returned_collection || usage.concatenated)
        } else if usage.has_scalars() {
            (usage.appended && usage.listed) || (usage.added && self.has_broadcasts)
        } else {
            // If only lists were ever read, assume that an object without any result is a list too.
            let only_lists = (!self.reads.is_empty() || overall.usage.appended)
                && !overall.has_maps
                && !overall.usage.has_scalars()
                && !overall.usage.replaced;
            is_list || (only_lists && (overall.writes_add || !usage.written))
        };
        if is_list { Kind::List } else { Kind::Unclear }
    }

    /// Converts the reads in transactions to match the types of their keys.
    fn convert_txn_reads(&self, history: &mut History) {
        let (mut written, mut appended) = (FxHashSet::default(), FxHashSet::default());
        for event in history
            .events
            .iter()
            .filter(|event| event.phase == Phase::Invoke)
        {
            match &event.op {
                Op::Write { key, .. } | Op::Cas { key, .. } => drop(written.insert(key.clone())),
                Op::Append { key, .. } | Op::Add { key, .. } => drop(appended.insert(key.clone())),
                Op::Txn { ops } => {
                    for step in ops.iter() {
                        match step {
                            Mop::Write { key, .. } => drop(written.insert(key.clone())),
                            Mop::Append { key, .. } => drop(appended.insert(key.clone())),
                            Mop::Read { .. } => {}
                        }
                    }
                }
                _ => {}
            }
        }
        let kind = |key: &Key| match (written.contains(key), appended.contains(key)) {
            (true, false) => Kind::Register,
            (false, true) => Kind::List,
            (false, false) if self.expects_values() && appended.is_empty() => Kind::Register,
            (false, false) if self.expected == Shape::List && written.is_empty() => Kind::List,
            _ => Kind::Unclear,
        };
        for event in &mut history.events {
            let (Op::Txn { ops }, Phase::Ok(Ret::Txn(seen))) = (&event.op, &mut event.phase) else {
                continue;
            };
            for (at, step) in ops.iter().enumerate() {
                let converted = match &seen[at] {
                    MopResult::List(items) if kind(step.key()) == Kind::Register => {
                        MopResult::Value(as_value(items))
                    }
                    MopResult::Value(value)
                        if *value != Value::Nil && kind(step.key()) == Kind::List =>
                    {
                        MopResult::List(as_list(value).into())
                    }
                    _ => continue,
                };
                std::sync::Arc::make_mut(seen)[at] = converted;
            }
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// A list or a set. Writing to it adds an element, as in Jepsen's `causal-reverse`.
    List,
    /// A register or a counter.
    Register,
    /// The type is unclear, so each read keeps the type of its result.
    Unclear,
}

/// The kinds of operation that were applied to an object.
#[derive(Clone, Copy, Default)]
struct Usage {
    written: bool,
    /// Whether the object was the target of a cas, a delete or a write of nil.
    replaced: bool,
    concatenated: bool,
    added: bool,
    appended: bool,
    /// A read returned a list or a set.
    listed: bool,
    read_numbers: bool,
    /// A read returned a single value that is neither a number nor nil.
    read_non_numbers: bool,
}

/// Facts about the whole history.
struct Overall {
    usage: Usage,
    /// Whether some object is written and also read as a list.
    writes_add: bool,
    has_maps: bool,
    /// Whether the file has no header. Files with a header always use `list` to read a list.
    is_headerless: bool,
}

impl Usage {
    fn record(&mut self, operation: &Operation<'_>) {
        *match (operation.op(), operation.ret()) {
            (
                Op::Write {
                    value: Value::Nil, ..
                }
                | Op::Cas { .. }
                | Op::CasMismatch { .. }
                | Op::Delete { .. },
                _,
            ) => &mut self.replaced,
            (Op::Write { .. }, _) => &mut self.written,
            (Op::Concat { .. }, _) => &mut self.concatenated,
            (Op::Add { .. } | Op::Remove { .. }, _) => &mut self.added,
            (Op::Append { .. }, _) => &mut self.appended,
            (Op::List { .. }, Some(_)) => &mut self.listed,
            (Op::Read { .. }, Some(Ret::Value(value))) if value.is_number() => {
                &mut self.read_numbers
            }
            (Op::Read { .. }, Some(Ret::Value(Value::Text(_)))) => &mut self.read_non_numbers,
            _ => return,
        } = true;
    }

    fn has_scalars(&self) -> bool {
        self.read_numbers || self.read_non_numbers
    }

    fn is_register(&self) -> bool {
        self.has_scalars() || self.replaced || self.concatenated
    }
}

/// Converts a single value that was read from a list. Nil is the empty list.
fn as_list(value: &Value) -> Vec<i64> {
    match value {
        Value::Nil => Vec::new(),
        value
            if value
                .as_edn()
                .is_some_and(|edn| edn.starts_with("#malformed")) =>
        {
            vec![elements::intern(value.clone())]
        }
        value => vec![elements::intern(malformed(&value.to_string()))],
    }
}

/// Converts a list that was read from a register to which no collection was written.
fn as_value(items: &[i64]) -> Value {
    let items: Vec<String> = items
        .iter()
        .map(|item| elements::value(*item).to_string())
        .collect();
    Value::from_edn(&format!("[{}]", items.join(" ")))
}

/// Replaces nil by the empty string, for a store in which that stands for a missing key. A delete then writes it.
pub fn replace_nil_by_empty_string(history: &mut History) {
    let empty = Value::from("");
    let replace = |value: &mut Value| {
        if *value == Value::Nil {
            value.clone_from(&empty);
        }
    };
    for event in &mut history.events {
        match (&mut event.op, &mut event.phase) {
            (Op::Read { .. }, Phase::Ok(Ret::Value(value))) | (Op::Write { value, .. }, _) => {
                replace(value)
            }
            (Op::Cas { from, to, .. } | Op::CasMismatch { from, to, .. }, _) => {
                replace(from);
                replace(to);
            }
            (Op::Delete { key }, _) => {
                event.op = Op::Write {
                    key: key.clone(),
                    value: empty.clone(),
                };
            }
            _ => {}
        }
    }
}

/// How to treat a single-value read that returned nil.
#[derive(Clone, Copy)]
pub enum NilPolicy {
    Keep,
    /// Treat it as failed, as Knossos does, unless that changes the verdict. See [`crate::nil_reads`].
    Ignore,
    /// Treat it as failed in any case.
    Wildcard,
    /// Treat it as a read of 0 from a counter that has no adds yet.
    Zero,
}

impl NilPolicy {
    /// Rewrites the reads, and returns a note if any were ignored.
    pub fn apply(self, history: &mut History) -> Option<String> {
        let replacement = match self {
            NilPolicy::Keep => return None,
            NilPolicy::Ignore => Phase::Fail(Reason::new(IGNORED_NIL_READ)),
            NilPolicy::Wildcard => Phase::Fail(Reason::new(WILDCARD_NIL_READ)),
            NilPolicy::Zero => Phase::Ok(Ret::Value(Value::Int(0))),
        };
        let mut count = 0;
        for event in &mut history.events {
            if let (Op::Read { .. }, Phase::Ok(Ret::Value(Value::Nil))) = (&event.op, &event.phase)
            {
                event.phase = replacement.clone();
                count += 1;
            }
        }
        (count > 0 && matches!(self, NilPolicy::Ignore | NilPolicy::Wildcard)).then(|| format!("reads that returned nil were ignored, as in Knossos ({count} in total); --nil-reads seen checks them"))
    }
}
