//! Writes history files one event at a time. It is on the hot path of every operation.

use super::super::{Event, Header, Mop, MopResult, NemesisEvent, Op, Phase, Ret, elements};
use crate::checks::kafka::request::Request;
use serde::Serialize;
use std::io::{self, Write};

/// Number of bytes to buffer before writing to the file.
const BUFFER_BYTES: usize = 64 << 10;

/// Appends events to a history file. Only complete lines are written, so a killed process leaves a readable file. Call
/// [`flush`](Writer::flush) periodically to bound how many events can be lost.
///
/// Dropping the writer does not flush it, because an error would be lost. Call `flush` or
/// [`into_inner`](Writer::into_inner).
#[derive(Debug)]
pub struct Writer<W: Write> {
    out: W,
    buffer: Vec<u8>,
}

impl<W: Write> Writer<W> {
    /// Creates a writer, and writes and flushes the header.
    pub fn new(out: W, header: &Header) -> io::Result<Self> {
        let mut writer = Self::without_header(out);
        serde_json::to_writer(&mut writer.buffer, header)?;
        writer.buffer.push(b'\n');
        writer.flush()?;
        Ok(writer)
    }

    /// Creates a writer for a file without a header.
    pub fn without_header(out: W) -> Self {
        Self {
            out,
            buffer: Vec::with_capacity(BUFFER_BYTES + 4096),
        }
    }

    /// Appends a client event.
    pub fn append(&mut self, event: &Event) -> io::Result<()> {
        write_event(&mut self.buffer, event);
        self.write_if_full()
    }

    /// Appends a nemesis event.
    pub fn append_nemesis(&mut self, event: &NemesisEvent) -> io::Result<()> {
        let line = &mut self.buffer;
        text(line, "{\"index\":");
        json(line, event.index);
        text(line, ",\"time\":");
        json(line, event.time);
        text(line, ",\"process\":\"nemesis\",\"type\":\"info\",\"f\":");
        json(line, &event.f);
        text(line, ",\"value\":");
        serde_json::to_writer(&mut *line, &event.value)?;
        text(line, "}\n");
        self.write_if_full()
    }

    /// Writes all buffered events and flushes the underlying writer.
    pub fn flush(&mut self) -> io::Result<()> {
        self.write_buffer()?;
        self.out.flush()
    }

    /// Flushes and returns the underlying writer, for example to sync it.
    pub fn into_inner(mut self) -> io::Result<W> {
        self.flush()?;
        Ok(self.out)
    }

    fn write_if_full(&mut self) -> io::Result<()> {
        if self.buffer.len() < BUFFER_BYTES {
            return Ok(());
        }
        self.write_buffer()
    }

    /// Writes the buffer. Unwritten bytes stay buffered, so nothing is lost or duplicated if the caller frees space and
    /// retries.
    fn write_buffer(&mut self) -> io::Result<()> {
        let mut written = 0;
        let result = loop {
            if written == self.buffer.len() {
                break Ok(());
            }
            match self.out.write(&self.buffer[written..]) {
                Ok(0) => break Err(io::ErrorKind::WriteZero.into()),
                Ok(n) => written += n,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => break Err(error),
            }
        };
        self.buffer.drain(..written);
        result
    }
}

fn write_event(line: &mut Vec<u8>, event: &Event) {
    text(line, "{\"index\":");
    json(line, event.index);
    text(line, ",\"time\":");
    json(line, event.time);
    text(line, ",\"process\":");
    json(line, event.process.0);
    let is_mismatch = matches!(
        (&event.op, &event.phase),
        (Op::CasMismatch { .. }, Phase::Ok(_))
    );
    text(
        line,
        match &event.phase {
            _ if is_mismatch => ",\"type\":\"fail\",\"mismatch\":true,",
            Phase::Invoke => ",\"type\":\"invoke\",",
            Phase::Ok(_) => ",\"type\":\"ok\",",
            Phase::Fail(_) => ",\"type\":\"fail\",",
            Phase::Info(_) => ",\"type\":\"info\",",
        },
    );
    if let Some(request) = Request::from_op(&event.op) {
        kafka_request(line, event, &request);
    } else {
        operation(line, &event.op);
        match &event.phase {
            Phase::Ok(ret) if !event.op.has_no_result() => result(line, &event.op, ret),
            _ => argument(line, &event.op),
        }
    }
    if let Phase::Fail(reason) | Phase::Info(reason) = &event.phase {
        text(line, ",\"error\":");
        json(line, &reason.0);
    }
    text(line, "}\n");
}

