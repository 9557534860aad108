//! Links between machines, cut and shaped by the agents at their ends.
//!
//! A link from one node to another is cut where it comes in; one to the controller, which has no agent, where it goes
//! out. What the controller itself sends is cut where it comes in, except to the ports of its own connection.

use super::channel::{Channel, ask_for};
use super::probes::Probes;
use super::protocol::{AgentAnswer, Ask, Links, Peers};
use super::{Member, RULES};
use crate::{Error, Link, LinkCounters, LinkQuality, Network, NodeId, Result};
use async_trait::async_trait;
use futures::future::{join_all, try_join_all};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// For a first token between two machines that can reach each other.
const REACH: Duration = Duration::from_secs(2);
const TRIES: u32 = 3;

pub(super) struct RemoteNetwork {
    ends: BTreeMap<NodeId, End>,
    /// The controller's own.
    probes: Probes,
    token: AtomicU64,
}

/// A node's end of its links.
struct End {
    channel: Arc<Channel>,
    /// Where tokens for it go.
    sink: SocketAddr,
}

impl RemoteNetwork {
    /// Tells all agents of each other, and tries every link.
    pub async fn join(members: &[Member], channels: &[Arc<Channel>]) -> Result<Arc<Self>> {
        let addresses: BTreeMap<NodeId, IpAddr> = members
            .iter()
            .map(|member| (member.node.clone(), member.address))
            .collect();
        let joining = members.iter().zip(channels).map(|(member, channel)| {
            let mut peers = addresses.clone();
            peers.remove(&member.node);
            async move {
                peers.insert(NodeId::controller(), own_address(member)?);
                let links = Links {
                    own: member.node.clone(),
                    port: 0,
                    peers,
                    spared: member.spared.clone(),
                };
                let join = Ask::Join(links.clone());
                let port = ask_for!(AgentAnswer::Port, channel, join, RULES)?;
                channel.tell_first(Ask::Join(Links { port, ..links }));
                let (channel, sink) = (channel.clone(), SocketAddr::new(member.address, port));
                Ok::<_, Error>((member.node.clone(), End { channel, sink }))
            }
        });
        let network = Self {
            ends: try_join_all(joining).await?.into_iter().collect(),
            probes: Probes::open(NodeId::controller(), &addresses, 0).await?,
            // Those of an earlier controller must not count as ours.
            token: AtomicU64::new(super::unix_ns()),
        };
        network.try_all().await?;
        Ok(Arc::new(network))
    }

    /// Where all reach a port of a node. An unknown one refuses.
    pub fn route(&self, node: &NodeId, port: u16) -> SocketAddr {
        match self.ends.get(node) {
            Some(end) => SocketAddr::new(end.sink.ip(), port),
            None => SocketAddr::new(std::net::Ipv4Addr::LOCALHOST.into(), 0),
        }
    }

    /// Every link carries something before anything is tested. The controller's tokens go first: they show the nodes
    /// where it listens.
    async fn try_all(&self) -> Result<()> {
        let controller = &NodeId::controller();
        try_join_all(self.ends.keys().map(|to| self.try_link(controller, to))).await?;
        let others = self.ends.keys().flat_map(|from| {
            let peers = self.ends.keys().filter(move |to| *to != from);
            peers.chain([controller]).map(|to| self.try_link(from, to))
        });
        try_join_all(Vec::from_iter(others)).await.map(drop)
    }

    async fn try_link(&self, from: &NodeId, to: &NodeId) -> Result<()> {
        // One that is lost, as may be the first, tells nothing.
        for _ in 0..TRIES {
            if self.probe(from, to, REACH).await? {
                return Ok(());
            }
        }
        let at = self.ends.get(to).map(|end| format!(" at {}", end.sink));
        Err(Error::Unsupported(format!(
            "{to} can't be reached from {from} by UDP{}: let the machines of the test reach each other on all ports",
            at.unwrap_or_default()
        )))
    }

    fn end(&self, node: &NodeId) -> Result<&End> {
        self.ends.get(node).ok_or_else(|| Error::unknown(node))
    }

    /// One message to each node that is concerned; when the last had done it.
    async fn change(&self, links: &[Link], ask: fn(Peers) -> Ask) -> Result<Option<Instant>> {
        let mut changes: BTreeMap<&NodeId, Peers> = BTreeMap::new();
        for link in links {
            let peers = changes.entry(keeper(link)).or_default();
            match link.to == NodeId::controller() {
                true => peers.to.push(link.to.clone()),
                false => peers.from.push(link.from.clone()),
            }
        }
        let changing = changes.into_iter().map(|(node, peers)| async move {
            self.end(node)?.channel.done(ask(peers), RULES).await
        });
        Ok(try_join_all(changing).await?.into_iter().max())
    }

