//! Stores that keep data in a bucket, and the S3 endpoint that a run serves to their nodes.

use crate::{Error, Result, System};
use async_trait::async_trait;
use bucket::{Bucket, Options};
use schemars::JsonSchema;
use serde::Deserialize;
use std::net::Ipv4Addr;
use std::sync::Arc;
use testbed::{Environment, NodeId};

/// Systems that need a bucket under their current settings.
pub trait ObjectStorage: Send + Sync {
    fn bucket_use(&self) -> BucketUse;
    /// Returns the bucket, once the system is set up.
    fn bucket(&self) -> Option<Arc<Bucket>>;
}

/// Systems whose servers can be replaced by ones that have nothing but the bucket.
#[async_trait]
pub trait Replacement: Send + Sync {
    /// Prepares the start of such a server. In a takeover, its predecessor keeps running.
    async fn replace_machine(&self, node: &NodeId, is_takeover: bool) -> Result<()>;
    /// Sends the requests for this node to the server that a takeover has replaced. `None` ends that.
    fn route_to_predecessor(&self, node: Option<&NodeId>);
}

/// What a store does with the bucket of its run.
#[derive(Clone, Debug, Default)]
pub struct BucketUse {
    pub writers: Writers,
    /// Whether a server that starts without data gets them from the bucket.
    pub restores_itself: bool,
    /// The setting for the time between two uploads, if writes may be acknowledged before theirs.
    pub upload_interval: Option<String>,
    /// If obsolete objects are deleted sooner than by default, the setting and its default.
    pub full_retention: Option<(String, String)>,
}

/// How many processes may write to the same data in a bucket.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Writers {
    /// The operator must ensure that only one runs.
    #[default]
    One,
    /// A new writer fences the old one, which must acknowledge nothing that is lost.
    Fenced,
    /// Several may write side by side.
    Concurrent,
}

impl dyn System + '_ {
    /// Returns `None` if the store needs no bucket.
    pub fn bucket_use(&self) -> Option<BucketUse> {
        self.object_storage().map(ObjectStorage::bucket_use)
    }

    /// Returns the bucket, if the store needs one and is set up.
    pub fn bucket(&self) -> Option<Arc<Bucket>> {
        self.object_storage()?.bucket()
    }

    /// Returns whether a server that starts without data gets them from the bucket.
    pub fn restores_itself(&self) -> bool {
        self.bucket_use()
            .is_some_and(|bucket| bucket.restores_itself)
    }

    /// Returns how many processes may write to the same data.
    pub fn bucket_writers(&self) -> Writers {
        self.bucket_use().unwrap_or_default().writers
    }
}

/// Starts the endpoint where the nodes can reach it.
pub(crate) async fn serve(env: &dyn Environment, options: Options) -> Result<Arc<Bucket>> {
    if env.reboots() {
        return Err(Error::Setting(
            "the bucket is served only to nodes on this machine; use --env netns".into(),
        ));
    }
    let node = &env.nodes()[0];
    let ip = if node.addr().is_loopback() {
        Ipv4Addr::LOCALHOST.into()
    } else {
        node.route(&NodeId::controller(), 0).ip()
    };
    let log = env.client_dir().map(|dir| dir.join("bucket.log"));
    let bucket = Bucket::serve(ip, Options { log, ..options }).await;
    bucket
        .map(Arc::new)
        .map_err(|error| Error::Failed(format!("cannot serve the bucket at {ip}: {error}")))
}

/// Returns the environment variables of a node's programs.
pub(crate) fn variables(bucket: Option<&Bucket>, node: &NodeId) -> Vec<(String, String)> {
    let Some(bucket) = bucket else {
        return Vec::new();
    };
    let mut variables = bucket.variables(node.as_str());
    variables.push((
        testbed::process::BUCKET_VARIABLE.into(),
        bucket::NAME.into(),
    ));
    variables
}
