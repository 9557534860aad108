//! Finds data that a server keeps outside its simulated disk, where no power loss or disk fault reaches it.
//!
//! It looks at the files that the server's processes have open for writing, wherever they are, and at all files in the node's
//! directory, which includes the changes to a container's root. An open file is nearly always data or a diagnostic log. A closed one
//! may be anything that a start leaves behind, so more of those are passed over.

use crate::container;
use std::collections::VecDeque;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use wildmatch::WildMatch;

/// Maximum number of entries of a node's directory that are examined.
const MAX_EXAMINED_ENTRIES: usize = 5_000;
/// A smaller file that is closed is taken for a marker, such as a version or a role.
const MIN_CLOSED_BYTES: u64 = 128;
const OWNER_WRITE: u32 = 0o200;
const ANY_EXECUTE: u32 = 0o111;

/// Paths that never hold data: temporary files, the JVM's counters, shared memory, and what a container needs to run.
const NEVER_DATA: [&str; 11] = [
    "*.tmp",
    "*.temp",
    "tmp",
    "temp",
    "*/hsperfdata_*",
    "/dev",
    "/proc",
    "container/copy",
    "container/programs",
    "container/root",
    "container/work",
];
/// Names of files and directories whose closed files are not data.
const CLOSED_NAMES: [&str; 10] = [
    ".*",
    "__pycache__",
    "cache",
    "etc",
    "run",
    "temp",
    "tmp",
    "core",
    "core.*",
    "*.log*.gz",
];
/// Extensions of configuration, programs and crash dumps, which are written again at a start or a failover.
const CLOSED_EXTENSIONS: [&str; 22] = [
    "cfg",
    "cnf",
    "conf",
    "config",
    "env",
    "ini",
    "options",
    "properties",
    "toml",
    "xml",
    "yaml",
    "yml",
    "crt",
    "pem",
    "class",
    "jar",
    "py",
    "pyc",
    "sh",
    "so",
    "dump",
    "hprof",
];

/// Returns the name of a file with data that has changed since the setup: relative to the node's directory if it is in there, or
/// else absolute, as the server sees it. A file is passed over if it or one of its directories matches a pattern in `scratch`.
pub(super) fn find(disk: &faultfs::Disk, pids: &[i32], scratch: &[String]) -> Option<PathBuf> {
    let patterns = NEVER_DATA
        .into_iter()
        .chain(scratch.iter().map(String::as_str));
    let search = Search {
        disk,
        node: disk.directory().parent()?,
        scratch: patterns.map(WildMatch::new).collect(),
    };
    let open = pids.iter().find_map(|pid| search.open_file(*pid));
    open.or_else(|| search.closed_file())
}

struct Search<'a> {
    disk: &'a faultfs::Disk,
    /// The node's directory.
    node: &'a Path,
    scratch: Vec<WildMatch>,
}

impl Search<'_> {
    fn open_file(&self, pid: i32) -> Option<PathBuf> {
        let descriptors = fs::read_dir(format!("/proc/{pid}/fd")).ok()?;
        descriptors.flatten().find_map(|descriptor| {
            // The link has the permissions with which the file was opened.
            let is_writable = descriptor.metadata().ok()?.mode() & OWNER_WRITE != 0;
            if !is_writable {
                return None;
            }
            let target = fs::read_link(descriptor.path()).ok()?;
            // Sockets and pipes have no path.
            if !target.is_absolute() || target.starts_with(self.disk.directory()) {
                return None;
            }
            let name = self.name(&target);
            let has_name = fs::metadata(descriptor.path()).ok()?.nlink() > 0;
            let is_data = has_name
                && !self.is_scratch(&name)
                && self.disk.is_external_data(&descriptor.path(), &name);
            is_data.then_some(name)
        })
    }

    fn closed_file(&self) -> Option<PathBuf> {
        let entries = |directory: &Path| fs::read_dir(directory).into_iter().flatten().flatten();
        let mut remaining = VecDeque::from_iter(entries(self.node));
        for _ in 0..MAX_EXAMINED_ENTRIES {
            let entry = remaining.pop_front()?;
            let (path, name) = (entry.path(), self.name(&entry.path()));
            if path == self.disk.directory()
                || self.is_scratch(&name)
                || is_left_by_a_start(&entry.file_name().to_string_lossy())
            {
                continue;
            }
            // A running server may have removed it.
            let Ok(file) = entry.metadata() else {
                continue;
            };
            if file.is_dir() {
                remaining.extend(entries(&path));
            } else if file.is_file()
                && file.len() >= MIN_CLOSED_BYTES
                && file.mode() & ANY_EXECUTE == 0
                && self.disk.is_external_data(&path, &name)
            {
                return Some(name);
            }
        }
        None
    }

    fn name(&self, path: &Path) -> PathBuf {
        let relative = path.strip_prefix(self.node).unwrap_or(path);
        match relative.strip_prefix(Path::new(container::STATE).join("changes")) {
            Ok(in_container) => Path::new("/").join(in_container),
            Err(_) => relative.to_owned(),
        }
    }

    fn is_scratch(&self, name: &Path) -> bool {
        name.ancestors().any(|path| {
            let path = path.to_string_lossy();
            self.scratch.iter().any(|pattern| pattern.matches(&path))
        })
    }
}

fn is_left_by_a_start(file_name: &str) -> bool {
    let mut extensions = file_name.split('.').skip(1);
    extensions.any(|extension| CLOSED_EXTENSIONS.contains(&extension))
        || (CLOSED_NAMES.iter()).any(|pattern| WildMatch::new(pattern).matches(file_name))
}
