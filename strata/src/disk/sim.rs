//! An in-memory disk that loses unsynced data in a simulated crash.
//!
//! Every write, length change, creation, rename and removal is *pending* until its file or directory is synced. In a
//! crash, the caller's random generator decides which pending changes survive: none, a prefix, a random subset, or a
//! prefix with a torn last write. A test can also schedule the crash for an exact step.
//!
//! If a file sync fails, the data it should have written stays readable but is *forgotten*: later syncs succeed without
//! writing it, as with the Linux page cache (Rebello et al., "Can Applications Recover from fsync Failures?").

use super::{Disk, DiskFile};
use parking_lot::{Mutex, MutexGuard};
use rand::Rng;
use rand_pcg::Pcg64Mcg;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

/// Decides what survives a crash.
pub type CrashRng = Pcg64Mcg;

type Inode = usize;

#[derive(Clone, Debug)]
enum Write {
    Bytes(u64, Vec<u8>),
    /// An existing file was created again.
    Emptied,
}

#[derive(Clone, Debug)]
enum NameChange {
    Link(String, Inode),
    Unlink(String),
}

#[derive(Clone, Debug, Default)]
struct File {
    durable: Vec<u8>,
    current: Vec<u8>,
    pending: Vec<Write>,
    /// The writes of a failed sync. A crash may persist some of them, but the next successful sync drops them.
    forgotten: Vec<Write>,
}

#[derive(Debug, Default)]
struct DiskState {
    files: Vec<File>,
    names: BTreeMap<String, Inode>,
    durable_names: BTreeMap<String, Inode>,
    pending_names: Vec<NameChange>,
    steps: u64,
    crash_at: Option<u64>,
    /// Number of crashes so far. Files opened before the last crash are invalid.
    generation: u64,
}

/// A simulated disk. Clones share the same disk.
#[derive(Clone, Debug, Default)]
pub struct SimDisk(Arc<Mutex<DiskState>>);

impl SimDisk {
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns the number of writes, syncs, creations, renames and removals so far.
    pub fn steps(&self) -> u64 {
        self.0.lock().steps
    }

    /// Makes every change from this step on fail, as if the power had gone out.
    pub fn crash_at(&self, step: Option<u64>) {
        self.0.lock().crash_at = step;
    }

    /// Simulates a power loss and restart. `rng` decides which unsynced changes survive.
    pub fn crash(&self, rng: &mut CrashRng) {
        let mut state = self.0.lock();
        state.crash_at = None;
        state.generation += 1;
        for file in &mut state.files {
            let mut pending = std::mem::take(&mut file.forgotten);
            pending.append(&mut file.pending);
            let mode = rng.next_u64() % 4;
            let prefix = rng.next_u64() as usize % (pending.len() + 1);
            for (position, write) in pending.into_iter().enumerate() {
                let survives = match mode {
                    0 => false,
                    1 => position < prefix,
                    2 => rng.next_u64().is_multiple_of(2),
                    _ if position == prefix => {
                        // A torn write: only a prefix is persisted.
                        if let Write::Bytes(offset, bytes) = &write {
                            let cut = rng.next_u64() as usize % (bytes.len() + 1);
                            apply(
                                &mut file.durable,
                                &Write::Bytes(*offset, bytes[..cut].to_vec()),
                            );
                        }
                        false
                    }
                    _ => position < prefix,
                };
                if survives {
                    apply(&mut file.durable, &write);
                }
            }
            file.current = file.durable.clone();
        }
        let changes = std::mem::take(&mut state.pending_names);
        let survive = rng.next_u64() as usize % (changes.len() + 1);
        for change in changes.into_iter().take(survive) {
            change_name(&mut state.durable_names, change);
        }
        state.names = state.durable_names.clone();
    }

    /// Simulates killing the process. All writes stay visible, but unsynced ones remain pending.
    pub fn kill(&self) {
        let mut state = self.0.lock();
        state.crash_at = None;
        state.generation += 1;
    }

    /// Returns a copy of the disk in which all contents are durable.
    pub fn fork(&self) -> Self {
        let state = self.0.lock();
        let files = state.files.iter().map(|file| File {
            durable: file.current.clone(),
            current: file.current.clone(),
            ..File::default()
        });
        Self(Arc::new(Mutex::new(DiskState {
            files: files.collect(),
            names: state.names.clone(),
            durable_names: state.names.clone(),
            ..DiskState::default()
        })))
    }

