//! `shakedown system try`: validates a description against the real store before any test is run.
//!
//! Each operation is performed once and compared with the reference store. Then a write and a read are sent to a server
//! that has lost its majority. Finally all servers are restarted, and the written data must still be there.

mod storage;

use super::{Try, scratch::Scratch};
use crate::commands::print_escaped;
use crate::exit::{Failure, INVALID, Result, VALID};
use crate::run::{servers, session};
use crate::spec::Spec;
use checker::history::jsonl::single;
use checker::store::{self, Store};
use checker::{Key, Op, Outcome, Ret};
use itertools::Itertools;
use serde_json::json;
use std::sync::Arc;
use std::time::{Duration, Instant};
use systems::registry::Options;
use systems::{Client, System};
use testbed::{Environment, NodeId};
use tokio::signal::unix::{SignalKind, signal};
use workloads::keys;

const DEFAULT_NODES: usize = 3;
const READY_TIMEOUT: Duration = Duration::from_secs(60);
/// Minimum timeout of an operation.
const MIN_TIMEOUT: Duration = Duration::from_secs(2);
/// Time allowed for a write to reach all servers.
const REPLICATION_TIMEOUT: Duration = Duration::from_secs(2);
/// Pause between two attempts to read.
const RETRY_PAUSE: Duration = Duration::from_millis(100);
const KILL_TIMEOUT: Duration = Duration::from_secs(5);
/// Offset that puts the keys beyond those that workloads start with.
const KEY_OFFSET: i64 = 1 << 39;

/// Time to wait for a broken helper process to fail.
const HELPER_FAILURE_WAIT: Duration = Duration::from_secs(4);

/// Tries the description and returns the exit code.
pub fn run(args: &Try) -> Result<u8> {
    let mut spec = Spec {
        system: args.system.clone(),
        nodes: DEFAULT_NODES,
        ..Spec::default()
    }
    .with_defaults_of(Some(&args.system))?;
    let nodes = args.nodes.unwrap_or(spec.nodes);
    spec.set_all(&args.settings)?;
    let options = Options {
        binary: args.binary.clone(),
        settings: spec.system_settings(),
    };
    let system = systems::by_name(&args.system, options).map_err(Failure::usage)?;
    servers::require(system.as_ref())?;
    if !(1..=9).contains(&nodes) {
        return Err(Failure::usage("--nodes: must be from 1 to 9"));
    }
    let described = systems::registry::described(&args.system)?;
    let has_helpers = described.is_some_and(|described| !described.server.helpers.is_empty());
    // Containers listen on all addresses, so each needs its own network.
    let environment = match described.and_then(|described| described.image_name()) {
        Some(_) => testbed::doctor::choose(Default::default())?.name,
        None => "loopback".into(),
    };
    if environment == "netns"
        && let testbed::netns::Entered::Done(code) = testbed::netns::enter()?
    {
        return Ok(code);
    }
    session::runtime()?.block_on(async {
        let mut interrupt = signal(SignalKind::interrupt())?;
        let mut terminate = signal(SignalKind::terminate())?;
        let mut hangup = signal(SignalKind::hangup())?;
        let directory = Scratch::new()?;
        let ops = supported(script(), |op| system.supports(op));
        let mut trial = Trial {
            system,
            environment: testbed::open(&environment, nodes, directory.path()).await?,
            ops,
            store: Store::default(),
            report: Report {
                json: args.output.json,
                lines: Vec::new(),
                passed: true,
            },
        };
        let trial_result = tokio::select! {
            trial_result = trial.attempt(has_helpers) => Ok(trial_result),
            _ = hangup.recv() => Err(129),
            _ = interrupt.recv() => Err(130),
            _ = terminate.recv() => Err(143),
        };
        let teardown_result = trial.environment.teardown().await;
        let trial_result = match trial_result {
            Ok(trial_result) => trial_result,
            Err(code) => return Ok(teardown_result.map(|()| code)?),
        };
        if trial_result.is_err() || !trial.report.passed {
            let note = format!(
                "logs and data are in {} until the next try",
                directory.keep().display()
            );
            trial.report.step("logs", &note);
        }
        trial_result?;
        teardown_result?;
        let mut report = trial.report;
        report.step(
            "end",
            "all servers are stopped, and nothing is left running",
        );
        args.output.print(&report.lines, || {
            if report.passed {
                println!("\nAll checks passed.");
            }
        })?;
        Ok(if report.passed { VALID } else { INVALID })
    })
}

