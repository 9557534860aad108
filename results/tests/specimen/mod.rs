//! A synthetic run of 60 s with five faults whose recovery times are known by construction.
//!
//! | fault | t0 | served again | healed from | caught up |
//! |---|---|---|---|---|
//! | 1 kill of the leader n1 | 10 s | +1,200 ms | +4,000 ms | 1,000 ms after that |
//! | 2 pause of the follower n3 | 20 s | no outage | +3,000 ms | 400 ms |
//! | 3 partition of the leader n2 | 28 s | +1,500 ms (kept: +1,700 ms) | +5,000 ms | 600 ms |
//! | 4 lag of the follower n5 | 38 s | no outage | +8,000 ms | 1,000 ms, by InstallSnapshot |
//! | 5 kill of n1, n2 and n3, a majority | 50 s | +4,000 ms | +3,000 ms | 1,200 ms |
//!
//! A probe that is waiting during an outage gets its response 1 ms after the outage ends, so the first success comes 1
//! ms after the time in the table.

use checker::history::Header;
use checker::history::faults::{FaultRecord, Step};
use checker::{Event, Op, Phase, ProcessId, Reason, Ret, Value, Verdict};
use results::observe::{Connection, Probe, Sample, ServerStatus};
use results::{LedgerMetrics, Marks, Recorded, Run};
use std::collections::BTreeMap;
use std::sync::LazyLock;

pub const MS: u64 = 1_000_000;
const NODES: [&str; 5] = ["n1", "n2", "n3", "n4", "n5"];

struct FaultSpec {
    kind: &'static str,
    variant: &'static str,
    targets: &'static [&'static str],
    leader: &'static str,
    hit: (bool, bool),
    t0: u64,
    /// Length of the outage in milliseconds, on new and on persistent connections. 0 means no outage.
    back: (u64, u64),
    heal: u64,
    /// Time from the start of the heal until it is confirmed.
    healed: u64,
    caught_up: u64,
    proof: &'static str,
}

const FAULTS: [FaultSpec; 5] = [
    FaultSpec {
        kind: "kill",
        variant: "leader",
        targets: &["n1"],
        leader: "n1",
        hit: (true, false),
        t0: 10_000,
        back: (1_200, 1_200),
        heal: 4_000,
        healed: 300,
        caught_up: 1_000,
        proof: r#"{"pid":4711,"gone":true}"#,
    },
    FaultSpec {
        kind: "pause",
        variant: "follower",
        targets: &["n3"],
        leader: "n2",
        hit: (false, false),
        t0: 20_000,
        back: (0, 0),
        heal: 3_000,
        healed: 50,
        caught_up: 400,
        proof: r#"{"pid":4713,"state":"stopped"}"#,
    },
    FaultSpec {
        kind: "partition",
        variant: "leader-alone",
        targets: &["n2"],
        leader: "n2",
        hit: (true, false),
        t0: 28_000,
        back: (1_500, 1_700),
        heal: 5_000,
        healed: 100,
        caught_up: 600,
        proof: r#"{"links_cut":8,"packets_dropped":412,"probe_passed":false}"#,
    },
    FaultSpec {
        kind: "lag",
        variant: "",
        targets: &["n5"],
        leader: "n4",
        hit: (false, false),
        t0: 38_000,
        back: (0, 0),
        heal: 8_000,
        healed: 100,
        caught_up: 1_000,
        proof: r#"{"follower_last_index":76000,"leader_first_index":77501}"#,
    },
    FaultSpec {
        kind: "kill",
        variant: "majority",
        targets: &["n1", "n2", "n3"],
        leader: "n4",
        hit: (false, true),
        t0: 50_000,
        back: (4_000, 4_000),
        heal: 3_000,
        healed: 300,
        caught_up: 1_200,
        proof: r#"{"pids":[5210,5211,5213],"gone":true}"#,
    },
];

/// The start time, node and term of each leader.
const LEADERS: [(u64, &str, u64); 4] = [
    (0, "n1", 2),
    (11_200, "n2", 3),
    (29_500, "n4", 4),
    (54_000, "n4", 5),
];

/// The history, which takes much longer to generate than to copy.
static EVENTS: LazyLock<Vec<Event>> = LazyLock::new(events);

