//! Tests that every environment must pass. Each case gets a fresh environment of three nodes.

use crate::programs;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};
use testbed::{Environment, Error, LinkQuality, Network, Node, NodeId, ProcessState, Signal};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

pub type CaseResult = Result<(), Box<dyn std::error::Error + Send + Sync>>;

pub const TIMEOUT: Duration = Duration::from_secs(10);
/// Time after which a probe on a cut link counts as blocked.
const BLOCKED_TIMEOUT: Duration = Duration::from_millis(300);
pub const PORT: u16 = 7100;

macro_rules! ensure {
    ($condition:expr, $($message:tt)+) => {
        if !$condition {
            return Err(format!($($message)+).into());
        }
    };
}
pub(crate) use ensure;

pub async fn a_process_is_stopped_continued_and_killed(env: Arc<dyn Environment>) -> CaseResult {
    let node = &env.nodes()[0];
    let process = programs::start(&**node, programs::echo(&**node, PORT)).await?;
    ensure!(
        node.state(&process).await? == ProcessState::Running,
        "not running"
    );
    node.signal(&process, Signal::Stop).await?;
    node.await_state(&process, ProcessState::Stopped, TIMEOUT)
        .await?;
    node.signal(&process, Signal::Continue).await?;
    node.await_state(&process, ProcessState::Running, TIMEOUT)
        .await?;
    node.signal(&process, Signal::Stop).await?;
    node.signal(&process, Signal::Kill).await?;
    node.await_state(&process, ProcessState::Gone, TIMEOUT)
        .await?;
    let second_kill = node.signal(&process, Signal::Kill).await;
    ensure!(
        matches!(second_kill, Err(Error::Gone(_))),
        "signalled an exited process: {second_kill:?}"
    );
    Ok(())
}

pub async fn a_program_that_is_missing_is_named_in_the_error(
    env: Arc<dyn Environment>,
) -> CaseResult {
    let node = &env.nodes()[0];
    let mut program = programs::echo(&**node, PORT);
    program.path = "/does/not/exist".into();
    let error = node
        .spawn(&program)
        .await
        .err()
        .ok_or("it started")?
        .to_string();
    ensure!(
        error.contains("n1") && error.contains("/does/not/exist"),
        "{error}"
    );
    Ok(())
}

pub async fn a_client_reaches_a_node_and_is_refused_where_none_listens(
    env: Arc<dyn Environment>,
) -> CaseResult {
    let node = &env.nodes()[1];
    let address = env.client_addr(node.id(), PORT);
    await_refusal(address).await?;
    let process = programs::start(&**node, programs::echo(&**node, PORT)).await?;
    let mut stream = connect(address).await?;
    ensure!(echoes(&mut stream, b"hello", TIMEOUT).await?, "no response");
    node.signal(&process, Signal::Kill).await?;
    node.await_state(&process, ProcessState::Gone, TIMEOUT)
        .await?;
    let after = tokio::time::timeout(TIMEOUT, stream.read(&mut [0; 8])).await?;
    ensure!(
        !matches!(after, Ok(1..)),
        "a killed process responded: {after:?}"
    );
    await_refusal(address).await?;
    programs::start(&**node, programs::echo(&**node, PORT)).await?;
    let mut stream = connect(address).await?;
    ensure!(
        echoes(&mut stream, b"again", TIMEOUT).await?,
        "no response after the restart"
    );
    Ok(())
}

