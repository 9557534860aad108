//! Tests comparisons of several stores.

use crate::runs::cluster_permit;
use crate::sandbox::Sandbox;
use crate::tools::has;
use crate::tunes::killed_at;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use results::experiment::{Experiment, PREPARATION, Trial};
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::{Duration, Instant};

const BROKEN: &str = "{system: broken, port: 1, server: {start: [sh, -c, 'echo out of order; exit 1']}, \
    operations: {read: {get: /, value: text}, write: {put: /, body: '{value}'}, cas: {post: '/{to}'}, append: {post: '/{value}'}, list: {get: /, value: json}}}";

#[test]
fn a_killed_comparison_resumes_and_a_store_that_does_not_start_keeps_its_column() {
    let _permit = cluster_permit();
    let sandbox = Sandbox::new();
    sandbox.write("broken.yaml", BROKEN);
    let flags =
        "--after pause-leader,kill-all --state 1MiB --write-rate 100/s --repeats 1 --seed 1";
    let args = Vec::from_iter(
        ["compare", "strata:name=ours", "broken.yaml"]
            .into_iter()
            .chain(flags.split(' ')),
    );
    let directory = killed_at(
        &sandbox,
        &args,
        "runs/compare/strata-broken",
        "measurements.jsonl",
        "\"rto\"",
    );
    let (code, stdout, stderr) = sandbox.run(&["compare", &directory, "--resume", "--json"]);
    assert_eq!(code, 2, "{stdout}{stderr}");
    assert!(stderr.contains("left; round 1 of 1, ours: "), "{stderr}");
    let report: Value = serde_json::from_str(&stdout).unwrap();
    let sentence = |side: usize| report["sentences"][side].as_str().unwrap();
    assert!(
        sentence(0).starts_with(
            "ours passed its checks in 1 run, lost no acknowledged write, replaced its leader in "
        ),
        "{}",
        sentence(0)
    );
    assert!(
        sentence(1).starts_with("broken did not start: "),
        "{}",
        sentence(1)
    );
    let rows = report["standings"]["rows"].as_array().unwrap();
    assert_eq!(rows.len(), 10);
    for row in rows {
        assert_eq!(
            row["sides"][0]["samples"].as_array().unwrap().len(),
            1,
            "{row}"
        );
        assert_eq!(row["sides"][1]["not_applicable"], "did not start");
    }

    let files = [
        "report.html",
        "report.md",
        "samples.csv",
        "figure.svg",
        "recoveries.svg",
        "throughput.svg",
        "latency.svg",
    ]
    .map(|name| Path::new(&directory).join(name));
    let written = files
        .each_ref()
        .map(|file| std::fs::read_to_string(file).unwrap());
    assert!(written[2].contains("\nours,pause-leader,1,rto,"));
    files
        .iter()
        .for_each(|file| std::fs::remove_file(file).unwrap());
    assert_eq!(sandbox.run(&["report", &directory]).0, 0);
    assert_eq!(
        files.map(|file| std::fs::read_to_string(file).unwrap()),
        written
    );
    assert!(!Path::new(&directory).join("states").exists());
}

#[test]
fn a_plan_names_what_does_not_apply_and_a_short_budget_is_refused_before_anything_starts() {
    let sandbox = Sandbox::new();
    let (code, stdout, stderr) = sandbox.run(&[
        "compare",
        "strata",
        "strata:sync=never",
        "--nodes",
        "1",
        "--plan",
    ]);
    assert_eq!(code, 0, "{stderr}");
    assert!(
        stdout.contains("strata sync=never: kill-all")
            && stdout.contains("without kill-leader: it needs at least 3 nodes"),
        "{stdout}"
    );
    let (code, _, stderr) = sandbox.run(&["compare", "strata", "strata", "--for", "1m"]);
    assert!(
        code == 254 && stderr.contains("--for 1m is too short: this comparison needs about "),
        "{stderr}"
    );
    assert!(!sandbox.dir.path().join("runs").exists());
}

#[test]
fn a_directory_wins_over_a_store_of_the_same_name() {
    let sandbox = Sandbox::new();
    std::fs::create_dir(sandbox.dir.path().join("strata")).unwrap();
    for (sides, expected) in [
        (["strata", "strata"], "nor a directory that contains runs"),
        (["strata", "etcd"], "write `strata:`"),
    ] {
        let (code, _, stderr) = sandbox.run(&["compare", sides[0], sides[1]]);
        assert!(code == 254 && stderr.contains(expected), "{stderr}");
    }
    assert_eq!(
        sandbox.run(&["compare", "strata:", "strata:", "--plan"]).0,
        0
    );
}

/// Returns the files and directories with this name below a directory.
fn find(directory: &Path, name: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(directory).into_iter().flatten().flatten() {
        if entry.file_name() == name {
            found.push(entry.path());
        } else if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            found.extend(find(&entry.path(), name));
        }
    }
    found
}

