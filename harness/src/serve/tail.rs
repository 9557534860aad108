//! Follows runs in progress. Each poll continues where the previous one stopped and reads a bounded amount.

use super::store::{Id, Name, Store};
use parking_lot::Mutex;
use results::web::follow::Follow;
use std::collections::HashMap;
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::sync::Arc;
use std::time::Instant;

/// Maximum number of bytes to read from one file in one poll.
const MAX_POLL_BYTES: u64 = 32 << 20;
/// Maximum length of an incomplete line to buffer. No run writes longer lines.
const MAX_LINE_BYTES: usize = 1 << 20;
/// Maximum number of runs to follow at once. The least recently used one is evicted.
const MAX_RUNS: usize = 8;

/// The runs that are being followed.
#[derive(Default)]
pub struct Tails(Mutex<HashMap<Id, Followed>>);

/// The time at which a run was last accessed, and its read state.
type Followed = (Instant, Arc<Mutex<Tail>>);

/// The read state of one run.
#[derive(Default)]
pub struct Tail {
    pub follow: Follow,
    pub history_bytes: u64,
    history: Reader,
    faults: Reader,
}

#[derive(Default)]
struct Reader {
    offset: u64,
    /// The last line, if it is still incomplete.
    partial_line: Vec<u8>,
}

impl Tails {
    pub fn get(&self, id: &Id) -> Arc<Mutex<Tail>> {
        let mut tails = self.0.lock();
        if !tails.contains_key(id) && tails.len() >= MAX_RUNS {
            let oldest = tails
                .iter()
                .min_by_key(|(_, (last_access, _))| *last_access);
            if let Some(oldest) = oldest.map(|(id, _)| id.clone()) {
                tails.remove(&oldest);
            }
        }
        let (last_access, tail) = tails
            .entry(id.clone())
            .or_insert_with(|| (Instant::now(), Arc::default()));
        *last_access = Instant::now();
        tail.clone()
    }
}

impl Tail {
    /// Reads what has been appended since the last poll.
    pub fn poll(&mut self, store: &Store, id: &Id) -> io::Result<()> {
        let (follow, history, faults) = (&mut self.follow, &mut self.history, &mut self.faults);
        self.history_bytes = history.read(store, id, "history.jsonl", |line| follow.event(line))?;
        faults.read(store, id, "faults.jsonl", |line| follow.fault(line))?;
        Ok(())
    }

    pub fn history_read(&self) -> u64 {
        self.history.offset
    }
}

impl Reader {
    /// Calls `line` for each new complete line. Returns the length of the file.
    fn read(
        &mut self,
        store: &Store,
        id: &Id,
        name: &str,
        mut line: impl FnMut(&[u8]),
    ) -> io::Result<u64> {
        let name = Name::parse(name).expect("the files of a run have valid names");
        let (mut file, metadata) = match store.open(id, &name) {
            Ok(opened) => opened,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(0),
            Err(error) => return Err(error),
        };
        file.seek(SeekFrom::Start(self.offset))?;
        let mut buffer = std::mem::take(&mut self.partial_line);
        self.offset += file.take(MAX_POLL_BYTES).read_to_end(&mut buffer)? as u64;
        let complete_len = buffer
            .iter()
            .rposition(|byte| *byte == b'\n')
            .map_or(0, |at| at + 1);
        buffer[..complete_len]
            .split(|byte| *byte == b'\n')
            .filter(|text| !text.is_empty())
            .for_each(&mut line);
        if buffer.len() - complete_len <= MAX_LINE_BYTES {
            self.partial_line = buffer.split_off(complete_len);
        }
        Ok(metadata.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write as _;

    #[test]
    fn a_line_is_counted_once_it_is_complete() {
        let tmp = tempfile::tempdir().unwrap();
        let run = tmp.path().join("test/r1");
        std::fs::create_dir_all(&run).unwrap();
        let store = Store::new(tmp.path().to_owned());
        let id = Id::parse("test/r1").unwrap();
        let mut tail = Tail::default();
        tail.poll(&store, &id).unwrap();
        let mut file = std::fs::File::create(run.join("history.jsonl")).unwrap();
        let mut append_and_count = |text: &str| {
            file.write_all(text.as_bytes()).unwrap();
            tail.poll(&store, &id).unwrap();
            tail.follow.ok
        };
        assert_eq!(
            append_and_count("{\"process\":1,\"time\":5,\"type\":\"ok\",\"f\":\"re"),
            0
        );
        assert_eq!(append_and_count("ad\"}\n{\"process\":2,"), 1);
        assert_eq!(append_and_count("\"time\":6,\"type\":\"ok\"}\n"), 2);
        assert_eq!(append_and_count(""), 2);
    }

    #[test]
    fn only_a_few_runs_are_followed_at_a_time() {
        let tails = Tails::default();
        for n in 0..20 {
            tails.get(&Id::parse(&format!("test/r{n}")).unwrap());
        }
        assert_eq!(tails.0.lock().len(), MAX_RUNS);
    }
}
