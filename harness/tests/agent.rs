//! Tests the agent as a controller uses it: through pipes to `attach`, with disconnects and reconnects.

mod tools;

use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, Instant};
use testbed::process::stat;
use testbed::remote::protocol::{
    AgentCommand, AgentResponse, ErrorResponse, MAX_LINE_BYTES, MAX_READ_BYTES, Reply, Request,
    Start, VERSION,
};
use testbed::{NodeId, Process, ProcessState, Signal};

const TIMEOUT: Duration = Duration::from_secs(20);

struct Connection {
    attach: Child,
    to: ChildStdin,
    from: BufReader<ChildStdout>,
    next: u64,
}

/// Serializes the tests, because a host serves only one run at a time.
fn lock_host() -> MutexGuard<'static, ()> {
    static HOST: Mutex<()> = Mutex::new(());
    HOST.lock().unwrap_or_else(|poisoned| poisoned.into_inner())
}

impl Connection {
    fn open(base: &Path, idle_timeout: &str) -> Self {
        let mut attach = Command::new(env!("CARGO_BIN_EXE_shakedown-agent"))
            .arg("attach")
            .arg("--base")
            .arg(base)
            .args(["--run", "a-run", "--idle-timeout", idle_timeout])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let to = attach.stdin.take().unwrap();
        let from = BufReader::new(attach.stdout.take().unwrap());
        let mut connection = Self {
            attach,
            to,
            from,
            next: 1,
        };
        let hello = connection
            .send_command(AgentCommand::Hello { version: VERSION })
            .unwrap();
        let AgentResponse::Hello(facts) = hello else {
            panic!("{hello:?}")
        };
        assert_eq!(facts.version, VERSION);
        connection
    }

    fn send_command(&mut self, command: AgentCommand) -> Result<AgentResponse, ErrorResponse> {
        let id = self.next;
        self.next += 1;
        let mut line = serde_json::to_vec(&Request { id, command }).unwrap();
        line.push(b'\n');
        self.to.write_all(&line).unwrap();
        let mut line = String::new();
        self.from.read_line(&mut line).unwrap();
        let reply: Reply = serde_json::from_str(&line).unwrap();
        assert_eq!(reply.id, id);
        reply.response
    }

    /// Returns the daemon's process.
    fn agent(&mut self) -> Process {
        let AgentResponse::Hello(facts) = self
            .send_command(AgentCommand::Hello { version: VERSION })
            .unwrap()
        else {
            panic!("no facts")
        };
        Process {
            node: NodeId::numbered(1),
            pid: facts.pid,
            started: stat::read(facts.pid).unwrap().started,
        }
    }

    fn spawn_sleep(&mut self, dir: &Path) -> Process {
        let start = Start {
            key: self.next,
            node: NodeId::numbered(1),
            path: "/bin/sleep".into(),
            args: vec!["600".into()],
            env: Vec::new(),
            dir: dir.to_owned(),
            log: dir.join("sleep.log"),
        };
        match self.send_command(AgentCommand::Spawn(start)).unwrap() {
            AgentResponse::Process(process) => process,
            other => panic!("{other:?}"),
        }
    }

    /// Drops the connection abruptly, as a network failure does.
    fn cut(mut self) {
        self.attach.kill().unwrap();
        self.attach.wait().unwrap();
    }
}

fn gone_within(process: &Process, limit: Duration) -> bool {
    within(limit, || stat::state(process) == ProcessState::Gone)
}

fn within(limit: Duration, condition: impl Fn() -> bool) -> bool {
    let deadline = Instant::now() + limit;
    while !condition() {
        if Instant::now() >= deadline {
            return false;
        }
        std::thread::sleep(Duration::from_millis(10));
    }
    true
}

#[test]
fn servers_outlive_a_connection_and_are_killed_on_request() {
    let _host = lock_host();
    let base = tempfile::tempdir().unwrap();
    let mut first = Connection::open(base.path(), "60s");
    let process = first.spawn_sleep(base.path());
    first.cut();
    let mut second = Connection::open(base.path(), "60s");
    let requested = process.clone();
    let state = second
        .send_command(AgentCommand::State { process: requested })
        .unwrap();
    assert!(matches!(state, AgentResponse::State(ProcessState::Running)));
    let signal = |signal| AgentCommand::Signal {
        process: process.clone(),
        signal,
    };
    second.send_command(signal(Signal::Stop)).unwrap();
    let stopped = AgentCommand::AwaitState {
        process: process.clone(),
        state: ProcessState::Stopped,
        limit: TIMEOUT,
    };
    second.send_command(stopped).unwrap();
    second.send_command(AgentCommand::Leave).unwrap();
    assert!(gone_within(&process, TIMEOUT));
    let socket = base.path().join("runs/a-run/agent.sock");
    assert!(
        within(TIMEOUT, || !socket.exists()),
        "the agent did not exit"
    );
    // A new agent starts with no state.
    let mut third = Connection::open(base.path(), "60s");
    let refused = third.send_command(signal(Signal::Kill));
    assert!(
        matches!(refused, Err(ErrorResponse::Gone(_))),
        "{refused:?}"
    );
    third.send_command(AgentCommand::Leave).unwrap();
}