pub async fn a_cut_stops_one_direction_only(env: Arc<dyn Environment>) -> CaseResult {
    let network = network(&env)?;
    let (first, second) = (NodeId::new("n1"), NodeId::new("n2"));
    for (from, to) in [
        (&first, &second),
        (&second, &NodeId::controller()),
        (&NodeId::controller(), &first),
    ] {
        ensure!(
            network.probe(from, to, TIMEOUT).await?,
            "{from} to {to} before the cut"
        );
        ensure!(
            network.probe(to, from, TIMEOUT).await?,
            "{to} to {from} before the cut"
        );
        let before = network.counters(from, to).await?;
        network.cut(from, to).await?;
        network.cut(from, to).await?;
        ensure!(
            !network.probe(from, to, BLOCKED_TIMEOUT).await?,
            "{from} to {to} is not cut"
        );
        ensure!(
            network.probe(to, from, TIMEOUT).await?,
            "{to} to {from} was cut too"
        );
        let during = network.counters(from, to).await?;
        ensure!(
            during.passed == before.passed,
            "passed a cut: {before:?} {during:?}"
        );
        ensure!(
            during.cut > before.cut,
            "the cut was not counted: {during:?}"
        );
        network.restore(from, to).await?;
        ensure!(
            network.probe(from, to, TIMEOUT).await?,
            "{from} to {to} after mending"
        );
        let after = network.counters(from, to).await?;
        ensure!(after.passed > before.passed, "{after:?} after mending");
    }
    Ok(())
}

pub async fn heal_restores_every_link(env: Arc<dyn Environment>) -> CaseResult {
    let network = network(&env)?;
    let nodes: Vec<NodeId> = env.nodes().iter().map(|node| node.id().clone()).collect();
    for from in &nodes {
        for to in nodes.iter().filter(|to| *to != from) {
            network.cut(from, to).await?;
        }
    }
    ensure!(
        !network.probe(&nodes[0], &nodes[2], BLOCKED_TIMEOUT).await?,
        "not cut"
    );
    network.heal().await?;
    for from in &nodes {
        for to in nodes.iter().filter(|to| *to != from) {
            ensure!(
                network.probe(from, to, TIMEOUT).await?,
                "{from} to {to} after healing"
            );
        }
    }
    Ok(())
}

pub async fn an_established_connection_survives_a_cut_without_losing_a_byte(
    env: Arc<dyn Environment>,
) -> CaseResult {
    let network = network(&env)?;
    let (first, second) = (&env.nodes()[0], &env.nodes()[1]);
    programs::start(&**second, programs::echo(&**second, PORT)).await?;
    connect(env.client_addr(second.id(), PORT)).await?;
    let process = programs::start(
        &**first,
        programs::chat(&**first, first.route(second.id(), PORT)),
    )
    .await?;
    await_responses(&**first, 10).await?;
    for (from, to) in [(first.id(), second.id()), (second.id(), first.id())] {
        network.cut(from, to).await?;
        tokio::time::sleep(Duration::from_millis(100)).await;
        let count_after_cut = programs::responses(&**first).await.len();
        tokio::time::sleep(Duration::from_secs(1)).await;
        let count_later = programs::responses(&**first).await.len();
        ensure!(
            count_later == count_after_cut,
            "{} responses passed a cut link",
            count_later - count_after_cut
        );
        network.restore(from, to).await?;
        await_responses(&**first, count_later + 10).await?;
    }
    let responses = programs::responses(&**first).await;
    ensure!(
        responses.iter().copied().eq(0..responses.len() as u64),
        "out of step: {responses:?}"
    );
    ensure!(
        first.state(&process).await? == ProcessState::Running,
        "the chat program exited"
    );
    Ok(())
}

pub async fn a_resetting_cut_aborts_an_established_connection(
    env: Arc<dyn Environment>,
) -> CaseResult {
    let network = network(&env)?;
    let (first, second) = (&env.nodes()[0], &env.nodes()[1]);
    programs::start(&**second, programs::echo(&**second, PORT)).await?;
    connect(env.client_addr(second.id(), PORT)).await?;
    let chat = programs::chat(&**first, first.route(second.id(), PORT));
    let process = programs::start(&**first, chat).await?;
    await_responses(&**first, 10).await?;
    network.cut(first.id(), second.id()).await?;
    if network
        .reset_until_restored(first.id(), second.id())
        .await?
    {
        first
            .await_state(&process, ProcessState::Gone, Duration::from_secs(10))
            .await?;
    } else {
        ensure!(env.name() != "netns", "netns cannot reset connections");
    }
    Ok(())
}

