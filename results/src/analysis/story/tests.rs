use super::*;
use crate::records::diagnosis::Suspect;
use crate::records::explore::Finding;
use crate::records::story::{FaultEffect, ViolationKind};
use checker::history::faults::FaultRecord;
use checker::history::observed::Sample;
use checker::{Anomaly, Culprit, LostAppend, Outage};
use checker::{Event, Key, Op, Phase, ProcessId, Ret, Value, Verdict};
use itertools::Itertools;
use serde_json::{Value as Json, json};

const MS: u64 = 1_000_000;

/// Returns an empty run with one client for each server.
pub(crate) fn run(nodes: u64) -> Recorded {
    let mut recorded = Recorded::default();
    recorded.run.nodes = (1..=nodes).map(|n| format!("n{n}")).collect();
    recorded.run.clients = nodes;
    recorded
}

/// Adds a fault whose `healed` record comes much later than its `heal`.
pub(crate) fn inject(run: &mut Recorded, title: &str, targets: &str, ms: Range<u64>, proof: Json) {
    let number = run.faults.last().map_or(1, |record| record.fault + 1);
    let (kind, variant) = title.split_once(' ').unwrap_or((title, ""));
    let steps = [
        ("intend", ms.start - 5),
        ("effective", ms.start),
        ("heal", ms.end),
        ("healed", ms.end + 60_000),
    ];
    for (step, time) in steps {
        let has_proof = (step == "intend") == proof.get("reach").is_some();
        let record = json!({
            "fault": number, "step": step, "time": time * MS, "kind": kind, "variant": variant,
            "targets": targets.split(' ').collect_vec(), "proof": if has_proof { proof.clone() } else { json!({}) },
        });
        run.faults.push(serde_json::from_value(record).unwrap());
    }
}

/// Adds a sample every 100 ms. An empty role stands for no response.
pub(crate) fn report(run: &mut Recorded, node: &str, role: &str, term: u64, ms: Range<u64>) {
    for time in ms.step_by(100) {
        let sample = json!({"time": time * MS, "node": node, "up": !role.is_empty(), "role": role, "term": term});
        run.samples
            .push(serde_json::from_value::<Sample>(sample).unwrap());
    }
}

/// Adds an operation that succeeds at a time, and returns the index of its completion.
fn complete(run: &mut Recorded, process: u64, op: Op, ret: Ret, ms: u64) -> u64 {
    let events = &mut run.history.events;
    for (phase, time) in [(Phase::Invoke, ms - 3), (Phase::Ok(ret), ms)] {
        events.push(Event {
            index: events.len() as u64,
            time: time * MS,
            process: ProcessId(process),
            phase,
            op: op.clone(),
        });
    }
    events.len() as u64 - 1
}

pub(crate) fn lose_write(run: &mut Recorded, process: u64, ms: u64) {
    let (key, value) = (Key::Int(3), 17);
    let index = complete(run, process, Op::Append { key, value }, Ret::Done, ms);
    let mut verdict = Verdict::invalid("lost");
    verdict.counts.lost = Some(4);
    verdict.witness.lost_appends.push(LostAppend {
        process,
        key: Key::Int(3),
        value: value.into(),
        acknowledged_ms: ms as f64,
        index,
    });
    run.verdicts.insert("ledger".into(), verdict);
}

fn not_linearizable(completion: u64) -> Verdict {
    let mut verdict = Verdict::invalid("no order");
    verdict.witness.culprit = Some(Culprit {
        index: Some(completion),
        ..Culprit::default()
    });
    verdict
}

fn killed_once() -> Recorded {
    let mut run = run(3);
    inject(&mut run, "kill", "n1", 10_000..12_000, json!({}));
    run
}

fn spans(story: &Story, lane: usize) -> Vec<String> {
    let spans = story.lanes[lane].spans.iter().map(|span| {
        let term = span.term.map_or(String::new(), |term| format!(" {term}"));
        format!("{:?}{term} {}..{}", span.state, span.from_ms, span.to_ms)
    });
    spans.collect()
}

