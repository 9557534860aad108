//! The [directory](Campaign) of a sweep. It has one additional file, `calibration.jsonl`, with a line for each
//! calibration run.

use super::record::{Repeat, Scenario, Sweep};
use crate::records::campaign::{Campaign, Header};
use crate::records::lines::{Lines, read_lines};
use crate::records::run_dir::Result;
use serde::{Deserialize, Serialize};

pub type Store = Campaign<Sweep>;

impl Header for Sweep {
    const NAME: &'static str = "sweep";
    const LINES: &'static str = "repeats.jsonl";
    type Line = Repeat;
}

const CALIBRATION: &str = "calibration.jsonl";

/// A calibration run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CalibrationRun {
    pub scenario: Scenario,
    /// Its position in the spec's list, from 1.
    pub case: u32,
    pub repeat: Repeat,
}

impl Store {
    pub fn append_calibration(&self, calibrated: &CalibrationRun) -> Result<()> {
        let lines = Lines::open(self.path().join(CALIBRATION))?;
        lines.append(calibrated)?;
        lines.sync()
    }

    pub fn calibrated(&self) -> Result<Vec<CalibrationRun>> {
        Ok(read_lines(&self.path().join(CALIBRATION))?.items)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sweep_records_survive_a_torn_last_line() {
        let dir = tempfile::tempdir().unwrap();
        let sweep = Sweep {
            name: "night".into(),
            ..Sweep::default()
        };
        let store = Store::create(dir.path(), "name: night\n", &sweep).unwrap();
        let repeat = |number| Repeat {
            cell: 1,
            number,
            ..Repeat::default()
        };
        store.append(&repeat(1)).unwrap();
        let calibrated = CalibrationRun {
            scenario: Scenario::KillFollower,
            case: 1,
            repeat: Repeat::default(),
        };
        store.append_calibration(&calibrated).unwrap();
        drop(store);
        let path = dir.path().join(Sweep::LINES);
        let mut text = std::fs::read_to_string(&path).unwrap();
        text.push_str("{\"cell\":1,\"numb");
        std::fs::write(&path, text).unwrap();

        assert_eq!(Store::read(dir.path()).unwrap().repeats, [repeat(1)]);
        let store = Store::at(dir.path());
        store.append(&repeat(2)).unwrap();
        let read = Store::read(dir.path()).unwrap();
        assert_eq!(read.repeats, [repeat(1), repeat(2)]);
        assert_eq!(store.calibrated().unwrap().len(), 1);
    }
}
