//! Groups a history's appends and reads by list.

use crate::history::{Event, Operation};
use crate::{History, Key, Op, Phase, Ret};
use std::collections::{BTreeMap, HashMap, HashSet};

/// One list of a history. Positions are those in [`History::events`].
#[derive(Debug, Default)]
pub struct List<'a> {
    pub appends: HashMap<i64, Append<'a>>,
    /// Successful reads in the order of their invocations.
    pub reads: Vec<Read<'a>>,
}

#[derive(Clone, Copy, Debug)]
pub struct Append<'a> {
    pub value: i64,
    pub invoked_at: usize,
    pub invocation: &'a Event,
    pub outcome: AppendOutcome<'a>,
}

#[derive(Clone, Copy, Debug)]
pub enum AppendOutcome<'a> {
    Acknowledged { at: usize, by: &'a Event },
    Failed,
    Unknown,
}

#[derive(Clone, Copy, Debug)]
pub struct Read<'a> {
    pub invoked_at: usize,
    pub completed_at: usize,
    pub event: &'a Event,
    pub items: &'a [i64],
    /// Whether the read was invoked after all appends in the history were invoked, and after the last acknowledged
    /// append to its own list.
    pub is_final: bool,
    /// Whether the read was invoked after the last nemesis event.
    pub after_faults: bool,
}

impl<'a> Append<'a> {
    pub fn acknowledged(&self) -> Option<(usize, &'a Event)> {
        match self.outcome {
            AppendOutcome::Acknowledged { at, by } => Some((at, by)),
            _ => None,
        }
    }
}

impl List<'_> {
    /// Returns the reads that determine the list's final contents, in order. Processes may query different servers, so
    /// each one's last read counts, unless a fault occurred between it and the last read overall.
    pub fn final_reads(&self) -> Vec<&Read<'_>> {
        let mut seen_processes = HashSet::new();
        let mut reads = Vec::new();
        for read in self.reads.iter().rev().filter(|read| read.is_final) {
            if (reads.is_empty() || read.after_faults) && seen_processes.insert(read.event.process)
            {
                reads.push(read);
            }
        }
        reads.reverse();
        reads
    }

    /// Returns the longest read that extends `last` and may have taken effect after it, or `last` itself. An append
    /// with an unknown outcome may take effect between the two.
    pub fn extended<'l>(&'l self, last: &'l Read<'l>) -> &'l Read<'l> {
        let later = self.reads.iter().filter(|read| {
            read.completed_at > last.invoked_at && read.items.starts_with(last.items)
        });
        later
            .chain([last])
            .max_by_key(|read| read.items.len())
            .unwrap_or(last)
    }
}

/// Collects the lists of a history. An error gives the reason why the history cannot be checked.
pub fn collect(
    history: &History,
    is_selected: fn(&Key) -> bool,
) -> Result<BTreeMap<&Key, List<'_>>, String> {
    let mut operations = history
        .operations()
        .map_err(|error| format!("not a history: {error}"))?;
    operations.retain(|operation| operation.op().key().is_some_and(is_selected));
    let last_fault = history.nemesis.iter().map(|event| event.index).max();
    let last_append = operations
        .iter()
        .rfind(|operation| matches!(operation.op(), Op::Append { .. }))
        .map(|operation| operation.invoked_at);
    let mut lists: BTreeMap<&Key, List<'_>> = BTreeMap::new();
    for operation in &operations {
        match operation.op() {
            Op::Append { key, value } => {
                let append = append(operation, *value);
                let known = lists.entry(key).or_default().appends.insert(*value, append);
                if let Some(first) = known {
                    return Err(format!(
                        "{value} is appended to key {key} twice (index {} and {}); values must be unique to detect losses",
                        first.invocation.index, operation.invocation.index
                    ));
                }
            }
            Op::List { key } => {
                let list = lists.entry(key).or_default();
                if let (Some(Ret::List(items)), Some(event), Some(completed_at)) = (
                    operation.ret(),
                    operation.completion,
                    operation.completed_at,
                ) {
                    list.reads.push(Read {
                        invoked_at: operation.invoked_at,
                        completed_at,
                        event,
                        items,
                        is_final: last_append.is_none_or(|last| operation.invoked_at > last),
                        after_faults: last_fault <= Some(operation.invocation.index),
                    });
                }
            }
            _ => {}
        }
    }
    for list in lists.values_mut() {
        let acknowledged = list.appends.values().filter_map(Append::acknowledged);
        let last = acknowledged.map(|(at, _)| at).max();
        for read in &mut list.reads {
            read.is_final &= last < Some(read.invoked_at);
        }
    }
    Ok(lists)
}

fn append<'a>(operation: &Operation<'a>, value: i64) -> Append<'a> {
    let outcome = match (operation.completion, operation.completed_at) {
        (Some(event), Some(at)) => match event.phase {
            Phase::Ok(_) => AppendOutcome::Acknowledged { at, by: event },
            Phase::Fail(_) => AppendOutcome::Failed,
            _ => AppendOutcome::Unknown,
        },
        _ => AppendOutcome::Unknown,
    };
    Append {
        value,
        invoked_at: operation.invoked_at,
        invocation: operation.invocation,
        outcome,
    }
}
