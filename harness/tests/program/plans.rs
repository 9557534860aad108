//! Tests that `--plan` and a real run reject the same specs, before any directory is created.

use crate::sandbox::Sandbox;

const SCHEDULE: &str = "
nodes: 3
time: 20s
schedule:
  - {kind: pause, target: folower, start_ms: 2000, duration_ms: 500, pause_ms: 500}
  - {kind: kill, target: n7, start_ms: 4000, duration_ms: 500, pause_ms: 500}
  - {kind: kill, target: n3, start_ms: 6000, duration_ms: 500, pause_ms: 500}
  - {kind: kill, target: leader, start_ms: 90000, duration_ms: 500, pause_ms: 500}
";

#[test]
fn a_plan_and_its_run_are_rejected_for_the_same_reasons() {
    let sandbox = Sandbox::new();
    sandbox.write("schedule.yaml", SCHEDULE);
    sandbox.write("latest.yaml", "{name: latest, time: 5s}");
    sandbox.write(
        "variant.yaml",
        "{nodes: 3, schedule: [{kind: kill, variant: halves, target: one, start_ms: 0, duration_ms: 1, pause_ms: 1}]}",
    );
    let cases: &[(&[&str], &[&str])] = &[
        (
            &["schedule.yaml"],
            &[
                "fault 1 (pause): there is no target `folower`; did you mean `follower`?",
                "fault 2 (kill): there is no node `n7` in a cluster of 3",
                "fault 4 (kill): it begins at 90 s, but the test ends at 20 s",
            ],
        ),
        (&["variant.yaml"], &["halves is not a variant of kill"]),
        (&["latest.yaml"], &["latest"]),
        (
            &["--nodes", "2"],
            &["cannot inject `lag`: it needs 3 nodes"],
        ),
        (&["--nemesis", "reboot"], &["cannot inject `reboot`"]),
        (
            &["--env", "loopback", "--nemesis", "power-loss"],
            &["power-loss"],
        ),
        (&["--env", "nope"], &["env: "]),
        (&["--time", "2s"], &["no fault fits into 2s"]),
    ];
    for (args, expected) in cases {
        for plan in [&["--plan"][..], &[]] {
            let args = [&["test"], *args, plan].concat();
            let (code, stdout, stderr) = sandbox.run(&args);
            assert_eq!(code, 254, "{args:?}: {stdout}{stderr}");
            for part in *expected {
                assert!(stderr.contains(part), "{args:?}: no {part:?} in {stderr}");
            }
            assert!(!stderr.contains("fault 3"), "{stderr}");
        }
    }
    assert!(
        !sandbox.dir.path().join("runs").exists(),
        "a rejected run leaves no directory"
    );
}

#[test]
fn suites_comparisons_and_sweeps_are_validated_like_runs() {
    let sandbox = Sandbox::new();
    sandbox.write("schedule.yaml", SCHEDULE);
    let test = SCHEDULE.trim().replace('\n', "\n    ");
    sandbox.write(
        "suite.yaml",
        &format!("name: s\ntests:\n  - name: a\n    {test}\n"),
    );
    sandbox.write(
        "sweep.yaml",
        "{base: {nodes: 2}, scenarios: [lag], vary: {checkpoint.every: [100]}}",
    );
    sandbox.write("env.yaml", "{base: {env: nope}, scenarios: [kill-all]}");
    let cases: &[(&[&str], &str)] = &[
        (&["suite", "suite.yaml"], "test a: schedule: fault 1"),
        (&["suite", "suite.yaml", "--plan"], "there is no node `n7`"),
        (
            &["compare", "--ab", "schedule.yaml", "--nodes 3"],
            "there is no node `n7`",
        ),
        (&["sweep", "sweep.yaml", "--plan"], "it needs 3 nodes"),
        (&["sweep", "sweep.yaml"], "it needs 3 nodes"),
        (&["sweep", "env.yaml", "--plan"], "env: "),
    ];
    for (args, expected) in cases {
        let (code, stdout, stderr) = sandbox.run(args);
        assert!(
            code == 254 && stderr.contains(expected),
            "{args:?}: {code}: {stdout}{stderr}"
        );
    }
    assert!(!sandbox.dir.path().join("runs").exists());
}

