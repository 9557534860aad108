//! Tests the rules on scripts, and on a simulated store that keeps its promise. `periods` tests the other checks.

mod periods;

use super::*;
use crate::run::checks::recovery::SECOND;
use crate::run::checks::recovery::events::{Event as RecoveryEvent, EventKind};
use checker::history::faults::{FaultRecord, Step};
use checker::history::observed::{Sample, ServerStatus};
use checker::{Event, Key, Op, ProcessId, Ret};
use rand::RngExt;
use workloads::keys::LEDGER;

const NODES: [&str; 3] = ["n1", "n2", "n3"];

fn cluster() -> ServerRecords {
    ServerRecords {
        nodes: NODES.map(String::from).into(),
        ..ServerRecords::default()
    }
}

/// Records a fault such as `kill`, which hits all servers, or `kill:23`, which hits n2 and n3. The leader is n1. The servers
/// recover at once, unless the fault ends with `+`.
fn add_fault(records: &mut ServerRecords, fault: &str, time: u64) {
    let (kind, targets) = fault.split_once(':').unwrap_or((fault, "123"));
    let (kind, variant) = kind.split_once('/').unwrap_or((kind, ""));
    let nodes = targets.matches(char::is_numeric);
    let nodes = Vec::from_iter(nodes.map(|number| format!("n{number}")));
    let number = records.faults.len() as u32;
    let steps = (0..).zip([Step::Intend, Step::Effective, Step::Heal, Step::Healed]);
    records
        .faults
        .extend(steps.map(|(offset, step)| FaultRecord {
            step,
            kind: nemesis::FaultKind::from_name(kind).unwrap(),
            variant: variant.into(),
            targets: nodes.clone(),
            leader: Some("n1".into()),
            hit_leader: targets.contains('1'),
            ..FaultRecord::from_exit(number, time + offset, String::new(), false, String::new())
        }));
    if !fault.ends_with('+') {
        records
            .recovery
            .extend(nodes.into_iter().map(|node| RecoveryEvent {
                time: time + 4,
                kind: EventKind::Recovered { node },
            }));
    }
}

/// Runs steps that take a second each: `a1` appends 1 to the list a, `a=1,2` reads it, `sync` syncs, `lead:n2` reports a
/// leader, and any other is a fault.
fn analyze(declared: &str, script: &str) -> Analysis {
    let (mut observations, mut records, mut syncs) =
        (Observations::default(), cluster(), Vec::new());
    for (number, step) in (1..).zip(script.split_whitespace()) {
        let (time, key) = (
            number * SECOND,
            Key::Int(LEDGER + i64::from(step.as_bytes()[0])),
        );
        let (op, result) = if let Ok(value) = step[1..].parse() {
            (Op::Append { key, value }, Ret::Done)
        } else if let Some((_, elements)) = step.split_once('=') {
            (
                Op::List { key },
                Ret::List(elements.split(',').flat_map(str::parse).collect()),
            )
        } else if step == "sync" {
            syncs.push(time..time + 1);
            continue;
        } else if let Some(node) = step.strip_prefix("lead:") {
            records.samples.push(Sample {
                time,
                node: node.into(),
                status: ServerStatus {
                    role: "leader".into(),
                    ..ServerStatus::default()
                },
                ..Sample::default()
            });
            continue;
        } else {
            add_fault(&mut records, step, time);
            continue;
        };
        for (time, phase) in [(time, Phase::Invoke), (time + 1, Phase::Ok(result))] {
            observations.observe(&Event {
                index: time,
                time,
                process: ProcessId(0),
                phase,
                op: op.clone(),
            });
        }
    }
    let declared = [serde_yaml::from_str(declared).unwrap()];
    rules::analyze(
        &observations,
        &Timeline::new(&declared, &records, syncs, u64::MAX),
    )
}

const ANY: &str = "{at: [power-loss]}";
const RESTORED: &str = "{at: [lose-everything]}";
const PER_KEY: &str = "{at: [power-loss], keeps: key-prefix}";
const AGAIN: &str = "{at: [power-loss], again: true}";
const MAJORITY: &str = "{at: [power-loss], servers: majority}";
const LEADER: &str = "{at: [power-loss], servers: leader}";
const RETURNING: &str = "{at: [kill], servers: returning-leader}";
const TIMED: &str = "{at: [power-loss], max_seconds: 1.5}";
const COUNTED: &str = "{at: [power-loss], max_writes: 2}";

