//! Runs a program that speaks the client protocol on standard input and output as a server.
//!
//! `shakedown library-node ADDRESS PROGRAM...` starts a relay, and then becomes the program. The process that a fault kills and
//! waits for is therefore the one that has the files open. The relay passes lines between TCP connections and the program, and
//! exits with it. It listens only once the program has responded, so a store that is recovering refuses connections.

use crate::maelstrom::BUILT_IN;
use parking_lot::Mutex;
use serde::Deserialize;
use std::collections::HashMap;
use std::ffi::OsString;
use std::io::{self, BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

pub(crate) const COMMAND: &str = "library-node";
const RELAY_COMMAND: &str = "library-relay";
/// Any response to this first request shows that the program has opened its store.
const PING: &str = r#"{"id":0,"f":"ping","key":null,"value":null}"#;
/// The relay of a killed program may hold the port for a moment.
const BIND_TIMEOUT: Duration = Duration::from_secs(5);
const BIND_PAUSE: Duration = Duration::from_millis(2);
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
        .spawn()?;
    let (requests, responses) = relay
        .stdout
        .zip(relay.stdin)
        .ok_or(io::ErrorKind::BrokenPipe)?;
    let error = Command::new(program)
        .args(args)
        .stdin(requests)
        .stdout(responses)
        .exec();
    Err(io::Error::other(format!("{}: {error}", program.display())))
}

fn relay(address: &str) -> io::Result<()> {
    let mut responses = lines_with_ids(io::stdin().lock());
    if writeln!(io::stdout(), "{PING}").is_err() || responses.next().is_none() {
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
    for (id, line) in responses {
        let client = pending.lock().remove(&id);
        match client {
            // The client may have given up.
            Some(client) => drop((&*client).write_all(&line)),
            None => eprintln!("ignoring a response with the unknown `id` {id}"),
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
    stream.set_nodelay(true)?;
    stream.set_write_timeout(Some(WRITE_TIMEOUT))?;
    for (id, line) in lines_with_ids(BufReader::new(&*stream)) {
        pending.lock().insert(id, stream.clone());
        io::stdout().lock().write_all(&line)?;
    }
    Ok(())
}

/// Returns the lines that are JSON objects with an `id`. The others go to the server's log, since libraries print messages.
fn lines_with_ids(input: impl BufRead) -> impl Iterator<Item = (u64, Vec<u8>)> {
    #[derive(Deserialize)]
    struct Message {
        id: u64,
    }
    input
        .split(b'\n')
        .map_while(Result::ok)
        .filter_map(|mut line| {
            line.push(b'\n');
            let message = serde_json::from_slice::<Message>(&line)
                .inspect_err(|_| eprint!("{}", String::from_utf8_lossy(&line)));
            Some((message.ok()?.id, line))
        })
}
