//! Small checksummed files: one line of text, followed by a line with its CRC32C in hexadecimal. Such a file is
//! replaced atomically, so a reader sees either the old line or the new one.

use super::{Disk, found, read_all};
use crate::version;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use std::io;
use std::ops::RangeInclusive;

/// Reads the line, or returns `None` if the file does not exist. A malformed file gives [`io::ErrorKind::InvalidData`].
pub fn read(disk: &dyn Disk, name: &str) -> io::Result<Option<String>> {
    let Some(bytes) = found(read_all(disk, name))? else {
        return Ok(None);
    };
    match open(&bytes) {
        Ok(line) => Ok(Some(line.to_owned())),
        Err(what) => Err(io::Error::new(io::ErrorKind::InvalidData, what)),
    }
}

/// Reads the line as JSON whose `version` field must be in `versions`. I/O errors are mapped with `failed`, and invalid
/// contents with `corrupt`.
pub(crate) fn read_json<T: DeserializeOwned, E>(
    disk: &dyn Disk,
    name: &str,
    versions: RangeInclusive<u32>,
    failed: impl FnOnce(io::Error) -> E,
    corrupt: impl FnOnce(String) -> E,
) -> Result<Option<T>, E> {
    match read(disk, name) {
        Ok(None) => Ok(None),
        Ok(Some(line)) => parse(&line, versions).map(Some).map_err(corrupt),
        Err(error) if error.kind() == io::ErrorKind::InvalidData => Err(corrupt(error.to_string())),
        Err(error) => Err(failed(error)),
    }
}

#[derive(Deserialize)]
struct Versioned {
    version: u32,
}

/// Parses versioned JSON. The version is checked first, because a later one may have different fields.
pub(crate) fn parse<T: DeserializeOwned>(
    json: &str,
    versions: RangeInclusive<u32>,
) -> Result<T, String> {
    let to_message = |error: serde_json::Error| error.to_string();
    let Versioned { version } = serde_json::from_str(json).map_err(to_message)?;
    version::check(version, versions)?;
    serde_json::from_str(json).map_err(to_message)
}

/// Atomically replaces the file. `synced` is false only for a planted bug.
pub fn replace(disk: &dyn Disk, name: &str, line: &str, synced: bool) -> io::Result<()> {
    let temp_name = format!("{name}.tmp");
    let mut file = disk.create(&temp_name)?;
    file.write_at(0, seal(line).as_bytes())?;
    if synced {
        file.sync()?;
    }
    disk.rename(&temp_name, name)?;
    disk.sync_dir("")
}

/// Returns the line followed by its checksum.
pub(crate) fn seal(line: &str) -> String {
    format!("{line}\n{:08x}\n", crc32c::crc32c(line.as_bytes()))
}

/// Verifies the checksum and returns the line.
pub(crate) fn open(bytes: &[u8]) -> Result<&str, &'static str> {
    let text = std::str::from_utf8(bytes).map_err(|_| "not text")?;
    let parts = text
        .strip_suffix('\n')
        .and_then(|text| text.split_once('\n'));
    let (line, _) = parts.ok_or("no checksum")?;
    if text == seal(line) {
        Ok(line)
    } else {
        Err("the checksum differs")
    }
}
