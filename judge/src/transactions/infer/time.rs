//! The orders of processes and of real time, each with a number of edges that grows with the number of
//! transactions and not with its square.
//!
//! Real time is an interval order: one transaction precedes another if it was completed before the other
//! was invoked. Its transitive reduction can still have an edge for each pair (n transactions are
//! completed, then n are invoked). So a chain of junctions stands for the moments between a completion
//! and the next invocation: a transaction leads to the moment after its completion, every moment to the
//! next, and a moment to what is invoked before the next completion.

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

/// The nodes from which a transaction leads to later ones, and to which earlier ones lead.
pub(in super::super) struct Ends<F, G> {
    pub leave: F,
    pub enter: G,
}

/// Adds only what counts in a scope, and only for some transactions, given in order: all of them happened.
pub(in super::super) fn add_for(
    scope: Scope,
    transactions: &Transactions<'_>,
    some: impl Iterator<Item = TxnId> + Clone,
    graph: &mut Builder,
    ends: &Ends<impl Fn(TxnId) -> Node, impl Fn(TxnId) -> Node>,
    meter: &mut Meter,
) -> Result<(), Exhausted> {
    match scope {
        Scope::Data => Ok(()),
        Scope::Realtime if transactions.has_time => {
            add_real_time(transactions, some, graph, ends, meter)
        }
        _ => add_processes(transactions, some, graph, ends, meter),
    }
}

/// All transactions that happened.
pub(in super::super) fn happened(
    transactions: &Transactions<'_>,
) -> impl Iterator<Item = TxnId> + Clone {
    let all = (0..transactions.all.len() as u32).map(TxnId);
    all.filter(|id| transactions.happened(*id))
}

fn add_processes(
    transactions: &Transactions<'_>,
    some: impl Iterator<Item = TxnId>,
    graph: &mut Builder,
    ends: &Ends<impl Fn(TxnId) -> Node, impl Fn(TxnId) -> Node>,
    meter: &mut Meter,
) -> Result<(), Exhausted> {
    let mut last: FxHashMap<ProcessId, TxnId> = FxHashMap::default();
    for id in some {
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
    some: impl Iterator<Item = TxnId> + Clone,
    graph: &mut Builder,
    ends: &Ends<impl Fn(TxnId) -> Node, impl Fn(TxnId) -> Node>,
    meter: &mut Meter,
) -> Result<(), Exhausted> {
    let completions = completions(transactions, some.clone());
    let count = completions.len();
    meter.room::<(usize, TxnId)>(count)?;
    let mut completions = completions.into_iter().peekable();
    let mut moment: Option<Node> = None;
    let mut is_followed = false;
    for id in some {
        meter.work(1)?;
        let invoked_at = transactions.get(id).operation.invoked_at;
        while let Some((_, before)) = completions.next_if(|(at, _)| *at < invoked_at) {
            let now = match moment {
                Some(moment) if !is_followed => moment,
                earlier => {
                    let now = graph.junction();
                    if let Some(earlier) = earlier {
                        graph.edge(earlier, now, VIA);
                    }
                    is_followed = false;
                    moment = Some(now);
                    now
                }
            };
            graph.edge((ends.leave)(before), now, REALTIME);
        }
        if let Some(moment) = moment {
            graph.edge(moment, (ends.enter)(id), VIA);
            is_followed = true;
        }
    }
    meter.give_back::<(usize, TxnId)>(count);
    Ok(())
}

/// Who was completed, and where in the history, in that order. What was never completed precedes nothing.
pub(in super::super) fn completions(
    transactions: &Transactions<'_>,
    some: impl Iterator<Item = TxnId>,
) -> Vec<(usize, TxnId)> {
    let mut completions: Vec<(usize, TxnId)> = some
        .filter_map(|id| Some((transactions.get(id).operation.succeeded_at()?, id)))
        .collect();
    completions.sort_unstable();
    completions
}
