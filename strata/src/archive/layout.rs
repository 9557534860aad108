//! The names of an archive's objects.
//!
//! ```text
//! <cluster>/shard-0000/manifest/000000000017
//! <cluster>/shard-0000/checkpoint/L0-000000001000-000000001600-1f3a5b7c.0000000005.00000    part 0, archived in term 5
//! <cluster>/shard-0000/log/00000000000000001601-00000000000000001650.0000000005            entries 1601 to 1650
//! <cluster>/shard-0001/log/00000000000000000071-00000000000000000080.0000000005.1766304000000
//!                                              the same, and a global snapshot cuts the log before the first of them
//! <cluster>/shard-0000/joined/00000000000000000002/00000000000000000002-00000000000000001600.0000000005.0.1766304000000
//!                                              pieces in one object, with their last term, snapshot and time
//! <cluster>/servers                            where its servers are
//! kept/<name>/                                 a named restore point
//! ```
//! Two leaders may archive the same entries, in other pieces: they are committed, so they are the same.

use crate::types::{ClusterId, Index, Term};

/// The folder of a shard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shard(String);

#[deprecated(note = "it is called LogPiece")]
pub type Piece = LogPiece;

/// A piece of the log, by its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogPiece {
    pub first: Index,
    pub last: Index,
    /// Of the leader that archived it.
    pub term: Term,
    /// The global snapshot that cuts the log before it; 0: none.
    pub snapshot: u64,
}

/// An object of the log: one piece, or several that were joined.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogObject {
    /// Of joined ones: from the first entry to the last, and the highest term and snapshot.
    pub span: LogPiece,
    /// Of joined ones: the latest time of any.
    pub latest_ms: Option<u64>,
    /// With its folder.
    pub name: String,
}

impl LogObject {
    pub fn joined(folder: &str, span: LogPiece, latest_ms: u64) -> Self {
        Self {
            span,
            latest_ms: Some(latest_ms),
            name: format!("{folder}/{}.{}.{latest_ms}", span.stem(), span.snapshot),
        }
    }

    pub fn parse_joined(folder: &str, name: &str) -> Option<Self> {
        let (span, latest_ms) = name.rsplit_once('.')?;
        Some(Self::joined(
            folder,
            LogPiece::parse(span)?,
            latest_ms.parse().ok()?,
        ))
    }
}

impl Shard {
    pub fn of(cluster: ClusterId, shard: u32) -> Self {
        Self(format!("{cluster}/shard-{shard:04}"))
    }

    pub fn manifests(&self) -> String {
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

    pub fn object(&self, piece: LogPiece) -> LogObject {
        LogObject {
            span: piece,
            latest_ms: None,
            name: self.piece(piece),
        }
    }

    pub fn piece(&self, piece: LogPiece) -> String {
        let name = format!("{}/{}", self.log(), piece.stem());
        match piece.snapshot {
            0 => name,
            snapshot => format!("{name}.{snapshot}"),
        }
    }
}

/// What the names of a file's parts begin with. `file` is the name in a data folder.
pub fn parts(file: &str, term: Term) -> String {
    let name = file.rsplit('/').next().unwrap_or(file);
    let stem = name.strip_suffix(".ckp").unwrap_or(name);
    format!("{stem}.{term:010}.")
}

/// The term in which a part was archived.
pub fn term_of_part(name: &str) -> Option<Term> {
    name.rsplit('.').nth(1)?.parse().ok()
}

impl LogPiece {
    /// What its name begins with.
    fn stem(&self) -> String {
        format!("{:020}-{:020}.{:010}", self.first, self.last, self.term)
    }
    /// The global snapshot before it, and the last entry of that.
    pub(super) fn cut(&self) -> Option<(u64, Index)> {
        (self.snapshot > 0).then(|| (self.snapshot, self.first.saturating_sub(1)))
    }

    /// Reads a name without its folder.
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

/// The number of a manifest, from its name without the folder.
pub fn number(name: &str) -> Option<u64> {
    name.parse().ok()
}

/// The pieces that lead on from a state at `tip`, in order, none of them in vain. They end before the first gap.
pub fn run(tip: Index, mut pieces: Vec<LogPiece>) -> Vec<LogPiece> {
    // Of those that begin at the same entry the longest comes last, and takes the place of the others.
    pieces.sort();
    let mut run: Vec<LogPiece> = Vec::new();
    let mut end = tip;
    for piece in pieces {
        if piece.last <= end {
            continue;
        }
        if piece.first > end + 1 {
            break;
        }
        if run.last().is_some_and(|before| before.first == piece.first) {
            run.pop();
        }
        end = piece.last;
        run.push(piece);
    }
    run
}

#[cfg(test)]
mod tests {
    use super::*;

    fn piece(first: Index, last: Index) -> LogPiece {
        LogPiece {
            first,
            last,
            term: 3,
            snapshot: 0,
        }
    }

    #[test]
    fn names_are_read_as_they_are_written() {
        let shard = Shard::of(ClusterId(0xab), 7);
        let name = shard.piece(piece(5, 9));
        assert_eq!(
            name,
            "00000000000000ab/shard-0007/log/00000000000000000005-00000000000000000009.0000000003"
        );
        assert_eq!(
            LogPiece::parse(name.rsplit('/').next().unwrap()),
            Some(piece(5, 9))
        );
        let cut = LogPiece {
            snapshot: 17,
            ..piece(5, 9)
        };
        let name = shard.piece(cut);
        assert_eq!(LogPiece::parse(name.rsplit('/').next().unwrap()), Some(cut));
        let part = shard.part("checkpoint/F-0-9-abc.ckp", 4, 2);
        assert!(part.ends_with("/checkpoint/F-0-9-abc.0000000004.00002"));
        assert_eq!(term_of_part(&part), Some(4));
        assert_eq!(number("000000000017"), Some(17));
        assert_eq!(LogPiece::parse("notes.txt"), None);
    }

    #[test]
    fn a_run_of_the_log_ends_at_the_first_gap_and_reads_nothing_twice() {
        let pieces = vec![
            piece(31, 40),
            piece(1, 10),
            piece(11, 12),
            piece(11, 20),
            piece(15, 25),
            piece(16, 18),
        ];
        assert_eq!(run(10, pieces.clone()), [piece(11, 20), piece(15, 25)]);
        assert_eq!(
            run(4, pieces.clone()),
            [piece(1, 10), piece(11, 20), piece(15, 25)]
        );
        assert_eq!(run(30, pieces.clone()), [piece(31, 40)]);
        assert_eq!(run(40, pieces), []);
    }
}
