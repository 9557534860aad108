//! Checks grow-only sets element by element: when was each element known to exist, and which reads missed it?
//!
//! An element is *known* once its add is acknowledged or a read that contains it completes, whichever comes first.
//! Every read that begins afterwards must contain it. Each element has one of these outcomes:
//!
//! - *lost*: a read that began after it was known misses it, and every read that contains it completed before that read
//!   began;
//! - *stable*: read, and not lost. It is also *stale* if some read that began after it was known misses it. Its
//!   visibility latency is the time from when it was known to the start of the last such read;
//! - *never read*: neither read nor lost, because no read began after it was known.
//!
//! Duplicates within a read are violations, as are elements that were never added or whose add failed. Stale reads are
//! allowed, as in an eventually consistent set, unless the checker is [`linearizable`](SetFull::linearizable). Elements
//! are checked independently, so two reads that each miss an element of the other are detected only by the `set` model.
//!
//! Removed elements are ignored. The definitions follow Jepsen's `set-full`, except that a read that was still pending
//! when the element was last missed counts as having seen it afterwards.

use crate::explain::claims;
use crate::findings::{Case, Findings, examine, quantiles, who};
use crate::history::Operation;
use crate::meter::{Exhausted, Meter};
use crate::registry::{Create, Definition, ReadShape, Reads};
use crate::verdict::{Budget, Checker, Verdict};
use crate::violation::Anomaly;
use crate::{History, Key, Op, Ret};
use rustc_hash::FxHashMap;
use serde_json::json;
use std::collections::{BTreeMap, HashMap, HashSet};

pub(super) static DEFINITION: Definition = Definition {
    name: "set-full",
    help: "add and list; no element may be lost; `set-full=linearizable` also forbids stale reads",
    property: "Every element that was added becomes visible and stays visible.",
    reads: Reads::Returning(ReadShape::List),
    confirm: Some(claims::wrong_elements),
    create: Create::WithArgument(|argument| match argument {
        None => Some(Box::new(SetFull::new())),
        Some("linearizable") => Some(Box::new(SetFull::new().linearizable())),
        Some(_) => None,
    }),
};

/// Maximum number of elements of each kind to list in the details.
const MAX_LISTED_ELEMENTS: usize = 20;

/// Checks `add` and `list` operations. Apart from sorting, it is linear in the number of elements read.
#[derive(Clone, Copy, Debug, Default)]
pub struct SetFull {
    linearizable: bool,
}

/// The operations on one set.
#[derive(Default)]
struct Set<'a> {
    elements: Elements<'a>,
    removed: HashSet<i64>,
    /// Successful reads in the order of their invocations.
    reads: Vec<&'a Operation<'a>>,
}

/// The elements that were added. Several adds of the same element count as one that lasts from the first invocation to
/// the first acknowledgement.
#[derive(Default)]
struct Elements<'a> {
    all: Vec<Element<'a>>,
    indices: FxHashMap<i64, u32>,
}

/// An operation with a position in the history.
type At<'a> = (usize, &'a Operation<'a>);

struct Element<'a> {
    value: i64,
    add: &'a Operation<'a>,
    failed: bool,
    /// The earliest acknowledgement of an add.
    acknowledged: Option<At<'a>>,
    /// The first read to complete that contains the element. `last_seen` is the last one.
    first_seen: Option<At<'a>>,
    last_seen: Option<At<'a>>,
    /// The last read, in invocation order, that misses the element.
    last_missed: Option<At<'a>>,
}

/// The outcomes of all elements.
#[derive(Default)]
struct Outcomes {
    attempted: u64,
    acknowledged: u64,
    stable: u64,
    /// Elements that were read although their add was never acknowledged.
    recovered: u64,
    never_read: Vec<i64>,
    lost: Vec<i64>,
    stale: Vec<i64>,
    visible_ms: Vec<f64>,
    lost_ms: Vec<f64>,
}

impl SetFull {
    pub fn new() -> Self {
        Self::default()
    }

    /// Treats stale reads as violations too.
    pub fn linearizable(self) -> Self {
        Self { linearizable: true }
    }

