//! Nodes on other machines, each spoken to through a small agent that runs there.
//!
//! A [`Host`] says how the agent of one machine is reached and how files get there; everything else is the same for
//! all: [`protocol`] is what is said, `channel` one conversation, `node` and `network` what they come to for a run.

mod channel;
mod clocks;
pub mod disk;
pub mod inventory;
mod network;
mod node;
mod probes;
pub mod protocol;
pub mod requirements;

pub use channel::{Host, Said, Stream};
pub use clocks::ClockOffset;
pub use probes::Probes;

use crate::{Environment, Error, Gap, Network, Node, NodeId, Result, process};
use async_trait::async_trait;
use channel::Channel;
use futures::future::{join_all, try_join_all};
use network::RemoteNetwork;
use node::RemoteNode;
use protocol::{Ask, Facts};
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// For an agent to answer what takes no time.
const ANSWER: Duration = Duration::from_secs(5);
/// For an agent to change or look at rules: it calls some programs for that, one after the other, and a slow machine under
/// load may need most of what each of them is given.
const RULES: Duration = protocol::TOOL.saturating_mul(4);
/// For an agent to end everything, and to remove an image.
const LEAVE: Duration = Duration::from_secs(40);

/// A machine that takes part.
pub struct Member {
    pub node: NodeId,
    /// Where the others and the controller's clients reach it.
    pub address: IpAddr,
    /// TCP ports of the controller's own connection, which no fault may touch.
    pub spared: Vec<u16>,
    /// The node's folder there.
    pub dir: PathBuf,
    pub host: Arc<dyn Host>,
}

/// Machines with agents on them. They outlive a connection that breaks, and undo everything when none comes back.
pub struct Remote {
    name: &'static str,
    nodes: Vec<Arc<dyn Node>>,
    channels: Vec<Arc<Channel>>,
    network: Arc<RemoteNetwork>,
    no_disks: Option<String>,
    client_folder: OnceLock<PathBuf>,
}

impl Remote {
    /// Starts all agents, and joins the machines by links. What a machine lacks is said by its name.
    pub async fn new(name: &'static str, members: Vec<Member>) -> Result<Arc<Self>> {
        let opening = members.iter().map(|member| async move {
            let channel = Channel::open(member.node.clone(), member.host.clone()).await?;
            let channel = Arc::new(channel);
            if let Some(why) = channel.facts().no_rules.clone() {
                leave(&[channel]).await;
                let node = &member.node;
                return Err(Error::Unsupported(format!(
                    "{node}: links can't be cut: {why}"
                )));
            }
            Ok(channel)
        });
        let (channels, failed) = sort_out(join_all(opening).await);
        let joined = match failed.is_empty() {
            true => RemoteNetwork::join(&members, &channels).await,
            false => Err(Error::Unsupported(failed.join("\n"))),
        };
        let network = match joined {
            Ok(network) => network,
            Err(error) => {
                // Those that are there already would hold their machines until their patience ends.
                leave(&channels).await;
                return Err(error);
            }
        };
        let nodes = members.into_iter().zip(&channels).map(|(member, channel)| {
            let node = RemoteNode::new(member, channel.clone(), network.clone());
            Arc::new(node) as Arc<dyn Node>
        });
        let asking = channels
            .iter()
            .map(|channel| channel.ask(Ask::HasDisks, RULES));
        let (_, refusals) = sort_out(join_all(asking).await);
        let no_disks = (!refusals.is_empty()).then(|| refusals.join("; "));
        Ok(Arc::new(Self {
            name,
            nodes: nodes.collect(),
            channels,
            network,
            no_disks,
            client_folder: OnceLock::new(),
        }))
    }

    /// Names the [`Environment::client_folder`], once.
    pub fn keep_clients_in(&self, folder: PathBuf) {
        self.client_folder.get_or_init(|| folder);
    }

    fn facts(&self) -> impl Iterator<Item = (&NodeId, &Facts)> {
        self.channels.iter().map(|to| (to.node(), to.facts()))
    }

    /// How the nodes' clocks go.
    pub async fn clocks(&self) -> Result<Vec<(NodeId, ClockOffset)>> {
        let asking = self.channels.iter().map(|channel| async move {
            Ok((channel.node().clone(), channel.clock_offset().await?))
        });
        try_join_all(asking).await
    }
}

/// Tells all agents to undo everything and leave; why those that don't.
async fn leave(channels: &[Arc<Channel>]) -> Vec<String> {
    let leaving = channels.iter().map(|to| to.close(Ask::Leave, LEAVE));
    sort_out(join_all(leaving).await).1
}

/// What some machines gave, and the errors of the others.
pub(crate) fn sort_out<T>(results: Vec<Result<T>>) -> (Vec<T>, Vec<String>) {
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
        self.network.route(node, port)
    }

    fn client_folder(&self) -> Option<&Path> {
        self.client_folder.get().map(PathBuf::as_path)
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
        // One that can't be reached now was heard before.
        if let Err(error) = self.clocks().await {
            tracing::warn!(%error, "a clock was not asked once more");
        }
        let clocks = self.channels.iter().map(|channel| {
            let name = format!("clock of {}", channel.node());
            (name, channel.clock_so_far())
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
            let why = match facts.boot == here {
                true => Some("it is that of the controller's machine".to_owned()),
                false => facts.no_clock.clone(),
            };
            Some(format!("the clock of {node} can't be set wrong: {}", why?))
        })
    }

    fn gaps(&self) -> Vec<Gap> {
        let all = self.channels.iter();
        all.flat_map(|channel| channel.gaps()).collect()
    }

    async fn teardown(&self) -> Result<()> {
        let failed = leave(&self.channels).await;
        match failed.is_empty() {
            true => Ok(()),
            false => Err(Error::Failed(format!(
                "not undone everywhere: {}; agents undo it by themselves when nobody comes back, and shakedown heal does it now",
                failed.join("; ")
            ))),
        }
    }
}
