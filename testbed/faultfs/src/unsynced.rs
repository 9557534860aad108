//! Tracks how one file on the disk differs from what programs read: the bytes that a power loss would discard.
//!
//! Writes go to the backing file at once, which therefore plays the part of the page cache. Each range that differs from the
//! disk is an [`Extent`], which keeps the bytes that the disk still holds there.
//!
//! # Allocations
//!
//! A write beyond the end, into a hole or into preallocated space changes the file's metadata when it reaches the disk. That
//! change goes through the journal, behind all name operations that preceded the write. Whatever saves such a write therefore
//! returns a *sequence number*, and the caller makes the name operations below it durable. An overwrite orders nothing.
//!
//! # Failed syncs
//!
//! When writeback fails, ext4 and xfs mark the pages clean. They stay readable, and the next sync succeeds without writing them
//! (Rebello et al., "Can Applications Recover from fsync Failures?", ATC 2020). The model follows that, with two choices:
//!
//! - Only writing the same *bytes* again saves them. Linux also saves them if a later write happens to touch their page while
//!   it is still cached, but a clean page can be evicted at any time, so no program may rely on that.
//! - If the process that received the error exits instead of carrying on, the bytes are dirty again for its successor. On Linux
//!   they stay clean until a reboot or an eviction, so a restarted store can build on a log that is not on the disk. Hardly any
//!   store defends against that, and stopping at the error is the accepted remedy (PostgreSQL's `data_sync_retry`), so it must
//!   not be reported as a bug. A process that reads the file again before its next successful sync is treated likewise, because
//!   that is how a store restarts without exiting (ZooKeeper does).

mod resize;

pub use resize::Resize;

use crate::blocks::{BLOCK_BYTES, round_out};
use crate::process::Process;
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64;
use resize::Fate;
use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

/// The changes to one file that have not reached the disk. Locked while the file changes.
#[derive(Default)]
pub struct Unsynced {
    /// Present if the file has changed since it was last written back.
    pending: Option<Pending>,
    /// Disjoint extents by start offset.
    extents: BTreeMap<u64, Extent>,
    /// The process that has read the file again after a failed sync. Its further failures drop nothing until a sync succeeds.
    recovering: Option<Process>,
}

struct Pending {
    since: Instant,
    /// Length of the file on the disk.
    disk_len: u64,
    /// The writes that allocate, oldest first, each with the sequence number of the next name operation.
    allocations: Vec<(Range<u64>, u64)>,
    fate: Arc<Fate>,
}

impl Pending {
    /// Returns the sequence number that saving this range depends on.
    fn sequence(&self, saved: Range<u64>) -> u64 {
        let overlaps = |range: &Range<u64>| range.start < saved.end && saved.start < range.end;
        let last = self.allocations.iter().rfind(|(range, _)| overlaps(range));
        last.map_or(0, |(_, sequence)| *sequence)
    }

    /// Makes the changes of length so far durable.
    fn save_resizes(&mut self) {
        let fate = std::mem::take(&mut self.fate);
        fate.is_written_back.store(true, Ordering::Relaxed);
    }
}

/// What a power loss has done to a file.
#[derive(Default)]
pub struct Loss {
    pub lost_bytes: u64,
    pub surviving_bytes: u64,
    /// The sequence number that the surviving bytes depend on.
    pub sequence: u64,
}

/// A range of the file whose current content is not on the disk.
struct Extent {
    len: u64,
    /// The durable content of this range. If it is shorter than the range, the rest is zeros.
    on_disk: Vec<u8>,
    state: State,
}

#[derive(Clone, Copy, PartialEq)]
enum State {
    /// The next sync or writeback saves it.
    Dirty,
    /// A sync by this process failed. Nothing saves it unless the process restarts.
    Failed(Process),
    /// That process went on to sync the file successfully. Only writing it again saves it.
    Dropped,
}

impl Extent {
    /// Returns the durable content of `len` bytes, starting `skip` bytes into the extent.
    fn disk_bytes(&self, skip: u64, len: u64) -> Vec<u8> {
        let rest = self.on_disk.get(skip as usize..).unwrap_or_default();
        let mut bytes = rest[..rest.len().min(len as usize)].to_vec();
        bytes.resize(len as usize, 0);
        bytes
    }

    /// Returns whether the disk may have no block for a part of these bytes. Written zeros look the same as a hole.
    fn has_hole(&self, skip: u64, len: u64) -> bool {
        let is_zeros = |block: &[u8]| block.iter().all(|byte| *byte == 0);
        (self.on_disk.get(skip as usize..(skip + len) as usize))
            .is_none_or(|bytes| bytes.chunks(BLOCK_BYTES as usize).any(is_zeros))
    }
}

