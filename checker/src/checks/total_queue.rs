//! Checks that every enqueued value is dequeued exactly once, and that nothing else is dequeued.
//!
//! Order is not checked (the `fifo-queue` model does that), so this suits queues that only guarantee delivery. Each
//! dequeue must match a distinct earlier enqueue that did not fail, and each acknowledged value must be dequeued before
//! the queue is finally empty. The last-invoked dequeue that returned nil marks that point: a value acknowledged before
//! it and never dequeued is lost. A value acknowledged later, or in a queue that was never found empty, may still be in
//! the queue, which makes the verdict unknown.
//!
//! A dequeue with an unknown outcome may have removed any one value. A loss is therefore reported only if more values
//! are missing than such dequeues can explain.
//!
//! A value may be enqueued more than once. For each value, dequeues are matched with enqueues that began before they
//! completed, once for the dequeues (earliest first) and once for the enqueues (latest first). If each side can be
//! matched separately, both can be matched simultaneously (Mendelsohn and Dulmage 1958).

use crate::explain::claims;
use crate::findings::{Case, Findings, examine, who};
use crate::history::Operation;
use crate::meter::{Exhausted, Meter};
use crate::registry::{Create, Definition, Reads};
use crate::verdict::{Budget, Checker, Verdict};
use crate::violation::Anomaly;
use crate::{History, Key, Op, Ret, Value};
use std::collections::{BTreeMap, HashMap};

pub(super) static DEFINITION: Definition = Definition {
    name: "total-queue",
    help: "enqueue and dequeue; every value must be dequeued exactly once, in any order; \
        `total-queue=at-least-once` allows duplicates",
    property: "Every enqueued element is dequeued exactly once.",
    reads: Reads::None,
    confirm: Some(claims::dequeued_too_often),
    create: Create::WithArgument(|argument| match argument {
        None => Some(Box::new(TotalQueue)),
        Some("at-least-once") => Some(Box::new(AtLeastOnce)),
        Some(_) => None,
    }),
};

/// Checks `enqueue` and `dequeue` operations, in O(n log n).
#[derive(Clone, Copy, Debug, Default)]
pub struct TotalQueue;

/// Like [`TotalQueue`], for queues that may deliver a value more than once.
#[derive(Clone, Copy, Debug, Default)]
pub struct AtLeastOnce;

/// The operations on one queue.
#[derive(Default)]
struct Queue<'a> {
    values: HashMap<&'a Value, ValueOps<'a>>,
    /// The last-invoked dequeue that found the queue empty.
    empty: Option<&'a Operation<'a>>,
    dequeues_unknown: u64,
}

/// The operations on one value.
#[derive(Default)]
struct ValueOps<'a> {
    /// Enqueues that did not fail, in the order of their invocations.
    enqueues: Vec<&'a Operation<'a>>,
    failed: Option<&'a Operation<'a>>,
    /// The dequeues, in completion order after [`ValueOps::sort`].
    dequeues: Vec<&'a Operation<'a>>,
}

#[derive(Default)]
struct QueueStats {
    acknowledged: u64,
    dequeued: u64,
    recovered: u64,
    remaining: u64,
}

impl Checker for TotalQueue {
    fn name(&self) -> &'static str {
        DEFINITION.name
    }

    fn covers(&self, op: &Op, _ret: Option<&Ret>) -> bool {
        matches!(op, Op::Enqueue { .. } | Op::Dequeue { .. })
    }

    fn check(&self, history: &History, budget: Budget) -> Verdict {
        examine(history, budget, |operations, meter| {
            check_queues(operations, false, meter)
        })
    }
}

impl Checker for AtLeastOnce {
    fn name(&self) -> &'static str {
        TotalQueue.name()
    }

    fn covers(&self, op: &Op, ret: Option<&Ret>) -> bool {
        TotalQueue.covers(op, ret)
    }

    fn check(&self, history: &History, budget: Budget) -> Verdict {
        examine(history, budget, |operations, meter| {
            check_queues(operations, true, meter)
        })
    }
}

