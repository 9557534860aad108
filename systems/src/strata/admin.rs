//! Leadership transfers and membership changes, which only the leader accepts.
//!
//! The leader is looked up again for every attempt, because a "not the leader" response may be stale by the time it is
//! read. A membership change is idempotent, so it is retried until there is a response. A leadership transfer is
//! retried only after a definite refusal.

use super::Strata;
use super::status::shard_status;
use crate::{Admin, Error, Result};
use async_trait::async_trait;
use serde_json::{Value, json};
use std::time::Duration;
use strata::api::ApiError;
use testbed::NodeId;
use tokio::time::Instant;

/// Pause between attempts.
const PAUSE: Duration = Duration::from_millis(100);
/// Timeout of one attempt. A leader that has lost its quorum never responds, and another server may already be the
/// leader.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);
const TRANSFER: &str = "/admin/transfer";
/// Requests to this path are idempotent.
const MEMBERS: &str = "/admin/members";

/// Why an attempt failed.
enum Refusal {
    /// The request is invalid, so retrying is pointless.
    Final,
    /// The request did not take effect.
    Definite,
    /// The request may have taken effect, or may still do so.
    Unknown,
}

#[async_trait]
impl Admin for Strata {
    async fn transfer_leadership(
        &self,
        to: Option<&NodeId>,
        limit: Duration,
    ) -> Result<Option<String>> {
        let body = match to {
            Some(node) => json!({ "to": self.member(node)?.number }),
            None => json!({}),
        };
        let (shard, deadline) = (self.shards.in_use(), Instant::now() + limit);
        self.administer(TRANSFER, body, shard, deadline).await?;
        Ok(None)
    }

    async fn remove_member(&self, id: &NodeId, limit: Duration) -> Result<()> {
        self.change_members("remove", id, limit).await
    }

    /// Sends no address: every server was started with its own address for each peer, so that links can be cut
    /// individually.
    async fn add_member(&self, id: &NodeId, limit: Duration) -> Result<()> {
        self.change_members("add", id, limit).await
    }
}

impl Strata {
    /// Applies the change to each shard in turn.
    async fn change_members(&self, change: &str, id: &NodeId, limit: Duration) -> Result<()> {
        let body = json!({ change: { "id": self.member(id)?.number } });
        let deadline = Instant::now() + limit;
        for shard in 0..self.shards.count {
            self.administer(MEMBERS, body.clone(), shard, deadline)
                .await?;
        }
        Ok(())
    }

    /// Sends a request to the leader of a shard, retrying until `deadline`.
    async fn administer(
        &self,
        path: &str,
        mut body: Value,
        shard: usize,
        deadline: Instant,
    ) -> Result<()> {
        if self.shards.count > 1 {
            body["shard"] = json!(shard);
        }
        loop {
            let (refusal, reason) = match self.leader(shard).await {
                Ok(leader) => match self.post(&self.url(&leader, path)?, &body, deadline).await {
                    Ok(()) => return Ok(()),
                    Err((refusal, reason)) => (refusal, format!("{leader}: {reason}")),
                },
                Err(no_leader) => (Refusal::Definite, no_leader.to_string()),
            };
            let should_retry = matches!(
                (refusal, path),
                (Refusal::Definite, _) | (Refusal::Unknown, MEMBERS)
            );
            if !should_retry || Instant::now() + PAUSE >= deadline {
                return Err(Error::Failed(format!("strata: {path} {body}: {reason}")));
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// Returns the node whose server claims leadership in the highest term.
    async fn leader(&self, shard: usize) -> Result<NodeId> {
        let responses = self.poll_all().await?;
        let leaders = responses.into_iter().filter_map(|(node, response)| {
            let status = shard_status(&response, shard).ok()?;
            (status.role == "leader").then_some((status.term, node))
        });
        leaders
            .max_by_key(|(term, _)| *term)
            .map(|(_, node)| node)
            .ok_or_else(|| Error::Failed("there is no leader".into()))
    }

    async fn post(
        &self,
        url: &str,
        body: &Value,
        deadline: Instant,
    ) -> std::result::Result<(), (Refusal, String)> {
        let attempt_timeout =
            ATTEMPT_TIMEOUT.min(deadline.saturating_duration_since(Instant::now()));
        let request = self.http.post(url).timeout(attempt_timeout).json(body);
        let response = request.send().await.map_err(classify_error)?;
        if response.status().is_success() {
            return Ok(());
        }
        let status = response.status().as_u16();
        let body = response.bytes().await.map_err(classify_error)?;
        let error: ApiError = serde_json::from_slice(&body)
            .map_err(|_| (Refusal::Final, format!("status {status} without a reason")))?;
        let refusal = match error.code.as_str() {
            "bad-request" | "last-voter" | "not-voter" | "not-learner" | "other-address" => {
                Refusal::Final
            }
            _ if error.definite => Refusal::Definite,
            _ => Refusal::Unknown,
        };
        Err((refusal, format!("{}: {}", error.code, error.message)))
    }
}

fn classify_error(error: reqwest::Error) -> (Refusal, String) {
    let reason = if error.is_timeout() {
        "timed out".to_owned()
    } else {
        crate::request::root(&error)
    };
    if error.is_connect() {
        (Refusal::Definite, reason)
    } else {
        (Refusal::Unknown, reason)
    }
}

#[cfg(test)]
#[path = "admin_tests.rs"]
mod tests;
