//! Checks causal consistency of registers: a process that observes an effect must also observe its causes.
//!
//! An operation causally precedes another if the same process executed it earlier, if the other read its write, or
//! transitively through such steps. Real time plays no part. Four patterns are forbidden (the bad patterns of
//! Bouajjani, Enea, Guerraoui and Hamza 2017, section 4):
//!
//! - *cyclic*: an operation causally precedes itself.
//! - *thin air*: a read returns a value that was never written, whose write failed, or that its transaction overwrote.
//! - *overwritten*: a read returns a write although another write to the register lies causally between the two.
//! - *forgotten*: a read returns nil although a write to the register causally precedes it.
//!
//! An operation on several registers is a single step: its reads happen atomically, and so do its writes. Convergence,
//! which requires all processes to agree on the order of concurrent writes, is not checked.
//!
//! Each value that is read must have been written only once, so that it identifies its write. Otherwise the verdict is
//! unknown. `links` builds the reads-from relation, and `clocks` computes the causal order.

mod clocks;
mod links;

use crate::findings::registers::is_fully_observed;
use crate::findings::{Case, Findings, examine, who};
use crate::graph;
use crate::history::Operation;
use crate::meter::{Exhausted, Meter};
use crate::registry::{Create, Definition, ReadShape, Reads};
use crate::verdict::{Budget, Checker, Verdict};
use crate::violation::{Anomaly, Violation};
use crate::{History, Op, Ret, UnknownReason, Value};
use clocks::{Clocks, Order};
use links::{Effects, Links, Source};

pub(super) static DEFINITION: Definition = Definition {
    name: "causal",
    help: "reads and writes of unique values; a read that sees a write must also see the writes that it depends \
        on",
    property: "A client that observes an effect also observes its causes.",
    reads: Reads::Returning(ReadShape::Registers),
    confirm: None,
    create: Create::Plain(|| Box::new(Causal)),
};

/// Checks register reads and writes, including those in transactions, for causal consistency. Takes O(n p log n) time
/// and O(n p) memory for n operations by p processes.
#[derive(Clone, Copy, Debug, Default)]
pub struct Causal;

const KINDS: &[(&str, &str)] = &[
    ("cyclic", "causal cycles"),
    (
        "thin_air",
        "reads returned values that were never committed",
    ),
    ("overwritten", "reads returned overwritten values"),
    ("forgotten", "reads missed a causally preceding write"),
];

impl Checker for Causal {
    fn name(&self) -> &'static str {
        DEFINITION.name
    }

    fn covers(&self, op: &Op, ret: Option<&Ret>) -> bool {
        is_fully_observed(op, ret)
    }

    fn compares_processes_in_time(&self) -> bool {
        false
    }

    fn check(&self, history: &History, budget: Budget) -> Verdict {
        examine(history, budget, check_operations)
    }
}

