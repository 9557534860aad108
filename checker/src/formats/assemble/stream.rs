//! Sends the events of a stream to its checker in batches, as soon as no completion can change them.

use super::Assembler;
use crate::formats::expected::starts_empty;
use crate::formats::line::FieldError;
use crate::formats::line_order::Order;
use crate::formats::reads::{NilPolicy, replace_nil_by_empty_string};
use crate::formats::{Format, ParsedHistory};
use crate::{Event, History};
use std::sync::mpsc::SyncSender;

/// The destination for the events of a stream, which are sent as soon as they are final.
pub struct EventSink {
    pub parts: SyncSender<Part>,
    /// Maximum number of bytes of events to buffer while waiting for a completion.
    pub memory: usize,
    pub format: Format,
    pub nil_reads: NilPolicy,
}

/// A history or a batch of its events, with what is known about the order of its lines.
pub struct Part {
    pub parsed: ParsedHistory,
    pub order: Order,
}

/// Approximate number of events in each batch of a stream.
pub(super) const BATCH_SIZE: usize = 512;

/// Maximum number of events that a stream buffers while it is unclear whether `[a b]` means `[key value]` or a single
/// value.
const MAX_AMBIGUOUS_EVENTS: usize = 64 * BATCH_SIZE;

impl Assembler {
    /// Sends the events before the first pending invocation to the outlet, if there is one.
    pub(super) fn send_batch(&mut self) -> Result<(), FieldError> {
        let Some(outlet) = &self.outlet else {
            return Ok(());
        };
        let events = &mut self.history.events;
        let count = self.is_open.iter().take_while(|is_open| !**is_open).count();
        if size_of_val(&events[count..]) > outlet.memory {
            let Event { process, index, .. } = events[count];
            let problem = format!(
                "the operation of process {process} at index {index} is still open, and buffering the events after it exceeds the memory limit: complete it with an info event"
            );
            return Err(FieldError::new("process", problem));
        }
        if count == 0 || (self.pairs.is_waiting() && count < MAX_AMBIGUOUS_EVENTS) {
            return Ok(());
        }
        self.pairs.settle(&mut events[..count], self.sent);
        let mut rest = Vec::with_capacity(events.len() - count + BATCH_SIZE);
        rest.extend(events.drain(count..));
        let mut history = History {
            events: std::mem::replace(events, rest),
            header: self.history.header.clone(),
            nemesis: std::mem::take(&mut self.history.nemesis),
            time_conflict: None,
            ..self.history
        };
        self.is_open.drain(..count);
        self.sent += count;
        outlet.nil_reads.apply(&mut history);
        if starts_empty(&self.model) {
            replace_nil_by_empty_string(&mut history);
        }
        let part = Part {
            parsed: ParsedHistory {
                history,
                format: outlet.format,
                cut: false,
                notes: Vec::new(),
            },
            order: self.line_order.report(),
        };
        outlet
            .parts
            .send(part)
            .map_err(|_| FieldError::new("type", "the checker has stopped reading the stream"))
    }
}
