use super::*;
use checker::Ret;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

const DEADLINE: Duration = Duration::from_millis(400);

/// How the server treats a connection.
#[derive(Clone)]
enum Behavior {
    /// Responds to each request with these bytes.
    Respond(String),
    /// Reads a request, writes these bytes, and closes the connection.
    Close(String),
    /// Reads a request and never responds.
    Hang,
}

/// A server that counts its connections and requests.
struct Server {
    addr: SocketAddr,
    connections: Arc<AtomicUsize>,
    requests: Arc<AtomicUsize>,
}

impl Server {
    async fn start(behavior: Behavior) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = Self {
            addr: listener.local_addr().unwrap(),
            connections: Arc::default(),
            requests: Arc::default(),
        };
        let (connections, requests) = (server.connections.clone(), server.requests.clone());
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                connections.fetch_add(1, Ordering::SeqCst);
                tokio::spawn(serve_connection(stream, behavior.clone(), requests.clone()));
            }
        });
        server
    }

    fn client(&self) -> StrataClient {
        StrataClient::new(self.addr, Arc::new(Shards::new(1))).unwrap()
    }

    fn counts(&self) -> (usize, usize) {
        let count = |counter: &AtomicUsize| counter.load(Ordering::SeqCst);
        (count(&self.connections), count(&self.requests))
    }
}

async fn serve_connection(mut stream: TcpStream, behavior: Behavior, requests: Arc<AtomicUsize>) {
    while read_request(&mut stream).await.is_some() {
        requests.fetch_add(1, Ordering::SeqCst);
        match &behavior {
            Behavior::Respond(text) => stream.write_all(text.as_bytes()).await.unwrap(),
            Behavior::Close(text) => {
                stream.write_all(text.as_bytes()).await.unwrap();
                return;
            }
            Behavior::Hang => std::future::pending().await,
        }
    }
}

/// Returns the body of the next request, or `None` when the connection closes.
async fn read_request(stream: &mut TcpStream) -> Option<String> {
    let mut bytes = Vec::new();
    loop {
        let text = String::from_utf8_lossy(&bytes).to_lowercase();
        if let Some((head, body)) = text.split_once("\r\n\r\n") {
            let length = head
                .lines()
                .find_map(|l| l.strip_prefix("content-length: "));
            if body.len() >= length.map_or(0, |length| length.parse().unwrap()) {
                return Some(body.to_owned());
            }
        }
        let mut buffer = [0; 4096];
        match stream.read(&mut buffer).await {
            Ok(0) | Err(_) => return None,
            Ok(n) => bytes.extend_from_slice(&buffer[..n]),
        }
    }
}

fn write() -> Op {
    Op::Write {
        key: 1.into(),
        value: 2.into(),
    }
}

fn read() -> Op {
    Op::Read { key: 1.into() }
}

/// Formats an outcome as `ok <value>`, `fail <reason>` or `info <reason>`.
fn describe(outcome: Outcome) -> String {
    match outcome {
        Outcome::Ok(ret) => format!("ok {ret:?}"),
        Outcome::Fail(reason) => format!("fail {reason}"),
        Outcome::Info(reason) => format!("info {reason}"),
    }
}

/// Returns the outcomes of a write and a read against such a server, and checks that each is sent exactly once.
async fn outcomes(behavior: Behavior) -> (String, String) {
    let server = Server::start(behavior).await;
    let write_outcome = describe(server.client().invoke(&write(), DEADLINE).await);
    let read_outcome = describe(server.client().invoke(&read(), DEADLINE).await);
    assert_eq!(server.counts(), (2, 2), "nothing is retried");
    (write_outcome, read_outcome)
}

fn http(status: &str, body: &str) -> String {
    let length = body.len();
    format!("HTTP/1.1 {status}\r\ncontent-length: {length}\r\n\r\n{body}")
}

#[tokio::test]
async fn a_refused_connection_is_a_definite_failure() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let addr = listener.local_addr().unwrap();
    drop(listener);
    for op in [write(), read()] {
        let shards = Arc::new(Shards::new(1));
        let mut client = StrataClient::new(addr, shards).unwrap();
        let outcome = client.invoke(&op, DEADLINE).await;
        let text = describe(outcome);
        assert!(
            text.starts_with("fail connect: Connection refused"),
            "{text}"
        );
    }
}

#[tokio::test]
async fn a_connection_closed_without_a_response_leaves_a_write_unknown_and_fails_a_read() {
    let (write_outcome, read_outcome) = outcomes(Behavior::Close(String::new())).await;
    assert_eq!(
        write_outcome,
        "info broken: connection closed before message completed"
    );
    assert_eq!(
        read_outcome,
        "fail broken: connection closed before message completed"
    );
}

