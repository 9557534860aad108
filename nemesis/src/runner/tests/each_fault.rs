//! Tests that each kind of fault is injected, verified and healed, and that it fails if it has no effect.

use super::*;

#[tokio::test(start_paused = true)]
async fn a_kill_is_journaled_injected_verified_and_healed() {
    let plan = plan(vec![fault(1, FaultKind::Kill, Target::Leader)]);
    let trial = trial(&plan, &[], None).await;
    assert_eq!(
        trial.script(),
        "1 kill of n1: intend\n\
         1 kill of n1: effective, leader hit\n\
         1 kill of n1: heal\n\
         1 kill of n1: healed"
    );
    assert_eq!(
        trial.cluster.done(),
        "[journal: 1 intend]\nKill n1 101\n[journal: 1 heal]\nstart n1"
    );
    assert_eq!(
        trial.proof(Step::Effective),
        r#"{"n1":"process 101 is gone"}"#
    );
    assert_eq!(
        trial.proof(Step::Healed),
        r#"{"n1":"process 201 replaced 101 and responded after 0 ms"}"#
    );
    let effective = trial.script.records[1].time;
    assert_eq!(trial.script.records[2].time - effective, 1_000_000_000);
    assert!(trial.cluster.is_whole());
    let processes = trial
        .dir
        .path()
        .join(crate::cleanup::journal::PROCESSES_FILE);
    let journal_text = std::fs::read_to_string(processes).unwrap();
    assert!(
        journal_text.contains(r#"{"node":"n1","pid":201,"started":2010}"#),
        "{journal_text}"
    );
}

#[tokio::test(start_paused = true)]
async fn two_faults_that_are_healed_together_start_one_server() {
    let cluster = FakeCluster::new(3);
    let dir = tempfile::tempdir().unwrap();
    let ctx = cluster.context(dir.path());
    let old = ctx.server(&ctx.node_ids()[0]).unwrap();
    let restart = || crate::faults::kill::restart(&ctx, &old);
    let (first, second) = tokio::join!(restart(), restart());
    assert_eq!(first.unwrap(), second.unwrap());
    assert_eq!(cluster.done(), "Kill n1 101\nstart n1");
}

#[tokio::test(start_paused = true)]
async fn a_pause_of_a_majority_suspends_and_resumes_three_servers() {
    let plan = plan(vec![fault(1, FaultKind::Pause, Target::Majority)]);
    let trial = trial(&plan, &[], None).await;
    assert_eq!(
        trial.script(),
        "1 pause of n1 n3 n5: intend\n\
         1 pause of n1 n3 n5: effective, leader hit, majority hit\n\
         1 pause of n1 n3 n5: heal\n\
         1 pause of n1 n3 n5: healed"
    );
    assert_eq!(
        trial.cluster.done(),
        "[journal: 1 intend]\nStop n1 101\nStop n3 103\nStop n5 105\n\
         [journal: 1 heal]\nContinue n1 101\nContinue n3 103\nContinue n5 105"
    );
    assert_eq!(
        trial.proof(Step::Healed),
        r#"{"n1":"process 101 is running","n3":"process 103 is running","n5":"process 105 is running"}"#
    );
}

#[tokio::test(start_paused = true)]
async fn a_partition_is_journaled_before_the_first_link_is_cut() {
    let plan = plan(vec![partition(Shape::LeaderAlone, Target::Leader)]);
    let trial = trial(&plan, &[], None).await;
    assert_eq!(
        trial.script(),
        "1 partition leader-alone of n1: intend\n\
         1 partition leader-alone of n1: effective, leader hit\n\
         1 partition leader-alone of n1: heal\n\
         1 partition leader-alone of n1: healed"
    );
    assert_eq!(
        trial.cluster.done(),
        "[journal: 1 intend]\n\
         cut n1->n2\ncut n1->n3\ncut n1->n4\ncut n1->n5\n\
         cut n2->n1\ncut n3->n1\ncut n4->n1\ncut n5->n1\n\
         [journal: 1 heal]\n\
         mend n1->n2\nmend n1->n3\nmend n1->n4\nmend n1->n5\n\
         mend n2->n1\nmend n3->n1\nmend n4->n1\nmend n5->n1"
    );
    assert_eq!(
        trial.proof(Step::Intend),
        r#"{"cluster":"whole","reach":{"n1":"n1","n2":"n2 n3 n4 n5","n3":"n2 n3 n4 n5","n4":"n2 n3 n4 n5","n5":"n2 n3 n4 n5"}}"#
    );
    assert_eq!(
        trial.proof(Step::Effective),
        r#"{"dropped":8,"links_cut":8,"links_kept":12,"probes_arrived":12,"probes_lost":8}"#
    );
    assert_eq!(trial.proof(Step::Healed), r#"{"probes_arrived":8}"#);
}

#[tokio::test(start_paused = true)]
async fn every_variant_of_a_partition_takes_effect_and_is_healed() {
    for variant in Shape::ALL {
        let target = match variant {
            Shape::LeaderAlone => Target::Leader,
            _ => Target::One,
        };
        let trial = trial(&plan(vec![partition(variant, target)]), &[], None).await;
        assert_eq!(trial.summary.healed, 1, "{variant}: {}", trial.script());
        assert!(trial.cluster.is_whole());
    }
}

#[tokio::test(start_paused = true)]
async fn a_lagging_follower_is_isolated_until_compaction_and_catches_up_from_a_snapshot() {
    let plan = plan(vec![fault(1, FaultKind::Lag, Target::Follower)]);
    let trial = trial(&plan, &[], None).await;
    assert_eq!(
        trial.script(),
        "1 lag of n3: intend\n1 lag of n3: effective\n1 lag of n3: heal\n1 lag of n3: healed"
    );
    let proof = &trial.script.records[1].proof;
    let number = |name: &str| proof[name].as_u64().unwrap();
    assert!(number("leader_first_index") > number("follower_last_index"));
    let healed = &trial.script.records[3].proof;
    assert_eq!(healed["images_installed"], 1);
    assert!(healed.contains_key("caught_up_after_ms"));
}

#[tokio::test(start_paused = true)]
async fn a_follower_that_catches_up_from_queued_appends_is_isolated_again() {
    let plan = plan(vec![fault(1, FaultKind::Lag, Target::Follower)]);
    // The log grows by 1,000 entries a second. Without resets, the attempts last 3, 6 and 12 seconds.
    for (faults, attempts, snapshots, max_seconds) in [
        (&[Flaw::QueuedAppends(u64::MAX), Flaw::Resets][..], 2, 1, 6),
        (&[Flaw::QueuedAppends(5_000)], 2, 1, 9),
        (&[Flaw::QueuedAppends(9_000)], 3, 1, 23),
        (&[Flaw::QueuedAppends(u64::MAX)], 3, 0, 25),
    ] {
        let trial = trial(&plan, faults, None).await;
        let [.., heal, healed] = &trial.script.records[..] else {
            panic!("{}", trial.script());
        };
        assert_eq!(healed.step, Step::Healed, "{}", trial.script());
        assert_eq!(healed.proof["attempts"], attempts);
        assert_eq!(healed.proof["images_installed"], snapshots);
        assert!(healed.time - heal.time < max_seconds * 1_000_000_000);
        assert!(trial.cluster.is_whole());
    }
}

#[tokio::test(start_paused = true)]
async fn a_lag_does_not_wait_for_a_follower_that_has_crashed() {
    let plan = plan(vec![fault(1, FaultKind::Lag, Target::Follower)]);
    let trial = trial(&plan, &[Flaw::CrashesAtSnapshot], None).await;
    let error = &trial.summary.failed[0].1;
    assert_eq!(error, "not healed: n3 exited while it was catching up");
    assert_eq!(trial.summary.unexpected_exits.len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_transfer_is_proved_by_a_new_leader_and_needs_no_undoing() {
    let plan = plan(vec![fault(1, FaultKind::Transfer, Target::Leader)]);
    let trial = trial(&plan, &[], None).await;
    assert_eq!(
        trial.script(),
        "1 transfer of n1: intend\n\
         1 transfer of n1: effective, leader hit\n\
         1 transfer of n1: heal\n\
         1 transfer of n1: healed"
    );
    assert_eq!(
        trial.cluster.done(),
        "[journal: 1 intend]\ntransfer n1 to n2"
    );
    assert_eq!(
        trial.proof(Step::Effective),
        r#"{"before":"n1","leader":"n2","seen_after_ms":0,"term":2}"#
    );
    assert_eq!(trial.proof(Step::Healed), r#"{"all_follow":"n2"}"#);
}

#[tokio::test(start_paused = true)]
async fn a_transfer_without_a_new_leader_fails() {
    let plan = plan(vec![fault(1, FaultKind::Transfer, Target::Leader)]);
    let trial = trial(&plan, &[Flaw::IgnoresTransfer], None).await;
    let error = &trial.summary.failed[0].1;
    assert!(
        error.starts_with(
            "no effect: no other server is the leader 5s after the transfer from n1: "
        ),
        "{error}"
    );
    assert_eq!(trial.summary.unhealed.len(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_refused_transfer_is_retried_until_a_timeout() {
    let plan = plan(vec![fault(1, FaultKind::Transfer, Target::Leader)]);
    let trial = trial(&plan, &[Flaw::RefusesTransfer], None).await;
    assert!(trial.cluster.done().matches("refused").count() > 1);
    assert_eq!(trial.summary.failed[0].1, "no standby yet");
}

fn slow_link(quality: Quality, target: Target) -> ScheduledFault {
    fault(1, FaultKind::SlowLink, target)
        .with(|fault| fault.variant = Some(Variant::SlowLink(quality)))
}

#[tokio::test(start_paused = true)]
async fn every_slow_link_variant_is_verified_by_probes_and_healed() {
    for quality in Quality::ALL {
        let plan = plan(vec![slow_link(quality, Target::Leader)]);
        let trial = trial(&plan, &[], None).await;
        assert_eq!(
            trial.script(),
            format!(
                "1 slow-link {quality} of n1: intend\n\
                 1 slow-link {quality} of n1: effective\n\
                 1 slow-link {quality} of n1: heal\n\
                 1 slow-link {quality} of n1: healed"
            )
        );
        let proof = trial.proof(Step::Effective);
        let links = if quality == Quality::SlowSending {
            4
        } else {
            8
        };
        assert_eq!(proof.matches("->").count(), links, "{proof}");
        let seen = match quality {
            Quality::Delay => "a probe took 50 ms",
            Quality::Jitter => "a probe took 10 ms",
            Quality::Loss => "12 of 60 probes were lost",
            Quality::Duplicates => "20 packets were duplicated",
            Quality::SlowSending => "a probe took 100 ms",
        };
        assert!(
            proof.contains(&format!(r#""n1->n2":"{seen}""#)),
            "{quality}: {proof}"
        );
        assert_eq!(trial.cluster.done().matches("smooth").count(), links);
    }
}

#[tokio::test(start_paused = true)]
async fn links_that_stay_fast_fail_the_fault() {
    for quality in Quality::ALL {
        let plan = plan(vec![slow_link(quality, Target::Leader)]);
        let trial = trial(&plan, &[Flaw::GoodLinks], None).await;
        let error = &trial.summary.failed[0].1;
        assert!(error.starts_with("no effect: "), "{quality}: {error}");
        assert!(trial.summary.unhealed.is_empty());
    }
}

fn clock(jump: Jump) -> FaultPlan {
    plan(vec![
        fault(1, FaultKind::Clock, Target::Leader)
            .with(|fault| fault.variant = Some(Variant::Clock(jump))),
    ])
}

#[tokio::test(start_paused = true)]
async fn a_clock_is_skewed_and_restored() {
    for jump in Jump::ALL {
        let trial = trial(&clock(jump), &[], None).await;
        assert_eq!(
            trial.script(),
            format!(
                "1 clock {jump} of n1: intend\n\
                 1 clock {jump} of n1: effective\n\
                 1 clock {jump} of n1: heal\n\
                 1 clock {jump} of n1: healed"
            )
        );
        let (first, skew_count) = match jump {
            Jump::MinuteAhead => ("+60000", 1),
            Jump::MinuteBehind => ("-60000", 1),
            Jump::HalfSecondAhead => ("+500", 1),
            Jump::HalfSecondBehind => ("-500", 1),
            // The clock jumps every 200 ms.
            Jump::BackAndForth => ("+2000", 3),
        };
        let done = trial.cluster.done();
        assert_eq!(
            done.matches(&format!("clock n1 {first}")).count(),
            skew_count,
            "{done}"
        );
        assert!(done.ends_with("clock n1 +0"), "{done}");
        let proof = trial.proof(Step::Effective);
        assert!(
            proof.contains(&format!("has moved by {first} ms")),
            "{proof}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_clock_that_a_time_service_corrects_fails_the_fault() {
    let trial = trial(&clock(Jump::MinuteAhead), &[Flaw::TimeService], None).await;
    let error = &trial.summary.failed[0].1;
    assert!(
        error.starts_with("no effect: n1: ") && error.ends_with("a time service corrects it"),
        "{error}"
    );
    assert!(trial.summary.unhealed.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_starved_server_runs_in_cycles_and_is_resumed_afterwards() {
    let plan = plan(vec![fault(1, FaultKind::Starve, Target::Leader)]);
    let trial = trial(&plan, &[], None).await;
    assert_eq!(
        trial.script(),
        "1 starve of n1: intend\n1 starve of n1: effective\n1 starve of n1: heal\n1 starve of n1: healed"
    );
    let done = trial.cluster.done();
    // One second in cycles of 50 ms.
    let stops = done.matches("Stop n1 101").count();
    assert!((19..=21).contains(&stops), "{done}");
    assert!(done.ends_with("Continue n1 101"), "{done}");
    assert_eq!(
        trial.proof(Step::Effective),
        r#"{"n1":"ran for 90 of 500 ms and received 200 ms of CPU time"}"#
    );
    assert!(trial.cluster.is_whole());
}

#[tokio::test(start_paused = true)]
async fn a_server_that_computes_while_it_is_stopped_fails_the_fault() {
    let plan = plan(vec![fault(1, FaultKind::Starve, Target::Leader)]);
    let trial = trial(&plan, &[Flaw::RunsWhileStopped], None).await;
    let error = &trial.summary.failed[0].1;
    assert!(error.starts_with("no effect: n1: ran for "), "{error}");
    assert!(trial.summary.unhealed.is_empty());
    assert!(trial.cluster.is_whole());
}

#[tokio::test(start_paused = true)]
async fn a_removed_leader_keeps_running_and_is_added_again_with_its_data() {
    let plan = plan(vec![members(Change::RemoveAdd, Target::Leader)]);
    let trial = trial(&plan, &[], None).await;
    assert_eq!(
        trial.script(),
        "1 members remove-add of n1: intend\n\
         1 members remove-add of n1: effective, leader hit\n\
         1 members remove-add of n1: heal\n\
         1 members remove-add of n1: healed"
    );
    assert_eq!(
        trial.cluster.done(),
        "[journal: 1 intend]\nremove n1\n[journal: 1 heal]\nadd n1"
    );
    assert_eq!(
        trial.proof(Step::Effective),
        r#"{"leader":"n2","voters":"n2 n3 n4 n5"}"#
    );
    let healed = &trial.script.records[3].proof;
    assert_eq!(healed["voters"], "n1 n2 n3 n4 n5");
    assert!(healed.contains_key("caught_up_after_ms"));
    assert!(trial.cluster.is_whole());
}

#[tokio::test(start_paused = true)]
async fn a_replaced_server_loses_its_data_and_catches_up_from_a_full_snapshot() {
    let plan = plan(vec![members(Change::Replace, Target::Follower)]);
    let trial = trial(&plan, &[], None).await;
    assert_eq!(
        trial.cluster.done(),
        "[journal: 1 intend]\nremove n3\nTerminate n3 103\nwipe n3\n[journal: 1 heal]\nstart n3\nadd n3"
    );
    let records = &trial.script.records;
    assert_eq!(records[1].proof["data"], "removed");
    assert!(records[1].proof["log_reaches_back_to"].as_u64().unwrap() > 1);
    assert_eq!(records[3].proof["images_installed"], 1);
    assert_eq!(trial.summary.unexpected_exits, []);
    assert!(trial.cluster.is_whole());
}

#[tokio::test(start_paused = true)]
async fn a_wiped_server_is_removed_only_after_it_is_dead() {
    let trial = trial(
        &plan(vec![fault(1, FaultKind::Wipe, Target::Follower)]),
        &[],
        None,
    )
    .await;
    assert_eq!(
        trial.cluster.done(),
        "[journal: 1 intend]\nKill n3 103\nwipe n3\n[journal: 1 heal]\nremove n3\nstart n3\nadd n3"
    );
    assert_eq!(
        (trial.summary.healed, trial.summary.unexpected_exits.len()),
        (1, 0)
    );
    assert!(trial.cluster.is_whole());
}

#[tokio::test(start_paused = true)]
async fn a_wipe_reports_an_exit_after_its_last_step_only_if_the_server_has_stayed_a_member() {
    let plan = plan(vec![fault(1, FaultKind::Wipe, Target::Follower)]);
    for (flaws, has_no_step_left) in [
        (&[Flaw::ExitsAfterWipe, Flaw::RejoinsEmpty][..], true),
        (&[Flaw::ExitsAfterWipe], false),
    ] {
        let trial = trial(&plan, flaws, None).await;
        let error = &trial.summary.failed[0].1;
        assert!(error.contains("n3 exited"), "{error}");
        assert_eq!(error.contains(crate::AFTER_LAST_STEP), has_no_step_left);
    }
}

#[tokio::test(start_paused = true)]
async fn a_membership_change_without_effect_fails() {
    let faults = plan(vec![members(Change::RemoveAdd, Target::Follower)]);
    let retained = trial(&faults, &[Flaw::NoRemovals], None).await;
    assert_eq!(
        retained.summary.failed[0].1,
        "no effect: n3 was removed but is still a member: n1 reports the voters n1 n2 n3 n4 n5"
    );
    assert!(retained.cluster.is_whole());

    let faults = plan(vec![members(Change::Replace, Target::Follower)]);
    let whole = trial(&faults, &[Flaw::NeverCompacts], None).await;
    let error = &whole.summary.failed[0].1;
    assert!(error.starts_with("no effect: n1 did not compact its log within 20s"));
    assert_eq!(whole.cluster.done(), "", "nothing was touched");
}

#[tokio::test(start_paused = true)]
async fn a_server_without_data_that_is_sent_only_changes_is_not_healed() {
    let plan = plan(vec![members(Change::Replace, Target::Follower)]);
    let trial = trial(&plan, &[Flaw::AlwaysSendsDeltas], None).await;
    assert_eq!(
        trial.summary.failed[0].1,
        "not healed: n3 had no data but was sent an incremental snapshot based on index 0"
    );
}

#[tokio::test(start_paused = true)]
async fn a_server_that_cannot_be_killed_fails_the_fault_after_a_timeout() {
    let plan = plan(vec![fault(1, FaultKind::Kill, Target::Leader)]);
    let trial = trial(&plan, &[Flaw::Unkillable], None).await;
    assert_eq!(
        trial.script(),
        "1 kill of n1: intend\n\
         1 kill of n1: failed: n1: process 101 is not Gone; and could not be undone: \
         n1: process 101 is not Gone"
    );
}

#[tokio::test(start_paused = true)]
async fn a_rebooted_machine_has_a_new_boot_id_and_a_new_server() {
    let faults = plan(vec![fault(1, FaultKind::Reboot, Target::Follower)]);
    let trial = trial(&faults, &[], None).await;
    assert_eq!(
        trial.script(),
        "1 reboot of n3: intend\n\
         1 reboot of n3: effective\n\
         1 reboot of n3: heal\n\
         1 reboot of n3: healed"
    );
    let healed = &trial.script.records.last().unwrap().proof["n3"];
    assert_eq!(
        healed,
        "boot 2 replaced 1; process 201 responded after 0 ms"
    );
    assert!(trial.cluster.is_whole());
}

#[tokio::test(start_paused = true)]
async fn a_machine_that_does_not_reboot_fails_the_fault_and_keeps_its_server() {
    let faults = plan(vec![fault(1, FaultKind::Reboot, Target::Follower)]);
    let trial = trial(&faults, &[Flaw::NoReset], None).await;
    assert_eq!(
        trial.script(),
        "1 reboot of n3: intend\n\
         1 reboot of n3: failed: n3: it still responds"
    );
    assert!(trial.cluster.is_whole());
}

#[tokio::test(start_paused = true)]
async fn a_lag_without_effect_reports_what_it_waited_for() {
    let plan = plan(vec![fault(1, FaultKind::Lag, Target::Follower)]);
    let trial = trial(&plan, &[Flaw::NeverCompacts], None).await;
    let error = &trial.summary.failed[0].1;
    assert!(
        error.starts_with("no effect: in 30s the first log indexes of the other servers (n1: 1, n2: 1, n4: 1, n5: 1) did not all pass the last one of n3"),
        "{error}"
    );
    assert!(trial.cluster.is_whole());
}

#[tokio::test(start_paused = true)]
async fn a_power_loss_discards_unsynced_data() {
    let plan = plan(vec![fault(1, FaultKind::PowerLoss, Target::All)]);
    let trial = trial(&plan, &[], None).await;
    let done = trial.cluster.done();
    let (killed, started) = done.split_once("[journal: 1 heal]").unwrap();
    assert!(killed.ends_with(
        "Kill n5 105\nlose power n1\nlose power n2\nlose power n3\nlose power n4\nlose power n5\n"
    ));
    assert!(started.contains("start n5"));
    let proof = trial.proof(Step::Effective);
    assert!(
        proof.contains(r#""n1":"process 101 is gone; 4096 unsynced bytes were lost""#),
        "{proof}"
    );
}

#[tokio::test(start_paused = true)]
async fn servers_that_lost_everything_are_restored_before_they_start() {
    let plan = plan(vec![fault(1, FaultKind::LoseEverything, Target::All)]);
    let trial = trial(&plan, &[], None).await;
    let done = trial.cluster.done();
    let (killed, restored) = done.split_once("[journal: 1 heal]").unwrap();
    assert!(killed.ends_with("Kill n5 105\n"), "{killed}");
    assert!(
        restored.starts_with(
            "\nrestore n1\nrestore n2\nrestore n3\nrestore n4\nrestore n5\nstart n1\n"
        ),
        "{restored}"
    );
    let lost = trial.proof(Step::Effective);
    assert!(
        lost.contains(r#""n1":"process 101 is gone; 0 bytes of data were deleted""#),
        "{lost}"
    );
    let after_healing = trial.proof(Step::Healed);
    assert!(
        after_healing.contains("restored index 9; process 201 replaced 101"),
        "{after_healing}"
    );
}

#[tokio::test(start_paused = true)]
async fn each_disk_fault_is_verified_with_a_test_file_and_healed() {
    for (kind, expected_text) in [
        (FaultKind::DiskFull, "no file can be created: "),
        (FaultKind::DiskError, "no file can be synced: "),
        (FaultKind::DiskSlow, "a file was synced after 100 ms"),
    ] {
        let plan = plan(vec![fault(1, kind, Target::Leader)]);
        let outcome = trial(&plan, &[], None).await;
        let proof = outcome.proof(Step::Effective);
        assert!(proof.contains(expected_text), "{kind}: {proof}");
        assert_eq!(
            outcome.proof(Step::Healed),
            r#"{"n1":"requests affected: 7; process 101 responds"}"#
        );
        let leader_hit = outcome.script.records[1].hit_leader;
        assert_eq!(leader_hit, kind != FaultKind::DiskSlow, "{kind}");

        let ineffective = trial(&plan, &[Flaw::GoodDisks], None).await;
        assert_eq!(ineffective.summary.effective, 0, "{kind}");
        let why = &ineffective.summary.failed[0].1;
        assert!(why.contains("no effect: n1"), "{kind}: {why}");
    }
}

fn archive(variant: ArchiveVariant) -> ScheduledFault {
    fault(1, FaultKind::Archive, Target::All)
        .with(|fault| fault.variant = Some(Variant::Archive(variant)))
}

#[tokio::test(start_paused = true)]
async fn an_archive_fault_affects_no_server() {
    for (variant, expected_text) in [
        (ArchiveVariant::Unreachable, "no file can be synced: "),
        (ArchiveVariant::Full, "no file can be created: "),
        (ArchiveVariant::Slow, "a file was synced after 50 ms"),
    ] {
        let plan = plan(vec![archive(variant)]);
        let outcome = trial(&plan, &[], None).await;
        assert!(
            outcome.proof(Step::Effective).contains(expected_text),
            "{variant}"
        );
        assert!(!outcome.script.records[1].hit_leader && !outcome.cluster.done().contains("Kill"));
        assert_eq!(
            outcome.proof(Step::Healed),
            r#"{"archive":"server requests affected: 7; the archive now lags by 500 ms"}"#
        );
        let ineffective = trial(&plan, &[Flaw::GoodDisks], None).await;
        let why = &ineffective.summary.failed[0].1;
        assert!(why.contains("no effect: the archive"), "{variant}: {why}");
        let stale = trial(&plan, &[Flaw::StaleArchive], None).await;
        let why = &stale.summary.failed[0].1;
        assert!(why.contains("still lags by 60000 ms"), "{variant}: {why}");
        assert!(
            !stale.cluster.done().contains("disk"),
            "nothing was touched"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn data_lost_during_an_archive_fault_is_restored() {
    for (variant, first) in [
        (ArchiveVariant::LostWhileUnreachable, "disk None archive"),
        (ArchiveVariant::LostWhileSlow, "restore n1"),
    ] {
        let trial = trial(&plan(vec![archive(variant)]), &[], None).await;
        let done = trial.cluster.done();
        let (lost, after_healing) = done.split_once("[journal: 1 heal]\n").unwrap();
        assert!(lost.contains("archive\nKill n1 101\n"), "{lost}");
        assert!(
            after_healing.starts_with(first),
            "{variant}: {after_healing}"
        );
        assert!(trial.script.records[1].hit_leader && trial.cluster.is_whole());
        // The data is lost two seconds after the archive fault.
        let hit = trial.script.records[1].time - trial.script.records[0].time;
        assert!(hit >= 2_000_000_000, "{hit}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_that_exits_on_a_disk_fault_is_restarted() {
    let plan = plan(vec![fault(1, FaultKind::DiskError, Target::Follower)]);
    let trial = trial(&plan, &[Flaw::ExitsOnDiskError], None).await;
    assert!(trial.summary.unexpected_exits.is_empty());
    let proof = trial.proof(Step::Healed);
    assert!(
        proof.contains("process 103 had exited and was replaced by 201"),
        "{proof}"
    );
    assert!(trial.cluster.is_whole());
}

#[tokio::test(start_paused = true)]
async fn a_corrupted_server_either_serves_or_is_repaired_and_restarted() {
    let plan = plan(vec![fault(1, FaultKind::Corrupt, Target::Leader)]);
    let serves = trial(&plan, &[], None).await;
    let proof = serves.proof(Step::Effective);
    assert!(
        proof.contains("process 101 is gone; bits flipped: log at 0, log at 1"),
        "{proof}"
    );
    assert!(serves.cluster.done().ends_with("start n1\nrepair n1"));

    let refuses = trial(&plan, &[Flaw::RefusesCorruptData], None).await;
    assert_eq!(refuses.summary.healed, 1);
    assert!(refuses.cluster.done().ends_with("repair n1\nstart n1"));
    assert!(refuses.proof(Step::Healed).contains("refused"));
    assert!(refuses.cluster.is_whole());
}

#[tokio::test(start_paused = true)]
async fn corruption_that_fails_on_one_node_is_undone_on_the_others() {
    let plan = plan(vec![fault(1, FaultKind::Corrupt, Target::All)]);
    let half = trial(&plan, &[Flaw::EmptyDisk], None).await;
    let done = half.cluster.done();
    assert!(done.contains("corrupt n2\nrepair n1\nstart n1"), "{done}");
    assert!(half.cluster.is_whole());

    let stuck = trial(&plan, &[Flaw::NoRepair, Flaw::RefusesCorruptData], None).await;
    let done = stuck.cluster.done();
    let (_, after) = done.split_once("repair n5").expect(&done);
    assert!(
        after.contains("start n5") && after.contains("repair n2"),
        "{done}"
    );
    assert_eq!(stuck.summary.healed, 0);
}

#[tokio::test(start_paused = true)]
async fn a_slow_server_is_awaited_twice_and_retries_keep_the_count_of_affected_requests() {
    let plan = plan(vec![fault(1, FaultKind::DiskError, Target::Leader)]);
    for (seconds, failed_tries) in [(190, 0), (250, 1)] {
        let trial = trial(&plan, &[Flaw::UnresponsiveFor(seconds)], None).await;
        assert_eq!(
            trial.summary.failed.len(),
            failed_tries,
            "{}",
            trial.script()
        );
        assert!(trial.proof(Step::Healed).contains("requests affected: 7"));
    }
}

#[tokio::test(start_paused = true)]
async fn faults_hit_the_nodes_that_are_named() {
    for node in (1..=5).map(NodeId::numbered) {
        let target = Target::Node(node.clone());
        let power = plan(vec![fault(1, FaultKind::PowerLoss, target.clone())]);
        let done = trial(&power, &[], None).await.cluster.done();
        for act in ["Kill", "lose power"] {
            assert_eq!(done.matches(act).count(), 1, "{done}");
            assert!(done.contains(&format!("{act} {node}")), "{done}");
        }
        let halves = trial(&plan(vec![partition(Shape::Halves, target)]), &[], None).await;
        assert!(halves.script.records[0].targets.contains(&node.to_string()));
    }
    for (target, links) in [(Target::Minority, 12), (Target::All, 20)] {
        let cut = trial(&plan(vec![partition(Shape::One, target)]), &[], None).await;
        assert_eq!(cut.script.records[1].proof["links_cut"], links);
    }
}