    fn check_sets<'a>(
        self,
        operations: &'a [Operation<'a>],
        meter: &mut Meter,
    ) -> Result<Verdict, Exhausted> {
        let mut sets = collect(operations);
        let mut findings = Findings::new(&[
            ("lost", "lost elements"),
            ("duplicated", "duplicates in reads"),
            ("unexpected", "unexpected elements"),
            ("stale", "stale elements"),
        ]);
        let mut outcomes = Outcomes::default();
        let (mut reads, mut unobserved) = (0, Vec::new());
        for (key, set) in &mut sets {
            let before = (outcomes.acknowledged, outcomes.stable);
            reads += set.reads.len();
            observe(key, set, &mut findings, meter)?;
            set.elements
                .all
                .sort_unstable_by_key(|element| element.value);
            for element in &set.elements.all {
                meter.work(1)?;
                if !element.failed && !set.removed.contains(&element.value) {
                    self.classify(key, element, &mut outcomes, &mut findings);
                }
            }
            if outcomes.acknowledged > before.0 && outcomes.stable == before.1 {
                unobserved.push(*key);
            }
        }
        let stable = outcomes.stable;
        let verdict = findings.verdict(|| match (reads, stable, unobserved.first()) {
            (0, ..) => Verdict::too_little_data("no set was read"),
            (_, 0, _) => Verdict::too_little_data("no element was ever read"),
            (.., Some(key)) => Verdict::too_little_data(format!(
                "no element of set {key} was ever read, although adds were acknowledged (sets like this: {})",
                unobserved.len()
            )),
            _ => Verdict::valid(),
        });
        Ok(outcomes
            .add_details(verdict)
            .with("sets", sets.len())
            .with("reads", reads))
    }

    fn classify(
        self,
        key: &Key,
        element: &Element<'_>,
        outcomes: &mut Outcomes,
        findings: &mut Findings,
    ) {
        let value = element.value;
        outcomes.attempted += 1;
        outcomes.acknowledged += u64::from(element.acknowledged.is_some());
        let known = element.known();
        // A miss counts only if the read began after the element was known.
        let missed = element
            .last_missed
            .filter(|(at, _)| known.is_some_and(|(known, _)| known < *at));
        let (Some((_, witness)), Some((missed_at, missed_by))) = (known, missed) else {
            if element.last_seen.is_some() {
                outcomes.stable(element, 0.0);
            } else {
                outcomes.never_read.push(value);
            }
            return;
        };
        let describe_miss = || format!("{} read the set without it", who(missed_by));
        if element.last_seen.is_none_or(|(seen, _)| seen < missed_at) {
            outcomes.lost.push(value);
            let lost_after_ms = element
                .last_seen
                .map_or(0.0, |(_, by)| ms_between(witness, by));
            outcomes.lost_ms.push(lost_after_ms);
            findings.add("lost", || {
                let violation = Anomaly::LostElement
                    .seen(format!(
                        "{}, then {}, and no later read returned it",
                        element.describe_evidence(),
                        describe_miss()
                    ))
                    .about(format!("{value} in set {key}"));
                Case::new(violation, [element.add, witness, missed_by])
            });
            return;
        }
        let latency = ms_until_invocation(witness, missed_by);
        outcomes.stable(element, latency);
        outcomes.stale.push(value);
        if self.linearizable {
            findings.add_weighted("stale", (latency * 1e6) as u128, || {
                let violation = Anomaly::StaleRead
                    .seen(format!(
                        "{}, but {}",
                        element.describe_evidence(),
                        describe_miss()
                    ))
                    .about(format!("of element {value} in set {key}"));
                Case::new(violation, [element.add, witness, missed_by])
            });
        }
    }
}

impl Checker for SetFull {
    fn name(&self) -> &'static str {
        DEFINITION.name
    }

    fn covers(&self, op: &Op, _ret: Option<&Ret>) -> bool {
        matches!(op, Op::Add { .. } | Op::Remove { .. } | Op::List { .. })
    }

    fn ignored_keys<'h>(&self, history: &'h History) -> HashSet<&'h Key> {
        let operations = history.operations().unwrap_or_default().into_iter();
        operations
            .filter(proves_other_type)
            .filter_map(|operation| operation.op().key())
            .collect()
    }

    fn check(&self, history: &History, budget: Budget) -> Verdict {
        examine(history, budget, |operations, meter| {
            self.check_sets(operations, meter)
        })
    }
}

