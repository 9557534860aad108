//! Tests the CI workflows in docs/ci as written. Their commands run in a shell, each job in a directory of its own, which
//! gets only what the others have cached or uploaded.

use crate::faults::can_inject;
use crate::runs::cluster_permit;
use crate::sandbox::Sandbox;
use serde_yaml::Value;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

/// A suite whose first test always misses its threshold.
const SUITE: &str = "{name: mine, tests: [{name: a, expect: {throughput.ok: '> 9000/s, no regression'}}, {name: b}],
    defaults: {system: 'null', nemesis: [], time: 1s, quiet_period: 0s, rate: 200, min_ops: 10, prefill: 0B}}";
/// A suite with one exploration, which finds a bug.
const EXPLORATION: &str =
    "{name: mine, shrink: 0s, tests: [{name: toy, explore: 20s, spread: true, only: [before-sync],
    scenarios: [../before-sync.yaml], system: ../checkpointer.yaml, settings: {mistake: ack-before-sync}}]}";

/// A stub for `sudo` and `gh`. It records its calls, and serves the directory `artifact` as the artifact of run 1.
const STUB: &str = r#"#!/bin/sh
echo "${0##*/} $*" >> calls
case "$*" in
"run list "*) echo 2 1 ;;
"run download 1 --name nightly-state --dir "*) test -d artifact && mkdir -p "$7" && cp -R artifact/* "$7" ;;
"run download "*) exit 1 ;;
esac"#;

const GITHUB: &str = include_str!("../../../docs/ci/github.yml");
const GITLAB: &str = include_str!("../../../docs/ci/gitlab.yml");

fn workflow(text: &str) -> Value {
    serde_yaml::from_str(text).unwrap()
}

fn texts(list: &Value) -> Vec<&str> {
    list.as_sequence()
        .unwrap()
        .iter()
        .map(|text| text.as_str().unwrap())
        .collect()
}

/// A workflow's shell steps, and the directories that it passes on.
struct Workflow<'a> {
    part: Vec<&'a str>,
    merge: Vec<&'a str>,
    /// The steps of the last job that also run after a failure.
    always: Vec<&'a str>,
    /// The directory that a part uploads, and whether that is unpacked into a directory for each part.
    uploaded: (&'a str, bool),
    cache: &'a str,
    report: &'a str,
}

fn github(workflow: &Value) -> Workflow<'_> {
    let steps = |job: &str| workflow["jobs"][job]["steps"].as_sequence().unwrap().iter();
    let commands = |job, always: bool| {
        let steps = steps(job).filter(|step| (step["if"] == "always()") == always);
        Vec::from_iter(steps.filter_map(|step| step["run"].as_str()))
    };
    let path = |job, action: &str| {
        let step = steps(job).find(|step| {
            step["uses"]
                .as_str()
                .is_some_and(|uses| uses.contains(action))
        });
        step.unwrap()["with"]["path"].as_str().unwrap()
    };
    assert_eq!(path("merge", "download-artifact"), "parts");
    assert_eq!(path("merge", "cache/save"), path("part", "cache/restore"));
    Workflow {
        part: commands("part", false),
        merge: commands("merge", false),
        always: commands("merge", true),
        uploaded: (path("part", "upload-artifact"), true),
        cache: path("merge", "cache/save"),
        report: path("merge", "upload-artifact"),
    }
}

fn files(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).into_iter().flatten();
    let paths = entries.map(|entry| entry.unwrap().path());
    paths
        .flat_map(|path| {
            if path.is_dir() {
                files(&path)
            } else {
                vec![path]
            }
        })
        .collect()
}

/// Copies a directory as an artifact does, without hidden files and permissions.
fn transfer(from: &Path, to: &Path) {
    for file in files(from) {
        let copy = to.join(file.strip_prefix(from).unwrap());
        if !copy.file_name().unwrap().to_string_lossy().starts_with('.') {
            fs::create_dir_all(copy.parent().unwrap()).unwrap();
            fs::write(copy, fs::read(file).unwrap()).unwrap();
        }
    }
}

fn shell(job: &Path, lines: &[&str], (part, night): (usize, &str), expected: i32) -> String {
    let programs = Path::new(env!("CARGO_BIN_EXE_shakedown")).parent().unwrap();
    let output = Command::new("bash")
        .args(["-eo", "pipefail", "-c", &lines.join("\n")])
        .current_dir(job)
        .env_clear()
        .env(
            "PATH",
            format!(
                "{}/stubs:{}:/usr/bin:/bin",
                job.display(),
                programs.display()
            ),
        )
        .envs([
            ("PART", format!("{part}/2")),
            ("CI_NODE_INDEX", part.to_string()),
        ])
        .envs([
            ("CI_NODE_TOTAL", "2"),
            ("SUITE", "suites/nightly.yaml"),
            ("NIGHT", night),
        ])
        .envs([
            ("PREVIOUS", "nightly-1"),
            ("GITHUB_REF", "refs/heads/b"),
            ("GITHUB_REF_NAME", "b"),
        ])
        .envs([
            ("GITHUB_ACTIONS", "true"),
            ("GITHUB_STEP_SUMMARY", "summary"),
            ("GITHUB_RUN_ID", "3"),
        ])
        .envs([
            ("GITHUB_SERVER_URL", "https://example.org"),
            ("GITHUB_REPOSITORY", "o/r"),
        ])
        .output()
        .unwrap();
    assert_eq!(output.status.code(), Some(expected), "{output:?}");
    String::from_utf8_lossy(&output.stderr).into_owned()
}

impl Workflow<'_> {
    /// Runs two parts and their merge, and returns the directory of that and its annotations. `prepare` fills a job's directory.
    fn night(
        &self,
        (suite, time): (&str, &str),
        expected: i32,
        prepare: impl Fn(&Path),
    ) -> (Sandbox, String) {
        let check_out = || {
            let sandbox = Sandbox::new();
            let root = sandbox.dir.path();
            for name in ["suites", "stubs"] {
                fs::create_dir(root.join(name)).unwrap();
            }
            sandbox.write("suites/nightly.yaml", suite);
            for name in ["stubs/sudo", "stubs/gh"] {
                fs::set_permissions(sandbox.write(name, STUB), fs::Permissions::from_mode(0o755))
                    .unwrap();
            }
            prepare(root);
            sandbox
        };
        let last = check_out();
        for part in [1, 2] {
            let (job, (uploaded, is_own)) = (check_out(), self.uploaded);
            shell(job.dir.path(), &self.part, (part, time), 0);
            let name = if is_own {
                format!("parts/part-{part}")
            } else {
                "parts".into()
            };
            transfer(&job.dir.path().join(uploaded), &last.dir.path().join(name));
        }
        let annotations = shell(last.dir.path(), &self.merge, (0, time), expected);
        shell(last.dir.path(), &self.always, (0, time), 0);
        (last, annotations)
    }

    /// Runs two nights, and returns the last job of the second.
    fn two_nights(&self) -> Sandbox {
        let (first, _) = self.night((SUITE, "7s"), 3, |_| {});
        let cache = first.dir.path().join(self.cache);
        if self.uploaded.1 {
            // GitHub unpacks a single artifact into the download directory itself.
            let alone = Sandbox::new();
            transfer(
                &first.dir.path().join("parts/part-1"),
                &alone.dir.path().join("parts"),
            );
            let contents = fs::read_dir(alone.dir.path().join("parts"))
                .unwrap()
                .map(|entry| entry.unwrap().path());
            let merged = alone
                .command(&["merge", "--junit", "junit.xml"])
                .args(contents.filter(|path| path.is_dir()))
                .output()
                .unwrap();
            assert!(alone.dir.path().join("junit.xml").exists(), "{merged:?}");
        }
        let (second, _) = self.night((SUITE, "7s"), 3, |job| {
            transfer(&cache, &job.join(self.cache))
        });
        let read = |file: &str| fs::read_to_string(second.dir.path().join(file)).unwrap();
        let junit = read("junit.xml");
        assert!(
            junit.contains(" name=\"b\" ") && junit.contains(">[store] throughput.ok is"),
            "{junit}"
        );
        assert!(read("runs/suites/mine/index.html").contains(", 2 suite runs."));
        assert_self_contained(&second.dir.path().join(self.report));
        second
    }
}

/// Asserts that a report has no path of a job's directory, and that its pages link only to what it has.
fn assert_self_contained(report: &Path) {
    let temporary = format!("{}/.tmp", std::env::temp_dir().display());
    for file in files(report) {
        let text = fs::read_to_string(&file).unwrap_or_default();
        assert!(!text.contains(&temporary), "{file:?}");
        let links = text
            .split("href=\"")
            .skip(1)
            .filter(|_| file.ends_with("report.html"));
        for link in links
            .filter_map(|rest| rest.split(['"', '#']).next())
            .filter(|link| link.ends_with(".html"))
        {
            assert!(file.with_file_name(link).exists(), "{file:?}: {link}");
        }
    }
}

#[test]
fn the_github_workflow_merges_its_parts_keeps_to_its_branch_and_survives_an_eviction() {
    let workflow = workflow(GITHUB);
    let steps = github(&workflow);
    assert!(steps.part[0].ends_with("kernel.apparmor_restrict_unprivileged_userns=0"));
    let second = steps.two_nights();
    let calls = fs::read_to_string(second.dir.path().join("calls")).unwrap();
    assert!(
        calls.contains(" --branch b ")
            && calls.ends_with("gh cache delete nightly-1 --ref refs/heads/b\n"),
        "{calls}"
    );

    // The cache is evicted before the third night.
    let mut uploads = workflow["jobs"]["merge"]["steps"]
        .as_sequence()
        .unwrap()
        .iter();
    let state = uploads
        .find(|step| step["with"]["name"] == "nightly-state")
        .unwrap();
    let (third, _) = steps.night((SUITE, "7s"), 3, |job| {
        let upload = format!(
            "mkdir -p \"$0/mine\" && cp {} \"$0/mine\"",
            state["with"]["path"].as_str().unwrap()
        );
        let mut command = Command::new("sh");
        command.args(["-c", &upload]).arg(job.join("artifact"));
        assert!(
            command
                .current_dir(second.dir.path())
                .status()
                .unwrap()
                .success()
        );
    });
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
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_a_finding_of_a_spread_exploration_is_repeated_from_the_artifact_alone() {
    if !crate::tools::has(&["python3"]) || !can_inject("power-loss") {
        return;
    }
    let (_permit, workflow) = (cluster_permit(), workflow(GITHUB));
    let steps = github(&workflow);
    let (last, annotations) = steps.night((EXPLORATION, "35s"), 1, crate::known::check_out);
    assert!(
        annotations.starts_with("::error title=mine%3A new finding in toy::"),
        "{annotations}"
    );
    let laptop = Sandbox::new();
    let report = laptop.dir.path().join("report");
    transfer(&last.dir.path().join(steps.report), &report);
    let summary = fs::read_to_string(last.dir.path().join("summary")).unwrap();
    drop(last);
    assert_self_contained(&report);
    let headers = files(&report)
        .into_iter()
        .filter(|file| file.ends_with("explore.json"));
    let headers = Vec::from_iter(headers.map(|file| fs::read_to_string(file).unwrap()));
    assert!(
        headers.len() == 1 && headers[0].contains("\"time_s\": 40.0"),
        "{headers:?}"
    );
    let links = Vec::from_iter(summary.split("](").skip(1));
    assert!(
        links.len() == 1
            && links[0].starts_with("https://example.org/o/r/actions/runs/3#artifacts)"),
        "{summary}"
    );

    let command = summary.split("shakedown test ").nth(1).unwrap();
    let spec = command.split([' ', '`', '\n']).next().unwrap();
    let (code, stdout, stderr) = laptop.run(&["test", spec]);
    assert_eq!(code, 1, "{stdout}{stderr}");
}

#[test]
fn the_gitlab_workflow_merges_its_parts_and_caches_after_a_failure() {
    let workflow = workflow(GITLAB);
    let (part, merge) = (&workflow["part"], &workflow["merge"]);
    assert!(merge["cache"]["when"] == "always" && merge["artifacts"]["when"] == "always");
    let steps = Workflow {
        part: texts(&part["script"]),
        merge: texts(&merge["script"]),
        always: texts(&merge["after_script"]),
        uploaded: (texts(&part["artifacts"]["paths"])[0], false),
        cache: texts(&merge["cache"]["paths"])[0],
        report: texts(&merge["artifacts"]["paths"])[0],
    };
    steps.two_nights();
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
                ("V", text::RELEASE),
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
            .filter(|run| !run.contains("sudo") && !run.contains("merge")),
    );
    let output = shell(&steps.join("\n"));
    assert_eq!(output.status.code(), Some(3), "{output:?}");
    assert!(root.join("junit.xml").exists() && root.join("shakedown-report/report.html").exists());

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
