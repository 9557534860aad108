//! How long the service took to return after each fault, including censored recoveries.

use super::*;

#[test]
fn first_success_is_the_known_end_of_each_outage() {
    let results = clean();
    for (id, persistent, new) in [
        (1, 1_201.0, 1_201.0),
        (3, 1_701.0, 1_501.0),
        (5, 4_001.0, 4_001.0),
    ] {
        let rto = rto(results, id);
        assert!(rto.due && !rto.below_resolution, "fault {id}");
        assert_near(rto.first_success_kept_ms, persistent, 0.001);
        assert_near(rto.first_success_new_ms, new, 0.001);
        assert_near(rto.first_success_ms, new.min(persistent), 0.001);
        assert_near(rto.first_write_ms, new.min(persistent), 0.001);
        assert!(rto.censored.is_empty());
    }
}

#[test]
fn an_outage_that_only_delays_requests_lasts_until_the_first_response() {
    let mut recorded = specimen::recorded();
    let hit = fault(clean(), 1).targets.clone();
    let outage = 10_000 * MS..11_201 * MS;
    for probe in &mut recorded.probes {
        if outage.contains(&probe.intended) && !hit.contains(&probe.node) {
            (probe.ok, probe.error) = (true, None);
            probe.done = (probe.intended + MS).max(10_190 * MS);
        }
    }
    let results = measure(&recorded);
    let rto = rto(&results, 1);
    assert!(!rto.below_resolution);
    assert_near(rto.first_success_ms, 190.0, 0.001);
    assert_near(rto.first_write_ms, 190.0, 0.001);
}

#[test]
fn a_fault_that_broke_nothing_is_below_the_resolution() {
    let results = clean();
    for id in [2, 4] {
        let rto = rto(results, id);
        assert!(!rto.due && rto.below_resolution, "fault {id}");
        assert_eq!(rto.first_success_ms, Some(0.0));
        assert_eq!(rto.steady_ms, Some(0.0));
    }
}

#[test]
fn election_phases_come_from_the_samples() {
    let results = clean();
    for (id, detect) in [(1, 800.0), (3, 1_100.0), (5, 3_600.0)] {
        assert_near(rto(results, id).detect_ms, detect, 50.0);
        assert_near(rto(results, id).elect_ms, 400.0, 50.0);
    }
    assert_eq!(rto(results, 2).detect_ms, None);
}

#[test]
fn steady_state_comes_after_the_slow_period_that_follows_an_outage() {
    let results = clean();
    for (id, steady) in [(1, 2_000.0), (3, 2_300.0), (5, 4_800.0)] {
        assert_near(rto(results, id).steady_ms, steady, 200.0);
        assert_eq!(rto(results, id).steady_reason, None);
    }
}

#[test]
fn failures_during_the_next_injection_are_not_attributed_to_this_fault() {
    let mut recorded = with_an_early_fault();
    for probe in &mut recorded.probes {
        if (10_000 * MS..10_780 * MS).contains(&probe.intended) {
            (probe.ok, probe.error) = (true, None);
            probe.done = probe.intended + MS;
        }
    }
    let results = measure(&recorded);
    let first = rto(&results, 1);
    assert!(first.below_resolution, "{first:?}");
    assert!(first.censored.is_empty(), "{first:?}");
}

#[test]
fn a_service_that_is_not_back_before_the_next_fault_is_censored_not_guessed() {
    let results = measure(&with_an_early_fault());
    let first = rto(&results, 1);
    assert_eq!(first.first_success_ms, None);
    assert!(first.censored.contains(&"first_success".to_owned()));
    assert_eq!(first.window_ms, 800.0);
    assert_eq!(results.rto.all.censored, 1);
    assert!(rto(&results, 6).carried_over);
    assert!(!rto(&results, 2).carried_over);
    let reason = first.steady_reason.as_ref().unwrap();
    assert!(reason.contains("before fault 6"), "{reason}");
}

#[test]
fn distributions_cover_the_faults_that_count_toward_the_rto() {
    let results = clean();
    assert_eq!((results.rto.due, results.rto.measured), (3, 3));
    assert_eq!(results.rto.all.first_success.n, 3);
    assert_near(results.rto.all.first_success.p50_ms, 1_501.0, 0.001);
    assert_near(results.rto.all.first_success.max_ms, 4_001.0, 0.001);
    assert_eq!(results.rto.by_kind["kill"].first_success.n, 2);
    assert_eq!(results.rto.by_kind["pause"].first_success.n, 0);
    assert_eq!(results.rto.all.rejoin.n, 5);
}