#[tokio::test]
async fn a_truncated_response_leaves_a_write_unknown_even_with_status_200() {
    let truncated_response = "HTTP/1.1 200 OK\r\ncontent-length: 100\r\n\r\n{\"value\":";
    let (write_outcome, read_outcome) =
        outcomes(Behavior::Close(truncated_response.to_owned())).await;
    assert!(
        write_outcome.starts_with("info broken: "),
        "{write_outcome}"
    );
    assert!(read_outcome.starts_with("fail broken: "), "{read_outcome}");
}

#[tokio::test]
async fn a_request_to_a_hung_server_times_out_at_the_deadline() {
    let start = tokio::time::Instant::now();
    let (write_outcome, read_outcome) = outcomes(Behavior::Hang).await;
    assert_eq!(
        (write_outcome.as_str(), read_outcome.as_str()),
        ("info timeout", "fail timeout")
    );
    assert!(start.elapsed() >= 2 * DEADLINE);
    assert!(start.elapsed() < 2 * DEADLINE + Duration::from_secs(5));
}

#[tokio::test]
async fn an_error_that_the_server_calls_definite_fails_with_its_code() {
    let (write_outcome, read_outcome) = outcomes(Behavior::Respond(http(
        "503 Service Unavailable",
        "{\"code\":\"no-leader\",\"definite\":true,\"message\":\"election on\"}",
    )))
    .await;
    assert_eq!(write_outcome, "fail no-leader: election on");
    assert_eq!(read_outcome, "fail no-leader: election on");
}

#[tokio::test]
async fn an_error_that_the_server_does_not_call_definite_leaves_a_write_unknown() {
    let (write_outcome, read_outcome) = outcomes(Behavior::Respond(http(
        "504 Gateway Timeout",
        "{\"code\":\"timeout\",\"definite\":false,\"message\":\"in 5 s\"}",
    )))
    .await;
    assert_eq!(write_outcome, "info timeout: in 5 s");
    assert_eq!(read_outcome, "fail timeout: in 5 s");
}

#[tokio::test]
async fn a_cas_that_found_another_value_fails() {
    let server = Server::start(Behavior::Respond(http(
        "409 Conflict",
        "{\"code\":\"cas-mismatch\",\"definite\":true,\"message\":\"holds 3\"}",
    )))
    .await;
    let cas = Op::Cas {
        key: 1.into(),
        from: 1.into(),
        to: 2.into(),
    };
    let outcome = server.client().invoke(&cas, DEADLINE).await;
    assert_eq!(outcome, Outcome::Fail(Reason::new("cas-mismatch: holds 3")));
}

#[tokio::test]
async fn a_response_that_is_not_json_leaves_a_write_unknown() {
    for response in [
        http("200 OK", "hello"),
        http("500 Internal Server Error", "hello"),
    ] {
        let (write_outcome, read_outcome) = outcomes(Behavior::Respond(response)).await;
        assert!(
            write_outcome.starts_with("info bad-answer: "),
            "{write_outcome}"
        );
        assert!(
            read_outcome.starts_with("fail bad-answer: "),
            "{read_outcome}"
        );
    }
}

#[tokio::test]
async fn a_redirect_is_not_followed() {
    let redirect_target = Server::start(Behavior::Respond(http("200 OK", ""))).await;
    let location = format!(
        "HTTP/1.1 307 Temporary Redirect\r\nlocation: http://{}/v1/kv\r\ncontent-length: 0\r\n\r\n",
        redirect_target.addr
    );
    let (write_outcome, read_outcome) = outcomes(Behavior::Respond(location)).await;
    assert_eq!(
        write_outcome,
        "info bad-answer: status 307 without a reason"
    );
    assert_eq!(read_outcome, "fail bad-answer: status 307 without a reason");
    assert_eq!(redirect_target.counts(), (0, 0));
}

#[tokio::test]
async fn one_connection_is_kept_until_it_is_dropped_on_purpose() {
    let server = Server::start(Behavior::Respond(http(
        "200 OK",
        "{\"value\":\"4\",\"index\":9}",
    )))
    .await;
    let mut client = server.client();
    for _ in 0..3 {
        let outcome = client.invoke(&read(), DEADLINE).await;
        assert_eq!(outcome, Outcome::Ok(Ret::Value(4.into())));
    }
    assert_eq!(server.counts(), (1, 3));
    client.disconnect();
    assert_eq!(
        client.invoke(&write(), DEADLINE).await,
        Outcome::Ok(Ret::Done)
    );
    assert_eq!(server.counts(), (2, 4));
}