#[test]
fn each_script_has_its_anomaly() {
    use Anomaly::*;
    for (declared, script, expected) in [
        (ANY, "a1 a2 power-loss a=1 a3 a=1,3", None),
        (ANY, "a1 a2 power-loss a=1 a3 power-loss a=1", None),
        (
            ANY,
            "a1 a2 power-loss a=1 a3 power-loss a=",
            Some(Recovered),
        ),
        (AGAIN, "a1 a2 power-loss a=1 a3 power-loss a=", None),
        (ANY, "a1 power-loss power-loss a=", None),
        (RESTORED, "a1 a2 lose-everything a=1", None),
        (
            RESTORED,
            "a1 lose-everything a=1 a2 power-loss a=1",
            Some(Unpermitted),
        ),
        (
            RESTORED,
            "a1 lose-everything a=1 lose-everything a=",
            Some(Recovered),
        ),
        (ANY, "a1 disk-error a=", None),
        (
            ANY,
            "a1 power-loss a=1 a2 request-error/throttle a=1",
            Some(Unpermitted),
        ),
        // A kill does not show that a write is on disk.
        ("{at: [kill]}", "a1 kill a=1 power-loss a=", None),
        ("{at: [kill]}", "a1 kill a=1 kill a=", Some(Recovered)),
        ("{at: [kill]}", "a1 power-loss a=1 kill a=", Some(Recovered)),
        (ANY, "a1 a2 power-loss a3 sync power-loss a=1,3", None),
        (ANY, "a1 a2 a3 power-loss a=1,3", Some(Hole)),
        (ANY, "a1 b1 power-loss b=1 a=", Some(Hole)),
        (AGAIN, "a1 b1 power-loss b=1 power-loss a=", None),
        (PER_KEY, "a1 b1 power-loss b=1 a=", None),
        (ANY, "a1 power-loss a=1 a2 power-loss a=2", Some(Hole)),
        (PER_KEY, "a1 a2 power-loss a=2", Some(Hole)),
        (ANY, "a1 sync a2 power-loss a=", Some(Synced)),
        (ANY, "a1 power-loss a=1 sync power-loss a=", Some(Synced)),
        (ANY, "a1 power-loss a= kill a=1", Some(Returned)),
        (ANY, "a1 a= a=1 power-loss", Some(StaleRead)),
        (ANY, "a1 power-loss a=1 kill a=", Some(Unpermitted)),
        ("{at: [kill]}", "a1 power-loss a=", None),
        (TIMED, "a1 a2 a3 power-loss a=1,2", None),
        (TIMED, "a1 a2 a3 power-loss a=", Some(BeyondTime)),
        (TIMED, "a1 pause a2 pause a3 power-loss a=", None),
        (COUNTED, "a1 a2 a3 power-loss a=1", None),
        (COUNTED, "a1 a2 a3 power-loss a=", Some(BeyondCount)),
        ("{at: [failover]}", "a1 partition a2 a3 a=1,2 a=1,3", None),
        (
            "{at: [failover]}",
            "partition a1 a2 a3 a4 a=1,2,3",
            Some(Unpermitted),
        ),
    ] {
        let found = analyze(declared, script).violation;
        assert_eq!(
            found.map(|violation| violation.anomaly),
            expected,
            "{declared}: {script}"
        );
    }
}

#[test]
fn a_loss_is_permitted_only_if_the_required_servers_were_hit() {
    for (declared, faults, is_permitted) in [
        (ANY, "power-loss:2", false),
        (ANY, "power-loss:1", false),
        (ANY, "power-loss:12", false),
        (ANY, "power-loss:1 power-loss:2 power-loss:3", false),
        (ANY, "power-loss:1+ power-loss:2+ power-loss:3", true),
        (ANY, "kill:3+ power-loss:12", true),
        (ANY, "kill:23+ power-loss:1", false),
        (MAJORITY, "power-loss:1", false),
        (MAJORITY, "power-loss:23", true),
        (MAJORITY, "partition:1+ power-loss:2", true),
        (MAJORITY, "partition:123+ power-loss:2", false),
        (MAJORITY, "clock:1+ power-loss:2", false),
        (MAJORITY, "power-loss:2+ kill:1", true),
        (MAJORITY, "power-loss:2 kill:1", false),
        (MAJORITY, "kill:12", false),
        (LEADER, "power-loss:2", false),
        (LEADER, "power-loss:1", true),
        ("{at: [power-loss], servers: any}", "power-loss:2", true),
        (RETURNING, "kill:2", false),
        (RETURNING, "kill:1+ lead:n1", true),
        (RETURNING, "kill:1+ lead:n2", false),
        (RETURNING, "kill:123+ lead:n2", true),
        // What a disk error has discarded may be served from memory until the server dies.
        (ANY, "disk-error a=1 kill", true),
        (ANY, "disk-error a=1 kill a=1 kill", false),
        (LEADER, "disk-error:2 a=1 kill:1", false),
        (ANY, "power-loss:123+ a=1 kill:2", false),
    ] {
        let violation = analyze(declared, &format!("a1 {faults} a=")).violation;
        assert_eq!(violation.is_none(), is_permitted, "{declared}: {faults}");
    }
    let script = "power-loss:123+ a1 power-loss:2 a=";
    let message = analyze(ANY, script).violation.unwrap().to_string();
    assert!(
        message.ends_with("hit n2, but the declaration requires all servers"),
        "{message}"
    );
}