/// A deployed system and the operations to try on it.
struct Trial {
    system: Arc<dyn System>,
    environment: Arc<dyn Environment>,
    ops: Vec<Op>,
    /// The reference store. It receives the same operations and gives the expected results.
    store: Store,
    report: Report,
}

impl Trial {
    async fn attempt(&mut self, has_helpers: bool) -> Result<()> {
        for (name, version) in self.system.versions() {
            self.report.step("version", &format!("{name}: {version}"));
        }
        let started_at = Instant::now();
        self.system.setup(self.environment.clone()).await?;
        self.start_missing().await?;
        let elapsed_s = started_at.elapsed().as_secs_f64();
        let leader = self.leader().await;
        let count = self.environment.nodes().len();
        let leadership = match &leader {
            Some(id) => format!("{id} is the leader"),
            None => "no server reports being the leader".into(),
        };
        let ready = match count {
            1 if leader.is_none() => format!("1 server, ready after {elapsed_s:.1} s"),
            _ => format!(
                "{}, ready after {elapsed_s:.1} s; {leadership}",
                results::amounts::pluralize(count, "server")
            ),
        };
        self.report.step("ready", &ready);
        if has_helpers {
            tokio::time::sleep(HELPER_FAILURE_WAIT).await;
        }
        for failure in self.system.failed_helpers().into_values() {
            self.report.passed = false;
            self.report.step("helpers", &format!("WRONG: {failure}"));
        }

        let node = self.choose_server(leader).await?;
        let mut client = self.system.connect(&node).await?;
        for op in self.ops.clone() {
            let expected = self.store.apply(&op);
            let (outcome, lines) = client.trace(&op, self.deadline()).await;
            let mismatch = compare(&op, &outcome, &expected);
            self.report.operation(&op, &outcome, &lines, mismatch);
        }
        self.read_from_others(&node).await?;
        self.try_storage(&node, client.as_mut()).await;
        if count > 1 {
            self.try_without_majority(&node, client.as_mut()).await?;
        }
        self.restart_and_read().await
    }

    /// Reads the last write from the other servers. They may refuse the read, but must not return a wrong value.
    async fn read_from_others(&mut self, requested: &NodeId) -> Result<()> {
        let mut ops = self.ops.iter();
        let Some(read) = ops.find(|op| matches!(op, Op::Read { .. })) else {
            return Ok(());
        };
        let expected = self.store.apply(read);
        for node in self.environment.nodes() {
            if node.id() == requested {
                continue;
            }
            let heading = format!("the same read from {}:", node.id());
            self.report.step("others", &heading);
            let mut client = self.system.connect(node.id()).await?;
            // Replicas may receive the write a little later.
            let started_at = Instant::now();
            let (outcome, lines, mismatch) = loop {
                let (outcome, lines) = client.trace(read, self.deadline()).await;
                let mismatch = match &outcome {
                    Outcome::Ok(_) => compare(read, &outcome, &expected),
                    _ => None,
                };
                if mismatch.is_none() || started_at.elapsed() >= REPLICATION_TIMEOUT {
                    break (outcome, lines, mismatch);
                }
                tokio::time::sleep(RETRY_PAUSE).await;
            };
            self.report.operation(read, &outcome, &lines, mismatch);
        }
        Ok(())
    }

