use super::*;
use crate::Stream;
use crate::points::{Selection, on_any_file};

const SEQUENCE: [&str; 4] = [
    "before sync log",
    "after create snap.tmp",
    "before rename snap.tmp -> snap",
    "after rename snap.tmp -> snap",
];
const STEADY: (Phase, Scope) = (Phase::Steady, Scope::All);

fn passes(names: &[&str]) -> Vec<(Point, u64)> {
    Vec::from_iter(names.iter().map(|name| (name.parse().unwrap(), 1)))
}

fn observed() -> Sites {
    let mut sites = Sites::new(Box::new(|_| true));
    sites.observe(Phase::Steady, Role::Server, &passes(&SEQUENCE));
    sites
}

/// Simulates a window in which a server passes these points, and returns the injection.
fn inject(
    sites: &mut Sites,
    window: (Phase, Scope),
    names: &[&'static str],
    actions: &[Action],
) -> Option<(&'static str, Action)> {
    let stream = &mut Stream::derive(1, "test");
    let choice = sites.choose(window, &[Role::Server], actions, stream);
    let Selection::AllExcept(unarmed) = sites.selection(&choice, Role::Server) else {
        panic!("new points must be armed");
    };
    let is_armed =
        |point: Point| !unarmed.contains(&point) && !unarmed.contains(&on_any_file(&point));
    let Some(hit) = names.iter().find(|name| is_armed(name.parse().unwrap())) else {
        sites.record_miss(&choice);
        return None;
    };
    sites.observe(window.0, Role::Server, &passes(&[hit]));
    let site = sites.site(window.0, Role::Server, &hit.parse().unwrap());
    let action = sites.action_at(&choice, &site, stream);
    sites.record_try(&site, action);
    Some((hit, action))
}

fn kill(sites: &mut Sites, names: &[&'static str]) -> Option<&'static str> {
    Some(inject(sites, STEADY, names, &[Action::Kill])?.0)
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
fn the_first_hold_is_at_a_promising_site_whatever_else_was_tried_there() {
    let names = ["before write new", "before sync new"];
    for phase in [Phase::Steady, Phase::CatchUp] {
        let mut sites = Sites::new(Box::new(|_| true));
        sites.observe(phase, Role::Server, &passes(&names));
        let sync = sites.site(phase, Role::Server, &names[1].parse().unwrap());
        for action in [Action::Kill, Action::PowerLoss, Action::IoError] {
            sites.record_try(&sync, action);
        }
        let first = inject(&mut sites, (phase, Scope::All), &names, &[Action::Hold]);
        assert_eq!(first, Some((names[1], Action::Hold)), "{phase}");
    }
}

#[test]
fn a_hold_of_an_unfinished_catch_up_waits_for_the_sync_of_the_received_file() {
    let restart = ["before write log.tmp", "before sync log.tmp"];
    let transfer = ["before write part", "before sync part"];
    // A chain may have crashed the follower in its start, and ended before the transfer.
    for seen_in_catch_up in [&[][..], &restart] {
        let mut sites = Sites::new(Box::new(|_| true));
        sites.observe(Phase::Steady, Role::Server, &passes(&restart));
        sites.observe(Phase::Recovery, Role::Server, &passes(&restart));
        sites.observe(Phase::CatchUp, Role::Server, &passes(seen_in_catch_up));
        let (window, names) = ((Phase::CatchUp, Scope::All), [restart, transfer].concat());
        let first = inject(&mut sites, window, &names, &[Action::Hold]);
        assert_eq!(first, Some((transfer[1], Action::Hold)));
    }
}

#[test]
fn a_catch_up_without_a_file_of_its_own_misses_only_one_hold() {
    let names = ["before sync log"];
    let mut sites = Sites::new(Box::new(|_| true));
    for phase in [Phase::Steady, Phase::Recovery, Phase::CatchUp] {
        sites.observe(phase, Role::Server, &passes(&names));
    }
    let window = (Phase::CatchUp, Scope::All);
    let holds = [(); 2].map(|()| inject(&mut sites, window, &names, &[Action::Hold]));
    assert_eq!(holds, [None, Some((names[0], Action::Hold))]);
}

#[test]
fn a_transfer_during_one_recovery_leaves_its_points_to_the_catch_ups() {
    let (restart, transfer) = ("after create lock", "before sync part");
    let mut sites = observed();
    sites.observe(Phase::Recovery, Role::Server, &passes(&[restart]));
    sites.observe(Phase::Recovery, Role::Server, &passes(&[restart, transfer]));
    let phases = [restart, transfer].map(|name| {
        let point = name.parse().unwrap();
        sites.site(Phase::CatchUp, Role::Follower, &point).phase
    });
    assert_eq!(phases, [Phase::Recovery, Phase::CatchUp]);
}

#[test]
fn each_kind_of_file_has_an_error_before_any_injection_is_repeated() {
    let names = [
        "before write log",
        "before sync log",
        "before write new",
        "before rename new -> now",
        "after rename new -> now",
        "before unlink old",
    ];
    let (mut sites, mut injections) = (Sites::new(Box::new(|_| true)), Vec::new());
    sites.observe(Phase::Steady, Role::Server, &passes(&names));
    while sites.failed_files.len() < 3 {
        let injection =
            inject(&mut sites, STEADY, &names, &[Action::Kill, Action::IoError]).unwrap();
        assert!(!injections.contains(&injection), "{injections:?}");
        injections.push(injection);
    }
    assert_eq!(
        sites.failed_files,
        ["log", "new", "old"]
            .map(|file| (Phase::Steady, file.to_owned()))
            .into()
    );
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
fn a_scope_arms_only_its_sites() {
    let mut sites = observed();
    sites.observe(Phase::Steady, Role::Server, &passes(&[SEQUENCE[0]; 20]));
    let kill_in = |sites: &mut Sites, scope| {
        Some(inject(sites, (Phase::Steady, scope), &SEQUENCE, &[Action::Kill])?.0)
    };
    assert_eq!(kill_in(&mut sites, Scope::Rare), None);
    assert_eq!(kill_in(&mut sites, Scope::Frequent), Some(SEQUENCE[0]));
    assert_eq!(kill(&mut sites, &SEQUENCE[..1]), None);
    assert_eq!(kill_in(&mut sites, Scope::Rare), Some(SEQUENCE[3]));
    let untried = [(); 3].map(|()| kill_in(&mut sites, Scope::Untried));
    assert_eq!(untried, [Some(SEQUENCE[1]), Some(SEQUENCE[2]), None]);
}

#[test]
fn a_catch_up_does_not_await_a_point_that_has_turned_out_to_be_of_the_recovery() {
    let (mut sites, names) = (observed(), ["after truncate log", "after write part"]);
    sites.observe(Phase::CatchUp, Role::Server, &passes(&names));
    sites.observe(Phase::Recovery, Role::Server, &passes(&names[..1]));
    let injection = inject(
        &mut sites,
        (Phase::CatchUp, Scope::All),
        &names,
        &[Action::Kill],
    );
    assert_eq!(injection, Some((names[1], Action::Kill)));
}

#[test]
fn a_point_is_hit_at_any_pass_if_it_recurs_soon() {
    for (phase, name, expected) in [
        (Phase::CatchUp, "after write part", vec![0, 1, 2]),
        (Phase::Steady, "after write log", vec![0, 1, 2]),
        (Phase::Steady, "after rename a -> b", vec![0]),
    ] {
        let (mut sites, stream) = (
            Sites::new(Box::new(|_| true)),
            &mut Stream::derive(1, "test"),
        );
        let windows = if name.contains("write") { 30 } else { 1 };
        for _ in 0..30 {
            sites.observe(Phase::Steady, Role::Leader, &passes(&["before sync log"]));
        }
        for _ in 0..windows {
            sites.observe(phase, Role::Server, &[(name.parse().unwrap(), 3)]);
        }
        sites.completed.insert(phase);
        sites.record_try(
            &sites.site(phase, Role::Server, &name.parse().unwrap()),
            Action::Kill,
        );
        let skips = (0..40).map(|_| {
            sites
                .choose(
                    (phase, Scope::All),
                    &[Role::Server],
                    &[Action::Kill],
                    stream,
                )
                .skips
        });
        assert_eq!(
            Vec::from_iter(BTreeSet::from_iter(skips)),
            expected,
            "{name}"
        );
    }
}

#[test]
fn the_first_catch_up_is_killed_at_each_of_its_points_in_turn() {
    let names = [SEQUENCE[0], "after write part", "after rename part -> snap"];
    let mut sites = observed();
    assert!(!sites.is_ready(Phase::CatchUp));
    sites.observe(
        Phase::Recovery,
        Role::Server,
        &passes(&["after truncate log"]),
    );
    assert!(sites.is_ready(Phase::CatchUp));
    let (window, actions) = (
        (Phase::CatchUp, Scope::Untried),
        [Action::Kill, Action::Delay],
    );
    let injections = [(); 4].map(|()| inject(&mut sites, window, &names, &actions));
    assert_eq!(
        injections[..3],
        names.map(|name| Some((name, Action::Kill)))
    );
    assert_eq!(injections[3], None);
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
    let choice = sites.choose(
        (Phase::Steady, Scope::Rare),
        &[Role::Server],
        &[Action::Kill],
        &mut Stream::derive(1, "test"),
    );
    assert!(matches!(
        sites.selection(&choice, Role::Server),
        Selection::Only(_)
    ));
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
fn a_single_crash_in_a_catch_up_can_wait_for_the_first_operation_of_ordinary_work() {
    let mut sites = observed();
    let catch_up = ["after rename term.tmp -> term", SEQUENCE[0]];
    sites.observe(Phase::CatchUp, Role::Server, &passes(&catch_up));
    let sync = sites.site(Phase::CatchUp, Role::Server, &SEQUENCE[0].parse().unwrap());
    sites.record_try(&sync, Action::Kill);

    let (window, stream) = (
        (Phase::CatchUp, Scope::Ordinary),
        &mut Stream::derive(1, "test"),
    );
    let choice = sites.choose(window, &[Role::Server], &[Action::Kill], stream);
    let Selection::Only(armed) = sites.selection(&choice, Role::Server) else {
        panic!("new points must not be armed");
    };
    let armed = BTreeSet::from_iter(armed.iter().map(Point::to_string));
    assert_eq!(armed, [SEQUENCE[0], SEQUENCE[2]].map(String::from).into());
    assert_eq!(sites.action_at(&choice, &sync, stream), Action::Kill);
}
