//! The directory of a resumable series: an experiment, an exploration or a suite run.
//!
//! | file | content | written |
//! |---|---|---|
//! | `experiment.json`, `explore.json`, `suite.json` | the [`Header`] | before the first run, and when the targets or the time change |
//! | `measurements.jsonl`, `rounds.jsonl`, `suite.jsonl` | a line per run | as each run finishes |
//! | `runs/`, or a directory per test in a suite run | the run directories | by the runs |
//! | `results.json`, `report.html` and others | the reports | whenever the series stops |

use super::format::{self, Numbered};
use super::lines::{Lines, read_lines};
use super::run_dir::{Result, io_error, replace, write_document};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

/// The configuration of a series, which is fixed before the first run.
pub trait Header: Serialize + DeserializeOwned {
    /// Name of the header file, without `.json`.
    const NAME: &'static str;
    /// Name of the file to which a line is appended for each run.
    const LINES: &'static str;
    /// The [format number](super::format) of the directory.
    const FORMAT: u32;
    type Line: Serialize + DeserializeOwned;
}

pub struct SeriesDir<H: Header> {
    path: PathBuf,
    lines: OnceLock<Lines<H::Line>>,
}

impl<H: Header> SeriesDir<H> {
    /// Creates a series in a directory, which must not hold one yet.
    pub fn create(path: &Path, spec: &str, header: &H) -> Result<Self> {
        std::fs::create_dir_all(path).map_err(io_error("create", path))?;
        replace(&Self::spec(path), spec.as_bytes())?;
        let series = Self::at(path);
        // Write the header last, because its presence marks the directory as complete.
        series.write_header(header)?;
        Ok(series)
    }

    /// Returns a handle for the series in this directory, without accessing the disk.
    pub fn at(path: &Path) -> Self {
        Self {
            path: path.to_owned(),
            lines: OnceLock::new(),
        }
    }

    /// Returns whether a directory holds a series of this kind.
    pub fn exists_at(path: &Path) -> bool {
        header(path, H::NAME).is_file()
    }

    pub fn spec(path: &Path) -> PathBuf {
        path.join(format!("{}.yaml", H::NAME))
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the directory that holds the runs.
    pub fn runs(&self) -> PathBuf {
        self.path.join("runs")
    }

    pub fn report(&self) -> PathBuf {
        self.path.join("report.html")
    }

    /// Writes the header, either initially or after the target or the time has changed.
    pub fn write_header(&self, contents: &H) -> Result<()> {
        let numbered = Numbered {
            format: H::FORMAT,
            document: contents,
        };
        write_document(&header(&self.path, H::NAME), &numbered)
    }

    /// Replaces all lines, and then the header. No handle for this directory may have appended a line yet.
    pub(crate) fn replace(&self, header: &H, lines: &[H::Line]) -> Result<()> {
        let lines = lines
            .iter()
            .map(|line| format!("{}\n", serde_json::json!(line)));
        self.write(H::LINES, &String::from_iter(lines))?;
        self.write_header(header)
    }

    /// Refuses a directory whose format is newer than this release, for a caller that does not read the header.
    pub(crate) fn check_format(&self) -> Result<()> {
        let path = header(&self.path, H::NAME);
        format::check(
            &std::fs::read_to_string(&path).unwrap_or_default(),
            &path,
            H::FORMAT,
        )
    }

    pub fn header(&self) -> Result<H> {
        format::read(&header(&self.path, H::NAME), H::FORMAT)
    }

    /// Appends the line of a run and syncs it. Once this returns, the run is durably recorded.
    pub fn append(&self, line: &H::Line) -> Result<()> {
        let lines = match self.lines.get() {
            Some(lines) => lines,
            None => {
                let opened = Lines::open(self.path.join(H::LINES))?;
                self.lines.get_or_init(|| opened)
            }
        };
        lines.append(line)?;
        lines.sync()
    }

    /// Returns the lines of all recorded runs. It does not write, so it is safe while the series is running.
    pub fn lines(&self) -> Result<Vec<H::Line>> {
        Ok(read_lines(&self.path.join(H::LINES))?.items)
    }

    /// Atomically writes a file in the directory of the series.
    pub fn write(&self, name: &str, text: &str) -> Result<()> {
        replace(&self.path.join(name), text.as_bytes())
    }
}

fn header(path: &Path, name: &str) -> PathBuf {
    path.join(format!("{name}.json"))
}
