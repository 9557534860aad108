//! A reference model of what survives a power loss. It keeps whole copies of the durable state, and never undoes anything.

use faultfs::Filesystem;
use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_pcg::Pcg64;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fs::{self, File, OpenOptions};
use std::io::Write;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// The content of each file by its path, and `None` for each directory.
pub type Snapshot = BTreeMap<PathBuf, Option<Vec<u8>>>;

/// Identifies a file or a directory. The root is 0.
type Id = usize;

#[derive(Clone, Default)]
struct State {
    entries: BTreeMap<(Id, String), Id>,
    /// Directories have no content.
    contents: BTreeMap<Id, Vec<u8>>,
}

pub struct Model {
    filesystem: Filesystem,
    moves_between_directories: bool,
    next_id: Id,
    /// What programs see.
    current: State,
    /// For `ordered`, the disk after each prefix of the name operations. For `posix`, the one state of the disk.
    disks: Vec<State>,
    /// Length of the prefix of name operations that syncs have made durable.
    durable_prefix: usize,
    /// The prefix that includes the last change of each file or directory.
    changed_at: HashMap<Id, usize>,
    /// The same for the last unsynced change of length of each file.
    truncated_at: HashMap<Id, usize>,
    /// Entries that have changed since their directory was synced.
    unsynced: BTreeSet<(Id, String)>,
}

impl State {
    fn paths(&self) -> Vec<(PathBuf, Id)> {
        let mut paths = vec![(PathBuf::new(), 0)];
        let mut next = 0;
        while let Some((path, id)) = paths.get(next).cloned() {
            let children = self.entries.iter().filter(|((parent, _), _)| *parent == id);
            paths.extend(children.map(|((_, name), child)| (path.join(name), *child)));
            next += 1;
        }
        paths
    }

    fn snapshot(&self) -> Snapshot {
        let paths = self.paths().into_iter().skip(1);
        Snapshot::from_iter(paths.map(|(path, id)| (path, self.contents.get(&id).cloned())))
    }
}

impl Model {
    pub fn new(filesystem: Filesystem, moves_between_directories: bool) -> Self {
        Self {
            filesystem,
            moves_between_directories,
            next_id: 1,
            current: State::default(),
            disks: vec![State::default()],
            durable_prefix: 0,
            changed_at: HashMap::new(),
            truncated_at: HashMap::new(),
            unsynced: BTreeSet::new(),
        }
    }

    pub fn visible(&self) -> Snapshot {
        self.current.snapshot()
    }

    fn is_ordered(&self) -> bool {
        self.filesystem == Filesystem::Ordered
    }

    /// Tries a random operation on the real disk, and applies it to the model if it succeeds.
    pub fn step(&mut self, root: &Path, random: &mut Pcg64) {
        let mut directories = self.current.paths();
        directories.retain(|(_, id)| !self.current.contents.contains_key(id));
        let mut pick = |directories: &[(PathBuf, Id)]| {
            let (path, id) = directories.choose(random).unwrap();
            let name = *["w", "x", "y", "z"].choose(random).unwrap();
            (root.join(path).join(name), (*id, name.to_owned()))
        };
        directories.truncate(3);
        let (path, entry) = pick(&directories);
        directories.retain(|(_, id)| self.moves_between_directories || *id == entry.0);
        let (other_path, other) = pick(&directories);
        let Some(&id) = self.current.entries.get(&entry) else {
            let id = self.next_id;
            self.next_id += 1;
            if random.random_ratio(1, 4) {
                fs::create_dir(path).unwrap();
            } else {
                File::create(path).unwrap();
                for state in self.disks.iter_mut().chain([&mut self.current]) {
                    state.contents.insert(id, Vec::new());
                }
            }
            return self.name(id, &[(entry, Some(id))]);
        };
        let is_file = self.current.contents.contains_key(&id);
        let replaced = self.current.entries.get(&other).copied();
        let open = || OpenOptions::new().append(true).open(&path).unwrap();
        match random.random_range(0..14) {
            0..3 if replaced != Some(id) && fs::rename(&path, &other_path).is_ok() => {
                self.name(id, &[(entry, None), (other, Some(id))]);
            }
            3 if fs::hard_link(&path, &other_path).is_ok() => self.name(id, &[(other, Some(id))]),
            4..6 if fs::remove_file(&path).or(fs::remove_dir(&path)).is_ok() => {
                self.name(id, &[(entry, None)]);
            }
            6..10 if is_file => {
                let bytes: [u8; 3] = random.random();
                open().write_all(&bytes).unwrap();
                self.current.contents.get_mut(&id).unwrap().extend(bytes);
                self.changed_at.insert(id, self.disks.len() - 1);
            }
            10 if is_file => {
                let len = random.random_range(0..=self.current.contents[&id].len() + 2);
                open().set_len(len as u64).unwrap();
                self.truncate(id, len);
            }
            11..13 if is_file => {
                open().sync_all().unwrap();
                self.write_back(id);
                self.extend_durable_prefix(id);
            }
            13 => {
                let directory = File::open(path.parent().unwrap()).unwrap();
                directory.sync_all().unwrap();
                self.sync_directory(entry.0);
            }
            _ => {}
        }
    }

