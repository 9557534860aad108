//! What the servers run: a figure, or a verdict, without its program says nothing.

use crate::exit::{At as _, Failure, Result};
use crate::spec::Spec;
use results::Program;
use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};
use systems::System;
use testbed::content;

/// For a program to say what it was built of, which takes no time.
const SAID_WITHIN: Duration = Duration::from_secs(5);
const SAID_MOST: u64 = 1 << 10;
const LOOK: Duration = Duration::from_millis(2);

/// The store that this program carries: told by its own sources, so that a change of the harness makes no other store
/// of it.
pub fn carried() -> Program {
    Program {
        path: "shakedown strata".into(),
        bytes: 0,
        sha256: cluster::BUILD.into(),
    }
}

/// The program at this path. A file that has not changed is read once.
pub fn identify(path: &Path) -> Result<Program> {
    let content = content::of(path).harness_at(path)?;
    Ok(Program {
        path: path.display().to_string(),
        bytes: content.bytes,
        sha256: content.sha256,
    })
}

/// What a build of strata says of its sources, as [`carried`] has it. One of before says nothing.
pub fn sources(path: &Path) -> Option<String> {
    let mut child = Command::new(path)
        .arg("sources")
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .ok()?;
    wait(&mut child, SAID_WITHIN).ok()??;
    let mut said = String::new();
    let most = child.stdout.take()?.take(SAID_MOST);
    BufReader::new(most).read_line(&mut said).ok()?;
    let hash = said.trim();
    let is_hash = hash.len() == 64 && hash.bytes().all(|digit| digit.is_ascii_hexdigit());
    is_hash.then(|| hash.to_owned())
}

/// The server program.
#[derive(Clone)]
pub(super) enum Binary {
    /// `shakedown` itself: it has strata in it.
    Carried,
    /// `strata` beside `shakedown`, which is what other machines are given: a tenth of the size.
    Beside(PathBuf),
    /// What was asked for.
    Named(PathBuf),
}

impl Binary {
    /// None: this program.
    pub fn path(&self) -> Option<&Path> {
        match self {
            Binary::Carried => None,
            Binary::Beside(path) | Binary::Named(path) => Some(path),
        }
    }

    /// What the servers run, if the system has any.
    pub fn program(&self, spec: &Spec, system: &dyn System) -> Result<Option<Program>> {
        let described = systems::registry::described(&spec.system)?;
        let mut program = match self.path().or(system.program()) {
            _ if system.servers().is_none() => return Ok(None),
            None => return Ok(described.is_none().then(carried)),
            Some(path) => identify(path)?,
        };
        if let Some(image) = described.and_then(|store| store.image_name()) {
            (program.path, program.bytes) = (image.to_owned(), 0);
        }
        Ok(Some(program))
    }
}

/// The place of another program of ours, beside this one.
pub(super) fn beside(name: &str) -> Result<PathBuf> {
    let program = std::env::current_exe()
        .map_err(|error| Failure::harness(format!("own program: {error}")))?;
    Ok(program.with_file_name(name))
}

/// How a child ended; `None`: not within the limit, so it was killed.
pub(super) fn wait(child: &mut Child, limit: Duration) -> std::io::Result<Option<ExitStatus>> {
    let end = Instant::now() + limit;
    while child.try_wait()?.is_none() {
        if Instant::now() >= end {
            child.kill()?;
            return child.wait().map(|_| None);
        }
        std::thread::sleep(LOOK);
    }
    child.try_wait()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_is_told_by_its_content() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("server");
        std::fs::write(&path, "abc").unwrap();
        let program = identify(&path).unwrap();
        assert_eq!(program.bytes, 3);
        // FIPS 180-4, the example of one block.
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