impl<'a> Element<'a> {
    /// Returns the position from which the element is known to exist, and the operation that proves it.
    fn known(&self) -> Option<At<'a>> {
        let both = self.acknowledged.into_iter().chain(self.first_seen);
        both.min_by_key(|(at, _)| *at)
    }

    fn describe_evidence(&self) -> String {
        match (self.known(), self.acknowledged) {
            (Some((known, _)), Some((at, add))) if known == at => {
                format!("the add by {} was acknowledged", who(add))
            }
            (Some((_, read)), _) => format!("{} read it", who(read)),
            (None, _) => "it was never acknowledged or read".to_owned(),
        }
    }
}

impl Outcomes {
    fn stable(&mut self, element: &Element<'_>, latency_ms: f64) {
        self.stable += 1;
        self.recovered += u64::from(element.acknowledged.is_none());
        self.visible_ms.push(latency_ms);
    }

    fn add_details(mut self, verdict: Verdict) -> Verdict {
        let first = |elements: &[i64]| -> Vec<i64> {
            elements.iter().take(MAX_LISTED_ELEMENTS).copied().collect()
        };
        let mut verdict = verdict
            .with("attempted", self.attempted)
            .with_acknowledged(self.acknowledged)
            .with("stable", self.stable)
            .with("recovered", self.recovered)
            .with("never_read", self.never_read.len())
            .with("lost", self.lost.len())
            .with("stale", self.stale.len())
            .with("visible_ms", quantiles(&mut self.visible_ms));
        if !self.lost.is_empty() {
            verdict = verdict.with("lost_ms", quantiles(&mut self.lost_ms));
        }
        for (name, elements) in [
            ("lost_elements", &self.lost),
            ("stale_elements", &self.stale),
            ("never_read_elements", &self.never_read),
        ] {
            if !elements.is_empty() {
                verdict = verdict.with(name, json!(first(elements)));
            }
        }
        verdict
    }
}

/// Returns whether an operation proves that its key is not a set: counters are read as single values, and lists are
/// appended to.
fn proves_other_type(operation: &Operation<'_>) -> bool {
    matches!(operation.op(), Op::Read { .. } if operation.is_ok())
        || matches!(operation.op(), Op::Append { .. } if operation.failure().is_none())
}

/// Groups the operations by set.
fn collect<'a>(operations: &'a [Operation<'a>]) -> BTreeMap<&'a Key, Set<'a>> {
    let mut sets: BTreeMap<&Key, Set<'_>> = BTreeMap::new();
    let mut others: HashSet<&Key> = HashSet::new();
    for operation in operations {
        match operation.op() {
            Op::Add { key, value } => sets.entry(key).or_default().add(*value, operation),
            Op::Remove { key, value } if operation.failure().is_none() => {
                sets.entry(key).or_default().removed.insert(*value);
            }
            Op::List { key } if operation.is_ok() => {
                sets.entry(key).or_default().reads.push(operation);
            }
            op if proves_other_type(operation) => others.extend(op.key()),
            _ => {}
        }
    }
    sets.retain(|key, _| !others.contains(key));
    sets
}

impl<'a> Set<'a> {
    fn add(&mut self, value: i64, operation: &'a Operation<'a>) {
        let failed = operation.failure().is_some();
        let acknowledged = operation.succeeded_at().map(|at| (at, operation));
        match self.elements.index_of(value) {
            Some(index) => {
                let element = &mut self.elements.all[index];
                // An add that may have taken effect replaces one that failed.
                if element.failed && !failed {
                    element.add = operation;
                    element.failed = false;
                }
                let both = element.acknowledged.into_iter().chain(acknowledged);
                element.acknowledged = both.min_by_key(|(at, _)| *at);
            }
            None => {
                self.elements.push(Element {
                    value,
                    add: operation,
                    failed,
                    acknowledged,
                    first_seen: None,
                    last_seen: None,
                    last_missed: None,
                });
            }
        }
    }
}