#[test]
fn a_bound_counts_from_the_first_server_that_was_hit() {
    let declared = "{at: [power-loss], servers: majority, max_writes: 1}";
    let after = |read| {
        analyze(
            declared,
            &format!("a1 a2 power-loss:2+ a3 a4 kill:1 {read}"),
        )
        .violation
    };
    assert!(after("a=1").is_none());
    assert_eq!(after("a=").unwrap().anomaly, Anomaly::BeyondCount);
}

#[test]
fn only_what_follows_the_last_survivor_is_undone() {
    let script = "a1 sync a2 a3 a4 power-loss a=1,2";
    assert_eq!(analyze(ANY, script).undoes_from, [3 * SECOND]);
    assert_eq!(analyze(PER_KEY, script).undoes_from, [2 * SECOND]);
    let loss = &analyze(ANY, script).losses[0];
    assert_eq!((loss.writes, loss.seconds), (2, 1.0));
}

#[test]
fn a_log_that_loses_any_part_of_its_unsynced_tail_is_valid() {
    let mut losses = 0;
    for seed in 0..300 {
        let mut random = workloads::seed::stream(seed, "script");
        let (mut log, mut synced, mut script) = (Vec::new(), 0, Vec::new());
        for value in 0..60 {
            let key = if random.random_ratio(1, 2) { 'a' } else { 'b' };
            script.push(match random.random_range(0..10) {
                0 => {
                    synced = log.len();
                    "sync".into()
                }
                1 | 2 => {
                    log.truncate(random.random_range(synced..=log.len()));
                    synced = log.len();
                    "power-loss".into()
                }
                3 | 4 => format!(
                    "{key}={}",
                    log.iter()
                        .filter(|(of, _)| *of == key)
                        .map(|(_, value)| value)
                        .join(",")
                ),
                _ => {
                    log.push((key, value));
                    synced = synced.max(log.len().saturating_sub(2));
                    format!("{key}{value}")
                }
            });
        }
        let analysis = analyze(COUNTED, &script.join(" "));
        assert_eq!(
            analysis.violation.map(|violation| violation.to_string()),
            None,
            "{script:?}"
        );
        losses += analysis.losses.len();
    }
    assert!(losses > 300, "{losses}");
}

#[test]
fn only_a_lack_of_data_is_expected_before_the_last_period() {
    use checker::UnknownReason::*;
    for reason in [TimeLimit, MemoryLimit, WorkLimit, CheckerFailed, Other] {
        assert!(
            super::counts_in_early_period(&Verdict::unknown(reason, "in any words")),
            "{reason:?}"
        );
    }
    assert!(!super::counts_in_early_period(&Verdict::unknown(
        TooLittleData,
        "time ran out"
    )));
}

#[test]
fn a_bound_is_tested_only_if_a_fault_came_late_enough_to_exceed_it() {
    let is_tested = |seconds: u32, script| {
        let declared = format!("{{at: [kill], max_seconds: {seconds}}}");
        Vec::from_iter(analyze(&declared, script).bounds.into_values())
    };
    assert_eq!(is_tested(2, "a1 a2 a3 a4 kill a=1,2,3"), [true]);
    assert_eq!(is_tested(120, "a1 a2 a3 a4 kill a=1,2,3"), [false]);
    // The sync covers more than the bound does.
    assert_eq!(is_tested(2, "a1 a2 a3 sync a4 kill a=1,2,3"), [false]);
}
