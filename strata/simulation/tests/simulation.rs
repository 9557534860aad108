//! Runs the whole replica in the simulator, with fixed seeds and with new seeds that are printed.

use simulation::{Coverage, Options, run};
use std::time::{Duration, Instant};

fn assert_holds(seed: u64) -> Coverage {
    let report = run(seed, &Options::from_seed(seed));
    assert_eq!(
        report.violation, None,
        "reproduce with `shakedown sim --seed {seed}` or `STRATA_SIM_SEED={seed} cargo test -p strata-simulation`"
    );
    report.coverage
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_fixed_seeds_hold_and_reach_every_rare_path() {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let run_seeds = |first| {
        let seeds = (first..300).step_by(cores);
        seeds.map(assert_holds).collect::<Vec<_>>()
    };
    let mut coverage = Coverage::default();
    std::thread::scope(|scope| {
        let workers: Vec<_> = (0..cores as u64)
            .map(|first| scope.spawn(move || run_seeds(first)))
            .collect();
        for worker in workers {
            for seed_coverage in worker.join().expect("a seed violated an invariant") {
                coverage.add(&seed_coverage);
            }
        }
    });
    println!("{coverage}");
    for (path, times, _) in coverage.all() {
        assert!(times > 0, "{path} was never taken");
    }
}

#[test]
fn a_cluster_is_lost_and_restored_ten_times() {
    // Set `STRATA_SIM_SEEDS=500` to run more seeds.
    let seeds = std::env::var("STRATA_SIM_SEEDS").map_or(4, |seeds| seeds.parse().unwrap());
    for seed in 0..seeds {
        let options = Options {
            archive: true,
            losses: 10,
            faulty_ms: 2_000,
            ..Options::from_seed(seed)
        };
        let report = run(seed, &options);
        assert_eq!(report.violation, None, "seed {seed}");
        assert_eq!(report.coverage.hits("all-lost"), 10);
    }
}

#[test]
fn new_seeds_hold() {
    if let Ok(seed) = std::env::var("STRATA_SIM_SEED") {
        assert_holds(seed.parse().expect("STRATA_SIM_SEED is a number"));
        return;
    }
    let first = std::time::SystemTime::UNIX_EPOCH
        .elapsed()
        .unwrap()
        .as_nanos() as u64;
    println!("seeds from {first}");
    let end = Instant::now() + Duration::from_secs(5);
    let mut seed = first;
    while Instant::now() < end {
        assert_holds(seed);
        seed += 1;
    }
    println!("{} seeds", seed - first);
}

#[test]
fn the_same_seed_gives_the_same_trace() {
    for seed in [1, 3, 42] {
        let (one, two) = (
            run(seed, &Options::from_seed(seed)),
            run(seed, &Options::from_seed(seed)),
        );
        assert_eq!(one, two);
        assert_ne!(one.trace, run(seed + 1, &Options::from_seed(seed)).trace);
    }
}
