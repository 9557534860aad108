use super::*;
use crate::campaigns::sweep::grid::{self, SweepGrid};
use crate::compat::queue;
use checker::history::faults::{FaultRecord, Step};
use nemesis::FaultPlan;
use results::Recorded;

const SPEC: &str = "
shared: true
base: {nodes: 3, background: {rate: 1000}}
vary: {checkpoint.every: [1000, 0, 5000], checkpoint.mode: [full, levels]}
scenarios: [kill-follower, {scenario: power-loss, with: {disk: power-loss}}]
recoveries: 4
per_run: 4
controls: 1
control_time: 5s
";

fn build(text: &str) -> (SweepSpec, SweepGrid) {
    let sweep = SweepSpec::parse(text, "my.yaml").unwrap();
    // Any executable can stand in for the server.
    let grid = grid::build(&sweep, &Some("/bin/true".into())).unwrap();
    (sweep, grid)
}

fn tasks(grid: &SweepGrid) -> Vec<(&GridPoint, Task)> {
    let tasks = queue::planned_tasks(&grid.points, &[], 7).into_iter();
    let point = |task: &Task| &grid.points[task.cell as usize - 1];
    let mut tasks: Vec<_> = tasks.map(|task| (point(&task), task)).collect();
    // Start with a task that can share its run.
    tasks.sort_by_key(|(point, _)| point.common.is_none());
    tasks
}

fn choose<'a>(sweep: &SweepSpec, tasks: &[(&'a GridPoint, Task)], max: Duration) -> SweepRun<'a> {
    SweepRun::shared(sweep, tasks, Some(1_000.0), max, 3).unwrap()
}

#[test]
fn a_run_serves_all_cells_whose_settings_a_restart_can_apply() {
    let (sweep, grid) = build(SPEC);
    let tasks = tasks(&grid);
    let run = choose(&sweep, &tasks, Duration::from_secs(600));
    let never = |segment: &CellSegment| segment.point.cell.interval == Some(Interval::Never);
    // Only one setting without checkpoints fits: a second would inherit the log of the first.
    assert_eq!(run.pieces.len(), 2 * 5);
    assert!(run.pieces[..2].iter().all(never) && !run.pieces[2..].iter().any(never));
    let power_loss = |segment: &CellSegment| segment.point.cell.scenario == Scenario::PowerLoss;
    assert!(!run.pieces.iter().any(power_loss));
    let changes = run
        .spec
        .schedule
        .iter()
        .filter(|fault| !fault.settings.is_empty());
    assert_eq!(changes.count(), 4);
    for pair in run.pieces.chunks(2) {
        let [control, faults] = pair else {
            unreachable!()
        };
        assert_eq!(control.point.cell.scenario, Scenario::Control);
        assert_eq!(control.point.cell.settings, faults.point.cell.settings);
        assert_eq!(
            (control.bounds.first, control.bounds.last + 1),
            (faults.bounds.first, faults.bounds.first)
        );
        assert_eq!(faults.bounds.last + 1 - faults.bounds.first, 4);
    }
    let plan = FaultPlan::from_faults(3, 3, run.spec.time.0, &run.spec.schedule);
    plan.check().unwrap();
    assert!(plan.paces_itself());
}

#[test]
fn each_restart_applies_the_settings_that_changed() {
    let (sweep, grid) = build(SPEC);
    let tasks = tasks(&grid);
    let run = choose(&sweep, &tasks, Duration::from_secs(600));
    let mut now = run.spec.system_settings();
    for segment in &run.pieces {
        if let Some(number) = segment.bounds.changed_by {
            now.extend(run.spec.schedule[number as usize - 1].settings.clone());
        }
        for (name, value) in &segment.point.cell.settings {
            assert_eq!(now.get(name), Some(value), "{name}");
        }
    }
}

