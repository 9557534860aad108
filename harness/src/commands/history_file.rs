//! Opens history files for the commands. Any supported format can be read; output is always JSON Lines.

use crate::exit::{At as _, Failure, Result};
use crate::flags::Input;
use checker::formats::{self, Options, ParsedHistory};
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

/// Creates an output file, compressed if its name ends in `.zst`. The path `-` means standard output.
pub fn create(path: &Path) -> Result<Box<dyn Write>> {
    if path.as_os_str() == "-" {
        return Ok(Box::new(BufWriter::new(io::stdout().lock())));
    }
    let file = File::create(path).usage_at(path)?;
    Ok(if path.extension().is_some_and(|end| end == "zst") {
        Box::new(Frames::new(file))
    } else {
        Box::new(file)
    })
}
