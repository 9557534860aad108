use super::*;
use crate::experiment::crash::capacity::{Capacity, Speed};
use itertools::Itertools;
use results::experiment::TunePlan;
use results::experiment::{Experiment, Fault, Method};
use systems::{IntervalSetting, Unit};

const EVERY: IntervalSetting = IntervalSetting {
    key: "every",
    unit: Unit::Entries,
    from: 100,
    to: 10_000_000,
    never: None,
};
const FAULTS: [Fault; 4] = [
    Fault::KillAll,
    Fault::PowerLoss,
    Fault::Partition,
    Fault::Lag,
];

/// Plans ten minutes for a store that loads 20 MiB and accepts 10,000 writes a second.
fn plan(
    setting: IntervalSetting,
    current: &str,
    change: impl FnOnce(&mut Experiment, &mut TunePlan, &mut Capacity),
) -> Result<Layout, String> {
    let mut experiment = Experiment {
        budget_s: Some(600.0),
        state_bytes: 64 << 20,
        judged: vec![Fault::KillAll],
        ..Experiment::default()
    };
    let mut plan = TunePlan {
        axis: "every".into(),
        settings: [("every".into(), current.into())].into(),
        fixed_prefill: true,
        has_crashes: true,
        faults: FAULTS.to_vec(),
        requested_writes_per_s: 2_000.0,
        write_bytes: 1_024,
        ..TunePlan::default()
    };
    let mut capacity = Capacity {
        load_bytes_per_s: 2e7,
        restart_s_per_byte: 1e-8,
        is_clonable: true,
        ..Capacity::from_speed(Speed {
            deploy_s: 1.0,
            max_per_s: 10_000.0,
        })
    };
    change(&mut experiment, &mut plan, &mut capacity);
    let planner = Planner {
        experiment: &experiment,
        plan: &plan,
        setting,
        other_triggers: Vec::new(),
        max_state_bytes: None,
        suggestions: Vec::new(),
        capacity,
    };
    planner.lay_out()
}

/// Returns the variants that are not kept in reserve.
fn planned(plan: &Layout) -> Vec<usize> {
    let cells = plan.cells.iter().filter(|cell| cell.wanted > 0);
    cells.map(|cell| cell.variant).unique().collect()
}

/// Returns the intervals of these variants.
fn intervals<'a>(plan: &'a Layout, variants: &[usize], current: &'a str) -> Vec<&'a str> {
    let changes = variants
        .iter()
        .map(|variant| &plan.design.variants[*variant]);
    changes
        .map(|changes| changes.get("every").map_or(current, String::as_str))
        .collect()
}

/// Returns the planned intervals, from the shortest to the longest.
fn values<'a>(plan: &'a Layout, current: &'a str) -> Vec<&'a str> {
    let mut values = intervals(plan, &planned(plan), current);
    values.sort_by_key(|value| plan.design.intervals[*value]);
    values
}

#[test]
fn five_intervals_surround_the_current_one_as_far_as_their_logs_can_be_filled() {
    let bytes = IntervalSetting {
        unit: Unit::Bytes,
        from: 32 << 20,
        to: 1 << 40,
        ..EVERY
    };
    let seconds = IntervalSetting {
        unit: Unit::Seconds,
        from: 1,
        ..EVERY
    };
    for (setting, current, expected) in [
        (EVERY, "10000", ["1000", "3000", "10000", "30000", "100000"]),
        (
            EVERY,
            "100000",
            ["1000", "3000", "10000", "30000", "100000"],
        ),
        (EVERY, "100", ["100", "300", "1000", "3000", "10000"]),
        (
            bytes,
            "1073741824",
            [
                "33554432",
                "67108864",
                "134217728",
                "268435456",
                "1073741824",
            ],
        ),
        (seconds, "60", ["2", "3", "5", "10", "60"]),
    ] {
        assert_eq!(
            values(&plan(setting, current, |_, _, _| {}).unwrap(), current),
            expected
        );
    }
}

