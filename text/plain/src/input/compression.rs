//! Decompresses gzip and zstd input, which is detected by its magic bytes.

use super::invalid_data;
use flate2::bufread::MultiGzDecoder;
use std::io::{self, BufRead, BufReader, Chain, Cursor, Read};

const GZIP: [u8; 2] = [0x1f, 0x8b];
const ZSTD: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];
/// The magic bytes of a skippable zstd frame, after a first byte of 0x50 to 0x5f. Some programs write such a frame
/// first.
const ZSTD_SKIPPED: [u8; 3] = [0x2a, 0x4d, 0x18];

/// Size of the buffer for decompressed bytes.
const DECODE_BUFFER_BYTES: usize = 256 << 10;

/// Output above this size is rejected as a decompression bomb if its expansion ratio also exceeds [`MAX_EXPANSION_RATIO`].
const BOMB_THRESHOLD_BYTES: u64 = 1 << 30;
const MAX_EXPANSION_RATIO: u64 = 500;

/// The input with its already consumed first bytes prepended.
type WithPrefix<R> = Chain<Cursor<Vec<u8>>, R>;

/// The compressed input, with a count of the bytes consumed.
type Compressed<R> = Counted<WithPrefix<R>>;
type Limited<D> = BufReader<Bounded<D>>;

pub enum Decompressed<R: BufRead> {
    Plain(WithPrefix<R>),
    Zstd(Box<Limited<zstd::Decoder<'static, Compressed<R>>>>),
    Gzip(Box<Limited<MultiGzDecoder<Compressed<R>>>>),
}

impl<R: BufRead> Decompressed<R> {
    /// Selects a decoder. `beginning` holds the bytes that were already read from `input`.
    pub fn new(beginning: Vec<u8>, input: R) -> io::Result<Self> {
        let is_gzip = beginning.starts_with(&GZIP);
        let is_zstd = beginning.starts_with(&ZSTD)
            || matches!(&beginning[..], [0x50..=0x5f, rest @ ..] if rest.starts_with(&ZSTD_SKIPPED));
        let full_input = Cursor::new(beginning).chain(input);
        Ok(if is_gzip {
            Self::Gzip(bounded(MultiGzDecoder::new(Counted::new(full_input))))
        } else if is_zstd {
            Self::Zstd(bounded(zstd::Decoder::with_buffer(Counted::new(
                full_input,
            ))?))
        } else {
            Self::Plain(full_input)
        })
    }

    pub fn is_compressed(&self) -> bool {
        !matches!(self, Self::Plain(_))
    }
}

impl<R: BufRead> Read for Decompressed<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self {
            Self::Plain(input) => input.read(buffer),
            Self::Zstd(input) => input.read(buffer),
            Self::Gzip(input) => input.read(buffer),
        }
    }
}

impl<R: BufRead> BufRead for Decompressed<R> {
    #[inline]
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        match self {
            Self::Plain(input) => input.fill_buf(),
            Self::Zstd(input) => input.fill_buf(),
            Self::Gzip(input) => input.fill_buf(),
        }
    }

    #[inline]
    fn consume(&mut self, amount: usize) {
        match self {
            Self::Plain(input) => input.consume(amount),
            Self::Zstd(input) => input.consume(amount),
            Self::Gzip(input) => input.consume(amount),
        }
    }
}

/// Counts the bytes consumed from a reader.
pub struct Counted<R> {
    input: R,
    consumed: u64,
}

impl<R> Counted<R> {
    fn new(input: R) -> Self {
        Self { input, consumed: 0 }
    }
}

impl<R: Read> Read for Counted<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.input.read(buffer)?;
        self.consumed += length as u64;
        Ok(length)
    }
}

impl<R: BufRead> BufRead for Counted<R> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        self.input.fill_buf()
    }

    fn consume(&mut self, amount: usize) {
        self.consumed += amount as u64;
        self.input.consume(amount);
    }
}

/// A decoder that reports how many compressed bytes it has consumed.
pub trait Decoder: Read {
    fn consumed(&self) -> u64;
}

impl<R: BufRead> Decoder for zstd::Decoder<'static, Counted<R>> {
    fn consumed(&self) -> u64 {
        self.get_ref().consumed
    }
}

impl<R: BufRead> Decoder for MultiGzDecoder<Counted<R>> {
    fn consumed(&self) -> u64 {
        self.get_ref().consumed
    }
}

/// Wraps a decoder and fails if its output looks like a decompression bomb.
pub struct Bounded<D> {
    decoder: D,
    produced: u64,
}

fn bounded<D: Decoder>(decoder: D) -> Box<BufReader<Bounded<D>>> {
    let bounded = Bounded {
        decoder,
        produced: 0,
    };
    Box::new(BufReader::with_capacity(DECODE_BUFFER_BYTES, bounded))
}

impl<D: Decoder> Read for Bounded<D> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.decoder.read(buffer)?;
        self.produced += length as u64;
        if is_bomb(self.produced, self.decoder.consumed()) {
            return Err(invalid_data(format!(
                "more than {} GiB of text, over {MAX_EXPANSION_RATIO} times its compressed size",
                BOMB_THRESHOLD_BYTES >> 30
            )));
        }
        Ok(length)
    }
}

pub fn is_bomb(produced: u64, consumed: u64) -> bool {
    produced > BOMB_THRESHOLD_BYTES && produced / MAX_EXPANSION_RATIO > consumed
}
