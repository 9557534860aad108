//! Sequences of file operations. Each write fills one block with a byte of its own, so a state shows which writes survived.

use super::super::calls::{self, PUNCH, ZERO};
use nix::fcntl::{FallocateFlags, fallocate};
use nix::libc;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, OpenOptions};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;

pub const BLOCK: u64 = 4096;
const NAMES: [Name; 4] = ["a", "b", "c", "sub/d"];
/// The files that exist at first, with their lengths in blocks.
const INITIAL: [(Name, u64); 2] = [("a", 2), ("b", 1)];
const INITIAL_TAG: u8 = 255;
/// The values of extended attributes are at least this, so that none is the byte of a write.
const FIRST_XATTR: u8 = 100;
/// Limits the number of states that a sequence can leave.
const MAX_WRITES: u8 = 4;

type Name = &'static str;
pub type Sequence = Vec<Operation>;

/// Offsets and lengths are in blocks.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Operation {
    Create(Name),
    Write(Name, u64, u8),
    /// A write with `O_DSYNC`.
    SyncWrite(Name, u64, u8),
    Truncate(Name, u64),
    Fallocate(Name, u64),
    /// `FALLOC_FL_PUNCH_HOLE` and `FALLOC_FL_ZERO_RANGE`, for one block.
    Punch(Name, u64),
    Zero(Name, u64),
    SetXattr(Name, u8),
    /// Writes one block to a file from `O_TMPFILE`, and links it.
    Publish(Name, u8),
    Rename(Name, Name),
    Link(Name, Name),
    Unlink(Name),
    Fsync(Name),
    Fdatasync(Name),
    SyncDir(Name),
}
use Operation::*;

pub fn prepare(root: &Path) {
    fs::create_dir(root.join("sub")).unwrap();
    for (name, blocks) in INITIAL {
        // A longer write would be cached as one large folio, whose blocks are only written back together.
        let file = File::create(root.join(name)).unwrap();
        for block in 0..blocks {
            file.write_all_at(&[INITIAL_TAG; BLOCK as usize], block * BLOCK)
                .unwrap();
        }
    }
}

impl Operation {
    pub fn run(&self, root: &Path) {
        let open = |name, flags| {
            let mut options = OpenOptions::new();
            options
                .write(true)
                .custom_flags(flags)
                .open(root.join(name))
                .unwrap()
        };
        let write =
            |file: File, block, tag| file.write_all_at(&[tag; BLOCK as usize], block * BLOCK);
        let clear = |name, mode, block| calls::allocate(&open(name, 0), mode, block * BLOCK, BLOCK);
        match *self {
            Punch(name, block) => clear(name, PUNCH, block),
            Zero(name, block) => clear(name, ZERO, block),
            SetXattr(name, value) => return calls::set_xattr(&root.join(name), &[value]),
            Publish(name, tag) => {
                let file = calls::temporary(root, &[tag; BLOCK as usize]);
                return calls::link(&file, &root.join(name));
            }
            Create(name) => File::create_new(root.join(name)).map(drop),
            Write(name, block, tag) => write(open(name, 0), block, tag),
            SyncWrite(name, block, tag) => write(open(name, libc::O_DSYNC), block, tag),
            Truncate(name, blocks) => open(name, 0).set_len(blocks * BLOCK),
            Fallocate(name, blocks) => fallocate(
                open(name, 0),
                FallocateFlags::empty(),
                0,
                (blocks * BLOCK) as i64,
            )
            .map_err(Into::into),
            Rename(from, to) => fs::rename(root.join(from), root.join(to)),
            Link(from, to) => fs::hard_link(root.join(from), root.join(to)),
            Unlink(name) => fs::remove_file(root.join(name)),
            Fsync(name) => open(name, 0).sync_all(),
            Fdatasync(name) => open(name, 0).sync_data(),
            SyncDir(name) => File::open(root.join(name)).unwrap().sync_all(),
        }
        .unwrap();
    }

    /// Returns the block that it leaves dirty.
    fn dirty_block(&self) -> Option<(Name, u64)> {
        match *self {
            Write(name, block, _) => Some((name, block)),
            Publish(name, _) => Some((name, 0)),
            _ => None,
        }
    }