#[test]
fn save_points_that_the_user_names_are_all_planned() {
    let save = IntervalSetting {
        unit: Unit::SecondsAndChanges,
        from: 1,
        ..EVERY
    };
    let named = |_: &mut Experiment, plan: &mut TunePlan, _: &mut Capacity| {
        plan.values = vec!["5 1".into(), "5 100".into()];
    };
    let plan = plan(save, "5 1000 300 1", named).unwrap();
    let values = values(&plan, "5 1000 300 1").into_iter().sorted();
    assert_eq!(Vec::from_iter(values), ["5 1", "5 100", "5 1000 300 1"]);
}

#[test]
fn each_interval_has_three_samples_and_a_check_for_each_fault() {
    let plan = plan(EVERY, "10000", |_, _, _| {}).unwrap();
    for (variant, fault) in itertools::iproduct!(planned(&plan), FAULTS) {
        let cells = plan
            .cells
            .iter()
            .filter(|cell| (cell.variant, cell.fault) == (variant, fault));
        let expected = if fault.hits_all() {
            vec![(Method::Crash, 3), (Method::Check, 1)]
        } else {
            vec![(Method::Run, 3)]
        };
        assert_eq!(
            Vec::from_iter(cells.map(|cell| (cell.method, cell.wanted))),
            expected
        );
    }
    assert_eq!(intervals(&plan, &plan.required, "10000"), ["10000", "1000"]);
}

#[test]
fn a_second_setting_repeats_the_intervals_for_each_value() {
    let plan = plan(EVERY, "10000", |_, plan, _| {
        plan.curves = Some(("mode".into(), vec!["full".into(), "incremental".into()]))
    })
    .unwrap();
    let with_mode = |mode: &str| {
        plan.design
            .variants
            .iter()
            .filter(|changes| changes.get("mode").is_some_and(|value| value == mode))
            .count()
    };
    assert_eq!([with_mode("full"), with_mode("incremental")], [5, 5]);
    // Of the mode that was not listed, only the current setting remains.
    let planned = plan
        .cells
        .iter()
        .filter(|cell| cell.wanted > 0 && cell.fault == Fault::Control);
    assert_eq!(planned.count(), 11);
}

#[test]
fn a_state_of_any_size_is_reduced_to_one_that_predicts_it() {
    let plan = plan(EVERY, "10000", |experiment, _, _| {
        experiment.state_bytes = 1 << 40
    })
    .unwrap();
    assert!(
        (64 << 20..4 << 30).contains(&plan.design.prefill_bytes),
        "{}",
        plan.design.prefill_bytes
    );
    assert_eq!(plan.design.smaller.len(), 4);
    assert!(
        plan.cells
            .iter()
            .all(|cell| plan.design.smaller_state(cell.variant).is_none() || cell.priority == 0)
    );
}

#[test]
fn a_plan_that_exceeds_the_free_disk_space_is_refused() {
    let refusal = plan(EVERY, "10000", |_, _, capacity| {
        capacity.free_disk_bytes = 100 << 20
    })
    .err()
    .unwrap();
    assert!(refusal.contains("but only 100 MiB is free"), "{refusal}");
}

#[test]
fn without_simulated_disks_a_power_loss_is_timed_in_runs() {
    let plan = plan(EVERY, "10000", |_, plan, _| {
        plan.why_no_power_loss = Some("ssh".into())
    })
    .unwrap();
    assert!(
        plan.cells
            .iter()
            .all(|cell| cell.fault != Fault::PowerLoss || cell.method == Method::Run)
    );
}

#[test]
fn a_quick_tuning_takes_one_sample_of_the_current_interval_and_two_shorter_ones() {
    let plan = plan(EVERY, "10000", |experiment, _, _| {
        experiment.is_quick = true
    })
    .unwrap();
    assert_eq!(values(&plan, "10000"), ["100", "1000", "10000"]);
    assert!(plan.cells.iter().all(|cell| cell.wanted == 1));
    for fault in FAULTS {
        let cells = plan.cells.iter();
        let timed = cells.filter(|cell| cell.fault == fault && cell.method != Method::Check);
        assert_eq!(timed.count(), 3, "{fault}");
    }
}
