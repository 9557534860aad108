//! The end marker: a separate file that records how far the log was durable. Without it, a lost tail would look like a
//! shorter log.
//!
//! ```text
//! "STRATEND" | version u32 | segment u64 | bytes u64 | entry u64 | crc32c u32
//! ```
//! All numbers are little-endian. The marker is overwritten in place, without a sync, when a segment starts and when
//! the log becomes idle. It may therefore be behind the log, but is never ahead of it. A torn marker is ignored.

use super::LogError;
use crate::disk::{Disk, DiskFile, found, read_all};
use crate::types::Index;
use bytes::{Buf, BufMut};
use std::io;

/// Name of the marker file in the data directory.
pub const NAME: &str = "LOG-DURABLE";
const MAGIC: &[u8; 8] = b"STRATEND";
const VERSION: u32 = 1;
const LEN: usize = 40;

/// A position up to which the log was durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DurableEnd {
    pub segment: u64,
    /// Durable length of that segment.
    pub bytes: u64,
    /// Index of the last entry before that position.
    pub entry: Index,
}

impl DurableEnd {
    /// Reads the marker. Returns `None` if it is missing or torn.
    pub fn read(disk: &dyn Disk) -> Result<Option<Self>, LogError> {
        let bytes = found(read_all(disk, NAME)).map_err(LogError::in_file(NAME))?;
        Ok(bytes.and_then(|bytes| Self::decode(bytes.first_chunk()?)))
    }

    fn decode(bytes: &[u8; LEN]) -> Option<Self> {
        let (content, mut crc) = bytes.split_at(LEN - 4);
        let mut rest = content.strip_prefix(MAGIC)?;
        let valid = crc32c::crc32c(content) == crc.get_u32_le();
        // A marker with a different version is safely ignored.
        (valid && rest.get_u32_le() == VERSION).then(|| Self {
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

/// The marker file, open for writing.
pub struct EndMarker {
    file: Box<dyn DiskFile>,
    written_end: Option<DurableEnd>,
}

impl EndMarker {
    pub fn open(disk: &dyn Disk) -> Result<Self, LogError> {
        let file = match disk.open(NAME) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => disk.create(NAME),
            other => other,
        };
        Ok(Self {
            file: file.map_err(LogError::in_file(NAME))?,
            written_end: None,
        })
    }

    pub fn write(&mut self, end: DurableEnd) -> Result<(), LogError> {
        if self.written_end != Some(end) {
            let written = self.file.write_at(0, &end.encode());
            written.map_err(LogError::in_file(NAME))?;
            self.written_end = Some(end);
        }
        Ok(())
    }
}
