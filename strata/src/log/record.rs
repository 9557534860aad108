//! The on-disk format of a segment.
//!
//! ```text
//! header   "STRATLOG" | version u32 | segment number u64 | crc32c u32
//! record   payload length u32 | crc32c u32 | kind u8 | term u64 | index u64 | time u64 | synced u64 | payload
//! ```
//! All numbers are little-endian. A record's checksum is seeded with its segment's number, so data from another segment
//! is never accepted. `time` is the Unix time in milliseconds. `synced` is the length of the segment that was known to
//! be durable when the record was written.

use crate::types::{Entry, EntryKind, HardState, Index, ServerId, ShardId, Term};
use bytes::{Buf, BufMut};
use std::sync::Arc;

/// The format version that is written. Version 2 added the add and transaction commands. Version 3 added registered
/// sessions, and sessions that outlive their cached responses.
pub(crate) const VERSION: u32 = 3;
/// The format version of a log with several shards. Version 5 added global snapshots.
pub(crate) const SHARDED_VERSION: u32 = 5;
const OLDEST_SHARDED_VERSION: u32 = 4;
/// The oldest readable version. Its records have the same meaning in all later versions.
pub(crate) const OLDEST_VERSION: u32 = 1;
const MAGIC: &[u8; 8] = b"STRATLOG";
pub(crate) const HEADER_LEN: usize = 24;
pub(crate) const RECORD_LEN: usize = 41;
/// Maximum payload length. A longer one is treated as corrupt.
const MAX_PAYLOAD: usize = 64 << 20;

pub struct Header {
    pub number: u64,
    /// Whether its records belong to several shards.
    pub sharded: bool,
}

/// Why a segment can't be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HeaderError {
    #[error("bad segment header")]
    Unsound,
    #[error("unsupported version {0} (supported: {OLDEST_VERSION} to {SHARDED_VERSION})")]
    Version(u32),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Record {
    Entry(Entry),
    HardState(HardState),
    /// The log restarts after this index, because an installed snapshot replaced the earlier entries.
    Mark {
        index: Index,
        term: Term,
    },
    /// The position before the segment's first entry.
    Base {
        index: Index,
        term: Term,
    },
    /// An empty record that only proves that the preceding data was synced.
    Synced,
    /// The following records belong to this shard, up to the next such record or the end of the segment. A segment
    /// starts with the first shard.
    Shard(ShardId),
}

/// A record with its framing fields.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Framed {
    pub record: Record,
    pub time_ms: u64,
    pub synced: u64,
    /// Length of the whole record in bytes.
    pub len: usize,
}

impl Header {
    pub fn encode(&self) -> Vec<u8> {
        let mut out = MAGIC.to_vec();
        let version = if self.sharded {
            SHARDED_VERSION
        } else {
            VERSION
        };
        out.put_u32_le(version);
        out.put_u64_le(self.number);
        out.put_u32_le(crc32c::crc32c(&out));
        out
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, HeaderError> {
        let header = bytes.get(..HEADER_LEN).ok_or(HeaderError::Unsound)?;
        let (content, mut crc) = header.split_at(HEADER_LEN - 4);
        let mut rest = content.strip_prefix(MAGIC).ok_or(HeaderError::Unsound)?;
        if crc32c::crc32c(content) != crc.get_u32_le() {
            return Err(HeaderError::Unsound);
        }
        match rest.get_u32_le() {
            version @ OLDEST_VERSION..=SHARDED_VERSION => Ok(Self {
                number: rest.get_u64_le(),
                sharded: version >= OLDEST_SHARDED_VERSION,
            }),
            version => Err(HeaderError::Version(version)),
        }
    }
}

impl Record {
    pub fn encode(&self, segment: u64, time_ms: u64, synced: u64, out: &mut Vec<u8>) {
        let vote_and_commit;
        let (kind, term, index, payload): (u8, u64, u64, &[u8]) = match self {
            Record::Entry(entry) => (entry.kind.code(), entry.term, entry.index, &entry.data),
            Record::HardState(state) => {
                vote_and_commit = state.vote.map_or(0, |vote| vote.0).to_le_bytes();
                (3, state.term, state.commit, &vote_and_commit)
            }
            Record::Mark { index, term } => (4, *term, *index, &[]),
            Record::Base { index, term } => (5, *term, *index, &[]),
            Record::Synced => (7, 0, 0, &[]),
            Record::Shard(shard) => (8, 0, shard.0.into(), &[]),
        };
        let start = out.len();
        out.put_u32_le(payload.len() as u32);
        out.put_u32_le(0);
        out.push(kind);
        for number in [term, index, time_ms, synced] {
            out.put_u64_le(number);
        }
        out.extend_from_slice(payload);
        let crc = checksum(segment, &out[start..]);
        out[start + 4..start + 8].copy_from_slice(&crc.to_le_bytes());
    }

    /// Decodes the record at the start of `bytes`, if it is valid.
    pub fn decode(segment: u64, bytes: &[u8]) -> Option<Framed> {
        let mut head = bytes.get(..RECORD_LEN)?;
        let (payload_len, crc) = (head.get_u32_le() as usize, head.get_u32_le());
        let (kind, term, index) = (head.get_u8(), head.get_u64_le(), head.get_u64_le());
        let (time_ms, synced) = (head.get_u64_le(), head.get_u64_le());
        if payload_len > MAX_PAYLOAD || !(1..=8).contains(&kind) {
            return None;
        }
        let whole = bytes.get(..RECORD_LEN + payload_len)?;
        if checksum(segment, whole) != crc {
            return None;
        }
        let payload = &whole[RECORD_LEN..];
        let record = match kind {
            3 => {
                let vote = u64::from_le_bytes(payload.try_into().ok()?);
                let vote = (vote != 0).then_some(ServerId(vote));
                Record::HardState(HardState {
                    term,
                    vote,
                    commit: index,
                })
            }
            4 => Record::Mark { index, term },
            5 => Record::Base { index, term },
            7 => Record::Synced,
            8 => Record::Shard(ShardId(index.try_into().ok()?)),
            kind => Record::Entry(Entry {
                term,
                index,
                kind: EntryKind::from_code(kind)?,
                data: Arc::from(payload),
            }),
        };
        Some(Framed {
            record,
            time_ms,
            synced,
            len: whole.len(),
        })
    }
}

/// Computes the checksum of a record, excluding the checksum field and seeded with the segment's number.
fn checksum(segment: u64, whole: &[u8]) -> u32 {
    let crc = crc32c::crc32c(&segment.to_le_bytes());
    let crc = crc32c::crc32c_append(crc, &whole[..4]);
    crc32c::crc32c_append(crc, &whole[8..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_flipped_bit_of_a_record_goes_unnoticed() {
        let entry = Entry {
            term: 3,
            index: 9,
            kind: EntryKind::Command,
            data: Arc::from(*b"payload"),
        };
        let mut bytes = Vec::new();
        Record::Entry(entry.clone()).encode(7, 1, 24, &mut bytes);
        assert_eq!(
            Record::decode(7, &bytes).unwrap().record,
            Record::Entry(entry)
        );
        assert_eq!(
            Record::decode(8, &bytes),
            None,
            "a record of another segment"
        );
        for bit in 0..bytes.len() * 8 {
            let mut broken = bytes.clone();
            broken[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(Record::decode(7, &broken), None, "bit {bit}");
        }
    }
}
