use super::*;

const SEQUENCE: [&str; 4] = [
    "before sync log",
    "after create snap.tmp",
    "before rename snap.tmp -> snap",
    "after rename snap.tmp -> snap",
];

fn passes(names: &[&str]) -> Vec<(Point, u64)> {
    Vec::from_iter(names.iter().map(|name| (name.parse().unwrap(), 5)))
}

fn observed() -> Sites {
    let mut sites = Sites::new(Box::new(|_| true));
    sites.observe(Phase::Steady, Role::Server, &passes(&SEQUENCE));
    sites
}

/// Simulates one episode of a store that passes these points, and returns the point at which it is killed.
fn kill(sites: &mut Sites, names: &[&'static str]) -> Option<&'static str> {
    let stream = &mut Stream::derive(1, "test");
    let choice = sites.choose(
        Phase::Steady,
        &[Role::Server],
        &[Action::Kill],
        &Reachable::default(),
        stream,
    );
    let unarmed = sites.unarmed(&choice, Role::Server);
    let Some(hit) = names
        .iter()
        .find(|name| !unarmed.contains(&name.parse().unwrap()))
    else {
        sites.record_miss(&choice);
        return None;
    };
    sites.observe(Phase::Steady, Role::Server, &passes(&[hit]));
    sites.record_try(
        &sites.site(Phase::Steady, Role::Server, &hit.parse().unwrap()),
        Action::Kill,
    );
    Some(hit)
}

#[test]
fn renames_come_first_and_then_every_site_is_tried_equally_often() {
    let mut sites = observed();
    let hit = Vec::from_iter((0..42).map(|_| kill(&mut sites, &SEQUENCE).unwrap()));
    assert_eq!(hit[0], SEQUENCE[3]);
    let count = |name: &str| hit.iter().filter(|hit| **hit == name).count();
    assert_eq!(SEQUENCE.map(count), [10, 10, 10, 12]);
}

#[test]
fn an_unreached_site_blocks_no_other_and_is_hit_once_it_is_reached() {
    let mut sites = observed();
    let frequent = &SEQUENCE[..3];
    let misses = (0..16).filter(|_| kill(&mut sites, frequent).is_none());
    assert_eq!(misses.count(), 4);
    assert_eq!(kill(&mut sites, &SEQUENCE[3..]), Some(SEQUENCE[3]));
}

#[test]
fn a_new_point_is_hit_at_its_first_appearance() {
    assert_eq!(
        kill(&mut observed(), &["after unlink old"]),
        Some("after unlink old")
    );
}

#[test]
fn a_new_site_is_inserted_after_its_predecessor() {
    let mut sites = observed();
    sites.observe(
        Phase::Steady,
        Role::Server,
        &passes(&[SEQUENCE[1], "after write snap.tmp"]),
    );
    assert_eq!(
        sites.in_order()[2].to_string(),
        "server, steady, after write snap.tmp"
    );
}

#[test]
fn a_point_keeps_the_phase_in_which_it_was_first_seen() {
    let mut sites = observed();
    sites.observe(
        Phase::Recovery,
        Role::Server,
        &passes(&["after truncate log", SEQUENCE[0]]),
    );
    let name = |phase, point: &str| {
        sites
            .site(phase, Role::Follower, &point.parse().unwrap())
            .phase
    };
    assert_eq!(name(Phase::CatchUp, "after truncate log"), Phase::Recovery);
    assert_eq!(name(Phase::CatchUp, SEQUENCE[0]), Phase::CatchUp);
    assert_eq!(name(Phase::Maintenance, SEQUENCE[0]), Phase::Steady);
    assert_eq!(
        name(Phase::Maintenance, "after create copy"),
        Phase::Maintenance
    );
}

#[test]
fn the_sites_of_another_machine_come_last() {
    let mut sites = Sites::new(Box::new(|site| site.point.operation() == "create"));
    sites.observe(Phase::Steady, Role::Server, &passes(&SEQUENCE));
    assert_eq!(
        [(); 2].map(|()| kill(&mut sites, &SEQUENCE)),
        [Some(SEQUENCE[1]); 2]
    );
}

#[test]
fn unmaskable_names_cannot_add_sites_without_end() {
    let mut sites = observed();
    let word = |number: usize| {
        String::from_iter(
            number
                .to_string()
                .bytes()
                .map(|digit| (digit - b'0' + b'g') as char),
        )
    };
    let names =
        Vec::from_iter((0..2 * MAX_SITES).map(|number| format!("after create {}", word(number))));
    sites.observe(
        Phase::Steady,
        Role::Server,
        &passes(&Vec::from_iter(names.iter().map(String::as_str))),
    );
    assert_eq!(sites.coverage(), (0, MAX_SITES));
    assert_eq!(
        sites.armed_if_full(&Choice::only_rare(Phase::Steady), Role::Server),
        Some(vec![])
    );
}

#[test]
fn a_point_that_a_catch_up_passes_several_times_is_hit_at_its_start_middle_and_end() {
    let (mut sites, stream) = (observed(), &mut Stream::derive(1, "test"));
    let (phase, role, passed) = (
        Phase::CatchUp,
        Role::Follower,
        passes(&["after write part"]),
    );
    sites.observe(phase, role, &passed);
    let skips = [(); 3].map(|()| {
        let choice = sites.choose(
            phase,
            &[role],
            &[Action::Kill],
            &Reachable::default(),
            stream,
        );
        sites.record_try(&sites.site(phase, role, &passed[0].0), Action::Kill);
        choice.skips
    });
    assert_eq!(skips, [0, 2, 4]);
}

#[test]
fn later_writes_of_a_commit_are_hit_unless_the_point_is_rare() {
    for (count, expected) in [(400, [0, 1, 2, 3]), (2, [0; 4])] {
        let (mut sites, stream) = (
            Sites::new(Box::new(|_| true)),
            &mut Stream::derive(1, "test"),
        );
        let (phase, role, point) = (
            Phase::Steady,
            Role::Server,
            "after write db".parse::<Point>().unwrap(),
        );
        sites.observe(phase, role, &[(point.clone(), count)]);
        sites.record_steady_time(Duration::from_secs(2), &Reachable::default());
        let skips = [(); 4].map(|()| {
            let choice = sites.choose(
                phase,
                &[role],
                &[Action::Kill],
                &Reachable::default(),
                stream,
            );
            sites.record_try(&sites.site(phase, role, &point), Action::Kill);
            choice.skips
        });
        assert_eq!(skips, expected);
    }
}

#[test]
fn a_point_that_only_the_new_build_has_comes_first() {
    let mut sites = observed();
    let new = SEQUENCE[0];
    for old in &SEQUENCE[1..] {
        sites.mark_as_old(&sites.site(Phase::Steady, Role::Server, &old.parse().unwrap()));
    }
    assert_ne!(kill(&mut observed(), &SEQUENCE), Some(new));
    assert_eq!(kill(&mut sites, &SEQUENCE), Some(new));
}

#[test]
fn a_coverage_round_kills_everywhere_and_then_tries_each_other_action_once() {
    let (mut sites, mut injections) = (observed(), Vec::new());
    let possible = [Action::IoError, Action::PowerLoss, Action::Kill];
    while sites.backlog(Phase::Steady, &possible) > 0 {
        let all = Reachable::default();
        let choice = sites.choose_untried(Phase::Steady, &[Role::Server], &possible, &all);
        let unarmed = sites.unarmed(&choice, Role::Server);
        let is_armed = |name: &&str| !unarmed.contains(&name.parse().unwrap());
        let hit = SEQUENCE
            .into_iter()
            .position(|name| is_armed(&name))
            .unwrap();
        let site = sites.site(Phase::Steady, Role::Server, &SEQUENCE[hit].parse().unwrap());
        let action = choice.action_at(&site, &sites).unwrap();
        sites.record_try(&site, action);
        injections.push(format!("{hit} {action}"));
    }
    let kills = "0 kill, 1 kill, 2 kill, 3 kill";
    let others = "0 power-loss, 0 eio, 1 power-loss, 2 power-loss, 2 eio, 3 power-loss";
    assert_eq!(injections.join(", "), format!("{kills}, {others}"));
}

#[test]
fn a_covered_steady_phase_still_leads_to_an_untried_recovery() {
    let mut sites = observed();
    for site in sites.in_order() {
        sites.record_try(&site, Action::Kill);
    }
    let armed = |sites: &Sites| {
        sites
            .choose_untried(
                Phase::Steady,
                &[Role::Server],
                &[Action::Kill],
                &Reachable::default(),
            )
            .armed
            .len()
    };
    assert_eq!(armed(&sites), 0);
    sites.observe(
        Phase::Recovery,
        Role::Server,
        &passes(&["after truncate log"]),
    );
    assert_eq!(armed(&sites), SEQUENCE.len());
}

#[test]
fn a_site_that_does_not_recur_stops_holding_back_the_other_actions() {
    let (mut sites, possible) = (observed(), [Action::Kill, Action::PowerLoss]);
    for name in &SEQUENCE[..3] {
        let site = sites.site(Phase::Steady, Role::Server, &name.parse().unwrap());
        sites.record_try(&site, Action::Kill);
    }
    let mut armed = Vec::new();
    for _ in 0..=MAX_MISSES {
        let all = Reachable::default();
        let choice = sites.choose_untried(Phase::Steady, &[Role::Server], &possible, &all);
        armed.push(choice.armed.len());
        sites.record_miss(&choice);
    }
    assert_eq!(armed, [1, 1, 1, 1, 4]);
    assert!(!sites.lacks_kills(Phase::Steady));
}

#[test]
fn a_maintenance_task_that_only_syncs_has_no_sites() {
    let mut sites = observed();
    let syncs = ["after create snap.tmp", "before sync a", "after sync-dir ."];
    sites.observe(Phase::Maintenance, Role::Server, &passes(&syncs));
    assert!(!sites.has_seen(Phase::Maintenance));
    let rewrite = ["after write a", "before sync a"];
    sites.observe(Phase::Maintenance, Role::Server, &passes(&rewrite));
    assert_eq!(sites.coverage(), (0, SEQUENCE.len() + 2));
}

#[test]
fn sites_that_were_passed_without_a_leader_are_no_backlog_in_a_store_with_roles() {
    let mut sites = observed();
    assert!(sites.lacks_kills(Phase::Steady));
    let passed = passes(&SEQUENCE[..1]);
    sites.observe(Phase::Steady, Role::Follower, &passed);
    let site = sites.site(Phase::Steady, Role::Follower, &passed[0].0);
    sites.record_try(&site, Action::Kill);
    assert!(!sites.lacks_kills(Phase::Steady));
    assert_eq!(sites.backlog(Phase::Steady, &[Action::Kill]), 0);
}
