//! Checks that transactions poll only committed records.
//!
//! Kafka's transactions are not isolated from one another: their sends interleave, so write cycles (G0) are normal.
//! But a record becomes visible only when its transaction commits, which is after all polls of that transaction. So a
//! transaction cannot poll its own record, transactions cannot poll from one another in a cycle (G1c), and a chain of
//! them cannot end before its first one began.

use super::Ref;
use super::log::Log;
use crate::Key;
use crate::findings::{Case, Findings, who};
use crate::meter::{Exhausted, Meter};
use crate::violation::Anomaly;
use rustc_hash::FxHashSet;
use std::collections::BTreeMap;

/// Maximum number of a cycle's transactions to list in a message.
const MAX_SHOWN: usize = 6;

/// A transaction that polled from others, or from which others polled. Transactions are identified by the positions of
/// their invocations.
struct Node<'a> {
    txn: Ref<'a>,
    sources: Vec<usize>,
    readers: Vec<usize>,
    unresolved_sources: usize,
    /// The transaction that began last among this one and all on which it depends.
    latest: Ref<'a>,
}

/// Returns the invocation positions of operations with an unknown outcome from which a successful poll returned a
/// record. All other sends of such a transaction took effect too.
pub(super) fn proved_by_polls(logs: &BTreeMap<Key, Log<'_>>) -> FxHashSet<usize> {
    let mut committed = FxHashSet::default();
    // Standalone sends are skipped: they have no other sends whose outcome a poll could prove.
    let may_matter = |by: Ref<'_>| by.is_unknown() && super::request::is_request(by.op());
    for log in logs.values() {
        if !log.sends.values().any(|send| may_matter(send.by)) {
            continue;
        }
        let polls = log.polls.iter().filter(|poll| poll.by.is_ok());
        let records = polls.flat_map(|poll| &poll.records);
        let senders = records.filter_map(|(_, value)| Some(log.sends.get(value)?.by));
        committed.extend(senders.filter(|by| may_matter(by)).map(|by| by.invoked_at));
    }
    committed
}

pub(super) fn check(
    logs: &BTreeMap<Key, Log<'_>>,
    findings: &mut Findings,
    meter: &mut Meter,
) -> Result<(), Exhausted> {
    let mut nodes = dependencies(logs, findings, meter)?;
    let ready = nodes.iter().filter(|(_, node)| node.sources.is_empty());
    let mut ready: Vec<usize> = ready.map(|(id, _)| *id).collect();
    while let Some(source) = ready.pop().and_then(|id| nodes.remove(&id)) {
        meter.work(1 + source.readers.len())?;
        let (writer, latest) = (source.txn, source.latest);
        for id in source.readers {
            let Some(node) = nodes.get_mut(&id) else {
                continue;
            };
            // `Log::check` already reports a poll that completed before the send itself began.
            let is_indirect = latest.invoked_at != writer.invoked_at;
            if is_indirect && node.txn.completed_at < Some(latest.invoked_at) {
                findings.add("uncommitted", || {
                    let violation = Anomaly::DirtyRead.seen(format!("{} polled a record from {} before its commit: that transaction depends on {}, which began only later",
                        who(node.txn), who(writer), who(latest)));
                    Case::new(violation, [node.txn, writer, latest])
                });
            }
            if latest.invoked_at > node.latest.invoked_at {
                node.latest = latest;
            }
            node.unresolved_sources -= 1;
            if node.unresolved_sources == 0 {
                ready.push(id);
            }
        }
    }
    report_cycle(&nodes, findings);
    Ok(())
}

/// Builds the reads-from graph, and reports transactions that polled their own records.
fn dependencies<'a>(
    logs: &BTreeMap<Key, Log<'a>>,
    findings: &mut Findings,
    meter: &mut Meter,
) -> Result<BTreeMap<usize, Node<'a>>, Exhausted> {
    let mut nodes = BTreeMap::new();
    let node = |txn| Node {
        txn,
        sources: Vec::new(),
        readers: Vec::new(),
        unresolved_sources: 0,
        latest: txn,
    };
    for (key, log) in logs {
        for poll in &log.polls {
            meter.work(poll.records.len())?;
            for (_, value) in &poll.records {
                let Some(writer) = log.sends.get(value).map(|send| send.by) else {
                    continue;
                };
                let (from, to) = (writer.invoked_at, poll.by.invoked_at);
                if from == to {
                    findings.add("uncommitted", || {
                        let violation = Anomaly::DirtyRead.seen(format!("{} polled {value} from log {key} in the transaction that sent it, before its commit",
                            who(writer)));
                        Case::new(violation, [writer])
                    });
                    continue;
                }
                let source = nodes.entry(from).or_insert_with(|| node(writer));
                source.readers.push(to);
                let reader = nodes.entry(to).or_insert_with(|| node(poll.by));
                reader.sources.push(from);
                reader.unresolved_sources += 1;
            }
        }
    }
    Ok(nodes)
}

/// Reports a cycle among the remaining nodes. Each has a remaining source, so following sources must lead into one.
fn report_cycle(remaining: &BTreeMap<usize, Node<'_>>, findings: &mut Findings) {
    let (mut path, mut visited) = (Vec::new(), FxHashSet::default());
    let mut next = remaining.values().next();
    while let Some(node) = next.filter(|node| visited.insert(node.txn.invoked_at)) {
        path.push(node.txn);
        next = node.sources.iter().find_map(|id| remaining.get(id));
    }
    let Some(first) = next else { return };
    let cycle = path.into_iter();
    let cycle: Vec<_> = cycle.skip_while(|txn| *txn != first.txn).collect();
    findings.add("uncommitted", || {
        let names: Vec<String> = cycle.iter().take(MAX_SHOWN).map(|txn| who(txn)).collect();
        let violation = Anomaly::CircularInformationFlow.seen(format!(
            "{} transactions polled each other's records: {}",
            cycle.len(),
            names.join(", ")
        ));
        Case::new(violation, cycle)
    });
}
