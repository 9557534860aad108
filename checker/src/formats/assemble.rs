//! Builds a history from raw events: assigns process ids and pairs completions with their invocations.
//!
//! Jepsen writes `:f :read` for every kind of read, and only the result reveals whether it read a single value, a list
//! or set, or several accounts. An invocation is therefore treated as a single-value read until its completion changes
//! it. A written value may also be known only at completion, for example if the client chose it.
//!
//! `completion` applies the results, and `stream` passes the finished events on.

mod completion;
mod stream;

pub use stream::{EventSink, Part};

use super::accounts::{self, Absence, MapRead};
use super::datum::Datum;
use super::expected::{Expected, Shape, initial_accounts};
use super::line::{Actor, FieldError, Line, unknown_kind};
use super::line_order::{LineOrder, Order};
use super::locks::Owners;
use super::operations::{self, Context, is_steps, keyed, needs_value};
use super::pairs::{Family, Pairs};
use super::processes::ProcessNames;
use super::reads::Shapes;
use super::times::Times;
use super::{Format, ReadError, kafka};
use crate::checks::convergent_counter::FINAL_READS;
use crate::history::jsonl::SINGLE_KEY;
use crate::history::structure::{ByProcess, StructureError};
use crate::history::unknown_fields::{self, Unread};
use crate::history::{Header, NemesisEvent, elements};
use crate::{Event, History, Key, Op, Phase, ProcessId, Value};

/// Synthetic interval between events in a file without timestamps, so that diagrams have a width.
const UNTIMED_STEP_NS: u64 = 1_000_000;

/// The first id for processes that replace crashed ones. It is above the ids that files normally use.
pub const FIRST_SUCCESSOR_ID: u64 = 1_000_000;

pub struct Assembler {
    history: History,
    shapes: Shapes,
    /// Whether the caller specified a model, which takes precedence over the header's.
    has_model: bool,
    model: String,
    pairs: Pairs,
    map_reads: Vec<MapRead>,
    /// The accounts to which the model gives an initial balance.
    initial_accounts: Vec<Key>,
    owners: Owners,
    /// Whether the file is JSON and follows the native rules: a completion repeats its invocation, locks have owners,
    /// and an event without a time inherits that of the previous event.
    exact: bool,
    clients: ByProcess<Client>,
    names: ProcessNames,
    next_index: u64,
    /// The last explicit index in the file.
    index: Option<u64>,
    next_successor: u64,
    times: Times,
    line_order: LineOrder,
    pub unread: Unread,
    /// The indices of the invocations that the file marks as final reads.
    final_reads: Vec<u64>,
    pub outlet: Option<EventSink>,
    /// Number of events already sent to the outlet.
    sent: usize,
    /// Whether each buffered event is an invocation that its completion may still change.
    is_open: Vec<bool>,
}

/// The state of a process in the file.
struct Client {
    /// The process id in the resulting history.
    name: ProcessId,
    open: Option<PendingInvocation>,
    /// The independent key of the pending operation, if its value has the form `[key value]`.
    independent_key: Option<Key>,
    /// The argument of the pending `acquire`, which its completion may repeat.
    lock_argument: Option<Value>,
    /// Whether the last operation had an unknown outcome.
    crashed: bool,
}

#[derive(Clone, Copy)]
struct PendingInvocation {
    f: &'static str,
    /// The position of the invocation among the events.
    event: usize,
    index: u64,
    /// Whether the invocation had neither a key nor an argument.
    is_bare: bool,
}

impl Assembler {
    /// Creates an assembler for the model that the caller specified, if any.
    pub fn new(format: Format, model: Option<&str>) -> Self {
        let mut assembler = Self {
            history: History::default(),
            shapes: Shapes::default(),
            has_model: model.is_some(),
            model: String::new(),
            pairs: Pairs::default(),
            map_reads: Vec::new(),
            initial_accounts: Vec::new(),
            owners: Owners::default(),
            exact: format == Format::Jsonl,
            clients: ByProcess::default(),
            names: ProcessNames::default(),
            next_index: 0,
            index: None,
            next_successor: FIRST_SUCCESSOR_ID,
            times: Times::new(format == Format::PorcupineLog),
            // One logger has written all lines of a Jepsen log, in the order of the events.
            line_order: LineOrder::new(format == Format::PorcupineLog),
            unread: Unread::default(),
            final_reads: Vec::new(),
            outlet: None,
            sent: 0,
            is_open: Vec::new(),
        };
        assembler.set_model(model.unwrap_or_default());
        assembler
    }

