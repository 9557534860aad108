//! Up to where the log was durable, noted beside it: a lost end looks like a log that ended there.
//!
//! ```text
//! "STRATEND" | version u32 | segment u64 | bytes u64 | entry u64 | crc32c u32
//! ```
//! All numbers are little-endian. The note is written in place and never waited for, when a segment begins and when
//! the log comes to rest; so it may be behind the log, and is never ahead of it. One that a crash tore says nothing.

use super::LogError;
use crate::disk::{Disk, DiskFile, found, read_all};
use crate::types::Index;
use bytes::{Buf, BufMut};
use std::io;

/// In the data folder.
pub const NAME: &str = "LOG-DURABLE";
const MAGIC: &[u8; 8] = b"STRATEND";
const VERSION: u32 = 1;
const LEN: usize = 40;

/// The log was durable up to here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reach {
    pub segment: u64,
    /// Of that segment.
    pub bytes: u64,
    /// The last entry before it.
    pub entry: Index,
}

impl Reach {
    /// Reads the note; `None`: there is none, or a crash tore it.
    pub fn read(disk: &dyn Disk) -> Result<Option<Self>, LogError> {
        let bytes = found(read_all(disk, NAME)).map_err(LogError::of(NAME))?;
        Ok(bytes.and_then(|bytes| Self::decode(bytes.first_chunk()?)))
    }

    fn decode(bytes: &[u8; LEN]) -> Option<Self> {
        let (content, mut crc) = bytes.split_at(LEN - 4);
        let mut rest = content.strip_prefix(MAGIC)?;
        let sound = crc32c::crc32c(content) == crc.get_u32_le();
        // A note of another version is of no use here, and of no harm.
        (sound && rest.get_u32_le() == VERSION).then(|| Self {
            segment: rest.get_u64_le(),
            bytes: rest.get_u64_le(),
            entry: rest.get_u64_le(),
        })
    }

    fn encode(&self) -> Vec<u8> {
        let mut out = MAGIC.to_vec();
        out.put_u32_le(VERSION);
        for number in [self.segment, self.bytes, self.entry] {
            out.put_u64_le(number);
        }
        out.put_u32_le(crc32c::crc32c(&out));
        out
    }
}

/// The note, open for writing.
pub struct Note {
    file: Box<dyn DiskFile>,
    noted: Option<Reach>,
}

impl Note {
    pub fn open(disk: &dyn Disk) -> Result<Self, LogError> {
        let file = match disk.open(NAME) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => disk.create(NAME),
            other => other,
        };
        Ok(Self {
            file: file.map_err(LogError::of(NAME))?,
            noted: None,
        })
    }

    pub fn write(&mut self, reach: Reach) -> Result<(), LogError> {
        if self.noted != Some(reach) {
            let written = self.file.write_at(0, &reach.encode());
            written.map_err(LogError::of(NAME))?;
            self.noted = Some(reach);
        }
        Ok(())
    }
}
