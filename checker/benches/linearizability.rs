//! Benchmarks the linearizability check: `cargo bench -p shakedown-checker --bench linearizability [CASE]...`
//!
//! Each case generates a history in memory, checks it several times, and reports the minimum time. Peak memory covers
//! the whole process so far, so run a case alone to measure its memory. The `growth` case shows how time scales with
//! the length of a history, and runs only if it is named.
//!
//! `model=MODEL FILE...` benchmarks history files instead. For each file it prints the path, the verdict and the
//! minimum time in nanoseconds, excluding parsing. The output can be joined with the timings of another checker on the
//! same files.

mod histories;

use checker::linearizability::Linearizable;
use checker::{Budget, Checker, History, Validity, formats};
use histories::{Events, Shape, history, plant};
use std::time::{Duration, Instant};

const BUDGET: Budget = Budget {
    time: Duration::from_secs(120),
    memory: 4 << 30,
};

const REGISTER: Shape = Shape {
    operations: 10_000,
    processes: 10,
    keys: 1,
    values: Some(5),
    cas: 30,
    crashed: 0,
    seed: 1,
};

fn main() {
    // Cargo itself passes `--bench`.
    let filters: Vec<String> = std::env::args()
        .skip(1)
        .filter(|argument| !argument.starts_with('-'))
        .collect();
    if let Some((model, files)) = parse_file_arguments(&filters) {
        return benchmark_files(model, files);
    }
    let is_selected =
        |name: &str| filters.is_empty() || filters.iter().any(|part| name.contains(part));
    println!(
        "{:<28} {:>10} {:>9} {:>11} {:>11} {:>9}",
        "case", "operations", "verdict", "min time", "mean CPU", "peak"
    );
    for (name, shape, planted) in cases() {
        if is_selected(name) {
            offline(name, shape, planted);
        }
    }
    if filters.iter().any(|part| part == "growth") {
        growth();
    }
    if is_selected("online") {
        online(Shape {
            operations: 10_000_000,
            processes: 50,
            keys: 100,
            crashed: 1,
            ..REGISTER
        });
    }
}

/// Parses arguments of the form `model=MODEL FILE...`.
fn parse_file_arguments(arguments: &[String]) -> Option<(&str, &[String])> {
    let (first, files) = arguments.split_first()?;
    Some((first.strip_prefix("model=")?, files))
}

fn benchmark_files(model: &str, files: &[String]) {
    for path in files {
        let read = formats::read_path(path, formats::Options::default());
        let history = read.unwrap_or_else(|error| panic!("{error}")).history;
        let mut checkers = checker::checkers_for(model).unwrap_or_else(|error| panic!("{error}"));
        checkers.retain(|checker| checker.name() != "stats");
        let check_all = || {
            checkers
                .iter()
                .map(|checker| checker.decide(&history, BUDGET))
        };
        let mut min_time = Duration::MAX;
        let mut worst = None;
        let benchmark_started = Instant::now();
        for _ in 0..100 {
            let started = Instant::now();
            worst = check_all().max();
            min_time = min_time.min(started.elapsed());
            if benchmark_started.elapsed() > Duration::from_secs(2) {
                break;
            }
        }
        let verdict = worst.map_or_else(|| "nothing".to_owned(), |validity| validity.to_string());
        println!("{path}\t{verdict}\t{}", min_time.as_nanos());
    }
}

fn cases() -> Vec<(&'static str, Shape, bool)> {
    let unique = Shape {
        values: None,
        cas: 0,
        ..REGISTER
    };
    let crashing = Shape {
        operations: 1_000,
        crashed: 50,
        ..REGISTER
    };
    let store = Shape {
        operations: 1_000_000,
        processes: 100,
        keys: 100,
        crashed: 10,
        ..REGISTER
    };
    let large = |shape: Shape| Shape {
        operations: 100_000,
        ..shape
    };
    vec![
        ("cas", REGISTER, false),
        ("cas-stale-read", REGISTER, true),
        ("cas-100k", large(REGISTER), false),
        ("cas-100k-stale-read", large(REGISTER), true),
        (
            "unique-50",
            Shape {
                processes: 50,
                ..unique
            },
            false,
        ),
        (
            "unique-50-stale-read",
            Shape {
                processes: 50,
                ..unique
            },
            true,
        ),
        (
            "unique-100k-50",
            Shape {
                processes: 50,
                ..large(unique)
            },
            false,
        ),
        ("cas-1k-crashed", crashing, false),
        ("cas-1k-crashed-stale-read", crashing, true),
        (
            "unique-1k-crashed",
            Shape {
                crashed: 50,
                operations: 1_000,
                ..unique
            },
            false,
        ),
        ("store-1m", store, false),
        (
            "store-1m-unique",
            Shape {
                values: None,
                cas: 10,
                ..store
            },
            false,
        ),
    ]
}

