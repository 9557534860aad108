//! Tests the life of a finding: accepted, known, fixed, returned, and never mistaken for another.

use crate::disk::{INVALID, VALID};
use crate::faults::can_inject;
use crate::runs::cluster_permit;
use crate::sandbox::Sandbox;
use crate::systems::store;
use crate::tools::has;
use serde_json::Value;
use std::fs;
use std::path::Path;

const UNKNOWN: i32 = 2;
const USAGE: i32 = 254;
const ENTRY: &str = "- {name: a, title: t, issue: 'https://example.org/1', system: strata, matches: {messages: [Lost write], conditions: kill}}\n";

/// The steps that expose `ack-before-sync` every time, so that no test depends on the luck of a search.
pub const BEFORE_SYNC: &str =
    "steps: [{inject: {phase: steady, hits: [{action: power-loss, at: before sync wal/*.log}]}}]";

/// Copies the test store into a directory, as if that were its checkout.
pub fn check_out(directory: &Path) {
    fs::write(directory.join("before-sync.yaml"), BEFORE_SYNC).unwrap();
    for file in ["checkpointer.yaml", "checkpointer.py"] {
        fs::copy(store(file), directory.join(file)).unwrap();
    }
}

#[track_caller]
fn run(sandbox: &Sandbox, command: &str, expected: i32) -> String {
    let (code, stdout, stderr) = sandbox.run(&Vec::from_iter(command.split(' ')));
    assert_eq!(code, expected, "{command}: {stdout}{stderr}");
    stdout + if expected == USAGE { &stderr } else { "" }
}

/// Explores the store, and returns the summary and the directory.
#[track_caller]
fn explore(sandbox: &Sandbox, mistake: &str, flags: &str, expected: i32) -> (Value, String) {
    let command = format!(
        "explore --system checkpointer.yaml --set mistake={mistake} --seed 1 --jobs 1 --min-coverage 0 --json {flags}"
    );
    let summary: Value = if expected == VALID {
        sandbox.explore_until(&Vec::from_iter(command.split(' ')), |_| true)
    } else {
        serde_json::from_str(&run(sandbox, &command, expected)).unwrap()
    };
    let resume = summary["exploration"]["resume"].as_str().unwrap();
    let directory = resume.split(' ').nth(2).unwrap().to_owned();
    (summary, directory)
}

fn states(summary: &Value) -> Vec<&str> {
    let statuses = summary["statuses"].as_array().unwrap().iter();
    statuses
        .map(|status| status["state"].as_str().unwrap())
        .collect()
}

