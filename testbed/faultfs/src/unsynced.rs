//! Tracks how one file on the disk differs from what programs read: the bytes that a power loss would discard.
//!
//! Writes go to the backing file at once, which therefore plays the part of the page cache. Each range that differs from the
//! disk is an [`Extent`], which keeps the bytes that the disk still holds there.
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

use crate::process::Process;
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64;
use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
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
    /// Set when these changes reach the disk. Shared with the [`Tail`] of each truncation among them.
    is_written_back: Arc<AtomicBool>,
}

/// The durable bytes that a truncation removes from a file.
pub struct Tail {
    offset: u64,
    bytes: Vec<u8>,
    is_written_back: Arc<AtomicBool>,
}

impl Tail {
    pub fn size(&self) -> u64 {
        self.bytes.len() as u64
    }

    /// Returns whether the file has been written back since, which makes the truncation durable.
    pub fn is_obsolete(&self) -> bool {
        self.is_written_back.load(Ordering::Relaxed)
    }

    /// Undoes the truncation.
    pub fn restore(&self, file: &File) -> io::Result<()> {
        file.write_all_at(&self.bytes, self.offset)?;
        file.set_len(self.offset + self.size())
    }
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
}

/// Parameters of a torn write, which decide what part of the unsynced data survives a power loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct TornWrite {
    pub seed: u64,
    /// Sector size: the number of bytes that are written atomically. It is the page size or a divisor of it.
    pub piece: u64,
    /// Whether an arbitrary subset of a file's changed sectors survives, instead of a prefix.
    pub reorders: bool,
}

