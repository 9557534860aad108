//! Servers that are described as they are deployed, and descriptions whose mistakes must not be blamed on the store.

use crate::runs::cluster_permit;
use crate::sandbox::Sandbox;
use crate::tools::has;

const READ: &str = "read: {get: '/plain/{key}', value: 'json.{key}'}";
const WRITE: &str = "write: {put: '/plain/{key}', body: '{value}'}";
const ALONE: &str = "start: [python3, dialects.py, '{addr:8080}']";
/// Every server but the first exits unless the first already listens.
const JOINING: &str = "start: [python3, dialects.py, '{addr:8080}', '{first:8080}'], \
                       status: {get: /metrics, is-leader: {'metric.role{name=\"leader\"}': 1}, reports: {term: field.term}}";
const THREE_SERVERS: &str = "cluster: {clients: leader}\nfail: {status: 307}";

/// Writes `store.yaml`, a description of dialects.py.
fn described(server: &str, operations: &[&str], more: &str) -> Sandbox {
    let sandbox = Sandbox::new();
    sandbox.write("dialects.py", include_str!("dialects.py"));
    let defaults = "{nodes: 1, nemesis: [], time: 1s, rate: 100, clients: 3, prefill: 0B, min_ops: 10, quiet_period: 0s}";
    let operations = operations.join(", ");
    let text = format!(
        "system: dialects\nport: 8080\ndefaults: {defaults}\nserver: {{{server}}}\noperations: {{{operations}}}\n{more}\n"
    );
    sandbox.write("store.yaml", &text);
    sandbox
}

/// Runs a command, and returns its exit code and all that it printed.
fn run(sandbox: &Sandbox, command: &str) -> (i32, String) {
    let (code, stdout, stderr) = sandbox.run(&Vec::from_iter(command.split(' ')));
    (code, stdout + &stderr)
}

#[test]
fn each_dialect_of_a_correct_store_is_valid() {
    if !has(&["python3"]) {
        return;
    }
    let _permit = cluster_permit();
    let own_type = "write: {put: '/form/{key}', headers: {content-TYPE: application/x-www-form-urlencoded}, body: 'value={value}'}";
    let numbered = "write: {post: '/once/{key}', body: {client: '{client|json}', seq: '{seq|json}', value: '{value}'}}";
    let tagged = "cas: [{get: '/plain/{key}', ok: {'json.{key}': '{from}'}}, \
                  {put: '/tagged/{key}', headers: {If-Match: '{previous.header.etag}'}, body: '{to}', fail: {status: 412}}]";
    let lines = [
        "read: {port: 8180, line: 'GET {key}', ok: {word.0: [VALUE, NONE]}, value: word.1}",
        "write: {port: 8180, line: 'SET {key} {value}', ok: {text: OK}}",
    ];
    let guarded = [
        READ.replace("plain", "guarded"),
        WRITE.replace("plain", "guarded"),
    ];
    for (operations, more) in [
        (&[READ, own_type][..], ""),
        (
            &[
                READ,
                "write: {patch: '/form/{key}', form: {value: '{value}'}}",
            ],
            "",
        ),
        (
            &[READ, "write: {http: 'STORE /json/{key}', json: '{value}'}"],
            "",
        ),
        (&[READ, numbered], ""),
        (&[READ, WRITE, tagged], ""),
        (&lines, ""),
        (
            &[&guarded[0], &guarded[1]],
            "auth: {user: ann, password: sesame}",
        ),
        (
            &[&guarded[0], &guarded[1]],
            "headers: {Authorization: Basic YW5uOnNlc2FtZQ==}",
        ),
    ] {
        let sandbox = described(ALONE, operations, more);
        let (code, output) = run(&sandbox, "test --system store.yaml -q");
        assert_eq!(code, 0, "{operations:?}: {output}");
    }
}

#[test]
fn what_can_never_work_is_refused_with_its_line() {
    for (operations, more, expected) in [
        (
            &["read: {get: /}", WRITE][..],
            "",
            ":5:20: operations.read: `value` is needed",
        ),
        (
            &[READ, "write: {put: '/{key}'}"],
            "",
            "never sends `{value}`",
        ),
        (
            &["read: {get: /, value: 'json.{kei}'}"],
            "",
            "`{kei}` is not defined here",
        ),
        (
            &["read: {get: '/{json.key}', value: text}"],
            "",
            "`{json.key}` is not defined here",
        ),
        (
            &["read: {get: /, ok: {text: '{nobody}'}, value: text}"],
            "",
            "`{nobody}` is not defined here",
        ),
        (
            &["read: {get: '/{node:80}', value: text}"],
            "",
            "`{node}` cannot have a port",
        ),
        (
            &["read: {redis: [GET], ok: {status: 200}, value: json}"],
            "",
            "never has `status`",
        ),
        (&["read: {line: GET, value: text}"], "", "`line` needs `ok`"),
        (
            &["read: {get: /, tls: true, value: text}"],
            "",
            "needs the section `tls`",
        ),
        (
            &["read: {get: '/{tls.key}', value: text}"],
            "",
            "needs the section `tls`",
        ),
        (
            &["read: {grpc: {method: /a.B/C, fields: {key: a}}, value: message.1}"],
            "",
            "`key` is not a field number",
        ),
        (&[READ], "grpc: {proto: [absent.proto]}", "there is no file"),
        (&[READ], "headers: {'a b': c}", "not the name of a header"),
        (
            &[READ],
            "fail: {text: '{nobody}'}",
            "`{nobody}` is not defined here",
        ),
    ] {
        let (code, output) = run(
            &described(ALONE, operations, more),
            "test --system store.yaml --plan",
        );
        assert!(
            code == 254 && output.contains("store.yaml:") && output.contains(expected),
            "{operations:?}: {output}"
        );
    }
}