/// Parameters of a torn write, which decide what part of the unsynced data survives a power loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct TornWrite {
    pub seed: u64,
    /// Sector size: the number of bytes that are written atomically. It is the page size or a divisor of it.
    pub sector_bytes: u64,
    /// Whether an arbitrary subset of a file's changed sectors survives, instead of a prefix.
    pub reorders: bool,
}

impl Unsynced {
    /// Records a write, and must be called before it. `sequence` is the number of the next name operation.
    pub fn before_write(
        &mut self,
        file: &File,
        range: Range<u64>,
        sequence: u64,
    ) -> io::Result<()> {
        self.mark_dirty(file, range.clone())?;
        let allocates = self
            .overlapping(range.start, range.end)
            .any(|(start, extent)| {
                let (first, end) = (start.max(range.start), (start + extent.len).min(range.end));
                extent.has_hole(first - start, end - first)
            });
        if allocates {
            let allocations = &mut self.pending(file)?.allocations;
            match allocations.last_mut() {
                Some((last, known)) if *known == sequence => {
                    *last = last.start.min(range.start)..last.end.max(range.end);
                }
                _ => allocations.push((range, sequence)),
            }
        }
        Ok(())
    }

    fn mark_dirty(&mut self, file: &File, range: Range<u64>) -> io::Result<()> {
        let disk_len = self.pending(file)?.disk_len;
        let (mut at, end) = (range.start, range.end);
        while at < end {
            at = match self.extent_at(at) {
                Some((start, extent)) if extent.state == State::Dirty => start + extent.len,
                Some(_) => {
                    self.split(at);
                    self.split(end);
                    let extent = self.extents.get_mut(&at).expect("it was split here");
                    extent.state = State::Dirty;
                    at + extent.len
                }
                None => {
                    let next = self.extents.range(at..end).next();
                    let gap_end = next.map_or(end, |(start, _)| *start);
                    let mut on_disk = vec![0; gap_end.min(disk_len).saturating_sub(at) as usize];
                    file.read_exact_at(&mut on_disk, at)?;
                    self.add_dirty(at, gap_end - at, on_disk);
                    gap_end
                }
            };
        }
        Ok(())
    }

    /// Records a change of the file's length, and must be called before it. The new length survives a power loss unless
    /// its [`Resize`] is undone. Unsynced appends below it then read as zeros.
    pub fn before_resize(&mut self, file: &File, len: u64) -> io::Result<()> {
        self.pending(file)?.disk_len = len;
        self.split(len);
        self.extents.split_off(&len);
        Ok(())
    }

    /// Records that whole blocks become a hole, and must be called before that. The hole survives a power loss unless its
    /// [`Resize`] is undone. So does the length that appends to those blocks have added, as on ext4 and xfs.
    pub fn before_punch(&mut self, blocks: Range<u64>) {
        if blocks.is_empty() {
            return;
        }
        self.split(blocks.start);
        self.split(blocks.end);
        if let Some((start, last)) = self.extents.range(blocks.clone()).next_back()
            && let Some(pending) = &mut self.pending
        {
            pending.disk_len = pending.disk_len.max(start + last.len);
        }
        self.extents.retain(|start, _| !blocks.contains(start));
    }

