//! `shakedown system`: tools for writing the description of a store.

mod new;
mod scratch;
mod trial;

use crate::cli::flags::Output;
use crate::exit::{Result, VALID};
use clap::{Args, Subcommand};
use std::path::PathBuf;
use systems::described::Description;

#[derive(Debug, Args)]
pub struct System {
    #[command(subcommand)]
    pub action: SystemAction,
}

#[derive(Debug, Subcommand)]
pub enum SystemAction {
    /// Start a cluster, perform each operation and procedure once, and show each request, its response and the outcome
    Try(Try),
    /// Write a commented template for a new description
    New(new::New),
    /// Print the description of a shipped store, to start from
    Show(new::Show),
    /// Print the JSON schema of descriptions, for editors
    Schema,
}

#[derive(Debug, Args)]
pub struct Try {
    /// A description file, or the name of a system
    pub system: String,
    /// Number of servers [default: that of the description's `defaults`, or 3]
    #[arg(long)]
    pub nodes: Option<usize>,
    /// A setting of the system; may be repeated
    #[arg(long = "set", value_name = "KEY=VALUE")]
    pub settings: Vec<String>,
    /// Environment: auto, netns or loopback [default: as for `test`]
    #[arg(long)]
    pub env: Option<String>,
    /// Server program, instead of the one in the description
    #[arg(long, value_name = "PATH")]
    pub binary: Option<PathBuf>,
    #[command(flatten)]
    pub output: Output,
}

pub fn run(args: &System) -> Result<u8> {
    match &args.action {
        SystemAction::Try(args) => trial::run(args),
        SystemAction::New(args) => new::new(args),
        SystemAction::Show(args) => new::show(args),
        SystemAction::Schema => {
            println!("{:#}", Description::schema());
            Ok(VALID)
        }
    }
}
