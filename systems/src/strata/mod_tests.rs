use super::*;
use async_trait::async_trait;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use strata::api::Status;
use testbed::{Network, ProcessState, Signal};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

/// Fake nodes that record the programs they are asked to run, each with a fake status server.
pub(super) struct FakeCluster {
    root: tempfile::TempDir,
    nodes: Vec<Arc<dyn Node>>,
    pub(super) fakes: Vec<Arc<FakeNode>>,
    addrs: Vec<SocketAddr>,
}

pub(super) struct FakeNode {
    id: NodeId,
    dir: PathBuf,
    state: Mutex<ProcessState>,
    /// If set, a started program exits immediately and leaves this text in its log.
    exit_message: Mutex<Option<&'static str>>,
    pub(super) programs: Mutex<Vec<Program>>,
    signals: Mutex<Vec<Signal>>,
    status: Mutex<Option<Status>>,
    /// Error responses for admin requests, used from last to first. After that, the server responds with 200.
    pub(super) refusals: Mutex<Vec<(u16, &'static str)>>,
    /// The admin requests received so far.
    pub(super) requests: Mutex<Vec<String>>,
}

impl FakeCluster {
    pub(super) async fn new(n: usize) -> Arc<Self> {
        let root = tempfile::tempdir().unwrap();
        let (mut fakes, mut addrs) = (Vec::new(), Vec::new());
        for i in 1..=n {
            let dir = root.path().join(format!("n{i}"));
            fs::create_dir(&dir).unwrap();
            let node = Arc::new(FakeNode {
                id: NodeId::new(format!("n{i}")),
                dir,
                state: Mutex::new(ProcessState::Running),
                exit_message: Mutex::default(),
                programs: Mutex::default(),
                signals: Mutex::default(),
                status: Mutex::default(),
                refusals: Mutex::default(),
                requests: Mutex::default(),
            });
            addrs.push(serve_status(node.clone()).await);
            fakes.push(node);
        }
        let nodes = fakes.iter().map(|node| node.clone() as Arc<dyn Node>);
        Arc::new(Self {
            nodes: nodes.collect(),
            root,
            fakes,
            addrs,
        })
    }

    /// Sets up strata on all nodes without starting it.
    pub(super) async fn strata(self: &Arc<Self>, settings: &[(&str, &str)]) -> Strata {
        let binary = self.root.path().join("strata");
        fs::write(&binary, "#!/bin/sh\n").unwrap();
        fs::set_permissions(&binary, fs::Permissions::from_mode(0o755)).unwrap();
        let settings = settings.iter().map(|(k, v)| (k.to_string(), v.to_string()));
        let strata = Strata::new(Options {
            binary: Some(binary),
            settings: settings.collect(),
            ..Options::default()
        })
        .unwrap();
        strata.setup(self.clone()).await.unwrap();
        strata
    }

    pub(super) fn set_status(&self, i: usize, role: &str, leader: Option<&str>, commit: u64) {
        *self.fakes[i - 1].status.lock() = Some(Status {
            name: format!("n{i}"),
            role: role.into(),
            leader: leader.map(str::to_owned),
            commit,
            ..Status::default()
        });
    }
}

/// Serves admin and status requests. Closes the connection on a status request if the node has no status.
async fn serve_status(node: Arc<FakeNode>) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let addr = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let request = read_request(&mut stream).await;
            if let Some(rest) = request.strip_prefix("POST ") {
                let path = rest.split(' ').next().unwrap();
                let body = request.rsplit("\r\n\r\n").next().unwrap();
                node.requests.lock().push(format!("{path} {body}"));
                let refusal = node.refusals.lock().pop();
                let (code, body) = refusal.unwrap_or((200, "{}"));
                let head = format!(
                    "HTTP/1.1 {code} X\r\ncontent-length: {}\r\n\r\n",
                    body.len()
                );
                let _ = stream.write_all((head + body).as_bytes()).await;
                continue;
            }
            let status = node.status.lock().clone();
            if let Some(status) = status {
                let body = serde_json::to_string(&status).unwrap();
                let head = format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n", body.len());
                let _ = stream.write_all((head + &body).as_bytes()).await;
            }
        }
    });
    addr
}

/// Reads the head and body of a request, or as much as arrives.
async fn read_request(stream: &mut tokio::net::TcpStream) -> String {
    let mut text = String::new();
    loop {
        let mut bytes = [0; 2048];
        let read = stream.read(&mut bytes).await.unwrap_or_default();
        text += &String::from_utf8_lossy(&bytes[..read]);
        if let Some((head, body)) = text.split_once("\r\n\r\n") {
            let length = head
                .lines()
                .find_map(|line| line.strip_prefix("content-length: "));
            let length = length.map_or(0, |length| length.parse().unwrap());
            if body.len() >= length {
                return text;
            }
        }
        if read == 0 {
            return text;
        }
    }
}