#[test]
fn a_run_respects_its_time_limit_but_serves_at_least_one_cell() {
    let (sweep, grid) = build(SPEC);
    let tasks = tasks(&grid);
    let short = choose(&sweep, &tasks, Duration::from_secs(1));
    assert_eq!(short.pieces.len(), 1);
    assert_eq!(short.pieces[0].task, tasks[0].1);
    let some = choose(&sweep, &tasks, Duration::from_secs(45));
    assert!((2..10).contains(&some.pieces.len()));
    assert!(
        some.expected <= Duration::from_secs(46),
        "{:?}",
        some.expected
    );
}

#[test]
fn each_lossless_power_loss_is_a_task_of_a_shared_run() {
    let (sweep, grid) = build(SPEC);
    let max = Duration::from_secs(600);
    let run = choose(&sweep, &losses(&grid), max);
    // Only one setting without checkpoints fits: a second would inherit the log of the first.
    assert_eq!(run.pieces.len(), 5 * 4);
    assert!(
        run.pieces
            .iter()
            .all(|segment| segment.bounds.first == segment.bounds.last)
    );
}

fn results_of_three_power_losses() -> Results {
    let step = |fault: u32, step: Step, seconds: u64| FaultRecord {
        fault,
        step,
        time: seconds * 1_000_000_000,
        kind: nemesis::Kind::PowerLoss,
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
    let (sweep, grid) = build(SPEC);
    let run = choose(&sweep, &losses(&grid), Duration::from_secs(600));
    let results = results_of_three_power_losses();
    let reached = run.pieces[..6]
        .iter()
        .map(|segment| segment.was_reached(&results));
    assert_eq!(
        Vec::from_iter(reached),
        [true, true, true, false, false, false]
    );
}

#[test]
fn later_writes_are_not_attributed_to_a_power_loss() {
    let (sweep, grid) = build(SPEC);
    let run = choose(&sweep, &losses(&grid), Duration::from_secs(600));
    let results = results_of_three_power_losses();
    let second = &run.pieces[1];
    let interval = second.interval(&results).unwrap();
    assert_eq!((interval.from, interval.to), (2_000_000_000, 5_000_000_000));
    let at_stake = second.at_stake(&interval, &results).unwrap();
    assert_eq!((at_stake.from, at_stake.to), (2_000_000_000, 3_000_000_000));
}

#[test]
fn lossy_power_losses_and_older_sweeps_do_not_share_runs() {
    let max = Duration::from_secs(600);
    let loses = "{disk: power-loss, sync: never}";
    let (sweep, grid) = build(&SPEC.replace("{disk: power-loss}", loses));
    assert!(SweepRun::shared(&sweep, &losses(&grid), None, max, 3).is_none());
    let (sweep, grid) = build(&SPEC.replace("shared: true", ""));
    assert!(SweepRun::shared(&sweep, &tasks(&grid), None, max, 3).is_none());
}

fn losses(grid: &SweepGrid) -> Vec<(&GridPoint, Task)> {
    let power_loss = |(point, _): &(&GridPoint, Task)| point.cell.scenario == Scenario::PowerLoss;
    tasks(grid).into_iter().filter(power_loss).collect()
}

#[test]
fn the_faults_of_a_task_span_one_interval() {
    let (sweep, grid) = build(SPEC);
    let point = &grid.points[0];
    let spread = |every: u64, faults: u32| {
        let mut point = GridPoint {
            cell: point.cell.clone(),
            spec: point.spec.clone(),
            common: None,
            ..*point
        };
        point.cell.interval = Some(Interval::Entries(every));
        let task = Task {
            cell: 1,
            number: 1,
            faults,
            seed: 1,
        };
        spread(&sweep, &point, &task, Some(1_000.0)).as_secs_f64()
    };
    // Each fault takes 1.9 s, so ten of them span an interval of 19 s without any pause.
    assert_eq!(spread(100, 10), 0.1);
    assert_eq!(spread(19_000, 10), 0.5);
    assert!((spread(39_000, 10) - 4.0).abs() < 1e-9);
    assert_eq!(spread(1_000_000, 10), 10.0);
}
