//! The programs of a store that is not part of shakedown.

use crate::{Result, System};
use async_trait::async_trait;
use std::path::Path;
use testbed::remote::requirements::Requirements;

/// Systems whose programs are installed on the nodes, or come from an image.
pub trait Software: Send + Sync {
    /// Returns the file that identifies the tested store, if the adapter has located one.
    fn program(&self) -> Option<&Path>;
    /// Returns the versions of the programs as name-value pairs, for the results.
    fn versions(&self) -> Vec<(String, String)>;
    /// Returns the version that another release of the server program reports.
    fn version_of(&self, program: &Path) -> Option<String>;
    /// Returns what remote machines must provide to run the system.
    fn requirements(&self) -> Result<Requirements>;
    /// Returns the patterns of the files outside the data directory that the programs write, but that are not data.
    fn scratch_files(&self) -> Vec<String>;
}

/// Systems whose runtimes can be made to start faster.
#[async_trait]
pub trait FastStart: Send + Sync {
    /// Makes the servers use less CPU time to start, for a run that looks for bugs.
    fn shorten_starts(&self);
    /// Writes the files that shorten the starts of later runs, if they are missing. The servers should have served clients.
    async fn fill_start_cache(&self) -> Result<()>;
}

/// A system without [`Software`] is built in, or is one program that the user names.
impl dyn System + '_ {
    pub fn program(&self) -> Option<&Path> {
        self.software()?.program()
    }

    pub fn versions(&self) -> Vec<(String, String)> {
        self.software().map(Software::versions).unwrap_or_default()
    }

    pub fn requirements(&self) -> Result<Requirements> {
        match self.software() {
            Some(software) => software.requirements(),
            None => Ok(Requirements::default()),
        }
    }
}
