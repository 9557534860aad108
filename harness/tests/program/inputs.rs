//! Tests that input means what it says, wherever and however it is written.

use crate::sandbox::Sandbox;
use serde_json::Value;
use std::collections::BTreeSet;

const USAGE: i32 = 254;
/// A test that needs no servers.
const SHORT: &str =
    "{system: 'null', nemesis: [], time: 1s, quiet_period: 0s, min_ops: 1, prefill: 0B}";
/// A store that is never started.
const STORE: &str = "
system: small
port: 80
defaults: {nodes: 3, rate: 50, time: 40s, fault_time_scale: 2}
settings:
  entries: {default: 1000, from: 100, to: 1000000, means: interval-entries, help: x}
  wal.bytes: {default: 1073741824, from: 33554432, help: x}
  factor: {default: '0.33', help: x}
server: {start: [sh]}
client: {program: [sh], operations: [read, write, append, list]}
";

fn sandbox() -> Sandbox {
    let sandbox = Sandbox::new();
    sandbox.write("short.yaml", SHORT);
    sandbox.write("store.yaml", STORE);
    sandbox
}

/// Runs a command line that must exit with this code, and returns its standard output and error.
#[track_caller]
fn run(sandbox: &Sandbox, line: &str, expected: i32) -> (String, String) {
    let words = text::shell::split(line).unwrap();
    let (code, stdout, stderr) = sandbox.run(&Vec::from_iter(words.iter().map(String::as_str)));
    assert_eq!(code, expected, "{line}\n{stdout}\n{stderr}");
    (stdout, stderr)
}

#[track_caller]
fn plan(sandbox: &Sandbox, line: &str) -> Value {
    serde_json::from_str(&run(sandbox, &format!("{line} --plan --json"), 0).0).unwrap()
}

#[track_caller]
fn assert_stderr(sandbox: &Sandbox, line: &str, code: i32, expected: &str) {
    let (_, stderr) = run(sandbox, line, code);
    assert_eq!(stderr.matches(expected).count(), 1, "{line}\n{stderr}");
}

fn faults(plan: &Value, field: &str) -> BTreeSet<String> {
    let faults = plan["faults"].as_array().unwrap().iter();
    faults
        .map(|fault| fault[field].as_str().unwrap().to_owned())
        .collect()
}

#[test]
fn a_store_that_a_file_names_keeps_its_defaults() {
    let sandbox = sandbox();
    sandbox.write("test.yaml", "system: store.yaml");
    let by_flag = plan(&sandbox, "test --system store.yaml --seed 1");
    assert_eq!(plan(&sandbox, "test test.yaml --seed 1"), by_flag);

    sandbox.write("suite.yaml", "{name: s, defaults: {system: store.yaml}, tests: [{name: a}, {name: b, nodes: 5, rate: 800}]}");
    let suite = plan(&sandbox, "suite suite.yaml");
    let fields = |test: usize| {
        ["nodes", "rate"].map(|name| suite["tests"][test]["spec"][name].as_u64().unwrap())
    };
    assert_eq!([fields(0), fields(1)], [[3, 50], [5, 800]]);

    sandbox.write("single.yaml", &STORE.replace("nodes: 3", "nodes: 1"));
    sandbox.write(
        "sweep.yaml",
        "{base: {system: single.yaml}, scenarios: [lag]}",
    );
    assert_stderr(&sandbox, "sweep sweep.yaml --plan", USAGE, "needs 3 nodes");
}

#[test]
fn the_order_of_the_faults_does_not_change_which_are_planned() {
    let sandbox = sandbox();
    let kinds = |flag: &str| {
        faults(
            &plan(
                &sandbox,
                &format!("test --system store.yaml --time 5m --seed 1 {flag}"),
            ),
            "kind",
        )
    };
    assert_eq!(
        kinds("--nemesis kill,pause,partition"),
        kinds("--nemesis partition,kill,pause")
    );

    let explored = |flag: &str| plan(&sandbox, &format!("explore {flag}"))["explicit"].clone();
    if crate::faults::can_inject("power-loss") {
        assert_eq!(explored(""), Value::Null);
        assert_eq!(
            explored("--nemesis kill,pause,partition,lag"),
            serde_json::json!(["nemesis"])
        );
    }
}

#[test]
fn the_flag_nemesis_replaces_a_schedule_and_takes_the_names_of_after() {
    let sandbox = sandbox();
    sandbox.write("s.yaml", "schedule: [{kind: pause, target: one, start_ms: 1, duration_ms: 1}]\nload: [{servers: hit, during: 1, rate: 5/s}]");
    assert!(faults(&plan(&sandbox, "test s.yaml --nemesis none"), "kind").is_empty());
    let killed = plan(&sandbox, "test s.yaml --nemesis kill-leader,kill-all");
    assert_eq!(Vec::from_iter(faults(&killed, "kind")), ["kill"]);
    assert_eq!(Vec::from_iter(faults(&killed, "target")), ["all", "leader"]);
    assert_eq!(
        plan(&sandbox, "tune --after kill-all")["judged"],
        serde_json::json!(["kill-all"])
    );
}

