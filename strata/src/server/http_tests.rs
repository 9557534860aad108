//! Tests of client connections, in which the test acts as the replica.

use super::super::clients::Timeouts;
use super::super::open_files::ConnectionLimits;
use super::*;
use crate::api::ApiResponse;
use crate::server::core::Job;
use crate::server::waiting::Reply;
use crate::types::ServerId;
use crate::types::ShardId;
use std::sync::mpsc::Receiver;
use std::time::Duration;
use std::time::Instant;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

const LONG: Duration = Duration::from_secs(600);
const SHORT: Duration = Duration::from_millis(30);
const LONG_TIMEOUTS: Timeouts = Timeouts {
    idle: LONG,
    head: LONG,
    body: LONG,
    response: LONG,
    min_idle: LONG,
};

/// The memory for request bodies, which holds one or two of [`LARGE_BODY`] bytes.
const BODY_BUDGET: usize = 250_000;
const LARGE_BODY: usize = 100_000;

struct TestServer {
    addr: std::net::SocketAddr,
    jobs: Receiver<(ShardId, Job)>,
    slots: Arc<Slots>,
    bodies: Arc<BodyBudget>,
}

async fn test_server(clients: usize, timeouts: Timeouts) -> TestServer {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let addr = listener.local_addr().unwrap();
    let connection_limits = ConnectionLimits {
        clients,
        refused: 2,
        peers: 1,
    };
    let port = ClientListener::new(listener, &connection_limits, timeouts);
    let slots = port.slots.clone();
    let shared = Arc::new(Shared::new(ServerId(1), &Layout::default()));
    shared.phase_done("replay", Instant::now(), "serving");
    let (sender, mut queues) = Jobs::new(1, 1);
    let jobs = queues.remove(0);
    let bodies = BodyBudget::new(BODY_BUDGET);
    tokio::spawn(serve(port, bodies.clone(), shared, sender, Arc::default()));
    TestServer {
        addr,
        jobs,
        slots,
        bodies,
    }
}

impl TestServer {
    async fn connect(&self) -> TcpStream {
        TcpStream::connect(self.addr).await.unwrap()
    }

    /// Returns the next request that reaches the replica.
    async fn request(&self) -> Reply {
        loop {
            match self.jobs.try_recv() {
                Ok((_, Job::Call(Input::Request { .. }, reply))) => return reply,
                Ok(_) => panic!("only requests are sent"),
                Err(_) => tokio::time::sleep(Duration::from_millis(1)).await,
            }
        }
    }

    async fn waiting(&self) -> u64 {
        let mut stream = self.connect().await;
        let metrics = exchange(
            &mut stream,
            "GET /metrics HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n",
        )
        .await;
        let line = metrics
            .lines()
            .find(|line| line.starts_with("strata_requests_waiting "))
            .unwrap();
        line.split(' ').nth(1).unwrap().parse().unwrap()
    }
}

