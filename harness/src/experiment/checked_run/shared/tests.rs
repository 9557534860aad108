use super::super::backlog::Backlog;
use super::super::schedule::tests::default_pace;
use super::super::{CellPlanner, set_cells, with_plans};
use super::*;
use crate::experiment::queue;
use crate::run::prepare;
use checker::history::faults::{FaultRecord, Step};
use nemesis::FaultPlan;
use results::Recorded;
use results::experiment::Experiment;

/// Returns six combinations of settings. Each has a control, four kills of a follower, and four power losses with this `sync`.
fn build_with(is_shared: bool, sync: &str) -> (Pace, Vec<CellPlan>) {
    let pace = Pace {
        is_shared,
        ..default_pace()
    };
    let base: TestSpec =
        serde_yaml::from_str("{nodes: 3, nemesis: [], background: {rate: 1000}}").unwrap();
    // Any executable can stand in for the server.
    let binary = Some("/bin/true".into());
    let system = prepare::validate(base.clone(), binary.clone())
        .unwrap()
        .system;
    let planner = CellPlanner {
        pace: &pace,
        base: &base,
        system: system.as_ref(),
        binary: &binary,
    };
    let values = |pairs: &[(&str, &str)]| {
        BTreeMap::from_iter(
            pairs
                .iter()
                .map(|(name, value)| (name.to_string(), value.to_string())),
        )
    };
    let cells = [
        (Fault::Control, values(&[]), 1, 1),
        (Fault::KillFollower, values(&[]), 4, 4),
        (
            Fault::PowerLoss,
            values(&[("disk", "power-loss"), ("sync", sync)]),
            4,
            1,
        ),
    ];
    let grid = itertools::iproduct!(["1000", "0", "5000"], ["full", "levels"], &cells);
    let plans = (1..)
        .zip(grid)
        .map(|(number, (every, mode, (fault, with, wanted, per_run)))| {
            let settings = values(&[("checkpoint.every", every), ("checkpoint.mode", mode)]);
            CellPlan {
                wanted: *wanted,
                per_run: *per_run,
                ..planner.plan(number, *fault, &settings, with).unwrap()
            }
        });
    let plans = plans.collect();
    (pace, plans)
}

fn build() -> (Pace, Vec<CellPlan>) {
    build_with(true, "always")
}

/// Returns all tasks, with the power losses last.
fn tasks(grid: &[CellPlan]) -> Vec<(&CellPlan, Task)> {
    let mut experiment = Experiment {
        seed: 7,
        ..Experiment::default()
    };
    set_cells(&mut experiment, grid, &[]);
    let mut tasks = with_plans(&queue::due(&experiment), grid);
    tasks.sort_by_key(|(plan, _)| plan.cell.fault == Fault::PowerLoss);
    tasks
}

