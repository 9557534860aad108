//! History files that commands read and write: any format in, our own out.

use crate::exit::{At as _, Failure, Result};
use crate::flags::Input;
use checker::formats::{self, Options, Reading};
use checker::history::compressed::Frames;
use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::Path;

pub fn options(input: &Input, text_max: Option<u64>) -> Options {
    Options {
        format: input.format,
        nil_reads: input.nil_reads,
        text_max,
    }
}

/// Reads a file, or standard input where it is called `-`; at most so many bytes of text. The default `model` is the header's.
pub fn read(
    path: &Path,
    input: &Input,
    model: Option<&str>,
    text_max: Option<u64>,
) -> Result<Reading> {
    let options = options(input, text_max);
    let reading = if path.as_os_str() == "-" {
        formats::read_for_model(io::stdin().lock(), "standard input", options, model)
    } else {
        let file = text::input::open(path).usage_at(path)?;
        formats::read_for_model(file, &path.display().to_string(), options, model)
    };
    reading.map_err(Failure::usage)
}

/// A file to write, compressed if its name ends in `.zst`; or standard output where it is called `-`.
pub fn create(path: &Path) -> Result<Box<dyn Write>> {
    if path.as_os_str() == "-" {
        return Ok(Box::new(BufWriter::new(io::stdout().lock())));
    }
    let file = File::create(path).usage_at(path)?;
    Ok(match path.extension().is_some_and(|end| end == "zst") {
        true => Box::new(Frames::new(file)),
        false => Box::new(file),
    })
}
