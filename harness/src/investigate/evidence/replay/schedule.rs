//! The part of `replay.json` that `crashes.py` follows: a schedule with crash points or power losses.

use super::super::Case;
use crate::explore::{FINDING_SPEC, TIMED_SPEC};
use crate::investigate::shrink::search::invalid_checks;
use crate::spec::TestSpec;
use nemesis::{FaultKind, ScheduledFault, Target};
use serde_json::{Value, json};
use std::time::Duration;

/// The checks whose violations the script can detect.
const CHECKS: [&str; 4] = ["ledger", "replicas", "recovery", "crashes"];
/// Time for a server to catch up, in addition to the time that it may take to start.
const CATCH_UP_TIME: Duration = Duration::from_secs(30);

/// Returns the spec whose schedule or scenario the script should follow, unless the recorded requests and faults can be repeated by time.
pub(super) fn spec(case: &Case) -> Result<Option<TestSpec>, String> {
    // The findings of earlier releases have their schedule in the second file.
    let stored = [TIMED_SPEC, FINDING_SPEC].into_iter().find_map(|name| {
        let text = std::fs::read_to_string(case.directory.join(name)).ok()?;
        Some(TestSpec::parse(&text, name).map_err(|error| error.to_string()))
    });
    let spec = stored
        .transpose()?
        .unwrap_or_else(|| case.stored.spec.clone());
    if spec.scenario_entry().is_some() {
        return Ok(Some(spec));
    }
    let needs_tracer =
        |fault: &ScheduledFault| fault.kind == FaultKind::PowerLoss || fault.is_at_point();
    Ok(spec.schedule.iter().any(needs_tracer).then_some(spec))
}

pub(super) fn plan(case: &Case, spec: &TestSpec, description: &Value) -> Result<Value, String> {
    if let Some(why) = spec.schedule.iter().find_map(why_unsupported) {
        return Err(why);
    }
    let mut plan = load(case, spec, description, &[])?;
    plan["schedule"] = json!(spec.schedule);
    Ok(plan)
}

/// Returns the script's own load and timeout, if it can detect the violation with them. It also knows `more_checks`.
pub(super) fn load(
    case: &Case,
    spec: &TestSpec,
    description: &Value,
    more_checks: &[&str],
) -> Result<Value, String> {
    let is_reduced = (case.finding.as_ref()).is_some_and(|merged| merged.finding.is_reproduced);
    if let Some(level) = spec.filesystem.filter(|_| is_reduced) {
        return Err(format!(
            "the script cannot undo directory operations, as the file system `{}` does",
            level.name()
        ));
    }
    let has = |operation: &str| {
        let client_operations = description["client"]["operations"].as_array();
        description["operations"].get(operation).is_some()
            || client_operations.is_some_and(|names| names.contains(&operation.into()))
    };
    if !has("append") || !has("list") {
        return Err("the script needs the operations `append` and `list`".into());
    }
    let invalid = invalid_checks(&case.results);
    if !CHECKS
        .iter()
        .chain(more_checks)
        .any(|check| invalid.contains(*check))
    {
        return Err("the script does not look for this kind of violation".into());
    }
    let start_time = case
        .description
        .and_then(|store| store.server.startup_timeout);
    let background =
        (spec.background.as_ref()).filter(|background| background.rate > 0 && has("write"));
    Ok(json!({
        "rate": spec.rate.max(1),
        "background": background.map(|writes| json!({"rate": writes.rate, "bytes": writes.value.0})),
        "recovery_timeout": (CATCH_UP_TIME + start_time.map_or(Duration::ZERO, |time| time.0)).as_secs(),
    }))
}

fn why_unsupported(fault: &ScheduledFault) -> Option<String> {
    let (kind, at_point) = (fault.kind, fault.is_at_point());
    let is_supported = match kind {
        FaultKind::Kill | FaultKind::PowerLoss => true,
        FaultKind::Pause | FaultKind::Transfer => !at_point,
        FaultKind::DiskError | FaultKind::DiskFull | FaultKind::DiskSlow => at_point,
        _ => false,
    };
    if !is_supported {
        Some(format!(
            "the script does not support this form of the fault `{kind}`"
        ))
    } else if matches!(
        fault.target,
        Target::Minority | Target::Majority | Target::Helper(..)
    ) {
        Some(format!(
            "the script does not support the target `{}`",
            fault.target
        ))
    } else if fault.details.when.is_some() && !at_point || !fault.settings.is_empty() {
        Some("the script neither waits for a status nor changes settings".into())
    } else {
        None
    }
}