fn choose<'a>(pace: &'a Pace, tasks: &[(&'a CellPlan, Task)], max: Duration) -> PlannedRun<'a> {
    Backlog::new(pace, tasks, max).next().unwrap()
}

#[test]
fn the_runs_of_a_backlog_serve_each_task_once() {
    let (pace, grid) = build();
    let tasks = tasks(&grid);
    let runs = Backlog::new(&pace, &tasks, Duration::from_secs(45));
    let served = Vec::from_iter(
        runs.flat_map(|run| run.segments)
            .map(|segment| segment.task),
    );
    assert_eq!(served.len(), tasks.len());
    assert!(tasks.iter().all(|(_, task)| served.contains(task)));
}

#[test]
fn a_run_serves_all_cells_whose_settings_a_restart_can_apply() {
    let (pace, grid) = build();
    let tasks = tasks(&grid);
    let run = choose(&pace, &tasks, Duration::from_secs(600));
    let never = |segment: &CellSegment| segment.plan.cell.interval == Some(Interval::Never);
    // Only one setting without checkpoints fits: a second would inherit the log of the first.
    assert_eq!(run.segments.len(), 2 * 5);
    assert!(run.segments[..2].iter().all(never) && !run.segments[2..].iter().any(never));
    let power_loss = |segment: &CellSegment| segment.plan.cell.fault == Fault::PowerLoss;
    assert!(!run.segments.iter().any(power_loss));
    let changes = run
        .spec
        .schedule
        .iter()
        .filter(|fault| !fault.settings.is_empty());
    assert_eq!(changes.count(), 4);
    for pair in run.segments.chunks(2) {
        let [control, faults] = pair else {
            unreachable!()
        };
        assert_eq!(control.plan.cell.fault, Fault::Control);
        assert_eq!(control.plan.cell.settings, faults.plan.cell.settings);
        assert_eq!(
            (control.bounds.first, control.bounds.last + 1),
            (faults.bounds.first, faults.bounds.first)
        );
        assert_eq!(faults.bounds.last + 1 - faults.bounds.first, 4);
    }
    let faults = FaultPlan::from_faults(3, 3, run.spec.time.0, &run.spec.schedule);
    faults.check().unwrap();
    assert!(faults.paces_itself());
}

#[test]
fn each_restart_applies_the_settings_that_changed() {
    let (pace, grid) = build();
    let tasks = tasks(&grid);
    let run = choose(&pace, &tasks, Duration::from_secs(600));
    let mut now = run.spec.system_settings();
    for segment in &run.segments {
        if let Some(number) = segment.bounds.changed_by {
            now.extend(run.spec.schedule[number as usize - 1].settings.clone());
        }
        for (name, value) in &segment.plan.cell.settings {
            assert_eq!(now.get(name), Some(value), "{name}");
        }
    }
}

#[test]
fn a_run_respects_its_time_limit_but_serves_at_least_one_cell() {
    let (pace, grid) = build();
    let tasks = tasks(&grid);
    let short = choose(&pace, &tasks, Duration::from_secs(1));
    assert_eq!(short.segments.len(), 1);
    assert_eq!(short.segments[0].task, tasks[0].1);
    let some = choose(&pace, &tasks, Duration::from_secs(45));
    assert!((2..10).contains(&some.segments.len()));
    assert!(
        some.expected <= Duration::from_secs(46),
        "{:?}",
        some.expected
    );
}

#[test]
fn each_lossless_power_loss_is_a_task_of_a_shared_run() {
    let (pace, grid) = build();
    let max = Duration::from_secs(600);
    let run = choose(&pace, &losses(&grid), max);
    // Only one setting without checkpoints fits: a second would inherit the log of the first.
    assert_eq!(run.segments.len(), 5 * 4);
    assert!(
        run.segments
            .iter()
            .all(|segment| segment.bounds.first == segment.bounds.last)
    );
}

fn results_of_three_power_losses() -> Results {
    let step = |fault: u32, step: Step, seconds: u64| FaultRecord {
        fault,
        step,
        time: seconds * 1_000_000_000,
        kind: nemesis::FaultKind::PowerLoss,
        traits: None,
        variant: String::new(),
        targets: vec!["n1".into()],
        leader: None,
        hit_leader: true,
        hit_majority: true,
        proof: Default::default(),
        error: None,
    };
    // Each takes effect at one odd second and is healed at the next even one.
    let steps = (1..=3).flat_map(|fault: u32| {
        let hit = u64::from(fault) * 2 - 1;
        let steps = [(Step::Intend, hit), (Step::Effective, hit)];
        let steps = steps
            .into_iter()
            .chain([(Step::Heal, hit + 1), (Step::Healed, hit + 1)]);
        steps.map(move |(at, seconds)| (fault, at, seconds))
    });
    results::measure(&Recorded {
        faults: steps
            .map(|(fault, at, seconds)| step(fault, at, seconds))
            .collect(),
        ..Recorded::default()
    })
}

#[test]
fn the_cells_after_the_last_fault_that_began_were_not_reached() {
    let (pace, grid) = build();
    let run = choose(&pace, &losses(&grid), Duration::from_secs(600));
    let results = results_of_three_power_losses();
    let reached = run.segments[..6]
        .iter()
        .map(|segment| segment.was_reached(&results));
    assert_eq!(
        Vec::from_iter(reached),
        [true, true, true, false, false, false]
    );
}

#[test]
fn later_writes_are_not_attributed_to_a_power_loss() {
    let (pace, grid) = build();
    let run = choose(&pace, &losses(&grid), Duration::from_secs(600));
    let results = results_of_three_power_losses();
    let second = &run.segments[1];
    let interval = second.interval(&results).unwrap();
    assert_eq!((interval.from, interval.to), (2_000_000_000, 5_000_000_000));
    let at_stake = second.at_stake(&interval, &results).unwrap();
    assert_eq!((at_stake.from, at_stake.to), (2_000_000_000, 3_000_000_000));
}

#[test]
fn lossy_power_losses_and_unshared_sweeps_do_not_share_runs() {
    let max = Duration::from_secs(600);
    let (pace, grid) = build_with(true, "never");
    assert!(choose(&pace, &losses(&grid), max).is_own);
    let (pace, grid) = build_with(false, "always");
    assert!(choose(&pace, &tasks(&grid), max).is_own);
}

fn losses(grid: &[CellPlan]) -> Vec<(&CellPlan, Task)> {
    let power_loss = |(plan, _): &(&CellPlan, Task)| plan.cell.fault == Fault::PowerLoss;
    tasks(grid).into_iter().filter(power_loss).collect()
}

#[test]
fn the_faults_of_a_task_span_one_interval() {
    let (pace, grid) = build();
    let plan = &grid[0];
    let spread = |every: u64, faults: u32| {
        let mut plan = CellPlan {
            cell: plan.cell.clone(),
            spec: plan.spec.clone(),
            common: None,
            ..*plan
        };
        plan.cell.interval = Some(Interval::Entries(every));
        let task = Task {
            cell: 1,
            number: 1,
            faults,
            seed: 1,
        };
        spread(&pace, &plan, &task).as_secs_f64()
    };
    // Each fault takes 1.9 s, so ten of them span an interval of 19 s without any pause.
    assert_eq!(spread(100, 10), 0.1);
    assert_eq!(spread(19_000, 10), 0.5);
    assert!((spread(39_000, 10) - 4.0).abs() < 1e-9);
    assert_eq!(spread(1_000_000, 10), 10.0);
}
