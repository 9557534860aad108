//! The bank checker: transfers move money between accounts, so every read of all accounts must show the same total.
//!
//! A read with a different total either saw half of a transfer (read skew), or half of a transfer was lost. A transfer
//! never changes the total, so its outcome is irrelevant. Every account must hold a number, which must not be negative
//! unless overdrafts are allowed.
//!
//! The set of accounts comes from the first `read-all` or, if there is none, from the first transaction that reads the
//! largest number of registers. The expected total is the configured one, or that of the first complete read to finish.
//! For a read of only some accounts, just the individual balances are checked. Reads that find every account empty
//! before any money was seen or moved are treated as preceding initialization and are ignored.
//!
//! Each of Jepsen's independent keys is a separate bank.

use crate::explain::claims;
use crate::findings::registers::{is_fully_observed, observed};
use crate::findings::{Case, Findings, examine, ms, who};
use crate::history::Operation;
use crate::meter::{Exhausted, Meter};
use crate::model::{Model, MultiRegister};
use crate::registry::{Create, Definition, ReadShape, Reads};
use crate::verdict::{Budget, Checker, Validity, Verdict};
use crate::violation::Anomaly;
use crate::{History, Key, Op, Ret, UnknownReason, Value};
use rustc_hash::FxHashSet;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};

pub(super) static DEFINITION: Definition = Definition {
    name: "bank",
    help: "transfer and read-all; every read of all accounts must have the same total; `bank=TOTAL` sets the \
        total, `bank=overdrafts` allows negative balances",
    property: "Every read of all accounts shows the same total.",
    reads: Reads::Returning(ReadShape::Bank),
    confirm: Some(claims::inconsistent_balances),
    create: Create::WithArgument(|argument| match argument {
        None => Some(Box::new(Bank::new())),
        Some("overdrafts") => Some(Box::new(Bank::new().with_overdrafts())),
        Some(total) => Some(Box::new(Bank::new().with_total(total.parse().ok()?))),
    }),
};

/// Maximum number of wrong reads to list in the details.
const MAX_LISTED_READS: usize = 20;

const NEVER_READ: &str = "no single read covered all accounts";

/// Checks the reads in a history of transfers, in O(n log n) for n balances read.
#[derive(Clone, Copy, Debug, Default)]
pub struct Bank {
    total: Option<i64>,
    overdrafts: bool,
}

/// A successful read of registers.
struct Snapshot<'a> {
    operation: &'a Operation<'a>,
    balances: Vec<(&'a Key, &'a Value)>,
}

/// The expected total, and the read that established it if it was not configured.
#[derive(Clone, Copy)]
struct Total<'a> {
    amount: i128,
    by: Option<&'a Operation<'a>>,
    /// The last read that returned this total.
    last_matching_read: Option<&'a Operation<'a>>,
}

/// Statistics about the reads.
#[derive(Default)]
struct ReadStats {
    checked: u64,
    partial: u64,
    before_opening: u64,
    lowest: Option<i128>,
    highest: Option<i128>,
    largest_deviation: u128,
    wrong_reads: Vec<serde_json::Value>,
}

impl Bank {
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the expected sum of all balances.
    pub fn with_total(self, total: i64) -> Self {
        Self {
            total: Some(total),
            ..self
        }
    }

    /// Allows negative balances.
    pub fn with_overdrafts(self) -> Self {
        Self {
            overdrafts: true,
            ..self
        }
    }

