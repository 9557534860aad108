//! What a run was made for. Runs of a sweep are told apart by their scenario and settings, not by the number of their
//! cell or by how long chance let them last; of a suite's runs only those count that were not chosen for what they do.

use crate::exit::{Failure, Result};
use crate::run_store::Contents;
use results::Stretch;
use results::suite::{self, Because, Night};
use results::sweep::{Cell, Store, Sweep};
use std::collections::HashMap;
use std::path::{Path, PathBuf};

/// Runs lie at most so deep below the sweep or the night that they belong to.
const DEPTH: usize = 4;

/// What one run was made for.
#[derive(Clone, Debug, PartialEq)]
pub enum Origin {
    /// Itself, or a test of a suite.
    Own,
    /// A cell of a sweep, with this scenario.
    Cell(String),
    /// Several cells of a sweep, one after the other.
    Cells(Vec<Served>),
    /// Something that its figures are no part of: why.
    Aside(&'static str),
}

/// The part of a run that served a cell.
#[derive(Clone, Debug, PartialEq)]
pub struct Served {
    pub cell: Cell,
    pub stretch: Stretch,
    /// The settings and fields that the sweep varies.
    pub varied: Vec<String>,
}

/// The records of sweeps and suites, each read once.
#[derive(Default)]
pub struct Origins {
    read: HashMap<PathBuf, Record>,
}

enum Record {
    Sweep(Box<Sweep>),
    Night(Vec<suite::Run>),
    None,
}

impl Origins {
    pub fn of(&mut self, run: &Path) -> Result<Origin> {
        let run = run.canonicalize()?;
        for above in run.ancestors().skip(1).take(DEPTH) {
            let below = run.strip_prefix(above).unwrap_or(&run);
            return Ok(match self.record(above)? {
                Record::None => continue,
                Record::Sweep(sweep) => in_sweep(sweep, below),
                Record::Night(runs) => match runs.iter().find(|made| Path::new(&made.run) == below)
                {
                    Some(made) if made.because != Because::Planned => {
                        Origin::Aside("were made because their seeds had failed before")
                    }
                    _ => Origin::Own,
                },
            });
        }
        Ok(Origin::Own)
    }

    fn record(&mut self, folder: &Path) -> Result<&Record> {
        if !self.read.contains_key(folder) {
            let record = match Contents::of(folder) {
                Contents::Sweep => Store::read(folder).map(|sweep| Record::Sweep(sweep.into())),
                Contents::Night => Night::at(folder).lines().map(Record::Night),
                _ => Ok(Record::None),
            };
            self.read
                .insert(folder.to_owned(), record.map_err(Failure::usage)?);
        }
        Ok(&self.read[folder])
    }
}

fn in_sweep(sweep: &Sweep, run: &Path) -> Origin {
    let repeats = sweep.repeats.iter();
    let mut repeats = repeats.filter(|repeat| Path::new(&repeat.run) == run);
    let served = repeats.clone().filter_map(|repeat| {
        Some(Served {
            cell: sweep.cell(repeat.cell)?.clone(),
            stretch: repeat.stretch?,
            varied: sweep.varied.clone(),
        })
    });
    let served = Vec::from_iter(served);
    match repeats.next().and_then(|repeat| sweep.cell(repeat.cell)) {
        _ if !served.is_empty() => Origin::Cells(served),
        Some(cell) => Origin::Cell(cell.scenario.to_string()),
        None => Origin::Aside("belong to no cell of their sweep"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use results::suite::Plan;
    use results::suite::store::SuiteFolder;
    use results::sweep::{Cell, Repeat, Scenario};

    fn folder(path: PathBuf) -> PathBuf {
        std::fs::create_dir_all(&path).unwrap();
        path
    }

    #[test]
    fn a_run_of_a_sweep_belongs_to_the_scenario_of_its_cell() {
        let root = tempfile::tempdir().unwrap();
        let sweep = Sweep {
            cells: vec![Cell {
                number: 3,
                scenario: Scenario::KillAll,
                settings: Default::default(),
                interval: None,
                durability: None,
                wanted: 1,
            }],
            ..Sweep::default()
        };
        let store = Store::create(&root.path().join("s"), "name: s\n", &sweep).unwrap();
        let made = |name: &str| folder(store.runs().join(name).join("t-1"));
        let (cell, calibration) = (made("s-003"), made("s-calibration-1"));
        let repeat = Repeat {
            cell: 3,
            run: "runs/s-003/t-1".into(),
            ..Repeat::default()
        };
        store.append(&repeat).unwrap();
        let mut origins = Origins::default();
        let of = |origins: &mut Origins, run: &Path| origins.of(run).unwrap();
        assert_eq!(of(&mut origins, &cell), Origin::Cell("kill-all".into()));
        assert!(matches!(of(&mut origins, &calibration), Origin::Aside(_)));
        let alone = folder(root.path().join("test/t-1"));
        assert_eq!(of(&mut origins, &alone), Origin::Own);
    }

    #[test]
    fn a_suite_s_reruns_are_aside() {
        let root = tempfile::tempdir().unwrap();
        let place = SuiteFolder::open(root.path(), "nightly").unwrap().unwrap();
        let night = place.begin("n").unwrap();
        night.settle(&Plan::default()).unwrap();
        let mut origins = Origins::default();
        let runs = [Because::Planned, Because::Rerun].map(|because| {
            let run = format!("a/{because:?}");
            let made = suite::Run {
                because,
                run: run.clone(),
                ..suite::Run::default()
            };
            night.append(&made).unwrap();
            folder(night.path().join(run))
        });
        assert_eq!(origins.of(&runs[0]).unwrap(), Origin::Own);
        assert!(matches!(origins.of(&runs[1]).unwrap(), Origin::Aside(_)));
    }
}
