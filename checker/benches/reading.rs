//! Benchmarks history parsing: `cargo bench -p shakedown-checker --bench reading [CASE]...`
//!
//! Each file is generated in memory and parsed several times. The minimum wall-clock time and CPU time are reported; on
//! a shared machine, rely on the CPU time. An operation is an invocation together with its completion.

use checker::formats::{self, Options};
use checker::generate::{History, Kind};
use checker::history::compressed::Frames;
use checker::history::jsonl::Writer;
use std::io::Write;
use std::time::Instant;

const OPERATIONS: usize = 500_000;
const ROUNDS: usize = 5;

fn main() {
    // Cargo itself passes `--bench`.
    let filters: Vec<String> = std::env::args()
        .skip(1)
        .filter(|argument| !argument.starts_with('-'))
        .collect();
    println!(
        "{:<24} {:>9} {:>12} {:>10} {:>13} {:>14}",
        "case", "MB", "bytes/op", "wall time", "CPU time", "operations/s"
    );
    for (name, model) in [
        ("cas-register", Kind::CasRegister),
        ("key-value", Kind::KeyValue),
        ("list-append", Kind::ListAppend),
    ] {
        if !filters.is_empty() && !filters.iter().any(|part| name.contains(part)) {
            continue;
        }
        let text = text(model);
        let mut frames = Frames::new(Vec::new());
        frames
            .write_all(&text)
            .expect("writing to a Vec cannot fail");
        let compressed = frames.into_inner().expect("writing to a Vec cannot fail");
        benchmark_parsing(name, &text);
        benchmark_parsing(&format!("{name} + zstd"), &compressed);
    }
}

fn text(model: Kind) -> Vec<u8> {
    let parameters = History {
        model,
        operations: OPERATIONS,
        processes: 20,
        keys: 100,
        values: 0,
        crashed: 0.01,
        ..History::default()
    };
    let mut writer =
        Writer::new(Vec::new(), &parameters.header()).expect("writing to a Vec cannot fail");
    parameters
        .stream(|event| writer.append(&event).expect("writing to a Vec cannot fail"))
        .expect("the parameters are valid");
    writer.into_inner().expect("writing to a Vec cannot fail")
}

fn benchmark_parsing(name: &str, file: &[u8]) {
    let mut min_time = f64::MAX;
    let mut min_cpu = f64::MAX;
    for _ in 0..ROUNDS {
        let started = Instant::now();
        let cpu_before = cpu_seconds();
        let reading = formats::read_for_model(file, name, Options::default(), None)
            .expect("the file is well-formed");
        min_time = min_time.min(started.elapsed().as_secs_f64());
        if let (Some(before), Some(after)) = (cpu_before, cpu_seconds()) {
            min_cpu = min_cpu.min(after - before);
        }
        assert!(reading.history.events.len() >= OPERATIONS);
    }
    println!(
        "{name:<24} {:>9.1} {:>12.1} {:>7.0} ms {:>10.0} ms {:>14.0}",
        file.len() as f64 / 1e6,
        file.len() as f64 / OPERATIONS as f64,
        min_time * 1e3,
        min_cpu * 1e3,
        OPERATIONS as f64 / min_cpu.min(min_time)
    );
}

/// Returns the CPU time of this thread in seconds, if it is available.
fn cpu_seconds() -> Option<f64> {
    let schedstat = std::fs::read_to_string("/proc/thread-self/schedstat").ok()?;
    let nanoseconds: f64 = schedstat.split_whitespace().next()?.parse().ok()?;
    Some(nanoseconds / 1e9)
}