    /// Durably flips a bit at `offset`. Returns false if the file is missing or too short.
    pub fn corrupt(&self, name: &str, offset: u64) -> bool {
        let mut state = self.0.lock();
        let Some(&inode) = state.names.get(name) else {
            return false;
        };
        let file = &mut state.files[inode];
        for content in [&mut file.durable, &mut file.current] {
            if let Some(byte) = content.get_mut(offset as usize) {
                *byte ^= 0x10;
            }
        }
        offset < file.durable.len() as u64
    }

    fn step(&self) -> io::Result<MutexGuard<'_, DiskState>> {
        let mut state = self.0.lock();
        state.steps += 1;
        if state.crash_at.is_some_and(|at| state.steps >= at) {
            return Err(io::Error::other("the simulated power is gone"));
        }
        Ok(state)
    }
}

impl Disk for SimDisk {
    fn list(&self, directory: &str) -> io::Result<Vec<String>> {
        let state = self.0.lock();
        let names = state.names.keys().filter_map(|name| {
            let (parent, file) = split(name);
            (parent == directory).then(|| file.to_owned())
        });
        Ok(names.collect())
    }

    fn create(&self, name: &str) -> io::Result<Box<dyn DiskFile>> {
        let mut state = self.step()?;
        match state.names.get(name).copied() {
            Some(inode) => {
                let file = &mut state.files[inode];
                file.current.clear();
                file.pending.push(Write::Emptied);
            }
            None => {
                let inode = state.files.len();
                state.files.push(File::default());
                state.names.insert(name.to_owned(), inode);
                state
                    .pending_names
                    .push(NameChange::Link(name.to_owned(), inode));
            }
        }
        drop(state);
        self.open(name)
    }

    fn open(&self, name: &str) -> io::Result<Box<dyn DiskFile>> {
        let state = self.0.lock();
        let inode = *state.names.get(name).ok_or_else(|| missing(name))?;
        Ok(Box::new(SimFile {
            disk: self.clone(),
            inode,
            generation: state.generation,
        }))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let mut state = self.step()?;
        let inode = state.names.remove(from).ok_or_else(|| missing(from))?;
        state.names.insert(to.to_owned(), inode);
        // The rename is atomic: after a crash, the file has either the old name or the new one.
        state.pending_names.extend([
            NameChange::Link(to.to_owned(), inode),
            NameChange::Unlink(from.to_owned()),
        ]);
        Ok(())
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        let mut state = self.step()?;
        state.names.remove(name).ok_or_else(|| missing(name))?;
        state
            .pending_names
            .push(NameChange::Unlink(name.to_owned()));
        Ok(())
    }

    fn sync_dir(&self, directory: &str) -> io::Result<()> {
        let mut state = self.step()?;
        let changes = std::mem::take(&mut state.pending_names);
        for change in changes {
            let (NameChange::Link(name, _) | NameChange::Unlink(name)) = &change;
            if split(name).0 == directory {
                change_name(&mut state.durable_names, change);
            } else {
                state.pending_names.push(change);
            }
        }
        Ok(())
    }

    fn create_dir(&self, _directory: &str) -> io::Result<()> {
        Ok(())
    }
}

struct SimFile {
    disk: SimDisk,
    inode: Inode,
    generation: u64,
}

impl SimFile {
    fn step(&self) -> io::Result<MutexGuard<'_, DiskState>> {
        let state = self.disk.step()?;
        if state.generation != self.generation {
            return Err(io::Error::other("the file was opened before a crash"));
        }
        Ok(state)
    }
}

impl DiskFile for SimFile {
    fn length(&self) -> io::Result<u64> {
        Ok(self.disk.0.lock().files[self.inode].current.len() as u64)
    }

