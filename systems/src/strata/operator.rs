//! strata's maintenance tasks, its digest, and the limits that it states.

use super::Strata;
use crate::internal::{Call, Digest, Operator, Performed, Promises, Task, TaskTarget};
use crate::{Error, Result};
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
impl Operator for Strata {
    fn promises(&self) -> Promises {
        let settings = self.settings.lock();
        let election = settings
            .get("raft.election-timeout")
            .and_then(|text| text::units::parse_duration(&text).ok());
        Promises {
            max_value_bytes: Some(strata::api::limits::MAX_VALUE as u64),
            shutdown: Some(TIMEOUT),
            failover: Some(TIMEOUT.max(20 * election.unwrap_or_default())),
            needs_majority: settings.get("ack").is_some_and(|ack| ack == "quorum"),
            is_partial: false,
            watches_future: false,
            notifies_progress: false,
            min_replicas: 0,
            ..Promises::default()
        }
    }

    fn bucket_use(&self) -> Option<crate::internal::BucketUse> {
        (self.settings.lock().archive() == Some(super::settings::BUCKET_ARCHIVE))
            .then(Default::default)
    }

    fn bucket(&self) -> Option<std::sync::Arc<bucket::Bucket>> {
        self.deployment.lock().bucket.clone()
    }

    fn functions(&self) -> testbed::tracer::Patterns {
        // The server may be built into the harness.
        testbed::tracer::Patterns {
            only_crate: Some("strata"),
            ..Default::default()
        }
    }

    fn tasks(&self) -> Vec<Task> {
        let names = [CHECKPOINT]
            .into_iter()
            .chain((self.shards.count > 1).then_some(SNAPSHOT));
        let aimed = |name| Task {
            target: Some(TaskTarget::Any),
            ..Task::named(name)
        };
        names.map(aimed).collect()
    }

    async fn perform(&self, call: &Call) -> Result<Performed> {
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

    fn has_digest(&self) -> bool {
        // Another build may lack the route.
        self.binary.is_none() && self.releases.new_program().is_none()
    }

    async fn digest(&self, node: &NodeId) -> Result<Digest> {
        let text = self
            .send_admin(reqwest::Method::GET, node, "/admin/digest")
            .await?;
        let checksums = serde_json::from_str(&text)
            .map_err(|error| Error::Failed(format!("{node}: invalid digest: {error}")))?;
        Ok(Digest::from([("checksums".to_owned(), checksums)]))
    }

    fn setting(&self, name: &str) -> Option<String> {
        self.settings.lock().get(name)
    }

    fn failure_detection(&self) -> Option<crate::internal::FailureDetection> {
        let timeout = self.setting("raft.election-timeout")?;
        Some(crate::internal::FailureDetection {
            timeout: text::units::duration(&timeout)?,
 demotion: Duration::ZERO,
            about: "--election-timeout, which followers shorten while heartbeats are punctual; a closed connection starts an election at once".into(),
        })
    }

    fn stock_value(&self, name: &str) -> Option<String> {
        super::settings::stock_value(name).map(str::to_owned)
    }

    fn config_line(&self, name: &str, value: &str) -> Option<String> {
        super::settings::flag(name).map(|flag| format!("{flag}={value}"))
    }
}
