//! Plans and simulates tunings of a store whose recovery time is given by a formula.

mod priorities;

use super::planner::Plan;
use super::*;
use crate::campaigns::tune::steps::{self, TuningStep};
use itertools::Itertools;
use results::Measurement;
use results::amounts::size;
use results::statistics::random::Random;
use results::sweep::{Cell, Recovered, Repeat, Scenario, WaitTime};
use results::tune::{
    BASELINE, CostReadings, Dimension, LoadCosts, Method, Outcome, Purpose, Sample, Sizing,
    Tradeoff, Trial, TuningResult,
};
use std::collections::BTreeSet;

const MIB: u64 = 1 << 20;
const SETTING: IntervalSetting = IntervalSetting {
    key: "every",
    unit: Unit::Entries,
    from: 1,
    to: 1_000_000,
    never: None,
};

struct Case {
    seed: u64,
    state_bytes: u64,
    rto_ms: f64,
    store_default: u64,
    setting: IntervalSetting,
    max_per_s: f64,
    restart_s_per_mib: f64,
    settling_s_per_mib: f64,
    free_disk_bytes: u64,
    /// Duration of a trial for a state in MiB, if the plan's estimate is wrong.
    trial_s: Option<fn(f64) -> f64>,
    /// Number of clusters of each variant, and the time to build one if the plan's estimate is wrong.
    clusters: u32,
    cluster_s: Option<f64>,
    /// Recovery time for a state in MiB and a log in entries.
    recovery_ms: fn(f64, f64) -> f64,
    /// Write latency, and the period that a power loss takes, for a log in entries.
    p99_ms: fn(f64) -> f64,
    lost_ms: fn(f64) -> f64,
    rpo_s: Option<f64>,
    /// The current interval, and any further change to the request.
    current: u64,
    change: fn(&mut Tuning),
    /// Another setting with a value to try.
    other: Option<&'static str>,
}

const CASE: Case = Case {
    seed: 1,
    state_bytes: 64 * MIB,
    rto_ms: 2_000.0,
    store_default: 100_000,
    setting: SETTING,
    max_per_s: 4_000.0,
    restart_s_per_mib: 0.004,
    settling_s_per_mib: 0.0,
    free_disk_bytes: u64::MAX,
    trial_s: None,
    clusters: 1,
    cluster_s: None,
    recovery_ms: |mib, log| 300.0 + 10.0 * mib + 0.02 * log,
    p99_ms: |log| 1e6 / log,
    lost_ms: |_| 0.0,
    rpo_s: None,
    current: 1_000,
    change: |_| {},
    other: None,
};

impl Case {
    fn plan(&self) -> Result<(Tuning, Plan), String> {
        let mut tuning: Tuning = serde_json::from_value(serde_json::json!({
            "name": "planted", "seed": self.seed, "system": "planted", "started": "", "version": "", "resume": "", "machine": [],
            "setting": "every", "unit": self.setting.unit, "from": 1, "to": 1_000_000, "target": {"rto_ms": self.rto_ms, "rpo_s": self.rpo_s},
            "after": "kill-all", "budget_s": 600.0, "aimed_per_s": 2_000.0, "write_bytes": 1_024,
            "design": {"settings": {"every": self.current.to_string()}, "fixed_prefill": true},
        }))
        .unwrap();
        (self.change)(&mut tuning);
        let mut sizing = Sizing::default();
        sizing.state_bytes = self.state_bytes;
        sizing.clusters = Some(self.clusters);
        sizing.store_default = Some(self.store_default.to_string());
        let planner = Planner {
            tuning: &tuning,
            design: tuning.design.as_ref().unwrap(),
            sizing: &sizing,
            setting: self.setting,
            candidates: &Candidates {
                intervals: vec![self.setting],
                others: Vec::from_iter(self.other.map(|key| (key, vec!["other".into()]))),
            },
            capacity: Capacity {
                speed: Speed {
                    deploy_s: 1.0,
                    most_per_s: self.max_per_s,
                },
                load_bytes_per_s: (50 * MIB) as f64,
                restart_s_per_byte: self.restart_s_per_mib / MIB as f64,
                settling_s_per_byte: self.settling_s_per_mib / MIB as f64,
                copy_bytes_per_s: (500 * MIB) as f64,
                empty_bytes: 0,
                amplification: 1.1,
                nodes: 3,
                is_clonable: true,
                free_disk_bytes: self.free_disk_bytes,
                free_memory_bytes: u64::MAX,
            },
        };
        let plan = planner.plan()?;
        Ok((tuning, plan))
    }

