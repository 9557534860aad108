//! Changes backing files without filling their holes, which a program can see with `SEEK_HOLE`.

use crate::blocks::BLOCK_BYTES;
use nix::errno::Errno;
use nix::fcntl::{FallocateFlags, fallocate};
use nix::unistd::{Whence, lseek};
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::ops::Range;
use std::os::unix::fs::FileExt;

/// Punches a hole. If the backing file system has no holes, writes zeros.
pub fn punch(mut file: &File, range: Range<u64>) -> io::Result<()> {
    let mode = FallocateFlags::FALLOC_FL_PUNCH_HOLE | FallocateFlags::FALLOC_FL_KEEP_SIZE;
    match fallocate(
        file,
        mode,
        range.start as i64,
        (range.end - range.start) as i64,
    ) {
        Err(Errno::EOPNOTSUPP) => {
            let bytes = range
                .end
                .min(file.metadata()?.len())
                .saturating_sub(range.start);
            file.seek(SeekFrom::Start(range.start))?;
            io::copy(&mut io::repeat(0).take(bytes), &mut file).map(drop)
        }
        result => Ok(result?),
    }
}

/// Writes those blocks of `data` that differ from the file's content. The range must be within the file.
pub fn write_changed(file: &File, data: &[u8], offset: u64) -> io::Result<()> {
    let head_len = (offset.next_multiple_of(BLOCK_BYTES) - offset) as usize;
    let (head, rest) = data.split_at(head_len.min(data.len()));
    let (mut at, mut current) = (offset, [0; BLOCK_BYTES as usize]);
    for block in [head].into_iter().chain(rest.chunks(BLOCK_BYTES as usize)) {
        let current = &mut current[..block.len()];
        file.read_exact_at(current, at)?;
        if current != block {
            file.write_all_at(block, at)?;
        }
        at += block.len() as u64;
    }
    Ok(())
}

/// Returns the end of the last data in a range, or its start if the range is a hole.
pub fn data_end(file: &File, range: Range<u64>) -> io::Result<u64> {
    let mut end = range.start;
    while end < range.end {
        let start = match lseek(file, end as i64, Whence::SeekData) {
            Err(Errno::ENXIO) => break,
            start => start?,
        };
        if start as u64 >= range.end {
            break;
        }
        end = lseek(file, start, Whence::SeekHole)? as u64;
    }
    Ok(end.min(range.end))
}

/// Copies the content of a file into an empty one.
pub fn copy(mut source: &File, mut copy: &File) -> io::Result<()> {
    let mut end = 0;
    loop {
        let start = match lseek(source, end, Whence::SeekData) {
            Err(Errno::ENXIO) => return copy.set_len(source.metadata()?.len()),
            start => start?,
        };
        end = lseek(source, start, Whence::SeekHole)?;
        source.seek(SeekFrom::Start(start as u64))?;
        copy.seek(SeekFrom::Start(start as u64))?;
        io::copy(&mut source.take((end - start) as u64), &mut copy)?;
    }
}
