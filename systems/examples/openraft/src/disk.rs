//! Atomic files in the working directory.

use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fs::{self, File};
use std::io::{self, Write};

/// Replaces a file with these JSON lines, and returns it for appending. The temporary file is named after the `reason`, so that
/// each of openraft's storage calls has crash points of its own.
pub fn replace(name: &str, reason: &str, records: &[impl Serialize]) -> File {
    exit_on_error(|| {
        let temporary = format!("{reason}.tmp");
        let mut file = File::create(&temporary)?;
        append(&mut file, records);
        fs::rename(temporary, name)?;
        File::open(".")?.sync_all()?;
        Ok(file)
    })
}

/// Appends JSON lines, and syncs them.
pub fn append(file: &mut File, records: &[impl Serialize]) {
    exit_on_error(|| {
        let mut bytes = Vec::new();
        for record in records {
            serde_json::to_writer(&mut bytes, record)?;
            bytes.push(b'\n');
        }
        file.write_all(&bytes)?;
        file.sync_all()
    })
}

/// Returns the records of a file up to the first torn one, or none if the file does not exist.
pub fn read<T: DeserializeOwned>(name: &str) -> io::Result<Vec<T>> {
    let bytes = if fs::exists(name)? {
        fs::read(name)?
    } else {
        Vec::new()
    };
    let lines = bytes.split(|byte| *byte == b'\n');
    Ok(lines
        .map_while(|line| serde_json::from_slice(line).ok())
        .collect())
}

/// Exits after a failed write, because the files may then differ from what is in memory.
fn exit_on_error<T>(write: impl FnOnce() -> io::Result<T>) -> T {
    tokio::task::block_in_place(write).unwrap_or_else(|error| {
        eprintln!("cannot write to the data directory: {error}");
        std::process::exit(1)
    })
}
