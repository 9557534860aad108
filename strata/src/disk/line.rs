//! A file of one line of text and, on the next, the CRC32C of the first in hexadecimal. Replaced as a whole: a reader
//! sees the old line or the new one.

use super::{Disk, found, read_all};
use crate::version;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use std::io;
use std::ops::RangeInclusive;

/// Reads the line; `None`: there is no such file. A file that is none of these is [`io::ErrorKind::InvalidData`].
pub fn read(disk: &dyn Disk, name: &str) -> io::Result<Option<String>> {
    let Some(bytes) = found(read_all(disk, name))? else {
        return Ok(None);
    };
    match open(&bytes) {
        Ok(line) => Ok(Some(line.to_owned())),
        Err(what) => Err(io::Error::new(io::ErrorKind::InvalidData, what)),
    }
}

/// Reads what such a file says in JSON, whose field `version` must be one of these. What goes wrong becomes an error of the caller:
/// `failed` of the disk, or `corrupt`.
pub fn read_json<T: DeserializeOwned, E>(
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

/// The version first: a later one may have other fields.
pub(crate) fn parse<T: DeserializeOwned>(
    json: &str,
    versions: RangeInclusive<u32>,
) -> Result<T, String> {
    let unread = |error: serde_json::Error| error.to_string();
    let Versioned { version } = serde_json::from_str(json).map_err(unread)?;
    version::check(version, versions)?;
    serde_json::from_str(json).map_err(unread)
}

/// Puts a line in the place of the one before. `synced` false only where a bug is planted.
pub fn replace(disk: &dyn Disk, name: &str, line: &str, synced: bool) -> io::Result<()> {
    let written = format!("{name}.tmp");
    let mut file = disk.create(&written)?;
    file.write_at(0, seal(line).as_bytes())?;
    if synced {
        file.sync()?;
    }
    disk.rename(&written, name)?;
    disk.sync_folder("")
}

/// A line with its checksum.
pub(crate) fn seal(line: &str) -> String {
    format!("{line}\n{:08x}\n", crc32c::crc32c(line.as_bytes()))
}

/// The line, if it has its checksum.
pub(crate) fn open(bytes: &[u8]) -> Result<&str, &'static str> {
    let text = std::str::from_utf8(bytes).map_err(|_| "not text")?;
    let parts = text
        .strip_suffix('\n')
        .and_then(|text| text.split_once('\n'));
    let (line, _) = parts.ok_or("no checksum")?;
    match text == seal(line) {
        true => Ok(line),
        false => Err("the checksum differs"),
    }
}
