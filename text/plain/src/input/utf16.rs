//! Decodes UTF-16, which some editors and spreadsheets write.

use super::invalid_data;
use std::io::{self, BufRead, Read};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    Little,
    Big,
    /// UTF-32 in either byte order.
    Utf32,
}

/// Detects UTF-16 or UTF-32 from a byte-order mark, or from the zero bytes in ASCII characters.
pub fn order(beginning: &[u8]) -> Option<Order> {
    match beginning {
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => Some(Order::Utf32),
        [0xff, 0xfe, ..] => Some(Order::Little),
        [0xfe, 0xff, ..] => Some(Order::Big),
        [1..=0x7f, 0, 0, 0, ..] | [0, 0, 0, 1..=0x7f, ..] => Some(Order::Utf32),
        [1..=0x7f, 0, 1..=0x7f, 0, ..] => Some(Order::Little),
        [0, 1..=0x7f, 0, 1..=0x7f, ..] => Some(Order::Big),
        _ => None,
    }
}

/// Size of the buffer for decoded bytes.
const DECODE_BUFFER_BYTES: usize = 64 << 10;

/// A reader that converts UTF-16 to UTF-8.
pub struct Utf16<R> {
    input: R,
    order: Order,
    ready: Vec<u8>,
    /// Number of buffered bytes that have been consumed.
    consumed: usize,
    /// An error to return once the buffer has been consumed.
    error: Option<io::Error>,
}

impl<R: BufRead> Utf16<R> {
    pub fn new(input: R, order: Order) -> Self {
        Self {
            input,
            order,
            ready: Vec::new(),
            consumed: 0,
            error: None,
        }
    }

    /// Reads the next code unit. A trailing odd byte is reported as an unexpected EOF.
    fn unit(&mut self) -> io::Result<Option<u16>> {
        if self.input.fill_buf()?.is_empty() {
            return Ok(None);
        }
        let mut bytes = [0; 2];
        self.input.read_exact(&mut bytes)?;
        Ok(Some(match self.order {
            Order::Big => u16::from_be_bytes(bytes),
            _ => u16::from_le_bytes(bytes),
        }))
    }

    fn character(&mut self) -> io::Result<Option<char>> {
        let Some(first) = self.unit()? else {
            return Ok(None);
        };
        let is_pair = (0xd800..0xdc00).contains(&first);
        let second = if is_pair { self.unit()? } else { None };
        let units = [Some(first), second].into_iter().flatten();
        match char::decode_utf16(units).next() {
            Some(Ok(character)) => Ok(Some(character)),
            _ => Err(invalid_data("invalid UTF-16: unpaired surrogate".into())),
        }
    }

    fn refill(&mut self) -> io::Result<()> {
        self.ready.clear();
        self.consumed = 0;
        while self.ready.len() < DECODE_BUFFER_BYTES && self.error.is_none() {
            match self.character() {
                Ok(None) => break,
                Ok(Some(character)) => {
                    let mut bytes = [0; 4];
                    let bytes = character.encode_utf8(&mut bytes).as_bytes();
                    self.ready.extend_from_slice(bytes);
                }
                Err(error) => self.error = Some(error),
            }
        }
        if self.ready.is_empty() {
            self.error.take().map_or(Ok(()), Err)
        } else {
            Ok(())
        }
    }
}

impl<R: BufRead> BufRead for Utf16<R> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        if self.consumed == self.ready.len() {
            self.refill()?;
        }
        Ok(&self.ready[self.consumed..])
    }

    fn consume(&mut self, amount: usize) {
        self.consumed += amount;
    }
}

impl<R: BufRead> Read for Utf16<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let ready = self.fill_buf()?;
        let length = ready.len().min(buffer.len());
        buffer[..length].copy_from_slice(&ready[..length]);
        self.consume(length);
        Ok(length)
    }
}
