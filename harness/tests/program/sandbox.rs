//! Runs the program as a user does.

use crate::disk::{UNKNOWN, VALID};
use std::path::PathBuf;
use std::process::{Command, Output};
use std::time::{Duration, Instant};

/// A temporary working directory in which `shakedown` is run.
pub struct Sandbox {
    pub dir: tempfile::TempDir,
}

impl Sandbox {
    pub fn new() -> Self {
        Self {
            dir: tempfile::tempdir().unwrap(),
        }
    }

    /// Returns one in which a restart can be cold, even if the system's temporary directory is in memory.
    pub fn on_disk() -> Self {
        use nix::sys::statfs::{TMPFS_MAGIC, statfs};
        if statfs(&std::env::temp_dir()).unwrap().filesystem_type() != TMPFS_MAGIC {
            return Self::new();
        }
        Self {
            dir: tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap(),
        }
    }

    pub fn command(&self, args: &[&str]) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_shakedown"));
        command
            .args(args)
            .current_dir(self.dir.path())
            .env("XDG_CACHE_HOME", self.dir.path().join("cache"))
            .env("DOCKER_CONFIG", self.dir.path())
            .env("NO_COLOR", "1");
        command
            .env_remove("PYTHONPATH")
            .env_remove("SHAKEDOWN_RUNS")
            .env_remove("STRATA_BIN");
        command
    }

    /// Runs `shakedown` and returns its exit code, standard output and standard error.
    pub fn run(&self, args: &[&str]) -> (i32, String, String) {
        let Output {
            status,
            stdout,
            stderr,
        } = self.command(args).output().unwrap();
        let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).into_owned();
        (status.code().unwrap_or(-1), text(stdout), text(stderr))
    }

    /// Runs `explore --json` with these arguments, and resumes it until it is valid and `is_done` holds for its summary.
    /// Panics at a finding.
    #[track_caller]
    pub fn explore_until(
        &self,
        args: &[&str],
        is_done: impl Fn(&serde_json::Value) -> bool,
    ) -> serde_json::Value {
        const MAX_RESUMES: usize = 12;
        let mut output = self.run(args);
        for resume in 0..MAX_RESUMES {
            let (code, stdout, stderr) = &output;
            assert!([VALID, UNKNOWN].contains(code), "{code}: {stdout}{stderr}");
            let summary = serde_json::from_str(stdout).unwrap();
            if *code == VALID && is_done(&summary) {
                return summary;
            }
            let directory = self.newest_exploration();
            // The time grows, so that a long episode can end even on a slow machine.
            let time = format!("{}s", 15 + 10 * resume);
            output = self.run(&[
                "explore",
                directory.to_str().unwrap(),
                "--resume",
                "--for",
                &time,
                "--json",
            ]);
        }
        panic!("the search is not done after {MAX_RESUMES} resumes: {output:?}");
    }

    /// Returns the directory of the exploration that began last.
    pub fn newest_exploration(&self) -> PathBuf {
        let explorations = self
            .dir
            .path()
            .join("runs/explore/explore")
            .read_dir()
            .unwrap();
        explorations
            .map(|entry| entry.unwrap().path())
            .max()
            .unwrap()
    }

    pub fn write(&self, name: &str, text: &str) -> PathBuf {
        let path = self.dir.path().join(name);
        std::fs::write(&path, text).unwrap();
        path
    }

    /// Waits until the history of the newest run has at least this many bytes.
    pub fn await_history(&self, bytes: u64) {
        const LIMIT: Duration = Duration::from_secs(60);
        let history = self.dir.path().join("runs/latest/history.jsonl");
        let end = Instant::now() + LIMIT;
        while std::fs::metadata(&history).map_or(0, |file| file.len()) < bytes {
            assert!(
                Instant::now() < end,
                "no {bytes} bytes of history in {LIMIT:?}"
            );
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    pub fn results(&self) -> serde_json::Value {
        let path = self.dir.path().join("runs/latest/results.json");
        serde_json::from_str(&std::fs::read_to_string(path).unwrap()).unwrap()
    }
}
