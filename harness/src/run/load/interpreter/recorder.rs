//! Writes the history to disk during the run.
//!
//! The scheduler encodes events into blocks, and a separate thread writes them to `history.jsonl`, so a slow disk does
//! not delay operations. A block is flushed when it is full or [`FLUSH_EVERY`] old, even if no further event arrives
//! ([`Recorder::due`]). That bounds what is lost if the harness is killed. The history is also kept in memory and
//! returned at the end.

use super::NemesisNote;
use crate::exit::{Failure, Result};
use checker::history::jsonl;
use checker::history::{Header, NemesisEvent};
use checker::{Event, History, Op, Phase, ProcessId};
use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

const BLOCK_BYTES: usize = 64 << 10;
const FLUSH_EVERY: Duration = Duration::from_millis(200);
/// Maximum number of blocks queued for the disk before the scheduler blocks.
const MAX_QUEUED_BLOCKS: usize = 256;

/// Receives each event for online checking. It returns false to unsubscribe.
type Subscriber = Box<dyn Fn(&Event) -> bool + Send>;

pub struct Recorder {
    history: History,
    writer: jsonl::Writer<Blocks>,
    thread: Option<JoinHandle<io::Result<()>>>,
    path: PathBuf,
    last_time: u64,
    next_index: u64,
    /// When the buffered events must be flushed, or `None` if there are none.
    due: Option<Instant>,
    subscriber: Option<Subscriber>,
}

impl Recorder {
    /// Creates the file, starts the writer thread, and sends it the header.
    pub fn create(path: &Path, header: Header) -> Result<Self> {
        let file = File::create(path).map_err(|error| at(path, error))?;
        let (blocks, queue) = sync_channel(MAX_QUEUED_BLOCKS);
        let thread = std::thread::Builder::new()
            .name("history".into())
            .spawn(move || write_blocks(file, &queue))
            .map_err(|error| {
                Failure::harness(format!("cannot start the history writer thread: {error}"))
            })?;
        let blocks = Blocks {
            block: Vec::with_capacity(BLOCK_BYTES),
            blocks,
        };
        let history = History {
            header: Some(header.clone()),
            ..History::default()
        };
        let writer = jsonl::Writer::new(blocks, &header).map_err(|error| at(path, error))?;
        let mut recorder = Self {
            history,
            writer,
            thread: Some(thread),
            path: path.to_owned(),
            last_time: 0,
            next_index: 0,
            due: None,
            subscriber: None,
        };
        recorder.flush()?;
        Ok(recorder)
    }

    /// Passes every further client event to `subscriber`, until it returns false.
    pub fn subscribe(&mut self, subscriber: impl Fn(&Event) -> bool + Send + 'static) {
        self.subscriber = Some(Box::new(subscriber));
    }

    /// Appends a client's event. Times never decrease: if the event's time is earlier than that of the previous event,
    /// it gets the previous event's time.
    pub fn event(&mut self, time: u64, process: ProcessId, phase: Phase, op: Op) -> Result<Event> {
        let (index, time) = self.stamp(time);
        let event = Event {
            index,
            time,
            process,
            phase,
            op,
        };
        let written = self.writer.append(&event);
        written.or_else(|error| self.failed(error))?;
        // The online checker unsubscribes when it has reached a verdict or given up.
        self.subscriber.take_if(|subscriber| !subscriber(&event));
        self.history.events.push(event.clone());
        self.flush_if_due()?;
        Ok(event)
    }

    pub fn nemesis(&mut self, note: NemesisNote) -> Result<()> {
        let (index, time) = self.stamp(note.time);
        let event = NemesisEvent {
            index,
            time,
            f: note.f,
            value: note.value,
        };
        let written = self.writer.append_nemesis(&event);
        written.or_else(|error| self.failed(error))?;
        self.history.nemesis.push(event);
        self.flush_if_due()
    }

