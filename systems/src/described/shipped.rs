//! The built-in descriptions, and the client programs of those that need one.

use super::Description;
use crate::Result;
use std::path::PathBuf;
use std::sync::{LazyLock, OnceLock};

struct Shipped {
    /// The name of the system.
    name: &'static str,
    text: &'static str,
    /// The source files of its client program.
    files: &'static [(&'static str, &'static str)],
}

macro_rules! shipped {
    ($name:literal $(, $file:literal)*) => {
        Shipped {
            name: $name,
            text: include_str!(concat!("../../shipped/", $name, ".yaml")),
            files: &[$(($file, include_str!(concat!("../../shipped/", $file)))),*],
        }
    };
}

/// The built-in descriptions, in display order.
const ALL: [Shipped; 21] = [
    shipped!("etcd"),
    shipped!("rqlite"),
    shipped!("consul"),
    shipped!("redis-sentinel"),
    shipped!("redis-cluster", "redis-cluster.py", "lines.py"),
    shipped!("redis-rdb"),
    shipped!("postgresql", "postgresql.py", "lines.py"),
    shipped!("postgresql-single", "postgresql.py", "lines.py"),
    shipped!("galera", "galera.py", "lines.py"),
    shipped!("zookeeper", "zookeeper.py", "lines.py"),
    shipped!("nats", "nats.py", "lines.py"),
    shipped!("rabbitmq", "rabbitmq.py", "lines.py"),
    shipped!("cassandra", "cassandra.py", "lines.py", "wire.py"),
    shipped!("kafka", "kafka.py", "lines.py", "wire.py"),
    shipped!("flink", "flink.py", "FlinkJob.java"),
    shipped!("mongodb", "mongodb.py", "lines.py", "wire.py"),
    shipped!("sqlite", "sqlite_store.py", "engine.py"),
    shipped!("rocksdb", "rocksdb_store.py", "engine.py"),
    shipped!("duckdb", "duckdb_store.py", "engine.py"),
    shipped!(
        "litestream",
        "litestream_store.py",
        "sqlite_store.py",
        "engine.py"
    ),
    shipped!("slatedb", "slatedb_store.py", "engine.py"),
];

/// Returns all built-in descriptions. Parse errors are ignored here, because a test checks that there are none.
pub fn all() -> &'static [Description] {
    static PARSED: LazyLock<Vec<Description>> = LazyLock::new(|| {
        ALL.iter()
            .filter_map(|shipped| shipped.read().ok())
            .collect()
    });
    &PARSED
}

/// Returns the names of the built-in descriptions, without parsing them.
pub(crate) fn names() -> impl Iterator<Item = &'static str> + Clone {
    ALL.iter().map(|shipped| shipped.name)
}

/// Returns one built-in description. Unlike [`all`], it parses no other, which would delay the start of every command.
pub(crate) fn find(name: &str) -> Option<&'static Description> {
    static PARSED: [OnceLock<Option<Description>>; ALL.len()] =
        [const { OnceLock::new() }; ALL.len()];
    let index = names().position(|known| known == name)?;
    PARSED[index]
        .get_or_init(|| ALL[index].read().ok())
        .as_ref()
}

/// Returns each system's name with its local server program, or with an error that says how to install it.
pub fn installed() -> Vec<(&'static str, Result<PathBuf>)> {
    let all = all().iter();
    all.map(|description| (description.system.as_str(), store(description)))
        .collect()
}

fn store(description: &Description) -> Result<PathBuf> {
    let defaults = description.resolve_settings(&Default::default())?;
    let program = super::programs::installed(description, &defaults)?;
    let jar = super::jar::find(description, &defaults)?;
    Ok(jar.unwrap_or(program))
}

impl Shipped {
    fn read(&self) -> Result<Description> {
        let description = Description::parse(self.text, &format!("{}.yaml", self.name))?;
        Ok(Description {
            files: self.files,
            ..description
        })
    }
}

#[cfg(test)]
#[path = "../../../harness/tests/tools/mod.rs"]
mod tools;

#[cfg(test)]
mod tests {
    use super::super::{description::Settings, response::ServerResponse, status::ReportedStatus};
    use super::*;
    use serde_json::{Value, json};
    use std::collections::BTreeSet;
    use std::io::{BufRead, BufReader, Write};
    use std::net::TcpListener;
    use std::process::{Command, Stdio};

