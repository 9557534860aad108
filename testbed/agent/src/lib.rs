//! The agent that shakedown runs on the hosts of a test. It starts and signals servers, blocks and degrades links, and
//! undoes all of that on request or when the controller does not reconnect.
//!
//! [`daemon`] is the background process, [`attach`] connects a controller to it, and [`host`] executes the requests.
//! [`rules`] blocks links, [`shapes`] degrades them, and [`clock`] skews the clock. [`firewall`] keeps outsiders
//! away from the servers. [`watch`] waits for the daemon to
//! exit, and [`leftovers`] cleans up after one that was killed.

mod attach;
mod clock;
mod daemon;
mod facts;
mod firewall;
mod host;
mod journal;
mod leftovers;
mod listeners;
mod rules;
mod shapes;
mod tools;
mod watch;

use anyhow::{Context, Result};
use clap::{Args, Parser, Subcommand};
use daemon::ExitReason;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

#[derive(Parser)]
#[command(
    name = "shakedown-agent",
    version = text::RELEASE,
    about = "Executes shakedown's requests on a remote host"
)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Connect standard input and output to the agent of a run, starting it if necessary
    Attach {
        #[command(flatten)]
        place: RunArgs,
        /// Fail instead of starting an agent
        #[arg(long)]
        only_if_there: bool,
    },
    /// Run the agent daemon for a run
    #[command(hide = true)]
    Serve(RunArgs),
    /// Wait for the agent of a run to exit, then clean up after it
    #[command(hide = true)]
    Watch(RunArgs),
    /// Connect the controller's clients, on standard input and output, to the ports of an address of this host
    #[command(hide = true)]
    Tunnel { address: std::net::IpAddr },
    /// Unpack the files on standard input into a directory
    #[command(hide = true)]
    Receive { directory: PathBuf },
    /// Execute a program inside a container image
    #[command(name = testbed::container::COMMAND, hide = true)]
    InContainer {
        container: String,
        #[arg(last = true)]
        command: Vec<String>,
    },
    /// Clean up after all runs on this host that have no connected controller
    Heal {
        /// Base directory of shakedown on this host
        #[arg(long, value_name = "DIR")]
        base: PathBuf,
        /// Keep the uploaded programs
        #[arg(long)]
        keep_programs: bool,
    },
}

#[derive(Args)]
struct RunArgs {
    /// Base directory of shakedown on this host
    #[arg(long, value_name = "DIR")]
    base: PathBuf,
    /// Name of the run
    #[arg(long)]
    run: String,
    /// Clean up and exit when no controller has been connected for this long
    #[arg(
        long,
        value_name = "TIME",
        default_value = "45s",
        value_parser = text::units::parse_duration
    )]
    idle_timeout: Duration,
    /// Keep the uploaded programs for the next run
    #[arg(long)]
    keep_programs: bool,
}

impl RunArgs {
    /// Returns a command that runs a subcommand of this program for the same run. It gets its own process group, so
    /// that signals to this terminal and group do not reach it.
    fn command(&self, name: &str) -> Result<std::process::Command> {
        let mut command = std::process::Command::new(std::env::current_exe()?);
        command.args([name, "--base"]).arg(&self.base);
        command.args([
            "--run",
            &self.run,
            "--idle-timeout",
            &format!("{}ns", self.idle_timeout.as_nanos()),
        ]);
        command.args(self.keep_programs.then_some("--keep-programs"));
        testbed::process::close_files_on_exec(command.process_group(0));
        Ok(command)
    }
}

/// Runs the command in the arguments of this process.
pub fn main() -> ExitCode {
    match run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // Print one line without a backtrace, because the controller reports only the end of the output.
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
            place: run_args,
            only_if_there,
        } => {
            let attached = attach::attach(&run_args, only_if_there);
            let runtime = runtime()?;
            let result = runtime.block_on(attached);
            if let Err(error) = &result {
                eprintln!("{error:#}");
            }
            // A pending read of standard input would block the shutdown of the runtime.
            std::process::exit(i32::from(result.is_err()))
        }
        Command::Serve(args) => {
            tracing_subscriber::fmt().with_ansi(false).init();
            let _host_lock = leftovers::hold(&args.base, &args.run)?;
            let dir = leftovers::run_dir(&args.base, &args.run)?;
            let idle_timeout = args.idle_timeout;
            let run_daemon = || -> Result<()> {
                leftovers::undo(&args.base)?;
                leftovers::remove_others(&args.base, &dir)?;
                let watcher = watch::Watcher::start(&args)?;
                let reason = runtime()?.block_on(daemon::serve(&dir, idle_timeout))?;
                match reason {
                    ExitReason::Requested | ExitReason::IdleTimeout => {
                        leftovers::remove(&args.base, &dir, args.keep_programs)?;
                        watcher.dismiss()
                    }
                    // The run may continue with another agent. Otherwise the watcher removes its directory.
                    ExitReason::Terminated => Ok(()),
                }
            };
            run_daemon().with_context(|| dir.display().to_string())
        }
        Command::Tunnel { address } => {
            let runtime = runtime()?;
            let served = runtime.block_on(testbed::remote::tunnel::serve(
                address,
                tokio::io::stdin(),
                tokio::io::stdout(),
            ));
            // A pending read of standard input would block the shutdown of the runtime.
            runtime.shutdown_background();
            served.context("the tunnel was closed")
        }
        Command::Receive { directory } => {
            testbed::tree::receive(std::io::stdin().lock(), &directory)
                .with_context(|| directory.display().to_string())
        }
        Command::InContainer { container, command } => {
            std::process::exit(testbed::container::run(&container, &command).into())
        }
        Command::Watch(args) => watch::watch(&args),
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
