//! Tests in which a whole cluster of real servers is lost and restored from its archive, including operator mistakes.

use crate::hdfs::Hdfs;
use crate::servers;
use crate::servers::{Server, free_address, strata, until};
use crate::tools;
use rand::seq::SliceRandom;
use rand::{Rng, SeedableRng};
use rand_pcg::Pcg64Mcg;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use strata::archive::location::Location;

/// Runs a command, asserts its exit code, and returns its standard output and error.
fn run(code: i32, command: &mut Command) -> String {
    let output = command.output().unwrap();
    let message = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(code), "{command:?}: {message}");
    message
}

/// A set of simulated machines. Dropping it kills their servers and deletes their data.
struct Site {
    running: BTreeMap<u64, Server>,
    url: String,
    peers: Vec<SocketAddr>,
    dir: tempfile::TempDir,
}

impl Site {
    fn new(url: &str, machines: usize) -> Self {
        Self {
            running: BTreeMap::new(),
            url: url.to_owned(),
            peers: (0..machines).map(|_| free_address()).collect(),
            dir: tempfile::tempdir().unwrap(),
        }
    }

    /// Runs a three-server cluster until it has archived the key `old`, destroys it, and returns empty machines.
    fn after_loss(url: &str) -> Self {
        let mut lost = Self::new(url, 3);
        lost.start(&[1, 2, 3], &[]);
        lost.put_durably("old");
        Self::new(url, 3)
    }

    fn data(&self, id: u64) -> PathBuf {
        self.dir.path().join(format!("n{id}"))
    }

    fn restore(&self, code: i32, id: u64, flags: &[&str]) -> String {
        run(
            code,
            strata(&["restore", "--from", &self.url])
                .args(flags)
                .arg("--out")
                .arg(self.data(id)),
        )
    }

    fn start(&mut self, ids: &[u64], flags: &[&str]) {
        let archive_flags = [
            "--archive",
            &self.url,
            "--archive-every",
            "100ms",
            "--archive-checkpoint-every",
            "2s",
        ];
        for &id in ids {
            let server = Server::start_with(
                id,
                &self.data(id),
                &self.peers,
                &[&archive_flags, flags].concat(),
            );
            self.running.insert(id, server);
        }
    }

    /// Returns the running server with the lowest ID.
    fn any(&self) -> &Server {
        self.running.values().next().unwrap()
    }

    fn put(&self, key: &str) -> u64 {
        let response = self.any().request_until_ok(
            "POST /v1/kv",
            json!({"op": "put", "key": key, "value": "kept"}),
        );
        response["index"].as_u64().unwrap()
    }

    fn put_durably(&self, key: &str) -> u64 {
        let index = self.put(key);
        self.any()
            .request_until_ok("POST /admin/durable", json!({"index": index}));
        index
    }

    fn request_leader(&self, head: &str, body: Value) {
        until(&body.to_string(), || {
            self.running
                .values()
                .find_map(|server| server.request(head, &body.to_string()))
        });
    }
}

#[derive(Clone, Copy, Debug)]
enum Method {
    One,
    Late,
    Replaced,
    Three,
    Five,
}

const METHODS: [Method; 5] = [
    Method::One,
    Method::Late,
    Method::Replaced,
    Method::Three,
    Method::Five,
];

/// Restores the cluster by the given method, and makes server 3 the leader. If any servers join with an empty disk,
/// server 3 is one of them.
fn restore_cluster(url: &str, method: Method) -> Site {
    let (servers, restored): (_, &[u64]) = match method {
        Method::One => ("1", &[1]),
        Method::Late => ("1,2,3", &[1, 2]),
        Method::Replaced => ("1,2,4", &[1, 2, 4]),
        Method::Three => ("1,2,3", &[1, 2, 3]),
        Method::Five => ("1,2,3,4,5", &[1, 2, 3, 4, 5]),
    };
    let mut site = Site::new(url, 5);
    for &id in restored {
        site.restore(0, id, &["--cluster", "newest", "--servers", servers]);
    }
    site.start(restored, &[]);
    site.put_durably("back");
    let (empty, changes): (&[u64], _) = match method {
        Method::One => (
            &[2, 3],
            vec![json!({"add": {"id": 2}}), json!({"add": {"id": 3}})],
        ),
        Method::Late => (&[3], vec![]),
        Method::Replaced => (&[3], vec![json!({"replace": {"remove": 4, "add": 3}})]),
        Method::Three | Method::Five => (&[], vec![]),
    };
    site.start(empty, &["--join"]);
    for change in changes {
        site.request_leader("POST /admin/members", change);
    }
    site.request_leader("POST /admin/transfer", json!({"to": 3}));
    site
}

