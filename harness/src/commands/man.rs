//! `shakedown man`: writes a manual page for each program and each of its subcommands.

use crate::exit::{At as _, Result, VALID};
use clap::{Args, Command, CommandFactory};
use std::path::{Path, PathBuf};

#[derive(Debug, Args)]
pub struct Man {
    /// Output directory, created if it is missing; for example ~/.local/share/man/man1
    dir: PathBuf,
}

/// Writes the pages. `shakedown` is the clap definition of this program.
pub fn run(args: &Man, shakedown: Command) -> Result<u8> {
    let dir = &args.dir;
    write(dir, shakedown).usage_at(dir)?;
    println!("`man shakedown` and `man strata` are in {}", dir.display());
    Ok(VALID)
}

fn write(dir: &Path, shakedown: Command) -> std::io::Result<()> {
    std::fs::create_dir_all(dir)?;
    for program in [shakedown, cluster::cli::Cli::command()] {
        clap_mangen::generate_to(program.disable_help_subcommand(true), dir)?;
    }
    Ok(())
}
