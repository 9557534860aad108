//! Relative paths in spec, suite and sweep files.

use crate::sandbox::Sandbox;
use std::fs;
use std::os::unix::fs::PermissionsExt;

const STORE: &str = "system: store\nport: 1\nserver: {start: [sleep, 600]}\n\
                     operations: {read: {get: /, value: text}, write: {get: '/{value}'}, cas: {get: '/{to}'}}";
const FIELDS: &str = "workloads: [register], env: loopback";

fn plan(sandbox: &Sandbox, command: &str, file: &str) -> (i32, String) {
    let (code, stdout, stderr) = sandbox.run(&[command, file, "--plan"]);
    (code, stdout + &stderr)
}

#[test]
fn a_path_starts_at_the_file_that_names_it_or_else_at_the_current_directory() {
    let sandbox = Sandbox::new();
    fs::create_dir_all(sandbox.dir.path().join("tests/specs")).unwrap();
    sandbox.write("tests/beside.yaml", STORE);
    sandbox.write("current.yaml", STORE);
    sandbox.write("tests/both.yaml", STORE);
    sandbox.write("both.yaml", "not a description");
    for system in ["beside.yaml", "current.yaml", "both.yaml", "missing.yaml"] {
        let test = format!("{FIELDS}, nemesis: [kill]");
        let suite = format!("name: s\ndefaults: {{{test}}}\n");
        for (command, text) in [
            ("test", format!("{{system: {system}, {test}}}")),
            (
                "suite",
                format!("{suite}tests: [{{name: a, system: {system}}}]"),
            ),
            ("suite", format!("{suite}vary: {{system: [{system}]}}")),
            (
                "suite",
                format!("name: s\ndefaults: {{system: {system}, {test}}}\ntests: [{{name: a}}]"),
            ),
            (
                "sweep",
                format!("base: {{system: {system}, {FIELDS}}}\nscenarios: [kill-all]"),
            ),
        ] {
            sandbox.write("tests/file.yaml", &text);
            let (code, output) = plan(&sandbox, command, "tests/file.yaml");
            if system == "missing.yaml" {
                assert!(output.contains("tests/missing.yaml"), "{text}\n{output}");
            } else {
                assert_eq!(code, 0, "{text}\n{output}");
            }
        }
    }
}

#[test]
fn a_path_in_an_included_spec_starts_at_that_spec() {
    let sandbox = Sandbox::new();
    fs::create_dir_all(sandbox.dir.path().join("tests/specs")).unwrap();
    sandbox.write("tests/specs/store.yaml", STORE);
    sandbox.write(
        "tests/specs/a.yaml",
        &format!("{{system: store.yaml, {FIELDS}, nemesis: [kill]}}"),
    );
    sandbox.write(
        "tests/suite.yaml",
        "name: s\ntests: [{name: a, from: specs/a.yaml}]",
    );
    let (code, output) = plan(&sandbox, "suite", "tests/suite.yaml");
    assert_eq!(code, 0, "{output}");
}

#[test]
fn the_famous_bugs_are_found_from_any_directory() {
    let suite = concat!(env!("CARGO_MANIFEST_DIR"), "/../suites/famous-bugs.yaml");
    let sandbox = Sandbox::new();
    fs::create_dir_all(sandbox.dir.path().join("releases/etcd-3.5.0")).unwrap();
    let etcd = sandbox.write("releases/etcd-3.5.0/etcd", "#!/bin/sh\necho 3.5.0\n");
    fs::set_permissions(etcd, fs::Permissions::from_mode(0o755)).unwrap();
    // This test has a description of its own.
    let (code, stdout, stderr) = sandbox.run(&["suite", suite, "--only", "etcd-13766", "--plan"]);
    assert!(
        code == 0 && stdout.contains("etcd-13766"),
        "{stdout}{stderr}"
    );
}

#[test]
fn the_release_of_a_library_becomes_its_setting_but_stays_out_of_the_plan() {
    let sandbox = Sandbox::new();
    sandbox.write(
        "store.yaml",
        "system: store
port: 8080
settings: {lib: {default: /none, help: the library}}
server: {start: [sleep, '9'], version: [cat, '{set.lib}/version']}
operations: {read: {get: '/{key}', value: json}, write: {put: '/{key}', body: '{value}'}}",
    );
    sandbox.write("s.yaml", "{name: s, tests: [{name: a, system: store.yaml, release: 1.2.3, nemesis: [], workloads: ['register:cas=0']}]}");
    fs::create_dir_all(sandbox.dir.path().join("releases/store-1.2.3")).unwrap();
    for (version, expected) in [("1.2.4", 254), ("1.2.3", 0)] {
        sandbox.write("releases/store-1.2.3/version", version);
        let (code, stdout, stderr) = sandbox.run(&["suite", "s.yaml", "--plan", "--json"]);
        assert_eq!(code, expected, "{stdout}{stderr}");
        assert!(code != 0 || !stdout.contains("store-1.2.3"), "{stdout}");
    }
}
