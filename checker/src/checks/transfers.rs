//! Checks transfers between accounts that cannot be read atomically, for example because they are on different shards.
//!
//! While transfers are running, an amount may have left one account without having reached the other, so the total
//! cannot be checked. After all transfers have finished, the final reads must add up to the initial total. Each final
//! balance must also be explained by the account's own transfers: all acknowledged ones, and any subset of those with
//! an unknown outcome. No balance may ever be negative.
//!
//! A transfer with an unknown outcome may also take effect between the final reads of its two accounts. If that
//! explains a wrong total, the verdict is unknown until the accounts are read again with the same balances.

use crate::findings::{Case, Findings, examine, who};
use crate::history::Operation;
use crate::meter::{Exhausted, Meter};
use crate::registry::{Create, Definition, ReadShape, Reads};
use crate::verdict::{Budget, Checker, Verdict};
use crate::violation::Anomaly;
use crate::{History, Key, Op, Phase, Ret, UnknownReason, Value};
use std::collections::{BTreeMap, BTreeSet};

pub(super) static DEFINITION: Definition = Definition {
    name: "transfers",
    help: "transfer and reads of single accounts; the final balances must add up to the initial total; \
        `transfers=TOTAL` sets the total",
    property: "The final total equals the initial total, and each balance matches the account's transfers.",
    reads: Reads::Returning(ReadShape::Registers),
    confirm: None,
    create: Create::WithArgument(|argument| match argument {
        None => Some(Box::new(Transfers::new())),
        Some(total) => Some(Box::new(Transfers::new().with_total(total.parse().ok()?))),
    }),
};

/// Maximum number of subset sums to enumerate. Beyond it, only the minimum and maximum are checked.
const MAX_SUBSET_SUMS: usize = 1 << 14;

/// Checks transfers by the final balances.
#[derive(Clone, Copy, Debug, Default)]
pub struct Transfers {
    total: Option<i64>,
}

/// The operations on one account.
#[derive(Default)]
struct Account<'a> {
    opened_with: Option<i128>,
    /// Whether the operation that opened the account was acknowledged.
    is_open: bool,
    /// The net change from acknowledged transfers.
    certain: i128,
    /// The changes from transfers with an unknown outcome.
    uncertain: Vec<i128>,
    reads: Vec<(&'a Operation<'a>, i128)>,
}

/// The final balance of an account.
struct FinalBalance<'a> {
    balance: i128,
    read: &'a Operation<'a>,
    /// The position in the history from which the account is known to have this balance.
    since: usize,
}

impl<'a> Account<'a> {
    /// Returns the final balance. Only reads that began after the last transfer finished count.
    fn end(&self, last_transfer: usize) -> Option<FinalBalance<'a>> {
        let &(read, balance) = self.reads.last()?;
        let same = self.reads.iter().rev().take_while(|(read, read_balance)| {
            read.invoked_at > last_transfer && *read_balance == balance
        });
        let since = same.filter_map(|(read, _)| read.completed_at).min()?;
        Some(FinalBalance {
            balance,
            read,
            since,
        })
    }
}

/// Returns the minimum and maximum subset sum of `amounts`.
fn bounds(amounts: &[i128]) -> (i128, i128) {
    let sum = |side: fn(i128, i128) -> i128| amounts.iter().map(|amount| side(*amount, 0)).sum();
    (sum(i128::min), sum(i128::max))
}

/// Returns whether a subset of `amounts` may add up to `sum`.
fn may_add_up(amounts: &[i128], sum: i128, meter: &mut Meter) -> Result<bool, Exhausted> {
    let (min_sum, max_sum) = bounds(amounts);
    let mut sums = BTreeSet::from([0]);
    for amount in amounts {
        if sums.contains(&sum) || sums.len() > MAX_SUBSET_SUMS {
            return Ok((min_sum..=max_sum).contains(&sum));
        }
        meter.work(sums.len())?;
        let mut new_sums = sums.iter().map(|sum| sum + amount).collect();
        sums.append(&mut new_sums);
    }
    Ok(sums.contains(&sum))
}

