//! Parses [`Cli`]. The traits of clap are implemented by hand, so that the help can list the commands in groups.

use super::{Cli, Command, help, overwrites};
use crate::exit;
use clap::{ArgMatches, Args, CommandFactory, FromArgMatches, Parser};

#[derive(Parser)]
#[command(
    name = "shakedown",
    version = text::RELEASE,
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

impl FromArgMatches for Cli {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let Derived { command } = Derived::from_arg_matches(matches)?;
        overwrites::check(matches)
            .map_err(|why| clap::Error::raw(clap::error::ErrorKind::ValueValidation, why))?;
        Ok(Self { command })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        self.command.update_from_arg_matches(matches)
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
        help::group_commands(help::add_defaults(Derived::command()))
    }

    fn command_for_update() -> clap::Command {
        help::group_commands(Derived::command_for_update())
    }
}

impl Parser for Cli {}
