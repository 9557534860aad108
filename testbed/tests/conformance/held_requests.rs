//! Tests of [`Network::hold_requests`] with real sockets. A program on n1 repeats a request to a server in this process
//! until it gets a response. Environments other than `netns` must refuse.

use crate::cases::{CaseResult, TIMEOUT, ensure};
use crate::programs;
use std::sync::Arc;
use std::time::{Duration, Instant};
use testbed::{Environment, Error, HeldRequests, Network, NodeId, ProcessState, Signal};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::time::{sleep, timeout};

/// Time for which the server stalls after a request's first byte, so that a large request fills its window.
const SERVER_STALL: Duration = Duration::from_millis(100);

/// What the server observes on a connection.
#[derive(Debug, PartialEq)]
enum Event {
    Request {
        attempt: u8,
        is_intact: bool,
    },
    /// The connection was reset. Connections are numbered in the order of their attempts.
    Reset {
        attempt: u8,
    },
}

/// How a test ends the hold.
enum Ending {
    Release,
    Heal,
    ReleaseWhileCut,
}

pub async fn a_held_request_arrives_after_a_newer_one(env: Arc<dyn Environment>) -> CaseResult {
    hold_and_deliver(env, 101, Ending::Release).await
}

pub async fn a_held_request_of_two_megabytes_arrives_whole(
    env: Arc<dyn Environment>,
) -> CaseResult {
    hold_and_deliver(env, 2 << 20, Ending::Release).await
}

pub async fn a_held_request_is_released_by_heal(env: Arc<dyn Environment>) -> CaseResult {
    hold_and_deliver(env, 101, Ending::Heal).await
}

pub async fn a_held_request_does_not_cross_a_cut(env: Arc<dyn Environment>) -> CaseResult {
    hold_and_deliver(env, 101, Ending::ReleaseWhileCut).await
}

async fn hold_and_deliver(env: Arc<dyn Environment>, bytes: usize, ending: Ending) -> CaseResult {
    let network = env.network().ok_or("no network")?;
    let node = &*env.nodes()[0];
    let (from, to) = (node.id(), &NodeId::controller());
    match network.hold_requests(from, to, 100).await {
        Err(Error::Unsupported(reason)) if env.name() != "netns" => {
            ensure!(reason.contains("netns"), "{reason}");
            return Ok(network.release_requests(from, to).await?);
        }
        armed => armed?,
    }
    ensure!(network.held_requests(from, to).is_capturing, "not armed");
    ensure!(network.probe(from, to, TIMEOUT).await?, "a probe was held");

    let listener = TcpListener::bind(node.route(to, 0)).await?;
    let client = programs::retry(node, listener.local_addr()?, bytes);
    let (observer, mut events) = unbounded_channel();
    tokio::spawn(serve(listener, bytes, observer));
    let process = programs::start(node, client.clone()).await?;

    let first = timeout(TIMEOUT, events.recv()).await?;
    let held = await_status(&*network, from, to, |held| !held.is_capturing).await?;
    let attempts = u8::try_from(held.connections)?;
    ensure!((1..=4).contains(&attempts), "{held:?}");
    ensure!(held.bytes == held.connections * bytes as u64, "{held:?}");
    ensure!(
        first == Some(intact(attempts)),
        "{first:?} came first, with {held:?}"
    );
    await_log(
        &client.log,
        &("ConnectionReset\n".repeat(attempts.into()) + "ok\n"),
    )
    .await?;

    node.signal(&process, Signal::Kill).await?;
    node.await_state(&process, ProcessState::Gone, TIMEOUT)
        .await?;
    ensure!(
        events.is_empty(),
        "{:?} before the release",
        events.try_recv()
    );
    match ending {
        Ending::Release => network.release_requests(from, to).await?,
        Ending::Heal => network.heal().await?,
        Ending::ReleaseWhileCut => {
            network.cut(from, to).await?;
            network.release_requests(from, to).await?;
        }
    }
    let ended = await_status(&*network, from, to, |held| !held.is_delivering).await?;
    let mut expected: Vec<Event> = (0..attempts)
        .map(|attempt| Event::Reset { attempt })
        .collect();
    if matches!(ending, Ending::ReleaseWhileCut) {
        ensure!(ended.delivered_bytes == 0 && events.is_empty(), "{ended:?}");
        network.restore(from, to).await?;
    } else {
        ensure!(ended.delivered_bytes == held.bytes, "{ended:?}");
        expected.extend((0..attempts).map(intact));
    }
    while !expected.is_empty() {
        let event = timeout(TIMEOUT, events.recv())
            .await?
            .ok_or("the server stopped")?;
        let index = expected.iter().position(|candidate| *candidate == event);
        expected.remove(index.ok_or_else(|| format!("got {event:?}, expected {expected:?}"))?);
    }
    Ok(())
}

fn intact(attempt: u8) -> Event {
    Event::Request {
        attempt,
        is_intact: true,
    }
}

/// Responds to one request of `bytes` on each connection, and then waits for the connection to end.
async fn serve(listener: TcpListener, bytes: usize, observer: UnboundedSender<Event>) {
    for attempt in 0..u8::MAX {
        let (mut stream, _) = listener.accept().await.expect("accept a connection");
        let observer = observer.clone();
        tokio::spawn(async move {
            let exchange = async {
                let mut request = vec![stream.read_u8().await?; bytes];
                sleep(SERVER_STALL).await;
                stream.read_exact(&mut request[1..]).await?;
                let is_intact = request == programs::request(attempt, bytes);
                let _ = observer.send(Event::Request { attempt, is_intact });
                stream.write_u8(attempt).await?;
                stream.read_u8().await
            };
            if exchange
                .await
                .is_err_and(|error| error.kind() == std::io::ErrorKind::ConnectionReset)
            {
                let _ = observer.send(Event::Reset { attempt });
            }
        });
    }
}

async fn await_log(path: &std::path::Path, expected: &str) -> CaseResult {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let log = std::fs::read_to_string(path)?;
        if log == expected {
            return Ok(());
        }
        ensure!(Instant::now() < deadline, "the sender logged {log:?}");
        sleep(Duration::from_millis(5)).await;
    }
}

async fn await_status(
    network: &dyn Network,
    from: &NodeId,
    to: &NodeId,
    condition: impl Fn(&HeldRequests) -> bool,
) -> Result<HeldRequests, String> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let held = network.held_requests(from, to);
        if condition(&held) {
            return Ok(held);
        }
        ensure!(Instant::now() < deadline, "stuck at {held:?}");
        sleep(Duration::from_millis(5)).await;
    }
}
