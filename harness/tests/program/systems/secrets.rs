//! Puts a made-up secret into each place where a user can write one, and searches everything that commands write for them.
//! The store `vault` repeats its secrets in its log and its responses, and starts only if it has them all.

use super::store;
use crate::disk::{INVALID, UNKNOWN, VALID};
use crate::runs::cluster_permit;
use crate::sandbox::Sandbox;
use crate::serve::site::{Site, contents};
use crate::tools::has;
use flate2::read::GzDecoder;
use serde_json::{Value, json};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

const USAGE: i32 = 254;
/// The mark that every secret contains, and how it begins in the Base64 that the store logs.
const MARKS: [&str; 2] = ["zq7", "bWU6enE3"];
/// It has characters that each of JSON, YAML, HTML, URLs and shells escape.
const PASSWORD: &str = "zq7'p\"<&\\4 x";
const PIN: &str = "zq7-marked-5";
const UPSTREAM: &str = "q://me:zq7%2Furl-6@a/";
const REGION: &str = "zq7-variable-7";
const KEY: &str = "zq7+private+key+8";
/// What someone needs who has the description.
const GIVEN: [(&str, &str); 4] = [
    ("SHAKEDOWN_SECRET_PASSWORD", PASSWORD),
    ("SHAKEDOWN_SECRET_PIN", PIN),
    ("SHAKEDOWN_SECRET_UPSTREAM", "zq7%2Furl-6"),
    ("VAULT_REGION", REGION),
];
/// What someone needs in addition who has only a run's copy of it.
const DESCRIBED: [(&str, &str); 3] = [
    ("SHAKEDOWN_SECRET_DEFAULT_ADMIN_TOKEN", "zq7-default-1"),
    ("SHAKEDOWN_SECRET_DEFAULT_DB_PASSWORD", "zq7-environment-2"),
    ("SHAKEDOWN_SECRET_URL", "zq7-template-3"),
];
/// The environment of the first command.
const ENVIRONMENT: [(&str, &str); 3] = [
    ("VAULT_REGION", REGION),
    ("CLOUD_SECRET", "zq7-inherited-9"),
    ("VAULT_BIN", "python3"),
];
const PRIVATE_FILES: [&str; 4] = ["tls.key", "conf/.env", "conf/closed/key", "conf/db.conf"];

/// A directory with the store, and all that commands have printed in it.
struct Project(Sandbox);

impl Project {
    fn new() -> Self {
        let project = Self(Sandbox::new());
        fs::create_dir_all(project.path("conf/closed")).unwrap();
        let read = |name| fs::read_to_string(store(name)).unwrap();
        for (name, text, mode) in [
            ("vault.yaml", &*read("vault.yaml"), 0o644),
            ("vault.py", &read("vault.py"), 0o644),
            ("tls.key", KEY, 0o600),
            ("conf/.env", "A=zq7-env-file-10", 0o640),
            ("conf/closed/key", "zq7-closed-11", 0o644),
            ("conf/db.conf", &format!("unlock {PIN}"), 0o644),
            ("conf/plain.conf", "size 1", 0o644),
        ] {
            set_mode(&project.0.write(name, text), mode);
        }
        set_mode(&project.path("conf"), 0o755);
        set_mode(&project.path("conf/closed"), 0o700);
        project
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.dir.path().join(name)
    }

    /// Runs a shell command under the umask 077, and returns its output, which has no secret.
    #[track_caller]
    fn run(&self, script: &str, variables: &[(&str, &str)], expected: &[i32]) -> String {
        let programs = Path::new(env!("CARGO_BIN_EXE_shakedown")).parent().unwrap();
        let output = Command::new("sh")
            .args(["-c", &format!("umask 077; {script}")])
            .current_dir(self.path(""))
            .env_clear()
            .env(
                "PATH",
                format!("{}:{}", programs.display(), std::env::var("PATH").unwrap()),
            )
            .envs(variables.iter().copied())
            .output()
            .unwrap();
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert!(
            expected.contains(&output.status.code().unwrap()),
            "{script}: {}: {text}",
            output.status
        );
        assert_clean(script, &text);
        text
    }

    /// Writes `lost.yaml`, a test that loses writes. Its file has one secret, and the returned flags have the others.
    fn write_spec(&self, pin: &str) -> String {
        let secrets = [
            PASSWORD,
            UPSTREAM,
            "zq7-default-1",
            "q://me:zq7-template-3@b/",
            KEY,
            REGION,
            pin,
            "zq7-environment-2",
        ];
        let digest = testbed::content::sha256(secrets.join("\n").as_bytes());
        let spec = json!({
            "system": "vault.yaml", "env": "loopback", "settings": {"digest": digest, "pin": pin},
            "schedule": [{"kind": "kill", "target": "one", "start_ms": 1500, "duration_ms": 100}],
        });
        self.0.write("lost.yaml", &spec.to_string());
        text::shell::command([
            "--set",
            &format!("password={PASSWORD}"),
            "--set",
            &format!("upstream={UPSTREAM}"),
        ])
    }