    async fn done(&self, at: &NodeId, ask: Ask) -> Result<()> {
        self.end(at)?.channel.done(ask, RULES).await.map(drop)
    }
}

fn link(from: &NodeId, to: &NodeId) -> Link {
    Link {
        from: from.clone(),
        to: to.clone(),
    }
}

/// The node that cuts a link and counts what passes: that at its end, or where it goes out to the controller.
fn keeper(link: &Link) -> &NodeId {
    match link.to == NodeId::controller() {
        true => &link.from,
        false => &link.to,
    }
}

/// The address that a node sees the controller's packets come from, unless it is changed on the way.
fn own_address(member: &Member) -> Result<IpAddr> {
    let any: SocketAddr = match member.address {
        IpAddr::V4(_) => ([0, 0, 0, 0], 0).into(),
        IpAddr::V6(_) => ([0u16; 8], 0).into(),
    };
    // Connecting such a socket sends nothing: it only finds the way.
    UdpSocket::bind(any)
        .and_then(|socket| {
            socket.connect((member.address, 9))?;
            Ok(socket.local_addr()?.ip())
        })
        .map_err(Error::io(format!(
            "{}: no way to {}",
            member.node, member.address
        )))
}

#[async_trait]
impl Network for RemoteNetwork {
    async fn cut(&self, from: &NodeId, to: &NodeId) -> Result<Instant> {
        self.cut_all(&[link(from, to)]).await
    }

    async fn mend(&self, from: &NodeId, to: &NodeId) -> Result<()> {
        self.mend_all(&[link(from, to)]).await
    }

    async fn cut_all(&self, links: &[Link]) -> Result<Instant> {
        let last = self.change(links, Ask::Cut).await?;
        Ok(last.unwrap_or_else(Instant::now))
    }

    async fn mend_all(&self, links: &[Link]) -> Result<()> {
        self.change(links, Ask::Mend).await.map(drop)
    }

    fn no_shapes(&self) -> Option<String> {
        self.ends.iter().find_map(|(node, end)| {
            let why = end.channel.facts().no_shapes.as_ref()?;
            Some(format!("links of {node} can't be slowed: {why}"))
        })
    }

    async fn shape(&self, from: &NodeId, to: &NodeId, quality: LinkQuality) -> Result<()> {
        let end = self.end(from)?;
        if let Some(why) = &end.channel.facts().no_shapes {
            return Err(Error::Unsupported(format!("{from}: {why}")));
        }
        let peer = to.clone();
        self.done(from, Ask::Shape { peer, quality }).await
    }

    async fn heal(&self) -> Result<()> {
        let healing = self.ends.keys().map(|node| self.done(node, Ask::HealLinks));
        // All are healed that can be, whatever becomes of one.
        join_all(healing).await.into_iter().collect()
    }

    async fn counters(&self, from: &NodeId, to: &NodeId) -> Result<LinkCounters> {
        let counted = self.counters_of_all(&[link(from, to)]).await?;
        Ok(counted.first().copied().unwrap_or_default())
    }

    async fn counters_of_all(&self, links: &[Link]) -> Result<Vec<LinkCounters>> {
        let nodes: BTreeSet<&NodeId> = links.iter().map(keeper).collect();
        let asking = nodes.into_iter().map(|node| async move {
            let channel = &self.end(node)?.channel;
            match channel.ask(Ask::Counters, RULES).await? {
                AgentAnswer::Counters { from, to } => Ok((node, (from, to))),
                _ => Err(channel.astray()),
            }
        });
        let counted: BTreeMap<_, _> = try_join_all(asking).await?.into_iter().collect();
        let counters = links.iter().map(|link| {
            let (from, to) = counted.get(keeper(link))?;
            match link.to == NodeId::controller() {
                true => to.get(&link.to).copied(),
                false => from.get(&link.from).copied(),
            }
        });
        Ok(counters.map(Option::unwrap_or_default).collect())
    }

    async fn probe(&self, from: &NodeId, to: &NodeId, limit: Duration) -> Result<bool> {
        let controller = NodeId::controller();
        let token = self.token.fetch_add(1, Ordering::Relaxed);
        let target = self.ends.get(to).map(|end| end.sink);
        if *from == controller {
            self.probes.send(to, target, token).await?;
        } else {
            let peer = to.clone();
            let to = target;
            self.done(from, Ask::Probe { peer, to, token }).await?;
        }
        if *to == controller {
            return Ok(self.probes.arrival(token).within(limit).await);
        }
        let channel = &self.end(to)?.channel;
        let ask = Ask::Arrived { token, limit };
        ask_for!(AgentAnswer::Yes, channel, ask, limit + RULES)
    }
}
