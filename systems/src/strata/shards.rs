//! Assigns the objects of a run to shards when strata is sharded (`--set shards=4`).
//!
//! Each key is prefixed with its shard, so that load is spread evenly however the workload numbers its keys. Keys that
//! transactions use together go to the same shard.

use super::operations::register;
use checker::store::{BLOCK, is_multi_key};
use checker::{Key, Mop, Op};
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering};
use strata::api::{Condition, KvOp, Step};
use strata::types::ShardId;

/// The shards of a cluster.
#[derive(Debug)]
pub(super) struct Shards {
    pub count: usize,
    /// The shard that transactions were last seen to use.
    in_use: AtomicUsize,
    /// For each shard, the most recent global snapshots that are reported as archived.
    archived: Mutex<Vec<BTreeSet<u64>>>,
}

/// Maximum number of archived snapshots to track per shard.
const MAX_TRACKED_SNAPSHOTS: usize = 256;

impl Shards {
    pub fn new(count: usize) -> Self {
        Self {
            count,
            in_use: AtomicUsize::new(0),
            archived: Mutex::new(vec![BTreeSet::new(); count]),
        }
    }

    /// Records that the leader of a shard has reported this snapshot as archived.
    pub fn note_archived(&self, shard: usize, snapshot: u64) {
        let mut archived = self.archived.lock();
        if let Some(known) = archived.get_mut(shard).filter(|_| snapshot > 0) {
            known.insert(snapshot);
            if known.len() > MAX_TRACKED_SNAPSHOTS {
                known.pop_first();
            }
        }
    }

    /// Clears the records after a restore, which creates a new cluster with nothing in the archive yet.
    pub fn forget_archived(&self) {
        let mut archived = self.archived.lock();
        archived.iter_mut().for_each(BTreeSet::clear);
    }

    /// Returns the age of the newest snapshot that is archived for all shards, since a restore needs a common one. A
    /// snapshot's number is its timestamp. Returns `None` if there is no such snapshot yet.
    pub fn archive_lag_ms(&self, now_ms: u64) -> Option<u64> {
        let archived = self.archived.lock();
        let mut numbers = archived.first()?.iter().rev();
        let newest = numbers.find(|number| archived.iter().all(|known| known.contains(number)))?;
        Some(now_ms.saturating_sub(*newest))
    }

    /// Returns the shard whose leader counts as the cluster's leader: the one that transactions use, or else the first.
    pub fn in_use(&self) -> usize {
        self.in_use.load(Ordering::Relaxed)
    }

    /// Prefixes the keys of a request with the shard of its operation.
    pub fn assign(&self, op: &Op, kv: &mut KvOp) {
        if self.count < 2 {
            return;
        }
        // Accounts that are never read together may be in different shards.
        if let Op::Transfer { from, to, amount } = op
            && !is_multi_key(from)
        {
            let account = |key: &Key| format!("{}{}", prefix(self.shard_of(key)), register(key));
            *kv = KvOp::Transfer {
                from: account(from),
                to: account(to),
                amount: *amount,
                shard: ShardId::default(),
            };
            return;
        }
        let key = match op {
            Op::Transfer { from, .. } => Some(from),
            Op::ReadAll { keys } => keys.first(),
            Op::Txn { ops } => ops.first().map(Mop::key),
            op => op.key(),
        };
        let shard = key.map_or(0, |key| self.shard_of(key));
        if key.is_some_and(is_multi_key) {
            self.in_use.store(shard, Ordering::Relaxed);
        }
        prefix_keys(&prefix(shard), kv);
    }

    fn shard_of(&self, key: &Key) -> usize {
        let number = match key {
            Key::Int(number) if is_multi_key(key) => number.div_euclid(BLOCK) as usize,
            Key::Int(number) => number.rem_euclid(BLOCK) as usize,
            Key::Text(text) => text.bytes().map(usize::from).sum(),
        };
        number % self.count
    }
}

fn prefix(shard: usize) -> String {
    format!("{shard:03}/")
}

