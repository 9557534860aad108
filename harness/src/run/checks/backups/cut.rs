//! Decides whether the contents of a restored backup are a consistent cut of the history.
//!
//! They are one if some moment between the start and the end of the backup divides the writes: all that were acknowledged before
//! it are included, and none that was invoked after it. So each included write sets a lower bound for that moment, and each
//! acknowledged write that is missing sets an upper bound. Writes of unknown outcome may be missing.
//!
//! A list shows exactly which appends it includes. A register shows its last write; the writes that began after that one was
//! acknowledged are missing. Keys that any other kind of operation has changed are not compared.

use checker::history::Operation;
use checker::{Key, Op, Phase, Ret, Value};
use itertools::Itertools;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// Maximum number of lists, and of registers, that are compared.
const MAX_LISTS: usize = 2_048;
const MAX_REGISTERS: usize = 256;
/// Writes to registers leave no trace when they are lost, so those within this time of a lost append are taken to be lost too.
const LOSS_MARGIN: u64 = 1_000_000_000;

/// The writes of a history that have not failed, by key.
#[derive(Default)]
pub struct Writes {
    lists: BTreeMap<Key, Vec<Write>>,
    registers: BTreeMap<Key, Vec<Write>>,
}

#[derive(Clone)]
struct Write {
    value: Value,
    invoked: u64,
    acknowledged: Option<u64>,
}

/// The acknowledged appends that a restore has lost.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Loss {
    pub writes: u64,
    /// Time from the acknowledgement of the first lost append until the loss.
    pub seconds: f64,
}

/// A write that bounds the moment of the cut.
#[derive(Clone)]
struct Bound<'a> {
    time: u64,
    key: &'a Key,
    value: &'a Value,
}

/// What the contents of a backup include and lack.
#[derive(Default)]
pub struct Cut<'a> {
    /// For each key: the included write that was invoked last, and the missing one that was acknowledged first.
    bounds: Vec<(Option<Bound<'a>>, Option<Bound<'a>>)>,
    /// The acknowledgement times of all missing appends.
    missing_appends: Vec<u64>,
    /// Describes contents that no point in the history can explain.
    impossible: Option<String>,
}