    /// Returns what undoes a change of length or a hole that removes this range. Fails if the range has more than `max_bytes`
    /// durable bytes.
    pub fn resize(&mut self, file: &File, range: Range<u64>, max_bytes: u64) -> io::Result<Resize> {
        let pending = self.pending(file)?;
        let (disk_len, fate) = (pending.disk_len, Arc::clone(&pending.fate));
        let removed = range.end.min(disk_len).saturating_sub(range.start);
        if removed > max_bytes {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        // A preallocated log is mostly a hole, which an undo restores by the length alone.
        let end = range.start + removed;
        let extents_end = (self.overlapping(range.start, end))
            .map(|(start, extent)| end.min(start + extent.len))
            .max();
        let data_end = crate::sparse::data_end(file, range.start..end)?;
        let mut current = vec![0; (data_end.max(extents_end.unwrap_or(0)) - range.start) as usize];
        file.read_exact_at(&mut current, range.start)?;
        Ok(Resize {
            disk_len,
            visible_len: file.metadata()?.len(),
            removed: self.disk_content(range.start, &current),
            offset: range.start,
            fate,
        })
    }

    /// Saves all dirty data and the file's length. Returns the sequence number that they depend on.
    pub fn write_back(&mut self) -> u64 {
        self.extents
            .retain(|_, extent| extent.state != State::Dirty);
        self.pending.take().map_or(0, |mut pending| {
            pending.save_resizes();
            pending.sequence(0..u64::MAX)
        })
    }

    /// Saves the pages of a range, as a write with `O_DSYNC` does. Returns the sequence number that they depend on.
    pub fn write_back_range(&mut self, file: &File, range: Range<u64>) -> io::Result<u64> {
        let (pages, len) = (round_out(range), file.metadata()?.len());
        self.split(pages.start);
        self.split(pages.end);
        self.extents
            .retain(|start, extent| extent.state != State::Dirty || !pages.contains(start));
        let is_clean = (self.extents.values()).all(|extent| extent.state != State::Dirty);
        let pending = self.pending(file)?;
        pending.save_resizes();
        pending.disk_len = pending.disk_len.max(pages.end.min(len));
        let sequence = pending.sequence(pages.clone());
        (pending.allocations)
            .retain(|(range, _)| range.start < pages.start || pages.end < range.end);
        if is_clean && pending.disk_len == len {
            self.pending = None;
        }
        Ok(sequence)
    }

    /// Writes the file back if it has been dirty for `delay`. As in Linux, the oldest change decides for the whole file.
    ///
    /// Calling this before every change and before a power loss has the same effect as a timer.
    pub fn write_back_after(&mut self, delay: Duration) -> Option<u64> {
        let is_due = self.pending.as_ref()?.since.elapsed() >= delay;
        is_due.then(|| self.write_back())
    }

    /// Records that a sync has succeeded. `caller` is only called if an earlier sync has failed.
    pub fn sync_succeeded(&mut self, caller: impl FnOnce() -> Option<Process>) {
        self.recovering = None;
        if self.has_failed()
            && let Some(caller) = caller()
        {
            self.change_state(State::Failed(caller), State::Dropped);
        }
    }

    /// Records that `caller` received an error from a sync.
    pub fn sync_failed(&mut self, caller: Process) {
        if self.recovering != Some(caller) {
            self.change_state(State::Dirty, State::Failed(caller));
        }
    }

    /// Saves the data whose sync has failed, unless its caller has carried on as if it had succeeded.
    pub fn save_failed(&mut self) {
        self.extents
            .retain(|_, extent| !matches!(extent.state, State::Failed(_)));
    }

    /// Returns whether a sync has failed and its caller has neither carried on nor restarted.
    pub fn has_failed(&self) -> bool {
        let is_failed = |extent: &Extent| matches!(extent.state, State::Failed(_));
        self.extents.values().any(is_failed)
    }

    /// Makes data dirty again whose sync failed in `reader`, which has read the file again since.
    pub fn forgive_reader(&mut self, file: &File, reader: Process) -> io::Result<()> {
        let failed = State::Failed(reader);
        if self.extents.values().any(|extent| extent.state == failed) {
            self.pending(file)?;
            self.change_state(failed, State::Dirty);
            self.recovering = Some(reader);
        }
        Ok(())
    }

    /// Makes data dirty again whose sync failed in a process that has exited since.
    pub fn forgive_exited(&mut self, file: &File) -> io::Result<()> {
        let mut callers = Vec::new();
        for extent in self.extents.values() {
            if let State::Failed(caller) = extent.state
                && !callers.contains(&caller)
            {
                callers.push(caller);
            }
        }
        for caller in callers.into_iter().filter(|caller| caller.has_exited()) {
            self.pending(file)?;
            self.change_state(State::Failed(caller), State::Dirty);
        }
        Ok(())
    }

    pub fn is_synced(&self) -> bool {
        self.pending.is_none() && self.extents.is_empty()
    }

    /// Discards the unsynced data, or with `tear` a part of it.
    pub fn lose(&mut self, file: &File, tear: Option<TornWrite>) -> io::Result<Loss> {
        let loss = match tear {
            Some(tear) => self.tear(file, tear)?,
            None => self.undo(file)?,
        };
        *self = Self::default();
        Ok(loss)
    }

    /// Reverts some of the changed sectors.
    fn tear(&mut self, file: &File, tear: TornWrite) -> io::Result<Loss> {
        let mut loss = Loss::default();
        // Data whose sync failed is not on its way to the disk, so no part of it survives.
        for (start, extent) in &self.extents {
            if extent.state != State::Dirty {
                file.write_all_at(&extent.disk_bytes(0, extent.len), *start)?;
                loss.lost_bytes += extent.len;
            }
        }
        let bytes = file.metadata()?.len();
        let read = |from: u64| {
            let mut now = vec![0; tear.sector_bytes.min(bytes - from) as usize];
            file.read_exact_at(&mut now, from).map(|()| now)
        };
        let mut changed = Vec::new();
        for from in (0..bytes).step_by(tear.sector_bytes as usize) {
            if self
                .overlapping(from, from + tear.sector_bytes)
                .next()
                .is_some()
            {
                let now = read(from)?;
                if self.disk_content(from, &now) != now {
                    changed.push(from);
                }
            }
        }
        let mut random = Pcg64::seed_from_u64(tear.seed);
        let first_lost = random.random_range(0..changed.len().max(1));
        let mut survivors = Vec::new();
        for (index, from) in changed.into_iter().enumerate() {
            let now = read(from)?;
            let survives = if tear.reorders {
                random.random()
            } else {
                index < first_lost
            };
            if survives {
                loss.surviving_bytes += now.len() as u64;
                survivors.push(from..from + now.len() as u64);
            } else {
                loss.lost_bytes += now.len() as u64;
                file.write_all_at(&self.disk_content(from, &now), from)?;
            }
        }
        let pending = self.pending(file)?;
        let end = survivors.last().map_or(0, |sector| sector.end);
        pending.fate.survivors_end.store(end, Ordering::Relaxed);
        file.set_len(pending.disk_len.max(end))?;
        let sequences = survivors.into_iter().map(|sector| pending.sequence(sector));
        loss.sequence = sequences.max().unwrap_or(0);
        Ok(loss)
    }

    /// Gives the file the content that the disk holds.
    fn undo(&mut self, file: &File) -> io::Result<Loss> {
        let disk_len = self.pending(file)?.disk_len;
        let mut lost = file.metadata()?.len().saturating_sub(disk_len);
        file.set_len(disk_len)?;
        for (start, extent) in self.extents.range(..disk_len) {
            let len = extent.len.min(disk_len - start);
            file.write_all_at(&extent.disk_bytes(0, len), *start)?;
            lost += len;
        }
        Ok(Loss {
            lost_bytes: lost,
            ..Loss::default()
        })
    }

    /// Marks the file as changed, unless it is already.
    fn pending(&mut self, file: &File) -> io::Result<&mut Pending> {
        let pending = match self.pending.take() {
            Some(pending) => pending,
            None => Pending {
                since: Instant::now(),
                disk_len: file.metadata()?.len(),
                allocations: Vec::new(),
                fate: Arc::default(),
            },
        };
        Ok(self.pending.insert(pending))
    }

    fn change_state(&mut self, from: State, to: State) {
        for extent in self.extents.values_mut() {
            if extent.state == from {
                extent.state = to;
            }
        }
    }

    /// Returns the extents that overlap `from..to`, last first.
    fn overlapping(&self, from: u64, to: u64) -> impl Iterator<Item = (u64, &Extent)> {
        let before = self.extents.range(..to).rev();
        before
            .map(|(start, extent)| (*start, extent))
            .take_while(move |(start, extent)| start + extent.len > from)
    }

    fn extent_at(&self, offset: u64) -> Option<(u64, &Extent)> {
        self.overlapping(offset, offset + 1).next()
    }

    /// Splits the extent that spans `offset`, if there is one.
    fn split(&mut self, offset: u64) {
        if let Some((start, extent)) = self.extents.range_mut(..offset).next_back()
            && start + extent.len > offset
        {
            let head_len = offset - start;
            let cut = extent.on_disk.len().min(head_len as usize);
            let tail = Extent {
                len: extent.len - head_len,
                on_disk: extent.on_disk.split_off(cut),
                state: extent.state,
            };
            extent.len = head_len;
            self.extents.insert(offset, tail);
        }
    }

    /// Adds a range that no extent covers. Sequential writes extend one extent, so appends need no memory.
    fn add_dirty(&mut self, offset: u64, len: u64, on_disk: Vec<u8>) {
        if let Some((start, previous)) = self.extents.range_mut(..offset).next_back()
            && start + previous.len == offset
            && previous.state == State::Dirty
            && (on_disk.is_empty() || previous.on_disk.len() as u64 == previous.len)
        {
            previous.len += len;
            previous.on_disk.extend(on_disk);
        } else {
            let extent = Extent {
                len,
                on_disk,
                state: State::Dirty,
            };
            self.extents.insert(offset, extent);
        }
    }

    /// Returns the durable content of the range that starts at `from` and currently holds `now`.
    fn disk_content(&self, from: u64, now: &[u8]) -> Vec<u8> {
        let (mut sector, to) = (now.to_vec(), from + now.len() as u64);
        for (start, extent) in self.overlapping(from, to) {
            let (first, end) = (start.max(from), (start + extent.len).min(to));
            sector[(first - from) as usize..(end - from) as usize]
                .copy_from_slice(&extent.disk_bytes(first - start, end - first));
        }
        sector
    }
}

#[cfg(test)]
mod tests;
