//! Tests the behaviour of the command line. The text that it prints is tested in `output`.

use crate::sandbox::Sandbox;

#[test]
fn a_closed_pipe_does_not_cause_a_panic() {
    let sandbox = Sandbox::new();
    let mut child = sandbox
        .command(&["list"])
        .stdout(std::process::Stdio::piped())
        .stderr(std::process::Stdio::piped())
        .spawn()
        .unwrap();
    drop(child.stdout.take());
    let output = child.wait_with_output().unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(!stderr.contains("panicked"), "{stderr}");
}

#[test]
fn output_that_cannot_be_written_does_not_cause_a_panic() {
    let sandbox = Sandbox::new();
    let (reader, closed) = std::io::pipe().unwrap();
    drop(reader);
    let refused = sandbox
        .command(&["check", "missing.jsonl"])
        .stderr(closed)
        .status();
    assert_eq!(refused.unwrap().code(), Some(254));
    let full = std::fs::OpenOptions::new().write(true).open("/dev/full");
    let listed = sandbox.command(&["list"]).stdout(full.unwrap()).output();
    assert_eq!(listed.unwrap().status.code(), Some(255));
}

#[test]
fn a_history_beyond_the_memory_limit_is_unknown() {
    let sandbox = Sandbox::new();
    sandbox.write(
        "good.jsonl",
        r#"{"process":0,"time":1,"type":"invoke","f":"write","value":1}
{"process":0,"time":2,"type":"ok","f":"write","value":1}
{"process":1,"time":3,"type":"invoke","f":"read","value":null}
{"process":1,"time":4,"type":"ok","f":"read","value":1}
"#,
    );
    let limited = [
        "check",
        "good.jsonl",
        "--model",
        "register",
        "--check-memory",
        "200B",
    ];
    let (code, stdout, _) = sandbox.run(&limited);
    assert!(
        code == 2 && stdout.contains("only the first 200B of text were read"),
        "{stdout}"
    );
}

#[test]
fn histories_of_other_tools_are_checked_and_converted() {
    let sandbox = Sandbox::new();
    sandbox.write(
        "stale.edn",
        "{:process 0, :type :invoke, :f :write, :value 1}
{:process 0, :type :ok, :f :write, :value 1}
{:process 1, :type :invoke, :f :read, :value nil}
{:process 1, :type :ok, :f :read, :value 0}
",
    );
    let check = ["check", "stale.edn", "--model", "cas-register=0", "--json"];
    let (code, stdout, stderr) = sandbox.run(&check);
    assert_eq!(code, 1, "{stderr}");
    let result: serde_json::Value = serde_json::from_str(&stdout).unwrap();
    assert_eq!(result["format"], "jepsen-edn");
    let convert = [
        "convert",
        "stale.edn",
        "stale.jsonl.zst",
        "--model",
        "cas-register=0",
    ];
    let (code, _, stderr) = sandbox.run(&convert);
    assert_eq!(code, 0, "{stderr}");
    // The header names the model now.
    let (code, stdout, stderr) = sandbox.run(&["check", "stale.jsonl.zst"]);
    assert_eq!(code, 1, "{stdout}{stderr}");
}

#[test]
fn generated_histories_are_invalid_only_with_a_planted_violation() {
    let sandbox = Sandbox::new();
    let make = |file: &str, plant: &[&str]| {
        let make = ["gen-history", file, "--operations", "300", "--seed", "3"];
        let (code, _, stderr) = sandbox.run(&[&make[..], plant].concat());
        assert_eq!(code, 0, "{stderr}");
        sandbox.run(&["check", file]).0
    };
    assert_eq!(make("right.jsonl", &[]), 0);
    assert_eq!(make("wrong.jsonl.zst", &["--plant", "stale-read"]), 1);
}

#[test]
fn a_violation_is_explained_in_a_page_and_as_data() {
    let sandbox = Sandbox::new();
    let event = |process: u64, time: u64, rest: &str| {
        format!("{{\"process\":{process},\"time\":{time},{rest}}}\n")
    };
    let text = [
        event(0, 1, r#""type":"invoke","f":"write","value":1"#),
        event(0, 2, r#""type":"ok","f":"write","value":1"#),
        event(1, 3, r#""type":"invoke","f":"read","value":null"#),
        event(1, 4, r#""type":"ok","f":"read","value":null"#),
    ];
    sandbox.write("bad.jsonl", &text.concat());
    let check = ["check", "bad.jsonl", "--model", "register", "--json"];
    let (code, stdout, stderr) = sandbox.run(&[&check[..], &["--explain", "why.html"]].concat());
    assert_eq!(code, 1, "{stderr}");
    let page = std::fs::read_to_string(sandbox.dir.path().join("why.html")).unwrap();
    assert!(page.contains("✗ read nil: the state here can only be 1"));
    let json: serde_json::Value = serde_json::from_str(&stdout).unwrap();
    let explanation = &json["checks"]["linearizable"]["explanation"];
    assert_eq!(explanation["core"]["operations"], 2);
    assert_eq!(explanation["witness"]["confirmed"], true);

    let (code, _, stderr) = sandbox.run(&[&check[..], &["--explain", "nowhere/why.html"]].concat());
    assert!(
        code == 254 && stderr.contains("nowhere/why.html"),
        "{code}: {stderr}"
    );
}

#[test]
fn the_list_is_also_printed_as_json() {
    let sandbox = Sandbox::new();
    let (_, json, _) = sandbox.run(&["list", "--json"]);
    serde_json::from_str::<serde_json::Value>(&json).unwrap();
}

#[test]
fn the_strata_subcommand_behaves_like_the_strata_program() {
    let sandbox = Sandbox::new();
    let (code, _, stderr) = sandbox.run(&["strata", "verify", "--data", "nowhere"]);
    assert_eq!(
        (code, stderr.as_str()),
        (1, "strata: nowhere: no such directory\n")
    );
}

#[test]
fn shells_and_man_are_given_every_command() {
    let sandbox = Sandbox::new();
    for shell in ["bash", "zsh", "fish"] {
        for (program, command) in [("shakedown", "gen-history"), ("strata", "restore")] {
            let (code, script, stderr) = sandbox.run(&["completions", shell, "--program", program]);
            assert!(code == 0 && script.contains(command), "{shell}: {stderr}");
        }
    }
    let (code, _, stderr) = sandbox.run(&["man", "man1"]);
    assert_eq!(code, 0, "{stderr}");
    for page in [
        "shakedown",
        "shakedown-test",
        "shakedown-strata-serve",
        "strata-serve",
    ] {
        let path = sandbox.dir.path().join("man1").join(format!("{page}.1"));
        let text = std::fs::read_to_string(&path).unwrap();
        assert!(text.contains(".SH SYNOPSIS"), "{page}");
    }
}