impl<'a> Elements<'a> {
    fn index_of(&self, value: i64) -> Option<usize> {
        self.indices.get(&value).map(|index| *index as usize)
    }

    fn push(&mut self, element: Element<'a>) {
        self.indices.insert(element.value, self.all.len() as u32);
        self.all.push(element);
    }
}

/// Scans the reads of a set, and records for each element the reads that saw it and the last read that missed it.
fn observe<'a>(
    key: &Key,
    set: &mut Set<'a>,
    findings: &mut Findings,
    meter: &mut Meter,
) -> Result<(), Exhausted> {
    let elements = &mut set.elements;
    // The number of the latest visited read that contains each element, including elements that were never added.
    let mut seen: Vec<usize> = vec![usize::MAX; elements.all.len()];
    let mut unexpected_seen: HashMap<i64, usize> = HashMap::new();
    // Elements whose last miss has not been found yet. Reads are visited from last to first, and an element stays only
    // while they contain it, so the total work is bounded by the total size of the reads.
    let mut awaiting_miss: Vec<u32> = (0..elements.all.len() as u32).collect();
    for (number, read) in set.reads.iter().enumerate().rev() {
        let (Some(Ret::List(items)), Some(read_end)) = (read.ret(), read.completed_at) else {
            continue;
        };
        meter.work(1 + items.len())?;
        for value in items {
            let index = elements.index_of(*value);
            let before = match index {
                Some(index) => std::mem::replace(&mut seen[index], number),
                None => unexpected_seen.insert(*value, number).unwrap_or(usize::MAX),
            };
            if before == number {
                findings.add("duplicated", || {
                    let add = index.map(|index| elements.all[index].add);
                    let added = add.map_or(String::new(), |add| format!(", added by {}", who(add)));
                    let violation = Anomaly::DuplicateElement.seen(format!(
                        "{} read {value} twice in set {key}{added}",
                        who(read)
                    ));
                    Case::new(violation, add.into_iter().chain([*read]))
                });
                continue;
            }
            match index.map(|index| &mut elements.all[index]) {
                Some(element) if !element.failed && element.add.invoked_at < read_end => {
                    let at = Some((read_end, *read));
                    if element.first_seen.is_none_or(|(first, _)| read_end < first) {
                        element.first_seen = at;
                    }
                    if element.last_seen.is_none_or(|(last, _)| last < read_end) {
                        element.last_seen = at;
                    }
                }
                invalid => findings.add("unexpected", || unexpected(key, *value, read, invalid)),
            }
        }
        meter.work(awaiting_miss.len())?;
        awaiting_miss.retain(|index| {
            let present = seen[*index as usize] == number;
            if !present {
                elements.all[*index as usize].last_missed = Some((read.invoked_at, *read));
            }
            present
        });
    }
    Ok(())
}

fn unexpected<'a>(
    key: &Key,
    value: i64,
    read: &'a Operation<'a>,
    element: Option<&mut Element<'a>>,
) -> Case {
    let reader = who(read);
    match element {
        None => {
            let violation = Anomaly::UnexpectedElement.seen(format!(
                "{reader} read {value} in set {key}, which was never added"
            ));
            Case::new(violation, [read])
        }
        Some(element) => {
            let adder = who(element.add);
            let violation = if element.failed {
                Anomaly::UnexpectedElement.seen(format!(
                    "{reader} read {value} in set {key}, but the add by {adder} failed"
                ))
            } else {
                Anomaly::UnexpectedElement.seen(format!(
                    "{reader} read {value} in set {key} before {adder} added it"
                ))
            };
            Case::new(violation, [element.add, read])
        }
    }
}

/// Returns the milliseconds from the completion of `witness` to the invocation of `read`.
fn ms_until_invocation(witness: &Operation<'_>, read: &Operation<'_>) -> f64 {
    let known = witness.completion.map_or(0, |event| event.time);
    read.invocation.time.saturating_sub(known) as f64 / 1e6
}

/// Returns the milliseconds between the completions of two operations.
fn ms_between(earlier: &Operation<'_>, later: &Operation<'_>) -> f64 {
    let end = |operation: &Operation<'_>| operation.completion.map_or(0, |event| event.time);
    end(later).saturating_sub(end(earlier)) as f64 / 1e6
}