    /// Carries out the steps of the tuning, and returns its records.
    fn run(&self) -> (Tuning, Sizing) {
        let (
            mut tuning,
            Plan {
                design, mut sizing, ..
            },
        ) = self.plan().unwrap();
        tuning.design = Some(design.clone());
        let smaller = sizing.smaller.clone();
        let state = |variant: usize| {
            let smaller = smaller.iter().find(|state| state.variant == variant);
            let tuned = &design.factors[0];
            let level = tuned.level_of(smaller.map_or(variant, |state| state.full));
            let level = level.or(tuned.level_of(BASELINE)).unwrap();
            let bytes = smaller.map_or(design.prefill_bytes, |state| state.bytes);
            ((bytes / MIB) as f64, level.log.unwrap())
        };
        let planned_s = (design.setup_s + design.load_s) / f64::from(self.clusters);
        for level in &design.factors[0].levels {
            let (variant, log, mut costs) = (
                level.variant,
                level.interval.unwrap_or(f64::INFINITY),
                LoadCosts::default(),
            );
            costs.p99_ms = vec![(self.p99_ms)(log); 2];
            let mut totals = CostReadings::default();
            totals.p99_ms = Measurement::Measured(costs.p99_ms[0]);
            totals.memory_bytes =
                Measurement::Measured((50 * MIB) as f64 + 1_024.0 * level.log.unwrap());
            costs.totals = Some(totals);
            let lost_ms = (self.lost_ms)(log);
            sizing.samples.extend([
                Sample::Load { variant, costs },
                Sample::Loss {
                    variant,
                    lost: WaitTime::Ms(lost_ms),
                    is_back_at_checkpoint: lost_ms > 0.0,
                },
            ]);
        }
        let (mut random, mut states) = (Random::new(self.seed), BTreeSet::new());
        while let Some(step) = steps::next_step(&tuning, &design, &sizing, |variant| {
            states.contains(&variant)
        }) {
            let purposes = match step {
                TuningStep::Check(variant) => vec![Purpose::Check { variant }],
                TuningStep::State(variant) => {
                    states.insert(variant);
                    let log = Some(state(variant).1 as u64);
                    vec![Purpose::State { variant, log }; sizing.cluster_count() as usize]
                }
                TuningStep::Rounds(rounds, variants) => (rounds.cartesian_product(variants))
                    .map(|(round, variant)| Purpose::Recovery { variant, round })
                    .collect(),
            };
            for (at, purpose) in (0..).zip(purposes) {
                let (mut repeat, mut seconds) = (Repeat::default(), planned_s);
                if let Purpose::Check { .. } = purpose {
                    seconds = design.setup_s + steps::CHECK_S;
                }
                if let Purpose::State { log: Some(log), .. } = purpose {
                    seconds = self.cluster_s.unwrap_or(seconds);
                    repeat.cost.p99_ms = Some((self.p99_ms)(log as f64));
                    repeat.cost.resident_bytes = Some(50 * MIB + (log << 10));
                }
                if let Purpose::Recovery { variant, .. } = purpose {
                    let (mib, log) = state(variant);
                    let ms = (self.recovery_ms)(mib, log) + 30.0 * random.normal();
                    repeat.recoveries.push(Recovered {
                        service: Some(WaitTime::Ms(ms)),
                        ..Recovered::default()
                    });
                    if design.method == Method::Restarts {
                        seconds = self.trial_s.map_or(sizing.trial_s, |trial_s| trial_s(mib));
                    }
                }
                tuning.trials.push(Trial {
                    purpose: Some(purpose),
                    ..trial(seconds, repeat)
                });
                if let Purpose::State { variant, .. } = purpose
                    && at + 1 < sizing.cluster_count()
                    && steps::time_for_second_cluster(&tuning, &design, &sizing, variant).is_none()
                {
                    sizing.clusters = Some(1);
                    break;
                }
            }
        }
        (tuning, sizing)
    }

