//! Accounts that can't be read at one moment, as they are in different parts of a store: an amount that has left one may not have
//! arrived at the other yet.
//!
//! So nothing can be said of the total while there are transfers. In the end, when all that was under way has arrived, the
//! last reads of the accounts must show what there was at first. Each account must also hold what its own transfers leave:
//! those that were acknowledged, and any of those whose outcome is unknown. No balance may be negative at any time.
//!
//! A transfer of unknown outcome may also take effect between the last reads of its two accounts. A wrong total that this
//! explains proves nothing, until the accounts are read again and hold the same.

use crate::findings::{Case, Findings, examine, who};
use crate::history::Operation;
use crate::meter::{Exhausted, Meter};
use crate::verdict::{Budget, Checker, Verdict};
use crate::{History, Key, Op, Phase, Ret, Value};
use std::collections::{BTreeMap, BTreeSet};

/// Of more sums than these, only the least and the greatest are known.
const SUMS_MAX: usize = 1 << 14;

/// Judges transfers by the balances in the end.
#[derive(Clone, Copy, Debug, Default)]
pub struct Transfers {
    total: Option<i64>,
}

/// What is known of an account.
#[derive(Default)]
struct Account<'a> {
    opened_with: Option<i128>,
    /// Its opening was acknowledged.
    is_open: bool,
    /// By transfers that took effect for certain.
    certain: i128,
    /// What it may have lost and won besides.
    perhaps: Vec<i128>,
    reads: Vec<(&'a Operation<'a>, i128)>,
}

/// What an account holds in the end.
struct End<'a> {
    balance: i128,
    read: &'a Operation<'a>,
    /// The position in the history from which on it is known to.
    since: usize,
}

impl<'a> Account<'a> {
    /// Reads before the last transfer ended say nothing of the end.
    fn end(&self, last_transfer: usize) -> Option<End<'a>> {
        let &(read, balance) = self.reads.last()?;
        let same = self
            .reads
            .iter()
            .rev()
            .take_while(|(read, held)| read.invoked_at > last_transfer && *held == balance);
        let since = same.filter_map(|(read, _)| read.completed_at).min()?;
        Some(End {
            balance,
            read,
            since,
        })
    }
}

/// The least and the greatest sum of some of these amounts.
fn bounds(amounts: &[i128]) -> (i128, i128) {
    let sum = |side: fn(i128, i128) -> i128| amounts.iter().map(|amount| side(*amount, 0)).sum();
    (sum(i128::min), sum(i128::max))
}

/// Whether some of these amounts may add up to a sum.
fn may_add_up(amounts: &[i128], sum: i128, meter: &mut Meter) -> Result<bool, Exhausted> {
    let (least, most) = bounds(amounts);
    let mut sums = BTreeSet::from([0]);
    for amount in amounts {
        if sums.contains(&sum) || sums.len() > SUMS_MAX {
            return Ok((least..=most).contains(&sum));
        }
        meter.work(sums.len())?;
        let mut more = sums.iter().map(|sum| sum + amount).collect();
        sums.append(&mut more);
    }
    Ok(sums.contains(&sum))
}

impl Transfers {
    pub fn new() -> Self {
        Self::default()
    }

    /// The accounts hold this together; otherwise, what they were opened with.
    pub fn with_total(self, total: i64) -> Self {
        Self { total: Some(total) }
    }

