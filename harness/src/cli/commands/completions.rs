//! `shakedown completions`: prints a shell completion script.

use crate::exit::{Result, VALID};
use clap::{Args, Command, CommandFactory};
use clap_complete::Shell;
use std::io::Write as _;

/// To enable completions in the current shell, run `source <(shakedown completions bash)`.
#[derive(Debug, Args)]
pub struct Completions {
    #[arg(value_enum)]
    shell: Shell,
    /// The program to complete
    #[arg(long, default_value = "shakedown", value_parser = ["shakedown", "strata"])]
    program: String,
}

/// Prints the script. `shakedown` is the clap definition of this program.
pub fn run(args: &Completions, shakedown: Command) -> Result<u8> {
    let mut command = match args.program.as_str() {
        "strata" => strata_cli::Cli::command(),
        _ => shakedown,
    };
    let mut text = Vec::new();
    clap_complete::generate(args.shell, &mut command, &args.program, &mut text);
    std::io::stdout().write_all(&text)?;
    Ok(VALID)
}
