//! Sends and awaits probes: datagrams with numbered tokens that show whether a link carries traffic.

use super::protocol;
use crate::{Error, NodeId, Result};
use futures::FutureExt;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::UdpSocket;
use tokio::sync::watch;

/// Number of recent tokens that are remembered.
const MAX_TOKENS: usize = 10_000;

pub struct Probes {
    own: NodeId,
    socket: Arc<UdpSocket>,
    port: u16,
    received: watch::Sender<Received>,
    listening: tokio::task::JoinHandle<()>,
}

pub struct Arrival {
    token: u64,
    received: watch::Receiver<Received>,
}

#[derive(Default)]
struct Received {
    tokens: BTreeSet<u64>,
    /// Number of duplicate tokens from each peer.
    doubled: BTreeMap<NodeId, u64>,
    /// Source address of each peer's latest token.
    from: BTreeMap<NodeId, SocketAddr>,
}

impl Probes {
    /// Listens on all addresses of this machine, in the address family of its peers. A `port` of 0 selects any free
    /// port.
    pub async fn open(own: NodeId, peers: &BTreeMap<NodeId, IpAddr>, port: u16) -> Result<Self> {
        let address: IpAddr = if peers.values().all(IpAddr::is_ipv4) {
            Ipv4Addr::UNSPECIFIED.into()
        } else {
            Ipv6Addr::UNSPECIFIED.into()
        };
        let socket = std::net::UdpSocket::bind((address, port));
        Self::on(own, socket.map_err(Error::io("listen for probes"))?)
    }

    /// Listens on this socket, which may be in another network namespace. Must be called within a tokio runtime.
    pub(crate) fn on(own: NodeId, socket: std::net::UdpSocket) -> Result<Self> {
        let open = || {
            socket.set_nonblocking(true)?;
            let port = socket.local_addr()?.port();
            Ok((Arc::new(UdpSocket::from_std(socket)?), port))
        };
        let (socket, port) = open().map_err(Error::io("listen for probes"))?;
        let received = watch::Sender::new(Received::default());
        let listening = tokio::spawn(listen(socket.clone(), received.clone()).boxed());
        Ok(Self {
            own,
            socket,
            port,
            received,
            listening,
        })
    }

    pub fn port(&self) -> u16 {
        self.port
    }

    pub async fn send(&self, peer: &NodeId, to: Option<SocketAddr>, token: u64) -> Result<()> {
        let known = || self.received.borrow().from.get(peer).copied();
        let to = to
            .or_else(known)
            .ok_or_else(|| Error::Failed(format!("the probe address of {peer} is unknown")))?;
        let datagram = protocol::datagram(&self.own, token);
        match self.socket.send_to(&datagram, to).await {
            Ok(_) => Ok(()),
            // The agent's own firewall rule has dropped the probe, as intended.
            Err(error) if error.kind() == std::io::ErrorKind::PermissionDenied => Ok(()),
            Err(error) => Err(Error::io(format!("send a probe to {to}"))(error)),
        }
    }

    /// Returns the number of tokens from each peer that the link has duplicated.
    pub fn doubled(&self) -> BTreeMap<NodeId, u64> {
        self.received.borrow().doubled.clone()
    }

    /// Returns a handle to wait for a token, which may already have arrived.
    pub fn arrival(&self, token: u64) -> Arrival {
        Arrival {
            token,
            received: self.received.subscribe(),
        }
    }
}

impl Arrival {
    pub async fn within(mut self, limit: Duration) -> bool {
        let token = self.token;
        let arrival = self
            .received
            .wait_for(|received| received.tokens.contains(&token));
        let arrived = tokio::time::timeout(limit, arrival).await;
        arrived.is_ok_and(|arrived| arrived.is_ok())
    }
}

impl Drop for Probes {
    fn drop(&mut self) {
        self.listening.abort();
    }
}

async fn listen(socket: Arc<UdpSocket>, received: watch::Sender<Received>) {
    let mut bytes = [0; 128];
    loop {
        // An error refers to an earlier datagram that could not be delivered, and does not affect others.
        let Ok((length, from)) = socket.recv_from(&mut bytes).await else {
            continue;
        };
        let Some((sender, token)) = protocol::token(&bytes[..length]) else {
            continue;
        };
        received.send_modify(|received| {
            if !received.tokens.insert(token) {
                *received.doubled.entry(sender.clone()).or_default() += 1;
            }
            while received.tokens.len() > MAX_TOKENS {
                received.tokens.pop_first();
            }
            received.from.insert(sender, from);
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_token_arrives_and_reveals_the_return_address() {
        let local: IpAddr = Ipv4Addr::LOCALHOST.into();
        let (n1, n2) = (NodeId::numbered(1), NodeId::numbered(2));
        let peers = BTreeMap::from([(n1.clone(), local), (n2.clone(), local)]);
        let one = Probes::open(n1.clone(), &peers, 0).await.unwrap();
        let two = Probes::open(n2.clone(), &peers, 0).await.unwrap();
        let limit = Duration::from_secs(5);
        assert!(two.send(&n1, None, 1).await.is_err());
        let to = SocketAddr::new(local, two.port());
        one.send(&n2, Some(to), 7).await.unwrap();
        assert!(two.arrival(7).within(limit).await);
        assert!(two.arrival(7).within(limit).await);
        assert!(!two.arrival(8).within(Duration::from_millis(50)).await);
        assert!(two.doubled().is_empty());
        one.send(&n2, Some(to), 7).await.unwrap();
        one.send(&n2, Some(to), 9).await.unwrap();
        assert!(two.arrival(9).within(limit).await);
        assert_eq!(two.doubled(), BTreeMap::from([(n1.clone(), 1)]));
        two.send(&n1, None, 8).await.unwrap();
        assert!(one.arrival(8).within(limit).await);
    }
}
