//! Other users of the machine cannot read what strata stores.

use crate::servers::{Server, free_address, serve, strata, until};
use serde_json::json;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

/// Runs a command with a mask that would let everyone read and write its files.
fn without_mask(command: &Command) -> Command {
    let mut shell = Command::new("sh");
    shell.args(["-c", r#"umask 0; exec "$0" "$@""#]);
    shell.arg(command.get_program()).args(command.get_args());
    shell
}

fn mode(path: &Path) -> u32 {
    fs::metadata(path).unwrap().permissions().mode() & 0o777
}

/// Asserts that a directory and everything in it is private, and returns the number of files.
fn assert_private(path: &Path) -> usize {
    assert_eq!(mode(path) & 0o077, 0, "{}", path.display());
    match fs::read_dir(path) {
        Ok(entries) => entries
            .map(|entry| assert_private(&entry.unwrap().path()))
            .sum(),
        Err(_) => 1,
    }
}

#[test]
fn data_directories_archives_and_restores_are_private() {
    let dir = tempfile::tempdir().unwrap();
    let [data, archive, from_data, from_archive] =
        ["n1", "archive", "from-data", "from-archive"].map(|name| dir.path().join(name));
    let client = free_address();
    let mut command = serve(1, &data, client, &[free_address()]);
    command
        .args(["--shards", "2", "--checkpoint-entries", "2", "--archive"])
        .arg(&archive);
    let server = Server::spawn(&mut without_mask(&command), &data, client);
    for key in ["0", "z", "1", "y"] {
        server.put(key);
    }
    let snapshot = until("a snapshot", || server.request("POST /admin/snapshot", ""));
    server.request_until_ok(
        "POST /admin/durable",
        serde_json::from_str(&snapshot).unwrap(),
    );
    drop(server);

    for (flag, source, out) in [
        ("--data", &data, &from_data),
        ("--from", &archive, &from_archive),
    ] {
        let mut restore = strata(&["restore", flag]);
        restore.arg(source).arg("--out").arg(out);
        let output = without_mask(&restore).output().unwrap();
        assert!(output.status.success(), "{output:?}");
    }
    for directory in [data, archive, from_data, from_archive] {
        assert!(assert_private(&directory) >= 3, "{}", directory.display());
    }
}

#[test]
fn an_existing_directory_becomes_private_unless_it_has_foreign_content() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("n1");
    let peers = [free_address()];
    let start_on_open_directory = || {
        fs::set_permissions(&data, fs::Permissions::from_mode(0o755)).unwrap();
        let server = Server::start_with(1, &data, &peers, &["--shards", "2"]);
        server.request_until_ok("POST /v1/kv", json!({"op": "get", "key": "a"}));
        server
    };
    fs::create_dir(&data).unwrap();
    // The directory is empty at the first start, and has data at the second.
    for _ in 0..2 {
        start_on_open_directory();
        assert_eq!(mode(&data), 0o700);
    }
    fs::write(data.join("notes.txt"), "not strata's").unwrap();
    start_on_open_directory().await_log("notes.txt");
    assert_eq!(mode(&data), 0o755);
}