pub async fn a_connection_opened_during_a_cut_waits_for_its_end(
    env: Arc<dyn Environment>,
) -> CaseResult {
    let network = network(&env)?;
    let node = &env.nodes()[2];
    let address = env.client_addr(node.id(), PORT);
    programs::start(&**node, programs::echo(&**node, PORT)).await?;
    connect(address).await?;
    network.cut(&NodeId::controller(), node.id()).await?;
    let attempt = tokio::spawn(async move {
        let mut stream = TcpStream::connect(address).await?;
        echoes(&mut stream, b"patience", 3 * TIMEOUT).await
    });
    tokio::time::sleep(BLOCKED_TIMEOUT).await;
    ensure!(
        !attempt.is_finished(),
        "a new connection went through a cut"
    );
    network.restore(&NodeId::controller(), node.id()).await?;
    ensure!(attempt.await??, "no response after the link was restored");
    Ok(())
}

pub async fn bulk_data_arrives_whole(env: Arc<dyn Environment>) -> CaseResult {
    let node = &env.nodes()[0];
    programs::start(&**node, programs::echo(&**node, PORT)).await?;
    let stream = connect(env.client_addr(node.id(), PORT)).await?;
    let (mut reader, mut writer) = stream.into_split();
    let sent: Vec<u8> = (0..8_000_000u32)
        .map(|at| (at ^ (at >> 11)) as u8)
        .collect();
    let copy = sent.clone();
    let sender = tokio::spawn(async move { writer.write_all(&copy).await.map(|()| writer) });
    let mut received = vec![0; sent.len()];
    tokio::time::timeout(3 * TIMEOUT, reader.read_exact(&mut received)).await??;
    sender.await??;
    ensure!(received == sent, "the bytes differ");
    Ok(())
}

pub async fn every_node_has_its_own_address_directory_and_name(
    env: Arc<dyn Environment>,
) -> CaseResult {
    let nodes = env.nodes();
    ensure!(nodes.len() == 3, "{} nodes", nodes.len());
    for (number, node) in nodes.iter().enumerate() {
        ensure!(
            node.id().as_str() == format!("n{}", number + 1),
            "named {}",
            node.id()
        );
        ensure!(
            node.dir().is_absolute() && (env.name() == "ssh" || node.dir().is_dir()),
            "{:?}",
            node.dir()
        );
        let same = nodes
            .iter()
            .filter(|other| other.addr() == node.addr())
            .count();
        ensure!(same == 1, "{same} nodes at {}", node.addr());
    }
    Ok(())
}

pub async fn a_node_in_namespaces_has_its_hostname_and_knows_the_others(
    env: Arc<dyn Environment>,
) -> CaseResult {
    if env.name() != "netns" {
        return Ok(());
    }
    let node = &env.nodes()[1];
    let process = programs::start(&**node, programs::name(&**node)).await?;
    node.await_state(&process, ProcessState::Gone, TIMEOUT)
        .await?;
    let printed = std::fs::read_to_string(node.dir().join("name.log"))?;
    ensure!(printed.starts_with("I am n2\n"), "{printed}");
    if Path::new("/etc/hosts").exists() {
        ensure!(printed.contains("10.88.0.3 n3"), "{printed}");
    }
    Ok(())
}

pub async fn a_file_is_written_to_a_node_and_read_back(env: Arc<dyn Environment>) -> CaseResult {
    let node = &env.nodes()[0];
    let directory = node.dir().join("conf");
    let path = directory.join("server.conf");
    ensure!(
        node.write(&path, b"early").await.is_err(),
        "a write into a missing directory succeeded"
    );
    node.create_dir(&directory).await?;
    node.write(&path, b"port = 7100 and more").await?;
    node.write(&path, b"port = 7100").await?;
    let all = node.read(&path, Some(0), 100).await?;
    ensure!(all == b"port = 7100", "{:?}", String::from_utf8_lossy(&all));
    ensure!(node.bytes(&directory).await? == 11, "wrong size");
    node.remove_dir(&directory).await?;
    Ok(())
}

