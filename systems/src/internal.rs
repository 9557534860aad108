//! What this crate shares with the other crates of shakedown only. Nothing here is stable (`docs/stability.md`).
//!
//! An [`Operator`] does what a store's users and operators do besides reading and writing keys, and knows the limits that the
//! store states. An adapter without one has only the plain tasks of [`System::maintenance`].

use crate::{Client, Result, System};
use async_trait::async_trait;
use bucket::Bucket;
use schemars::JsonSchema;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use testbed::NodeId;
use text::units::Unit;

/// The code with which a local read fails on a server that is not among the replicas.
pub const NOT_A_REPLICA: &str = "not-a-replica";

/// A maintenance task or a kind of traffic, as far as the search needs to know it.
#[derive(Clone, Debug, Default)]
pub struct Task {
    pub name: &'static str,
    pub target: Option<TaskTarget>,
    pub arguments: BTreeMap<String, Argument>,
    /// Whether it goes on after its response.
    pub settles: bool,
    /// The time within which the store promises that it settles.
    pub settle_limit: Option<Duration>,
    pub has_undo: bool,
    pub has_precondition: bool,
    /// Whether it exists only under some settings.
    pub is_optional: bool,
    pub effects: Vec<TaskEffect>,
}

/// The servers that a task can be aimed at.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum TaskTarget {
    /// Any server.
    Any,
    /// The leader.
    Leader,
    /// Any server but the leader.
    Follower,
}

/// An effect that a task is allowed to have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum TaskEffect {
    /// Its target may exit, and is then restarted.
    Exit,
    /// It may lose the writes that `durability` permits at a failover.
    Failover,
}

/// The values from which an argument is drawn.
#[derive(Clone, Debug)]
pub enum Argument {
    OneOf(Vec<String>),
    Between(u64, u64),
}

/// One execution of a task or of a kind of traffic.
#[derive(Clone, Debug, Default)]
pub struct Call {
    pub name: String,
    pub target: Option<NodeId>,
    pub arguments: BTreeMap<String, String>,
}

/// The result of a task that has not failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Performed {
    Done,
    /// Its precondition did not hold, for this reason.
    Skipped(String),
}

/// What a store states about itself. Only a limit that is stated can be violated.
#[derive(Clone, Copy, Debug, Default)]
pub struct Promises {
    pub max_value_bytes: Option<u64>,
    /// Maximum time from SIGTERM to the server's exit.
    pub shutdown: Option<Duration>,
    /// Maximum time until a healthy, connected majority serves writes.
    pub failover: Option<Duration>,
    /// Whether a write is acknowledged only while a majority of the members runs.
    pub needs_majority: bool,
    /// Whether only some of the servers hold the data.
    pub is_partial: bool,
    /// In that case, the number of servers that must hold them.
    pub min_replicas: usize,
    /// Whether a new member runs without a vote until it is promoted.
    pub has_learners: bool,
    /// Whether one server alone is a supported deployment too.
    pub runs_alone: bool,
    /// Whether a watch may begin in the future.
    pub watches_future: bool,
    /// Whether a watch can request progress notifications.
    pub notifies_progress: bool,
}

/// How the servers notice that their leader has gone silent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailureDetection {
    /// The silence after which they may replace it.
    pub timeout: Duration,
    /// Which settings determine that, in the store's own terms.
    pub about: String,
    /// How long a leader that was replaced needs after its return to become a follower with the new data.
    pub demotion: Duration,
}

/// What a store does with the bucket of its run.
#[derive(Clone, Debug, Default)]
pub struct BucketUse {
    pub writers: Writers,
    /// Whether a server that starts without data gets them from the bucket.
    pub restores_itself: bool,
    /// The setting for the time between two uploads, if writes may be acknowledged before theirs.
    pub upload_interval: Option<String>,
    /// If obsolete objects are deleted sooner than by default, the setting and its default.
    pub full_retention: Option<(String, String)>,
}

/// Returns the unit of a setting that is a time, which the end of its name states.
pub fn time_unit(setting: &str) -> Option<Duration> {
    match Unit::from_name(setting)? {
        Unit::Milliseconds => Some(Duration::from_millis(1)),
        Unit::Seconds => Some(Duration::from_secs(1)),
        _ => None,
    }
}

/// How many processes may write to the same data in a bucket.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Writers {
    /// The operator must ensure that only one runs.
    #[default]
    One,
    /// A new writer fences the old one, which must acknowledge nothing that is lost.
    Fenced,
    /// Several may write side by side.
    Concurrent,
}

/// How a server logs the result of one kind of background work.
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BackgroundWork {
    /// A part of the line that reports a failure.
    pub failed: String,
    /// A part of the line that reports a success.
    pub succeeded: String,
}

