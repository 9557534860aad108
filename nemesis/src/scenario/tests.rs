use super::draw::{Choices, Conditions, SnapshotRate};
use super::*;
use crate::Stream;
use systems::Restart;

pub(crate) fn parse(steps: &str) -> Scenario {
    Scenario::parse("test", &format!("steps: {steps}"), "test.yaml").unwrap()
}

fn built_in(name: &str) -> &'static Scenario {
    Scenario::built_in().find(|each| each.name == name).unwrap()
}

fn draw(choices: &mut Choices, scenario: &Scenario, conditions: &Conditions) -> Scenario {
    let mut stream = Stream::derive(1, "test");
    scenario.with_steps(choices.draw(&scenario.steps, conditions, &mut stream))
}

#[test]
fn every_built_in_scenario_is_valid_and_survives_being_written_and_read() {
    assert!(Scenario::built_in().count() >= 20);
    for scenario in Scenario::built_in() {
        assert!(!scenario.about.is_empty(), "{}", scenario.name);
        let mut choices = Choices::default();
        let drawn = (0..8).map(|_| draw(&mut choices, scenario, &Conditions::permissive()));
        for form in drawn.chain([scenario.clone()]) {
            let read = Scenario::parse(&form.name, &form.to_yaml(), &form.name);
            assert_eq!(read.unwrap(), form);
        }
    }
}

#[test]
fn only_tasks_that_are_undone_cost_a_second_restart() {
    for has_undo in [false, true] {
        let mut conditions = Conditions::permissive();
        conditions.tasks[0].has_undo = has_undo;
        let steps = draw(&mut Choices::default(), built_in("task"), &conditions).to_yaml();
        assert_eq!(
            steps.matches("target: all").count(),
            1 + usize::from(has_undo),
            "{steps}"
        );
    }
}

#[test]
fn every_part_is_included_by_a_scenario() {
    let steps = Vec::from_iter(Scenario::built_in().flat_map(Scenario::all_steps));
    for part in BUILT_IN.iter().filter(|file| file.weight == 0) {
        let include = Step::Include(part.name.clone());
        assert!(steps.contains(&&include), "{}", part.name);
    }
}

#[test]
fn a_mistake_is_rejected_with_its_line_and_cause() {
    for (step, cause) in [
        ("heal: victm", "did you mean `victim`"),
        ("name: {as: leader}", "`leader` is predefined"),
        ("fault: {kind: clock}", "with the step `scheduled`"),
        ("fault: {kind: kill, varient: torn}", "`varient`"),
        ("fault: {kind: kill, variant: torn}", "torn"),
        ("wait: {ms: 999999999}", "600000"),
        ("send: {to: victim}", "either `reads` or `writes`"),
        ("inject: {phase: catch-up}", "Name it under `healing`"),
        ("include: hand-over", "in `hand-over`: no earlier step"),
        ("include: handover", "did you mean `hand-over`"),
        (
            "inject: {phase: election, actions: [hold]}",
            "is for the phases",
        ),
        (
            "inject: {phase: steady, actions: [hold, kill]}",
            "the only action",
        ),
        ("task: {nam: compact}", "unknown field `nam`"),
        ("choose: []", "at least one alternative"),
        ("kill: victim", "`kill`"),
    ] {
        let text = format!("steps:\n  - name: {{as: victim}}\n  - {step}\n");
        let error = Scenario::parse("test", &text, "test.yaml").unwrap_err();
        let error = error.to_string();
        assert!(error.contains(cause), "{step}: {error}");
        assert!(error.contains("test.yaml:3"), "{step}: {error}");
    }
}

#[test]
fn nested_repetitions_are_refused_without_being_expanded() {
    let repeat = |steps: String| format!("[{{repeat: {{times: 1000000, steps: {steps}}}}}]");
    let steps = repeat(repeat(repeat(repeat("[verify]".into()))));
    let error = Scenario::parse("test", &format!("steps: {steps}"), "test.yaml").unwrap_err();
    assert!(error.to_string().contains("more than 10000"), "{error}");
}

