//! Long histories fit in the default budget, and an exhausted budget gives an unknown verdict with a reason.

use crate::notation;
use checker::{Budget, Validity, check_all, checkers_for};
use std::fmt::Write;
use std::time::Duration;

const MODELS: &str =
    "set-full+bank+unique-ids+counter-bounds+total-queue+monotonic+long-fork+causal+causal-reverse";

fn mixed_history(rounds: i64) -> checker::History {
    let mut script = String::new();
    for n in 0..rounds {
        let (process, key, sum) = (n % 5, 1_000 + n, n + 1);
        let operations = [
            format!("add 1 {n}"),
            "add 2 1".to_owned(),
            format!("read 2 = {sum}"),
            format!("generate 3 = {n}"),
            format!("enqueue 4 {n}"),
            format!("dequeue 4 = {n}"),
            format!("write {key} {n}"),
            format!("read-all {key},{} = {n},-", key + 1),
        ];
        for (at, operation) in (8 * n..).zip(operations) {
            writeln!(script, "{} {process} {operation}", 2 * at).unwrap();
        }
    }
    let all: Vec<String> = (0..rounds).map(|n| n.to_string()).collect();
    writeln!(script, "{} 0 list 1 = {}", 16 * rounds, all.join(",")).unwrap();
    notation::history(&script)
}

#[test]
fn an_exhausted_budget_makes_every_checker_unknown_with_a_reason() {
    let history = mixed_history(50);
    let checkers = checkers_for(MODELS).unwrap();
    let no_time = Budget {
        time: Duration::ZERO,
        ..Budget::default()
    };
    let no_memory = Budget {
        memory: 100,
        ..Budget::default()
    };
    for (budget, phrase) in [(no_time, "time ran out"), (no_memory, "memory ran out")] {
        for (name, verdict) in check_all(&history, &checkers, budget) {
            if name == "stats" {
                continue;
            }
            assert_eq!(verdict.valid, Validity::Unknown, "{name}");
            assert!(
                verdict.reason.contains(phrase),
                "{name}: {}",
                verdict.reason
            );
        }
    }
}

#[test]
fn all_checkers_finish_320_000_events_within_the_default_budget() {
    let history = mixed_history(20_000);
    let checkers = checkers_for(MODELS).unwrap();
    for (name, verdict) in check_all(&history, &checkers, Budget::default()) {
        // `causal` rejects the counter's reads, whose values were never written. This only asserts that every check
        // finishes.
        assert!(
            !verdict.reason.contains("ran out"),
            "{name}: {}",
            verdict.reason
        );
    }
}
