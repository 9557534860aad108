//! Link probes: UDP tokens from a socket in one endpoint's namespace to a socket in another's.
//!
//! The switch treats them like any other packets. They travel one way, so a probe tests only one direction of a link.

use super::address;
use super::links::{Namespaces, inside};
use crate::endpoints::{Endpoint, Endpoints};
use crate::{Error, Result, remote};
use std::net::{SocketAddr, UdpSocket};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::time::Instant;

/// A port outside the kernel's ephemeral range that no known system uses.
const PORT: u16 = 997;
/// Interval at which a token is resent, since a lossy link may drop it.
const RESEND_INTERVAL: Duration = Duration::from_millis(50);

pub(super) struct Probes {
    endpoints: Endpoints,
    /// The sockets by endpoint index.
    sockets: Vec<remote::Probes>,
    next: AtomicU64,
}

impl Probes {
    /// Opens a socket in every endpoint's namespace. Must be called within a tokio runtime.
    pub fn open(endpoints: &Endpoints, namespaces: &Namespaces) -> Result<Self> {
        let sockets = endpoints.all().map(|endpoint| {
            let address = probe_address(endpoint);
            let socket = inside(namespaces.for_endpoint(endpoint), || {
                let failed = Error::io(format!("open the probe socket {address}"));
                UdpSocket::bind(address).map_err(failed)
            })?;
            remote::Probes::on(endpoints.name(endpoint).clone(), socket)
        });
        Ok(Self {
            sockets: sockets.collect::<Result<_>>()?,
            endpoints: endpoints.clone(),
            next: AtomicU64::new(0),
        })
    }

    /// Returns whether a token sent from `from` reaches `to` within `limit`.
    pub async fn send(&self, from: Endpoint, to: Endpoint, limit: Duration) -> Result<bool> {
        let token = self.next.fetch_add(1, Ordering::Relaxed);
        let (source, target) = (&self.sockets[from.index()], &self.sockets[to.index()]);
        let deadline = Instant::now() + limit;
        loop {
            let address = Some(probe_address(to));
            source.send(self.endpoints.name(to), address, token).await?;
            let remaining = deadline.saturating_duration_since(Instant::now());
            if target
                .arrival(token)
                .within(remaining.min(RESEND_INTERVAL))
                .await
            {
                return Ok(true);
            }
            if Instant::now() >= deadline {
                return Ok(false);
            }
        }
    }
}

fn probe_address(endpoint: Endpoint) -> SocketAddr {
    SocketAddr::new(address::ip(endpoint), PORT)
}