#[async_trait]
impl Node for FakeNode {
    fn id(&self) -> &NodeId {
        &self.id
    }

    fn addr(&self) -> IpAddr {
        Ipv4Addr::new(10, 0, 0, self.id.as_str()[1..].parse().unwrap()).into()
    }

    fn dir(&self) -> &Path {
        &self.dir
    }

    fn route(&self, peer: &NodeId, port: u16) -> SocketAddr {
        let last = peer.as_str()[1..].parse().unwrap();
        (Ipv4Addr::new(10, 0, 0, last), port).into()
    }

    async fn spawn(&self, program: &Program) -> testbed::Result<Process> {
        self.programs.lock().push(program.clone());
        if let Some(log_text) = *self.exit_message.lock() {
            fs::write(&program.log, log_text).unwrap();
            *self.state.lock() = ProcessState::Gone;
        } else {
            *self.state.lock() = ProcessState::Running;
        }
        Ok(Process {
            node: self.id.clone(),
            pid: 77,
            started: 770,
        })
    }

    async fn signal(&self, _process: &Process, signal: Signal) -> testbed::Result<()> {
        self.signals.lock().push(signal);
        *self.state.lock() = ProcessState::Gone;
        Ok(())
    }

    async fn state(&self, _process: &Process) -> testbed::Result<ProcessState> {
        Ok(*self.state.lock())
    }

    async fn await_state(
        &self,
        process: &Process,
        state: ProcessState,
        _limit: Duration,
    ) -> testbed::Result<std::time::Instant> {
        assert_eq!(self.state(process).await?, state);
        Ok(std::time::Instant::now())
    }
}

#[async_trait]
impl Environment for FakeCluster {
    fn name(&self) -> &'static str {
        "stage"
    }

    fn nodes(&self) -> &[Arc<dyn Node>] {
        &self.nodes
    }

    fn network(&self) -> Option<Arc<dyn Network>> {
        None
    }

    fn client_addr(&self, node: &NodeId, port: u16) -> SocketAddr {
        assert_eq!(port, CLIENT_PORT);
        let position = self.nodes.iter().position(|other| other.id() == node);
        self.addrs[position.unwrap()]
    }

    async fn teardown(&self) -> testbed::Result<()> {
        Ok(())
    }
}

fn refusal(result: Result<Strata>) -> String {
    result.err().unwrap().to_string()
}

#[test]
fn a_missing_or_non_executable_program_is_reported() {
    let root = tempfile::tempdir().unwrap();
    let missing = root.path().join("strata");
    let path = missing.display().to_string();
    let new = |path: &Path| {
        Strata::new(Options {
            binary: Some(path.to_owned()),
            ..Options::default()
        })
    };
    assert_eq!(
        refusal(new(&missing)),
        format!("the strata server program {path} does not exist")
    );
    fs::write(&missing, "text").unwrap();
    fs::set_permissions(&missing, fs::Permissions::from_mode(0o644)).unwrap();
    assert_eq!(
        refusal(new(&missing)),
        format!("the strata server program {path} is not executable")
    );
    assert_eq!(
        refusal(new(root.path())),
        format!(
            "the strata server program {} is not a file",
            root.path().display()
        )
    );
}

#[tokio::test]
async fn a_server_is_started_with_its_peers_data_directory_and_settings() {
    let cluster = FakeCluster::new(3).await;
    let strata = cluster
        .strata(&[("sync", "never"), ("reads", "local")])
        .await;
    let process = strata.start(&NodeId::new("n2")).await.unwrap();
    assert_eq!(strata.processes().get(&NodeId::new("n2")), Some(process));
    assert!(cluster.fakes[1].dir.join("data").is_dir());
    let program = cluster.fakes[1].programs.lock().pop().unwrap();
    let data = cluster.fakes[1].dir.join("data").display().to_string();
    assert_eq!(
        program.args.join(" ").replace(&data, "DATA"),
        "serve --id 2 --data DATA --client-listen 10.0.0.2:7000 --peer-listen 10.0.0.2:7001 \
         --peers 1=10.0.0.1:7001,3=10.0.0.3:7001 --checkpoint-entries 1000 \
         --checkpoint-mode levels --capture cow --log-retention trailing=100 --log-archive remove \
         --sync never --disk direct --reads local --ack quorum --heartbeat 50ms \
         --election-timeout 300ms --transfer-mode delta"
    );
    assert_eq!(program.log, cluster.fakes[1].dir.join("strata.log"));
    let second_start_error = strata.start(&NodeId::new("n2")).await.unwrap_err();
    assert_eq!(
        second_start_error.to_string(),
        "n2: the strata server is already running as process 77"
    );
}

