//! Uploads a checkpoint file. It is written like a file and stored as objects of [`PART_BYTES`].
//!
//! Each part is sent as soon as it is full, and retried until a timeout. A temporary outage therefore only repeats the
//! current part, and only one part is held in memory.

use super::manifest::Part;
use super::{ArchiveError, Result};
use crate::disk::DiskFile;
use bytes::Bytes;
use std::io;
use std::time::{Duration, Instant};

pub(crate) const PART_BYTES: usize = 16 << 20;
const MIN_BACKOFF: Duration = Duration::from_millis(100);
const MAX_BACKOFF: Duration = Duration::from_secs(5);

type Put<'a> = dyn Fn(usize, Bytes) -> Result<()> + Sync + 'a;

/// A checkpoint file that is being uploaded.
pub struct Upload<'a> {
    /// Stores the part with the given number.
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

    /// Sends the last part and completes the file.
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

/// Retries failed storage requests with exponential backoff, until the timeout has passed.
pub(crate) fn with_retries<T>(
    retry_timeout: Duration,
    mut attempt: impl FnMut() -> Result<T>,
) -> Result<T> {
    let started_at = Instant::now();
    let mut pause = MIN_BACKOFF;
    loop {
        match attempt() {
            Err(error @ ArchiveError::Failed { .. })
                if started_at.elapsed() + pause <= retry_timeout =>
            {
                if pause == MIN_BACKOFF {
                    tracing::error!("the archive is failing; retrying: {error}");
                }
                std::thread::sleep(pause);
                pause = (pause * 2).min(MAX_BACKOFF);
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
            let (head, tail) = bytes.split_at(bytes.len().min(PART_BYTES - self.buffer.len()));
            self.buffer.extend_from_slice(head);
            bytes = tail;
            if self.buffer.len() == PART_BYTES {
                self.send().map_err(io::Error::other)?;
            }
        }
        Ok(())
    }

    /// Does nothing, because an object is durable as soon as it exists.
    fn sync(&mut self) -> io::Result<()> {
        Ok(())
    }
}
