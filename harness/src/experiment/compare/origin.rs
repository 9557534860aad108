//! Determines which series a run belongs to, and whether it may be compared.
//!
//! Runs of a sweep are identified by their fault and settings, not by their cell number or their random duration.
//! Among the runs of a suite, only the planned ones count, because reruns and corpus seeds were selected for failing.

use crate::exit::{Failure, Result};
use crate::run_store::Contents;
use results::RunInterval;
use results::experiment::{CellSetup, Experiment, Trial};
use results::suite::{self, RunReason, SuiteRunDir};
use std::collections::HashMap;
use std::path::{Path, PathBuf};

/// Maximum depth of a run's directory below that of its sweep or suite run.
const MAX_DEPTH: usize = 4;

/// The purpose of a run.
#[derive(Clone, Debug, PartialEq)]
pub enum Origin {
    /// A standalone run, or a planned test of a suite.
    Own,
    /// A cell of a sweep, with this fault.
    Cell(String),
    /// Several cells of a sweep, measured one after the other.
    Cells(Vec<CellInterval>),
    /// A run that is excluded from comparisons, with the reason.
    Aside(&'static str),
}

/// The interval of a run that measured one cell.
#[derive(Clone, Debug, PartialEq)]
pub struct CellInterval {
    pub cell: CellSetup,
    /// The interval of the run that belongs to the cell.
    pub interval: RunInterval,
    /// The settings and fields that the sweep varies.
    pub varied: Vec<String>,
}

/// A cache of the records of sweeps and suites.
#[derive(Default)]
pub struct Origins {
    read: HashMap<PathBuf, Record>,
}

enum Record {
    Sweep(Box<Experiment>),
    SuiteRun(Vec<suite::Run>),
    None,
}

impl Origins {
    pub fn origin_of(&mut self, run: &Path) -> Result<Origin> {
        let run = run.canonicalize()?;
        for ancestor in run.ancestors().skip(1).take(MAX_DEPTH) {
            let relative_path = run.strip_prefix(ancestor).unwrap_or(&run);
            return Ok(match self.record(ancestor)? {
                Record::None => continue,
                Record::Sweep(sweep) => in_sweep(sweep, relative_path),
                Record::SuiteRun(runs) => {
                    match runs
                        .iter()
                        .find(|created| Path::new(&created.run) == relative_path)
                    {
                        Some(created) if created.because != RunReason::Planned => {
                            Origin::Aside("repeated a seed that had failed before")
                        }
                        _ => Origin::Own,
                    }
                }
            });
        }
        Ok(Origin::Own)
    }

    fn record(&mut self, dir: &Path) -> Result<&Record> {
        if !self.read.contains_key(dir) {
            let record = match Contents::detect(dir) {
                Contents::Sweep => Experiment::read(dir).map(|sweep| Record::Sweep(sweep.into())),
                Contents::SuiteRun => SuiteRunDir::at(dir).lines().map(Record::SuiteRun),
                _ => Ok(Record::None),
            };
            self.read
                .insert(dir.to_owned(), record.map_err(Failure::usage)?);
        }
        Ok(&self.read[dir])
    }
}

fn in_sweep(sweep: &Experiment, run: &Path) -> Origin {
    let is_in_run = |trial: &&Trial| {
        trial
            .check
            .as_ref()
            .is_some_and(|check| Path::new(&check.run) == run)
    };
    let mut trials = sweep.trials.iter().filter(is_in_run);
    let intervals = trials.clone().filter_map(|trial| {
        Some(CellInterval {
            cell: sweep.setup(sweep.cell(trial.cell)?),
            interval: trial.run_interval?,
            varied: sweep.varied().into_iter().cloned().collect(),
        })
    });
    let intervals = Vec::from_iter(intervals);
    match trials.next().and_then(|trial| sweep.cell(trial.cell)) {
        _ if !intervals.is_empty() => Origin::Cells(intervals),
        Some(cell) => Origin::Cell(cell.fault.to_string()),
        None => Origin::Aside("did not belong to a cell of the sweep"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use results::experiment::{Cell, Check, Fault, Kind, Method};
    use results::suite::Plan;
    use results::suite::store::SuiteDir;

    fn dir(path: PathBuf) -> PathBuf {
        std::fs::create_dir_all(&path).unwrap();
        path
    }

    #[test]
    fn a_run_of_a_sweep_belongs_to_the_fault_of_its_cell() {
        let root = tempfile::tempdir().unwrap();
        let check = Check {
            run: "runs/s-003/t-1".into(),
            ..Check::default()
        };
        let sweep = Experiment {
            variants: vec![Default::default()],
            cells: vec![Cell::new(3, 0, Fault::KillAll, Method::Run)],
            trials: vec![Trial {
                check: Some(check),
                ..Trial::new(3, 1)
            }],
            ..Experiment::default()
        };
        let directory = dir(root.path().join("s"));
        std::fs::write(Kind::Sweep.spec(&directory), "name: s\n").unwrap();
        sweep.write(&directory).unwrap();
        let created = |name: &str| dir(directory.join("runs").join(name).join("t-1"));
        let (cell, stray) = (created("s-003"), created("s-stray"));
        let mut origins = Origins::default();
        let origin = |origins: &mut Origins, run: &Path| origins.origin_of(run).unwrap();
        assert_eq!(origin(&mut origins, &cell), Origin::Cell("kill-all".into()));
        assert!(matches!(origin(&mut origins, &stray), Origin::Aside(_)));
        let alone = dir(root.path().join("test/t-1"));
        assert_eq!(origin(&mut origins, &alone), Origin::Own);
    }

    #[test]
    fn reruns_of_a_suite_are_excluded() {
        let root = tempfile::tempdir().unwrap();
        let suite_dir = SuiteDir::open(root.path(), "nightly").unwrap().unwrap();
        let suite_run = suite_dir.begin("n").unwrap();
        suite_run.write_header(&Plan::default()).unwrap();
        let mut origins = Origins::default();
        let runs = [RunReason::Planned, RunReason::Rerun].map(|because| {
            let run = format!("a/{because:?}");
            let created = suite::Run {
                because,
                run: run.clone(),
                ..suite::Run::default()
            };
            suite_run.append(&created).unwrap();
            dir(suite_run.path().join(run))
        });
        assert_eq!(origins.origin_of(&runs[0]).unwrap(), Origin::Own);
        assert!(matches!(
            origins.origin_of(&runs[1]).unwrap(),
            Origin::Aside(_)
        ));
    }
}
