//! Identifies the server program, so that every verdict and measurement can be attributed to a build.

use crate::exit::{At as _, Failure, Result};
use crate::spec::TestSpec;
use results::Program;
use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};
use systems::System;
use testbed::content;

/// Timeout for `strata sources`, which normally returns at once.
const SOURCES_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_SOURCES_BYTES: u64 = 1 << 10;
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// Returns the identity of the built-in strata. It is a hash of strata's own sources, so a change to the harness does
/// not affect it.
pub fn built_in() -> Program {
    Program {
        path: "shakedown strata".into(),
        bytes: 0,
        sha256: strata::BUILD.into(),
    }
}

/// Identifies the program at this path by its contents. An unchanged file is hashed only once.
pub fn identify(path: &Path) -> Result<Program> {
    let content = content::from_file(path).harness_at(path)?;
    Ok(Program {
        path: path.display().to_string(),
        bytes: content.bytes,
        sha256: content.sha256,
    })
}

/// Returns the source hash that a strata binary reports, as in [`built_in`]. Older builds report none.
pub fn sources(path: &Path) -> Option<String> {
    let mut child = Command::new(path)
        .arg("sources")
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .ok()?;
    wait(&mut child, SOURCES_TIMEOUT).ok()??;
    let mut line = String::new();
    let limited = child.stdout.take()?.take(MAX_SOURCES_BYTES);
    BufReader::new(limited).read_line(&mut line).ok()?;
    let hash = line.trim();
    let is_hash = hash.len() == 64 && hash.bytes().all(|digit| digit.is_ascii_hexdigit());
    is_hash.then(|| hash.to_owned())
}

/// Returns whether `earlier` was a built-in strata, and `file` is an executable that was built from the same sources.
pub(crate) fn has_sources_of(file: &Program, earlier: &Program) -> bool {
    let was_built_in = earlier.path == built_in().path;
    let is_file = file.bytes > 0;
    was_built_in && is_file && sources(Path::new(&file.path)).as_ref() == Some(&earlier.sha256)
}

/// The server program.
#[derive(Clone)]
pub(crate) enum Binary {
    /// `shakedown` itself, which contains strata.
    BuiltIn,
    /// The `strata` next to `shakedown`. Remote machines get this one, because it is a tenth of the size.
    Sibling(PathBuf),
    /// A program that the user specified.
    Named(PathBuf),
}

impl Binary {
    /// Returns the program's path, or `None` for the built-in strata.
    pub fn path(&self) -> Option<&Path> {
        match self {
            Binary::BuiltIn => None,
            Binary::Sibling(path) | Binary::Named(path) => Some(path),
        }
    }

    /// Identifies the server program, if the system has one.
    pub fn program(&self, spec: &TestSpec, system: &dyn System) -> Result<Option<Program>> {
        let described = systems::registry::described(&spec.system)?;
        let mut program = match self.path().or(system.program()) {
            _ if system.servers().is_none() => return Ok(None),
            None => return Ok(described.is_none().then(built_in)),
            Some(path) => identify(path)?,
        };
        if let Some(image) = described.and_then(|store| store.image_name()) {
            (program.path, program.bytes) = (image.to_owned(), 0);
        }
        Ok(Some(program))
    }
}

/// Returns the path of a program in the same directory as this one.
pub(crate) fn sibling(name: &str) -> Result<PathBuf> {
    let program = std::env::current_exe()
        .map_err(|error| Failure::harness(format!("cannot locate this executable: {error}")))?;
    Ok(program.with_file_name(name))
}

/// Waits for a child to exit. After `limit`, kills it and returns `None`.
pub(crate) fn wait(child: &mut Child, limit: Duration) -> std::io::Result<Option<ExitStatus>> {
    let end = Instant::now() + limit;
    while child.try_wait()?.is_none() {
        if Instant::now() >= end {
            child.kill()?;
            return child.wait().map(|_| None);
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    child.try_wait()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_is_identified_by_its_content() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("server");
        std::fs::write(&path, "abc").unwrap();
        let program = identify(&path).unwrap();
        assert_eq!(program.bytes, 3);
        // The one-block example of FIPS 180-4.
        assert_eq!(
            program.sha256,
            "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"
        );
        assert_eq!(program.short(), "ba7816bf8f01");
        assert_eq!(identify(&path).unwrap(), program);
        std::fs::write(&path, "abcd").unwrap();
        assert!(!identify(&path).unwrap().is_same(&program));
        let error = identify(&dir.path().join("none")).unwrap_err().to_string();
        assert!(error.contains("none"), "{error}");
    }
}
