//! Tests of plan generation.
use super::*;
use std::collections::BTreeSet;

fn minute_plan(seed: u64) -> FaultPlan {
    let schedule = Schedule::new(5, Duration::from_secs(60), &crate::DEFAULT_KINDS);
    schedule.generate(seed).unwrap()
}

#[test]
fn the_plan_of_seed_42_never_changes() {
    assert_eq!(
        minute_plan(42).to_string(),
        include_str!("schedule_seed_42.txt")
    );
}

#[test]
fn a_default_minute_has_twenty_faults_two_lags_every_kind_and_every_partition() {
    for seed in 0..300 {
        let plan = minute_plan(seed);
        assert!(plan.faults.len() >= 20, "{plan}");
        assert!(plan.count(FaultKind::Lag) >= 2, "{plan}");
        assert_eq!(
            plan.kinds(),
            crate::DEFAULT_KINDS.into_iter().collect(),
            "{plan}"
        );
        let variants: BTreeSet<_> = plan.faults.iter().filter_map(|f| f.variant).collect();
        assert_eq!(variants.len(), Shape::ALL.len(), "{plan}");
        let at_leader = |fault: &&ScheduledFault| {
            matches!(
                fault.target,
                Target::Leader | Target::Majority | Target::All
            ) && fault.variant_as() != Some(Shape::MajorityRing)
        };
        assert!(plan.faults.iter().filter(at_leader).count() >= 6, "{plan}");
    }
}

#[test]
fn faults_follow_one_another_with_a_gap_and_end_in_time() {
    for seed in 0..300 {
        let plan = minute_plan(seed);
        for pair in plan.faults.windows(2) {
            let gap = pair[1].start_ms - pair[0].start_ms - pair[0].duration_ms;
            assert!(gap >= PAUSE_MS.0, "{plan}");
            assert_eq!(pair[1].number, pair[0].number + 1);
        }
        let last = plan.faults.last().unwrap();
        let end = last.start_ms + last.duration_ms + last.pause_ms;
        assert!(end <= plan.duration_ms + 1_000, "{plan}");
    }
}

#[test]
fn the_same_seed_gives_the_same_plan_and_another_seed_another() {
    assert_eq!(minute_plan(7), minute_plan(7));
    assert_ne!(minute_plan(7).faults, minute_plan(8).faults);
}

#[test]
fn leaving_out_a_kind_does_not_change_the_targets_of_others() {
    let targets = |kinds: &[FaultKind]| {
        let schedule = Schedule::new(5, Duration::from_secs(60), kinds);
        let kills = schedule.generate(42).unwrap().faults.into_iter();
        let kills = kills.filter(|fault| fault.kind == FaultKind::Kill);
        kills
            .map(|fault| fault.target.clone())
            .take(5)
            .collect::<Vec<_>>()
    };
    assert_eq!(targets(&crate::DEFAULT_KINDS), targets(&[FaultKind::Kill]));
}

#[test]
fn a_plan_survives_being_stored() {
    let plan = minute_plan(42);
    let stored = serde_json::to_string(&plan).unwrap();
    assert_eq!(serde_json::from_str::<FaultPlan>(&stored).unwrap(), plan);
}

#[test]
fn a_shape_that_needs_more_nodes_is_reported_as_left_out() {
    let schedule = Schedule::new(3, Duration::from_secs(30), &[FaultKind::Partition]);
    let plan = schedule.generate(42).unwrap();
    assert_eq!(plan.left_out, [Shape::MajorityRing]);
    assert!(
        plan.to_string()
            .ends_with("left out: partition majority-ring needs 4 nodes\n")
    );
}

#[test]
fn a_run_too_short_for_any_fault_is_refused_with_the_time_it_takes() {
    let schedule = Schedule::new(5, Duration::from_secs(3), &crate::DEFAULT_KINDS);
    let error = schedule.generate(42).unwrap_err().to_string();
    assert_eq!(
        error,
        "no fault fits into 3s: the run must last at least 5700 ms"
    );
    assert!(
        Schedule::new(5, Duration::from_secs(3), &[])
            .generate(42)
            .is_ok()
    );
}

#[test]
fn whether_any_fault_fits_does_not_depend_on_the_seed() {
    // There is time for a kill, but not for a membership change.
    let schedule = Schedule::new(
        3,
        Duration::from_secs(6),
        &[FaultKind::Kill, FaultKind::Members],
    );
    for seed in 0..100 {
        let plan = schedule.generate(seed).unwrap();
        assert_eq!(
            (plan.faults.len(), plan.count(FaultKind::Kill)),
            (1, 1),
            "{plan}"
        );
    }
}

#[test]
fn short_runs_still_have_a_lag_and_others_beside_it() {
    let plan = Schedule::new(5, Duration::from_secs(15), &crate::DEFAULT_KINDS)
        .generate(42)
        .unwrap();
    assert_eq!(plan.count(FaultKind::Lag), 1, "{plan}");
    assert!(plan.faults.len() >= 3, "{plan}");
}

#[test]
fn a_chosen_target_replaces_the_decks() {
    let schedule = Schedule {
        target: Some(Target::Leader),
        ..Schedule::new(
            5,
            Duration::from_secs(30),
            &[FaultKind::Kill, FaultKind::Pause],
        )
    };
    let plan = schedule.generate(42).unwrap();
    assert!(
        plan.faults
            .iter()
            .all(|fault| fault.target == Target::Leader)
    );
}

#[test]
fn membership_faults_are_planned_only_on_request_and_cover_every_variant() {
    let plan = Schedule::new(
        5,
        Duration::from_secs(60),
        &[FaultKind::Transfer, FaultKind::Members],
    )
    .generate(42)
    .unwrap();
    let variants_seen: BTreeSet<String> = plan
        .faults
        .iter()
        .map(|fault| format!("{} {}", fault.title(), fault.target))
        .collect();
    assert_eq!(
        variants_seen.into_iter().collect::<Vec<_>>(),
        [
            "members remove-add follower",
            "members remove-add leader",
            "members replace follower",
            "transfer leader",
        ]
    );
    let stored = serde_json::to_string(&plan).unwrap();
    assert!(
        stored.contains(r#""kind":"members","variant":"replace""#),
        "{stored}"
    );
    assert_eq!(serde_json::from_str::<FaultPlan>(&stored).unwrap(), plan);
    assert!(
        minute_plan(42)
            .faults
            .iter()
            .all(|fault| crate::DEFAULT_KINDS.contains(&fault.kind))
    );
}