    /// Returns the worst verdict of all banks. Banks that were never read are ignored, unless no bank was read.
    fn check_banks(
        self,
        operations: &[Operation<'_>],
        meter: &mut Meter,
    ) -> Result<Verdict, Exhausted> {
        let bank = |operation: &Operation<'_>| MultiRegister::partition(operation.op());
        if operations.iter().all(|operation| bank(operation).is_none()) {
            return self.check_bank(operations, meter);
        }
        let mut banks: BTreeMap<Option<Key>, Vec<Operation<'_>>> = BTreeMap::new();
        for operation in operations {
            banks.entry(bank(operation)).or_default().push(*operation);
        }
        let count = banks.keys().flatten().count();
        banks.retain(|_, operations| {
            operations
                .iter()
                .any(|operation| !observed(operation).is_empty())
        });
        let mut worst: Option<Verdict> = None;
        for (key, operations) in banks {
            let mut verdict = self.check_bank(&operations, meter)?;
            if worst
                .as_ref()
                .is_none_or(|worst| verdict.valid > worst.valid)
            {
                if let Some(key) = key.filter(|_| verdict.valid != Validity::Valid) {
                    verdict.append(&format!(" (in bank {key})"));
                }
                worst = Some(verdict);
            }
        }
        Ok(worst
            .unwrap_or_else(|| Verdict::too_little_data(NEVER_READ))
            .with("banks", count))
    }

    fn check_bank(
        self,
        operations: &[Operation<'_>],
        meter: &mut Meter,
    ) -> Result<Verdict, Exhausted> {
        let snapshots = snapshots(operations);
        let accounts = accounts(&snapshots);
        let transfer_accounts: FxHashSet<&Key> = operations
            .iter()
            .flat_map(|operation| match operation.op() {
                Op::Transfer { from, to, .. } => [Some(from), Some(to)],
                _ => [None, None],
            })
            .flatten()
            .collect();
        let mut findings = Findings::new(&[
            ("unknown_accounts", "reads with unknown accounts"),
            ("no_balance", "reads with an invalid balance"),
            ("wrong_total", "reads with a wrong total"),
            ("overdrawn", "reads with a negative balance"),
        ]);
        let mut stats = ReadStats::default();
        let mut total = self.total.map(|amount| Total {
            amount: i128::from(amount),
            by: None,
            last_matching_read: None,
        });
        let mut is_initialized = false;
        let mut fraction = None;
        let transfers = operations
            .iter()
            .filter(|operation| matches!(operation.op(), Op::Transfer { .. }));
        let first_transfer = transfers.filter_map(Operation::succeeded_at).min();
        for snapshot in &snapshots {
            meter.work(1 + snapshot.balances.len())?;
            let Snapshot {
                operation,
                balances,
            } = snapshot;
            is_initialized |= first_transfer.is_some_and(|at| at < operation.invoked_at);
            if !is_initialized && balances.iter().all(|(_, balance)| **balance == Value::Nil) {
                stats.before_opening += 1;
                continue;
            }
            is_initialized = true;
            stats.checked += 1;
            if let Some((key, _)) = balances
                .iter()
                .find(|(key, _)| !accounts.contains(key) && !transfer_accounts.contains(key))
            {
                findings.add("unknown_accounts", || {
                    let violation = Anomaly::UnknownAccount
                        .seen(format!("{} read account {key}", who(operation)));
                    Case::new(violation, [*operation])
                });
            }
            if !self.overdrafts
                && let Some((account, balance)) = balances
                    .iter()
                    .filter_map(|entry| Some((entry.0, number(entry)?)))
                    .min_by_key(|(_, balance)| *balance)
                    .filter(|(_, balance)| *balance < 0)
            {
                findings.add_weighted("overdrawn", balance.unsigned_abs(), || {
                    let violation = Anomaly::NegativeBalance.seen(format!(
                        "{} read {balance} in account {account}",
                        who(operation)
                    ));
                    Case::new(violation, [*operation])
                });
            }
            if let Some((account, raw_balance)) =
                balances.iter().find(|entry| number(entry).is_none())
            {
                if raw_balance.is_number() {
                    fraction.get_or_insert_with(|| {
                        format!(
                            "{} read {raw_balance} in account {account}, but only integers are summed",
                            who(operation)
                        )
                    });
                    continue;
                }
                findings.add("no_balance", || {
                    let violation = Anomaly::InvalidBalance.seen(format!(
                        "{} read {raw_balance} in account {account}",
                        who(operation)
                    ));
                    Case::new(violation, [*operation])
                });
                continue;
            }
            let known = balances.iter().filter(|(key, _)| accounts.contains(key));
            if known.count() < accounts.len() {
                stats.partial += 1;
                continue;
            }
            let sum: i128 = balances.iter().filter_map(number).sum();
            let total = total.get_or_insert(Total {
                amount: sum,
                by: Some(operation),
                last_matching_read: None,
            });
            stats.record(sum, operation, *total);
            if sum == total.amount {
                total.last_matching_read = Some(operation);
            } else {
                findings.add_weighted("wrong_total", sum.abs_diff(total.amount), || {
                    wrong_total(operation, sum, *total)
                });
            }
        }
        let no_complete_read = stats.checked == stats.partial;
        let verdict = findings.verdict(|| match fraction {
            Some(why) => Verdict::unknown(UnknownReason::Other, why),
            None if no_complete_read => Verdict::too_little_data(NEVER_READ),
            None => Verdict::valid(),
        });
        Ok(stats
            .add_details(verdict)
            .with("accounts", accounts.len())
            .with("total", total.map(|total| clamp(total.amount))))
    }
}

impl Checker for Bank {
    fn name(&self) -> &'static str {
        DEFINITION.name
    }

    fn covers(&self, op: &Op, ret: Option<&Ret>) -> bool {
        match op {
            Op::Transfer { .. } | Op::ReadAll { .. } => true,
            Op::Txn { .. } => is_fully_observed(op, ret),
            // This opens an account. Later reads show whether it took effect.
            Op::Cas { from, .. } => *from == Value::Nil,
            _ => false,
        }
    }

    fn compares_processes_in_time(&self) -> bool {
        false
    }

    fn check(&self, history: &History, budget: Budget) -> Verdict {
        examine(history, budget, |operations, meter| {
            self.check_banks(operations, meter)
        })
    }
}

impl ReadStats {
    fn record(&mut self, sum: i128, operation: &Operation<'_>, total: Total<'_>) {
        self.lowest = Some(self.lowest.map_or(sum, |lowest| lowest.min(sum)));
        self.highest = Some(self.highest.map_or(sum, |highest| highest.max(sum)));
        let deviation = sum.abs_diff(total.amount);
        self.largest_deviation = self.largest_deviation.max(deviation);
        if deviation > 0 && self.wrong_reads.len() < MAX_LISTED_READS {
            self.wrong_reads.push(json!({
                "index": operation.invocation.index,
                "time_ms": ms(operation.invocation.time),
                "total": clamp(sum),
            }));
        }
    }