/// The anomaly that a trade-off permits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum PermittedAnomaly {
    /// A read returns a value that has been overwritten.
    #[default]
    StaleRead,
    /// A leader that is replaced may go on serving, and what it has acknowledged may be lost.
    FailoverLoss,
}

/// An anomaly that a store documents.
#[derive(Clone, Debug, Default)]
pub struct TradeOff {
    pub name: String,
    pub about: String,
    pub source: String,
    pub anomaly: PermittedAnomaly,
    /// The kinds of fault during which it may happen, and for how long afterwards.
    pub during: Vec<String>,
    pub afterwards: Duration,
    /// Whether the fault must have hit the leader.
    pub needs_leader: bool,
}

/// The named parts of one server's state, which must be the same on all replicas.
pub type Digest = BTreeMap<String, serde_json::Value>;

#[async_trait]
pub trait Operator: Send + Sync {
    fn promises(&self) -> Promises;
    /// Returns the tasks that the current settings allow.
    fn tasks(&self) -> Vec<Task>;
    /// Returns the names of the tasks and of the kinds of traffic, under any settings.
    fn names(&self) -> Vec<&'static str> {
        self.tasks().iter().map(|task| task.name).collect()
    }
    /// Sends the requests of a task. After an error, it may or may not take effect.
    async fn perform(&self, call: &Call) -> Result<Performed>;
    /// Returns why a task that was performed has not settled, if it has not.
    async fn why_unsettled(&self, _call: &Call) -> Option<String> {
        None
    }
    /// Reverts a task, whether or not it took effect.
    async fn undo(&self, _call: &Call) -> Result<()> {
        Ok(())
    }
    /// Returns the kinds of traffic that the current settings allow.
    fn traffic(&self) -> Vec<Task> {
        Vec::new()
    }
    /// Sends traffic to the call's target.
    async fn send_traffic(&self, _call: &Call) -> Result<()> {
        Ok(())
    }
    fn trade_offs(&self) -> Vec<TradeOff> {
        Vec::new()
    }
    /// Returns `None` if the store needs no bucket.
    fn bucket_use(&self) -> Option<BucketUse> {
        None
    }
    /// Returns the bucket, once the system is set up.
    fn bucket(&self) -> Option<Arc<Bucket>> {
        None
    }
    /// Prepares the start of a server that has nothing but the bucket. In a takeover, its predecessor keeps running.
    async fn replace_machine(&self, _node: &NodeId, _is_takeover: bool) -> Result<()> {
        Ok(())
    }
    /// Sends the requests for this node to the server that a takeover has replaced. `None` ends that.
    fn route_to_predecessor(&self, _node: Option<&NodeId>) {}
    /// Makes the runtimes of the servers use less CPU time to start, for a run that looks for bugs.
    fn shorten_starts(&self) {}
    /// Writes the files that shorten the starts of later runs, if they are missing. The servers should have served clients.
    async fn fill_start_cache(&self) -> Result<()> {
        Ok(())
    }
    /// Returns which functions an exploration traces.
    fn functions(&self) -> testbed::tracer::Patterns {
        Default::default()
    }
    /// Returns the patterns of the files outside the data directory that are not data, or `None` if the server is known to keep
    /// all its data in there.
    fn scratch_files(&self) -> Option<Vec<String>> {
        None
    }
    /// Returns the version that another release of the server program reports.
    fn version_of(&self, _program: &std::path::Path) -> Option<String> {
        None
    }
    fn has_digest(&self) -> bool;
    async fn digest(&self, node: &NodeId) -> Result<Digest>;
    /// Returns the value that the next server would be started with.
    fn setting(&self, name: &str) -> Option<String>;

    /// Returns the value that the store uses for a setting when it is not configured, if that is known to differ from ours.
    fn stock_value(&self, name: &str) -> Option<String>;

    /// Returns a client that only writes, if the store has a faster protocol for that than for its operations.
    fn bulk_writer(&self, _node: &NodeId) -> Option<Box<dyn Client>> {
        None
    }

    /// Returns the name of that protocol.
    fn bulk_protocol(&self) -> Option<&'static str> {
        None
    }

    /// Returns the number of clients that one process of the client program serves.
    fn clients_per_program(&self) -> usize {
        1
    }

    /// Returns how the checked operations reach the store.
    fn protocol(&self) -> &'static str {
        "HTTP/1.1"
    }

    fn failure_detection(&self) -> Option<FailureDetection> {
        None
    }

    /// Returns whether a setting allows only one value, because the description depends on it.
    fn is_fixed(&self, _name: &str) -> bool {
        false
    }

    /// Returns a value of a setting as the store's own configuration has it, such as `--snapshot-count=10000`.
    fn config_line(&self, name: &str, value: &str) -> Option<String>;
}

