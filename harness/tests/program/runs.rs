//! Short end-to-end runs, in whichever environment this machine supports.

use crate::faults::can_inject;
use crate::sandbox::Sandbox;
use crate::tools::skip_unavailable;
use std::path::Path;
use std::process::Command;
use std::sync::{Condvar, Mutex};
use std::time::{Duration, Instant};

/// Maximum number of concurrent clusters. They are mostly idle, but more would disturb each other's timing.
const SLOTS: usize = 3;

static SLOTS_IN_USE: Mutex<usize> = Mutex::new(0);
static RELEASED: Condvar = Condvar::new();

/// A permit to run a cluster. It is released on drop.
pub struct ClusterPermit {
    slots: usize,
}

/// Waits for a permit to run a cluster alongside others.
pub fn cluster_permit() -> ClusterPermit {
    ClusterPermit::take(1)
}

/// Waits for a permit that excludes all other clusters.
pub fn exclusive_permit() -> ClusterPermit {
    ClusterPermit::take(SLOTS)
}

impl ClusterPermit {
    fn take(slots: usize) -> Self {
        // Waiters queue up, so that one that needs all slots is not starved.
        static QUEUE: Mutex<()> = Mutex::new(());
        let _queue_guard = QUEUE.lock().unwrap();
        let in_use = SLOTS_IN_USE.lock().unwrap();
        let mut in_use = RELEASED
            .wait_while(in_use, |in_use| *in_use + slots > SLOTS)
            .unwrap();
        *in_use += slots;
        Self { slots }
    }
}

impl Drop for ClusterPermit {
    fn drop(&mut self) {
        *SLOTS_IN_USE.lock().unwrap() -= self.slots;
        RELEASED.notify_one();
    }
}

