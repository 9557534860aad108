//! Nodes on other machines, each controlled through a small agent that runs there.
//!
//! A [`Host`] defines how one machine's agent is reached and how files are uploaded. The rest is independent of the
//! transport: [`protocol`] defines the messages, `channel` manages one connection, and `node` and `network` implement
//! the testbed's traits on top of it. If the controller cannot reach the nodes' addresses, its clients use `tunnel`.

mod channel;
mod clocks;
pub mod disk;
pub mod inventory;
mod network;
mod node;
mod probes;
pub mod protocol;
pub mod requirements;
pub mod tunnel;

pub use channel::{Host, RemoteStderr, Stream};
pub use clocks::ClockOffset;
pub use probes::Probes;

use crate::{ConnectionOutage, Environment, Error, Network, Node, NodeId, Result, process};
use async_trait::async_trait;
use channel::Channel;
use futures::future::{join_all, try_join_all};
use network::RemoteNetwork;
use node::RemoteNode;
use protocol::{AgentCommand, Facts};
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Timeout of a request that the agent can serve immediately.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout of a request that changes or reads firewall rules. The agent runs several programs in sequence for that, and
/// on a slow machine under load each may use most of its own timeout.
const RULES_TIMEOUT: Duration = protocol::TOOL_TIMEOUT.saturating_mul(4);
/// Timeout for an agent to kill all processes and delete a container image.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(40);

/// A machine that takes part in a run.
pub struct Member {
    pub node: NodeId,
    /// The address at which the other nodes and the controller's clients reach it.
    pub address: IpAddr,
    /// TCP ports of the controller's own connection, which are exempt from faults.
    pub spared: Vec<u16>,
    /// Further source addresses of the nodes and the controller, which may reach its servers.
    pub admitted: Vec<IpAddr>,
    /// The node's directory on that machine.
    pub dir: PathBuf,
    pub host: Arc<dyn Host>,
}

/// An environment of remote machines with agents. The agents survive a lost connection, and clean up if it is not
/// restored.
pub struct Remote {
    name: &'static str,
    nodes: Vec<Arc<dyn Node>>,
    channels: Vec<Arc<Channel>>,
    network: Arc<RemoteNetwork>,
    no_disks: Option<String>,
    client_dir: OnceLock<PathBuf>,
}

impl Remote {
    /// Starts all agents, and sets up the links between the machines. An error names each machine and what it lacks.
    pub async fn new(name: &'static str, members: Vec<Member>) -> Result<Arc<Self>> {
        let opening = members.iter().map(|member| async move {
            let channel = Channel::open(member.node.clone(), member.host.clone()).await?;
            let channel = Arc::new(channel);
            if let Some(why) = channel.facts().no_rules.clone() {
                leave(&[channel]).await;
                let node = &member.node;
                return Err(Error::Unsupported(format!(
                    "{node}: cannot block links: {why}"
                )));
            }
            Ok(channel)
        });
        let (channels, failed) = partition_results(join_all(opening).await);
        let joined = if failed.is_empty() {
            RemoteNetwork::join(&members, &channels).await
        } else {
            Err(Error::Unsupported(failed.join("\n")))
        };
        let network = match joined {
            Ok(network) => network,
            Err(error) => {
                // Otherwise the started agents would keep their machines locked until their idle timeout.
                leave(&channels).await;
                return Err(error);
            }
        };
        let nodes = members.into_iter().zip(&channels).map(|(member, channel)| {
            let node = RemoteNode::new(member, channel.clone(), network.clone());
            Arc::new(node) as Arc<dyn Node>
        });
        let queries = channels
            .iter()
            .map(|channel| channel.call(AgentCommand::HasDisks, RULES_TIMEOUT));
        let (_, refusals) = partition_results(join_all(queries).await);
        let no_disks = (!refusals.is_empty()).then(|| refusals.join("; "));
        Ok(Arc::new(Self {
            name,
            nodes: nodes.collect(),
            channels,
            network,
            no_disks,
            client_dir: OnceLock::new(),
        }))
    }

    /// Sets the [`Environment::client_dir`]. Only the first call has an effect.
    pub fn keep_clients_in(&self, dir: PathBuf) {
        self.client_dir.get_or_init(|| dir);
    }

    fn facts(&self) -> impl Iterator<Item = (&NodeId, &Facts)> {
        self.channels.iter().map(|to| (to.node(), to.facts()))
    }

