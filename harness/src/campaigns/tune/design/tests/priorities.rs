//! Tests that a tuning answers the question that was asked first, and refines the answer with the time that is left.

use super::super::planner::PLANNED_SHARE;
use super::*;

/// etcd with 512 MiB on two cores, and a pilot that overestimates its restarts by half.
const ETCD: Case = Case {
    state_bytes: 512 * MIB,
    rto_ms: 8_000.0,
    max_per_s: 2_500.0,
    restart_s_per_mib: 0.015,
    clusters: 2,
    cluster_s: Some(55.0),
    trial_s: Some(|mib| 2.0 + mib / 100.0),
    recovery_ms: |mib, _| 300.0 + 9.5 * mib,
    p99_ms: |_| 5.0,
    other: Some("election"),
    change: |tuning| {
        tuning.aimed_per_s = 1_000.0;
        // The pilot, the election and the base state.
        tuning.trials.push(trial(100.0, Repeat::default()));
    },
    ..CASE
};

/// Returns the variants in the order in which their states were written.
fn built(tuning: &Tuning) -> Vec<String> {
    let design = tuning.design.as_ref().unwrap();
    let variants = tuning
        .trials
        .iter()
        .filter_map(|trial| match trial.purpose? {
            Purpose::State { variant, .. } => Some(variant),
            _ => None,
        });
    let name = |variant: usize| match design.variants[variant].values().join(" ") {
        name if name.is_empty() => "current".to_owned(),
        name => name,
    };
    variants.dedup().map(name).collect()
}

#[test]
fn the_users_size_has_an_answer_in_time_even_on_a_slower_machine() {
    for (cluster_s, clusters) in [(55.0, 2), (80.0, 2), (150.0, 1)] {
        let case = Case {
            cluster_s: Some(cluster_s),
            ..ETCD
        };
        let (tuning, sizing) = case.run();
        let design = tuning.design.as_ref().unwrap();
        assert_eq!((design.prefill_bytes, design.writes), (512 * MIB, 100_000));
        assert_eq!(built(&tuning), ["100000", "current"]);
        assert_eq!(sizing.cluster_count(), clusters);
        let last = tuning.trials.last().unwrap().purpose;
        assert_eq!(last, Some(Purpose::Check { variant: BASELINE }));
        assert!(tuning.left_s() >= 0.0);

        let (tradeoff, report) = case.simulate();
        assert_eq!(tradeoff.answer.outcome, Outcome::Indifferent, "{report}");
        assert!(!report.contains("No prediction"), "{report}");
    }
}

#[test]
fn the_plan_tells_what_comes_first() {
    let (tuning, plan) = ETCD.plan().unwrap();
    assert_eq!(
        plan.lines(&tuning)[1..5],
        [
            "  measured: every = 1000, 100000",
            "  if time is left: every = 3000, 10000, 30000",
            "  if time is left: election = other",
            "  if time is left: states of 128 MiB and 256 MiB, to predict larger ones",
        ]
    );
}

#[test]
fn more_time_adds_the_intervals_then_the_smaller_states_and_then_the_other_settings() {
    let (tuning, _) = Case {
        change: |tuning| (tuning.budget_s, tuning.aimed_per_s) = (3_600.0, 200.0),
        ..ETCD
    }
    .run();
    assert_eq!(
        built(&tuning).join(", "),
        "100000, current, 10000, 3000, 30000, 128MiB, 100000 128MiB, 256MiB, 100000 256MiB, other"
    );
}

#[test]
fn the_intervals_around_the_limit_are_refined_first() {
    for (rto_ms, expected) in [
        (2_000.0, ["100000", "current", "10000", "30000"]),
        (1_120.0, ["100000", "current", "10000", "3000"]),
    ] {
        assert_eq!(built(&Case { rto_ms, ..CASE }.run().0)[..4], expected);
    }
}

#[test]
fn a_current_interval_that_is_the_longest_is_compared_with_the_shortest() {
    let (tuning, _) = Case {
        current: 100_000,
        ..ETCD
    }
    .run();
    assert_eq!(built(&tuning), ["current", "1000"]);
}

