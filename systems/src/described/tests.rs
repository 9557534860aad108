use super::*;
use crate::registry::by_name;

fn refusal(text: &str) -> String {
    Description::parse(text, "my.yaml").unwrap_err().to_string()
}

const HEAD: &str = "system: a\nport: 80\nserver: {start: [a]}\n";

#[test]
fn a_description_error_has_its_location_and_the_allowed_values() {
    let cases = [
        (
            "operations: {reed: {get: /}}",
            "my.yaml:4:20: operations.reed: no such operation; did you mean `read`?",
        ),
        (
            "operations: {read: {get: '/{kei}'}}",
            "`{kei}` is not defined here; did you mean `key`?",
        ),
        (
            "operations: {cas: [{get: '/{previous.json.id}'}, {put: /}]}",
            "`{previous.json.id}` needs a request before this one",
        ),
        (
            "operations: {cas: [{get: /, value: json}, {put: '/{to}'}]}",
            "as in `{previous.json.version}`",
        ),
        (
            "operations: {read: {get: /, value: text}}\nclient: {program: [a], operations: [read]}",
            "`read` also has a request under `operations`",
        ),
        (
            "operations: {read: {value: json}}",
            "no request is given; use one of get, post",
        ),
        (
            "operations: {read: {get: /, put: /}}",
            "more than one request",
        ),
        (
            "operations: {read: {get: /, ok: {code: 200}}}",
            "`code`: it is not a response selector",
        ),
        (
            "settings: {x: {default: 5, to: 4, help: h}}",
            "settings.x.default: \"5\" is not allowed; allowed: 0 to 4",
        ),
        (
            "",
            "operations: define a request for each operation, or a client program",
        ),
    ];
    for (rest, expected) in cases {
        let error = refusal(&format!("{HEAD}{rest}"));
        assert!(error.contains(expected), "{rest}: {error}");
    }
    let first =
        "system: a\nport: 80\nserver: {addresses: per-peer, start: [a, '{first.addr}:80']}\n";
    let error = refusal(first);
    assert!(
        error.contains("reach the first one at `{first:PORT}`"),
        "{error}"
    );
    let selector_error = refusal("system: a\nport: 80\nserver: {start: [a, '{text}']}\n");
    assert!(
        selector_error.contains("`{text}` is not defined here"),
        "{selector_error}"
    );
    let error = refusal("system: a\nport: 80\nserver: {start: []}\n");
    assert!(error.starts_with("my.yaml:3:"), "{error}");
}

#[test]
fn a_mistake_in_a_task_or_in_traffic_is_named() {
    let head = format!(
        "{HEAD}operations: {{read: {{get: /, value: text}}}}\nsettings: {{mode: {{default: a, one-of: [a, b], help: h}}}}\n"
    );
    let task = |fields| format!("maintenance: {{t: {{requests: {{post: /t}}, {fields}}}}}");
    let valid = task(
        "target: any, servers: target, when: {mode: b}, draw: {n: [1, 2]}, settled: {get: '/{n}/{target}'}, within: 5s",
    );
    Description::parse(&format!("{head}{valid}"), "my.yaml").unwrap();
    let cases = [
        (
            task("servers: target"),
            "`servers: target` needs a `target`",
        ),
        (task("within: 5s"), "`within` needs `settled`"),
        (task("when: {mod: a}"), "no setting `mod`"),
        (task("when: {mode: c}"), "`when`: `mode`"),
        (
            task("draw: {n: {from: 2, to: 1}}"),
            "`from` must not be above `to`",
        ),
        (task("draw: {n: []}"), "the list is empty"),
        (task("draw: {node: [1]}"), "the name `node` is taken"),
        (
            task("undo: {post: '/{target}'}"),
            "`{target}` needs the field `target`",
        ),
        (
            "traffic: {t: {requests: {post: '/{id}'}}}".into(),
            "`{id}` is not defined here",
        ),
    ];
    for (rest, expected) in cases {
        let error = refusal(&format!("{head}{rest}"));
        assert!(error.contains(expected), "{rest}: {error}");
    }
}

#[test]
fn a_missing_program_is_reported_with_its_package() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("my.yaml");
    let text = "package: nostore-server\noperations: {read: {get: /, value: text}}\n";
    let text = format!("{HEAD}{text}").replace("start: [a]", "start: [no-such-program]");
    std::fs::write(&path, text).unwrap();
    let Err(error) = by_name(&path.display().to_string(), Options::default()) else {
        panic!("it was accepted");
    };
    assert_eq!(
        error.to_string(),
        "a: its program `no-such-program` is not installed; on Debian: apt-get install nostore-server"
    );
}

