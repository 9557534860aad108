//! Checks generated histories of every model and of random shapes, offline and online. One without a planted violation must never
//! be invalid, and one with it never valid.
//!
//! `SHAKEDOWN_FIRST_SEED` and `SHAKEDOWN_SECONDS` set where the long test begins, and how long it runs.

use checker::generate::{self, Kind};
use checker::{Budget, Validity, Verdict, checkers_for};
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// Each read of a list or a set returns all of it, so their histories grow with the square of this.
const MAX_OPERATIONS_PER_COLLECTION: usize = 500;

fn parameters(seed: u64, sizes: &[usize], processes: &[usize]) -> generate::History {
    let mut rng = Pcg64::seed_from_u64(seed);
    let mut pick = |choices: &[usize]| choices[rng.random_range(0..choices.len())];
    let model = Kind::ALL[seed as usize % Kind::ALL.len()];
    let operations = pick(sizes);
    let mut keys = pick(&[1, 3, 10, 100]);
    if matches!(model, Kind::Set | Kind::Log | Kind::Ledger) {
        keys = keys.max(operations / MAX_OPERATIONS_PER_COLLECTION);
    }
    let plantable = model.plantable();
    generate::History {
        model,
        operations,
        keys,
        processes: pick(processes),
        values: pick(&[0, 2, 5, 50]),
        crashed: pick(&[0, 1, 10, 50]) as f64 / 1_000.0,
        planted: plantable
            .get(rng.random_range(0..3 * plantable.len()))
            .copied(),
        seed,
    }
}

/// Returns the offline verdicts on a history, after asserting that neither they nor the online ones are wrong.
fn check(parameters: &generate::History, time: Duration) -> Vec<Verdict> {
    let history = match parameters.generate() {
        // Some violations need more keys or values than were drawn.
        Err(generate::GenerateError::NoPlace { .. }) => return Vec::new(),
        generated => generated.unwrap(),
    };
    let budget = Budget {
        time,
        ..Budget::default()
    };
    let mut offline = Vec::new();
    let mut online = Vec::new();
    // The first checker only counts.
    for checker in &checkers_for(&parameters.model.to_string()).unwrap()[1..] {
        offline.push(checker.check(&history, budget));
        if let Some(mut watching) = checker.online_checker(budget) {
            history
                .events
                .iter()
                .for_each(|event| watching.observe(event));
            online.push(watching.finish());
        }
    }
    let wrong = if parameters.planted.is_some() {
        Validity::Valid
    } else {
        Validity::Invalid
    };
    for verdict in offline.iter().chain(&online) {
        assert!(
            verdict.valid != wrong && !verdict.reason.contains("a bug"),
            "{parameters:?} is {}: {}",
            verdict.valid,
            verdict.reason
        );
    }
    offline
}

#[test]
fn short_histories_get_the_right_verdict() {
    let seeds_per_kind = if cfg!(debug_assertions) { 3 } else { 8 };
    for seed in 0..seeds_per_kind * Kind::ALL.len() as u64 {
        let parameters = parameters(seed, &[30, 100], &[2, 3]);
        for verdict in check(&parameters, Budget::default().time) {
            assert_ne!(
                verdict.valid,
                Validity::Unknown,
                "{parameters:?}: {}",
                verdict.reason
            );
        }
    }
}

#[test]
fn a_long_history_of_repeated_suffixes_with_timeouts_is_valid() {
    for seed in 0..3 {
        let parameters = generate::History {
            model: Kind::KeyValue,
            operations: 5_000,
            processes: 2,
            crashed: 0.01,
            seed,
            ..Default::default()
        };
        assert_eq!(
            check(&parameters, Budget::default().time)[0].valid,
            Validity::Valid
        );
    }
}

#[test]
#[ignore = "runs for an hour, and needs a release build"]
fn histories_of_up_to_a_million_operations_get_no_wrong_verdict() {
    let setting =
        |name, default| std::env::var(name).map_or(default, |value: String| value.parse().unwrap());
    let end = Instant::now() + Duration::from_secs(setting("SHAKEDOWN_SECONDS", 3_600));
    let sizes = [
        100, 100, 300, 300, 1_000, 1_000, 3_000, 3_000, 10_000, 10_000, 30_000, 100_000, 1_000_000,
    ];
    let mut counts: BTreeMap<String, u32> = BTreeMap::new();
    let mut seed = setting("SHAKEDOWN_FIRST_SEED", 0);
    while Instant::now() < end {
        let parameters = parameters(seed, &sizes, &[2, 5, 10]);
        let time = Duration::from_millis(500 + parameters.operations as u64 / 200);
        let mut verdicts = check(&parameters, time);
        // The short limit must not be the reason why a violation is missed.
        if parameters.planted.is_some()
            && verdicts
                .iter()
                .any(|verdict| verdict.valid == Validity::Unknown)
        {
            verdicts = check(&parameters, time + Duration::from_secs(15));
            println!("with more time, {parameters:?} is {}", verdicts[0].valid);
        }
        for verdict in verdicts {
            let truth = if parameters.planted.is_some() {
                "planted"
            } else {
                "correct"
            };
            let doubt = if verdict.reason.contains("unconfirmed") {
                ", unconfirmed"
            } else {
                ""
            };
            *counts
                .entry(format!(
                    "{}, {truth}: {}{doubt}",
                    parameters.model, verdict.valid
                ))
                .or_default() += 1;
        }
        seed += 1;
    }
    println!("up to seed {seed}: {counts:#?}");
}
