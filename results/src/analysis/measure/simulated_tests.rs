//! Measures simulated runs, whose true downtime, failover and latency are known.

use super::{Results, measure};
use crate::analysis::experiment::Observation;
use crate::analysis::metrics::Metric;
use crate::records::experiment::Fault;
use crate::records::measurement::Measurement;
use crate::records::reading::Reading;
use crate::records::recorded::{CatchUpProbe, Recorded};
use checker::history::observed::{Connection, Probe};
use checker::{Event, Key, Op, Phase, ProcessId, Ret};
use serde_json::json;

const MS: u64 = 1_000_000;
const FAULT_MS: u64 = 3_000;
const END_MS: u64 = 12_000;
const NODES: [&str; 3] = ["n1", "n2", "n3"];

/// Three servers, led by n1. One of them is killed at `FAULT_MS`. Reads need no leader.
#[derive(Clone, Copy, Debug)]
struct Cluster {
    killed: &'static str,
    down_ms: u64,
    failover_ms: u64,
    forwards: bool,
    probe_ms: u64,
}

const LEADER_KILL: Cluster = Cluster {
    killed: "n1",
    down_ms: 5_000,
    failover_ms: 1_450,
    forwards: true,
    probe_ms: 20,
};

impl Cluster {
    fn leader(&self, ms: u64) -> Option<&'static str> {
        match ms.checked_sub(FAULT_MS) {
            Some(since) if self.killed == "n1" && since < self.failover_ms.min(self.down_ms) => {
                None
            }
            Some(_) if self.killed == "n1" && self.failover_ms < self.down_ms => Some("n2"),
            _ => Some("n1"),
        }
    }

    fn probe(&self, node: &str, ms: u64, write: bool, connection: Connection) -> Probe {
        let is_down = node == self.killed && (FAULT_MS..FAULT_MS + self.down_ms).contains(&ms);
        let is_writable = self
            .leader(ms)
            .is_some_and(|leader| self.forwards || leader == node);
        Probe {
            intended: ms * MS,
            sent: ms * MS,
            done: ms * MS + MS / 2,
            node: node.into(),
            connection,
            write,
            ok: !is_down && (is_writable || !write),
            error: None,
        }
    }

    fn records(&self) -> Recorded {
        let mut recorded = quiet_run();
        recorded.method.probe_interval = self.probe_ms * MS;
        for (count, ms) in (0..END_MS).step_by(self.probe_ms as usize).enumerate() {
            let (node, write) = (NODES[count % 3], count / 3 % 4 != 3);
            recorded
                .probes
                .push(self.probe(node, ms, write, Connection::Kept));
            recorded
                .probes
                .push(self.probe(node, ms + self.probe_ms / 2, write, Connection::New));
            let writes = NODES.map(|node| self.probe(node, ms + 1, true, Connection::New));
            recorded.write_probes.extend(writes);
        }
        let heal_ms = FAULT_MS + self.down_ms;
        for (step, ms) in [
            ("intend", FAULT_MS),
            ("effective", FAULT_MS),
            ("heal", heal_ms),
            ("healed", heal_ms),
        ] {
            let record = json!({"fault": 1, "step": step, "time": ms * MS, "kind": "kill", "targets": [self.killed],
                "leader": "n1", "hit_leader": self.killed == "n1"});
            recorded
                .faults
                .push(serde_json::from_value(record).unwrap());
        }
        recorded
    }

    fn results(&self) -> Results {
        measure(&self.records())
    }

    /// Returns it with both kinds of follower and of client.
    fn variants(self) -> impl Iterator<Item = Self> {
        let kinds = itertools::iproduct!([true, false], [20, 100]);
        kinds.map(move |(forwards, probe_ms)| Self {
            forwards,
            probe_ms,
            ..self
        })
    }
}

fn quiet_run() -> Recorded {
    let mut recorded = Recorded::default();
    recorded.run.nodes = NODES.map(str::to_owned).to_vec();
    (recorded.marks.load_end, recorded.marks.end) = (END_MS * MS, END_MS * MS);
    recorded
}

fn reading(results: &Results, metric: &str) -> Reading {
    Metric::by_name(metric)
        .unwrap()
        .reading(results)
        .unwrap_or_else(|| panic!("{metric} is missing"))
}

#[track_caller]
fn assert_near(results: &Results, metric: &str, truth: u64, resolution: u64) {
    let found = reading(results, metric);
    let is_near = found
        .exact()
        .is_some_and(|ms| (ms - truth as f64).abs() <= resolution as f64 + 2.0);
    assert!(is_near, "{metric} is {found:?}, not {truth}");
}

#[test]
fn downtime_and_the_rto_end_with_a_write_whatever_the_clients_and_followers_are() {
    for cluster in LEADER_KILL.variants() {
        let results = cluster.results();
        assert_eq!(results.availability.service.outages.count, 1, "{cluster:?}");
        for metric in [
            "outage.total",
            "outage.longest",
            "rto.leader_kill_p50",
            "rto.failover_p50",
            "rto.first_write_max",
        ] {
            assert_near(&results, metric, cluster.failover_ms, cluster.probe_ms);
        }
    }
}

#[test]
fn a_dead_follower_is_no_outage() {
    for cluster in (Cluster {
        killed: "n3",
        ..LEADER_KILL
    })
    .variants()
    {
        let service = cluster.results().availability.service;
        assert_eq!(
            (service.outages.count, service.up_ratio),
            (0, Some(1.0)),
            "{cluster:?}"
        );
    }
}

#[test]
fn a_short_outage_is_not_zero() {
    let results = Cluster {
        failover_ms: 60,
        ..LEADER_KILL
    }
    .results();
    assert_near(&results, "outage.total", 60, 20);
}

