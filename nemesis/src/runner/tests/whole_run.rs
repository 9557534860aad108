//! Tests of a run as a whole: the stop signal, unexpected exits, retried healing and the journal.

use super::*;

#[tokio::test(start_paused = true)]
async fn faults_that_are_long_overdue_are_skipped() {
    let faults = (1..=30).map(|number| fault(number, FaultKind::Pause, Target::Leader));
    let trial = trial(&plan(faults.collect()), &[], None).await;
    // Each fault takes 1.5 s and the plan lasts 10 s, so none begins after 20 s.
    let summary = &trial.summary;
    assert!((13..=15).contains(&summary.effective), "{summary:?}");
    assert_eq!(summary.effective + summary.left_out, 30);
    assert_eq!(summary.healed, summary.effective);
}

#[tokio::test(start_paused = true)]
async fn a_server_that_is_out_when_the_run_is_stopped_is_added_again() {
    for change in Change::ALL {
        let plan = plan(vec![members(change, Target::Follower)]);
        let trial = trial(&plan, &[], Some(Duration::from_millis(900))).await;
        assert!(trial.summary.stopped, "{change}");
        assert!(trial.cluster.is_whole(), "{change}: {}", trial.script());
    }
}

#[tokio::test(start_paused = true)]
async fn a_fault_without_effect_is_undone_and_recorded_and_the_run_continues() {
    let faults = vec![
        partition(Shape::Halves, Target::Minority),
        fault(2, FaultKind::Pause, Target::Leader),
    ];
    let trial = trial(&plan(faults), &[Flaw::LeakyCuts], None).await;
    assert_eq!(
        trial.script(),
        "1 partition halves of n2 n3: intend\n\
         1 partition halves of n2 n3: failed: no effect: a probe passed the blocked link n1->n2\n\
         2 pause of n1: intend\n\
         2 pause of n1: effective, leader hit\n\
         2 pause of n1: heal\n\
         2 pause of n1: healed"
    );
    assert_eq!(trial.summary.failed.len(), 1);
    assert!(trial.cluster.is_whole());
}

#[tokio::test(start_paused = true)]
async fn a_failed_healing_is_retried_at_the_end_and_reported() {
    let faults = plan(vec![fault(1, FaultKind::Kill, Target::Follower)]);
    let unhealed = trial(&faults, &[Flaw::NoStarts], None).await;
    assert_eq!(
        unhealed.script.lines.last().unwrap(),
        "1 kill of n3: failed: not healed: n3: the server does not start"
    );
    assert_eq!(
        unhealed.summary.unhealed,
        [
            "kill: n3: the server does not start",
            "n3: the server does not start"
        ]
    );

    let faults = plan(vec![partition(Shape::One, Target::One)]);
    let healed_whole = trial(&faults, &[Flaw::NoUnblocking], None).await;
    assert_eq!(healed_whole.summary.unhealed.len(), 1);
    assert!(
        healed_whole.cluster.is_whole(),
        "healing the whole network succeeds where healing single links fails"
    );
}

#[tokio::test(start_paused = true)]
async fn without_a_leader_a_fault_on_the_leader_fails_by_name_after_a_bounded_wait() {
    let plan = plan(vec![fault(1, FaultKind::Kill, Target::Leader)]);
    let trial = trial(&plan, &[Flaw::NoLeader], None).await;
    assert_eq!(
        trial.script(),
        "1 kill of : failed: no leader is known: n1 follower, n2 follower, n3 follower, n4 follower, n5 follower"
    );
    assert_eq!(trial.script.waits, 1);
    assert_eq!(trial.cluster.done(), "");
}

#[tokio::test(start_paused = true)]
async fn a_stop_during_a_fault_heals_it_at_once_and_begins_no_other() {
    let faults = vec![
        fault(1, FaultKind::Pause, Target::Leader),
        fault(2, FaultKind::Kill, Target::Leader),
    ];
    let trial = trial(&plan(faults), &[], Some(Duration::from_millis(400))).await;
    assert_eq!(
        trial.script(),
        "1 pause of n1: intend\n\
         1 pause of n1: effective, leader hit\n\
         1 pause of n1: heal\n\
         1 pause of n1: healed"
    );
    assert!(trial.summary.stopped);
    let lasted = trial.script.records[3].time - trial.script.records[1].time;
    assert!(lasted < 500_000_000, "{lasted}");
    assert!(trial.cluster.is_whole());
}

#[tokio::test(start_paused = true)]
async fn a_stop_in_the_middle_of_an_injection_undoes_it() {
    let plan = plan(vec![fault(1, FaultKind::Lag, Target::Follower)]);
    let after = Some(Duration::from_millis(600));
    let trial = trial(&plan, &[Flaw::NeverCompacts], after).await;
    assert_eq!(
        trial.script(),
        "1 lag of n3: intend\n1 lag of n3: failed: the run was stopped"
    );
    assert!(trial.cluster.is_whole());
}

