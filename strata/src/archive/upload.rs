//! A checkpoint file on its way into an archive: written like a file, kept as objects of [`PART_BYTES`].
//!
//! Each part is sent as soon as it is full, and sent again as long as there is patience, so an archive that is away for a
//! while costs what had not arrived, and memory holds one part.

use super::manifest::Part;
use super::{ArchiveError, Result};
use crate::disk::DiskFile;
use bytes::Bytes;
use std::io;
use std::time::{Duration, Instant};

pub const PART_BYTES: usize = 16 << 20;
const FIRST_PAUSE: Duration = Duration::from_millis(100);
const LONGEST_PAUSE: Duration = Duration::from_secs(5);

type Put<'a> = dyn Fn(usize, Bytes) -> Result<()> + Sync + 'a;

/// See the module.
pub struct Upload<'a> {
    /// Stores the part of this number.
    put: &'a Put<'a>,
    buffer: Vec<u8>,
    sent: u64,
    parts: Vec<Part>,
}

impl<'a> Upload<'a> {
    pub fn new(put: &'a Put<'a>) -> Self {
        Self {
            put,
            buffer: Vec::new(),
            sent: 0,
            parts: Vec::new(),
        }
    }

    /// Sends what is left; the file is whole.
    pub fn finish(mut self) -> Result<Vec<Part>> {
        if !self.buffer.is_empty() {
            self.send()?;
        }
        Ok(self.parts)
    }

    fn send(&mut self) -> Result<()> {
        let bytes = Bytes::from(std::mem::take(&mut self.buffer));
        (self.put)(self.parts.len(), bytes.clone())?;
        self.sent += bytes.len() as u64;
        self.parts.push(Part {
            bytes: bytes.len() as u64,
            crc: crc32c::crc32c(&bytes),
        });
        Ok(())
    }
}

/// Tries again what storage failed to do, less and less often, until so much time has passed.
pub fn patiently<T>(patience: Duration, mut act: impl FnMut() -> Result<T>) -> Result<T> {
    let began = Instant::now();
    let mut pause = FIRST_PAUSE;
    loop {
        match act() {
            Err(error @ ArchiveError::Failed { .. }) if began.elapsed() + pause <= patience => {
                if pause == FIRST_PAUSE {
                    tracing::error!("the archive is failing, and is tried again: {error}");
                }
                std::thread::sleep(pause);
                pause = (pause * 2).min(LONGEST_PAUSE);
            }
            other => return other,
        }
    }
}

impl DiskFile for Upload<'_> {
    fn length(&self) -> io::Result<u64> {
        Ok(self.sent + self.buffer.len() as u64)
    }

    fn read_at(&self, _offset: u64, _buf: &mut [u8]) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn write_at(&mut self, offset: u64, mut bytes: &[u8]) -> io::Result<()> {
        if offset != self.length()? {
            return Err(io::ErrorKind::Unsupported.into());
        }
        while !bytes.is_empty() {
            let (now, later) = bytes.split_at(bytes.len().min(PART_BYTES - self.buffer.len()));
            self.buffer.extend_from_slice(now);
            bytes = later;
            if self.buffer.len() == PART_BYTES {
                self.send().map_err(io::Error::other)?;
            }
        }
        Ok(())
    }

    /// Objects are durable when they are there.
    fn sync(&mut self) -> io::Result<()> {
        Ok(())
    }
}