fn check_queues<'a>(
    operations: &'a [Operation<'a>],
    may_repeat: bool,
    meter: &mut Meter,
) -> Result<Verdict, Exhausted> {
    let mut queues = collect(operations);
    let mut findings = Findings::new(&[
        ("lost", "lost values"),
        ("duplicated", "duplicate deliveries"),
        ("unexpected", "unexpected values"),
    ]);
    let mut stats = QueueStats::default();
    for (key, queue) in &mut queues {
        // Sort by first operation, so that the message is deterministic.
        let mut values: Vec<(&Value, ValueOps<'_>)> = queue.values.drain().collect();
        values.sort_unstable_by_key(|(_, ops)| ops.first());
        let mut lost: Vec<(&Value, &Operation<'_>)> = Vec::new();
        for (value, mut ops) in values {
            meter.work(1 + ops.enqueues.len() + ops.dequeues.len())?;
            ops.sort();
            stats.count(&ops);
            ops.report_unmatched_dequeues(key, value, may_repeat, &mut findings);
            let must_be_dequeued = |enqueue: &Operation<'_>| {
                let empty = queue.empty.map(|empty| empty.invoked_at);
                empty.is_some_and(|empty| enqueue.completed_at < Some(empty))
            };
            // A dequeue that could match several enqueues is first matched with those that must have been removed.
            let missing = ops.missing(must_be_dequeued);
            stats.remaining += (ops.missing(|_| true).len() - missing.len()) as u64;
            lost.extend(missing.into_iter().map(|enqueue| (value, enqueue)));
        }
        if let Some(empty) = queue.empty {
            report_lost(key, &lost, empty, queue.dequeues_unknown, &mut findings);
        }
    }
    let QueueStats {
        acknowledged,
        dequeued,
        recovered,
        remaining,
    } = stats;
    let verdict = findings.verdict(|| match (acknowledged, dequeued, remaining) {
        (0, _, _) => Verdict::too_little_data("nothing was enqueued"),
        (_, 0, _) if queues.values().all(|queue| queue.empty.is_none()) => {
            Verdict::too_little_data("nothing was dequeued")
        }
        (_, _, 0) => Verdict::valid(),
        _ => Verdict::too_little_data(format!(
            "not all acknowledged values were dequeued ({remaining} remaining), and their queue was not found empty afterwards"
        )),
    });
    Ok(verdict
        .with("queues", queues.len())
        .with_acknowledged(acknowledged)
        .with("dequeued", dequeued)
        .with("recovered", recovered)
        .with("remaining", remaining)
        .with(
            "dequeues_unknown",
            queues
                .values()
                .map(|queue| queue.dequeues_unknown)
                .sum::<u64>(),
        ))
}

/// Reports the values in `lost`, except for as many as dequeues with an unknown outcome may have removed.
fn report_lost<'a>(
    key: &Key,
    lost: &[(&Value, &'a Operation<'a>)],
    empty: &'a Operation<'a>,
    dequeues_unknown: u64,
    findings: &mut Findings,
) {
    let excused = usize::try_from(dequeues_unknown).unwrap_or(usize::MAX);
    for (value, enqueue) in lost.iter().skip(excused) {
        findings.add("lost", || {
            let mut violation = Anomaly::LostValue.seen(format!("its enqueue by {} was acknowledged and it was never dequeued, but {} found the queue empty",
                who(enqueue),
                who(empty))).about(format!("{value} in queue {key}"));
            let mut named = vec![*enqueue, empty];
            if excused > 0 {
                // Any of the missing values may be the lost one, so list them all.
                let all: Vec<String> = lost.iter().map(|(v, _)| v.to_string()).collect();
                violation = Anomaly::LostValue.seen(format!("{} were acknowledged and never dequeued, and dequeues with an unknown outcome can explain only {excused} of them, but {} found the queue empty",
                    abbreviate(&all),
                    who(empty))).about(format!("in queue {key}"));
                named.extend(lost.iter().take(MAX_LISTED_VALUES).map(|(_, enqueue)| *enqueue));
            }
            Case::new(violation, named)
        });
    }
}

/// Maximum number of values to list in a message.
const MAX_LISTED_VALUES: usize = 8;

fn abbreviate(all: &[String]) -> String {
    match all.len() {
        0..=MAX_LISTED_VALUES => all.join(", "),
        n => format!(
            "{} and {} more",
            all[..MAX_LISTED_VALUES].join(", "),
            n - MAX_LISTED_VALUES
        ),
    }
}

