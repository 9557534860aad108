use super::*;
use crate::explore::{Phase, Role};

fn scheduler(names: &[&str]) -> Scheduler {
    let named = Scenario::built_in().filter(|scenario| names.contains(&scenario.name()));
    Scheduler::new(named.cloned())
}

fn sites() -> Sites {
    let mut sites = Sites::new(Box::new(|_| true));
    let passed = [("before sync log".parse().unwrap(), 1)];
    sites.observe(Phase::Steady, Role::Leader, &passed);
    sites
}

/// Returns the scenarios of some episodes. `play` completes each episode, and returns its number of new things.
fn run(
    scheduler: &mut Scheduler,
    sites: &Sites,
    count: usize,
    play: impl Fn(&str, &mut Episode) -> u32,
) -> Vec<String> {
    let (conditions, stream) = (Conditions::permissive(), &mut Stream::derive(1, "test"));
    let episode = |_| {
        let scenario = scheduler
            .next((&conditions, &Avoided::default()), sites, stream)
            .unwrap();
        let mut episode = Episode {
            took: Duration::from_secs(1),
            ..Episode::default()
        };
        let novelties = play(scenario.name(), &mut episode);
        scheduler.charge(scenario.name(), &episode, novelties);
        scenario.name().to_owned()
    };
    (0..count).map(episode).collect()
}

fn count(names: &[String], name: &str) -> usize {
    names.iter().filter(|other| *other == name).count()
}

#[test]
fn a_light_scenario_runs_before_a_heavy_one_runs_twice() {
    let mut scheduler = scheduler(&["idle", "other-fault", "steady"]);
    let names = run(&mut scheduler, &sites(), 4, |_, _| 9);
    assert_eq!(names, ["steady", "other-fault", "idle", "steady"]);
}

#[test]
fn a_task_comes_first_until_it_has_run_under_each_option() {
    let mut scheduler = scheduler(&["steady", "task", "task-interrupted"]);
    let mut first = |options: [&str; 2]| {
        let mut round = Conditions::permissive();
        round.options = options.map(str::to_owned).into();
        let scenario = scheduler
            .next(
                (&round, &Avoided::default()),
                &sites(),
                &mut Stream::derive(1, "test"),
            )
            .unwrap();
        scheduler.record_task(round.tasks[0].name, &round);
        scenario.name().to_owned()
    };
    let rounds = [
        ["a=1", "b=1"],
        ["a=1", "b=1"],
        ["a=2", "b=2"],
        ["a=1", "b=2"],
    ];
    assert_eq!(
        rounds.map(&mut first),
        ["task", "steady", "task", "task-interrupted"]
    );
}

#[test]
fn a_situation_is_attempted_until_it_is_reached_but_not_for_ever() {
    for (is_reached, expected) in [(true, 1), (false, MAX_ATTEMPTS as usize)] {
        let mut scheduler = scheduler(&["contested-election", "steady"]);
        let names = run(&mut scheduler, &sites(), 12, |name, episode| {
            if name != "steady" && is_reached {
                let (name, proof) = (name.to_owned(), String::new());
                episode.situations.push(Situation { name, proof });
            }
            if name == "steady" { 99 } else { 0 }
        });
        assert_eq!(count(&names, "contested-election"), expected);
    }
}

#[test]
fn time_is_shared_by_weight_and_by_what_is_new() {
    // The weights are 20 and 2.
    for (seconds, novelties, expected) in [(1, 0, 8), (4, 0, 2), (1, 1, 34)] {
        let mut scheduler = scheduler(&["other-fault", "steady"]);
        let names = run(&mut scheduler, &sites(), 90, |name, episode| {
            let is_light = name == "other-fault";
            episode.took *= if is_light { seconds } else { 1 };
            if is_light { novelties } else { 0 }
        });
        assert!(
            count(&names, "other-fault").abs_diff(expected) <= 1,
            "{names:?}"
        );
    }
}

#[test]
fn only_the_first_line_of_a_kind_earns_credit() {
    let mut scheduler = scheduler(&["idle", "steady"]);
    scheduler.record_log_line("started", None);
    for (kind, scenario) in [
        ("started", "idle"),
        ("repaired", "steady"),
        ("repaired", "idle"),
    ] {
        scheduler.record_log_line(kind, Some(scenario));
    }
    let credit = ["idle", "steady"].map(|name| scheduler.entry(name).unwrap().credit);
    assert_eq!(credit, [0, 1]);
}

#[test]
fn a_store_without_points_gets_the_other_faults() {
    let mut scheduler = scheduler(&["other-fault", "steady"]);
    let names = run(&mut scheduler, &Sites::new(Box::new(|_| true)), 9, |_, _| 0);
    assert_eq!(count(&names, "steady"), 1);
}

#[test]
fn the_next_round_allows_the_scenarios_that_have_not_run() {
    let (mut scheduler, sites) = (scheduler(&["rejoin", "short-lived-leaders"]), sites());
    scheduler.remember("short-lived-leaders", MAX_ATTEMPTS);
    let needs = scheduler.round_needs(&sites, &Kind::ALL, &Avoided::default());
    assert!(!needs.has_rare_snapshots && needs.kinds.contains(&Kind::Wipe));

    scheduler.remember("rejoin", MAX_ATTEMPTS);
    scheduler.entry("short-lived-leaders").unwrap().episodes = 0;
    let needs = scheduler.round_needs(&sites, &Kind::ALL, &Avoided::default());
    assert!(needs.has_rare_snapshots && !needs.kinds.contains(&Kind::Wipe));
}

#[test]
fn a_scenario_whose_fault_no_round_draws_does_not_prevent_rare_snapshots() {
    let mut scheduler = scheduler(&["rejoin", "short-lived-leaders"]);
    scheduler.remember("short-lived-leaders", MAX_ATTEMPTS);
    let is_rare = |kind| {
        scheduler
            .round_needs(&sites(), &[kind], &Avoided::default())
            .has_rare_snapshots
    };
    assert_eq!([Kind::Wipe, Kind::Kill].map(is_rare), [false, true]);
}

#[test]
fn functions_without_a_kill_get_a_third_of_the_time_while_other_goals_are_open() {
    for (lacks_kills, expected) in [(false, 1), (true, 3)] {
        let mut scheduler = scheduler(&["contested-election", "race", "short-lived-leaders"]);
        scheduler.lacks_kills_at_functions = lacks_kills;
        let names = run(&mut scheduler, &sites(), 9, |_, _| 0);
        assert_eq!(count(&names, "race"), expected, "{names:?}");
    }
}
