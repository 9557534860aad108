//! The server status that is shared between the replica threads and the HTTP handlers.

use crate::api::Status;
use crate::archive::Objects;
use crate::shards::Layout;
use crate::types::{ServerId, ShardId};
use parking_lot::{Mutex, MutexGuard};
use std::sync::{Arc, OnceLock};
use std::time::Instant;

pub struct Shared {
    started: Instant,
    /// The start key of every shard except shard 0.
    bounds: Vec<String>,
    /// The status of each shard.
    shards: Vec<Mutex<Status>>,
    pub archive: OnceLock<Arc<dyn Objects>>,
}

impl Shared {
    pub fn new(id: ServerId, layout: &Layout) -> Self {
        let status = || Status {
            name: id.to_string(),
            role: "follower".into(),
            phase: "open".into(),
            ..Status::default()
        };
        Self {
            started: Instant::now(),
            archive: OnceLock::new(),
            bounds: layout.bounds().to_vec(),
            shards: layout.all().map(|_| Mutex::new(status())).collect(),
        }
    }

    pub fn lock(&self, shard: ShardId) -> MutexGuard<'_, Status> {
        self.shards[shard.index()].lock()
    }

    /// Returns the first shard's status, with totals and per-shard details if there are several shards.
    pub fn status(&self) -> Status {
        let mut status = self.lock(ShardId::default()).clone();
        status.uptime_ms = self.started.elapsed().as_millis() as u64;
        if self.shards.len() > 1 {
            let shards = self.shards.iter().map(|status| status.lock().clone());
            status.shards = shards.collect();
            status.bounds = self.bounds.clone();
            status.keys = status.shards.iter().map(|shard| shard.keys).sum();
            status.bytes = status.shards.iter().map(|shard| shard.bytes).sum();
            let in_memory = status.shards.iter().map(|shard| shard.bytes_in_memory);
            status.bytes_in_memory = in_memory.sum();
        }
        status
    }

    /// Returns the applied index of each shard.
    pub fn applied(&self) -> Vec<u64> {
        let shards = self.shards.iter();
        shards.map(|status| status.lock().applied).collect()
    }

    /// Whether this server leads the first shard.
    pub(crate) fn leads_first(&self) -> bool {
        self.lock(ShardId(0)).role == "leader"
    }

    /// The newest global snapshot that any shard has passed.
    pub fn newest_snapshot(&self) -> u64 {
        let shards = self.shards.iter().map(|status| status.lock().snapshot);
        shards.max().unwrap_or_default()
    }

    /// Returns the newest global snapshot that the given shard has passed, or that all shards have passed.
    pub fn passed(&self, shard: Option<ShardId>) -> u64 {
        match shard {
            Some(shard) => self.lock(shard).snapshot,
            None => {
                let shards = self.shards.iter().map(|status| status.lock().snapshot);
                shards.min().unwrap_or_default()
            }
        }
    }

    /// Returns whether the server accepts requests.
    pub(crate) fn is_ready(&self) -> bool {
        // All shards recover together, so checking the first is enough.
        let status = self.lock(ShardId::default());
        matches!(status.phase.as_str(), "join" | "serving")
    }

    pub(crate) fn phase_done(&self, phase: &str, began: Instant, next: &str) {
        let took = millis(began);
        for shard in &self.shards {
            let mut status = shard.lock();
            status.recovery.phases_ms.insert(phase.to_owned(), took);
            status.phase = next.to_owned();
        }
    }
}

pub fn millis(since: Instant) -> f64 {
    since.elapsed().as_secs_f64() * 1e3
}
