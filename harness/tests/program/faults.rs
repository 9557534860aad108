//! Tests overlapping and fine-grained faults on real processes, links and disks.

use crate::runs::{cluster_permit, servers_of};
use crate::sandbox::Sandbox;
use crate::systems::is_installed;
use crate::tools::skip;
use std::path::Path;
use std::process::Child;
use std::time::{Duration, Instant};

const LIGHT: &str =
    "nodes: 3\nrate: 100\nclients: 6\nmin_ops: 1\nprefill: 0B\nquiet: 0s\nprobe_every: 100ms";

/// Returns a spec with a fault on each of three nodes, all active for a minute.
pub fn three_at_once(kinds: [&str; 3]) -> String {
    let faults = (1..).zip(kinds).map(|(node, kind)| {
        format!("- {{kind: {kind}, target: n{node}, start_ms: {node}00, duration_ms: 60000}}\n")
    });
    format!("{LIGHT}\nschedule:\n{}", String::from_iter(faults))
}

/// Waits until `count` faults of the newest run under `directory` have taken effect.
pub fn await_faults(run: &mut Child, directory: &Path, count: usize) {
    let end = Instant::now() + Duration::from_secs(90);
    let journal =
        || std::fs::read_to_string(directory.join("runs/latest/faults.jsonl")).unwrap_or_default();
    while journal().matches("\"effective\"").count() < count {
        assert!(run.try_wait().unwrap().is_none(), "the run exited early");
        assert!(Instant::now() < end, "{}", journal());
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// Returns whether this machine supports these faults in network namespaces.
pub fn can_inject(kinds: &str) -> bool {
    let (code, _, why_not) =
        Sandbox::new().run(&["test", "--env", "netns", "--nemesis", kinds, "--plan"]);
    if code != 0 {
        skip(&why_not);
    }
    code == 0
}

#[test]
fn a_run_that_is_killed_amid_three_faults_leaves_nothing() {
    let _permit = cluster_permit();
    for (env, kinds) in [
        ("loopback", ["pause", "partition", "kill"]),
        ("netns", ["pause", "hold", "disk-hang"]),
    ] {
        if env == "netns" && !can_inject("disk-hang") {
            continue;
        }
        let sandbox = Sandbox::new();
        sandbox.write("s.yaml", &three_at_once(kinds));
        let mut run = sandbox
            .command(&["test", "s.yaml", "--env", env, "-q"])
            .spawn()
            .unwrap();
        await_faults(&mut run, sandbox.dir.path(), 3);
        run.kill().unwrap();
        run.wait().unwrap();
        assert_eq!(servers_of(&sandbox), [""; 0], "{env}");
        let (code, healed, stderr) = sandbox.run(&["heal"]);
        assert_eq!(code, 0, "{healed}{stderr}");
        assert!(healed.contains(" 0 processes terminated"), "{healed}");
    }
}

#[test]
fn strata_survives_overlapping_fine_grained_faults() {
    if !can_inject("power-loss,clock") {
        return;
    }
    let (_permit, sandbox) = (cluster_permit(), Sandbox::new());
    let schedule = "
- {kind: clock, target: follower, start_ms: 500, duration_ms: 1000}
- {kind: hold, target: leader, start_ms: 600, duration_ms: 500}
- {kind: power-loss, variant: torn, target: matched, start_ms: 700, duration_ms: 100, when: {election: true}}";
    sandbox.write("s.yaml", &format!("{LIGHT}\ntime: 4s\nschedule:{schedule}"));
    let (code, stdout, stderr) = sandbox.run(&["test", "s.yaml", "-q"]);
    assert_eq!(code, 0, "{stdout}{stderr}");
    let faults = &sandbox.results()["faults"];
    assert_eq!(faults[2]["together"], serde_json::json!([1, 2]));
    assert!(faults[1]["healed_proof"]["packets_held"].as_u64() > Some(4));
    let (_, plan, stderr) = sandbox.run(&["test", "runs/latest/replay.yaml", "--plan"]);
    assert!(
        plan.contains("led_by n") && plan.contains("during 2"),
        "{plan}{stderr}"
    );
}

#[test]
fn client_clock_skew_loses_writes_in_a_last_write_wins_store() {
    if !is_installed("python3") {
        return skip("python3 is not installed");
    }
    let (_permit, sandbox) = (cluster_permit(), Sandbox::new());
    let store = "
import json, sys
held = {}
for request in map(json.loads, sys.stdin):
    stamp, value = held.get(request['key'], (0, None))
    refused = request['f'] == 'cas' and value != request['value'][0]
    if request['f'] != 'read' and not refused and request['time_us'] > stamp - 30e6:
        held[request['key']] = request['time_us'], request['value'][1] if request['f'] == 'cas' else request['value']
    print(json.dumps({'id': request['id'], 'type': 'fail' if refused else 'ok', 'value': value}), flush=True)
";
    sandbox.write("store.py", store);
    let description = "
system: a
port: 8080
server: {start: [python3, -m, http.server, '8080', --bind, '{addr}']}
client: {program: [python3, store.py], operations: [read, write, cas], parallel: 200, timestamps: true}";
    sandbox.write("a.yaml", description);
    // The store tolerates 30 s of clock skew.
    for (jump, expected) in [("half-second-behind", 0), ("minute-behind", 1)] {
        let fault = format!(
            "kind: client-clock, variant: {jump}, target: n1, start_ms: 0, duration_ms: 3000"
        );
        sandbox.write(
            "s.yaml",
            &format!(
                "{LIGHT}\nsystem: a.yaml\nworkloads: [register]\ntime: 3s\nschedule: [{{{fault}}}]"
            ),
        );
        let (code, stdout, stderr) = sandbox.run(&["test", "s.yaml", "--rate", "400", "-q"]);
        assert_eq!(code, expected, "{stdout}{stderr}");
    }
}
