//! Places the lines of the servers' logs on the timeline of a run.
//!
//! Logs have no common timestamp format, and faults set the servers' clocks wrong. So the size of each log is recorded
//! in `log-offsets.jsonl` whenever it has grown, and a line's time is that of the first record that includes it.

use super::MAX_REMOTE_LOG_BYTES;
use super::recovery::SECOND;
use super::recovery::events::Finding;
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
use systems::log_excerpt::{self, Severity};
use testbed::Node;
use tokio::sync::watch;

const OFFSETS_FILE: &str = "log-offsets.jsonl";
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const LOG_EXTENSIONS: [&str; 3] = ["log", "out", "err"];
/// Only this much of a line is read. A JSON record may include a whole backtrace.
const MAX_LINE_BYTES: u64 = 16 << 10;
/// An error counts as persistent if it was last logged at most this long before the verdict.
const PERSISTENCE_WINDOW: u64 = 10 * SECOND;

/// The size of a log at a time, in nanoseconds since the start of the run.
#[derive(Serialize, Deserialize)]
pub struct Offset {
    time: u64,
    node: String,
    file: String,
    bytes: u64,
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
        for log in servers.processes().logs(node.id()) {
            let size = tokio::time::timeout(Duration::from_secs(1), node.bytes(&log)).await;
            if let Ok(Ok(bytes)) = size
                && sizes.insert(log.clone(), bytes) != Some(bytes)
            {
                let offset = Offset {
                    time: clock.now(),
                    node: node.id().to_string(),
                    file: file_name(&log),
                    bytes,
                };
                // Without offsets, lines only lack their times. A full disk ends the run elsewhere.
                if let Err(error) = offsets.append(&offset) {
                    return tracing::error!(%error, "cannot record log offsets");
                }
            }
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// The logs in a run's directory.
pub struct ServerLogs {
    root: PathBuf,
    /// Times and sizes, by node and file name.
    offsets: BTreeMap<(String, String), Vec<(u64, u64)>>,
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
        for offset in recorded.map(|read| read.items).unwrap_or_default() {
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
            end,
        }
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
                record.map_or(self.end, |(time, _)| *time)
            });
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

    /// Returns the logged error that best explains a server's bad state up to `until`, with its location.
    ///
    /// Servers log many errors while their peers are down. So a crash is preferred, then an error that persists, then one
    /// from after the fault, and among equals the first.
    pub fn first_error(&self, finding: &Finding, until: u64) -> Option<String> {
        let mut errors: HashMap<String, (LogLine, u64)> = HashMap::new();
        self.read_all(&finding.node, |line| {
            if let Some(time) = line
                .time
                .filter(|time| (finding.last_good..=until).contains(time))
                && log_excerpt::severity(&line.text) > Severity::Normal
            {
                let pattern = mask_numbers(&log_excerpt::readable(&line.text));
                errors
                    .entry(pattern)
                    .or_insert_with(|| (line.clone(), time))
                    .1 = time;
            }
        });
        let rank = |(first, last): &(LogLine, u64)| {
            let severity = log_excerpt::severity(&first.text);
            let (persists, is_after_first_bad) = (
                last + PERSISTENCE_WINDOW >= until,
                last + SECOND >= finding.first_bad,
            );
            let is_error = severity >= Severity::Error;
            (
                severity == Severity::Crash,
                is_after_first_bad,
                is_error,
                persists,
                std::cmp::Reverse((first.time, first.number)),
            )
        };
        let (line, _) = errors.into_values().max_by_key(rank)?;
        let text = log_excerpt::readable(line.text.trim());
        let text = text::shown::abbreviate(&text, 400);
        Some(format!("{text} ({}:{})", line.file, line.number))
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
pub(super) mod tests {
    use super::*;

    /// Writes the log of n1, each line at its time in seconds.
    pub fn write_log(directory: &RunDir, lines: &[(u64, &str)]) -> ServerLogs {
        let (offsets, mut log) = (create_offsets(directory).unwrap(), String::new());
        for (second, line) in lines {
            log += &format!("{line}\n");
            let offset = Offset {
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
    fn the_first_error_is_the_first_occurrence_of_the_one_that_persists() {
        let root = tempfile::tempdir().unwrap();
        let directory = RunDir::create(root.path(), "logs", 1).unwrap();
        let lines = [
            (1, "ERROR append 1 failed"),
            (6, "ERROR cannot reach n2"),
            (9, "ERROR append 57 failed"),
            (39, "ERROR append 980 failed"),
        ];
        let finding = Finding {
            node: "n1".into(),
            last_good: 5 * SECOND,
            first_bad: 8 * SECOND,
            ..Finding::default()
        };
        assert_eq!(
            write_log(&directory, &lines)
                .first_error(&finding, 40 * SECOND)
                .unwrap(),
            "ERROR append 57 failed (nodes/n1/server.log:3)"
        );
    }

    #[test]
    fn numbers_and_ids_are_masked_but_words_are_not() {
        assert_eq!(
            mask_numbers("n12 at 10.0.0.1: dead id 8e9e05c5"),
            "n# at #.#.#.#: dead id #"
        );
    }
}
