//! Adds missing accounts to the reads of a bank.
//!
//! Jepsen's `read` requests all accounts without naming them, so an account that is missing from the result was read as
//! absent. A `read-all`, in contrast, requests only the accounts that it lists.

use crate::{History, Key, Op, Phase, Ret, Value};
use rustc_hash::{FxHashMap, FxHashSet};
use std::collections::BTreeSet;
use std::sync::Arc;

/// A successful `read` that returned a map.
pub struct MapRead {
    /// The position of the invocation event.
    pub invoked_at: usize,
    pub completed_at: usize,
    /// The independent key of its bank.
    pub scope: Option<Key>,
}

/// Adds each missing account to the reads, with the balance `absent`. The accounts of a bank are those of its transfers and
/// of its first read that is not empty.
pub fn complete(history: &mut History, reads: &[MapRead], absent: &Value) {
    let mut banks: FxHashMap<Option<Key>, BTreeSet<Key>> = FxHashMap::default();
    for read in reads {
        let accounts = banks.entry(read.scope.clone()).or_default();
        if let Op::ReadAll { keys } = &history.events[read.completed_at].op
            && accounts.is_empty()
        {
            accounts.extend(keys.iter().cloned());
        }
    }
    for event in &history.events {
        // A transfer may have failed because its account does not exist.
        if let (Op::Transfer { from, to, .. }, Phase::Ok(_)) = (&event.op, &event.phase)
            && let Some(accounts) = banks.get_mut(&from.scope())
        {
            accounts.extend([from.clone(), to.clone()]);
        }
    }
    for read in reads {
        let accounts = &banks[&read.scope];
        let Phase::Ok(Ret::Map(balances)) = &mut history.events[read.completed_at].phase else {
            continue;
        };
        if accounts.iter().eq(balances.iter().map(|(key, _)| key)) {
            continue;
        }
        let present: FxHashSet<&Key> = balances.iter().map(|(key, _)| key).collect();
        let missing = accounts.iter().filter(|key| !present.contains(key));
        let missing = missing.map(|key| (key.clone(), absent.clone()));
        *balances = balances.iter().cloned().chain(missing).collect();
        let keys: Arc<[Key]> = balances.iter().map(|(key, _)| key.clone()).collect();
        for at in [read.invoked_at, read.completed_at] {
            history.events[at].op = Op::ReadAll {
                keys: Arc::clone(&keys),
            };
        }
    }
}
