//! An authenticated ssh connection to a machine, and running commands on it.
//!
//! libssh2 sessions block and do one thing at a time. Each session therefore has its own thread, and concurrent
//! operations use separate sessions.

use super::known_hosts::KnownKeys;
use crate::remote::inventory::{HostKeys, Login, Machine};
use crate::{Error, Result};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use ssh2::{ExtendedData, MethodType, Session};
use std::io::{Read, Write};
use std::net::IpAddr;
use std::os::fd::OwnedFd;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;
use std::time::Duration;

/// Timeout for a response during the handshake and the login, and between two chunks of a command's output.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(20);

/// Host key algorithms in order of preference. Those of the known keys are tried first, since a key of another type
/// would look like a changed one.
const HOST_KEY_KINDS: [&str; 7] = [
    "ssh-ed25519",
    "ecdsa-sha2-nistp256",
    "ecdsa-sha2-nistp384",
    "ecdsa-sha2-nistp521",
    "rsa-sha2-512",
    "rsa-sha2-256",
    "ssh-rsa",
];

/// The exit status and output of a command.
#[derive(Debug)]
pub(super) struct CommandOutput {
    pub status: i32,
    pub output: String,
    pub errors: String,
}

/// An authenticated session with a machine.
pub(super) struct Shell {
    pub login: Login,
    pub session: Session,
    /// A second handle to the session's socket, for polling.
    pub socket: OwnedFd,
    /// The address that was dialled, unless a proxy did so.
    pub dialled: Option<IpAddr>,
}

impl Shell {
    /// Connects and logs in. An error names the machine and the remedy. Blocks.
    pub fn open(machine: &Machine) -> Result<Self> {
        let login = &machine.login;
        let (stream, dialled) = super::transport::connect(machine)?;
        let socket = stream
            .try_clone()
            .map_err(|error| failed(login, "cannot start an ssh session", error))?;
        let mut session =
            Session::new().map_err(|error| failed(login, "cannot start an ssh session", error))?;
        session.set_timeout(RESPONSE_TIMEOUT.as_millis() as u32);
        session.set_tcp_stream(stream);
        let known = known_hosts(login, &session)?;
        let known_algorithms = known_algorithms(&known);
        if !known_algorithms.is_empty() {
            let known_first: Vec<&str> =
                known_algorithms.into_iter().chain(HOST_KEY_KINDS).collect();
            session
                .method_pref(MethodType::HostKey, &known_first.join(","))
                .map_err(|error| failed(login, "the handshake failed", error))?;
        }
        session
            .handshake()
            .map_err(|error| failed(login, "the handshake failed", error))?;
        let (key, _) = session
            .host_key()
            .ok_or_else(|| failed(login, "the handshake failed", "the server sent no host key"))?;
        check_host_key(login, key, &known)?;
        authenticate(login, &session)?;
        Ok(Self {
            login: login.clone(),
            session,
            socket,
            dialled,
        })
    }

    /// Runs a command. Blocks, and fails if the machine is silent for too long.
    pub fn run(&self, command: &str) -> Result<CommandOutput> {
        self.feed(command, |_| Ok(()))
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
        input: impl Fn(&mut dyn Write) -> std::io::Result<()>,
    ) -> Result<CommandOutput> {
        let run = || -> std::result::Result<CommandOutput, Box<dyn std::error::Error>> {
            let mut channel = self.session.channel_session()?;
            // Keep standard error separate from standard output.
            channel.handle_extended_data(ExtendedData::Normal)?;
            channel.exec(command)?;
            // A write error is reported last, because a command that has exited early explains why.
            let written = input(&mut channel);
            let written = written.and(channel.send_eof().map_err(Into::into));
            let (mut output, mut errors) = (String::new(), String::new());
            channel.read_to_string(&mut output)?;
            channel.stderr().read_to_string(&mut errors)?;
            channel.wait_close()?;
            if let Some(signal) = channel.exit_signal()?.exit_signal {
                return Err(format!("it was killed by SIG{signal}").into());
            }
            if channel.exit_status()? == 0 {
                written?;
            }
            Ok(CommandOutput {
                status: channel.exit_status()?,
                output,
                errors,
            })
        };
        run().map_err(|error| {
            let first = command.split_whitespace().next().unwrap_or_default();
            self.failed(&format!("running {first}"), error)
        })
    }