    /// Returns the findings and the text of the report.
    fn simulate(&self) -> (Tradeoff, String) {
        let (tuning, sizing) = self.run();
        let design = tuning.design.as_ref().unwrap();
        let tradeoff = Tradeoff::new(&tuning, &sizing);
        let document = tradeoff.document(&tuning, &sizing);
        let (page, measured) = (document.html(), size(design.prefill_bytes));
        let has_plot = tradeoff.points.len() > 1;
        assert_eq!(
            has_plot,
            page.contains(&format!("time (RTO), measured at {measured}"))
        );
        assert_eq!(
            page.contains("Cold recovery"),
            has_plot && design.method == Method::Restarts
        );
        let is_predicted = tradeoff.prediction.recovery(0, self.state_bytes).is_some();
        assert_eq!(page.contains("p95, predicted for"), is_predicted);
        (
            tradeoff,
            document.terminal(false).split_whitespace().join(" "),
        )
    }
}

fn trial(seconds: f64, repeat: Repeat) -> Trial {
    let cell = Cell {
        number: 0,
        scenario: Scenario::KillAll,
        settings: Default::default(),
        interval: None,
        durability: None,
        wanted: 1,
    };
    Trial {
        cell,
        number: None,
        seconds,
        repeat,
        purpose: None,
    }
}

fn intervals(case: Case) -> Vec<u64> {
    let (_, plan) = case.plan().unwrap();
    let levels = plan.design.factors[0].levels.iter();
    levels.filter_map(|level| level.number).collect()
}

fn recommended(tradeoff: &Tradeoff) -> Option<u64> {
    tradeoff.answer.chosen().map(|candidate| candidate.number)
}

#[test]
fn the_intervals_span_two_orders_of_magnitude_whatever_the_pilot_measured() {
    for max_per_s in [600.0, 2_500.0, 50_000.0] {
        let found = intervals(Case { max_per_s, ..CASE });
        assert_eq!(
            found,
            [1_000, 3_000, 10_000, 30_000, 100_000],
            "{max_per_s}"
        );
    }
}

#[test]
fn the_default_of_the_store_is_always_among_the_intervals() {
    let slow = intervals(Case {
        max_per_s: 50.0,
        ..CASE
    });
    assert_eq!(slow, [100, 300, 1_000, 3_000, 10_000, 100_000]);
    assert!(
        intervals(Case {
            store_default: 8_192,
            ..CASE
        })
        .contains(&8_192)
    );
    let percent = Case {
        setting: IntervalSetting {
            unit: Unit::Percent,
            ..SETTING
        },
        store_default: 100,
        current: 100,
        state_bytes: 256 * MIB,
        max_per_s: 30_000.0,
        ..CASE
    };
    assert_eq!(intervals(percent), [1, 3, 10, 30, 100]);
}

#[test]
fn a_plan_that_exceeds_the_free_disk_space_is_refused() {
    let case = Case {
        free_disk_bytes: 512 << 20,
        ..CASE
    };
    let refusal = case.plan().err().unwrap();
    assert!(refusal.contains("only 512 MiB is free"), "{refusal}");
}

#[test]
fn followers_that_are_slow_to_catch_up_reduce_the_state() {
    let measured_bytes = |settling_s_per_mib| {
        let case = Case {
            state_bytes: 256 * MIB,
            restart_s_per_mib: 0.001,
            settling_s_per_mib,
            ..CASE
        };
        case.plan().unwrap().1.design.prefill_bytes
    };
    assert!(measured_bytes(0.5) < measured_bytes(0.0));
}

#[test]
fn seeds_agree_and_predict_four_times_the_state() {
    for seed in 1..=3 {
        let (tradeoff, report) = Case { seed, ..CASE }.simulate();
        assert_eq!(recommended(&tradeoff), Some(30_000), "{report}");
        assert_eq!(tradeoff.prediction.recoveries.len(), 5, "{report}");
        let ms_per_entry = tradeoff
            .answer
            .controlled
            .as_ref()
            .unwrap()
            .ms_per_entry
            .unwrap();
        assert!((ms_per_entry / 0.02 - 1.0).abs() < 0.2, "{report}");
        for (predicted, point) in tradeoff.prediction.recoveries.iter().zip(&tradeoff.points) {
            let truth = (CASE.recovery_ms)(256.0, LOG_FILL * point.interval_writes.unwrap());
            assert_eq!(predicted.state_bytes, 256 * MIB);
            assert!(
                (predicted.median_ms / truth - 1.0).abs() < 0.1,
                "{predicted:?}"
            );
        }
    }
}

#[test]
fn restarts_that_take_longer_than_planned_leave_time_for_the_prediction() {
    let case = Case {
        state_bytes: 4_096 * MIB,
        trial_s: Some(|mib| 2.0 + mib / 32.0),
        ..CASE
    };
    let (tradeoff, report) = case.simulate();
    assert!(tradeoff.prediction.passed(Dimension::StateSize), "{report}");
}

