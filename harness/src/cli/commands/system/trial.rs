//! `shakedown system try`: validates a description against the real store before any test is run.
//!
//! Each operation is performed once and compared with the reference store. Then a write and a read are sent to a server
//! that has lost its majority. All servers are restarted, and the written data must still be there. The operator's
//! `procedures` come last.

mod gaps;
mod procedures;
mod rate;
mod report;
mod script;
mod storage;

use super::{Try, scratch::Scratch};
use crate::exit::{Failure, INVALID, Result, VALID};
use crate::run::{prepare, servers, session};
use crate::spec::TestSpec;
use checker::store::Store;
use checker::{Op, Outcome};
use itertools::Itertools;
use report::Report;
use script::{compare, on_unused_key, script, supported};
use std::sync::Arc;
use std::time::{Duration, Instant};
use systems::described::Description;
use systems::registry::Options;
use systems::{Client, System};
use testbed::{Environment, NodeId};
use tokio::signal::unix::{SignalKind, signal};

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
    let mut spec = TestSpec {
        system: args.system.clone(),
        nodes: DEFAULT_NODES,
        ..TestSpec::default()
    }
    .with_defaults_of(Some(&args.system))?;
    let nodes = args.nodes.unwrap_or(spec.nodes);
    spec.set_all(&args.settings)?;
    let options = Options {
        binary: args.binary.clone(),
        settings: spec.system_settings(),
        startup_timeout: spec.startup_timeout.map(|timeout| timeout.0),
    };
    let system = systems::by_name(&args.system, options).map_err(Failure::usage)?;
    servers::require(system.as_ref())?;
    if !(1..=9).contains(&nodes) {
        return Err(Failure::usage("--nodes: must be from 1 to 9"));
    }
    let described = systems::registry::described(&args.system)?;
    let has_helpers = described.is_some_and(|described| !described.server.helpers.is_empty());
    if let Some(env) = &args.env {
        spec.env.clone_from(env);
    }
    let requested = prepare::requested_environment_kind(&spec)?;
    if requested.is_remote() {
        return Err(Failure::usage(
            "`system try` runs its servers on this machine; pass --env auto, netns or loopback",
        ));
    }
    let environment = testbed::doctor::choose(requested)
        .map_err(Failure::usage)?
        .name;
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
        let processes = Arc::new(nemesis::ProcessJournal::create(directory.path(), None)?);
        let shares_network = environment == "loopback" && nodes > 1;
        let environment = testbed::open(&environment, nodes, directory.path()).await?;
        let mut trial = Trial {
            context: nemesis::Context {
                env: environment.clone(),
                system: system.clone(),
                clock: nemesis::Clock::start(),
                processes,
                impairments: Arc::default(),
status_interval: std::time::Duration::ZERO,
            },
            system,
            environment,
            ops,
            described,
            may_be_in_memory: described.is_some_and(|described| described.maelstrom.is_some()),
            store: Store::default(),
            keys_in_doubt: Vec::new(),
            report: Report {
                json: args.output.json,
                lines: Vec::new(),
                passed: true,
                has_stale_reads: false,
                untried: Vec::new(),
            },
        };
        if shares_network {
            let note = "the servers share one network (loopback), so each must listen only on its own `{addr}`";
            trial.report.step("environment", note);
        }
        let trial_result = tokio::select! {
            trial_result = trial.attempt(has_helpers, &spec) => Ok(trial_result),
            _ = hangup.recv() => Err(129),
            _ = interrupt.recv() => Err(130),
            _ = terminate.recv() => Err(143),
        };
        if let Some(bucket) = trial.system.bucket() {
            for why in bucket.limitations() {
                trial
                    .report
                    .step("bucket", &format!("a request was refused: {why}"));
            }
        }
        let teardown_result = trial.environment.teardown().await;
        let trial_result = match trial_result {
            Ok(trial_result) => trial_result,
            Err(code) => return Ok(teardown_result.map(|()| code)?),
        };
        if trial_result.is_err() || trial.report.has_failed() {
            let note = format!(
                "logs and data are in {} until the next try",
                directory.keep().display()
            );
            trial.report.step("logs", &note);
        }
        trial_result?;
        teardown_result?;
        let mut report = trial.report;
        if !report.untried.is_empty() {
            report.step(
                "untried",
                &format!("not tried: {}", report.untried.join(", ")),
            );
        }
        report.step(
            "end",
            "all servers are stopped, and nothing is left running",
        );
        args.output.print(&report.lines, || {
            if !report.passed {
                println!("\nThe trial has failed: see the lines with WRONG.");
            } else if report.has_stale_reads {
                println!(
                    "\nThe description reads the responses correctly, but the store serves stale reads, which a test will report. If the store \
                     has an option for consistent reads, add it to the operations. Otherwise, see \"A store with stale reads\" in docs/your-store.md."
                );
            } else if report.untried.is_empty() {
                println!("\nAll checks passed.");
            }
        })?;
        Ok(if report.has_failed() { INVALID } else { VALID })
    })
}

/// A deployed system and the operations to try on it.
struct Trial {
    system: Arc<dyn System>,
    environment: Arc<dyn Environment>,
    context: nemesis::Context,
    ops: Vec<Op>,
    described: Option<&'static Description>,
    /// Whether the servers need not keep their state on disk, like the programs for Maelstrom.
    may_be_in_memory: bool,
    /// The reference store. It receives the same operations and gives the expected results.
    store: Store,
    /// The keys of the writes that did not have the expected outcome.
    keys_in_doubt: Vec<checker::Key>,
    report: Report,
}

