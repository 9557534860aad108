//! Shared setup for the in-process benchmarks: a state machine of a given size, random keys, and checkpoints.

use anyhow::Result;
use rand::{Rng, SeedableRng};
use rand_pcg::Pcg64Mcg;
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use strata::api::KvOp;
use strata::checkpoint::chain::{Mode, Plan};
use strata::checkpoint::{Captured, Checkpoints, FileRef, Policy, RetentionPolicy};
use strata::disk::RealDisk;
use strata::machine::{Command, Machine};
use strata::raft;
use strata::replica::{self, Ack, CaptureBy, Reads, Replica, Retention, Trigger};
use strata::store::Recovered;
use strata::types::{Index, Membership, ServerId, SnapshotMeta};

/// A state machine with equal-sized values under numbered keys, filled in pseudorandom order as clients would.
pub struct Engine {
    pub machine: Machine,
    pub keys: u64,
    pub value_bytes: usize,
    rng: Pcg64Mcg,
}

impl Engine {
    /// Creates a state whose keys and values total about `mib` MiB.
    pub fn filled(mib: u64, value_bytes: usize) -> Self {
        let keys = (mib << 20) / (value_bytes as u64 + KEY_BYTES);
        let mut engine = Self {
            machine: Machine::new(),
            keys,
            value_bytes,
            rng: Pcg64Mcg::seed_from_u64(mib),
        };
        // A step that is coprime with the number of keys visits each key once.
        let step = (0x9e37_79b9_7f4a_7c15u64 % keys.max(2)) | 1;
        let step = (step..).find(|step| gcd(*step, keys) == 1).unwrap_or(1);
        let mut key = 0;
        for _ in 0..keys {
            key = (key + step) % keys;
            engine.put(key);
        }
        engine
    }

    pub fn random(&mut self) -> u64 {
        self.rng.next_u64() % self.keys
    }

    /// Writes a new value under this key, as the next log entry.
    pub fn put(&mut self, key: u64) {
        let index = self.machine.applied() + 1;
        let command = self.command(key);
        self.machine.apply(index, &command);
    }

    /// Changes this percentage of the pages, spread evenly over the keys. Earlier changes are cleared first, as by a
    /// checkpoint.
    pub fn change(&mut self, percent: f64) {
        self.machine.capture();
        self.machine.mark_captured();
        let pages = self.machine.counters().pages;
        let pages_to_change = ((pages as f64 * percent / 100.0) as u64).clamp(1, pages.max(1));
        // Aim for the middle of each page, estimated from the keys.
        let middle = self.keys / pages.max(1) / 2;
        for page in 0..pages_to_change {
            self.put((page * self.keys / pages_to_change + middle) % self.keys);
        }
    }

    pub fn command(&mut self, key: u64) -> Command {
        let mut value = format!("{:016x}", self.rng.next_u64());
        value.extend(std::iter::repeat_n(
            'v',
            self.value_bytes.saturating_sub(16),
        ));
        value.truncate(self.value_bytes);
        Command {
            origin: None,
            session: None,
            op: KvOp::Put {
                key: format!("key{key:013}"),
                value,
            },
        }
    }

    pub fn meta(&self) -> SnapshotMeta {
        meta(self.machine.applied(), [ServerId(1)])
    }

    /// Writes a checkpoint of the current state. Returns `None` if the newest checkpoint is already up to date.
    pub fn checkpoint(&mut self, to: &mut Checkpoints, plan: Plan) -> Result<Option<FileRef>> {
        let captured = Captured::state(self.machine.capture());
        Ok(to.write(&self.meta(), &captured, plan, 0, None)?)
    }
}

const KEY_BYTES: u64 = 16;

/// Opens an empty checkpoint directory.
pub fn checkpoints(dir: &Path, mode: Mode) -> Result<Checkpoints> {
    let disk = Arc::new(RealDisk::open(dir)?);
    let keep = RetentionPolicy::default();
    Ok(Checkpoints::open(disk, 1, Policy { mode, keep })?)
}

pub fn meta(index: Index, members: impl IntoIterator<Item = ServerId>) -> SnapshotMeta {
    SnapshotMeta {
        index,
        term: 1,
        members: Membership::from_voters(members),
    }
}

fn gcd(a: u64, b: u64) -> u64 {
    if b == 0 { a } else { gcd(b, a % b) }
}

/// Creates a single-server replica from recovered state, which applies the committed entries.
pub fn replica(recovered: Recovered) -> Result<Replica> {
    let config = replica::Config {
        raft: raft_config(ServerId(1), [ServerId(1)].into()),
        checkpoint: Trigger::default(),
        mode: Mode::Levels,
        capture: CaptureBy::Cow,
        retention: Retention::Discard,
        backlog_bytes: u64::MAX,
        pinned_bytes: u64::MAX,
        reads: Reads::Linearizable,
        ack: Ack::Quorum,
        shard: None,
        archive: None,
        memory: None,
    };
    let chain = recovered.checkpoints.manifest().chain();
    let (restored, machine) = (recovered.restored, recovered.loaded.machine);
    Ok(Replica::new(
        config,
        restored,
        machine,
        chain,
        recovered.boot,
    )?)
}

/// Returns the server's default Raft configuration, in ticks of 10 ms.
pub fn raft_config(id: ServerId, members: BTreeSet<ServerId>) -> raft::Config {
    raft::Config {
        id,
        members,
        election_ticks: 30,
        heartbeat_ticks: 5,
        min_timeout_ticks: 15,
        cluster: None,
        lease_ms: None,
        seed: 1,
        nonce: 1,
        max_append_bytes: 1 << 20,
        max_inflight_messages: 256,
        max_inflight_bytes: 8 << 20,
        transfer: raft::TransferConfig {
            chunk_bytes: 256 << 10,
            window_bytes: 4 << 20,
            bytes_per_tick: None,
            delta: true,
        },
    }
}
