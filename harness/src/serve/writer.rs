//! Determines whether a process is still writing a run.
//!
//! `processes.jsonl` identifies the writer by its PID in its own namespace, its start time and the machine's boot ID. A
//! run without this header is considered live as long as its files keep changing.

use super::store::{Id, Store};
use serde::Deserialize;
use std::fs;
use std::io::{BufRead as _, BufReader, Read as _};
use std::time::Duration;

/// A run without a header is considered interrupted after writing nothing for this long.
const MAX_IDLE: Duration = Duration::from_secs(15);
/// The same limit for a run with a header. Checking can take long without writing anything, but not this long. The
/// limit is needed because a process that executes many runs outlives one that failed.
const MAX_IDLE_WHILE_CHECKING: Duration = Duration::from_secs(20 * 60);
const MAX_HEADER_BYTES: u64 = 4_096;

#[derive(Deserialize)]
struct Header {
    boot: String,
    controller: u32,
    started: u64,
}

/// Returns whether a run without results is still being written.
pub fn is_live(store: &Store, id: &Id) -> bool {
    let idle = idle_time(store, id);
    // Searching `/proc` is slow, so skip it for old runs.
    if idle >= MAX_IDLE_WHILE_CHECKING {
        return false;
    }
    match header(store, id) {
        Some(header) => header.is_live(),
        None => idle < MAX_IDLE,
    }
}

/// Returns the time since the run last modified one of its files.
pub fn idle_time(store: &Store, id: &Id) -> Duration {
    let files = [
        "spec.yaml",
        "history.jsonl",
        "probes.jsonl",
        "status.jsonl",
        "faults.jsonl",
        "shakedown.log",
    ];
    let newest = store.newest(id, &files);
    // If the clock was set back, the modification time is in the future, which counts as recent.
    newest.map_or(Duration::MAX, |time| time.elapsed().unwrap_or_default())
}

fn header(store: &Store, id: &Id) -> Option<Header> {
    let name = super::store::Name::parse("processes.jsonl")?;
    let (file, _) = store.open(id, &name).ok()?;
    let mut line = String::new();
    BufReader::new(file.take(MAX_HEADER_BYTES))
        .read_line(&mut line)
        .ok()?;
    serde_json::from_str(&line).ok()
}

impl Header {
    fn is_live(&self) -> bool {
        let boot = fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default();
        boot.trim() == self.boot
            && fs::read_dir("/proc")
                .into_iter()
                .flatten()
                .flatten()
                .any(|entry| {
                    let name = entry.file_name();
                    let is_process = name.as_encoded_bytes().iter().all(u8::is_ascii_digit);
                    is_process && self.matches_process(&entry.path())
                })
    }

    /// Returns whether a directory in `/proc` is that of the writer. The recorded PID is that of the innermost
    /// namespace.
    fn matches_process(&self, process: &std::path::Path) -> bool {
        let read = |file: &str| fs::read_to_string(process.join(file)).unwrap_or_default();
        let stat = testbed::process::stat::parse(&read("stat"));
        let alive = stat.filter(|stat| !matches!(stat.state, 'Z' | 'X'));
        let namespace_pid = || {
            let status = read("status");
            let line = status.lines().find_map(|line| line.strip_prefix("NSpid:"));
            line.and_then(|ids| ids.split_whitespace().last()?.parse::<u32>().ok())
        };
        alive.is_some_and(|stat| stat.started == self.started)
            && namespace_pid() == Some(self.controller)
    }
}
