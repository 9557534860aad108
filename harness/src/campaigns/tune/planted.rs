//! Tunes a simulated store on a machine whose speed drifts. The tuning must find the effects that are planted in the
//! store's formula.

use super::design::{self, Candidates, Speed};
use super::steps::{self, TuningStep};
use results::statistics::random::Random;
use results::sweep::{Cell, Recovered, Repeat, Scenario, WaitTime};
use results::trials::{self, Effect};
use results::tune::{
    self, ControlledExperiment, Design, Method, Outcome, Purpose, Trial, Tuning, TuningResult,
};
use std::collections::BTreeSet;
use systems::{IntervalSetting, Unit};

/// A restart takes `FIXED + PER_ENTRY * log + PER_MIB * state` milliseconds; `idle` changes nothing.
const FIXED: f64 = 300.0;
const PER_ENTRY: f64 = 0.02;
const PER_MIB: f64 = 20.0;

fn tuning_with(seed: u64, rto_ms: f64) -> Tuning {
    let header = serde_json::json!({
        "name": "planted", "seed": seed, "system": "planted", "started": "", "version": "", "resume": "shakedown tune DIR",
        "machine": [], "setting": "every", "unit": "entries", "from": 1, "to": 1_000_000, "target": {"rto_ms": rto_ms},
        "after": "kill-all", "budget_s": 600.0, "aimed_per_s": 2_000.0, "write_bytes": 1_024,
        "design": {"settings": {"every": "1000", "idle": "1000"}, "prefill_bytes": 16 << 20},
    });
    serde_json::from_value(header).unwrap()
}

fn design_mut(tuning: &mut Tuning) -> &mut Design {
    tuning.design.as_mut().unwrap()
}

fn simulate(tuning: Tuning) -> (Tuning, ControlledExperiment) {
    simulate_at(tuning, 4_000.0)
}

fn simulate_at(mut tuning: Tuning, max_per_s: f64) -> (Tuning, ControlledExperiment) {
    let setting = |key| IntervalSetting {
        key,
        unit: Unit::Entries,
        from: 1,
        to: 1_000_000,
        never: Some("0"),
    };
    let candidates = Candidates {
        intervals: vec![setting("idle"), setting("every")],
        others: Vec::new(),
    };
    let speed = Speed {
        deploy_s: 3.0,
        most_per_s: max_per_s,
    };
    let design = design::lay_out(&tuning, tuning.design.as_ref().unwrap(), &candidates, speed);
    let log = |variant: usize| {
        let every = design.variants[variant]
            .get("every")
            .unwrap_or(&design.settings["every"]);
        let writes = design::writes_made(&design);
        writes.checked_rem(every.parse().unwrap()).unwrap_or(writes)
    };
    let (mut random, mut states, mut drift) = (Random::new(tuning.seed), BTreeSet::new(), 0.0);
    while let Some(step) = steps::next(&tuning, &design, |variant| states.contains(&variant)) {
        let mut record = |purpose, seconds, repeat| {
            let cell = Cell {
                number: 0,
                scenario: Scenario::KillAll,
                settings: Default::default(),
                interval: None,
                durability: None,
                wanted: 1,
            };
            tuning.trials.push(Trial {
                cell,
                number: None,
                seconds,
                repeat,
                purpose: Some(purpose),
            });
        };
        match step {
            TuningStep::Check(variant) => {
                record(Purpose::Check { variant }, 15.0, Repeat::default())
            }
            TuningStep::State(variant) => {
                states.insert(variant);
                let mut repeat = Repeat::default();
                repeat.cost.resident_bytes = Some((50 << 20) + (log(variant) << 10));
                record(
                    Purpose::State { variant, log: None },
                    design.setup_s + design.load_s,
                    repeat,
                );
            }
            TuningStep::Rounds(rounds, variants) => {
                for round in rounds {
                    for variant in trials::order(tuning.seed, round, variants.clone()) {
                        let bytes = design.variants[variant]
                            .get("prefill")
                            .and_then(|size| text::units::size(size));
                        let mib = (bytes.unwrap_or(design.prefill_bytes) >> 20) as f64;
                        drift = 0.95 * drift + 0.01 * random.normal();
                        let ms = (FIXED + PER_ENTRY * log(variant) as f64 + PER_MIB * mib)
                            * (1.0 + drift)
                            + 40.0 * random.normal();
                        let recoveries = vec![Recovered {
                            service: Some(WaitTime::Ms(ms)),
                            ..Recovered::default()
                        }];
                        let seconds = match design.method {
                            Method::Restarts => 0.5 + ms / 1e3,
                            Method::Runs => design.setup_s + design.load_s,
                        };
                        record(
                            Purpose::Recovery { variant, round },
                            seconds,
                            Repeat {
                                recoveries,
                                ..Repeat::default()
                            },
                        );
                    }
                }
            }
        }
    }
    assert!(
        tuning.left_s() >= 0.0,
        "seed {}: {} s over",
        tuning.seed,
        -tuning.left_s()
    );
    let found = ControlledExperiment::new(&tuning, &design);
    tuning.design = Some(design);
    (tuning, found)
}

