//! A benchmark's temporary directory, which is removed however the benchmark exits.

use anyhow::{Context, Result};
use std::fs::File;
use std::io::Write;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

/// Removes the directory when it reads a line, or when its input closes because the benchmark was killed. In the latter
/// case, servers that were just starting may recreate the directory before they exit, so it keeps removing it for a few
/// seconds.
const REMOVE: &str = r#"
trap '' HUP INT TERM
read -r line && exec rm -rf -- "$1"
for _ in 1 2 3 4 5 6 7 8 9 10; do
    rm -rf -- "$1" 2> /dev/null
    sleep 0.3
done
exec rm -rf -- "$1"
"#;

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
        let notified = self.remover.stdin.take().map(|mut input| writeln!(input));
        if let Err(error) = notified.transpose().and_then(|_| self.remover.wait()) {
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

/// Copies a directory recursively, so that many runs can start from the same state.
pub fn copy_dir(from: &Path, to: &Path) -> Result<()> {
    std::fs::create_dir_all(to).with_context(path_context(to))?;
    for source in entries(from)? {
        let target = to.join(source.file_name().unwrap_or_default());
        if source.is_dir() {
            copy_dir(&source, &target)?;
        } else {
            std::fs::copy(&source, &target).with_context(path_context(&source))?;
        }
    }
    Ok(())
}

/// Syncs all files under a directory, so that writeback does not slow down the next measurement.
pub fn settle(dir: &Path) -> Result<()> {
    each_file(dir, &mut |file| file.sync_all())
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