    fn set_model(&mut self, model: &str) {
        self.shapes.expected = Expected::new(model).shape;
        self.initial_accounts = initial_accounts(model);
        model.clone_into(&mut self.model);
    }

    /// Returns the model of the caller or of the header. It is empty if there is none.
    pub fn model(&self) -> &str {
        &self.model
    }

    /// Forgets the times of the events so far, which must all be those of the nemesis.
    pub fn restart_clock(&mut self) {
        self.times = Times::new(false);
    }

    /// Returns what the lines show about their order. A conflict lists only the events since the last batch.
    pub fn order(&mut self) -> Order {
        self.line_order.report()
    }

    /// Returns the history, and warnings about anything that was ignored or guessed.
    pub fn finish(mut self, truncated: bool) -> (History, Vec<String>) {
        self.history.truncated = truncated;
        let mut notes = self.unread.notes();
        self.pairs.settle(&mut self.history.events, self.sent);
        if self.sent == 0 {
            self.shapes.settle(&mut self.history);
            let initial = &self.initial_accounts;
            let absence = match self.shapes.expected {
                Shape::Accounts => Some(Absence::Nil { initial }),
                Shape::Bank => Some(Absence::Zero),
                _ => self.shapes.has_transfers.then_some(Absence::Zero),
            };
            if let Some(absence) = absence {
                accounts::complete(&mut self.history, &self.map_reads, absence);
            }
            notes.extend(self.owners.settle(&mut self.history));
        }
        notes.extend(self.times.note());
        notes.extend(self.names.note());
        mark_final_reads(
            &mut self.history,
            self.final_reads,
            self.next_index,
            self.times.latest(),
        );
        (self.history, notes)
    }

    /// Rejects a file that consists of concatenated logs. Call this after the last event.
    pub fn in_order(&self, file: &str) -> Result<(), ReadError> {
        self.times
            .concatenation_point()
            .map_or(Ok(()), |backwards| {
                Err(ReadError::Line {
                    file: file.to_owned(),
                    line: backwards.line,
                    column: 1,
                    problem: backwards.to_string(),
                })
            })
    }

    /// Returns whether no event has been added yet.
    pub fn is_empty(&self) -> bool {
        self.next_index == 0
    }

    /// Returns whether some client has invoked an operation.
    #[inline]
    pub fn has_operations(&self) -> bool {
        self.next_position() > 0
    }

    pub fn header(
        &mut self,
        header: Header,
        unknown: &[&str],
        number: u64,
    ) -> Result<(), FieldError> {
        if !self.is_empty() {
            let problem = "a second header in the middle of the file";
            return Err(FieldError::new("version", problem));
        }
        self.history.sessions_only = header.has_only_session_order();
        if !self.has_model {
            self.set_model(&header.model);
        }
        self.history.header = Some(header);
        self.unread.fields(unknown, number);
        Ok(())
    }

