//! Builds the files with which `replay.py` repeats a run without shakedown.
//!
//! The script either repeats the recorded requests and faults at their times, or follows a [`schedule`] or a [`scenario`]
//! under a load of its own.

mod scenario;
mod schedule;
mod unsupported;

use super::Case;
use crate::investigate::shrink::search::invalid_checks;
use checker::Phase;
use checker::history::faults::Step;
use checker::history::jsonl::single;
use nemesis::FaultKind;
use serde_json::{Value, json};

const CANNOT_START: &str = "the script can't start this store";

/// Returns the names and contents of the script's files, or why it cannot repeat this run.
pub(super) fn files(case: &Case) -> Result<Vec<(&'static str, String)>, String> {
    let description = description(case)?;
    let durability = case
        .results
        .checks
        .get(crate::run::checks::durability::CHECK);
    if durability.is_some_and(crate::run::checks::durability::has_permitted_losses) {
        return Err("the script cannot tell the losses that the store declares from others".into());
    }
    let mut files = vec![("replay.py", include_str!("replay.py").to_owned())];
    let mut plan = match schedule::spec(case)? {
        Some(spec) => {
            files.push(("crashes.py", include_str!("crashes.py").to_owned()));
            files.push(("tracer.py", include_str!("tracer.py").to_owned()));
            files.push(("functions.py", include_str!("functions.py").to_owned()));
            if spec.scenario_entry().is_some() {
                files.push(("scenario.py", include_str!("scenario.py").to_owned()));
                files.push(("network.py", include_str!("network.py").to_owned()));
                scenario::plan(case, &spec, &description)?
            } else {
                schedule::plan(case, &spec, &description)?
            }
        }
        None => recorded(case)?,
    };
    let adjacent = case.home.as_ref().and_then(|home| home.copy.to_str());
    let settings = case.settings.iter();
    plan["description"] = description;
    plan["beside"] = adjacent.unwrap_or("nodes").into();
    plan["settings"] = settings
        .map(|(name, value)| (name, case.portable(value)))
        .collect();
    plan["local_settings"] = case
        .local_settings()
        .map(|(name, _)| name.as_str())
        .collect();
    plan["private_files"] = case.withheld_files().into();
    plan["nodes"] = json!(case.stored.run.nodes);
    plan["deadline"] = case.stored.spec.deadline.0.as_secs_f64().into();
    files.push(("replay.json", plan.to_string()));
    Ok(files)
}

/// Returns the description of the store, if the script can start it.
fn description(case: &Case) -> Result<Value, String> {
    let store = case
        .description
        .filter(|store| store.maelstrom.is_none() && !store.is_library());
    let store =
        store.ok_or("the script needs a description of the store's servers and requests")?;
    if store.has_bucket() {
        return Err("the script cannot serve a bucket".into());
    }
    let description = store.to_json().map_err(|error| error.to_string())?;
    let has = |field: &&str| {
        description
            .get(field)
            .or(description["server"].get(field))
            .is_some()
    };
    if ["image", "root"].iter().any(has) {
        return Err("the script cannot start container images".into());
    }
    if store.has_shared_settings() || store.server.in_order.is_some() {
        return Err(
            "the script supports none of `tls`, `auth`, `headers`, `port-step` and `in-order`"
                .into(),
        );
    }
    let sections = ["server", "operations", "local-reads"];
    if let Some(feature) = sections
        .iter()
        .find_map(|section| unsupported::feature(&description[section]))
    {
        return Err(format!("the script does not support `{feature}`"));
    }
    let mut operations = description["operations"].as_object().into_iter().flatten();
    if operations.any(|(_, requests)| requests.is_array()) {
        return Err("the script sends only one request for each operation".into());
    }
    if store.client.is_some() && !store.operations.is_empty() {
        return Err("the script uses either `operations` or a client program, not both".into());
    }
    let is_prepared_java = !store.server.jar.is_empty() && !store.server.prepare.is_empty();
    if store.uses_shared_dir() || is_prepared_java {
        return Err(CANNOT_START.into());
    }
    Ok(description)
}

/// Returns the requests and faults of the run, with their times.
fn recorded(case: &Case) -> Result<Value, String> {
    let spec = &case.stored.spec;
    let servers = case.description.iter().map(|store| &store.server);
    let mut steps = servers.flat_map(|server| server.ready.0.iter().chain(&server.bootstrap.0));
    if steps.any(|step| !step.command.is_empty() || !step.client.is_empty()) {
        return Err(CANNOT_START.into());
    }
    if (case.faults.iter()).any(|fault| fault.proof.contains_key("point")) {
        return Err("the script needs a schedule to stop a server at a file operation".into());
    }
    if let Some(other) = case
        .faults
        .iter()
        .find(|fault| !matches!(fault.kind, FaultKind::Kill | FaultKind::Pause) && !fault.is_exit())
    {
        return Err(format!(
            "the script does not support the fault `{}`",
            other.kind
        ));
    }
    let mut workloads = spec.workloads.iter().flat_map(|names| names.split('+'));
    if let Some(other) = workloads.find(|name| {
        !matches!(
            name.split(':').next(),
            Some("register" | "ledger" | "batches")
        )
    }) {
        return Err(format!("the script cannot check the workload `{other}`"));
    }
    if !invalid_checks(&case.results)
        .iter()
        .any(|check| check == "ledger" || check == "linearizable")
    {
        return Err("the script does not look for this kind of violation".into());
    }
    if spec.background.is_some() || spec.maintenance == Some(true) {
        return Err("the script supports neither background writes nor maintenance tasks".into());
    }
    if let Some((name, _)) = spec.conditions().first() {
        return Err(format!("the script cannot recreate the {name} of this run"));
    }
    let invoked = case
        .history
        .events
        .iter()
        // The script leaves out the batches, whose lists no other workload uses.
        .filter(|event| event.phase == Phase::Invoke && event.op.key().is_some());
    let requests = invoked.map(|event| {
        let request: Value =
            serde_json::from_str(&format!("{{{}}}", single::encode_request(&event.op)))
                .unwrap_or_default();
        json!([
            event.time as f64 / 1e9,
            case.thread(event.process),
            case.node(event.process),
            request
        ])
    });
    let faults = case
        .faults
        .iter()
        .filter(|fault| matches!(fault.step, Step::Effective | Step::Heal));
    let faults = faults.map(|fault| {
        json!([
            fault.time as f64 / 1e9,
            fault.kind,
            fault.step,
            fault.targets
        ])
    });
    Ok(json!({"requests": Vec::from_iter(requests), "faults": Vec::from_iter(faults)}))
}
