//! `shakedown system try`: whether a system is described as it is, before any run.
//!
//! Each operation is performed once and held against the reference store. Then the same is asked of a server that has
//! lost its majority, all are started again, and what was written must still be there.

use super::{Try, scratch::Scratch};
use crate::commands::say;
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

const READY: Duration = Duration::from_secs(60);
/// Of an operation.
const DEADLINE: Duration = Duration::from_secs(2);
/// For what was written to reach all servers.
const HEARD: Duration = Duration::from_secs(2);
/// Between two looks for a server that serves.
const PAUSE: Duration = Duration::from_millis(100);
const GONE: Duration = Duration::from_secs(5);
/// Behind all keys that workloads begin with.
const OFFSET: i64 = 1 << 39;

/// For a helper that can't run to show that.
const HELPERS_FAIL: Duration = Duration::from_secs(4);

/// The exit code.
pub fn run(args: &Try) -> Result<u8> {
    let mut spec = Spec {
        system: args.system.clone(),
        ..Spec::default()
    };
    spec.set_all(&args.settings)?;
    let options = Options {
        binary: args.binary.clone(),
        settings: spec.system_settings(),
    };
    let system = systems::by_name(&args.system, options).map_err(Failure::usage)?;
    servers::of(system.as_ref())?;
    if !(1..=9).contains(&args.nodes) {
        return Err(Failure::usage("--nodes: 1 to 9 are possible"));
    }
    let described = systems::registry::described(&args.system)?;
    let has_helpers = described.is_some_and(|described| !described.server.helpers.is_empty());
    // Images expect a network of their own: they listen on all addresses.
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
        let folder = Scratch::new()?;
        let mut ops = script();
        ops.retain(|op| system.supports(op));
        let mut trial = Trial {
            system,
            environment: testbed::open(&environment, args.nodes, folder.path()).await?,
            ops,
            store: Store::default(),
            report: Report {
                json: args.output.json,
                lines: Vec::new(),
                fine: true,
            },
        };
        let tried = tokio::select! {
            tried = trial.attempt(has_helpers) => Ok(tried),
            _ = hangup.recv() => Err(129),
            _ = interrupt.recv() => Err(130),
            _ = terminate.recv() => Err(143),
        };
        let ended = trial.environment.teardown().await;
        let tried = match tried {
            Ok(tried) => tried,
            Err(code) => return Ok(ended.map(|()| code)?),
        };
        if tried.is_err() || !trial.report.fine {
            let kept = format!(
                "logs and data are in {} until the next try",
                folder.keep().display()
            );
            trial.report.say("logs", &kept);
        }
        tried?;
        ended?;
        let mut report = trial.report;
        report.say(
            "end",
            "all servers are stopped, and nothing is left running",
        );
        args.output.print(&report.lines, || {
            if report.fine {
                println!("\nAll is as it should be.");
            }
        })?;
        Ok(if report.fine { VALID } else { INVALID })
    })
}

/// A system on its nodes, with what is asked of it.
struct Trial {
    system: Arc<dyn System>,
    environment: Arc<dyn Environment>,
    ops: Vec<Op>,
    /// What was done is done to this one as well: it knows the right answers.
    store: Store,
    report: Report,
}

impl Trial {
    async fn attempt(&mut self, has_helpers: bool) -> Result<()> {
        for (name, version) in self.system.versions() {
            self.report.say("version", &format!("{name}: {version}"));
        }
        let began = Instant::now();
        self.system.setup(self.environment.clone()).await?;
        self.start_missing().await?;
        let took = began.elapsed().as_secs_f64();
        let leader = self.leader().await;
        let count = self.environment.nodes().len();
        let leads = match &leader {
            Some(id) => format!("{id} leads"),
            None => "nobody says that it leads".into(),
        };
        let ready = format!("{count} servers, ready after {took:.1} s; {leads}");
        self.report.say("ready", &ready);
        if has_helpers {
            tokio::time::sleep(HELPERS_FAIL).await;
        }
        for failure in self.system.failed_helpers().into_values() {
            self.report.fine = false;
            self.report.say("helpers", &format!("WRONG: {failure}"));
        }

        let node = self.serving(leader).await?;
        let mut client = self.system.connect(&node).await?;
        for op in self.ops.clone() {
            let expected = self.store.apply(&op);
            let (outcome, lines) = client.trace(&op, self.deadline()).await;
            let wrong = compare(&op, &outcome, &expected);
            self.report.operation(&op, &outcome, &lines, wrong);
        }
        self.others(&node).await?;
        if count > 1 {
            self.minority(&node, client.as_mut()).await?;
        }
        self.again().await
    }

