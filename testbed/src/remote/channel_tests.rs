//! Tests of the channel against a fake agent.
use super::*;
use tokio::io::DuplexStream;

/// A host whose connections are supplied by the test.
struct FakeHost {
    streams: tokio::sync::Mutex<mpsc::UnboundedReceiver<DuplexStream>>,
}

#[async_trait]
impl Host for FakeHost {
    async fn connect(&self) -> Result<Stream> {
        let next = self.streams.lock().await.recv().await;
        let stream = next.ok_or_else(|| Error::Failed("no more".into()))?;
        let (from, to) = tokio::io::split(stream);
        Ok(Stream {
            from: Box::new(from),
            to: Box::new(to),
            stderr: Arc::new(Mutex::new("no room for a log".into())),
        })
    }

    async fn deliver(&self, program: &Path) -> Result<PathBuf> {
        Ok(program.to_owned())
    }
}

/// The agent's side of a connection, which the test drives.
struct Agent {
    lines: BufReader<DuplexStream>,
}

impl Agent {
    /// Returns the next request other than a handshake or a heartbeat.
    async fn request(&mut self) -> Request {
        loop {
            let request = self.next().await;
            if request.id != 0 {
                return request;
            }
        }
    }

    /// Responds to the handshake.
    async fn greet(&mut self, pid: i32) {
        self.greet_as(pid, false).await;
    }

    async fn greet_as(&mut self, pid: i32, is_first: bool) {
        let hello = self.next().await;
        assert!(
            matches!(hello.command, AgentCommand::Hello { .. }),
            "{hello:?}"
        );
        let facts = Facts {
            version: VERSION,
            pid,
            boot: "one".into(),
            hostname: "a".into(),
            kernel: "6".into(),
            processor: "p".into(),
            cores: 1,
            memory_bytes: 1,
            root: true,
            free_bytes: 1,
            no_rules: None,
            no_shapes: None,
            no_clock: None,
            is_first,
        };
        self.reply(0, Ok(AgentResponse::Hello(facts))).await;
    }

    async fn next(&mut self) -> Request {
        let mut line = String::new();
        self.lines.read_line(&mut line).await.unwrap();
        serde_json::from_str(&line).unwrap()
    }

    async fn reply(
        &mut self,
        id: u64,
        response: std::result::Result<AgentResponse, ErrorResponse>,
    ) {
        let at_ns = 1;
        let mut line = serde_json::to_vec(&Reply {
            id,
            at_ns,
            response,
        })
        .unwrap();
        line.push(b'\n');
        self.lines.get_mut().write_all(&line).await.unwrap();
    }
}

fn agent() -> (Agent, DuplexStream) {
    let (agent_end, controller_end) = tokio::io::duplex(1 << 16);
    let lines = BufReader::new(agent_end);
    (Agent { lines }, controller_end)
}

const LIMIT: Duration = Duration::from_secs(10);

#[tokio::test]
async fn replies_are_matched_to_requests_in_any_order() {
    let (stream_sender, streams) = mpsc::unbounded_channel();
    let (mut agent, stream) = agent();
    stream_sender.send(stream).unwrap();
    let streams = tokio::sync::Mutex::new(streams);
    let fake = Arc::new(FakeHost { streams });
    let opening = Channel::open(NodeId::numbered(1), fake);
    let (channel, ()) = tokio::join!(opening, agent.greet(7));
    let channel = channel.unwrap();
    let responding = async {
        // The two requests may be sent in either order.
        let (mut clock, mut counters) = (agent.request().await, agent.request().await);
        if matches!(clock.command, AgentCommand::Counters) {
            (clock, counters) = (counters, clock);
        }
        agent.reply(counters.id, Ok(AgentResponse::Number(2))).await;
        let refusal = ErrorResponse::Failed("no room".into());
        agent.reply(clock.id, Err(refusal)).await;
    };
    let (clock_result, counters_result, ()) = tokio::join!(
        channel.call(AgentCommand::Clock, LIMIT),
        channel.call(AgentCommand::Counters, LIMIT),
        responding
    );
    assert_eq!(clock_result.unwrap_err().to_string(), "n1: no room");
    assert!(matches!(counters_result.unwrap(), AgentResponse::Number(2)));
}