impl Trial {
    async fn attempt(&mut self, has_helpers: bool, spec: &TestSpec) -> Result<()> {
        for (name, version) in self.system.versions() {
            self.report.step("version", &format!("{name}: {version}"));
        }
        let started_at = Instant::now();
        self.system.setup(self.environment.clone()).await?;
        self.start_missing().await?;
        let elapsed_s = started_at.elapsed().as_secs_f64();
        let leader = self.leader().await;
        let count = self.environment.nodes().len();
        let leadership = leader
            .iter()
            .map(|id| format!("; {id} is the leader"))
            .join("");
        let servers = results::amounts::pluralize(count, "server");
        let ready = format!("{servers}, ready after {elapsed_s:.1} s{leadership}");
        self.report.step("ready", &ready);
        if has_helpers {
            tokio::time::sleep(HELPER_FAILURE_WAIT).await;
        }
        for failure in self.system.failed_helpers().into_values() {
            self.report.passed = false;
            self.report.step("helpers", &format!("WRONG: {failure}"));
        }

        let node = self.choose_server(self.leader().await).await?;
        let mut client = self.system.connect(&node).await?;
        for op in self.ops.clone() {
            let expected = self.store.apply(&op);
            let (outcome, lines) = client.trace(&op, self.deadline()).await;
            let mismatch = compare(&op, &outcome, &expected);
            if let Some(wrong) = &mismatch
                && let Some(delay) = self
                    .staleness(client.as_mut(), &op, &outcome, &expected)
                    .await
            {
                self.report.stale_read(&op, &outcome, &lines, wrong, delay);
                continue;
            }
            let mismatch = mismatch.map(|wrong| self.with_likely_cause(wrong, &op, &outcome));
            if mismatch.is_some() && !op.is_read_only() {
                self.keys_in_doubt.extend(op.key().cloned());
            }
            self.report.operation(&op, &outcome, &lines, mismatch);
        }
        self.read_from_others(&node).await?;
        // Some stores have no leader before their first request.
        self.try_status().await;
        self.try_selectors().await;
        let gaps = self.gaps().await;
        self.try_rate(&node, spec).await?;
        self.try_storage(&node, client.as_mut()).await;
        self.note_empty_data_directories().await;
        if count > 1 {
            self.try_without_majority(&node, client.as_mut()).await?;
        }
        self.restart_and_read().await?;
        self.restore_from_bucket().await?;
        self.try_second_writer().await?;
        self.try_procedures().await?;
        self.report_gaps(&gaps);
        Ok(())
    }

    /// Repeats a read that has returned a wrong value, and returns the time until the right one follows. Then neither the
    /// description nor a loss is the cause.
    async fn staleness(
        &self,
        client: &mut dyn Client,
        read: &Op,
        outcome: &Outcome,
        expected: &std::result::Result<checker::Ret, checker::Reason>,
    ) -> Option<Duration> {
        if !read.is_read_only() || !matches!(outcome, Outcome::Ok(_)) {
            return None;
        }
        let started_at = Instant::now();
        while started_at.elapsed() < REPLICATION_TIMEOUT {
            tokio::time::sleep(RETRY_PAUSE).await;
            let repeated = client.invoke(read, self.deadline()).await;
            if matches!(repeated, Outcome::Ok(_)) && compare(read, &repeated, expected).is_none() {
                return Some(started_at.elapsed());
            }
        }
        None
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
        MIN_TIMEOUT.max(4 * self.system.properties().slow_response_threshold)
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
            if matches!(outcome, Outcome::Ok(_)) && !op.is_read_only() {
                self.report.step("alone", &format!("{node} has acknowledged a write alone, which suits only asynchronous replication"));
            }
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
        self.read_again("restart").await
    }

    /// Does the same without the servers' disks, if all acknowledged writes should be in the bucket.
    async fn restore_from_bucket(&mut self) -> Result<()> {
        let system = self.system.clone();
        let Some(bucket) = system.bucket() else {
            return Ok(());
        };
        self.report.step(
            "bucket",
            &format!(
                "the bucket holds {}",
                results::amounts::size(bucket.usage().stored_bytes)
            ),
        );
        let may_lose = system
            .storage()
            .is_some_and(|storage| !storage.permitted_losses().is_empty());
        if may_lose || !system.restores_itself() {
            return Ok(());
        }
        let Some(replacement) = system.replacement() else {
            return Ok(());
        };
        self.kill(None).await?;
        for node in self.environment.nodes() {
            node.remove_dir(&systems::data_dir(node.as_ref())).await?;
            replacement.replace_machine(node.id(), false).await?;
        }
        self.start_missing().await?;
        self.report.step(
            "bucket",
            "all servers were killed and started again without their disks",
        );
        self.read_again("restore from the bucket").await
    }

    /// Checks that the reads return the last values after this event.
    async fn read_again(&mut self, event: &str) -> Result<()> {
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
            if let Some(wrong) = &mismatch
                && let Some(delay) = self
                    .staleness(client.as_mut(), op, &outcome, &expected)
                    .await
            {
                self.report.stale_read(op, &outcome, &lines, wrong, delay);
                continue;
            }
            let mismatch = mismatch.map(|mismatch| {
                if op.key().is_some_and(|key| self.keys_in_doubt.contains(key)) {
                    format!("{mismatch}, but a write of this key had already gone wrong")
                } else if matches!(outcome, Outcome::Ok(_)) {
                    format!("{mismatch}: the {event} lost the data")
                } else {
                    mismatch
                }
            });
            self.report.operation(op, &outcome, &lines, mismatch);
        }
        Ok(())
    }
}