/// Returns the shard boundaries in the format of `--shard-bounds`.
pub(super) fn bounds(count: usize) -> String {
    let bounds: Vec<String> = (1..count).map(prefix).collect();
    bounds.join(",")
}

/// Adds a prefix to all keys of a request.
fn prefix_keys(prefix: &str, kv: &mut KvOp) {
    let add_prefix = |key: &mut String| key.insert_str(0, prefix);
    match kv {
        KvOp::Get { key }
        | KvOp::Put { key, .. }
        | KvOp::Delete { key }
        | KvOp::Cas { key, .. }
        | KvOp::Append { key, .. }
        | KvOp::Add { key, .. } => add_prefix(key),
        KvOp::Scan(scan) => {
            add_prefix(&mut scan.from);
            if let Some(to) = &mut scan.to {
                add_prefix(to);
            }
        }
        KvOp::Txn(transaction) => {
            for condition in &mut transaction.conditions {
                let (Condition::Is { key, .. } | Condition::AtLeast { key, .. }) = condition;
                add_prefix(key);
            }
            for step in &mut transaction.steps {
                let (Step::Get { key }
                | Step::Put { key, .. }
                | Step::Delete { key }
                | Step::Append { key, .. }
                | Step::Add { key, .. }) = step;
                add_prefix(key);
            }
        }
        // The accounts of a transfer are prefixed individually, in `Shards::assign`.
        KvOp::Transfer { .. } | KvOp::Register | KvOp::Channel(_) => {}
    }
}

#[cfg(test)]
mod tests {
    use super::super::operations::Exchange;
    use super::*;
    use strata::shards::{Layout, Route};

    /// Returns the shard that the first request of an operation goes to.
    fn shard(shards: &Shards, op: &Op) -> u16 {
        let bounds = bounds(shards.count);
        let layout = Layout::with_bounds(bounds.split(',').map(Into::into).collect()).unwrap();
        let (_, mut kv) = Exchange::begin(op).unwrap();
        shards.assign(op, &mut kv);
        match layout.route(&kv) {
            Route::One(ShardId(shard)) => shard,
            other => panic!("{kv:?}: {other:?}"),
        }
    }

    #[test]
    fn independent_objects_are_spread_and_transactional_keys_share_a_shard() {
        let shards = Shards::new(4);
        let read = |key: i64| Op::Read { key: Key::Int(key) };
        let found = [0, 1, 2, 3, 4, 13].map(|key| shard(&shards, &read(key)));
        assert_eq!(found, [0, 1, 2, 3, 0, 1]);
        assert_eq!(shards.in_use(), 0);
        // Keys of the bank workload's accounts.
        let account = |number: i64| Key::Int(73 * BLOCK + number);
        let transfer = Op::Transfer {
            from: account(1),
            to: account(6),
            amount: 3,
        };
        let all = Op::ReadAll {
            keys: (0..8).map(account).collect(),
        };
        let found = [transfer, all, Op::Read { key: account(5) }].map(|op| shard(&shards, &op));
        assert_eq!(found, [1, 1, 1]);
        assert_eq!(shards.in_use(), 1);
        let (_, original) = Exchange::begin(&read(1)).unwrap();
        let mut assigned = original.clone();
        Shards::new(1).assign(&read(1), &mut assigned);
        assert_eq!(assigned, original);
    }

    #[test]
    fn a_transfer_can_cross_shards() {
        let shards = Shards::new(4);
        let account = |number: i64| Key::Int(78 * BLOCK + number);
        let transfer = Op::Transfer {
            from: account(1),
            to: account(6),
            amount: 3,
        };
        let (_, mut kv) = Exchange::begin(&transfer).unwrap();
        shards.assign(&transfer, &mut kv);
        let KvOp::Transfer { from, to, .. } = kv else {
            panic!("{kv:?}");
        };
        assert!(
            from.starts_with("001/") && to.starts_with("002/"),
            "{from}, {to}"
        );
    }
}
