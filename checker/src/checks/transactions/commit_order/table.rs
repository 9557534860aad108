//! Checks a session file directly from its table of steps, which needs a fifth of the memory of a full history.

use super::CommitOrder;
use super::constraints::{Accesses, Names};
use crate::formats::sessions::{Step, Table};
use crate::graph::Rows;
use crate::meter::Meter;
use crate::{Budget, Verdict};
use rustc_hash::FxHashMap;

struct TableNames {
    /// The invocation index and the session of each transaction.
    transactions: Vec<(u64, u32)>,
    keys: Vec<i64>,
    /// The final value that each transaction wrote to each register, sorted.
    final_writes: Rows<(u32, i64)>,
}

impl Names for TableNames {
    fn index(&self, txn: u32) -> u64 {
        self.transactions[txn as usize].0
    }

    fn process(&self, txn: u32) -> u64 {
        self.transactions[txn as usize].1.into()
    }

    fn register(&self, key: u32) -> String {
        self.keys[key as usize].to_string()
    }

    fn value(&self, writer: u32, key: u32) -> String {
        let final_writes = self.final_writes.row(writer);
        final_writes[final_writes.partition_point(|(other, _)| *other < key)]
            .1
            .to_string()
    }
}

/// Marks a value that no other transaction may read: an aborted or intermediate write.
const HIDDEN: u32 = u32::MAX;

impl CommitOrder {
    /// Checks the table. Returns `None` if a value is written twice or a read is invalid on its own, because reporting
    /// those cases needs the full history.
    pub(crate) fn check_table(self, table: Table, budget: Budget) -> Option<Verdict> {
        let (committed, aborted) = (table.transactions.len(), table.aborted.len());
        let meter = &mut Meter::new(budget);
        let (accesses, names) = accesses(table)?;
        let verdict = match accesses.violation(self, &names, meter) {
            Ok(Some(violation)) => self.violated(violation),
            Ok(None) => Verdict::valid(),
            Err(exhausted) => exhausted.verdict(),
        };
        Some(
            verdict
                .with("transactions", committed + aborted)
                .with("committed", committed)
                .with("model", self.level()),
        )
    }
}

fn accesses(table: Table) -> Option<(Accesses, TableNames)> {
    let initial = table.transactions.len() as u32;
    let mut writers: FxHashMap<(u32, i64), u32> = FxHashMap::default();
    writers.extend(
        table
            .aborted
            .iter()
            .map(|step| ((step.key, step.value), HIDDEN)),
    );
    // The last writer of each register, and the value it wrote.
    let mut last_write = vec![(HIDDEN, 0); table.keys.len()];
    let mut final_writes = Rows::new();
    for txn in 0..initial {
        for &Step { key, value, .. } in table.steps(txn).iter().rev().filter(|step| step.is_write())
        {
            let is_last = std::mem::replace(&mut last_write[key as usize].0, txn) != txn;
            if writers
                .insert((key, value), if is_last { txn } else { HIDDEN })
                .is_some()
            {
                return None;
            }
            if is_last {
                final_writes.push((key, value));
            }
        }
        final_writes.end_row();
    }
    final_writes.sort_each();
    last_write.fill((HIDDEN, 0));
    let mut reads = Rows::new();
    for txn in 0..initial {
        for step in table.steps(txn) {
            let (Step { key, value, .. }, last_write) = (*step, &mut last_write[step.key as usize]);
            if step.is_write() {
                *last_write = (txn, value);
            } else if *last_write != (txn, value) {
                let unwritten = (table.zero_is_nil && value == 0).then_some(initial);
                let source = writers.get(&(key, value)).copied().or(unwritten)?;
                if last_write.0 == txn || source == txn || source == HIDDEN {
                    return None;
                }
                reads.push((key, source));
            }
        }
        reads.end_row();
    }
    reads.end_row();
    drop(writers);
    let sessions = (0..)
        .zip(&table.transactions)
        .map(|(txn, transaction)| (transaction.session, txn));
    let writes = (0..initial).flat_map(|txn| {
        final_writes
            .row(txn)
            .iter()
            .map(move |(key, _)| (txn, *key))
    });
    let accesses = Accesses {
        sessions: Rows::from_pairs(table.lengths.len(), sessions),
        writes: Rows::from_pairs(reads.count(), writes),
        reads,
        keys: table.keys.len(),
    };
    let (mut transactions, mut index) = (Vec::new(), table.aborted.len() as u64);
    for round in table.rounds() {
        transactions.extend((index..).zip(round.iter().map(|transaction| transaction.session)));
        index += 2 * round.len() as u64;
    }
    Some((
        accesses,
        TableNames {
            transactions,
            keys: table.keys,
            final_writes,
        },
    ))
}
