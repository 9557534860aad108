//! What shakedown runs on the hosts of a test: it starts and signals servers, cuts and slows links, and undoes it all
//! when it is told to, or when no controller comes back.
//!
//! [`daemon`] is the agent in the background, [`attach`] the end of a controller's connection, [`host`] what can be
//! asked for. Links are cut by [`rules`] and slowed by [`shapes`], clocks set wrong by [`clock`]. [`watch`] waits for the
//! agent's end, and [`leftovers`] undoes what a killed one left.

mod attach;
mod clock;
mod daemon;
mod facts;
mod host;
mod journal;
mod leftovers;
mod rules;
mod shapes;
mod tools;
mod watch;

use anyhow::{Context, Result};
use clap::{Args, Parser, Subcommand};
use daemon::Left;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

#[derive(Parser)]
#[command(
    name = "shakedown-agent",
    version,
    about = "Does on a host what shakedown asks for"
)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Pass requests from standard input to the agent of a run, started if there is none; answers to standard output
    Attach {
        #[command(flatten)]
        place: RunArgs,
        /// Start none
        #[arg(long)]
        only_if_there: bool,
    },
    /// Be the agent of a run
    #[command(hide = true)]
    Serve(RunArgs),
    /// Wait for the end of the agent of a run, and undo what it leaves
    #[command(hide = true)]
    Watch(RunArgs),
    /// Make a folder of the packed files on standard input
    #[command(hide = true)]
    Receive { folder: PathBuf },
    /// Become a program in an image
    #[command(name = testbed::container::COMMAND, hide = true)]
    InContainer {
        container: String,
        #[arg(last = true)]
        command: Vec<String>,
    },
    /// Undo all that runs left on this host, also those that still go on
    Heal {
        /// Folder that is shakedown's
        #[arg(long, value_name = "DIR")]
        base: PathBuf,
        /// Leave the programs that were brought
        #[arg(long)]
        keep_programs: bool,
    },
}

#[derive(Args)]
pub struct RunArgs {
    /// Folder that is shakedown's
    #[arg(long, value_name = "DIR")]
    base: PathBuf,
    /// Name of the run
    #[arg(long)]
    run: String,
    /// Everything is undone when no controller has been connected for so long
    #[arg(long, default_value = "45s")]
    patience: humantime::Duration,
    /// Leave the programs that were brought, for the next run
    #[arg(long)]
    keep_programs: bool,
}

impl RunArgs {
    /// Another process of this program for the same run. Signals to this one's terminal and group are not for it.
    fn command(&self, name: &str) -> Result<std::process::Command> {
        let mut command = std::process::Command::new(std::env::current_exe()?);
        command.args([name, "--base"]).arg(&self.base);
        command.args(["--run", &self.run, "--patience", &self.patience.to_string()]);
        command.args(self.keep_programs.then_some("--keep-programs"));
        testbed::process::close_files_on_exec(command.process_group(0));
        Ok(command)
    }
}

fn main() -> ExitCode {
    match run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // In one line, without a backtrace: the end of it is what the controller tells.
            eprintln!("{error:#}");
            ExitCode::FAILURE
        }
    }
}

fn run() -> Result<()> {
    let cli = Cli::parse();
    let runtime = || {
        tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
    };
    match cli.command {
        Command::Attach {
            place,
            only_if_there,
        } => {
            let attached = attach::attach(&place, only_if_there);
            let runtime = runtime()?;
            let ended = runtime.block_on(attached);
            if let Err(error) = &ended {
                eprintln!("{error:#}");
            }
            // A read of standard input that still waits would hold up the end of the runtime.
            std::process::exit(i32::from(ended.is_err()))
        }
        Command::Serve(place) => {
            tracing_subscriber::fmt().with_ansi(false).init();
            let _held = leftovers::hold(&place.base, &place.run)?;
            let dir = leftovers::run_folder(&place.base, &place.run)?;
            let patience: Duration = place.patience.into();
            let served = || -> Result<()> {
                leftovers::undo(&place.base)?;
                leftovers::remove_others(&place.base, &dir)?;
                let watcher = watch::Watcher::start(&place)?;
                let left = runtime()?.block_on(daemon::serve(&dir, patience))?;
                match left {
                    Left::Told | Left::Alone => {
                        leftovers::remove(&place.base, &dir, place.keep_programs)?;
                        watcher.dismiss()
                    }
                    // The run may go on with another agent; if it does not, the watcher removes its folder.
                    Left::Terminated => Ok(()),
                }
            };
            served().with_context(|| dir.display().to_string())
        }
        Command::Receive { folder } => testbed::tree::receive(std::io::stdin().lock(), &folder)
            .with_context(|| folder.display().to_string()),
        Command::InContainer { container, command } => {
            std::process::exit(testbed::container::run(&container, &command).into())
        }
        Command::Watch(place) => watch::watch(&place),
        Command::Heal {
            base,
            keep_programs,
        } => {
            let healed = leftovers::heal(&base, keep_programs)?;
            println!("{}", serde_json::to_string(&healed)?);
            Ok(())
        }
    }
}
