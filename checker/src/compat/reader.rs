//! The deprecated record-by-record reader, kept for compatibility.
#![allow(deprecated)]

use crate::formats::{ReadError, read_part};
use crate::history::{Event, Header, NemesisEvent};
use std::io::BufRead;
use std::vec;

#[deprecated(note = "use History::from_reader: a completion may refine its invocation")]
#[derive(Clone, Debug, PartialEq)]
pub enum Record {
    Header(Header),
    Event(Event),
    Nemesis(NemesisEvent),
}

/// Reads the whole file on the first call, then returns its records one at a time.
#[deprecated(note = "use History::from_reader: a completion may refine its invocation")]
pub struct Reader<R> {
    input: Option<R>,
    file: String,
    records: vec::IntoIter<Record>,
    error: Option<ReadError>,
    truncated: bool,
    notes: Vec<String>,
}

impl<R: BufRead> Reader<R> {
    pub fn new(input: R, file: impl Into<String>) -> Self {
        Self {
            input: Some(input),
            file: file.into(),
            records: Vec::new().into_iter(),
            error: None,
            truncated: false,
            notes: Vec::new(),
        }
    }

    /// Returns whether the file ended in the middle of a line. Valid once [`read`](Self::read) has returned `None`.
    pub fn truncated(&self) -> bool {
        self.truncated
    }

    /// Returns warnings about ignored input, one sentence each.
    pub fn notes(&self) -> Vec<String> {
        self.notes.clone()
    }

    /// Returns the next record, or `None` at the end.
    pub fn read(&mut self) -> Result<Option<Record>, ReadError> {
        if let Some(input) = self.input.take() {
            let (history, notes, error) = read_part(input, &self.file);
            let header = history.header.map(Record::Header).into_iter();
            let events = history.events.into_iter().map(Record::Event);
            let mut records: Vec<Record> = header.chain(events).collect();
            records.extend(history.nemesis.into_iter().map(Record::Nemesis));
            records.sort_by_key(|record| match record {
                Record::Header(_) => None,
                Record::Event(event) => Some(event.index),
                Record::Nemesis(event) => Some(event.index),
            });
            self.records = records.into_iter();
            (self.truncated, self.notes, self.error) = (history.truncated, notes, error);
        }
        match self.records.next() {
            None => self.error.take().map_or(Ok(None), Err),
            record => Ok(record),
        }
    }
}
