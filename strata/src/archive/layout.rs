//! The names of an archive's objects.
//!
//! ```text
//! <cluster>/shard-0000/manifest/000000000017
//! <cluster>/shard-0000/checkpoint/L0-000000001000-000000001600-1f3a5b7c.0000000005.00000    part 0, archived in term 5
//! <cluster>/shard-0000/log/00000000000000001601-00000000000000001650.0000000005            entries 1601 to 1650
//! <cluster>/shard-0001/log/00000000000000000071-00000000000000000080.0000000005.1766304000000
//!                                              likewise, with a global snapshot's cut before the first entry
//! <cluster>/shard-0000/joined/00000000000000000002/00000000000000000002-00000000000000001600.0000000005.0.1766304000000
//!                                              merged chunks, with their last term, snapshot and time
//! <cluster>/servers                            the servers' peer addresses
//! kept/<name>/                                 a named restore point
//! ```
//! Two leaders may archive the same entries in different chunks. The entries are committed, so they are identical.

use crate::types::{ClusterId, Index, Term};

/// The directory of a shard in the archive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shard(String);

/// A log chunk, as described by its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogChunk {
    pub first: Index,
    pub last: Index,
    /// The term of the leader that archived it.
    pub term: Term,
    /// The global snapshot whose cut immediately precedes this chunk, or 0 if there is none.
    pub snapshot: u64,
}

/// A log object: either one chunk or several merged chunks.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogObject {
    /// The range of entries. For a merged object, the term and snapshot are the highest of its chunks.
    pub span: LogChunk,
    /// The latest time of any chunk in a merged object, or `None` for a single chunk.
    pub latest_ms: Option<u64>,
    /// The object's full name, including its directory.
    pub name: String,
}

impl LogObject {
    pub fn joined(directory: &str, span: LogChunk, latest_ms: u64) -> Self {
        Self {
            span,
            latest_ms: Some(latest_ms),
            name: format!("{directory}/{}.{}.{latest_ms}", span.stem(), span.snapshot),
        }
    }

    pub(crate) fn parse_joined(directory: &str, name: &str) -> Option<Self> {
        let (span, latest_ms) = name.rsplit_once('.')?;
        Some(Self::joined(
            directory,
            LogChunk::parse(span)?,
            latest_ms.parse().ok()?,
        ))
    }
}

impl Shard {
    pub fn new(cluster: ClusterId, shard: u32) -> Self {
        Self(format!("{cluster}/shard-{shard:04}"))
    }

    pub(crate) fn manifests(&self) -> String {
        format!("{}/manifest", self.0)
    }

    pub fn manifest(&self, number: u64) -> String {
        format!("{}/{number:012}", self.manifests())
    }

    pub fn checkpoints(&self) -> String {
        format!("{}/checkpoint", self.0)
    }

    pub fn part(&self, file: &str, term: Term, part: usize) -> String {
        format!("{}/{}{part:05}", self.checkpoints(), parts(file, term))
    }

    pub fn log(&self) -> String {
        format!("{}/log", self.0)
    }

    pub fn joined(&self) -> String {
        format!("{}/joined", self.0)
    }

    pub fn object(&self, chunk: LogChunk) -> LogObject {
        LogObject {
            span: chunk,
            latest_ms: None,
            name: self.chunk(chunk),
        }
    }

    pub fn chunk(&self, chunk: LogChunk) -> String {
        let name = format!("{}/{}", self.log(), chunk.stem());
        match chunk.snapshot {
            0 => name,
            snapshot => format!("{name}.{snapshot}"),
        }
    }
}

/// Returns the name prefix of a checkpoint file's parts. `file` is its name in a data directory.
pub fn parts(file: &str, term: Term) -> String {
    let name = file.rsplit('/').next().unwrap_or(file);
    let stem = name.strip_suffix(".ckp").unwrap_or(name);
    format!("{stem}.{term:010}.")
}