    /// Returns the settings of `lost.yaml` as flags.
    fn store_flags(&self) -> String {
        let spec = fs::read(self.path("lost.yaml")).unwrap();
        let settings = &serde_json::from_slice::<Value>(&spec).unwrap()["settings"];
        format!(
            "--set digest={} --set pin={}",
            settings["digest"], settings["pin"]
        )
    }

    /// Unpacks an archive of `evidence` into a directory of its own.
    fn unpack(&self, archive: &str) -> (Self, String) {
        let pack = Self(Sandbox::new());
        let mut archive =
            tar::Archive::new(GzDecoder::new(fs::File::open(self.path(archive)).unwrap()));
        archive.unpack(pack.path("")).unwrap();
        let top = pack
            .path("")
            .read_dir()
            .unwrap()
            .next()
            .unwrap()
            .unwrap()
            .file_name();
        assert_all_clean(&pack.path(""));
        (pack, top.into_string().unwrap())
    }
}

fn set_mode(path: &Path, mode: u32) {
    fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
}

#[track_caller]
fn assert_clean(what: &str, text: &str) {
    let leak = text
        .lines()
        .find(|line| MARKS.iter().any(|mark| line.contains(mark)));
    assert_eq!(
        leak.map(|line| text::shown::abbreviate(line, 2_000)),
        None,
        "{what}"
    );
}

/// Searches the names and contents of all files. In a runs directory, private files are links, or a server's own.
#[track_caller]
fn assert_all_clean(directory: &Path) {
    let is_local = directory.ends_with("runs");
    let files = contents(directory);
    assert!(!files.is_empty(), "{}", directory.display());
    for (path, bytes) in files {
        let is_private = is_local && (path.is_symlink() || path.ends_with("generated.key"));
        let is_compressed =
            bytes.starts_with(&[0x1f, 0x8b]) || bytes.starts_with(&[0x28, 0xb5, 0x2f, 0xfd]);
        assert!(!is_compressed, "{} cannot be searched", path.display());
        if !is_private {
            let name = path.strip_prefix(directory).unwrap().display().to_string();
            assert_clean(
                &name,
                &format!("{name}\n{}", String::from_utf8_lossy(&bytes)),
            );
        }
    }
}

/// Requests the pages and files of all runs from `serve`, and returns the number of files that it has sent.
fn assert_served_clean(runs: &Path) -> usize {
    let site = Site::new();
    std::os::unix::fs::symlink(runs, site.runs()).unwrap();
    let mut requests = ["/", "/nights", "/collections"].map(String::from).to_vec();
    for (path, _) in contents(runs) {
        let path = path.strip_prefix(runs).unwrap();
        requests.push(format!("/files/{}", path.display()));
        if path.ends_with("spec.yaml") {
            let run = path.parent().unwrap().display();
            requests.extend([
                format!("/run/{run}"),
                format!("/live/{run}"),
                format!("/compare?base={run}&new={run}"),
            ]);
        }
    }
    let mut sent = 0;
    for request in requests {
        let response = site.get(&request);
        assert_clean(&request, &response.body);
        sent += usize::from(response.status == 200 && request.starts_with("/files"));
    }
    sent
}

fn only_run(suite_run: &Path) -> PathBuf {
    let mut files = contents(suite_run).into_iter().map(|(path, _)| path);
    let history = files.find(|path| path.ends_with("faults.jsonl")).unwrap();
    history.parent().unwrap().to_owned()
}