/// Shows how time scales with the length of a history, for several cases. The last column stays roughly constant if the
/// time is O(n log n).
fn growth() {
    println!(
        "{:<28} {:>10} {:>11} {:>12}",
        "family", "operations", "mean CPU", "ns / n log2 n"
    );
    let families = cases();
    for family in ["cas", "cas-stale-read", "unique-50", "store-1m"] {
        let Some((name, shape, planted)) = families.iter().find(|(name, ..)| *name == family)
        else {
            continue;
        };
        for thousands in [10, 20, 40, 80, 160, 320] {
            let operations = 1_000 * thousands;
            let shape = Shape {
                operations,
                ..*shape
            };
            let (_, time) = measure(shape, *planted);
            let n = operations as f64;
            println!(
                "{name:<28} {operations:>10} {:>8.2} ms {:>12.2}",
                time.cpu.as_secs_f64() * 1e3,
                time.cpu.as_secs_f64() * 1e9 / (n * n.log2()),
            );
        }
    }
}

struct Time {
    min_time: Duration,
    cpu: Duration,
}

fn offline(name: &str, shape: Shape, planted: bool) {
    let (validity, time) = measure(shape, planted);
    println!(
        "{name:<28} {:>10} {:>9} {:>8.2} ms {:>8.2} ms {:>5} MiB",
        shape.operations,
        validity.to_string(),
        time.min_time.as_secs_f64() * 1e3,
        time.cpu.as_secs_f64() * 1e3,
        peak_mib(),
    );
}

fn measure(shape: Shape, planted: bool) -> (Validity, Time) {
    let mut history = history(shape);
    let checker = Linearizable::cas_register();
    if planted {
        // When values repeat, a stale read may be legal by chance.
        let is_violation = |history: &History| {
            let budget = Budget {
                time: Duration::from_secs(1),
                ..BUDGET
            };
            checker.decide(history, budget) == Validity::Invalid
        };
        let part = match shape.crashed {
            0 => 0.9,
            // Later in the history, the accumulated indeterminate operations can explain any read.
            _ => 0.1,
        };
        assert!(plant(&mut history, part, is_violation), "no violation");
    }
    let mut min_time = Duration::MAX;
    let mut validity = Validity::Unknown;
    let benchmark_started = Instant::now();
    let cpu_before = cpu();
    let mut iterations = 0;
    while iterations < 10 {
        iterations += 1;
        let started = Instant::now();
        validity = checker.decide(&history, BUDGET);
        min_time = min_time.min(started.elapsed());
        if benchmark_started.elapsed() > Duration::from_secs(10) {
            break;
        }
    }
    let time = Time {
        min_time,
        cpu: (cpu() - cpu_before) / iterations,
    };
    (validity, time)
}

/// Feeds events to the online checker as fast as it accepts them.
fn online(shape: Shape) {
    let mut online = Linearizable::cas_register().online(Budget {
        time: Duration::from_secs(3_600),
        memory: 1 << 30,
    });
    let mut spent = (Duration::ZERO, Duration::ZERO);
    let mut max_buffered = 0;
    let mut events = Events::new(shape);
    let mut events_fed = 0;
    loop {
        let batch: Vec<_> = events.by_ref().take(200_000).collect();
        let (started, cpu_before) = (Instant::now(), cpu());
        for event in &batch {
            online.observe(event);
            max_buffered = max_buffered.max(online.buffered());
        }
        spent.0 += started.elapsed();
        spent.1 += cpu() - cpu_before;
        if events_fed % 2_000_000 == 0 && events_fed > 0 || batch.is_empty() {
            println!(
                "online: {} operations, {:.0} per second, {:.0} per CPU second, at most {max_buffered} buffered, peak {} MiB",
                events_fed / 2,
                events_fed as f64 / 2.0 / spent.0.as_secs_f64(),
                events_fed as f64 / 2.0 / spent.1.as_secs_f64(),
                peak_mib()
            );
        }
        events_fed += batch.len();
        if batch.is_empty() {
            break;
        }
    }
    let started = Instant::now();
    let verdict = online.finish();
    println!(
        "online: {} {} after the last event: {:.1} ms",
        verdict.valid,
        verdict.reason,
        started.elapsed().as_secs_f64() * 1e3
    );
}

/// Returns the CPU time of all threads of this process, with a resolution of 10 ms, or zero if it is unavailable. On a
/// busy machine it is more reliable than wall-clock time.
fn cpu() -> Duration {
    let stat = std::fs::read_to_string("/proc/self/stat").unwrap_or_default();
    let fields = stat.rsplit(')').next().unwrap_or_default();
    let ticks = fields.split_whitespace().skip(11).take(2);
    let ticks: u64 = ticks.filter_map(|field| field.parse::<u64>().ok()).sum();
    Duration::from_millis(10 * ticks)
}

/// Returns the peak resident memory of this process, or zero if it is unavailable.
fn peak_mib() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    let kib = line.and_then(|line| line.trim().trim_end_matches(" kB").parse::<u64>().ok());
    kib.unwrap_or_default() / 1024
}