/// The term in which a part was archived.
pub(crate) fn term_of_part(name: &str) -> Option<Term> {
    name.rsplit('.').nth(1)?.parse().ok()
}

impl LogChunk {
    /// Returns the first part of the chunk's name.
    fn stem(&self) -> String {
        format!("{:020}-{:020}.{:010}", self.first, self.last, self.term)
    }
    /// Returns the number and last entry of the global snapshot that precedes this chunk, if any.
    pub(super) fn cut(&self) -> Option<(u64, Index)> {
        (self.snapshot > 0).then(|| (self.snapshot, self.first.saturating_sub(1)))
    }

    /// Parses a chunk's name, without its directory.
    pub fn parse(name: &str) -> Option<Self> {
        let (entries, rest) = name.split_once('.')?;
        let (first, last) = entries.split_once('-')?;
        let (term, snapshot) = rest.split_once('.').unwrap_or((rest, "0"));
        Some(Self {
            first: first.parse().ok()?,
            last: last.parse().ok()?,
            term: term.parse().ok()?,
            snapshot: snapshot.parse().ok()?,
        })
    }
}

/// Parses a manifest's number from its name, without its directory.
pub fn number(name: &str) -> Option<u64> {
    name.parse().ok()
}

/// Returns the chunks that continue from a state at `tip`, in order, up to the first gap. Redundant chunks are omitted.
pub fn run(tip: Index, mut chunks: Vec<LogChunk>) -> Vec<LogChunk> {
    // Among chunks with the same first entry, the longest sorts last and replaces the others.
    chunks.sort();
    let mut run: Vec<LogChunk> = Vec::new();
    let mut end = tip;
    for chunk in chunks {
        if chunk.last <= end {
            continue;
        }
        if chunk.first > end + 1 {
            break;
        }
        if run.last().is_some_and(|before| before.first == chunk.first) {
            run.pop();
        }
        end = chunk.last;
        run.push(chunk);
    }
    run
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chunk(first: Index, last: Index) -> LogChunk {
        LogChunk {
            first,
            last,
            term: 3,
            snapshot: 0,
        }
    }

    #[test]
    fn object_names_round_trip() {
        let shard = Shard::new(ClusterId(0xab), 7);
        let name = shard.chunk(chunk(5, 9));
        assert_eq!(
            name,
            "00000000000000ab/shard-0007/log/00000000000000000005-00000000000000000009.0000000003"
        );
        assert_eq!(
            LogChunk::parse(name.rsplit('/').next().unwrap()),
            Some(chunk(5, 9))
        );
        let cut = LogChunk {
            snapshot: 17,
            ..chunk(5, 9)
        };
        let name = shard.chunk(cut);
        assert_eq!(LogChunk::parse(name.rsplit('/').next().unwrap()), Some(cut));
        let part = shard.part("checkpoint/F-0-9-abc.ckp", 4, 2);
        assert!(part.ends_with("/checkpoint/F-0-9-abc.0000000004.00002"));
        assert_eq!(term_of_part(&part), Some(4));
        assert_eq!(number("000000000017"), Some(17));
        assert_eq!(LogChunk::parse("notes.txt"), None);
    }

    #[test]
    fn a_run_of_chunks_ends_at_the_first_gap_and_omits_redundant_ones() {
        let chunks = vec![
            chunk(31, 40),
            chunk(1, 10),
            chunk(11, 12),
            chunk(11, 20),
            chunk(15, 25),
            chunk(16, 18),
        ];
        assert_eq!(run(10, chunks.clone()), [chunk(11, 20), chunk(15, 25)]);
        assert_eq!(
            run(4, chunks.clone()),
            [chunk(1, 10), chunk(11, 20), chunk(15, 25)]
        );
        assert_eq!(run(30, chunks.clone()), [chunk(31, 40)]);
        assert_eq!(run(40, chunks), []);
    }
}