#[test]
fn an_inventory_selects_its_machines_unless_an_environment_contradicts_it() {
    let sandbox = sandbox();
    sandbox.write(
        "far.yaml",
        "hosts: [{host: a.invalid}, {host: b.invalid}, {host: c.invalid}, {host: d.invalid}, {host: e.invalid}]",
    );
    sandbox.write("on-hosts.yaml", "{inventory: far.yaml}");
    sandbox.write("local.yaml", "{env: loopback}");
    sandbox.write("a-suite.yaml", "{name: s, tests: [{name: a}]}");
    sandbox.write("a-sweep.yaml", "vary: {checkpoint.every: [10]}");
    for (line, is_remote) in [
        ("test --inventory far.yaml", true),
        ("test on-hosts.yaml", true),
        ("test local.yaml --inventory far.yaml", true),
        ("test on-hosts.yaml --env loopback", false),
        ("explore --inventory far.yaml", true),
        ("suite a-suite.yaml --inventory far.yaml", true),
        ("sweep a-sweep.yaml --inventory far.yaml", true),
        ("tune --inventory far.yaml", true),
        ("compare strata strata --inventory far.yaml", true),
    ] {
        let (code, stdout, stderr) =
            sandbox.run(&Vec::from_iter(line.split(' ').chain(["--plan"])));
        assert_eq!(
            (code, stdout.contains("a.invalid")),
            (0, is_remote),
            "{line}: {stdout}{stderr}"
        );
    }
    for command in ["test", "heal"] {
        let (code, _, stderr) =
            sandbox.run(&[command, "--env", "loopback", "--inventory", "far.yaml"]);
        assert!(
            code == 254 && stderr.contains("uses only this machine"),
            "{stderr}"
        );
    }
}

#[test]
fn what_would_be_ignored_or_misread_gets_one_warning() {
    let sandbox = sandbox();
    sandbox.write(
        "varied.yaml",
        "{name: s, tests: [{name: a, vary: {checkpoint.every: [10, 20]}}]}",
    );
    for (line, expected) in [
        ("test --time-limit 300s --plan", "Pass --time to"),
        (
            "test --system store.yaml --set wal.bytes=1GB --plan",
            "write 1GiB for 1073741824 bytes",
        ),
        (
            "suite varied.yaml --set checkpoint.every=1 --plan",
            "does not apply to the tests that vary",
        ),
    ] {
        assert_stderr(&sandbox, line, 0, expected);
    }
    let unsupported = "test --system store.yaml --workload ledger,register --plan";
    assert_stderr(&sandbox, unsupported, 254, "does not support the `cas`");
    assert_eq!(run(&sandbox, "test --check-time 300s --plan", 0).1, "");
    let suite = plan(&sandbox, "suite varied.yaml --set checkpoint.every=1");
    assert_eq!(
        suite["tests"][1]["spec"]["settings"]["checkpoint.every"],
        "20"
    );
}