#[test]
fn a_graceful_stop_is_not_measured_as_a_kill() {
    let after_kill = results::metrics::Metric::by_name("rto.leader_kill_p50").unwrap();
    assert!(after_kill.reading(clean()).is_some());
    // Release 0.3.0 wrote the second form.
    for (kind, variant) in [("stop", ""), ("kill", "graceful")] {
        let mut recorded = specimen::recorded();
        for record in &mut recorded.faults {
            let mut line = serde_json::json!(record);
            if line["kind"] == "kill" {
                line["kind"] = kind.into();
                line["variant"] = variant.into();
            }
            *record = serde_json::from_value(line).unwrap();
        }
        let results = measure(&recorded);
        assert_eq!(after_kill.reading(&results), None);
        assert!(!results.rto.by_kind.contains_key("kill"));
        assert_eq!(results.rto.by_kind["stop"].first_success.n, 2);
    }
}

#[test]
fn the_timeline_of_a_fault_has_every_milestone_with_a_time_or_a_reason() {
    let results = clean();
    let at = |id, moment| {
        let timeline = &rto(results, id).timeline;
        timeline.iter().find(|m| m.moment == moment).unwrap()
    };
    for fault in &results.faults {
        let timeline = &fault.rto.as_ref().unwrap().timeline;
        let moments: Vec<MilestoneKind> = timeline.iter().map(|m| m.moment).collect();
        assert_eq!(moments, MilestoneKind::ALL);
        for milestone in timeline {
            assert_ne!(
                milestone.at_ms.is_some(),
                milestone.reason.is_some(),
                "fault {}: {milestone:?}",
                fault.id
            );
        }
    }
    assert_eq!(at(1, MilestoneKind::Effective).at_ms, Some(0.0));
    assert_near(at(1, MilestoneKind::FirstFailed).at_ms, 0.0, 25.0);
    assert_near(at(1, MilestoneKind::Detected).at_ms, 800.0, 50.0);
    assert_near(at(1, MilestoneKind::Elected).at_ms, 1_200.0, 50.0);
    assert_near(at(3, MilestoneKind::FirstOkNew).at_ms, 1_501.0, 0.001);
    assert_near(at(3, MilestoneKind::FirstOkKept).at_ms, 1_701.0, 0.001);
    assert_near(at(1, MilestoneKind::Healed).at_ms, 4_300.0, 0.001);
    assert_near(at(1, MilestoneKind::Rejoined).at_ms, 5_000.0, 50.0);
    // Requests are slower for 800 ms after the outage, which delays the recovery of throughput and p99.
    assert_near(at(1, MilestoneKind::ThroughputBack).at_ms, 1_950.0, 150.0);
    let ordered = |id| {
        let time = |moment| at(id, moment).at_ms.unwrap();
        time(MilestoneKind::ThroughputBack) <= time(MilestoneKind::P99Back)
            && time(MilestoneKind::P99Back) <= rto(results, id).steady_ms.unwrap()
    };
    assert!(ordered(1) && ordered(3));
    assert!(
        at(2, MilestoneKind::FirstFailed)
            .reason
            .as_ref()
            .unwrap()
            .starts_with("no request failed")
    );
}

#[test]
fn a_burst_after_an_outage_does_not_mask_it() {
    let mut recorded = specimen::recorded();
    // Add a burst of extra operations right after the first outage.
    let outage = 10_000 * MS..11_201 * MS;
    let burst = 11_201 * MS..12_400 * MS;
    let mut added = Vec::new();
    for event in recorded
        .history
        .events
        .iter()
        .filter(|e| burst.contains(&e.time))
    {
        for copy in 1..4u64 {
            let mut event = event.clone();
            event.process.0 += copy * 10_000_000;
            added.push(event);
        }
    }
    recorded.history.events.extend(added);
    recorded.history.events.sort_by_key(|event| event.time);
    let results = measure(&recorded);
    let outage_ms = (outage.end - outage.start) as f64 / 1e6;
    let timeline = &rto(&results, 1).timeline;
    let recovered_ms = timeline
        .iter()
        .find(|m| m.moment == MilestoneKind::ThroughputBack);
    let recovered_ms = recovered_ms.and_then(|milestone| milestone.at_ms).unwrap();
    assert!(
        recovered_ms >= outage_ms && recovered_ms < outage_ms + 150.0,
        "{recovered_ms}"
    );
    assert!(rto(&results, 1).steady_ms.unwrap() >= outage_ms);
}

