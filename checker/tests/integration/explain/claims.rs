//! Violations from checkers that do not search are confirmed from their definitions, without false positives.

use crate::notation;
use checker::History;
use checker::explain::claims::{confirm, confirm_list_violation};

/// Builds a history of sequential operations.
fn history(operations: &[&str]) -> History {
    let lines = (0..).step_by(2).zip(operations);
    let lines = lines.map(|(ms, operation)| format!("{ms} 0 {operation}\n"));
    notation::history(&lines.collect::<String>())
}

fn claim(checker: &str, operations: &[&str]) -> Option<String> {
    let history = history(operations);
    let operations = history.operations().unwrap();
    confirm(checker, &operations, &operations)
}

#[test]
fn a_lost_element_is_confirmed_unless_it_was_removed_or_reappears() {
    let set = |operations: &[&str]| claim("set-full", operations);
    let lost = ["add 1 1", "add 1 2", "list 1 = 2"];
    assert!(set(&lost).unwrap().starts_with("1 was acknowledged"));
    assert_eq!(set(&[&lost[..], &["remove 1 1"]].concat()), None);
    assert_eq!(set(&[&lost[..], &["list 1 = 1,2"]].concat()), None);
    assert_eq!(set(&["list 1", "invoke add 1 1", "info timeout"]), None);
}

#[test]
fn duplicate_and_never_added_elements_are_confirmed() {
    let set = |operations: &[&str]| claim("set-full", operations);
    let twice = set(&["add 1 1", "list 1 = 1,1"]);
    assert_eq!(twice.unwrap(), "a read returned 1 twice");
    assert!(set(&["invoke add 1 1", "fail refused", "list 1 = 1"]).is_some());
    assert!(set(&["list 1 = 1", "add 1 1"]).is_some());
    assert_eq!(set(&["add 1 1", "list 1 = 1"]), None);
}

#[test]
fn totals_of_the_same_accounts_are_compared() {
    let bank = |operations: &[&str]| claim("bank", operations);
    assert_eq!(
        bank(&["read-all 1,2 = 50,50", "read-all 1,2 = 45,50"]).unwrap(),
        "two reads of the same accounts add up to 100 and to 95"
    );
    assert_eq!(
        bank(&["read-all 1,2 = 50,50", "read-all 1,2 = 45,55"]),
        None
    );
    assert_eq!(
        bank(&["read-all 1,2 = -5,105"]).unwrap(),
        "account 1 holds -5"
    );
}

#[test]
fn duplicate_ids_duplicate_dequeues_and_non_monotonic_reads_are_confirmed() {
    let ids = |operations: &[&str]| claim("unique-ids", operations);
    assert!(ids(&["generate 1 = 7", "generate 1 = 7"]).is_some());
    assert_eq!(ids(&["generate 1 = 7", "generate 1 = 8"]), None);

    let queue = |operations: &[&str]| claim("total-queue", operations);
    let twice = queue(&["enqueue 1 1", "dequeue 1 = 1", "dequeue 1 = 1"]);
    assert_eq!(twice.unwrap(), "1 was dequeued 2 times but enqueued once");
    assert_eq!(queue(&["enqueue 1 1", "dequeue 1 = 1"]), None);

    let reads = |operations: &[&str]| claim("monotonic", operations);
    assert!(reads(&["read 1 = 2", "read 1 = 1"]).is_some());
    assert_eq!(reads(&["read 1 = 2", "read 1 = 2"]), None);
}

#[test]
fn a_counter_read_outside_its_bounds_is_confirmed() {
    let counter = |operations: &[&str]| claim("counter-bounds", operations);
    assert!(counter(&["add 1 2", "read 1 = 1"]).is_some());
    assert!(counter(&["add 1 2", "read 1 = 3"]).is_some());
    assert_eq!(counter(&["add 1 2", "read 1 = 2"]), None);
    assert_eq!(
        counter(&["read 1 = 0", "invoke add 1 2", "info timeout"]),
        None
    );
    assert_eq!(claim("no-such-checker", &[]), None);
}

#[test]
fn list_violations_are_confirmed_without_trying_all_orders() {
    let confirm_list = |operations: &[&str]| {
        let history = history(operations);
        let operations = history.operations().unwrap();
        confirm_list_violation(&operations, &operations)
    };
    assert_eq!(
        confirm_list(&["append 1 1", "append 1 2", "list 1 = 1,2"]),
        None
    );
    for wrong in ["2,1", "2", "1,2,2", "1,2,3"] {
        let read = format!("list 1 = {wrong}");
        assert!(
            confirm_list(&["append 1 1", "append 1 2", &read]).is_some(),
            "{wrong}"
        );
    }
    // 1 is appended twice, so its position proves nothing.
    assert_eq!(
        confirm_list(&["append 1 1", "append 1 2", "append 1 1", "list 1 = 1,2,1"]),
        None
    );
    assert_eq!(confirm_list(&["append 1 1", "read 1 = 5"]), None);
}