#[test]
fn no_setting_is_ruled_out_before_the_shortest_interval_has_been_measured() {
    let case = |cluster_s| Case {
        current: 30_000,
        rto_ms: 1_200.0,
        cluster_s: Some(cluster_s),
        ..CASE
    };
    assert_eq!(built(&case(150.0).run().0), ["100000", "current", "1000"]);
    assert_eq!(recommended(&case(150.0).simulate().0), Some(1_000));

    let (tradeoff, report) = case(220.0).simulate();
    assert_eq!(tradeoff.answer.outcome, Outcome::Unsure, "{report}");
    for text in ["The time ran out", "The current every=30000 misses"] {
        assert!(report.contains(text), "{report}");
    }
}

#[test]
fn a_current_interval_whose_log_cannot_be_filled_comes_with_two_to_extrapolate_from() {
    let (tuning, _) = Case {
        current: 1_000_000,
        ..CASE
    }
    .run();
    assert_eq!(built(&tuning)[..3], ["current", "1000", "100000"]);
}

#[test]
fn an_extrapolation_that_cannot_be_tested_stands_only_far_from_the_target() {
    // As with PostgreSQL's max_wal_size, only the shortest interval that the setting accepts can be filled.
    let case = |rto_ms| Case {
        setting: IntervalSetting {
            from: 30_000,
            ..SETTING
        },
        current: 1_000_000,
        max_per_s: 1_000.0,
        recovery_ms: |_, log| 400.0 + 0.005 * log,
        p99_ms: |_| 5.0,
        rto_ms,
        ..CASE
    };
    let (far, report) = case(30_000.0).simulate();
    assert_eq!(recommended(&far), Some(1_000_000), "{report}");
    let (near, report) = case(8_000.0).simulate();
    assert_ne!(recommended(&near), Some(1_000_000), "{report}");
    assert!(
        report.contains("the current setting was not shown to"),
        "{report}"
    );
}

#[test]
fn a_second_cluster_may_take_only_the_time_that_the_first_answer_can_spare() {
    let (mut tuning, Plan { design, sizing, .. }) = ETCD.plan().unwrap();
    let mut limit_after = |variant, seconds| {
        tuning.trials.push(Trial {
            purpose: Some(Purpose::State { variant, log: None }),
            ..trial(seconds, Repeat::default())
        });
        let limit_s = steps::time_for_second_cluster(&tuning, &design, &sizing, variant);
        limit_s.map(|limit_s| tuning.left_s() - limit_s)
    };
    let longest = sizing.first[1];
    let reserved_s = limit_after(longest, 50.0).unwrap();
    assert!(reserved_s > 50.0 + 6.0 * sizing.trial_s, "{reserved_s}");
    limit_after(longest, 50.0);
    assert_eq!(limit_after(BASELINE, 200.0), None);
}

#[test]
fn refinements_stop_before_the_disk_is_full() {
    let needed = CASE.plan().unwrap().1;
    let (tuning, _) = Case {
        free_disk_bytes: needed.sizing.disk_bytes + 3 * needed.variant_bytes,
        ..CASE
    }
    .run();
    assert_eq!(built(&tuning), ["100000", "current", "10000"]);
}

#[test]
fn a_state_of_any_size_is_reduced_to_one_that_predicts_it() {
    for state_bytes in [50_000_000_000, 1 << 40, 1 << 50] {
        let case = Case {
            state_bytes,
            clusters: 2,
            ..CASE
        };
        let (_, plan) = case.plan().unwrap();
        assert!((100 * MIB..1 << 30).contains(&plan.design.prefill_bytes));
        assert!(plan.min_s <= PLANNED_SHARE * 600.0);
        let (tradeoff, report) = case.simulate();
        let predicted = tradeoff.prediction.recovery(BASELINE, state_bytes);
        let truth = (CASE.recovery_ms)((state_bytes / MIB) as f64, 0.0);
        let error = predicted.expect(&report).median_ms / truth - 1.0;
        assert!(error.abs() < 0.1, "{report}");
    }
}