impl Unsynced {
    /// Records a write of `bytes` bytes at `offset`. Must be called before the write.
    pub fn before_write(&mut self, file: &File, offset: u64, bytes: u64) -> io::Result<()> {
        let disk_len = self.pending(file)?.disk_len;
        let (mut at, end) = (offset, offset + bytes);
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

    /// Records a change of the file's length. Must be called before the change. Shrinking is a name operation, which
    /// survives a power loss unless its [`Tail`] is restored. Growth does not survive.
    pub fn before_resize(&mut self, file: &File, bytes: u64) -> io::Result<()> {
        let pending = self.pending(file)?;
        pending.disk_len = pending.disk_len.min(bytes);
        self.split(bytes);
        self.extents.split_off(&bytes);
        Ok(())
    }

    /// Returns the durable content beyond `offset`, if anything. Fails if that is more than `max_bytes`.
    pub fn tail(&mut self, file: &File, offset: u64, max_bytes: u64) -> io::Result<Option<Tail>> {
        let pending = self.pending(file)?;
        let is_written_back = Arc::clone(&pending.is_written_back);
        let mut current = match pending.disk_len.saturating_sub(offset) {
            0 => return Ok(None),
            len if len > max_bytes => return Err(io::ErrorKind::FileTooLarge.into()),
            len => vec![0; len as usize],
        };
        file.read_exact_at(&mut current, offset)?;
        Ok(Some(Tail {
            offset,
            bytes: self.disk_content(offset, &current),
            is_written_back,
        }))
    }

    /// Saves all dirty data, and the file's length.
    pub fn write_back(&mut self) {
        if let Some(pending) = self.pending.take() {
            pending.is_written_back.store(true, Ordering::Relaxed);
        }
        self.extents
            .retain(|_, extent| extent.state != State::Dirty);
    }

    /// Writes the file back if it has been dirty for `delay`. As in Linux, the oldest change decides for the whole file.
    ///
    /// Calling this before every change and before a power loss has the same effect as a timer.
    pub fn write_back_after(&mut self, delay: Duration) {
        if (self.pending.as_ref()).is_some_and(|pending| pending.since.elapsed() >= delay) {
            self.write_back();
        }
    }

    /// Records a successful sync. `caller` is only called if an earlier sync has failed.
    pub fn sync_succeeded(&mut self, caller: impl FnOnce() -> Option<Process>) {
        self.write_back();
        self.recovering = None;
        if !self.extents.is_empty()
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

    /// Reverts some of the changed sectors. Returns the numbers of lost and surviving bytes.
    pub fn tear(&mut self, file: &File, tear: TornWrite) -> io::Result<(u64, u64)> {
        let disk_len = self.pending(file)?.disk_len;
        let (mut lost, mut retained) = (0, 0);
        // Data whose sync failed is not on its way to the disk, so no part of it survives.
        for (start, extent) in &self.extents {
            if extent.state != State::Dirty {
                file.write_all_at(&extent.disk_bytes(0, extent.len), *start)?;
                lost += extent.len;
            }
        }
        let bytes = file.metadata()?.len();
        let read = |from: u64| {
            let mut now = vec![0; tear.piece.min(bytes - from) as usize];
            file.read_exact_at(&mut now, from).map(|()| now)
        };
        let mut changed = Vec::new();
        for from in (0..bytes).step_by(tear.piece as usize) {
            if self.overlapping(from, from + tear.piece).next().is_some() {
                let now = read(from)?;
                if self.disk_content(from, &now) != now {
                    changed.push(from);
                }
            }
        }
        let mut random = Pcg64::seed_from_u64(tear.seed);
        let first_lost = random.random_range(0..changed.len().max(1));
        let mut length = disk_len;
        for (index, from) in changed.into_iter().enumerate() {
            let now = read(from)?;
            let survives = if tear.reorders {
                random.random()
            } else {
                index < first_lost
            };
            if survives {
                retained += now.len() as u64;
                length = length.max(from + now.len() as u64);
            } else {
                lost += now.len() as u64;
                file.write_all_at(&self.disk_content(from, &now), from)?;
            }
        }
        file.set_len(length)?;
        *self = Self::default();
        Ok((lost, retained))
    }

    /// Gives the file the content that the disk holds. Returns how many bytes were lost.
    pub fn undo(&mut self, file: &File) -> io::Result<u64> {
        let disk_len = self.pending(file)?.disk_len;
        let mut lost = file.metadata()?.len().saturating_sub(disk_len);
        file.set_len(disk_len)?;
        for (start, extent) in self.extents.range(..disk_len) {
            let len = extent.len.min(disk_len - start);
            file.write_all_at(&extent.disk_bytes(0, len), *start)?;
            lost += len;
        }
        *self = Self::default();
        Ok(lost)
    }

    /// Marks the file as changed, unless it is already.
    fn pending(&mut self, file: &File) -> io::Result<&mut Pending> {
        let pending = match self.pending.take() {
            Some(pending) => pending,
            None => Pending {
                since: Instant::now(),
                disk_len: file.metadata()?.len(),
                is_written_back: Arc::default(),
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
mod tests {
    use super::*;

    #[test]
    fn each_sector_of_a_torn_file_is_old_or_new_and_only_reordering_leaves_gaps() {
        for (sector, reorders) in [(512, false), (512, true), (4096, false), (4096, true)] {
            let (mut gaps, mut partial_tears) = (0, 0);
            for seed in 0..40 {
                let file = tempfile::tempfile().unwrap();
                let mut old = vec![1; 10_000];
                file.write_all_at(&old, 0).unwrap();
                let mut unsynced = Unsynced::default();
                unsynced.before_write(&file, 5_000, 25_000).unwrap();
                file.write_all_at(&[2; 25_000], 5_000).unwrap();
                let new = [vec![1; 5_000], vec![2; 25_000]].concat();

                let (lost, retained) = unsynced
                    .tear(
                        &file,
                        TornWrite {
                            seed,
                            piece: sector,
                            reorders,
                        },
                    )
                    .unwrap();
                let mut found = vec![0; 30_000];
                assert!(
                    file.read_at(&mut found, 0).unwrap() >= old.len(),
                    "seed {seed}"
                );
                old.resize(30_000, 0);
                let [found, old, new] = [&found, &old, &new].map(|all| all.chunks(sector as usize));
                let is_lost = found.zip(old.zip(new)).map(|(found, (old, new))| {
                    assert!(found == old || found == new, "seed {seed}");
                    found != new
                });
                gaps += usize::from(!Vec::from_iter(is_lost).is_sorted());
                partial_tears += usize::from(lost > 0 && retained > 0);
            }
            assert!(partial_tears > 20);
            assert_eq!(gaps > 0, reorders);
        }
    }

    /// Compares random writes, resizes, syncs and failed syncs with a model that tracks every byte.
    #[test]
    fn a_power_loss_leaves_exactly_the_bytes_that_a_sync_saved() {
        let caller = Process::from_thread(std::process::id()).unwrap();
        for seed in 0..200 {
            let mut random = Pcg64::seed_from_u64(seed);
            let file = tempfile::tempfile().unwrap();
            let mut unsynced = Unsynced::default();
            // The bytes that the next sync saves, and the content of the disk.
            let (mut dirty, mut disk) = (Vec::<Option<u8>>::new(), Vec::new());
            for _ in 0..random.random_range(1..40) {
                match random.random_range(0..8) {
                    0 => {
                        unsynced.sync_succeeded(|| Some(caller));
                        disk.resize(dirty.len(), 0);
                        for (saved, byte) in disk.iter_mut().zip(&mut dirty) {
                            *saved = byte.take().unwrap_or(*saved);
                        }
                    }
                    1 => {
                        unsynced.sync_failed(caller);
                        dirty.fill(None);
                    }
                    2 => {
                        let bytes = random.random_range(0..2_000);
                        unsynced.before_resize(&file, bytes as u64).unwrap();
                        file.set_len(bytes as u64).unwrap();
                        dirty.resize(bytes, None);
                        disk.truncate(bytes);
                    }
                    _ => {
                        let offset = random.random_range(0..1_500);
                        let data = vec![random.random(); random.random_range(1..900)];
                        let end = offset + data.len();
                        unsynced
                            .before_write(&file, offset as u64, data.len() as u64)
                            .unwrap();
                        file.write_all_at(&data, offset as u64).unwrap();
                        dirty.resize(dirty.len().max(end), None);
                        dirty[offset..end].fill(Some(data[0]));
                    }
                }
            }
            unsynced.undo(&file).unwrap();
            let mut found = vec![0; file.metadata().unwrap().len() as usize];
            file.read_exact_at(&mut found, 0).unwrap();
            assert!(found == disk, "seed {seed}");
            assert!(unsynced.is_synced());
        }
    }
}
