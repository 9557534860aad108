//! Links between machines, which the agents at their endpoints cut and shape.
//!
//! A link to a node is cut at the receiver. A link to the controller, which has no agent, is cut at the sender. The
//! ports of the controller's own connection are exempt.

use super::channel::{Channel, request_as};
use super::probes::Probes;
use super::protocol::{AgentCommand, AgentResponse, Links, Peers};
use super::tunnel::Tunnel;
use super::{Member, RULES_TIMEOUT};
use crate::{Error, Link, LinkCounters, LinkQuality, Network, NodeId, Result};
use async_trait::async_trait;
use futures::future::{join_all, try_join_all};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// Timeout of the initial probe that checks whether two machines can reach each other.
const REACH_TIMEOUT: Duration = Duration::from_secs(2);
const MAX_ATTEMPTS: u32 = 3;

pub(super) struct RemoteNetwork {
    endpoints: BTreeMap<NodeId, Endpoint>,
    /// The controller's probe socket.
    probes: Probes,
    token: AtomicU64,
    /// Empty if the controller reaches the nodes directly.
    tunnels: BTreeMap<NodeId, Tunnel>,
}

/// A node's endpoint of its links.
struct Endpoint {
    channel: Arc<Channel>,
    /// The address of the node's probe socket.
    sink: SocketAddr,
}

impl RemoteNetwork {
    /// Sends each agent its peers, and tests every link.
    pub async fn join(members: &[Member], channels: &[Arc<Channel>]) -> Result<Arc<Self>> {
        let addresses: BTreeMap<NodeId, IpAddr> = members
            .iter()
            .map(|member| (member.node.clone(), member.address))
            .collect();
        let preferences = Vec::from_iter(members.iter().map(|member| member.host.needs_tunnel()));
        let needs_tunnels = preferences.contains(&Some(true));
        let may_tunnel = needs_tunnels || !preferences.contains(&Some(false));
        let joining = members.iter().zip(channels).map(|(member, channel)| {
            let mut peers = addresses.clone();
            peers.remove(&member.node);
            async move {
                match own_address(member) {
                    _ if needs_tunnels => {}
                    Ok(address) => drop(peers.insert(NodeId::controller(), address)),
                    Err(error) if !may_tunnel => return Err(error),
                    Err(_) => {}
                }
                let links = Links {
                    own: member.node.clone(),
                    port: 0,
                    peers,
                    spared: member.spared.clone(),
                    admitted: member.admitted.clone(),
                };
                let join = AgentCommand::Join(links.clone());
                let port = request_as!(AgentResponse::Port, channel, join, RULES_TIMEOUT)?;
                channel.set_init_request(AgentCommand::Join(Links { port, ..links }));
                let (channel, sink) = (channel.clone(), SocketAddr::new(member.address, port));
                Ok::<_, Error>((member.node.clone(), Endpoint { channel, sink }))
            }
        });
        let mut network = Self {
            endpoints: try_join_all(joining).await?.into_iter().collect(),
            probes: Probes::open(NodeId::controller(), &addresses, 0).await?,
            // Tokens of an earlier controller must not be mistaken for this one's.
            token: AtomicU64::new(super::unix_ns()),
            tunnels: BTreeMap::new(),
        };
        network.check_node_links().await?;
        let is_direct = !needs_tunnels
            && match network.check_controller_links().await {
                Err(error) if !may_tunnel => return Err(error),
                checked => checked.is_ok(),
            };
        if !is_direct {
            // All nodes get one, so that the clients of none are at an advantage.
            let opening = members.iter().map(|member| async {
                let tunnel = Tunnel::open(member.node.clone(), member.host.clone()).await?;
                Ok::<_, Error>((member.node.clone(), tunnel))
            });
            network.tunnels = try_join_all(opening).await?.into_iter().collect();
        }
        Ok(Arc::new(network))
    }

    /// Returns the address of a port of a node. For an unknown node, returns one that refuses connections.
    pub fn route(&self, node: &NodeId, port: u16) -> SocketAddr {
        match self.endpoints.get(node) {
            Some(endpoint) => SocketAddr::new(endpoint.sink.ip(), port),
            None => SocketAddr::new(std::net::Ipv4Addr::LOCALHOST.into(), 0),
        }
    }

