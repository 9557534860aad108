//! Parses [`Cli`], including the flags that its public structs have no field for.
//!
//! [`Test`](crate::commands::test::Test) cannot get new fields without breaking struct literals. Its `--filesystem` is
//! therefore stored as an assignment to the setting in which a spec keeps that field.

use super::{Cli, Command, help};
use crate::exit;
use crate::flags::heading;
use crate::spec::written::FILESYSTEM;
use clap::builder::PossibleValuesParser;
use clap::{Arg, ArgMatches, Args, CommandFactory, FromArgMatches, Parser};
use testbed::disk::Filesystem;

const FILESYSTEM_FLAG: &str = "filesystem";

#[derive(Parser)]
#[command(
    name = "shakedown",
    version,
    about = "Injects faults into a replicated store, checks what its clients saw, and measures its recovery",
    after_help = help::OVERVIEW,
    after_long_help = help::after(exit::HELP, help::OVERVIEW),
    max_term_width = 100,
    subcommand_required = true,
    arg_required_else_help = true
)]
struct Derived {
    #[command(subcommand)]
    command: Command,
}

/// Returns the flag `--filesystem` of `shakedown test`.
pub(super) fn filesystem_flag() -> Arg {
    Arg::new(FILESYSTEM_FLAG)
        .long(FILESYSTEM_FLAG)
        .value_name("LEVEL")
        .help_heading(heading::FAULTS)
        .value_parser(PossibleValuesParser::new(
            Filesystem::ALL.iter().map(|level| level.name()),
        ))
        .help("Let a power loss undo creates, renames and unlinks: `ordered` as ext4 and xfs can, `posix` all that no directory sync has made durable")
}

impl Cli {
    fn add_flags(&mut self, matches: &ArgMatches) {
        if let Command::Test(test) = &mut self.command
            && let Some((_, matches)) = matches.subcommand()
            && let Some(level) = matches.get_one::<String>(FILESYSTEM_FLAG)
        {
            (test.deployment.settings).push(format!("{FILESYSTEM}={level}"));
        }
    }
}

impl FromArgMatches for Cli {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let Derived { command } = Derived::from_arg_matches(matches)?;
        let mut cli = Self { command };
        cli.add_flags(matches);
        Ok(cli)
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        self.command.update_from_arg_matches(matches)?;
        self.add_flags(matches);
        Ok(())
    }
}

impl Args for Cli {
    fn augment_args(command: clap::Command) -> clap::Command {
        Derived::augment_args(command)
    }

    fn augment_args_for_update(command: clap::Command) -> clap::Command {
        Derived::augment_args_for_update(command)
    }
}

impl CommandFactory for Cli {
    fn command() -> clap::Command {
        help::group_commands(Derived::command())
    }

    fn command_for_update() -> clap::Command {
        help::group_commands(Derived::command_for_update())
    }
}

impl Parser for Cli {}
