//! Checks that [`generate`](Op::Generate) never returns the same id twice for a key.
//!
//! Operations with an unknown outcome returned no id, so they are irrelevant. The order of ids is not checked; see
//! [`Monotonic`](crate::checks::monotonic::Monotonic) for values that must increase.

use crate::explain::claims;
use crate::findings::{Case, Findings, examine, who};
use crate::history::Operation;
use crate::registry::{Create, Definition, Reads};
use crate::verdict::{Budget, Checker, Verdict};
use crate::violation::Anomaly;
use crate::{History, Key, Op, Ret, Value};
use serde_json::json;
use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, HashMap};

pub(super) static DEFINITION: Definition = Definition {
    name: "unique-ids",
    help: "generate; no id may be returned twice",
    property: "No ID was issued twice.",
    reads: Reads::None,
    confirm: Some(claims::duplicate_id),
    create: Create::Plain(|| Box::new(UniqueIds)),
};

/// Checks the `generate` operations of a history, in linear time.
#[derive(Clone, Copy, Debug, Default)]
pub struct UniqueIds;

impl Checker for UniqueIds {
    fn name(&self) -> &'static str {
        DEFINITION.name
    }

    fn covers(&self, op: &Op, ret: Option<&Ret>) -> bool {
        // Nil is not an id.
        matches!(op, Op::Generate { .. }) && ret != Some(&Ret::Value(Value::Nil))
    }

    fn compares_processes_in_time(&self) -> bool {
        false
    }

    fn check(&self, history: &History, budget: Budget) -> Verdict {
        examine(history, budget, |operations, meter| {
            let mut findings = Findings::new(&[("duplicated", "duplicate ids")]);
            let mut generated_by: HashMap<(&Key, &Value), &Operation<'_>> = HashMap::new();
            let mut ranges: BTreeMap<&Key, (&Value, &Value)> = BTreeMap::new();
            let (mut requested, mut generated) = (0u64, 0u64);
            for operation in operations {
                meter.work(1)?;
                let Op::Generate { key } = operation.op() else {
                    continue;
                };
                requested += 1;
                let Some(Ret::Value(id)) = operation.ret() else {
                    continue;
                };
                generated += 1;
                let range = ranges.entry(key).or_insert((id, id));
                *range = (range.0.min(id), range.1.max(id));
                match generated_by.entry((key, id)) {
                    Entry::Vacant(entry) => {
                        entry.insert(operation);
                    }
                    Entry::Occupied(entry) => findings.add("duplicated", || {
                        let first = *entry.get();
                        Case::new(
                            Anomaly::DuplicateId.seen(format!(
                                "{id} was generated twice for key {key}, by {} and by {}",
                                who(first),
                                who(operation)
                            )),
                            [first, operation],
                        )
                    }),
                }
            }
            let ranges: Vec<_> = ranges
                .iter()
                .map(|(key, (low, high))| json!({"key": key, "lowest": low, "highest": high}))
                .collect();
            let verdict = findings.verdict(|| match generated {
                0 => Verdict::too_little_data("no id was generated"),
                _ => Verdict::valid(),
            });
            Ok(verdict
                .with("asked", requested)
                .with("given", generated)
                .with("ranges", ranges))
        })
    }
}