#[test]
fn a_shorter_time_drops_the_end_of_a_schedule_but_not_all_of_it() {
    let sandbox = Sandbox::new();
    let fault = |start_ms| {
        format!(
            "{{kind: kill, target: one, start_ms: {start_ms}, duration_ms: 500, pause_ms: 500}}"
        )
    };
    sandbox.write(
        "s.yaml",
        &format!(
            "{{time: 20s, schedule: [{}, {}]}}",
            fault(4_000),
            fault(12_000)
        ),
    );
    let (code, plan, stderr) =
        sandbox.run(&["test", "s.yaml", "--plan", "--json", "--time", "10s"]);
    assert_eq!(code, 0, "{stderr}");
    assert!(
        stderr.contains("only 1 of the schedule's 2 faults fit"),
        "{stderr}"
    );
    let plan: serde_json::Value = serde_json::from_str(&plan).unwrap();
    assert_eq!(plan["faults"].as_array().unwrap().len(), 1);
    assert_eq!(
        sandbox.run(&["test", "s.yaml", "--plan", "--time", "3s"]).0,
        254
    );
}

#[test]
fn a_maelstrom_program_is_killed_only_on_request() {
    if !crate::tools::has(&["python3"]) {
        return;
    }
    let (sandbox, store) = (Sandbox::new(), crate::systems::store("lin_kv.yaml"));
    let faults = |flags: &[&str]| {
        let plan = ["test", "--system", &store, "--seed=1", "--plan", "--json"];
        let (code, stdout, stderr) = sandbox.run(&[&plan, flags].concat());
        assert_eq!(code, 0, "{stderr}");
        serde_json::from_str::<serde_json::Value>(&stdout).unwrap()["faults"].to_string()
    };
    let by_default = faults(&[]);
    assert!(
        by_default.contains("\"pause\"") && !by_default.contains("\"kill\""),
        "{by_default}"
    );
    assert!(faults(&["--nemesis", "kill,pause"]).contains("\"kill\""));
    let (code, _, stderr) = sandbox.run(&["explore", "--system", &store]);
    assert!(code == 254 && stderr.contains("--nemesis kill"), "{stderr}");
}

#[test]
fn the_default_workloads_are_not_replaced_if_the_user_names_them() {
    let sandbox = Sandbox::new();
    sandbox.write(
        "a.yaml",
        "{system: a, port: 80, server: {start: [sh]}, client: {program: [sh], operations: [read, write, cas]}}",
    );
    let plan = ["test", "--system", "a.yaml", "--plan"];
    assert_eq!(sandbox.run(&plan).0, 0);
    let (code, _, stderr) = sandbox.run(&[&plan[..], &["--workload", "register,ledger"]].concat());
    assert!(
        code == 254 && stderr.contains("workloads: ledger: "),
        "{stderr}"
    );
}

#[test]
fn a_setting_keeps_its_trailing_zeros_in_every_kind_of_file() {
    let sandbox = Sandbox::new();
    sandbox.write(
        "a.yaml",
        "{system: a, port: 80, server: {start: [sh, '{set.release}']}, client: {program: [sh], operations: [read, write]}, \
         settings: {release: {default: '3.9', help: h, one-of: [3.9, 3.10]}}}",
    );
    // The store refuses 3.1.
    for (command, text) in [
        ("test", "{system: a.yaml, settings: {release: 3.10}}"),
        (
            "suite",
            "{name: s, tests: [{name: t, system: a.yaml, settings: {release: 3.10}}]}",
        ),
        (
            "suite",
            "{name: s, defaults: {system: a.yaml}, vary: {release: [3.9, 3.10]}}",
        ),
    ] {
        sandbox.write("file.yaml", text);
        let (code, stdout, stderr) = sandbox.run(&[command, "file.yaml", "--plan", "--json"]);
        assert_eq!(code, 0, "{text}: {stderr}");
        assert!(command == "test" || stdout.contains("\"3.10\""), "{stdout}");
        sandbox.write("file.yaml", &text.replace("3.10", "3.1"));
        assert_eq!(
            sandbox.run(&[command, "file.yaml", "--plan"]).0,
            254,
            "{text}"
        );
    }
}
