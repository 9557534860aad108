//! The `strata` command: see [`strata_cli`].

use clap::Parser;
use std::process::ExitCode;
use strata_cli::Cli;

/// Pages are numerous, are often freed by a different thread than allocated them, and are all allocated in parallel on
/// a restart. The system allocator suffers from lock contention under this load.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    match Cli::try_parse() {
        Ok(cli) => ExitCode::from(strata_cli::run(cli.command)),
        Err(error) => {
            // Printing can only fail if the output is closed.
            let _ = error.print();
            if error.use_stderr() {
                ExitCode::from(strata_cli::USAGE)
            } else {
                ExitCode::SUCCESS
            }
        }
    }
}
