//! The `transfers` workload: transfers between accounts that may be in different shards, so they cannot all be read
//! atomically. Accounts are read one at a time, and the final reads repeat until all transfers in flight have arrived.

use super::bank::{Accounts, transfer};
use crate::final_reads::{PAUSE, TIME, TRIES};
use crate::generator::{Boxed, Retries, TimeLimit};
use crate::keys;
use crate::{Context, Generator, Next, Workload, checkers, seed};
use checker::{Checker, Event, Key, Op, Phase, Ret, Value};
use rand::RngExt;
use std::sync::Arc;

pub const FIRST_KEY: i64 = keys::TRANSFERS;

pub struct Transfers(Accounts);

impl Transfers {
    /// Creates the workload with at least two accounts, each with this initial balance.
    pub fn new(accounts: u64, balance: u64) -> Self {
        Self(Accounts::new("transfers", FIRST_KEY, accounts, balance))
    }
}

impl Workload for Transfers {
    fn name(&self) -> &str {
        "transfers"
    }

    fn model(&self) -> &str {
        &self.0.model
    }

    fn generator(&self, seed: u64) -> Boxed {
        let accounts = Arc::clone(&self.0.keys);
        let mut rng = seed::stream(seed, "transfers");
        self.0.generator_after_opening(move |_, _| {
            let from = rng.random_range(0..accounts.len());
            if rng.random_ratio(1, 3) {
                Op::Read {
                    key: accounts[from].clone(),
                }
            } else {
                transfer(&accounts, from, &mut rng)
            }
        })
    }

    fn final_reads(&self, _seed: u64) -> Boxed {
        let reads = FinalReads {
            total: self.0.total(),
            accounts: Retries::new(self.0.keys.iter().cloned()),
            read: Vec::new(),
            rounds: TRIES,
        };
        Box::new(TimeLimit::new(TIME, Box::new(reads)))
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        checkers::for_model(&self.0.model)
    }

    fn blocks(&self) -> Vec<i64> {
        vec![FIRST_KEY]
    }
}

/// Reads all accounts individually, and repeats that after a pause until they add up to the total.
struct FinalReads {
    total: i64,
    accounts: Retries<Key>,
    /// The balances read in this round, with 0 for a failed read.
    read: Vec<(Key, i64)>,
    rounds: u32,
}

impl Generator for FinalReads {
    fn next(&mut self, ctx: &Context<'_>) -> Next {
        self.accounts
            .next(ctx, |key, process| (process, Op::Read { key: key.clone() }))
    }

    fn observe(&mut self, event: &Event) {
        let Some(key) = self.accounts.completed(event) else {
            return;
        };
        let balance = match event.phase {
            Phase::Ok(Ret::Value(Value::Int(balance))) => balance,
            _ => 0,
        };
        self.read.push((key, balance));
        if !self.accounts.is_empty() {
            return;
        }
        let round = std::mem::take(&mut self.read);
        let observed_total: i64 = round.iter().map(|(_, balance)| balance).sum();
        self.rounds -= 1;
        if observed_total != self.total && self.rounds > 0 {
            for (key, _) in round {
                self.accounts.retry(event, PAUSE, key);
            }
        }
    }
}
