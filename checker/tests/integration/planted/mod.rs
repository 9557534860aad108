//! Tests that a single violation among twenty clients is found, at any position, with little more work than a valid
//! history needs.

use checker::generate::{self, Kind, Planted};
use checker::{Budget, History, Validity, Verdict, check_all, checkers_for};
use serde_json::Value as Json;
use std::collections::BTreeMap;

const OPERATIONS: usize = 400;

/// The kinds of history whose valid instances need little search, each with the number of distinct values (0 makes
/// every value unique).
const SHAPES: [(Kind, usize); 19] = [
    (Kind::Register, 0),
    (Kind::Register, 5),
    (Kind::CasRegister, 0),
    (Kind::CasRegister, 5),
    (Kind::KeyValue, 0),
    (Kind::Mutex, 0),
    (Kind::FencedLock, 0),
    (Kind::Semaphore(2), 0),
    (Kind::Counter, 0),
    (Kind::Counter, 5),
    (Kind::Set, 0),
    (Kind::FifoQueue, 0),
    (Kind::Log, 0),
    (Kind::Ledger, 0),
    (Kind::ListAppend, 0),
    (Kind::RwRegister, 0),
    (Kind::Bank, 0),
    (Kind::UniqueIds, 0),
    (Kind::Set, 1),
];

fn history(kind: Kind, values: usize, planted: Option<(Planted, usize)>) -> Option<History> {
    let parameters = generate::History {
        model: kind,
        operations: OPERATIONS,
        processes: 20,
        values,
        planted: planted.map(|(planted, _)| planted),
        seed: 5,
        ..generate::History::default()
    };
    let mut events = Vec::new();
    let after = planted.map_or(0, |(_, after)| after);
    let generated = parameters.stream_planting_after(after, |event| events.push(event));
    generated.ok()?;
    Some(History {
        header: Some(parameters.header()),
        events,
        ..History::default()
    })
}

fn check_history(kind: Kind, history: &History) -> BTreeMap<String, Verdict> {
    let checkers = checkers_for(&kind.to_string()).unwrap();
    let budget = Budget {
        memory: 64 << 20,
        ..Budget::default()
    };
    let mut verdicts = check_all(history, &checkers, budget);
    verdicts.remove("stats");
    verdicts
}

fn configurations(verdict: &Verdict) -> u64 {
    let details = verdict.details();
    let known = details.get("configurations");
    known.and_then(Json::as_u64).unwrap_or_default()
}

#[test]
fn an_early_violation_is_found_with_little_work() {
    let found = count_found(&[OPERATIONS / 20]);
    assert!(found > 33, "{found}");
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_a_violation_is_found_with_little_work_wherever_it_is() {
    let found = count_found(&[OPERATIONS / 20, OPERATIONS / 2, OPERATIONS]);
    assert!(found > 100, "{found}");
}

/// Plants each kind of violation after each of these numbers of operations. Panics at one that is missed, or takes much work.
fn count_found(positions: &[usize]) -> usize {
    let mut found = 0;
    for (kind, values) in SHAPES {
        let baseline = check_history(kind, &history(kind, values, None).unwrap());
        let baseline = baseline.values().next().unwrap();
        assert_eq!(
            baseline.valid,
            Validity::Valid,
            "{kind} {values}: {}",
            baseline.reason
        );
        for planted in kind.plantable() {
            // The state of these two models keeps growing, and unoptimized builds copy it slowly.
            let positions = match kind {
                Kind::Set | Kind::Counter => &positions[..1],
                _ => positions,
            };
            for &after in positions {
                let case = format!("{kind} with {values} values, {planted} after {after}");
                let Some(invalid) = history(kind, values, Some((*planted, after))) else {
                    continue;
                };
                let verdicts = check_history(kind, &invalid);
                let verdict = verdicts.values().next().unwrap();
                assert_eq!(
                    verdict.valid,
                    Validity::Invalid,
                    "{case}: {}",
                    verdict.reason
                );
                let max_configurations = 2 * configurations(baseline) + 40 * OPERATIONS as u64;
                assert!(
                    configurations(verdict) < max_configurations,
                    "{case}: {}",
                    configurations(verdict)
                );
                found += 1;
            }
        }
    }
    found
}