#[test]
fn every_possible_alternative_gets_its_turn() {
    let scenario = parse(
        "[{choose: [[{wait: {ms: 1}}], [{needs: [leader]}, {wait: {ms: 2}}], [{wait: {ms: 3}}]]},
          {try: [{needs: [leader]}, verify]}]",
    );
    let leaderless = Conditions {
        reports_roles: false,
        ..Conditions::permissive()
    };
    let mut choices = Choices::default();
    let drawn = (0..6).map(|_| draw(&mut choices, &scenario, &leaderless).to_yaml());
    let expected = [1, 3].map(|ms| (parse(&format!("[{{wait: {{ms: {ms}}}}}]")).to_yaml(), 3));
    assert_eq!(drawn.counts(), expected.into());
}

#[test]
fn a_store_gets_only_the_scenarios_that_are_fair_to_it() {
    let why_not = |name, change: fn(&mut Conditions)| {
        let mut conditions = Conditions::permissive();
        change(&mut conditions);
        conditions.why_not(&built_in(name).steps)
    };
    let needs_all: fn(&mut Conditions) = |cluster| cluster.restart = Restart::AllNodes;
    let leaderless: fn(&mut Conditions) = |cluster| cluster.reports_roles = false;
    let refused = [
        why_not("sole-witness", needs_all),
        why_not("sole-witness", |cluster| cluster.nodes = 4),
        why_not("ask-deposed", leaderless),
        why_not("catch-up", |cluster| cluster.nodes = 1),
        why_not("catch-up", |round| round.snapshots = SnapshotRate::Rare),
    ];
    assert_eq!(
        refused.map(Option::unwrap),
        [
            "the store needs all its nodes to restart",
            "it needs an odd number of nodes",
            "the servers do not report a leader",
            "it needs at least 3 nodes",
            "it needs frequent snapshots",
        ]
    );
    let allowed = [
        why_not("ask-deposed", needs_all),
        why_not("maintenance-task", needs_all),
        why_not("sole-witness", leaderless),
        why_not("steady", |cluster| cluster.nodes = 1),
    ];
    assert_eq!(allowed, [None, None, None, None]);
}

/// Returns a catch-up whose choices are filled in.
fn filled() -> Scenario {
    parse(
        "[{name: {as: absent, from: followers}},
          {fault: {kind: partition, target: absent}},
          {inject: {phase: catch-up, on: absent, healing: absent, hits: [
            {action: torn-write, at: after write snap, phase: catch-up},
            {action: kill, at: after unlink log, phase: recovery}]}},
          {fault: {kind: power-loss, target: absent}}]",
    )
}

#[test]
fn shorter_variants_end_after_each_injection_or_keep_only_the_last() {
    let variants = filled().shorter().into_iter();
    let lengths = variants.map(|each| (each.change, each.scenario.hits().len()));
    assert_eq!(
        Vec::from_iter(lengths),
        [
            ("nothing after step 3".to_owned(), 1),
            ("only the last injection".to_owned(), 1),
            ("nothing after step 4".to_owned(), 2),
        ]
    );

    let chain = parse(
        "[{inject: {phase: steady, hits: [{action: kill, at: before sync w}, {action: kill, at: before sync x},
            {action: kill, at: before sync y}, {action: kill, at: before sync z}]}}]",
    );
    let files = chain.shorter().into_iter().map(|variant| {
        let hits = variant.scenario.hits().into_iter();
        String::from_iter(hits.filter_map(|(site, _)| site.point.to_string().pop()))
    });
    assert_eq!(Vec::from_iter(files), ["w", "wx", "wz", "wxy"]);
}

#[test]
fn each_link_of_a_chain_is_first_tried_alone() {
    let step = |(action, name)| {
        format!(
            "{{inject: {{phase: steady, hits: [{{action: {action}, duration_ms: 200, at: before call db/{name}}}]}}}}"
        )
    };
    let steps = [("kill", "a"), ("kill", "b"), ("delay", "c")]
        .map(step)
        .join(", ");
    let variants = parse(&format!("[{{load: resume}}, {{load: resume}}, {steps}]")).with_one_link();
    let first = variants
        .iter()
        .map(|each| (&*each.change, each.scenario.steps.len()));
    assert_eq!(
        Vec::from_iter(first),
        [
            ("only the kill at `b`", 2),
            ("only the kill at `a`", 2),
            ("only the delay at `c`", 2)
        ]
    );
}

