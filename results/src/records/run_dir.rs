//! The directory of a run: `<root>/<name>/<utc-time>-<seed>/`. `<root>/latest` links to the newest one.
//!
//! Records are appended line by line without user-space buffering, so a killed harness loses nothing that it has
//! recorded. Documents (results, report, plots) are written to a temporary file and renamed, so a reader never sees a
//! partial one. A directory without `results.json` belongs to a run that did not finish.

use super::recorded::CatchUpProbe;
use crate::records::lines;
use crate::records::suite::SuiteRunDir;
use checker::history::faults::FaultRecord;
use checker::history::observed::{Probe, Sample};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fs::{self, File};
use std::hash::{BuildHasher, RandomState};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

const WRITE_PROBES: &str = "write-probes.jsonl";
const CATCH_UPS: &str = "catch-ups.jsonl";

#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// An I/O error, followed by the operating system's message.
    #[error("cannot {verb} {}: {source}", path.display())]
    Io {
        verb: &'static str,
        path: PathBuf,
        source: io::Error,
    },
    #[error("{}, line {line}: {source}", path.display())]
    Line {
        path: PathBuf,
        line: usize,
        source: serde_json::Error,
    },
    #[error("{}: {source}", path.display())]
    Document {
        path: PathBuf,
        source: serde_json::Error,
    },
    #[error(
        "{} has format {found}, but this shakedown reads only formats up to {supported}; open it with a newer release",
        path.display()
    )]
    NewerFormat {
        path: PathBuf,
        found: u32,
        supported: u32,
    },
    #[error("run name {0:?} is not a valid directory name: use letters, digits, `-`, `_` and `.`")]
    Name(String),
    #[error("{} is not a run directory: it has neither spec.yaml nor a history", .0.display())]
    NotARun(PathBuf),
}

pub type Result<T> = std::result::Result<T, Error>;

/// The directory of one run.
#[derive(Clone, Debug)]
pub struct RunDir {
    path: PathBuf,
}

impl RunDir {
    /// Creates the directory of a new run and points `latest` at it.
    pub fn create(root: &Path, name: &str, seed: u64) -> Result<Self> {
        let time = jiff::Timestamp::now().strftime("%Y%m%dT%H%M%SZ");
        Self::create_at(root, name, &format!("{time}-{seed}"))
    }

    fn create_at(root: &Path, name: &str, stem: &str) -> Result<Self> {
        let plain = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
        if name.is_empty() || name.starts_with('.') || name == "latest" || !name.chars().all(plain)
        {
            return Err(Error::Name(name.to_owned()));
        }
        let parent = root.join(name);
        fs::create_dir_all(&parent).map_err(io_error("create", &parent))?;
        let path = create_new(&parent, stem)?;
        let leaf = path.file_name().unwrap_or_default();
        point_latest(root, &Path::new(name).join(leaf))?;
        Ok(Self { path })
    }

