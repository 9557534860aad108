//! Connects with the user's own `ssh`, so that every option of theirs applies, and `ssh` checks the host key.
//!
//! The short commands of a session share one login through a control socket. A command that keeps running gets its own.

use super::session::{CommandOutput, Connection, Input, Started, failed};
use crate::Result;
use crate::memory_file::{MemoryFile, descriptor_path};
use crate::process::lock;
use crate::remote::RemoteStderr;
use crate::remote::inventory::{Machine, OpenSsh};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::net::{IpAddr, ToSocketAddrs};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use tempfile::TempDir;

/// These override the user's configuration. They rule out prompts, terminals, forwardings and anything that outlasts the command,
/// and end a connection that has been silent for 20 s.
const OPTIONS: [&str; 14] = [
    "-T",
    "-a",
    "-x",
    "-oBatchMode=yes",
    "-oClearAllForwardings=yes",
    "-oConnectTimeout=30",
    "-oControlMaster=no",
    "-oControlPersist=no",
    "-oLogLevel=ERROR",
    "-oPermitLocalCommand=no",
    "-oRemoteCommand=none",
    "-oServerAliveCountMax=4",
    "-oServerAliveInterval=5",
    "-oUpdateHostKeys=no",
];
/// The exit status with which `ssh` reports its own errors.
const SSH_FAILED: i32 = 255;
/// The last lines of an error say what has happened. Before them, `ssh` may print a long warning.
const MAX_ERROR_LINES: usize = 5;

pub(super) struct OpenSshConnection {
    ssh: OpenSsh,
    /// The host and port, unless a proxy dials them.
    dialled: Option<(String, u16)>,
    /// There is none if the user has a master connection, which may be the only way in without a prompt.
    master: Option<Master>,
}

/// The process that holds the shared login. It also ends with this program, because its standard input closes.
struct Master {
    process: Child,
    socket_option: String,
    _directory: (File, TempDir),
}

pub(super) fn open(machine: &Machine, ssh: &OpenSsh) -> Result<OpenSshConnection> {
    let login = &machine.login;
    let master = match ssh.command(&["-O", "check"]).output() {
        Ok(check) if check.status.success() => Ok(None),
        Ok(_) => Master::start(ssh).map(Some),
        Err(error) => Err(io::Error::other(format!(
            "{error}; install OpenSSH's client, or give the host a `key` and no `jump` in a YAML inventory"
        ))),
    };
    let is_dialled = machine.proxy.is_none();
    Ok(OpenSshConnection {
        ssh: ssh.clone(),
        dialled: is_dialled.then(|| (login.host.clone(), login.port)),
        master: master.map_err(|error| failed(login, "ssh cannot log in", error))?,
    })
}

/// Returns the process that runs a remote command. Of two values of an option, `ssh` uses the first.
fn command(ssh: &OpenSsh, overrides: &[&str], remote: &str) -> Command {
    let mut command = ssh.command(&[overrides, &OPTIONS].concat());
    command.arg(remote).env("SSH_ASKPASS_REQUIRE", "never");
    // `BatchMode` does not reach the `ssh` of a jump host. And the connection is still needed to clean up after Ctrl-C.
    crate::process::detach_from_terminal(&mut command);
    command
}

impl Master {
    fn start(ssh: &OpenSsh) -> io::Result<Self> {
        let directory = tempfile::tempdir()?;
        // The path of a socket may have only about 100 bytes, which the temporary directory alone may exceed.
        let opened = File::open(directory.path())?;
        let socket = descriptor_path(&opened)?.join("master");
        let socket_option = format!("-oControlPath={}", socket.display());
        let errors = MemoryFile::new(&[])?;
        let overrides = ["-oControlMaster=yes", &socket_option];
        let mut process = command(ssh, &overrides, "echo logged-in; exec cat")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(errors.writer()?)
            .spawn()?;
        // The start-up files of the remote shell may print something first.
        let stdout = process.stdout.as_mut().expect("it is piped");
        let mut lines = BufReader::new(stdout)
            .split(b'\n')
            .map_while(io::Result::ok);
        let is_running = lines.any(|line| line.ends_with(b"logged-in"));
        // If only the remote command has ended, each further command logs in by itself.
        if !is_running && process.wait()?.code().is_none_or(|code| code == SSH_FAILED) {
            return Err(ssh_error(&errors.text()?));
        }
        Ok(Self {
            process,
            socket_option,
            _directory: (opened, directory),
        })
    }
}

impl Drop for Master {
    fn drop(&mut self) {
        if let Ok(None) = self.process.try_wait() {
            // Unlike SIGKILL, this lets ssh end its proxy. It fails only if ssh has just exited.
            let _ = kill(
                Pid::from_raw(self.process.id().cast_signed()),
                Signal::SIGTERM,
            );
            let _ = self.process.wait();
        }
    }
}

fn ssh_error(errors: &str) -> io::Error {
    let lines = Vec::from_iter(
        errors
            .lines()
            .map(str::trim)
            .filter(|line| !line.is_empty()),
    );
    let mut message = lines[lines.len().saturating_sub(MAX_ERROR_LINES)..].join(" ");
    let is_unknown_host =
        errors.contains("Host key verification failed") && !errors.contains("WARNING");
    if is_unknown_host {
        message += " Log in once with ssh, or set host_keys: accept-new in the inventory";
    }
    io::Error::other(message)
}

impl Connection for OpenSshConnection {
    /// `ssh` itself notices a machine that has gone silent, so a command needs no limit.
    fn run(&self, remote: &str, input: Input<'_>, _: Duration) -> io::Result<CommandOutput> {
        let socket = self.master.as_ref().map(|master| &*master.socket_option);
        // Unlike pipes, files never block the command, and a proxy that lingers cannot keep them open.
        let (output, errors) = (MemoryFile::new(&[])?, MemoryFile::new(&[])?);
        let mut process = command(&self.ssh, socket.as_slice(), remote)
            .stdin(Stdio::piped())
            .stdout(output.writer()?)
            .stderr(errors.writer()?)
            .spawn()?;
        // A write error is reported last, because a command that has exited early explains why.
        let written = input(process.stdin.as_mut().expect("it is piped"));
        let status = process.wait()?.code().unwrap_or(SSH_FAILED);
        match status {
            SSH_FAILED => return Err(ssh_error(&errors.text()?)),
            0 => written?,
            _ => {}
        }
        Ok(CommandOutput {
            status,
            output: output.text()?,
            errors: errors.text()?,
        })
    }

    fn start(self: Box<Self>, remote: &str) -> io::Result<Started> {
        let (socket, ssh_end) = UnixStream::pair()?;
        let errors = MemoryFile::new(&[])?;
        let mut process = command(&self.ssh, &[], remote)
            .stdin(OwnedFd::from(ssh_end.try_clone()?))
            .stdout(OwnedFd::from(ssh_end.try_clone()?))
            .stderr(errors.writer()?)
            .spawn()?;
        let stderr = RemoteStderr::default();
        let shared = stderr.clone();
        let watch = move || {
            if process.wait().is_ok() {
                *lock(&shared) = errors.text().unwrap_or_default().trim().to_owned();
            }
            // Only now does the reader see the end of the stream.
            drop(ssh_end);
        };
        std::thread::Builder::new()
            .name("ssh".into())
            .spawn(watch)?;
        Ok(Started { socket, stderr })
    }

    fn dialled(&self) -> Vec<IpAddr> {
        let resolved = self.dialled.iter().flat_map(|host| host.to_socket_addrs());
        resolved.flatten().map(|address| address.ip()).collect()
    }
}
