//! Tests what an experiment extracts from a run, using a synthetic run with known recovery times.

use crate::specimen;
use results::Measurement;
use results::experiment::{Fault, Observation};

fn observe(fault: Fault) -> Observation {
    let recorded = specimen::recorded();
    Observation::new(fault, &recorded, &results::measure(&recorded))
}

fn ms(time: Option<Measurement>) -> f64 {
    match time {
        Some(Measurement::Measured(seconds)) => 1e3 * seconds,
        other => panic!("{other:?}"),
    }
}

#[test]
fn service_time_counts_from_the_fault_and_restart_time_from_the_restart() {
    let run = observe(Fault::KillLeader);
    assert_eq!(run.recoveries.len(), 5);
    let first = &run.recoveries[0];
    let service = ms(first.service_s);
    assert!((1_200.0..1_225.0).contains(&service), "{service}");
    let restart = ms(first.catch_up_s);
    assert!((1_000.0..1_051.0).contains(&restart), "{restart}");
}

#[test]
fn service_time_counts_from_the_restart_if_all_servers_are_hit() {
    let last = observe(Fault::KillAll).recoveries.pop().unwrap();
    // The servers are killed at 50 s, restarted at 53 s, and serve again at 54 s.
    let service = ms(last.service_s);
    assert!((1_000.0..1_025.0).contains(&service), "{service}");
}

#[test]
fn a_fault_without_an_outage_has_no_service_time() {
    let lag = &observe(Fault::Lag).recoveries[3];
    assert_eq!(lag.service_s, None);
    assert!(ms(lag.catch_up_s) >= 1_000.0);
}

#[test]
fn the_checkpoint_age_is_measured_at_the_fault() {
    let first = &observe(Fault::KillLeader).recoveries[0];
    // The log grows by 2 entries per millisecond with a checkpoint every 1,000, so the newest one is recent at 10 s.
    let ms = first.checkpoint_age_ms.unwrap();
    assert!(ms <= 500.0, "{ms}");
}

#[test]
fn the_cost_covers_the_load_phase() {
    let cost = observe(Fault::Control).cost;
    assert!((cost.entries_per_s - 2_000.0).abs() < 20.0, "{cost:?}");
    assert!(cost.p99_ms.unwrap() > 0.0);
    assert!(cost.checkpoints > 0 && cost.checkpoint_bytes > 0);
}
