//! Bank accounts whose total must always be 0, and a counter of the transfers between them.
//!
//! Each transfer is a transaction. All accounts are read together, by a transaction or by a scan. Any other total means
//! that a transaction was applied partially.

use super::invariants::Violation;
use strata::api::{ApiError, ApiResponse, Condition, KvOp, Scan, Step, Transaction};
use strata::machine::Machine;

const ACCOUNTS: u64 = 4;
const COUNTER_KEY: &str = "transfers";

/// Counts the transfers by outcome, and remembers the first inconsistent read.
#[derive(Default)]
pub struct Accounts {
    requested: i64,
    acknowledged: i64,
    refused: i64,
    violation: Option<Violation>,
}

/// The kind of request, which determines how its response is interpreted.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Request {
    Transfer,
    Read,
}

fn account(number: u64) -> String {
    format!("account{number}")
}

fn total<'a>(balances: impl Iterator<Item = &'a str>) -> Option<i64> {
    balances
        .map(|balance| balance.parse::<i64>().ok())
        .sum::<Option<i64>>()
}

impl Accounts {
    /// Returns the next request. `draw(n)` returns a random number below `n`.
    pub fn next_request(&mut self, draw: &mut dyn FnMut(u64) -> u64) -> (KvOp, Request) {
        match draw(4) {
            0 => {
                let gets = (0..ACCOUNTS).map(|number| Step::Get {
                    key: account(number),
                });
                let transaction = Transaction {
                    conditions: Vec::new(),
                    steps: gets.collect(),
                };
                (KvOp::Txn(transaction), Request::Read)
            }
            1 => {
                let scan = Scan {
                    from: "account".into(),
                    to: Some("accounu".into()),
                    ..Scan::default()
                };
                (KvOp::Scan(scan), Request::Read)
            }
            choice => {
                self.requested += 1;
                let (number, distance) = (draw(ACCOUNTS), 1 + draw(ACCOUNTS - 1));
                let amount = 1 + draw(9) as i64;
                let from = account(number);
                let to = account((number + distance) % ACCOUNTS);
                let floor = Condition::AtLeast {
                    key: from.clone(),
                    amount: -20,
                };
                let add = |key: &str, amount| Step::Add {
                    key: key.into(),
                    amount,
                };
                let transaction = Transaction {
                    conditions: Vec::from_iter((choice == 2).then_some(floor)),
                    steps: vec![add(&from, -amount), add(&to, amount), add(COUNTER_KEY, 1)],
                };
                (KvOp::Txn(transaction), Request::Transfer)
            }
        }
    }

    pub fn on_response(&mut self, request: Request, result: &Result<ApiResponse, ApiError>) {
        match (request, result) {
            (Request::Transfer, Ok(_)) => self.acknowledged += 1,
            (Request::Transfer, Err(error)) => self.refused += i64::from(error.definite),
            (Request::Read, Ok(response)) => {
                let steps = response
                    .steps
                    .iter()
                    .flatten()
                    .flatten()
                    .map(String::as_str);
                let entries = response.entries.iter().flatten();
                let entries = entries.map(|entry| entry.value.as_str());
                let total = total(steps.chain(entries));
                if total != Some(0) && self.violation.is_none() {
                    self.violation = Some(Violation(format!(
                        "a read of all accounts at index {} shows a total of {total:?}: {response:?}",
                        response.index
                    )));
                }
            }
            (Request::Read, Err(_)) => {}
        }
    }

    /// Checks at the end that no read was inconsistent, the total is 0, and every acknowledged transfer was applied
    /// exactly once.
    pub fn check(&self, machine: &Machine) -> Result<(), Violation> {
        if let Some(violation) = &self.violation {
            return Err(violation.clone());
        }
        let balances: Vec<_> = (0..ACCOUNTS)
            .filter_map(|number| machine.get(&account(number)))
            .collect();
        let total = total(balances.iter().map(|balance| &**balance));
        let applied = machine
            .get(COUNTER_KEY)
            .map_or(Some(0), |count| count.parse().ok());
        // Some transfers are still pending, and some will never get a response.
        let possible = self.acknowledged..=self.requested - self.refused;
        if total != Some(0) || !applied.is_some_and(|applied: i64| possible.contains(&applied)) {
            return Err(Violation(format!(
                "the accounts total {total:?} after {applied:?} transfers; {} were requested, {} acknowledged and {} rejected",
                self.requested, self.acknowledged, self.refused
            )));
        }
        Ok(())
    }
}