/// Repeatedly loses and restores a cluster. `inject_fault` runs in the middle round, while the servers are archiving.
fn lose_repeatedly(url: &str, rounds: usize, mut inject_fault: impl FnMut()) {
    let seed = std::env::var("STRATA_LOSS_SEED").map_or(1, |seed| seed.parse().unwrap());
    println!("STRATA_LOSS_SEED={seed} repeats it");
    let mut rng = Pcg64Mcg::seed_from_u64(seed);
    let mut methods: Vec<Method> = METHODS.into_iter().cycle().take(rounds).collect();
    methods.shuffle(&mut rng);
    let mut site = Site::new(url, 3);
    site.start(&[1, 2, 3], &[]);
    let mut written = BTreeMap::new();
    for (round, method) in methods.into_iter().enumerate() {
        let (durable_write, mut archived) = (rng.next_u64() % 20, 0);
        for number in 0..=durable_write + rng.next_u64() % 20 {
            let key = format!("{round}-{number}");
            if number != durable_write {
                written.insert(site.put(&key), key);
                continue;
            }
            if round == rounds / 2 {
                inject_fault();
            }
            archived = site.put_durably(&key);
            written.insert(archived, key);
        }
        let message = site
            .running
            .values()
            .filter_map(|server| server.status()["archive"]["index"].as_u64());
        let archived = message.fold(archived, u64::max);
        drop(site);
        site = restore_cluster(url, method);
        let found =
            site.running[&3].request_until_ok("POST /v1/scan", json!({"from": "", "limit": 1_000}));
        let acknowledged = written.len();
        written.retain(|index, key| {
            let is_restored = found["entries"]
                .as_array()
                .unwrap()
                .iter()
                .any(|entry| entry["key"] == **key);
            assert!(
                is_restored || *index > archived,
                "round {round}, {method:?}: {key} is lost"
            );
            is_restored
        });
        println!(
            "round {round}, {method:?}: {} of {acknowledged} are back",
            written.len()
        );
    }
    site.put_durably("last");
    run(0, &mut strata(&["archive", "verify", url]));
}

fn temp_archive() -> (tempfile::TempDir, String) {
    let dir = tempfile::tempdir().unwrap();
    let url = dir.path().join("archive").display().to_string();
    (dir, url)
}

#[test]
fn a_cluster_is_lost_and_comes_back_ten_times() {
    let (_dir, url) = temp_archive();
    lose_repeatedly(&url, 10, || ());
}

