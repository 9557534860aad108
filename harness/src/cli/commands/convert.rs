//! `shakedown convert`: converts a history from any supported format to JSON Lines.

use super::history_file;
use crate::cli::flags::{Input, Output};
use crate::exit::{At as _, Failure, Result, UNKNOWN, VALID};
use crate::run::environment::machine::free_memory;
use crate::spec::Size;
use checker::History;
use checker::history::Header;
use checker::history::jsonl::{VERSION, Writer};
use clap::Args;
use std::io::{self, Write};
use std::path::PathBuf;

#[derive(Debug, Args)]
pub struct Convert {
    /// History file of any format; `-` for standard input
    pub from: PathBuf,
    /// Output file, one JSON event per line, compressed if its name ends in .zst; `-` for standard output
    pub to: PathBuf,
    /// Model for the header; default: the model in the input's header
    #[arg(long)]
    pub model: Option<String>,
    #[command(flatten)]
    pub input: Input,
    #[command(flatten)]
    pub output: Output,
}

pub fn run(args: &Convert) -> Result<u8> {
    if let Some(model) = &args.model {
        checker::checkers_for(model).map_err(Failure::usage)?;
    }
    let max_bytes = free_memory();
    let reading = history_file::read(&args.from, &args.input, args.model.as_deref(), max_bytes)?;
    if reading.cut {
        return Err(Failure::usage(format!(
            "{}: the text is larger than the free memory ({})",
            args.from.display(),
            Size(max_bytes.unwrap_or_default())
        )));
    }
    let mut history = reading.history;
    // The output has an index and a time for every event, which must not claim more than the input did.
    if let Some(conflict) = &history.time_conflict
        && !conflict.is_jitter
    {
        let file = args.from.display();
        return Err(Failure::usage(format!("{file}: {}", conflict.advice())));
    }
    if history.untimed {
        history.events.iter_mut().for_each(|event| event.time = 0);
        history.nemesis.iter_mut().for_each(|fault| fault.time = 0);
    }
    let header = match (&args.model, &history.header) {
        (None, header) => header.clone(),
        (Some(model), Some(header)) => Some(Header {
            model: model.clone(),
            ..header.clone()
        }),
        (Some(model), None) => Some(Header {
            version: VERSION,
            workload: reading.format.name().to_owned(),
            model: model.clone(),
        }),
    };
    history_file::write(&args.to, |sink| {
        write(&history, header.as_ref(), sink).usage_at(&args.to)
    })?;
    let events = history.events.len();
    if args.output.json && args.to.as_os_str() != "-" {
        println!(
            "{}",
            serde_json::json!({
                "format": reading.format.name(), "events": events,
                "truncated": history.truncated, "notes": reading.notes,
            })
        );
    } else if !args.output.quiet {
        eprintln!(
            "{}: {events} events of {}",
            args.to.display(),
            reading.format
        );
        for note in reading.notes {
            eprintln!("note: {}", text::shown::inline(&note));
        }
    }
    if history.truncated {
        eprintln!(
            "{}: ends in the middle of an event; the events before it were converted",
            args.from.display()
        );
        return Ok(UNKNOWN);
    }
    Ok(VALID)
}

/// Writes client and nemesis events, merged in index order.
fn write(history: &History, header: Option<&Header>, sink: impl Write) -> io::Result<()> {
    let mut writer = match header {
        Some(header) => Writer::new(sink, header)?,
        None => Writer::without_header(sink),
    };
    let mut nemesis = history.nemesis.iter().peekable();
    for event in &history.events {
        while let Some(fault) = nemesis.next_if(|fault| fault.index < event.index) {
            writer.append_nemesis(fault)?;
        }
        writer.append(event)?;
    }
    for fault in nemesis {
        writer.append_nemesis(fault)?;
    }
    writer.into_inner()?.flush()
}