#[test]
fn a_missing_source_file_is_reported_with_its_directory() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("my.yaml");
    let text = format!("{HEAD}operations: {{read: {{get: /, value: text}}}}\n");
    std::fs::write(&path, text.replace("start: [a]", "start: [sh, stroe.sh]")).unwrap();
    let created = by_name(&path.display().to_string(), Options::default());
    let error = created.err().expect("it is refused").to_string();
    assert!(
        error.starts_with("a: there is no file stroe.sh in "),
        "{error}"
    );
    std::fs::write(dir.path().join("stroe.sh"), "").unwrap();
    by_name(&path.display().to_string(), Options::default()).unwrap();
}

#[test]
fn a_store_counts_as_installed_only_if_all_its_programs_are() {
    let installed = |server: &str| {
        let text = format!("{HEAD}operations: {{read: {{get: /, value: text}}}}")
            .replace("start: [a]", server);
        programs::installed(
            &Description::parse(&text, "my.yaml").unwrap(),
            &Default::default(),
        )
    };
    installed("start: [sh]").unwrap();
    for (server, missing) in [
        (
            "start: [sh, -cp, '/etc:/nowhere/a.jar']",
            "`/nowhere/a.jar`",
        ),
        (
            "start: [sh], helpers: {b: [no-such-helper]}",
            "`no-such-helper`",
        ),
    ] {
        let error = installed(server).unwrap_err().to_string();
        assert!(error.contains(missing), "{error}");
    }
}

/// Performs an operation on a server that responds to anything with status 200 and the text `Error: busy\n`.
async fn trace(operations: &str, op: &checker::Op) -> (checker::Outcome, Vec<String>) {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("my.yaml");
    std::fs::write(
        &path,
        format!("{HEAD}operations: {operations}\n").replace("port: 80", "port: 8080"),
    )
    .unwrap();
    let description = Description::open(&path).unwrap();
    let nodes = dir.path().join("nodes");
    let env = testbed::loopback::Loopback::new(1, &nodes).await.unwrap();
    let deployment = deployment::Deployment::new(description, Default::default());
    deployment.begin(env.clone()).await.unwrap();
    let node = deployment.on(&testbed::NodeId::new("n1")).unwrap();
    let listener = tokio::net::TcpListener::bind((node.node().addr(), 8080))
        .await
        .unwrap();
    let server = tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.unwrap();
        assert!(stream.read(&mut [0; 4096]).await.unwrap() > 0);
        let response = b"HTTP/1.1 200 OK\r\ncontent-length: 12\r\n\r\nError: busy\n";
        stream.write_all(response).await.unwrap();
    });
    let mut client = client::RequestClient::new(description, node).unwrap();
    let traced = client.trace(op, Duration::from_secs(20)).await;
    server.abort();
    traced
}

#[tokio::test]
async fn a_cas_that_expects_a_missing_key_fails_without_being_sent() {
    let cas = checker::Op::Cas {
        key: 7.into(),
        from: checker::Value::Nil,
        to: 1.into(),
    };
    let (outcome, lines) = trace(
        "{read: {get: /, value: text}, cas: {put: '/{key}/{from}/{to}'}}",
        &cas,
    )
    .await;
    assert!(
        matches!(&outcome, checker::Outcome::Fail(reason) if reason.to_string().contains("expects a missing key")),
        "{outcome:?}"
    );
    assert!(lines.is_empty(), "{lines:?}");
}

#[tokio::test]
async fn a_trace_explains_a_surprising_classification() {
    let read = checker::Op::Read { key: 7.into() };
    let (_, lines) = trace(
        "{read: {get: /, value: text, ok: {text: 'Error: busy'}}}",
        &read,
    )
    .await;
    assert_eq!(
        lines[2],
        r"`ok` does not match: text is `Error: busy\n`, not `Error: busy`"
    );
    let (_, lines) = trace(
        "{read: {get: /, value: text, fail: {text: 'Error: *'}}}",
        &read,
    )
    .await;
    assert!(
        lines[2].starts_with("WARNING: this response matches `fail`"),
        "{lines:?}"
    );
}

#[test]
fn a_relative_program_of_a_library_becomes_absolute() {
    let options = Options {
        binary: Some("shipped/engine.py".into()),
        ..Options::default()
    };
    let text = "system: a\nlibrary: {program: [a], operations: [read, write]}";
    let description = Box::leak(Box::new(Description::parse(text, "a.yaml").unwrap()));
    let program = Described::new(description, options, false).unwrap().program;
    assert!(program.is_absolute() && program.is_file(), "{program:?}");
}

#[test]
fn a_free_text_setting_deviates_from_its_stock_value_unless_it_is_a_secret() {
    let settings = "settings: {save: {default: 10 1, stock: 60 10000, help: h}, password: {default: made-up-9, stock: '', help: h}}";
    let text = format!("{HEAD}operations: {{read: {{get: /, value: text}}}}\n{settings}");
    let description = Box::leak(Box::new(Description::parse(&text, "my.yaml").unwrap()));
    let system: &dyn System = &Described::uninstalled(description, &BTreeMap::new()).unwrap();
    let deviations = system.deviations();
    let keys = Vec::from_iter(deviations.iter().map(|deviation| deviation.key));
    assert_eq!(keys, ["save"]);
}