#[test]
fn no_secret_reaches_anything_that_is_shared() {
    if !has(&["python3"]) {
        return;
    }
    let _permit = cluster_permit();
    let project = Project::new();
    let flags = project.write_spec(PIN);
    project.0.write(
        "suite.yaml",
        "{name: s, reruns: 0, shrink: 0s, tests: [{name: lost, from: lost.yaml}]}",
    );
    fs::create_dir(project.path("out")).unwrap();
    let github = [
        ("GITHUB_ACTIONS", "true"),
        ("GITHUB_STEP_SUMMARY", "out/step.md"),
    ];
    let suite = format!(
        "shakedown suite suite.yaml {flags} --export out/export --junit out/junit.xml --html out/a.html --markdown out/a.md"
    );
    let printed = project.run(&suite, &[&ENVIRONMENT[..], &github].concat(), &[INVALID]);
    assert!(printed.contains("::error"), "{printed}");

    // None of these commands has a secret.
    let run = only_run(&project.path("runs/suites")).display().to_string();
    project.run(
        &format!("shakedown analyze {run} --json --html out/b.html --markdown out/b.md"),
        &[],
        &[INVALID],
    );
    project.run(
        &format!("shakedown report {run} && shakedown evidence {run} --out e.tgz"),
        &[],
        &[VALID],
    );
    project.run(
        "shakedown merge out/export --export out/merged --junit out/merged.xml",
        &[],
        &[INVALID],
    );
    let (pack, top) = project.unpack("e.tgz");
    assert!(assert_served_clean(&project.path("runs")) > 10);
    assert_all_clean(&project.path("runs"));
    assert_all_clean(&project.path("out"));

    // Everything else is still there.
    let read = |name: &str| fs::read_to_string(pack.path(&top).join(name)).unwrap();
    assert!(read("run/nodes/n1/vault.log").contains("ERROR using ****"));
    assert!(read("run/nodes/n1/store.conf").starts_with("zone ***"));
    assert!(read("run/history.jsonl").contains("refused by ***"));
    assert_eq!(read("run/system/conf/plain.conf"), "size 1");
    assert!(read("README.md").contains(&testbed::content::sha256(KEY.as_bytes())));
    assert!(read("README.md").contains("python=python3"));

    // The export repeats in a checkout, and only with the secrets.
    let repeat = format!(
        "shakedown test {}/spec.yaml",
        only_run(&project.path("out/export")).display()
    );
    for (at, (variable, _)) in GIVEN.iter().enumerate() {
        let others = [&GIVEN[..at], &GIVEN[at + 1..]].concat();
        assert!(project.run(&repeat, &others, &[USAGE]).contains(variable));
    }
    assert!(project.run(&repeat, &GIVEN, &[INVALID]).contains("Lost"));
}

#[test]
fn an_evidence_pack_repeats_with_the_secrets_and_names_those_that_are_missing() {
    if !has(&["python3"]) {
        return;
    }
    let _permit = cluster_permit();
    let project = Project::new();
    let flags = project.write_spec(PIN);
    project.run(
        &format!("shakedown test lost.yaml {flags}"),
        &ENVIRONMENT,
        &[INVALID],
    );
    project.run("shakedown evidence runs/latest --out e.tgz", &[], &[VALID]);
    let (pack, top) = project.unpack("e.tgz");
    let private = PRIVATE_FILES.map(|name| (name, fs::read(project.path(name)).unwrap()));
    drop(project);

    let all = [&GIVEN[..], &DESCRIBED].concat();
    let readme = fs::read_to_string(pack.path(&top).join("README.md")).unwrap();
    for name in all
        .iter()
        .map(|(variable, _)| variable)
        .chain(&PRIVATE_FILES)
    {
        assert!(readme.contains(name), "{name}: {readme}");
    }
    let replay = format!("cd {top} && python3 replay.py --tries 1");
    let test = format!("cd {top} && shakedown test run/spec.yaml");
    let commands = [(&replay, 2), (&test, USAGE)];
    for (command, refused) in commands {
        assert!(
            pack.run(command, &all, &[refused])
                .contains("system/tls.key")
        );
    }
    for (name, bytes) in private {
        let path = pack.path(&top).join("run/system").join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, bytes).unwrap();
        set_mode(&path, 0o600);
    }
    for (command, refused) in commands {
        for (at, (variable, _)) in all.iter().enumerate() {
            let others = [&all[..at], &all[at + 1..]].concat();
            assert!(pack.run(command, &others, &[refused]).contains(variable));
        }
        pack.run(command, &all, &[INVALID]);
    }
}

#[test]
fn a_secret_of_one_character_corrupts_nothing() {
    if !has(&["python3"]) {
        return;
    }
    let _permit = cluster_permit();
    let project = Project::new();
    let flags = project.write_spec("1");
    fs::remove_file(project.path("conf/db.conf")).unwrap();
    project.run(
        &format!("shakedown test lost.yaml {flags}"),
        &ENVIRONMENT,
        &[INVALID],
    );
    let variables = [("SHAKEDOWN_SECRET_PIN", "1")];
    project.run(
        "shakedown evidence runs/latest --out e.tgz",
        &variables,
        &[VALID],
    );
    let (pack, top) = project.unpack("e.tgz");
    let read = |name: &str| fs::read_to_string(pack.path(&top).join("run").join(name)).unwrap();
    assert!(read("nodes/n1/store.conf").ends_with("unlock *\n"));
    assert!(read("spec.yaml").contains("pin: $SHAKEDOWN_SECRET_PIN\n"));
    let analyzed = pack.run(
        &format!("shakedown analyze {top}/run --json -q"),
        &variables,
        &[INVALID],
    );
    let analyzed: Value = serde_json::from_str(&analyzed).unwrap();
    assert!(analyzed["rpo"]["lost"].as_u64().unwrap() > 0);
    assert_eq!(analyzed["rpo"], project.0.results()["rpo"]);
}

