//! The check `integrity`: the store's own check of its data passes on every server after each recovery.

use super::events::{Event, EventKind, Finding};
use crate::run::checks::suspect::{self, Fault};
use checker::{UnknownReason, Verdict};
use nemesis::Context;
use std::collections::BTreeMap;
use systems::System;
use systems::durability::Integrity;
use testbed::NodeId;

pub const CHECK: &str = "integrity";

pub fn is_available(system: &dyn System) -> bool {
    system
        .storage()
        .is_some_and(|storage| storage.has_integrity_check())
}

/// Checks one server, whose data were intact at `last_good`. Returns `None` if the store has no check.
pub async fn run(ctx: &Context, id: &NodeId, last_good: u64) -> Option<EventKind> {
    let storage = ctx
        .system
        .storage()
        .filter(|storage| storage.has_integrity_check())?;
    let node = id.to_string();
    Some(match storage.check_integrity(id).await {
        Ok(Integrity::Damaged(output)) => EventKind::IntegrityFailed(Finding {
            node,
            symptom: "damaged".into(),
            description: "fails its own integrity check".into(),
            error: Some(output),
            last_good,
            first_bad: ctx.clock.now(),
        }),
        Ok(_) => EventKind::IntegrityPassed { node },
        Err(error) => EventKind::IntegrityUnknown {
            node,
            error: error.to_string(),
        },
    })
}

/// The verdict is unknown unless the last check of every server has passed.
pub fn verdict(events: &[Event], faults: &[Fault]) -> Verdict {
    let (mut passed, mut unchecked) = (0, BTreeMap::new());
    for event in events {
        match &event.kind {
            EventKind::IntegrityFailed(finding) => {
                let output = finding.error.as_deref().unwrap_or_default();
                let after =
                    suspect::fault_before(faults, finding).map(|fault| format!(" after {fault}"));
                return Verdict::invalid(format!(
                    "Integrity check failed{}: {output}",
                    after.unwrap_or_default()
                ))
                .with("output", output);
            }
            EventKind::IntegrityPassed { node } => {
                passed += 1;
                unchecked.remove(node);
            }
            EventKind::IntegrityUnknown { node, error } => drop(unchecked.insert(node, error)),
            _ => {}
        }
    }
    match unchecked.into_values().next() {
        Some(error) => Verdict::unknown(
            UnknownReason::Other,
            format!("the check gave no result: {error}"),
        ),
        None if passed == 0 => {
            Verdict::too_little_data("the check never ran, because the servers had not recovered")
        }
        None => Verdict::valid().with("passed", passed),
    }
}
