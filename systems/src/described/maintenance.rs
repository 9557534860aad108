//! The sections `maintenance` and `traffic`: an operator's tasks, and requests whose results are not checked.

use super::description::{DurationField, Setting};
use super::request::Request;
use super::steps::{self, Steps};
use super::template::{Check, Placeholder, Template};
use super::when::{Values, When};
use crate::{TaskEffect, TaskTarget};
use schemars::JsonSchema;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::time::Duration;

/// One maintenance task.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
#[schemars(rename = "MaintenanceTask")]
pub(crate) struct Task {
    /// The interval between runs of the task. If unset, only faults and scenarios run it.
    pub every: Option<DurationField>,
    /// The task exists only if each of these settings has one of these values.
    when: When,
    /// The server that the task is about, which is `{target}`.
    pub target: Option<TaskTarget>,
    /// The servers on which the task runs.
    pub servers: Scope,
    /// Placeholders whose values are drawn for each run.
    draw: BTreeMap<String, Values>,
    /// The task is skipped unless these steps succeed.
    #[serde(rename = "if")]
    pub precondition: Steps,
    /// Requests to send in order. `{value}` is the value that the previous request read.
    requests: Steps,
    /// A command to run on the node after the requests.
    pub command: Vec<Template>,
    /// The task is over when these steps succeed.
    pub settled: Steps,
    /// On a healthy cluster, it is a violation if the task has not settled within this time.
    pub within: Option<DurationField>,
    /// Steps that revert the task afterwards. They must also succeed if it has not taken effect.
    pub undo: Steps,
    /// The effects that the task is allowed to have.
    pub may: Vec<TaskEffect>,
    /// Whether it may lower the number of replicas below `cluster.replicas`.
    pub rescales: bool,
}

/// The servers on which a task runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "TaskServers")]
pub(crate) enum Scope {
    /// Runs on the first server where it succeeds.
    #[default]
    One,
    /// Runs on all servers, one at a time.
    Each,
    /// Runs on its target.
    Target,
}

/// One kind of traffic.
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub(crate) struct Traffic {
    /// It is sent only if each of these settings has one of these values.
    #[serde(default)]
    when: When,
    /// Placeholders whose values are drawn each time.
    #[serde(default)]
    draw: BTreeMap<String, Values>,
    /// Requests to send to one server, until one fails. `{value}` is the value that the previous request read.
    requests: Steps,
}

/// Deserializes the section `traffic`. A kind of traffic is a task that has only requests.
pub(super) fn traffic_as_tasks<'de, D: serde::Deserializer<'de>>(
    deserializer: D,
) -> Result<BTreeMap<String, Task>, D::Error> {
    let as_task = |traffic: Traffic| Task {
        when: traffic.when,
        draw: traffic.draw,
        requests: traffic.requests,
        ..Task::default()
    };
    let kinds = BTreeMap::<String, Traffic>::deserialize(deserializer)?.into_iter();
    Ok(kinds.map(|(name, kind)| (name, as_task(kind))).collect())
}

impl Task {
    /// Returns its requests, followed by its command.
    pub fn steps(&self) -> Vec<Request> {
        let command = (!self.command.is_empty()).then(|| Request {
            command: self.command.clone(),
            ..Request::default()
        });
        self.requests.0.iter().cloned().chain(command).collect()
    }

    pub fn applies(&self, settings: &BTreeMap<String, String>) -> bool {
        self.when.holds(settings)
    }

    pub fn summary(&self, name: &'static str) -> crate::Task {
        let arguments = self
            .draw
            .iter()
            .filter_map(|(name, values)| Some((name.clone(), values.resolve().ok()?)));
        crate::Task {
            name,
            interval: self.every.map(|every| every.0),
            target: self.target,
            arguments: arguments.collect(),
            settles: !self.settled.0.is_empty(),
            settle_limit: self.within.map(|within| within.0),
            has_undo: !self.undo.0.is_empty(),
            has_precondition: !self.precondition.0.is_empty(),
            is_optional: !self.when.is_empty(),
            effects: self.may.clone(),
        }
    }

    /// Validates the task. `known` accepts the placeholders that are not drawn.
    pub(super) fn check(
        &self,
        settings: &BTreeMap<String, Setting>,
        has_client: bool,
        known: Check<'_>,
    ) -> Result<(), String> {
        let may_exit = self.may.contains(&TaskEffect::Exit);
        let mistakes = [
            (
                self.steps().is_empty(),
                "`requests` or a `command` is needed",
            ),
            (
                self.every
                    .is_some_and(|every| every.0 < Duration::from_secs(1)),
                "`every` must be at least 1s",
            ),
            (
                self.target.is_none() && self.servers == Scope::Target,
                "`servers: target` needs a `target`",
            ),
            (
                self.target.is_none() && may_exit,
                "`may: [exit]` needs a `target`",
            ),
            (
                self.every.is_some() && !self.may.is_empty(),
                "a task with `may` runs only as a fault, so it cannot have `every`",
            ),
            (
                self.within.is_some() && self.settled.0.is_empty(),
                "`within` needs `settled`",
            ),
        ];
        if let Some((_, problem)) = mistakes.into_iter().find(|(applies, _)| *applies) {
            return Err(problem.into());
        }
        self.when.check(settings)?;
        for (name, values) in &self.draw {
            let placeholder: Placeholder = name.parse()?;
            if known(&placeholder).is_ok() || name == "value" || placeholder.name != *name {
                return Err(format!(
                    "`draw`: the name `{name}` is taken. Choose another"
                ));
            }
            values
                .resolve()
                .map_err(|problem| format!("`draw`: `{name}`: {problem}"))?;
        }
        let known: Check<'_> = &|name| match name.name.split('.').next() {
            _ if self.draw.contains_key(&name.name) => Ok(()),
            Some("target") if known(name).is_err() && self.target.is_none() => {
                Err(format!("`{{{}}}` needs the field `target`", name.name))
            }
            _ => known(name),
        };
        let steps = self.steps();
        for (field, steps) in [
            ("", &steps),
            ("`if`: ", &self.precondition.0),
            ("`settled`: ", &self.settled.0),
            ("`undo`: ", &self.undo.0),
        ] {
            steps::check(steps, known).map_err(|problem| format!("{field}{problem}"))?;
            if !has_client && steps.iter().any(|step| !step.client.is_empty()) {
                return Err(format!("{field}`client` needs a client program"));
            }
        }
        Ok(())
    }
}
