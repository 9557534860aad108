//! Tests the planner against simulated stores whose recovery time is linear in the log length, plus noise.

use super::plan::{PlannedTrial, next};
use checker::history::promises::Unit;
use rand::RngExt;
use results::sweep::{Cell, Durability, Interval, Recovered, Repeat, Scenario, Target, WaitTime};
use results::tune::{Outcome, SettingRuns, Trial, Tuning, TuningResult};
use std::time::Duration;

struct Store {
    fixed_ms: f64,
    ms_per_entry: f64,
    write_per_s: f64,
    noise_ms: f64,
}

/// Seconds that a run takes besides its load.
const OVERHEAD_S: f64 = 15.0;

impl Store {
    fn recovery_ms(&self, entries: f64, rng: &mut impl RngExt) -> f64 {
        // Approximately normal.
        let noise: f64 = (0..4).map(|_| rng.random::<f64>() - 0.5).sum();
        self.fixed_ms + entries * self.ms_per_entry + noise * 1.7 * self.noise_ms
    }

    fn run(
        &self,
        tuning: &Tuning,
        attempt: &PlannedTrial,
        number: u32,
        rng: &mut impl RngExt,
    ) -> Trial {
        let interval = match attempt.number {
            Some(number) => tuning.interval(number),
            None => Interval::Never,
        };
        let every = match interval {
            Interval::Entries(entries) => entries as f64,
            _ => f64::INFINITY,
        };
        let (mut seconds, mut written) = (1.0, self.write_per_s);
        let mut recoveries = Vec::new();
        for fault in 1..=attempt.faults {
            let entries = written % every;
            recoveries.push(Recovered {
                fault,
                service: Some(WaitTime::Ms(self.recovery_ms(entries, rng))),
                replayed_entries: Some(entries as u64),
                ..Recovered::default()
            });
            let wait = attempt.gap + attempt.spread.mul_f64(rng.random());
            seconds += wait.as_secs_f64() + 1.6;
            written += wait.as_secs_f64() * self.write_per_s;
        }
        let mut repeat = Repeat {
            recoveries,
            ..Repeat::default()
        };
        repeat.cost.entries_per_s = self.write_per_s;
        Trial {
            cell: Cell {
                number,
                scenario: attempt.scenario,
                settings: Default::default(),
                interval: Some(interval),
                durability: tuning.durability,
                wanted: attempt.faults,
            },
            number: attempt.number,
            seconds: seconds + OVERHEAD_S,
            purpose: None,
            repeat,
        }
    }

    fn tune(&self, target_ms: f64, budget_s: f64, seed: u64) -> (Tuning, TuningResult) {
        let mut rng = workloads::seed::stream(seed, "tune");
        let mut tuning = Tuning {
            name: "made-up".into(),
            seed,
            system: "made-up".into(),
            started: String::new(),
            version: String::new(),
            resume: "shakedown tune DIR".into(),
            program: None,
            machine: Vec::new(),
            setting: "checkpoint.every".into(),
            unit: Unit::Entries,
            from: 1,
            to: 1_000_000_000,
            target: Target {
                rto_ms: Some(target_ms),
                rpo_s: None,
            },
            after: Scenario::KillAll,
            durability: Some(Durability::Always),
            budget_s,
            aimed_per_s: 1_000.0,
            write_bytes: 1_024,
            limits: Default::default(),
            design: None,
            trials: Vec::new(),
        };
        while let Some(attempt) = next(&tuning, Duration::from_secs_f64(OVERHEAD_S)) {
            let number = tuning.trials.len() as u32 + 1;
            let trial = self.run(&tuning, &attempt, number, &mut rng);
            tuning.trials.push(trial);
            assert!(number < 40, "the tuning does not terminate");
        }
        let result = TuningResult::new(&tuning);
        (tuning, result)
    }

    /// Returns the share of recoveries that finish in time if faults hit all checkpoint ages uniformly.
    fn within(&self, every: u64, target_ms: f64) -> f64 {
        let mut rng = workloads::seed::stream(1, "within");
        let trial = |_| {
            let entries = rng.random::<f64>() * every as f64;
            f64::from(u8::from(self.recovery_ms(entries, &mut rng) <= target_ms))
        };
        (0..2_000).map(trial).sum::<f64>() / 2_000.0
    }
}

const FAST: Store = Store {
    fixed_ms: 450.0,
    ms_per_entry: 1.0 / 300.0,
    write_per_s: 5_000.0,
    noise_ms: 60.0,
};
/// A busy machine.
const SLOW: Store = Store {
    fixed_ms: 600.0,
    ms_per_entry: 1.0 / 70.0,
    write_per_s: 1_000.0,
    noise_ms: 120.0,
};

/// A machine on which a long log takes minutes to write.
const VERY_SLOW: Store = Store {
    fixed_ms: 535.0,
    ms_per_entry: 1.0 / 90.0,
    write_per_s: 700.0,
    noise_ms: 60.0,
};

#[test]
fn the_setting_meets_the_target_and_the_next_cheaper_one_does_not() {
    for (name, store) in [("quick", FAST), ("slow", SLOW), ("crawling", VERY_SLOW)] {
        let (mut chosen_meets, mut cheaper_misses) = (0, 0);
        for seed in 1..=15 {
            let (tuning, result) = store.tune(1_000.0, 600.0, seed);
            assert!(tuning.left_s() >= 0.0, "{name}, seed {seed}: over the time");
            let share =
                |runs: Option<&SettingRuns>| runs.map(|runs| store.within(runs.number, 1_000.0));
            let (chosen, cheaper) = (share(result.chosen()), share(result.cheaper()));
            chosen_meets += u32::from(chosen.is_some_and(|share| share >= 0.9));
            cheaper_misses += u32::from(cheaper.is_some_and(|share| share <= 0.5));
            let tried = result.tried.iter();
            let tried: Vec<_> = tried
                .map(|runs| (runs.number, runs.within, runs.waited.n))
                .collect();
            // Only shown if the test fails.
            println!("{name}, seed {seed}: {chosen:?}, {cheaper:?} of {tried:?}");
        }
        assert!(
            chosen_meets >= 14 && cheaper_misses >= 12,
            "{name}: {chosen_meets}, {cheaper_misses} of 15"
        );
    }
}

#[test]
fn a_target_below_the_recovery_time_of_an_empty_log_is_impossible() {
    for seed in 1..=20 {
        let (_, result) = FAST.tune(300.0, 600.0, seed);
        assert_eq!(result.outcome, Outcome::Impossible, "seed {seed}");
    }
}

#[test]
fn the_longest_tested_interval_is_chosen_if_the_log_has_no_effect() {
    let flat = Store {
        ms_per_entry: 0.0,
        ..FAST
    };
    let (_, result) = flat.tune(1_000.0, 600.0, 1);
    assert_eq!(result.outcome, Outcome::Found);
    assert!(result.chosen().unwrap().number >= 100_000);
}

#[test]
fn two_minutes_are_enough_for_a_correct_recommendation() {
    for seed in 1..=10 {
        let (tuning, result) = FAST.tune(1_000.0, 120.0, seed);
        assert!(tuning.left_s() >= 0.0, "seed {seed}: over the time");
        let chosen = result.chosen().expect("a setting");
        assert!(FAST.within(chosen.number, 1_000.0) >= 0.9, "seed {seed}");
    }
}
