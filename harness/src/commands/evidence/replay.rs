//! What `replay.py` needs to repeat a run without this program.

use super::Case;
use crate::campaigns::shrink::search::invalid_checks;
use checker::Phase;
use checker::history::faults::{FaultRecord, Step};
use checker::history::jsonl::single;
use serde_json::{Value, json};

/// The content of `replay.json`, or why the script can't repeat this run.
pub fn plan(case: &Case) -> Result<Value, String> {
    let spec = &case.stored.spec;
    let at_point = |fault: &FaultRecord| fault.proof.contains_key("point");
    if spec
        .schedule
        .iter()
        .any(|fault| fault.details.when_file().is_some())
        || case.faults.iter().any(at_point)
    {
        return Err("the script cannot stop a server at a file operation; that needs shakedown's faulty disk".into());
    }
    let store = case.description.filter(|store| store.maelstrom.is_none());
    let store =
        store.ok_or("the script needs a description of the store's servers and requests")?;
    let description: Value =
        serde_yaml::from_str(&store.text).map_err(|error| error.to_string())?;
    let has = |field: &&str| {
        description
            .get(field)
            .or(description["server"].get(field))
            .is_some()
    };
    if ["image", "root"].iter().any(has) {
        return Err("the script starts no images".into());
    }
    let mut asks = store.server.ready.0.iter().chain(&store.server.form);
    if asks.any(|ask| !ask.command.is_empty() || !ask.client.is_empty())
        || store.shares_folder()
        || !store.server.jar.is_empty()
    {
        return Err("the script can't start this store".into());
    }
    if let Some(other) = case
        .faults
        .iter()
        .find(|fault| !["kill", "pause"].contains(&&*fault.kind) && !fault.is_exit())
    {
        return Err(format!("the script has no fault `{}`", other.kind));
    }
    let mut workloads = spec.workloads.iter().flat_map(|names| names.split('+'));
    if let Some(other) =
        workloads.find(|name| !matches!(name.split(':').next(), Some("register" | "ledger")))
    {
        return Err(format!("the script does not judge the workload `{other}`"));
    }
    if !invalid_checks(&case.results)
        .iter()
        .any(|check| check == "ledger" || check == "linearizable")
    {
        return Err("the script does not look for this kind of violation".into());
    }
    if spec.background.is_some() || spec.upkeep == Some(true) {
        return Err("the script has no background writes and no upkeep".into());
    }
    let invoked = case
        .history
        .events
        .iter()
        .filter(|event| event.phase == Phase::Invoke);
    let requests = invoked.map(|event| {
        let asked: Value =
            serde_json::from_str(&format!("{{{}}}", single::asked(&event.op))).unwrap_or_default();
        json!([
            event.time as f64 / 1e9,
            case.thread(event.process),
            case.node(event.process),
            asked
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
    let beside = case
        .stored
        .files
        .iter()
        .find_map(|file| file.copy.as_ref()?.parent()?.to_str());
    Ok(json!({
        "description": description,
        "beside": beside.unwrap_or("nodes"),
        "settings": case.settings,
        "nodes": case.stored.run.nodes,
        "deadline": spec.deadline.0.as_secs_f64(),
        "requests": Vec::from_iter(requests),
        "faults": Vec::from_iter(faults),
    }))
}
