//! Reads the section `digest` of a description from one server.

use super::Described;
use super::tasks::QUERY_TIMEOUT;
use crate::{Digest, Digests, Result};
use async_trait::async_trait;
use serde_json::Value;
use testbed::NodeId;

#[async_trait]
impl Digests for Described {
    async fn digest(&self, node: &NodeId) -> Result<Digest> {
        let mut digest = Digest::new();
        for (name, steps) in &self.description.digest {
            let (context, path) = (self.deployment.on(node)?, format!("digest.{name}"));
            let read = self
                .read_by_steps(context, &path, &steps.0, QUERY_TIMEOUT)
                .await;
            let mut value = read.map_err(|error| error.within(&path))?;
            // Stores list their members, leases and users in any order.
            if let Value::Array(items) = &mut value {
                items.sort_by_cached_key(Value::to_string);
            }
            digest.insert(name.clone(), value);
        }
        Ok(digest)
    }
}
