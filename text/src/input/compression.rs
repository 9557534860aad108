//! Decompresses gzip and zstd input, which is detected by its magic bytes.

use super::invalid_data;
use flate2::bufread::MultiGzDecoder;
use std::io::{self, BufRead, Cursor, Read};

/// Length of the longest magic number.
const MAGIC_BYTES: u64 = 4;

/// Output above this size is rejected as a decompression bomb if its expansion ratio also exceeds [`MAX_EXPANSION_RATIO`].
const BOMB_THRESHOLD_BYTES: u64 = 1 << 30;
const MAX_EXPANSION_RATIO: u64 = 500;

/// Returns a reader of the decompressed input, or of the input itself if it is not compressed.
pub fn decompress<'r>(mut input: impl BufRead + 'r) -> io::Result<Box<dyn Read + 'r>> {
    let mut magic = Vec::new();
    input.by_ref().take(MAGIC_BYTES).read_to_end(&mut magic)?;
    // The limit is never reached. It counts down the compressed bytes that a decoder consumes.
    let input = Cursor::new(magic.clone()).chain(input).take(u64::MAX);
    Ok(match magic[..] {
        [0x1f, 0x8b, ..] => Box::new(Bounded {
            decoder: MultiGzDecoder::new(input),
            consumed: |gzip| u64::MAX - gzip.get_ref().limit(),
            produced: 0,
        }),
        // The second pattern is a skippable frame, which some programs write first.
        [0x28, 0xb5, 0x2f, 0xfd] | [0x50..=0x5f, 0x2a, 0x4d, 0x18] => Box::new(Bounded {
            decoder: zstd::Decoder::with_buffer(input)?,
            consumed: |zstd| u64::MAX - zstd.get_ref().limit(),
            produced: 0,
        }),
        _ => Box::new(input),
    })
}

/// Wraps a decoder and fails if its output looks like a decompression bomb.
struct Bounded<D> {
    decoder: D,
    /// Returns the number of compressed bytes that the decoder has consumed.
    consumed: fn(&D) -> u64,
    produced: u64,
}

impl<D: Read> Read for Bounded<D> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.decoder.read(buffer)?;
        self.produced += length as u64;
        if is_bomb(self.produced, (self.consumed)(&self.decoder)) {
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
