use super::*;
use results::suite::store::SuiteDir;
use results::suite::{Plan, Run, RunOutcome, RunReason, ThresholdResult};
use std::os::unix::fs::symlink;

const SPEC: &str =
    "spec: {workloads: [register]}\nargv: []\nrun: {seed: 1, started: 2026-01-02T03:04:05Z}\n";

/// Creates a run with this verdict, or an unfinished run if `valid` is empty.
fn run(root: &Path, name: &str, seed: u64, valid: &str) -> PathBuf {
    let directory = RunDir::create(root, name, seed).unwrap();
    directory.write_spec(SPEC).unwrap();
    if !valid.is_empty() {
        fs::write(directory.results(), format!("{{\"valid\":\"{valid}\"}}")).unwrap();
    }
    fs::canonicalize(directory.path()).unwrap()
}

fn claims(root: &Path, run: &Path) -> Vec<Claim> {
    let found = survey(root).unwrap();
    let found = found.iter().find(|found| found.path == run);
    Vec::from_iter(found.expect("it is found").claims.clone())
}

#[test]
fn failed_runs_and_the_latest_run_have_claims() {
    let root = tempfile::tempdir().unwrap();
    let valid_run = run(root.path(), "a", 1, "valid");
    let unknown_run = run(root.path(), "a", 2, "unknown");
    let invalid_run = run(root.path(), "a", 3, "invalid");
    let newest = run(root.path(), "b", 4, "valid");
    assert_eq!(claims(root.path(), &valid_run), []);
    assert_eq!(claims(root.path(), &unknown_run), []);
    assert_eq!(claims(root.path(), &invalid_run), [Claim::Failed]);
    assert_eq!(claims(root.path(), &newest), [Claim::Latest]);
}

#[test]
fn a_locked_or_recently_modified_run_may_be_in_progress() {
    let root = tempfile::tempdir().unwrap();
    let locked = run(root.path(), "a", 1, "valid");
    let unfinished = run(root.path(), "a", 2, "");
    run(root.path(), "a", 3, "valid");
    let lock = DirLock::take(&locked).unwrap();
    assert_eq!(claims(root.path(), &locked), [Claim::GoingOn]);
    assert_eq!(claims(root.path(), &unfinished), [Claim::GoingOn]);
    drop(lock);
    assert_eq!(claims(root.path(), &locked), []);
}

#[test]
fn a_killed_run_is_kept_until_its_history_has_been_checked() {
    let root = tempfile::tempdir().unwrap();
    let killed = run(root.path(), "a", 1, "");
    let is_unchecked = || claims(root.path(), &killed).contains(&Claim::Unchecked);
    assert!(!is_unchecked());
    fs::write(killed.join("history.jsonl"), "{}\n").unwrap();
    assert!(is_unchecked());
    fs::write(killed.join("results.json"), r#"{"valid":"valid"}"#).unwrap();
    assert!(!is_unchecked());
}

#[test]
fn foreign_directories_and_symlinks_are_ignored() {
    let root = tempfile::tempdir().unwrap();
    let elsewhere = tempfile::tempdir().unwrap();
    run(elsewhere.path(), "x", 1, "valid");
    symlink(elsewhere.path(), root.path().join("linked")).unwrap();
    for (name, text) in [
        ("notes", ""),
        ("foreign", "spec: {a: 1}\n"),
        ("list", "- 1\n"),
    ] {
        let directory = root.path().join("a").join(name);
        fs::create_dir_all(&directory).unwrap();
        fs::write(directory.join("spec.yaml"), text).unwrap();
    }
    let linked = root.path().join("a/linked-spec");
    fs::create_dir_all(&linked).unwrap();
    let spec = root.path().join("ours.yaml");
    fs::write(&spec, SPEC).unwrap();
    symlink(&spec, linked.join("spec.yaml")).unwrap();
    assert!(survey(root.path()).unwrap().is_empty());
}

#[test]
fn a_run_that_never_started_is_distinguished_from_a_directory_with_user_files() {
    let root = tempfile::tempdir().unwrap();
    let abandoned = RunDir::create(root.path(), "a", 7).unwrap();
    fs::write(abandoned.log(), "run begins\n").unwrap();
    abandoned.node("n1").unwrap();
    let used = RunDir::create(root.path(), "a", 8).unwrap();
    fs::write(used.path().join("notes.txt"), "mine\n").unwrap();
    fs::create_dir_all(root.path().join("a/20260102-plans")).unwrap();
    let found = survey(root.path()).unwrap();
    let listed: Vec<(&Path, bool)> = found.iter().map(|f| (f.path.as_path(), f.empty)).collect();
    let path = fs::canonicalize(abandoned.path()).unwrap();
    assert_eq!(listed, [(path.as_path(), true)]);
    assert_eq!(found[0].claims, BTreeSet::new());
    let _lock = DirLock::take(&path).unwrap();
    assert_eq!(claims(root.path(), &path), [Claim::GoingOn]);
}

#[test]
fn runs_of_suites_and_sweeps_belong_to_them() {
    let root = tempfile::tempdir().unwrap();
    let suite_dir = SuiteDir::open(root.path(), "nightly").unwrap().unwrap();
    let suite_run = suite_dir.begin("n").unwrap();
    suite_run.write_header(&Plan::default()).unwrap();
    let created: Vec<PathBuf> = (1..=3)
        .map(|seed| run(suite_run.path(), "kills", seed, "valid"))
        .collect();
    let relative = |path: &Path| format!("kills/{}", path.file_name().unwrap().to_str().unwrap());
    let line = |number: u32, ended, passed| Run {
        night: "n".into(),
        number,
        because: RunReason::Planned,
        ended,
        run: relative(&created[number as usize - 1]),
        gates: vec![ThresholdResult {
            metric: "rpo.lost".into(),
            expected: "0".into(),
            found: None,
            at_least: false,
            passed,
        }],
        ..Run::default()
    };
    suite_run.append(&line(1, RunOutcome::Valid, true)).unwrap();
    suite_run
        .append(&line(2, RunOutcome::Valid, false))
        .unwrap();
    suite_run
        .append(&line(3, RunOutcome::Invalid, true))
        .unwrap();
    suite_dir.corpus(&suite_dir.history().unwrap()).unwrap();
    assert_eq!(claims(root.path(), &created[0]), [Claim::Suite]);
    assert_eq!(
        claims(root.path(), &created[1]),
        [Claim::Failed, Claim::Suite]
    );
    assert_eq!(
        claims(root.path(), &created[2]),
        [Claim::Corpus, Claim::Suite]
    );
    let found = survey(root.path()).unwrap();
    assert!(
        found
            .iter()
            .all(|found| found.group == "suites/nightly/kills"),
        "{found:?}"
    );

    let sweep = root.path().join("sweep-1");
    let swept = run(&sweep, "cell", 1, "valid");
    fs::write(sweep.join("sweep.json"), "{}").unwrap();
    assert_eq!(claims(root.path(), &swept), [Claim::Sweep]);
}