    /// Chooses the server to send requests to: the leader, else one that serves a read, else the first.
    async fn choose_server(&self, leader: Option<NodeId>) -> Result<NodeId> {
        if let Some(leader) = leader {
            return Ok(leader);
        }
        let started_at = Instant::now();
        let mut has_warned = false;
        if let Some(read) = self.ops.iter().find(|op| op.is_read_only()) {
            while started_at.elapsed() < self.ready_timeout() {
                for node in self.environment.nodes() {
                    let mut client = self.system.connect(node.id()).await?;
                    match client.invoke(read, self.deadline()).await {
                        Outcome::Ok(_) => return Ok(node.id().clone()),
                        Outcome::Fail(why) | Outcome::Info(why)
                            if !has_warned && started_at.elapsed() > REPLICATION_TIMEOUT =>
                        {
                            has_warned = true;
                            eprintln!(
                                "waiting up to {:?} for a read to succeed: {}: {}",
                                self.ready_timeout(),
                                node.id(),
                                text::shown::lines(&why.to_string())
                            );
                        }
                        _ => {}
                    }
                }
                tokio::time::sleep(RETRY_PAUSE).await;
            }
        }
        Ok(self.environment.nodes()[0].id().clone())
    }

    fn deadline(&self) -> Duration {
        MIN_TIMEOUT.max(4 * self.system.late_after())
    }

    fn ready_timeout(&self) -> Duration {
        servers::startup_timeout(self.system.as_ref()).max(READY_TIMEOUT)
    }

    /// Starts the servers that are not running, and waits until the cluster is ready.
    async fn start_missing(&self) -> Result<()> {
        let servers = servers::require(self.system.as_ref())?;
        for node in self.environment.nodes() {
            if servers.processes().get(node.id()).is_none() {
                servers.start(node.id()).await?;
            }
        }
        Ok(
            servers::wait_ready(self.system.as_ref(), READY_TIMEOUT, |why| {
                eprintln!("{why}")
            })
            .await?,
        )
    }

    async fn leader(&self) -> Option<NodeId> {
        let monitor = self.system.monitor()?;
        let mut leaders = Vec::new();
        for node in self.environment.nodes() {
            if let Ok(status) = monitor.status(node.id(), self.deadline()).await
                && status.role == "leader"
            {
                leaders.push((status.term, node.id().clone()));
            }
        }
        let newest = leaders.into_iter().max_by_key(|(term, _)| *term);
        newest.map(|(_, id)| id)
    }

    /// Kills all servers except `survivor`, and waits until they have exited.
    async fn kill(&self, survivor: Option<&NodeId>) -> Result<()> {
        for node in self.environment.nodes() {
            if Some(node.id()) != survivor {
                servers::kill(self.system.as_ref(), node.as_ref(), KILL_TIMEOUT).await?;
            }
        }
        Ok(())
    }

    /// Shows the outcomes of a write and a read when only one server is left.
    async fn try_without_majority(&mut self, node: &NodeId, client: &mut dyn Client) -> Result<()> {
        self.kill(Some(node)).await?;
        let alone = format!("all servers but {node} are killed; without a majority:");
        self.report.step("alone", &alone);
        let write = self.ops.iter().find(|op| !op.is_read_only());
        let read = self.ops.iter().find(|op| op.is_read_only());
        for op in write.into_iter().chain(read) {
            let op = on_unused_key(op);
            let (outcome, lines) = client.trace(&op, self.deadline()).await;
            self.report.operation(&op, &outcome, &lines, None);
        }
        Ok(())
    }