#[test]
fn the_return_of_the_old_leader_is_no_failover() {
    let cluster = Cluster {
        down_ms: 2_000,
        failover_ms: 30_000,
        ..LEADER_KILL
    };
    let (recorded, results) = (cluster.records(), cluster.results());
    assert_eq!(
        reading(&results, "rto.leader_kill_p50"),
        Reading::AtLeast(2_000.0)
    );
    let run = Observation::new(Fault::KillLeader, &recorded, &results);
    assert_eq!(run.recoveries[0].service_s, Some(Measurement::AtLeast(2.0)));
}

#[test]
fn an_outage_is_followed_beyond_the_load_and_is_a_lower_bound_if_it_never_ends() {
    let mut recorded = LEADER_KILL.records();
    recorded.marks.load_end = (FAULT_MS + 100) * MS;
    assert_near(&measure(&recorded), "outage.total", 1_450, 20);
    let endless = Cluster {
        down_ms: END_MS,
        failover_ms: END_MS,
        ..LEADER_KILL
    };
    assert!(matches!(
        reading(&endless.results(), "outage.total"),
        Reading::AtLeast(8_900.0..)
    ));
}

#[test]
fn a_stalled_connection_is_reported_by_itself() {
    let mut recorded = LEADER_KILL.records();
    let mut stalled = LEADER_KILL.probe("n2", FAULT_MS + 5, true, Connection::Kept);
    stalled.done = (FAULT_MS + 6_000) * MS;
    recorded.probes.push(stalled);
    let results = measure(&recorded);
    assert_near(&results, "outage.total", 1_450, 20);
    assert_near(&results, "outage.stalled", 6_000 - 1_450, 100);
}

#[test]
fn a_catch_up_without_indexes_is_timed_by_a_marker_and_is_otherwise_not_measured() {
    let mut recorded = Cluster {
        killed: "n3",
        ..LEADER_KILL
    }
    .records();
    let restart = |recorded: &Recorded| {
        let results = measure(recorded);
        Observation::new(Fault::KillFollower, recorded, &results).recoveries[0].catch_up_s
    };
    assert_eq!(restart(&recorded), None);
    recorded.catch_ups.push(CatchUpProbe {
        fault: 1,
        node: "n3".into(),
        caught_up: Some(9_100 * MS),
    });
    assert_eq!(restart(&recorded), Some(Measurement::Measured(1.1)));
}

/// Measures one client that is to send 200 writes a second, and waits for each response.
fn closed_loop(latency_ms: impl Fn(u64) -> u64) -> Results {
    let (mut recorded, mut now) = (quiet_run(), 0);
    while now + latency_ms(now) < END_MS {
        let done = now + latency_ms(now);
        for (ms, phase) in [(now, Phase::Invoke), (done, Phase::Ok(Ret::Done))] {
            let op = Op::Write {
                key: Key::Int(0),
                value: 1.into(),
            };
            let index = recorded.history.events.len() as u64;
            recorded.history.events.push(Event {
                index,
                time: ms * MS,
                process: ProcessId(0),
                phase,
                op,
            });
        }
        now = done.max(now + 5);
    }
    recorded.rate = Some(200.0);
    measure(&recorded)
}

#[test]
fn latency_counts_from_when_a_request_was_due() {
    // The store stops for the last 500 ms of every 3 s.
    let results = closed_loop(|ms| {
        if ms % 3_000 >= 2_500 {
            3_000 - ms % 3_000
        } else {
            3
        }
    });
    assert_near(&results, "latency.p99", 470, 15);
    assert_near(&results, "latency.p50", 3, 0);
}

#[test]
fn a_request_that_timed_out_counts_with_at_least_its_deadline() {
    // Of 100 requests that take 3 ms, five fail with this error after this time.
    let measure = |error: &str, after_ms: u64| {
        let mut recorded = quiet_run();
        recorded.run.deadline_s = 1.0;
        for number in 0..100 {
            let (ms, end) = match number % 20 {
                0 => (after_ms, Phase::Info(checker::Reason::new(error))),
                _ => (3, Phase::Ok(Ret::Done)),
            };
            for (ms, phase) in [(number, Phase::Invoke), (number + ms, end)] {
                recorded.history.events.push(Event {
                    index: recorded.history.events.len() as u64,
                    time: ms * MS,
                    process: ProcessId(number),
                    phase,
                    op: Op::Read { key: Key::Int(0) },
                });
            }
        }
        measure(&recorded)
    };
    for (error, after_ms, expected_ms) in [
        ("timeout", 1_200, 1_200.0),
        ("connect: timed out", 500, 1_000.0),
        ("status 504", 1_100, 1_100.0),
    ] {
        let results = measure(error, after_ms);
        assert_near(&results, "latency.p50", 3, 0);
        for metric in ["latency.p99", "latency.max"] {
            let found = reading(&results, metric);
            assert!(!found.is_exact(), "{error}");
            assert!(
                (found.known() - expected_ms).abs() < 2.0,
                "{error}: {found:?}"
            );
        }
        // The throughput is derived from this.
        assert_eq!(results.latency.operations["all"].n, 95);
    }
    assert_near(&measure("connect: refused", 500), "latency.max", 3, 0);
}

#[test]
fn a_rate_that_was_not_reached_is_reported_and_leaves_only_lower_bounds() {
    let results = closed_loop(|_| 8);
    assert!(!reading(&results, "latency.p99").is_exact());
    assert!(
        results.run.remarks[0].contains("of 200 requests per second"),
        "{:?}",
        results.run.remarks
    );
}
