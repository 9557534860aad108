//! The durability checker: acknowledged writes must survive. It also provides the data for the RPO.
//!
//! Clients append unique numbers to lists, and read the lists after the system has recovered. A *final* read is one
//! that was invoked after every append in the history. The longest final read of each list is compared with the
//! outcomes that the clients observed:
//!
//! - An acknowledged append must appear exactly once. It is *lost* if no final read contains it. A read that misses an
//!   element that another one contains is *stale*.
//! - An append that was acknowledged before another was invoked must precede it.
//! - An append with an unknown outcome may be absent, or appear anywhere after the appends that preceded it, because it
//!   may take effect late.
//! - A failed append must not appear, nor a number that was never appended.
//!
//! Lists only grow, so every read during the run must be a prefix of the final list, must contain every append
//! acknowledged before it was invoked, and must be at least as long as every read that completed before it began.
//!
//! `lists` groups the operations by list, `analysis` compares them, and this file builds the verdict.

mod analysis;
mod lists;

use crate::explain::claims;
use crate::registry::{Create, Definition, ReadShape, Reads};
use crate::verdict::{Budget, Checker, LostAppend, Verdict};
use crate::violation::Violation;
use crate::{History, Key, Op, Ret, UnknownReason};
use serde::Serialize;

pub(super) static DEFINITION: Definition = Definition {
    name: "ledger",
    help: "append and list; every acknowledged append must be in the final list, once and in order",
    property: "Each client appended 1, 2, 3, ... to its own lists. The final reads contain every acknowledged \
        number exactly once and in order, and no number that was never written.",
    reads: Reads::Returning(ReadShape::List),
    confirm: Some(claims::wrong_elements),
    create: Create::Plain(|| Box::new(Ledger::new())),
};

/// Maximum number of offending operations to list for each kind of violation.
const MAX_LISTED: usize = 5;

/// Checks the `append` and `list` operations of a history.
#[derive(Clone, Copy, Debug)]
pub struct Ledger {
    group: fn(&Key) -> Key,
    wanted: fn(&Key) -> bool,
}

/// Durability statistics. Counts refer to appends unless stated otherwise.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct LedgerStats {
    pub ledgers: u64,
    pub lists: u64,
    /// Lists without a successful final read, which cannot be checked.
    pub unread_lists: u64,
    pub acknowledged: u64,
    /// Appends that were acknowledged but are missing from the final reads.
    pub lost: u64,
    /// The longest interval of acknowledged work lost from one ledger. It extends from the last surviving
    /// acknowledgement before the loss (or the ledger's first append) to the last lost acknowledgement.
    pub lost_seconds: f64,
    /// The time from the first to the last lost acknowledgement, across all ledgers. For a single loss this is a lower
    /// bound that does not depend on the rate of acknowledgements.
    pub lost_span_seconds: f64,
    /// Appends with an unknown outcome. `unacknowledged_survived` counts those of them that took effect.
    pub unacknowledged: u64,
    pub unacknowledged_survived: u64,
    /// Appends that were reported as failed but took effect.
    pub failed_survived: u64,
    /// Extra occurrences of elements that appear more than once.
    pub duplicated: u64,
    /// Appends that appear after an append that began later.
    pub out_of_order: u64,
    /// Numbers that were read before they were appended to the list, or were never appended.
    pub phantom: u64,
    /// Reads that miss an element that had already been acknowledged or read.
    pub stale_reads: u64,
    /// Reads that are not a prefix of the final list.
    pub contradicted_reads: u64,
}

/// The result of a durability check: statistics and violations.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct LedgerReport {
    /// Statistics about the acknowledged and lost writes.
    pub stats: LedgerStats,
    /// One sentence for each kind of violation with its first cases, most severe first.
    pub violations: Vec<String>,
    /// Event indices of the operations involved in the first violation.
    pub operations: Vec<u64>,
    /// The first lost appends, in acknowledgement order.
    pub lost: Vec<LostAppend>,
    /// The reason why some or all of the history could not be checked.
    pub unknown: Option<String>,
}

impl Default for Ledger {
    fn default() -> Self {
        Self::new()
    }
}

impl Ledger {
    /// Creates a checker that treats each list as a separate ledger.
    pub fn new() -> Self {
        Self {
            group: Key::clone,
            wanted: |_| true,
        }
    }

    /// Treats lists that `group` maps to the same key as one ledger, so that lost time is measured across them.
    pub fn grouped(self, group: fn(&Key) -> Key) -> Self {
        Self { group, ..self }
    }

    /// Restricts the check to the lists for which `wanted` returns true.
    pub fn only(self, wanted: fn(&Key) -> bool) -> Self {
        Self { wanted, ..self }
    }

    /// Checks a history and returns typed results. [`check`](Checker::check) converts them to a verdict.
    pub fn analyze(&self, history: &History) -> LedgerReport {
        self.examine(history).0
    }

    /// Returns the report and its most severe violation.
    fn examine(&self, history: &History) -> (LedgerReport, Option<Violation>) {
        match lists::collect(history, self.wanted) {
            Ok(lists) => analysis::analyze(&lists, self.group),
            Err(reason) => {
                let report = LedgerReport {
                    unknown: Some(reason),
                    ..LedgerReport::default()
                };
                (report, None)
            }
        }
    }
}

impl Checker for Ledger {
    fn name(&self) -> &'static str {
        DEFINITION.name
    }

    fn covers(&self, op: &Op, _ret: Option<&Ret>) -> bool {
        matches!(op, Op::Append { .. } | Op::List { .. })
    }

    /// Ignores the budget: apart from sorting, the check is linear in the length of the history.
    fn check(&self, history: &History, _budget: Budget) -> Verdict {
        let (result, worst) = self.examine(history);
        let mut verdict = match (worst, result.unknown) {
            (Some(worst), _) => worst.verdict().with_operations(result.operations),
            // The history is no ledger, so it was not analyzed.
            (None, Some(reason)) if lists::collect(history, self.wanted).is_err() => {
                Verdict::unknown(UnknownReason::Other, reason)
            }
            (None, Some(reason)) => Verdict::too_little_data(reason),
            (None, None) => Verdict::valid(),
        };
        let stats = result.stats;
        verdict.witness.lost_appends = result.lost;
        verdict.counts.lists = Some(stats.lists);
        verdict.counts.unread_lists = Some(stats.unread_lists);
        verdict.counts.acknowledged = Some(stats.acknowledged);
        verdict.counts.lost = Some(stats.lost);
        if let Ok(serde_json::Value::Object(stats)) = serde_json::to_value(stats) {
            for (name, value) in stats {
                verdict = verdict.with(&name, value);
            }
        }
        if !result.violations.is_empty() {
            verdict = verdict.with("violations", result.violations);
        }
        verdict
    }
}
