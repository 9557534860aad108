//! Tests the metrics against a synthetic run whose recovery times are known by construction.

mod specimen;

use checker::history::faults::{FaultRecord, RUN_STOPPED, Step};
use checker::{Validity, Verdict};
use results::measure::{FaultSummary, Gate, MilestoneKind, Results, Rto};
use results::{Recorded, measure};
use specimen::MS;
use std::sync::OnceLock;

/// Returns the results of the unmodified run, which are computed once for all tests.
fn clean() -> &'static Results {
    static CLEAN: OnceLock<Results> = OnceLock::new();
    CLEAN.get_or_init(|| measure(&specimen::recorded()))
}

fn fault(results: &Results, id: u32) -> &FaultSummary {
    results.faults.iter().find(|fault| fault.id == id).unwrap()
}

fn rto(results: &Results, id: u32) -> &Rto {
    fault(results, id).rto.as_ref().unwrap()
}

/// Asserts that a value was measured and is within `tolerance` of the expected one.
fn assert_near(found: Option<f64>, expected: f64, tolerance: f64) {
    let found = found.unwrap_or_else(|| panic!("nothing measured, {expected} expected"));
    assert!(
        (found - expected).abs() <= tolerance,
        "{found} measured, {expected} ± {tolerance} expected"
    );
}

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
fn rejoin_counts_from_the_heal_until_the_slowest_hit_node_caught_up() {
    let results = clean();
    for (id, rejoin) in [
        (1, 1_000.0),
        (2, 400.0),
        (3, 600.0),
        (4, 1_000.0),
        (5, 1_200.0),
    ] {
        assert_near(rto(results, id).rejoin_ms, rejoin, 50.0);
    }
}

#[test]
fn a_restarted_server_reports_recovery_phases_and_a_paused_one_does_not() {
    let results = clean();
    let recovery = &rto(results, 1).recovery["n1"];
    assert_eq!(recovery.phases_ms["replay"], 187.5);
    assert_eq!(recovery.counts["replayed_entries"], 812);
    assert!(rto(results, 2).recovery.is_empty());
    assert_eq!(rto(results, 5).recovery.len(), 3);
}

#[test]
fn the_lagging_follower_received_one_snapshot() {
    let results = clean();
    assert_eq!(fault(results, 4).snapshots_installed, 1);
    assert_eq!(fault(results, 2).snapshots_installed, 0);
}

#[test]
fn delta_snapshots_full_snapshots_and_the_log_are_distinguished() {
    use results::measure::CatchUpMethod;
    let catch_ups = |results: &Results, id| fault(results, id).returns.clone();
    let [catch_up] = &catch_ups(clean(), 4)[..] else {
        panic!("one server caught up");
    };
    assert_eq!(
        (catch_up.by, catch_up.images, catch_up.base),
        (CatchUpMethod::Delta, 1, Some(76_000))
    );
    assert_eq!(
        (catch_up.bytes, catch_up.full_bytes),
        (3_400_000, 68_000_000)
    );
    assert_eq!(catch_up.ratio, Some(0.05));
    assert!(
        catch_ups(clean(), 1).is_empty(),
        "a restart needs no snapshot"
    );

    let mut recorded = specimen::recorded();
    for sample in &mut recorded.samples {
        sample.status.snapshots_installed_delta = 0;
        sample.status.snapshot_last_base = 0;
    }
    let catch_up = &catch_ups(&measure(&recorded), 4)[0];
    assert_eq!((catch_up.by, catch_up.base), (CatchUpMethod::Full, None));
    for sample in &mut recorded.samples {
        sample.status.snapshots_installed = Some(0);
        sample.status.snapshots_installed_total = Some(0);
    }
    let catch_up = &catch_ups(&measure(&recorded), 4)[0];
    assert_eq!(
        (catch_up.by, catch_up.bytes, catch_up.ratio),
        (CatchUpMethod::Log, 0, None)
    );
}

#[test]
fn unreported_counters_are_not_treated_as_zero() {
    let mut recorded = specimen::recorded();
    for sample in &mut recorded.samples {
        sample.status = results::observe::ServerStatus {
            role: sample.role.clone(),
            term: sample.term,
            leader: sample.leader.clone(),
            ..Default::default()
        };
    }
    let results = measure(&recorded);
    assert!(fault(&results, 4).returns.is_empty());
    let rto = fault(&results, 1).rto.as_ref().unwrap();
    assert_eq!(rto.rejoin_ms, None);
    let gaps = results.run.not_exercised.join("\n");
    assert!(gaps.contains("Snapshots: no server reports"), "{gaps}");
    assert!(gaps.contains("Checkpoints: no server reports"), "{gaps}");
    assert!(!gaps.contains("caught up from the log"), "{gaps}");
}

#[test]
fn a_wiped_server_counts_its_snapshots_from_zero() {
    let mut recorded = specimen::recorded();
    for record in recorded.faults.iter_mut().filter(|r| r.fault == 4) {
        record.kind = "members".into();
        record.variant = "replace".into();
    }
    let heal = 46_000 * MS;
    for sample in &mut recorded.samples {
        // The node had received snapshots before it was replaced.
        if sample.node == "n5" && sample.time < heal {
            sample.status.snapshots_installed_total = Some(3);
        }
    }
    assert_eq!(fault(&measure(&recorded), 4).snapshots_installed, 1);
}

