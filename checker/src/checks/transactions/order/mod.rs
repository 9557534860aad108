//! Decides whether the objects have a version order that a model allows.
//!
//! Reads rarely determine the complete order in which an object was written. A history is valid if *some* version order
//! explains it, so this module searches for one. The result is an order, or a proof that none exists.
//!
//! | module | purpose |
//! |---|---|
//! | `versions` | the writer and the readers of each version |
//! | `sweep` | executes the transactions greedily in real-time order, which usually yields a valid order |
//! | `strict` | does the same with backtracking, for long register histories |
//! | `constraints` | what each model requires of an order |
//! | `subproblem` | a subset of the transactions and the constraints between them |
//! | `search`, `reach`, `arrange` | find an order for a subproblem, or a cycle of constraints |
//! | `candidate` | a candidate version order and the dependencies that it implies |
//! | `repair` | repairs a candidate order locally, for long histories in which few transactions are misplaced |
//! | `proof` | turns a cycle of constraints into an anomaly with a step-by-step explanation |

mod arrange;
mod candidate;
mod constraints;
mod proof;
mod reach;
mod repair;
mod search;
mod strict;
mod subproblem;
mod sweep;
mod versions;

pub(super) use versions::{INITIAL, Read, Version, VersionId, Versions, number};

use super::AnomalyWitness;
use super::commit_order::CommitOrder;
use super::infer::Evidence;
use super::intern::{Transactions, TxnId};
use super::models::Isolation;
use crate::meter::{Exhausted, Meter};
use constraints::{Constraints, Visibility};
use search::{Solution, search};
use subproblem::Subproblem;

/// The result of the search for a version order.
pub(super) enum SearchResult {
    /// The model allows some version order.
    Allowed,
    /// The model allows no version order.
    Forbidden(AnomalyWitness),
    /// The search was inconclusive.
    Open(String),
}

/// A plausible execution order of the transactions that took effect.
pub(super) struct Execution {
    order: Vec<TxnId>,
    /// Whether this order explains all reads, with each transaction taking effect between its invocation and its
    /// completion. If it does not, another order still might.
    pub explains_all: bool,
}

/// Executes the transactions serially, and checks whether the resulting order explains the reads.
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

/// Returns whether a bounded search finds a strictly serializable order.
pub(super) fn has_strict_order(
    transactions: &Transactions<'_>,
    versions: &Versions,
    meter: &mut Meter,
) -> Result<bool, Exhausted> {
    let is_long = transactions.all.len() > MAX_DIRECT_SIZE;
    Ok(is_long && transactions.has_time && strict::has_order(transactions, versions, meter)?)
}

/// Decides a weak model by a commit order, which needs no search. If there is none, only the transactions that prevent
/// it are searched. Returns `None` if that is inconclusive.
fn by_commit_order(
    constraints: Constraints,
    data: &impl Evidence,
    versions: &Versions,
    meter: &mut Meter,
) -> Result<Option<SearchResult>, Exhausted> {
    // The model's own level comes first. A causal cycle may depend on sessions or on a long chain of causes, whereas
    // one of the next weaker level is local and also violates the model.
    let levels: &[CommitOrder] = match constraints.visibility {
        Visibility::EarlierSources => &[CommitOrder::ReadCommitted],
        Visibility::Sources => &[CommitOrder::ReadAtomic],
        Visibility::Causes => &[CommitOrder::Causal, CommitOrder::ReadAtomic],
        _ => return Ok(None),
    };
    for level in levels {
        match meter.scoped(|meter| level.cycle_without_sessions(data, versions, meter))? {
            None => return Ok((*level == levels[0]).then_some(SearchResult::Allowed)),
            Some(cycle) if cycle.len() <= MAX_DIRECT_SIZE => {
                let result =
                    meter.scoped(|meter| solve(constraints, cycle, data, versions, meter))?;
                // An order of some transactions says nothing about the others.
                if matches!(result, Some(SearchResult::Forbidden(_))) {
                    return Ok(result);
                }
            }
            Some(_) => {}
        }
    }
    Ok(None)
}

