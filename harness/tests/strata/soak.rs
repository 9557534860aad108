//! A soak test of three servers with realistic clients: some disconnect early, some stay idle, and some send partial
//! requests. Servers are stopped or killed, and restarted. No acknowledged write may be lost or duplicated, and no
//! client may be rejected for overload.
//!
//! It runs for ten seconds in `cargo test`. `STRATA_SOAK=600 cargo test --test strata soak -- --nocapture` runs for
//! ten minutes and prints statistics. `STRATA_SOAK_SEED` reproduces the actions, but not their timing.

use crate::support::{LIMIT, Server, await_true, exchange};
use rand::{Rng, SeedableRng};
use rand_pcg::Pcg64Mcg;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

const SERVERS: usize = 3;
/// Each server's limit on open files, which leaves about 80 for clients.
const MAX_OPEN_FILES: u64 = 256;
/// Idle connections to each server: enough to fill all client slots.
const IDLE_CONNECTIONS: usize = 80;
const WRITERS: u64 = 4;
const ABORTING_CLIENTS: u64 = 2;

struct Soak {
    servers: Vec<SocketAddr>,
    seed: u64,
    stopped: AtomicBool,
    /// Counts of error responses, by code.
    responses: Mutex<BTreeMap<String, u64>>,
    acknowledged: AtomicU64,
    aborted: AtomicU64,
    max_idle_connections: AtomicU64,
    /// Longest time from the first attempt at a request to its success.
    longest_ms: AtomicU64,
}

impl Soak {
    fn rng(&self, actor: u64) -> Pcg64Mcg {
        Pcg64Mcg::seed_from_u64(self.seed ^ (actor << 32))
    }

    fn is_active(&self) -> bool {
        !self.stopped.load(Ordering::Relaxed)
    }

    fn pick(&self, rng: &mut Pcg64Mcg) -> SocketAddr {
        self.servers[(rng.next_u64() % SERVERS as u64) as usize]
    }

    /// Retries a request on random servers until it succeeds.
    fn request_until_ok(&self, rng: &mut Pcg64Mcg, path: &str, body: &Value) -> Value {
        let started_at = Instant::now();
        let body = body.to_string();
        loop {
            let stream = TcpStream::connect(self.pick(rng));
            let response = stream
                .ok()
                .and_then(|stream| exchange(stream, "POST", path, body.as_bytes()));
            let code = match response {
                Some((200, response)) => {
                    let took = started_at.elapsed().as_millis() as u64;
                    self.longest_ms.fetch_max(took, Ordering::Relaxed);
                    return response;
                }
                Some((_, error)) => error["code"].as_str().unwrap_or("no code").to_owned(),
                None => "no connection".to_owned(),
            };
            assert!(
                !["superseded", "overloaded", "bad-request"].contains(&code.as_str()),
                "{code} for {body}"
            );
            *self.responses.lock().unwrap().entry(code).or_default() += 1;
            assert!(
                started_at.elapsed() < LIMIT,
                "no success within {LIMIT:?}: {body}"
            );
            std::thread::sleep(Duration::from_millis(10));
        }
    }

    /// Increments this writer's key, exactly once per step despite retries. Returns the final count.
    fn write(&self, writer: u64) -> u64 {
        let mut rng = self.rng(writer);
        let client = match writer % 2 {
            0 => json!({"client": rng.next_u64()}),
            _ => {
                let opened = self.request_until_ok(&mut rng, "/v1/session", &json!({}));
                json!({"registered": opened["registered"]})
            }
        };
        let mut sequence = 0;
        while self.is_active() {
            sequence += 1;
            let mut session = client.clone();
            session["sequence"] = sequence.into();
            let add = json!({
                "op": "add", "key": format!("writer{writer}"), "amount": 1, "session": session
            });
            let response = self.request_until_ok(&mut rng, "/v1/kv", &add);
            assert_eq!(response["value"], json!(sequence.to_string()), "{add}");
            self.acknowledged.fetch_add(1, Ordering::Relaxed);
        }
        sequence
    }

    /// Repeatedly sends a whole or partial request and disconnects.
    fn abort_requests(&self, aborting_client: u64) {
        let mut rng = self.rng(100 + aborting_client);
        let body = json!({"op": "add", "key": "given-up", "amount": 1}).to_string();
        let length = body.len();
        let request =
            format!("POST /v1/kv HTTP/1.1\r\nhost: x\r\ncontent-length: {length}\r\n\r\n{body}");
        while self.is_active() {
            let Ok(mut stream) = TcpStream::connect(self.pick(&mut rng)) else {
                std::thread::sleep(Duration::from_millis(10));
                continue;
            };
            let sent = match rng.next_u64() % 4 {
                0 => rng.next_u64() as usize % request.len(),
                _ => request.len(),
            };
            // The server may be shutting down.
            let _ = stream.write_all(&request.as_bytes()[..sent]);
            self.aborted.fetch_add(1, Ordering::Relaxed);
            std::thread::sleep(Duration::from_millis(rng.next_u64() % 10));
        }
    }

