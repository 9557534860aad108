//! The step `hold-requests` of a scenario: the switch keeps the data of a few TCP connections and resets their sender,
//! which repeats its requests on new connections. Healing delivers the old requests. It is journaled as a `hold`.
//!
//! Proof: the switch counts the bytes that it holds. After healing, it counts those that the receiver has acknowledged.

use crate::cluster::links::Link;
use crate::faults::partition::network;
use crate::{Context, Effect, Error, FaultTarget, Nemesis, Result, proof_from, until};
use async_trait::async_trait;
use serde_json::json;
use std::time::Duration;
use tokio::sync::oneshot;

/// The variant in the fault's records.
pub(crate) const VARIANT: &str = "requests";
const POLL_INTERVAL: Duration = Duration::from_millis(2);
/// The switch gives up on a receiver that makes no progress well before this.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) struct HoldRequests {
    pub link: Link,
    pub min_bytes: u64,
    /// Maximum time to wait for a request.
    pub timeout: Duration,
    /// Notified when the link is armed.
    pub armed: Option<oneshot::Sender<()>>,
}

#[async_trait]
impl Nemesis for HoldRequests {
    fn limit(&self) -> Duration {
        2 * self.timeout.max(DELIVERY_TIMEOUT)
    }

    async fn inject(&mut self, ctx: &Context, _target: &FaultTarget) -> Result<Effect> {
        let (network, link) = (network(ctx)?, &self.link);
        network
            .hold_requests(&link.from, &link.to, self.min_bytes)
            .await?;
        if let Some(armed) = self.armed.take() {
            let _ = armed.send(());
        }
        let held = until(self.timeout, POLL_INTERVAL, || async {
            let held = network.held_requests(&link.from, &link.to);
            if held.bytes > 0 && !held.is_capturing {
                return Ok(held);
            }
            Err(Error::NoEffect(format!(
                "{link} carried no request of at least {} bytes within {:?}",
                self.min_bytes, self.timeout
            )))
        });
        let held = held.await?;
        let proof = proof_from([
            ("links", json!(link.to_string())),
            ("connections_held", json!(held.connections)),
            ("bytes_held", json!(held.bytes)),
        ]);
        Ok(Effect::now(ctx, proof))
    }

    async fn heal(&mut self, ctx: &Context) -> Result<Effect> {
        let (network, link) = (network(ctx)?, &self.link);
        network.release_requests(&link.from, &link.to).await?;
        let delivered = until(DELIVERY_TIMEOUT, POLL_INTERVAL, || async {
            let held = network.held_requests(&link.from, &link.to);
            if held.is_delivering {
                return Err(Error::Failed(format!(
                    "{link} is still delivering held requests"
                )));
            }
            Ok(held.delivered_bytes)
        });
        let proof = proof_from([("bytes_delivered", json!(delivered.await?))]);
        Ok(Effect::now(ctx, proof))
    }
}
