//! Tests the table of known bugs (`suite --known-bugs`), their evidence archives, and watches on real stores.

use crate::runs::cluster_permit;
use crate::sandbox::Sandbox;
use crate::systems::is_installed;
use crate::tools::skip;
use serde_json::Value;
use std::process::Command;

const HERE: &str = env!("CARGO_MANIFEST_DIR");

fn run(sandbox: &Sandbox, command: &str, expected: i32) -> String {
    let (code, stdout, stderr) = sandbox.run(&Vec::from_iter(command.split(' ')));
    assert_eq!(code, expected, "{command}: {stdout}{stderr}");
    stdout + &stderr
}

fn json(sandbox: &Sandbox, command: &str) -> Value {
    serde_json::from_str(&run(sandbox, &format!("{command} --json -q"), 0)).unwrap()
}

#[test]
fn a_known_bug_is_counted_and_its_evidence_shows_it_without_the_harness() {
    if !is_installed("python3") {
        return skip("python3 is not installed");
    }
    let _permit = cluster_permit();
    let sandbox = Sandbox::new();
    let suite = format!(
        "name: known
defaults: {{nodes: 2, time: 3s, quiet_period: 0s, rate: 100, clients: 4, prefill: 0B, min_ops: 10, nemesis: [], probe_every: 500ms}}
tests:
  - name: stale
    bug: old reads
    system: {HERE}/tests/stores/kv.yaml
    workloads: [register]
    settings: {{reads: --stale}}
    finds: linearizable
    control: {{settings: {{reads: --fresh}}}}
"
    );
    sandbox.write("s.yaml", &suite);
    let suite_run = json(&sandbox, "suite s.yaml --only stale");
    let row = &json(&sandbox, "suite s.yaml --known-bugs")["rows"][0];
    assert!(
        row["found"]["passed"] == 1 && row["control"]["passed"] == 1,
        "{row}"
    );
    assert_eq!(row["changed"][0], "reads=--fresh");
    sandbox.write("s.yaml", &suite.replace("rate: 100", "rate: 99"));
    assert_eq!(
        json(&sandbox, "suite s.yaml --known-bugs")["rows"][0]["found"]["runs"],
        0
    );
    sandbox.write("s.yaml", &(suite + "    release: 1.2.3\n"));
    assert!(run(&sandbox, "suite s.yaml", 254).contains("no `kv.py` below releases/kv-1.2.3"));

    let directory = |at: usize| {
        format!(
            "runs/suites/known/{}/{}",
            suite_run["night"].as_str().unwrap(),
            suite_run["runs"][at]["run"].as_str().unwrap()
        )
    };
    assert!(
        run(&sandbox, &format!("evidence {}", directory(1)), 254).contains("nothing to report")
    );
    let crash = format!("panic: the cause\n{}", "\tframe\n".repeat(99));
    sandbox.write(&format!("{}/nodes/n1/more.log", directory(0)), &crash);
    run(
        &sandbox,
        &format!("evidence {} --out e.tgz", directory(0)),
        0,
    );
    let shell = |script: &str| {
        let output = Command::new("sh")
            .args(["-c", script])
            .current_dir(sandbox.dir.path())
            .output()
            .unwrap();
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
    };
    let readme = shell("rm -r runs && tar xzf e.tgz --strip-components 1 && cat README.md");
    for expected_text in [
        "curl -X GET http://n2:8080/kv/",
        "n2 responded",
        "panic: the cause",
        "1 of 1 runs",
        "sha256",
    ] {
        assert!(readme.contains(expected_text), "{expected_text}: {readme}");
    }
    let stale = shell("python3 replay.py --tries 1");
    assert!(
        stale.contains("is stale") && stale.contains("in 1 of 1 tries"),
        "{stale}"
    );
    let fresh = shell("sed -i s/--stale/--fresh/g replay.json && python3 replay.py --tries 1");
    assert!(fresh.contains("in 0 of 1 tries"), "{fresh}");
}

#[test]
fn a_test_that_misses_its_known_bug_is_repeated_and_every_attempt_is_counted() {
    let sandbox = Sandbox::new();
    sandbox.write(
        "s.yaml",
        "name: known
reruns: 0
shrink: 0s
defaults: {system: \"null\", time: 1s, quiet_period: 0s, min_ops: 1, nemesis: [], workloads: [register]}
tests: [{name: absent, bug: none, finds: linearizable}, {name: ordinary}]
",
    );
    let output = run(&sandbox, "suite s.yaml --attempts 3", 1);
    assert!(
        output.contains("Test absent ran 3 times") && !output.contains("Test ordinary ran"),
        "{output}"
    );
    let found = &json(&sandbox, "suite s.yaml --known-bugs")["rows"][0]["found"];
    assert!(found["runs"] == 3 && found["passed"] == 0, "{found}");
}

#[test]
fn the_page_of_famous_bugs_has_every_row_with_its_source() {
    let sandbox = Sandbox::new();
    let (_, stdout, stderr) = sandbox.run(&[
        "suite",
        &format!("{HERE}/../suites/famous-bugs.yaml"),
        "--known-bugs",
        "--json",
    ]);
    let board: Value = serde_json::from_str(&stdout).expect(&stderr);
    let page = std::fs::read_to_string(format!("{HERE}/../docs/evidence/famous-bugs.md")).unwrap();
    for row in board["rows"].as_array().unwrap() {
        let has = |line: &str, field: &str| line.contains(row[field].as_str().unwrap());
        assert!(
            page.lines()
                .any(|line| has(line, "test") && has(line, "source")),
            "{row}"
        );
        assert!(row["control"].is_object(), "{row}");
    }
}

#[test]
fn watchers_of_etcd_and_redis_get_every_event() {
    for (program, test) in [
        ("etcd", "etcd --workload watch:removes=50"),
        ("redis-server", "redis-sentinel --workload watch"),
    ] {
        if !is_installed(program) {
            skip(&format!("{program} is not installed"));
            continue;
        }
        let _permit = cluster_permit();
        let sandbox = Sandbox::new();
        sandbox.write("t.yaml", "{nodes: 1, time: 2s, quiet_period: 0s, rate: 100, clients: 4, prefill: 0B, min_ops: 5, nemesis: []}");
        run(&sandbox, &format!("test t.yaml --system {test}"), 0);
        assert!(sandbox.results()["checks"]["watch"]["events"].as_u64() > Some(2));
    }
}
