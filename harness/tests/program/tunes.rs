//! Tests tunings and interleaved A/B comparisons.

use crate::runs::cluster_permit;
use crate::sandbox::Sandbox;
use crate::tools::has;
use results::experiment::{Experiment, Fault, Method, Metric, Store, Trial};
use serde_json::Value;
use std::process::Stdio;
use std::time::{Duration, Instant};

/// A store whose start takes 0.2 ms for each entry in its log and 0.3 ms for each key.
const PLANTED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/stores/planted.yaml");

/// Kills a command as soon as `file` in the only directory below `parent` contains `text`, and returns that directory.
pub fn killed_at(sandbox: &Sandbox, args: &[&str], parent: &str, file: &str, text: &str) -> String {
    let mut child = sandbox.command(args).stdout(Stdio::null()).spawn().unwrap();
    let end = Instant::now() + Duration::from_secs(300);
    let directory = loop {
        let directories = std::fs::read_dir(sandbox.dir.path().join(parent))
            .into_iter()
            .flatten()
            .flatten();
        let found = directories.map(|entry| entry.path()).find(|directory| {
            std::fs::read_to_string(directory.join(file)).is_ok_and(|all| all.contains(text))
        });
        if found.is_some() || Instant::now() > end || child.try_wait().unwrap().is_some() {
            break found;
        }
        std::thread::sleep(Duration::from_millis(20));
    };
    child.kill().unwrap();
    child.wait().unwrap();
    let directory = directory.expect("the command wrote the expected text");
    while results::dir_lock::DirLock::take(&directory)
        .unwrap()
        .is_none()
        && Instant::now() < end
    {
        std::thread::sleep(Duration::from_millis(20));
    }
    directory.display().to_string()
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_a_killed_tuning_resumes_and_finds_the_setting_that_matters() {
    if !has(&["python3"]) {
        return;
    }
    let _permit = cluster_permit();
    let sandbox = Sandbox::on_disk();
    let maintenance_log = sandbox.dir.path().join("maintenance.txt");
    let set = format!("told={}", maintenance_log.display());
    let flags = "tune --env loopback --nodes 1 --rto 20s --vary every --values 5000 --prefill 64KiB --for 3m";
    let args = Vec::from_iter(flags.split(' ').chain(["--system", PLANTED, "--set", &set]));
    let directory = killed_at(
        &sandbox,
        &args,
        "runs/tune/planted",
        "measurements.jsonl",
        "\"round\":2",
    );

    let (code, stdout, stderr) = sandbox.run(&["tune", &directory, "--json"]);
    assert_eq!(code, 0, "{stdout}{stderr}");
    let results: Value = serde_json::from_str(&stdout).unwrap();
    assert!(
        results["sentence"]
            .as_str()
            .unwrap()
            .contains("it meets RTO 20.0 s"),
        "{stdout}"
    );
    let effect = &results["effects"][0];
    assert_eq!(
        ["of", "from", "to", "on", "finding"].map(|name| &effect[name]),
        ["every", "100", "5000", "recovery_ms", "differs"]
    );
    let kill = fault_result(&results["summary"]["rows"][0], "kill-all");
    assert_eq!(kill["correctness"]["verdict"], "valid");
    assert!(!std::path::Path::new(&directory).join("states").exists());
    // Maintenance runs once for each of the two states and for the run, and again during their loads.
    assert!(
        std::fs::read_to_string(maintenance_log)
            .unwrap()
            .matches("first\nthen 42\n")
            .count()
            > 3
    );
}

/// Returns what a row of a summary says about one fault.
pub fn fault_result<'a>(row: &'a Value, fault: &str) -> &'a Value {
    let mut results = row["faults"].as_array().unwrap().iter();
    results.find(|result| result["fault"] == fault).unwrap()
}

/// Tunes the interval of the planted store, and returns the results.
fn tune_planted(flags: &str, expected_code: i32) -> Value {
    let flags = format!("tune --nodes 1 --vary every {flags} --json --system");
    let (code, stdout, stderr) =
        Sandbox::on_disk().run(&Vec::from_iter(flags.split(' ').chain([PLANTED])));
    assert_eq!(code, expected_code, "{stdout}{stderr}");
    serde_json::from_str(&stdout).unwrap()
}