    fn read_at(&self, offset: u64, buf: &mut [u8]) -> io::Result<()> {
        let state = self.disk.0.lock();
        let bytes = &state.files[self.inode].current;
        let end = offset as usize + buf.len();
        let read = bytes
            .get(offset as usize..end)
            .ok_or(io::ErrorKind::UnexpectedEof)?;
        buf.copy_from_slice(read);
        Ok(())
    }

    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let write = Write::Bytes(offset, bytes.to_vec());
        let mut state = self.step()?;
        let file = &mut state.files[self.inode];
        apply(&mut file.current, &write);
        file.pending.push(write);
        Ok(())
    }

    fn sync(&mut self) -> io::Result<()> {
        match self.step() {
            Ok(mut state) => {
                let file = &mut state.files[self.inode];
                file.forgotten.clear();
                for write in std::mem::take(&mut file.pending) {
                    apply(&mut file.durable, &write);
                }
                Ok(())
            }
            Err(error) => {
                let mut state = self.disk.0.lock();
                if state.generation == self.generation {
                    let file = &mut state.files[self.inode];
                    let pending = std::mem::take(&mut file.pending);
                    file.forgotten.extend(pending);
                }
                Err(error)
            }
        }
    }
}

fn apply(content: &mut Vec<u8>, write: &Write) {
    match write {
        Write::Emptied => content.clear(),
        Write::Bytes(offset, bytes) => {
            let end = *offset as usize + bytes.len();
            if content.len() < end {
                content.resize(end, 0);
            }
            content[*offset as usize..end].copy_from_slice(bytes);
        }
    }
}

fn change_name(names: &mut BTreeMap<String, Inode>, change: NameChange) {
    match change {
        NameChange::Link(name, inode) => {
            // A file has only one name here, so a new link also completes a rename.
            names.retain(|_, linked| *linked != inode);
            names.insert(name, inode);
        }
        NameChange::Unlink(name) => {
            names.remove(&name);
        }
    }
}

fn split(name: &str) -> (&str, &str) {
    name.rsplit_once('/').unwrap_or(("", name))
}

fn missing(name: &str) -> io::Error {
    io::Error::new(io::ErrorKind::NotFound, format!("{name}: no such file"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::SeedableRng;

    #[test]
    fn synced_data_survives_every_crash_and_unsynced_data_may_not() {
        let mut lost = 0;
        for seed in 0..100 {
            let disk = SimDisk::new();
            let mut file = disk.create("a").unwrap();
            file.write_at(0, b"kept").unwrap();
            file.sync().unwrap();
            disk.sync_dir("").unwrap();
            file.write_at(4, b"gone?").unwrap();
            disk.crash(&mut CrashRng::seed_from_u64(seed));
            let file = disk.open("a").unwrap();
            let mut retained = [0; 4];
            file.read_at(0, &mut retained).unwrap();
            assert_eq!(&retained, b"kept");
            lost += u32::from(file.length().unwrap() < 9);
        }
        assert!(
            (20..100).contains(&lost),
            "{lost} of 100 lost the unsynced bytes"
        );
    }

    #[test]
    fn a_rename_is_atomic() {
        for seed in 0..100 {
            let disk = SimDisk::new();
            disk.create("old").unwrap().sync().unwrap();
            disk.create("tmp").unwrap().sync().unwrap();
            disk.sync_dir("").unwrap();
            disk.rename("tmp", "old").unwrap();
            disk.crash(&mut CrashRng::seed_from_u64(seed));
            let names = disk.list("").unwrap();
            assert!(names == ["old"] || names == ["old", "tmp"], "{names:?}");
        }
    }

    #[test]
    fn data_of_a_failed_sync_is_readable_but_never_becomes_durable() {
        let disk = SimDisk::new();
        let mut file = disk.create("a").unwrap();
        file.write_at(0, b"kept").unwrap();
        file.sync().unwrap();
        disk.sync_dir("").unwrap();
        file.write_at(4, b"gone").unwrap();
        disk.crash_at(Some(disk.steps() + 1));
        assert!(file.sync().is_err());
        disk.kill();
        let mut file = disk.open("a").unwrap();
        let mut seen = [0; 8];
        file.read_at(0, &mut seen).unwrap();
        assert_eq!(&seen, b"keptgone");
        file.sync().unwrap();
        disk.crash(&mut CrashRng::seed_from_u64(1));
        assert_eq!(disk.open("a").unwrap().length().unwrap(), 4);
    }

    #[test]
    fn after_the_chosen_step_everything_fails() {
        let disk = SimDisk::new();
        disk.crash_at(Some(2));
        let mut file = disk.create("a").unwrap();
        assert!(file.write_at(0, b"x").is_err());
        assert!(disk.create("b").is_err());
    }
}