    /// Returns the address at which the controller's clients reach a port of a node.
    pub fn client_address(&self, node: &NodeId, port: u16) -> SocketAddr {
        match self.tunnels.get(node) {
            Some(tunnel) => tunnel.local_address(port),
            None => self.route(node, port),
        }
    }

    pub fn tunnels(&self) -> impl Iterator<Item = &Tunnel> {
        self.tunnels.values()
    }

    async fn check_node_links(&self) -> Result<()> {
        let checks = self.endpoints.keys().flat_map(|from| {
            let peers = self.endpoints.keys().filter(move |to| *to != from);
            peers.map(|to| self.check_link(from, to))
        });
        try_join_all(Vec::from_iter(checks)).await.map(drop)
    }

    /// The controller's probes go first, because they give the nodes its address.
    async fn check_controller_links(&self) -> Result<()> {
        let controller = &NodeId::controller();
        try_join_all(
            self.endpoints
                .keys()
                .map(|node| self.check_link(controller, node)),
        )
        .await?;
        try_join_all(
            self.endpoints
                .keys()
                .map(|node| self.check_link(node, controller)),
        )
        .await
        .map(drop)
    }

    async fn check_link(&self, from: &NodeId, to: &NodeId) -> Result<()> {
        // Retry, because a single probe may be lost, especially the first.
        for _ in 0..MAX_ATTEMPTS {
            if self.probe(from, to, REACH_TIMEOUT).await? {
                return Ok(());
            }
        }
        let at = self
            .endpoints
            .get(to)
            .map(|endpoint| format!(" at {}", endpoint.sink));
        Err(Error::Unsupported(format!(
            "{to} can't be reached from {from} by UDP{}: let the machines of the test reach each other on all ports, at their `address` and without NAT",
            at.unwrap_or_default()
        )))
    }

    fn endpoint(&self, node: &NodeId) -> Result<&Endpoint> {
        self.endpoints.get(node).ok_or_else(|| Error::unknown(node))
    }

    /// Sends one request to each affected node, and returns when the last one completed it.
    async fn change(
        &self,
        links: &[Link],
        command: fn(Peers) -> AgentCommand,
    ) -> Result<Option<Instant>> {
        let mut changes: BTreeMap<&NodeId, Peers> = BTreeMap::new();
        for link in links {
            if !self.tunnels.is_empty() && [&link.from, &link.to].contains(&&NodeId::controller()) {
                return Err(Error::Unsupported(format!(
                    "{link} is a tunnel, which cannot be cut"
                )));
            }
            let peers = changes.entry(filtering_node(link)).or_default();
            if link.to == NodeId::controller() {
                peers.to.push(link.to.clone())
            } else {
                peers.from.push(link.from.clone())
            }
        }
        let changing = changes.into_iter().map(|(node, peers)| async move {
            self.endpoint(node)?
                .channel
                .done(command(peers), RULES_TIMEOUT)
                .await
        });
        Ok(try_join_all(changing).await?.into_iter().max())
    }

    async fn done(&self, at: &NodeId, command: AgentCommand) -> Result<()> {
        self.endpoint(at)?
            .channel
            .done(command, RULES_TIMEOUT)
            .await
            .map(drop)
    }
}

fn link(from: &NodeId, to: &NodeId) -> Link {
    Link {
        from: from.clone(),
        to: to.clone(),
    }
}

/// Returns the node that cuts a link and counts its packets: the receiver, or the sender if the receiver is the
/// controller.
fn filtering_node(link: &Link) -> &NodeId {
    if link.to == NodeId::controller() {
        &link.from
    } else {
        &link.to
    }
}