#[test]
fn a_killed_run_is_shown_only_after_its_secrets_have_been_supplied() {
    if !has(&["python3"]) {
        return;
    }
    let _permit = cluster_permit();
    let project = Project::new();
    let flags = text::shell::arguments(&project.write_spec(PIN)).unwrap();
    let mut command = project
        .0
        .command(&["test", "lost.yaml", "--time", "10m", "-q"]);
    let mut child = command.args(flags).envs(ENVIRONMENT).spawn().unwrap();
    project.0.await_history(2_000);
    child.kill().unwrap();
    child.wait().unwrap();
    let log = project.path("runs/latest/nodes/n1/vault.log");
    assert!(fs::read_to_string(&log).unwrap().contains(REGION));

    assert_eq!(assert_served_clean(&project.path("runs")), 0);
    assert!(
        project
            .run("shakedown analyze", &[], &[USAGE])
            .contains("VAULT_REGION")
    );
    project.run(
        "shakedown analyze",
        &[&GIVEN[..], &ENVIRONMENT].concat(),
        &[0, 1, 2],
    );
    assert_all_clean(&project.path("runs"));
    assert!(assert_served_clean(&project.path("runs")) > 0);
}

#[test]
fn a_series_resumes_with_its_secrets_and_does_not_vary_them() {
    if !has(&["python3"]) {
        return;
    }
    let _permit = cluster_permit();
    let project = Project::new();
    let flags = project.write_spec(PIN);
    let spec: Value =
        serde_json::from_slice(&fs::read(project.path("lost.yaml")).unwrap()).unwrap();
    let sweep = |vary: Value| {
        let base = json!({"system": "vault.yaml", "env": "loopback", "settings": spec["settings"]});
        let sweep = json!({
            "name": "s", "base": base, "vary": vary, "scenarios": ["kill-all"], "recoveries": 1, "controls": 0,
            "warmup": "1s", "gap": "500ms", "spread": "200ms",
        });
        project.0.write("sweep.yaml", &sweep.to_string());
    };
    sweep(json!({"password": ["zq7-a-12", "zq7-b-13"]}));
    assert!(
        project
            .run("shakedown sweep sweep.yaml --plan", &[], &[USAGE])
            .contains("a value has a secret")
    );

    sweep(json!({"every": [100]}));
    // The time is over before the first run has ended.
    project.run(
        &format!("shakedown sweep sweep.yaml {flags} --for 1s"),
        &ENVIRONMENT,
        &[2],
    );
    let resume = "shakedown sweep runs/sweep/s/2* --resume";
    assert!(
        project
            .run(resume, &GIVEN[1..], &[USAGE])
            .contains(GIVEN[0].0)
    );
    project.run(resume, &GIVEN, &[INVALID]);
    assert_all_clean(&project.path("runs"));
}

