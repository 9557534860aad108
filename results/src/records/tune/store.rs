//! The directory of a tuning.

use super::record::{Trial, Tuning};
use crate::records::campaign::{Campaign, Header};
use crate::records::run_dir::Result;
use std::path::Path;

pub type Store = Campaign<Tuning>;

impl Header for Tuning {
    const NAME: &'static str = "tune";
    const LINES: &'static str = "trials.jsonl";
    type Line = Trial;
}

impl Store {
    /// Reads all records so far. It writes nothing, so the tuning may still be running.
    pub fn read(path: &Path) -> Result<Tuning> {
        let store = Self::at(path);
        Ok(Tuning {
            trials: store.lines()?,
            ..store.header()?
        })
    }
}
