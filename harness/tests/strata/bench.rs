//! Runs every benchmark on a small state, and checks that no files remain.

use std::path::Path;
use std::process::Command;

/// Runs `strata bench` in a temporary directory and returns its JSON output.
fn bench(args: &str) -> serde_json::Value {
    let dir = tempfile::tempdir().unwrap();
    let output = Command::new(env!("CARGO_BIN_EXE_strata"))
        .arg("bench")
        .args(args.split(' '))
        .args(["--json", "--dir"])
        .arg(dir.path())
        .output()
        .unwrap();
    let left: Vec<_> = std::fs::read_dir(dir.path()).unwrap().collect();
    assert!(left.is_empty(), "left behind: {left:?}");
    assert!(output.status.success(), "{args}: {output:?}");
    serde_json::from_slice(&output.stdout).unwrap()
}

#[test]
fn every_benchmark_reports_a_result() {
    for args in [
        "capture --mib 1 --captures 10",
        "increment --mib 2",
        "restore --mib 2 --repeats 1",
        "replay --entries 1000 --repeats 1",
        "archive --mib 2 --repeats 1",
        "install --mib 2",
        "memory --mib 8",
    ] {
        let document = bench(args);
        let median = document["results"][0]["median"].as_f64();
        assert!(median.is_some_and(|median| median > 0.0), "{document:#}");
    }
}

#[test]
fn a_benchmark_that_is_killed_leaves_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let mut bench = Command::new(env!("CARGO_BIN_EXE_strata"))
        .args([
            "bench",
            "restore",
            "--mib",
            "2",
            "--repeats",
            "1000000",
            "--dir",
        ])
        .arg(dir.path())
        .stderr(std::process::Stdio::null())
        .spawn()
        .unwrap();
    let entries = |path: &Path| std::fs::read_dir(path).map_or(0, Iterator::count);
    let wait_until = |what: &str, holds: &dyn Fn() -> bool| {
        let started_at = std::time::Instant::now();
        while !holds() {
            assert!(started_at.elapsed().as_secs() < 60, "{what}");
            std::thread::sleep(std::time::Duration::from_millis(20));
        }
    };
    let scratch = dir.path().join(format!("strata-bench-{}", bench.id()));
    wait_until("the benchmark created no directory", &|| {
        entries(&scratch) > 0
    });
    bench.kill().unwrap();
    bench.wait().unwrap();
    wait_until("the directory was not removed", &|| {
        entries(dir.path()) == 0
    });
}
