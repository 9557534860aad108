//! Bytes between a command on another machine and this program, both ways at once.
//!
//! A session that waits for bytes can't send any, so nothing here waits inside the library: a thread waits for the
//! socket of the session and for its own pair of sockets to the program, whichever has something first.

use super::session::Shell;
use crate::process::lock;
use crate::remote::Said;
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use ssh2::{BlockDirections, Channel};
use std::io::{self, Read, Write};
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;

/// The connection is shown to be alive at least so often.
const LOOK_MS: u16 = 1_000;
/// Of what the command says on its second stream so much is kept.
const ERRORS_MOST: usize = 4_000;

/// Passes bytes on until either side ends. `program` is the thread's end of a pair of sockets; `said` takes what the
/// command says on its second stream.
pub(super) fn run(shell: &Shell, mut channel: Channel, mut program: UnixStream, said: &Said) {
    shell.session.set_blocking(false);
    let mut errors = Vec::new();
    let ended = program
        .set_nonblocking(true)
        .and_then(|()| pass_on(shell, &mut channel, &mut program, &mut errors));
    // Before the program learns that it is over.
    *lock(said) = String::from_utf8_lossy(&errors).trim().to_owned();
    if let Err(error) = ended {
        tracing::debug!(%error, "a connection by ssh ended");
    }
    // Dropping both ends closes what they belong to.
}

/// Bytes on their way to one side.
#[derive(Default)]
struct Pending {
    bytes: Vec<u8>,
    sent: usize,
}

impl Pending {
    fn is_empty(&self) -> bool {
        self.sent == self.bytes.len()
    }

    /// Sends what can be sent now; whether anything went.
    fn send(&mut self, to: &mut impl Write) -> io::Result<bool> {
        if self.is_empty() {
            return Ok(false);
        }
        // Nothing while the window is full.
        let count = would_block(to.write(&self.bytes[self.sent..]))?.unwrap_or(0);
        self.sent += count;
        Ok(count > 0)
    }

    /// Takes in what there is, once all before it has gone; whether there was anything. An error at the end.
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

fn pass_on(
    shell: &Shell,
    channel: &mut Channel,
    program: &mut UnixStream,
    errors: &mut Vec<u8>,
) -> io::Result<()> {
    let (mut inwards, mut outwards) = (Pending::default(), Pending::default());
    loop {
        let mut moved = false;
        moved |= drain(channel, errors)?;
        moved |= inwards.fill(channel)?;
        moved |= inwards.send(program)?;
        moved |= outwards.fill(program)?;
        moved |= outwards.send(channel)?;
        if !moved {
            wait(shell, program, &inwards, &outwards)?;
        }
    }
}

/// Waits until one of the two sockets can go on.
fn wait(
    shell: &Shell,
    program: &UnixStream,
    inwards: &Pending,
    outwards: &Pending,
) -> io::Result<()> {
    let wants_to_write = matches!(
        shell.session.block_directions(),
        BlockDirections::Outbound | BlockDirections::Both
    );
    let mut network = PollFlags::POLLIN;
    network.set(PollFlags::POLLOUT, wants_to_write);
    let mut local = PollFlags::empty();
    local.set(PollFlags::POLLIN, outwards.is_empty());
    local.set(PollFlags::POLLOUT, !inwards.is_empty());
    let mut waiting = [
        PollFd::new(shell.socket.as_fd(), network),
        PollFd::new(program.as_fd(), local),
    ];
    match poll(&mut waiting, PollTimeout::from(LOOK_MS)) {
        Ok(_) | Err(Errno::EINTR) => {}
        Err(errno) => return Err(errno.into()),
    }
    let ended = waiting[1].revents();
    match ended.is_some_and(|events| events.contains(PollFlags::POLLHUP)) {
        // Nobody here listens any more.
        true => Err(io::ErrorKind::UnexpectedEof.into()),
        false => Ok(()),
    }
}

/// Reads the second stream, which would stop the command if nobody did; whether there was anything.
fn drain(channel: &mut Channel, errors: &mut Vec<u8>) -> io::Result<bool> {
    let mut bytes = [0; 1024];
    let count = would_block(channel.stderr().read(&mut bytes))?.unwrap_or(0);
    errors.extend(&bytes[..count]);
    errors.drain(..errors.len().saturating_sub(ERRORS_MOST));
    Ok(count > 0)
}

fn would_block(done: io::Result<usize>) -> io::Result<Option<usize>> {
    match done {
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
    fn what_does_not_go_at_once_goes_later_and_nothing_twice() {
        let (mut near, mut far) = UnixStream::pair().unwrap();
        near.set_nonblocking(true).unwrap();
        let mut pending = Pending::default();
        assert!(!pending.fill(&mut near).unwrap());
        far.write_all(b"abc").unwrap();
        assert!(pending.fill(&mut near).unwrap());
        assert!(!pending.fill(&mut near).unwrap());
        let mut taken = Vec::new();
        assert!(pending.send(&mut taken).unwrap());
        assert!(pending.is_empty() && !pending.send(&mut taken).unwrap());
        assert_eq!(taken, b"abc");
        drop(far);
        assert!(pending.fill(&mut near).is_err());
    }
}
