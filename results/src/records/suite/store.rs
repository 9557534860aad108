//! Where suites are kept: `<runs>/suites/<suite>/<utc-time>/` for each night, with the runs below it as
//! `<test>/<utc-time>-<seed>/`. Beside the nights lie `history.jsonl` and `corpus.jsonl`.

use super::record::{Because, Ended, Failing, Plan, Run};
use crate::records::campaign::{Campaign, Header};
use crate::records::folder::{Result, create_new, io_error, read_document};
use crate::records::hold::Hold;
use crate::records::lines::{Lines, read_lines};
use itertools::Itertools;
use serde::Deserialize;
use std::fs;
use std::path::{Path, PathBuf};

/// Name of the folder of all suites in the run store.
pub const SUITES: &str = "suites";
pub const RESULTS: &str = "results.json";
pub const HISTORY: &str = "history.jsonl";
/// The page over all nights.
pub const INDEX: &str = "index.html";
pub const CORPUS: &str = "corpus.jsonl";

/// All nights of one suite. While this lives, no other program works on them.
pub struct SuiteFolder {
    path: PathBuf,
    _hold: Hold,
}

/// The folder of one night.
pub type Night = Campaign<Plan>;

impl SuiteFolder {
    /// Opens the suite's folder, making it if it is the first time. `None`: another program works in it.
    pub fn open(runs: &Path, suite: &str) -> Result<Option<Self>> {
        let path = Self::path_of(runs, suite);
        fs::create_dir_all(&path).map_err(io_error("create", &path))?;
        let hold = Hold::take(&path).map_err(io_error("lock", &path))?;
        Ok(hold.map(|hold| Self { path, _hold: hold }))
    }

