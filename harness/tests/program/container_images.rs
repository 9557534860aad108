//! Tests stores in container images, as third-party tools build and serve them.

use crate::runs::cluster_permit;
use crate::sandbox::Sandbox;
use crate::systems::store;
use crate::tools::{has, skip};
use axum::extract::Request;
use axum::http::StatusCode;
use axum::response::IntoResponse;
use std::fs;
use std::process::Command;

fn sh(sandbox: &Sandbox, script: &str) -> String {
    let output = Command::new("sh")
        .args(["-ec", script])
        .current_dir(sandbox.dir.path())
        .output()
        .unwrap();
    assert!(output.status.success(), "{script}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// Returns a sandbox with `db.yaml`, translated from a Compose file for an etcd image, and a helper that reads the
/// server's files.
pub fn with_etcd() -> Option<Sandbox> {
    let sandbox = has(&["etcd", "umoci"]).then(Sandbox::new)?;
    sh(&sandbox, &text::shell::quoted(&store("etcd-image.sh")));
    let (code, _, errors) = sandbox.run(&["system", "new", "db.yaml", "--compose", "compose.yaml"]);
    assert_eq!(code, 0, "{errors}");
    let extra = "defaults: {prefill: 16KiB, status_every: 500ms, probe_every: 200ms}
server:
  slow-response-threshold: 2s
  startup-timeout: 60s
  version: [server, --version]
  helpers: {look: [cat, /starts]}
";
    sandbox.write(
        "db.yaml",
        &sh(&sandbox, "cat db.yaml").replace("server:\n", extra),
    );
    Some(sandbox)
}

/// Runs a test of [`with_etcd`]'s store with additional arguments. Every server starts at least twice.
pub fn test_etcd(sandbox: &Sandbox, extra: &[&str]) {
    let line = "test --system db.yaml --nodes 3 --time 10s --rate 50 --clients 6 --min-ops 20 --seed 1 --nemesis power-loss";
    let (code, output, errors) = sandbox.run(&[&Vec::from_iter(line.split(' ')), extra].concat());
    assert_eq!(code, 0, "{output}{errors}");
    let logged = sh(sandbox, "grep '^as ' runs/latest/nodes/n2/etcd.log");
    let expected = "as 999:998 in /opt/db with seed mounted n2\nas 999:998 in /opt/db with seed changed n2 n2\n";
    assert!(logged.starts_with(expected), "{logged}");
    assert_eq!(
        sh(
            sandbox,
            "tail -n 1 runs/latest/nodes/n2/look.log; cat db.conf"
        ),
        "n2\nmounted\n"
    );
    let digest = sh(sandbox, "grep -o 'sha256:[0-9a-f]*' etcd/index.json");
    let results = sandbox.results().to_string();
    assert!(
        results.contains(digest.trim()) && results.contains("etcd Version"),
        "{results}"
    );
}

#[test]
fn the_cluster_of_a_compose_file_runs_with_its_image_configuration() {
    if let Some(why) = testbed::disk::unavailable() {
        return skip(&why);
    }
    let _permit = cluster_permit();
    let Some(sandbox) = with_etcd() else { return };
    test_etcd(&sandbox, &[]);
    sh(
        &sandbox,
        "test -d runs/latest/nodes/n1/data/volume-var-db/member; test ! -e cache/shakedown/images/*/root/starts",
    );
}

#[test]
fn services_that_differ_keep_their_names_commands_and_shared_volume() {
    if let Some(why) = testbed::disk::unavailable() {
        return skip(&why);
    }
    let _permit = cluster_permit();
    let Some(sandbox) = with_etcd() else { return };
    // The second server starts only under its own host name, and after the third has written to the shared volume.
    let second = "  db-b:
    hostname: second
    entrypoint: [sh, -c, 'until test -e /opt/mark; do sleep 1; done; test $$HOSTNAME = second && exec server']
";
    let third = "  db-c:\n    entrypoint: [sh, -c, ': > /opt/mark; exec server']\n";
    let compose = sh(&sandbox, "cat compose.yaml")
        .replace("  db-b:\n", second)
        .replace("  db-c:\n", third)
        .replace("volumes: [", "volumes: ['all:/opt', ");
    sandbox.write("compose.yaml", &compose);
    let (code, _, errors) =
        sandbox.run(&["system", "new", "fixed.yaml", "--compose", "compose.yaml"]);
    assert_eq!(code, 0, "{errors}");
    sh(
        &sandbox,
        "sed -i 's/^server:/&\\n  startup-timeout: 60s/' fixed.yaml",
    );
    let (code, output, errors) = sandbox.run(&["system", "try", "fixed.yaml"]);
    assert_eq!(code, 0, "{output}{errors}");
    let (code, output, errors) = sandbox.run(&["system", "try", "fixed.yaml", "--nodes", "2"]);
    assert!(
        code != 0 && format!("{output}{errors}").contains("use --nodes 3"),
        "{output}{errors}"
    );
}

/// Serves the OCI layout `db` with token authentication, as public registries do.
fn registry(sandbox: &Sandbox, runtime: &tokio::runtime::Runtime) -> String {
    let listener = runtime
        .block_on(tokio::net::TcpListener::bind("127.0.0.1:0"))
        .unwrap();
    let (address, layout) = (
        listener.local_addr().unwrap(),
        sandbox.dir.path().join("db"),
    );
    let respond = move |request: Request| async move {
        let last = request.uri().path().rsplit('/').next().unwrap();
        if last == "token" {
            return r#"{"token": "anybody"}"#.into_response();
        }
        if request
            .headers()
            .get("authorization")
            .is_none_or(|token| token != "Bearer anybody")
        {
            let challenge = format!(r#"Bearer realm="http://{address}/token",service="test""#);
            return (StatusCode::UNAUTHORIZED, [("www-authenticate", challenge)]).into_response();
        }
        let file = last
            .replace("latest", "index.json")
            .replace("sha256:", "blobs/sha256/");
        fs::read(layout.join(file))
            .map_err(|_| StatusCode::NOT_FOUND)
            .into_response()
    };
    runtime.spawn(axum::serve(listener, axum::Router::new().fallback(respond)).into_future());
    address.to_string()
}

#[test]
fn an_image_loads_identically_from_each_format_and_an_invalid_one_is_rejected() {
    if !has(&["umoci", "skopeo"]) {
        return;
    }
    let sandbox = Sandbox::new();
    sh(
        &sandbox,
        "mkdir -p files/bin; echo the-program > files/bin/db
        umoci init --layout db; umoci new --image db:1; umoci insert --rootless --image db:1 files /
        skopeo copy oci:db:1 docker-archive:db.tar:db:1; gzip -k db.tar
        skopeo copy --dest-compress-format zstd docker-archive:db.tar oci-archive:oci.tar
        cp -r db two; umoci config --image two:1 --tag other --architecture s390x
        sed s/the-program/the-pr0gram/ db.tar > damaged.tar; head -c 700 db.tar > cut.tar",
    );
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let registry = registry(&sandbox, &runtime);
    let plan = |source: &str, program: &str| {
        let operations =
            "{read: {get: /, value: text}, write: {put: '/{value}'}, cas: {post: '/{to}'}}";
        sandbox.write("db.yaml", &format!("system: db\n{source}\nport: 1\nserver: {{start: [{program}]}}\noperations: {operations}"));
        sandbox.run(&["test", "--system", "db.yaml", "--plan"])
    };
    for (image, program, cause) in [
        ("./none.tar", "db", "No such file"),
        ("./damaged.tar", "db", "layer 1: it is corrupt"),
        ("./cut.tar", "db", "cannot be unpacked"),
        ("./files", "db", "use `root` for a directory"),
        ("./two", "db", "it has: 1, other"),
        ("./two:other", "db", "built for s390x"),
        ("./db", "sh", "no program `sh`"),
        ("./db", "", "has no default command"),
    ] {
        let (code, _, errors) = plan(&format!("image: {image}"), program);
        assert!(code != 0 && errors.contains(cause), "{image}: {errors}");
    }
    let cached = |source: &str| {
        let (code, _, errors) = plan(source, "db");
        assert_eq!(code, 0, "{source}: {errors}");
        sh(&sandbox, "cat cache/shakedown/images/*/root/bin/db")
    };
    let pulled = format!("{registry}/db");
    for image in ["db", "db.tar", "./db.tar.gz", "oci.tar", "./two:1"] {
        sh(&sandbox, "rm -r cache");
        assert_eq!(cached(&format!("image: {image}")), "the-program\n");
    }
    // A plan pulls nothing. A run does, and is then refused because the image lacks its program.
    let pull = |image: &str| {
        assert_eq!(plan(&format!("image: {image}"), "missing").0, 0);
        let was_cached = sandbox.dir.path().join("cache/shakedown/images").exists();
        (was_cached, sandbox.run(&["test", "--system", "db.yaml"]).2)
    };
    sh(&sandbox, "rm -r cache");
    let (was_cached, errors) = pull(&pulled);
    assert!(
        !was_cached && errors.contains("no program `missing`"),
        "{errors}"
    );
    assert_eq!(
        sh(&sandbox, "cat cache/shakedown/images/*/root/bin/db"),
        "the-program\n"
    );
    assert!(
        pull(&format!("{pulled}:2"))
            .1
            .contains("no such image or tag")
    );
    let (_, errors) = pull(&pulled);
    assert!(
        errors.contains("no program `missing`") && !errors.contains("pulling"),
        "{errors}"
    );
    // The tag moves to another build, which then replaces the first in the cache.
    sh(
        &sandbox,
        "echo next > files/bin/db; umoci insert --rootless --image db:1 files /",
    );
    pull(&pulled);
    assert_eq!(
        sh(&sandbox, "cat cache/shakedown/images/*/root/bin/db"),
        "next\n"
    );
    drop(runtime);
    // Without the registry, nobody knows what the tag points to. A digest needs only the cache.
    let errors = pull(&pulled).1;
    let (_, pinned) = errors
        .split_once("to test the cached image, write ")
        .expect(&errors);
    assert!(pull(pinned.trim()).1.contains("no program `missing`"));
    sh(&sandbox, "rm -r cache");
    for build in ["first\n", "second\n"] {
        sandbox.write("files/bin/db", build);
        assert_eq!(cached("root: files"), build);
    }
}
