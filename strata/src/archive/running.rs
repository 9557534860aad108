//! Whether an archived cluster still runs: each leader notes where the servers hear each other, and they are asked there.

use super::remote::Requests;
use super::{Objects, Result, catalog};
use crate::server::cluster_at;
use crate::types::{ClusterId, Lineage, ServerId};
use std::collections::BTreeMap;

pub type Servers = BTreeMap<ServerId, String>;

fn name(cluster: ClusterId) -> String {
    format!("{cluster}/servers")
}

pub(super) fn note(objects: &dyn Objects, cluster: ClusterId, servers: &Servers) -> Result<()> {
    let json = serde_json::to_vec(servers).expect("addresses are plain data");
    objects.put(&name(cluster), json.into())
}

/// The servers that say now that they belong to this cluster. Others may run where this machine does not reach them.
fn servers(objects: &dyn Objects, cluster: ClusterId) -> Result<Servers> {
    // No restore fails for want of it.
    let noted = objects.read(&name(cluster)).unwrap_or_default();
    let noted: Servers = serde_json::from_slice(&noted).unwrap_or_default();
    let asked = noted.into_iter().map(async |(id, address)| {
        (cluster_at(&address).await == Some(cluster)).then_some((id, address))
    });
    let answers = Requests::new()?.wait(futures::future::join_all(asked));
    Ok(answers.into_iter().flatten().collect())
}

/// The newest cluster of an archive, while it runs.
pub struct Running {
    pub cluster: ClusterId,
    pub lineage: Lineage,
    /// The archive has an earlier cluster too.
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
