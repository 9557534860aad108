//! Tests stores and files that are unusual or mistaken in the ways that new users' are.

use crate::runs::cluster_permit;
use crate::sandbox::Sandbox;

/// A library that holds nothing. It prints its argument, without a newline, before every response.
const LIBRARY: &str = r#"while read -r request; do
    id=${request#*:}
    printf "$1"
    echo "{\"id\": ${id%%,*}, \"type\": \"ok\", \"value\": []}"
done"#;

/// Runs a command on a description, and returns its exit code and everything that it printed.
fn run(description: &str, command: &str) -> (i32, String) {
    let (sandbox, _permit) = (Sandbox::new(), cluster_permit());
    sandbox.write("store.sh", LIBRARY);
    sandbox.write("store.yaml", &format!("system: store\n{description}"));
    let (code, stdout, stderr) = sandbox.run(&Vec::from_iter(command.split(' ')));
    (code, stdout + &stderr)
}

/// Runs a short test of [`LIBRARY`], and returns the checks of its results.
fn checks_of_library(message: &str, rest: &str) -> serde_json::Value {
    let library =
        format!("library: {{program: [sh, store.sh, '{message}'], operations: [append, list]}}");
    let command = "test --system store.yaml --nemesis none --time 1s --rate 50 --prefill 0 --workload ledger --json";
    checks(&format!("{library}\n{rest}"), command)
}

fn checks(description: &str, command: &str) -> serde_json::Value {
    let (_, output) = run(description, command);
    let mut results = serde_json::Deserializer::from_str(&output).into_iter::<serde_json::Value>();
    let results = results.next().and_then(Result::ok);
    results.unwrap_or_else(|| panic!("{output}"))["checks"].take()
}

#[test]
fn whatever_a_library_prints_beside_its_responses_is_searched_as_its_log() {
    for message in [
        r#"{{"id": 4711, "msg": "torn page"}}\n"#,
        "skipping a torn page... ",
    ] {
        let checks = checks_of_library(message, "logs: {forbid: [torn page]}");
        let reason = checks["log-patterns"]["reason"]
            .as_str()
            .unwrap_or_default();
        assert!(reason.contains("torn page"), "{checks}");
    }
}

#[test]
fn a_line_is_forbidden_only_under_the_settings_of_its_rule() {
    for (default, flag, verdict) in [
        ("lax", "", "valid"),
        ("strict", "", "invalid"),
        ("lax", " --set logs=strict", "invalid"),
    ] {
        let description = format!(
            "library: {{program: [sh, store.sh, 'torn page\\n'], operations: [append, list]}}\n\
             settings: {{logs: {{default: {default}, help: strictness}}}}\n\
             logs: {{forbid: [torn page], when: {{logs: strict}}}}"
        );
        let command = "test --system store.yaml --nemesis none --time 1s --rate 50 --prefill 0 --workload ledger --json";
        let checks = checks(&description, &format!("{command}{flag}"));
        assert_eq!(checks["log-patterns"]["valid"], verdict, "{checks}");
    }
}

#[test]
fn a_library_starts_with_helpers_and_as_an_unprivileged_user() {
    for server in ["helpers: {endpoint: [sleep, 600]}", "user: unprivileged"] {
        if server.starts_with("user") && !crate::faults::can_inject("hold") {
            continue;
        }
        // It has served, since its forgetfulness is noticed.
        let checks = checks_of_library("", &format!("server: {{{server}}}"));
        assert_eq!(checks["ledger"]["valid"], "invalid", "{checks}");
    }
}

#[test]
fn a_server_that_exits_at_once_is_reported_with_its_exit_status() {
    for (script, expected) in [
        (
            "sleep 5 &",
            "with code 0. A server must stay in the foreground",
        ),
        ("exit 3", "has exited with code 3;"),
        ("kill -USR1 $$", "has exited on SIGUSR1;"),
    ] {
        let server = format!("server: {{start: [sh, -c, '{script}'], ready: {{get: /}}}}");
        let description = format!(
            "port: 8080\ndefaults: {{nodes: 1}}\n{server}\noperations: {{read: {{get: /, value: text}}}}"
        );
        let (code, output) = run(&description, "system try store.yaml");
        assert!(code == 255 && output.contains(expected), "{output}");
    }
}

#[test]
fn a_step_that_heals_nothing_is_noted() {
    let (sandbox, _permit) = (Sandbox::new(), cluster_permit());
    let steps = "[{fault: {kind: pause, target: all, as: nap}}, {heal: all}]";
    sandbox.write("own.yaml", &format!("steps: {steps}"));
    let command = "test --scenario own.yaml --nodes 1 --time 2s --rate 50 --prefill 0";
    let (_, stdout, stderr) = sandbox.run(&Vec::from_iter(command.split(' ')));
    assert!(
        stdout.contains("`heal: all` healed nothing"),
        "{stdout}{stderr}"
    );
}

#[test]
fn a_suite_explores_the_scenarios_that_it_names() {
    if !crate::faults::can_inject("power-loss") {
        return;
    }
    let (sandbox, _permit) = (Sandbox::new(), cluster_permit());
    std::fs::create_dir(sandbox.dir.path().join("ci")).unwrap();
    sandbox.write(
        "ci/nap.yaml",
        "steps: [{fault: {kind: pause}}, {wait: 0.1s}]",
    );
    let test = "{name: naps, explore: 3s, nodes: 1, scenarios: [nap.yaml], only: [nap]}";
    sandbox.write("ci/suite.yaml", &format!("{{name: own, tests: [{test}]}}"));
    let (_, stdout, stderr) = sandbox.run(&["suite", "ci/suite.yaml", "--jobs", "1"]);
    let newest = |directory: std::path::PathBuf| {
        let entries = directory
            .read_dir()
            .unwrap_or_else(|_| panic!("{stdout}{stderr}"));
        let entries = entries
            .flatten()
            .filter(|entry| entry.file_type().unwrap().is_dir());
        entries.map(|entry| entry.path()).max().unwrap()
    };
    let exploration = newest(newest(sandbox.dir.path().join("runs/suites/own")).join("naps"));
    let rounds = std::fs::read_to_string(exploration.join("rounds.jsonl")).unwrap();
    let episodes = |name: &str| rounds.matches(&format!(r#""scenario":"{name}"#)).count();
    assert!(
        episodes("nap") > 0 && episodes("nap") == episodes(""),
        "{rounds}"
    );
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_a_server_that_cannot_restart_is_quoted_with_what_its_first_start_did_not_print() {
    let start = "[ -e used ] && echo WARN bad snapshot; echo WARN no password; [ -e used ] && exit 1; touch used; exec sh $0";
    let library =
        format!("library: {{program: [sh, -c, '{start}', store.sh], operations: [append, list]}}");
    let command = "test --system store.yaml --nemesis kill --time 6s --rate 20 --prefill 0 --workload ledger --json";
    let checks = checks(&library, command);
    for check in ["recovery", "crashes"] {
        let reason = checks[check]["reason"].as_str().unwrap_or_default();
        assert!(reason.contains("bad snapshot"), "{checks}");
    }
}
