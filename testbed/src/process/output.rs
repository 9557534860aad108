//! Copies the output of programs to their logs.
//!
//! A program writes to a pipe, as it would under Docker or systemd. If it had the log file itself, `echo x > /dev/stdout` would
//! reopen that file and truncate it. One thread per pipe appends to the log until the last writer has closed the pipe.

use super::lock;
use crate::Result;
use crate::files::{at, create_dir};
use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use std::fs::File;
use std::io::{self, PipeReader, PipeWriter, Read, Write};
use std::os::fd::AsFd;
use std::path::Path;
use std::sync::{Arc, Mutex};

/// The largest capacity that an unprivileged program can give a pipe. Copying this much empties it at least once.
const MAX_PIPE_BYTES: u64 = 1 << 20;

static RELAYS: Mutex<Vec<Arc<Relay>>> = Mutex::new(Vec::new());

struct Relay {
    /// The read end of the pipe, which is non-blocking.
    pipe: PipeReader,
    /// Locked from before a read until after the write, so that no output is in flight once the lock is free.
    log: Mutex<File>,
}

/// Returns a pipe whose content is appended to the file at `path`.
pub fn log_pipe(path: &Path) -> Result<PipeWriter> {
    if let Some(directory) = path.parent() {
        create_dir(directory)?;
    }
    let open = || {
        let log = Mutex::new(File::options().create(true).append(true).open(path)?);
        let (pipe, writer) = io::pipe()?;
        fcntl(&pipe, FcntlArg::F_SETFL(OFlag::O_NONBLOCK))?;
        let relay = Arc::new(Relay { pipe, log });
        let thread_relay = relay.clone();
        // The thread cannot exit and unregister while `writer` is still open.
        std::thread::Builder::new()
            .name("log".into())
            .spawn(move || thread_relay.run())?;
        lock(&RELAYS).push(relay);
        io::Result::Ok(writer)
    };
    open().map_err(at(path))
}

/// Returns once everything that programs have written so far is in their logs.
pub fn flush() {
    let relays = lock(&RELAYS).clone();
    for relay in relays {
        relay.copy();
    }
}

impl Relay {
    fn run(self: Arc<Self>) {
        loop {
            let mut pipe = [PollFd::new(self.pipe.as_fd(), PollFlags::POLLIN)];
            // An interrupted wait only causes an empty read.
            let _ = poll(&mut pipe, PollTimeout::NONE);
            if !self.copy() {
                return lock(&RELAYS).retain(|other| !Arc::ptr_eq(other, &self));
            }
        }
    }

    /// Copies what the pipe holds. Returns whether more can follow.
    fn copy(&self) -> bool {
        let mut log = lock(&self.log);
        let mut bytes = Vec::new();
        let read = (&self.pipe).take(MAX_PIPE_BYTES).read_to_end(&mut bytes);
        // If the disk is full, the output is dropped rather than the program blocked.
        let _ = log.write_all(&bytes);
        match read {
            Ok(count) => count > 0,
            Err(error) => error.kind() == io::ErrorKind::WouldBlock,
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::process::{LaunchContext, Spawner, await_state};
    use crate::{NodeId, ProcessState, Program};
    use std::time::Duration;

    #[tokio::test]
    async fn redirecting_to_dev_stdout_keeps_the_log_of_earlier_starts() {
        let directory = tempfile::tempdir().unwrap();
        let context = LaunchContext::open(NodeId::new("n1"), directory.path().to_owned());
        let script = "echo a; echo b > /dev/stdout; echo c > /dev/stderr; seq 30000; kill -9 $$";
        let program = Program {
            path: "/bin/sh".into(),
            args: ["-c", script].map(String::from).into(),
            env: Vec::new(),
            log: directory.path().join("sh.log"),
        };
        let numbers = String::from_iter((1..=30_000).map(|number| format!("{number}\n")));
        let spawner = Spawner::new().unwrap();
        for starts in 1..=3 {
            let process = spawner.spawn(&context, &program).await.unwrap();
            await_state(&process, ProcessState::Gone, Duration::from_secs(60))
                .await
                .unwrap();
            let log = std::fs::read_to_string(&program.log).unwrap();
            let expected = format!("a\nb\nc\n{numbers}").repeat(starts);
            assert!(log == expected, "{} bytes after start {starts}", log.len());
        }
    }
}
