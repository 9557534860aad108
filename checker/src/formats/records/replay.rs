//! Passes records to the [`Assembler`] as events, in the order of their times.
//!
//! A process has one operation at a time, but a client of Porcupine may have several. An operation that begins while its client
//! is busy, or after one with an unknown outcome, therefore runs as another process.

use super::{Client, Outcome, Record, Records, versions};
use crate::formats::ReadError;
use crate::formats::assemble::{Assembler, FIRST_SUCCESSOR_ID};
use crate::formats::datum::{Datum, Tape};
use crate::formats::line::{Actor, FieldError, Line};
use rustc_hash::{FxHashMap, FxHashSet};

/// The order of the events at one instant.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Step {
    /// A return that lets its process make the next call at the same instant.
    ReturnFirst,
    Call,
    Return,
}

/// Assigns a process to each operation.
struct Processes<'r> {
    clients: FxHashMap<&'r Client, ClientState<'r>>,
    /// The numbers of the clients in the file.
    numbers: FxHashSet<u64>,
    next_number: u64,
    /// The line of the first operation that began while its client was busy.
    first_overlap: Option<u64>,
}

struct ClientState<'r> {
    /// The processes of the client that can make a call, with the preferred one last.
    idle: Vec<Actor<'r>>,
    busy: usize,
}

impl Records {
    /// Passes all events to `assembler`, and returns warnings about how they were interpreted.
    pub fn replay(
        mut self,
        file: &str,
        assembler: &mut Assembler,
    ) -> Result<Vec<String>, ReadError> {
        if self.records.is_empty() {
            return Ok(Vec::new());
        }
        versions::resolve(&mut self.records, self.notation);
        assembler.restart_clock();
        let mut processes = Processes::new(&self.records);
        let mut actors = vec![Actor::Nemesis; self.records.len()];
        let mut tape = Tape::new(self.notation);
        for (time, step, at) in self.schedule(uses_real_time(assembler.model())) {
            let record = &self.records[at];
            match step {
                Step::Call => actors[at] = processes.call(record),
                Step::ReturnFirst | Step::Return => processes.complete(record, actors[at]),
            }
            let (line, column) = record.position;
            let taken = event(record, actors[at], time, step, &mut tape)
                .and_then(|event| assembler.take(&event, line));
            taken.map_err(|error| ReadError::Line {
                file: file.to_owned(),
                line,
                column,
                problem: error.problem,
            })?;
        }
        let mut notes = Vec::from_iter(processes.first_overlap.map(|line| {
            format!(
                "operations of one client overlap or touch in time, first on line {line}; they count as different processes"
            )
        }));
        if self.has_register_inputs && !assembler.model().contains("register=") {
            notes.push(
                "Porcupine's register begins as 0; if yours does, use the model register=0"
                    .to_owned(),
            );
        }
        Ok(notes)
    }

    /// Returns the time, the step and the record of each event, in order.
    fn schedule(&self, uses_real_time: bool) -> Vec<(u64, Step, usize)> {
        let mut events = Vec::with_capacity(2 * self.records.len());
        for (at, record) in self.records.iter().enumerate() {
            events.push((record.call, Step::Call, at));
            if record.client == Client::Nemesis {
                continue;
            }
            // An operation without a return is completed at once with `info`, so that a stream need not wait for it.
            let time = record.returned.unwrap_or(record.call);
            // A model that knows only the order of each process must not lose it to a tie.
            let step = if !uses_real_time && time > record.call {
                Step::ReturnFirst
            } else {
                Step::Return
            };
            events.push((time, step, at));
        }
        events.sort_unstable();
        events
    }
}

fn uses_real_time(model: &str) -> bool {
    let Ok(checkers) = crate::checkers_for(model) else {
        return true;
    };
    // Skip the `stats` checker, which comes first.
    checkers[1..]
        .iter()
        .any(|checker| checker.compares_processes_in_time())
}

/// Returns the invocation or the completion of a record.
fn event<'t>(
    record: &'t Record,
    who: Actor<'t>,
    time: u64,
    step: Step,
    tape: &'t mut Tape,
) -> Result<Line<'t>, FieldError> {
    let action = &record.action;
    let (kind, value) = match (step, action.outcome) {
        _ if who == Actor::Nemesis => ("info", &action.argument),
        (Step::Call, _) => ("invoke", &action.argument),
        (_, Outcome::Ok) => ("ok", &action.result),
        (_, Outcome::Fail | Outcome::Mismatch) => ("fail", &None),
        (_, Outcome::Info) => ("info", &None),
    };
    tape.clear();
    for text in [&action.key, value].into_iter().flatten() {
        tape.scan(text)
            .map_err(|error| FieldError::new("", error.problem))?;
    }
    let mut values = tape.values();
    Ok(Line {
        index: None,
        time: Some(time),
        who,
        kind,
        f: Datum::Text(&action.f),
        key: action.key.as_ref().and_then(|_| values.next()),
        value: Some(values.next().unwrap_or(Datum::Nil)),
        error: action.error.as_deref().map(Datum::Text),
        is_mismatch: kind == "fail" && action.outcome == Outcome::Mismatch,
        unknown: Vec::new(),
        event: None,
    })
}

impl<'r> Processes<'r> {
    fn new(records: &'r [Record]) -> Self {
        let numbers = records.iter().filter_map(|record| match record.client {
            Client::Number(number) => Some(number),
            _ => None,
        });
        Self {
            clients: FxHashMap::default(),
            numbers: numbers.collect(),
            next_number: FIRST_SUCCESSOR_ID,
            first_overlap: None,
        }
    }

    fn call(&mut self, record: &'r Record) -> Actor<'r> {
        let own = match &record.client {
            Client::Number(number) => Actor::Process(*number),
            Client::Name(name) => Actor::Named(name),
            Client::Nemesis => return Actor::Nemesis,
        };
        let client = self
            .clients
            .entry(&record.client)
            .or_insert_with(|| ClientState {
                idle: vec![own],
                busy: 0,
            });
        if client.busy > 0 {
            self.first_overlap.get_or_insert(record.position.0);
        }
        client.busy += 1;
        client.idle.pop().unwrap_or_else(|| {
            while !self.numbers.insert(self.next_number) {
                self.next_number += 1;
            }
            Actor::Process(self.next_number)
        })
    }

    fn complete(&mut self, record: &'r Record, process: Actor<'r>) {
        let Some(client) = self.clients.get_mut(&record.client) else {
            return;
        };
        client.busy -= 1;
        if record.action.outcome != Outcome::Info {
            client.idle.push(process);
        }
    }
}
