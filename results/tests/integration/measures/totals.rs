//! The totals of a run: outages, throughput, latency and lost writes.

use super::*;

#[test]
fn service_outages_match_the_three_stoppages() {
    let results = clean();
    let service = &results.availability.service;
    assert_eq!(service.outages.count, 3);

    let lengths: Vec<f64> = service
        .outages
        .intervals
        .iter()
        .map(|outage| outage.to_ms - outage.from_ms)
        .collect();
    for (found, expected) in lengths.iter().zip([1_200.0, 1_500.0, 4_000.0]) {
        assert!((found - expected).abs() <= 20.0, "{found} {expected}");
    }
    let n2 = &results.availability.by_node["n2"];
    assert!(n2.outages.longest_ms >= 5_000.0, "{n2:?}");
}

#[test]
fn open_operations_count_as_unknown() {
    let mut recorded = specimen::recorded();
    let before = measure(&recorded).ops;
    recorded
        .history
        .events
        .retain(|event| !matches!(event.phase, checker::Phase::Info(_)));
    assert_eq!(measure(&recorded).ops, before);
    assert!(before.info > 0);
}

#[test]
fn lost_writes_are_counted_over_all_ledgers() {
    let mut recorded = specimen::recorded();
    recorded.ledgers[0].lost = 41;
    recorded.ledgers[0].lost_seconds = 0.4125;
    recorded.ledgers.push(recorded.ledgers[0].clone());
    let rpo = measure(&recorded).rpo;
    assert_eq!((rpo.lost, rpo.acknowledged), (82, 40_824));
    assert_eq!(rpo.lost_seconds, 0.4125);
}

#[test]
fn the_total_of_no_outages_is_positive_zero() {
    let mut recorded = specimen::recorded();
    recorded
        .probes
        .retain(|probe| probe.ok && probe.done - probe.intended < 100 * MS);
    recorded.history.events.clear();
    recorded.faults.clear();
    let outages = measure(&recorded).availability.service.outages;
    assert_eq!(outages.count, 0);
    assert!(outages.total_ms.is_sign_positive());
}

#[test]
fn operations_per_second_are_those_of_the_load_alone() {
    let rate = |results: &Results| {
        let metric = results::metrics::Metric::by_name("throughput.ok").unwrap();
        metric.exact_value(results).unwrap()
    };
    let line = |results: &Results| {
        let text = results::table::summary(results, false);
        let line = text
            .lines()
            .find(|line| line.contains("operations"))
            .unwrap();
        line.rsplit(' ').next().unwrap().to_owned()
    };
    let mut recorded = specimen::recorded();
    let before = recorded.history.events.len();
    // Add as many final reads as there were operations under load, all within one second.
    let final_reads = recorded
        .history
        .events
        .clone()
        .into_iter()
        .map(|mut event| {
            event.process.0 += 50_000_000;
            event.time = recorded.marks.final_reads_start + event.time / 100;
            event
        });
    recorded
        .history
        .events
        .extend(final_reads.collect::<Vec<_>>());
    let results = measure(&recorded);
    assert_eq!(recorded.history.events.len(), 2 * before);
    assert_eq!(results.ops.ok, 2 * clean().ops.ok);
    assert_eq!(rate(&results), rate(clean()));
    assert_eq!(line(&results), line(clean()));
}

#[test]
fn latencies_of_probes_are_those_of_the_load_alone() {
    let mut recorded = specimen::recorded();
    let after = recorded.marks.load_end + 1;
    for n in 0..100_000 {
        let mut probe = recorded.probes[0].clone();
        (probe.ok, probe.intended, probe.done) = (true, after + n, after + n + 1);
        recorded.probes.push(probe);
    }
    assert_eq!(measure(&recorded).latency, clean().latency);
}

#[test]
fn an_interrupted_run_is_measured_up_to_its_last_record() {
    let mut recorded = specimen::recorded();
    let cutoff = 31_000 * MS;
    recorded.history.events.retain(|event| event.time < cutoff);
    recorded.probes.retain(|probe| probe.done < cutoff);
    recorded.samples.retain(|sample| sample.time < cutoff);
    recorded.faults.retain(|record| record.time < cutoff);
    let start = recorded.marks.load_start;
    for load_start in [start, 0] {
        recorded.marks = results::Marks {
            load_start,
            ..results::Marks::default()
        };
        recorded.complete_marks();
        assert!(recorded.marks.end > 30_900 * MS && recorded.marks.end < cutoff);
        assert_eq!(recorded.marks.load_end, recorded.marks.end);
        let results = measure(&recorded);
        assert!(results.availability.service.probes > 10_000);
        assert_near(rto(&results, 1).first_success_ms, 1_201.0, 0.001);
        assert_eq!(results.rto.all.first_success.n, 2);
    }
    // Existing marks are preserved, even if later ones are missing.
    recorded.marks.load_end = 30_000 * MS;
    recorded.marks.end = 0;
    recorded.complete_marks();
    assert_eq!(recorded.marks.load_end, 30_000 * MS);
    let whole = specimen::recorded();
    let mut same = whole.clone();
    same.complete_marks();
    assert_eq!(same.marks, whole.marks);
}

#[test]
fn a_loss_is_reported_by_its_span_regardless_of_client_idle_time() {
    let mut recorded = specimen::recorded();
    let ledger = &mut recorded.ledgers[0];
    (ledger.lost, ledger.lost_seconds, ledger.lost_span_seconds) = (4, 80.0, 0.7);
    let description = measure(&recorded).rpo.sentence();
    assert!(
        description.contains("lost, written within 0.700 s"),
        "{description}"
    );
}

#[test]
fn bytes_of_metrics_have_the_units_of_all_other_sizes() {
    use results::metrics::{Unit, value};
    assert_eq!(value(3_145_728.0, Unit::Bytes), "3.0 MiB");
    assert_eq!(value(-2_048.0, Unit::Bytes), "-2.0 KiB");
}