pub fn recorded() -> Recorded {
    Recorded {
        run: run(),
        history: checker::History {
            header: Some(Header {
                version: 1,
                workload: "register+ledger".into(),
                model: "cas-register".into(),
            }),
            events: EVENTS.clone(),
            ..checker::History::default()
        },
        faults: faults(),
        probes: probes(),
        samples: samples(),
        marks: Marks {
            load_start: 1_000 * MS,
            load_end: 60_000 * MS,
            all_healed: 60_200 * MS,
            final_reads_start: 62_200 * MS,
            end: 63_000 * MS,
        },
        write_probes: Vec::new(),
        catch_ups: Vec::new(),
        rate: None,
        verdicts: BTreeMap::from([
            (
                "linearizable".to_owned(),
                Verdict::valid()
                    .with("keys", 12)
                    .with("operations", 88_412)
                    .with("states_explored", 412_003)
                    .with("time_ms", 843.2),
            ),
            (
                "ledger".to_owned(),
                Verdict::valid()
                    .with("acknowledged", 20_412)
                    .with("lost", 0),
            ),
        ]),
        ledgers: vec![LedgerMetrics {
            name: "ledger".into(),
            acknowledged: 20_412,
            lost: 0,
            lost_seconds: 0.0,
            lost_span_seconds: 0.0,
            unacknowledged: 61,
            unacknowledged_survived: 22,
        }],
        method: Default::default(),
    }
}

fn run() -> Run {
    let pair = |name: &str, value: &str| (name.to_owned(), value.to_owned());
    Run {
        startup_timeout_s: 15.0,
        late_after_s: 0.25,
        name: "smoke".into(),
        seed: 7,
        system: "strata".into(),
        workload: "register+ledger".into(),
        nemesis: ["kill", "pause", "partition", "lag"]
            .map(str::to_owned)
            .to_vec(),
        environment: "netns".into(),
        nodes: NODES.map(str::to_owned).to_vec(),
        version: "0.1.0".into(),
        started: "2026-11-22T23:00:00Z".into(),
        repeat: "shakedown test --seed 7 --time 60s --nemesis kill,pause,partition,lag".into(),
        program: Some(results::Program {
            path: "target/release/strata".into(),
            bytes: 68_703_264,
            sha256: "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad".into(),
        }),
        machine: vec![
            pair("kernel", "Linux 6.1.0"),
            pair("processors", "2"),
            pair("memory", "7.8 GiB"),
            pair("file system", "ext4"),
        ],
        data_bytes: Some(92 << 20),
        missing_logs: Vec::new(),
        malformed_responses: Vec::new(),
        remarks: Vec::new(),
        not_exercised: vec![
            "Clocks: no fault moved a node's clock.".into(),
            "Disks: no write was torn, delayed or refused.".into(),
        ],
        expected_checks: vec!["linearizable".into(), "ledger".into()],
        scheduled_faults: 5,
        operations_floor: 1_000,
        clients: 10,
        ..Run::default()
    }
}

fn faults() -> Vec<FaultRecord> {
    let mut records = Vec::new();
    for (n, spec) in FAULTS.iter().enumerate() {
        let heal = spec.t0 + spec.heal;
        let steps = [
            (Step::Intend, spec.t0 - 12),
            (Step::Effective, spec.t0),
            (Step::Heal, heal),
            (Step::Healed, heal + spec.healed),
        ];
        for (step, time) in steps {
            records.push(FaultRecord {
                fault: n as u32 + 1,
                step,
                time: time * MS,
                kind: checker::history::faults::FaultKind::from_name(spec.kind).unwrap(),
                traits: None,
                variant: spec.variant.into(),
                targets: spec.targets.iter().map(|t| t.to_string()).collect(),
                leader: Some(spec.leader.into()),
                hit_leader: step == Step::Effective && spec.hit.0,
                hit_majority: step == Step::Effective && spec.hit.1,
                proof: match step {
                    Step::Effective => serde_json::from_str(spec.proof).unwrap(),
                    _ => Default::default(),
                },
                error: None,
            });
        }
    }
    records
}

