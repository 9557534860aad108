//! Tests third-party stores that a description file defines.

mod inputs;
mod secrets;

use crate::runs::cluster_permit;
use crate::sandbox::Sandbox;
use crate::tools::skip;
use std::path::Path;

pub use crate::tools::is_installed;

/// Returns the path of a file of the toy stores in `tests/stores`.
pub fn store(name: &str) -> String {
    let stores = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/stores");
    stores.join(name).display().to_string()
}

fn kv() -> String {
    store("kv.yaml")
}

#[test]
fn system_try_shows_the_errors_in_a_description() {
    if !is_installed("python3") {
        return skip("python3 is not installed");
    }
    let _permit = cluster_permit();
    let sandbox = Sandbox::new();
    let (code, stdout, stderr) = sandbox.run(&["system", "try", &kv()]);
    assert_eq!(code, 0, "{stdout}{stderr}");
    assert!(
        stdout.contains("GET /kv/") && stdout.contains("All checks passed."),
        "{stdout}"
    );
    let directory = Path::new(&kv()).with_file_name("kv.py");
    let text = std::fs::read_to_string(kv()).unwrap();
    // The responses have no such field, so every read returns nil.
    let wrong = text
        .replace("json.value", "json.valeu")
        .replace("./kv.py", &directory.display().to_string());
    sandbox.write("wrong.yaml", &wrong);
    let (code, stdout, _) = sandbox.run(&["system", "try", "wrong.yaml"]);
    assert_eq!(code, 1, "{stdout}");
    assert!(
        stdout.contains("WRONG: it returned nil, expected 1"),
        "{stdout}"
    );
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_a_store_in_python_is_tested_like_any_other() {
    if !is_installed("python3") {
        return skip("python3 is not installed");
    }
    let _permit = cluster_permit();
    let sandbox = Sandbox::new();
    let kv = kv();
    let base_args =
        "test --nodes 3 --time 15s --rate 100 --clients 10 --seed 3 --quiet --min-ops 300 --system";
    let base_args: Vec<&str> = base_args.split(' ').chain([kv.as_str()]).collect();
    let (code, stdout, stderr) = sandbox.run(&[&base_args[..], &["--nemesis", "kill"]].concat());
    assert_eq!(code, 0, "{stdout}{stderr}");
    assert_eq!(sandbox.results()["run"]["system"], "kv");
    let stale = ["--nemesis", "none", "--set", "reads=--stale"];
    let (code, stdout, stderr) = sandbox.run(&[&base_args[..], &stale].concat());
    assert_eq!(code, 1, "{stdout}{stderr}");
    assert!(stdout.contains("not linearizable"), "{stdout}");
}

#[test]
fn a_program_written_for_maelstrom_runs_under_faults() {
    if !is_installed("python3") {
        return skip("python3 is not installed");
    }
    let _permit = cluster_permit();
    let sandbox = Sandbox::new();
    let lin_kv = store("lin_kv.yaml");
    let (code, stdout, stderr) = sandbox.run(&["system", "try", &lin_kv]);
    assert_eq!(code, 0, "{stdout}{stderr}");
    assert!(stdout.contains(r#""type":"read_ok""#), "{stdout}");
    let base_args = "test --nodes 3 --time 15s --rate 100 --clients 10 --seed 3 --quiet --min-ops 300 --nemesis kill,partition --system";
    let args: Vec<&str> = base_args.split(' ').chain([lin_kv.as_str()]).collect();
    let (code, stdout, stderr) = sandbox.run(&args);
    assert_eq!(code, 0, "{stdout}{stderr}");
    assert_eq!(sandbox.results()["run"]["system"], "lin-kv");
}

#[test]
fn the_time_that_a_client_program_takes_to_start_is_not_held_against_the_store() {
    if !is_installed("python3") {
        return skip("python3 is not installed");
    }
    let _permit = cluster_permit();
    let sandbox = Sandbox::new();
    let client = "import json, sys, time\n\
                  time.sleep(3)\n\
                  held = {}\n\
                  for line in sys.stdin:\n    \
                      asked = json.loads(line)\n    \
                      if asked['f'] == 'write':\n        \
                          held[asked['key']] = asked['value']\n    \
                      answer = {'id': asked['id'], 'type': 'ok', 'value': held.get(asked['key'])}\n    \
                      print(json.dumps(answer), flush=True)\n";
    sandbox.write("late.py", client);
    let description = "system: late\n\
                       port: 8080\n\
                       server: {start: [python3, -m, http.server, '8080', --bind, '{addr}']}\n\
                       client: {program: [python3, late.py], operations: [read, write], parallel: 200}\n";
    sandbox.write("late.yaml", description);
    let args = "test --system late.yaml --nodes 1 --nemesis none --time 5s --rate 100 --clients 5 --min-ops 100 --prefill 0B -q";
    let args: Vec<&str> = args.split(' ').collect();
    let (code, stdout, stderr) = sandbox.run(&args);
    assert_eq!(code, 0, "{stdout}{stderr}");
    let operations = &sandbox.results()["ops"];
    assert_eq!(
        (&operations["fail"], &operations["info"]),
        (&0.into(), &0.into()),
        "{stdout}"
    );
}

#[test]
fn the_nats_client_does_not_repeat_an_append_that_was_stored_despite_a_refusal() {
    if !is_installed("python3") {
        return skip("python3 is not installed");
    }
    let script = r#"
from nats import perform

class TwoLeaders:
    has_stream, held, sequence = True, "7", 1

    def get(self, key):
        return self.held, self.sequence

    def put(self, key, value, after):
        if after == 1 and value == "7 9":
            value = "7 5"  # Another client was first.
        self.held, self.sequence = value, after + 1
        return after > 1

for value in (8, 9):
    connection = TwoLeaders()
    perform(connection, {"f": "append", "key": 1, "value": value})
    print(connection.held)
"#;
    let output = std::process::Command::new("python3")
        .args(["-B", "-S", "-c", script, "leader"])
        .current_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("../systems/shipped"))
        .output()
        .unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(text, "7 8\n7 5 9\n");
}
