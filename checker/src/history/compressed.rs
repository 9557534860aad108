//! Writes zstd-compressed history files.
//!
//! The output consists of frames of about one megabyte, so a truncated file remains readable up to its last complete
//! frame. `zstdcat` reads it like any other zstd file.

use std::io::{self, Write};

/// Number of uncompressed bytes per frame.
const FRAME_BYTES: usize = 1 << 20;

/// The zstd level. Higher levels cost time without making histories much smaller.
const LEVEL: i32 = 1;

/// A writer that compresses its input frame by frame. [`flush`](Write::flush) ends a frame.
#[derive(Debug)]
pub struct Frames<W: Write> {
    out: W,
    text: Vec<u8>,
}

impl<W: Write> Frames<W> {
    pub fn new(out: W) -> Self {
        Self {
            out,
            text: Vec::with_capacity(FRAME_BYTES + (64 << 10)),
        }
    }

    /// Ends the last frame and returns the underlying writer.
    pub fn into_inner(mut self) -> io::Result<W> {
        self.flush()?;
        Ok(self.out)
    }

    fn end_frame(&mut self) -> io::Result<()> {
        if !self.text.is_empty() {
            let frame = zstd::bulk::compress(&self.text, LEVEL)?;
            self.out.write_all(&frame)?;
            self.text.clear();
        }
        Ok(())
    }
}

impl<W: Write> Write for Frames<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.text.len() >= FRAME_BYTES {
            self.end_frame()?;
        }
        self.text.extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.end_frame()?;
        self.out.flush()
    }
}
