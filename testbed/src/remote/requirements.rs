//! A store's requirements on the machines that it runs on.

use std::collections::BTreeSet;
use text::shell::quoted;

#[derive(Clone, Debug, Default)]
pub struct Requirements {
    /// Required programs by name, and files by absolute path.
    pub installed: BTreeSet<String>,
    /// Directories that are searched for programs first; see [`set_path`].
    pub paths: Vec<String>,
    /// The Debian packages that provide the required programs and files.
    pub packages: Option<String>,
    /// Patterns (with `*`) of files that no package provides. At least one must exist.
    pub one_of: Vec<String>,
    /// Advice that is appended to the error if none exists.
    pub one_of_remedy: String,
    /// Total size of the files to upload.
    pub bytes: u64,
    /// The CPU architecture of the store's container image, as `uname -m` prints it.
    pub architecture: Option<String>,
    pub user_namespaces: bool,
}

/// Returns shell commands that prepend these directories to `PATH`. A `*` selects the newest version.
pub fn set_path(dirs: &[String]) -> String {
    let mut script = "export PATH=\"$PATH:/usr/local/sbin:/usr/sbin:/sbin\"; ".to_owned();
    for dir in dirs.iter().rev() {
        let pattern = pattern(dir);
        script +=
            &format!("d=$(ls -dv -- {pattern} 2> /dev/null | tail -n 1); PATH=${{d:+$d:}}$PATH; ");
    }
    script
}

/// Quotes a path for the shell, leaving only `*` special.
pub fn pattern(path: &str) -> String {
    Vec::from_iter(path.split('*').map(quoted)).join("*")
}