/// Writes an operation of Jepsen's `kafka` workload in that workload's form.
fn kafka_request(line: &mut Vec<u8>, event: &Event, request: &Request) {
    let (value, other) = request.to_json(event.phase != Phase::Invoke);
    text(line, "\"f\":");
    json(line, event.op.name());
    for (name, value) in [("value", value)].into_iter().chain(other) {
        line.push(b',');
        json(line, name);
        line.push(b':');
        json(line, value);
    }
}

/// Writes the `f` and `key` fields, and the name of the `value` field.
pub(super) fn operation(line: &mut Vec<u8>, op: &Op) {
    text(line, "\"f\":\"");
    let name = match op {
        Op::CasMismatch { .. } => "cas",
        op => op.name(),
    };
    text(line, name);
    text(line, "\"");
    if let Some(on) = op.key() {
        text(line, ",\"key\":");
        json(line, on);
    }
    text(line, ",\"value\":");
}

/// Writes the argument of an operation.
pub(super) fn argument(line: &mut Vec<u8>, op: &Op) {
    match op {
        Op::Write { value: v, .. } | Op::Enqueue { value: v, .. } | Op::Push { value: v, .. } => {
            json(line, v);
        }
        Op::Append { value, .. } | Op::Add { value, .. } | Op::Remove { value, .. } => {
            json(line, elements::value(*value));
        }
        Op::Send { value: n, .. } | Op::Poll { from: n, .. } => json(line, n),
        Op::Call { text, .. } => json(line, text),
        Op::Publish { value, .. } | Op::Watch { after: value, .. } => json(line, value),
        Op::Concat { suffix, .. } => json(line, suffix),
        Op::Cas { from, to, .. } | Op::CasMismatch { from, to, .. } => json(line, [from, to]),
        Op::Acquire { owner, .. } | Op::Release { owner, .. } => json(line, owner),
        Op::Transfer { from, to, amount } => {
            text(line, "{\"from\":");
            json(line, from);
            text(line, ",\"to\":");
            json(line, to);
            text(line, ",\"amount\":");
            json(line, amount);
            line.push(b'}');
        }
        Op::ReadAll { keys } => json(line, keys),
        Op::Txn { ops } => steps(line, ops, &[]),
        Op::Read { .. }
        | Op::List { .. }
        | Op::Delete { .. }
        | Op::Dequeue { .. }
        | Op::Pop { .. }
        | Op::Generate { .. } => text(line, "null"),
    }
}

fn result(line: &mut Vec<u8>, op: &Op, ret: &Ret) {
    match (op, ret) {
        (_, Ret::Value(value)) => json(line, value),
        (_, Ret::List(items)) => json(line, Elements(items)),
        (_, Ret::Map(entries)) => json(line, entries),
        (Op::Txn { ops }, Ret::Txn(seen)) => steps(line, ops, seen),
        (_, Ret::Done | Ret::Txn(_)) => text(line, "null"),
    }
}

fn steps(line: &mut Vec<u8>, ops: &[Mop], seen: &[MopResult]) {
    line.push(b'[');
    for (at, op) in ops.iter().enumerate() {
        line.extend((at > 0).then_some(b','));
        match (op, seen.get(at)) {
            (Mop::Write { key, value }, _) => json(line, ("w", key, value)),
            (Mop::Append { key, value }, _) => json(line, ("append", key, elements::value(*value))),
            (Mop::Read { key }, Some(MopResult::Value(value))) => json(line, ("r", key, value)),
            (Mop::Read { key }, Some(MopResult::List(items))) => {
                json(line, ("r", key, Elements(items)))
            }
            (Mop::Read { key }, _) => json(line, ("r", key, ())),
        }
    }
    line.push(b']');
}

/// Serializes a list with its interned elements replaced by their values.
struct Elements<'a>(&'a [i64]);

impl Serialize for Elements<'_> {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.0.iter().map(|element| elements::value(*element)))
    }
}

fn text(line: &mut Vec<u8>, text: &str) {
    line.extend_from_slice(text.as_bytes());
}

fn json(line: &mut Vec<u8>, value: impl Serialize) {
    serde_json::to_writer(line, &value)
        .expect("events are serializable, and writing to a Vec cannot fail");
}