/// Returns the end of the outage, if this kind of connection has one at this time.
fn outage_end(time: u64, connection: Connection) -> Option<u64> {
    FAULTS.iter().find_map(|spec| {
        let back = match connection {
            Connection::New => spec.back.0,
            Connection::Kept => spec.back.1,
        };
        (spec.t0..spec.t0 + back)
            .contains(&time)
            .then_some(spec.t0 + back)
    })
}

/// Returns the fault that keeps this node from responding at this time.
fn hit_by(node: &str, time: u64) -> Option<&'static FaultSpec> {
    FAULTS.iter().find(|spec| {
        let until = spec.t0 + spec.heal + spec.healed;
        spec.kind != "lag" && spec.targets.contains(&node) && (spec.t0..until).contains(&time)
    })
}

fn probes() -> Vec<Probe> {
    let mut probes = Vec::new();
    for (n, node) in NODES.iter().enumerate() {
        for (offset, connection) in [(0, Connection::Kept), (1, Connection::New)] {
            for (count, time) in (1_000..62_000).step_by(20).enumerate() {
                let at = time + 2 * n as u64 + offset;
                let (took, error) = match (hit_by(node, at), outage_end(at, connection)) {
                    (Some(spec), _) if spec.kind == "kill" => (1, Some("connect: refused")),
                    (Some(_), _) => (300, Some("timeout")),
                    (None, Some(back)) if back - at < 300 => (back - at + 1, None),
                    (None, Some(_)) => (300, Some("timeout")),
                    (None, None) => (1, None),
                };
                probes.push(Probe {
                    intended: at * MS,
                    sent: at * MS + 40_000,
                    done: (at + took) * MS
                        + if error.is_none() && took == 1 {
                            300_000
                        } else {
                            0
                        },
                    node: node.to_string(),
                    connection,
                    write: count % 2 == 0,
                    ok: error.is_none(),
                    error: error.map(str::to_owned),
                });
            }
        }
    }
    probes.sort_by_key(|probe| probe.intended);
    probes
}

fn samples() -> Vec<Sample> {
    let mut samples = Vec::new();
    for time in (0..63_000).step_by(50) {
        let known_leader = LEADERS.iter().rev().find(|(from, ..)| *from <= time);
        let (_, leader, term) = *known_leader.unwrap();
        let outage = outage_end(time, Connection::New);
        let commit = 2 * time;
        for node in NODES {
            if hit_by(node, time).is_some() {
                samples.push(Sample {
                    up: false,
                    ..sample(time, node)
                });
                continue;
            }
            // The fault is detected 400 ms before the outage ends. Until then, all servers report the old leader.
            let is_detected = outage.is_some_and(|back| time + 400 >= back);
            let lagging = FAULTS.iter().rev().find(|spec| {
                spec.targets.contains(&node)
                    && (spec.t0..spec.t0 + spec.heal + spec.caught_up).contains(&time)
            });
            let applied = match lagging {
                Some(spec) => 2 * spec.t0,
                None => commit,
            };
            let restarted = FAULTS
                .iter()
                .rev()
                .find(|k| k.kind == "kill" && k.targets.contains(&node) && time >= k.t0 + k.heal);
            // Counters reset when the server restarts.
            let since_start_ms = restarted.map_or(time, |k| time - k.t0 - k.heal);
            let lag = &FAULTS[3];
            let installed =
                u64::from(node == "n5" && time >= lag.t0 + lag.heal + lag.caught_up / 2);
            let status = ServerStatus {
                role: match () {
                    () if is_detected && node == "n4" => "candidate".into(),
                    () if outage.is_none() && node == leader => "leader".into(),
                    () => "follower".into(),
                },
                term: if is_detected { term + 1 } else { term },
                leader: (!is_detected).then(|| leader.to_owned()),
                commit: Some(applied),
                applied: Some(applied),
                first_index: Some(commit.saturating_sub(2_000)),
                checkpoint_index: Some(commit / 1_000 * 1_000),
                snapshots_installed: Some(installed),
                snapshots_installed_total: Some(installed),
                snapshots_installed_delta: installed,
                snapshot_bytes_received: installed * 3_400_000,
                snapshot_last_bytes: installed * 3_400_000,
                snapshot_last_full_bytes: installed * 68_000_000,
                snapshot_last_base: installed * 76_000,
                // There is a checkpoint every 1,000 entries. Ten small files are merged into one, and ten of those into
                // a full one.
                checkpoint_chain: 1 + commit / 1_000 % 10 + commit / 10_000 % 10,
                checkpoints_written: Some(since_start_ms / 500),
                checkpoint_bytes_written: since_start_ms / 500 * 1_540_000,
                checkpoint_bytes_changed: since_start_ms / 500 * 700_000,
                checkpoint_longest_pause_us: 31.5,
                voters: NODES.map(str::to_owned).to_vec(),
                recovery_ms: match restarted {
                    Some(_) => BTreeMap::from(
                        [
                            ("open", 3.1),
                            ("load", 41.0),
                            ("replay", 187.5),
                            ("join", 320.0),
                        ]
                        .map(|(name, ms)| (name.to_owned(), ms)),
                    ),
                    None => BTreeMap::new(),
                },
                recovery_counts: match restarted {
                    Some(_) => BTreeMap::from([
                        ("checkpoint_index".to_owned(), 19_000),
                        ("replayed_entries".to_owned(), 812),
                    ]),
                    None => BTreeMap::new(),
                },
                uptime_ms: since_start_ms,
                ..ServerStatus::default()
            };
            samples.push(Sample {
                status,
                ..sample(time, node)
            });
        }
    }
    samples
}

