//! The state of a described system on the nodes of one environment.

use super::description::Description;
use super::installation::Installation;
use super::node_context::NodeContext;
use super::response::ServerResponse;
use super::status::{ReportedStatus, StatusField};
use crate::{Error, Result, ServerStatus, data_dir};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;
use testbed::{Environment, NodeId};

/// A shared handle to a description, its installation and the state of its cluster. Cheap to clone.
#[derive(Clone)]
pub struct Deployment {
    pub(super) description: &'static Description,
    pub(super) installation: Arc<Installation>,
    /// The settings for servers that are started from now on.
    pub(super) settings: Arc<Mutex<BTreeMap<String, String>>>,
    pub(super) state: Arc<Mutex<State>>,
}

#[derive(Default)]
pub(super) struct State {
    env: Option<Arc<dyn Environment>>,
    /// Unique id of this cluster: the value of `{run}`.
    pub(super) run: String,
    pub(super) prepared: BTreeSet<NodeId>,
    pub(super) idle_connections: BTreeMap<NodeId, super::connections::IdleConnections>,
    pub(super) has_been_ready: bool,
    pub(super) tls: Option<Arc<super::tls::ClientConfigs>>,
    pub(super) bucket: Option<Arc<bucket::Bucket>>,
    /// How often a successor has replaced each node's server.
    pub(super) takeovers: BTreeMap<NodeId, u32>,
    /// The node whose clients stay with the server that has been replaced.
    pub(super) served_by_predecessor: Option<NodeId>,
    /// Nodes whose data has been removed. Their servers join the existing cluster.
    pub(super) wiped: BTreeSet<NodeId>,
    /// The node that the cluster has formed without, until it joins.
    pub(super) absent: Option<NodeId>,
    /// The files in the nodes' directories to which the output of commands has gone.
    pub(super) command_outputs: BTreeSet<String>,
    /// When each node's server was last started.
    pub(super) started: BTreeMap<NodeId, Instant>,
    /// The server that most recently claimed leadership.
    last_leader: Option<NodeId>,
    /// Maps the ids that servers use for each other to nodes.
    pub(super) names: BTreeMap<String, NodeId>,
    /// Cached status responses, by node and by index of the request in `server.status`.
    pub(super) cached_responses: BTreeMap<(NodeId, usize), (Instant, Arc<ServerResponse>)>,
}

impl Deployment {
    pub fn new(description: &'static Description, settings: BTreeMap<String, String>) -> Self {
        Self {
            description,
            settings: Arc::new(Mutex::new(settings)),
            installation: Arc::default(),
            state: Arc::default(),
        }
    }

    /// Resets the state for a new cluster on the nodes of `env`.
    pub async fn begin(&self, env: Arc<dyn Environment>) -> Result<()> {
        if let Some(count) = self
            .description
            .nodes
            .required_count()
            .filter(|count| *count != env.nodes().len())
        {
            return Err(Error::Setting(format!(
                "{}: the section `nodes` fixes the size of the cluster; use --nodes {count}",
                self.description.system
            )));
        }
        self.installation
            .upload(self.description, env.nodes())
            .await?;
        for node in env.nodes() {
            node.create_dir(&data_dir(node.as_ref())).await?;
        }
        let since = std::time::UNIX_EPOCH.elapsed().unwrap_or_default();
        *self.state.lock() = State {
            run: format!("run-{:x}", since.as_nanos()),
            env: Some(env.clone()),
            ..State::default()
        };
        Ok(())
    }

    pub fn env(&self) -> Result<Arc<dyn Environment>> {
        let name = &self.description.system;
        let env = self.state.lock().env.clone();
        env.ok_or_else(|| Error::Failed(format!("{name} is not set up on any node yet")))
    }

    pub fn on(&self, id: &NodeId) -> Result<NodeContext> {
        let env = self.env()?;
        let position = env.nodes().iter().position(|node| node.id() == id);
        let position = position.ok_or_else(|| {
            Error::Failed(format!(
                "{}: there is no node {id}",
                self.description.system
            ))
        })?;
        Ok(NodeContext {
            deployment: self.clone(),
            node: Arc::clone(&env.nodes()[position]),
            env,
            number: position + 1,
            target: None,
            leader: None,
            values: BTreeMap::new(),
        })
    }

    /// Returns the nodes that the servers should be configured with: all except one that joins late.
    pub fn present(&self, env: &dyn Environment) -> Vec<NodeId> {
        let state = self.state.lock();
        let all = env.nodes().iter().map(|node| node.id().clone());
        all.filter(|id| state.absent.as_ref() != Some(id)).collect()
    }

    /// Forgets the current servers. The next ones to start form a new cluster.
    pub fn forget_cluster(&self) {
        let mut state = self.state.lock();
        state.wiped.clear();
        state.names.clear();
        (state.last_leader, state.absent) = (None, None);
    }

    pub fn last_leader(&self) -> Option<String> {
        self.state
            .lock()
            .last_leader
            .as_ref()
            .map(NodeId::to_string)
    }

    /// Converts a reported status, replacing server ids with node names.
    pub fn translate(&self, id: &NodeId, reported: ReportedStatus) -> ServerStatus {
        let ReportedStatus {
            mut status,
            id: server_id,
        } = reported;
        let mut state = self.state.lock();
        if let Some(server_id) = server_id {
            // A server that has been replaced has a new id.
            state.names.retain(|_, node| node != id);
            state.names.insert(server_id, id.clone());
        }
        let node_name = |name: String| {
            let mut nodes = state.env.iter().flat_map(|env| env.nodes());
            let host = host(&name);
            let by_address = || {
                let node = nodes
                    .find(|node| node.addr().to_string() == host || node.id().as_str() == host);
                Some(node?.id())
            };
            let node = state.names.get(&name).or_else(by_address);
            node.map_or(name, NodeId::to_string)
        };
        let reports_leader = self.description.server.reports(StatusField::Leader);
        status.leader = match status.role.as_str() {
            "leader" => Some(id.to_string()),
            _ if reports_leader => status.leader.map(node_name),
            // The store does not report its leader, so assume that followers follow the last known one.
            _ => state.last_leader.as_ref().map(NodeId::to_string),
        };
        if status.role == "leader" {
            state.last_leader = Some(id.clone());
        }
        status
    }
}

/// Returns the host of an address, which may have a scheme and a port.
fn host(address: &str) -> &str {
    let address = address.split_once("://").map_or(address, |(_, rest)| rest);
    let address = address.trim_end_matches('/');
    match address.rsplit_once(':') {
        Some((host, port)) if port.parse::<u16>().is_ok() => host,
        _ => address,
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_leader_is_recognized_by_any_form_of_its_address() {
        for address in ["10.0.0.2", "10.0.0.2:4647", "http://10.0.0.2:2380/"] {
            assert_eq!(super::host(address), "10.0.0.2");
        }
    }
}
