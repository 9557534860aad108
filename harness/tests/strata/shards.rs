//! Tests of real servers with several shards, each of which is its own Raft group.

use crate::support::{Server, await_true, exchange};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::net::TcpStream;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

const SHARDS: [&str; 2] = ["--shard-bounds", "g,n,t"];
/// One key in each shard.
const KEYS: [&str; 4] = ["a", "h", "o", "z"];

fn put(server: &Server, key: &str, value: &str) -> (u16, Value) {
    server.kv(json!({"op": "put", "key": key, "value": value}))
}

fn get(server: &Server, key: &str) -> Value {
    server.kv(json!({"op": "get", "key": key})).1["value"].clone()
}

/// Returns the leader of each shard, according to this server.
fn leaders(server: &Server) -> Vec<String> {
    let status = server.status().unwrap_or_default();
    let shards = status["shards"].as_array().cloned().unwrap_or_default();
    let leader = |shard: &Value| shard["leader"].as_str().unwrap_or_default().to_owned();
    shards.iter().map(leader).collect()
}

fn await_leaders(servers: &[Server]) {
    await_true("every shard has a leader", || {
        servers.iter().all(|server| {
            let leaders = leaders(server);
            leaders.len() == KEYS.len() && !leaders.iter().any(String::is_empty)
        })
    });
}

#[test]
fn requests_are_routed_to_their_shard_and_cross_shard_transactions_are_rejected() {
    let mut servers = Server::cluster(3, None, &SHARDS);
    servers.iter_mut().for_each(Server::start);
    await_leaders(&servers);
    for (position, key) in KEYS.iter().enumerate() {
        let (status, response) = put(&servers[position % 3], key, key);
        assert_eq!(status, 200, "{response}");
    }
    for server in &servers {
        assert_eq!(KEYS.map(|key| get(server, key)), KEYS.map(Value::from));
    }

    // A scan stops at the end of its shard and returns the key to continue from.
    let (mut from, mut found) = (String::new(), Vec::new());
    for _ in 0..KEYS.len() {
        let (_, scanned) = servers[0].post("/v1/scan", &json!({ "from": from }).to_string());
        let entries = scanned["entries"].as_array().unwrap();
        found.extend(entries.iter().map(|entry| entry["key"].clone()));
        from = scanned["next"].as_str().unwrap_or_default().to_owned();
    }
    assert_eq!((found, from.as_str()), (KEYS.map(Value::from).to_vec(), ""));

    let txn = |one: &str, other: &str| {
        let steps = [one, other].map(|key| json!({"op": "add", "key": key, "amount": 1}));
        servers[1].post("/v1/txn", &json!({ "steps": steps }).to_string())
    };
    assert_eq!(txn("b", "c").0, 200);
    let (status, refused) = txn("b", "x");
    assert_eq!(
        (status, &refused["code"], &refused["definite"]),
        (409, &json!("several-shards"), &json!(true))
    );
    assert_eq!(get(&servers[0], "b"), "1");

    // A session is valid in every shard.
    let (status, opened) = servers[2].post("/v1/session", "");
    assert_eq!(status, 200, "{opened}");
    let session = json!({"registered": opened["registered"], "sequence": 1});
    for key in ["ca", "ha", "oa", "za"] {
        let add = json!({"op": "add", "key": key, "amount": 1, "session": session});
        for _ in 0..2 {
            assert_eq!(servers[0].kv(add.clone()).1["value"], "1", "{key}");
        }
    }

    // A transfer to another shard arrives, and cannot overdraw its source.
    let (_, response) = put(&servers[0], "purse", "10");
    assert!(response["index"].is_u64(), "{response}");
    let transfer = |to: &str, amount: i64| {
        servers[1].kv(json!({"op": "transfer", "from": "purse", "to": to, "amount": amount}))
    };
    for (to, left) in [("away", "7"), ("near", "4")] {
        assert_eq!(transfer(to, 3).1["value"], left, "{to}");
        await_true("the amount arrives", || get(&servers[2], to) == "3");
    }
    for to in ["away", "near"] {
        let (status, refused) = transfer(to, 5);
        assert_eq!(
            (status, &refused["code"]),
            (409, &json!("condition-failed"))
        );
        assert_eq!(refused["message"], "`from` holds less than `amount`");
    }

    let (status, refused) = servers[0].post("/admin/transfer", "{}");
    assert_eq!(status, 400);
    assert!(
        refused["message"]
            .as_str()
            .unwrap()
            .contains("has shards 0 to 3")
    );
}