fn get() -> String {
    post(r#"{"op":"get","key":"a"}"#)
}

fn post(body: &str) -> String {
    let length = body.len();
    format!("POST /v1/kv HTTP/1.1\r\nhost: x\r\ncontent-length: {length}\r\n\r\n{body}")
}

/// Sends `text` and reads until the server closes the connection.
async fn exchange(stream: &mut TcpStream, text: &str) -> String {
    stream.write_all(text.as_bytes()).await.unwrap();
    read_rest(stream).await
}

async fn read_rest(stream: &mut TcpStream) -> String {
    let mut response = Vec::new();
    // A connection reset also counts as the end.
    let _ = stream.read_to_end(&mut response).await;
    String::from_utf8(response).unwrap()
}

/// Waits until the condition holds.
async fn wait_until(mut condition: impl AsyncFnMut() -> bool) {
    let end = Instant::now() + Duration::from_secs(20);
    while !condition().await {
        assert!(Instant::now() < end, "timed out waiting for the condition");
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}

#[tokio::test]
async fn an_abandoned_request_counts_until_the_replica_drops_it() {
    let test_server = test_server(10, LONG_TIMEOUTS).await;
    let mut replies = Vec::new();
    for _ in 0..5 {
        let mut stream = test_server.connect().await;
        stream.write_all(get().as_bytes()).await.unwrap();
        replies.push(test_server.request().await);
    }
    // All clients have disconnected. Their requests count until the replica drops them.
    wait_until(async || replies.iter().all(Reply::is_abandoned)).await;
    assert_eq!(test_server.waiting().await, 5);
    replies.clear();
    assert_eq!(test_server.waiting().await, 0);
}

#[tokio::test]
async fn an_idle_connection_times_out_and_a_busy_one_does_not() {
    let test_server = test_server(
        10,
        Timeouts {
            idle: SHORT,
            head: SHORT,
            ..LONG_TIMEOUTS
        },
    )
    .await;
    for partial_request in ["", "POST /v1/kv HTTP/1.1\r\nhost:"] {
        let mut stream = test_server.connect().await;
        assert_eq!(
            exchange(&mut stream, partial_request).await,
            "",
            "after {partial_request:?}"
        );
    }
    let mut stream = test_server.connect().await;
    stream.write_all(get().as_bytes()).await.unwrap();
    let reply = test_server.request().await;
    // Wait much longer than the idle timeout.
    tokio::time::sleep(4 * SHORT).await;
    assert!(!reply.is_abandoned());
    reply.send(Ok(ApiResponse::default()));
    let response = read_rest(&mut stream).await;
    assert!(response.starts_with("HTTP/1.1 200"), "{response}");
    wait_until(async || test_server.slots.taken() == 0).await;
}

#[tokio::test]
async fn an_incomplete_body_and_an_unread_response_time_out() {
    let test_server = test_server(
        10,
        Timeouts {
            body: SHORT,
            response: SHORT,
            ..LONG_TIMEOUTS
        },
    )
    .await;
    let mut stream = test_server.connect().await;
    let partial_request = "POST /v1/kv HTTP/1.1\r\nhost: x\r\ncontent-length: 50\r\n\r\n{";
    let response = exchange(&mut stream, partial_request).await;
    assert!(response.starts_with("HTTP/1.1 408"), "{response}");
    assert!(
        response.contains("did not arrive") && response.contains(r#""definite":true"#),
        "{response}"
    );

    let mut stream = test_server.connect().await;
    stream.write_all(get().as_bytes()).await.unwrap();
    let value = Some("x".repeat(32 << 20));
    let response = ApiResponse {
        value,
        ..ApiResponse::default()
    };
    test_server.request().await.send(Ok(response));
    // The client reads nothing, and the response does not fit in its socket buffers.
    wait_until(async || test_server.slots.taken() == 0).await;
    assert!(read_rest(&mut stream).await.len() < 32 << 20);
}

#[tokio::test]
async fn a_declared_length_above_the_limit_is_refused_before_the_body_arrives() {
    let test_server = test_server(10, LONG_TIMEOUTS).await;
    for length in [MAX_BODY + 1, 1 << 40] {
        let head = format!("POST /v1/kv HTTP/1.1\r\nhost: x\r\ncontent-length: {length}\r\n\r\n");
        let response = exchange(&mut test_server.connect().await, &head).await;
        assert!(response.starts_with("HTTP/1.1 413"), "{response}");
    }
}

#[tokio::test]
async fn stalled_uploads_stay_within_the_budget_and_give_way_to_other_requests() {
    let test_server = test_server(30, LONG_TIMEOUTS).await;
    let put = post(&format!(
        r#"{{"op":"put","key":"a","value":"{}"}}"#,
        "v".repeat(LARGE_BODY)
    ));
    let mut stalled = Vec::new();
    for _ in 0..10 {
        let mut stream = test_server.connect().await;
        // This fails if the upload has already been cancelled.
        let _ = stream.write_all(&put.as_bytes()[..LARGE_BODY]).await;
        stalled.push(stream);
    }
    let mut responses: futures::stream::FuturesUnordered<_> =
        stalled.iter_mut().map(read_rest).collect();
    for _ in 0..8 {
        let response = responses.next().await.unwrap();
        assert!(response.starts_with("HTTP/1.1 503"), "{response}");
        assert!(response.contains(r#""definite":true"#), "{response}");
    }
    assert!(test_server.bodies.used_bytes() <= BODY_BUDGET);

    for request in [get(), put] {
        let mut stream = test_server.connect().await;
        stream.write_all(request.as_bytes()).await.unwrap();
        test_server.request().await.send(Ok(ApiResponse::default()));
        let mut head = [0; 12];
        stream.read_exact(&mut head).await.unwrap();
        assert_eq!(&head, b"HTTP/1.1 200");
    }
    drop(responses);
    drop(stalled);
    wait_until(async || test_server.bodies.used_bytes() == 0).await;
}

#[tokio::test]
async fn the_longest_idle_connection_is_evicted_when_all_slots_are_taken() {
    let min_idle = Duration::ZERO;
    let test_server = test_server(
        2,
        Timeouts {
            min_idle,
            ..LONG_TIMEOUTS
        },
    )
    .await;
    let mut streams = Vec::new();
    for _ in 0..2 {
        let mut stream = test_server.connect().await;
        stream.write_all(get().as_bytes()).await.unwrap();
        streams.push((stream, test_server.request().await));
    }
    let (mut second, second_reply) = streams.pop().unwrap();
    let (mut first, first_reply) = streams.pop().unwrap();

    // Both connections are busy, so neither is evicted and the third is rejected.
    let mut third = test_server.connect().await;
    let refused = exchange(&mut third, &get()).await;
    assert!(refused.starts_with("HTTP/1.1 503"), "{refused}");
    let body = refused.split("\r\n\r\n").nth(1).unwrap();
    let error: ApiError = serde_json::from_str(body).unwrap();
    assert_eq!((error.code.as_str(), error.definite), ("overloaded", true));
    assert_eq!(
        test_server
            .slots
            .refused
            .load(std::sync::atomic::Ordering::Relaxed),
        1
    );

    // The first gets its response and becomes idle, so a fourth evicts it and is served.
    first_reply.send(Ok(ApiResponse::default()));
    let mut head = [0; 12];
    first.read_exact(&mut head).await.unwrap();
    assert_eq!(&head, b"HTTP/1.1 200");
    wait_until(async || test_server.slots.has_idle_connection()).await;
    let mut fourth = test_server.connect().await;
    fourth.write_all(get().as_bytes()).await.unwrap();
    let fourth_reply = test_server.request().await;
    // The first connection was closed after its complete response.
    assert!(read_rest(&mut first).await.ends_with('}'));
    fourth_reply.send(Ok(ApiResponse::default()));
    fourth.read_exact(&mut head).await.unwrap();
    assert_eq!(&head, b"HTTP/1.1 200");

    second_reply.send(Ok(ApiResponse::default()));
    second.read_exact(&mut head).await.unwrap();
    assert_eq!(&head, b"HTTP/1.1 200");
}
