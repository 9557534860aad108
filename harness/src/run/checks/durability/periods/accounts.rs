//! Recognizes a bank that has lost the writes which opened its accounts.
//!
//! The workloads `bank` and `transfers` open their accounts once. If a crash undoes that, the money is gone for good, and the
//! total of the bank says nothing about the store any more.

use checker::history::Operation;
use checker::store::BLOCK;
use checker::{Key, Op, Phase, Ret, Value};
use std::collections::HashMap;
use workloads::keys::{BANK, TRANSFERS};

/// The accounts of one workload, as the operations of a period show them.
#[derive(Default)]
struct Bank<'a> {
    /// All accounts are opened with the same balance.
    opening_balance: i64,
    /// For each account, whether a crash may have undone every write that opened it.
    may_be_lost: HashMap<&'a Key, bool>,
    /// The last balance that was read of each account. One that does not exist has none of the money.
    balances: HashMap<&'a Key, i64>,
}

/// The banks of a history, by their blocks of keys.
#[derive(Default)]
pub(super) struct Banks<'a>(HashMap<i64, Bank<'a>>);

/// Returns the block of keys of the bank that an operation uses, if it uses one.
pub(super) fn bank_of(op: &Op) -> Option<i64> {
    let key = match op {
        Op::Transfer { from, .. } => from,
        Op::ReadAll { keys } => keys.first()?,
        op => op.key()?,
    };
    let Key::Int(key) = key else { return None };
    [BANK, TRANSFERS]
        .into_iter()
        .find(|first| (*first..first + BLOCK).contains(key))
}

impl<'a> Banks<'a> {
    /// Records an operation if it may have opened an account. `is_in_doubt` is whether a crash may have undone it.
    pub fn observe_opening(&mut self, operation: &Operation<'a>, is_in_doubt: bool) {
        let op = &operation.invocation.op;
        if let Op::Cas {
            key,
            to: Value::Int(balance),
            ..
        } = op
            && operation.failure().is_none()
            && let Some(block) = bank_of(op)
        {
            let bank = self.0.entry(block).or_default();
            bank.opening_balance = *balance;
            *bank.may_be_lost.entry(key).or_insert(true) &= is_in_doubt;
        }
    }

    /// Records an operation of the period itself if it has read balances.
    pub fn observe_read(&mut self, operation: &Operation<'a>) {
        let op = &operation.invocation.op;
        let (Some(block), Some(completion)) = (bank_of(op), operation.completion) else {
            return;
        };
        let read = match (op, &completion.phase) {
            (Op::Read { key }, Phase::Ok(Ret::Value(value))) => vec![(key, value)],
            (Op::ReadAll { .. }, Phase::Ok(Ret::Map(values))) => {
                Vec::from_iter(values.iter().map(|(key, value)| (key, value)))
            }
            _ => return,
        };
        let balances = &mut self.0.entry(block).or_default().balances;
        for (key, value) in read {
            match value {
                Value::Int(balance) => balances.insert(key, *balance),
                Value::Nil => balances.insert(key, 0),
                Value::Text(_) => balances.remove(key),
            };
        }
    }

    /// Returns the blocks of the banks that lack exactly the money of some accounts whose opening may have been undone.
    pub fn with_lost_accounts(&self) -> Vec<i64> {
        let banks = self.0.iter().filter(|(_, bank)| bank.has_lost_accounts());
        banks.map(|(block, _)| *block).collect()
    }
}

impl Bank<'_> {
    /// A transfer to an account that does not exist creates it, so only the total shows such a loss for certain.
    fn has_lost_accounts(&self) -> bool {
        let accounts = self.may_be_lost.keys();
        let balances = accounts.map(|key| self.balances.get(key).copied().map(i128::from));
        let Some(total) = balances.sum::<Option<i128>>() else {
            return false;
        };
        let accounts = self.may_be_lost.len();
        let in_doubt = self
            .may_be_lost
            .values()
            .filter(|is_in_doubt| **is_in_doubt);
        (1..=in_doubt.count())
            .any(|lost| total == (accounts - lost) as i128 * i128::from(self.opening_balance))
    }
}
