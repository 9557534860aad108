//! Opens history files for the commands. Any supported format can be read; output is always JSON Lines.

use crate::cli::flags::Input;
use crate::exit::{At as _, Failure, Result};
use checker::formats::{self, Options, ParsedHistory};
use checker::history::compressed::Frames;
use std::fs::{File, Permissions};
use std::io::{self, BufWriter, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use testbed::content;

pub fn options(input: &Input, text_max: Option<u64>) -> Options {
    Options {
        format: input.format,
        nil_reads: input.nil_reads,
        text_max,
    }
}

/// Reads at most `text_max` bytes of a history from a file, or from standard input if `path` is `-`. `model` defaults
/// to the one in the header.
pub fn read(
    path: &Path,
    input: &Input,
    model: Option<&str>,
    text_max: Option<u64>,
) -> Result<ParsedHistory> {
    let options = options(input, text_max);
    let reading = if path.as_os_str() == "-" {
        formats::read_for_model(io::stdin().lock(), "standard input", options, model)
    } else {
        let file = text::input::open(path).usage_at(path)?;
        formats::read_for_model(file, &path.display().to_string(), options, model)
    };
    reading.map_err(Failure::usage)
}

/// Calls `fill` to write an output file, compressed if its name ends in `.zst`. The path `-` means standard output.
///
/// A history cannot be recorded again, so a file with other content is never replaced.
pub fn write<T>(path: &Path, fill: impl FnOnce(Box<dyn Write>) -> Result<T>) -> Result<T> {
    if path.as_os_str() == "-" {
        return fill(Box::new(BufWriter::new(io::stdout().lock())));
    }
    let sink = |file: File| -> Box<dyn Write> {
        if path.extension().is_some_and(|end| end == "zst") {
            Box::new(Frames::new(file))
        } else {
            Box::new(file)
        }
    };
    // A pipe, a device and a file from `mktemp` have nothing to lose.
    if path
        .metadata()
        .is_ok_and(|found| !found.is_file() || found.len() == 0)
    {
        return fill(sink(File::create(path).usage_at(path)?));
    }
    let new = tempfile::Builder::new()
        .permissions(Permissions::from_mode(0o666))
        .tempfile_in(path.parent().unwrap_or(Path::new(".")))
        .map_err(|error| io::Error::from(error.kind()))
        .usage_at(path)?;
    let value = fill(sink(new.as_file().try_clone()?))?;
    let hash = |file: &Path| content::from_file(file).map(|content| content.sha256);
    if !path.exists() {
        new.persist_noclobber(path).usage_at(path)?;
    } else if hash(path).usage_at(path)? != hash(new.path())? {
        return Err("the file exists; remove it, or choose another name").usage_at(path);
    }
    Ok(value)
}