    /// If it is a write, makes the kernel write its block to the disk, as background writeback does. This commits nothing.
    pub fn write_back(&self, root: &Path) {
        let Some((name, block)) = self.dirty_block() else {
            return;
        };
        let file = File::open(root.join(name)).unwrap();
        let flags = libc::SYNC_FILE_RANGE_WAIT_BEFORE
            | libc::SYNC_FILE_RANGE_WRITE
            | libc::SYNC_FILE_RANGE_WAIT_AFTER;
        // SAFETY: The descriptor is open, and the call takes no pointers.
        #[allow(unsafe_code)]
        let result = unsafe {
            libc::sync_file_range(
                file.as_raw_fd(),
                (block * BLOCK) as i64,
                BLOCK as i64,
                flags,
            )
        };
        assert_eq!(result, 0);
    }

    /// Returns the byte that it writes.
    pub fn tag(&self) -> Option<u8> {
        match *self {
            Write(.., tag) | SyncWrite(.., tag) | Publish(_, tag) => Some(tag),
            _ => None,
        }
    }

    /// Returns whether the model counts it as a name operation.
    pub fn is_journaled(&self) -> bool {
        !matches!(
            self,
            Write(..) | SyncWrite(..) | Fsync(_) | Fdatasync(_) | SyncDir(_)
        )
    }
}

/// Returns whether the operation at this index is a write to a file that is synced later.
pub fn is_synced_later(sequence: &[Operation], at: usize) -> bool {
    let Some((name, _)) = sequence[at].dirty_block() else {
        return false;
    };
    let mut files = Files::new();
    sequence[..=at]
        .iter()
        .for_each(|operation| files.apply(operation));
    let written = files.names[name];
    sequence[at + 1..].iter().any(|operation| {
        files.apply(operation);
        matches!(operation, Fsync(name) | Fdatasync(name) if files.names[name] == written)
    })
}

/// What a program sees, as far as it decides which operations are possible.
struct Files {
    /// Indexes into `lengths`.
    names: BTreeMap<Name, usize>,
    lengths: Vec<u64>,
    /// The unsynced blocks, each with its file.
    dirty: BTreeSet<(usize, u64)>,
}

impl Files {
    fn new() -> Self {
        Self {
            names: INITIAL.iter().map(|(name, _)| *name).zip(0..).collect(),
            lengths: INITIAL.iter().map(|(_, blocks)| *blocks).collect(),
            dirty: BTreeSet::new(),
        }
    }

    fn apply(&mut self, operation: &Operation) {
        match *operation {
            Create(name) => {
                self.names.insert(name, self.lengths.len());
                self.lengths.push(0);
            }
            Publish(name, tag) => {
                self.apply(&Create(name));
                self.apply(&Write(name, 0, tag));
            }
            Write(name, block, _) | SyncWrite(name, block, _) | Zero(name, block) => {
                let file = self.names[name];
                self.lengths[file] = self.lengths[file].max(block + 1);
                (self.dirty).extend(matches!(operation, Write(..)).then_some((file, block)));
            }
            Truncate(name, blocks) | Fallocate(name, blocks) => {
                self.lengths[self.names[name]] = blocks
            }
            Rename(from, to) => {
                let file = self.names.remove(from).unwrap();
                self.names.insert(to, file);
            }
            Link(from, to) => drop(self.names.insert(to, self.names[from])),
            Unlink(name) => drop(self.names.remove(name)),
            Fsync(name) | Fdatasync(name) => {
                self.dirty.retain(|(file, _)| *file != self.names[name])
            }
            SyncDir(_) | Punch(..) | SetXattr(..) => {}
        }
    }

    /// Returns whether the operation overwrites or removes a block that is not synced.
    fn replaces_unsynced(&self, operation: &Operation) -> bool {
        let (name, blocks) = match *operation {
            Write(name, block, _) | SyncWrite(name, block, _) => (name, block..block + 1),
            // Below an unsynced append, ext4 also saves the length up to the end of the hole, and xfs does not.
            Truncate(name, block) | Punch(name, block) | Zero(name, block) => {
                (name, block..u64::MAX)
            }
            _ => return false,
        };
        (self.dirty.iter()).any(|(file, block)| *file == self.names[name] && blocks.contains(block))
    }
}

/// What a sequence is drawn to look for.
#[derive(Clone, Copy)]
pub enum Search {
    MissedState,
    InventedState,
}