    /// Measures the offsets of the nodes' clocks.
    pub async fn clocks(&self) -> Result<Vec<(NodeId, ClockOffset)>> {
        let queries = self.channels.iter().map(|channel| async move {
            Ok((channel.node().clone(), channel.clock_offset().await?))
        });
        try_join_all(queries).await
    }
}

/// Shuts down all agents, and returns the errors of those that failed.
async fn leave(channels: &[Arc<Channel>]) -> Vec<String> {
    let leaving = channels
        .iter()
        .map(|to| to.close(AgentCommand::Leave, SHUTDOWN_TIMEOUT));
    partition_results(join_all(leaving).await).1
}

/// Splits the results of several machines into values and error messages.
pub(crate) fn partition_results<T>(results: Vec<Result<T>>) -> (Vec<T>, Vec<String>) {
    let errors = results.iter().filter_map(|result| result.as_ref().err());
    let errors = errors.map(Error::to_string).collect();
    (results.into_iter().flatten().collect(), errors)
}

fn unix_ns() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.map_or(0, |since| since.as_nanos() as u64)
}

#[async_trait]
impl Environment for Remote {
    fn name(&self) -> &'static str {
        self.name
    }

    fn nodes(&self) -> &[Arc<dyn Node>] {
        &self.nodes
    }

    fn network(&self) -> Option<Arc<dyn Network>> {
        Some(self.network.clone())
    }

    fn client_addr(&self, node: &NodeId, port: u16) -> SocketAddr {
        self.network.client_address(node, port)
    }

    fn client_dir(&self) -> Option<&Path> {
        self.client_dir.get().map(PathBuf::as_path)
    }

    async fn machines(&self) -> Vec<(String, String)> {
        let machines = self.facts().map(|(node, facts)| {
            let text = format!(
                "{}: {} cores ({}), {} MiB of memory, {}",
                facts.hostname,
                facts.cores,
                facts.processor,
                facts.memory_bytes >> 20,
                facts.kernel
            );
            (node.to_string(), text)
        });
        // For a node that is unreachable now, earlier samples are used.
        if let Err(error) = self.clocks().await {
            tracing::warn!(%error, "cannot take a final clock sample");
        }
        let clocks = self.channels.iter().map(|channel| {
            let name = format!("clock of {}", channel.node());
            (name, channel.describe_clock())
        });
        machines.chain(clocks).collect()
    }

    fn boots(&self) -> Vec<String> {
        let boots = self.facts().map(|(_, facts)| &facts.boot);
        boots
            .map(|boot| process::stat::machine(boot).to_owned())
            .collect()
    }

    fn reboots(&self) -> bool {
        true
    }

    fn no_disks(&self) -> Option<String> {
        self.no_disks.clone()
    }

    fn no_clocks(&self) -> Option<String> {
        let here = process::boot();
        self.facts().find_map(|(node, facts)| {
            let why = if facts.boot == here {
                Some("it is the clock of the controller's machine".to_owned())
            } else {
                facts.no_clock.clone()
            };
            Some(format!("the clock of {node} cannot be skewed: {}", why?))
        })
    }

    fn outages(&self) -> Vec<ConnectionOutage> {
        let all = self.channels.iter();
        all.flat_map(|channel| channel.outages()).collect()
    }

    fn is_abandoned(&self) -> bool {
        self.channels.iter().all(|channel| channel.is_abandoned())
    }

    fn tunnel_round_trip(&self) -> Option<Duration> {
        self.network.tunnels().map(tunnel::Tunnel::round_trip).max()
    }

    fn tunnel_breaks(&self) -> Vec<ConnectionOutage> {
        let reboots = Vec::from_iter(self.outages().into_iter().filter(|gap| gap.is_requested));
        // The two connections of a machine notice its reboot at different times.
        let is_reboot = |outage: &ConnectionOutage| {
            reboots.iter().any(|reboot| {
                reboot.node == outage.node
                    && outage.lost + protocol::MAX_SILENCE >= reboot.lost
                    && reboot.back.is_none_or(|back| outage.lost <= back)
            })
        };
        let breaks = self.network.tunnels().flat_map(tunnel::Tunnel::breaks);
        breaks.filter(|outage| !is_reboot(outage)).collect()
    }

    async fn teardown(&self) -> Result<()> {
        self.network.tunnels().for_each(tunnel::Tunnel::close);
        let failed = leave(&self.channels).await;
        if failed.is_empty() {
            Ok(())
        } else {
            Err(Error::Failed(format!(
                "cleanup failed on some machines: {}; their agents clean up after a timeout, or run shakedown heal \
                 to do it now",
                failed.join("; ")
            )))
        }
    }
}