    /// Returns when [`Recorder::flush_if_due`] must be called next, unless an event is recorded first.
    pub fn due(&self) -> Option<Instant> {
        self.due
    }

    /// Flushes the buffered events if they are due.
    pub fn flush_if_due(&mut self) -> Result<()> {
        let now = Instant::now();
        if *self.due.get_or_insert(now + FLUSH_EVERY) <= now {
            self.flush()
        } else {
            Ok(())
        }
    }

    /// Sends the buffered events to the writer thread.
    pub fn flush(&mut self) -> Result<()> {
        self.due = None;
        let flushed = self.writer.flush();
        flushed.or_else(|error| self.failed(error))
    }

    /// Closes the file and returns the history. All events are synced to disk when this returns.
    pub fn finish(mut self) -> Result<History> {
        self.flush()?;
        let thread = self.thread.take();
        drop(self.writer);
        join(thread).map_err(|error| at(&self.path, error))?;
        Ok(self.history)
    }

    fn stamp(&mut self, time: u64) -> (u64, u64) {
        self.last_time = self.last_time.max(time);
        let index = self.next_index;
        self.next_index += 1;
        (index, self.last_time)
    }

    /// Returns the error that stopped the writer thread, or else `error`.
    fn failed(&mut self, error: io::Error) -> Result<()> {
        let cause = join(self.thread.take()).err().unwrap_or(error);
        Err(at(&self.path, cause))
    }
}

fn at(path: &Path, error: io::Error) -> Failure {
    Failure::harness(format!(
        "{}: {error}; the events recorded so far are kept",
        path.display()
    ))
}

fn join(thread: Option<JoinHandle<io::Result<()>>>) -> io::Result<()> {
    match thread.map(JoinHandle::join) {
        Some(Ok(written)) => written,
        Some(Err(_)) => Err(io::Error::other("the writing thread panicked")),
        None => Ok(()),
    }
}

fn write_blocks(mut file: File, queue: &Receiver<Vec<u8>>) -> io::Result<()> {
    for block in queue {
        file.write_all(&block)?;
    }
    file.sync_all()
}

/// Buffers bytes and sends them to the writer thread in blocks.
struct Blocks {
    block: Vec<u8>,
    blocks: SyncSender<Vec<u8>>,
}

impl Write for Blocks {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.block.extend_from_slice(bytes);
        if self.block.len() >= BLOCK_BYTES {
            self.flush()?;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        if self.block.is_empty() {
            return Ok(());
        }
        let block = std::mem::replace(&mut self.block, Vec::with_capacity(BLOCK_BYTES));
        self.blocks
            .send(block)
            .map_err(|_| io::ErrorKind::BrokenPipe.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Waits until the writer thread has written `wanted` lines or a timeout expires, and returns the number of lines.
    fn lines(path: &Path, min_lines: usize) -> usize {
        let end = Instant::now() + Duration::from_secs(20);
        loop {
            let text = std::fs::read_to_string(path).unwrap();
            let lines = text.lines().count();
            if lines >= min_lines || Instant::now() > end {
                return lines;
            }
            std::thread::yield_now();
        }
    }

    #[test]
    fn a_single_event_is_flushed_without_further_events() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("history.jsonl");
        let header = Header {
            version: 1,
            workload: "register".into(),
            model: "register".into(),
        };
        let mut recorder = Recorder::create(&path, header).unwrap();
        assert_eq!(recorder.due(), None);
        let op = Op::Read { key: 1.into() };
        recorder.event(5, ProcessId(0), Phase::Invoke, op).unwrap();
        let due = recorder.due().expect("an event is buffered");
        assert!(due <= Instant::now() + FLUSH_EVERY);
        // The interpreter does the same while it is idle.
        while recorder.due().is_some() {
            recorder.flush_if_due().unwrap();
            std::thread::yield_now();
        }
        assert_eq!(lines(&path, 2), 2);
    }
}
