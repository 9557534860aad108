//! `shakedown bisect` with real servers.

use crate::sandbox::Sandbox;
use serde_json::Value;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

/// Writes a wrapper script that runs the shell command `line` and then strata.
fn program(sandbox: &Sandbox, name: &str, line: &str) {
    let strata = text::shell::quoted(env!("CARGO_BIN_EXE_shakedown"));
    let path = sandbox.write(
        name,
        &format!("#!/bin/bash\n{line}\nexec {strata} strata \"$@\"\n"),
    );
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o755)).unwrap();
}

#[test]
fn commits_are_built_in_a_clone_and_one_that_does_not_build_is_skipped() {
    let sandbox = Sandbox::new();
    let git = |args: &[&str]| {
        let mut git = Command::new("git");
        git.args(["-c", "user.name=test", "-c", "user.email=test@localhost"])
            .env("GIT_CONFIG_GLOBAL", "/dev/null");
        let output = git
            .args(args)
            .current_dir(sandbox.dir.path())
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
    };
    git(&["init"]);
    let bad = "echo \"thread 'main' panicked at log.rs\" >&2";
    for (n, line) in ["", "", "# no build", "", bad].into_iter().enumerate() {
        program(&sandbox, "store", &format!("{line} # {n}"));
        git(&["add", "store"]);
        git(&["commit", "-m", &format!("change {n}")]);
    }
    let uncommitted = sandbox.write("store", "not committed");
    sandbox.write("t.yaml", "{nodes: 1, nemesis: [], workloads: [ledger], time: 1s, quiet_period: 0s, rate: 100, clients: 2, min_ops: 1, prefill: 0B}");
    let build = "! grep 'no build' store && cp store \"$SHAKEDOWN_PROGRAM\"";
    let bisect = |good, bad| {
        sandbox.run(&[
            "bisect",
            good,
            bad,
            "--test",
            "t.yaml",
            "--failure-rate",
            "1",
            "--build",
            build,
        ])
    };
    let (code, stdout, stderr) = bisect("HEAD~4", "HEAD");
    assert_eq!(code, 0, "{stdout}{stderr}");
    assert!(
        stdout.contains("change 4 (100.00 % confidence)")
            && stdout.contains("skipped: the build failed"),
        "{stdout}"
    );
    assert!(stderr.contains("5 versions; "), "{stderr}");
    assert_eq!(
        std::fs::read_to_string(uncommitted).unwrap(),
        "not committed"
    );

    let (code, _, stderr) = bisect("HEAD~4", "HEAD");
    assert!(
        code == 0 && !stderr.contains("building"),
        "nothing is done twice: {stderr}"
    );
    for (good, bad, why) in [
        ("HEAD", "HEAD~4", "must come before"),
        ("v9", "HEAD", "v9: not a commit"),
    ] {
        let (code, _, stderr) = bisect(good, bad);
        assert!(code == 254 && stderr.contains(why), "{stderr}");
    }
}

#[test]
#[ignore = "about sixty runs"]
fn stale_reads_in_one_run_of_five_are_traced_to_the_first_of_eight_programs_that_has_them() {
    let sandbox = Sandbox::new();
    // The choice depends on the run directory, so all servers of a run make the same one.
    let bad = r#"(( $(cksum <<< "${5%/nodes/*}" | cut -d ' ' -f 1) % 5 )) || set -- "${@/#linearizable/local}""#;
    let names = ["0", "1", "2", "3", "4", "5", "6", "7"];
    for name in names {
        program(&sandbox, name, if name < "5" { "" } else { bad });
    }
    sandbox.write("t.yaml", "{nodes: 3, nemesis: [], workloads: [register], time: 2s, quiet_period: 0s, rate: 400, min_ops: 10, prefill: 0B, settings: {reads: linearizable}}");
    let args = [
        "bisect",
        "--test",
        "t.yaml",
        "--confidence",
        "99.9%",
        "--json",
    ];
    let (code, stdout, stderr) = sandbox.run(&[&args[..], &names].concat());
    assert_eq!(code, 0, "{stdout}{stderr}");
    assert_eq!(
        serde_json::from_str::<Value>(&stdout).unwrap()["first_bad"],
        "5",
        "{stderr}"
    );
}
