//! Routine maintenance tasks (the section `maintenance`), such as compaction, defragmentation and vacuum.

use super::description::DurationField;
use super::request::{OneOrMany, Request};
use super::template::{Check, Template};
use super::{Described, NodeContext, steps};
use crate::{Result, Servers};
use schemars::JsonSchema;
use serde::Deserialize;
use std::time::Duration;

#[doc(hidden)]
pub use crate::compat::described_maintenance::*;

/// Minimum timeout of one step.
const TIMEOUT: Duration = Duration::from_secs(60);

/// One maintenance task.
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct MaintenanceTask {
    /// The interval between runs of the task. If unset, only the fault `maintenance` runs it.
    pub every: Option<DurationField>,
    /// The servers on which the task runs.
    #[serde(default)]
    pub servers: MaintenanceScope,
    /// Requests to send in order. `{value}` is the value that the previous request read.
    #[serde(default)]
    pub requests: OneOrMany<Request>,
    /// A command to run on the node after the requests.
    #[serde(default)]
    pub command: Vec<Template>,
}

/// The servers on which a task runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "Servers")]
pub enum MaintenanceScope {
    /// Runs on the first server where it succeeds.
    #[default]
    One,
    /// Runs on all servers, one at a time.
    Each,
}

impl MaintenanceTask {
    pub(super) fn check(&self, known: Check<'_>) -> std::result::Result<(), String> {
        if self.requests.0.is_empty() && self.command.is_empty() {
            return Err("`requests` or a `command` is needed".into());
        }
        if self
            .every
            .is_some_and(|every| every.0 < Duration::from_secs(1))
        {
            return Err("`every` must be at least 1s".into());
        }
        steps::check(&self.requests.0, known)?;
        self.command.iter().try_for_each(|word| word.check(known))
    }

    pub(super) async fn perform(&self, system: &Described, name: &str) -> Result<()> {
        let mut failed = Ok(());
        for node in system.deployment.env()?.nodes() {
            let context = system.deployment.on(node.id())?;
            match self.perform_on(system, name, context).await {
                Ok(()) if self.servers == MaintenanceScope::One => return Ok(()),
                outcome => failed = failed.and(outcome),
            }
        }
        failed
    }

    async fn perform_on(&self, system: &Described, name: &str, node: NodeContext) -> Result<()> {
        let command = (!self.command.is_empty()).then(|| Request {
            command: self.command.clone(),
            ..Request::default()
        });
        let steps = Vec::from_iter(self.requests.0.iter().cloned().chain(command));
        let timeout = TIMEOUT.max(system.answers_within());
        let path = format!("maintenance.{name}");
        Ok(system.perform(node, &path, &steps, timeout).await?)
    }
}

#[cfg(test)]
mod tests {
    use crate::described::Description;

    #[test]
    fn invalid_maintenance_tasks_and_tuning_values_are_rejected() {
        for (fields, expected) in [
            (
                "maintenance: {sweep: {every: 5s}}",
                "maintenance.sweep: `requests` or",
            ),
            (
                "maintenance: {sweep: {every: 0s, command: [a]}}",
                "at least 1s",
            ),
            (
                "maintenance: {sweep: {every: 5s, requests: {get: '/{value}'}}}",
                "needs a request before it",
            ),
            (
                "settings: {a: {default: 1, to: 5, help: h, try: [6]}}",
                "settings.a.try",
            ),
        ] {
            let text = format!(
                "{{system: a, port: 1, server: {{start: [a]}}, operations: {{read: {{get: /}}}}, {fields}}}"
            );
            let refusal = Description::parse(&text, "a.yaml").unwrap_err().to_string();
            assert!(refusal.contains(expected), "{refusal}");
        }
    }
}
