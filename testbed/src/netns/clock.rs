//! Per-node wall clocks on one machine. A node's programs load libfaketime, which adds an offset from a file to each
//! reading of the clock. Monotonic clocks are unaffected.

use crate::{ClockOffset, Error, Process, Result, files};
use nix::mount::{MsFlags, mount};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

const LIBRARY: &str = "faketime/libfaketimeMT.so.1";
/// libfaketime leaves files in this directory when its program is killed.
const SHARED_MEMORY: &str = "/dev/shm";
/// Length of the start of an executable that is searched for library names.
const HEAD_BYTES: u64 = 1 << 20;
/// Length of the start of an executable that holds the loader's path and the ELF notes.
const NOTES_BYTES: usize = 8 << 10;

fn library() -> Option<PathBuf> {
    let debian = format!("/usr/lib/{}-linux-gnu", std::env::consts::ARCH);
    let dirs = [&debian, "/usr/lib64", "/usr/lib", "/usr/local/lib"];
    dirs.into_iter()
        .map(|dir| Path::new(dir).join(LIBRARY))
        .find(|path| path.exists())
}

/// Returns why nodes cannot have their own clocks on this machine, or `None` if they can.
pub fn unavailable() -> Option<String> {
    library().is_none().then(|| {
        "per-node clocks on this machine need libfaketime: install the package faketime".into()
    })
}

/// Returns why libfaketime does not work with this program, if its executable shows that.
pub fn incompatibility(program: &Path) -> Option<String> {
    let head = files::read(program, Some(0), HEAD_BYTES).ok()?;
    let has = |bytes: &[u8], part: &[u8]| bytes.windows(part.len()).any(|found| found == part);
    let notes = &head[..head.len().min(NOTES_BYTES)];
    let why = if !head.starts_with(b"\x7fELF") {
        return None;
    } else if has(notes, b"\x04\0\0\0Go\0\0") {
        "is written in Go, which bypasses libfaketime"
    } else if !has(notes, b"/ld-") {
        "is linked statically and does not load libfaketime"
    } else if has(&head, b"\0libjemalloc.so.2\0") {
        "uses jemalloc, which hangs with libfaketime"
    } else if program.file_name()?.to_string_lossy().starts_with("python") {
        "is Python, whose `sleep` fails with libfaketime"
    } else {
        return None;
    };
    Some(format!(
        "{} {why}; nodes of ssh and vagrant have real clocks",
        program.display()
    ))
}

/// Fails if a running program does not use its node's clock. This catches programs that were started by a script.
pub(super) fn check(process: &Process) -> Result<()> {
    let dir = PathBuf::from(format!("/proc/{}", process.pid));
    let maps = fs::read_to_string(dir.join("maps")).unwrap_or_default();
    // A process that has just exited has no mappings.
    let lacks_libfaketime = !maps.is_empty() && !maps.contains("libfaketime");
    let why = incompatibility(&fs::read_link(dir.join("exe")).unwrap_or_default())
        .or(lacks_libfaketime.then(|| "its server has not loaded libfaketime".into()));
    why.map_or(Ok(()), |why| {
        Err(Error::Unsupported(format!("{}: {why}", process.node)))
    })
}

/// The clock of one node.
pub(super) struct Clock {
    file: PathBuf,
    /// Environment variables for all programs of the node.
    pub variables: Vec<(String, String)>,
}

impl Clock {
    /// Creates a clock. Call it only in a mount namespace that is destroyed with this process.
    pub fn new(dir: &Path) -> Result<Self> {
        let library =
            library().ok_or_else(|| Error::Unsupported(unavailable().unwrap_or_default()))?;
        if dir.starts_with(SHARED_MEMORY) {
            return Err(Error::Unsupported(format!(
                "a run with clock faults cannot have its directory in {SHARED_MEMORY}"
            )));
        }
        mount(
            Some("tmpfs"),
            SHARED_MEMORY,
            Some("tmpfs"),
            MsFlags::empty(),
            None::<&str>,
        )
        .map_err(Error::system(format!("mount {SHARED_MEMORY}")))?;
        let file = dir.join("clock-offset");
        let variables = [
            ("LD_PRELOAD", &*library.to_string_lossy()),
            ("FAKETIME_TIMESTAMP_FILE", &file.to_string_lossy()),
            ("FAKETIME_NO_CACHE", "1"),
            ("FAKETIME_DONT_FAKE_MONOTONIC", "1"),
            // With this fix enabled, timed waits in a JVM return immediately.
            ("FAKETIME_FORCE_MONOTONIC_FIX", "0"),
            ("NO_FAKE_STAT", "1"),
        ]
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .into();
        let clock = Self { file, variables };
        clock.set(0).map(|()| clock)
    }

    pub fn set(&self, ahead_ms: i64) -> Result<()> {
        // Replace the file atomically, because programs read it constantly.
        let new = self.file.with_extension("new");
        files::write(&new, format!("{:+}\n", ahead_ms as f64 / 1e3).as_bytes())?;
        fs::rename(new, &self.file).map_err(Error::io(self.file.display().to_string()))
    }

    /// Measures the offset as a program on the node sees it.
    pub async fn offset(&self) -> Result<ClockOffset> {
        let now = || UNIX_EPOCH.elapsed().unwrap_or_default().as_nanos() as i64;
        let mut date = tokio::process::Command::new("date");
        date.arg("+%s%N")
            .envs(self.variables.clone())
            .kill_on_drop(true);
        let before = now();
        let printed = date.output().await.map_err(Error::io("run date"))?;
        let half_round_trip = (now() - before) / 2;
        let printed = String::from_utf8_lossy(&printed.stdout);
        let read: i64 = printed
            .trim()
            .parse()
            .map_err(|_| Error::Failed(format!("cannot parse the output of date: {printed:?}")))?;
        Ok(ClockOffset {
            offset_ns: read - before - half_round_trip,
            uncertainty_ns: half_round_trip.unsigned_abs(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn programs_that_bypass_libfaketime_are_rejected_by_name() {
        assert_eq!(incompatibility("/bin/sh".as_ref()), None);
        let file = tempfile::NamedTempFile::new().unwrap();
        for (head, why) in [
            ("\x7fELF", "statically"),
            ("\x7fELF/lib/ld-linux\x04\0\0\0Go\0\0", "in Go"),
        ] {
            fs::write(&file, head).unwrap();
            assert!(incompatibility(file.path()).unwrap().contains(why));
        }
    }
}
