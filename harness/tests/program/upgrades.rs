//! Tests rolling upgrades under load.

use crate::blame::run_expecting;
use crate::runs::cluster_permit;
use crate::sandbox::Sandbox;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;

const TEST: &str = "test --upgrade-to . --nodes 3 --prefill 16KiB --rate 100 --min-ops 1 --quiet-period 0s --seed 1 -q";

/// Returns a sandbox with a release that logs each start and runs `before` ahead of the server. `$5` is its data
/// directory.
fn release(before: &str) -> Sandbox {
    let sandbox = Sandbox::new();
    let script = format!(
        "#!/bin/sh\necho $3 >> \"$0.starts\"\n{before}\nexec '{}' strata \"$@\"\n",
        env!("CARGO_BIN_EXE_shakedown")
    );
    fs::set_permissions(
        sandbox.write("strata", &script),
        Permissions::from_mode(0o755),
    )
    .unwrap();
    sandbox
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_servers_go_to_the_new_release_and_back_under_load() {
    let _permit = cluster_permit();
    let sandbox = release("");
    let plan = run_expecting(&sandbox, &format!("{TEST} --time 16s --plan"), 0);
    assert!(
        plan.matches("to-new").count() == 3 && plan.contains("to-old"),
        "{plan}"
    );
    run_expecting(&sandbox, &format!("{TEST} --time 16s"), 0);
    let starts = fs::read_to_string(sandbox.dir.path().join("strata.starts")).unwrap();
    let mut starts = Vec::from_iter(starts.lines());
    starts.sort();
    assert_eq!(starts, ["1", "2", "3"]);
    assert_eq!(sandbox.results()["checks"]["replicas"]["valid"], "valid");
}

#[test]
fn a_missing_release_is_rejected_before_the_test() {
    assert!(
        run_expecting(&Sandbox::new(), TEST, 254).contains("there is no program `strata` in .")
    );
    assert!(run_expecting(&Sandbox::new(), "test --nemesis upgrade", 254).contains("--upgrade-to"));
}

#[test]
fn a_release_that_cannot_read_the_old_files_is_a_violation() {
    let _permit = cluster_permit();
    let sandbox = release("echo unknown format in $5; exit 1");
    let printed = run_expecting(&sandbox, &format!("{TEST} --time 16s"), 1);
    let first = printed.lines().next().unwrap();
    assert!(
        first.contains("upgrade") && first.contains("unknown format"),
        "{printed}"
    );
}