fn sample(time: u64, node: &str) -> Sample {
    Sample {
        time: time * MS,
        node: node.to_owned(),
        up: true,
        ..Sample::default()
    }
}

/// Returns the events of twenty clients with about 130 operations/s each, which slow down for a while after an outage.
fn events() -> Vec<Event> {
    let mut events: Vec<(u64, u64, Phase, Op)> = Vec::new();
    let mut rng = Lcg(7);
    for client in 0..20u64 {
        let mut process = client;
        let mut at = 1_000 * MS + client * 300_000;
        while at < 60_000 * MS {
            let op = match rng.below(4) {
                0 | 1 => Op::Read { key: 1.into() },
                2 => Op::Write {
                    key: 1.into(),
                    value: 5.into(),
                },
                _ => Op::Cas {
                    key: 1.into(),
                    from: 5.into(),
                    to: 6.into(),
                },
            };
            let is_settling = FAULTS
                .iter()
                .filter(|k| k.back.0 > 0)
                .any(|k| (k.t0 + k.back.0..k.t0 + k.back.0 + 800).contains(&(at / MS)));
            let tail = if rng.below(30) == 0 { 4_000_000 } else { 0 };
            let latency =
                1_200_000 + rng.below(1_500_000) + tail + if is_settling { 9_000_000 } else { 0 };
            let outage = outage_end(at / MS, Connection::New);
            let done = match outage {
                Some(back) if back * MS - at >= 300 * MS => at + 300 * MS,
                Some(back) => back * MS + latency,
                None => at + latency,
            };
            let phase = match outage {
                Some(back) if back * MS - at >= 300 * MS => Phase::Info(Reason::new("timeout")),
                _ if matches!(op, Op::Cas { .. }) && rng.below(3) == 0 => {
                    Phase::Fail(Reason::new("cas-mismatch"))
                }
                _ => Phase::Ok(match op {
                    Op::Read { .. } => Ret::Value(Value::Int(5)),
                    _ => Ret::Done,
                }),
            };
            let crashed = matches!(phase, Phase::Info(_));
            events.push((at, process, Phase::Invoke, op.clone()));
            events.push((done, process, phase, op));
            if crashed {
                process += 20;
            }
            at = done + 20_000_000 + rng.below(1_000_000);
        }
    }
    events.sort_by_key(|(time, ..)| *time);
    events
        .into_iter()
        .enumerate()
        .map(|(index, (time, process, phase, op))| Event {
            index: index as u64,
            time,
            process: ProcessId(process),
            phase,
            op,
        })
        .collect()
}

/// A small deterministic random number generator, so that the run is the same on every machine.
struct Lcg(u64);

impl Lcg {
    fn below(&mut self, limit: u64) -> u64 {
        self.0 = self
            .0
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) % limit
    }
}