    /// Opens the directory of an existing run. `path` may be the `latest` link.
    pub fn open(path: &Path) -> Result<Self> {
        let path = fs::canonicalize(path).map_err(io_error("open", path))?;
        let directory = Self { path };
        let known = [
            directory.spec(),
            directory.history(),
            directory.history_compressed(),
        ];
        if known.iter().any(|file| file.exists()) && !holds_suite_runs(&directory.path) {
            Ok(directory)
        } else {
            Err(Error::NotARun(directory.path))
        }
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    pub fn spec(&self) -> PathBuf {
        self.path.join("spec.yaml")
    }

    pub fn history(&self) -> PathBuf {
        self.path.join("history.jsonl")
    }

    pub fn history_compressed(&self) -> PathBuf {
        self.path.join("history.jsonl.zst")
    }

    pub fn faults(&self) -> PathBuf {
        self.path.join("faults.jsonl")
    }

    pub fn probes(&self) -> PathBuf {
        self.path.join("probes.jsonl")
    }

    pub fn status(&self) -> PathBuf {
        self.path.join("status.jsonl")
    }

    pub fn results(&self) -> PathBuf {
        self.path.join("results.json")
    }

    pub fn report(&self) -> PathBuf {
        self.path.join("report.html")
    }

    pub fn plots(&self) -> PathBuf {
        self.path.join("plots")
    }

    pub fn junit(&self) -> PathBuf {
        self.path.join("junit.xml")
    }

    pub fn log(&self) -> PathBuf {
        self.path.join("shakedown.log")
    }

    /// Returns the directory for a node's logs, creating it if necessary.
    pub fn node(&self, node: &str) -> Result<PathBuf> {
        let path = self.path.join("nodes").join(node);
        fs::create_dir_all(&path).map_err(io_error("create", &path))?;
        Ok(path)
    }

    pub fn append_faults(&self) -> Result<lines::Lines<FaultRecord>> {
        lines::Lines::open(self.faults())
    }

    pub fn append_probes(&self) -> Result<lines::Lines<Probe>> {
        lines::Lines::open(self.probes())
    }

    pub fn append_write_probes(&self) -> Result<lines::Lines<Probe>> {
        lines::Lines::open(self.path().join(WRITE_PROBES))
    }

    pub fn append_catch_ups(&self) -> Result<lines::Lines<CatchUpProbe>> {
        lines::Lines::open(self.path().join(CATCH_UPS))
    }

    pub fn append_status(&self) -> Result<lines::Lines<Sample>> {
        lines::Lines::open(self.status())
    }

    pub fn read_faults(&self) -> Result<lines::Read<FaultRecord>> {
        lines::read_lines(&self.faults())
    }

    pub fn read_probes(&self) -> Result<lines::Read<Probe>> {
        lines::read_lines(&self.probes())
    }

    pub fn read_write_probes(&self) -> Result<lines::Read<Probe>> {
        lines::read_lines(&self.path().join(WRITE_PROBES))
    }

    pub fn read_catch_ups(&self) -> Result<lines::Read<CatchUpProbe>> {
        lines::read_lines(&self.path().join(CATCH_UPS))
    }

    pub fn read_status(&self) -> Result<lines::Read<Sample>> {
        lines::read_lines(&self.status())
    }

    pub fn write_spec(&self, yaml: &str) -> Result<()> {
        replace(&self.spec(), yaml.as_bytes())
    }

    pub fn read_spec(&self) -> Result<String> {
        let path = self.spec();
        fs::read_to_string(&path).map_err(io_error("read", &path))
    }

    pub fn write_report(&self, html: &str) -> Result<()> {
        replace(&self.report(), html.as_bytes())
    }

    pub fn write_junit(&self, xml: &str) -> Result<()> {
        replace(&self.junit(), xml.as_bytes())
    }
}

/// Creates a new directory. If the name is taken, as when two runs start in the same second, a number is appended.
pub fn create_new(parent: &Path, name: &str) -> Result<PathBuf> {
    let numbered = (2..).map(|attempt| format!("{name}.{attempt}"));
    for name in std::iter::once(name.to_owned()).chain(numbered) {
        let path = parent.join(name);
        match fs::create_dir(&path) {
            Ok(()) => return Ok(path),
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            Err(error) => return Err(io_error("create", &path)(error)),
        }
    }
    unreachable!("the sequence of names is infinite")
}

/// Atomically replaces a file: writes a temporary file next to it, syncs that, and renames it. Secrets become references.
pub fn replace(path: &Path, bytes: &[u8]) -> Result<()> {
    let mut temporary = path.as_os_str().to_owned();
    // The name is random, because the directory may be a user's.
    temporary.push(format!(
        ".{:08x}.tmp",
        RandomState::new().hash_one(()) as u32
    ));
    let temporary = PathBuf::from(temporary);
    let write = || -> io::Result<()> {
        let mut file = File::create(&temporary)?;
        file.write_all(&text::secrets::redact_bytes(bytes))?;
        file.sync_all()?;
        fs::rename(&temporary, path)
    };
    write().map_err(|source| {
        // The old file is intact, and the partial temporary file would only waste space.
        let _ = fs::remove_file(&temporary);
        io_error("write", path)(source)
    })
}

/// Atomically writes a value as JSON.
pub(crate) fn write_document(path: &Path, value: &impl Serialize) -> Result<()> {
    let mut text = serde_json::to_string_pretty(value).map_err(|source| Error::Document {
        path: path.to_owned(),
        source,
    })?;
    text.push('\n');
    replace(path, text.as_bytes())
}

pub(crate) fn read_document<T: DeserializeOwned>(path: &Path) -> Result<T> {
    let text = fs::read_to_string(path).map_err(io_error("read", path))?;
    serde_json::from_str(&text).map_err(|source| Error::Document {
        path: path.to_owned(),
        source,
    })
}

/// Returns whether this is the directory of a suite, whose `history.jsonl` has the same name as a run's history.
fn holds_suite_runs(path: &Path) -> bool {
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    let mut paths = entries.map(|entry| entry.path());
    !path.join("spec.yaml").exists() && paths.any(|path| SuiteRunDir::exists_at(&path))
}

fn point_latest(root: &Path, target: &Path) -> Result<()> {
    let link = root.join("latest");
    // A link of ours leads to a run, or to where one has been.
    let is_replaceable = match fs::read_link(&link) {
        Ok(run) => is_run_name(&run) || !link.exists(),
        Err(error) => error.kind() == io::ErrorKind::NotFound,
    };
    if !is_replaceable {
        let why =
            "shakedown has not created it; move it away, or name another directory with --runs";
        return Err(io_error("replace", &link)(io::Error::other(why)));
    }
    let temporary = root.join(temporary_link_name());
    std::os::unix::fs::symlink(target, &temporary).map_err(io_error("link", &temporary))?;
    fs::rename(&temporary, &link).map_err(io_error("link", &link))
}

/// Returns whether a path ends in a name such as `20261122T000000Z-7`.
fn is_run_name(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let (time, _) = name.split_once('-').unwrap_or_default();
    jiff::civil::DateTime::strptime("%Y%m%dT%H%M%SZ", time).is_ok()
}

/// Returns a name that no concurrent run uses. A process id would not do: each run in `netns` has its own PID namespace.
fn temporary_link_name() -> String {
    format!(".latest-{:016x}", RandomState::new().hash_one(()))
}

pub(crate) fn io_error(verb: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Error {
    let path = path.to_owned();
    move |source| Error::Io { verb, path, source }
}

#[cfg(test)]
mod tests {
    use super::*;
    use checker::history::observed::Connection;

    #[test]
    fn files_of_the_user_are_not_mistaken_for_the_link_or_a_temporary_file() {
        let root = tempfile::tempdir().unwrap();
        let files = ["latest", "junit.xml.tmp"].map(|name| root.path().join(name));
        for file in &files {
            fs::write(file, "mine").unwrap();
        }
        assert!(RunDir::create(root.path(), "a", 1).is_err());
        replace(&root.path().join("junit.xml"), b"").unwrap();
        for file in &files {
            assert_eq!(fs::read_to_string(file).unwrap(), "mine");
        }
    }

    #[test]
    fn runs_with_the_same_process_and_thread_ids_use_different_temporary_links() {
        assert_ne!(temporary_link_name(), temporary_link_name());
    }

    fn probe(intended: u64) -> Probe {
        Probe {
            intended,
            sent: intended,
            done: intended + 1,
            node: "n1".into(),
            connection: Connection::Kept,
            write: false,
            ok: true,
            error: None,
        }
    }

    #[test]
    fn latest_follows_the_newest_run_and_equal_names_get_separate_directories() {
        let root = tempfile::tempdir().unwrap();
        let first = RunDir::create_at(root.path(), "smoke", "20261122T000000Z-7").unwrap();
        let second = RunDir::create_at(root.path(), "smoke", "20261122T000000Z-7").unwrap();
        assert_ne!(first.path(), second.path());
        second.write_spec("seed: 7\n").unwrap();
        let latest = RunDir::open(&root.path().join("latest")).unwrap();
        assert_eq!(
            latest.path(),
            fs::canonicalize(second.path()).unwrap().as_path()
        );
        assert_eq!(latest.read_spec().unwrap(), "seed: 7\n");
    }

    #[test]
    fn a_name_that_leaves_the_root_is_refused() {
        let root = tempfile::tempdir().unwrap();
        for name in ["", "..", "a/b", ".hidden", "latest"] {
            assert!(matches!(
                RunDir::create(root.path(), name, 1),
                Err(Error::Name(_))
            ));
        }
    }

    #[test]
    fn a_directory_without_a_run_is_rejected() {
        let root = tempfile::tempdir().unwrap();
        let error = RunDir::open(root.path()).unwrap_err().to_string();
        assert!(error.contains("is not a run directory"), "{error}");
    }

    #[test]
    fn a_suite_directory_with_a_history_is_not_a_run() {
        let root = tempfile::tempdir().unwrap();
        fs::write(root.path().join("history.jsonl"), "{}\n").unwrap();
        assert!(
            RunDir::open(root.path()).is_ok(),
            "a history alone makes a run"
        );
        fs::create_dir(root.path().join("n")).unwrap();
        fs::write(root.path().join("n/suite.json"), "{}").unwrap();
        let error = RunDir::open(root.path()).unwrap_err();
        assert!(matches!(error, Error::NotARun(_)), "{error}");
    }

    #[test]
    fn a_torn_last_line_does_not_affect_other_lines() {
        let root = tempfile::tempdir().unwrap();
        let directory = RunDir::create(root.path(), "cut", 1).unwrap();
        let lines = directory.append_probes().unwrap();
        lines.append(&probe(1)).unwrap();
        lines.append(&probe(2)).unwrap();
        let whole = fs::read(directory.probes()).unwrap();
        fs::write(directory.probes(), &whole[..whole.len() - 3]).unwrap();
        let read = directory.read_probes().unwrap();
        assert_eq!(read.items, vec![probe(1)]);
        assert!(read.truncated);
        directory
            .append_probes()
            .unwrap()
            .append(&probe(3))
            .unwrap();
        let read = directory.read_probes().unwrap();
        assert_eq!(read.items, vec![probe(1), probe(3)]);
        assert!(!read.truncated);
    }

    #[test]
    fn a_broken_line_in_the_middle_is_named() {
        let root = tempfile::tempdir().unwrap();
        let directory = RunDir::create(root.path(), "broken", 1).unwrap();
        fs::write(directory.faults(), "{\"fault\":1\n{}\n").unwrap();
        let error = directory.read_faults().unwrap_err().to_string();
        assert!(error.contains("faults.jsonl, line 1"), "{error}");
    }

    #[test]
    fn a_missing_record_is_an_empty_one() {
        let root = tempfile::tempdir().unwrap();
        let directory = RunDir::create(root.path(), "none", 1).unwrap();
        assert_eq!(directory.read_status().unwrap().items, vec![]);
    }

    #[test]
    fn a_failed_write_names_the_file_and_keeps_what_was_there() {
        let root = tempfile::tempdir().unwrap();
        // The name of the temporary file is too long, so the write fails on any machine, even for root.
        let path = root.path().join("x".repeat(240) + "report.html");
        fs::write(&path, "old").unwrap();
        let error = replace(&path, b"new").unwrap_err().to_string();
        assert!(error.contains("report.html"), "{error}");
        assert_eq!(fs::read_to_string(&path).unwrap(), "old");
    }

    #[test]
    fn a_full_disk_is_reported_with_the_file() {
        let full = Path::new("/dev/full");
        if !full.exists() {
            println!("skipped: no /dev/full");
            return;
        }
        let lines: lines::Lines<Probe> = lines::Lines::open(full.to_owned()).unwrap();
        let error = lines.append(&probe(1)).unwrap_err().to_string();
        assert!(error.contains("/dev/full"), "{error}");
    }
}
