//! Converts line endings that consist of a lone carriage return, which some programs still write.

use std::io::{self, Read};

/// Returns whether the first bytes of a text have only carriage returns as line endings.
pub fn uses_cr_endings(beginning: &[u8]) -> bool {
    // Ignore the last byte, which may be followed by a line feed.
    let inspected = beginning.split_last().map_or(&[][..], |(_, before)| before);
    inspected.contains(&b'\r') && !beginning.contains(&b'\n')
}

/// A reader that replaces carriage returns with line feeds.
pub struct CrToLf<R>(pub R);

impl<R: Read> Read for CrToLf<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.0.read(buffer)?;
        replace(&mut buffer[..length]);
        Ok(length)
    }
}

pub fn replace(text: &mut [u8]) {
    for byte in text.iter_mut().filter(|byte| **byte == b'\r') {
        *byte = b'\n';
    }
}