#[test]
fn a_short_run_with_every_kind_of_fault_is_valid_and_leaves_its_files() {
    let _permit = cluster_permit();
    let sandbox = Sandbox::new();
    let args = [
        "test",
        "--time",
        "20s",
        "--rate",
        "300",
        "--seed",
        "4",
        "--set",
        "checkpoint.every=500",
        "--quiet",
    ];
    let (code, stdout, stderr) = sandbox.run(&args);
    println!("{stdout}{stderr}");
    assert_eq!(code, 0, "{stdout}{stderr}");
    let results = sandbox.results();
    assert_eq!(results["valid"], "valid");
    assert_eq!(results["rpo"]["lost"], 0);
    let faults = results["faults"].as_array().unwrap();
    assert!(
        faults.len() >= 4 && faults.iter().all(|fault| fault["effective"] == true),
        "{faults:?}"
    );
    let run = sandbox.dir.path().join("runs/latest");
    for file in [
        "spec.yaml",
        "history.jsonl",
        "faults.jsonl",
        "report.html",
        "junit.xml",
        "shakedown.log",
        "nodes/n1/strata.log",
    ] {
        assert!(run.join(file).metadata().unwrap().len() > 0, "{file}");
    }
    // Checking the same files again gives the same verdict, and the stored spec gives the same plan.
    let (code, _, stderr) = sandbox.run(&["analyze", "--quiet"]);
    assert_eq!(code, 0, "{stderr}");
    let (_, plan, stderr) = sandbox.run(&["test", "runs/latest/spec.yaml", "--plan"]);
    assert!(plan.starts_with("seed 4,"), "{plan}{stderr}");
    let (code, healed, _) = sandbox.run(&["heal"]);
    assert!(
        code == 0 && healed.contains("0 processes terminated"),
        "{healed}"
    );
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_servers_transfer_leadership_leave_and_join_under_load() {
    let _permit = cluster_permit();
    let sandbox = Sandbox::new();
    let args = [
        "test",
        "--time",
        "25s",
        "--rate",
        "300",
        "--seed",
        "5",
        "--set",
        "checkpoint.every=200",
        "--nemesis",
        "transfer,members",
        "--quiet-period",
        "0s",
        "--quiet",
    ];
    let (code, stdout, stderr) = sandbox.run(&args);
    assert_eq!(code, 0, "{stdout}{stderr}");
    let results = sandbox.results();
    assert_eq!(results["rpo"]["lost"], 0);
    let faults = results["faults"].as_array().unwrap();
    let healed_faults = |kind: &str, variant: &str| {
        let is_match = |fault: &&serde_json::Value| {
            fault["kind"] == kind && fault["variant"] == variant && fault["healed"] == true
        };
        faults.iter().filter(is_match).collect::<Vec<_>>()
    };
    assert!(!healed_faults("transfer", "").is_empty(), "{faults:?}");
    assert!(
        !healed_faults("members", "remove-add").is_empty(),
        "{faults:?}"
    );
    let replaced = healed_faults("members", "replace");
    assert!(!replaced.is_empty(), "{faults:?}");
    for fault in replaced {
        assert_eq!(fault["returns"][0]["by"], "full", "{fault}");
    }
}

#[test]
fn reads_from_stale_servers_are_found() {
    let _permit = cluster_permit();
    let sandbox = Sandbox::new();
    let unsafe_args =
        "test --time 15s --quiet-period 0s --set reads=local --nemesis partition,pause -q";
    let unsafe_args: Vec<&str> = unsafe_args.split(' ').collect();
    let mut output = String::new();
    // With some seeds, no client happens to read a stale value from a partitioned server.
    for seed in ["3", "4", "5", "6"] {
        let (code, stdout, _) = sandbox.run(&[&unsafe_args[..], &["--seed", seed]].concat());
        if code == 1 && stdout.contains("not linearizable") {
            return;
        }
        assert_eq!(code, 0, "{stdout}");
        output += &stdout;
    }
    panic!("no stale read was found: {output}");
}

#[test]
fn a_power_loss_without_syncs_costs_acknowledged_writes() {
    let _permit = cluster_permit();
    let sandbox = Sandbox::new();
    let unsafe_args =
        "test --time 12s --set sync=never --set disk=power-loss --nemesis power-loss -q";
    let unsafe_args: Vec<&str> = unsafe_args.split(' ').collect();
    let mut output = String::new();
    // Sometimes a server detects that known entries are lost on all servers, and stops permanently. That run is invalid
    // too, but its lost writes cannot be counted.
    for seed in ["3", "4", "5"] {
        let (code, stdout, _) = sandbox.run(&[&unsafe_args[..], &["--seed", seed]].concat());
        assert_eq!(code, 1, "{stdout}");
        if stdout.contains("acknowledged appends are missing") {
            assert!(sandbox.results()["rpo"]["lost"].as_u64().unwrap() > 0);
            return;
        }
        output += &stdout;
    }
    panic!("no loss was counted: {output}");
}

#[test]
fn a_run_in_which_hardly_anything_happened_is_unknown() {
    let sandbox = Sandbox::new();
    sandbox.write(
        "idle.yaml",
        "system: \"null\"\nnemesis: []\nrate: 1\ntime: 2s\nquiet: 0s\n",
    );
    let (code, stdout, stderr) = sandbox.run(&["test", "idle.yaml", "-q"]);
    assert!(
        code == 2 && stdout.contains("enough-operations"),
        "{code}: {stdout}{stderr}"
    );
}

#[test]
fn a_killed_harness_leaves_nothing_and_its_history_can_be_checked() {
    let _permit = cluster_permit();
    for env in ["auto", "loopback"] {
        let sandbox = Sandbox::new();
        let mut child = sandbox
            .command(&["test", "--time", "30s", "--seed", "1", "--env", env, "-q"])
            .spawn()
            .unwrap();
        sandbox.await_history(100_000);
        child.kill().unwrap();
        child.wait().unwrap();
        let (code, healed, stderr) = sandbox.run(&["heal"]);
        assert_eq!(code, 0, "{healed}{stderr}");
        assert_eq!(servers_of(&sandbox), Vec::<String>::new(), "{env}");
        let (code, stdout, stderr) = sandbox.run(&["analyze", "-q"]);
        assert!(
            code == 2,
            "a killed run is unknown: {code} {stdout}{stderr}"
        );
        // The probes recorded until then are measured.
        assert!(stdout.contains("The run was cut short") || stdout.contains("of the time"));
        let results = sandbox.results();
        let service = &results["availability"]["service"];
        assert!(service["probes"].as_u64().unwrap() > 0, "{results}");
        assert!(results["marks"]["load_end"].as_u64() > results["marks"]["load_start"].as_u64());
        assert!(
            results["latency"]["operations"]["all"]["n"]
                .as_u64()
                .unwrap()
                > 0
        );
        // Loss can be measured only for lists that were read after their last append.
        let rpo = &results["rpo"];
        let unread = rpo["unread_lists"].as_u64().unwrap_or(0);
        assert!(
            rpo["measured"] == false || unread > 0,
            "the ledgers had no final reads: {rpo}"
        );
    }
}

#[test]
fn an_interrupted_run_is_healed_and_checked_but_does_not_pass() {
    let _permit = cluster_permit();
    let sandbox = Sandbox::new();
    let mut child = sandbox
        .command(&["test", "--min-ops", "100", "--seed", "6", "-q"])
        .spawn()
        .unwrap();
    // A valid run needs `min_ops` operations and a fault. The first one has been healed when the second takes effect.
    crate::faults::await_faults(&mut child, sandbox.dir.path(), 2);
    sandbox.await_history(200_000);
    let pid = nix::unistd::Pid::from_raw(child.id() as i32);
    nix::sys::signal::kill(pid, nix::sys::signal::Signal::SIGINT).unwrap();
    let status = child.wait().unwrap();
    let gates = sandbox.results()["gates"].clone();
    assert_eq!(status.code(), Some(2), "{gates}");
    let failed = gates.as_object().unwrap().iter();
    let failed = failed.filter(|(_, gate)| gate["passed"] == false);
    assert_eq!(Vec::from_iter(failed.map(|(name, _)| name)), ["completed"]);
    assert_eq!(
        sandbox.results()["checks"]["linearizable"]["valid"],
        "valid"
    );
    assert_eq!(servers_of(&sandbox), Vec::<String>::new());
}

/// Returns the server processes whose command line names this sandbox.
pub fn servers_of(sandbox: &Sandbox) -> Vec<String> {
    let dir = sandbox.dir.path().display().to_string();
    let end = Instant::now() + Duration::from_secs(5);
    loop {
        let processes = std::fs::read_dir("/proc").unwrap().flatten();
        let found: Vec<String> = processes
            .filter_map(|entry| std::fs::read(entry.path().join("cmdline")).ok())
            .map(|line| String::from_utf8_lossy(&line).replace('\0', " "))
            .filter(|line| line.contains("strata serve") && line.contains(&dir))
            .collect();
        if found.is_empty() || Instant::now() > end {
            return found;
        }
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// A service with private mounts starts like this, if the program is not on the root file system.
#[test]
fn the_only_process_of_a_mount_namespace_can_start_a_run() {
    if !can_inject("kill") {
        return;
    }
    let (_permit, sandbox) = (cluster_permit(), Sandbox::new());
    let programs = Path::new(env!("CARGO_BIN_EXE_shakedown")).parent().unwrap();
    let in_namespace = |script: &str| {
        Command::new("unshare")
            .args(["--map-root-user", "--mount", "sh", "-c", script])
            .arg(programs)
            .current_dir(sandbox.dir.path())
            .env_remove("SHAKEDOWN_RUNS")
            .output()
            .unwrap()
    };
    if !in_namespace("true").status.success() {
        return skip_unavailable("unshare cannot create a user namespace");
    }
    let output = in_namespace(
        "mkdir bin && mount --bind \"$0\" bin && \
         exec bin/shakedown test --env netns --nodes 1 --nemesis none --time 2s --rate 100 --min-ops 1 --prefill 0B",
    );
    assert!(output.status.success(), "{output:?}");
    assert_eq!(sandbox.results()["valid"], "valid");
}