#[test]
fn a_state_that_is_too_large_to_measure_is_predicted() {
    // With 4 GiB, the two longest intervals take about 43 s and 47 s. All take less than 12 s with the measured state.
    let case = Case {
        state_bytes: 4_096 * MIB,
        rto_ms: 45_000.0,
        // The trials are quick enough to leave time for all intervals.
        cluster_s: Some(10.0),
        trial_s: Some(|_| 1.0),
        recovery_ms: |mib, log| 300.0 + 10.0 * mib + 0.06 * log,
        ..CASE
    };
    let (tuning, plan) = case.plan().unwrap();
    let announced = plan.lines(&tuning).join("\n");
    assert!(
        announced.contains("extrapolated: your state of 4.0 GiB"),
        "{announced}"
    );
    let (tradeoff, report) = case.simulate();
    assert_eq!(recommended(&tradeoff), Some(30_000), "{report}");
    assert!(
        report.contains("end within a predicted ") && !report.contains('±'),
        "{report}"
    );
    let tested = &tradeoff.answer.controlled.as_ref().unwrap().tested[0];
    let predicted = tradeoff.prediction.recovery(0, case.state_bytes).unwrap();
    let measured_p95_ms = tested.p95_ms - tested.computed_ms;
    let ratio = (tested.p95_ms / predicted.median_ms) / (measured_p95_ms / tested.median_ms);
    assert!((ratio - 1.0).abs() < 1e-9, "{tested:?}");
}

#[test]
fn a_fit_that_fails_its_test_gives_no_prediction_and_no_recommendation_that_needs_one() {
    let quadratic = |state_bytes| Case {
        state_bytes,
        rto_ms: 1e6,
        recovery_ms: |mib, log| 300.0 + mib * mib + 0.02 * log,
        ..CASE
    };
    let (measured, report) = quadratic(64 * MIB).simulate();
    assert!(measured.prediction.recoveries.is_empty() && recommended(&measured).is_some());
    assert!(report.contains("No prediction can be made"), "{report}");

    let (reduced, report) = quadratic(4_096 * MIB).simulate();
    assert_eq!(reduced.answer.outcome, Outcome::Unsure);
    assert!(
        report.contains("No recommendation for a state of 4.0 GiB"),
        "{report}"
    );
}

#[test]
fn a_log_that_is_too_long_to_write_is_extrapolated_only_if_the_fit_holds() {
    let slow = |recovery_ms| Case {
        max_per_s: 600.0,
        rto_ms: 60_000.0,
        recovery_ms,
        ..CASE
    };
    let (linear, report) = slow(CASE.recovery_ms).simulate();
    assert_eq!(recommended(&linear), Some(100_000), "{report}");
    assert!(report.contains("are extrapolated"), "{report}");

    let (quadratic, report) = slow(|_, log| 300.0 + log * log / 1e5).simulate();
    assert!(
        !quadratic.prediction.passed(Dimension::LogLength),
        "{report}"
    );
    assert!(recommended(&quadratic) < Some(100_000), "{report}");
}

#[test]
fn a_setting_that_meets_the_target_is_changed_only_for_a_measured_gain() {
    let (_, report) = CASE.simulate();
    assert!(
        report.contains(
            "Use every=30000: it meets RTO 2.00 s, with 33.3 ms of p99 latency instead of 1.00 s."
        ),
        "{report}"
    );

    let (same_costs, report) = Case {
        p99_ms: |_| 5.0,
        ..CASE
    }
    .simulate();
    assert_eq!(recommended(&same_costs), Some(1_000), "{report}");
    assert!(report.contains("Keep every=1000"), "{report}");

    let (early_gain, report) = Case {
        p99_ms: |log| 1e6 / log.min(3_000.0),
        ..CASE
    }
    .simulate();
    assert_eq!(recommended(&early_gain), Some(3_000), "{report}");
}

#[test]
fn a_longer_interval_that_loses_more_writes_needs_an_rpo_that_allows_it() {
    for (rpo_s, expected) in [
        (None, Some(1_000)),
        (Some(6.0), Some(10_000)),
        (Some(0.1), None),
    ] {
        let (tradeoff, report) = Case {
            lost_ms: |log| log / 2.0,
            rpo_s,
            ..CASE
        }
        .simulate();
        assert_eq!(recommended(&tradeoff), expected, "{report}");
    }
}

