//! Searches for a strictly serializable order with the [guided search](crate::linearizability::heuristics::registers), which, unlike the
//! [`sweep`](super::sweep), can backtrack.

use super::super::infer::time;
use super::super::intern::{Transactions, TxnId};
use super::sweep::explains;
use super::versions::{INITIAL, Versions};
use crate::graph::Rows;
use crate::linearizability::heuristics::registers::{Problem, find_order};
use crate::linearizability::heuristics::{BYTES_PER_OPERATION, Effort};
use crate::linearizability::procedures::{NO_DEADLINE, position};
use crate::meter::{Exhausted, Meter};

/// Returns whether the search finds an order that respects real time and explains all reads.
pub(super) fn has_order(
    transactions: &Transactions<'_>,
    versions: &Versions,
    meter: &mut Meter,
) -> Result<bool, Exhausted> {
    meter.stage("looking for an order of the transactions")?;
    let members: Vec<TxnId> = time::happened(transactions).collect();
    if meter
        .scoped(|meter| meter.reserve::<[u8; BYTES_PER_OPERATION]>(members.len()))
        .is_err()
    {
        return Ok(false);
    }
    let keys = versions.keys as u32;
    let written = (0..versions.len() as u32).map(|version| versions.get(version).key.0);
    let mut problem = Problem {
        times: Vec::with_capacity(members.len()),
        reads: Rows::new(),
        writes: Rows::new(),
        key_of: (0..keys).chain(written).collect(),
        keys: versions.keys,
    };
    for &id in &members {
        let operation = &transactions.get(id).operation;
        let deadline = operation.succeeded_at().map_or(NO_DEADLINE, position);
        problem
            .times
            .push((position(operation.invoked_at), deadline));
        for read in versions.reads(id) {
            problem.reads.push(match read.version {
                INITIAL => read.key.0,
                version => keys + version,
            });
        }
        for (version, _) in versions.written(id) {
            problem.writes.push(keys + version);
        }
        problem.reads.end_row();
        problem.writes.end_row();
    }
    let mut effort = Effort::new(members.len() as u64, meter.deadline());
    let Some(order) = find_order(problem, &mut effort) else {
        return Ok(false);
    };
    let order: Vec<TxnId> = order.iter().map(|at| members[*at as usize]).collect();
    explains(transactions, versions, &order, meter)
}
