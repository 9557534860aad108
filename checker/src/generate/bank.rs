//! Generates bank histories: transfers between accounts, and reads of all balances.

use super::Planted;
use super::script::Script;
use super::world::{Values, World, key};
use crate::store::Store;
use crate::{Key, Op, Ret, Value};
use rand::RngExt;
use rand_pcg::Pcg64;
use std::sync::Arc;

/// The initial balance of every account.
const BALANCE: i64 = 100;

pub struct Bank {
    accounts: Arc<[Key]>,
}

impl Bank {
    /// Opens `keys` accounts, but at least two.
    pub fn new(keys: usize, store: &mut Store) -> Self {
        let accounts: Arc<[Key]> = (0..keys.max(2)).map(key).collect();
        for account in &*accounts {
            let opened = store.apply(&add(account, BALANCE));
            opened.expect("adding to an empty account succeeds");
        }
        Self { accounts }
    }

    fn read(&self) -> Op {
        Op::ReadAll {
            keys: Arc::clone(&self.accounts),
        }
    }
}

fn add(account: &Key, value: i64) -> Op {
    Op::Add {
        key: account.clone(),
        value,
    }
}

impl World for Bank {
    fn next(&mut self, _: u32, _: &mut Store, rng: &mut Pcg64, _: &mut Values) -> Op {
        if rng.random_bool(0.5) {
            return self.read();
        }
        let from = rng.random_range(0..self.accounts.len());
        let step = rng.random_range(1..self.accounts.len());
        Op::Transfer {
            from: key(from),
            to: key((from + step) % self.accounts.len()),
            amount: rng.random_range(1..=5),
        }
    }

    fn plant(&mut self, planted: Planted, script: &mut Script<'_>) -> bool {
        // A preceding read of all accounts establishes the total.
        let before = script.change(&self.read());
        let Ret::Map(balances) = &before else {
            return false;
        };
        let source = balances.iter().position(|(_, held)| *held > Value::Int(0));
        let Some(source) = source else { return false };
        let (source, destination) = (key(source), key((source + 1) % self.accounts.len()));
        script.ok(self.read(), before);
        script.change(&add(&source, -1));
        let torn = script.change(&self.read());
        script.change(&add(&destination, 1));
        let transfer = Op::Transfer {
            from: source,
            to: destination,
            amount: 1,
        };
        script.both((transfer, Ret::Done), (self.read(), torn));
        planted == Planted::TornRead
    }
}
