//! How servers caught up after a fault, and the snapshots and checkpoints that they reported.

use super::*;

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
        record.kind = checker::history::faults::FaultKind::Members;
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
    assert_eq!((rejoin.n, rejoin.censored, rejoin.max_ms), (5, 1, None));
    // The bound extends to the end of the run, at 63 s.
    assert_near(rejoin.max_at_least_ms, 17_000.0, 0.001);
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
