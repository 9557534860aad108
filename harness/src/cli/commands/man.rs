//! `shakedown man`: writes a manual page for each program and each of its subcommands.

use crate::exit::{At as _, Result, VALID};
use clap::{Args, Command, CommandFactory};
use std::fs;
use std::path::{Path, PathBuf};

#[derive(Debug, Args)]
pub struct Man {
    /// Output directory, created if it is missing; for example ~/.local/share/man/man1
    dir: PathBuf,
}

/// Writes the pages. `shakedown` is the clap definition of this program.
pub fn run(args: &Man, shakedown: Command) -> Result<u8> {
    let dir = &args.dir;
    write(dir, shakedown)?;
    println!("`man shakedown` and `man strata` are in {}", dir.display());
    Ok(VALID)
}

fn write(dir: &Path, shakedown: Command) -> Result<()> {
    let staging = tempfile::tempdir()?;
    for program in [shakedown, strata_cli::Cli::command()] {
        clap_mangen::generate_to(program.disable_help_subcommand(true), staging.path())?;
    }
    let mut pages = Vec::new();
    for name in testbed::owned::names(staging.path())? {
        let (path, page) = (dir.join(&name), fs::read(staging.path().join(&name))?);
        if fs::read(&path).is_ok_and(|existing| !existing.starts_with(header(&page))) {
            return Err("shakedown has not written this file; move it away").usage_at(&path);
        }
        pages.push((path, page));
    }
    fs::create_dir_all(dir).usage_at(dir)?;
    pages
        .iter()
        .try_for_each(|(path, page)| fs::write(path, page).usage_at(path))
}

/// Returns the part of a page that is the same in every release: the generator's preamble, and the start of the title.
fn header(page: &[u8]) -> &[u8] {
    const TITLE: &[u8] = b"\n.TH ";
    let start = page.windows(TITLE.len()).position(|part| part == TITLE);
    start.map_or(page, |start| &page[..start + TITLE.len()])
}