    #[test]
    fn every_shipped_description_can_be_read_and_has_the_name_of_its_file() {
        for shipped in ALL {
            let description = shipped.read().unwrap();
            assert_eq!(description.system, shipped.name);
            assert_eq!(find(shipped.name).unwrap().about, description.about);
            let client = description.client.iter();
            for command in client
                .map(|client| &client.program)
                .chain([&description.server.start])
            {
                assert_eq!(super::super::programs::missing(&description, command), None);
            }
            assert!(
                // Debian has no package of these.
                !description.about.is_empty()
                    && (description.package.is_some()
                        || ["rqlite", "consul", "mongodb", "litestream"].contains(&shipped.name)),
                "{}",
                shipped.name
            );
        }
        assert_eq!(all().len(), ALL.len());
    }

    #[test]
    fn every_shipped_description_can_be_written_in_json() {
        for shipped in ALL {
            let mut yaml: serde_yaml::Value = serde_yaml::from_str(shipped.text).unwrap();
            yaml.apply_merge().unwrap();
            let json = serde_json::to_string(&yaml).unwrap();
            Description::parse(&json, shipped.name).unwrap();
        }
    }

    fn shipped_description(system: &str) -> &'static Description {
        find(system).unwrap()
    }

    #[test]
    fn old_and_new_etcd_responses_are_parsed() {
        let (etcd, names) = (shipped_description("etcd"), Settings(&Default::default()));
        let response = |status, text: &str| ServerResponse::of_text(Some(status), text.into());
        for (message, is_definite) in [("too many requests", true), ("request timed out", false)] {
            let response = response(503, &format!(r#"{{"message":"etcdserver: {message}"}}"#));
            assert_eq!(
                etcd.fail.0.iter().any(|fail| fail.hold(&response, &names)),
                is_definite
            );
        }
        for (metrics, snapshots) in [
            ("up 1", 0),
            ("etcd_network_snapshot_receive_success{From=\"a\"} 2", 2),
        ] {
            let mut reported = ReportedStatus::default();
            reported.add(&etcd.server.status.0[1], &response(200, metrics), &names);
            assert_eq!(reported.status.snapshots_installed, Some(snapshots));
        }
        for (version, retained) in [
            ("3.5.21", None),
            ("3.6.0-rc.1", Some(5100)),
            ("3.10.2", Some(5100)),
        ] {
            assert_eq!(
                etcd.server
                    .retained_entries_for(&format!("etcd Version: {version}")),
                retained
            );
        }
    }

    #[test]
    fn nats_needs_a_leader_to_be_ready_only_in_a_cluster() {
        let ready = &shipped_description("nats").server.ready.0[0];
        let names = Settings(&Default::default());
        for (cluster, leader, must_wait) in [
            (Some("main"), None, true),
            (Some("main"), Some("n1"), false),
            (None, None, false),
        ] {
            let response = ServerResponse::of_json(
                serde_json::json!({"cluster": {"name": cluster}, "jetstream": {"meta": {"leader": leader}}}),
            );
            assert_eq!(ready.fail.0[0].hold(&response, &names), must_wait);
        }
    }

    #[test]
    fn nats_has_stopped_only_if_its_health_check_reports_a_write_error() {
        let health = shipped_description("nats").server.status.0.last().unwrap();
        let names = Settings(&Default::default());
        for (error, has_stopped) in [
            (
                "stream '$G > b' is not current: node write error: EIO",
                true,
            ),
            ("stream '$G > b' is not current: stream catching up", false),
        ] {
            let response = ServerResponse::of_text(Some(503), format!(r#"{{"error":"{error}"}}"#));
            assert!(health.is_success(&response, &names));
            assert_eq!(health.fail.0[0].hold(&response, &names), has_stopped);
        }
    }

    #[test]
    fn a_patroni_switchover_names_no_candidate() {
        let transfer = format!("{:?}", shipped_description("postgresql").server.transfer);
        assert!(
            transfer.contains("leader") && !transfer.contains("candidate"),
            "{transfer}"
        );
    }

    /// Runs a fake NATS server that holds the value 1 and rejects a write with `code`. Its own copy of a list has the elements 7
    /// and 8, as the messages 3 and 5. Returns the subject that the client subscribed to.
    fn nats(listener: &TcpListener, code: u32) -> String {
        let (stream, _) = listener.accept().unwrap();
        let send = |text: &str| {
            (&stream)
                .write_all(format!("{text}\r\n").as_bytes())
                .unwrap()
        };
        send("INFO {}");
        let (mut subscribed, mut direct_get_from) = (String::new(), String::new());
        for line in BufReader::new(&stream).lines().map_while(|line| line.ok()) {
            let response = |to: &str, body: &str| {
                assert!(to.starts_with(subscribed.trim_end_matches('*')));
                send(&format!("MSG {to} 1 {}\r\n{body}", body.len()));
            };
            match line.split(' ').collect::<Vec<_>>()[..] {
                ["SUB", subject, _] => subscribed = subject.to_owned(),
                ["PING"] => send("PONG"),
                ["PUB", "$JS.API.DIRECT.GET.KV_b", to, _] => direct_get_from = to.to_owned(),
                [r#"{"seq":"#, start, ..] => {
                    let start: u32 = start.trim_end_matches(',').parse().unwrap();
                    let mut messages = [(3, "7"), (5, "8")].into_iter();
                    let (headers, body) = match messages.find(|(number, _)| *number >= start) {
                        Some((number, body)) => (format!("\r\nNats-Sequence: {number}"), body),
                        None => (" 404".to_owned(), ""),
                    };
                    let headers = format!("NATS/1.0{headers}\r\n\r\n");
                    let sizes = format!("{} {}", headers.len(), headers.len() + body.len());
                    send(&format!(
                        "HMSG {direct_get_from} 1 {sizes}\r\n{headers}{body}"
                    ));
                }
                ["PUB", _, to, _] => response(to, r#"{"message":{"data":"MQ==","seq":4}}"#),
                ["HPUB", _, to, ..] => response(
                    to,
                    &format!(r#"{{"error":{{"err_code":{code},"description":"no"}}}}"#),
                ),
                _ => {}
            }
        }
        subscribed
    }

    /// Returns the response of the NATS client to one request, and the result of `server`.
    fn request_from_nats(
        mut request: Value,
        server: impl FnOnce(&TcpListener) -> String + Send + 'static,
    ) -> Option<(Value, String)> {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        (request["id"], request["deadline_ms"]) = (json!(1), json!(60_000));
        (request["address"], request["addresses"]) =
            (json!(listener.local_addr().unwrap()), json!({}));
        let program = concat!(env!("CARGO_MANIFEST_DIR"), "/shipped/nats.py");
        let client = Command::new("python3")
            .args(["-SB", program, "leader", "messages"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn();
        let Ok(mut client) = client else {
            tools::skip("python3 is not installed");
            return None;
        };
        let server = std::thread::spawn(move || server(&listener));
        writeln!(client.stdin.take().unwrap(), "{request}").unwrap();
        let response = serde_json::from_slice(&client.wait_with_output().unwrap().stdout).unwrap();
        Some((response, server.join().unwrap()))
    }

    #[test]
    fn a_nats_client_receives_only_its_own_responses_and_recognizes_definite_errors() {
        let mut subjects = BTreeSet::new();
        for (code, outcome) in [(10071, "fail"), (10164, "fail"), (10008, "info")] {
            let request = json!({"f": "cas", "key": 1, "value": [1, 2]});
            let Some((response, subject)) =
                request_from_nats(request, move |listener| nats(listener, code))
            else {
                return;
            };
            assert_eq!(response["type"], outcome, "{response}");
            assert!(subjects.insert(subject), "{subjects:?}");
        }
    }

    #[test]
    fn a_nats_client_gives_up_when_the_server_closes_a_new_connection() {
        let closing = |listener: &TcpListener| {
            let (stream, _) = listener.accept().unwrap();
            (&stream).write_all(b"INFO {}\r\n").unwrap();
            let lines = BufReader::new(&stream).lines().map_while(|line| line.ok());
            lines.take_while(|line| line != "PING").collect()
        };
        let request = json!({"f": "read", "key": 1, "value": null});
        if let Some((response, _)) = request_from_nats(request, closing) {
            assert_eq!(
                response["error"],
                "connect: the server closed the connection"
            );
        }
    }

    #[test]
    fn a_nats_client_reads_a_local_list_with_direct_gets() {
        let request = json!({"f": "list", "key": 1, "value": null, "own": true, "node": "n1"});
        if let Some((response, _)) = request_from_nats(request, |listener| nats(listener, 0)) {
            assert_eq!(response["value"], json!([7, 8]), "{response}");
        }
    }
}