fn violation(run: &Recorded) -> (ViolationKind, String) {
    let found = Story::new(run, 1).unwrap().violation.unwrap();
    let node = found.node.unwrap_or_default();
    let text = format!("{node} {} {}", found.time_ms, found.description);
    (found.kind, text)
}

#[test]
fn a_killed_leader_is_down_until_the_healing_begins() {
    let mut run = killed_once();
    report(&mut run, "n1", "leader", 2, 0..10_100);
    report(&mut run, "n1", "", 0, 10_100..12_400);
    report(&mut run, "n1", "follower", 3, 12_400..20_000);
    report(&mut run, "n2", "leader", 0, 10_500..11_000);
    report(&mut run, "n2", "", 0, 11_000..11_100);
    report(&mut run, "n2", "leader", 0, 11_100..20_000);
    let story = Story::new(&run, 1).unwrap();
    let expected = [
        "Leader 2 9000..10000",
        "Down 10000..12000",
        "Unresponsive 12000..12400",
    ];
    assert_eq!(spans(&story, 0), expected);
    assert_eq!(spans(&story, 1), ["Leader 10500..13000"]);
}

#[test]
fn a_paused_server_that_is_killed_is_down() {
    let mut run = run(1);
    inject(&mut run, "pause", "n1", 2_000..4_000, json!({}));
    let proof = json!({"point": "after sync log", "reached_by": "n1"});
    inject(&mut run, "kill", "n1", 3_000..5_000, proof);
    let exit = FaultRecord::from_exit(0, 5_500 * MS, "n1".into(), false, "panic".into());
    run.faults.push(exit);
    let story = Story::new(&run, 1).unwrap();
    assert_eq!(spans(&story, 0), ["Paused 2000..3000", "Down 3000..5000"]);
    assert_eq!(story.faults[1].point.as_deref(), Some("after sync log"));
    assert_eq!(story.lanes[0].exits_ms, [5_500.0]);
}

#[test]
fn earlier_faults_and_those_without_effect_are_left_out() {
    let mut run = killed_once();
    inject(&mut run, "pause", "n2", 30_000..31_000, json!({}));
    inject(&mut run, "kill", "n3", 50_000..51_000, json!({}));
    run.faults.truncate(9);
    let story = Story::new(&run, 2).unwrap();
    assert_eq!((story.from_ms, story.to_ms), (29_000.0, 32_000.0));
    assert_eq!(story.faults.len(), 1);
    assert_eq!(Story::new(&run, 3), None);
}

#[test]
fn link_faults_have_their_directed_links() {
    let mut run = run(3);
    let reach = json!({"n1": "n1", "n2": "n2 n3", "n3": "n2 n3"});
    let one_way = json!({"reach": reach, "direction": "can't hear"});
    let faults = [
        ("partition one", json!({"reach": reach})),
        ("partition one-way", one_way),
        ("hold outgoing", json!({"links": "n1->n2 n1->n3"})),
        ("hold requests", json!({"links": "n1->n2"})),
        ("slow-link delay", json!({"links": "n3->n1"})),
    ];
    for (title, proof) in faults {
        inject(&mut run, title, "n1", 1_000..2_000, proof);
    }
    let faults = Story::new(&run, 1).unwrap().faults;
    let lines = faults.iter().map(|fault| {
        let mut links = fault.links.iter().map(|(from, to)| format!("{from}>{to}"));
        format!("{:?} {}", fault.effect, links.join(" "))
    });
    let expected = [
        "CutLinks n1>n2 n1>n3 n2>n1 n3>n1",
        "CutLinks n2>n1 n3>n1",
        "HeldLinks n1>n2 n1>n3",
        "HeldRequests n1>n2",
        "SlowLinks n3>n1",
    ];
    assert_eq!(lines.collect_vec(), expected);
}

#[test]
fn a_lag_cuts_its_links_before_it_counts_as_effective() {
    let mut run = run(2);
    let reach = json!({"reach": {"n1": "n1", "n2": "n2"}});
    inject(&mut run, "lag", "n1", 6_000..6_001, reach);
    run.faults[0].time = 2_000 * MS;
    let lag = &Story::new(&run, 1).unwrap().faults[0];
    assert_eq!((lag.effect, lag.from_ms), (FaultEffect::CutLinks, 2_000.0));
}