#[test]
fn the_shorter_variants_of_a_witness_keep_its_hand_over() {
    let scenario = parse(
        "[{inject: {phase: steady, witness: true, hits: [
            {action: witness-torn-write, at: before sync x}, {action: witness-kill, at: before sync y}]}},
          {inject: {phase: steady, witness: true, hits: [{action: witness-eio, at: before sync z}]}},
          {fault: {kind: kill}}]",
    );
    let files = scenario.shorter().into_iter().map(|variant| {
        assert_eq!(variant.scenario.steps.last(), scenario.steps.last());
        let hits = variant.scenario.hits().into_iter();
        String::from_iter(hits.filter_map(|(site, _)| site.point.to_string().pop()))
    });
    assert_eq!(Vec::from_iter(files), ["", "x", "z", "xy"]);
}

#[test]
fn each_milder_variant_changes_one_thing_and_is_a_valid_scenario() {
    let with_kills = filled().with_power_losses_as(FaultKind::Kill);
    let untorn = filled().with_power_losses_as(FaultKind::PowerLoss);
    let without_network = filled().without_network_faults().unwrap().scenario;
    let without_points = filled().without_points().unwrap().scenario;
    assert_eq!(
        with_kills.kinds(),
        [FaultKind::Kill, FaultKind::Partition].into()
    );
    assert!(filled().tears_writes() && !untorn.tears_writes());
    assert_eq!(untorn.kinds(), filled().kinds());
    assert_eq!(
        without_network.kinds(),
        [FaultKind::Kill, FaultKind::PowerLoss].into()
    );
    assert!(without_points.hits().is_empty() && without_points.tears_writes());
    for variant in [with_kills, untorn, without_network, without_points] {
        check::scenario(&variant).unwrap();
    }
}

#[test]
fn a_majority_is_excused_only_after_a_restart_or_a_loss_that_the_store_declares() {
    let mut conditions = draw::Conditions::permissive();
    assert!(!conditions.may_need_all(true, true));
    conditions.may_lose_writes = true;
    assert!(conditions.may_need_all(true, true) && !conditions.may_need_all(true, false));
    conditions.restart = systems::Restart::AllNodes;
    assert!(conditions.may_need_all(true, false) && !conditions.may_need_all(false, false));
}

#[test]
fn a_value_of_the_wrong_type_gets_the_list_of_choices() {
    for (step, choice) in [
        ("name: {as: a, count: 2}", "`minority`"),
        ("name: {as: a, count: [one]}", "`minority`"),
        ("load: true", "`pause`"),
        ("needs: [3]", "`leader`"),
    ] {
        let error = Scenario::parse("own", &format!("steps:\n  - {step}\n"), "own.yaml")
            .unwrap_err()
            .to_string();
        assert!(error.contains(choice) && !error.contains("enum"), "{error}");
    }
}

#[test]
fn a_variant_without_its_injections_or_its_task_is_valid_and_draws_nothing_anew() {
    let steps = "steps:
      - inject: {phase: maintenance, task: backup, as: victim, survivor: survivor, hits: []}
      - inject: {phase: maintenance, task: backup, as: victim, survivor: survivor, hits: [{action: kill, at: after write a}]}
      - lose-unsynced-files: {as: victim, unless: survivor, hit: {action: power-loss, at: before write b}}";
    let scenario = Scenario::parse("s", steps, "test").unwrap();
    for (variant, hits, tasks) in [
        (scenario.retaining_hits(|_| false), 0, 2),
        (scenario.without_task("backup"), 1, 0),
        (scenario.with_one_link().remove(0).scenario, 2, 1),
    ] {
        assert!(
            variant.is_valid() && variant.steps.iter().all(Step::is_filled_in),
            "{variant:?}"
        );
        assert_eq!((variant.hits().len(), variant.tasks().len()), (hits, tasks));
    }
}

#[test]
fn the_steps_of_an_episode_name_its_nodes_and_its_waits() {
    let steps = "steps: [{name: {as: victim}}, {load: pause}, {fault: {kind: kill, target: victim}}, {load: pause}, {wait: {ms: 2500}}]";
    let mut narration = format::Narration::default();
    for step in &Scenario::parse("s", steps, "test").unwrap().steps {
        narration.add(
            step,
            &[("victim".into(), vec![testbed::NodeId::new("n2")])].into(),
        );
    }
    assert_eq!(
        narration.lines,
        ["pause the load", "kill of n2 (`victim`)", "wait 2500 ms"]
    );
}