    fn add_details(self, verdict: Verdict) -> Verdict {
        let verdict = verdict
            .with("reads", self.checked)
            .with("partial_reads", self.partial)
            .with("reads_before_opening", self.before_opening)
            .with("lowest_total", self.lowest.map(clamp))
            .with("highest_total", self.highest.map(clamp))
            .with(
                "largest_deviation",
                u64::try_from(self.largest_deviation).unwrap_or(u64::MAX),
            );
        if self.wrong_reads.is_empty() {
            verdict
        } else {
            verdict.with("wrong_reads", self.wrong_reads)
        }
    }
}

fn wrong_total<'a>(operation: &'a Operation<'a>, sum: i128, total: Total<'a>) -> Case {
    let amount = total.amount;
    let (direction, by) = if sum > amount {
        ("more", sum - amount)
    } else {
        ("less", amount - sum)
    };
    let witness = total.by.or(total.last_matching_read);
    let expected = match (total.by, witness) {
        (Some(first), _) => format!("the {amount} that {} read", who(first)),
        (None, Some(last_matching_read)) => format!(
            "the expected {amount}, which {} had read",
            who(last_matching_read)
        ),
        (None, None) => format!("the expected {amount}"),
    };
    let violation = Anomaly::WrongTotal.seen(format!(
        "{} read a total of {sum}, {by} {direction} than {expected}",
        who(operation)
    ));
    Case::new(violation, witness.into_iter().chain([operation]))
}

/// Returns the successful reads in completion order.
fn snapshots<'a>(operations: &'a [Operation<'a>]) -> Vec<Snapshot<'a>> {
    let mut snapshots: Vec<Snapshot<'_>> = operations
        .iter()
        .filter(|operation| matches!(operation.op(), Op::ReadAll { .. } | Op::Txn { .. }))
        .map(|operation| Snapshot {
            operation,
            balances: observed(operation),
        })
        .filter(|snapshot| !snapshot.balances.is_empty())
        .collect();
    snapshots.sort_by_key(|snapshot| snapshot.operation.completed_at);
    snapshots
}

fn accounts<'a>(snapshots: &[Snapshot<'a>]) -> BTreeSet<&'a Key> {
    let first = snapshots
        .iter()
        .find(|snapshot| matches!(snapshot.operation.op(), Op::ReadAll { .. }));
    // Reverse, so that the first of equally long reads wins.
    let longest = || {
        snapshots
            .iter()
            .rev()
            .max_by_key(|snapshot| snapshot.balances.len())
    };
    first
        .or_else(longest)
        .into_iter()
        .flat_map(|snapshot| snapshot.balances.iter().map(|(key, _)| *key))
        .collect()
}

fn number((_, balance): &(&Key, &Value)) -> Option<i128> {
    balance.as_integer()
}

/// Clamps an amount to 64 bits, the width of numbers in result files.
fn clamp(amount: i128) -> i64 {
    i64::try_from(amount).unwrap_or(if amount < 0 { i64::MIN } else { i64::MAX })
}
