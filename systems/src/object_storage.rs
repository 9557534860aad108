//! Starts the S3 endpoint of a run, where its nodes can reach it.

use crate::{Error, Result};
use bucket::{Bucket, Options};
use std::net::Ipv4Addr;
use std::sync::Arc;
use testbed::{Environment, NodeId};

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
    let log = env.client_folder().map(|dir| dir.join("bucket.log"));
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
