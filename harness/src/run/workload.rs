//! The workloads of a run, by the names in its spec.

use crate::exit::{Failure, Result};
use checker::{Checker, History, Key, store::BLOCK};
use systems::System;
use workloads::{Workload, keys::LEDGER};

/// All named workloads as one.
pub fn by_names(names: &[String]) -> Result<Box<dyn Workload>> {
    workloads::by_name(&names.join("+"))
        .map_err(|error| Failure::usage(format!("workloads: {error}")))
}

/// A workload that the system can't serve is refused by name, with the operation that it lacks.
pub fn check_served(names: &[String], system: &dyn System) -> Result<()> {
    for name in names {
        let workload = by_names(std::slice::from_ref(name))?;
        let ops = workloads::simulate::operations(workload.as_ref());
        if let Some(op) = ops.iter().find(|op| !system.supports(op)) {
            return Err(Failure::usage(format!(
                "workloads: {name}: system {} has no {} like this one's; leave it out, or choose another system",
                system.name(),
                op.name()
            )));
        }
    }
    Ok(())
}

/// Of the usual workloads, those that a system can serve, without operations that it lacks. For one that can serve none of
/// them, whatever else it can: each kind of operation by the workload that asks the least of its order.
pub fn usual(system: &dyn System) -> Vec<String> {
    let usual = [&["register", "register:cas=0"][..], &["ledger"]];
    let others = [
        &["list-append", "rw-register", "unique-ids"][..],
        &["total-queue"],
        &["set-full"],
        &["counter-bounds"],
        &["mutex"],
    ];
    let served = |choices: &[&[&str]]| -> Vec<String> {
        let served = choices.iter().filter_map(|forms| {
            let mut forms = forms.iter().map(|name| (*name).to_owned());
            forms.find(|name| check_served(std::slice::from_ref(name), system).is_ok())
        });
        served.collect()
    };
    let found = served(&usual);
    match found.is_empty() {
        true => served(&others),
        false => found,
    }
}

/// What judges a history of these workloads.
pub fn checkers(names: &[String]) -> Result<Vec<Box<dyn Checker>>> {
    let mut checkers = by_names(names)?.checkers();
    checkers.push(Box::new(checker::stats::Stats));
    Ok(checkers)
}

/// The figures behind the RPO; none for a run without a ledger.
pub fn ledgers(names: &[String], history: &History) -> Vec<results::LedgerFigures> {
    // `--workload transfers+ledger` is one text.
    let mut names = names.iter().flat_map(|names| names.split('+'));
    if !names.any(|name| name.split(':').next() == Some("ledger")) {
        return Vec::new();
    }
    let ledger = checker::ledger::Ledger::new().grouped(workloads::ledger::ledger_of);
    // Other workloads append to lists too, and their own checks tell of those.
    let own = |key: &Key| matches!(key, Key::Int(key) if key / BLOCK == LEDGER / BLOCK);
    let figures = ledger.only(own).judge(history).figures;
    vec![results::LedgerFigures {
        name: "ledger".into(),
        acknowledged: figures.acknowledged,
        lost: figures.lost,
        lost_seconds: figures.lost_seconds,
        lost_span_seconds: figures.lost_span_seconds,
        unacknowledged: figures.unacknowledged,
        unacknowledged_survived: figures.unacknowledged_survived,
    }]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ledger_counts_however_it_was_joined_with_others() {
        let kept = |names: &[&str]| {
            let names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
            ledgers(&names, &History::default()).len()
        };
        assert_eq!(kept(&["register", "ledger"]), 1);
        assert_eq!(kept(&["transfers+ledger"]), 1);
        assert_eq!(kept(&["register+bank"]), 0);
    }

    #[test]
    fn a_system_is_given_what_it_can_serve() {
        let described = |operations: &str| {
            let folder = tempfile::tempdir().unwrap();
            let file = folder.path().join("a.yaml");
            let text = format!(
                "system: a\nport: 80\nserver: {{start: [sh]}}\nclient: {{program: [sh], operations: [{operations}]}}"
            );
            std::fs::write(&file, text).unwrap();
            let name = file.display().to_string();
            let system = systems::by_name(&name, systems::registry::Options::default());
            usual(system.unwrap().as_ref())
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
