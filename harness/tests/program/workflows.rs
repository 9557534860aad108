//! Tests the CI workflows in docs/nightly.md as written. Their commands run in a shell, and the next job gets only what
//! they cache.

use crate::sandbox::Sandbox;
use serde_yaml::Value;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

/// A suite that always misses its threshold.
const SUITE: &str = "{name: mine, tests: [{name: a, expect: {throughput.ok: '> 9000/s, no regression'}}],
    defaults: {system: 'null', nemesis: [], time: 1s, quiet: 0s, rate: 200, min_ops: 10, prefill: 0B}}";

/// A stub for `sudo` and `gh`. It records its calls, and serves the directory `artifact` as the artifact of run 1.
const STUB: &str = r#"#!/bin/sh
echo "${0##*/} $*" >> calls
case "$*" in
"run list "*) echo 2 1 ;;
"run download 1 --name nightly-state --dir "*) test -d artifact && mkdir -p "$7" && cp -R artifact/* "$7" ;;
"run download "*) exit 1 ;;
esac"#;

fn workflow(heading: &str) -> Value {
    let (_, section) = include_str!("../../../docs/nightly.md")
        .split_once(heading)
        .unwrap();
    let block = section.split("```").nth(1).unwrap();
    serde_yaml::from_str(block.strip_prefix("yaml").unwrap()).unwrap()
}

fn texts(list: &Value) -> Vec<&str> {
    list.as_sequence()
        .unwrap()
        .iter()
        .map(|text| text.as_str().unwrap())
        .collect()
}

/// Runs the steps of one job in `sandbox`. `always` are the steps that also run after a failure.
fn job_run(sandbox: &Path, script: &[&str], always: &[&str]) {
    let programs = Path::new(env!("CARGO_BIN_EXE_shakedown")).parent().unwrap();
    fs::create_dir(sandbox.join("suites")).unwrap();
    fs::write(sandbox.join("suites/nightly.yaml"), SUITE).unwrap();
    let stubs = sandbox.join("stubs");
    fs::create_dir(&stubs).unwrap();
    for name in ["sudo", "gh"] {
        fs::write(stubs.join(name), STUB).unwrap();
        fs::set_permissions(stubs.join(name), fs::Permissions::from_mode(0o755)).unwrap();
    }
    let path = format!("{}:{}:/usr/bin:/bin", stubs.display(), programs.display());
    for (lines, code) in [(script, 3), (always, 0)] {
        let output = Command::new("bash")
            .args(["-eo", "pipefail", "-c", &lines.join("\n")])
            .current_dir(sandbox)
            .env_clear()
            .envs([
                ("PATH", &*path),
                ("SUITE", "suites/nightly.yaml"),
                ("NIGHT", "10s"),
                ("PREVIOUS", "nightly-1"),
            ])
            .output()
            .unwrap();
        assert_eq!(output.status.code(), Some(code), "{output:?}");
    }
}

/// Runs two consecutive jobs and returns the directory of the second.
fn two_jobs(script: &[&str], always: &[&str], cache: &str, published: &[&str]) -> Sandbox {
    let sandboxes = [Sandbox::new(), Sandbox::new()];
    let [first, second] = [0, 1].map(|job_run| sandboxes[job_run].dir.path());
    job_run(first, script, always);
    fs::rename(first.join(cache), second.join(cache)).unwrap();
    job_run(second, script, always);
    assert!(published.contains(&"junit.xml") && published.contains(&"public"));
    for sandbox in [first, second] {
        let junit = fs::read_to_string(sandbox.join("junit.xml")).unwrap();
        assert!(
            junit.contains(" name=\"a\" ") && junit.contains(">[store] throughput.ok is"),
            "{junit}"
        );
    }
    let page = fs::read_to_string(second.join("public/mine/index.html")).unwrap();
    assert!(page.contains(", 2 suite runs."), "{page}");
    let links = page
        .split("href=\"")
        .skip(1)
        .filter_map(|rest| rest.split(['"', '#']).next());
    for link in links {
        assert!(second.join("public/mine").join(link).exists(), "{link}");
    }
    let [_, second] = sandboxes;
    second
}

#[test]
fn the_github_workflow_allows_namespaces_publishes_failures_and_survives_an_eviction() {
    let workflow = workflow("## On GitHub");
    let steps = workflow["jobs"]["nightly"]["steps"].as_sequence().unwrap();
    let steps_with_always = |always: bool| {
        steps
            .iter()
            .filter(move |step| (step["if"] == "always()") == always)
    };
    let commands =
        |always| Vec::from_iter(steps_with_always(always).filter_map(|step| step["run"].as_str()));
    let path = |always, action: &str| {
        let step = steps_with_always(always).rfind(|step| {
            step["uses"]
                .as_str()
                .is_some_and(|uses| uses.contains(action))
        });
        step.unwrap()["with"]["path"].as_str().unwrap()
    };
    let cache = path(true, "cache/save");
    assert_eq!(cache, path(false, "cache/restore"));
    let second = two_jobs(
        &commands(false),
        &commands(true),
        cache,
        &Vec::from_iter(path(true, "upload-artifact").lines()),
    );
    let calls = fs::read_to_string(second.dir.path().join("calls")).unwrap();
    let allow = "sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0\n";
    assert!(calls.starts_with(allow), "{calls}");
    assert!(calls.ends_with("gh cache delete nightly-1\n"), "{calls}");

    // The cache is evicted before the third job.
    let state = steps_with_always(true).find(|step| step["with"]["name"] == "nightly-state");
    let state = state.unwrap()["with"]["path"].as_str().unwrap();
    let third = Sandbox::new();
    let artifact = third.dir.path().join("artifact");
    let upload = Command::new("sh")
        .args([
            "-c",
            &format!("mkdir -p \"$0/mine\" && cp {state} \"$0/mine\""),
        ])
        .arg(artifact)
        .current_dir(second.dir.path())
        .status();
    assert!(upload.unwrap().success());
    job_run(third.dir.path(), &commands(false), &commands(true));
    let history = |sandbox: &Sandbox| {
        fs::read_to_string(sandbox.dir.path().join("runs/suites/mine/history.jsonl")).unwrap()
    };
    let (before, after) = (history(&second), history(&third));
    assert!(
        after.starts_with(&before) && after.len() > before.len(),
        "{after}"
    );
}

#[test]
fn the_gitlab_workflow_caches_and_publishes_failures() {
    let job = &workflow("## On GitLab")["nightly"];
    let (cache, artifacts) = (&job["cache"], &job["artifacts"]);
    assert!(cache["when"] == "always" && artifacts["when"] == "always");
    let mut published = texts(&artifacts["paths"]);
    published.extend(artifacts["reports"]["junit"].as_str());
    two_jobs(
        &texts(&job["script"]),
        &texts(&job["after_script"]),
        texts(&cache["paths"])[0],
        &published,
    );
}

#[test]
fn the_action_installs_a_release_runs_the_suite_and_refuses_a_damaged_archive() {
    if !crate::tools::has(&["curl"]) {
        return;
    }
    let sandbox = Sandbox::new();
    let root = sandbox.dir.path();
    let shell = |script: &str| {
        Command::new("bash")
            .args(["-eo", "pipefail", "-c", script])
            .current_dir(root)
            .env_clear()
            .env(
                "PATH",
                format!("{}/shakedown/bin:/usr/bin:/bin", root.display()),
            )
            .env("SHAKEDOWN_REPOSITORY", format!("file://{}", root.display()))
            .env(
                "GITHUB_ACTION_PATH",
                concat!(env!("CARGO_MANIFEST_DIR"), "/.."),
            )
            .env("RUNNER_TEMP", root)
            .envs([("GITHUB_PATH", "path"), ("SUITE", "my suite.yaml")])
            .envs([
                ("PROGRAM", env!("CARGO_BIN_EXE_shakedown")),
                ("V", env!("CARGO_PKG_VERSION")),
            ])
            .output()
            .unwrap()
    };
    let publish = r#"mkdir -p releases/download/v$V/top/bin && cd releases/download/v$V && ln -s "$PROGRAM" top/bin/
        file=shakedown-$V-$(uname -m)-linux.tar.gz && tar czf $file top && sha256sum $file > $file.sha256"#;
    assert!(shell(publish).status.success());
    sandbox.write("my suite.yaml", SUITE);
    let action: Value = serde_yaml::from_str(include_str!("../../../action.yml")).unwrap();
    let steps = action["runs"]["steps"].as_sequence().unwrap().iter();
    let steps = Vec::from_iter(
        steps
            .filter_map(|step| step["run"].as_str())
            .filter(|run| !run.contains("sudo")),
    );
    let output = shell(&steps.join("\n"));
    assert_eq!(output.status.code(), Some(3), "{output:?}");
    assert!(root.join("junit.xml").exists());

    let damaged = shell(&format!(
        "rm -r shakedown; echo >> releases/*/*/*.gz; {}",
        steps[0]
    ));
    assert!(
        String::from_utf8_lossy(&damaged.stdout).contains("FAILED"),
        "{damaged:?}"
    );
    assert!(!root.join("shakedown").exists());
}
