use crate::Software;
use crate::System;
use crate::described::{Described, Description, named_files};
use crate::registry::Options;
use checker::Op;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::Duration;
use testbed::loopback::Loopback;
use testbed::{Environment, NodeId};

const READ: &str = "operations: {read: {get: /, value: text}}";

fn describe(dir: &Path, fields: &str) -> Described {
    let file = dir.join("store.yaml");
    fs::write(&file, format!("system: a\nport: 80\n{fields}")).unwrap();
    Described::new(Description::open(&file).unwrap(), Options::default(), false).unwrap()
}

fn script(path: &Path, text: &str) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, format!("#!/bin/sh\n{text}\n")).unwrap();
    fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
}

#[test]
fn the_program_the_jar_and_the_version_are_found_through_here_and_settings() {
    let dir = tempfile::tempdir().unwrap();
    let (server, jar) = (dir.path().join("bin/db"), dir.path().join("lib/db-1.jar"));
    script(&server, "echo db $1");
    script(&jar, "");
    let settings = "settings: {home: {default: '{here}/bin', help: h}}";
    for (fields, tested) in [
        ("start: ['{here}/bin/db']", &server),
        ("start: ['{set.home}/db']", &server),
        ("start: [db], paths: ['{here}/bin']", &server),
        ("start: [db], paths: [bin]", &server),
        ("start: [sh], jar: ['{here}/lib/db-*.jar']", &jar),
    ] {
        let version = "version: [sh, '{set.home}/db', '{port}']";
        let fields = format!("{settings}\nserver: {{{fields}, {version}}}\n{READ}");
        let system = describe(dir.path(), &fields);
        assert_eq!(system.program(), Some(tested.as_path()), "{fields}");
        assert_eq!(system.versions()[0].1, "db 80", "{fields}");
    }
}

#[test]
fn a_file_named_through_here_is_kept_with_the_run() {
    let dir = tempfile::tempdir().unwrap();
    script(&dir.path().join("db.sh"), "");
    let fields = format!("server: {{start: [sh, '{{here}}/db.sh']}}\n{READ}");
    let files = named_files(
        describe(dir.path(), &fields).description,
        &Default::default(),
    );
    assert!(files.contains(Path::new("./db.sh")), "{files:?}");
}

#[tokio::test]
async fn the_client_program_gets_the_placeholders_of_the_cluster() {
    let dir = tempfile::tempdir().unwrap();
    let client = r#"echo "$@" > arguments; read line; echo '{"id":1,"type":"ok"}'"#;
    script(&dir.path().join("client.sh"), client);
    let system = describe(
        dir.path(),
        "server: {start: ['{dir}/db'], lists: {all: {each: '{peer}={peer:81}'}}}\n\
         client: {program: [sh, client.sh, '{run}', '{count}', '{port}', '{all}'], operations: [read]}",
    );
    let env = Loopback::new(2, &dir.path().join("nodes")).await.unwrap();
    system.setup(env.clone()).await.unwrap();
    let [n1, n2] = [1, 2].map(NodeId::numbered);
    let mut client = system.connect(&n1).await.unwrap();
    let read = Op::Read { key: 1.into() };
    client.invoke(&read, Duration::from_secs(20)).await;

    let run = system.deployment.state.lock().run.clone();
    let [first, second] = [&n1, &n2].map(|node| env.client_addr(node, 81));
    assert_eq!(
        fs::read_to_string(dir.path().join("arguments")).unwrap(),
        format!("{run} 2 80 n1={first},n2={second}\n")
    );
    // A server program that differs between nodes is resolved on each.
    let node = system.deployment.on(&n2).unwrap();
    let program = node.server_program(&system.program).unwrap();
    assert_eq!(program.path, node.node().dir().join("db"));
    env.teardown().await.unwrap();
}

#[test]
fn a_placeholder_is_refused_only_where_it_has_no_value() {
    let parse = |server: &str, rest: &str| {
        let lists = "lists: {all: {each: '{peer}'}, rest: {of: others, each: '{peer}'}, own: {each: '{node}'}}";
        let text =
            format!("system: a\nport: 80\nserver: {{start: [a], {lists}, {server}}}\n{rest}");
        Description::parse(&text, "a.yaml").map_err(|error| error.to_string())
    };
    let operations = "operations: {read: {get: '/{run}/{addr:81}/{all}/{key}', value: text}}\n\
                      local-reads: {read: {get: '/{run}/{key}', value: json}}\n\
                      maintenance: {repair: {command: [a, '{all}']}}";
    let server = "transfer: {get: '/{target}/{rest}'}, first-or-others: {join: {first: '', others: '{all}'}}";
    parse(server, operations).unwrap();
    for name in ["node", "data", "rest", "own"] {
        let client = format!("client: {{program: [a, '{{{name}}}'], operations: [read]}}");
        let error = parse("", &client).unwrap_err();
        assert!(error.contains("serves all nodes"), "{error}");
    }
    let error = parse("jar: ['{run}.jar']", READ).unwrap_err();
    assert!(error.contains("known: here, port"), "{error}");
    let error = parse("texts: {all: {first: '{all}', others: ''}}", READ).unwrap_err();
    assert!(error.contains("`{all}` is not defined here"), "{error}");
}

#[test]
fn the_status_fields_that_lag_lacks_are_named() {
    let dir = tempfile::tempdir().unwrap();
    let status = "status: {get: /, reports: {first-index: json.first, applied: json.applied}}";
    let system = describe(
        dir.path(),
        &format!("server: {{start: [sh], {status}}}\n{READ}"),
    );
    let monitor = system.monitor().unwrap();
    assert!(!monitor.reports_log_start());
    assert_eq!(
        monitor.missing_log_fields(),
        ["last-index", "snapshots-installed"]
    );
}