#[tokio::test(start_paused = true)]
async fn an_unexpected_exit_is_recorded_and_the_server_restarted() {
    let cluster = FakeCluster::new(5);
    let dir = tempfile::tempdir().unwrap();
    let ctx = cluster.context(dir.path());
    let journal = FaultJournal::create(dir.path()).unwrap();
    let (_sender, stop) = watch::channel(false);
    let mut script = Script::default();
    let plan = plan(vec![fault(1, FaultKind::Pause, Target::Leader)]);
    let crash = async {
        tokio::time::sleep(Duration::from_millis(300)).await;
        cluster.crash("n4");
    };
    let (summary, ()) = tokio::join!(run(&plan, &ctx, &journal, stop, &mut script), crash);
    assert_eq!(
        script.lines.join("\n"),
        "1 pause of n1: intend\n\
         1 pause of n1: effective, leader hit\n\
         2 unexpected-exit of n4: failed: n4: connection refused\n\
         1 pause of n1: heal\n\
         1 pause of n1: healed"
    );
    assert_eq!(summary.unexpected_exits.len(), 1);
    assert_eq!(summary.unexpected_exits[0].pid, 104);
    assert!(cluster.is_whole());
}

#[tokio::test(start_paused = true)]
async fn a_lost_host_is_distinguished_from_an_unexpected_exit() {
    let cluster = FakeCluster::new(5);
    cluster.enable_flaw(Flaw::HostLost);
    let dir = tempfile::tempdir().unwrap();
    let ctx = cluster.context(dir.path());
    let journal = FaultJournal::create(dir.path()).unwrap();
    let (_sender, stop) = watch::channel(false);
    let mut script = Script::default();
    let plan = plan(vec![fault(1, FaultKind::Pause, Target::Leader)]);
    let crash = async {
        tokio::time::sleep(Duration::from_millis(300)).await;
        cluster.crash("n4");
    };
    let (summary, ()) = tokio::join!(run(&plan, &ctx, &journal, stop, &mut script), crash);
    assert_eq!(
        script.lines[2],
        "2 host-lost of n4: failed: n4: process 104 has exited: its machine has rebooted"
    );
    assert!(summary.unexpected_exits[0].with_host);
    assert!(cluster.is_whole());
}

#[tokio::test(start_paused = true)]
async fn a_failed_healing_is_retried_before_the_next_fault() {
    let cluster = FakeCluster::new(5);
    cluster.enable_flaw(Flaw::NoUnblocking);
    let dir = tempfile::tempdir().unwrap();
    let ctx = cluster.context(dir.path());
    let journal = FaultJournal::create(dir.path()).unwrap();
    let (_sender, stop) = watch::channel(false);
    let mut script = Script::default();
    let first = partition(Shape::One, Target::from("n1".to_owned()));
    let end = Duration::from_millis(first.start_ms + first.duration_ms + 200);
    let mut second = fault(2, FaultKind::Pause, Target::Follower);
    second.start_ms = first.start_ms + first.duration_ms + 2_000;
    let plan = plan(vec![first, second]);
    let healing = async {
        tokio::time::sleep(end).await;
        cluster.disable_flaw(Flaw::NoUnblocking);
    };
    let (summary, ()) = tokio::join!(run(&plan, &ctx, &journal, stop, &mut script), healing);
    let lines = script.lines.join("\n");
    let at = |text: &str| {
        lines
            .find(text)
            .unwrap_or_else(|| panic!("{text}: {lines}"))
    };
    assert!(at("1 partition one of n1: failed: not healed") < at("1 partition one of n1: healed"));
    assert!(at("1 partition one of n1: healed") < at("2 pause of"));
    assert_eq!((summary.healed, summary.unhealed.len()), (2, 0), "{lines}");
}

#[tokio::test(start_paused = true)]
async fn no_fault_is_injected_if_the_journal_cannot_be_written() {
    let cluster = FakeCluster::new(5);
    let dir = tempfile::tempdir().unwrap();
    let ctx = cluster.context(dir.path());
    let full = tempfile::tempdir().unwrap();
    std::os::unix::fs::symlink(
        "/dev/full",
        full.path().join(crate::cleanup::journal::FAULTS_FILE),
    )
    .unwrap();
    let journal = FaultJournal::create(full.path()).unwrap();
    let (_sender, stop) = watch::channel(false);
    let mut script = Script::default();
    let plan = plan(vec![fault(1, FaultKind::Kill, Target::Leader)]);
    let summary = run(&plan, &ctx, &journal, stop, &mut script).await;
    let error = summary.aborted.unwrap();
    assert!(
        error.ends_with("No space left on device (os error 28)"),
        "{error}"
    );
    assert!(error.contains("faults.jsonl"), "{error}");
    assert_eq!(cluster.done(), "");
}