#[test]
fn a_wrong_selector_is_named_by_a_trial_and_a_test_suggests_one() {
    if !has(&["python3"]) {
        return;
    }
    let _permit = cluster_permit();
    let status = format!("{ALONE}, status: {{get: /metrics, reports: {{term: field.trem}}}}");
    let sandbox = described(
        &status,
        &["read: {get: '/plain/{key}', value: json.blank}", WRITE],
        "",
    );
    let (code, output) = run(&sandbox, "system try store.yaml");
    assert_eq!(code, 1, "{output}");
    for expected in [
        "write `value: json.blank|non-empty`",
        "`value: json.blank` selects nothing",
        "WRONG: `field.trem` under `reports` selects no usable value",
        "without `append` and `list`, a test does not count lost writes",
    ] {
        assert!(output.contains(expected), "{expected}: {output}");
    }
    let (code, output) = run(&sandbox, "test --system store.yaml -q");
    assert!(
        code == 1 && output.contains("shakedown system try store.yaml"),
        "{output}"
    );
}

#[test]
fn a_trial_does_not_blame_a_selector_for_a_write_that_is_applied_late() {
    if !has(&["python3"]) {
        return;
    }
    let _permit = cluster_permit();
    let sandbox = described(ALONE, &[READ, &WRITE.replace("plain", "late")], "");
    let (code, output) = run(&sandbox, "system try store.yaml");
    assert!(
        code == 1 && output.contains("the store serves stale reads"),
        "{output}"
    );
    assert!(!output.contains("selects nothing"), "{output}");
    // That store keeps everything in memory.
    assert!(
        output.contains("no server has written to `{data}`"),
        "{output}"
    );
}

#[test]
fn servers_start_in_order_on_their_own_ports_and_form_a_cluster_in_steps() {
    if !has(&["python3"]) {
        return;
    }
    let _permit = cluster_permit();
    let test = "test --system store.yaml --nodes 3 --time 4s -q";
    let (code, output) = run(&described(JOINING, &[READ, WRITE], THREE_SERVERS), test);
    assert!(
        code == 255 && output.contains("add `in-order: true`"),
        "{output}"
    );

    let steps = "[{post: /step/init, value: json.token}, {post: '/step/{value}{target.ordinal}'}, {post: /step/done}]";
    let server = format!("{JOINING}, in-order: true, bootstrap: {steps}");
    let sandbox = described(
        &server,
        &[READ, WRITE],
        &format!("{THREE_SERVERS}\nport-step: 1"),
    );
    let (code, output) = run(&sandbox, test);
    assert_eq!(code, 0, "{output}");
    let log = sandbox.dir.path().join("runs/latest/nodes/n1/dialects.log");
    let log = std::fs::read_to_string(log).unwrap();
    assert!(log.contains("steps: init t1 t2 done\n"), "{log}");
}

#[test]
fn etcd_is_checked_over_grpc_with_certificates_and_no_key_stays_in_the_run() {
    if !has(&["etcd"]) {
        return;
    }
    let (_permit, sandbox) = (cluster_permit(), Sandbox::new());
    sandbox.write(
        "store.yaml",
        include_str!("../../../systems/examples/tls/etcd.yaml"),
    );
    let test = "test --system store.yaml --nemesis none --time 2s --rate 100 --min-ops 20 --quiet-period 0s -q";
    let (code, output) = run(&sandbox, test);
    assert_eq!(code, 0, "{output}");
    assert!(sandbox.results()["latency"]["operations"]["cas"].is_object());
    let search = ["-r", "-l", "PRIVATE KEY", "runs"];
    let found = std::process::Command::new("grep")
        .args(search)
        .current_dir(sandbox.dir.path())
        .output();
    assert_eq!(String::from_utf8_lossy(&found.unwrap().stdout), "");
}

#[test]
fn a_trial_gives_each_server_its_own_network_as_a_test_does() {
    if !has(&["python3"]) || !crate::faults::can_inject("partition") {
        return;
    }
    let _permit = cluster_permit();
    // On one network, the second server could not bind to all addresses, and no node's name would resolve.
    for address in ["0.0.0.0:8080", "{node}:8080"] {
        let server = JOINING.replace("'{addr:8080}', '{first:8080}'", &format!("'{address}'"));
        let sandbox = described(&server, &[READ, WRITE], "");
        let description = std::fs::read_to_string(sandbox.dir.path().join("store.yaml")).unwrap();
        sandbox.write("store.yaml", &description.replace("nodes: 1", "nodes: 3"));
        let (code, output) = run(&sandbox, "system try store.yaml");
        assert!(
            code != 255 && output.contains("3 servers, ready"),
            "{output}"
        );
        assert!(!output.contains("is gone"), "{output}");
    }
}

#[test]
fn a_refused_variant_or_workload_names_one_that_works() {
    if !has(&["python3"]) {
        return;
    }
    let sandbox = described(ALONE, &[READ, WRITE], "");
    let fault = "{kind: slow-link, variant: bandwidth, target: one, start_ms: 0, duration_ms: 1}";
    sandbox.write("spec.yaml", &format!("schedule: [{fault}]"));
    for (command, expected) in [
        (
            "test spec.yaml",
            ["`bandwidth`", "slow-link has delay, jitter"],
        ),
        (
            "test --system store.yaml --workload register",
            ["`cas`", "use `register:cas=0`"],
        ),
    ] {
        let (code, output) = run(&sandbox, &format!("{command} --plan"));
        assert!(
            code == 254 && expected.iter().all(|part| output.contains(part)),
            "{output}"
        );
    }
    let (code, output) = run(
        &sandbox,
        "test --system store.yaml --workload register:cas=0 --plan",
    );
    assert_eq!(code, 0, "{output}");
}
