//! Starts real servers on data directories that are in use or belong to another server or cluster. Checks the error
//! messages, and that no data is lost.

use crate::servers;
use crate::servers::{Server, free_address, serve, strata};
use std::process::Output;
use std::time::{Duration, Instant};

#[track_caller]
fn assert_rejected(output: &Output, expected: &[&str]) {
    let message = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{message}");
    for text in expected {
        assert!(message.contains(text), "{message}");
    }
}

#[test]
fn a_directory_in_use_is_rejected_until_its_holder_exits() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("n1");
    let directory = data.to_str().unwrap();
    let peers = [free_address()];
    let first = Server::start(1, &data, &peers);
    first.put("a");

    let holder = format!("in use by process {}", first.child.id());
    let second = serve(1, &data, free_address(), &[free_address()]);
    assert_rejected(&{ second }.output().unwrap(), &[directory, &holder]);
    let out = dir.path().join("out");
    for tool in [
        &["inspect", "--data", directory][..],
        &["verify", "--data", directory],
        &[
            "restore",
            "--data",
            directory,
            "--out",
            out.to_str().unwrap(),
        ],
    ] {
        assert_rejected(&strata(tool).output().unwrap(), &[directory, &holder]);
    }
    assert!(!out.exists());

    // Killing the server releases the directory immediately.
    drop(first);
    let next = Server::start(1, &data, &peers);
    assert!(next.get("a").is_some());
}

#[test]
fn a_directory_of_another_server_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("n1");
    let peers = [free_address()];
    Server::start(1, &data, &peers).put("a");
    let peers = [free_address(), free_address()];
    let other = serve(2, &data, free_address(), &peers).output().unwrap();
    let expected = "belongs to server 1, and this is server 2";
    assert_rejected(&other, &[data.to_str().unwrap(), expected]);
}

#[test]
fn servers_of_different_clusters_refuse_each_other_by_name() {
    let dir = tempfile::tempdir().unwrap();
    let peers = [(); 3].map(|()| free_address());
    let start = |cluster: &str, id: u64| {
        let data = dir.path().join(format!("{cluster}{id}"));
        Server::start(id, &data, &peers)
    };
    // Create two three-server clusters in turn.
    let name = |cluster: &str| {
        let servers = [1, 2, 3].map(|id| start(cluster, id));
        // The later writes ensure that every server knows the initial membership to be committed.
        servers[0].put(cluster);
        servers.iter().for_each(|server| server.put(cluster));
        let names = servers.each_ref().map(Server::cluster);
        assert_eq!(names[0], names[1]);
        names[0].clone()
    };
    let (a, b) = (name("a"), name("b"));
    assert_ne!(a, b);
    {
        let (one, two) = (start("a", 1), start("b", 2));
        one.await_log(&format!(
            "refused n2: it belongs to cluster {b}, this server to cluster {a}"
        ));
        two.await_log(&format!(
            "refused n1: it belongs to cluster {a}, this server to cluster {b}"
        ));
    }
    let servers = [start("a", 1), start("a", 2)];
    assert!(servers[0].get("a").is_some() && servers[1].get("b").is_none());
}

#[test]
fn a_server_that_was_stopped_can_be_restored_with_its_last_write() {
    let dir = tempfile::tempdir().unwrap();
    let (data, out) = (dir.path().join("n1"), dir.path().join("out"));
    let peers = [free_address()];
    let mut server = Server::start(1, &data, &peers);
    for key in ["first", "last"] {
        server.put(key);
    }
    let pid = nix::unistd::Pid::from_raw(server.child.id() as i32);
    nix::sys::signal::kill(pid, nix::sys::signal::Signal::SIGTERM).unwrap();
    assert!(server.child.wait().unwrap().success());
    let mut restore = strata(&["restore"]);
    restore.arg("--data").arg(&data).arg("--out").arg(&out);
    let restored = restore.output().unwrap();
    let message = String::from_utf8_lossy(&restored.stderr);
    assert!(restored.status.success(), "{message}");
    let restored_server = Server::start(1, &out, &peers);
    for key in ["first", "last"] {
        assert_eq!(restored_server.get(key).as_deref(), Some("kept"), "{key}");
    }
}

#[test]
fn half_a_checkpoint_is_removed_once_the_server_serves() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("n1");
    let peers = [free_address()];
    Server::start(1, &data, &peers).put("a");
    let partial_checkpoint = data.join("checkpoint/F-000000000000-000000000090-0badcafe.ckp");
    std::fs::write(&partial_checkpoint, "half").unwrap();
    let restarted = Server::start(1, &data, &peers);
    assert!(restarted.get("a").is_some());
    let end = Instant::now() + Duration::from_secs(30);
    while partial_checkpoint.exists() {
        assert!(
            Instant::now() < end,
            "the partial checkpoint was not removed"
        );
        std::thread::sleep(Duration::from_millis(10));
    }
}

#[test]
fn a_log_synced_by_interval_records_its_idle_end_as_durable() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("n1");
    let server = Server::start_with(1, &data, &[free_address()], &["--sync", "interval=200ms"]);
    (1..=20).for_each(|number| server.put(&format!("key{number}")));
    let last = server.status()["last_index"].as_u64().unwrap().max(21);
    let segment = data.join("log/00000000000000000001.seg");
    servers::until("the end is noted as durable", || {
        let note = std::fs::read(data.join(strata::log::REACH)).ok()?;
        (u64::from_le_bytes(note.get(28..36)?.try_into().ok()?) >= last).then_some(())
    });
    drop(server);
    let mut bytes = std::fs::read(&segment).unwrap();
    bytes.truncate(bytes.windows(5).position(|key| key == b"key20").unwrap());
    std::fs::write(&segment, bytes).unwrap();
    let verified = strata(&["verify", "--data"]).arg(&data).output().unwrap();
    assert_eq!(verified.status.code(), Some(1), "{verified:?}");
}
