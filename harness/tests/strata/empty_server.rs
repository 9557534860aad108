//! Real servers that start on an empty data directory although their cluster has data.

use crate::servers::{Server, free_address, until};
use serde_json::json;
use std::fs;
use std::net::SocketAddr;

const READ: &str = r#"{"op":"get","key":"a"}"#;

/// The machines of a cluster of three.
struct Machines {
    dir: tempfile::TempDir,
    peers: [SocketAddr; 3],
    flags: &'static [&'static str],
}

impl Machines {
    fn new(flags: &'static [&'static str]) -> Self {
        Self {
            dir: tempfile::tempdir().unwrap(),
            peers: [(); 3].map(|()| free_address()),
            flags,
        }
    }

    fn start(&self, id: u64) -> Server {
        let data = self.dir.path().join(format!("n{id}"));
        Server::start_with(id, &data, &self.peers, self.flags)
    }

    fn start_empty(&self, id: u64) -> Server {
        fs::remove_dir_all(self.dir.path().join(format!("n{id}"))).unwrap();
        self.start(id)
    }

    /// Starts a new cluster, and waits until all its servers vote.
    fn found(&self) -> [Server; 3] {
        let servers = [1, 2, 3].map(|id| self.start(id));
        for server in &servers {
            await_voting(server);
            // The response shows that the server has stored what it knew before.
            put(server, "old");
        }
        servers
    }
}

fn put(server: &Server, value: &str) {
    server.request_until_ok(
        "POST /v1/kv",
        json!({"op": "put", "key": "a", "value": value}),
    );
}

fn await_voting(server: &Server) {
    until("the server votes in all shards", || {
        let status = server.status();
        let is_voting = status["phase"] == "serving" && !status.to_string().contains("abstains");
        is_voting.then_some(())
    });
}

/// Asserts that the servers serve no read during several election timeouts.
fn assert_unavailable(servers: &[&Server]) {
    let uptime_ms = || servers[0].status()["uptime_ms"].as_u64().unwrap();
    let end_ms = uptime_ms() + 1_500;
    until("the time has passed", || {
        for server in servers {
            assert_eq!(server.request("POST /v1/kv", READ), None);
        }
        (uptime_ms() > end_ms).then_some(())
    });
}

#[test]
fn an_empty_server_does_not_elect_one_that_missed_an_acknowledged_write() {
    for flags in [&[][..], &["--shards", "2"]] {
        let machines = Machines::new(flags);
        let [n1, n2, n3] = machines.found();
        drop(n3);
        put(&n1, "new");
        drop((n1, n2));

        let (n2, n3) = (machines.start_empty(2), machines.start(3));
        n2.await_log("needs a majority of servers that have their data");
        assert_unavailable(&[&n2, &n3]);

        let n1 = machines.start(1);
        for server in [&n1, &n2, &n3] {
            assert_eq!(server.get("a").as_deref(), Some("new"));
        }
        // The server that was empty is a full member again, without any request by an operator.
        await_voting(&n2);
        drop(n1);
        put(&n2, "newer");
    }
}

#[test]
fn two_empty_servers_of_three_do_not_form_a_new_cluster() {
    let machines = Machines::new(&[]);
    drop(machines.found());
    let (n1, n2) = (machines.start_empty(1), machines.start_empty(2));
    n1.await_log("(unconfirmed: n3)");
    assert_unavailable(&[&n1, &n2]);
}

#[test]
fn a_cluster_that_never_syncs_its_log_elects_a_leader_after_a_power_loss() {
    let machines = Machines::new(&["--sync", "never", "--disk", "power-loss"]);
    drop(machines.found());
    // Had the servers lost the record that they vote, two of them could not go on without the third.
    let (n1, _n2) = (machines.start(1), machines.start(2));
    put(&n1, "new");
}
