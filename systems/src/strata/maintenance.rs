//! strata's maintenance tasks and its digest, which are requests to its admin routes.

use super::Strata;
use crate::{Call, Digest, Digests, Error, Maintenance, Performed, Result, Task, TaskTarget};
use async_trait::async_trait;
use std::time::Duration;
use testbed::NodeId;

/// The target writes a checkpoint now.
const CHECKPOINT: &str = "checkpoint";
/// All shards pass a global snapshot.
const SNAPSHOT: &str = "global-snapshot";
const TIMEOUT: Duration = Duration::from_secs(10);

impl Strata {
    async fn send_admin(
        &self,
        method: reqwest::Method,
        node: &NodeId,
        path: &str,
    ) -> Result<String> {
        let request = self
            .http
            .request(method, self.url(node, path)?)
            .timeout(TIMEOUT);
        let response = async { request.send().await?.error_for_status()?.text().await };
        let failed =
            |error| Error::Failed(format!("{node}: {path}: {}", crate::request::root(&error)));
        response.await.map_err(failed)
    }
}

#[async_trait]
impl Maintenance for Strata {
    fn tasks(&self) -> Vec<Task> {
        let names = [CHECKPOINT]
            .into_iter()
            .chain((self.shards.count > 1).then_some(SNAPSHOT));
        let on_any_server = |name| Task {
            target: Some(TaskTarget::Any),
            ..Task::named(name)
        };
        names.map(on_any_server).collect()
    }

    fn all_names(&self) -> Vec<&'static str> {
        self.tasks().iter().map(|task| task.name).collect()
    }

    async fn start_task(&self, call: &Call) -> Result<Performed> {
        let path = match call.name.as_str() {
            CHECKPOINT => "/admin/checkpoint",
            SNAPSHOT => "/admin/snapshot",
            other => {
                return Err(Error::Setting(format!(
                    "strata has no maintenance task `{other}`"
                )));
            }
        };
        let env = self.env()?;
        let nodes = env.nodes().iter().map(|node| node.id());
        for node in nodes.filter(|node| call.target.as_ref().is_none_or(|target| target == *node)) {
            self.send_admin(reqwest::Method::POST, node, path).await?;
        }
        Ok(Performed::Done)
    }

    /// A task is over when its server responds.
    async fn why_unsettled(&self, _call: &Call) -> Option<String> {
        None
    }

    /// No task changes anything that would have to be reverted.
    async fn undo(&self, _call: &Call) -> Result<()> {
        Ok(())
    }

    async fn run_task(&self, name: &str) -> Result<()> {
        let on_all_servers = Call {
            name: name.to_owned(),
            ..Call::default()
        };
        self.start_task(&on_all_servers).await.map(drop)
    }
}

#[async_trait]
impl Digests for Strata {
    async fn digest(&self, node: &NodeId) -> Result<Digest> {
        let text = self
            .send_admin(reqwest::Method::GET, node, "/admin/digest")
            .await?;
        let checksums = serde_json::from_str(&text)
            .map_err(|error| Error::Failed(format!("{node}: invalid digest: {error}")))?;
        Ok(Digest::from([("checksums".to_owned(), checksums)]))
    }
}