    /// Adds the next event, which is on line `number` of the file.
    pub fn take(&mut self, line: &Line<'_>, number: u64) -> Result<(), FieldError> {
        let index = line.index.unwrap_or(0).max(self.next_index);
        if index > i64::MAX.cast_unsigned() {
            return Err(FieldError::new("index", "the index is too large"));
        }
        if let (Some(index), Some(before)) = (line.index, self.index)
            && index <= before
        {
            return Err(FieldError::new(
                "index",
                format!("index {index} after index {before}: lines are duplicated or out of order"),
            ));
        }
        self.index = line.index.or(self.index);
        let step = if self.exact { 0 } else { UNTIMED_STEP_NS };
        let client = self.client(line);
        let time = self
            .times
            .take(line, client, number, step)
            .map_err(|error| FieldError::new("time", error.to_string()))?;
        self.unread.fields(&line.unknown, number);
        self.next_index = index;
        let Some(process) = client else {
            self.next_index += 1;
            self.history.nemesis.push(NemesisEvent {
                index,
                time: self.times.latest(),
                f: match line.f {
                    Datum::Nil => String::new(),
                    f => f.to_plain_string(),
                },
                value: match line.value {
                    None | Some(Datum::Nil) => serde_json::Value::Null,
                    Some(value) if self.exact => value.to_json(),
                    Some(value) => serde_json::Value::String(value.to_string()),
                },
            });
            return Ok(());
        };
        self.history.untimed |= line.time.is_none();
        self.line_order.take(line, process, time, index, number);
        let f = match operations::name(line.f) {
            Err(_) if kafka::is_control(line.f) => {
                self.control(ProcessId(process), line);
                return Ok(());
            }
            name => name?,
        };
        // The value may be absent, but a misspelled field name is an error.
        if line.value.is_none() && needs_value(line.kind, f) {
            if unknown_fields::likely_match("value", &line.unknown).is_some() {
                return Err(FieldError::missing("value", &line.unknown));
            }
            self.unread.without_value(number);
        }
        if line.is_mismatch && !(line.kind == "fail" && matches!(f, "cas" | "insert")) {
            let problem = "only the fail event of a cas can be a mismatch";
            return Err(FieldError::new("mismatch", problem));
        }
        // Shakedown's own clients report mismatches as plain failures.
        if let Some(error) = line.error
            && line.kind == "fail"
            && f == "cas"
            && !line.is_mismatch
            && line.index.is_none()
            && self.history.header.is_none()
        {
            self.unread
                .failed_cas(error.word().unwrap_or_default(), number);
        }
        let taken = match line.kind {
            "invoke" => self.invoke(ProcessId(process), f, line),
            "ok" | "fail" | "info" => self.complete(ProcessId(process), f, line),
            other => Err(unknown_kind(other)),
        };
        if let Err(mut error) = taken {
            if let Some(remark) = self.names.describe(process) {
                error.problem += &format!(" ({remark})");
            }
            return Err(error);
        }
        if (self.sent + self.is_open.len()).is_multiple_of(stream::BATCH_SIZE) {
            self.send_batch()
        } else {
            Ok(())
        }
    }

    /// Returns the number of the client that an event belongs to, or `None` for the nemesis.
    #[inline(always)]
    fn client(&mut self, line: &Line<'_>) -> Option<u64> {
        match line.who {
            Actor::Process(number) if !self.names.has_taken(number) => Some(number),
            Actor::Process(number) => Some(self.named_client(&number.to_string())),
            Actor::Nemesis => None,
            Actor::Named(name) => self.is_client(name, line).then(|| self.named_client(name)),
        }
    }

    /// Returns whether a name is that of a client. Jepsen's tests may have several nemeses, with any names.
    fn is_client(&self, name: &str, line: &Line<'_>) -> bool {
        let may_be_operation = || self.exact || operations::resembles_name(line.f);
        self.names.contains(name) || (line.kind != "info" && may_be_operation())
    }

    fn named_client(&mut self, name: &str) -> u64 {
        let is_used = |number| self.clients.get(ProcessId(number)).is_some();
        self.names.number(name, is_used)
    }

    /// Skips an event that only controls the test client. After a crash, the process counts as a new client.
    fn control(&mut self, process: ProcessId, line: &Line<'_>) {
        self.next_index += 1;
        let has_crashed =
            line.kind == "info" || (line.kind == "ok" && line.f.word() == Some("crash"));
        if has_crashed && let Some(client) = self.clients.get_mut(process) {
            client.crashed = true;
        }
    }

    fn invoke(
        &mut self,
        process: ProcessId,
        f: &'static str,
        line: &Line<'_>,
    ) -> Result<(), FieldError> {
        let name = match self.clients.get(process) {
            Some(Client {
                open: Some(open), ..
            }) => {
                return Err(structure(StructureError::StillOpen {
                    process: process.0,
                    f,
                    open: open.f,
                    index: open.index,
                }));
            }
            Some(client) if !client.crashed => client.name,
            None if !(FIRST_SUCCESSOR_ID..self.next_successor).contains(&process.0) => process,
            _ => self.successor(),
        };
        let value = line.value.unwrap_or(Datum::Nil);
        let (op, independent_key) = if kafka::is_invocation(f, value) {
            (kafka::invocation(f, line)?, None)
        } else {
            self.invocation(f, line.key, value)?
        };
        self.shapes.invoked(&op);
        self.shapes.has_broadcasts |=
            matches!(op, Op::Add { .. }) && line.f.word() == Some("broadcast");
        let is_lock = matches!(op, Op::Acquire { .. }) && !self.exact;
        let lock_argument =
            (is_lock && !matches!(value, Datum::Int(_) | Datum::Map(_))).then(|| value.to_value());
        let open = PendingInvocation {
            f,
            index: self.next_index,
            event: self.push(name, Phase::Invoke, op),
            is_bare: line.key.is_none() && matches!(value, Datum::Nil),
        };
        self.is_open[open.event - self.sent] = true;
        let client = Client {
            name,
            open: Some(open),
            independent_key,
            lock_argument,
            crashed: false,
        };
        self.clients.insert(process, client);
        Ok(())
    }