impl Search {
    /// Returns whether the operation may follow a sequence that has led to these files.
    fn allows(self, sequence: &[Operation], files: &Files, operation: &Operation) -> bool {
        let replaces_unsynced = files.replaces_unsynced(operation);
        match (self, operation) {
            // The model keeps only the durable and the newest content of a block, and cannot leave the versions in between.
            (Self::MissedState, _) => !replaces_unsynced,
            // The model may lose what either kernel loses, but one kernel must leave the whole state. Only ext4 clears a block
            // without writing it back, and lets a data sync skip a rename or an extended attribute. Only xfs lets a
            // directory sync skip other directories.
            (Self::InventedState, Punch(..) | Zero(..)) => !replaces_unsynced,
            (Self::InventedState, SyncDir(_)) => !sequence
                .iter()
                .any(|earlier| matches!(earlier, Fdatasync(_) | SyncWrite(..))),
            (Self::InventedState, _) => true,
        }
    }
}

pub fn random(seed: u64, search: Search) -> Sequence {
    let mut random = Pcg64::seed_from_u64(seed);
    let (mut files, mut sequence, mut tag) = (Files::new(), Sequence::new(), 1);
    let len = random.random_range(3..10);
    while sequence.len() < len {
        let [name, other] = [(); 2].map(|()| *NAMES.choose(&mut random).unwrap());
        let file = files.names.get(name);
        let blocks = file.map_or(0, |file| files.lengths[*file]);
        let block = random.random_range(0..=blocks + 1);
        let operation = match random.random_range(0..25) {
            0..6 if file.is_none() => Create(name),
            20..23 if file.is_none() && tag <= MAX_WRITES => Publish(name, tag),
            _ if file.is_none() => continue,
            0..6 if tag <= MAX_WRITES => Write(name, block, tag),
            6..8 if tag <= MAX_WRITES => SyncWrite(name, block, tag),
            8..10 if block != blocks => Truncate(name, block),
            10 => Fallocate(name, blocks + 1),
            11..14 if files.names.get(other) != file => Rename(name, other),
            14 if !files.names.contains_key(other) => Link(name, other),
            15 => Unlink(name),
            16 => Fsync(name),
            17..19 => Fdatasync(name),
            19 => SyncDir([".", "sub"].choose(&mut random).unwrap()),
            20..22 if block < blocks => Punch(name, block),
            22 => Zero(name, block),
            23..25 => SetXattr(name, FIRST_XATTR + sequence.len() as u8),
            _ => continue,
        };
        if search.allows(&sequence, &files, &operation) {
            tag += u8::from(operation.tag().is_some());
            files.apply(&operation);
            sequence.push(operation);
        }
    }
    sequence
}

/// Returns the patterns that a simpler model gets wrong.
pub fn known() -> Vec<Sequence> {
    vec![
        // A new length is journaled in order with a rename.
        vec![
            Create("c"),
            Truncate("c", 2),
            Rename("c", "b"),
            SyncDir("."),
        ],
        vec![Fallocate("b", 2), SyncDir("."), Unlink("a"), SyncDir(".")],
        // An append that survives implies the rename before it.
        vec![Rename("a", "c"), Write("b", 1, 1), Write("b", 2, 2)],
        // LMDB's commit without its `fdatasync`.
        vec![Write("a", 1, 1), SyncWrite("a", 0, 2)],
        // An overwrite needs no metadata, so `fdatasync` commits nothing.
        vec![Rename("a", "c"), Write("b", 0, 1), Fdatasync("b")],
        // A hole is journaled in order with a rename, and even `fdatasync` waits for it.
        vec![Punch("a", 0), Rename("b", "c"), Zero("a", 2)],
        vec![Rename("b", "c"), Punch("a", 1), Fdatasync("a")],
        // Punching an unsynced append saves the length.
        vec![Write("b", 2, 1), Punch("b", 2), Create("c"), SyncDir(".")],
        // Only `fsync` waits for an extended attribute.
        vec![
            SetXattr("a", 100),
            Fsync("a"),
            SetXattr("a", 101),
            Fdatasync("a"),
        ],
        vec![
            SetXattr("a", 100),
            SyncDir("."),
            SetXattr("a", 101),
            Unlink("a"),
        ],
        // Linking a temporary file does not save its data.
        vec![Publish("c", 1), SyncDir(".")],
        vec![Publish("c", 1), Fdatasync("c")],
    ]
}