#[test]
fn leaders_are_spread_and_every_shard_survives_the_loss_of_all_servers() {
    let mut servers = Server::cluster(3, None, &SHARDS);
    servers.iter_mut().for_each(Server::start);
    await_true("each shard has its preferred leader", || {
        leaders(&servers[0]) == ["n1", "n2", "n3", "n1"]
    });
    for round in 0..3 {
        for key in KEYS {
            let (status, response) = put(&servers[round], key, &format!("{key}{round}"));
            assert_eq!(status, 200, "{response}");
        }
        // The response has no body.
        let _ = servers[round].try_post("/admin/checkpoint", "");
        servers.iter_mut().for_each(Server::kill);
        servers.iter_mut().for_each(Server::start);
        await_leaders(&servers);
        for key in KEYS {
            assert_eq!(get(&servers[0], key), format!("{key}{round}"));
        }
    }
    // A server's status and metrics cover all shards.
    let status = servers[0].status().unwrap();
    assert_eq!(status["bounds"], json!(["g", "n", "t"]));
    assert_eq!(status["keys"], 4);
    let key_counts: BTreeSet<u64> = (0..4)
        .map(|shard| servers[0].metric(&format!("strata_keys{{shard=\"{shard}\"}}")) as u64)
        .collect();
    assert_eq!(key_counts, BTreeSet::from([1]));
}

#[test]
fn cross_shard_transfers_arrive_exactly_once_despite_kills() {
    let mut servers = Server::cluster(3, None, &SHARDS);
    servers.iter_mut().for_each(Server::start);
    await_leaders(&servers);
    for key in KEYS {
        let (status, response) = put(&servers[0], key, "100");
        assert_eq!(status, 200, "{response}");
    }
    let addresses: Vec<_> = servers.iter().map(|server| server.addr).collect();
    let stopped = AtomicBool::new(false);
    let applied = AtomicU64::new(0);
    std::thread::scope(|scope| {
        for client in 0..3usize {
            let (addresses, stopped, applied) = (&addresses, &stopped, &applied);
            scope.spawn(move || {
                for count in client.. {
                    if stopped.load(Ordering::Relaxed) {
                        return;
                    }
                    let (from, to) = (KEYS[count % 4], KEYS[(count + 1 + count / 4 % 3) % 4]);
                    let transfer =
                        json!({"op": "transfer", "from": from, "to": to, "amount": 1 + count % 7});
                    let body = transfer.to_string();
                    // The server may be down, or may be killed during the request.
                    let response = TcpStream::connect(addresses[client])
                        .ok()
                        .and_then(|stream| exchange(stream, "POST", "/v1/kv", body.as_bytes()));
                    if response.is_some_and(|(status, _)| status == 200) {
                        applied.fetch_add(1, Ordering::Relaxed);
                    }
                }
            });
        }
        // A slow machine needs more rounds for the same number of transfers.
        let is_needed = |round: &usize| *round < 9 || applied.load(Ordering::Relaxed) <= 50;
        for round in (0..90).take_while(is_needed) {
            std::thread::sleep(Duration::from_millis(300));
            let server = &mut servers[round % 3];
            server.kill();
            server.start();
        }
        stopped.store(true, Ordering::Relaxed);
    });
    assert!(applied.load(Ordering::Relaxed) > 50);
    await_leaders(&servers);
    await_true("nothing is missing", || {
        let balances = KEYS.map(|key| get(&servers[0], key));
        let balances = balances
            .iter()
            .map(|balances| balances.as_str()?.parse::<i64>().ok());
        balances.sum::<Option<i64>>() == Some(400)
    });
}

