//! The broadcast checker: every process eventually receives every acknowledged message, and never one that was not
//! sent.
//!
//! An [`add`](Op::Add) sends a message, and a [`list`](Op::List) returns the messages that the process's node has
//! received. Delivery may take arbitrarily long, so only *final* reads must be complete. A read is final if it is the
//! last operation of its process on that key and began after the last acknowledgement.

use crate::findings::{Case, Findings, examine, who};
use crate::history::Operation;
use crate::registry::{Create, Definition, ReadShape, Reads};
use crate::violation::Anomaly;
use crate::{Budget, Checker, History, Key, Op, ProcessId, Ret, Verdict};
use rustc_hash::{FxHashMap, FxHashSet};
use std::collections::BTreeMap;

pub(super) static DEFINITION: Definition = Definition {
    name: "broadcast",
    help: "broadcast (or add) and list; every process must eventually have every acknowledged message",
    property: "Every process eventually received every acknowledged message.",
    reads: Reads::Returning(ReadShape::List),
    confirm: None,
    create: Create::Plain(|| Box::new(Broadcast)),
};

/// Checks `add` (also called `broadcast` in history files) and `list` operations.
#[derive(Clone, Copy, Debug, Default)]
pub struct Broadcast;

#[derive(Default)]
struct Topic<'a> {
    /// The position of the first send of each message that did not fail.
    sent: FxHashMap<i64, usize>,
    acknowledged: Vec<(i64, &'a Operation<'a>)>,
    reads: Vec<(&'a [i64], &'a Operation<'a>)>,
    /// The position of each process's last invocation.
    last: FxHashMap<ProcessId, usize>,
}

impl Checker for Broadcast {
    fn name(&self) -> &'static str {
        DEFINITION.name
    }

    fn covers(&self, op: &Op, _ret: Option<&Ret>) -> bool {
        matches!(op, Op::Add { .. } | Op::List { .. })
    }

    fn check(&self, history: &History, budget: Budget) -> Verdict {
        examine(history, budget, |operations, meter| {
            let mut findings = Findings::new(&[
                ("lost", "missing deliveries"),
                ("unexpected", "unexpected deliveries"),
            ]);
            let (mut acknowledged, mut final_reads, mut unread) = (0, 0, None);
            for (key, topic) in topics(operations) {
                let end = topic
                    .acknowledged
                    .iter()
                    .filter_map(|(_, add)| add.completed_at)
                    .max();
                let before = final_reads;
                for (messages, read) in topic.reads {
                    meter.work(messages.len())?;
                    for message in messages {
                        if topic
                            .sent
                            .get(message)
                            .is_none_or(|at| Some(*at) > read.completed_at)
                        {
                            findings.add("unexpected", || {
                                Case::new(Anomaly::UnexpectedMessage.seen(format!("{} received {message} on key {key}, which had not been sent", who(read))), [read])
                            });
                        }
                    }
                    if topic.last[&read.invocation.process] != read.invoked_at
                        || end > Some(read.invoked_at)
                    {
                        continue;
                    }
                    final_reads += 1;
                    meter.work(topic.acknowledged.len())?;
                    let received: FxHashSet<&i64> = messages.iter().collect();
                    for (message, add) in topic
                        .acknowledged
                        .iter()
                        .filter(|(message, _)| !received.contains(message))
                    {
                        findings.add("lost", || {
                            let violation = Anomaly::LostMessage.seen(format!("{message} on key {key}, sent by {}, is missing from the final read by {}", who(add), who(read)));
                            Case::new(violation, [*add, read])
                        });
                    }
                }
                acknowledged += topic.acknowledged.len() as u64;
                if end.is_some() && final_reads == before {
                    unread = Some(key);
                }
            }
            let verdict = findings.verdict(|| match (acknowledged, unread) {
                (0, _) => Verdict::too_little_data("no message was acknowledged"),
                (_, Some(key)) => Verdict::too_little_data(format!(
                    "no process ended with a read of key {key} after the last acknowledgement"
                )),
                _ => Verdict::valid(),
            });
            Ok(verdict
                .with_acknowledged(acknowledged)
                .with("final_reads", final_reads))
        })
    }
}

fn topics<'a>(operations: &'a [Operation<'a>]) -> BTreeMap<&'a Key, Topic<'a>> {
    let mut topics: BTreeMap<&Key, Topic<'_>> = BTreeMap::new();
    for operation in operations {
        let (Op::Add { key, .. } | Op::List { key }) = operation.op() else {
            continue;
        };
        let topic = topics.entry(key).or_default();
        topic
            .last
            .insert(operation.invocation.process, operation.invoked_at);
        match (operation.op(), operation.ret()) {
            (Op::Add { value, .. }, ret) if operation.failure().is_none() => {
                topic.sent.entry(*value).or_insert(operation.invoked_at);
                topic.acknowledged.extend(ret.map(|_| (*value, operation)));
            }
            (_, Some(Ret::List(messages))) => topic.reads.push((messages, operation)),
            _ => {}
        }
    }
    topics
}
