//! Unpacks the archive of `shakedown evidence` elsewhere, and runs its script after the store and the run have been removed.

use crate::faults::can_inject;
use crate::runs::cluster_permit;
use crate::sandbox::Sandbox;
use crate::systems::store;
use crate::tools::has;
use serde_json::{Value, json};
use std::fs;
use std::process::Command;
use tempfile::TempDir;

/// A run can miss its mistake: the write that a crash destroys may be a probe's, and a busy machine has time for few crashes.
const MAX_RUNS: usize = 8;

/// An unpacked archive.
struct Pack(TempDir);

impl Pack {
    /// Runs a spec until it fails, and packs that run. The sandbox is removed.
    fn from_spec(sandbox: Sandbox, spec: &Value) -> Self {
        sandbox.write("spec.yaml", &spec.to_string());
        let pack = Self(TempDir::new().unwrap());
        let archive = pack.0.path().join("e.tgz");
        let evidence = [
            "evidence",
            "runs/latest",
            "--out",
            archive.to_str().unwrap(),
        ];
        let (code, stdout, stderr) = (0..MAX_RUNS)
            .map(|_| sandbox.run(&["test", "spec.yaml"]))
            .find(|(code, ..)| ![0, 2].contains(code))
            .expect("no run has found the violation");
        assert_eq!(code, 1, "{stdout}{stderr}");
        let (code, stdout, stderr) = sandbox.run(&evidence);
        assert_eq!(code, 0, "{stdout}{stderr}");
        let readme = pack.run("tar xzf e.tgz --strip-components 1 && cat README.md", 0);
        for local in [
            sandbox.dir.path().to_str().unwrap(),
            env!("CARGO_MANIFEST_DIR"),
        ] {
            assert!(!readme.contains(local), "{local}: {readme}");
        }
        pack
    }

    fn run(&self, script: &str, expected: i32) -> String {
        let output = Command::new("sh")
            .args(["-c", script])
            .current_dir(self.0.path())
            .output()
            .unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert_eq!(output.status.code(), Some(expected), "{script}: {text}");
        text
    }

    fn assert_shows(&self, violation: &str) {
        let output = self.run("python3 replay.py --tries 1", 1);
        assert!(
            output.contains(violation) && output.contains("in 1 of 1 tries"),
            "{output}"
        );
    }

    fn assert_control_passes(&self) {
        self.run("python3 replay.py --tries 1 --set mistake=none", 0);
    }
}

fn crash_point(mistake: &str, kind: &str, point: &str) -> Pack {
    let fault = |second: u64| json!({"kind": kind, "target": "one", "start_ms": 1000 * second, "duration_ms": 0, "pause_ms": 300, "when": {"file": point}});
    let spec = json!({
        "system": store("checkpointer.yaml"), "settings": {"mistake": mistake, "snapshot.every": 100}, "nodes": 1,
        "workloads": ["ledger"], "rate": 200, "prefill": "0B", "min_ops": 10, "time": "6s", "quiet_period": "1s", "fail_fast": true,
        "schedule": Vec::from_iter((1..=5).map(fault)),
    });
    Pack::from_spec(Sandbox::new(), &spec)
}

/// Tests a copy of the Raft store that finds its library through a setting, in `{here}/lib`.
fn scenario(mistake: &str, scenario: &str) -> Pack {
    let sandbox = Sandbox::new();
    fs::create_dir_all(sandbox.dir.path().join("store/lib")).unwrap();
    let read = |name: &str| fs::read_to_string(store(name)).unwrap();
    let description = read("raft-mistakes.yaml")
        .replace("-I, ", "")
        .replace(
            "settings:\n",
            "settings:\n  lib: {default: '{here}/lib', help: the library}\n",
        )
        .replace(
            "server:\n",
            "server:\n  environment: {PYTHONPATH: '{set.lib}'}\n  version: [echo, toykv 1.2]\n",
        );
    sandbox.write("store/raft.yaml", &description);
    sandbox.write("store/raft_mistakes.py", &read("raft_mistakes.py"));
    sandbox.write(
        "store/lib/toykv.py",
        &read("../../../systems/examples/toykv/toykv.py"),
    );
    let spec = json!({"system": "store/raft.yaml", "settings": {"mistake": mistake}, "nemesis": [scenario], "time": "90s", "fail_fast": true});
    Pack::from_spec(sandbox, &spec)
}

fn can_run() -> bool {
    has(&["python3"]) && can_inject("power-loss")
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_the_script_crashes_a_server_at_its_point() {
    if can_run() {
        let _permit = cluster_permit();
        let pack = crash_point("ack-before-sync", "power-loss", "before sync wal/*.log");
        pack.assert_shows("n1 lost");
        pack.assert_control_passes();
    }
}

#[test]
fn the_script_follows_a_scenario_with_the_library_from_the_archive() {
    if can_run() {
        let _permit = cluster_permit();
        let pack = scenario("leader-reads-locally", "ask-deposed");
        let readme = pack.run("cat README.md", 0);
        for expected in [
            "# raft-mistakes 1.2: ",
            "toykv 1.2",
            "Expected",
            "lib={here}/lib",
        ] {
            assert!(readme.contains(expected), "{expected}: {readme}");
        }
        pack.assert_shows("stale read");
    }
}

#[test]
#[ignore = "slow: the control of a scenario runs for 90 s"]
fn slow_the_script_shows_crash_loops_and_hand_overs_only_with_the_mistake() {
    if can_run() {
        let _permit = cluster_permit();
        for (pack, violation) in [
            (
                crash_point("snapshot-removed-early", "kill", "after unlink snap/*.snap"),
                "has exited 5 times",
            ),
            (
                scenario("follower-append-not-synced", "sole-witness"),
                "lacks",
            ),
            (
                scenario("leader-reads-locally", "ask-deposed"),
                "stale read",
            ),
        ] {
            pack.assert_shows(violation);
            pack.assert_control_passes();
        }
    }
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_the_script_holds_a_thread_at_a_function() {
    let sandbox = has(&["python3", "nm"]).then(crate::functions::sandbox);
    let Some(sandbox) = sandbox.flatten() else {
        return;
    };
    let _permit = cluster_permit();
    let when = json!({"file": "before call threads::Store::advance_index"});
    let kill = |second: u64| json!({"kind": "kill", "target": "n1", "start_ms": 1000 * second, "duration_ms": 0, "when": when});
    let spec = json!({
        "system": "threads.yaml", "settings": {"mistake": "index-apart"}, "nodes": 1, "workloads": ["ledger"], "prefill": "0B",
        "time": "6s", "quiet_period": "0s", "schedule": Vec::from_iter((1..=4).map(kill)),
    });
    let pack = Pack::from_spec(sandbox, &spec);
    pack.assert_shows("2 times, although it was appended once");
    let control = "sed -i s/Store::advance_index/Store::checkpoint/g replay.json && python3 replay.py --tries 1 --set mistake=none";
    pack.run(control, 0);
}
