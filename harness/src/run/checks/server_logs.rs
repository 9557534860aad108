//! Places the lines of the servers' logs on the timeline of a run.
//!
//! Logs have no common timestamp format, and faults set the servers' clocks wrong. So the size of each log is recorded
//! in `log-offsets.jsonl` whenever it has grown, and a line's time is that of the first record that includes it.
//! `quotation` chooses the line that explains a failure, and `complaints` those that are findings although the server goes on.

pub(crate) mod complaints;
mod quotation;

pub use quotation::{Quotations, errors_only_after};

use super::recovery::events::Finding;
use crate::run::MAX_REMOTE_LOG_BYTES;
use itertools::Itertools;
use nemesis::Clock;
use results::RunDir;
use results::lines::{Lines, read_lines};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, HashMap};
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use systems::System;
use systems::log_excerpt;
use testbed::Node;
use tokio::sync::watch;

const OFFSETS_FILE: &str = "log-offsets.jsonl";
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const LOG_EXTENSIONS: [&str; 3] = ["log", "out", "err"];
/// Only this much of a line is read. A JSON record may include a whole backtrace.
const MAX_LINE_BYTES: u64 = 16 << 10;

/// The size of a log at a time, in nanoseconds since the start of the run.
#[derive(Serialize, Deserialize)]
pub struct Offset {
    time: u64,
    node: String,
    file: String,
    bytes: u64,
    /// Whether a new server process began to write the log at this time. Such a record is exact, but may be out of order.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_restart: bool,
}

/// Opens the file of offsets for appending.
pub fn create_offsets(directory: &RunDir) -> Result<Lines<Offset>, results::Error> {
    Lines::open(directory.path().join(OFFSETS_FILE))
}

