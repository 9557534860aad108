//! Adds missing accounts to the reads of a bank.
//!
//! Jepsen's `read` requests all accounts without naming them, so an account that is missing from the result was read as
//! absent. A `read-all`, in contrast, requests only the accounts that it lists.

use crate::findings::registers::written;
use crate::{History, Key, Op, Phase, Ret, Value};
use rustc_hash::{FxHashMap, FxHashSet};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The accounts of each bank, by its independent key.
type Banks = FxHashMap<Option<Key>, BTreeSet<Key>>;

/// A successful `read` that returned a map.
pub struct MapRead {
    /// The position of the invocation event.
    pub invoked_at: usize,
    pub completed_at: usize,
    /// The independent key of its bank.
    pub scope: Option<Key>,
}

/// What the model concludes from an account that a read does not list.
#[derive(Clone, Copy)]
pub enum Absence<'a> {
    /// Its balance is 0.
    Zero,
    /// It does not exist. `initial` lists the accounts that every bank starts with.
    Nil { initial: &'a [Key] },
}

/// Adds each missing account to the reads. The accounts of a bank are those of its successful transfers and of its first
/// read that is not empty. With [`Absence::Nil`], they include every account that can ever exist.
pub fn complete(history: &mut History, reads: &[MapRead], absence: Absence<'_>) {
    let mut banks = Banks::default();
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
    let absent = match absence {
        Absence::Zero => Value::Int(0),
        Absence::Nil { initial } => {
            add_possible_accounts(&mut banks, initial, history);
            Value::Nil
        }
    };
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

/// Adds the initial accounts, and those that an operation may have opened.
fn add_possible_accounts(banks: &mut Banks, initial: &[Key], history: &History) {
    for (scope, accounts) in banks.iter_mut() {
        accounts.extend(initial.iter().map(|account| match scope {
            Some(scope) => account.within(scope),
            None => account.clone(),
        }));
    }
    // An operation that never completes may still take effect, so the invocations count.
    let invocations = history.events.iter();
    for event in invocations.filter(|event| event.phase == Phase::Invoke) {
        let opened = match &event.op {
            Op::Transfer { to, .. } => vec![to],
            op => written(op).into_iter().map(|(key, _)| key).collect(),
        };
        for account in opened {
            if let Some(accounts) = banks.get_mut(&account.scope()) {
                accounts.insert(account.clone());
            }
        }
    }
}