impl Transfers {
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the expected total. The default is the sum of the opening balances.
    pub fn with_total(self, total: i64) -> Self {
        Self { total: Some(total) }
    }

    fn check_transfers(
        self,
        operations: &[Operation<'_>],
        meter: &mut Meter,
    ) -> Result<Verdict, Exhausted> {
        let mut findings = Findings::new(&[
            ("wrong_total", "wrong totals"),
            ("wrong_balance", "accounts with a wrong balance"),
            ("no_balance", "reads with an invalid balance"),
            ("overdrawn", "reads with a negative balance"),
        ]);
        let mut accounts: BTreeMap<&Key, Account<'_>> = BTreeMap::new();
        let (mut transfers, mut last_transfer) = (0u64, 0);
        let mut unknown = Vec::new();
        for operation in operations {
            meter.work(1)?;
            let phase = operation.completion.map(|completion| &completion.phase);
            let (certain, possible) = match phase {
                Some(Phase::Ok(_)) => (true, true),
                Some(Phase::Fail(_)) => (false, false),
                _ => (false, true),
            };
            match operation.op() {
                // A retry finds the account already open, so one of the attempts took effect.
                Op::Cas {
                    key,
                    from: Value::Nil,
                    to: Value::Int(amount),
                } if possible => {
                    let account = accounts.entry(key).or_default();
                    if !account.is_open {
                        (account.opened_with, account.is_open) = (Some((*amount).into()), certain);
                    }
                }
                Op::Transfer { from, to, amount } if possible => {
                    transfers += u64::from(certain);
                    last_transfer =
                        last_transfer.max(operation.completed_at.unwrap_or(operation.invoked_at));
                    let amount = i128::from(*amount);
                    for (key, change) in [(from, -amount), (to, amount)] {
                        let account = accounts.entry(key).or_default();
                        if certain {
                            account.certain += change;
                        } else {
                            account.uncertain.push(change);
                        }
                    }
                    unknown.extend((!certain).then_some((from, to, amount)));
                }
                Op::Read { key } => {
                    let Some(Ret::Value(value)) = operation.ret() else {
                        continue;
                    };
                    let existed = |account: &Account<'_>| {
                        account.is_open
                            || account
                                .reads
                                .iter()
                                .any(|(read, _)| read.precedes(operation))
                    };
                    let balance = match value.as_integer() {
                        Some(balance) => balance,
                        // An account that has disappeared counts as empty.
                        None if *value == Value::Nil && accounts.get(key).is_some_and(existed) => 0,
                        None if *value == Value::Nil || value.is_number() => continue,
                        None => {
                            findings.add("no_balance", || {
                                let violation = Anomaly::InvalidBalance.seen(format!(
                                    "{} read {value} in account {key}",
                                    who(operation)
                                ));
                                Case::new(violation, [operation])
                            });
                            continue;
                        }
                    };
                    if balance < 0 {
                        findings.add_weighted("overdrawn", balance.unsigned_abs(), || {
                            let violation = Anomaly::NegativeBalance.seen(format!(
                                "{} read {balance} in account {key}",
                                who(operation)
                            ));
                            Case::new(violation, [operation])
                        });
                    }
                    accounts
                        .entry(key)
                        .or_default()
                        .reads
                        .push((operation, balance));
                }
                _ => {}
            }
        }
        let opened = accounts
            .values()
            .filter_map(|account| account.opened_with)
            .reduce(|sum, amount| sum + amount);
        let total = self.total.map(i128::from).or(opened);
        let final_balances: Option<BTreeMap<&Key, FinalBalance<'_>>> = accounts
            .iter()
            .map(|(key, account)| Some((*key, account.end(last_transfer)?)))
            .collect();
        let Some(final_balances) =
            final_balances.filter(|final_balances| !final_balances.is_empty() && transfers > 0)
        else {
            let verdict = findings.verdict(|| {
                Verdict::too_little_data("not all accounts were read after the last transfer")
            });
            return Ok(verdict
                .with("accounts", accounts.len())
                .with("transfers", transfers));
        };
        let sum: i128 = final_balances.values().map(|end| end.balance).sum();
        // An amount is counted twice if it moved after its source was read and before its target was, and is missed in
        // the opposite case.
        let in_flight = unknown
            .into_iter()
            .flat_map(|(from, to, amount)| [(from, to, amount), (to, from, -amount)]);
        let in_flight: Vec<i128> = in_flight
            .filter(|(first, second, _)| {
                final_balances[first].read.invoked_at < final_balances[second].since
            })
            .map(|(.., amount)| amount)
            .collect();
        let mut unknown_reason = None;
        match total {
            None => {
                unknown_reason = Some(
                    "no account was opened: specify the initial total with transfers=TOTAL"
                        .to_owned(),
                )
            }
            Some(total) if total == sum => {}
            Some(total) => {
                let text = format!("the final balances add up to {sum} instead of {total}");
                let operations = final_balances
                    .values()
                    .map(|end| end.read.invocation.index)
                    .collect();
                if may_add_up(&in_flight, sum - total, meter)? {
                    unknown_reason = Some(format!(
                        "{text}, but a transfer with an unknown outcome may have taken effect between the final reads"
                    ))
                } else {
                    findings.add("wrong_total", || Case {
                        violation: Anomaly::WrongTotal.seen(text),
                        operations,
                    })
                }
            }
        }
        // An account that was never opened started empty only if the opened accounts held the whole total.
        let unopened = opened.filter(|_| opened == total).map(|_| 0);
        for ((key, account), FinalBalance { balance, read, .. }) in
            accounts.iter().zip(final_balances.values())
        {
            let Some(first) = account.opened_with.or(unopened) else {
                continue;
            };
            let known_balance = first + account.certain;
            if !may_add_up(&account.uncertain, balance - known_balance, meter)? {
                let expected = match bounds(&account.uncertain) {
                    (0, 0) => format!("its transfers result in {known_balance}"),
                    (min_sum, max_sum)
                        if (min_sum..=max_sum).contains(&(balance - known_balance)) =>
                    {
                        "no subset of its transfers results in that".to_owned()
                    }
                    (min_sum, max_sum) => {
                        format!(
                            "its transfers result in {} to {}",
                            known_balance + min_sum,
                            known_balance + max_sum
                        )
                    }
                };
                let violation = Anomaly::WrongBalance
                    .seen(format!("account {key} ends with {balance}, but {expected}"));
                findings.add("wrong_balance", || Case::new(violation, [*read]));
            }
        }
        let verdict = findings.verdict(|| match unknown_reason {
            Some(why) => Verdict::unknown(UnknownReason::Other, why),
            None => Verdict::valid(),
        });
        Ok(verdict
            .with("accounts", accounts.len())
            .with("transfers", transfers)
            .with("total", i64::try_from(sum).unwrap_or(i64::MAX)))
    }
}

impl Checker for Transfers {
    fn name(&self) -> &'static str {
        DEFINITION.name
    }

    fn covers(&self, op: &Op, ret: Option<&Ret>) -> bool {
        match op {
            Op::Transfer { from, .. } => from.scope().is_none(),
            // Fractions are not summed.
            Op::Read { .. } => {
                !matches!(ret, Some(Ret::Value(value)) if value.is_number() && value.as_integer().is_none())
            }
            // This opens an account.
            Op::Cas { from, to, .. } => *from == Value::Nil && matches!(to, Value::Int(_)),
            _ => false,
        }
    }

    fn check(&self, history: &History, budget: Budget) -> Verdict {
        examine(history, budget, |operations, meter| {
            self.check_transfers(operations, meter)
        })
    }
}
