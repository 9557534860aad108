//! Opens the byte stream of an ssh session: directly, through jump hosts, or through a command.

use super::pump;
use super::session::{Shell, failed, host_label};
use crate::remote::RemoteStderr;
use crate::remote::inventory::{Login, Machine, Proxy};
use crate::{Error, Result};
use nix::sys::socket::{setsockopt, sockopt};
use std::io;
use std::net::{IpAddr, TcpStream, ToSocketAddrs};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::time::Duration;

/// Timeout for establishing the TCP connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// The connection fails if sent data stays unacknowledged for this long.
const TCP_USER_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns a socket that leads to the machine's sshd, and the address that was dialled if it is a direct one. Blocks.
pub(super) fn connect(machine: &Machine) -> Result<(OwnedFd, Option<IpAddr>)> {
    let login = &machine.login;
    let socket = match &machine.proxy {
        None => {
            let stream = dial(login)?;
            let dialled = stream.peer_addr().ok().map(|address| address.ip());
            return Ok((stream.into(), dialled));
        }
        Some(Proxy::Jump(jump)) => through_jump_host(login, jump)?,
        Some(Proxy::Command(command)) => {
            through_command(command).map_err(|error| failed(login, "ProxyCommand", error))?
        }
    };
    Ok((socket.into(), None))
}

fn through_jump_host(login: &Login, jump: &Machine) -> Result<UnixStream> {
    let shell = Shell::open(jump)
        .map_err(|error| Error::Failed(format!("{}: {error}", host_label(login))))?;
    let channel = shell
        .session
        .channel_direct_tcpip(&login.host, login.port, None)
        .map_err(|error| {
            let advice = format!(
                "{}; is the machine up, and does the jump host allow TCP forwarding?",
                error.message()
            );
            failed(
                login,
                &format!("can't be reached from {}", jump.name),
                advice,
            )
        })?;
    pump::spawn(shell, channel, RemoteStderr::default())
}

/// The command exits when the socket is closed.
fn through_command(command: &str) -> io::Result<UnixStream> {
    let (own_end, its_end) = UnixStream::pair()?;
    let mut child = Command::new("sh")
        .args(["-c", &format!("exec {command}")])
        .stdin(OwnedFd::from(its_end.try_clone()?))
        .stdout(OwnedFd::from(its_end))
        // The connection is still needed to clean up after Ctrl-C.
        .process_group(0)
        .spawn()?;
    std::thread::Builder::new()
        .name("ssh-proxy".into())
        .spawn(move || child.wait())?;
    Ok(own_end)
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
