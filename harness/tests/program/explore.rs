//! Tests `shakedown explore` on toy stores with and without planted bugs, and on strata.

use crate::disk::{INVALID, UNKNOWN, VALID};
use crate::faults::can_inject;
use crate::runs::cluster_permit;
use crate::sandbox::Sandbox;
use crate::systems::store;
use crate::tools::has;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;
use testbed::process::within;

const USAGE: i32 = 254;

/// A finished exploration.
struct Explored {
    sandbox: Sandbox,
    summary: Value,
}

impl Explored {
    /// Explores a toy store, and checks the exit code. Returns `None` if simulated disks are unavailable.
    fn new(toy: &str, flags: &str, verdict: i32) -> Option<Self> {
        if !has(&["python3"]) || !can_inject("power-loss") {
            return None;
        }
        let (_permit, sandbox) = (cluster_permit(), Sandbox::new());
        let system = store(&format!("{toy}.yaml"));
        // How far a short search gets depends on the machine.
        let args = [
            "explore",
            "--json",
            "--seed",
            "1",
            "--min-coverage",
            "0",
            "--system",
            &system,
        ];
        let args = Vec::from_iter(args.into_iter().chain(flags.split(' ')));
        let summary = if verdict == VALID {
            sandbox.explore_until(&args, |_| true)
        } else {
            run(&sandbox, &args, verdict)
        };
        Some(Self { sandbox, summary })
    }

    fn directory(&self) -> PathBuf {
        self.sandbox.newest_exploration()
    }

    fn has_site(&self, phase: &str, point: &str) -> bool {
        let mut sites = self.summary["sites"].as_array().unwrap().iter();
        sites.any(|site| site["phase"] == phase && site["point"] == point)
    }
}

fn run(sandbox: &Sandbox, args: &[&str], verdict: i32) -> Value {
    let (code, stdout, stderr) = sandbox.run(args);
    assert_eq!(code, verdict, "{stdout}{stderr}");
    serde_json::from_str(&stdout).unwrap()
}

#[test]
fn a_failure_that_overload_has_excused_is_repeated_alone_and_that_result_stands() {
    let Some(explored) = Explored::new("checkpointer", "--for 6s --no-shrink", VALID) else {
        return;
    };
    let (_permit, directory) = (cluster_permit(), explored.directory());
    let scenario = "steps: [{inject: {phase: steady, hits: [{action: power-loss, at: 'before sync wal/*.log'}]}}]";
    for (mistake, time, verdict) in [("none", "4s", VALID), ("ack-before-sync", "60s", INVALID)] {
        let round = format!("runs/round/{mistake}");
        let spec = json!({
            "system": store("checkpointer.yaml"), "settings": {"mistake": mistake}, "nodes": 1, "time": time, "quiet_period": "0s",
            "fail_fast": true,            "nemesis": ["repeat-scenario.yaml"],
        });
        let record =
            json!({"entry": "round", "run": round, "valid": "unknown", "needs_repeat": true});
        let records = std::fs::read_to_string(directory.join("rounds.jsonl")).unwrap();
        std::fs::create_dir(directory.join(&round)).unwrap();
        for (path, text) in [
            (format!("{round}/repeat.yaml"), spec.to_string()),
            (format!("{round}/repeat-scenario.yaml"), scenario.to_owned()),
            ("rounds.jsonl".to_owned(), format!("{records}{record}\n")),
        ] {
            std::fs::write(directory.join(path), text).unwrap();
        }
        let args = ["explore", directory.to_str().unwrap(), "--resume", "--json"];
        let resumed = run(&explored.sandbox, &args, verdict);
        let rounds = resumed["rounds"].as_array().unwrap();
        assert!(
            rounds.iter().any(|each| each["repeats"] == round),
            "{rounds:?}"
        );
    }
}

#[test]
fn a_correct_store_survives_and_its_exploration_can_be_resumed() {
    let Some(explored) = Explored::new("checkpointer", "--for 8s --filesystem posix", VALID) else {
        return;
    };
    assert!(explored.has_site("steady", "after rename MANIFEST.tmp -> MANIFEST"));
    assert!(explored.has_site("recovery", "before sync-dir wal"));

    let (_permit, directory) = (cluster_permit(), explored.directory());
    let longer = format!(
        "{}s",
        explored.summary["seconds"].as_f64().unwrap() as u64 + 8
    );
    let args = [
        "explore",
        directory.to_str().unwrap(),
        "--json",
        "--for",
        &longer,
    ];
    let resumed = run(&explored.sandbox, &args, VALID);
    assert_eq!(resumed["rounds"][0], explored.summary["rounds"][0]);
    assert!(resumed["injections"].as_u64() > explored.summary["injections"].as_u64());
}