    /// What the other servers say of what was written last: they may refuse to, and must not make something up.
    async fn others(&mut self, asked: &NodeId) -> Result<()> {
        let mut ops = self.ops.iter();
        let Some(read) = ops.find(|op| matches!(op, Op::Read { .. })) else {
            return Ok(());
        };
        let expected = self.store.apply(read);
        for node in self.environment.nodes() {
            if node.id() == asked {
                continue;
            }
            let the_same = format!("the same from {}:", node.id());
            self.report.say("others", &the_same);
            let mut client = self.system.connect(node.id()).await?;
            // Replicas may hear of it a little later.
            let began = Instant::now();
            let (outcome, lines, wrong) = loop {
                let (outcome, lines) = client.trace(read, self.deadline()).await;
                let wrong = match &outcome {
                    Outcome::Ok(_) => compare(read, &outcome, &expected),
                    _ => None,
                };
                if wrong.is_none() || began.elapsed() >= HEARD {
                    break (outcome, lines, wrong);
                }
                tokio::time::sleep(PAUSE).await;
            };
            self.report.operation(read, &outcome, &lines, wrong);
        }
        Ok(())
    }

    /// The leader, or a server that answers a read, where none says that it leads: others may refuse. The first one if there
    /// is none.
    async fn serving(&self, leader: Option<NodeId>) -> Result<NodeId> {
        if let Some(leader) = leader {
            return Ok(leader);
        }
        let began = Instant::now();
        let mut told = false;
        if let Some(read) = self.ops.iter().find(|op| op.is_read_only()) {
            while began.elapsed() < self.patience() {
                for node in self.environment.nodes() {
                    let mut client = self.system.connect(node.id()).await?;
                    match client.invoke(read, self.deadline()).await {
                        Outcome::Ok(_) => return Ok(node.id().clone()),
                        Outcome::Fail(why) | Outcome::Info(why)
                            if !told && began.elapsed() > HEARD =>
                        {
                            told = true;
                            eprintln!(
                                "waiting up to {:?} for a read to succeed: {}: {}",
                                self.patience(),
                                node.id(),
                                text::shown::lines(&why.to_string())
                            );
                        }
                        _ => {}
                    }
                }
                tokio::time::sleep(PAUSE).await;
            }
        }
        Ok(self.environment.nodes()[0].id().clone())
    }

    fn deadline(&self) -> Duration {
        DEADLINE.max(4 * self.system.late_after())
    }

    fn patience(&self) -> Duration {
        servers::answer_within(self.system.as_ref()).max(READY)
    }