fn assert_within_a_fifth(found: &Value, planted: f64) {
    let found = found.as_f64().unwrap();
    assert!((found / planted - 1.0).abs() < 0.2, "{found} for {planted}");
}

#[test]
#[ignore = "takes five minutes, and needs an otherwise idle machine"]
fn planted_effects_are_measured_within_a_fifth() {
    if !has(&["python3"]) {
        return;
    }
    let results = tune_planted("--values 5000 --prefill 1MiB --rto 5s --for 5m", 0);
    let effect = &results["effects"][0];
    assert_eq!([&effect["from"], &effect["to"]], ["100", "5000"]);
    assert_within_a_fifth(&effect["difference"], 0.2 * (5_000.0 - 100.0));
}

#[test]
#[ignore = "takes five minutes, and needs an otherwise idle machine"]
fn planted_recoveries_of_a_larger_state_are_predicted_within_a_fifth() {
    if !has(&["python3"]) {
        return;
    }
    // So distant a prediction makes the advice only likely.
    let results = tune_planted(
        "--values 300 --after kill-all --state 1GiB --rto 10m --for 4m",
        2,
    );
    let predicted = &fault_result(&results["summary"]["rows"][0], "kill-all")["recovery"]["median"];
    assert_eq!(predicted["basis"], "predicted");
    // A key has 1 KiB. The log and the fixed 100 ms add less than a thousandth.
    assert_within_a_fifth(&predicted["value"], 0.3e-3 * 1_048_576.0);
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_a_store_whose_worst_restart_misses_the_rto_does_not_meet_it() {
    if !has(&["python3"]) {
        return;
    }
    let store = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../scripts/calibration/store/planted.yaml"
    );
    // At the end of the interval, each of these restarts within 2 s.
    for dials in [
        "checkpoint.ms=6000 replay.us=4000",
        "checkpoint.ms=50 merge.every=20 chain.ms=500",
        "min.entries=15000 replay.us=1000",
    ] {
        let _permit = cluster_permit();
        let sandbox = Sandbox::on_disk();
        let truth = format!("truth={}", sandbox.dir.path().display());
        let flags = "tune --nodes 1 --after kill-all --state 1MiB --write-rate 100/s --rto 4s --vary every --values 100 --for 2m --json";
        let mut args = Vec::from_iter(flags.split(' ').chain(["--system", store]));
        for dial in dials.split(' ').chain(["every=300", &truth]) {
            args.extend(["--set", dial]);
        }
        let (code, stdout, stderr) = sandbox.run(&args);
        let results: Value = serde_json::from_str(&stdout).expect(&stderr);
        let rows = results["summary"]["rows"].as_array().unwrap();
        assert!(
            fault_result(&rows[0], "kill-all")["recovery"]["median"]["value"].is_f64(),
            "{dials}: {stdout}"
        );
        assert!(
            [2, 3].contains(&code) && rows.iter().all(|row| row["status"] != "met"),
            "{dials}: {stdout}"
        );
    }
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_a_tuning_fills_the_logs_restarts_cold_and_warm_and_caches_its_base_state() {
    let _permit = cluster_permit();
    let sandbox = Sandbox::on_disk();
    let flags = "tune --env loopback --rto 20s --state 1MiB --write-rate 500/s --set checkpoint.every=1000 --vary checkpoint.every --values 3000 --after kill-all --for 4m --json";
    let (_, stdout, stderr) = sandbox.run(&Vec::from_iter(flags.split(' ')));
    let results: Value = serde_json::from_str(&stdout).expect(&stderr);
    for (position, interval) in [(0, 1_000.0), (1, 3_000.0)] {
        let row = &results["summary"]["rows"][position];
        let details = &fault_result(row, "kill-all")["details"];
        assert!(details["log"].as_f64().unwrap() >= 0.8 * interval, "{row}");
        assert!(
            details["writes"].as_f64().unwrap() >= 0.5 * interval,
            "{row}"
        );
        assert!(
            details["warm-rto"].is_f64() && details["election"].is_f64(),
            "{row}"
        );
        assert!(
            row["costs"]["p99"]["samples"].as_array().unwrap().len() >= 2,
            "{row}"
        );
    }
    let elections = &results["experiment"]["tuning"]["elections_ms"];
    assert_eq!(elections.as_object().unwrap().len(), 1);

    let cache = sandbox.dir.path().join("runs/tune-cache");
    assert_eq!(std::fs::read_dir(&cache).unwrap().count(), 1);
    let (_, stdout, stderr) = sandbox.run(&["gc", "--max-bytes", "0B", "--delete"]);
    assert!(
        stdout.contains("tune-cache/strata-1MiB-"),
        "{stdout}{stderr}"
    );
    assert_eq!(std::fs::read_dir(&cache).unwrap().count(), 0);
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_a_tuning_starts_from_a_backup_and_measures_what_a_power_loss_takes() {
    if !has(&["redis-server"]) || !crate::faults::can_inject("power-loss") {
        return;
    }
    let (_permit, sandbox) = (cluster_permit(), Sandbox::on_disk());
    // An RDB file with one string. A checksum of zero is not verified.
    let backup = b"REDIS0009\xfe\x00\x00\x04name\x0cconfidential\xff\0\0\0\0\0\0\0\0";
    let original = sandbox.dir.path().join("monday.rdb");
    std::fs::write(&original, backup).unwrap();
    let flags = "tune --system redis-rdb --from monday.rdb --rto 20s --for 4m --vary save --values";
    let args = Vec::from_iter(flags.split(' ').chain(["1 1", "--set", "save=4 1"]));
    let directory = killed_at(
        &sandbox,
        &args,
        "runs/tune/redis-rdb",
        "measurements.jsonl",
        "\"round\":2",
    );
    let states = std::fs::read_dir(format!("{directory}/states")).unwrap();
    let base = states
        .flatten()
        .find(|entry| entry.file_name().to_string_lossy().starts_with("base-"));
    let state = std::fs::read(base.unwrap().path().join("n1/dump.rdb")).unwrap();
    assert!(String::from_utf8_lossy(&state).contains("confidential"));

    let (_, stdout, stderr) = sandbox.run(&["tune", &directory, "--json"]);
    let results: Value = serde_json::from_str(&stdout).expect(&stderr);
    let [short, long] = [0, 1].map(|at| {
        results["summary"]["rows"][at]["rpo"]["reading"]["value"]
            .as_f64()
            .expect(&stdout)
    });
    assert!(0.0 < short && short < long, "{short} and {long}");
    let report = std::fs::read_to_string(format!("{directory}/report.html")).unwrap();
    assert!(!(report + &stdout).contains("confidential"));
    assert_eq!(std::fs::read(original).unwrap(), backup);
    assert!(!sandbox.dir.path().join("runs/tune-cache").exists());
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_a_bug_in_snapshot_transfers_marks_only_the_cells_of_lag() {
    if !crate::faults::can_inject("lag") {
        return;
    }
    let (_permit, sandbox) = (cluster_permit(), Sandbox::on_disk());
    let flags = "tune --set bug=image-without-data --state 1MiB --write-rate 300/s --after kill-all,lag --for 3m --json \
                 --set checkpoint.every=300 --vary checkpoint.every --values 1000";
    let (code, stdout, stderr) = sandbox.run(&Vec::from_iter(flags.split_whitespace()));
    assert_eq!(code, 1, "{stdout}{stderr}");
    let summary = &serde_json::from_str::<Value>(&stdout).unwrap()["summary"];
    for result in summary["rows"]
        .as_array()
        .unwrap()
        .iter()
        .flat_map(|row| row["faults"].as_array().unwrap())
    {
        let is_invalid = result["correctness"]["verdict"] == "invalid";
        assert_eq!(is_invalid, result["fault"] == "lag", "{result}");
    }
    let mut tunings = std::fs::read_dir(sandbox.dir.path().join("runs/tune/strata")).unwrap();
    let tuning = tunings.next().unwrap().unwrap().path();
    let link = format!(
        "{}/report.html",
        summary["violations"][0]["run"].as_str().unwrap()
    );
    assert!(tuning.join(&link).is_file());
    assert!(
        std::fs::read_to_string(tuning.join("report.html"))
            .unwrap()
            .contains(&link)
    );
}

/// Runs a tuning of `durable.yaml` with the default faults up to its first power loss. Returns the trials of that crash as a
/// kill and as a power loss.
fn first_crash(setting: &str) -> Option<[Trial; 2]> {
    if !has(&["python3"]) || !crate::faults::can_inject("power-loss") {
        return None;
    }
    let (_permit, sandbox) = (cluster_permit(), Sandbox::on_disk());
    let store = crate::systems::store("durable.yaml");
    let flags = "tune --state 1MiB --write-rate 100 --vary every --values 100 --for 3m";
    let args = Vec::from_iter(
        flags
            .split(' ')
            .chain(["--system", &store, "--set", setting]),
    );
    let (parent, file) = ("runs/tune/durable", "measurements.jsonl");
    let directory = killed_at(&sandbox, &args, parent, file, "writes-at-stake");
    let experiment = Experiment::read(directory.as_ref()).unwrap();
    Some([Fault::KillAll, Fault::PowerLoss].map(|fault| {
        let mut cells = experiment.cells.iter();
        let cell = cells.find(|cell| (cell.fault, cell.method) == (fault, Method::Crash));
        let mut trials = experiment.trials_of(cell.unwrap().number);
        trials.next().unwrap().clone()
    }))
}

#[test]
fn the_power_loss_of_a_default_tuning_takes_a_log_that_was_not_synced() {
    let Some([kill, power_loss]) = first_crash("mode=wrong-file") else {
        return;
    };
    assert!(power_loss.value(Metric::Rpo) > Some(0.0), "{power_loss:?}");
    assert_eq!(kill.value(Metric::Rpo), None, "{kill:?}");
}

#[test]
fn the_power_loss_of_a_default_tuning_times_the_rebuild_of_an_unsynced_index() {
    let Some([_, power_loss]) = first_crash("mode=rebuilds") else {
        return;
    };
    assert!(power_loss.value(Metric::Rto) > Some(2.0), "{power_loss:?}");
    assert_eq!(power_loss.value(Metric::Rpo), Some(0.0), "{power_loss:?}");
}

#[test]
fn a_tuning_has_no_rpo_for_a_log_outside_the_disk() {
    if !has(&["python3"]) || !crate::faults::can_inject("power-loss") {
        return;
    }
    let (_permit, sandbox) = (cluster_permit(), Sandbox::on_disk());
    let store = crate::systems::store("durable.yaml");
    let flags = "tune --state 1MiB --write-rate 100 --vary every --values 100 --for 3m --set log=wal --system";
    let args = Vec::from_iter(flags.split(' ').chain([store.as_str()]));
    let (parent, file) = ("runs/tune/durable", "measurements.jsonl");
    let error = "n1 wrote `wal` outside the simulated disk";
    let directory = killed_at(&sandbox, &args, parent, file, error);
    let experiment = Experiment::read(directory.as_ref()).unwrap();
    let mut trials = experiment.trials.iter();
    assert!(trials.all(|trial| trial.value(Metric::Rpo).is_none()));
}

/// The fixture is a tuning of `durable.yaml` with `mode=wrong-file`, for which 0.3.0 has reported an RPO of 0.
#[test]
fn the_power_losses_that_an_earlier_release_has_synced_are_not_reported() {
    let sandbox = Sandbox::on_disk();
    let fixture = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/tests/program/fixtures/synced-power-loss"
    );
    let tuning = sandbox.dir.path().join("tuning");
    std::fs::create_dir(&tuning).unwrap();
    for file in std::fs::read_dir(fixture).unwrap().flatten() {
        std::fs::copy(file.path(), tuning.join(file.file_name())).unwrap();
    }
    let (_, stdout, stderr) = sandbox.run(&["report", "tuning"]);
    let results = std::fs::read(tuning.join("results.json")).expect(&(stdout + &stderr));
    let results: Value = serde_json::from_slice(&results).unwrap();
    let row = &results["summary"]["rows"][0];
    let [kill, power_loss] =
        ["kill-all", "power-loss"].map(|name| &fault_result(row, name)["recovery"]["median"]);
    assert_eq!(kill["basis"], "measured", "{row}");
    assert_eq!(power_loss["basis"], "not-measured", "{row}");
    assert_eq!(row["rpo"]["reading"]["basis"], "not-measured", "{row}");
    assert_eq!(row["status"], "undecided", "{row}");
    let report = std::fs::read_to_string(tuning.join("report.md")).unwrap();
    assert!(report.contains("synced the store's files"), "{report}");
    assert!(!report.contains("The RPO is 0"), "{report}");

    // Those cells are due again, and the trial that a resume adds is kept.
    let experiment = Experiment::read(&tuning).unwrap();
    let mut cells = experiment.cells.iter();
    let cell = cells.find(|cell| (cell.fault, cell.method) == (Fault::PowerLoss, Method::Crash));
    let cell = cell.unwrap();
    assert_eq!(experiment.sample_count(cell), 0);
    let mut trial = Trial::new(cell.number, 4);
    trial.add_value(Metric::Rto, Some(1.0));
    experiment.write(&tuning).unwrap();
    Store::at(&tuning).append(&trial).unwrap();
    let resumed = Experiment::read(&tuning).unwrap();
    assert_eq!(resumed.sample_count(cell), 1);
}

#[test]
fn a_quick_tuning_of_strata_has_power_losses_without_simulated_disks() {
    let sandbox = Sandbox::on_disk();
    let quick = ["tune", "--quick", "--plan", "--env", "loopback"];
    let (code, plan, stderr) = sandbox.run(&quick);
    assert_eq!(code, 0, "{stderr}");
    assert!(plan.contains("faults: kill-all, power-loss, "), "{plan}");
    assert!(plan.contains("simulates the power losses itself"), "{plan}");
    // The user's own setting stays.
    let (_, plan, _) = sandbox.run(&[&quick[..], &["--set", "disk=direct"]].concat());
    assert!(plan.contains("Left out power-loss: "), "{plan}");
}

#[test]
fn a_quick_tuning_plans_three_intervals_and_takes_no_target() {
    let sandbox = Sandbox::on_disk();
    let (code, stdout, stderr) = sandbox.run(&["tune", "--quick", "--plan"]);
    assert_eq!(code, 0, "{stderr}");
    assert_eq!(stdout.matches("checkpoint.every=").count(), 3, "{stdout}");
    let (code, _, stderr) = sandbox.run(&["tune", "--quick", "--rto", "1s"]);
    assert_ne!(code, 0);
    assert!(
        stderr.contains("--quick") && stderr.contains("--rto"),
        "{stderr}"
    );
}

#[test]
fn a_state_beyond_the_prefill_of_a_run_is_planned_as_a_prediction() {
    let _permit = cluster_permit();
    let sandbox = Sandbox::on_disk();
    let flags = "tune --env loopback --nodes 1 --rto 60s --state 50GB --for 2m";
    let args = Vec::from_iter(flags.split(' '));
    let directory = killed_at(
        &sandbox,
        &args,
        "runs/tune/strata",
        "experiment.json",
        "\"full\"",
    );
    let experiment = Experiment::read(directory.as_ref()).unwrap();
    let design = &experiment.tuning.as_ref().unwrap().design;
    assert_eq!(experiment.state_bytes, 50_000_000_000);
    assert!(design.prefill_bytes < experiment.state_bytes);
    assert_eq!(design.smaller.len(), 4);
    let mut smaller = experiment
        .cells
        .iter()
        .filter(|cell| design.smaller_state(cell.variant).is_some());
    assert!(smaller.all(|cell| cell.priority == 0));
}

#[test]
fn a_killed_comparison_resumes_with_complete_pairs() {
    let _permit = cluster_permit();
    let sandbox = Sandbox::on_disk();
    let side = "--system null --nemesis none --time 1s --quiet-period 0s --min-ops 10";
    let args = [
        "compare",
        "--ab",
        side,
        side,
        "--repeats",
        "3",
        "--seed",
        "5",
    ];
    let directory = killed_at(&sandbox, &args, "runs", "rounds.jsonl", "\n");
    let (code, stdout, stderr) = sandbox.run(&["compare", &directory, "--json"]);
    assert_eq!(code, 0, "{stdout}{stderr}");
    assert!(!stderr.contains("round 1,"), "{stderr}");
    let comparison: Value = serde_json::from_str(&stdout).unwrap();
    for side in ["base", "new"] {
        assert_eq!(
            comparison["groups"][0][side]["paths"]
                .as_array()
                .unwrap()
                .len(),
            3
        );
    }
    let saved = std::fs::read_to_string(format!("{directory}/comparison.json")).unwrap();
    assert_eq!(saved.trim(), stdout.trim());
}

#[test]
fn more_time_counts_from_the_end_of_a_trial_that_ran_over() {
    let sandbox = started_earlier("0.1.0", 150.0);
    let (code, stdout, stderr) = sandbox.run(&["tune", "started", "--for", "2s", "--json"]);
    assert_eq!(code, 2, "{stdout}{stderr}");
    assert_eq!(
        serde_json::from_str::<Value>(&stdout).unwrap()["experiment"]["budget_s"],
        152.0
    );
}

#[test]
fn invalid_arguments_are_rejected_by_name() {
    let sandbox = Sandbox::on_disk();
    std::fs::create_dir(sandbox.dir.path().join("empty")).unwrap();
    std::fs::create_dir(sandbox.dir.path().join("data")).unwrap();
    sandbox.write("data/file", "text");
    for (args, expected_error) in [
        (&["tune", "--value-size", "2MiB"][..], "from 1B to 1MiB"),
        (
            &["tune", "--curves", "checkpoint.mode"],
            "a setting and its values",
        ),
        (
            &["tune", "--curves", "checkpoint.mode=full,fast"],
            "--curves: strata",
        ),
        (&["tune", "--rto", "2"], "write it with its unit"),
        (
            &["tune", "--rto", "1s", "--for", "5s"],
            "--for 5s: at least 2m",
        ),
        (
            &["tune", "--rto", "1s", "--after", "control"],
            "expected one of kill-leader",
        ),
        (
            &["tune", "--rto", "1s", "--downtime", "5s"],
            "--downtime needs --after lag",
        ),
        (
            &["tune", "--rto", "1s", "--after", "lag", "--nodes", "2"],
            "at least 3 nodes",
        ),
        (
            &["tune", "--rto", "1s", "--write-rate", "fast"],
            "such as 3000/s",
        ),
        (&["tune", "--rto", "1s", "--state", "1KiB"], "from 1MiB"),
        (
            &[
                "tune",
                "--rto",
                "1s",
                "--disk-latency",
                "1ms",
                "--after",
                "partition",
            ],
            "--disk-latency needs",
        ),
        (
            &[
                "tune",
                "--rto",
                "1s",
                "--disk-latency",
                "1ms",
                "--env",
                "loopback",
            ],
            "cannot limit the disks",
        ),
        (
            &["tune", "--rto", "1s", "--system", "null"],
            "null has no setting",
        ),
        (
            &["tune", "--rto", "1s", "--vary", "sync"],
            "its intervals are checkpoint.every",
        ),
        (
            &["tune", "--rto", "1s", "--rpo", "0", "--set", "sync=never"],
            "allow a power loss to lose more",
        ),
        (
            &[
                "tune", "--disk", "1GiB", "--vary", "sync", "--values", "often",
            ],
            "--values: strata: setting `sync` cannot be `often`",
        ),
        (&["tune", "--rto", "1s", "--from", "absent.db"], "absent.db"),
        (&["tune", "--rto", "1s", "--from", "empty"], "it is empty"),
        (
            &["tune", "--rto", "1s", "--from", "data/file"],
            "tuning.backup-file",
        ),
        (
            &["tune", "--rto", "1s", "--from", "."],
            "would be written into it",
        ),
        (
            &["tune", "--rto", "1s", "--from", "data", "--shared-machine"],
            "only one server",
        ),
        (
            &["tune", "--rto", "1s", "--from", "data", "--env", "loopback"],
            "needs --env netns",
        ),
        (&["tune", "empty"], "not a tuning directory"),
    ] {
        let (code, _, stderr) = sandbox.run(args);
        assert!(code == 254 || code == 2, "{args:?}: {code}: {stderr}");
        assert!(stderr.contains(expected_error), "{args:?}: {stderr}");
    }
    assert!(!sandbox.dir.path().join("runs").exists());
}

#[test]
fn a_limit_for_a_cost_is_checked_on_the_whole_cluster() {
    let sandbox = Sandbox::new();
    for (flags, is_single_server) in [
        ("--rto 5s", true),
        ("--memory 1GiB", false),
        ("--p99 1s", false),
        ("--disk 1GiB", false),
        ("--nodes 1", false),
    ] {
        let line = format!("tune --env loopback {flags} --plan --json");
        let (code, stdout, stderr) = sandbox.run(&Vec::from_iter(line.split(' ')));
        assert_eq!(code, 0, "{stderr}");
        let plan: Value = serde_json::from_str(&stdout).unwrap();
        let understates_costs = plan["understated"].to_string().contains("memory");
        assert_eq!(understates_costs, is_single_server, "{flags}");
    }
}

/// Creates the directory `started` as an earlier release left it after a pilot that took `seconds`.
fn started_earlier(version: &str, seconds: f64) -> Sandbox {
    let sandbox = Sandbox::on_disk();
    std::fs::create_dir(sandbox.dir.path().join("started")).unwrap();
    sandbox.write(
        "started/tune.yaml",
        "{nodes: 3, rate: 40, clients: 3, min_ops: 10, prefill: 0B, nemesis: []}",
    );
    let header = serde_json::json!({
        "name": "strata", "seed": 1, "system": "strata", "started": "", "version": version, "resume": "", "machine": [],
        "setting": "checkpoint.every", "unit": "entries", "from": 1, "to": 9, "target": {"rto_ms": 1.0}, "after": "kill-all",
        "budget_s": 120.0, "aimed_per_s": 500.0, "write_bytes": 1, "design": {"settings": {"checkpoint.every": "1000"}},
    });
    sandbox.write("started/tune.json", &header.to_string());
    let sizing = serde_json::json!({
        "faults": ["kill-all"], "judged": ["kill-all"], "has_crashes": true, "why_no_power_loss": "none", "cache": sandbox.dir.path().join("cache"),
    });
    sandbox.write("started/sizing.json", &sizing.to_string());
    let trial = serde_json::json!({"cell": {"number": 1, "scenario": "kill-all", "settings": {}}, "seconds": seconds, "repeat": {}});
    sandbox.write("started/trials.jsonl", &format!("{trial}\n"));
    sandbox
}

#[test]
fn a_tuning_that_an_earlier_release_has_not_planned_keeps_its_time_and_is_planned() {
    let _permit = cluster_permit();
    let sandbox = started_earlier("0.3.0", 98.0);
    let args = ["tune", "started", "--resume", "--for", "2m"];
    let directory = killed_at(&sandbox, &args, ".", "measurements.jsonl", "throughput");
    let experiment = Experiment::read(directory.as_ref()).unwrap();
    assert_eq!(experiment.trials[0].seconds, 98.0);
    assert_eq!(experiment.targets.rto_s, Some(0.001));
    assert!(experiment.variants.len() > 1);
}

#[test]
fn a_plan_names_the_stock_interval_and_the_faults_that_are_left_out() {
    let sandbox = Sandbox::on_disk();
    let (code, plan, stderr) = sandbox.run(&["tune", "--plan", "--env", "loopback"]);
    assert_eq!(code, 0, "{stderr}");
    assert!(
        plan.contains("settings: checkpoint.every=10000, "),
        "{plan}"
    );
    assert!(plan.contains("Left out power-loss: "), "{plan}");
    let (_, plan, _) = sandbox.run(&["tune", "--plan", "--env", "loopback", "--profile", "test"]);
    assert!(plan.contains("settings: checkpoint.every=1000, "), "{plan}");
    assert!(!sandbox.dir.path().join("runs").exists());
}

#[test]
fn a_setting_that_the_description_depends_on_is_named_but_not_changed() {
    if !has(&["redis-server"]) {
        return;
    }
    let flags = "tune --plan --env loopback --system redis-sentinel";
    let (code, plan, stderr) = Sandbox::on_disk().run(&Vec::from_iter(flags.split(' ')));
    assert_eq!(code, 0, "{stderr}");
    assert!(
        plan.contains("own defaults: appendonly=yes (stock: no)\n"),
        "{plan}"
    );
}