    fn judge(self, operations: &[Operation<'_>], meter: &mut Meter) -> Result<Verdict, Exhausted> {
        let mut findings = Findings::of(&[
            ("wrong_total", "totals are wrong"),
            ("wrong_balance", "accounts hold what no transfers leave"),
            ("no_balance", "reads show accounts without a balance"),
            ("overdrawn", "reads show overdrawn accounts"),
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
                // A repeated try finds it open: one of them did it.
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
                        match certain {
                            true => account.certain += change,
                            false => account.perhaps.push(change),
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
                        // An account that is gone holds nothing.
                        None if *value == Value::Nil && accounts.get(key).is_some_and(existed) => 0,
                        None if *value == Value::Nil || value.is_number() => continue,
                        None => {
                            findings.add("no_balance", || {
                                let text =
                                    format!("{} read {value} in account {key}", who(operation));
                                Case::new(text, [operation])
                            });
                            continue;
                        }
                    };
                    if balance < 0 {
                        findings.add_weighed("overdrawn", balance.unsigned_abs(), || {
                            let text =
                                format!("{} read {balance} in account {key}", who(operation));
                            Case::new(text, [operation])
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
        let ends: Option<BTreeMap<&Key, End<'_>>> = accounts
            .iter()
            .map(|(key, account)| Some((*key, account.end(last_transfer)?)))
            .collect();
        let Some(ends) = ends.filter(|ends| !ends.is_empty() && transfers > 0) else {
            let verdict = findings
                .verdict(|| Verdict::unknown("not all accounts were read after the last transfer"));
            return Ok(verdict
                .with("accounts", accounts.len())
                .with("transfers", transfers));
        };
        let sum: i128 = ends.values().map(|end| end.balance).sum();
        // An amount shows twice if its source was read before it moved and its target after, and the other way not at all.
        let late = unknown
            .into_iter()
            .flat_map(|(from, to, amount)| [(from, to, amount), (to, from, -amount)]);
        let late: Vec<i128> = late
            .filter(|(first, second, _)| ends[first].read.invoked_at < ends[second].since)
            .map(|(.., amount)| amount)
            .collect();
        let mut doubt = None;
        match total {
            None => {
                doubt =
                    Some("no account was opened: say what they held by transfers=TOTAL".to_owned())
            }
            Some(total) if total == sum => {}
            Some(total) => {
                let text = format!("in the end the accounts hold {sum} together, at first {total}");
                let operations = ends.values().map(|end| end.read.invocation.index).collect();
                match may_add_up(&late, sum - total, meter)? {
                    true => {
                        doubt = Some(format!(
                            "{text}, but a transfer of unknown outcome may have come between the last reads"
                        ))
                    }
                    false => findings.add("wrong_total", || Case { text, operations }),
                }
            }
        }
        // An account that nobody opened was empty only if the others had all.
        let unopened = opened.filter(|_| opened == total).map(|_| 0);
        for ((key, account), End { balance, read, .. }) in accounts.iter().zip(ends.values()) {
            let Some(first) = account.opened_with.or(unopened) else {
                continue;
            };
            let left = first + account.certain;
            if !may_add_up(&account.perhaps, balance - left, meter)? {
                let leave = match bounds(&account.perhaps) {
                    (0, 0) => format!("its transfers leave {left}"),
                    (least, most) if (least..=most).contains(&(balance - left)) => {
                        "no choice of its transfers leaves that".to_owned()
                    }
                    (least, most) => {
                        format!("its transfers leave {} to {}", left + least, left + most)
                    }
                };
                let text = format!("in the end account {key} holds {balance}; {leave}");
                findings.add("wrong_balance", || Case::new(text, [*read]));
            }
        }
        let verdict = findings.verdict(|| doubt.map_or_else(Verdict::valid, Verdict::unknown));
        Ok(verdict
            .with("accounts", accounts.len())
            .with("transfers", transfers)
            .with("total", i64::try_from(sum).unwrap_or(i64::MAX)))
    }
}

impl Checker for Transfers {
    fn name(&self) -> &'static str {
        "transfers"
    }

    fn looks_at(&self, op: &Op, ret: Option<&Ret>) -> bool {
        match op {
            Op::Transfer { from, .. } => from.scope().is_none(),
            // Fractions are not summed.
            Op::Read { .. } => {
                !matches!(ret, Some(Ret::Value(value)) if value.is_number() && value.as_integer().is_none())
            }
            // Opens an account.
            Op::Cas { from, to, .. } => *from == Value::Nil && matches!(to, Value::Int(_)),
            _ => false,
        }
    }

    fn check(&self, history: &History, budget: Budget) -> Verdict {
        examine(history, budget, |operations, meter| {
            self.judge(operations, meter)
        })
    }
}
