//! The built-in ssh client, libssh2, for a host whose address and key the inventory gives.
//!
//! `host_key` verifies the machine, and `pump` relays the traffic of a command that keeps running.

mod host_key;
mod known_hosts;
mod pump;

use super::session::{
    CommandOutput, Connection, Input, RESPONSE_TIMEOUT, Started, failed, host_label,
};
use crate::remote::inventory::{Credentials, HostKeys, Login};
use crate::{Error, Result};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use nix::sys::socket::{setsockopt, sockopt};
use ssh2::{ExtendedData, Session};
use std::io::{self, Read};
use std::net::{IpAddr, TcpStream, ToSocketAddrs};
use std::path::Path;
use std::time::Duration;

/// Timeout for establishing the TCP connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// The connection fails if sent data stays unacknowledged for this long.
const TCP_USER_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) struct BuiltInConnection {
    session: Session,
    /// A second handle to the session's socket, for polling.
    socket: TcpStream,
}

/// Returns whether the credentials are all that a login needs. Otherwise `ssh` may still succeed, with an agent, a certificate, or
/// its other sources of host keys.
pub(crate) fn suffice(login: &Login, credentials: &Credentials) -> bool {
    let is_known = credentials.host_keys == HostKeys::Ignore
        || host_key::known(login, credentials).is_ok_and(|known| !known.keys.is_empty());
    let certificate = format!("{}-cert.pub", credentials.key.display());
    // A key that cannot be read is reported by the login.
    let needs_agent = std::fs::read_to_string(&credentials.key).is_ok_and(|key| needs_agent(&key));
    is_known && !needs_agent && !Path::new(&certificate).exists()
}

/// Returns whether a key file is public, has a passphrase, or refers to a security key.
fn needs_agent(key: &str) -> bool {
    /// The beginning of a private key without a cipher, as PROTOCOL.key of OpenSSH defines it.
    const UNENCRYPTED: &[u8] = b"openssh-key-v1\0\0\0\0\x04none";
    if !key.contains("BEGIN OPENSSH PRIVATE KEY") {
        return !key.contains("PRIVATE KEY") || key.contains("ENCRYPTED");
    }
    let encoded = String::from_iter(key.lines().filter(|line| !line.starts_with('-')));
    let decoded = BASE64_STANDARD.decode(encoded).unwrap_or_default();
    !decoded.starts_with(UNENCRYPTED) || memchr::memmem::find(&decoded, b"@openssh.com").is_some()
}

pub(super) fn open(login: &Login, credentials: &Credentials) -> Result<BuiltInConnection> {
    let stream = dial(login)?;
    let socket = stream
        .try_clone()
        .map_err(|error| failed(login, "cannot start an ssh session", error))?;
    let mut session =
        Session::new().map_err(|error| failed(login, "cannot start an ssh session", error))?;
    session.set_timeout(RESPONSE_TIMEOUT.as_millis() as u32);
    session.set_tcp_stream(stream);
    host_key::handshake(login, credentials, &mut session)?;
    let key = &credentials.key;
    std::fs::metadata(key).map_err(|error| failed(login, &key.display().to_string(), error))?;
    if let Err(error) = session.userauth_pubkey_file(&login.user, None, key, None) {
        return Err(Error::Failed(format!(
            "{}: the key {} was not accepted ({}): put its public key into ~{}/.ssh/authorized_keys there, or name the right \
             one as `key` in the inventory",
            host_label(login),
            key.display(),
            error.message(),
            login.user
        )));
    }
    Ok(BuiltInConnection { session, socket })
}

impl Connection for BuiltInConnection {
    fn run(
        &self,
        command: &str,
        input: Input<'_>,
        max_silence: Duration,
    ) -> io::Result<CommandOutput> {
        self.session.set_timeout(max_silence.as_millis() as u32);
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
            return Err(io::Error::other(format!("it was killed by SIG{signal}")));
        }
        let status = channel.exit_status()?;
        if status == 0 {
            written?;
        }
        Ok(CommandOutput {
            status,
            output,
            errors,
        })
    }

    fn start(self: Box<Self>, command: &str) -> io::Result<Started> {
        self.session
            .set_timeout(RESPONSE_TIMEOUT.as_millis() as u32);
        let mut channel = self.session.channel_session()?;
        channel.exec(command)?;
        pump::spawn(*self, channel)
    }

    fn dialled(&self) -> Vec<IpAddr> {
        Vec::from_iter(self.socket.peer_addr().map(|address| address.ip()))
    }
}

fn dial(login: &Login) -> Result<TcpStream> {
    let unreachable = |error: String| {
        Error::Failed(format!(
            "{}: can't be reached: {error}; is the machine up, and does ssh listen on that port?",
            host_label(login)
        ))
    };
    let addresses = (login.host.as_str(), login.port)
        .to_socket_addrs()
        .map_err(|error| unreachable(error.to_string()))?;
    let mut last = "its name resolves to no address".to_owned();
    for address in addresses {
        match TcpStream::connect_timeout(&address, CONNECT_TIMEOUT) {
            Ok(stream) => {
                let limit = TCP_USER_TIMEOUT.as_millis() as u32;
                let set = stream.set_nodelay(true).map_err(|error| error.to_string());
                set.and_then(|()| {
                    setsockopt(&stream, sockopt::TcpUserTimeout, &limit)
                        .and_then(|()| setsockopt(&stream, sockopt::KeepAlive, &true))
                        .and_then(|()| setsockopt(&stream, sockopt::TcpKeepIdle, &5))
                        .and_then(|()| setsockopt(&stream, sockopt::TcpKeepInterval, &2))
                        .map_err(|errno| errno.to_string())
                })
                .map_err(unreachable)?;
                return Ok(stream);
            }
            Err(error) => last = error.to_string(),
        }
    }
    Err(unreachable(last))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_unencrypted_private_key_needs_no_agent() {
        let pem = |label: &str, content: &[u8]| {
            let encoded = BASE64_STANDARD.encode(content);
            format!("-----BEGIN {label}-----\n{encoded}\n-----END {label}-----\n")
        };
        let openssh = |rest: &[u8]| {
            pem(
                "OPENSSH PRIVATE KEY",
                &[b"openssh-key-v1\0\0\0\0", rest].concat(),
            )
        };
        assert!(!needs_agent(&openssh(b"\x04none ssh-ed25519")));
        assert!(!needs_agent(&pem("RSA PRIVATE KEY", b"key")));
        assert!(needs_agent(&openssh(b"\x0aaes256-ctr ssh-ed25519")));
        assert!(needs_agent(&openssh(
            b"\x04none sk-ssh-ed25519@openssh.com"
        )));
        assert!(needs_agent(&pem("ENCRYPTED PRIVATE KEY", b"key")));
        assert!(needs_agent("ssh-ed25519 AAAA me@laptop"));
    }
}