#[test]
fn shrink_reduces_the_finding_that_a_search_has_left() {
    if !has(&["python3"]) || !can_inject("power-loss") {
        return;
    }
    let (_permit, sandbox) = (cluster_permit(), Sandbox::new());
    check_out(sandbox.dir.path());
    let flags = "--for 3m --fail-fast --no-shrink --scenario before-sync.yaml --only before-sync";
    let (summary, found) = explore(&sandbox, "ack-before-sync", flags, INVALID);
    assert_eq!(summary["findings"][0]["is_reproduced"], false);
    assert!(run(&sandbox, &format!("shrink {found} --repeats 2"), USAGE).contains("single run"));

    // This time is too short for any attempt.
    let printed = run(&sandbox, &format!("shrink {found} --for 1s"), INVALID);
    assert!(printed.contains("not yet; the time ran out"), "{printed}");
    assert!(
        printed.contains("reduce the findings: shakedown shrink"),
        "{printed}"
    );

    let reduced = run(
        &sandbox,
        &format!("shrink {found} --for 20s --json"),
        INVALID,
    );
    let finding = &serde_json::from_str::<Value>(&reduced).unwrap()["findings"][0];
    assert_eq!(finding["is_reproduced"], true, "{finding}");
    assert_eq!(finding["site"]["point"], "before sync wal/*.log");
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_an_accepted_finding_passes_in_another_checkout_until_it_returns_after_its_fix() {
    if !has(&["python3"]) || !can_inject("power-loss") {
        return;
    }
    let (_permit, first, second) = (cluster_permit(), Sandbox::new(), Sandbox::new());
    check_out(first.dir.path());
    let flags = "--for 3m --fail-fast --scenario before-sync.yaml --only before-sync";
    let (_, found) = explore(&first, "ack-before-sync", flags, INVALID);
    first.write("known-findings.yaml", "# Ours.\n");
    let accept = format!("accept {found} --issue https://example.org/7");
    assert!(run(&first, &accept, VALID).starts_with("added "));
    assert!(run(&first, &accept, VALID).starts_with("already known "));

    let root = second.dir.path();
    check_out(root);
    for name in ["known-findings.yaml", "known-findings"] {
        fs::rename(first.dir.path().join(name), root.join(name)).unwrap();
    }
    drop(first);
    let file = fs::read_to_string(root.join("known-findings.yaml")).unwrap();
    assert!(
        file.starts_with("# Ours.\n") && file.contains("missing-sync: after write wal/*.log"),
        "{file}"
    );
    let reproducer = file
        .split("reproducer: ")
        .nth(1)
        .unwrap()
        .lines()
        .next()
        .unwrap();
    run(&second, &format!("test {reproducer}"), INVALID);

    let known = "--known known-findings.yaml --no-shrink";
    let (summary, night) = explore(
        &second,
        "ack-before-sync",
        &format!("{known} --for 20s --only steady --without disk-error,disk-full"),
        VALID,
    );
    assert_eq!(states(&summary), ["known"]);
    assert_eq!(summary["statuses"][0]["issue"], "https://example.org/7");

    // This bug loses writes too, and needs no power loss.
    let flags = format!("{known} --for 3m --fail-fast --coverage-from {night}");
    let (summary, night) = explore(&second, "log-removed-early", &flags, INVALID);
    assert_eq!(states(&summary), ["new", "fixed"]);

    let flags = format!("{known} --for 3m --fail-fast --coverage-from {night}");
    assert_eq!(
        states(&explore(&second, "ack-before-sync", &flags, INVALID).0),
        ["returned"]
    );
}

/// Returns a checkout whose `known.yaml` has an entry with these fields, and whose `reproducer.yaml` repeats [`BEFORE_SYNC`].
fn with_entry(fields: &str) -> Option<Sandbox> {
    let sandbox = (has(&["python3"]) && can_inject("power-loss")).then(Sandbox::new)?;
    check_out(sandbox.dir.path());
    sandbox.write(
        "known.yaml",
        &format!("- {{name: a, title: t, issue: 'https://example.org/1', {fields}}}"),
    );
    sandbox.write("reproducer.yaml", "{system: checkpointer.yaml, nodes: 1, prefill: 0B, nemesis: [before-sync.yaml], quiet_period: 0s, fail_fast: true, min_ops: 10}");
    Some(sandbox)
}

const NIGHT: &str = "--known known.yaml --no-shrink --fail-fast";

#[test]
fn a_night_is_green_with_an_accepted_mistake_and_red_for_a_second() {
    let Some(sandbox) = with_entry("system: other, matches: {errors: [bad index]}") else {
        return;
    };
    let _permit = cluster_permit();
    // The first kill is harmless unless the old snapshot is already gone. The second leaves an empty manifest behind.
    let kills = ["before", "after"].map(|when| {
        let hit = format!("{{action: kill, at: {when} create MANIFEST.tmp}}");
        sandbox.write(
            &format!("{when}.yaml"),
            &format!("steps: [{{inject: {{phase: steady, hits: [{hit}]}}}}]"),
        );
        format!("--scenario {when}.yaml")
    });
    let night = format!(
        "{NIGHT} {} --only before,after --set snapshot.every=30",
        kills.join(" ")
    );
    let search = |flags: &str, expected| {
        let flags = format!("{night} {flags}");
        explore(&sandbox, "leftover-trusted", &flags, expected)
    };
    let (_, found) = search("--for 3m", INVALID);
    run(
        &sandbox,
        &format!("accept {found} --issue https://example.org/7 --known known.yaml"),
        VALID,
    );
    let (summary, _) = search("--for 15s", VALID);
    assert_eq!(states(&summary), ["known"]);
    let (summary, _) = search("--for 3m --set also=snapshot-removed-early", INVALID);
    let advice = summary["findings"][0]["resembles"].as_str().unwrap();
    assert!(
        advice.contains("No such file") && advice.contains("to its `errors`"),
        "{advice}"
    );
}

#[test]
fn a_supplied_sync_can_still_be_torn_or_fail() {
    let Some(sandbox) = with_entry(
        "system: checkpointer, matches: {kinds: [lost-write, stale-read], missing-sync: after write wal/*.log}",
    ) else {
        return;
    };
    let _permit = cluster_permit();
    let [tear, error] = ["torn-write", "eio"].map(|action| {
        format!("{{inject: {{phase: steady, hits: [{{action: {action}, at: 'before sync **'}}]}}}}")
    });
    sandbox.write(
        "steps.yaml",
        &format!("steps: [{tear}, {error}, verify, {{fault: {{kind: power-loss}}}}]"),
    );
    let flags = format!("{NIGHT} --scenario steps.yaml --only steps --set snapshot.every=100000");
    let (summary, _) = explore(
        &sandbox,
        "ack-before-sync",
        &format!("{flags} --for 8s"),
        VALID,
    );
    assert!(
        summary["rounds"][0]["avoided_for"]["a"][0]
            .as_str()
            .unwrap()
            .contains("torn-write at `before sync wal/*.log`")
    );
    for second in ["torn-tail-refused", "sync-retried"] {
        let (summary, _) = explore(
            &sandbox,
            "ack-before-sync",
            &format!("{flags} --for 2m --set also={second}"),
            INVALID,
        );
        assert_eq!(states(&summary)[0], "new");
    }
}

#[test]
fn an_accepted_crash_hides_no_loss_at_its_point_and_its_reproducer_is_no_search() {
    let injection = "{action: power-loss, phase: steady, point: before sync wal/*.log}";
    let fields = format!(
        "system: checkpointer, accepted: '2026', reproducer: reproducer.yaml, failure-rate: {{failed: 1, repetitions: 1}}, \
    matches: {{symptom: crash, messages: [Server crash], injection: {injection}}}"
    );
    let Some(sandbox) = with_entry(&fields) else {
        return;
    };
    let _permit = cluster_permit();
    let (summary, _) = explore(
        &sandbox,
        "ack-before-sync",
        &format!("{NIGHT} --for 3m"),
        INVALID,
    );
    assert_eq!(states(&summary), ["new", "known"]);
    assert_eq!(summary["injections"], 0);
}

#[test]
fn a_file_for_another_store_is_pointed_out() {
    let Some(sandbox) = with_entry("system: former-name, matches: {errors: [bad index]}") else {
        return;
    };
    let _permit = cluster_permit();
    let (_, _, stderr) = sandbox.run(&[
        "explore",
        "--system",
        "checkpointer.yaml",
        "--known",
        "known.yaml",
        "--for",
        "1s",
    ]);
    assert!(
        stderr.contains("no known finding is for `checkpointer`"),
        "{stderr}"
    );
}

#[test]
fn a_spec_that_has_never_reproduced_its_finding_cannot_pass() {
    let sandbox = Sandbox::new();
    let spec = "{system: 'null', nemesis: [], time: 1s, quiet_period: 0s, min_ops: 10, prefill: 0B, failure_rate: {failed: 0, repetitions: 5}}";
    sandbox.write("finding.yaml", spec);
    assert!(run(&sandbox, "test finding.yaml", UNKNOWN).contains("never reproduced"));
}

#[test]
fn mistakes_in_the_file_and_in_the_command_are_named() {
    let sandbox = Sandbox::new();
    sandbox.write("twice.yaml", &ENTRY.repeat(2));
    sandbox.write("typo.yaml", &ENTRY.replace("messages", "mesages"));
    sandbox.write("path.yaml", &ENTRY.replace("name: a", "name: ../a"));
    sandbox.write(
        "gone.yaml",
        &ENTRY.replace("name: a", "name: a, reproducer: gone/a.yaml"),
    );
    sandbox.write("suite.yaml", "{name: s, tests: [{name: a, knwon: k.yaml}]}");
    for (command, reason) in [
        ("explore --known none.yaml", "`shakedown accept` creates it"),
        ("explore --known twice.yaml", "two findings are named a"),
        ("explore --known typo.yaml", "did you mean `messages`?"),
        ("explore --known path.yaml", "must consist of letters"),
        ("explore --known gone.yaml", "gone/a.yaml"),
        ("accept . --issue 17", "https://"),
        (
            "accept . --issue https://example.org/1",
            "contains no exploration",
        ),
        ("suite suite.yaml", "`explore`, `without`"),
        ("suite suite.yaml --export .", "new or empty directory"),
    ] {
        let message = run(&sandbox, command, USAGE);
        assert!(message.contains(reason), "{command}: {message}");
    }
}