fn lose_with_hdfs(rounds: usize) {
    let Some(mut hdfs) = Hdfs::start() else {
        return;
    };
    let url = hdfs.url.clone();
    lose_repeatedly(&url, rounds, || {
        hdfs.order("stop a data node");
        hdfs.order("fail over");
    });
    run(
        0,
        &mut strata(&["archive", "keep", &url, "a", "--cluster", "newest"]),
    );
    run(0, &mut strata(&["archive", "release", &url, "a"]));
    let objects = Location::parse(&url, &|_| Some("strata".into()))
        .unwrap()
        .open(false)
        .unwrap();
    assert_eq!(objects.subdirectories("kept").unwrap(), [""; 0]);
    // Overwrite an object with one that is larger than the minimum block size.
    for byte in [1, 2] {
        objects.put("large", vec![byte; 3_000_000].into()).unwrap();
    }
    assert!(!objects.create("large", "another".into()).unwrap());
    assert!(objects.read("large").unwrap() == vec![2; 3_000_000]);
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_it_comes_back_twice_from_hdfs_that_loses_a_data_node_and_fails_over() {
    lose_with_hdfs(2);
}

#[test]
#[ignore = "takes minutes"]
fn it_comes_back_ten_times_from_hdfs_that_loses_a_data_node_and_fails_over() {
    lose_with_hdfs(10);
}

#[test]
fn a_directory_restored_late_is_rejected_by_restore_and_by_servers() {
    let (_dir, url) = temp_archive();
    let mut site = Site::after_loss(&url);
    site.restore(0, 1, &[]);
    site.restore(0, 2, &[]);
    site.start(&[1, 2], &[]);
    site.put_durably("new");
    let cluster = site.any().cluster();
    for (code, which) in [(1, "newest"), (0, &cluster)] {
        assert!(!site.data(3).exists());
        let message = site.restore(code, 3, &["--cluster", which]);
        assert!(
            message.contains(&format!("cluster {cluster} is running"))
                && message.contains("--join"),
            "{message}"
        );
    }
    site.put("newer");
    site.running.clear();
    site.start(&[3, 1, 2], &[]);
    site.running[&3].await_log(&format!("(restored, cluster {cluster})"));
    for id in [1, 2] {
        site.running[&id].await_log("refused n3: its data directory has lineage");
        assert!(site.running[&id].get("newer").is_some());
    }
    assert_eq!(site.running[&3].status()["leader"], Value::Null);
}

#[test]
fn servers_that_began_empty_or_were_restored_for_other_members_refuse_a_restored_one() {
    for is_empty in [true, false] {
        let (_dir, url) = temp_archive();
        let mut site = Site::after_loss(&url);
        site.restore(0, 1, &[]);
        if is_empty {
            let restored = site.dir.path().join("restored");
            fs::rename(site.data(1), &restored).unwrap();
            site.start(&[1, 2, 3], &[]);
            // A server that responds to a write has the log, so these two can go on without the first.
            site.running.values().for_each(|server| server.put("new"));
            site.running.remove(&1);
            fs::remove_dir_all(site.data(1)).unwrap();
            fs::rename(restored, site.data(1)).unwrap();
        } else {
            for id in [2, 3] {
                site.restore(0, id, &["--servers", "2,3"]);
            }
            site.start(&[2, 3], &[]);
        }
        site.put("new");
        site.start(&[1], &[]);
        for id in [2, 3] {
            site.running[&id].await_log("refused n1: its data directory has lineage");
            site.any().await_log(&format!("refused n{id}"));
            assert!(site.running[&id].get("new").is_some());
        }
        assert_eq!(site.any().status()["keys"], 1);
    }
}

#[test]
fn an_archive_that_fails_is_in_the_log_and_nothing_is_durable_meanwhile() {
    let (_dir, url) = temp_archive();
    let mut site = Site::new(&url, 1);
    site.start(&[1], &[]);
    site.put_durably("first");
    let cluster = site.any().cluster();
    site.running.clear();
    let (cluster_dir, moved_dir) = (Path::new(&url).join(cluster), site.data(9));
    fs::rename(&cluster_dir, &moved_dir).unwrap();
    fs::write(&cluster_dir, "no folder").unwrap();
    site.start(&[1], &[]);
    let durable_request = json!({"index": site.put("second"), "timeout_ms": 300});
    site.any().await_log("the archive is failing");
    assert_eq!(
        site.any()
            .request("POST /admin/durable", &durable_request.to_string()),
        None
    );
    fs::remove_file(&cluster_dir).unwrap();
    site.any().await_log("the archive is working again");
    site.any()
        .request_until_ok("POST /admin/durable", durable_request);
}

#[test]
fn an_unreachable_hdfs_and_a_missing_user_are_reported() {
    let url = format!("webhdfs://{}/strata", free_address());
    assert!(run(2, &mut strata(&["archive", "verify", &url])).contains("not reached"));
    let (site, client) = (Site::new(&url, 1), free_address());
    let mut serve = servers::serve(1, &site.data(1), client, &site.peers);
    serve
        .args(["--archive", &url])
        .env_remove("HADOOP_USER_NAME");
    Server::spawn(&mut serve, &site.data(1), client).await_log("HADOOP_USER_NAME is not set");
}

#[test]
fn a_snapshot_that_was_waited_for_comes_back() {
    let (_dir, url) = temp_archive();
    let flags = ["--shards", "2", "--snapshot-every", "1h"];
    let mut site = Site::new(&url, 1);
    site.start(&[1], &flags);
    site.any()
        .request_until_ok("POST /admin/durable", json!({"snapshot": 1}));
    site.put("0");
    site.put("z");
    let snapshot_response = until("a snapshot", || {
        site.any().request("POST /admin/snapshot", "")
    });
    site.any().request_until_ok(
        "POST /admin/durable",
        serde_json::from_str(&snapshot_response).unwrap(),
    );
    site = Site::new(&url, 1);
    assert!(
        site.restore(0, 1, &["--at", "2999-01-01 00:00:00"])
            .contains("is taken as UTC")
    );
    site.start(&[1], &flags);
    assert!(site.any().get("0").is_some() && site.any().get("z").is_some());
}

#[test]
fn the_commands_of_the_manual_work_as_they_stand() {
    if !tools::has(&["curl"]) {
        return;
    }
    let page = include_str!("../../../docs/strata/archive.md");
    let blocks = page
        .split("```sh\n")
        .skip(1)
        .map(|rest| rest.split("```").next().unwrap().trim());
    let blocks: Vec<&str> = blocks.collect();
    let [list, restore, serve, check, join, verify, name, wait] = blocks[..] else {
        panic!("this test must run every block of the page: {blocks:?}");
    };
    let (_dir, url) = temp_archive();
    let site = Site::after_loss(&url);
    let [clients, peers] = [(); 2].map(|()| [(); 5].map(|()| free_address()));
    let programs = Path::new(env!("CARGO_BIN_EXE_strata")).parent().unwrap();
    let shell_on = |id: usize, block: &str| {
        let mut shell = Command::new("sh");
        shell
            .args(["-ec", block])
            .env_clear()
            .env("DATA", site.data(id as u64))
            .envs([
                (
                    "PATH",
                    format!("{}:{}", programs.display(), std::env::var("PATH").unwrap()),
                ),
                ("URL", url.clone()),
                ("CLIENT", clients[id].to_string()),
                (
                    "PEERS",
                    format!("1={},2={},3={}", peers[1], peers[2], peers[3]),
                ),
            ]);
        shell
    };
    // Replace the example's ID and addresses with each machine's own.
    let start = |id: usize, block: &str| {
        let mut args: Vec<String> = block.split(' ').map(str::to_owned).collect();
        for (flag, value) in [
            ("--id", id.to_string()),
            ("--client-listen", clients[id].to_string()),
            ("--peer-listen", peers[id].to_string()),
        ] {
            let at = args.iter().position(|word| word == flag).unwrap();
            args[at + 1] = value;
        }
        Server::spawn(
            &mut shell_on(id, &format!("exec {}", args.join(" "))),
            &site.data(id as u64),
            clients[id],
        )
    };
    assert!(run(0, &mut shell_on(1, list)).starts_with("cluster "));
    let message = [1, 2].map(|id| run(0, &mut shell_on(id, restore)));
    assert_eq!(message[0].lines().next(), message[1].lines().next());
    let servers = [start(1, serve), start(2, serve)];
    assert!(servers.iter().all(|server| server.get("old").is_some()));
    until("a leader is archiving", || {
        let mut statuses = (1..=2).map(|id| run(0, &mut shell_on(id, check)));
        statuses.find(|status| {
            status.contains(r#""role":"leader""#) && status.contains(r#""state":"archiving""#)
        })
    });
    let late = start(3, join);
    assert!(late.get("old").is_some());
    assert!(run(0, &mut shell_on(3, wait)).starts_with(r#"{"index":"#));
    assert!(run(0, &mut shell_on(1, verify)).starts_with("ok"));
    assert!(run(0, &mut shell_on(4, name)).contains("restored index"));
}
