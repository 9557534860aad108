//! Runs a program that speaks the client protocol on standard input and output as a server.
//!
//! `shakedown library-node ADDRESS PROGRAM...` starts a relay, and then becomes the program. The process that a fault kills and
//! waits for is therefore the one that has the files open. The relay passes lines between TCP connections and the program, and
//! exits with it. It listens only once the program has responded, so a store that is recovering refuses connections.
//! `output` separates the responses from what else the program prints.

mod output;

use crate::maelstrom::BUILT_IN;
use nix::poll::{PollFd, PollFlags, poll};
use output::Output;
use parking_lot::Mutex;
use serde::Deserialize;
use std::collections::HashMap;
use std::ffi::OsString;
use std::io::{self, BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::os::fd::AsFd;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

pub(crate) const COMMAND: &str = "library-node";
const RELAY_COMMAND: &str = "library-relay";
/// Any response to this first request shows that the program has opened its store.
const PING: &str = r#"{"id":0,"f":"ping","key":null,"value":null}"#;
const PING_ID: u64 = 0;
/// The relay of a killed program may hold the port for a moment.
const BIND_TIMEOUT: Duration = Duration::from_secs(5);
const BIND_PAUSE: Duration = Duration::from_millis(2);
/// Maximum time to wait for the relay before the program is started.
const RELAY_TIMEOUT_MS: u16 = 5_000;
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);

/// The connection of each request that has no response yet.
type Pending = Arc<Mutex<HashMap<u64, Arc<TcpStream>>>>;

/// Runs one of the internal commands, if the arguments of this process name one.
pub fn run_if_requested() -> Option<io::Result<()>> {
    match &Vec::from_iter(std::env::args_os().skip(1))[..] {
        [command, address, program, args @ ..] if command == COMMAND => {
            Some(become_program(address, program, args))
        }
        [command, address] if command == RELAY_COMMAND => Some(relay(address.to_str()?)),
        _ => None,
    }
}

fn become_program(address: &OsString, program: &OsString, args: &[OsString]) -> io::Result<()> {
    let relay = Command::new(BUILT_IN.1)
        .arg(RELAY_COMMAND)
        .arg(address)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        // The program's group is killed as soon as it exits, when its last words may still be in the pipe.
        .process_group(0)
        .spawn()?;
    let (requests, responses) = relay
        .stdout
        .zip(relay.stdin)
        .ok_or(io::ErrorKind::BrokenPipe)?;
    // The first request shows that the relay is running, and would log an error before the exit is reported.
    poll(
        &mut [PollFd::new(requests.as_fd(), PollFlags::POLLIN)],
        RELAY_TIMEOUT_MS,
    )?;
    let error = Command::new(program)
        .args(args)
        .stdin(requests)
        .stdout(responses)
        .exec();
    Err(io::Error::other(format!("{}: {error}", program.display())))
}

fn relay(address: &str) -> io::Result<()> {
    let (mut lines, mut output) = (lines(io::stdin().lock()), Output::new(io::stderr()));
    let is_ping = |line: Vec<u8>| !output.responses(&line, |id| id == PING_ID).is_empty();
    // If the program has exited already, its output still belongs in the log.
    let _ = writeln!(io::stdout(), "{PING}");
    if !lines.any(is_ping) {
        return Ok(());
    }
    let (listener, pending) = (bind(address)?, Pending::default());
    let shared = pending.clone();
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let pending = shared.clone();
            thread::spawn(move || forward_requests(Arc::new(stream), &pending));
        }
    });
    for line in lines {
        for (id, response) in output.responses(&line, |id| pending.lock().contains_key(&id)) {
            let client = pending.lock().remove(&id);
            // The client may have given up.
            drop(client.map(|client| {
                (&*client).write_all(
                    &[
                        response, b"
",
                    ]
                    .concat(),
                )
            }));
        }
    }
    Ok(())
}

fn bind(address: &str) -> io::Result<TcpListener> {
    let start = Instant::now();
    loop {
        match TcpListener::bind(address) {
            Err(error)
                if error.kind() == io::ErrorKind::AddrInUse && start.elapsed() < BIND_TIMEOUT =>
            {
                thread::sleep(BIND_PAUSE)
            }
            bound => return bound,
        }
    }
}

fn forward_requests(stream: Arc<TcpStream>, pending: &Pending) -> io::Result<()> {
    #[derive(Deserialize)]
    struct Request {
        id: u64,
    }
    stream.set_nodelay(true)?;
    stream.set_write_timeout(Some(WRITE_TIMEOUT))?;
    for mut line in lines(BufReader::new(&*stream)) {
        let Request { id } = serde_json::from_slice(&line)?;
        pending.lock().insert(id, stream.clone());
        line.push(b'\n');
        io::stdout().lock().write_all(&line)?;
    }
    Ok(())
}

fn lines(input: impl BufRead) -> impl Iterator<Item = Vec<u8>> {
    input.split(b'\n').map_while(Result::ok)
}