#[test]
fn numbers_are_accepted_as_people_write_them() {
    let sandbox = sandbox();
    sandbox.write("numbers.yaml", "{system: store.yaml, rate: 500/s, min_ops: 1e3, background: {rate: 2k/s}, settings: {factor: 0.5, entries: 1e4}}");
    sandbox.write("sweep.yaml", "vary: {checkpoint.every: [1e3, 10k]}");
    for line in [
        "test numbers.yaml",
        "test --rate 500/s --min-ops 1k --for 30s --set checkpoint.every=1_000",
        "test --system store.yaml --set entries=10k",
        "test --system store.yaml --set entries=1e5",
        "tune --write-rate 2k/s --for 10m",
    ] {
        plan(&sandbox, line);
    }
    let cells = plan(&sandbox, "sweep sweep.yaml --nodes 3")["cells"].clone();
    let intervals = cells
        .as_array()
        .unwrap()
        .iter()
        .map(|cell| cell["interval"].to_string());
    assert_eq!(
        Vec::from_iter(BTreeSet::from_iter(intervals)),
        [r#"{"entries":10000}"#, r#"{"entries":1000}"#]
    );
}

#[test]
fn a_mistake_is_refused_with_its_remedy_before_anything_runs() {
    let sandbox = sandbox();
    let suite =
        |expect: &str| format!("name: s\ntests:\n  - name: a\n    expect:\n      {expect}\n");
    let numbers = Vec::from_iter((1..=40).map(|number| number.to_string())).join(", ");
    let grid = format!("vary: {{rate: [{numbers}], clients: [{numbers}]}}");
    for (line, file, expected) in [
        (
            "suite a.yaml",
            suite("latency.p50: 500ms"),
            r#"write "< 500ms""#,
        ),
        (
            "suite a.yaml",
            suite("throughput.ok: 500/s"),
            r#"write ">= 500/s""#,
        ),
        (
            "suite a.yaml",
            suite("availability.up: '>= 99.9'"),
            r#"write ">= 99.9%""#,
        ),
        (
            "suite a.yaml",
            suite("throughput.ok: >= 500/s"),
            "put it in quotes",
        ),
        (
            "suite a.yaml",
            "{name: s, vary: {rate: [10,000]}}".into(),
            "write 10000",
        ),
        (
            "sweep a.yaml",
            "vary: {checkpoint.every: [500, 10,000]}".into(),
            "write 10000",
        ),
        (
            "tune --vary checkpoint.every --values 10,050",
            String::new(),
            "write 10050",
        ),
        ("sweep a.yaml", grid, "more than 1000 combinations"),
        (
            "test --system store.yaml --set wal.bytes=32MB",
            String::new(),
            "write 32MiB",
        ),
        (
            "test --html a.yaml/report.html",
            String::new(),
            "is not a directory",
        ),
        (
            "sweep a.yaml --rpo 0",
            "scenarios: [kill-all]".into(),
            "add `power-loss`",
        ),
        ("tune --markdown .", String::new(), "is a directory"),
        (
            "suite a.yaml --env ssh --inventory none.yaml",
            suite("rpo.lost: 0"),
            "none.yaml",
        ),
    ] {
        sandbox.write("a.yaml", &file);
        assert_stderr(&sandbox, line, USAGE, expected);
    }
    assert!(!sandbox.dir.path().join("runs").exists());
}

#[test]
fn copies_of_a_report_get_their_directory_and_working_links_and_an_export_is_a_baseline() {
    let sandbox = sandbox();
    sandbox.write(
        "suite.yaml",
        "{name: s, tests: [{name: a, from: short.yaml, expect: {latency.p50: < 1ns}}]}",
    );
    run(
        &sandbox,
        "suite suite.yaml -q --markdown new/copy.md --junit other/junit.xml",
        3,
    );
    let directory = sandbox.dir.path().join("new");
    let copy = std::fs::read_to_string(directory.join("copy.md")).unwrap();
    let links = Vec::from_iter(
        copy.split("](")
            .skip(1)
            .filter_map(|link| link.split([')', '#']).next()),
    );
    assert!(
        !links.is_empty() && links.iter().all(|link| directory.join(link).exists()),
        "{copy}"
    );

    sandbox.write(
        "suite.yaml",
        "{name: t, tests: [{name: a, from: short.yaml}]}",
    );
    run(&sandbox, "suite suite.yaml -q --export night", 0);
    run(&sandbox, "compare night night", 0);
}

#[test]
fn a_cell_has_the_interval_that_is_varied_and_not_the_first_of_its_store() {
    let sandbox = sandbox();
    sandbox.write(
        "bytes.yaml",
        &STORE.replace("from: 33554432,", "from: 33554432, means: interval-bytes,"),
    );
    for text in [
        "{base: {system: bytes.yaml}, vary: {wal.bytes: [64MiB]}}",
        "vary: {checkpoint.bytes: [64MiB]}",
    ] {
        sandbox.write("sweep.yaml", text);
        assert_eq!(
            plan(&sandbox, "sweep sweep.yaml")["cells"][0]["interval"],
            serde_json::json!({"bytes": 64 << 20})
        );
    }
}

#[test]
fn a_few_pages_of_memory_make_no_other_machine_and_a_flag_allows_one() {
    let sandbox = sandbox();
    for (name, memory) in [("a", 8_000_000), ("b", 7_999_996), ("c", 4_000_000)] {
        run(&sandbox, &format!("test short.yaml -q --name {name}"), 0);
        let spec = sandbox.dir.path().join("runs/latest/spec.yaml");
        let text = std::fs::read_to_string(&spec).unwrap();
        let own = text.lines().find(|line| line.ends_with(" kB")).unwrap();
        std::fs::write(
            spec,
            text.replace(own.trim_start_matches([' ', '-']), &format!("{memory} kB")),
        )
        .unwrap();
    }
    for (arguments, is_refused) in [
        ("runs/b", false),
        ("runs/c", true),
        ("runs/c --allow-different", false),
    ] {
        let (report, _) = run(&sandbox, &format!("compare runs/a {arguments}"), 0);
        assert_eq!(report.contains("different host"), is_refused, "{report}");
    }
}

#[test]
fn a_tilde_inside_the_flags_of_a_variant_is_the_home_directory() {
    let sandbox = sandbox();
    for flag in ["--binary ~/none", "--binary=~/none"] {
        let output = sandbox
            .command(&["compare", "--ab", flag, ""])
            .env("HOME", "/no/home")
            .output()
            .unwrap();
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(errors.contains("/no/home/none"), "{errors}");
    }
}

#[test]
fn a_list_can_be_printed_alone_and_help_has_the_defaults() {
    let sandbox = sandbox();
    let (faults, _) = run(&sandbox, "list faults", 0);
    assert!(
        faults.starts_with("faults (--nemesis)\n") && !faults.contains("metrics"),
        "{faults}"
    );
    assert!(run(&sandbox, "list", 0).0.contains(&faults));
    for (command, expected) in [
        ("test", "Number of nodes [default: 5]"),
        ("explore", "Number of nodes [default: 3]"),
    ] {
        let (help, _) = run(&sandbox, &format!("{command} --help"), 0);
        assert!(help.contains(expected), "{help}");
    }
}