fn check_operations(operations: &[Operation<'_>], meter: &mut Meter) -> Result<Verdict, Exhausted> {
    let links = match Links::find(operations, meter)? {
        Ok(links) => links,
        Err(ambiguous) => return Ok(Verdict::unknown(UnknownReason::Other, ambiguous)),
    };
    let mut findings = Findings::new(KINDS);
    for read in &links.reads {
        if let Source::ThinAir { why, by } = &read.source {
            findings.add("thin_air", || {
                let reader = &operations[read.by];
                let violation = Anomaly::UnexpectedValue.seen(format!(
                    "{} read {} in key {}, {why}",
                    who(reader),
                    read.value,
                    read.key
                ));
                Case::new(
                    violation,
                    by.iter().map(|by| &operations[*by]).chain([reader]),
                )
            });
        }
    }
    let effects = links.effects();
    match Clocks::compute(&links, &effects, meter)? {
        Order::Cycle(cycle) => findings.add("cyclic", || {
            let steps: Vec<String> = cycle.iter().map(|at| who(&operations[*at])).collect();
            let violation = Anomaly::CausalCycle
                .seen(format!("{}, and back to the first", steps.join(", then ")));
            Case::new(violation, cycle.iter().map(|at| &operations[*at]))
        }),
        Order::Clocks(clocks) => {
            for read in &links.reads {
                meter.work(1 + links.sessions)?;
                compare(operations, (&links, &effects), &clocks, read, &mut findings);
            }
        }
    }
    let reads = links.reads.len();
    let verdict = findings.verdict(|| match reads {
        0 => Verdict::too_little_data("nothing was read"),
        _ => Verdict::valid(),
    });
    Ok(verdict
        .with("reads", reads)
        .with("operations_linked", links.linked())
        .with("processes", links.sessions))
}

/// Searches the causal past of a read for a write that it should have returned instead.
fn compare<'a>(
    operations: &'a [Operation<'a>],
    (links, effects): (&Links<'a>, &Effects),
    clocks: &Clocks,
    read: &links::Read<'a>,
    findings: &mut Findings,
) {
    let superseding_write = |wrote: Option<usize>| {
        links.writes_of(read.key).find_map(|writes| {
            // Only the session's last write in the causal past of the read matters: if any of its writes supersedes the
            // value that was read, this one does.
            let known = clocks.known(read.by, writes.session);
            let last = writes.last_within(known)?;
            let supersedes = wrote.is_none_or(|wrote| wrote != last && clocks.causes(wrote, last));
            supersedes.then_some(last)
        })
    };
    let reader = &operations[read.by];
    let describe = |mut violation: Violation, chains: &[(usize, usize)]| {
        let mut steps: Vec<usize> = Vec::new();
        for (cause, effect) in chains {
            steps.extend(chain(effects, *cause, *effect));
        }
        let between: Vec<usize> = steps
            .iter()
            .copied()
            .filter(|at| chains.iter().all(|(from, to)| at != from && at != to))
            .collect();
        violation.description += &format_path(operations, &between);
        Case::new(violation, steps.iter().map(|at| &operations[*at]))
    };
    match read.source {
        Source::ThinAir { .. } => {}
        Source::Initial => {
            if let Some(last) = superseding_write(None) {
                findings.add("forgotten", || {
                    let violation = Anomaly::CausalityViolation.seen(format!(
                        "{} read nil in key {}, but the write of {} causally precedes the read",
                        who(reader),
                        read.key,
                        who(&operations[last])
                    ));
                    describe(violation, &[(last, read.by)])
                });
            }
        }
        Source::Write(wrote) => {
            if let Some(last) = superseding_write(Some(wrote)) {
                findings.add("overwritten", || {
                    let violation = Anomaly::CausalityViolation.seen(format!("{} read {} in key {}, written by {}, but {} overwrote that value and causally precedes the \
                         read",
                        who(reader),
                        read.value,
                        read.key,
                        who(&operations[wrote]),
                        who(&operations[last])));
                    describe(violation, &[(wrote, last), (last, read.by)])
                });
            }
        }
    }
}

/// Returns a shortest causal path between two operations, including both ends.
fn chain(effects: &Effects, cause: usize, effect: usize) -> Vec<usize> {
    let path = graph::shortest(effects, cause as u32, effect as u32);
    let path = path.into_iter().map(|(at, _)| at as usize);
    path.chain([effect]).collect()
}

/// Formats the intermediate steps of a causal path.
fn format_path(operations: &[Operation<'_>], between: &[usize]) -> String {
    const MAX_NAMED: usize = 6;
    let named = between.iter().take(MAX_NAMED);
    let steps: Vec<String> = named.map(|at| who(&operations[*at])).collect();
    match between.len() {
        0 => String::new(),
        1..=MAX_NAMED => format!(", via {}", steps.join(", ")),
        n => format!(", via {} and {} more", steps.join(", "), n - MAX_NAMED),
    }
}

impl Links<'_> {
    fn linked(&self) -> usize {
        self.session_of.iter().flatten().count()
    }
}

fn is_nil(value: &Value) -> bool {
    *value == Value::Nil
}
