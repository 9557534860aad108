//! The subcommands that run a server and inspect or restore its data.

mod archive;
mod offline;
mod serve;

use crate::server;
use crate::store::privacy;
use clap::Subcommand;

/// Exit code for invalid usage, the same as in `shakedown`.
pub const USAGE: u8 = 254;
const FAILED: u8 = 1;
/// Exit code of `archive verify` if it found no corruption but could not read everything.
const INCOMPLETE: u8 = 2;

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Run one server of a cluster
    Serve(Box<serve::Serve>),
    /// Show the contents of a stopped server's data directory
    Inspect(offline::DataDirectory),
    /// Verify every byte of a stopped server's data directory; report any corruption and exit with 1
    Verify(offline::DataDirectory),
    /// Create a data directory with the state at a past index or time, from another directory or an archive
    Restore(offline::Restore),
    /// Inspect an archive and manage its named restore points
    #[command(subcommand)]
    Archive(archive::Archive),
}

/// A command's error message and exit code.
#[derive(Debug)]
pub struct Failure {
    pub code: u8,
    pub message: String,
}

impl Failure {
    /// Creates a usage error.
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
        privacy::create_private_files();
        match self {
            Command::Serve(serve) => {
                if let Some(bug) = serve.bug {
                    // Planting cannot fail, because builds without planted bugs reject the flag.
                    bug.plant();
                    tracing::warn!("this server carries a planted bug: {}", bug.name());
                }
                let config = serve
                    .config()
                    .map_err(|error| Failure::usage("serve", &error))?;
                server::run(config).map_err(|error| error.to_string())?;
            }
            Command::Inspect(directory) => offline::inspect(&directory)?,
            Command::Verify(directory) => offline::verify(&directory)?,
            Command::Restore(args) => offline::restore(&args)?,
            Command::Archive(args) => archive::run(&args)?,
        }
        Ok(())
    }
}

/// Returns the number of loader threads. 0 means one per core, up to 4.
fn threads(requested: usize) -> usize {
    match requested {
        0 => std::thread::available_parallelism().map_or(1, |cores| cores.get().min(4)),
        threads => threads,
    }
}
