//! Test support: real servers on loopback, and a minimal HTTP client.

use crate::ports::free_address;
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

/// Timeout for anything that is expected to happen.
pub const LIMIT: Duration = Duration::from_secs(30);

/// A server's address and arguments. It is running while `child` is set.
pub struct Server {
    pub addr: SocketAddr,
    args: Vec<String>,
    /// The limit on open files, if any.
    files: Option<u64>,
    child: Option<Child>,
    pub data: tempfile::TempDir,
}

impl Server {
    /// Configures a cluster in which each server has its own data directory. No server is started.
    pub fn cluster(count: usize, files: Option<u64>, args: &[&str]) -> Vec<Self> {
        let addresses: Vec<_> = (0..count)
            .map(|_| (free_address(), free_address()))
            .collect();
        let peers: Vec<String> = (1..)
            .zip(&addresses)
            .map(|(id, (_, peer))| format!("{id}={peer}"))
            .collect();
        let server = |(id, &(client, peer)): (usize, &(SocketAddr, SocketAddr))| {
            let data = tempfile::tempdir().unwrap();
            let mut all = vec!["--id".to_owned(), id.to_string()];
            all.extend(["--data".to_owned(), data.path().display().to_string()]);
            all.extend(["--client-listen".to_owned(), client.to_string()]);
            all.extend(["--peer-listen".to_owned(), peer.to_string()]);
            all.extend(["--peers".to_owned(), peers.join(",")]);
            // Make the server exit with this test, however the test ends.
            all.push("--exit-with-stdin".to_owned());
            all.extend(args.iter().map(|arg| (*arg).to_owned()));
            Self {
                addr: client,
                args: all,
                files,
                child: None,
                data,
            }
        };
        (1..).zip(&addresses).map(server).collect()
    }

    /// Starts a single-node cluster and waits until it accepts writes.
    pub fn alone(files: Option<u64>, args: &[&str]) -> Self {
        let mut server = Self::cluster(1, files, args).remove(0);
        server.start();
        server.await_ready();
        server
    }

    pub fn start(&mut self) {
        let strata = env!("CARGO_BIN_EXE_strata");
        let mut command = match self.files {
            None => Command::new(strata),
            Some(files) => {
                let mut shell = Command::new("sh");
                let limited = format!("ulimit -n {files}; exec \"$0\" \"$@\"");
                shell.args(["-c", &limited, strata]);
                shell
            }
        };
        let log = std::fs::File::options()
            .create(true)
            .append(true)
            .open(self.log())
            .unwrap();
        command
            .arg("serve")
            .args(&self.args)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(log);
        self.child = Some(command.spawn().unwrap());
    }

    /// Replaces an argument for later starts.
    pub fn change(&mut self, from: &str, to: &str) {
        let arg = self.args.iter_mut().find(|arg| *arg == from).unwrap();
        *arg = to.to_owned();
    }

    /// Returns the path of the server's log.
    pub fn log(&self) -> std::path::PathBuf {
        self.data.path().with_extension("log")
    }

    /// Waits until the server accepts writes.
    pub fn await_ready(&self) {
        let put = json!({"op": "put", "key": "ready", "value": "yes"});
        await_true("the server accepts writes", || {
            matches!(self.try_post("/v1/kv", &put.to_string()), Some((200, _)))
        });
    }

    /// Kills the server with SIGKILL.
    pub fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            // It may have exited already.
            let _ = child.kill();
            let _ = child.wait();
        }
    }

    /// Stops the server gracefully.
    pub fn stop(&mut self) {
        if let Some(mut child) = self.child.take() {
            drop(child.stdin.take());
            child.wait().unwrap();
        }
    }

    pub fn is_running(&mut self) -> bool {
        let child = self.child.as_mut();
        child.is_some_and(|child| child.try_wait().unwrap().is_none())
    }

    pub fn try_post(&self, path: &str, body: &str) -> Option<(u16, Value)> {
        let stream = TcpStream::connect(self.addr).ok()?;
        exchange(stream, "POST", path, body.as_bytes())
    }

    pub fn post(&self, path: &str, body: &str) -> (u16, Value) {
        self.try_post(path, body).expect("a response")
    }

    pub fn kv(&self, body: Value) -> (u16, Value) {
        self.post("/v1/kv", &body.to_string())
    }

    pub fn status(&self) -> Option<Value> {
        let stream = TcpStream::connect(self.addr).ok()?;
        Some(exchange(stream, "GET", "/status", b"")?.1)
    }

    /// Returns the value of a metric from `/metrics`.
    pub fn metric(&self, name: &str) -> f64 {
        let stream = TcpStream::connect(self.addr).unwrap();
        let (_, text) = exchange_text(stream, "GET", "/metrics", b"").unwrap();
        let line = text.lines().find_map(|line| {
            let (found, value) = line.split_once(' ')?;
            (found == name).then(|| value.parse().unwrap())
        });
        line.unwrap_or_else(|| panic!("no {name} in {text}"))
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.kill();
        if std::thread::panicking() {
            let log = std::fs::read_to_string(self.log()).unwrap_or_default();
            eprintln!("{} logged:\n{log}", self.addr);
        }
        let _ = std::fs::remove_file(self.log());
    }
}

/// Polls until the condition holds, and panics on timeout.
pub fn await_true(what: &str, mut holds: impl FnMut() -> bool) {
    let end = Instant::now() + LIMIT;
    while !holds() {
        assert!(Instant::now() < end, "not within {LIMIT:?}: {what}");
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// Sends one request on the given connection and returns the status and JSON body.
pub fn exchange(stream: TcpStream, method: &str, path: &str, body: &[u8]) -> Option<(u16, Value)> {
    let (status, text) = exchange_text(stream, method, path, body)?;
    Some((status, serde_json::from_str(&text).ok()?))
}

fn exchange_text(
    mut stream: TcpStream,
    method: &str,
    path: &str,
    body: &[u8],
) -> Option<(u16, String)> {
    stream
        .set_read_timeout(Some(Duration::from_secs(20)))
        .ok()?;
    let head = format!(
        "{method} {path} HTTP/1.1\r\nhost: x\r\nconnection: close\r\ncontent-length: {}\r\n\r\n",
        body.len()
    );
    stream.write_all(head.as_bytes()).ok()?;
    // An oversized body may be rejected before it is fully sent.
    let _ = stream.write_all(body);
    let mut reader = BufReader::new(stream);
    let mut line = String::new();
    reader.read_line(&mut line).ok()?;
    let status = line.split(' ').nth(1)?.parse().ok()?;
    let mut length = 0;
    loop {
        line.clear();
        reader.read_line(&mut line).ok()?;
        let header = line.trim_end().to_lowercase();
        if header.is_empty() {
            break;
        }
        if let Some(value) = header.strip_prefix("content-length: ") {
            length = value.parse().ok()?;
        }
    }
    let mut response = vec![0; length];
    reader.read_exact(&mut response).ok()?;
    Some((status, String::from_utf8(response).ok()?))
}