    pub fn path_of(runs: &Path, suite: &str) -> PathBuf {
        runs.join(SUITES).join(suite)
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// A new night; `time` names it.
    pub fn begin(&self, time: &str) -> Result<Night> {
        Ok(Night::at(&create_new(&self.path, time)?))
    }

    /// The newest night, if it did not finish.
    pub fn unfinished(&self) -> Result<Option<(Night, Plan)>> {
        let mut nights = nights(&self.path)?;
        let Some(path) = nights.pop() else {
            return Ok(None);
        };
        let night = Night::at(&path);
        if night.is_finished()? {
            return Ok(None);
        }
        let plan = night.header()?;
        Ok(Some((night, plan)))
    }

    /// The runs of all nights. A night that was killed between its own line and that of the history is made up
    /// for here.
    pub fn history(&self) -> Result<History> {
        let path = self.path.join(HISTORY);
        let mut runs: Vec<Run> = read_lines(&path)?.items;
        let lines = Lines::open(path)?;
        let mut nights = nights(&self.path)?;
        // Only the newest can have been cut short since the last time.
        if let Some(newest) = nights.pop() {
            for run in Night::at(&newest).lines()? {
                let known = |other: &Run| (&other.night, other.number) == (&run.night, run.number);
                if !runs.iter().any(known) {
                    lines.append(&run)?;
                    runs.push(run);
                }
            }
        }
        Ok(History { runs, lines })
    }

    /// The seeds that failed, the one that failed last first. What the newest night did not come to write is made
    /// up for here.
    pub fn corpus(&self, history: &History) -> Result<Corpus> {
        let path = self.path.join(CORPUS);
        let mut all: Vec<Failing> = read_lines(&path)?.items;
        let lines = Lines::open(path)?;
        let newest = history.runs.last().map(|run| run.night.as_str());
        for run in history.runs.iter().rev() {
            if Some(run.night.as_str()) != newest {
                break;
            }
            let known = |line: &Failing| {
                (&line.night, &line.test, line.seed) == (&run.night, &run.test, run.seed)
            };
            let fails = run.ended == Ended::Invalid && run.because != Because::Rerun;
            if fails && !all.iter().any(known) {
                let plan = Night::at(&self.path.join(&run.night)).header()?;
                let failing = Failing::of(run, &plan);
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

/// What a suite's folder tells without working in it: the seeds that failed, and the runs of all nights.
pub fn peek(place: &Path) -> Result<(Vec<Failing>, Vec<Run>)> {
    let failing = read_lines(&place.join(CORPUS))?.items;
    let runs = read_lines(&place.join(HISTORY))?.items;
    Ok((newest_first(failing), runs))
}

/// The newest line of each seed of each test.
fn newest_first(lines: Vec<Failing>) -> Vec<Failing> {
    let seed = |line: &Failing| (line.test.clone(), line.seed);
    lines.into_iter().rev().unique_by(seed).collect()
}

/// The runs of all nights of a suite.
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

/// The seeds that failed.
pub struct Corpus {
    pub failing: Vec<Failing>,
    lines: Lines<Failing>,
}

impl Corpus {
    pub fn append(&self, failing: &Failing) -> Result<()> {
        self.lines.append(failing)
    }
}

pub const PLAN: &str = "suite.json";
pub const RUNS: &str = <Plan as Header>::LINES;

impl Header for Plan {
    const NAME: &'static str = "suite";
    const LINES: &'static str = "suite.jsonl";
    type Line = Run;
}

impl Night {
    #[deprecated(note = "it is called settle")]
    pub fn write_plan(&self, plan: &Plan) -> Result<()> {
        self.settle(plan)
    }

    #[deprecated(note = "it is called header")]
    pub fn read_plan(&self) -> Result<Plan> {
        self.header()
    }

    #[deprecated(note = "use append")]
    pub fn append_runs(&self) -> Result<Lines<Run>> {
        Lines::open(self.path().join(RUNS))
    }

    #[deprecated(note = "it is called lines")]
    pub fn read_runs(&self) -> Result<Vec<Run>> {
        self.lines()
    }

    /// Its folder's name.
    pub fn name(&self) -> String {
        let name = self.path().file_name().unwrap_or_default();
        name.to_string_lossy().into_owned()
    }

    pub(crate) fn results(&self) -> PathBuf {
        self.path().join(RESULTS)
    }

    /// Whether all that was to run has run, as its results say.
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

/// Folders that hold the plan of a night, the oldest first.
pub fn nights(place: &Path) -> Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    if !place.exists() {
        return Ok(found);
    }
    for entry in fs::read_dir(place).map_err(io_error("read", place))? {
        let entry = entry.map_err(io_error("read", place))?;
        let is_folder = entry.file_type().is_ok_and(|kind| kind.is_dir());
        if is_folder && Night::is_one(&entry.path()) {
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

    fn place(root: &Path) -> SuiteFolder {
        SuiteFolder::open(root, "nightly")
            .unwrap()
            .expect("nobody else")
    }

    #[test]
    fn a_suite_is_worked_on_by_one_program_at_a_time() {
        let root = tempfile::tempdir().unwrap();
        let first = place(root.path());
        assert!(SuiteFolder::open(root.path(), "nightly").unwrap().is_none());
        drop(first);
        assert!(SuiteFolder::open(root.path(), "nightly").unwrap().is_some());
    }

    #[test]
    fn a_line_that_the_history_lacks_is_made_up_for() {
        let root = tempfile::tempdir().unwrap();
        let place = place(root.path());
        let night = place.begin("n").unwrap();
        night.settle(&Plan::default()).unwrap();
        place.history().unwrap().append(&run(1)).unwrap();
        night.append(&run(1)).unwrap();
        night.append(&run(2)).unwrap();
        assert_eq!(place.history().unwrap().runs, [run(1), run(2)]);
        // And only once.
        assert_eq!(place.history().unwrap().runs.len(), 2);
    }

    #[test]
    fn two_nights_in_one_second_have_a_folder_each() {
        let root = tempfile::tempdir().unwrap();
        let place = place(root.path());
        let names = [place.begin("t"), place.begin("t")].map(|night| night.unwrap().name());
        assert_eq!(names, ["t", "t.2"]);
    }

    #[test]
    fn the_seed_that_failed_last_comes_first() {
        let root = tempfile::tempdir().unwrap();
        let place = place(root.path());
        let corpus = place.corpus(&place.history().unwrap()).unwrap();
        for seed in [1, 2, 1] {
            let failing = Failing {
                seed,
                ..Failing::default()
            };
            corpus.append(&failing).unwrap();
        }
        let failing = place.corpus(&place.history().unwrap()).unwrap().failing;
        let seeds: Vec<u64> = failing.iter().map(|failing| failing.seed).collect();
        assert_eq!(seeds, [1, 2]);
    }

    #[test]
    fn a_violation_that_the_corpus_lacks_is_made_up_for() {
        let root = tempfile::tempdir().unwrap();
        let place = place(root.path());
        let night = place.begin("n").unwrap();
        night.settle(&Plan::default()).unwrap();
        let invalid = Run {
            ended: Ended::Invalid,
            seed: 5,
            ..run(1)
        };
        night.append(&invalid).unwrap();
        for _ in 0..2 {
            let corpus = place.corpus(&place.history().unwrap()).unwrap();
            assert_eq!(corpus.failing.len(), 1);
        }
        assert_eq!(peek(place.path()).unwrap().0[0].seed, 5);
    }
}
