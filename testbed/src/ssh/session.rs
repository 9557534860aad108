//! A login to a machine, and running commands on it.
//!
//! A session blocks and does one thing at a time. Each therefore has its own thread, and concurrent operations use separate sessions.

use super::{built_in, openssh};
use crate::remote::RemoteStderr;
use crate::remote::inventory::{Client, Login, Machine};
use crate::{Error, Result};
use std::io::{self, Write};
use std::net::IpAddr;
use std::os::unix::net::UnixStream;
use std::time::Duration;

/// Timeout for a response during the handshake and the login, and between two chunks of a command's output.
pub(super) const RESPONSE_TIMEOUT: Duration = Duration::from_secs(20);

/// The exit status and output of a command.
#[derive(Debug)]
pub(super) struct CommandOutput {
    pub status: i32,
    pub output: String,
    pub errors: String,
}

/// The standard streams of a command that keeps running. It ends when the socket is closed.
pub(super) struct Started {
    pub socket: UnixStream,
    pub stderr: RemoteStderr,
}

/// Writes the standard input of a command.
pub(super) type Input<'a> = &'a dyn Fn(&mut dyn Write) -> io::Result<()>;

/// An authenticated connection of one of the two ssh clients. All methods block.
pub(super) trait Connection: Send {
    /// Runs a command to its end. The command may print nothing for `max_silence`.
    fn run(
        &self,
        command: &str,
        input: Input<'_>,
        max_silence: Duration,
    ) -> io::Result<CommandOutput>;
    fn start(self: Box<Self>, command: &str) -> io::Result<Started>;
    /// Returns the addresses that may have been dialled. There are none if a proxy has done so.
    fn dialled(&self) -> Vec<IpAddr>;
}

pub(super) struct Shell {
    pub login: Login,
    connection: Box<dyn Connection>,
}

impl Shell {
    /// Connects and logs in. An error names the machine and the remedy. Blocks.
    pub fn open(machine: &Machine) -> Result<Self> {
        let connection: Box<dyn Connection> = match &machine.client {
            Client::BuiltIn(credentials) => Box::new(built_in::open(&machine.login, credentials)?),
            Client::OpenSsh(ssh) => Box::new(openssh::open(machine, ssh)?),
        };
        Ok(Self {
            login: machine.login.clone(),
            connection,
        })
    }

    pub fn dialled(&self) -> Vec<IpAddr> {
        self.connection.dialled()
    }

    /// Runs a command. Blocks, and fails if the machine is silent for too long.
    pub fn run(&self, command: &str) -> Result<CommandOutput> {
        self.run_slow(command, RESPONSE_TIMEOUT)
    }

    /// Runs a command that may print nothing for this long.
    pub fn run_slow(&self, command: &str, max_silence: Duration) -> Result<CommandOutput> {
        self.feed(command, &|_| Ok(()), max_silence)
    }

    /// Returns the command line that runs `command` as root. With `-n`, sudo never prompts for a password.
    pub fn as_root(&self, command: &str) -> String {
        if self.login.sudo {
            format!("sudo -n {command}")
        } else {
            command.to_owned()
        }
    }

    /// Returns the command line that runs a script as root.
    pub fn script(&self, script: &str) -> String {
        self.as_root(&format!("sh -c {}", text::shell::quoted(script)))
    }

    /// Runs a command, and streams input to it.
    pub fn feed(
        &self,
        command: &str,
        input: Input<'_>,
        max_silence: Duration,
    ) -> Result<CommandOutput> {
        let outcome = self.connection.run(command, input, max_silence);
        outcome.map_err(|error| {
            let first = command.split_whitespace().next().unwrap_or_default();
            self.failed(&format!("running {first}"), error)
        })
    }

    /// Runs a command that must succeed, and returns its output.
    pub fn run_checked(&self, command: &str, input: &[u8]) -> Result<String> {
        let outcome = self.feed(command, &|to| to.write_all(input), RESPONSE_TIMEOUT)?;
        self.output(
            &format!("`{command}` exited with status {}", outcome.status),
            outcome,
        )
    }

    /// Starts a command of the agent as root.
    pub fn start_agent(self, command: &str) -> Result<Started> {
        let command = self.as_root(command);
        let started = self.connection.start(&command);
        started.map_err(|error| failed(&self.login, "cannot start the agent", error))
    }

    /// Returns a command's output if it succeeded, or else an error that begins with `failure`.
    pub fn output(&self, failure: &str, outcome: CommandOutput) -> Result<String> {
        match outcome.status {
            0 => Ok(outcome.output.trim().to_owned()),
            _ => Err(self.failed(failure, outcome.errors.trim())),
        }
    }

    pub fn failed(&self, what: &str, error: impl std::fmt::Display) -> Error {
        failed(&self.login, what, error)
    }
}

/// Formats the node and its machine for error messages.
pub(super) fn host_label(login: &Login) -> String {
    format!(
        "{} ({}@{}:{})",
        login.node, login.user, login.host, login.port
    )
}

pub(super) fn failed(login: &Login, what: &str, error: impl std::fmt::Display) -> Error {
    Error::Failed(format!("{}: {what}: {error}", host_label(login)))
}