    fn name(&mut self, subject: Id, changes: &[((Id, String), Option<Id>)]) {
        for (entry, id) in changes {
            self.current.entries.remove(entry);
            (self.current.entries).extend(id.map(|id| (entry.clone(), id)));
            self.unsynced.insert(entry.clone());
        }
        if self.is_ordered() {
            let directories = changes.iter().map(|((directory, _), _)| *directory);
            let prefix = self.disks.len();
            (self.changed_at).extend(directories.chain([subject]).map(|id| (id, prefix)));
            let mut disk = self.disks[prefix - 1].clone();
            disk.entries.clone_from(&self.current.entries);
            self.disks.push(disk);
        }
    }

    fn truncate(&mut self, file: Id, len: usize) {
        let content = self.current.contents.get_mut(&file).unwrap();
        let has_changed = content.len() != len;
        content.resize(len, 0);
        if has_changed {
            self.truncated_at.insert(file, self.disks.len());
        }
        if self.is_ordered() {
            if has_changed {
                let mut disk = self.disks.last().unwrap().clone();
                disk.contents.get_mut(&file).unwrap().resize(len, 0);
                self.disks.push(disk);
            }
            self.changed_at.insert(file, self.disks.len() - 1);
        }
    }

    fn write_back(&mut self, file: Id) {
        for disk in &mut self.disks {
            (disk.contents).insert(file, self.current.contents[&file].clone());
        }
        let resized_at = self.truncated_at.remove(&file);
        self.durable_prefix = (self.durable_prefix).max(resized_at.unwrap_or(0));
    }

    fn extend_durable_prefix(&mut self, id: Id) {
        self.durable_prefix =
            (self.durable_prefix).max(self.changed_at.get(&id).copied().unwrap_or(0));
    }

    fn sync_directory(&mut self, directory: Id) {
        self.extend_durable_prefix(directory);
        self.unsynced.retain(|(parent, _)| *parent != directory);
        if !self.is_ordered() {
            let mut synced = self.current.entries.clone();
            synced.retain(|(parent, _), _| *parent == directory);
            (self.disks[0].entries).retain(|(parent, _), _| *parent != directory);
            self.disks[0].entries.append(&mut synced);
        }
    }

    /// Checks what was found after a power loss, and continues from there.
    pub fn lose_power(&mut self, root: &Path, found: &Snapshot) -> Result<(), String> {
        if self.is_ordered() {
            let allowed = Vec::from_iter(
                self.disks[self.durable_prefix..]
                    .iter()
                    .map(State::snapshot),
            );
            if !allowed.contains(found) {
                return Err(format!("expected one of {allowed:?}"));
            }
        } else {
            // Any unsynced operation may survive, so only the promise of the syncs is checked.
            let mut guaranteed = self.disks[0].clone();
            (guaranteed.entries).retain(|entry, _| !self.unsynced.contains(entry));
            for (path, id) in guaranteed.paths().into_iter().skip(1) {
                let expected = guaranteed.contents.get(&id).cloned();
                let is_resized = self.truncated_at.contains_key(&id);
                if found
                    .get(&path)
                    .is_none_or(|found| !is_resized && *found != expected)
                {
                    return Err(format!("expected {path:?} with {expected:?}"));
                }
            }
        }
        *self = Self::new(self.filesystem, self.moves_between_directories);
        let id = |path: &Path| match path.parent() {
            Some(_) => fs::metadata(root.join(path)).unwrap().ino() as Id,
            None => 0,
        };
        for (path, content) in found {
            let name = path.file_name().unwrap().to_str().unwrap().to_owned();
            let (parent, file) = (id(path.parent().unwrap()), id(path));
            self.current.entries.insert((parent, name), file);
            (self.current.contents).extend(content.clone().map(|content| (file, content)));
            self.next_id = self.next_id.max(file + 1);
        }
        self.disks = vec![self.current.clone()];
        Ok(())
    }
}
