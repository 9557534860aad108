//! Resolves the workload names of a spec to generators and checkers.

use crate::exit::{Failure, Result};
use checker::{Checker, History, Key, Op, store::BLOCK};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use systems::System;
use workloads::{Workload, keys::LEDGER};

/// Combines the named workloads into one.
pub fn by_names(names: &[String]) -> Result<Box<dyn Workload>> {
    workloads::by_name(&names.join("+"))
        .map_err(|error| Failure::usage(format!("workloads: {error}")))
}

/// Rejects a workload that needs an operation which the system does not support. The error names both.
pub fn check_served(names: &[String], system: &dyn System) -> Result<()> {
    for name in names {
        let ops = sample_operations(name)?;
        if let Some(op) = ops.iter().find(|op| !system.supports(op)) {
            let advice = match op {
                Op::Cas { .. } if name.starts_with("register") => {
                    "use `register:cas=0`, which has none"
                }
                _ => "remove it, or choose another system",
            };
            return Err(Failure::usage(format!(
                "workloads: {name}: system {} does not support the `{}` operations of this workload; {advice}",
                system.name(),
                op.name()
            )));
        }
    }
    Ok(())
}

/// Returns operations of each kind that a workload sends. Finding them takes a simulation, and a sweep validates thousands of specs.
fn sample_operations(name: &str) -> Result<Arc<[Op]>> {
    static KNOWN: Mutex<BTreeMap<String, Arc<[Op]>>> = Mutex::new(BTreeMap::new());
    let mut known = KNOWN.lock();
    if !known.contains_key(name) {
        let workload = by_names(&[name.to_owned()])?;
        known.insert(
            name.to_owned(),
            workloads::simulate::operations(workload.as_ref()).into(),
        );
    }
    Ok(known[name].clone())
}

/// Returns the default workloads that a system supports, using variants that avoid unsupported operations. If it
/// supports none, returns for each supported data type the workload with the weakest ordering requirements.
pub fn defaults_for(system: &dyn System) -> Vec<String> {
    let preferred = [&["register", "register:cas=0"][..], &["ledger"]];
    let fallbacks = [
        &["list-append", "rw-register", "unique-ids"][..],
        &["total-queue"],
        &["set-full"],
        &["counter-bounds"],
        &["mutex"],
    ];
    let supported = |choices: &[&[&str]]| -> Vec<String> {
        let supported = choices.iter().filter_map(|forms| {
            let mut forms = forms.iter().map(|name| (*name).to_owned());
            forms.find(|name| check_served(std::slice::from_ref(name), system).is_ok())
        });
        supported.collect()
    };
    let mut found = supported(&preferred);
    if found.iter().any(|name| name == "ledger") {
        found.extend(supported(&[&["batches"]]));
    }
    if found.is_empty() {
        supported(&fallbacks)
    } else {
        found
    }
}

/// Returns whether a system supports the workload that deletes keys.
pub(crate) fn can_delete(system: &dyn System) -> bool {
    check_served(&["churn".to_owned()], system).is_ok()
}

/// Returns the checkers for a history of these workloads.
pub fn checkers(names: &[String]) -> Result<Vec<Box<dyn Checker>>> {
    let mut checkers = by_names(names)?.checkers();
    checkers.push(Box::new(checker::stats::Stats));
    Ok(checkers)
}

/// Returns the ledger metrics from which the RPO is computed. The result is empty for a run without a ledger.
pub fn ledgers(names: &[String], history: &History) -> Vec<results::LedgerMetrics> {
    // `--workload transfers+ledger` arrives as a single string.
    let mut names = names.iter().flat_map(|names| names.split('+'));
    if !names.any(|name| name.split(':').next() == Some("ledger")) {
        return Vec::new();
    }
    let ledger = checker::ledger::Ledger::new().grouped(workloads::ledger::ledger_of);
    // Other workloads also append to lists, but their own checkers cover those.
    let is_ledger_key = |key: &Key| matches!(key, Key::Int(key) if key / BLOCK == LEDGER / BLOCK);
    let metrics = ledger.only(is_ledger_key).analyze(history).stats;
    vec![results::LedgerMetrics {
        name: "ledger".into(),
        acknowledged: metrics.acknowledged,
        lost: metrics.lost,
        lost_seconds: metrics.lost_seconds,
        lost_span_seconds: metrics.lost_span_seconds,
        unacknowledged: metrics.unacknowledged,
        unacknowledged_survived: metrics.unacknowledged_survived,
    }]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ledger_counts_however_it_was_joined_with_others() {
        let ledger_count = |names: &[&str]| {
            let names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
            ledgers(&names, &History::default()).len()
        };
        assert_eq!(ledger_count(&["register", "ledger"]), 1);
        assert_eq!(ledger_count(&["transfers+ledger"]), 1);
        assert_eq!(ledger_count(&["register+bank"]), 0);
    }

    #[test]
    fn the_default_workloads_are_those_that_the_system_supports() {
        let described = |operations: &str| {
            let directory = tempfile::tempdir().unwrap();
            let file = directory.path().join("a.yaml");
            let text = format!(
                "system: a\nport: 80\nserver: {{start: [sh]}}\nclient: {{program: [sh], operations: [{operations}]}}"
            );
            std::fs::write(&file, text).unwrap();
            let name = file.display().to_string();
            let system = systems::by_name(&name, systems::registry::Options::default());
            defaults_for(system.unwrap().as_ref())
        };
        assert_eq!(
            described("read, write, cas, append, list"),
            ["register", "ledger"]
        );
        assert_eq!(described("read, write"), ["register:cas=0"]);
        assert_eq!(described("enqueue, dequeue"), ["total-queue"]);
        assert_eq!(described("push, pop"), [""; 0]);
    }
}