#[tokio::test]
async fn a_lost_connection_is_restored_and_requests_are_resent() {
    let (stream_sender, streams) = mpsc::unbounded_channel();
    let (mut first, stream) = agent();
    stream_sender.send(stream).unwrap();
    let streams = tokio::sync::Mutex::new(streams);
    let fake = Arc::new(FakeHost { streams });
    let opening = Channel::open(NodeId::numbered(1), fake);
    let (channel, ()) = tokio::join!(opening, first.greet(7));
    let channel = channel.unwrap();
    channel.set_init_request(AgentCommand::HealLinks);
    let disconnect = async {
        first.request().await;
        drop(first);
        let (mut second, stream) = agent();
        stream_sender.send(stream).unwrap();
        // A replacement agent is initialized before it receives any other request.
        second.greet(8).await;
        let value = second.next().await;
        assert!(
            matches!(value.command, AgentCommand::HealLinks),
            "{value:?}"
        );
        second.reply(0, Ok(AgentResponse::Done)).await;
        let resent = second.request().await;
        second.reply(resent.id, Ok(AgentResponse::Number(5))).await;
        second
    };
    let (response, mut second) = tokio::join!(channel.call(AgentCommand::Clock, LIMIT), disconnect);
    assert!(matches!(response.unwrap(), AgentResponse::Number(5)));
    let gaps = channel.outages();
    assert!(gaps.len() == 1 && gaps[0].back.is_some(), "{gaps:?}");
    assert!(gaps[0].why.ends_with(AGENT_REPLACED), "{gaps:?}");
    assert_eq!(channel.agent(), Some(("one".into(), 8)));

    let disconnect = async {
        second.request().await;
        drop(second);
    };
    let try_request = channel.try_request(AgentCommand::Clock, Duration::from_millis(300));
    let (response, ()) = tokio::join!(try_request, disconnect);
    let error = response.unwrap_err().to_string();
    assert!(error.starts_with("n1: there is no connection"), "{error}");
}

#[tokio::test]
async fn closing_a_closed_channel_returns_immediately() {
    let (stream_sender, streams) = mpsc::unbounded_channel();
    let (mut agent, stream) = agent();
    stream_sender.send(stream).unwrap();
    let streams = tokio::sync::Mutex::new(streams);
    let opening = Channel::open(NodeId::numbered(1), Arc::new(FakeHost { streams }));
    let (channel, ()) = tokio::join!(opening, agent.greet(7));
    let channel = channel.unwrap();
    let responding = async {
        let last = agent.request().await;
        agent.reply(last.id, Ok(AgentResponse::Done)).await;
    };
    let (closed, ()) = tokio::join!(channel.close(AgentCommand::HealLinks, LIMIT), responding);
    closed.unwrap();
    // The agent no longer responds, so this succeeds only if it sends no request.
    channel.close(AgentCommand::HealLinks, LIMIT).await.unwrap();
}

#[tokio::test]
async fn a_startup_error_of_the_agent_is_reported_immediately() {
    let (stream_sender, streams) = mpsc::unbounded_channel();
    let (agent, stream) = agent();
    stream_sender.send(stream).unwrap();
    drop(agent);
    let streams = tokio::sync::Mutex::new(streams);
    let opened = Channel::open(NodeId::numbered(1), Arc::new(FakeHost { streams })).await;
    let error = opened.err().map(|error| error.to_string());
    assert_eq!(
        error.as_deref(),
        Some("n1: its agent failed to start: no room for a log")
    );
}

#[tokio::test(start_paused = true)]
async fn the_reconnect_timeout_counts_from_the_loss_of_the_connection() {
    let (stream_sender, streams) = mpsc::unbounded_channel();
    let (mut fake_agent, stream) = agent();
    stream_sender.send(stream).unwrap();
    let streams = tokio::sync::Mutex::new(streams);
    let opening = Channel::open(NodeId::numbered(1), Arc::new(FakeHost { streams }));
    let (channel, ()) = tokio::join!(opening, fake_agent.greet(7));
    let channel = channel.unwrap();
    drop(fake_agent);
    // Let the channel notice the loss first.
    tokio::time::sleep(INITIAL_BACKOFF).await;
    lock(&channel.shared.gaps)[0].lost -= RECONNECT_TIMEOUT;
    let sent_at = tokio::time::Instant::now();
    let error = channel.call(AgentCommand::Clock, LIMIT).await.unwrap_err();
    assert!(error.to_string().contains("there is no connection"));
    assert!(sent_at.elapsed() < LIMIT);
}

#[tokio::test]
async fn a_machine_that_has_discarded_the_run_can_no_longer_take_part() {
    let (stream_sender, streams) = mpsc::unbounded_channel();
    let (mut first, stream) = agent();
    stream_sender.send(stream).unwrap();
    let streams = tokio::sync::Mutex::new(streams);
    let opening = Channel::open(NodeId::numbered(1), Arc::new(FakeHost { streams }));
    let (channel, ()) = tokio::join!(opening, first.greet_as(7, true));
    let channel = channel.unwrap();
    drop(first);
    let (mut second, stream) = agent();
    stream_sender.send(stream).unwrap();
    second.greet_as(8, true).await;
    // Wait until the channel has processed the handshake.
    while lock(&channel.shared.lost).is_none() {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    let error = channel.call(AgentCommand::Clock, LIMIT).await.unwrap_err();
    assert_eq!(error.to_string(), format!("n1: {RUN_DISCARDED}"));
    assert!(channel.outages()[0].why.ends_with(RUN_DISCARDED));
    // The request to shut down is still allowed.
    let responding = async {
        let last = second.request().await;
        second.reply(last.id, Ok(AgentResponse::Done)).await;
    };
    let (closed, ()) = tokio::join!(channel.close(AgentCommand::Leave, LIMIT), responding);
    closed.unwrap();
}
