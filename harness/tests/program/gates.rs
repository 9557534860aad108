//! Tests that a command neither passes what it has not judged, nor ignores what it was asked.

use crate::disk::{INVALID, VALID};
use crate::fixtures::{self, Project, of_c75d68da};

const UNKNOWN: i32 = 2;
const USAGE: i32 = 254;

fn project() -> Project {
    Project::new(fixtures::copy_c75d68da_to)
}

#[test]
fn a_comparison_fails_for_a_violation_and_is_unknown_if_it_judged_nothing() {
    let project = project();
    let (valid, invalid) = (of_c75d68da::RUN, of_c75d68da::FINDING);
    project.run(
        &format!("compare {valid} {invalid} --fail-on-regression"),
        INVALID,
    );
    project.run(
        &format!("compare {invalid} {valid} --fail-on-regression"),
        UNKNOWN,
    );
    project.run(
        &format!("compare {valid} {valid} --fail-on-regression"),
        UNKNOWN,
    );
    project.run(&format!("compare {valid} {invalid}"), INVALID);
    project.run(&format!("compare {invalid} {valid}"), VALID);
}

#[test]
fn each_repeat_of_a_test_keeps_its_page() {
    let project = project();
    let test =
        "test --system null --nemesis none --time 1s --quiet-period 0s --min-ops 1 --prefill 0B";
    project.run(
        &format!("{test} --seed 7 --repeats 2 --html page.html -q"),
        VALID,
    );
    assert_ne!(project.read("page-7.html"), project.read("page-8.html"));
}

#[test]
fn a_tuning_is_not_resumed_with_another_fault() {
    let project = project();
    project.run(
        &format!("tune {} --resume --for 1s --after lag", of_c75d68da::TUNING),
        USAGE,
    );
}
