//! The log and the vote. Every call is atomic and durable when it returns, so only openraft's order of calls can be wrong.

use crate::{Types, disk};
use openraft::storage::{IOFlushed, RaftLogStorage};
use openraft::type_config::alias::{EntryOf, LogIdOf, VoteOf};
use openraft::{LogState, RaftLogReader};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::Result;
use std::ops::RangeBounds;
use std::sync::Arc;

#[derive(Serialize, Deserialize)]
enum Record {
    Entry(EntryOf<Types>),
    Committed(Option<LogIdOf<Types>>),
    Purged(Option<LogIdOf<Types>>),
}

#[derive(Default)]
struct Content {
    entries: BTreeMap<u64, EntryOf<Types>>,
    committed: Option<LogIdOf<Types>>,
    purged: Option<LogIdOf<Types>>,
    vote: Option<VoteOf<Types>>,
}

impl Content {
    fn apply(&mut self, records: Vec<Record>) {
        for record in records {
            match record {
                Record::Entry(entry) => drop(self.entries.insert(entry.log_id.index, entry)),
                Record::Committed(id) => self.committed = id,
                Record::Purged(id) => self.purged = id,
            }
        }
    }

    fn rewrite(&self, reason: &str) -> File {
        let mut records = vec![
            Record::Purged(self.purged),
            Record::Committed(self.committed),
        ];
        records.extend(self.entries.values().cloned().map(Record::Entry));
        disk::replace("log", reason, &records)
    }
}

pub struct Log {
    file: File,
    content: Arc<Mutex<Content>>,
}

pub struct Reader(Arc<Mutex<Content>>);

impl Log {
    pub fn open() -> Result<Self> {
        let mut content = Content::default();
        content.apply(disk::read("log")?);
        content.vote = disk::read("vote")?.pop();
        // This drops a torn tail, and syncs whatever a killed server had only written or renamed.
        let file = content.rewrite("open");
        Ok(Self {
            file,
            content: Arc::new(Mutex::new(content)),
        })
    }

    fn write(&mut self, records: Vec<Record>) {
        disk::append(&mut self.file, &records);
        self.content.lock().apply(records);
    }
}

impl RaftLogReader<Types> for Reader {
    async fn try_get_log_entries<R: RangeBounds<u64> + Send>(
        &mut self,
        range: R,
    ) -> Result<Vec<EntryOf<Types>>> {
        Ok(self
            .0
            .lock()
            .entries
            .range(range)
            .map(|(_, entry)| entry.clone())
            .collect())
    }

    async fn read_vote(&mut self) -> Result<Option<VoteOf<Types>>> {
        Ok(self.0.lock().vote)
    }
}

impl RaftLogStorage<Types> for Log {
    type LogReader = Reader;

    async fn get_log_reader(&mut self) -> Reader {
        Reader(self.content.clone())
    }

    async fn get_log_state(&mut self) -> Result<LogState<Types>> {
        let content = self.content.lock();
        let last = content
            .entries
            .values()
            .next_back()
            .map(|entry| entry.log_id);
        Ok(LogState {
            last_purged_log_id: content.purged,
            last_log_id: last.or(content.purged),
        })
    }

    async fn save_vote(&mut self, vote: &VoteOf<Types>) -> Result<()> {
        disk::replace("vote", "vote", &[vote]);
        self.content.lock().vote = Some(*vote);
        Ok(())
    }

    async fn save_committed(&mut self, id: Option<LogIdOf<Types>>) -> Result<()> {
        self.write(vec![Record::Committed(id)]);
        Ok(())
    }

    async fn read_committed(&mut self) -> Result<Option<LogIdOf<Types>>> {
        Ok(self.content.lock().committed)
    }

    async fn append<I: IntoIterator<Item = EntryOf<Types>> + Send>(
        &mut self,
        entries: I,
        flushed: IOFlushed<Types>,
    ) -> Result<()> {
        self.write(entries.into_iter().map(Record::Entry).collect());
        flushed.io_completed(Ok(()));
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogIdOf<Types>>) -> Result<()> {
        let mut content = self.content.lock();
        content
            .entries
            .retain(|index, _| last.is_some_and(|last| *index <= last.index));
        self.file = content.rewrite("truncate");
        Ok(())
    }

    async fn purge(&mut self, last: LogIdOf<Types>) -> Result<()> {
        let mut content = self.content.lock();
        content.entries.retain(|index, _| *index > last.index);
        content.purged = Some(last);
        self.file = content.rewrite("purge");
        Ok(())
    }
}
