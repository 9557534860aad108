//! Fixtures written by earlier versions. Those of release 0.1.0 are two runs with faults, one whose harness was killed,
//! a suite and a sweep. Reports, plots and server data are omitted, and machine details are anonymized.

use std::fs;
use std::path::Path;

pub const RUN: &str = "old/20261217T214602Z-11";
pub const OTHER_RUN: &str = "old/20261217T214651Z-12";
pub const CUT_SHORT: &str = "cut/20261217T214713Z-4";
pub const SUITE: &str = "suites/kept";
pub const SUITE_RUN: &str = "suites/kept/20261217T214616Z";
pub const SWEEP: &str = "sweep/kept/20261217T214622Z-5";

/// The directories that commit 7a924fa wrote.
pub mod third {
    pub const RUN: &str = "run/20261225T213846Z-5";
    pub const DISK_FULL: &str = "disk-full/20261225T213854Z-6";
    pub const SWEEP: &str = "sweep/small/20261225T213904Z-7";
    pub const TUNING: &str = "tune/strata/20261225T214005Z-8";
    pub const FINISHED_SUITE: &str = "suites/small/20261225T213910Z";
    pub const KILLED_SUITE: &str = "suites/small/20261225T213913Z";
    pub const KILLED_COMPARISON: &str = "compare-20261225T213916Z-9";
}

/// Copies the fixtures of release 0.1.0, so that tests do not modify the originals.
pub fn copy_to(runs: &Path) {
    copy_store("runs", runs);
}

/// Copies what commit 8ebd162 wrote: a run, two suite runs, a sweep, a tuning and a comparison.
pub fn copy_second_to(runs: &Path) {
    copy_store("second", runs);
}

/// Copies what commit 7a924fa wrote: a run with a replica comparison, a run of a described store that stops at a full disk,
/// a sweep, a tuning by restarts, two suite runs of which the second was killed, and a comparison that was killed after one
/// round. Paths are made relative, and the runs inside of campaigns keep only `spec.yaml` and `results.json`.
pub fn copy_third_to(runs: &Path) {
    copy_store("third", runs);
}

fn copy_store(store: &str, runs: &Path) {
    let kept = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/program/kept");
    copy(&kept.join(store), runs);
}

fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let to = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy(&entry.path(), &to)
        } else {
            fs::write(to, fs::read(entry.path()).unwrap()).unwrap()
        }
    }
}