impl Writes {
    pub fn new(operations: &[Operation<'_>]) -> Self {
        let (mut writes, mut others) = (Self::default(), BTreeSet::new());
        for operation in operations {
            let (objects, key, value) = match &operation.invocation.op {
                Op::Append { key, value } => (&mut writes.lists, key, Value::Int(*value)),
                Op::Write { key, value } | Op::Cas { key, to: value, .. } => {
                    (&mut writes.registers, key, value.clone())
                }
                op if op.is_read_only() => continue,
                Op::Transfer { from, to, .. } => {
                    others.extend([from, to]);
                    continue;
                }
                Op::Txn { ops } => {
                    use checker::Mop::{Append, Read, Write};
                    others.extend(
                        ops.iter()
                            .map(|(Read { key } | Write { key, .. } | Append { key, .. })| key),
                    );
                    continue;
                }
                op => {
                    others.extend(op.key());
                    continue;
                }
            };
            let key_writes = objects.entry(key.clone()).or_default();
            if !matches!(
                operation.completion.map(|event| &event.phase),
                Some(Phase::Fail(_))
            ) {
                let acknowledged = operation.completion.filter(|_| operation.is_ok());
                key_writes.push(Write {
                    value,
                    invoked: operation.invocation.time,
                    acknowledged: acknowledged.map(|event| event.time),
                });
            }
        }
        for (objects, max) in [
            (&mut writes.lists, MAX_LISTS),
            (&mut writes.registers, MAX_REGISTERS),
        ] {
            objects.retain(|key, _| !others.contains(key));
            let (step, mut positions) = (objects.len().div_ceil(max), 0..);
            objects.retain(|_, _| {
                positions
                    .next()
                    .is_some_and(|position| position % step == 0)
            });
        }
        writes
    }

    /// Returns a copy in which the writes acknowledged in these intervals have an unknown outcome, because they may
    /// have been lost.
    pub fn after_losses(&self, intervals: &[Range<u64>]) -> Self {
        let mut writes = Self {
            lists: self.lists.clone(),
            registers: self.registers.clone(),
        };
        for write in writes
            .lists
            .values_mut()
            .chain(writes.registers.values_mut())
            .flatten()
        {
            write
                .acknowledged
                .take_if(|time| intervals.iter().any(|lost| lost.contains(time)));
        }
        writes
    }

    /// Returns the times around the appends that the running cluster has lost by itself since `since`, as in a failover of an
    /// asynchronous store. The checks of the history report those; a backup is not to blame for them or their neighbors.
    pub fn lost_by_cluster(&self, operations: &[Operation<'_>], since: u64) -> Vec<Range<u64>> {
        let mut last_reads = BTreeMap::new();
        for operation in operations {
            let result = operation.completion.map(|event| &event.phase);
            if let (Op::List { key }, Some(Phase::Ok(Ret::List(elements)))) =
                (&operation.invocation.op, result)
            {
                last_reads.insert(key, (operation.invocation.time, elements));
            }
        }
        let mut lost = Vec::new();
        for (key, (read_at, elements)) in last_reads {
            let elements = BTreeSet::from_iter(elements.iter().copied().map(Value::Int));
            let missing = self
                .lists
                .get(key)
                .into_iter()
                .flatten()
                .filter(|append| !elements.contains(&append.value));
            lost.extend(missing.filter_map(|append| {
                append
                    .acknowledged
                    .filter(|time| (since..read_at).contains(time))
            }));
        }
        let around = lost
            .into_iter()
            .sorted()
            .map(|time| time.saturating_sub(LOSS_MARGIN)..time + LOSS_MARGIN);
        around
            .coalesce(|a, b| {
                if b.start <= a.end {
                    Ok(a.start..b.end)
                } else {
                    Err((a, b))
                }
            })
            .collect()
    }

    /// Returns the reads that show what a backup contains.
    pub fn reads(&self) -> Vec<Op> {
        let lists = self.lists.keys().map(|key| Op::List { key: key.clone() });
        lists
            .chain(
                self.registers
                    .keys()
                    .map(|key| Op::Read { key: key.clone() }),
            )
            .collect()
    }

    /// Compares the results of [`Self::reads`] with the writes.
    pub fn cut<'a>(&'a self, contents: &[(Op, Ret)]) -> Cut<'a> {
        let mut cut = Cut::default();
        for (read, result) in contents {
            let added = match (read, result) {
                (Op::List { key }, Ret::List(elements)) => self
                    .lists
                    .get_key_value(key)
                    .map(|(key, appends)| cut.add_list(key, appends, elements)),
                (Op::Read { key }, Ret::Value(value)) => self
                    .registers
                    .get_key_value(key)
                    .map(|(key, writes)| cut.add_register(key, writes, value)),
                _ => None,
            };
            cut.impossible = cut.impossible.or(added.and_then(Result::err));
        }
        cut
    }
}

impl Write {
    fn included<'a>(&'a self, key: &'a Key) -> Bound<'a> {
        Bound {
            time: self.invoked,
            key,
            value: &self.value,
        }
    }

    fn missing<'a>(&'a self, key: &'a Key) -> Option<Bound<'a>> {
        Some(Bound {
            time: self.acknowledged?,
            key,
            value: &self.value,
        })
    }
}

impl<'a> Cut<'a> {
    fn add_list(
        &mut self,
        key: &'a Key,
        appends: &'a [Write],
        elements: &[i64],
    ) -> Result<(), String> {
        let mut rest = BTreeMap::from_iter(appends.iter().map(|append| (&append.value, append)));
        let mut last: Option<Bound<'a>> = None;
        for element in elements {
            let Some(append) = rest.remove(&Value::Int(*element)) else {
                let is_duplicate = elements.iter().filter(|other| *other == element).count() > 1;
                let how = if is_duplicate {
                    "twice"
                } else {
                    "although no such append can have happened"
                };
                return Err(format!("has {element} in list {key} {how}"));
            };
            match &last {
                Some(last) if append.acknowledged.is_some_and(|time| time < last.time) => {
                    return Err(format!(
                        "has {element} in list {key} after {}, which was appended later",
                        last.value
                    ));
                }
                Some(last) if last.time >= append.invoked => {}
                _ => last = Some(append.included(key)),
            }
        }
        let missing = Vec::from_iter(rest.into_values().filter_map(|append| append.missing(key)));
        self.missing_appends
            .extend(missing.iter().map(|append| append.time));
        self.bounds
            .push((last, missing.into_iter().min_by_key(|append| append.time)));
        Ok(())
    }

