//! Tests measuring an interval of the synthetic run as if it were a separate run.

use crate::specimen;
use checker::ledger::Ledger;
use checker::{History, Validity};
use results::experiment::{Fault, Observation};
use results::{Recorded, RunInterval, measure};

#[test]
fn a_fault_is_measured_in_its_interval_as_in_the_whole_run() {
    let recorded = specimen::recorded();
    let whole = measure(&recorded);
    let mut from = whole.marks.load_start;
    for (at, fault) in whole.faults.iter().enumerate() {
        let next = whole.faults.get(at + 1).and_then(|next| next.effective_ms);
        let interval = RunInterval {
            from,
            to: next.map_or(whole.marks.load_end, |ms| (ms * 1e6) as u64),
            faults: Some((fault.id, fault.id)),
        };
        let part = interval.extract(&recorded);
        let alone = interval.measure(&part, &whole);
        assert_eq!(alone.faults.len(), 1);
        let (alone, whole) = (&alone.faults[0].rto, &fault.rto);
        let measures = |rto: &Option<results::measure::Rto>| {
            rto.as_ref().map(|rto| {
                let recovery = rto.recovery.clone();
                (rto.first_success_ms, rto.rejoin_ms, rto.detect_ms, recovery)
            })
        };
        assert_eq!(measures(alone), measures(whole), "fault {}", fault.id);
        from = fault.healed_ms.map_or(from, |ms| (ms * 1e6) as u64);
    }
}

#[test]
fn an_interval_counts_only_its_own_events_and_keeps_the_verdict_of_the_run() {
    let recorded = specimen::recorded();
    let whole = measure(&recorded);
    let middle = (whole.marks.load_start + whole.marks.load_end) / 2;
    let half = |from, to| {
        let interval = RunInterval {
            from,
            to,
            faults: None,
        };
        interval.measure(&interval.extract(&recorded), &whole)
    };
    let halves = [
        half(whole.marks.load_start, middle),
        half(middle, whole.marks.load_end),
    ];
    let operations = |results: &results::Results| results.latency.operations["all"].n;
    let both: u64 = halves.iter().map(operations).sum();
    // Operations that were in flight at the midpoint complete outside their interval.
    assert!(both <= operations(&whole) && both + 50 > operations(&whole));
    let bytes = |results: &results::Results| results.checkpoints.all.bytes_written;
    assert!(
        halves
            .iter()
            .all(|half| half.valid == whole.valid && half.faults.is_empty())
    );
    assert!(halves.iter().map(bytes).sum::<u64>() <= bytes(&whole));
    assert!(
        halves
            .iter()
            .map(bytes)
            .all(|bytes| bytes < checkpoint_bytes(&whole))
    );
}

#[test]
fn a_write_that_was_read_just_before_the_fault_that_destroyed_it_is_lost() {
    let history = r#"{"version":1,"workload":"ledger","model":"ledger"}
{"index":0,"time":10,"process":0,"type":"invoke","f":"append","key":7,"value":1}
{"index":1,"time":20,"process":0,"type":"ok","f":"append","key":7,"value":1}
{"index":2,"time":30,"process":0,"type":"invoke","f":"list","key":7,"value":null}
{"index":3,"time":40,"process":0,"type":"ok","f":"list","key":7,"value":[1]}
{"index":4,"time":50,"process":"nemesis","type":"info","f":"power-loss","value":null}
{"index":5,"time":60,"process":0,"type":"invoke","f":"append","key":7,"value":2}
{"index":6,"time":70,"process":0,"type":"ok","f":"append","key":7,"value":2}
{"index":7,"time":80,"process":1,"type":"invoke","f":"list","key":7,"value":null}
{"index":8,"time":90,"process":1,"type":"ok","f":"list","key":7,"value":[2]}
"#;
    let mut recorded = specimen::recorded();
    recorded.history = History::from_reader(history.as_bytes(), "test").unwrap();
    recorded.marks.final_reads_start = 80;
    let before_fault = RunInterval {
        from: 0,
        to: 50,
        faults: None,
    };
    let part = before_fault.extract(&recorded);
    let counts = Ledger::new().analyze(&part.history).stats;
    assert_eq!((counts.acknowledged, counts.lost), (1, 1));
}

fn checkpoint_bytes(results: &results::Results) -> u64 {
    results.checkpoints.all.bytes_written
}

#[test]
fn a_lag_without_a_snapshot_makes_only_its_own_interval_unknown_and_is_no_sample() {
    let mut recorded = specimen::recorded();
    for sample in &mut recorded.samples {
        sample.status.snapshots_installed = Some(0);
        sample.status.snapshots_installed_total = Some(0);
    }
    let interval = |recorded: &Recorded, fault: u32| {
        let whole = measure(recorded);
        assert_ne!(whole.valid, Validity::Valid);
        let interval = RunInterval {
            from: whole.marks.load_start,
            to: whole.marks.load_end,
            faults: Some((fault, fault)),
        };
        let part = interval.extract(recorded);
        let record = Observation::new(Fault::Lag, &part, &interval.measure(&part, &whole));
        (record.check.verdict, record.recoveries.len())
    };
    assert_eq!(interval(&recorded, 1), (Validity::Valid, 1));
    assert_eq!(interval(&recorded, 4), (Validity::Unknown, 0));

    // Any other reason still applies to the whole run.
    let mut unchecked = recorded.clone();
    unchecked.verdicts.remove("ledger");
    assert_eq!(interval(&unchecked, 1).0, Validity::Unknown);
    for verdict in [Validity::Unknown, Validity::Invalid] {
        recorded.verdicts.get_mut("ledger").unwrap().valid = verdict;
        assert_eq!(interval(&recorded, 1).0, verdict);
    }
}
