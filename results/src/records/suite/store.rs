//! The layout of suites on disk. Each suite run ("night") has the directory `<runs>/suites/<suite>/<utc-time>/`, with
//! its runs in `<test>/<utc-time>-<seed>/`. `history.jsonl` and `corpus.jsonl` are in `<runs>/suites/<suite>/`.

use super::record::{FailingSeed, Plan, Run, RunOutcome, RunReason};
use crate::records::dir_lock::DirLock;
use crate::records::lines::{Lines, read_lines};
use crate::records::run_dir::{Result, create_new, io_error, read_document};
use crate::records::series::{Header, SeriesDir};
use itertools::Itertools;
use serde::Deserialize;
use std::fs;
use std::path::{Path, PathBuf};

/// Name of the directory that holds all suites in the run store.
pub(crate) const SUITES: &str = "suites";
pub(crate) const RESULTS: &str = "results.json";
pub const HISTORY: &str = "history.jsonl";
/// Name of the index page of all suite runs.
pub const INDEX: &str = "index.html";
pub const CORPUS: &str = "corpus.jsonl";
/// Name of the file in a suite run's directory that lists the findings of its explorations.
pub const FINDINGS: &str = "findings.json";

/// The directory of a suite, with all its suite runs. It is locked against other processes while this value exists.
pub struct SuiteDir {
    path: PathBuf,
    _lock: DirLock,
}

/// The directory of one suite run.
pub type SuiteRunDir = SeriesDir<Plan>;

impl SuiteDir {
    /// Opens the suite's directory, creating it if necessary. Returns `None` if another process has locked it.
    pub fn open(runs: &Path, suite: &str) -> Result<Option<Self>> {
        let path = Self::path_of(runs, suite);
        fs::create_dir_all(&path).map_err(io_error("create", &path))?;
        let lock = DirLock::take(&path).map_err(io_error("lock", &path))?;
        Ok(lock.map(|lock| Self { path, _lock: lock }))
    }

    pub fn path_of(runs: &Path, suite: &str) -> PathBuf {
        runs.join(SUITES).join(suite)
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Creates the directory of a new suite run, named after `time`.
    pub fn begin(&self, time: &str) -> Result<SuiteRunDir> {
        Ok(SuiteRunDir::at(&create_new(&self.path, time)?))
    }

    /// Returns the newest suite run if it did not finish.
    pub fn unfinished(&self) -> Result<Option<(SuiteRunDir, Plan)>> {
        let mut paths = suite_runs(&self.path)?;
        let Some(path) = paths.pop() else {
            return Ok(None);
        };
        let suite_run = SuiteRunDir::at(&path);
        if suite_run.is_finished()? {
            return Ok(None);
        }
        let plan = suite_run.header()?;
        Ok(Some((suite_run, plan)))
    }

    /// Returns the runs of all suite runs. If a crash came between writing a line to `suite.jsonl` and to the history,
    /// the missing line is appended here.
    pub fn history(&self) -> Result<History> {
        let path = self.path.join(HISTORY);
        let mut runs: Vec<Run> = read_lines(&path)?.items;
        let lines = Lines::open(path)?;
        let mut paths = suite_runs(&self.path)?;
        // Only the newest suite run can have crashed since the last repair.
        if let Some(newest) = paths.pop() {
            for run in SuiteRunDir::at(&newest).lines()? {
                let known = |other: &Run| (&other.night, other.number) == (&run.night, run.number);
                if !runs.iter().any(known) {
                    lines.append(&run)?;
                    runs.push(run);
                }
            }
        }
        Ok(History { runs, lines })
    }

    /// Returns the failing seeds, most recent first. Entries that the newest suite run did not get to write are
    /// appended here.
    pub fn corpus(&self, history: &History) -> Result<Corpus> {
        let path = self.path.join(CORPUS);
        let mut all: Vec<FailingSeed> = read_lines(&path)?.items;
        let lines = Lines::open(path)?;
        let newest = history.runs.last().map(|run| run.night.as_str());
        for run in history.runs.iter().rev() {
            if Some(run.night.as_str()) != newest {
                break;
            }
            let known = |line: &FailingSeed| {
                (&line.night, &line.test, line.seed) == (&run.night, &run.test, run.seed)
            };
            let fails = run.ended == RunOutcome::Invalid && run.because != RunReason::Rerun;
            if fails && !all.iter().any(known) {
                let plan = SuiteRunDir::at(&self.path.join(&run.night)).header()?;
                let failing = FailingSeed::from_run(run, &plan);
                lines.append(&failing)?;
                all.push(failing);
            }
        }
        Ok(Corpus {
            failing: newest_first(all),
            lines,
        })
    }
}

/// Reads the failing seeds and the history of a suite without locking or modifying its directory.
pub fn peek(suite_dir: &Path) -> Result<(Vec<FailingSeed>, Vec<Run>)> {
    let failing = read_lines(&suite_dir.join(CORPUS))?.items;
    let runs = read_lines(&suite_dir.join(HISTORY))?.items;
    Ok((newest_first(failing), runs))
}

/// Returns the newest line for each test and seed, newest first.
fn newest_first(lines: Vec<FailingSeed>) -> Vec<FailingSeed> {
    let seed = |line: &FailingSeed| (line.test.clone(), line.seed);
    lines.into_iter().rev().unique_by(seed).collect()
}

/// The runs of all suite runs of one suite.
pub struct History {
    pub runs: Vec<Run>,
    lines: Lines<Run>,
}

impl History {
    pub fn append(&mut self, run: &Run) -> Result<()> {
        self.lines.append(run)?;
        self.runs.push(run.clone());
        Ok(())
    }
}

/// The seeds that have failed.
pub struct Corpus {
    pub failing: Vec<FailingSeed>,
    lines: Lines<FailingSeed>,
}

impl Corpus {
    pub fn append(&self, failing: &FailingSeed) -> Result<()> {
        self.lines.append(failing)
    }
}

impl Header for Plan {
    const NAME: &'static str = "suite";
    const LINES: &'static str = "suite.jsonl";
    const FORMAT: u32 = 1;
    type Line = Run;
}

impl SuiteRunDir {
    /// Returns the name of the suite run's directory.
    pub fn name(&self) -> String {
        let name = self.path().file_name().unwrap_or_default();
        name.to_string_lossy().into_owned()
    }