    fn add_register(
        &mut self,
        key: &'a Key,
        writes: &'a [Write],
        value: &Value,
    ) -> Result<(), String> {
        // If several writes have this value, each bound comes from the most permissive one.
        let sources = writes
            .iter()
            .filter(|write| write.value == *value)
            .collect_vec();
        let first = sources
            .iter()
            .map(|write| write.included(key))
            .min_by_key(|write| write.time);
        let last_acknowledged_at = sources
            .iter()
            .map(|write| write.acknowledged.unwrap_or(u64::MAX))
            .max();
        let is_unwritten = *value == Value::Nil || *value == checker::store::initial_value(key);
        if first.is_none() && !is_unwritten {
            return Err(format!(
                "has {value} in register {key}, although no such write can have happened"
            ));
        }
        let later = writes
            .iter()
            .filter(|write| last_acknowledged_at.is_none_or(|time| write.invoked > time));
        let missing = later
            .filter_map(|write| write.missing(key))
            .min_by_key(|write| write.time);
        self.bounds.push((first.filter(|_| !is_unwritten), missing));
        Ok(())
    }

    /// Returns what is wrong with a backup that was taken during `period`, as a verb phrase such as "lacks a write
    /// ...".
    pub fn violation(&self, period: Range<u64>, is_point_in_time: bool) -> Option<String> {
        let included = self
            .bounds
            .iter()
            .filter_map(|(included, _)| included.clone())
            .max_by_key(|write| write.time);
        let missing = self
            .bounds
            .iter()
            .filter_map(|(_, missing)| missing.clone())
            .min_by_key(|write| write.time);
        if let Some(first) = missing.as_ref().filter(|write| write.time < period.start) {
            let count = self
                .missing_appends
                .iter()
                .filter(|time| **time < period.start)
                .count();
            let writes = if count > 1 {
                format!("at least {count} writes that were")
            } else {
                "a write that was".into()
            };
            return Some(format!(
                "lacks {writes} acknowledged before it began, such as {} at {}",
                first.name(),
                seconds(first.time)
            ));
        }
        if let Some(last) = included.as_ref().filter(|write| write.time > period.end) {
            return Some(format!(
                "has {}, which was only written at {}, after it had finished",
                last.name(),
                seconds(last.time)
            ));
        }
        let global_bounds = [(included, missing)];
        let mut pairs = if is_point_in_time {
            global_bounds.iter()
        } else {
            self.bounds.iter()
        };
        let torn = pairs.find_map(|pair| match pair {
            (Some(included), Some(missing)) if missing.time < included.time => Some(format!(
                "is not a consistent cut: it has {}, which was invoked at {}, but lacks {}, which had been acknowledged at {}",
                included.name(),
                seconds(included.time),
                missing.name(),
                seconds(missing.time)
            )),
            _ => None,
        });
        self.impossible.clone().or(torn)
    }

    /// Returns the appends that are lost if the cluster is destroyed at `time` and these contents are restored.
    pub fn loss(&self, time: u64, restore_began: u64) -> Loss {
        let lost = || {
            self.missing_appends
                .iter()
                .filter(|acknowledged| **acknowledged < restore_began)
        };
        Loss {
            writes: lost().count() as u64,
            seconds: lost()
                .min()
                .map_or(0.0, |first| time.saturating_sub(*first) as f64 / 1e9),
        }
    }
}

impl Bound<'_> {
    fn name(&self) -> String {
        format!("{} of key {}", self.value, self.key)
    }
}

fn seconds(time: u64) -> String {
    format!("{:.3} s", time as f64 / 1e9)
}

#[cfg(test)]
mod tests;