#[tokio::test(start_paused = true)]
async fn the_default_plan_completes_and_every_fault_proves_its_effect() {
    for seed in [1, 2, 42] {
        let schedule = Schedule::new(5, Duration::from_secs(60), &crate::DEFAULT_KINDS);
        let plan = schedule.generate(seed).unwrap();
        let trial = trial(&plan, &[], None).await;
        let summary = &trial.summary;
        assert_eq!(summary.failed, [], "seed {seed}");
        assert_eq!(summary.effective, plan.faults.len());
        assert_eq!(summary.healed, plan.faults.len());
        let hit = trial.script.records.iter().filter(|record| {
            record.step == Step::Effective && (record.hit_leader || record.hit_majority)
        });
        assert!(hit.count() >= 6, "seed {seed}: leaders are hit often");
        let ended = trial.script.records.last().unwrap().time / 1_000_000_000;
        assert!(ended <= 60, "seed {seed}: ended at {ended} s");
        assert!(trial.cluster.is_whole());
    }
}

#[tokio::test(start_paused = true)]
async fn healing_twice_does_nothing_the_second_time() {
    let dir = tempfile::tempdir().unwrap();
    for kind in [
        FaultKind::Kill,
        FaultKind::Pause,
        FaultKind::Partition,
        FaultKind::Lag,
        FaultKind::PowerLoss,
        FaultKind::Transfer,
        FaultKind::Members,
        FaultKind::Reboot,
        FaultKind::DiskFull,
        FaultKind::DiskError,
        FaultKind::DiskSlow,
        FaultKind::Corrupt,
        FaultKind::LoseEverything,
        FaultKind::Archive,
    ] {
        let cluster = FakeCluster::new(5);
        let ctx = cluster.context(dir.path());
        let mut nemesis = crate::create_nemesis(&fault(1, kind, Target::Follower));
        let view = View::take(&ctx).await;
        let planned = fault(1, kind, Target::Follower);
        let target = nemesis
            .select_target(&planned, &view, &mut Stream::derive(42, "twice"))
            .unwrap();
        nemesis.inject(&ctx, &target).await.unwrap();
        nemesis.heal(&ctx).await.unwrap();
        let done = cluster.done();
        nemesis.heal(&ctx).await.unwrap();
        assert_eq!(cluster.done(), done, "{kind}");
        assert!(cluster.is_whole(), "{kind}");
    }
}

#[tokio::test(start_paused = true)]
async fn servers_that_a_fault_restarts_use_its_settings() {
    let kill = fault(1, FaultKind::Kill, Target::One)
        .with(|fault| fault.settings = [("sync".to_owned(), "never".to_owned())].into());
    let trial = trial(&plan(vec![kill]), &[], None).await;
    let done = trial.cluster.done();
    let at = |act: &str| done.find(act).unwrap_or_else(|| panic!("{act}: {done}"));
    assert!(at("Kill ") < at("set {\"sync\": \"never\"}"));
    assert!(at("set ") < at("start "));
}

#[tokio::test(start_paused = true)]
async fn a_pause_that_begins_when_the_store_is_steady_has_its_limit() {
    let paced = |number| {
        fault(number, FaultKind::Pause, Target::One)
            .with(|fault| fault.steady_within_ms = Some(3_000))
    };
    let faults = FaultPlan {
        duration_ms: 60_000,
        ..plan(vec![paced(1), paced(2)])
    };
    // Measures the time from one healing to the next fault, in milliseconds.
    let waited = async |read_only: usize, unsteady: usize| {
        let script = Script {
            read_only,
            unsteady,
            ..Script::default()
        };
        let trial = trial_with_observer(&faults, &[], None, script).await;
        let records = &trial.script.records;
        let time = |fault, step| {
            let mut records = records.iter();
            let record = records.find(|record| (record.fault, record.step) == (fault, step));
            record.unwrap().time / 1_000_000
        };
        time(2, Step::Intend) - time(1, Step::Healed)
    };
    for (read_only, unsteady, expected_ms) in [
        (0, 0, 500),
        (0, 11, 1_000),
        (0, usize::MAX, 3_500),
        // The limit counts from the first write, and the wait for that has its own.
        (101, 11, 6_000),
        (usize::MAX, usize::MAX, 33_500),
    ] {
        let waited_ms = waited(read_only, unsteady).await;
        assert!(
            (expected_ms..expected_ms + 100).contains(&waited_ms),
            "{waited_ms} instead of {expected_ms}"
        );
    }
}