#[test]
fn a_per_process_counter_is_not_offset_by_an_earlier_process() {
    let mut recorded = specimen::recorded();
    let cutoff = recorded.faults.iter().find(|record| record.fault == 4);
    let cutoff = cutoff.unwrap().time;
    for sample in &mut recorded.samples {
        let counted = sample.status.snapshots_installed_total.unwrap_or_default();
        // An earlier process of this server also received one. The current process reports no count before its first.
        sample.status.snapshots_installed = if sample.time < cutoff / 2 {
            Some(1)
        } else {
            Some(counted).filter(|counted| *counted > 0)
        };
        sample.status.snapshots_installed_total = None;
    }
    assert_eq!(fault(&measure(&recorded), 4).snapshots_installed, 1);
}

#[test]
fn a_snapshot_in_the_proof_of_a_lag_counts_although_a_restart_reset_the_counter() {
    let mut recorded = specimen::recorded();
    for sample in &mut recorded.samples {
        sample.status.snapshots_installed = Some(0);
        sample.status.snapshots_installed_total = None;
    }
    let mut records = recorded.faults.iter_mut();
    let healed = records.find(|record| record.fault == 4 && record.step == Step::Healed);
    let proof = &mut healed.unwrap().proof;
    proof.insert("images_installed".into(), 1.into());
    let results = measure(&recorded);
    assert!(results.gates["lag-installs-snapshot"].passed);
    assert_eq!(fault(&results, 4).snapshots_installed, 1);
}

#[test]
fn checkpoints_are_counted_over_the_restarts_of_their_servers() {
    let found = &clean().checkpoints;
    assert!(found.measured);
    let (n1, n4) = (&found.by_node["n1"], &found.by_node["n4"]);
    // n4 never restarted and wrote a checkpoint every half second. n1 restarted twice and wrote fewer.
    assert_eq!(n4.written, 125);
    assert!((100..n4.written).contains(&n1.written), "{}", n1.written);
    assert_eq!(n4.write_amplification, Some(2.2));
    assert_eq!(found.all.longest_pause_us, 31.5);
    let sum: u64 = found.by_node.values().map(|one| one.bytes_written).sum();
    assert_eq!(found.all.bytes_written, sum);
}