impl Task {
    pub fn named(name: &'static str) -> Self {
        Self {
            name,
            ..Self::default()
        }
    }

    /// Returns whether its name is all that there is to know about a call.
    pub fn is_plain(&self) -> bool {
        self.target.is_none()
            && self.arguments.is_empty()
            && self.effects.is_empty()
            && !(self.settles || self.has_undo || self.has_precondition)
    }

    /// Draws its arguments. `below(n)` returns a random number from 0 to `n - 1`.
    pub fn draw(&self, mut below: impl FnMut(u64) -> u64) -> BTreeMap<String, String> {
        let draw = |(name, argument): (&String, &Argument)| {
            let value = match argument {
                Argument::OneOf(values) => values[below(values.len() as u64) as usize].clone(),
                Argument::Between(min, max) => {
                    (min + below((max - min).saturating_add(1))).to_string()
                }
            };
            (name.clone(), value)
        };
        self.arguments.iter().map(draw).collect()
    }
}

/// A setting whose value is not the store's own default.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Deviation {
    pub key: &'static str,
    pub value: String,
    pub stock: String,
    /// Whether the stock value cannot be chosen.
    pub is_fixed: bool,
}

impl std::fmt::Display for Deviation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let [value, stock] = [&self.value, &self.stock].map(|text| text::shell::quoted(text));
        write!(f, "{}={value} (stock: {stock})", self.key)
    }
}

pub fn deviations(system: &dyn System) -> Vec<Deviation> {
    let deviations = system.settings().into_iter().filter_map(|setting| {
        let operator = system.operator()?;
        let (value, stock) = (
            operator.setting(setting.key)?,
            operator.stock_value(setting.key)?,
        );
        (value != stock).then_some(Deviation {
            key: setting.key,
            value,
            stock,
            is_fixed: operator.is_fixed(setting.key),
        })
    });
    deviations.collect()
}

pub fn promises(system: &dyn System) -> Promises {
    system
        .operator()
        .map(Operator::promises)
        .unwrap_or_default()
}

pub fn bucket(system: &dyn System) -> Option<Arc<Bucket>> {
    system.operator()?.bucket()
}

pub fn bucket_use(system: &dyn System) -> Option<BucketUse> {
    system.operator()?.bucket_use()
}

pub fn restores_itself(system: &dyn System) -> bool {
    bucket_use(system).is_some_and(|bucket| bucket.restores_itself)
}

pub fn writers(system: &dyn System) -> Writers {
    bucket_use(system).unwrap_or_default().writers
}

/// Returns the maintenance tasks of any system.
pub fn tasks(system: &dyn System) -> Vec<Task> {
    match system.operator() {
        Some(operator) => operator.tasks(),
        None => system.maintenance().into_iter().map(Task::named).collect(),
    }
}

pub fn traffic(system: &dyn System) -> Vec<Task> {
    system.operator().map(Operator::traffic).unwrap_or_default()
}

pub fn trade_offs(system: &dyn System) -> Vec<TradeOff> {
    system
        .operator()
        .map(Operator::trade_offs)
        .unwrap_or_default()
}

/// Connects a client for writes that are not checked. With `is_bulk`, it uses the store's fastest protocol.
pub async fn connect_writer(
    system: &dyn System,
    node: &NodeId,
    is_bulk: bool,
) -> Result<Box<dyn Client>> {
    if is_bulk
        && let Some(client) = system
            .operator()
            .and_then(|operator| operator.bulk_writer(node))
    {
        return Ok(client);
    }
    system.connect(node).await
}

pub fn bulk_protocol(system: &dyn System) -> Option<&'static str> {
    system.operator()?.bulk_protocol()
}

/// Returns whether the writers of a bulk load go through a client program.
pub fn writers_are_programs(system: &dyn System) -> bool {
    system.clients_are_programs() && bulk_protocol(system).is_none()
}

pub fn clients_per_program(system: &dyn System) -> usize {
    system.operator().map_or(1, Operator::clients_per_program)
}

pub fn has_digest(system: &dyn System) -> bool {
    system.operator().is_some_and(Operator::has_digest)
}

/// Performs a maintenance task of any system.
pub async fn perform(system: &dyn System, call: &Call) -> Result<Performed> {
    match system.operator() {
        Some(operator) => operator.perform(call).await,
        None => system
            .perform_upkeep(&call.name)
            .await
            .map(|()| Performed::Done),
    }
}

/// Returns whether a local read has failed only because its server is not among the replicas.
pub fn is_not_a_replica(system: &dyn System, outcome: &checker::Outcome) -> bool {
    matches!(outcome, checker::Outcome::Fail(reason) if reason.code() == NOT_A_REPLICA)
        && promises(system).is_partial
}