    /// Kills and restarts all servers, and checks that the reads still return the last values.
    async fn restart_and_read(&mut self) -> Result<()> {
        self.kill(None).await?;
        let started_at = Instant::now();
        self.start_missing().await?;
        let elapsed_s = started_at.elapsed().as_secs_f64();
        let started =
            format!("all servers were killed and started again, ready after {elapsed_s:.1} s");
        self.report.step("again", &started);
        let node = self.choose_server(self.leader().await).await?;
        let mut client = self.system.connect(&node).await?;
        let mut reads = self.ops.clone();
        reads.retain(Op::is_read_only);
        if let Some(read) = reads.first() {
            // Some stores report readiness long before they can serve.
            let started_at = Instant::now();
            while !matches!(client.invoke(read, self.deadline()).await, Outcome::Ok(_))
                && started_at.elapsed() < self.ready_timeout()
            {
                client.disconnect();
            }
            let elapsed_s = started_at.elapsed().as_secs_f64();
            let served = if started_at.elapsed() < self.ready_timeout() {
                format!("the first read succeeded {elapsed_s:.1} s after that")
            } else {
                format!("no read succeeded in the {elapsed_s:.0} s after that")
            };
            self.report.step("again", &served);
        }
        for op in reads.iter().rev().unique() {
            let expected = self.store.apply(op);
            let (outcome, lines) = client.trace(op, self.deadline()).await;
            let is_excused = self.may_lose_at_kill() && matches!(outcome, Outcome::Ok(_));
            let mismatch = compare(op, &outcome, &expected).filter(|_| !is_excused);
            let mismatch =
                mismatch.map(|mismatch| format!("{mismatch}: the restart lost the data"));
            self.report.operation(op, &outcome, &lines, mismatch);
        }
        Ok(())
    }
}

/// Returns the same operation on a key that nothing else uses.
fn on_unused_key(op: &Op) -> Op {
    let mut op = op.clone();
    match &mut op {
        Op::Write { key, .. }
        | Op::Append { key, .. }
        | Op::Add { key, .. }
        | Op::Read { key }
        | Op::List { key } => {
            if let Key::Int(number) = key {
                *number += 1;
            }
        }
        _ => {}
    }
    op
}

/// Returns the supported operations, except for reads of objects that none of them changes.
fn supported(mut ops: Vec<Op>, is_supported: impl Fn(&Op) -> bool) -> Vec<Op> {
    ops.retain(is_supported);
    let writes = ops.iter().filter(|op| !op.is_read_only());
    let changed = Vec::from_iter(writes.map(|op| op.key().cloned()));
    ops.retain(|op| changed.is_empty() || changed.contains(&op.key().cloned()));
    ops
}

/// Returns one of each operation, in an order that lets its result show whether it works.
fn script() -> Vec<Op> {
    let key = |first: i64| Key::Int(first + KEY_OFFSET);
    let (register, counter, ids) = (
        || key(keys::REGISTER),
        || key(keys::COUNTER),
        || key(keys::UNIQUE_IDS),
    );
    let (list, set, lock) = (|| key(keys::LEDGER), || key(keys::SET), || key(keys::MUTEX));
    let (queue, stack) = (|| key(keys::FIFO_QUEUE), || key(keys::STACK));
    let read = |key| Op::Read { key };
    let all = |key| Op::List { key };
    let add = |key, value| Op::Add { key, value };
    let append = |key, value| Op::Append { key, value };
    let write = |value: i64| Op::Write {
        key: register(),
        value: value.into(),
    };
    let cas = |from: i64, to: i64| Op::Cas {
        key: register(),
        from: from.into(),
        to: to.into(),
    };
    let enqueue = |value: i64| Op::Enqueue {
        key: queue(),
        value: value.into(),
    };
    let push = |value: i64| Op::Push {
        key: stack(),
        value: value.into(),
    };
    vec![
        read(register()),
        write(1),
        read(register()),
        cas(1, 2),
        cas(1, 3),
        read(register()),
        Op::Delete { key: register() },
        read(register()),
        write(4),
        read(register()),
        append(list(), 5),
        append(list(), 6),
        all(list()),
        add(counter(), 7),
        add(counter(), -2),
        read(counter()),
        add(set(), 3),
        add(set(), 9),
        Op::Remove {
            key: set(),
            value: 3,
        },
        all(set()),
        enqueue(1),
        enqueue(2),
        Op::Dequeue { key: queue() },
        push(1),
        push(2),
        Op::Pop { key: stack() },
        Op::Acquire {
            key: lock(),
            owner: 1.into(),
        },
        Op::Release {
            key: lock(),
            owner: 1.into(),
        },
        Op::Generate { key: ids() },
        Op::Publish {
            key: store::STREAMS.start.into(),
            value: 8,
        },
        Op::Watch {
            key: store::STREAMS.start.into(),
            after: 0,
        },
    ]
}

