//! Reads the files that users provide.
//!
//! A history is streamed ([`Text`]). It may be compressed, and is UTF-8 unless a byte-order mark declares UTF-16. A
//! configuration file is UTF-8, and is read whole ([`read_config`]).

mod compression;

#[cfg(test)]
mod tests;

use encoding_rs_io::DecodeReaderBytesBuilder;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Cursor, Read};
use std::path::Path;

/// Number of leading bytes from which a caller detects the format.
const BEGINNING_BYTES: u64 = 4096;

/// Size of a read buffer in bytes.
const BUFFER_BYTES: usize = 64 << 10;

/// Maximum size of a configuration file. No real one is larger, and parsing multiplies the size in memory.
const MAX_CONFIG_BYTES: u64 = 4 << 20;

/// A reader that decompresses and decodes its input to UTF-8.
pub struct Text<'r> {
    /// The first bytes of the text, which were read ahead.
    beginning: Cursor<Vec<u8>>,
    /// Whether compressed input was truncated within those first bytes.
    truncated: bool,
    rest: BufReader<Box<dyn Read + 'r>>,
}

impl<'r> Text<'r> {
    /// Detects the compression and the encoding. Returns an error if the input is binary.
    pub fn new(input: impl BufRead + 'r) -> io::Result<Self> {
        // Invalid UTF-8 passes through unchanged, so that the parser can report its position.
        let mut decoded = DecodeReaderBytesBuilder::new()
            .utf8_passthru(true)
            .strip_bom(true)
            .build(compression::decompress(input)?);
        let mut beginning = Vec::new();
        let mut first_bytes = decoded.by_ref().take(BEGINNING_BYTES);
        let truncated = match first_bytes.read_to_end(&mut beginning) {
            Ok(_) => false,
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => true,
            Err(error) => return Err(error),
        };
        if beginning.contains(&0) {
            return Err(invalid_data(
                "a binary file; expected UTF-8, or UTF-16 with a byte-order mark, which may be compressed with gzip or zstd",
            ));
        }
        Ok(Self {
            beginning: Cursor::new(beginning),
            truncated,
            rest: BufReader::with_capacity(BUFFER_BYTES, Box::new(decoded)),
        })
    }

    /// Returns the first bytes of the text, for format detection before reading.
    pub fn beginning(&self) -> &[u8] {
        self.beginning.get_ref()
    }

    /// Returns whether the text is empty.
    pub fn is_empty(&self) -> bool {
        self.beginning().is_empty() && !self.truncated
    }

    fn is_in_beginning(&self) -> bool {
        self.beginning.position() < self.beginning().len() as u64
    }
}

impl BufRead for Text<'_> {
    #[inline]
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        if self.is_in_beginning() {
            self.beginning.fill_buf()
        } else if self.truncated {
            Err(io::ErrorKind::UnexpectedEof.into())
        } else {
            self.rest.fill_buf()
        }
    }

    #[inline]
    fn consume(&mut self, amount: usize) {
        if self.is_in_beginning() {
            self.beginning.consume(amount);
        } else {
            self.rest.consume(amount);
        }
    }
}

impl Read for Text<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.fill_buf()?.read(buffer)?;
        self.consume(length);
        Ok(length)
    }
}

fn invalid_data(problem: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, problem.into())
}

/// Opens a file for [`Text::new`].
pub fn open(path: &Path) -> io::Result<BufReader<File>> {
    let file = File::open(path)?;
    if file.metadata()?.is_dir() {
        return Err(io::Error::new(
            io::ErrorKind::IsADirectory,
            "is a directory; specify a file",
        ));
    }
    Ok(BufReader::with_capacity(BUFFER_BYTES, file))
}

/// Reads a whole configuration file, without its byte-order mark. Errors do not include the file name.
pub fn read_config(path: &Path) -> io::Result<String> {
    let mut bytes = Vec::new();
    open(path)?
        .take(MAX_CONFIG_BYTES + 1)
        .read_to_end(&mut bytes)?;
    if bytes.len() as u64 > MAX_CONFIG_BYTES {
        return Err(invalid_data(format!(
            "the file exceeds the limit of {} MiB for configuration files",
            MAX_CONFIG_BYTES >> 20
        )));
    }
    let text = str::from_utf8(&bytes).map_err(|error| {
        let (valid, invalid) = bytes.split_at(error.valid_up_to());
        let line = valid.iter().filter(|byte| **byte == b'\n').count() + 1;
        invalid_data(format!("line {line}: {}", not_utf8(invalid[0])))
    })?;
    Ok(text.strip_prefix('\u{feff}').unwrap_or(text).to_owned())
}

/// Returns the error message for a byte at which text stops being valid UTF-8.
pub fn not_utf8(byte: u8) -> String {
    format!("byte 0x{byte:02x} is not UTF-8; save the file as UTF-8")
}
