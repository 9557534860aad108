//! Relays bytes in both directions between a remote command and this program.
//!
//! A libssh2 session that is blocked on a read cannot write, so the session is non-blocking. One thread polls both the
//! session's socket and a socket pair that leads to the rest of the program.

use super::BuiltInConnection;
use crate::process::lock;
use crate::remote::RemoteStderr;
use crate::ssh::session::Started;
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use ssh2::{BlockDirections, Channel};
use std::io::{self, Read, Write};
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;

/// Maximum time between two iterations of the relay loop, in milliseconds.
const POLL_TIMEOUT_MS: u16 = 1_000;
/// Maximum number of bytes of the command's standard error that are kept.
const MAX_STDERR_BYTES: usize = 4_000;

/// Starts a thread that relays between the channel and the returned socket, until either side closes.
pub(super) fn spawn(connection: BuiltInConnection, channel: Channel) -> io::Result<Started> {
    let (socket, relay_end) = UnixStream::pair()?;
    let stderr = RemoteStderr::default();
    let shared = stderr.clone();
    std::thread::Builder::new()
        .name("ssh".into())
        .spawn(move || run(&connection, channel, relay_end, &shared))?;
    Ok(Started { socket, stderr })
}

fn run(
    connection: &BuiltInConnection,
    mut channel: Channel,
    mut program: UnixStream,
    stderr: &RemoteStderr,
) {
    connection.session.set_blocking(false);
    let mut errors = Vec::new();
    let outcome = program
        .set_nonblocking(true)
        .and_then(|()| relay(connection, &mut channel, &mut program, &mut errors));
    // Store it before the program sees the end of the stream.
    *lock(stderr) = String::from_utf8_lossy(&errors).trim().to_owned();
    if let Err(error) = outcome {
        tracing::debug!(%error, "an ssh connection closed");
    }
    // Dropping `channel` and `program` closes both sides.
}

/// A buffer of bytes for one direction.
#[derive(Default)]
struct Pending {
    bytes: Vec<u8>,
    sent: usize,
}

impl Pending {
    fn is_empty(&self) -> bool {
        self.sent == self.bytes.len()
    }

    /// Sends as much as possible without blocking, and returns whether anything was sent.
    fn send(&mut self, to: &mut impl Write) -> io::Result<bool> {
        if self.is_empty() {
            return Ok(false);
        }
        // Nothing is written while the window is full.
        let count = would_block(to.write(&self.bytes[self.sent..]))?.unwrap_or(0);
        self.sent += count;
        Ok(count > 0)
    }

    /// Refills the buffer if it is empty, and returns whether anything was read. Fails at the end of the stream.
    fn fill(&mut self, from: &mut impl Read) -> io::Result<bool> {
        if !self.is_empty() {
            return Ok(false);
        }
        self.bytes.resize(32 << 10, 0);
        self.sent = 0;
        let read = would_block(from.read(&mut self.bytes));
        let count = read.as_ref().map_or(0, |count| count.unwrap_or_default());
        self.bytes.truncate(count);
        match read? {
            Some(0) => Err(io::ErrorKind::UnexpectedEof.into()),
            Some(_) => Ok(true),
            None => Ok(false),
        }
    }
}

fn relay(
    connection: &BuiltInConnection,
    channel: &mut Channel,
    program: &mut UnixStream,
    errors: &mut Vec<u8>,
) -> io::Result<()> {
    let (mut incoming, mut outgoing) = (Pending::default(), Pending::default());
    loop {
        let mut made_progress = false;
        made_progress |= drain(channel, errors)?;
        made_progress |= incoming.fill(channel)?;
        made_progress |= incoming.send(program)?;
        made_progress |= outgoing.fill(program)?;
        made_progress |= outgoing.send(channel)?;
        if !made_progress {
            wait(connection, program, &incoming, &outgoing)?;
        }
    }
}

/// Waits until one of the two sockets is ready.
fn wait(
    connection: &BuiltInConnection,
    program: &UnixStream,
    incoming: &Pending,
    outgoing: &Pending,
) -> io::Result<()> {
    let wants_to_write = matches!(
        connection.session.block_directions(),
        BlockDirections::Outbound | BlockDirections::Both
    );
    let mut network = PollFlags::POLLIN;
    network.set(PollFlags::POLLOUT, wants_to_write);
    let mut local = PollFlags::empty();
    local.set(PollFlags::POLLIN, outgoing.is_empty());
    local.set(PollFlags::POLLOUT, !incoming.is_empty());
    let mut poll_fds = [
        PollFd::new(connection.socket.as_fd(), network),
        PollFd::new(program.as_fd(), local),
    ];
    match poll(&mut poll_fds, PollTimeout::from(POLL_TIMEOUT_MS)) {
        Ok(_) | Err(Errno::EINTR) => {}
        Err(errno) => return Err(errno.into()),
    }
    let outcome = poll_fds[1].revents();
    if outcome.is_some_and(|events| events.contains(PollFlags::POLLHUP)) {
        // The program has closed its end.
        Err(io::ErrorKind::UnexpectedEof.into())
    } else {
        Ok(())
    }
}

/// Reads the command's standard error, which would otherwise block it. Returns whether anything was read.
fn drain(channel: &mut Channel, errors: &mut Vec<u8>) -> io::Result<bool> {
    let mut bytes = [0; 1024];
    let count = would_block(channel.stderr().read(&mut bytes))?.unwrap_or(0);
    errors.extend(&bytes[..count]);
    errors.drain(..errors.len().saturating_sub(MAX_STDERR_BYTES));
    Ok(count > 0)
}

fn would_block(io_result: io::Result<usize>) -> io::Result<Option<usize>> {
    match io_result {
        Ok(count) => Ok(Some(count)),
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(None),
        Err(error) if error.kind() == io::ErrorKind::Interrupted => Ok(None),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buffered_bytes_are_sent_later_and_only_once() {
        let (mut near, mut far) = UnixStream::pair().unwrap();
        near.set_nonblocking(true).unwrap();
        let mut pending = Pending::default();
        assert!(!pending.fill(&mut near).unwrap());
        far.write_all(b"abc").unwrap();
        assert!(pending.fill(&mut near).unwrap());
        assert!(!pending.fill(&mut near).unwrap());
        let mut received = Vec::new();
        assert!(pending.send(&mut received).unwrap());
        assert!(pending.is_empty() && !pending.send(&mut received).unwrap());
        assert_eq!(received, b"abc");
        // Dropping it is not enough while a process that another test has just forked still holds a copy.
        far.shutdown(std::net::Shutdown::Both).unwrap();
        assert!(pending.fill(&mut near).is_err());
    }
}
