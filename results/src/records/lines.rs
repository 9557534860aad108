//! Append-only JSON Lines files that can be read while they grow, and that tolerate a killed writer.

use crate::records::run_dir::{Error, Result, io_error};
use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read as _, Write as _};
use std::marker::PhantomData;
use std::path::{Path, PathBuf};

/// A JSON Lines file that is open for appending. Several writers can share it by reference.
pub struct Lines<T> {
    path: PathBuf,
    file: Mutex<File>,
    item_type: PhantomData<fn(&T)>,
}

/// The contents of a JSON Lines file.
#[derive(Clone, Debug, PartialEq)]
pub struct Read<T> {
    pub items: Vec<T>,
    /// Whether the file ended in an incomplete line, because its writer was killed. All earlier lines were read.
    pub truncated: bool,
}

impl<T: Serialize> Lines<T> {
    /// Opens a file for appending. A torn last line from a killed writer is truncated first, so that it cannot corrupt
    /// the next line.
    pub fn open(path: PathBuf) -> Result<Self> {
        let file = OpenOptions::new()
            .create(true)
            .append(true)
            .read(true)
            .open(&path)
            .map_err(io_error("open", &path))?;
        cut_torn_line(&file).map_err(io_error("repair", &path))?;
        Ok(Self {
            path,
            file: Mutex::new(file),
            item_type: PhantomData,
        })
    }

    /// Appends one line, without secrets, in a single write. Once this returns, the line survives a crash of this process.
    pub fn append(&self, item: &T) -> Result<()> {
        let mut line = serde_json::to_vec(item).map_err(|source| Error::Document {
            path: self.path.clone(),
            source,
        })?;
        line.push(b'\n');
        let line = text::secrets::redact_bytes(&line);
        let mut file = self.file.lock();
        file.write_all(&line).map_err(io_error("write", &self.path))
    }

    /// Flushes the appended lines to stable storage.
    pub fn sync(&self) -> Result<()> {
        let file = self.file.lock();
        file.sync_data().map_err(io_error("sync", &self.path))
    }
}

/// Reads a JSON Lines file. A missing file counts as empty. An incomplete last line is omitted and reported as
/// `truncated`. Any other malformed line is an error that includes its line number.
pub fn read_lines<T: DeserializeOwned>(path: &Path) -> Result<Read<T>> {
    let bytes = match fs::read(path) {
        Ok(bytes) => bytes,
        Err(e) if e.kind() == io::ErrorKind::NotFound => Vec::new(),
        Err(e) => return Err(io_error("read", path)(e)),
    };
    let complete = complete_length(&bytes);
    let items = bytes[..complete]
        .split(|&b| b == b'\n')
        .enumerate()
        .filter(|(_, line)| !line.is_empty())
        .map(|(at, line)| {
            serde_json::from_slice(line).map_err(|source| Error::Line {
                path: path.to_owned(),
                line: at + 1,
                source,
            })
        })
        .collect::<Result<Vec<T>>>()?;
    Ok(Read {
        items,
        truncated: complete < bytes.len(),
    })
}

fn cut_torn_line(file: &File) -> io::Result<()> {
    if !file.metadata()?.is_file() {
        return Ok(());
    }
    let mut bytes = Vec::new();
    let mut reader = file;
    reader.read_to_end(&mut bytes)?;
    let complete = complete_length(&bytes);
    if complete < bytes.len() {
        file.set_len(complete as u64)?;
    }
    Ok(())
}

/// Returns the length of the prefix that consists of complete lines.
fn complete_length(bytes: &[u8]) -> usize {
    bytes
        .iter()
        .rposition(|&b| b == b'\n')
        .map_or(0, |at| at + 1)
}
