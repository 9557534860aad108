//! Tests that the report of a long run with many faults stays small.

use crate::long;
use crate::specimen;
use results::{measure, plots, report};

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_the_page_of_a_long_run_with_many_faults_is_under_three_megabytes() {
    let mut short = specimen::recorded();
    // A tenth of the clients suffices, because the size of the page depends on bins and faults, not on operations.
    short
        .history
        .events
        .retain(|event| event.process.0 % 10 == 0);
    let recorded = long::repeated(&short, 10);
    let results = measure(&recorded);
    let plots = plots::draw(&recorded, &results);
    assert_eq!(results.faults.len(), 50);
    assert_eq!(plots.recovery.len(), 50);
    assert!(
        plots.series.ok.len() <= 301,
        "{} bins",
        plots.series.ok.len()
    );
    let page = report::render(&results, &plots, "seed: 7\n");
    assert!(page.len() < 3_000_000, "{} bytes", page.len());
    // Each repetition has the same recoveries as the short run.
    assert_eq!(results.rto.due, 30);
    assert_eq!(results.rto.all.first_success.n, 30);
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_with_many_faults_the_slowest_are_plotted_and_the_others_linked() {
    let mut short = specimen::recorded();
    short
        .history
        .events
        .retain(|event| event.process.0 % 20 == 0);
    short
        .probes
        .retain(|probe| probe.node != "n5" && probe.node != "n3");
    let recorded = long::repeated(&short, 13);
    let results = measure(&recorded);
    let page = report::render(&results, &plots::draw(&recorded, &results), "seed: 7\n");
    assert!(page.len() < 3_000_000, "{} bytes", page.len());
    assert_eq!(page.matches("href=\"plots/recovery-").count(), 65 - 60);
    // Pausing a follower causes no outage, and killing a majority has the slowest recovery.
    assert!(page.contains("href=\"plots/recovery-62.svg\""));
    assert!(!page.contains("href=\"plots/recovery-65.svg\""));
}
