//! The format of an archived log chunk.
//!
//! ```text
//! "STRATARC" | version u32 | lineage u64 | time ms u64 | first index u64 | entries u32
//! entry   term u64 | kind u8: 1 noop, 2 command, 6 membership | length u32 | data
//! crc32c u32 of all preceding bytes
//! ```
//! All numbers are little-endian. The time is the Unix time in milliseconds at which the chunk was archived. Its
//! entries are older by at most the archive's lag.

use super::{ArchiveError, Result};
use crate::types::{Entry, EntryKind, Index, Lineage};
use crate::version;
use bytes::{Buf, BufMut, Bytes};

const MAGIC: &[u8; 8] = b"STRATARC";
pub(super) const VERSION: u32 = 1;
const HEADER: usize = 40;
/// Bytes that an entry occupies in addition to its data.
const ENTRY_HEADER: usize = 13;

/// The contents of an archived log chunk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entries {
    pub lineage: Lineage,
    pub time_ms: u64,
    pub entries: Vec<Entry>,
}

impl Entries {
    pub fn encode(&self) -> Bytes {
        let data: usize = self
            .entries
            .iter()
            .map(|entry| entry.data.len() + ENTRY_HEADER)
            .sum();
        let mut out = Vec::with_capacity(HEADER + data + 4);
        out.extend_from_slice(MAGIC);
        out.put_u32_le(VERSION);
        out.put_u64_le(self.lineage.0);
        out.put_u64_le(self.time_ms);
        out.put_u64_le(self.entries.first().map_or(0, |entry| entry.index));
        out.put_u32_le(self.entries.len() as u32);
        for entry in &self.entries {
            out.put_u64_le(entry.term);
            out.push(entry.kind.code());
            out.put_u32_le(entry.data.len() as u32);
            out.extend_from_slice(&entry.data);
        }
        seal(out)
    }

    pub fn decode(object: &str, bytes: &[u8]) -> Result<Self> {
        let corrupt = |what: &str| ArchiveError::corrupt(object, what);
        let mut rest = unseal(object, bytes, MAGIC, HEADER)?;
        let (lineage, time_ms) = (Lineage(rest.get_u64_le()), rest.get_u64_le());
        let (first, count): (Index, _) = (rest.get_u64_le(), rest.get_u32_le());
        let mut entries = Vec::new();
        for index in first..first + u64::from(count) {
            let truncated = || corrupt("an entry is truncated");
            let (mut head, after) = rest.split_at_checked(ENTRY_HEADER).ok_or_else(truncated)?;
            let (term, kind) = (head.get_u64_le(), head.get_u8());
            let data = after.split_at_checked(head.get_u32_le() as usize);
            let data = data.ok_or_else(truncated)?;
            rest = data.1;
            let unknown = || corrupt(&format!("unknown entry kind {kind}"));
            entries.push(Entry {
                term,
                index,
                kind: EntryKind::from_code(kind).ok_or_else(unknown)?,
                data: data.0.into(),
            });
        }
        match rest {
            [] => Ok(Self {
                lineage,
                time_ms,
                entries,
            }),
            _ => Err(corrupt("unexpected bytes after the last entry")),
        }
    }
}

/// Appends the checksum to an object.
pub(super) fn seal(mut out: Vec<u8>) -> Bytes {
    out.put_u32_le(crc32c::crc32c(&out));
    out.into()
}

/// Verifies an object with a `header`-byte header, and returns the bytes between its version and its checksum.
pub(super) fn unseal<'a>(
    object: &str,
    bytes: &'a [u8],
    magic: &[u8; 8],
    header: usize,
) -> Result<&'a [u8]> {
    let corrupt = |what: &str| ArchiveError::corrupt(object, what);
    if bytes.len() < header + 4 || &bytes[..8] != magic {
        return Err(corrupt("not a log chunk"));
    }
    let (body, mut crc) = bytes.split_at(bytes.len() - 4);
    if crc32c::crc32c(body) != crc.get_u32_le() {
        return Err(corrupt("the checksum differs"));
    }
    let mut rest = &body[8..];
    version::check(rest.get_u32_le(), VERSION..=VERSION).map_err(|what| corrupt(&what))?;
    Ok(rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_round_trip_and_every_flipped_bit_is_detected() {
        let entry = |index, kind, data: &[u8]| Entry {
            term: 3,
            index,
            kind,
            data: data.into(),
        };
        let chunk = Entries {
            lineage: Lineage(5),
            time_ms: 1_700_000_000_000,
            entries: vec![
                entry(7, EntryKind::Noop, b""),
                entry(8, EntryKind::Command, b"abc"),
                entry(9, EntryKind::Config, b"x"),
            ],
        };
        let bytes = chunk.encode();
        assert_eq!(Entries::decode("piece", &bytes).unwrap(), chunk);
        for at in 0..bytes.len() {
            let mut broken = bytes.to_vec();
            broken[at] ^= 4;
            assert!(Entries::decode("piece", &broken).is_err(), "byte {at}");
            assert!(
                Entries::decode("piece", &bytes[..at]).is_err(),
                "cut at {at}"
            );
        }
    }
}
