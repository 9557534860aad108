//! What clients can see of a server at any time.

use crate::api::Status;
use crate::archive::Objects;
use crate::shards::Layout;
use crate::types::{ServerId, ShardId};
use parking_lot::{Mutex, MutexGuard};
use std::sync::{Arc, OnceLock};
use std::time::Instant;

pub struct Shared {
    started: Instant,
    /// The first key of each shard but the first.
    bounds: Vec<String>,
    /// By shard.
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
        self.shards[shard.place()].lock()
    }

    /// That of the first shard, or of all together where there are several.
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

    /// Of each shard, the last entry that was applied.
    pub fn applied(&self) -> Vec<u64> {
        let shards = self.shards.iter();
        shards.map(|status| status.lock().applied).collect()
    }

    /// Whether this server leads the first shard.
    pub fn leads_first(&self) -> bool {
        self.lock(ShardId(0)).role == "leader"
    }

    /// The newest global snapshot that any shard has passed.
    pub fn newest_snapshot(&self) -> u64 {
        let shards = self.shards.iter().map(|status| status.lock().snapshot);
        shards.max().unwrap_or_default()
    }

    /// The newest global snapshot that a shard has passed, or all have.
    pub fn passed(&self, shard: Option<ShardId>) -> u64 {
        match shard {
            Some(shard) => self.lock(shard).snapshot,
            None => {
                let shards = self.shards.iter().map(|status| status.lock().snapshot);
                shards.min().unwrap_or_default()
            }
        }
    }

    /// Whether requests can be taken.
    pub fn is_ready(&self) -> bool {
        // All shards come back together.
        let status = self.lock(ShardId::default());
        matches!(status.phase.as_str(), "join" | "serving")
    }

    pub fn phase_done(&self, phase: &str, began: Instant, next: &str) {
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
