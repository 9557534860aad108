//! Clients as they come, in front of a replica that this test plays.

use super::super::clients::Patience;
use super::super::open_files::Shares;
use super::*;
use crate::api::Answer;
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
const PATIENT: Patience = Patience {
    idle: LONG,
    head: LONG,
    body: LONG,
    answer: LONG,
    least: LONG,
};

struct Served {
    addr: std::net::SocketAddr,
    jobs: Receiver<(ShardId, Job)>,
    places: Arc<Places>,
}

async fn served(clients: usize, patience: Patience) -> Served {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let addr = listener.local_addr().unwrap();
    let shares = Shares {
        clients,
        refused: 2,
        peers: 1,
    };
    let port = Port::new(listener, &shares, patience);
    let places = port.places.clone();
    let shared = Arc::new(Shared::new(ServerId(1), &Layout::default()));
    shared.phase_done("replay", Instant::now(), "serving");
    let (sender, mut queues) = Jobs::new(1, 1);
    let jobs = queues.remove(0);
    tokio::spawn(serve(port, shared, sender, Arc::default()));
    Served { addr, jobs, places }
}

impl Served {
    async fn connect(&self) -> TcpStream {
        TcpStream::connect(self.addr).await.unwrap()
    }

    /// The next request that reaches the replica.
    async fn request(&self) -> Reply {
        loop {
            match self.jobs.try_recv() {
                Ok((_, Job::Asked(Input::Request { .. }, reply))) => return reply,
                Ok(_) => panic!("only requests are sent"),
                Err(_) => tokio::time::sleep(Duration::from_millis(1)).await,
            }
        }
    }

    async fn waiting(&self) -> u64 {
        let mut stream = self.connect().await;
        let metrics = ask(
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

/// Sends this and reads until the server closes the connection.
async fn ask(stream: &mut TcpStream, text: &str) -> String {
    stream.write_all(text.as_bytes()).await.unwrap();
    rest(stream).await
}

async fn rest(stream: &mut TcpStream) -> String {
    let mut answer = Vec::new();
    // A reset is an end too.
    let _ = stream.read_to_end(&mut answer).await;
    String::from_utf8(answer).unwrap()
}

/// Waits until it holds.
async fn until(mut holds: impl AsyncFnMut() -> bool) {
    let end = Instant::now() + Duration::from_secs(20);
    while !holds().await {
        assert!(Instant::now() < end, "it never holds");
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}

#[tokio::test]
async fn a_client_that_gives_up_counts_until_the_replica_knows_and_no_longer() {
    let served = served(10, PATIENT).await;
    let mut replies = Vec::new();
    for _ in 0..5 {
        let mut stream = served.connect().await;
        stream.write_all(get().as_bytes()).await.unwrap();
        replies.push(served.request().await);
    }
    // All have hung up by now: what is held for them can go, and is counted until it does.
    until(async || replies.iter().all(Reply::is_abandoned)).await;
    assert_eq!(served.waiting().await, 5);
    replies.clear();
    assert_eq!(served.waiting().await, 0);
}

#[tokio::test]
async fn a_connection_that_lets_wait_is_closed_and_one_that_is_worked_on_is_not() {
    let served = served(
        10,
        Patience {
            idle: SHORT,
            head: SHORT,
            ..PATIENT
        },
    )
    .await;
    for begun in ["", "POST /v1/kv HTTP/1.1\r\nhost:"] {
        let mut stream = served.connect().await;
        assert_eq!(ask(&mut stream, begun).await, "", "after {begun:?}");
    }
    let mut stream = served.connect().await;
    stream.write_all(get().as_bytes()).await.unwrap();
    let reply = served.request().await;
    // Much longer than an idle client would have.
    tokio::time::sleep(4 * SHORT).await;
    assert!(!reply.is_abandoned());
    reply.send(Ok(Answer::default()));
    let answer = rest(&mut stream).await;
    assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
    until(async || served.places.taken() == 0).await;
}

#[tokio::test]
async fn half_a_body_is_answered_and_half_an_answer_ends() {
    let served = served(
        10,
        Patience {
            body: SHORT,
            answer: SHORT,
            ..PATIENT
        },
    )
    .await;
    let mut stream = served.connect().await;
    let begun = "POST /v1/kv HTTP/1.1\r\nhost: x\r\ncontent-length: 50\r\n\r\n{";
    let answer = ask(&mut stream, begun).await;
    assert!(answer.starts_with("HTTP/1.1 408"), "{answer}");
    assert!(
        answer.contains("did not arrive") && answer.contains(r#""definite":true"#),
        "{answer}"
    );

    let mut stream = served.connect().await;
    stream.write_all(get().as_bytes()).await.unwrap();
    let value = Some("x".repeat(32 << 20));
    let answer = Answer {
        value,
        ..Answer::default()
    };
    served.request().await.send(Ok(answer));
    // The client reads nothing, and its buffers are smaller than that.
    until(async || served.places.taken() == 0).await;
    assert!(rest(&mut stream).await.len() < 32 << 20);
}

#[tokio::test]
async fn when_all_places_are_taken_the_longest_idle_client_makes_room() {
    let least = Duration::ZERO;
    let served = served(2, Patience { least, ..PATIENT }).await;
    let mut streams = Vec::new();
    for _ in 0..2 {
        let mut stream = served.connect().await;
        stream.write_all(get().as_bytes()).await.unwrap();
        streams.push((stream, served.request().await));
    }
    let (mut second, second_reply) = streams.pop().unwrap();
    let (mut first, first_reply) = streams.pop().unwrap();

    // Both are worked on: nobody makes room, and the third is told so.
    let mut third = served.connect().await;
    let refused = ask(&mut third, &get()).await;
    assert!(refused.starts_with("HTTP/1.1 503"), "{refused}");
    let body = refused.split("\r\n\r\n").nth(1).unwrap();
    let error: ApiError = serde_json::from_str(body).unwrap();
    assert_eq!((error.code.as_str(), error.definite), ("overloaded", true));
    assert_eq!(
        served
            .places
            .refused
            .load(std::sync::atomic::Ordering::Relaxed),
        1
    );

    // The first has its answer and is idle: a fourth takes its place, and is served.
    first_reply.send(Ok(Answer::default()));
    let mut head = [0; 12];
    first.read_exact(&mut head).await.unwrap();
    assert_eq!(&head, b"HTTP/1.1 200");
    until(async || served.places.is_anybody_idle()).await;
    let mut fourth = served.connect().await;
    fourth.write_all(get().as_bytes()).await.unwrap();
    let fourth_reply = served.request().await;
    // Its connection is at its end, after all of the answer.
    assert!(rest(&mut first).await.ends_with('}'));
    fourth_reply.send(Ok(Answer::default()));
    fourth.read_exact(&mut head).await.unwrap();
    assert_eq!(&head, b"HTTP/1.1 200");

    second_reply.send(Ok(Answer::default()));
    second.read_exact(&mut head).await.unwrap();
    assert_eq!(&head, b"HTTP/1.1 200");
}
