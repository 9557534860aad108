//! Tests the record that a sweep extracts from a run, using a synthetic run with known recovery times.

use crate::specimen;
use results::sweep::{self, Scenario, WaitTime};

fn repeat(scenario: Scenario) -> sweep::Repeat {
    let recorded = specimen::recorded();
    let results = results::measure(&recorded);
    sweep::repeat(scenario, &recorded, &results)
}

fn ms(waited: Option<WaitTime>) -> f64 {
    match waited {
        Some(WaitTime::Ms(ms)) => ms,
        other => panic!("{other:?}"),
    }
}

#[test]
fn service_time_counts_from_the_fault_and_restart_time_from_the_restart() {
    let repeat = repeat(Scenario::KillLeader);
    assert_eq!(repeat.recoveries.len(), 5);
    let first = &repeat.recoveries[0];
    let service = ms(first.service);
    assert!((1_200.0..1_225.0).contains(&service), "{service}");
    let restart = ms(first.restart);
    assert!((1_000.0..1_051.0).contains(&restart), "{restart}");
    assert_eq!(first.replayed_entries, Some(812));
    assert_eq!(first.phases_ms["replay"], 187.5);
}

#[test]
fn service_time_counts_from_the_restart_if_all_servers_are_hit() {
    let last = repeat(Scenario::KillAll).recoveries.pop().unwrap();
    // The servers are killed at 50 s, restarted at 53 s, and serve again at 54 s.
    let service = ms(last.service);
    assert!((1_000.0..1_025.0).contains(&service), "{service}");
}

#[test]
fn a_scenario_without_an_outage_has_no_service_time() {
    let lag = &repeat(Scenario::Lag).recoveries[3];
    assert_eq!(lag.service, None);
    assert!(ms(lag.restart) >= 1_000.0);
    assert_eq!(lag.received_bytes, Some(3_400_000));
}

#[test]
fn the_checkpoint_age_is_measured_at_the_fault() {
    let first = &repeat(Scenario::KillLeader).recoveries[0];
    // The log grows by 2 entries per millisecond with a checkpoint every 1,000, so the newest one is recent at 10 s.
    let (entries, ms) = (first.age_entries.unwrap(), first.age_ms.unwrap());
    assert!(entries <= 1_000 && ms <= 500.0, "{entries} {ms}");
}

#[test]
fn the_cost_covers_the_load_phase() {
    let cost = repeat(Scenario::Control).cost;
    assert!((cost.entries_per_s - 2_000.0).abs() < 20.0, "{cost:?}");
    assert!(cost.p99_ms.unwrap() >= cost.p50_ms.unwrap());
    assert!(cost.checkpoints > 0 && cost.checkpoint_bytes > 0);
    assert_eq!(cost.longest_pause_ms, Some(0.0315));
}
