//! What a store's users and operators do besides reading and writing keys: maintenance tasks, and unchecked traffic.

use crate::{Error, Result, System};
use async_trait::async_trait;
use schemars::JsonSchema;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::time::Duration;
use testbed::NodeId;

/// Systems that have maintenance tasks, such as a compaction.
#[async_trait]
pub trait Maintenance: Send + Sync {
    /// Returns the tasks that the current settings allow.
    fn tasks(&self) -> Vec<Task>;
    /// Returns the names of the tasks, under any settings.
    fn all_names(&self) -> Vec<&'static str>;
    /// Sends the requests of a task. After an error, it may or may not take effect.
    async fn start_task(&self, call: &Call) -> Result<Performed>;
    /// Returns why a task that was started has not settled, if it has not.
    async fn why_unsettled(&self, call: &Call) -> Option<String>;
    /// Reverts a task, whether or not it took effect.
    async fn undo(&self, call: &Call) -> Result<()>;
    /// Performs a task from its precondition to its undoing, with a target and arguments that the adapter chooses.
    async fn run_task(&self, name: &str) -> Result<()>;
}

/// Systems that have further kinds of request, whose results are not checked.
#[async_trait]
pub trait Traffic: Send + Sync {
    /// Returns the kinds that the current settings allow.
    fn kinds(&self) -> Vec<Task>;
    /// Returns the names of the kinds, under any settings.
    fn all_names(&self) -> Vec<&'static str>;
    /// Sends traffic to the call's target.
    async fn send_traffic(&self, call: &Call) -> Result<()>;
}

/// A maintenance task or a kind of traffic, as far as the search needs to know it.
#[derive(Clone, Debug, Default)]
pub struct Task {
    pub name: &'static str,
    /// The time between two runs, if it is periodic.
    pub interval: Option<Duration>,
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

impl dyn System + '_ {
    /// Returns the maintenance tasks that the current settings allow.
    pub fn tasks(&self) -> Vec<Task> {
        self.maintenance()
            .map(Maintenance::tasks)
            .unwrap_or_default()
    }

    /// Returns the names of [`Self::tasks`].
    pub fn task_names(&self) -> Vec<&'static str> {
        self.tasks().iter().map(|task| task.name).collect()
    }

    /// Returns the name and the interval of each periodic task.
    pub fn periodic_tasks(&self) -> Vec<(&'static str, Duration)> {
        let tasks = self.tasks().into_iter();
        tasks
            .filter_map(|task| Some((task.name, task.interval?)))
            .collect()
    }

    /// Returns the names of the tasks and of the kinds of traffic, under any settings.
    pub fn task_and_traffic_names(&self) -> Vec<&'static str> {
        let tasks = self.maintenance().map(Maintenance::all_names);
        let traffic = self.traffic().map(Traffic::all_names);
        tasks.into_iter().chain(traffic).flatten().collect()
    }

    /// Returns the kinds of traffic that the current settings allow.
    pub fn traffic_kinds(&self) -> Vec<Task> {
        self.traffic().map(Traffic::kinds).unwrap_or_default()
    }

    /// Calls [`Maintenance::start_task`], and fails if the system has no tasks.
    pub async fn start_task(&self, call: &Call) -> Result<Performed> {
        self.maintenance_for(&call.name)?.start_task(call).await
    }

    /// Calls [`Maintenance::run_task`], and fails if the system has no tasks.
    pub async fn run_task(&self, name: &str) -> Result<()> {
        self.maintenance_for(name)?.run_task(name).await
    }

    fn maintenance_for(&self, task: &str) -> Result<&dyn Maintenance> {
        let missing =
            || Error::Setting(format!("{} has no maintenance task `{task}`", self.name()));
        self.maintenance().ok_or_else(missing)
    }
}
