//! Decodes input to UTF-8. It may be compressed, have a byte-order mark, and be in UTF-8 or UTF-16.
//!
//! Input that is not text, such as an archive, an unsupported compression format, a binary file or a directory, is
//! rejected with an error that identifies it. Histories are streamed ([`Text`]), and configuration files are read whole
//! ([`read_config`]).

mod compression;
mod line_endings;
mod signature;
mod utf16;

#[cfg(test)]
mod tests;

use compression::Decompressed;
use line_endings::CrToLf;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Cursor, Read};
use std::path::Path;
use utf16::{Order, Utf16};

/// Number of leading bytes that are inspected to detect the format.
const HEAD_BYTES: u64 = 4096;

/// Size of the file read buffer in bytes.
const BUFFER_BYTES: usize = 64 << 10;

/// Maximum size of a configuration file. No real one is larger, and parsing multiplies the size in memory.
pub const MAX_CONFIG_BYTES: u64 = 4 << 20;

/// A reader that decompresses and decodes its input to UTF-8.
pub struct Text<R: BufRead> {
    /// The first bytes of the text, which were already read for format detection.
    beginning: Cursor<Vec<u8>>,
    /// Whether the input was truncated within those first bytes.
    truncated: bool,
    compressed: bool,
    rest: Rest<R>,
}

/// The input with its already consumed first bytes prepended.
type WithStart<R> = io::Chain<Cursor<Vec<u8>>, Decompressed<R>>;

enum Rest<R: BufRead> {
    Utf8(Decompressed<R>),
    Utf16(Box<Utf16<WithStart<R>>>),
    CrToLf(Box<BufReader<CrToLf<Decompressed<R>>>>),
}

impl<R: BufRead> Text<R> {
    /// Detects the compression and encoding. If the input is not text, the error identifies its type.
    pub fn new(mut input: R) -> io::Result<Self> {
        let (raw_head, _) = beginning(&mut input)?;
        let mut decompressed = Decompressed::new(raw_head, input)?;
        let compressed = decompressed.is_compressed();
        let (mut head, mut truncated) = beginning(&mut decompressed)?;
        if let Some(name) = signature::identify(&head) {
            return Err(invalid_data(format!(
                "{name}, not text{}",
                signature::ADVICE
            )));
        }
        let rest = match utf16::order(&head) {
            None if line_endings::uses_cr_endings(&head) => {
                line_endings::replace(&mut head);
                Rest::CrToLf(Box::new(BufReader::new(CrToLf(decompressed))))
            }
            None => Rest::Utf8(decompressed),
            Some(Order::Utf32) => {
                return Err(invalid_data(
                    "UTF-32 is not supported; save it as UTF-8".into(),
                ));
            }
            Some(order) => {
                let full_input = Cursor::new(head).chain(decompressed);
                let mut decoded = Box::new(Utf16::new(full_input, order));
                (head, truncated) = beginning(&mut decoded)?;
                Rest::Utf16(decoded)
            }
        };
        if head.contains(&0) {
            return Err(invalid_data("a binary file, not text".into()));
        }
        if head.starts_with(&UTF8_BOM) {
            head.drain(..UTF8_BOM.len());
        }
        Ok(Self {
            beginning: Cursor::new(head),
            truncated,
            compressed,
            rest,
        })
    }

    /// Returns the first bytes of the text, for format detection before reading.
    pub fn beginning(&self) -> &[u8] {
        self.beginning.get_ref()
    }

    /// Returns whether the text is empty.
    pub fn is_empty(&self) -> bool {
        self.beginning.get_ref().is_empty() && !self.truncated
    }

    pub fn is_compressed(&self) -> bool {
        self.compressed
    }
}

/// The UTF-8 byte-order mark.
const UTF8_BOM: [u8; 3] = [0xef, 0xbb, 0xbf];

/// Reads the first bytes, and returns whether the input was truncated within them. Bytes before the truncation are
/// kept.
fn beginning(input: &mut impl BufRead) -> io::Result<(Vec<u8>, bool)> {
    let mut head = Vec::new();
    match input.by_ref().take(HEAD_BYTES).read_to_end(&mut head) {
        Ok(_) => Ok((head, false)),
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok((head, true)),
        Err(error) => Err(error),
    }
}

fn invalid_data(what: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what)
}

impl<R: BufRead> BufRead for Text<R> {
    #[inline]
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        if self.beginning.position() < self.beginning.get_ref().len() as u64 {
            return self.beginning.fill_buf();
        }
        if self.truncated {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        match &mut self.rest {
            Rest::Utf8(input) => input.fill_buf(),
            Rest::Utf16(input) => input.fill_buf(),
            Rest::CrToLf(input) => input.fill_buf(),
        }
    }

    #[inline]
    fn consume(&mut self, amount: usize) {
        if self.beginning.position() < self.beginning.get_ref().len() as u64 {
            return self.beginning.consume(amount);
        }
        match &mut self.rest {
            Rest::Utf8(input) => input.consume(amount),
            Rest::Utf16(input) => input.consume(amount),
            Rest::CrToLf(input) => input.consume(amount),
        }
    }
}

impl<R: BufRead> Read for Text<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let ready = self.fill_buf()?;
        let length = ready.len().min(buffer.len());
        buffer[..length].copy_from_slice(&ready[..length]);
        self.consume(length);
        Ok(length)
    }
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

/// Reads a whole configuration file. Errors do not include the file name.
pub fn read_config(path: &Path) -> io::Result<String> {
    let mut text = Vec::new();
    Text::new(open(path)?)?
        .take(MAX_CONFIG_BYTES + 1)
        .read_to_end(&mut text)?;
    if text.len() as u64 > MAX_CONFIG_BYTES {
        return Err(invalid_data(format!(
            "the file exceeds the limit of {} MiB for configuration files",
            MAX_CONFIG_BYTES >> 20
        )));
    }
    String::from_utf8(text).map_err(|error| {
        let (text, valid) = (error.as_bytes(), error.utf8_error().valid_up_to());
        let line = text[..valid].iter().filter(|byte| **byte == b'\n').count() + 1;
        let advice = not_utf8(text).unwrap_or_default();
        invalid_data(format!("line {line}: {advice}"))
    })
}

/// Returns an error message with advice if `bytes` is not valid UTF-8.
pub fn not_utf8(bytes: &[u8]) -> Option<String> {
    let valid = str::from_utf8(bytes).err()?.valid_up_to();
    Some(format!(
        "byte 0x{:02x} is not UTF-8; the file may use a code page such as Windows-1252: save the file as UTF-8",
        bytes[valid]
    ))
}