    pub(crate) fn results(&self) -> PathBuf {
        self.path().join(RESULTS)
    }

    /// Returns whether the stored results mark the suite run as finished.
    fn is_finished(&self) -> Result<bool> {
        #[derive(Deserialize)]
        struct Results {
            #[serde(default)]
            finished: bool,
        }
        let path = self.results();
        Ok(path.exists() && read_document::<Results>(&path)?.finished)
    }
}

/// Returns the directories of a suite's suite runs, oldest first.
pub fn suite_runs(suite_dir: &Path) -> Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    if !suite_dir.exists() {
        return Ok(found);
    }
    for entry in fs::read_dir(suite_dir).map_err(io_error("read", suite_dir))? {
        let entry = entry.map_err(io_error("read", suite_dir))?;
        let is_dir = entry.file_type().is_ok_and(|kind| kind.is_dir());
        if is_dir && SuiteRunDir::exists_at(&entry.path()) {
            found.push(entry.path());
        }
    }
    found.sort();
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(number: u32) -> Run {
        Run {
            night: "n".into(),
            number,
            ..Run::default()
        }
    }

    fn suite_dir(root: &Path) -> SuiteDir {
        SuiteDir::open(root, "nightly")
            .unwrap()
            .expect("the suite is not locked")
    }

    #[test]
    fn a_suite_is_locked_by_one_process_at_a_time() {
        let root = tempfile::tempdir().unwrap();
        let first = suite_dir(root.path());
        assert!(SuiteDir::open(root.path(), "nightly").unwrap().is_none());
        drop(first);
        assert!(SuiteDir::open(root.path(), "nightly").unwrap().is_some());
    }

    #[test]
    fn a_line_missing_from_the_history_is_restored() {
        let root = tempfile::tempdir().unwrap();
        let suite_dir = suite_dir(root.path());
        let suite_run = suite_dir.begin("n").unwrap();
        suite_run.write_header(&Plan::default()).unwrap();
        suite_dir.history().unwrap().append(&run(1)).unwrap();
        suite_run.append(&run(1)).unwrap();
        suite_run.append(&run(2)).unwrap();
        assert_eq!(suite_dir.history().unwrap().runs, [run(1), run(2)]);
        // The line is appended only once.
        assert_eq!(suite_dir.history().unwrap().runs.len(), 2);
    }

    #[test]
    fn two_suite_runs_in_one_second_get_separate_directories() {
        let root = tempfile::tempdir().unwrap();
        let suite_dir = suite_dir(root.path());
        let names =
            [suite_dir.begin("t"), suite_dir.begin("t")].map(|suite_run| suite_run.unwrap().name());
        assert_eq!(names, ["t", "t.2"]);
    }

    #[test]
    fn the_seed_that_failed_last_comes_first() {
        let root = tempfile::tempdir().unwrap();
        let suite_dir = suite_dir(root.path());
        let corpus = suite_dir.corpus(&suite_dir.history().unwrap()).unwrap();
        for seed in [1, 2, 1] {
            let failing = FailingSeed {
                seed,
                ..FailingSeed::default()
            };
            corpus.append(&failing).unwrap();
        }
        let failing = suite_dir
            .corpus(&suite_dir.history().unwrap())
            .unwrap()
            .failing;
        let seeds: Vec<u64> = failing.iter().map(|failing| failing.seed).collect();
        assert_eq!(seeds, [1, 2]);
    }

    #[test]
    fn a_violation_missing_from_the_corpus_is_restored() {
        let root = tempfile::tempdir().unwrap();
        let suite_dir = suite_dir(root.path());
        let suite_run = suite_dir.begin("n").unwrap();
        suite_run.write_header(&Plan::default()).unwrap();
        let invalid = Run {
            ended: RunOutcome::Invalid,
            seed: 5,
            ..run(1)
        };
        suite_run.append(&invalid).unwrap();
        for _ in 0..2 {
            let corpus = suite_dir.corpus(&suite_dir.history().unwrap()).unwrap();
            assert_eq!(corpus.failing.len(), 1);
        }
        assert_eq!(peek(suite_dir.path()).unwrap().0[0].seed, 5);
    }
}
