//! Detects long forks: reads that observe writes in incompatible orders.
//!
//! One read sees a write to x but not a write to y, while another sees the write to y but not the write to x. Each is
//! legal alone, but no order of the two writes explains both. Snapshot isolation forbids this; parallel snapshot
//! isolation, where each site orders its own writes, allows it. A fork can also involve more reads: x without y, y
//! without z, and z without x.
//!
//! The checker handles write-once registers that start as nil, and operations that read several of them atomically. A
//! read follows the writes that it saw and precedes those that it missed, and the reads agree on an order of the writes
//! if and only if these constraints are acyclic. Reading a value that was never written is also a violation.

use crate::findings::registers::{check_written, is_fully_observed, observed, written};
use crate::findings::{Case, Findings, Precedence, examine, who};
use crate::history::Operation;
use crate::meter::{Exhausted, Meter};
use crate::registry::{Create, Definition, ReadShape, Reads};
use crate::verdict::{Budget, Checker, Verdict};
use crate::violation::Anomaly;
use crate::{History, Key, Op, Ret, UnknownReason, Value};
use std::collections::HashMap;

pub(super) static DEFINITION: Definition = Definition {
    name: "long-fork",
    help: "write-once registers; all multi-key reads must observe the writes in the same order",
    property: "No two reads see the same two writes in opposite orders.",
    reads: Reads::Returning(ReadShape::Registers),
    confirm: None,
    create: Create::Plain(|| Box::new(LongFork)),
};

/// The long fork checker. It is linear in the number of registers read.
#[derive(Clone, Copy, Debug, Default)]
pub struct LongFork;

/// A node of the precedence graph.
#[derive(Clone, Copy)]
enum ReadOrWrite<'a> {
    /// The write of a register.
    Write(&'a Key),
    Read(&'a Operation<'a>),
}

type Writers<'a> = HashMap<&'a Key, &'a Operation<'a>>;

impl Checker for LongFork {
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
        examine(history, budget, check_reads)
    }
}

fn check_reads(operations: &[Operation<'_>], meter: &mut Meter) -> Result<Verdict, Exhausted> {
    let mut writers = Writers::new();
    for operation in operations.iter().filter(|o| o.failure().is_none()) {
        for (key, _) in written(operation.op()) {
            let first = *writers.entry(key).or_insert(operation);
            if !std::ptr::eq(first, operation) {
                return Ok(Verdict::unknown(
                    UnknownReason::Other,
                    format!(
                        "key {key} is written more than once, by {} and by {}; this model requires each key to be written only once",
                        who(first),
                        who(operation)
                    ),
                ));
            }
        }
    }
    let (mut order, mut items) = (Precedence::default(), Vec::new());
    let mut writes: HashMap<&Key, u32> = HashMap::new();
    let mut reads = 0u64;
    let mut findings =
        Findings::new(&[("forks", "long forks"), ("unexpected", "unexpected values")]);
    for operation in operations {
        let observed = observed(operation);
        meter.work(1 + observed.len())?;
        for &(key, value) in observed.iter().filter(|(_, value)| **value != Value::Nil) {
            check_written(
                operation,
                (key, value),
                writers.get(key).copied(),
                &mut findings,
            );
        }
        if observed.len() < 2 {
            continue;
        }
        reads += 1;
        let read = order.node();
        items.push(ReadOrWrite::Read(operation));
        for (key, value) in observed {
            let write = *writes.entry(key).or_insert_with(|| {
                items.push(ReadOrWrite::Write(key));
                order.node()
            });
            match value {
                Value::Nil => order.before(read, write),
                _ => order.before(write, read),
            }
        }
    }
    if let Some(cycle) = order.find_cycle(meter)? {
        let mut cycle: Vec<ReadOrWrite<'_>> =
            cycle.iter().map(|node| items[*node as usize]).collect();
        // Start the cycle at the write that its first read saw.
        if let Some(ReadOrWrite::Read(_)) = cycle.first() {
            cycle.rotate_right(1);
        }
        findings.add("forks", || describe_cycle(&cycle, &writers));
    }
    let verdict = findings.verdict(|| match reads {
        0 => Verdict::too_little_data("no operation read several registers at once"),
        _ => Verdict::valid(),
    });
    Ok(verdict.with("reads", reads))
}

/// Describes a cycle, in which each write is followed by a read that saw it, and each read by a write that it missed.
fn describe_cycle<'a>(cycle: &[ReadOrWrite<'a>], writers: &Writers<'a>) -> Case {
    let writer = |key| match writers.get(key) {
        Some(writer) => format!("written by {}", who(writer)),
        None => "never written".to_owned(),
    };
    let mut named = Vec::new();
    let mut texts = Vec::new();
    for (at, item) in cycle.iter().enumerate() {
        let next = |steps: usize| cycle[(at + steps) % cycle.len()];
        if let (ReadOrWrite::Write(x), ReadOrWrite::Read(read), ReadOrWrite::Write(y)) =
            (*item, next(1), next(2))
        {
            let reader = who(read);
            texts.push(format!(
                "{reader} saw key {x} ({}) but not yet key {y}",
                writer(x)
            ));
            named.extend(writers.get(x).copied());
            named.push(read);
        }
    }
    Case::new(Anomaly::LongFork.seen(texts.join(", and ")), named)
}