#[test]
fn a_censored_recovery_counts_as_longer_than_completed_ones() {
    let results = measure(&with_an_early_fault());
    let first = &results.rto.all.first_success;
    assert_eq!((first.n, first.censored), (3, 1));
    assert_near(first.p50_ms, 4_001.0, 0.001);
    assert_eq!((first.p95_ms, first.max_ms), (None, None));
    // One recovery took 4 s, which is a lower bound on the longest.
    assert_near(first.p95_at_least_ms, 4_001.0, 0.001);
    // The time to steady state after the first fault is censored too.
    assert_eq!(results.rto.all.steady.censored, 1);
    assert_eq!(results.rto.all.steady.p95_ms, None);
    assert_eq!(clean().rto.all.steady.censored, 0);
}

#[test]
fn a_censored_value_meets_no_upper_threshold() {
    let expected = [
        ("rto.first_success_p50", "< 5s"),
        ("rto.first_success_p95", "< 5s"),
        ("rto.steady_p95", "<= 1h"),
        ("rto.steady_p95", ">= 1s"),
    ];
    let passed = |results: &Results| {
        expected.map(|one| {
            let expectations = results::suite::Expectations::parse([one]).unwrap();
            expectations.evaluate(results)[0].passed
        })
    };
    assert_eq!(passed(clean()), [true, true, true, true]);
    let results = measure(&with_an_early_fault());
    assert_eq!(passed(&results), [true, false, false, true]);
}

#[test]
fn old_results_without_censored_values_are_aggregated_again_when_read() {
    let results = measure(&with_an_early_fault());
    let mut old = serde_json::to_value(&results).unwrap();
    // Older versions wrote only the two completed recoveries and omitted the censored one.
    old["rto"]["first_success"] =
        serde_json::json!({"n": 2, "p50_ms": 1501.0, "p95_ms": 4001.0, "max_ms": 4001.0});
    let read = Results::parse(&old.to_string()).unwrap();
    assert_eq!(read, results);
}

#[test]
fn a_store_that_cannot_be_probed_has_a_verdict_and_no_recovery_time() {
    let mut recorded = specimen::recorded();
    recorded.probes.clear();
    recorded.run.unprobed = true;
    let results = measure(&recorded);
    assert_eq!(results.valid, Validity::Valid);
    assert_eq!(results.rto.all.first_success.p50(), None);
    assert_eq!(results.rto.all.censored, 0);
}

#[test]
fn service_is_restored_when_the_only_serving_node_recovers() {
    let mut recorded = specimen::recorded();
    for probe in &mut recorded.probes {
        probe.ok &= probe.node == "n1";
    }
    let results = measure(&recorded);
    let kill = &results.faults[0];
    let downtime_ms = kill.heal_ms.unwrap() - kill.effective_ms.unwrap();
    let rto = rto(&results, 1);
    assert_near(
        rto.first_success_new_ms,
        downtime_ms + rto.reconnect_new_ms.unwrap(),
        1.0,
    );
}

#[test]
fn an_outage_is_measured_from_the_last_overlapping_fault_that_hit_the_service() {
    for hits_service in [false, true] {
        let mut recorded = specimen::recorded();
        let first = recorded.faults.iter().filter(|record| record.fault == 1);
        let overlapping = Vec::from_iter(first.map(|record| FaultRecord {
            fault: 6,
            time: record.time + 400 * MS,
            targets: vec!["n5".into()],
            hit_leader: false,
            hit_majority: hits_service,
            ..record.clone()
        }));
        recorded.faults.extend(overlapping);
        recorded.faults.sort_by_key(|record| record.time);
        let results = measure(&recorded);
        assert_eq!(fault(&results, 1).together, [6]);
        assert_eq!(fault(&results, 6).together, [1]);
        assert_eq!((results.rto.due, results.rto.all.censored), (3, 0));
        assert_eq!(rto(&results, 1).measured_from, hits_service.then_some(6));
        let (id, ms) = if hits_service {
            (6, 801.0)
        } else {
            (1, 1_201.0)
        };
        assert_near(rto(&results, id).first_success_ms, ms, 0.001);
    }
}