#[test]
fn an_agent_cleans_up_when_no_controller_reconnects() {
    let _host = lock_host();
    let base = tempfile::tempdir().unwrap();
    let mut connection = Connection::open(base.path(), "1s");
    let (process, agent) = (connection.spawn_sleep(base.path()), connection.agent());
    connection.cut();
    assert!(gone_within(&process, TIMEOUT));
    assert!(gone_within(&agent, TIMEOUT));
}

#[test]
fn servers_die_with_a_killed_agent_and_heal_removes_the_rest() {
    let _host = lock_host();
    let base = tempfile::tempdir().unwrap();
    let mut connection = Connection::open(base.path(), "60s");
    let process = connection.spawn_sleep(&base.path().join("runs/a-run/n1"));
    let agent = connection.agent();
    testbed::process::terminate_foreign(&agent, Duration::ZERO).unwrap();
    assert!(gone_within(&process, TIMEOUT));
    if !nix::unistd::geteuid().is_root() {
        tools::skip_unavailable("`heal` looks for firewall rules, which takes root");
        return;
    }
    let healed = Command::new(env!("CARGO_BIN_EXE_shakedown-agent"))
        .arg("heal")
        .arg("--base")
        .arg(base.path())
        .output()
        .unwrap();
    let text = String::from_utf8(healed.stdout).unwrap();
    assert!(
        healed.status.success() && text.contains("\"removed\":[\"a-run\"]"),
        "{text}"
    );
    // The watcher may still be cleaning up.
    assert!(within(TIMEOUT, || base.path().read_dir().unwrap().count() == 0));
}

#[test]
fn a_directory_with_other_content_is_neither_used_nor_cleaned_up() {
    let base = tempfile::tempdir().unwrap();
    let files = ["bin/tool", "lock", "runs/mine/agent.log"].map(|name| base.path().join(name));
    for file in &files {
        std::fs::create_dir_all(file.parent().unwrap()).unwrap();
        std::fs::write(file, "mine").unwrap();
    }
    for (args, succeeds) in [(&["attach", "--run", "mine"][..], false), (&["heal"], true)] {
        let output = Command::new(env!("CARGO_BIN_EXE_shakedown-agent"))
            .args(args)
            .arg("--base")
            .arg(base.path())
            .output()
            .unwrap();
        assert_eq!(output.status.success(), succeeds, "{output:?}");
        for file in &files {
            assert_eq!(std::fs::read_to_string(file).unwrap(), "mine");
        }
    }
}

#[test]
fn a_host_serves_only_one_run() {
    let _host = lock_host();
    let base = tempfile::tempdir().unwrap();
    let mut connection = Connection::open(base.path(), "60s");
    let other = Command::new(env!("CARGO_BIN_EXE_shakedown-agent"))
        .arg("attach")
        .arg("--base")
        .arg(base.path())
        .args(["--run", "another"])
        .stdin(Stdio::null())
        .output()
        .unwrap();
    let stderr = String::from_utf8(other.stderr).unwrap();
    assert!(!other.status.success());
    assert!(stderr.contains("run a-run is using this host"), "{stderr}");
    connection.send_command(AgentCommand::Leave).unwrap();
}

#[test]
fn files_are_read_in_chunks_that_fit_into_a_line() {
    let _host = lock_host();
    assert!((MAX_READ_BYTES as usize).div_ceil(3) * 4 + 100 < MAX_LINE_BYTES);
    let base = tempfile::tempdir().unwrap();
    let mut connection = Connection::open(base.path(), "60s");
    let path = base.path().join("log");
    std::fs::write(&path, vec![b'x'; 2 * MAX_READ_BYTES as usize]).unwrap();
    let command = AgentCommand::Read {
        path,
        offset: Some(5),
        max_bytes: u64::MAX,
    };
    let AgentResponse::Bytes(text) = connection.send_command(command).unwrap() else {
        panic!("no bytes")
    };
    assert_eq!(text.len(), (MAX_READ_BYTES as usize).div_ceil(3) * 4);
    connection.send_command(AgentCommand::Leave).unwrap();
}