/// Sends SIGTERM to a command once one of its histories contains `text`. Returns its exit code and its standard output.
fn interrupted_at(sandbox: &Sandbox, args: &[&str], text: &str) -> (Option<i32>, String) {
    let mut child = sandbox
        .command(args)
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let end = Instant::now() + Duration::from_secs(300);
    let has_text =
        |file: &PathBuf| std::fs::read_to_string(file).is_ok_and(|all| all.contains(text));
    while !find(sandbox.dir.path(), "history.jsonl")
        .iter()
        .any(has_text)
        && Instant::now() < end
    {
        assert_eq!(
            child.try_wait().unwrap(),
            None,
            "{args:?} has ended by itself"
        );
        std::thread::sleep(Duration::from_millis(50));
    }
    kill(Pid::from_raw(child.id() as i32), Signal::SIGTERM).unwrap();
    let output = child.wait_with_output().unwrap();
    (
        output.status.code(),
        String::from_utf8(output.stdout).unwrap(),
    )
}

#[test]
fn the_violation_of_an_interrupted_run_is_kept() {
    if !has(&["python3"]) {
        return;
    }
    let (_permit, store) = (cluster_permit(), crate::systems::store("liar.yaml"));
    let variant = "variant.yaml --nemesis none --time 10m";
    let compare = "--after kill-leader --state 1MiB --seed 1".split(' ');
    for (args, header, page) in [
        (vec!["sweep", "sweep.yaml"], "experiment.json", "report.md"),
        (
            vec!["compare", "--ab", variant, variant],
            "rounds.json",
            "compare.md",
        ),
        (
            Vec::from_iter(["compare", &store].into_iter().chain(compare)),
            "sides.json",
            "report.md",
        ),
    ] {
        let (sandbox, base) = (Sandbox::new(), format!("{{system: {store}, nodes: 1}}"));
        sandbox.write("variant.yaml", &base);
        sandbox.write(
            "sweep.yaml",
            &format!("{{base: {base}, scenarios: [], control_time: 10m}}"),
        );
        let (code, stdout) = interrupted_at(&sandbox, &args, "424242");
        assert!(
            code == Some(1) && stdout.starts_with("VIOLATION: "),
            "{args:?}: {code:?}: {stdout}"
        );

        let header = &find(sandbox.dir.path(), header)[0];
        let page = header.with_file_name(page);
        std::fs::remove_file(&page).unwrap();
        sandbox.run(&["report", header.parent().unwrap().to_str().unwrap()]);
        let page = std::fs::read_to_string(page).unwrap();
        assert!(page.contains(": violation\n"), "{args:?}: {page}");
    }
}

/// Compares a store whose server prints this message and exits, and then resumes that. Returns the trials after each command.
fn trials_of_failing_store(message: &str) -> [Vec<Trial>; 2] {
    let sandbox = Sandbox::new();
    sandbox.write("broken.yaml", &BROKEN.replace("out of order", message));
    let run = |args: &[&str]| {
        let (code, stdout, stderr) = sandbox.run(args);
        assert!(
            code == 2 && stdout.starts_with("INCOMPLETE: ") && stdout.contains(message),
            "{code}: {stdout}{stderr}"
        );
        let header = &find(sandbox.dir.path(), "sides.json")[0];
        let directory = header.parent().unwrap();
        (
            directory.display().to_string(),
            Experiment::read(directory).unwrap().trials,
        )
    };
    let (directory, first) = run(&["compare", "broken.yaml", "--nodes", "1", "--after", "none"]);
    let leftover = Path::new(&directory).join("runs/killed/1");
    std::fs::create_dir_all(leftover.join("nodes/n1/data")).unwrap();
    std::fs::write(leftover.join("spec.yaml"), "").unwrap();
    let (_, second) = run(&["compare", &directory, "--resume"]);
    assert!(
        !leftover.join("nodes/n1/data").exists(),
        "the data of a killed run are removed"
    );
    [first, second]
}

#[test]
fn a_resume_tries_again_to_start_a_side() {
    assert_eq!(
        trials_of_failing_store("out of order").map(|trials| trials.len()),
        [2, 4]
    );
}

#[test]
fn a_full_disk_is_no_attempt_of_a_side() {
    let [first, resumed] = trials_of_failing_store("No space left on device");
    assert!(!first.is_empty() && resumed.len() > first.len());
    assert!(
        resumed.iter().all(|trial| trial.cell == PREPARATION),
        "{resumed:?}"
    );
}

#[test]
fn a_comparison_plans_its_disk_space_and_the_faults_that_it_cannot_judge() {
    let sandbox = Sandbox::new();
    let plan = |flags: &str| {
        let command = format!("compare strata --plan {flags}");
        sandbox.run(&Vec::from_iter(command.split(' ')))
    };
    let (_, stdout, stderr) = plan("--state 1GiB");
    assert!(
        stdout.contains("needs about 9.0 GiB of disk space"),
        "{stdout}{stderr}"
    );
    let (code, _, stderr) = plan("--state 50GB");
    assert!(
        code == 254 && stderr.contains("--state") && stderr.contains("to 16GiB"),
        "{stderr}"
    );

    let omissions =
        |flags| serde_json::from_str::<Value>(&plan(flags).1).unwrap()["omissions"].take();
    assert_eq!(omissions("--json --env loopback --nodes 1"), Value::Null);
    assert_eq!(
        omissions("--json --nodes 1 --after lag")[0]["name"],
        "lag of strata"
    );
}