fn effect<'a>(found: &'a ControlledExperiment, of: &str) -> &'a Effect {
    found
        .effects
        .iter()
        .rfind(|effect| effect.of == of)
        .unwrap()
}

fn chosen(found: &ControlledExperiment) -> &str {
    found
        .chosen
        .and_then(|variant| found.variant(variant))
        .map_or("", |tested| &tested.name)
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_planted_effects_are_found_within_a_fifth_and_the_idle_setting_is_called_idle() {
    let mut wrong = [0; 4];
    for seed in 0..2_000 {
        let (_, found) = simulate(tuning_with(seed, 1_050.0));
        let is_near = |found: f64, planted: f64| (found / planted - 1.0).abs() <= 0.2;
        let right = [
            found.ms_per_entry.is_some_and(|ms| is_near(ms, PER_ENTRY)),
            is_near(effect(&found, "prefill").difference, 16.0 * PER_MIB),
            !effect(&found, "idle").differs(),
            chosen(&found) == "every=10000",
        ];
        wrong = std::array::from_fn(|at| wrong[at] + u32::from(!right[at]));
    }
    println!("wrong of 2,000 (log, size, idle, choice): {wrong:?}");
    assert!(wrong.iter().all(|wrong| *wrong <= 40), "{wrong:?}");
}

#[test]
fn a_tuning_of_the_idle_setting_is_indifferent_by_restarts_and_by_runs() {
    for method in [Method::Restarts, Method::Runs] {
        let indifferent = (0..200).filter(|seed| {
            let mut tuning = tuning_with(*seed, 2_000.0);
            design_mut(&mut tuning).only = Some("idle".into());
            design_mut(&mut tuning).method = method;
            simulate(tuning).1.outcome == Outcome::Indifferent
        });
        let indifferent = indifferent.count();
        assert!(indifferent >= 190, "{method:?}: {indifferent} of 200");
    }
}

#[test]
fn a_memory_limit_bounds_the_interval_if_the_rto_does_not() {
    let mut tuning = tuning_with(1, 5_000.0);
    assert_eq!(chosen(&simulate(tuning.clone()).1), "every=25000");
    tuning.limits.memory_bytes = Some(56 << 20);
    assert_eq!(chosen(&simulate(tuning.clone()).1), "every=5000");
    // A limit on something that was not measured counts as missed.
    tuning.limits.p99_ms = Some(20.0);
    assert_eq!(simulate(tuning).1.outcome, Outcome::Impossible);
}

#[test]
fn a_setting_whose_log_was_short_by_luck_is_not_kept() {
    for current in ["45000", "400000", "0"] {
        let mut tuning = tuning_with(2, 1_400.0);
        design_mut(&mut tuning)
            .settings
            .insert("every".into(), current.into());
        let (_, found) = simulate(tuning);
        assert_eq!(chosen(&found), "every=25000", "{current}");
    }
}

#[test]
fn the_sentence_the_table_and_the_slider_show_the_same_estimate() {
    let (tuning, found) = simulate(tuning_with(3, 500.0));
    let result = TuningResult::explained(&tuning);
    assert_eq!(result.outcome, Outcome::Impossible);
    let min = found.variant(0).unwrap().p95_ms;
    assert!(
        min > 500.0 && result.choices[0].target_ms == min,
        "{result:?}"
    );
    let (sentence, min) = (
        tune::sentence(&tuning, &result),
        results::amounts::duration(min),
    );
    assert!(sentence.starts_with("No setting meets"), "{sentence}");
    let output = tune::text(&tuning, &result);
    assert!(
        output.contains(&format!("recovery takes {min}")),
        "{output}"
    );
    let first_row = output
        .lines()
        .skip_while(|line| !line.contains("p95  "))
        .nth(1)
        .unwrap();
    assert!(
        first_row.contains("every=1000 (current)") && first_row.contains(&min),
        "{output}"
    );
}

#[test]
fn an_interval_far_beyond_the_writes_is_not_called_harmless() {
    let mut tuning = tuning_with(4, 1_000.0);
    let design = design_mut(&mut tuning);
    design.settings.insert("every".into(), "900000".into());
    (design.only, design.fixed_writes) = (Some("every".into()), Some(500));
    let (tuning, found) = simulate(tuning);
    assert!(
        !matches!(found.outcome, Outcome::Indifferent) && found.chosen != Some(0),
        "{found:?}"
    );
    assert!(!tune::sentence(&tuning, &TuningResult::new(&tuning)).starts_with("Keep"));
}

#[test]
fn the_result_is_independent_of_the_pilot_and_its_state_includes_a_checkpoint() {
    for max_per_s in [700.0, 1_200.0, 1_300.0, 2_600.0, 50_000.0] {
        let (tuning, found) = simulate_at(tuning_with(5, 5_000.0), max_per_s);
        assert_eq!(
            (tuning.design.unwrap().writes, chosen(&found)),
            (50_000, "every=25000"),
            "{max_per_s}"
        );
    }
    let (slow, _) = simulate_at(tuning_with(5, 5_000.0), 100.0);
    assert_eq!(slow.design.unwrap().writes, 5_000);
}
