use super::*;

fn scheduler(names: &[&str]) -> Scheduler {
    let named = Scenario::built_in().filter(|scenario| names.contains(&scenario.name()));
    let scheduler = Scheduler::new(named.cloned());
    assert_eq!(scheduler.entries.len(), names.len());
    scheduler
}

fn next(scheduler: &mut Scheduler, round: &Conditions, avoided: &Avoided) -> String {
    let scenario = scheduler.next(round, avoided, &mut Stream::derive(1, "test"));
    scenario.unwrap().name().to_owned()
}

/// Returns the scenarios of some episodes, each of which takes the seconds that `duration_s` returns.
fn run(
    scheduler: &mut Scheduler,
    count: usize,
    has_points: bool,
    duration_s: impl Fn(&str) -> u64,
) -> Vec<String> {
    let play = |_| {
        let name = next(scheduler, &Conditions::permissive(), &Avoided::default());
        let episode = Episode {
            took: Duration::from_secs(duration_s(&name)),
            ..Episode::default()
        };
        scheduler.charge(&name, &episode, has_points);
        name
    };
    (0..count).map(play).collect()
}

fn count(names: &[String], name: &str) -> usize {
    names.iter().filter(|other| *other == name).count()
}

#[test]
fn a_chain_comes_first_and_chains_get_half_of_the_time_against_heavier_scenarios() {
    let mut scheduler = scheduler(&["steady", "takeover", "catch-up"]);
    let names = run(&mut scheduler, 100, true, |name| match name {
        "steady" => 1,
        _ => 4,
    });
    assert_eq!(names[0], "steady");
    assert_eq!(count(&names, "steady"), 80);
}

#[test]
fn chains_get_more_than_half_of_the_time_against_lighter_scenarios() {
    let names = run(&mut scheduler(&["steady", "idle"]), 100, true, |_| 1);
    assert!((1..10).contains(&count(&names, "idle")), "{names:?}");
}

#[test]
fn crashes_before_a_hand_over_share_the_half_of_the_chains() {
    // The weights are 28, 12, 36 and 12.
    let mut scheduler = scheduler(&["steady", "sole-witness", "takeover", "slow-successor"]);
    let names = run(&mut scheduler, 100, true, |_| 1);
    assert_eq!(
        ["steady", "sole-witness"].map(|name| count(&names, name)),
        [35, 15]
    );
}

#[test]
fn every_scenario_starts_before_any_repeats_and_then_the_weights_decide() {
    // The weights are 16, 2 and 1.
    let mut scheduler = scheduler(&["catch-up", "other-fault", "idle"]);
    let names = run(&mut scheduler, 190, true, |_| 1);
    assert_eq!(names[..4], ["catch-up", "other-fault", "idle", "catch-up"]);
    assert_eq!(
        ["other-fault", "idle"].map(|name| count(&names, name)),
        [20, 10]
    );
}

#[test]
fn a_scenario_whose_first_episode_was_cancelled_comes_next() {
    let mut scheduler = scheduler(&["catch-up", "other-fault", "idle"]);
    let first = next(
        &mut scheduler,
        &Conditions::permissive(),
        &Avoided::default(),
    );
    scheduler.cancel(&first);
    assert_eq!(run(&mut scheduler, 1, true, |_| 1), ["catch-up"]);

    // A scenario that has ended once does not jump the queue.
    scheduler.cancel("catch-up");
    assert_eq!(run(&mut scheduler, 1, true, |_| 1), ["other-fault"]);
}

#[test]
fn rounds_that_begin_together_choose_different_scenarios() {
    let mut scheduler = scheduler(&["steady", "request-error", "takeover", "catch-up"]);
    let (round, avoided) = (Conditions::permissive(), Avoided::default());
    let names = BTreeSet::from_iter((0..5).map(|_| next(&mut scheduler, &round, &avoided)));
    assert_eq!(names.len(), 4, "{names:?}");
}

