//! Checks whether an archived cluster is still running, by querying the peer addresses that its leaders record in the
//! archive.

use super::remote::Requests;
use super::{Objects, Result, catalog};
use crate::server::cluster_at;
use crate::types::{ClusterId, Lineage, ServerId};
use std::collections::BTreeMap;

pub type Servers = BTreeMap<ServerId, String>;

fn name(cluster: ClusterId) -> String {
    format!("{cluster}/servers")
}

pub(super) fn record_servers(
    objects: &dyn Objects,
    cluster: ClusterId,
    servers: &Servers,
) -> Result<()> {
    let json = serde_json::to_vec(servers).expect("addresses are plain data");
    objects.put(&name(cluster), json.into())
}

/// Returns the servers that currently report belonging to this cluster. Others may be running but unreachable from
/// here.
fn servers(objects: &dyn Objects, cluster: ClusterId) -> Result<Servers> {
    // A missing or invalid address list must not fail a restore.
    let recorded = objects.read(&name(cluster)).unwrap_or_default();
    let recorded: Servers = serde_json::from_slice(&recorded).unwrap_or_default();
    let queries = recorded.into_iter().map(async |(id, address)| {
        (cluster_at(&address).await == Some(cluster)).then_some((id, address))
    });
    let responses = Requests::new()?.wait(futures::future::join_all(queries));
    Ok(responses.into_iter().flatten().collect())
}

/// The newest cluster in an archive, found to be still running.
pub struct Running {
    pub cluster: ClusterId,
    pub lineage: Lineage,
    /// Whether the archive also has an earlier cluster.
    pub has_predecessor: bool,
    servers: Servers,
}

impl Running {
    pub fn find(objects: &dyn Objects) -> Result<Option<Self>> {
        let mut clusters = catalog::clusters(objects)?;
        let Some((cluster, manifest)) = clusters.pop() else {
            return Ok(None);
        };
        let servers = servers(objects, cluster)?;
        Ok((!servers.is_empty()).then_some(Self {
            cluster,
            lineage: manifest.lineage,
            has_predecessor: !clusters.is_empty(),
            servers,
        }))
    }
}

impl std::fmt::Display for Running {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let servers = self
            .servers
            .iter()
            .map(|(id, address)| format!("{id} at {address}"));
        write!(
            f,
            "cluster {} is running ({})",
            self.cluster,
            servers.collect::<Vec<_>>().join(", ")
        )
    }
}