#[test]
fn a_setting_without_an_effect_is_indifferent_by_restarts_and_by_runs() {
    let by_runs: fn(&mut Tuning) = |tuning| tuning.design.as_mut().unwrap().method = Method::Runs;
    for change in [CASE.change, by_runs] {
        let indifferent = (0..5).filter(|&seed| {
            let case = Case {
                seed,
                change,
                state_bytes: MIB,
                recovery_ms: |_, _| 500.0,
                p99_ms: |_| 5.0,
                ..CASE
            };
            case.simulate().0.answer.outcome == Outcome::Indifferent
        });
        assert!(indifferent.count() >= 4);
    }
}

#[test]
fn a_limit_bounds_the_interval_and_is_undecided_if_it_was_not_measured() {
    let with = |change| Case { change, ..CASE }.simulate().0;
    assert_eq!(
        recommended(&with(|tuning| tuning.limits.memory_bytes = Some(56 * MIB))),
        Some(3_000)
    );
    assert_eq!(
        with(|tuning| tuning.limits.disk_bytes = Some(u64::MAX))
            .answer
            .outcome,
        Outcome::Unsure
    );
}

#[test]
fn a_current_interval_beyond_the_measured_log_is_not_called_harmless() {
    for current in [400_000, 0] {
        let (tradeoff, report) = Case { current, ..CASE }.simulate();
        assert_eq!(recommended(&tradeoff), Some(30_000), "{report}");
    }
    let change = |tuning: &mut Tuning| tuning.design.as_mut().unwrap().fixed_writes = Some(500);
    assert_eq!(
        intervals(Case { change, ..CASE }),
        [1, 3, 10, 30, 100, 1_000]
    );
    let (tradeoff, report) = Case {
        current: 900_000,
        change,
        ..CASE
    }
    .simulate();
    assert_ne!(recommended(&tradeoff), Some(900_000), "{report}");
}

#[test]
fn the_sentence_and_the_table_show_the_same_estimate() {
    let (tradeoff, report) = Case {
        rto_ms: 500.0,
        ..CASE
    }
    .simulate();
    assert_eq!(tradeoff.answer.outcome, Outcome::Impossible);
    let p95 = results::amounts::duration(tradeoff.answer.tried[0].likely_ms.unwrap());
    for text in ["recovery takes", "every=1000 (current) misses RTO"] {
        assert!(report.contains(&format!("{text} {p95}")), "{report}");
    }
}

#[test]
fn the_released_loop_over_planned_runs_ends_in_time_with_a_setting_that_meets_the_target() {
    for (rto_ms, expected) in [(200.0, None), (400.0, Some(1_000)), (2_000.0, Some(10_000))] {
        let (mut tuning, _) = Case { rto_ms, ..CASE }.plan().unwrap();
        tuning.design = None;
        while let Some(run) = crate::campaigns::tune::plan::next(&tuning, Default::default()) {
            let mut repeat = Repeat::default();
            for fault in 1..=run.faults {
                let log = run.number.unwrap() * u64::from(fault) / u64::from(run.faults);
                let service = Some(WaitTime::Ms((CASE.recovery_ms)(0.0, log as f64)));
                repeat.recoveries.push(Recovered {
                    service,
                    replayed_entries: Some(log),
                    ..Recovered::default()
                });
            }
            let seconds = (run.faults * (run.gap + run.spread)).as_secs_f64();
            tuning.trials.push(Trial {
                number: run.number,
                ..trial(seconds, repeat)
            });
            assert!(tuning.left_s() >= 0.0);
        }
        assert_eq!(
            TuningResult::new(&tuning).chosen().map(|runs| runs.number),
            expected
        );
    }
}

#[test]
fn a_planned_value_for_which_the_time_ran_out_is_named() {
    let (tradeoff, report) = Case {
        trial_s: Some(|_| 25.0),
        ..CASE
    }
    .simulate();
    assert!(tradeoff.points.len() < 5);
    assert!(
        report.contains("There was no time to measure every="),
        "{report}"
    );
    assert!(!CASE.simulate().1.contains("no time"));
}

#[test]
fn the_current_value_alone_meets_or_misses_the_target() {
    let change = |tuning: &mut Tuning| tuning.design.as_mut().unwrap().values = vec!["1000".into()];
    for (rto_ms, expected) in [(2_000.0, Outcome::Found), (500.0, Outcome::Impossible)] {
        assert_eq!(
            Case {
                rto_ms,
                change,
                ..CASE
            }
            .simulate()
            .0
            .answer
            .outcome,
            expected
        );
    }
}
