//! Tuning: plans an experiment that fits into the time, and measures its cells.
//!
//! [`design`] chooses the variants and the cells, and `trials` measures them: in checked runs, or through `restarts`, which crashes
//! clones of a state with the help of `mirror`, `cache` and `page_cache`. `setup` creates and reads the records of a tuning.

mod cache;
pub mod design;
mod first_write;
mod mirror;
pub(super) mod page_cache;
pub(super) mod restarts;
pub(crate) mod setup;
mod trials;

use crate::exit::Result;
use crate::run::session::Session;
use crate::spec::TestSpec;
use results::tune::Store;
use std::path::PathBuf;

/// Runs or resumes the tuning in a directory.
pub(crate) struct Tuner<'a> {
    /// The spec that all runs derive from.
    pub base: &'a TestSpec,
    pub store: &'a Store,
    pub binary: Option<PathBuf>,
}

impl Tuner<'_> {
    /// Runs until there is an answer, the time runs out, or it is interrupted.
    pub async fn run(&self, session: &Session) -> Result<()> {
        trials::run(self, session).await
    }
}

/// Returns why a tuning cannot mount simulated disks in this environment, if that is so.
pub(crate) fn why_no_disks(environment: &str) -> Option<String> {
    match environment {
        "netns" => testbed::disk::unavailable(),
        // Only a machine's agent can tell.
        "ssh" | "vagrant" => None,
        other => Some(format!("the environment is {other}, which has none")),
    }
}