fn collect<'a>(operations: &'a [Operation<'a>]) -> BTreeMap<&'a Key, Queue<'a>> {
    let mut queues: BTreeMap<&Key, Queue<'_>> = BTreeMap::new();
    for operation in operations {
        match (operation.op(), operation.ret()) {
            (Op::Enqueue { key, value }, _) => {
                let ops = queues
                    .entry(key)
                    .or_default()
                    .values
                    .entry(value)
                    .or_default();
                match operation.failure() {
                    Some(_) => ops.failed = ops.failed.or(Some(operation)),
                    None => ops.enqueues.push(operation),
                }
            }
            (Op::Dequeue { key }, Some(Ret::Value(Value::Nil))) => {
                queues.entry(key).or_default().empty = Some(operation);
            }
            (Op::Dequeue { key }, Some(Ret::Value(value))) => {
                let queue = queues.entry(key).or_default();
                queue
                    .values
                    .entry(value)
                    .or_default()
                    .dequeues
                    .push(operation);
            }
            (Op::Dequeue { key }, _) if operation.is_unknown() => {
                queues.entry(key).or_default().dequeues_unknown += 1;
            }
            _ => {}
        }
    }
    queues
}

impl<'a> ValueOps<'a> {
    fn first(&self) -> Option<usize> {
        let firsts = [self.enqueues.first(), self.dequeues.first()];
        let firsts = firsts.into_iter().flatten().chain(&self.failed);
        firsts.map(|operation| operation.invoked_at).min()
    }

    fn sort(&mut self) {
        self.dequeues
            .sort_unstable_by_key(|dequeue| dequeue.completed_at);
    }

    /// Returns the acknowledged enqueues that satisfy `required` and have no matching dequeue. A matching dequeue must
    /// complete after the enqueue began. The latest enqueues have the fewest candidates, so they are matched first.
    fn missing(&self, required: impl Fn(&Operation<'a>) -> bool) -> Vec<&'a Operation<'a>> {
        let mut dequeues = self.dequeues.iter().rev().peekable();
        let mut missing: Vec<&Operation<'_>> = self
            .enqueues
            .iter()
            .rev()
            .filter(|enqueue| enqueue.is_ok() && required(enqueue))
            .filter(|enqueue| {
                let after =
                    |dequeue: &&&Operation<'_>| dequeue.completed_at > Some(enqueue.invoked_at);
                dequeues.next_if(after).is_none()
            })
            .copied()
            .collect();
        missing.reverse();
        missing
    }

    /// Reports dequeues without a matching enqueue that began before they completed. The earliest dequeues have the
    /// fewest candidates, so they are matched first.
    fn report_unmatched_dequeues(
        &self,
        key: &Key,
        value: &Value,
        may_repeat: bool,
        findings: &mut Findings,
    ) {
        let mut enqueues = self.enqueues.iter().peekable();
        let mut earlier: Option<&Operation<'_>> = None;
        for dequeue in &self.dequeues {
            let before =
                |enqueue: &&&Operation<'_>| Some(enqueue.invoked_at) < dequeue.completed_at;
            if enqueues.next_if(before).is_some() {
                earlier = Some(dequeue);
                continue;
            }
            let dequeuer = who(dequeue);
            match (earlier, self.enqueues.first()) {
(Some(_), _) if may_repeat => {}
                (Some(earlier), _) => findings.add("duplicated", || {
                    let violation = Anomaly::DuplicateDelivery.seen(format!("{} dequeued it, and {dequeuer} dequeued it again",
                        who(earlier))).about(format!("of value {value} from queue {key}"));
                    Case::new(violation, [earlier, *dequeue])
                }),
                (None, Some(enqueue)) => findings.add("unexpected", || {
                    let violation = Anomaly::UnexpectedValue.seen(format!("{dequeuer} dequeued {value} from queue {key} before {} enqueued it",
                        who(enqueue)));
                    Case::new(violation, [*enqueue, *dequeue])
                }),
                (None, None) => findings.add("unexpected", || match self.failed {
                    Some(failed) => {
                        let violation = Anomaly::UnexpectedValue.seen(format!("{dequeuer} dequeued {value} from queue {key}, but the enqueue by {} failed",
                            who(failed)));
                        Case::new(violation, [failed, *dequeue])
                    }
                    None => {
                        let violation = Anomaly::UnexpectedValue.seen(format!("{dequeuer} dequeued {value} from queue {key}, which was never enqueued"));
                        Case::new(violation, [*dequeue])
                    }
                }),
            }
        }
    }
}

impl QueueStats {
    fn count(&mut self, ops: &ValueOps<'_>) {
        let acknowledged = ops.enqueues.iter().filter(|e| e.is_ok()).count();
        self.acknowledged += acknowledged as u64;
        self.dequeued += ops.dequeues.len() as u64;
        let unknown = ops.enqueues.len() - acknowledged;
        let extra_dequeues = ops.dequeues.len().saturating_sub(acknowledged);
        self.recovered += extra_dequeues.min(unknown) as u64;
    }
}