    /// Starts the servers that don't run, and waits for the cluster.
    async fn start_missing(&self) -> Result<()> {
        let servers = servers::of(self.system.as_ref())?;
        for node in self.environment.nodes() {
            if servers.processes().get(node.id()).is_none() {
                servers.start(node.id()).await?;
            }
        }
        Ok(servers::wait_ready(self.system.as_ref(), READY, |why| eprintln!("{why}")).await?)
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

    /// Kills servers and sees that they are gone.
    async fn kill(&self, but: Option<&NodeId>) -> Result<()> {
        for node in self.environment.nodes() {
            if Some(node.id()) != but {
                servers::kill(self.system.as_ref(), node.as_ref(), GONE).await?;
            }
        }
        Ok(())
    }

    /// Shows what the same operations are taken for when one server is left.
    async fn minority(&mut self, node: &NodeId, client: &mut dyn Client) -> Result<()> {
        self.kill(Some(node)).await?;
        let alone = format!("all servers but {node} are killed; without a majority:");
        self.report.say("alone", &alone);
        let write = self.ops.iter().find(|op| !op.is_read_only());
        let read = self.ops.iter().find(|op| op.is_read_only());
        for op in write.into_iter().chain(read) {
            let op = elsewhere(op);
            let (outcome, lines) = client.trace(&op, self.deadline()).await;
            self.report.operation(&op, &outcome, &lines, None);
        }
        Ok(())
    }

    /// Kills all and starts them again: what was read last must be read once more.
    async fn again(&mut self) -> Result<()> {
        self.kill(None).await?;
        let began = Instant::now();
        self.start_missing().await?;
        let took = began.elapsed().as_secs_f64();
        let started = format!("all servers were killed and started again, ready after {took:.1} s");
        self.report.say("again", &started);
        let node = self.serving(self.leader().await).await?;
        let mut client = self.system.connect(&node).await?;
        let mut reads = self.ops.clone();
        reads.retain(Op::is_read_only);
        if let Some(read) = reads.first() {
            // Some say that they are ready long before they are.
            let began = Instant::now();
            while !matches!(client.invoke(read, self.deadline()).await, Outcome::Ok(_))
                && began.elapsed() < self.patience()
            {
                client.disconnect();
            }
            let took = began.elapsed().as_secs_f64();
            let served = match began.elapsed() < self.patience() {
                true => format!("the first read succeeded {took:.1} s after that"),
                false => format!("no read succeeded in the {took:.0} s after that"),
            };
            self.report.say("again", &served);
        }
        for op in reads.iter().rev().unique() {
            let expected = self.store.apply(op);
            let (outcome, lines) = client.trace(op, self.deadline()).await;
            let wrong = compare(op, &outcome, &expected);
            let wrong = wrong.map(|wrong| format!("{wrong}: the restart has lost it"));
            self.report.operation(op, &outcome, &lines, wrong);
        }
        Ok(())
    }
}

/// The same operation on a key that nothing else uses.
fn elsewhere(op: &Op) -> Op {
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

/// One of each operation, after something that makes its answer tell right from wrong.
fn script() -> Vec<Op> {
    let key = |first: i64| Key::Int(first + OFFSET);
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

/// What is wrong with an outcome, if anything is.
fn compare(
    op: &Op,
    outcome: &Outcome,
    expected: &std::result::Result<Ret, checker::Reason>,
) -> Option<String> {
    match (outcome, expected) {
        (Outcome::Info(_), _) => {
            Some("it is unknown whether it happened, though nothing was broken".into())
        }
        (Outcome::Fail(_), Err(_)) => None,
        (Outcome::Fail(_), Ok(_)) => Some("it failed, though nothing stood in its way".into()),
        (Outcome::Ok(_), Err(why)) => Some(format!("it was done, though it had to fail: {why}")),
        // Any id is good, and any fencing token.
        (Outcome::Ok(_), Ok(_)) if matches!(op, Op::Generate { .. } | Op::Acquire { .. }) => None,
        (Outcome::Ok(given), Ok(expected)) => {
            let is_set = op
                .key()
                .is_some_and(|key| store::shape(key) == store::Shape::Set);
            let same = match (given, expected) {
                (Ret::List(given), Ret::List(expected)) if is_set => {
                    let mut given = given.clone();
                    given.sort_unstable();
                    given == *expected
                }
                // Positions are the store's own.
                (Ret::Map(given), Ret::Map(expected)) if matches!(op, Op::Watch { .. }) => given
                    .iter()
                    .map(|one| &one.1)
                    .eq(expected.iter().map(|one| &one.1)),
                _ => given == expected,
            };
            (!same).then(|| format!("it gave {}, expected {}", shown(given), shown(expected)))
        }
    }
}

fn shown(ret: &Ret) -> String {
    match ret {
        Ret::Done => "nothing".into(),
        Ret::Value(value) => value.to_string(),
        Ret::List(items) => format!("{items:?}"),
        other => format!("{other:?}"),
    }
}

/// What is told, and whether all was as it should be.
struct Report {
    json: bool,
    lines: Vec<serde_json::Value>,
    fine: bool,
}

impl Report {
    fn say(&mut self, step: &str, text: &str) {
        match self.json {
            true => self.lines.push(json!({"step": step, "text": text})),
            false => text.lines().for_each(|line| say(format_args!("{line}"))),
        }
    }

    fn operation(&mut self, op: &Op, outcome: &Outcome, lines: &[String], wrong: Option<String>) {
        self.fine &= wrong.is_none();
        let verdict = match outcome {
            Outcome::Ok(Ret::Done) => "ok".to_owned(),
            Outcome::Ok(given) => format!("ok: {}", shown(given)),
            Outcome::Fail(reason) if op.is_read_only() => format!("fail: {reason}"),
            Outcome::Fail(reason) => format!("fail, so it never happens: {reason}"),
            Outcome::Info(reason) => format!("info, so it may have happened: {reason}"),
        };
        let asked = format!("{{{}}}", single::asked(op));
        if self.json {
            self.lines.push(json!({
                "step": "operation", "operation": asked, "network": lines, "taken for": verdict, "wrong": wrong,
            }));
            return;
        }
        say(format_args!("  {asked}"));
        for line in lines {
            say(format_args!("      {line}"));
        }
        say(format_args!("      {verdict}"));
        if let Some(wrong) = wrong {
            say(format_args!("      WRONG: {wrong}"));
        }
    }
}
