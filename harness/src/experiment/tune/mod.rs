//! Tuning: plans an experiment that fits into the time, and measures its cells.
//!
//! [`design`] chooses the variants and the cells, and `trials` measures them: in checked runs, or in crash trials.
//! `setup` builds the experiment before and after the pilot.

pub mod design;
pub(crate) mod setup;
mod trials;

use crate::exit::Result;
use crate::run::session::Session;
use crate::spec::TestSpec;
use results::experiment::Experiment;
use std::path::{Path, PathBuf};

/// Runs or resumes the tuning in a directory.
pub(crate) struct Tuner<'a> {
    /// The spec that all runs derive from.
    pub base: &'a TestSpec,
    pub directory: &'a Path,
    pub binary: Option<PathBuf>,
}

impl Tuner<'_> {
    /// Runs until there is an answer, the time runs out, or it is interrupted.
    pub async fn run(&self, session: &Session, experiment: &mut Experiment) -> Result<()> {
        trials::run(self, session, experiment).await
    }
}
