//! Tests the onset metric, the time from the request for a fault until it took effect, on the synthetic run.

use crate::specimen;
use crate::specimen::MS;
use checker::history::faults::{FaultRecord, Step};
use results::{Results, measure};

#[test]
fn onset_is_reported_by_kind_of_fault() {
    let mut recorded = specimen::recorded();
    let move_intent_earlier = |records: &mut Vec<FaultRecord>, id: u32, earlier_ms: u64| {
        let mut steps = records.iter_mut();
        let intent = steps.find(|record| record.fault == id && record.step == Step::Intend);
        intent.unwrap().time -= earlier_ms * MS;
    };
    // Every fault takes 12 ms. Make the second kill take 30 ms longer.
    move_intent_earlier(&mut recorded.faults, 5, 30);
    let results = measure(&recorded);
    let kill = &results.onset["kill"];
    assert_eq!((kill.took.n, kill.unknown), (2, 0));
    assert_eq!(
        (kill.took.p50_ms, kill.took.max_ms),
        (Some(12.0), Some(42.0))
    );
    assert_eq!(results.onset["lag"].took.p50_ms, Some(12.0));
    assert_eq!(results.onset.len(), 4);
}

#[test]
fn onset_is_unknown_not_zero_without_an_intent_record() {
    let mut recorded = specimen::recorded();
    let is_intent = |record: &FaultRecord| record.step == Step::Intend;
    recorded
        .faults
        .retain(|record| !is_intent(record) || ![1, 2].contains(&record.fault));
    let results = measure(&recorded);
    let (kill, pause) = (&results.onset["kill"], &results.onset["pause"]);
    assert_eq!((kill.took.n, kill.unknown), (1, 1));
    assert_eq!(kill.took.max_ms, Some(12.0));
    assert_eq!((pause.took.n, pause.unknown), (0, 1));
    assert_eq!((pause.took.p50_ms, pause.took.max_ms), (None, None));
    let text = results::table::summary(&results, false);
    let row = |kind: &str| {
        let (_, table) = text.split_once("time to take effect").unwrap();
        let line = table.lines().find(|line| line.trim().starts_with(kind));
        line.unwrap()
            .split_whitespace()
            .collect::<Vec<_>>()
            .join(" ")
    };
    assert_eq!(row("pause"), "pause 1 unknown unknown");
    assert_eq!(row("kill"), "kill 1 of 2 known 12 ms 12 ms");
}

#[test]
fn onset_is_recomputed_for_old_results() {
    let results = &measure(&specimen::recorded());
    let mut json = serde_json::to_value(results).unwrap();
    assert_eq!(json["onset"]["kill"]["p50_ms"], 12.0);
    json.as_object_mut().unwrap().remove("onset");
    let old = Results::parse(&json.to_string()).unwrap();
    assert_eq!(old.onset, results.onset);
}