    /// Holds idle connections, and replaces those that the servers close.
    fn hold_idle_connections(&self) {
        let mut rng = self.rng(200);
        let mut connections: Vec<(SocketAddr, TcpStream)> = Vec::new();
        while self.is_active() {
            connections.retain_mut(|(_, stream)| match stream.read(&mut [0; 1_024]) {
                Ok(bytes) => bytes > 0,
                Err(error) => error.kind() == std::io::ErrorKind::WouldBlock,
            });
            let server = self.pick(&mut rng);
            let open_to_server = connections.iter().filter(|(to, _)| *to == server).count();
            if open_to_server < IDLE_CONNECTIONS
                && let Ok(mut stream) = TcpStream::connect(server)
            {
                let message = match rng.next_u64() % 3 {
                    0 => "",
                    1 => "POST /v1/kv HTTP/1.1\r\nhost: x\r\ncontent-le",
                    _ => "GET /status HTTP/1.1\r\nhost: x\r\n\r\n",
                };
                let _ = stream.write_all(message.as_bytes());
                stream.set_nonblocking(true).unwrap();
                connections.push((server, stream));
                self.max_idle_connections
                    .fetch_max(connections.len() as u64, Ordering::Relaxed);
            }
            std::thread::sleep(Duration::from_millis(20));
        }
    }
}

/// Repeatedly stops or kills a server and restarts it. Returns the number of restarts.
fn restart(servers: &mut [Server], soak: &Soak, end: Instant, refused: &mut f64) -> u64 {
    let mut rng = soak.rng(300);
    let mut restarts = 0;
    while Instant::now() < end {
        std::thread::sleep(Duration::from_millis(500 + rng.next_u64() % 2_500));
        for server in servers.iter_mut() {
            assert!(
                server.is_running(),
                "a server exited unexpectedly; see its log"
            );
        }
        let server = &mut servers[(rng.next_u64() % SERVERS as u64) as usize];
        *refused += server.metric("strata_client_connections_refused_total");
        match rng.next_u64() % 2 {
            0 => server.kill(),
            _ => server.stop(),
        }
        std::thread::sleep(Duration::from_millis(rng.next_u64() % 1_000));
        server.start();
        await_true("the server comes back", || {
            server
                .status()
                .is_some_and(|status| status["phase"] == "serving")
        });
        restarts += 1;
    }
    restarts
}

#[test]
fn no_write_is_lost_and_no_client_is_rejected() {
    let number = |name: &str, default: u64| match std::env::var(name) {
        Ok(text) => text
            .parse()
            .unwrap_or_else(|_| panic!("{name}={text}: expected a number")),
        Err(_) => default,
    };
    let length = Duration::from_secs(number("STRATA_SOAK", 10));
    let args = ["--checkpoint-entries", "2000", "--segment-bytes", "1MiB"];
    let mut servers = Server::cluster(SERVERS, Some(MAX_OPEN_FILES), &args);
    servers.iter_mut().for_each(Server::start);
    servers[0].await_ready();
    let soak = Soak {
        servers: servers.iter().map(|server| server.addr).collect(),
        seed: number("STRATA_SOAK_SEED", 1),
        stopped: AtomicBool::new(false),
        responses: Mutex::default(),
        acknowledged: AtomicU64::new(0),
        aborted: AtomicU64::new(0),
        max_idle_connections: AtomicU64::new(0),
        longest_ms: AtomicU64::new(0),
    };
    let mut refused = 0.0;
    let (written, restarts) = std::thread::scope(|scope| {
        let writers: Vec<_> = (0..WRITERS)
            .map(|writer| {
                scope.spawn({
                    let soak = &soak;
                    move || soak.write(writer)
                })
            })
            .collect();
        for aborting_client in 0..ABORTING_CLIENTS {
            let soak = &soak;
            scope.spawn(move || soak.abort_requests(aborting_client));
        }
        scope.spawn(|| soak.hold_idle_connections());
        // The guard stops the other threads even if this one panics.
        let stop_guard = StopGuard(&soak.stopped);
        let restarts = restart(&mut servers, &soak, Instant::now() + length, &mut refused);
        drop(stop_guard);
        let written: Vec<u64> = writers
            .into_iter()
            .map(|writer| writer.join().expect("a writer was served"))
            .collect();
        (written, restarts)
    });

    for (writer, steps) in written.iter().enumerate() {
        for server in &servers {
            let (status, response) =
                server.kv(json!({"op": "get", "key": format!("writer{writer}")}));
            assert_eq!(
                (status, &response["value"]),
                (200, &json!(steps.to_string()))
            );
        }
    }
    let (_, left) = servers[0].kv(json!({"op": "get", "key": "given-up"}));
    let aborted = soak.aborted.load(Ordering::Relaxed);
    let applied: u64 = left["value"]
        .as_str()
        .map_or(0, |value| value.parse().unwrap());
    assert!(applied <= aborted, "{applied} of {aborted}");
    for server in &servers {
        await_true("no request is left waiting", || {
            server.metric("strata_requests_waiting") == 0.0
        });
        refused += server.metric("strata_client_connections_refused_total");
        let log = std::fs::read_to_string(server.log()).unwrap();
        assert!(!log.contains("ERROR") && !log.contains("panicked"), "{log}");
    }
    assert_eq!(
        refused, 0.0,
        "clients were rejected at the connection limit"
    );
    println!(
        "{length:?}, seed {}: {} writes acknowledged, {applied} of {aborted} applied whose clients had gone, up to {} \
         silent connections, {restarts} restarts; the slowest write took {} ms; retried after {:?}",
        soak.seed,
        soak.acknowledged.load(Ordering::Relaxed),
        soak.max_idle_connections.load(Ordering::Relaxed),
        soak.longest_ms.load(Ordering::Relaxed),
        soak.responses.lock().unwrap(),
    );
}

struct StopGuard<'a>(&'a AtomicBool);

impl Drop for StopGuard<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}
