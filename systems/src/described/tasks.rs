//! Performs the sections `maintenance` and `traffic` of a description.

use super::maintenance::{Scope, Task};
use super::request::Request;
use super::steps::{RETRY_PAUSE, StepError};
use super::{Described, NodeContext};
use crate::{Call, Error, Maintenance, Performed, Result, Servers, TaskTarget, Traffic};
use async_trait::async_trait;
use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::atomic::Ordering;
use std::time::Duration;
use testbed::NodeId;
use tokio::time::{Instant, sleep};

/// Minimum timeout of one step of a task.
const TASK_TIMEOUT: Duration = Duration::from_secs(60);
/// Timeout of a step that only reads, and of traffic.
pub(super) const QUERY_TIMEOUT: Duration = Duration::from_secs(3);

impl Described {
    fn available(&self, tasks: &'static BTreeMap<String, Task>) -> Vec<crate::Task> {
        let settings = self.deployment.settings.lock();
        let available = tasks.iter().filter(|(_, task)| task.applies(&settings));
        available.map(|(name, task)| task.summary(name)).collect()
    }

    fn task(&self, name: &str) -> Result<&Task> {
        let task = self.description.maintenance.get(name);
        task.ok_or_else(|| self.unsupported_error(&format!("perform `{name}`")))
    }

    fn context_for(&self, node: &NodeId, call: &Call) -> Result<NodeContext> {
        let mut context = self.deployment.on(node)?.with_target(call.target.clone());
        let arguments = call.arguments.clone().into_iter();
        context
            .values
            .extend(arguments.map(|(name, value)| (name.into(), value)));
        Ok(context)
    }

    /// Performs one field of a task on the task's servers.
    async fn perform_field(
        &self,
        call: &Call,
        field: &str,
        steps: &[Request],
        timeout: Duration,
    ) -> std::result::Result<(), StepError> {
        let (scope, path) = (
            self.task(&call.name)?.servers,
            format!("maintenance.{}{field}", call.name),
        );
        let mut result = Ok(());
        for node in self.deployment.env()?.nodes().iter().map(|node| node.id()) {
            if scope == Scope::Target && call.target.as_ref() != Some(node) {
                continue;
            }
            match self
                .perform(self.context_for(node, call)?, &path, steps, timeout)
                .await
            {
                Ok(()) if scope == Scope::One => return Ok(()),
                outcome => result = result.and(outcome),
            }
        }
        result
    }
}

#[async_trait]
impl Maintenance for Described {
    fn tasks(&self) -> Vec<crate::Task> {
        self.available(&self.description.maintenance)
    }

    fn all_names(&self) -> Vec<&'static str> {
        self.description
            .maintenance
            .keys()
            .map(String::as_str)
            .collect()
    }

    async fn start_task(&self, call: &Call) -> Result<Performed> {
        let task = self.task(&call.name)?;
        if let Err(unmet) = self
            .perform_field(call, ".if", &task.precondition.0, QUERY_TIMEOUT)
            .await
        {
            return Ok(Performed::Skipped(Error::from(unmet).to_string()));
        }
        self.is_rescaled.fetch_or(task.rescales, Ordering::Relaxed);
        let timeout = TASK_TIMEOUT.max(self.startup_timeout());
        self.perform_field(call, "", &task.steps(), timeout).await?;
        Ok(Performed::Done)
    }

    async fn why_unsettled(&self, call: &Call) -> Option<String> {
        let steps = &self.task(&call.name).ok()?.settled.0;
        let unmet = self
            .perform_field(call, ".settled", steps, QUERY_TIMEOUT)
            .await
            .err()?;
        Some(Error::from(unmet).to_string())
    }

    async fn undo(&self, call: &Call) -> Result<()> {
        let steps = &self.task(&call.name)?.undo.0;
        Ok(self
            .perform_field(call, ".undo", steps, self.startup_timeout())
            .await?)
    }

    async fn run_task(&self, name: &str) -> Result<()> {
        let (task, env) = (self.task(name)?, self.deployment.env()?);
        let below = |bound: u64| RandomState::new().hash_one(()) % bound;
        let mut call = Call {
            name: name.to_owned(),
            target: None,
            arguments: task.summary("").draw(below),
        };
        if let Some(role) = task.target {
            let (leader, mut nodes) = (
                self.leader(env.as_ref()).await,
                self.deployment.present(env.as_ref()),
            );
            nodes.retain(|node| match (role, &leader) {
                (TaskTarget::Leader, Some(leader)) => node == leader,
                (TaskTarget::Follower, Some(leader)) => node != leader,
                _ => true,
            });
            let Some(target) = nodes.get(below(nodes.len().max(1) as u64) as usize) else {
                return Err(Error::Failed(format!(
                    "maintenance.{name} has no server to aim at"
                )));
            };
            call.target = Some(target.clone());
        }
        let settled = async {
            if let Performed::Skipped(why) = self.start_task(&call).await? {
                return Err(Error::Failed(why));
            }
            let deadline = Instant::now() + task.within.map_or(TASK_TIMEOUT, |within| within.0);
            while let Some(why) = self.why_unsettled(&call).await {
                if Instant::now() >= deadline {
                    return Err(Error::Failed(why));
                }
                sleep(RETRY_PAUSE).await;
            }
            Ok(())
        };
        settled.await.and(self.undo(&call).await)
    }
}

#[async_trait]
impl Traffic for Described {
    fn kinds(&self) -> Vec<crate::Task> {
        self.available(&self.description.traffic)
    }

    fn all_names(&self) -> Vec<&'static str> {
        self.description
            .traffic
            .keys()
            .map(String::as_str)
            .collect()
    }

    async fn send_traffic(&self, call: &Call) -> Result<()> {
        let traffic = self.description.traffic.get(&call.name);
        let Some((traffic, node)) = traffic.zip(call.target.as_ref()) else {
            return Err(self.unsupported_error(&format!("send `{}`", call.name)));
        };
        let (context, path) = (
            self.context_for(node, call)?,
            format!("traffic.{}", call.name),
        );
        Ok(self
            .perform(context, &path, &traffic.steps(), QUERY_TIMEOUT)
            .await?)
    }
}