/// Returns a description of the mismatch if an outcome is not the expected one.
fn compare(
    op: &Op,
    outcome: &Outcome,
    expected: &std::result::Result<Ret, checker::Reason>,
) -> Option<String> {
    match (outcome, expected) {
        (Outcome::Info(_), _) => {
            Some("the outcome is unknown although no fault was injected".into())
        }
        (Outcome::Fail(_), Err(_)) => None,
        (Outcome::Fail(_), Ok(_)) => Some("it failed, but should have succeeded".into()),
        (Outcome::Ok(_), Err(why)) => Some(format!("it succeeded, but should have failed: {why}")),
        // Any id and any fencing token are acceptable.
        (Outcome::Ok(_), Ok(_)) if matches!(op, Op::Generate { .. } | Op::Acquire { .. }) => None,
        (Outcome::Ok(actual), Ok(expected)) => {
            let is_set = op
                .key()
                .is_some_and(|key| store::object_type(key) == store::ObjectType::Set);
            let same = match (actual, expected) {
                (Ret::List(actual), Ret::List(expected)) if is_set => {
                    let mut actual = actual.clone();
                    actual.sort_unstable();
                    actual == *expected
                }
                // Each store numbers the events in its own way, so only values are compared.
                (Ret::Map(actual), Ret::Map(expected)) if matches!(op, Op::Watch { .. }) => actual
                    .iter()
                    .map(|event| &event.1)
                    .eq(expected.iter().map(|event| &event.1)),
                _ => actual == expected,
            };
            (!same).then(|| {
                format!(
                    "it returned {}, expected {}",
                    format_result(actual),
                    format_result(expected)
                )
            })
        }
    }
}

fn format_result(ret: &Ret) -> String {
    match ret {
        Ret::Done => "nothing".into(),
        Ret::Value(value) => value.to_string(),
        Ret::List(items) => format!("{items:?}"),
        other => format!("{other:?}"),
    }
}

/// The output so far, and whether every step has passed.
struct Report {
    json: bool,
    lines: Vec<serde_json::Value>,
    passed: bool,
}

impl Report {
    fn step(&mut self, step: &str, text: &str) {
        if self.json {
            self.lines.push(json!({"step": step, "text": text}))
        } else {
            text.lines()
                .for_each(|line| print_escaped(format_args!("{line}")))
        }
    }

    fn operation(
        &mut self,
        op: &Op,
        outcome: &Outcome,
        lines: &[String],
        mismatch: Option<String>,
    ) {
        self.passed &= mismatch.is_none();
        let verdict = match outcome {
            Outcome::Ok(Ret::Done) => "ok".to_owned(),
            Outcome::Ok(actual) => format!("ok: {}", format_result(actual)),
            Outcome::Fail(reason) if op.is_read_only() => format!("fail: {reason}"),
            Outcome::Fail(reason) => format!("fail, so it never happens: {reason}"),
            Outcome::Info(reason) => format!("info, so it may have happened: {reason}"),
        };
        let requested = format!("{{{}}}", single::encode_request(op));
        if self.json {
            self.lines.push(json!({
                "step": "operation", "operation": requested, "network": lines, "taken for": verdict, "wrong": mismatch,
            }));
            return;
        }
        print_escaped(format_args!("  {requested}"));
        for line in lines {
            print_escaped(format_args!("      {line}"));
        }
        print_escaped(format_args!("      {verdict}"));
        if let Some(mismatch) = mismatch {
            print_escaped(format_args!("      WRONG: {mismatch}"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_store_without_counters_and_sets_is_not_asked_to_read_one() {
        let ops = supported(script(), |op| {
            ["read", "write", "append", "list"].contains(&op.name())
        });
        let keys = Vec::from_iter(ops.iter().filter_map(Op::key).unique().cloned());
        assert_eq!(
            keys,
            [keys::REGISTER, keys::LEDGER].map(|first| Key::Int(first + KEY_OFFSET))
        );
    }
}
