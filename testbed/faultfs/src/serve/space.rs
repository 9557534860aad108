//! The operations on a file's blocks: reserving and releasing them with `fallocate`, and finding holes with `lseek`.

use super::{DiskState, OpenFile};
use crate::blocks::round_in;
use crate::points::OperationKind;
use crate::refusals::Call;
use crate::sparse;
use crate::tree::FileState;
use fuser::FileHandle;
use nix::fcntl::{FallocateFlags as Mode, fallocate};
use nix::libc;
use nix::unistd::{Whence, lseek};
use std::io;
use std::ops::Range;

/// The modes that the kernel passes on. It refuses the others itself.
const MODES: Mode =
    (Mode::FALLOC_FL_KEEP_SIZE.union(Mode::FALLOC_FL_PUNCH_HOLE)).union(Mode::FALLOC_FL_ZERO_RANGE);

impl DiskState {
    pub(super) fn fallocate(
        &self,
        handle: FileHandle,
        range: Range<u64>,
        mode: i32,
    ) -> io::Result<()> {
        let (open, mode) = (self.handle(handle)?, Mode::from_bits_retain(mode));
        if !MODES.contains(mode) {
            let call = Call::essential("fallocate with this mode");
            return Err(self.refuse(call, open.number, libc::EOPNOTSUPP));
        }
        let punches = mode.contains(Mode::FALLOC_FL_PUNCH_HOLE);
        let clears = punches || mode.contains(Mode::FALLOC_FL_ZERO_RANGE);
        let mut state = self.state(&open.content);
        let old_len = open.file.metadata()?.len();
        state.blocks.before_change(old_len);
        if punches {
            state.blocks.release(round_in(range.clone()));
        } else {
            // The real disk may refuse, so the file changes only after it has reserved the space.
            self.reserve(&open, &mut state, range.clone())?;
        }
        let grows = range.end > old_len && !mode.contains(Mode::FALLOC_FL_KEEP_SIZE);
        let cleared = if clears {
            round_in(range.clone())
        } else {
            0..0
        };
        if clears {
            // Only whole blocks go through the journal. The rest is an ordinary write of zeros.
            let sequence = self.record_change(&mut state);
            for edge in [range.start..cleared.start, cleared.end..range.end] {
                let edge = edge.start..edge.end.min(old_len);
                if !edge.is_empty() {
                    state.unsynced.before_write(&open.file, edge, sequence)?;
                }
            }
        }
        if grows || cleared.start < cleared.end.min(old_len) {
            self.record_resize(OperationKind::Fallocate, &open, &mut state, cleared.clone());
        }
        if clears {
            state.unsynced.before_punch(cleared);
            sparse::punch(&open.file, range.clone())?;
        }
        if grows {
            state.unsynced.before_resize(&open.file, range.end)?;
            open.file.set_len(range.end)?;
        }
        self.record_change(&mut state);
        if clears && !punches {
            self.reserve(&open, &mut state, range)?;
        }
        Ok(())
    }

    fn reserve(&self, open: &OpenFile, state: &mut FileState, range: Range<u64>) -> io::Result<()> {
        let bytes = range.end - range.start;
        if state.blocks.allocated_prefix(range.clone()) < bytes {
            self.check_space()?;
        }
        match fallocate(
            &open.file,
            Mode::FALLOC_FL_KEEP_SIZE,
            range.start as i64,
            bytes as i64,
        ) {
            // Only the model needs the reservation.
            Ok(()) | Err(nix::Error::EOPNOTSUPP) => state.blocks.allocate(range),
            Err(error) => return Err(error.into()),
        }
        Ok(())
    }

    /// Executes an `lseek` with `SEEK_DATA` or `SEEK_HOLE`. The kernel handles the other kinds.
    pub(super) fn seek(
        &self,
        handle: FileHandle,
        offset: u64,
        whence: fuser::Whence,
    ) -> io::Result<u64> {
        let open = self.handle(handle)?;
        let whence = match whence {
            fuser::Whence::Data => Whence::SeekData,
            fuser::Whence::Hole => Whence::SeekHole,
        };
        // This moves the descriptor's position, which `sparse` uses.
        let _state = open.content.lock();
        Ok(lseek(&open.file, offset.cast_signed(), whence)?.cast_unsigned())
    }
}