    fn context<'a>(&'a self, scope: Option<&'a Key>) -> Context<'a> {
        Context {
            exact: self.exact,
            is_strict: false,
            scope,
            shapes: &self.shapes,
        }
    }

    /// Returns the operation of an invocation, and its independent key if it has one.
    #[inline]
    fn invocation(
        &mut self,
        f: &'static str,
        key: Option<Datum<'_>>,
        value: Datum<'_>,
    ) -> Result<(Op, Option<Key>), FieldError> {
        let pair = match key {
            None => keyed(f, value).filter(|_| !is_steps(value)),
            _ => None,
        };
        let Some([key, argument]) = pair else {
            let key = key.map_or(Ok(SINGLE_KEY), operations::key)?;
            return Ok((self.operation(f, key, value, None)?, None));
        };
        if let Some(family) = Family::from_observer(f) {
            self.pairs.saw_keyed_observer(family);
        }
        let keyed = operations::key(key).and_then(|key| {
            let op = self.operation(f, key.clone(), argument, Some(&key))?;
            Ok((op, Some(key)))
        });
        let is_ambiguous =
            |family: &Family| self.pairs.is_ambiguous(*family) && !is_steps(argument);
        if let Some(family) = Family::from_writer(f).filter(is_ambiguous)
            && let Ok(whole) = self.operation(f, SINGLE_KEY, value, None)
        {
            if keyed.is_err() {
                return Ok((whole, None));
            }
            self.pairs.add(family, self.next_position(), whole);
        }
        keyed
    }

    #[inline]
    fn operation(
        &self,
        f: &'static str,
        key: Key,
        value: Datum<'_>,
        scope: Option<&Key>,
    ) -> Result<Op, FieldError> {
        // Some workloads name their transactions `read` or `write`.
        let f = match f {
            "read" | "write" if is_steps(value) => "txn",
            f => f,
        };
        let op = self.context(scope).operation(f, key, value);
        // A stream cannot wait for the end of the history to learn which objects are lists.
        if self.outlet.is_none() || self.shapes.expected != Shape::List {
            return op;
        }
        Ok(match op? {
            Op::Read { key } => Op::List { key },
            Op::Concat { key, suffix } => Op::Append {
                key,
                value: elements::intern(Value::Text(suffix)),
            },
            op => op,
        })
    }

    /// Returns the position that the next event will have.
    fn next_position(&self) -> usize {
        self.sent + self.history.events.len()
    }

    #[inline(always)]
    fn push(&mut self, process: ProcessId, phase: Phase, op: Op) -> usize {
        self.history.events.push(Event {
            index: self.next_index,
            time: self.times.latest(),
            process,
            phase,
            op,
        });
        self.next_index += 1;
        self.is_open.push(false);
        self.sent + self.history.events.len() - 1
    }

    /// Allocates an unused process id.
    fn successor(&mut self) -> ProcessId {
        loop {
            let name = ProcessId(self.next_successor);
            self.next_successor += 1;
            if self.clients.get(name).is_none() {
                return name;
            }
        }
    }
}

/// Appends an event that lists the final reads, if they are reads of single values.
fn mark_final_reads(history: &mut History, mut reads: Vec<u64>, index: u64, time: u64) {
    reads.sort_unstable();
    let is_marked = |event: &Event| {
        matches!(event.op, Op::Read { .. }) && reads.binary_search(&event.index).is_ok()
    };
    if !reads.is_empty() && history.events.iter().any(is_marked) {
        history.nemesis.push(NemesisEvent {
            index,
            time,
            f: FINAL_READS.to_owned(),
            value: reads.into(),
        });
    }
}

fn structure(error: StructureError) -> FieldError {
    FieldError::new("process", error.to_string())
}
