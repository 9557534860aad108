//! Real servers on loopback, for tests that need the whole program.

// Each test program uses a part of it.
#![allow(dead_code)]

pub use crate::ports::free_address;
use serde_json::Value;
use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

const TIMEOUT: Duration = Duration::from_secs(90);

pub fn strata(arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_strata"));
    command.env("HADOOP_USER_NAME", "strata");
    command.args(arguments).stdin(Stdio::null());
    command
}

pub fn serve(id: u64, data: &Path, client: SocketAddr, peers: &[SocketAddr]) -> Command {
    let mut command = strata(&["serve", "--id", &id.to_string(), "--data"]);
    let all: Vec<String> = (1..)
        .zip(peers)
        .map(|(id, peer)| format!("{id}={peer}"))
        .collect();
    command
        .arg(data)
        .args(["--client-listen", &client.to_string()])
        .args(["--peer-listen", &peers[id as usize - 1].to_string()])
        .args(["--peers", &all.join(",")]);
    command
}

/// A server that is killed when dropped.
pub struct Server {
    pub child: Child,
    pub client: SocketAddr,
    log: PathBuf,
}

impl Server {
    pub fn start(id: u64, data: &Path, peers: &[SocketAddr]) -> Self {
        Self::start_with(id, data, peers, &[])
    }

    pub fn start_with(id: u64, data: &Path, peers: &[SocketAddr], arguments: &[&str]) -> Self {
        let client = free_address();
        Self::spawn(serve(id, data, client, peers).args(arguments), data, client)
    }

    pub fn spawn(command: &mut Command, data: &Path, client: SocketAddr) -> Self {
        let log = data.with_extension("log");
        let child = command
            .stdout(Stdio::null())
            .stderr(File::create(&log).unwrap())
            .spawn()
            .unwrap();
        Self { child, client, log }
    }

    /// Sends a request and returns the response body if the status is 200.
    pub fn request(&self, head: &str, body: &str) -> Option<String> {
        let mut stream = TcpStream::connect(self.client).ok()?;
        stream.set_read_timeout(Some(TIMEOUT)).ok()?;
        let length = body.len();
        let request = format!(
            "{head} HTTP/1.1\r\nhost: x\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n{body}"
        );
        stream.write_all(request.as_bytes()).ok()?;
        let mut response = String::new();
        stream.read_to_string(&mut response).ok()?;
        let body = response
            .strip_prefix("HTTP/1.1 200")?
            .split_once("\r\n\r\n")?
            .1;
        Some(body.to_owned())
    }

    /// Retries a request until the status is 200.
    pub fn request_until_ok(&self, head: &str, body: Value) -> Value {
        let response = until(&format!("{head} {body}"), || {
            self.request(head, &body.to_string())
        });
        serde_json::from_str(&response).unwrap()
    }

    pub fn status(&self) -> Value {
        serde_json::from_str(&until("there is a status", || {
            self.request("GET /status", "")
        }))
        .unwrap()
    }

    pub fn put(&self, key: &str) {
        let body = format!(r#"{{"op":"put","key":"{key}","value":"kept"}}"#);
        until("the put succeeds", || self.request("POST /v1/kv", &body));
    }

    pub fn get(&self, key: &str) -> Option<String> {
        let body = format!(r#"{{"op":"get","key":"{key}"}}"#);
        let response = until("the get succeeds", || self.request("POST /v1/kv", &body));
        let response: Value = serde_json::from_str(&response).unwrap();
        response["value"].as_str().map(str::to_owned)
    }

    /// Waits for the cluster ID and returns it.
    pub fn cluster(&self) -> String {
        until("the cluster has an ID", || {
            let status: Value = serde_json::from_str(&self.request("GET /status", "")?).ok()?;
            status["cluster"].as_str().map(str::to_owned)
        })
    }

    pub fn await_log(&self, text: &str) {
        until(text, || {
            let log = fs::read_to_string(&self.log).ok()?;
            log.contains(text).then_some(())
        });
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // It may have exited already.
        let _ = self.child.kill();
        let _ = self.child.wait();
        if std::thread::panicking() {
            eprintln!(
                "{}:\n{}",
                self.log.display(),
                fs::read_to_string(&self.log).unwrap_or_default()
            );
        }
    }
}

pub fn until<T>(what: &str, condition: impl Fn() -> Option<T>) -> T {
    let end = Instant::now() + TIMEOUT;
    loop {
        if let Some(value) = condition() {
            return value;
        }
        assert!(Instant::now() < end, "timed out waiting for: {what}");
        std::thread::sleep(Duration::from_millis(10));
    }
}