#[test]
fn a_round_of_an_even_size_begins_with_what_needs_it() {
    let round = Conditions {
        nodes: 4,
        ..Conditions::permissive()
    };
    let mut scheduler = scheduler(&["catch-up", "half"]);
    assert_eq!(next(&mut scheduler, &round, &Avoided::default()), "half");
}

#[test]
fn an_untouched_cluster_gets_only_the_scenario_for_it_and_no_other_round_does() {
    for (is_untouched, expected) in [(true, "untouched"), (false, "steady")] {
        let round = Conditions {
            is_untouched: Some(is_untouched),
            ..Conditions::permissive()
        };
        let mut scheduler = scheduler(&["steady", "untouched"]);
        for _ in 0..3 {
            assert_eq!(next(&mut scheduler, &round, &Avoided::default()), expected);
        }
    }
}

#[test]
fn a_task_that_has_never_run_comes_first() {
    let mut scheduler = scheduler(&["catch-up", "task"]);
    assert_eq!(run(&mut scheduler, 2, true, |_| 1), ["task", "task"]);
    let round = Conditions::permissive();
    scheduler.record_task(round.tasks[0].name, &round);
    assert_eq!(
        run(&mut scheduler, 2, true, |_| 1),
        ["catch-up", "catch-up"]
    );
}

#[test]
fn a_task_that_only_some_settings_allow_precedes_a_chain_once_for_each_option() {
    let mut scheduler = scheduler(&["steady", "task"]);
    let mut round = Conditions::permissive();
    round.tasks[0].is_optional = true;
    for option in ["replicas=1", "replicas=2"] {
        round.options = vec![option.into()];
        assert_eq!(next(&mut scheduler, &round, &Avoided::default()), "task");
        scheduler.record_task(round.tasks[0].name, &round);
        assert_eq!(next(&mut scheduler, &round, &Avoided::default()), "steady");
    }
}

#[test]
fn an_avoided_scenario_runs_only_if_nothing_else_can() {
    let avoided = Avoided {
        scenarios: vec!["steady".into()],
        ..Avoided::default()
    };
    let first = |names| next(&mut scheduler(names), &Conditions::permissive(), &avoided);
    assert_eq!(first(&["steady", "idle"]), "idle");
    assert_eq!(first(&["steady"]), "steady");
}

#[test]
fn a_store_without_points_gets_the_other_faults() {
    let names = run(&mut scheduler(&["other-fault", "steady"]), 9, false, |_| 1);
    assert_eq!(count(&names, "steady"), 1);
}

#[test]
fn the_next_round_allows_the_scenarios_that_have_not_started() {
    for (started, is_rare, wipes) in [
        ("short-lived-leaders", false, true),
        ("rejoin", true, false),
    ] {
        let mut scheduler = scheduler(&["rejoin", "short-lived-leaders"]);
        scheduler.remember(started);
        let needs =
            scheduler.round_needs(&Vec::from_iter(crate::random_kinds()), &Avoided::default());
        assert_eq!(needs.has_rare_snapshots, is_rare);
        assert_eq!(needs.kinds.contains(&FaultKind::Wipe), wipes);
    }
}

#[test]
fn a_scenario_whose_fault_no_round_draws_does_not_prevent_rare_snapshots() {
    let mut scheduler = scheduler(&["rejoin", "short-lived-leaders"]);
    scheduler.remember("short-lived-leaders");
    let is_rare = |kind| (scheduler.round_needs(&[kind], &Avoided::default())).has_rare_snapshots;
    assert_eq!(
        [FaultKind::Wipe, FaultKind::Kill].map(is_rare),
        [false, true]
    );
}

#[tokio::test(start_paused = true)]
async fn scenarios_that_are_late_for_their_first_start_borrow_from_the_chains() {
    let mut scheduler = scheduler(&["steady", "takeover", "catch-up", "idle"]);
    tokio::time::advance(FIRST_PASS * 2).await;
    let names = run(&mut scheduler, 7, true, |_| 1);
    assert_eq!(
        names,
        [
            "steady", "takeover", "catch-up", "idle", "steady", "steady", "steady"
        ]
    );
}
