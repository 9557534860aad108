//! What the commands that execute a series of runs share: suites, experiments, explorations, shrinking and bisection.
//!
//! A series has a locked directory. A run counts once its line is on disk, and an interrupted series resumes from those
//! lines, unless its program or its [`descriptions`] have changed. Several machines can each run one [`part`]. [`vary`]
//! changes the fields of a spec, and the [`reducer`] makes a failure smaller.

pub(crate) mod blame;
pub(crate) mod descriptions;
pub mod part;
pub(crate) mod reducer;
pub mod vary;

use crate::exit::{At as _, Result};
use crate::run::environment::program;
use crate::spec::TestSpec;
use results::Program;
use results::dir_lock::DirLock;
use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use text::shell;

/// Time that a run needs besides its load and its quiet period, for deployment, healing and checking.
const RUN_OVERHEAD: Duration = Duration::from_secs(5);

/// Returns the typical duration of a run.
pub(crate) fn expected_time(spec: &TestSpec) -> Duration {
    spec.time.0
        + spec.quiet_period.0
        + RUN_OVERHEAD
        + crate::run::load::prefill::expected_time(spec)
}

/// Formats a time for use in a directory name.
pub fn stamp(time: jiff::Timestamp) -> String {
    time.strftime("%Y%m%dT%H%M%SZ").to_string()
}

/// The empty directory of a new series. No other process uses it.
pub struct NewDir {
    pub path: PathBuf,
    /// The command that resumes the series.
    pub resume: String,
    pub lock: DirLock,
}

/// Creates and locks the directory of a new series.
pub fn new_dir(
    runs: &Path,
    command: &str,
    name: &str,
    seed: u64,
    binary: Option<&Path>,
) -> Result<NewDir> {
    let stamp = stamp(jiff::Timestamp::now());
    let parent = runs.join(command).join(name);
    NewDir::create(&parent, &format!("{stamp}-{seed}"), command, binary)
}

impl NewDir {
    /// If `name` is taken, as when two commands with one seed start in the same second, it gets a number.
    pub(crate) fn create(
        parent: &Path,
        name: &str,
        command: &str,
        binary: Option<&Path>,
    ) -> Result<Self> {
        std::fs::create_dir_all(parent).usage_at(parent)?;
        let path = results::run_dir::create_new(parent, name)?;
        Ok(Self {
            lock: lock(&path)?,
            resume: resume_command(command, &path, binary),
            path,
        })
    }
}

pub(crate) fn resume_command(command: &str, dir: &Path, binary: Option<&Path>) -> String {
    command_line(command, dir, binary) + " --resume"
}

/// Returns a shell command line that runs a `shakedown` subcommand on a file or directory.
pub fn command_line(command: &str, path: &Path, binary: Option<&Path>) -> String {
    let (path, binary) = (path.to_string_lossy(), binary.map(Path::to_string_lossy));
    let flag = binary.iter().flat_map(|binary| ["--binary", binary]);
    shell::command(["shakedown", command, &path].into_iter().chain(flag))
}

/// Creates the directory of a file that the user has named.
pub(crate) fn create_parent(file: &Path) -> Result<()> {
    file.parent()
        .map_or(Ok(()), std::fs::create_dir_all)
        .usage_at(file)
}

/// Locks a directory against other processes until the returned guard is dropped.
pub fn lock(dir: &Path) -> Result<DirLock> {
    let lock = DirLock::take(dir).harness_at(dir)?;
    lock.ok_or("another shakedown process is using this directory")
        .usage_at(dir)
}

/// Returns an error if the executable differs from that of the existing runs, because metrics of two builds must not be
/// mixed. `remedy` tells the user what to do.
pub fn same_program(
    dir: &Path,
    original: &Option<Program>,
    now: &Option<Program>,
    remedy: &str,
) -> Result<()> {
    match original.as_ref().zip(now.as_ref()) {
        Some((original, now)) if !original.is_same(now) => {
            let why = format!(
                "this was started with another program ({original}), not with {now}: {remedy}"
            );
            Err(why).usage_at(dir)
        }
        _ => Ok(()),
    }
}

/// Like [`same_program`], for a program on this machine that is to continue a series. After an upgrade of shakedown, the
/// `strata` of the earlier release stands in for its built-in one.
pub(crate) fn can_continue_with(
    dir: &Path,
    original: &Option<Program>,
    now: &Option<Program>,
    remedy: &str,
) -> Result<()> {
    let programs = original.as_ref().zip(now.as_ref());
    if programs.is_some_and(|(original, now)| program::has_sources_of(now, original)) {
        return Ok(());
    }
    same_program(dir, original, now, remedy)
}

/// Counts consecutive runs that could not be executed.
#[derive(Debug, Default)]
pub struct ConsecutiveErrors(u32);

impl ConsecutiveErrors {
    /// This many consecutive errors indicate a persistent problem.
    const MAX_CONSECUTIVE: u32 = 3;

    /// Records whether a run could be executed, and returns whether the series should give up.
    pub fn should_stop(&mut self, executed: bool) -> bool {
        self.0 = if executed { 0 } else { self.0 + 1 };
        self.0 >= Self::MAX_CONSECUTIVE
    }
}

impl fmt::Display for ConsecutiveErrors {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} runs in a row could not be executed", self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn campaigns_of_one_name_and_second_get_a_locked_directory_each() {
        let root = tempfile::tempdir().unwrap();
        let [first, second] =
            [(); 2].map(|()| NewDir::create(root.path(), "noon-1", "sweep", None).unwrap());
        assert_ne!(first.path, second.path);
        assert!(second.resume.contains("noon-1.2 --resume"));
        assert!(lock(&first.path).is_err() && lock(&second.path).is_err());
    }
}