/// Returns the source address of the controller's packets to a node, assuming that there is no NAT.
fn own_address(member: &Member) -> Result<IpAddr> {
    let any: SocketAddr = match member.address {
        IpAddr::V4(_) => ([0, 0, 0, 0], 0).into(),
        IpAddr::V6(_) => ([0u16; 8], 0).into(),
    };
    // Connecting a UDP socket sends nothing. It only selects the route.
    UdpSocket::bind(any)
        .and_then(|socket| {
            socket.connect((member.address, 9))?;
            Ok(socket.local_addr()?.ip())
        })
        .map_err(Error::io(format!(
            "{}: no route to {}",
            member.node, member.address
        )))
}

#[async_trait]
impl Network for RemoteNetwork {
    async fn cut(&self, from: &NodeId, to: &NodeId) -> Result<Instant> {
        self.cut_all(&[link(from, to)]).await
    }

    async fn restore(&self, from: &NodeId, to: &NodeId) -> Result<()> {
        self.restore_all(&[link(from, to)]).await
    }

    async fn cut_all(&self, links: &[Link]) -> Result<Instant> {
        let last = self.change(links, AgentCommand::Cut).await?;
        Ok(last.unwrap_or_else(Instant::now))
    }

    async fn restore_all(&self, links: &[Link]) -> Result<()> {
        self.change(links, AgentCommand::Restore).await.map(drop)
    }

    fn no_shapes(&self) -> Option<String> {
        self.endpoints.iter().find_map(|(node, endpoint)| {
            let why = endpoint.channel.facts().no_shapes.as_ref()?;
            Some(format!("links of {node} cannot be degraded: {why}"))
        })
    }

    async fn shape(&self, from: &NodeId, to: &NodeId, quality: LinkQuality) -> Result<()> {
        let endpoint = self.endpoint(from)?;
        if let Some(why) = &endpoint.channel.facts().no_shapes {
            return Err(Error::Unsupported(format!("{from}: {why}")));
        }
        let peer = to.clone();
        self.done(from, AgentCommand::Shape { peer, quality }).await
    }

    async fn heal(&self) -> Result<()> {
        let healing = self
            .endpoints
            .keys()
            .map(|node| self.done(node, AgentCommand::HealLinks));
        // Heal all nodes even if one fails.
        join_all(healing).await.into_iter().collect()
    }

    async fn counters(&self, from: &NodeId, to: &NodeId) -> Result<LinkCounters> {
        let link_counters = self.counters_of_all(&[link(from, to)]).await?;
        Ok(link_counters.first().copied().unwrap_or_default())
    }

    async fn counters_of_all(&self, links: &[Link]) -> Result<Vec<LinkCounters>> {
        let nodes: BTreeSet<&NodeId> = links.iter().map(filtering_node).collect();
        let queries = nodes.into_iter().map(|node| async move {
            let channel = &self.endpoint(node)?.channel;
            match channel.call(AgentCommand::Counters, RULES_TIMEOUT).await? {
                AgentResponse::Counters { from, to } => Ok((node, (from, to))),
                _ => Err(channel.unexpected_response()),
            }
        });
        let link_counters: BTreeMap<_, _> = try_join_all(queries).await?.into_iter().collect();
        let counters = links.iter().map(|link| {
            let (from, to) = link_counters.get(filtering_node(link))?;
            if link.to == NodeId::controller() {
                to.get(&link.to).copied()
            } else {
                from.get(&link.from).copied()
            }
        });
        Ok(counters.map(Option::unwrap_or_default).collect())
    }

    async fn probe(&self, from: &NodeId, to: &NodeId, limit: Duration) -> Result<bool> {
        let controller = NodeId::controller();
        let token = self.token.fetch_add(1, Ordering::Relaxed);
        let target = self.endpoints.get(to).map(|endpoint| endpoint.sink);
        if *from == controller {
            self.probes.send(to, target, token).await?;
        } else {
            let peer = to.clone();
            let to = target;
            self.done(from, AgentCommand::Probe { peer, to, token })
                .await?;
        }
        if *to == controller {
            return Ok(self.probes.arrival(token).within(limit).await);
        }
        let channel = &self.endpoint(to)?.channel;
        let command = AgentCommand::Arrived { token, limit };
        request_as!(AgentResponse::Yes, channel, command, limit + RULES_TIMEOUT)
    }
}