#[tokio::test]
async fn a_server_that_exits_at_startup_is_reported_with_the_end_of_its_log() {
    let cluster = FakeCluster::new(1).await;
    let strata = cluster.strata(&[]).await;
    *cluster.fakes[0].exit_message.lock() = Some("one\ntwo\nthree\nfour\nfive\nno disk\n");
    let error = strata.start(&NodeId::new("n1")).await.unwrap_err();
    let log = cluster.fakes[0].dir.join("strata.log");
    assert_eq!(
        error.to_string(),
        format!(
            "n1: the strata server (process 77) has exited; its log {} ends:\n\
             two\nthree\nfour\nfive\nno disk",
            log.display()
        )
    );
}

#[tokio::test]
async fn a_cluster_is_ready_when_all_follow_a_leader_that_has_committed() {
    let cluster = FakeCluster::new(3).await;
    let strata = cluster.strata(&[]).await;
    for (i, role) in [(1, "follower"), (2, "leader"), (3, "follower")] {
        strata.start(&NodeId::new(format!("n{i}"))).await.unwrap();
        cluster.set_status(i, role, Some("n2"), 1);
    }
    strata.ready(Duration::from_secs(5)).await.unwrap();
}

#[tokio::test]
async fn a_readiness_timeout_names_the_node_and_its_status() {
    let cluster = FakeCluster::new(2).await;
    let strata = cluster.strata(&[]).await;
    for i in [1, 2] {
        strata.start(&NodeId::new(format!("n{i}"))).await.unwrap();
        cluster.set_status(i, "follower", Some("n1"), 0);
    }
    let limit = Duration::from_millis(120);
    let why = async || strata.ready(limit).await.unwrap_err().to_string();
    let timeout_prefix = "strata is not ready after 120ms: ";
    assert_eq!(
        why().await,
        format!("{timeout_prefix}all servers follow n1, but its role is follower")
    );
    cluster.set_status(1, "leader", Some("n1"), 0);
    assert_eq!(
        why().await,
        format!("{timeout_prefix}n1 is the leader but has committed nothing")
    );
    cluster.set_status(2, "pre-candidate", None, 0);
    assert_eq!(
        why().await,
        format!("{timeout_prefix}n2 is a candidate and has no leader")
    );
    *cluster.fakes[1].status.lock() = None;
    assert_eq!(
        why().await,
        format!("{timeout_prefix}n2: connection closed before message completed")
    );
}

#[tokio::test]
async fn a_status_is_translated_and_a_dead_server_is_reported_instead() {
    let cluster = FakeCluster::new(1).await;
    let strata = cluster.strata(&[]).await;
    let (n1, limit) = (NodeId::new("n1"), Duration::from_secs(1));
    strata.start(&n1).await.unwrap();
    cluster.set_status(1, "pre-candidate", Some("n1"), 7);
    let status = strata.status(&n1, limit).await.unwrap();
    assert_eq!(
        (status.role.as_str(), status.commit),
        ("candidate", Some(7))
    );
    assert_eq!(status.leader.as_deref(), Some("n1"));

    *cluster.fakes[0].status.lock() = None;
    *cluster.fakes[0].state.lock() = ProcessState::Gone;
    let error = strata.status(&n1, limit).await.unwrap_err().to_string();
    assert!(
        error.starts_with("n1: the strata server (process 77) has exited; its log "),
        "{error}"
    );
}

#[tokio::test]
async fn only_a_stopped_server_can_be_wiped() {
    let cluster = FakeCluster::new(1).await;
    let strata = cluster.strata(&[]).await;
    let n1 = NodeId::new("n1");
    strata.start(&n1).await.unwrap();
    let file = cluster.fakes[0].dir.join("data/log");
    fs::write(&file, "entry").unwrap();
    let error = strata.wipe(&n1).await.unwrap_err().to_string();
    assert_eq!(
        error,
        "n1: the data of a running strata server cannot be removed"
    );
    strata.processes().stop(&n1).await.unwrap();
    assert_eq!(*cluster.fakes[0].signals.lock(), [Signal::Terminate]);
    assert_eq!(strata.processes().get(&n1), None);
    strata.wipe(&n1).await.unwrap();
    assert!(!file.exists() && cluster.fakes[0].dir.join("data").is_dir());
    let log = cluster.fakes[0].dir.join("strata.log");
    assert!(!log.exists() || log.is_file(), "nothing else is touched");
}

#[tokio::test]
async fn only_the_power_loss_disk_makes_a_kill_lose_data() {
    let cluster = FakeCluster::new(1).await;
    assert!(!cluster.strata(&[]).await.guarantees().kill_loses_unsynced);
    let strata = cluster.strata(&[("disk", "power-loss")]).await;
    assert!(strata.guarantees().kill_loses_unsynced);
}

#[tokio::test]
async fn every_value_that_an_exploration_draws_is_accepted() {
    let cluster = FakeCluster::new(1).await;
    for (key, values) in cluster.strata(&[]).await.drawn_settings() {
        for value in values {
            let strata = cluster.strata(&[(key, &value)]).await;
            assert_eq!(strata.setting(key), Some(value));
        }
    }
}