#[test]
fn no_secret_reaches_the_results_of_two_variants_a_search_or_a_reduction() {
    if !has(&["python3"]) {
        return;
    }
    let (_permit, project) = (cluster_permit(), Project::new());
    let flags = project.write_spec(PIN);
    // The flags of a variant have quotes, but no backslash escapes.
    let password = PASSWORD.replace('\'', r#"'"'"'"#);
    let variant = format!("lost.yaml --set 'password={password}' --set upstream={UPSTREAM}");
    let variant = text::shell::quoted(&variant);
    let compare = format!("shakedown compare --ab {variant} {variant} --repeats 1 --json");
    project.run(&compare, &ENVIRONMENT, &[INVALID]);
    let shrink = "shakedown shrink runs/compare-*/a/2* --repeats 1 --for 1s --out runs/small.yaml";
    project.run(shrink, &GIVEN, &[INVALID, UNKNOWN]);
    if crate::faults::can_inject("power-loss") {
        let store = project.store_flags();
        let explore =
            format!("shakedown explore --system vault.yaml {store} {flags} --for 5s --no-shrink");
        project.run(&explore, &ENVIRONMENT, &[INVALID, UNKNOWN]);
    }
    assert_all_clean(&project.path("runs"));
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_no_secret_reaches_the_results_of_a_tuning_or_a_comparison_of_stores() {
    if !has(&["python3"]) {
        return;
    }
    let (_permit, project) = (cluster_permit(), Project::new());
    let (flags, store) = (project.write_spec(PIN), project.store_flags());
    // Both commands load their state with writes.
    let description = fs::read_to_string(project.path("vault.yaml")).unwrap();
    let write =
        "operations:\n  write: {post: /, body: {op: write, key: '{key}', value: '{value}'}}\n";
    (project.0).write("vault.yaml", &description.replace("operations:\n", write));
    for command in [
        "tune --system vault.yaml --quick".to_owned(),
        format!("compare vault.yaml:pin={PIN} --repeats 1"),
    ] {
        let load = "--after kill-all --state 1MiB --write-rate 20/s";
        let command = format!("shakedown {command} {store} {flags} {load}");
        project.run(&command, &ENVIRONMENT, &[INVALID, UNKNOWN]);
    }
    assert_all_clean(&project.path("runs"));
}

#[test]
fn a_suite_does_not_name_its_tests_after_secrets() {
    let project = Project::new();
    project.0.write(
        "suite.yaml",
        "{name: s, tests: [{system: vault.yaml, vary: {pin: [zq7-a-12]}}]}",
    );
    assert!(
        project
            .run("shakedown suite suite.yaml --plan", &[], &[USAGE])
            .contains("a value has a secret")
    );
}

#[test]
fn the_secrets_that_an_earlier_release_has_stored_are_not_shared() {
    let project = Project(Sandbox::new());
    let stored =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/program/fixtures/secrets-054ccd3d");
    for (path, bytes) in contents(&stored) {
        let copy = project
            .path("runs")
            .join(path.strip_prefix(&stored).unwrap());
        fs::create_dir_all(copy.parent().unwrap()).unwrap();
        fs::write(&copy, bytes).unwrap();
        // Git does not keep these modes.
        set_mode(
            &copy,
            if copy.extension().unwrap() == "key" {
                0o600
            } else {
                0o644
            },
        );
        set_mode(copy.parent().unwrap(), 0o755);
    }
    let before = contents(&project.path("runs"));
    let run = only_run(&project.path("runs")).display().to_string();
    project.run(
        &format!("shakedown evidence {run} --out e.tgz"),
        &[],
        &[VALID],
    );
    let (pack, top) = project.unpack("e.tgz");
    let spec = fs::read_to_string(pack.path(&top).join("run/spec.yaml")).unwrap();
    assert!(
        spec.contains("region: $VAULT_REGION\n") && spec.contains("private: true"),
        "{spec}"
    );
    pack.run(&format!("shakedown analyze {top}/run"), &[], &[INVALID]);

    project.run(
        "shakedown merge runs --runs merged --export export",
        &[],
        &[INVALID],
    );
    assert_all_clean(&project.path("export"));
    assert!(assert_served_clean(&project.path("runs")) > 5);
    assert!(contents(&project.path("runs")) == before);

    // Without the generated file, nothing tells which value the variable had.
    fs::remove_file(Path::new(&run).join("nodes/n1/store.conf")).unwrap();
    let evidence = format!("shakedown evidence {run} --out f.tgz");
    assert!(
        project
            .run(&evidence, &[], &[USAGE])
            .contains("VAULT_REGION")
    );
    project.run(&evidence, &[("VAULT_REGION", REGION)], &[VALID]);
    project.unpack("f.tgz");
}

#[test]
fn a_description_from_a_compose_file_takes_its_secrets_from_the_environment() {
    let project = Project(Sandbox::new());
    let service = "image: redis, command: 'redis-server --requirepass ${A} --x=$B', environment: {DB_PASSWORD: zq7-c}";
    project
        .0
        .write("compose.yaml", &format!("services: {{db: {{{service}}}}}"));
    set_mode(&project.0.write(".env", "A=zq7-a"), 0o600);
    project.run(
        "shakedown system new db.yaml --compose compose.yaml",
        &[("B", "zq7-b")],
        &[VALID],
    );
    assert_clean(
        "db.yaml",
        &fs::read_to_string(project.path("db.yaml")).unwrap(),
    );
    let refusal = project.run(
        "shakedown system try db.yaml",
        &[("A", "zq7-a"), ("B", "zq7-b")],
        &[USAGE],
    );
    assert!(
        refusal.contains("environment variable DB_PASSWORD"),
        "{refusal}"
    );
}
