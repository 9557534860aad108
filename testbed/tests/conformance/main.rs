//! Conformance tests that every environment must pass ([`cases`]), and tests of the processes around it ([`lifecycle`]).
//! This program has its own `main`, because namespaces are entered by re-executing it. It also acts as the controllers
//! and node programs that the tests start.

mod cases;
mod held_requests;
mod lifecycle;
mod machines;
mod measurements;
mod programs;
mod suite;
mod syncs;
#[path = "../../../harness/tests/tools/mod.rs"]
mod tools;

use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, ExitCode};
use suite::Suite;
use testbed::doctor::{self, EnvironmentKind};
use testbed::netns::{self, Entered};

/// Number of nodes in every environment.
const NODES: usize = 3;

/// The uid and gid of the unprivileged user `nobody`.
const NOBODY: u32 = 65534;

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let arguments: Vec<&str> = args.iter().map(String::as_str).collect();
    let outcome = match arguments[..] {
        ["part", ..] => programs::run_program(&args[1..]).map_err(Into::into),
        ["able"] => doctor::choose(EnvironmentKind::Netns)
            .map(drop)
            .map_err(Into::into),
        ["suite", "netns", ..] | ["controller", "netns", ..] => match netns::enter() {
            Ok(Entered::Inside) => run_subcommand(&arguments),
            Ok(Entered::Done(code)) => return ExitCode::from(code),
            Err(error) => Err(error.into()),
        },
        ["suite" | "controller", ..] => run_subcommand(&arguments),
        _ => return run_all(&args),
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}

/// Runs a subcommand inside an environment.
fn run_subcommand(arguments: &[&str]) -> cases::CaseResult {
    match arguments {
        ["suite", name, directory, filters @ ..] => {
            suite::cases(name, Path::new(directory), filters)
        }
        ["controller", name, directory, behaviour] => {
            lifecycle::controller(name, Path::new(directory), behaviour)
        }
        other => Err(format!("unknown part {other:?}").into()),
    }
}

/// The entry point for `cargo test`: tests every environment as every available user.
fn run_all(args: &[String]) -> ExitCode {
    let filters: Vec<&str> = args
        .iter()
        .map(String::as_str)
        .filter(|arg| !arg.starts_with('-'))
        .collect();
    let invoking_user = User::invoking();
    let mut all_passed = in_environment("loopback", &invoking_user, &filters);
    let mut users = vec![invoking_user];
    if nix::unistd::geteuid().is_root() {
        users.push(User::ordinary());
    } else {
        tools::report_skipped("netns", "as root: this is not the root user");
    }
    for user in users {
        match check_netns(&user) {
            Ok(()) => all_passed &= in_environment("netns", &user, &filters),
            Err(reason) => tools::report_skipped("netns", &format!("as {}: {reason}", user.name)),
        }
    }
    all_passed &= machines::in_lab(&filters);
    ExitCode::from(u8::from(!all_passed))
}

fn in_environment(name: &'static str, user: &User, filters: &[&str]) -> bool {
    println!("\n{name} as {}", user.name);
    let directory = user.directory();
    let cases = user
        .subcommand(&["suite", name])
        .arg(directory.path())
        .args(filters)
        .status()
        .is_ok_and(|status| status.success());
    let mut suite = Suite::new(name, filters);
    lifecycle::every_case(&mut suite, name, user);
    cases & suite.end().is_ok()
}

/// Checks with the doctor whether a user can run the netns environment on this machine.
fn check_netns(user: &User) -> Result<(), String> {
    match user.subcommand(&["able"]).output() {
        Ok(output) if output.status.success() => Ok(()),
        Ok(output) => Err(String::from_utf8_lossy(&output.stderr).trim().to_owned()),
        Err(error) => Err(error.to_string()),
    }
}

/// A user who runs some of the tests.
pub struct User {
    name: &'static str,
    id: Option<u32>,
}

impl User {
    fn invoking() -> Self {
        Self {
            name: "the invoking user",
            id: None,
        }
    }

    fn ordinary() -> Self {
        Self {
            name: "an ordinary user",
            id: Some(NOBODY),
        }
    }

    fn id(&self) -> u32 {
        self.id.unwrap_or_else(|| nix::unistd::geteuid().as_raw())
    }

    /// Returns a command that runs a subcommand of this program as this user.
    fn subcommand(&self, arguments: &[&str]) -> Command {
        let executable = std::env::current_exe().expect("a running program has a path");
        let mut command = Command::new(executable);
        if let Some(id) = self.id {
            command.uid(id).gid(id);
        }
        command.args(arguments);
        command
    }

    /// Creates a temporary directory that this user owns.
    fn directory(&self) -> tempfile::TempDir {
        let directory = tempfile::tempdir().expect("a directory for the tests");
        std::os::unix::fs::chown(directory.path(), self.id, self.id)
            .expect("change the directory's owner");
        directory
    }
}

fn runtime() -> tokio::runtime::Runtime {
    tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .expect("a runtime for the tests")
}
