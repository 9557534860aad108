//! Tests the rules on scripts, and on a simulated store that keeps its promise.

use super::*;
use crate::run::recovery::SECOND;
use checker::history::faults::Step;
use checker::{Event, Key, Op, Phase, ProcessId, Ret};
use rand::RngExt;
use workloads::keys::LEDGER;

/// Runs steps that take a second each: `a1` appends 1 to the list a, `a=1,2` reads it, `sync` syncs, and any other is a fault.
fn analyze(declared: &str, script: &str) -> Analysis {
    let (mut observations, mut faults, mut syncs) =
        (Observations::default(), Vec::new(), Vec::new());
    for (number, step) in (1..).zip(script.split_whitespace()) {
        let (time, key) = (
            u64::from(number) * SECOND,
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
        } else {
            faults.extend(
                (0..)
                    .zip([Step::Intend, Step::Effective, Step::Heal, Step::Healed])
                    .map(|(offset, at)| FaultRecord {
                        step: at,
                        kind: step.into(),
                        hit_leader: true,
                        ..FaultRecord::from_exit(
                            number,
                            time + offset,
                            "n1".into(),
                            false,
                            String::new(),
                        )
                    }),
            );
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
        &Timeline::new(&declared, &faults, &[], syncs, u64::MAX),
    )
}

const ANY: &str = "{at: [power-loss]}";
const PER_KEY: &str = "{at: [power-loss], keeps: key-prefix}";
const TIMED: &str = "{at: [power-loss], max_seconds: 1.5}";
const COUNTED: &str = "{at: [power-loss], max_writes: 2}";

#[test]
fn each_script_has_its_anomaly() {
    use Anomaly::*;
    for (declared, script, expected) in [
        (ANY, "a1 a2 power-loss a=1 a3 a=1,3", None),
        (ANY, "a1 a2 power-loss a=1 a3 power-loss a=", None),
        (ANY, "a1 a2 power-loss a3 sync power-loss a=1,3", None),
        (ANY, "a1 a2 a3 power-loss a=1,3", Some(Hole)),
        (ANY, "a1 b1 power-loss b=1 a=", Some(Hole)),
        (ANY, "a1 b1 power-loss b=1 power-loss a=", None),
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
fn only_what_follows_the_last_survivor_is_undone() {
    let script = "a1 sync a2 a3 a4 power-loss a=1,2";
    assert_eq!(analyze(ANY, script).undone[0], 3 * SECOND..6 * SECOND + 1);
    assert_eq!(
        analyze(PER_KEY, script).undone[0],
        2 * SECOND..6 * SECOND + 1
    );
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
