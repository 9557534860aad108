//! The `bank` workload: transfers between accounts, and reads of all accounts, which must always show the same total.
//!
//! The accounts are opened first. Each gets its initial balance by a cas from nil, which is safe to retry after an
//! indefinite outcome. Transfers begin only when all accounts are open.

use crate::final_reads::until_ok;
use crate::generator::{Boxed, Endless, Phases, Retries};
use crate::keys;
use crate::{Context, Generator, Next, Workload, checkers, seed};
use checker::{Checker, Event, Key, Op, Phase, ProcessId, Value};
use rand::RngExt;
use rand_pcg::Pcg64;
use std::sync::Arc;
use std::time::Duration;

pub const FIRST_KEY: i64 = keys::BANK;

/// Maximum amount of one transfer.
const MAX_TRANSFER: i64 = 5;
/// Pause between attempts to open an account.
const PAUSE: Duration = Duration::from_millis(50);

pub struct Bank(Accounts);

/// Accounts between which money is moved.
pub(crate) struct Accounts {
    pub keys: Arc<[Key]>,
    /// The initial balance of each account.
    balance: i64,
    /// The model that checks the history, with the total as its argument.
    pub model: String,
}

/// Gives every account its initial balance exactly once.
struct Opening {
    balance: i64,
    accounts: Retries<Key>,
}

impl Bank {
    /// Creates a bank with at least two accounts, each with this initial balance.
    pub fn new(accounts: u64, balance: u64) -> Self {
        Self(Accounts::new("bank", FIRST_KEY, accounts, balance))
    }
}

impl Accounts {
    pub fn new(model: &str, first_key: i64, accounts: u64, balance: u64) -> Self {
        let accounts = accounts.max(2) as i64;
        let balance = balance as i64;
        Self {
            keys: (first_key..first_key + accounts).map(Key::Int).collect(),
            balance,
            model: format!("{model}={}", accounts * balance),
        }
    }

    pub fn total(&self) -> i64 {
        self.balance * self.keys.len() as i64
    }

    /// Returns a generator that opens the accounts and then produces operations with `make`.
    pub fn generator_after_opening(
        &self,
        make: impl FnMut(u64, ProcessId) -> Op + Send + 'static,
    ) -> Boxed {
        let opening = Opening {
            balance: self.balance,
            accounts: Retries::new(self.keys.iter().cloned()),
        };
        Box::new(Phases::new([
            Box::new(opening) as Boxed,
            Box::new(Endless::new(make)),
        ]))
    }
}

/// Returns a transfer from this account to a random other one.
pub(crate) fn transfer(accounts: &[Key], from: usize, rng: &mut Pcg64) -> Op {
    let distance = rng.random_range(1..accounts.len());
    Op::Transfer {
        from: accounts[from].clone(),
        to: accounts[(from + distance) % accounts.len()].clone(),
        amount: rng.random_range(1..=MAX_TRANSFER),
    }
}

impl Workload for Bank {
    fn name(&self) -> &str {
        "bank"
    }

    fn model(&self) -> &str {
        &self.0.model
    }

    fn generator(&self, seed: u64) -> Boxed {
        let accounts = Arc::clone(&self.0.keys);
        let mut rng = seed::stream(seed, "bank");
        self.0.generator_after_opening(move |_, _| {
            if rng.random_bool(0.5) {
                return Op::ReadAll {
                    keys: Arc::clone(&accounts),
                };
            }
            let from = rng.random_range(0..accounts.len());
            transfer(&accounts, from, &mut rng)
        })
    }

    fn final_reads(&self, _seed: u64) -> Boxed {
        until_ok([Op::ReadAll {
            keys: Arc::clone(&self.0.keys),
        }])
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        checkers::for_model(&self.0.model)
    }

    fn blocks(&self) -> Vec<i64> {
        vec![FIRST_KEY]
    }
}

impl Generator for Opening {
    fn next(&mut self, ctx: &Context<'_>) -> Next {
        let to = Value::Int(self.balance);
        self.accounts.next(ctx, |key, process| {
            let open = Op::Cas {
                key: key.clone(),
                from: Value::Nil,
                to,
            };
            (process, open)
        })
    }

    fn observe(&mut self, event: &Event) {
        let Some(key) = self.accounts.completed(event) else {
            return;
        };
        let is_open = match &event.phase {
            Phase::Ok(_) => true,
            // An earlier attempt succeeded.
            Phase::Fail(reason) => reason.code() == "cas-mismatch",
            _ => false,
        };
        if !is_open {
            self.accounts.retry(event, PAUSE, key);
        }
    }
}
