//! A benchmark's temporary directory, which is removed however the benchmark exits.

use anyhow::{Context, Result};
use std::fs::File;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

/// Removes the directory when its input closes.
const REMOVE: &str = r#"trap '' HUP INT TERM; read -r line; exec rm -rf -- "$1""#;

pub struct Scratch {
    dir: PathBuf,
    /// The process that runs [`REMOVE`]. Its input closes when this process exits, even on SIGKILL.
    remover: Child,
}

impl Scratch {
    pub fn new(parent: Option<&Path>) -> Result<Self> {
        let parent = parent.map_or_else(std::env::temp_dir, Path::to_owned);
        std::fs::create_dir_all(&parent).with_context(path_context(&parent))?;
        let dir = parent.join(format!("strata-bench-{}", std::process::id()));
        // An existing directory is not ours to remove, so it is an error.
        std::fs::create_dir(&dir).with_context(path_context(&dir))?;
        let dir = dir.canonicalize().with_context(path_context(&dir))?;
        let mut remover = Command::new("sh");
        remover.args(["-c", REMOVE, "sh"]).arg(&dir);
        // A separate process group keeps Ctrl-C from reaching it.
        remover.current_dir("/").process_group(0);
        remover.stdin(Stdio::piped()).stdout(Stdio::null());
        let remover = remover.spawn().context("sh")?;
        Ok(Self { dir, remover })
    }

    pub fn path(&self) -> &Path {
        &self.dir
    }

    /// Creates an empty subdirectory. `name` must not exist yet.
    pub fn dir(&self, name: &str) -> Result<PathBuf> {
        let dir = self.dir.join(name);
        std::fs::create_dir(&dir).with_context(path_context(&dir))?;
        Ok(dir)
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        // Waiting closes the input first.
        if let Err(error) = self.remover.wait() {
            eprintln!("strata bench: {}: {error}", self.dir.display());
        }
    }
}

fn path_context(path: &Path) -> impl Fn() -> String + '_ {
    || path.display().to_string()
}

fn entries(dir: &Path) -> Result<Vec<PathBuf>> {
    let entries = std::fs::read_dir(dir).with_context(path_context(dir))?;
    let paths: std::io::Result<_> = entries.map(|entry| Ok(entry?.path())).collect();
    paths.with_context(path_context(dir))
}

/// Opens and visits every file under a directory.
fn each_file(dir: &Path, visit: &mut dyn FnMut(File) -> std::io::Result<()>) -> Result<()> {
    for path in entries(dir)? {
        if path.is_dir() {
            each_file(&path, visit)?
        } else {
            File::open(&path)
                .and_then(&mut *visit)
                .with_context(path_context(&path))?
        }
    }
    Ok(())
}

/// Reads all files under a directory into the page cache, and returns their total size.
pub fn read_all(dir: &Path) -> Result<u64> {
    let mut bytes = 0;
    each_file(dir, &mut |mut file| {
        bytes += std::io::copy(&mut file, &mut std::io::sink())?;
        Ok(())
    })?;
    Ok(bytes)
}