#[test]
fn a_disk_fault_does_not_take_a_server_down() {
    let mut run = run(1);
    inject(&mut run, "disk-error", "n1", 2_000..4_000, json!({}));
    run.faults[0].traits = serde_json::from_value(json!({"ends_servers": true})).unwrap();
    let story = Story::new(&run, 1).unwrap();
    assert_eq!(story.faults[0].effect, FaultEffect::Other);
    assert!(story.lanes[0].spans.is_empty());
}

#[test]
fn a_lost_write_belongs_to_the_server_that_acknowledged_it() {
    let mut run = killed_once();
    lose_write(&mut run, 4, 8_500);
    let text = "n2 8500 append 17 to key 3, the first of 4";
    assert_eq!(violation(&run), (ViolationKind::LostWrite, text.into()));
    assert_eq!(Story::new(&run, 1).unwrap().from_ms, 7_500.0);
}

#[test]
fn a_distant_violation_does_not_stretch_the_interval() {
    for time in [1_000, 90_000] {
        let mut run = killed_once();
        let mut verdict = Verdict::invalid("stuck");
        verdict.attach(&Suspect::new("n3", "is stuck", 0, time * MS));
        run.verdicts.insert("recovery".into(), verdict);
        let story = Story::new(&run, 1).unwrap();
        assert_eq!((story.from_ms, story.to_ms), (9_000.0, 13_000.0));
        assert_eq!(violation(&run).1, format!("n3 {time} is stuck"));
    }
}

#[test]
fn a_read_is_stale_only_if_its_value_had_been_written() {
    for (returned, kind) in [(7, ViolationKind::StaleRead), (8, ViolationKind::Other)] {
        let mut run = killed_once();
        let (key, value) = (Key::Int(0), Value::Int(7));
        let read = Op::Read { key: key.clone() };
        complete(&mut run, 0, Op::Write { key, value }, Ret::Done, 9_000);
        let index = complete(&mut run, 2, read, Ret::Value(Value::Int(returned)), 11_000);
        let verdict = not_linearizable(index);
        run.verdicts.insert("linearizable".into(), verdict);
        let (found, text) = violation(&run);
        assert_eq!(found, kind);
        assert!(text.starts_with("n3 11000 key 0 returned"), "{text}");
    }
}

#[test]
fn a_read_of_an_unacknowledged_write_is_stale_only_if_the_checker_says_so() {
    for (anomaly, kind) in [
        (Anomaly::StaleRead, ViolationKind::StaleRead),
        (Anomaly::LinearizabilityViolation, ViolationKind::Other),
    ] {
        let mut run = killed_once();
        let read = Op::Read { key: Key::Int(0) };
        let index = complete(&mut run, 2, read, Ret::Value(Value::Int(7)), 11_000);
        let mut verdict = not_linearizable(index);
        verdict.violation = Some(anomaly.seen(String::new()));
        run.verdicts.insert("linearizable".into(), verdict);
        assert_eq!(violation(&run).0, kind, "{anomaly}");
    }
}

#[test]
fn an_outage_belongs_to_no_server() {
    let mut run = killed_once();
    let mut verdict = Verdict::invalid("outage");
    verdict.witness.outages.push(Outage {
        from_ms: 10_020.0,
        ..Outage::default()
    });
    run.verdicts.insert("availability".into(), verdict);
    assert_eq!(violation(&run).1, " 10020 an outage began");
}

#[test]
fn findings_open_with_and_without_a_story() {
    let mut finding: Finding = serde_json::from_str(r#"{"symptom": "crash"}"#).unwrap();
    assert!(json!(finding).get("story").is_none());
    let mut run = killed_once();
    lose_write(&mut run, 0, 9_900);
    finding.story = Story::new(&run, 1);
    let stored: Finding = serde_json::from_value(json!(finding)).unwrap();
    assert_eq!(stored, finding);
    let later: FaultEffect = serde_json::from_value(json!("flood")).unwrap();
    assert_eq!(later, FaultEffect::Other);
}
