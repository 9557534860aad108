//! Adds process order and real-time order to the graph, each with a linear number of edges.
//!
//! Real-time order is an interval order: one transaction precedes another if it completed before the other was invoked.
//! Even its transitive reduction can be quadratic (n transactions complete, then n are invoked). A chain of junction
//! nodes therefore represents the instants between a completion and the next invocation. A transaction points to the
//! instant after its completion, and each instant points to the next instant and to the transactions invoked before the
//! next completion.

use super::super::anomalies::Scope;
use super::super::graph::{Builder, Node, PROCESS, REALTIME, VIA};
use super::super::intern::{Transactions, TxnId};
use crate::ProcessId;
use crate::meter::{Exhausted, Meter};
use rustc_hash::FxHashMap;

pub(in super::super) fn add(
    transactions: &Transactions<'_>,
    graph: &mut Builder,
    meter: &mut Meter,
) -> Result<(), Exhausted> {
    meter.stage("ordering transactions by process and time")?;
    let ends = Ends {
        leave: |id: TxnId| id.0,
        enter: |id: TxnId| id.0,
    };
    let all = || happened(transactions);
    add_processes(transactions, all(), graph, &ends, meter)?;
    if transactions.has_time {
        add_real_time(transactions, all(), graph, &ends, meter)?;
    }
    graph.settle(meter)
}

/// Maps a transaction to the graph node for its outgoing edges (`leave`) and for its incoming edges (`enter`).
pub(in super::super) struct Ends<F, G> {
    pub leave: F,
    pub enter: G,
}

/// Adds the ordering edges of `scope` between the given transactions, which must be sorted and must all have taken
/// effect.
pub(in super::super) fn add_for(
    scope: Scope,
    transactions: &Transactions<'_>,
    txn_ids: impl Iterator<Item = TxnId> + Clone,
    graph: &mut Builder,
    ends: &Ends<impl Fn(TxnId) -> Node, impl Fn(TxnId) -> Node>,
    meter: &mut Meter,
) -> Result<(), Exhausted> {
    match scope {
        Scope::Data => Ok(()),
        Scope::Realtime if transactions.has_time => {
            add_real_time(transactions, txn_ids, graph, ends, meter)
        }
        _ => add_processes(transactions, txn_ids, graph, ends, meter),
    }
}

/// Returns all transactions that are known to have taken effect.
pub(in super::super) fn happened(
    transactions: &Transactions<'_>,
) -> impl Iterator<Item = TxnId> + Clone {
    let all = (0..transactions.all.len() as u32).map(TxnId);
    all.filter(|id| transactions.happened(*id))
}

fn add_processes(
    transactions: &Transactions<'_>,
    txn_ids: impl Iterator<Item = TxnId>,
    graph: &mut Builder,
    ends: &Ends<impl Fn(TxnId) -> Node, impl Fn(TxnId) -> Node>,
    meter: &mut Meter,
) -> Result<(), Exhausted> {
    let mut last: FxHashMap<ProcessId, TxnId> = FxHashMap::default();
    for id in txn_ids {
        meter.work(1)?;
        let process = transactions.get(id).operation.invocation.process;
        if let Some(before) = last.insert(process, id) {
            graph.edge((ends.leave)(before), (ends.enter)(id), PROCESS);
        }
    }
    Ok(())
}

fn add_real_time(
    transactions: &Transactions<'_>,
    txn_ids: impl Iterator<Item = TxnId> + Clone,
    graph: &mut Builder,
    ends: &Ends<impl Fn(TxnId) -> Node, impl Fn(TxnId) -> Node>,
    meter: &mut Meter,
) -> Result<(), Exhausted> {
    let completions = completions(transactions, txn_ids.clone());
    let count = completions.len();
    meter.reserve::<(usize, TxnId)>(count)?;
    let mut completions = completions.into_iter().peekable();
    let mut instant: Option<Node> = None;
    let mut is_followed = false;
    for id in txn_ids {
        meter.work(1)?;
        let invoked_at = transactions.get(id).operation.invoked_at;
        while let Some((_, before)) = completions.next_if(|(at, _)| *at < invoked_at) {
            let now = match instant {
                Some(instant) if !is_followed => instant,
                earlier => {
                    let now = graph.junction();
                    if let Some(earlier) = earlier {
                        graph.edge(earlier, now, VIA);
                    }
                    is_followed = false;
                    instant = Some(now);
                    now
                }
            };
            graph.edge((ends.leave)(before), now, REALTIME);
        }
        if let Some(instant) = instant {
            graph.edge(instant, (ends.enter)(id), VIA);
            is_followed = true;
        }
    }
    meter.release::<(usize, TxnId)>(count);
    Ok(())
}

/// Returns the successful completions as (position in the history, transaction), sorted. A transaction without one
/// precedes nothing in real time.
pub(in super::super) fn completions(
    transactions: &Transactions<'_>,
    txn_ids: impl Iterator<Item = TxnId>,
) -> Vec<(usize, TxnId)> {
    let mut completions: Vec<(usize, TxnId)> = txn_ids
        .filter_map(|id| Some((transactions.get(id).operation.succeeded_at()?, id)))
        .collect();
    completions.sort_unstable();
    completions
}
