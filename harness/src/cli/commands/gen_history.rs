//! `shakedown gen-history`: generates a synthetic history.

use super::history_file;
use crate::cli::flags::Output;
use crate::exit::{At as _, Failure, Result, VALID};
use checker::generate::{History, Kind, Planted};
use checker::history::jsonl::Writer;
use clap::Args;
use std::io::{self, Write};
use std::path::PathBuf;

#[derive(Debug, Args)]
pub struct GenHistory {
    /// File to write, compressed if its name ends in .zst; `-` for standard output
    pub to: PathBuf,
    /// Model of the history, for example register, list-append or semaphore=3
    #[arg(long, default_value = "cas-register")]
    pub model: Kind,
    /// Number of operations
    #[arg(long, default_value_t = 1_000)]
    pub operations: usize,
    /// Number of concurrent clients
    #[arg(long, default_value_t = 10)]
    pub processes: usize,
    /// Number of objects in use at a time
    #[arg(long, default_value_t = 1)]
    pub keys: usize,
    /// Number of distinct written values; 0 makes every value unique
    #[arg(long, default_value_t = 5)]
    pub values: usize,
    /// Fraction of operations whose outcome is unknown, from 0 to 1
    #[arg(long, value_name = "SHARE", default_value_t = 0.0)]
    pub crashed: f64,
    /// Violation to plant in the middle, for example stale-read; the choices depend on the model
    #[arg(long, value_name = "VIOLATION")]
    pub plant: Option<Planted>,
    /// Random seed; the same seed gives the same history
    #[arg(long, default_value_t = 0)]
    pub seed: u64,
    #[command(flatten)]
    pub output: Output,
}

pub fn run(args: &GenHistory) -> Result<u8> {
    let parameters = History {
        model: args.model,
        operations: args.operations,
        processes: args.processes,
        keys: args.keys,
        values: args.values,
        crashed: args.crashed,
        planted: args.plant,
        seed: args.seed,
    };
    let events = history_file::write(&args.to, |sink| {
        let mut writer = Writer::new(sink, &parameters.header()).usage_at(&args.to)?;
        let mut written: io::Result<u64> = Ok(0);
        let write_event = |event| {
            if let Ok(events) = &mut written {
                match writer.append(&event) {
                    Ok(()) => *events += 1,
                    Err(error) => written = Err(error),
                }
            }
        };
        parameters.stream(write_event).map_err(Failure::usage)?;
        written
            .and_then(|events| writer.into_inner()?.flush().map(|()| events))
            .usage_at(&args.to)
    })?;
    let (model, seed) = (args.model, args.seed);
    if args.output.json && args.to.as_os_str() != "-" {
        let document = serde_json::json!({
            "model": model.to_string(), "events": events, "seed": seed,
            "planted": args.plant.map(|planted| planted.to_string()),
        });
        println!("{document}");
    } else if !args.output.quiet {
        eprintln!(
            "{}: {events} events of {model}, seed {seed}",
            args.to.display()
        );
    }
    Ok(VALID)
}
