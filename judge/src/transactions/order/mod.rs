//! Whether the versions of all objects have an order that a model allows.
//!
//! What transactions read rarely tells the whole order in which objects were written. A history is right if
//! *some* order explains it, so it is looked for: the answer is an order, or a proof that there is none.
//!
//! | where | what |
//! |---|---|
//! | `versions` | who wrote what, and who read it |
//! | `sweep` | executes all transactions in the course of time: mostly that is an order already |
//! | `strict` | the same with a search, for long histories of registers |
//! | `law` | what each model demands of an order |
//! | `part` | some transactions with all that has to hold between them |
//! | `search`, `reach`, `arrange` | an order for a part, or a circle of what must be |
//! | `guess` | an order of the versions of every object, and what depends on what by it |
//! | `knots` | mends a guess for long histories, where only few transactions are in doubt |
//! | `proof` | the circle, as an anomaly that can be followed step by step |

mod arrange;
mod guess;
mod knots;
mod law;
mod part;
mod proof;
mod reach;
mod search;
mod strict;
mod sweep;
mod versions;

pub(super) use versions::{INITIAL, Read, Version, VersionId, Versions, number};

use super::Anomaly;
use super::commit_order::CommitOrder;
use super::infer::Evidence;
use super::intern::{Transactions, TxnId};
use super::models::Isolation;
use crate::meter::{Exhausted, Meter};
use law::{Held, Law};
use part::Part;
use search::{Solution, search};

/// What is known of a model and a history.
pub(super) enum Answer {
    /// There is an order of the versions that the model allows.
    Allowed,
    /// There is none.
    Forbidden(Anomaly),
    /// Neither was found.
    Open(String),
}

/// The transactions that happened, in the order in which they were executed if all is well.
pub(super) struct Execution {
    order: Vec<TxnId>,
    /// Whether the order explains all that was read, each transaction at a moment between its invocation and its
    /// completion. If not, there may be another one that does.
    pub explains_all: bool,
}

/// Executes the transactions one after the other.
pub(super) fn execute(
    transactions: &Transactions<'_>,
    versions: &Versions,
    meter: &mut Meter,
) -> Result<Execution, Exhausted> {
    let order = sweep::sweep(transactions, versions, meter)?;
    let explains_all = sweep::explains(transactions, versions, &order, meter)?;
    Ok(Execution {
        order,
        explains_all,
    })
}

/// Returns whether the transactions have a strictly serializable order that a search finds quickly.
pub(super) fn has_strict_order(
    transactions: &Transactions<'_>,
    versions: &Versions,
    meter: &mut Meter,
) -> Result<bool, Exhausted> {
    let is_long = transactions.all.len() > WHOLE_MAX;
    Ok(is_long && transactions.has_time && strict::has_order(transactions, versions, meter)?)
}

/// Returns whether a commit order, which needs no search, satisfies a weak model.
fn has_commit_order(
    law: Law,
    data: &impl Evidence,
    versions: &Versions,
    meter: &mut Meter,
) -> Result<bool, Exhausted> {
    let level = match law.held {
        Held::EarlierSources => CommitOrder::ReadCommitted,
        Held::Sources => CommitOrder::ReadAtomic,
        Held::Causes => CommitOrder::Causal,
        _ => return Ok(false),
    };
    meter.lend(|meter| level.holds_without_sessions(data, versions, meter))
}

/// Tries the models that imply a weak one and have a search for long histories. A violation of these proves nothing.
fn by_stronger_model(
    model: Isolation,
    order: &[TxnId],
    data: &impl Evidence,
    versions: &Versions,
    meter: &mut Meter,
) -> Result<Answer, Exhausted> {
    use Isolation::{Prefix, Serializable, SnapshotIsolation};
    let stronger = [SnapshotIsolation, Serializable, Prefix].into_iter();
    for law in stronger
        .filter(|stronger| stronger.implies(model))
        .filter_map(Law::of)
    {
        if let Answer::Allowed =
            meter.lend(|meter| knots::mend(law, order, data, versions, meter))?
        {
            return Ok(Answer::Allowed);
        }
    }
    Ok(Answer::Open(TOO_MANY_ORDERS.to_owned()))
}

const TOO_MANY_ORDERS: &str =
    "too many orders of what was written are possible to try them all, and none was found";

/// So many transactions are looked at as a whole.
const WHOLE_MAX: usize = 1_000;

/// So many are looked at as a whole if nothing else is left.
const WHOLE_AT_LAST_MAX: usize = 12_000;

/// Looks for an order of the versions; not for models that ask nothing of it that certain dependencies would not
/// show. Begins with `executed`, if that is known.
pub(super) fn decide(
    data: &impl Evidence,
    versions: &Versions,
    executed: Option<Execution>,
    model: Isolation,
    meter: &mut Meter,
) -> Result<Option<Answer>, Exhausted> {
    let Some(law) = Law::of(model) else {
        return Ok(None);
    };
    let transactions = data.transactions();
    let members: Vec<TxnId> = transactions
        .ids()
        .filter(|id| transactions.happened(*id))
        .collect();
    let mut answer = Answer::Open(TOO_MANY_ORDERS.to_owned());
    if members.len() > WHOLE_MAX {
        let is_of_registers = versions.certain.is_empty();
        if is_of_registers && has_commit_order(law, data, versions, meter)? {
            return Ok(Some(Answer::Allowed));
        }
        // Real time leaves the fewest orders open, and one that keeps it is good for every model.
        let strict = Law::of(Isolation::StrictSerializable).unwrap_or(law);
        let order = match executed {
            Some(executed) => executed.order,
            None => sweep::sweep(transactions, versions, meter)?,
        };
        answer = knots::mend(strict, &order, data, versions, meter)?;
        if !matches!(answer, Answer::Allowed) && law != strict {
            answer = match law.held {
                Held::All => knots::mend(law, &order, data, versions, meter)?,
                _ if members.len() > WHOLE_AT_LAST_MAX => {
                    by_stronger_model(model, &order, data, versions, meter)?
                }
                _ => Answer::Open(TOO_MANY_ORDERS.to_owned()),
            };
        }
    }
    if members.len() > WHOLE_AT_LAST_MAX || !matches!(answer, Answer::Open(_)) {
        return Ok(Some(answer));
    }
    meter.stage("looking for an order of the versions")?;
    let part = Part::of(law, members, data, versions, meter)?;
    Ok(Some(match search(&part, meter)? {
        Solution::Order(_) => Answer::Allowed,
        Solution::Refuted(refutation) => {
            Answer::Forbidden(proof::tell(&part, &refutation, data, versions, meter)?)
        }
        Solution::Open => answer,
    }))
}