/// Searches for an order of `members` alone. Returns `None` if the search is inconclusive.
fn solve(
    constraints: Constraints,
    members: Vec<TxnId>,
    data: &impl Evidence,
    versions: &Versions,
    meter: &mut Meter,
) -> Result<Option<SearchResult>, Exhausted> {
    let subproblem = Subproblem::new(constraints, members, data, versions, meter)?;
    Ok(match search(&subproblem, meter)? {
        Solution::Order(_) => Some(SearchResult::Allowed),
        Solution::Refuted(refutation) => {
            let anomaly = proof::explain(&subproblem, &refutation, data, versions, meter)?;
            Some(SearchResult::Forbidden(anomaly))
        }
        Solution::Open => None,
    })
}

/// Tries the stronger models that imply `model` and whose search scales to long histories. A violation of a stronger
/// model proves nothing.
fn by_stronger_model(
    model: Isolation,
    order: &[TxnId],
    data: &impl Evidence,
    versions: &Versions,
    meter: &mut Meter,
) -> Result<SearchResult, Exhausted> {
    use Isolation::{Prefix, Serializable, SnapshotIsolation};
    let stronger = [SnapshotIsolation, Serializable, Prefix].into_iter();
    for constraints in stronger
        .filter(|stronger| stronger.implies(model))
        .filter_map(Constraints::for_model)
    {
        if let SearchResult::Allowed =
            meter.scoped(|meter| repair::repair(constraints, order, data, versions, meter))?
        {
            return Ok(SearchResult::Allowed);
        }
    }
    Ok(SearchResult::Open(TOO_MANY_ORDERS.to_owned()))
}

const TOO_MANY_ORDERS: &str =
    "no valid version order was found, and there are too many possible orders to try them all";

/// Maximum number of transactions that are solved directly as a single subproblem.
const MAX_DIRECT_SIZE: usize = 1_000;

/// Maximum number of transactions that are solved as a single subproblem when everything else is inconclusive.
const MAX_FALLBACK_SIZE: usize = 12_000;

/// Searches for a version order, starting from `executed` if it is given. Returns `None` for models that the search for
/// cycles of known dependencies already decides.
pub(super) fn decide(
    data: &impl Evidence,
    versions: &Versions,
    executed: Option<Execution>,
    model: Isolation,
    meter: &mut Meter,
) -> Result<Option<SearchResult>, Exhausted> {
    let Some(constraints) = Constraints::for_model(model) else {
        return Ok(None);
    };
    let transactions = data.transactions();
    let members: Vec<TxnId> = transactions
        .ids()
        .filter(|id| transactions.happened(*id))
        .collect();
    let mut result = SearchResult::Open(TOO_MANY_ORDERS.to_owned());
    if members.len() > MAX_DIRECT_SIZE {
        let is_registers = versions.certain.is_empty();
        if is_registers && let Some(result) = by_commit_order(constraints, data, versions, meter)? {
            return Ok(Some(result));
        }
        // Real time allows the fewest orders, and a strictly serializable order satisfies every model.
        let strict = Constraints::for_model(Isolation::StrictSerializable).unwrap_or(constraints);
        let order = match executed {
            Some(executed) => executed.order,
            None => sweep::sweep(transactions, versions, meter)?,
        };
        result = repair::repair(strict, &order, data, versions, meter)?;
        if !matches!(result, SearchResult::Allowed) && constraints != strict {
            result = match constraints.visibility {
                Visibility::All => repair::repair(constraints, &order, data, versions, meter)?,
                _ if members.len() > MAX_FALLBACK_SIZE => {
                    by_stronger_model(model, &order, data, versions, meter)?
                }
                _ => SearchResult::Open(TOO_MANY_ORDERS.to_owned()),
            };
        }
    }
    if members.len() > MAX_FALLBACK_SIZE || !matches!(result, SearchResult::Open(_)) {
        return Ok(Some(result));
    }
    meter.stage("searching for a version order")?;
    let solved = solve(constraints, members, data, versions, meter)?;
    Ok(Some(solved.unwrap_or(result)))
}
