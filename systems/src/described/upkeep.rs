//! What operators do regularly to keep a store in shape: compaction, defragmentation, vacuum.

use super::answer::plain;
use super::ask::{Ask, Several};
use super::description::Within;
use super::template::{Check, Name, Names, Template};
use super::{Described, OnNode};
use crate::{Error, Result};
use serde::Deserialize;
use std::borrow::Cow;
use std::time::Duration;

/// Of one request.
const LIMIT: Duration = Duration::from_secs(60);

/// One task.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Upkeep {
    /// Without it, the task is done only by the fault `maintenance`.
    pub every: Option<Within>,
    #[serde(default)]
    pub servers: Where,
    /// One after the other; `{value}` is what the one before has read.
    #[serde(default)]
    pub requests: Several<Ask>,
    /// Runs on the node, after the requests.
    #[serde(default)]
    pub command: Vec<Template>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Where {
    /// On the first server where it succeeds.
    #[default]
    One,
    /// On all, one at a time.
    Each,
}

impl Upkeep {
    pub(super) fn check(&self, known: Check<'_>) -> std::result::Result<(), String> {
        if self.requests.0.is_empty() && self.command.is_empty() {
            return Err("`requests` or a `command` are needed".into());
        }
        if self
            .every
            .is_some_and(|every| every.0 < Duration::from_secs(1))
        {
            return Err("`every` must be 1s at least".into());
        }
        let mut has_value = false;
        for request in &self.requests.0 {
            request.check(&|name| match (name.name.as_str(), has_value) {
                ("value", true) => Ok(()),
                ("value", false) => {
                    Err("`{value}` needs a request before it that reads a `value`".into())
                }
                _ => known(name),
            })?;
            has_value |= request.value.is_some();
        }
        self.command.iter().try_for_each(|word| word.check(known))
    }

    pub(super) async fn perform(&self, system: &Described) -> Result<()> {
        let mut failed = Ok(());
        for node in system.deployment.env()?.nodes() {
            let names = system.deployment.on(node.id())?;
            match self.perform_on(system, &names).await {
                Ok(()) if self.servers == Where::One => return Ok(()),
                done => failed = failed.and(done),
            }
        }
        failed
    }

    async fn perform_on(&self, system: &Described, node: &OnNode) -> Result<()> {
        let failed = |why: String| Error::Failed(format!("{}: {why}", node.node().id()));
        let mut value = None;
        for request in &self.requests.0 {
            let names = |name: &Name| match name.name.as_str() {
                "value" => value.clone(),
                _ => node.owned(name),
            };
            let answer = system
                .send(request, node, &names, LIMIT)
                .await
                .map_err(failed)?;
            if !request.done(&answer, &names) {
                return Err(failed(answer.in_short()));
            }
            if let Some(place) = &request.value {
                value = plain(&place.read(&answer).map_err(failed)?).map(Cow::into_owned);
            }
        }
        match self.command.is_empty() {
            true => Ok(()),
            false => node.run(&node.command(&self.command, "upkeep")?).await,
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::described::Description;

    #[test]
    fn what_can_not_be_performed_or_tried_is_refused_with_its_place() {
        for (fields, named) in [
            (
                "upkeep: {sweep: {every: 5s}}",
                "upkeep.sweep: `requests` or",
            ),
            ("upkeep: {sweep: {every: 0s, command: [a]}}", "1s at least"),
            (
                "upkeep: {sweep: {every: 5s, requests: {get: '/{value}'}}}",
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
            assert!(refusal.contains(named), "{refusal}");
        }
    }
}