pub async fn teardown_leaves_no_process(env: Arc<dyn Environment>) -> CaseResult {
    for node in env.nodes() {
        let process = programs::start(&**node, programs::echo(&**node, PORT)).await?;
        node.signal(&process, Signal::Stop).await?;
    }
    let directory = env.nodes()[0]
        .dir()
        .parent()
        .ok_or("no parent directory")?
        .to_owned();
    ensure!(
        programs::processes_of(&directory).len() >= 3,
        "nothing was running"
    );
    env.teardown().await?;
    ensure!(
        programs::processes_of(&directory).is_empty(),
        "processes are left"
    );
    env.teardown().await?;
    Ok(())
}

pub async fn a_slow_link_is_slow_or_refused_by_name(env: Arc<dyn Environment>) -> CaseResult {
    let network = network(&env)?;
    let (first, second) = (NodeId::new("n1"), NodeId::new("n2"));
    let quality = LinkQuality {
        delay: Duration::from_millis(200),
        ..LinkQuality::default()
    };
    match network.shape(&first, &second, quality).await {
        Err(Error::Unsupported(reason)) if env.name() == "loopback" => {
            ensure!(
                reason.contains("n1") && reason.contains("netns"),
                "{reason}"
            );
        }
        // A machine whose kernel lacks netem reports that.
        Err(Error::Unsupported(reason)) if env.name() == "ssh" => {
            ensure!(
                reason.contains("n1") && reason.contains("modprobe sch_netem"),
                "{reason}"
            );
        }
        shaped => {
            shaped?;
            let early = network
                .probe(&first, &second, Duration::from_millis(100))
                .await?;
            ensure!(!early, "200 ms of delay took less than 100 ms");
            ensure!(
                network.probe(&first, &second, TIMEOUT).await?,
                "nothing came through"
            );
            ensure!(
                network.probe(&second, &first, TIMEOUT).await?,
                "the reverse link was affected"
            );
            let lossy = LinkQuality {
                loss: 1.0,
                ..LinkQuality::default()
            };
            network.shape(&first, &second, lossy).await?;
            ensure!(
                !network.probe(&first, &second, BLOCKED_TIMEOUT).await?,
                "a probe arrived despite 100% loss"
            );
            let lost = network.counters(&first, &second).await?.lost;
            ensure!(lost > 0, "the loss was not counted");
            network.heal().await?;
            ensure!(
                network.probe(&first, &second, TIMEOUT).await?,
                "healing left it lossy"
            );
        }
    }
    Ok(())
}

fn network(env: &Arc<dyn Environment>) -> Result<Arc<dyn Network>, String> {
    env.network().ok_or_else(|| "no network".to_owned())
}

/// Connects once the program listens.
pub async fn connect(
    address: SocketAddr,
) -> Result<TcpStream, Box<dyn std::error::Error + Send + Sync>> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        if let Ok(mut stream) = TcpStream::connect(address).await {
            stream.set_nodelay(true)?;
            if echoes(&mut stream, b"?", TIMEOUT).await.unwrap_or(false) {
                return Ok(stream);
            }
        }
        if Instant::now() > deadline {
            return Err(format!("{address} does not respond").into());
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

async fn await_refusal(address: SocketAddr) -> CaseResult {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let attempt = TcpStream::connect(address).await;
        if attempt.is_err_and(|error| error.kind() == std::io::ErrorKind::ConnectionRefused) {
            return Ok(());
        }
        ensure!(Instant::now() < deadline, "{address} does not refuse");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

async fn await_responses(node: &dyn Node, count: usize) -> CaseResult {
    let deadline = Instant::now() + TIMEOUT;
    while programs::responses(node).await.len() < count {
        ensure!(Instant::now() < deadline, "fewer than {count} responses");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    Ok(())
}

pub async fn echoes(stream: &mut TcpStream, text: &[u8], limit: Duration) -> std::io::Result<bool> {
    stream.write_all(text).await?;
    let mut response = vec![0; text.len()];
    match tokio::time::timeout(limit, stream.read_exact(&mut response)).await {
        Ok(read) => read.map(|_| response == text),
        Err(_) => Ok(false),
    }
}
