//! Detects Adya's G2 anomaly through predicate reads, like Jepsen's `adya` workload.
//!
//! A transaction queries the rows of its key by a predicate, and inserts a row only if it found none. If two such
//! transactions commit, each missed the other's row, which is a cycle of two anti-dependencies. The `insert` is
//! represented as a [`cas`](Op::Cas) from nil.

use crate::findings::{Case, Findings, examine, who};
use crate::registry::{Create, Definition, Reads};
use crate::violation::Anomaly;
use crate::{Budget, Checker, History, Op, Ret, Value, Verdict};
use rustc_hash::FxHashMap;

pub(super) static DEFINITION: Definition = Definition {
    name: "adya-g2",
    help: "insert a row unless a predicate read finds one for the key; at most one insert may succeed",
    property: "At most one of the conflicting inserts for each key succeeded.",
    reads: Reads::None,
    confirm: None,
    create: Create::Plain(|| Box::new(AdyaG2)),
};

/// Checks that at most one `insert` succeeds for each key.
#[derive(Clone, Copy, Debug, Default)]
pub struct AdyaG2;

impl Checker for AdyaG2 {
    fn name(&self) -> &'static str {
        DEFINITION.name
    }

    fn covers(&self, op: &Op, _ret: Option<&Ret>) -> bool {
        matches!(op, Op::Cas { from: Value::Nil, to, .. } if *to != Value::Nil)
    }

    fn compares_processes_in_time(&self) -> bool {
        false
    }

    fn check(&self, history: &History, budget: Budget) -> Verdict {
        examine(history, budget, |operations, meter| {
            let mut findings = Findings::new(&[("cycles", "conflicting inserts in total")]);
            let mut inserted = FxHashMap::default();
            for insert in operations
                .iter()
                .filter(|operation| operation.is_ok() && self.covers(operation.op(), None))
            {
                meter.work(1)?;
                if let Some(key) = insert.op().key()
                    && let Some(other) = inserted.insert(key, insert)
                {
                    findings.add("cycles", || {
                        let violation = Anomaly::AntiDependencyCycle.seen(format!(
                            "{} and {} both found no row for key {key}, and both inserted one",
                            who(other),
                            who(insert)
                        ));
                        Case::new(violation, [other, insert])
                    });
                }
            }
            let verdict = findings.verdict(|| {
                if inserted.is_empty() {
                    Verdict::too_little_data("no insert succeeded")
                } else {
                    Verdict::valid()
                }
            });
            Ok(verdict.with("keys", inserted.len()))
        })
    }
}
