//! Reads the ledgers after a recovery, to notice at once that acknowledged writes are gone.
//!
//! For most stores this gives no verdict. It only ends a run with `fail_fast` right after the fault that did the damage; the
//! final reads and the checker of the history then prove it. If the store may lose writes, the reads are evidence for the check
//! `durability`.

use crate::exit::Result;
use crate::run::checks::durability::{LossWatch, Read};
use crate::run::checks::replicas::Written;
use checker::{Key, Op, Outcome, Ret};
use itertools::Itertools;
use nemesis::Context;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use testbed::NodeId;

const READ_TIMEOUT: Duration = Duration::from_secs(1);

pub enum ReadBack {
    Intact,
    Damaged(String),
    /// A list has an element that the other list of its batch lacks.
    HalfBatch,
    /// No server has returned all lists.
    Failed,
}

#[derive(Clone)]
pub struct Ledgers {
    pub written: Written,
    pub losses: Option<Arc<LossWatch>>,
}

impl Ledgers {
    /// Reads the most recently written lists from the leader, or else from any server that serves them.
    pub async fn read_back(&self, ctx: &Context, leader: Option<NodeId>) -> Result<ReadBack> {
        let (mut keys, acknowledged): (Vec<_>, Vec<_>) =
            self.written.acknowledged_appends().into_iter().unzip();
        // Each of these reads must have all that the one before it had.
        keys.extend(
            self.written
                .recent_batches()
                .into_iter()
                .flat_map(|[a, b]| [a.clone(), b, a]),
        );
        let nodes = ctx.env.nodes().iter().map(|node| node.id().clone());
        for node in Vec::from_iter(leader.into_iter().chain(nodes).unique()) {
            if let Some(reads) = read_from(ctx, &keys, &node).await {
                return self.check(reads, &acknowledged);
            }
        }
        Ok(ReadBack::Failed)
    }

    fn check(&self, reads: Vec<Read>, acknowledged: &[BTreeSet<i64>]) -> Result<ReadBack> {
        let sets = Vec::from_iter(
            reads
                .iter()
                .map(|read| BTreeSet::from_iter(read.elements.iter().copied())),
        );
        let has_duplicate = reads
            .iter()
            .zip(&sets)
            .any(|(read, set)| read.elements.len() > set.len());
        let has_failed = reads
            .iter()
            .zip(&sets)
            .any(|(read, set)| self.written.has_failed_append(&read.key, set));
        let (ledgers, batches) = sets.split_at(acknowledged.len());
        let loss = match &self.losses {
            Some(watch) => watch.add_reads(reads)?,
            None => (acknowledged
                .iter()
                .zip(ledgers)
                .any(|(owed, found)| !owed.is_subset(found)))
            .then(|| "a ledger lacks an acknowledged write".into()),
        };
        let has_half_batch = batches
            .iter()
            .tuples()
            .any(|(a, b, a_again)| !a.is_subset(b) || !b.is_subset(a_again));
        Ok(
            match loss.or(has_duplicate.then(|| "a ledger has a write twice".into())) {
                Some(how) => ReadBack::Damaged(how),
                None if has_failed => {
                    ReadBack::Damaged("a ledger has a write that was reported as failed".into())
                }
                None if has_half_batch => ReadBack::HalfBatch,
                None => ReadBack::Intact,
            },
        )
    }
}

async fn read_from(ctx: &Context, keys: &[Key], node: &NodeId) -> Option<Vec<Read>> {
    let (mut client, mut reads) = (ctx.system.connect(node).await.ok()?, Vec::new());
    let timeout = READ_TIMEOUT.max(2 * ctx.system.properties().slow_response_threshold);
    for key in keys {
        let began = ctx.clock.now();
        let Outcome::Ok(Ret::List(elements)) =
            client.invoke(&Op::List { key: key.clone() }, timeout).await
        else {
            return None;
        };
        reads.push(Read {
            key: key.clone(),
            during: began..ctx.clock.now(),
            elements,
        });
    }
    Some(reads)
}
