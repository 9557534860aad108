//! A second release of the server program, and which nodes run it.

use crate::{Error, Result};
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use testbed::{Node, NodeId};

pub struct Releases {
    /// The file name of the server program.
    name: String,
    new: Mutex<Option<PathBuf>>,
    upgraded: Mutex<BTreeSet<NodeId>>,
}

impl Releases {
    pub fn new(program: &str) -> Self {
        let name = program.rsplit('/').next().unwrap_or(program).to_owned();
        Self {
            name,
            new: Mutex::default(),
            upgraded: Mutex::default(),
        }
    }

    /// Sets the new release. The path is its server program, or a directory that contains it, directly or in `bin`.
    pub fn offer(&self, location: &Path) -> Result<()> {
        let is_executable = |path: &PathBuf| {
            path.metadata()
                .is_ok_and(|file| file.is_file() && file.permissions().mode() & 0o111 != 0)
        };
        let candidates = [
            location.to_owned(),
            location.join(&self.name),
            location.join("bin").join(&self.name),
        ];
        let found = candidates
            .into_iter()
            .find(is_executable)
            .and_then(|path| std::path::absolute(path).ok());
        let missing = || {
            Error::Setting(format!(
                "there is no program `{}` in {}",
                self.name,
                location.display()
            ))
        };
        *self.new.lock() = Some(found.ok_or_else(missing)?);
        Ok(())
    }

    /// Returns the local path of the new release's server program.
    pub fn new_program(&self) -> Option<PathBuf> {
        self.new.lock().clone()
    }

    /// Selects the release that a node's server runs from its next start on.
    pub fn choose(&self, node: &NodeId, new: bool) {
        if new {
            self.upgraded.lock().insert(node.clone())
        } else {
            self.upgraded.lock().remove(node)
        };
    }

    /// If the node is to run the new release, installs the program there and returns its path.
    pub(crate) async fn on(&self, node: &dyn Node) -> Result<Option<PathBuf>> {
        match self
            .new_program()
            .filter(|_| self.upgraded.lock().contains(node.id()))
        {
            Some(program) => Ok(Some(node.install(&program).await?)),
            None => Ok(None),
        }
    }
}
