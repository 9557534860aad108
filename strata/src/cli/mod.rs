//! The commands of strata that concern the store: to run it, and to look into what it left behind.

mod archive;
mod offline;
mod serve;

use crate::server;
use clap::Subcommand;

/// Bad usage, as in `shakedown`.
pub const USAGE: u8 = 254;
const FAILED: u8 = 1;
/// Of `archive verify`: nothing is known to be broken, and not all was read.
const NOT_REACHED: u8 = 2;

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Run one server of a cluster
    Serve(Box<serve::Serve>),
    /// Show what the data folder of a stopped server holds
    Inspect(offline::DataFolder),
    /// Read every byte of the data folder of a stopped server; exit 1 and the place if something is broken
    Verify(offline::DataFolder),
    /// Make a data folder with the state of a past index or time, from another folder or from an archive
    Restore(offline::Restore),
    /// Look into an archive, and keep restore points under a name
    #[command(subcommand)]
    Archive(archive::Archive),
}

/// Why a command did not do what it should, and the program's exit code then.
#[derive(Debug)]
pub struct Failure {
    pub code: u8,
    pub message: String,
}

impl Failure {
    /// The command was given something that it can't do.
    pub fn usage(command: &str, why: &str) -> Self {
        Self {
            code: USAGE,
            message: format!("strata {command}: {why}"),
        }
    }
}

impl From<String> for Failure {
    fn from(why: String) -> Self {
        Self {
            code: FAILED,
            message: format!("strata: {why}"),
        }
    }
}

impl Command {
    pub fn run(self) -> Result<(), Failure> {
        match self {
            Command::Serve(serve) => {
                if let Some(bug) = serve.bug {
                    // The flag is refused where this could fail.
                    bug.plant();
                    tracing::warn!("this server carries a planted bug: {}", bug.name);
                }
                let config = serve
                    .config()
                    .map_err(|error| Failure::usage("serve", &error))?;
                server::run(config).map_err(|error| error.to_string())?;
            }
            Command::Inspect(folder) => offline::inspect(&folder)?,
            Command::Verify(folder) => offline::verify(&folder)?,
            Command::Restore(order) => offline::restore(&order)?,
            Command::Archive(order) => archive::run(&order)?,
        }
        Ok(())
    }
}

/// Threads for loading; 0: one per core, at most 4.
fn threads(wanted: usize) -> usize {
    match wanted {
        0 => std::thread::available_parallelism().map_or(1, |cores| cores.get().min(4)),
        threads => threads,
    }
}
