//! Tests the verdicts of `--filesystem` on a toy store with and without a directory sync.

use crate::crash_points::{BEFORE_RENAME, Run, at};
use crate::disk::{INVALID, POWER_LOSS, VALID};

/// With this seed, the first power loss at `posix` undoes all unsynced renames. With some others, the last one survives.
pub const LOSES_ALL_NAMES: &str = "1";

#[test]
fn a_missing_directory_sync_loses_writes_only_if_names_can_be_lost() {
    let immediate = ["--filesystem", "immediate"];
    Run::with_toy_store("no-directory-sync", &[POWER_LOSS], &immediate, VALID);
    let posix = ["--filesystem", "posix", "--seed", LOSES_ALL_NAMES];
    let Some(run) = Run::with_toy_store("no-directory-sync", &[POWER_LOSS], &posix, INVALID) else {
        return;
    };
    let lost = run.effects()[0]["proof"]["lost_operations"].to_string();
    assert!(lost.contains(".new -> state.json"), "{lost}");
    assert!(run.read("replay.yaml").contains("filesystem: posix"));
}

#[test]
fn a_power_loss_undoes_a_rename_by_default() {
    // The sync of the next temporary file would protect the rename. The store is correct, because it has not yet responded.
    let fault = at("power-loss", "all", 1500, "before sync-dir .");
    let seed = ["--seed", LOSES_ALL_NAMES];
    let Some(run) = Run::with_toy_store("none", &[&fault], &seed, VALID) else {
        return;
    };
    let lost = run.effects()[0]["proof"]["lost_operations"].to_string();
    assert!(lost.contains(".new -> state.json"), "{lost}");
    assert!(run.read("replay.yaml").contains("filesystem: ordered"));
}

#[test]
fn a_store_that_syncs_its_directory_survives_both_levels() {
    let faults = [
        at("power-loss", "all", 500, BEFORE_RENAME),
        at("power-loss", "all", 1500, "before sync-dir ."),
        at("power-loss", "all", 2500, "after sync-dir ."),
    ];
    for level in ["ordered", "posix"] {
        let faults = faults.each_ref().map(String::as_str);
        Run::with_toy_store("none", &faults, &["--filesystem", level], VALID);
    }
}