/// Records the growth of one node's logs until `stop`.
pub async fn record_offsets(
    system: Arc<dyn System>,
    node: Arc<dyn Node>,
    clock: Clock,
    offsets: Arc<Lines<Offset>>,
    stop: watch::Receiver<bool>,
) {
    let Some(servers) = system.servers() else {
        return;
    };
    let mut sizes = HashMap::new();
    while !*stop.borrow() {
        let offset = |time, log: &Path, bytes, is_restart| Offset {
            time,
            node: node.id().to_string(),
            file: file_name(log),
            bytes,
            is_restart,
        };
        let mut records = Vec::new();
        for log in servers.processes().logs(node.id()) {
            let size = tokio::time::timeout(Duration::from_secs(1), node.log_bytes(&log)).await;
            if let Ok(Ok(bytes)) = size
                && sizes.insert(log.clone(), bytes) != Some(bytes)
            {
                records.push(offset(clock.now(), &log, bytes, false));
            }
        }
        for restart in servers.processes().take_restarts(node.id()) {
            let time = clock.time_of(restart.at);
            records.push(offset(time, &restart.log, restart.log_bytes, true));
        }
        // Without offsets, lines only lack their times. A full disk ends the run elsewhere.
        if let Err(error) = records.iter().try_for_each(|record| offsets.append(record)) {
            return tracing::error!(%error, "cannot record log offsets");
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// The logs in a run's directory.
pub struct ServerLogs {
    root: PathBuf,
    /// Times and sizes, by node and file name.
    offsets: BTreeMap<(String, String), Vec<(u64, u64)>>,
    restarts: Vec<Offset>,
    /// The time of the lines that were written before the load began.
    start: u64,
    /// When the run ended: the time of lines that were written after the last record.
    end: u64,
}

#[derive(Clone, Debug)]
pub struct LogLine {
    /// The path in the run's directory.
    pub file: String,
    /// Counted from 1.
    pub number: u64,
    /// When the line was written. `None` in runs of earlier releases, and for logs that the server opens itself.
    pub time: Option<u64>,
    pub text: String,
}

impl ServerLogs {
    pub fn new(directory: &RunDir, end: u64) -> Self {
        let recorded = read_lines::<Offset>(&directory.path().join(OFFSETS_FILE));
        let mut offsets: BTreeMap<_, Vec<_>> = BTreeMap::new();
        let recorded = recorded.map(|read| read.items).unwrap_or_default();
        let (restarts, recorded): (Vec<_>, Vec<_>) =
            recorded.into_iter().partition(|offset| offset.is_restart);
        // The first poll of each node is at about the same time.
        let start = recorded
            .first()
            .map_or(0, |first| first.time + POLL_INTERVAL.as_nanos() as u64 / 2);
        for offset in recorded {
            let sizes = offsets.entry((offset.node, offset.file)).or_default();
            // What was written before a log was truncated is gone.
            if sizes.last().is_some_and(|(_, bytes)| *bytes > offset.bytes) {
                sizes.clear();
            }
            sizes.push((offset.time, offset.bytes));
        }
        Self {
            root: directory.path().to_owned(),
            offsets,
            restarts,
            start,
            end,
        }
    }

    /// Returns when a node's server was first started again after `time`, if that is recorded.
    pub fn next_restart(&self, node: &str, time: u64) -> Option<u64> {
        let own = self.restarts.iter().filter(|restart| restart.node == node);
        own.map(|restart| restart.time).find(|at| *at >= time)
    }

    /// Returns the logs in a node's directory. Files in the server's own directories are data.
    pub fn files(&self, node: &str) -> io::Result<Vec<PathBuf>> {
        let entries = match fs::read_dir(self.root.join("nodes").join(node)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries?,
        };
        let mut files: Vec<PathBuf> = entries.map_ok(|entry| entry.path()).try_collect()?;
        let is_log = |path: &Path| {
            LOG_EXTENSIONS
                .iter()
                .any(|log| path.extension() == Some(log.as_ref()))
        };
        // The commands of a description write to prepare.log, and may fail while a server is down.
        files.retain(|path| is_log(path) && path.is_file() && !path.ends_with("prepare.log"));
        files.sort();
        Ok(files)
    }

    /// Returns the path of a log within the run's directory.
    pub fn name(&self, file: &Path) -> String {
        file.strip_prefix(&self.root)
            .unwrap_or(file)
            .display()
            .to_string()
    }

    /// Calls `visit` with each line of a log.
    pub fn read(&self, node: &str, file: &Path, mut visit: impl FnMut(&LogLine)) -> io::Result<()> {
        let sizes = self.offsets.get(&(node.to_owned(), file_name(file)));
        let is_own = |restart: &&Offset| restart.node == node && restart.file == file_name(file);
        let restarts = Vec::from_iter(self.restarts.iter().filter(is_own));
        let log = File::open(file)?;
        let length = log.metadata()?.len();
        // Only the end of a huge remote log was downloaded.
        let recorded = sizes
            .and_then(|sizes| sizes.last())
            .map_or(0, |(_, bytes)| *bytes);
        let mut offset = if length == MAX_REMOTE_LOG_BYTES {
            recorded.saturating_sub(length)
        } else {
            0
        };
        let (mut log, mut bytes) = (BufReader::new(log), Vec::new());
        let mut line = LogLine {
            file: self.name(file),
            number: 0,
            time: None,
            text: String::new(),
        };
        loop {
            bytes.clear();
            let mut consumed = (&mut log)
                .take(MAX_LINE_BYTES)
                .read_until(b'\n', &mut bytes)?;
            if consumed == 0 {
                return Ok(());
            }
            if !bytes.ends_with(b"\n") {
                consumed += log.skip_until(b'\n')?;
            }
            line.number += 1;
            line.time = sizes.map(|sizes| {
                let record = sizes.get(sizes.partition_point(|(_, bytes)| *bytes <= offset));
                let time = record.map_or(self.end, |(time, _)| *time);
                // A server may be restarted between two polls, and its last words must not be taken for its successor's.
                let next = restarts.get(restarts.partition_point(|each| each.bytes <= offset));
                next.map_or(time, |restart| time.min(restart.time))
            });
            text::secrets::mask(&mut bytes);
            line.text.clear();
            line.text
                .push_str(String::from_utf8_lossy(&bytes).trim_end());
            visit(&line);
            offset += consumed as u64;
        }
    }

    /// Calls `visit` with each line of a node's logs. Logs that cannot be read are skipped: `log-patterns` reports them.
    pub fn read_all(&self, node: &str, mut visit: impl FnMut(&LogLine)) {
        for file in self.files(node).unwrap_or_default() {
            let _ = self.read(node, &file, &mut visit);
        }
    }

    /// Calls `visit` with each line of all nodes whose time is known, and with whether the server wrote it before the load
    /// began, that is, in a healthy start.
    pub fn read_cluster(&self, mut visit: impl FnMut(&LogLine, bool)) {
        for (node, file) in self.offsets.keys() {
            let path = self.root.join("nodes").join(node).join(file);
            let _ = self.read(node, &path, |line| {
                visit(line, line.time <= Some(self.start))
            });
        }
    }

    /// Returns an error with the location at which the server first logged it since its last good state.
    pub fn locate(&self, finding: &Finding, error: &str) -> Option<String> {
        let mut located = None;
        self.read_all(&finding.node, |line| {
            let text = log_excerpt::readable(&line.text);
            let is_match =
                text.ends_with(error) || !text.is_empty() && error.starts_with(&format!("{text} "));
            if located.is_none() && is_match && line.time >= Some(finding.last_good) {
                located = Some(format!("{error} ({}:{})", line.file, line.number));
            }
        });
        located
    }
}

/// Replaces each number, and each word of hexadecimal digits with a number in it, by `#`, so that messages that differ only
/// in times, indexes or ids compare equal.
pub fn mask_numbers(text: &str) -> String {
    let words = text.chars().chunk_by(char::is_ascii_alphanumeric);
    let mut masked = String::new();
    for (_, word) in &words {
        let word: String = word.collect();
        if word.contains(|c: char| c.is_ascii_digit())
            && word.chars().all(|c| c.is_ascii_hexdigit())
        {
            masked.push('#');
        } else {
            let characters = word
                .chars()
                .map(|c| if c.is_ascii_digit() { '#' } else { c });
            masked.extend(characters.dedup_by(|a, b| (*a, *b) == ('#', '#')));
        }
    }
    masked
}

fn file_name(path: &Path) -> String {
    path.file_name()
        .unwrap_or_default()
        .to_string_lossy()
        .into_owned()
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::run::checks::recovery::SECOND;

    /// Writes the log of n1, each line at its time in seconds.
    pub fn write_log(directory: &RunDir, lines: &[(u64, &str)]) -> ServerLogs {
        let (offsets, mut log) = (create_offsets(directory).unwrap(), String::new());
        for (second, line) in lines {
            log += &format!("{line}\n");
            let offset = Offset {
                is_restart: false,
                time: second * SECOND,
                node: "n1".into(),
                file: "server.log".into(),
                bytes: log.len() as u64,
            };
            offsets.append(&offset).unwrap();
        }
        fs::write(directory.node("n1").unwrap().join("server.log"), log).unwrap();
        ServerLogs::new(directory, 100 * SECOND)
    }

    #[test]
    fn numbers_and_ids_are_masked_but_words_are_not() {
        assert_eq!(
            mask_numbers("n12 at 10.0.0.1: dead id 8e9e05c5"),
            "n# at #.#.#.#: dead id #"
        );
    }
}