#[test]
fn a_logged_panic_ends_its_round_although_the_server_recovers() {
    if !has(&["python3"]) || !can_inject("power-loss") {
        return;
    }
    let (_permit, sandbox) = (cluster_permit(), Sandbox::new());
    let read = |file| std::fs::read_to_string(store(file)).unwrap();
    let panic = "import os, sys\nif os.listdir(sys.argv[2]): print('panic: planted', flush=True)\n";
    sandbox.write(
        "checkpointer.py",
        &(panic.to_owned() + &read("checkpointer.py")),
    );
    sandbox.write("store.yaml", &read("checkpointer.yaml"));
    let args = "explore --system store.yaml --json --fail-fast --no-shrink --jobs 1 --seed 1";
    let summary = run(&sandbox, &Vec::from_iter(args.split(' ')), INVALID);
    assert_eq!(summary["findings"][0]["symptom"], "crash");
    // A whole round has several times as many.
    assert!(summary["undecided"].as_u64().unwrap() < 25, "{summary}");
}

#[test]
fn jobs_run_side_by_side_and_an_interrupted_search_resumes() {
    if !has(&["python3"]) || !can_inject("power-loss") {
        return;
    }
    let (_permit, sandbox) = (cluster_permit(), Sandbox::new());
    let system = store("checkpointer.yaml");
    let args = [
        "explore",
        "--system",
        &system,
        "--jobs",
        "3",
        "--rate",
        "50",
        "--min-coverage",
        "0",
        "--json",
    ];
    let search = sandbox
        .command(&args)
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let children = |directory: PathBuf| {
        std::fs::read_dir(directory)
            .into_iter()
            .flatten()
            .flatten()
            .map(|entry| entry.path())
    };
    let journals = || {
        let rounds = children(sandbox.dir.path().join("runs/explore/explore"))
            .flat_map(|search| children(search.join("runs/round")));
        rounds
            .map(|round| round.join("faults.jsonl"))
            .filter(|file| file.metadata().is_ok_and(|file| file.len() > 4_000))
    };
    assert!(within(
        Duration::from_secs(120),
        Duration::from_millis(50),
        || journals().count() >= 3
    ));
    kill(Pid::from_raw(search.id() as i32), Signal::SIGINT).unwrap();
    let interrupted: Value =
        serde_json::from_slice(&search.wait_with_output().unwrap().stdout).unwrap();
    assert_eq!(interrupted["exploration"]["finished"], false);
    let rounds = interrupted["rounds"].as_array().unwrap();
    let total_s: f64 = rounds
        .iter()
        .map(|round| round["seconds"].as_f64().unwrap())
        .sum();
    let elapsed_s = interrupted["seconds"].as_f64().unwrap();
    assert!(
        rounds.len() >= 3 && total_s > 1.5 * elapsed_s,
        "{interrupted}"
    );
    assert!(
        interrupted["steps"]["inject: steady"]["wall_s"].as_f64() > Some(0.0),
        "{interrupted}"
    );
    for journal in journals() {
        let log = std::fs::read_to_string(journal.with_file_name("shakedown.log")).unwrap();
        assert_eq!(log.matches("run begins").count(), 1);
        assert!(!journal.with_file_name("nodes/n1/data").exists());
    }

    let directory = journals()
        .next()
        .unwrap()
        .ancestors()
        .nth(4)
        .unwrap()
        .to_owned();
    let longer = format!("{}s", elapsed_s as u64 + 12);
    let args = [
        "explore",
        directory.to_str().unwrap(),
        "--json",
        "--for",
        &longer,
    ];
    let resumed = run(&sandbox, &args, VALID);
    assert!(resumed["injections"].as_u64() > interrupted["injections"].as_u64());
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_a_search_until_covered_ends_when_every_action_was_tried() {
    let flags = "--until-covered --nodes 1 --rate 50 --prefill 0B --without power-loss,disk-error,disk-full,disk-slow";
    let Some(explored) = Explored::new("rewrite", flags, VALID) else {
        return;
    };
    let reason = explored.summary["reason"].as_str().unwrap();
    assert!(reason.ends_with("actions tried"), "{reason}");
}

#[test]
fn a_store_that_syncs_too_late_survives_an_exploration_without_power_losses() {
    let flags = "--for 6s --set mistake=ack-before-sync --without power-loss,disk-error,disk-full";
    let Some(explored) = Explored::new("checkpointer", flags, VALID) else {
        return;
    };
    let sites = explored.summary["sites"].as_array().unwrap().iter();
    let actions = sites.flat_map(|site| site["actions"].as_object().unwrap().keys());
    assert_eq!(
        Vec::from_iter(BTreeSet::from_iter(actions)),
        ["delay", "hold", "kill"]
    );
}

#[test]
fn a_store_whose_writes_bypass_the_faulty_disk_is_unknown() {
    let flags =
        "--for 60s --jobs 1 --nodes 1 --rate 40 --prefill 0B --set fsync=never --set directory=.";
    let Some(explored) = Explored::new("journal", flags, UNKNOWN) else {
        return;
    };
    let reason = explored.summary["reason"].as_str().unwrap();
    assert!(
        reason.contains("Keep the store's data in {data}"),
        "{reason}"
    );
    assert_eq!(explored.summary["rounds"].as_array().unwrap().len(), 1);
}

#[test]
fn unsupported_explorations_are_rejected_with_the_reason() {
    let sandbox = Sandbox::new();
    sandbox.write(
        "spec.yaml",
        "schedule: [{kind: kill, target: one, start_ms: 0, duration_ms: 1}]",
    );
    for (args, reason) in [
        ("explore spec.yaml", "chooses its own faults"),
        ("explore --system null", "no servers"),
        ("explore --env loopback", "needs simulated disks"),
        ("explore .", "no explore.json"),
        ("explore --without kill", "cannot exclude `kill`"),
        (
            "explore --without power-loss --nemesis power-loss",
            "also listed under nemesis",
        ),
    ] {
        let (code, _, stderr) = sandbox.run(&Vec::from_iter(args.split(' ')));
        assert!(code == USAGE && stderr.contains(reason), "{args}: {stderr}");
    }
    assert!(!sandbox.dir.path().join("runs").exists());
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_a_finding_names_its_mildest_conditions_and_the_missing_sync_and_fails_again() {
    let flags = "--for 3m --fail-fast --filesystem posix --set mistake=segment-dir-not-synced";
    let Some(explored) = Explored::new("checkpointer", flags, INVALID) else {
        return;
    };
    let finding = &explored.summary["findings"][0];
    let fields = ["symptom", "conditions", "is_reproduced"].map(|field| &finding[field]);
    assert_eq!(
        json!(fields),
        json!(["wrong-data", "posix", true]),
        "{finding}"
    );
    assert!(
        finding["missing_sync"]
            .as_str()
            .unwrap()
            .starts_with("fsync of the directory `wal`"),
        "{finding}"
    );

    let (_permit, spec) = (
        cluster_permit(),
        explored.directory().join(finding["spec"].as_str().unwrap()),
    );
    run(
        &explored.sandbox,
        &["test", spec.to_str().unwrap(), "--json"],
        INVALID,
    );
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_strata_survives_crashes_in_every_phase() {
    if !can_inject("power-loss") {
        return;
    }
    let _permit = cluster_permit();
    let sandbox = Sandbox::new();
    let scenarios = "steady,election,catch-up,maintenance-task,overwritten-tail,rejoin";
    let args = format!("explore --json --seed 1 --min-coverage 0 --for 90s --only {scenarios}");
    let summary = sandbox.explore_until(&Vec::from_iter(args.split(' ')), |summary| {
        // strata's task is a checkpoint. Once a periodic one has been seen, its points belong to the phase `steady`.
        let has_run_tasks = summary["other_faults"]["maintenance"].as_u64() > Some(0);
        let unseen = &summary["phases_not_seen"];
        has_run_tasks && (*unseen == json!([]) || *unseen == json!(["maintenance"]))
    });
    let explored = Explored { sandbox, summary };
    assert!(explored.has_site("steady", "before sync log/*.seg"));
}

#[test]
fn a_short_search_obeys_its_list_of_faults_and_says_what_it_lacked() {
    if !has(&["python3"]) || !can_inject("power-loss") {
        return;
    }
    let (_permit, sandbox) = (cluster_permit(), Sandbox::new());
    let read = |name| std::fs::read_to_string(store(name)).unwrap();
    sandbox.write("checkpointer.py", &read("checkpointer.py"));
    sandbox.write("store.yaml", &read("checkpointer.yaml"));
    let flags = "explore --system store.yaml --json --for 4s --min-coverage 100 --nemesis kill,lag --nodes 3";
    let (code, _, refusal) = sandbox.run(&Vec::from_iter(flags.split(' ')));
    assert!(code == USAGE && refusal.contains("`lag`"), "{refusal}");
    // Faults that are named must all be possible, even if they are the default ones.
    let flags = "explore --system store.yaml --plan --nemesis kill,pause,partition,lag --nodes 3";
    let (code, _, refusal) = sandbox.run(&Vec::from_iter(flags.split(' ')));
    assert!(
        code == USAGE && refusal.contains("cannot inject `lag`"),
        "{refusal}"
    );

    let flags = "explore --system store.yaml --json --for 6s --min-coverage 100";
    let summary = run(&sandbox, &Vec::from_iter(flags.split(' ')), UNKNOWN);
    let reason = summary["reason"].as_str().unwrap();
    assert!(
        reason.starts_with("too little was tried") || summary["injections"] == 0,
        "{reason}"
    );
    let why = summary["exploration"]["why_no_large_values"]
        .as_str()
        .unwrap();
    assert!(why.contains("`{value|json}` takes only numbers"), "{why}");
}
