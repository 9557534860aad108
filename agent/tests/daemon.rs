//! The agent as a controller meets it: over pipes to `attach`, which are cut and joined again.

#[path = "../../harness/tests/tools/mod.rs"]
mod tools;

use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, Instant};
use testbed::process::stat;
use testbed::remote::protocol::{
    AgentAnswer, Ask, LINE_MOST, READ_MOST, Refusal, Reply, Request, Start, VERSION,
};
use testbed::{NodeId, Process, ProcessState, Signal};

const LIMIT: Duration = Duration::from_secs(20);

struct Connection {
    attach: Child,
    to: ChildStdin,
    from: BufReader<ChildStdout>,
    next: u64,
}

/// A host is for one run at a time, and here all tests have the same.
fn alone() -> MutexGuard<'static, ()> {
    static HOST: Mutex<()> = Mutex::new(());
    HOST.lock().unwrap_or_else(|poisoned| poisoned.into_inner())
}

impl Connection {
    fn open(base: &Path, patience: &str) -> Self {
        let mut attach = Command::new(env!("CARGO_BIN_EXE_shakedown-agent"))
            .arg("attach")
            .arg("--base")
            .arg(base)
            .args(["--run", "a-run", "--patience", patience])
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
        let hello = connection.ask(Ask::Hello { version: VERSION }).unwrap();
        let AgentAnswer::Hello(facts) = hello else {
            panic!("{hello:?}")
        };
        assert_eq!(facts.version, VERSION);
        connection
    }

    fn ask(&mut self, ask: Ask) -> Result<AgentAnswer, Refusal> {
        let id = self.next;
        self.next += 1;
        let mut line = serde_json::to_vec(&Request { id, ask }).unwrap();
        line.push(b'\n');
        self.to.write_all(&line).unwrap();
        let mut line = String::new();
        self.from.read_line(&mut line).unwrap();
        let reply: Reply = serde_json::from_str(&line).unwrap();
        assert_eq!(reply.id, id);
        reply.answer
    }

    /// The agent's own process.
    fn agent(&mut self) -> Process {
        let AgentAnswer::Hello(facts) = self.ask(Ask::Hello { version: VERSION }).unwrap() else {
            panic!("no facts")
        };
        Process {
            node: NodeId::numbered(1),
            pid: facts.pid,
            started: stat::read(facts.pid).unwrap().started,
        }
    }

    fn sleeper(&mut self, dir: &Path) -> Process {
        let start = Start {
            key: self.next,
            node: NodeId::numbered(1),
            path: "/bin/sleep".into(),
            args: vec!["600".into()],
            env: Vec::new(),
            dir: dir.to_owned(),
            log: dir.join("sleep.log"),
        };
        match self.ask(Ask::Spawn(start)).unwrap() {
            AgentAnswer::Process(process) => process,
            other => panic!("{other:?}"),
        }
    }

    /// As a broken line does: nobody says goodbye.
    fn cut(mut self) {
        self.attach.kill().unwrap();
        self.attach.wait().unwrap();
    }
}

fn gone_within(process: &Process, limit: Duration) -> bool {
    within(limit, || stat::state(process) == ProcessState::Gone)
}

fn within(limit: Duration, holds: impl Fn() -> bool) -> bool {
    let end = Instant::now() + limit;
    while !holds() {
        if Instant::now() >= end {
            return false;
        }
        std::thread::sleep(Duration::from_millis(10));
    }
    true
}

#[test]
fn servers_outlive_a_connection_and_end_when_they_are_told_to() {
    let _host = alone();
    let base = tempfile::tempdir().unwrap();
    let mut first = Connection::open(base.path(), "60s");
    let process = first.sleeper(base.path());
    first.cut();
    let mut second = Connection::open(base.path(), "60s");
    let asked = process.clone();
    let state = second.ask(Ask::State { process: asked }).unwrap();
    assert!(matches!(state, AgentAnswer::State(ProcessState::Running)));
    let signal = |signal| Ask::Signal {
        process: process.clone(),
        signal,
    };
    second.ask(signal(Signal::Stop)).unwrap();
    let stopped = Ask::AwaitState {
        process: process.clone(),
        state: ProcessState::Stopped,
        limit: LIMIT,
    };
    second.ask(stopped).unwrap();
    second.ask(Ask::Leave).unwrap();
    assert!(gone_within(&process, LIMIT));
    let socket = base.path().join("runs/a-run/agent.sock");
    assert!(
        within(LIMIT, || !socket.exists()),
        "the agent did not leave"
    );
    // A new one begins as if nothing had been.
    let mut third = Connection::open(base.path(), "60s");
    let refused = third.ask(signal(Signal::Kill));
    assert!(matches!(refused, Err(Refusal::Gone(_))), "{refused:?}");
    third.ask(Ask::Leave).unwrap();
}

#[test]
fn an_agent_that_nobody_comes_back_to_undoes_everything() {
    let _host = alone();
    let base = tempfile::tempdir().unwrap();
    let mut connection = Connection::open(base.path(), "1s");
    let (process, agent) = (connection.sleeper(base.path()), connection.agent());
    connection.cut();
    assert!(gone_within(&process, LIMIT));
    assert!(gone_within(&agent, LIMIT));
}

#[test]
fn a_killed_agent_takes_its_servers_along_and_heal_removes_the_rest() {
    let _host = alone();
    let base = tempfile::tempdir().unwrap();
    let mut connection = Connection::open(base.path(), "60s");
    let process = connection.sleeper(&base.path().join("runs/a-run/n1"));
    let agent = connection.agent();
    testbed::process::end_foreign(&agent, Duration::ZERO).unwrap();
    assert!(gone_within(&process, LIMIT));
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
    // What watched the agent may just have looked for something to undo.
    assert!(within(LIMIT, || !base.path().exists()));
}

#[test]
fn one_run_has_a_host_for_itself() {
    let _host = alone();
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
    let said = String::from_utf8(other.stderr).unwrap();
    assert!(!other.status.success());
    assert!(said.contains("run a-run is on this host"), "{said}");
    connection.ask(Ask::Leave).unwrap();
}

#[test]
fn files_are_read_in_pieces_that_fit_into_a_line() {
    let _host = alone();
    assert!((READ_MOST as usize).div_ceil(3) * 4 + 100 < LINE_MOST);
    let base = tempfile::tempdir().unwrap();
    let mut connection = Connection::open(base.path(), "60s");
    let path = base.path().join("log");
    std::fs::write(&path, vec![b'x'; 2 * READ_MOST as usize]).unwrap();
    let ask = Ask::Read {
        path,
        offset: Some(5),
        most: u64::MAX,
    };
    let AgentAnswer::Bytes(text) = connection.ask(ask).unwrap() else {
        panic!("no bytes")
    };
    assert_eq!(text.len(), (READ_MOST as usize).div_ceil(3) * 4);
    connection.ask(Ask::Leave).unwrap();
}
