//! The part of `replay.json` that `scenario.py` follows: the steps of a scenario, with its includes and repetitions expanded.

use super::super::Case;
use crate::explore::FINDING_SCENARIO;
use crate::investigate::shrink::search::invalid_checks;
use crate::run::checks::recovery::STATUS_CHECK;
use crate::spec::{self, TestSpec};
use nemesis::FaultKind;
use nemesis::scenario::Scenario;
use serde_json::{Value, json};

const NETWORK_FAULTS: [FaultKind; 3] = [FaultKind::Partition, FaultKind::Hold, FaultKind::SlowLink];
const PROCESS_FAULTS: [FaultKind; 4] = [
    FaultKind::Kill,
    FaultKind::PowerLoss,
    FaultKind::Pause,
    FaultKind::Transfer,
];
const READ_CHECK: &str = "linearizable";

pub(super) fn plan(case: &Case, spec: &TestSpec, description: &Value) -> Result<Value, String> {
    let mut copies = [FINDING_SCENARIO, spec::scenario::STORED]
        .map(|name| case.directory.join(name))
        .into_iter();
    let scenario = match copies.find(|path| path.exists()) {
        Some(path) => spec::scenario::read(&path).map(Some),
        None => spec.scenario(),
    };
    let scenario = scenario.map_err(|error| error.to_string())?;
    let scenario = scenario.ok_or("the run has no scenario")?;
    let mut plan = super::schedule::load(case, spec, description, &[READ_CHECK, STATUS_CHECK])?;
    if !spec.traffic.is_empty() {
        return Err("the script sends no traffic".into());
    }
    let (invalid, kinds) = (invalid_checks(&case.results), scenario.kinds());
    plan["scenario"] = steps(&scenario.to_yaml())?.into();
    plan["has_network_faults"] = NETWORK_FAULTS
        .iter()
        .any(|kind| kinds.contains(kind))
        .into();
    // Not every store promises these two.
    plan["checks_reads"] = (invalid.contains(READ_CHECK) || invalid.contains("ledger")).into();
    plan["checks_terms"] = invalid.contains(STATUS_CHECK).into();
    plan["retained_entries"] = json!(description["server"]["retained-entries"].as_u64());
    Ok(plan)
}

/// Returns the expanded steps of a scenario's file.
fn steps(yaml: &str) -> Result<Vec<Value>, String> {
    let file: Value = serde_yaml::from_str(yaml).map_err(|error| error.to_string())?;
    expand(&file["steps"])
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn expand(block: &Value) -> Result<Vec<Value>, String> {
    let unsupported =
        |what: &str, name: &str| Err(format!("the script does not support the {what} `{name}`"));
    let mut expanded = Vec::new();
    for step in items(block) {
        let (name, fields) = match step.as_object().and_then(|step| step.iter().next()) {
            Some((name, fields)) => (name.as_str(), fields),
            None => (step.as_str().unwrap_or_default(), &Value::Null),
        };
        match name {
            "needs" if items(fields).any(|need| need == "bucket") => {
                return unsupported("requirement", "bucket");
            }
            "needs" | "situation" => {}
            "hold-requests" | "random-fault" | "scheduled" => return unsupported("step", name),
            "stop" if fields.get("set").or(fields.get("release")).is_some() => {
                return Err("the script changes neither settings nor releases".into());
            }
            "task" if fields.get("at_stop").or(fields.get("pair")).is_some() => {
                return Err(
                    "the script neither starts a task with a stop, nor chooses one by its target"
                        .into(),
                );
            }
            "inject" if fields["phase"] == "shutdown" => return unsupported("phase", "shutdown"),
            "inject" if fields["functions"] == true => {
                return Err("the script only stops at a function that is named".into());
            }
            "include" => {
                let mut files = Scenario::built_in_files().iter();
                let (_, yaml) = files
                    .find(|(name, _)| fields == name)
                    .ok_or("an included scenario is unknown")?;
                expanded.extend(steps(yaml)?);
            }
            "try" => expanded.extend(expand(fields).unwrap_or_default()),
            "repeat" => {
                let times = fields["times"].as_u64().unwrap_or_default() as usize;
                expanded.extend(std::iter::repeat_n(expand(&fields["steps"])?, times).flatten());
            }
            "choose" => {
                let alternatives: Result<Vec<_>, _> = items(fields).map(expand).collect();
                expanded.push(json!({"choose": alternatives?}));
            }
            _ => {
                let mut supported = NETWORK_FAULTS.iter().chain(&PROCESS_FAULTS);
                if let Some(kind) = fields["kind"].as_str()
                    && !supported.any(|supported| supported.name() == kind)
                {
                    return unsupported("fault", kind);
                }
                let planned = items(&fields["hits"]).map(|hit| &hit["action"]);
                let mut actions = planned
                    .chain(items(&fields["actions"]))
                    .filter_map(Value::as_str);
                if let Some(action) = actions.find(|action| action.ends_with("-link")) {
                    return unsupported("action", action);
                }
                expanded.push(json!({name: fields}));
            }
        }
    }
    Ok(expanded)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_script_follows_all_built_in_scenarios_but_those_that_the_manual_lists() {
        let refused = Scenario::built_in().filter(|scenario| steps(&scenario.to_yaml()).is_err());
        let mut refused = Vec::from_iter(refused.map(Scenario::name));
        refused.sort_unstable();
        assert_eq!(
            refused,
            [
                "disaster",
                "hold-upload",
                "late-request",
                "late-snapshot",
                "membership",
                "other-fault",
                "race",
                "rare-race",
                "reconfigure",
                "rejoin",
                "request-error",
                "resize",
                "restore",
                "rolling-upgrade",
                "shutdown",
                "slow-successor",
                "takeover",
                "task-joining",
                "task-restarts"
            ]
        );
    }

    #[test]
    fn repetitions_are_expanded_and_proofs_left_out() {
        let yaml = "steps: [{needs: [leader]}, {repeat: {times: 2, steps: [verify]}}]";
        assert_eq!(steps(yaml).unwrap(), vec![json!({"verify": null}); 2]);
    }
}
