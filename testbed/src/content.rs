//! Identifies programs by a hash of their content. Hashes are cached, because many nodes share one large executable.

use sha2::{Digest, Sha256};
use std::collections::HashMap;
use std::fs::File;
use std::io::{self, BufReader, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::{LazyLock, Mutex};
use std::time::SystemTime;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Content {
    /// The hash in hexadecimal.
    pub sha256: String,
    pub bytes: u64,
}

/// A file's path, length and modification time, so that a program rebuilt during a sweep is hashed again.
type FileVersion = (PathBuf, u64, Option<SystemTime>);

static CACHE: LazyLock<Mutex<HashMap<FileVersion, Content>>> = LazyLock::new(Mutex::default);

/// Returns the hash and size of a file. An unchanged file is read only once.
pub fn from_file(path: &Path) -> io::Result<Content> {
    let metadata = std::fs::metadata(path)?;
    let version = (path.to_owned(), metadata.len(), metadata.modified().ok());
    // Hold the lock while reading, because concurrent callers usually want the same file.
    let mut cache = crate::process::lock(&CACHE);
    if let Some(content) = cache.get(&version) {
        return Ok(content.clone());
    }
    let content = read(path)?;
    cache.insert(version, content.clone());
    Ok(content)
}

fn read(path: &Path) -> io::Result<Content> {
    let mut file = BufReader::with_capacity(1 << 16, File::open(path)?);
    let mut hashed = Hashed::new(io::sink());
    let bytes = io::copy(&mut file, &mut hashed)?;
    let sha256 = hashed.sha256();
    Ok(Content { sha256, bytes })
}

/// Returns the SHA-256 hash of `bytes` in hexadecimal.
pub fn sha256(bytes: &[u8]) -> String {
    Hashed((), Sha256::new_with_prefix(bytes)).sha256()
}

/// A reader or writer that hashes the bytes that pass through it.
pub struct Hashed<T>(T, Sha256);

impl<T> Hashed<T> {
    pub fn new(inner: T) -> Self {
        Self(inner, Sha256::new())
    }

    pub fn sha256(self) -> String {
        let digits = self.1.finalize();
        digits.iter().map(|byte| format!("{byte:02x}")).collect()
    }
}

impl<T: Read> Read for Hashed<T> {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        let count = self.0.read(bytes)?;
        self.1.update(&bytes[..count]);
        Ok(count)
    }
}

impl<T: Write> Write for Hashed<T> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let count = self.0.write(bytes)?;
        self.1.update(&bytes[..count]);
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}
