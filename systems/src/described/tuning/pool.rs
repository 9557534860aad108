//! Lets all writers of a server share one connection, as those of a client library do.

use crate::request::Failure;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

/// A connection that is closed when its last writer drops it.
pub(super) struct Shared<C> {
    pub connection: C,
    is_broken: AtomicBool,
}

/// Each server has its own lock, because an unreachable one must not delay the writers of the others.
type Slot<C> = Arc<tokio::sync::Mutex<Weak<Shared<C>>>>;

pub(super) struct Pool<C>(parking_lot::Mutex<BTreeMap<SocketAddr, Slot<C>>>);

impl<C> Default for Pool<C> {
    fn default() -> Self {
        Self(Default::default())
    }
}

impl<C> Shared<C> {
    /// Makes the pool open another connection for the next writer that needs one.
    pub fn mark_broken(&self) {
        self.is_broken.store(true, Ordering::Relaxed);
    }
}

impl<C> Pool<C> {
    /// Returns the connection to a server. If there is none, `open` is awaited for a new one.
    pub async fn get(
        &self,
        server: SocketAddr,
        limit: Duration,
        open: impl Future<Output = Result<C, Failure>>,
    ) -> Result<Arc<Shared<C>>, Failure> {
        let slot = self.0.lock().entry(server).or_default().clone();
        let slot = tokio::time::timeout(limit, slot.lock()).await;
        let mut slot = slot.map_err(|_| Failure::definite("connect: timed out"))?;
        if let Some(shared) = slot
            .upgrade()
            .filter(|shared| !shared.is_broken.load(Ordering::Relaxed))
        {
            return Ok(shared);
        }
        let shared = Arc::new(Shared {
            connection: open.await?,
            is_broken: AtomicBool::new(false),
        });
        *slot = Arc::downgrade(&shared);
        Ok(shared)
    }
}