#[test]
fn a_peer_and_a_directory_with_a_different_layout_are_rejected() {
    let mut servers = Server::cluster(2, None, &["--shards", "4"]);
    servers[1].change("4", "3");
    servers.iter_mut().for_each(Server::start);
    let log_text = |server: &Server| std::fs::read_to_string(server.log()).unwrap();
    for server in &servers {
        await_true("it rejects the other server", || {
            log_text(server).contains("it has a different shard layout")
        });
    }
    let server = &mut servers[0];
    server.kill();
    server.change("4", "2");
    server.start();
    await_true("the server rejects the directory", || !server.is_running());
    let log_text = log_text(server);
    assert!(
        log_text.contains("it has 4 shards, bounds F") && log_text.contains("2 shards"),
        "{log_text}"
    );
}

/// Takes a global snapshot on whichever server leads the first shard, and returns its number.
fn take_snapshot(servers: &[Server]) -> u64 {
    let mut snapshot_number = None;
    await_true("a snapshot is taken", || {
        let mut responses = servers
            .iter()
            .map(|server| server.post("/admin/snapshot", ""));
        snapshot_number = responses.find_map(|(status, response)| match status {
            200 => response["snapshot"].as_u64(),
            _ => {
                assert_eq!(response["definite"], true, "{response}");
                None
            }
        });
        snapshot_number.is_some()
    });
    snapshot_number.unwrap()
}

/// Returns each shard's newest archived global snapshot, according to the leaders.
fn archived_snapshots(servers: &[Server]) -> Vec<u64> {
    let statuses = servers
        .iter()
        .map(|server| server.status().unwrap_or_default());
    let shards = statuses.flat_map(|status| status["shards"].as_array().cloned());
    let snapshots = shards
        .flatten()
        .filter_map(|shard| shard["archive"]["snapshot"].as_u64());
    snapshots.filter(|snapshot| *snapshot > 0).collect()
}

#[test]
fn an_archived_cluster_comes_back_to_one_moment_of_all_shards() {
    let archive = tempfile::tempdir().unwrap();
    let url = archive.path().to_str().unwrap();
    let args = [&SHARDS[..], &["--archive", url, "--snapshot-every", "1h"]].concat();
    let mut servers = Server::cluster(3, None, &args);
    servers.iter_mut().for_each(Server::start);
    await_leaders(&servers);
    // The archive is restorable as soon as it has all shards, without waiting for the next periodic snapshot.
    await_true("a snapshot is restorable", || {
        archived_snapshots(&servers).len() == KEYS.len()
    });
    for key in KEYS {
        put(&servers[0], key, "before");
    }
    let number = take_snapshot(&servers);
    for key in KEYS {
        put(&servers[1], key, "after");
    }
    for server in &servers {
        await_true("all shards have the snapshot", || {
            let status = server.status().unwrap_or_default();
            let shards = status["shards"].as_array().cloned().unwrap_or_default();
            let passed = |shard: &Value| shard["snapshot"].as_u64() >= Some(number);
            shards.len() == KEYS.len() && shards.iter().all(passed)
        });
    }
    await_true("the archive has the snapshot of every shard", || {
        // A new leader of a shard may request a newer snapshot.
        let archived = archived_snapshots(&servers);
        archived.len() == KEYS.len() && archived.iter().all(|snapshot| *snapshot >= number)
    });
    servers.iter_mut().for_each(Server::kill);

    let mut restored = Server::cluster(1, None, &SHARDS);
    let strata = |args: &[&str]| {
        let output = std::process::Command::new(env!("CARGO_BIN_EXE_strata"))
            .args(args)
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    let listed = strata(&["archive", "ls", url]);
    let newest = listed.split_once("(@").expect("a snapshot").1;
    let newest: u64 = newest.split_once(')').unwrap().0.parse().unwrap();
    assert!(newest >= number, "{listed}");
    strata(&["archive", "verify", url]);
    let out = restored[0].data.path().to_str().unwrap();
    let args = ["restore", "--from", url, "--servers", "1", "--out", out];
    let output_text = strata(&[&args[..], &["--to", &format!("@{number}")]].concat());
    assert!(output_text.contains("of 4 shards"), "{output_text}");
    restored[0].start();
    await_leaders(&restored);
    await_true("all keys have their values from the snapshot", || {
        KEYS.iter().all(|key| get(&restored[0], key) == "before")
    });
}