/// Returns the run with an extra fault that takes effect 800 ms into the first fault's outage of 1,200 ms.
fn with_an_early_fault() -> Recorded {
    let mut recorded = specimen::recorded();
    let mut early: Vec<FaultRecord> = recorded
        .faults
        .iter()
        .filter(|record| record.fault == 2)
        .cloned()
        .collect();
    for (record, time) in early.iter_mut().zip([10_790, 10_800, 10_850, 10_900]) {
        record.fault = 6;
        record.time = time * MS;
    }
    // Heal the first fault before that, so that the two do not overlap.
    recorded.faults[2].time = 10_700 * MS;
    recorded.faults[3].time = 10_750 * MS;
    recorded.faults.splice(4..4, early);
    recorded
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
fn service_outages_match_the_three_stoppages() {
    let results = clean();
    let service = &results.availability.service;
    assert_eq!(service.outages.count, 3);
    // Responses that are at most 250 ms late count as served, so each outage ends that much earlier.
    let lengths: Vec<f64> = service
        .outages
        .intervals
        .iter()
        .map(|outage| outage.to_ms - outage.from_ms)
        .collect();
    for (found, expected) in lengths.iter().zip([950.0, 1_350.0, 3_750.0]) {
        assert!((found - expected).abs() <= 110.0, "{found} {expected}");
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
fn the_clean_run_passes_every_gate_and_is_valid() {
    let results = clean();
    let failed: Vec<_> = results
        .gates
        .iter()
        .filter(|(_, gate)| !gate.passed)
        .collect();
    assert!(failed.is_empty(), "{failed:?}");
    assert_eq!(results.valid, Validity::Valid);
}

/// Modifies the run, and asserts that this gate fails and that the verdict is unknown.
fn assert_gate_fails(gate: &str, change: impl FnOnce(&mut Recorded)) -> Gate {
    let mut recorded = specimen::recorded();
    change(&mut recorded);
    let results = measure(&recorded);
    assert_eq!(results.valid, Validity::Unknown, "{}", results.reason);
    let found = results.gates[gate].clone();
    assert!(!found.passed, "{gate} was passed: {}", found.reason);
    found
}

#[test]
fn too_few_operations_are_unknown() {
    let gate = assert_gate_fails("enough-operations", |run| run.history.events.clear());
    assert!(gate.reason.contains("0 operations"), "{}", gate.reason);
}

#[test]
fn a_run_without_its_requested_faults_is_unknown() {
    let gate = assert_gate_fails("faults-injected", |run| run.faults.clear());
    assert_eq!(gate.reason, "0 of 5 faults asked for took effect");
}

/// Makes the injection of the second fault fail with this error.
fn fail_second_fault(run: &mut Recorded, error: &str) {
    run.faults
        .retain(|r| r.fault != 2 || r.step == Step::Intend);
    let mut failed = run.faults.iter().find(|r| r.fault == 2).unwrap().clone();
    failed.step = Step::Failed;
    failed.error = Some(error.into());
    run.faults.push(failed);
}

#[test]
fn a_fault_cancelled_by_the_end_of_the_run_does_not_fail_the_gate() {
    let mut run = specimen::recorded();
    fail_second_fault(&mut run, RUN_STOPPED);
    let gate = &measure(&run).gates["every-fault-effective"];
    assert!(gate.passed, "{}", gate.reason);
}

#[test]
fn a_fault_without_effect_is_unknown_and_named() {
    let gate = assert_gate_fails("every-fault-effective", |run| {
        fail_second_fault(run, "the process still runs");
    });
    assert_eq!(
        gate.reason,
        "fault 2 (pause follower n3): the process still runs"
    );
}

#[test]
fn a_fault_that_was_not_healed_is_unknown() {
    assert_gate_fails("every-fault-healed", |run| {
        run.faults
            .retain(|r| r.fault != 5 || r.step != Step::Healed);
    });
}

#[test]
fn a_lag_that_ended_without_a_snapshot_is_unknown() {
    assert_gate_fails("lag-installs-snapshot", |run| {
        for sample in &mut run.samples {
            sample.status.snapshots_installed = Some(0);
            sample.status.snapshots_installed_total = Some(0);
        }
    });
}

#[test]
fn a_checker_that_did_not_run_is_unknown() {
    let gate = assert_gate_fails("checkers-ran", |run| {
        run.verdicts.remove("ledger");
    });
    assert_eq!(gate.reason, "ledger did not run");
    let gate = assert_gate_fails("checkers-ran", |run| {
        run.verdicts.clear();
        run.run.expected_checks.clear();
    });
    assert_eq!(gate.reason, "no checker ran");
}

#[test]
fn a_run_without_probes_is_unknown() {
    assert_gate_fails("probes-recorded", |run| run.probes.clear());
}

#[test]
fn an_unobserved_recovery_is_unknown() {
    assert_gate_fails("recovery-observed", |run| {
        run.probes.retain(|probe| probe.intended < 50_000 * MS);
    });
}

#[test]
fn a_proved_violation_outweighs_every_gate() {
    let mut recorded = specimen::recorded();
    recorded.probes.clear();
    recorded
        .verdicts
        .insert("linearizable".into(), Verdict::invalid("key 4: stale read"));
    let results = measure(&recorded);
    assert_eq!(results.valid, Validity::Invalid);
    assert_eq!(results.reason, "linearizable: key 4: stale read");
}

#[test]
fn a_run_that_recorded_nothing_is_unknown_and_measurable() {
    let results = measure(&Recorded::default());
    assert_eq!(results.valid, Validity::Unknown);
    assert!(!results.rpo.measured);
    assert_eq!(results.availability.service.ratio, None);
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
    let outages = measure(&recorded).availability.service.outages;
    assert_eq!(outages.count, 0);
    assert!(outages.total_ms.is_sign_positive());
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
    assert_eq!((first.n, first.cut_off), (3, 1));
    assert_near(first.p50_ms, 4_001.0, 0.001);
    assert_eq!((first.p95_ms, first.max_ms), (None, None));
    // One recovery took 4 s, which is a lower bound on the longest.
    assert_near(first.p95_at_least_ms, 4_001.0, 0.001);
    // The time to steady state after the first fault is censored too.
    assert_eq!(results.rto.all.steady.cut_off, 1);
    assert_eq!(results.rto.all.steady.p95_ms, None);
    assert_eq!(clean().rto.all.steady.cut_off, 0);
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
fn a_node_that_had_not_caught_up_is_not_left_out() {
    let mut recorded = specimen::recorded();
    // n5 lags from 38 s on and is healed at 46 s, but never catches up.
    for sample in &mut recorded.samples {
        if sample.node == "n5" && sample.time > 38_000 * MS {
            sample.status.applied = Some(1);
        }
    }
    let rejoin = measure(&recorded).rto.all.rejoin;
    assert_eq!((rejoin.n, rejoin.cut_off, rejoin.max_ms), (5, 1, None));
    // The bound extends to the end of the run, at 63 s.
    assert_near(rejoin.max_at_least_ms, 17_000.0, 0.001);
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
            event.time = recorded.marks.finale_start + event.time / 100;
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
fn catch_up_is_not_measured_if_servers_do_not_report_their_progress() {
    for commit in [None, Some(5)] {
        let mut recorded = specimen::recorded();
        for sample in &mut recorded.samples {
            (sample.status.commit, sample.status.applied) = (commit, None);
        }
        assert_eq!(measure(&recorded).rto.all.rejoin.p50(), None);
    }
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
fn bytes_of_metrics_have_the_units_of_all_other_sizes() {
    use results::metrics::{Unit, value};
    assert_eq!(value(3_145_728.0, Unit::Bytes), "3.0 MiB");
    assert_eq!(value(-2_048.0, Unit::Bytes), "-2.0 KiB");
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