    /// Runs a command that must succeed, and returns its output.
    pub fn run_checked(&self, command: &str, input: &[u8]) -> Result<String> {
        let outcome = self.feed(command, |to| to.write_all(input))?;
        self.output(
            &format!("`{command}` exited with status {}", outcome.status),
            outcome,
        )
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

fn check_host_key(login: &Login, key: &[u8], known: &KnownKeys) -> Result<()> {
    let (file, host) = (login.known_hosts.display(), known_name(login));
    let is_in = |keys: &[Vec<u8>]| keys.iter().any(|known| known == key);
    let problem = match login.host_keys {
        HostKeys::Ignore => return Ok(()),
        _ if is_in(&known.revoked) => format!("is marked as revoked in {file}"),
        _ if is_in(&known.keys) => return Ok(()),
        _ if !known.keys.is_empty() => format!(
            "is not the one in {file}: if the machine was recreated, remove the old key: ssh-keygen -f {file} -R \
             '{host}'; otherwise another machine may be impersonating it"
        ),
        HostKeys::AcceptNew => {
            return append_host_key(&login.known_hosts, &host, key)
                .map_err(|error| failed(login, &file.to_string(), error));
        }
        HostKeys::Strict if known.has_authority => format!(
            "is not in {file}, and certificates of a @cert-authority cannot be verified: add the key itself, or set \
             host_keys: accept-new in the inventory"
        ),
        HostKeys::Strict => format!(
            "is not in {file}: log in once with ssh, or set host_keys: accept-new in the inventory"
        ),
    };
    Err(Error::Failed(format!(
        "{}: its host key {problem}",
        host_label(login)
    )))
}

fn known_hosts(login: &Login, session: &Session) -> Result<KnownKeys> {
    let file = &login.known_hosts;
    if login.host_keys == HostKeys::Ignore || !file.exists() {
        return Ok(KnownKeys::default());
    }
    let text =
        std::fs::read(file).map_err(|error| failed(login, &file.display().to_string(), error))?;
    Ok(KnownKeys::parse(
        &String::from_utf8_lossy(&text),
        &known_name(login),
        session,
    ))
}

/// Returns the algorithms in [`HOST_KEY_KINDS`] for which a key is known.
fn known_algorithms(known: &KnownKeys) -> Vec<&'static str> {
    let is_known = |kind: &&str| {
        let kind = if kind.contains("rsa") {
            "ssh-rsa"
        } else {
            kind
        };
        known.keys.iter().any(|key| key_type(key) == Some(kind))
    };
    HOST_KEY_KINDS.into_iter().filter(is_known).collect()
}

/// Returns the type of a public key, which is its first string (RFC 4253, section 6.6).
fn key_type(key: &[u8]) -> Option<&str> {
    let (length, rest) = key.split_first_chunk()?;
    let kind = rest.get(..u32::from_be_bytes(*length) as usize)?;
    std::str::from_utf8(kind).ok()
}

/// Appends a host key to the file in a single write, because other processes may append concurrently.
fn append_host_key(file: &Path, host: &str, key: &[u8]) -> std::io::Result<()> {
    if let Some(directory) = file.parent() {
        std::fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(directory)?;
    }
    let kind = key_type(key).ok_or_else(|| std::io::Error::other("the host key has no type"))?;
    let lacks_newline =
        std::fs::read(file).is_ok_and(|text| text.last().is_some_and(|last| *last != b'\n'));
    let end = if lacks_newline { "\n" } else { "" };
    let line = format!("{end}{host} {kind} {}\n", BASE64_STANDARD.encode(key));
    let mut file = std::fs::OpenOptions::new()
        .create(true)
        .append(true)
        .open(file)?;
    file.write_all(line.as_bytes())
}

/// Returns the machine's name as OpenSSH writes it in `known_hosts`.
fn known_name(login: &Login) -> String {
    match login.port {
        22 => login.host.clone(),
        port => format!("[{}]:{port}", login.host),
    }
}

/// Logs in. The inventory's keys are tried first if it names any, and otherwise the ssh agent's, because a server
/// allows only a few attempts.
fn authenticate(login: &Login, session: &Session) -> Result<()> {
    let mut tried = Vec::new();
    let try_key_files = |tried: &mut Vec<String>| {
        login
            .keys
            .iter()
            .any(|key| try_key_file(login, session, key, tried))
    };
    let files_first = login.names_keys();
    let accepted = (files_first && try_key_files(&mut tried))
        || try_ssh_agent(login, session, &mut tried)
        || (!files_first && try_key_files(&mut tried));
    if accepted && session.authenticated() {
        return Ok(());
    }
    Err(Error::Failed(format!(
        "{}: no key was accepted ({}): put the public key into ~{}/.ssh/authorized_keys there, or name the right one as \
         `key` in the inventory",
        host_label(login),
        if tried.is_empty() {
            "there was none to try".to_owned()
        } else {
            format!("tried: {}", tried.join(", "))
        },
        login.user
    )))
}

fn try_key_file(login: &Login, session: &Session, key: &Path, tried: &mut Vec<String>) -> bool {
    if !key.exists() {
        if login.names_keys() {
            tried.push(format!("{}, which does not exist", key.display()));
        }
        return false;
    }
    match session.userauth_pubkey_file(&login.user, None, key, None) {
        Ok(()) => true,
        Err(error) => {
            tried.push(format!("{}: {}", key.display(), error.message()));
            false
        }
    }
}

/// Tries every identity of the ssh agent. The library's own method tries only the first.
fn try_ssh_agent(login: &Login, session: &Session, tried: &mut Vec<String>) -> bool {
    if std::env::var_os("SSH_AUTH_SOCK").is_none() {
        return false;
    }
    let identities = || {
        let mut agent = session.agent()?;
        agent.connect()?;
        agent.list_identities()?;
        let identities = agent.identities()?;
        Ok::<_, ssh2::Error>((agent, identities))
    };
    let (agent, identities) = match identities() {
        Ok(found) => found,
        Err(error) => {
            tried.push(format!("the ssh agent: {}", error.message()));
            return false;
        }
    };
    for identity in &identities {
        if agent.userauth(&login.user, identity).is_ok() {
            return true;
        }
    }
    tried.push(format!("{} identities of the ssh agent", identities.len()));
    false
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::remote::inventory::{self, Home};

    #[test]
    fn a_new_key_is_stored_and_a_changed_or_revoked_one_refused() {
        let directory = tempfile::tempdir().unwrap();
        let home = Home {
            user: "me".into(),
            directory: directory.path().into(),
        };
        let hosts = "hosts: [{host: a, known_hosts: ~/known}]";
        let login = inventory::read_machines(hosts, "hosts", &home)
            .unwrap()
            .remove(0)
            .login;
        let check = |host_keys, key: &[u8]| {
            let login = Login {
                host_keys,
                ..login.clone()
            };
            let known = known_hosts(&login, &Session::new().unwrap()).unwrap();
            check_host_key(&login, key, &known).map_err(|error| error.to_string())
        };
        let [key, other, revoked] = [b"\0\0\0\x01k1", b"\0\0\0\x01k2", b"\0\0\0\x01k3"];
        let text = format!(
            "@cert-authority * k AA==\n@revoked * k {}",
            BASE64_STANDARD.encode(revoked)
        );
        std::fs::write(&login.known_hosts, text).unwrap();
        assert!(
            check(HostKeys::Strict, key)
                .unwrap_err()
                .contains("@cert-authority")
        );
        assert!(
            check(HostKeys::AcceptNew, revoked)
                .unwrap_err()
                .contains("revoked")
        );
        assert_eq!(check(HostKeys::AcceptNew, key), Ok(()));
        assert_eq!(check(HostKeys::Strict, key), Ok(()));
        assert!(
            check(HostKeys::AcceptNew, other)
                .unwrap_err()
                .contains("is not the one")
        );
    }
}
