use super::*;
use crate::spec::Setting;

fn parsed(text: &str) -> TestSuite {
    TestSuite::parse(text, "my.yaml", &Overrides::default()).unwrap()
}

fn refusal(text: &str) -> String {
    let failure = TestSuite::parse(text, "my.yaml", &Overrides::default()).unwrap_err();
    assert_eq!(failure.code(), crate::exit::USAGE);
    failure.to_string()
}

const SMALL: &str = "
name: small
seed: 7
defaults: {time: 5s, settings: {sync: always}}
expect: {rpo.lost: 0, rto.steady_p95: \"< 5s\"}
tests:
  - {name: calm, nemesis: [], expect: {rto.steady_p95: ~}}
  - {name: kills, nemesis: [kill], settings: {checkpoint.every: 100}, repeats: 2, expect: {rpo.lost: \"<= 1\"}}
";

#[test]
fn a_test_overrides_a_default_that_has_the_other_name_of_its_field() {
    for (default, own) in [("quiet", "quiet_period"), ("quiet_period", "quiet")] {
        let suite = parsed(&format!(
            "{{name: s, defaults: {{{default}: 1s}}, tests: [{{name: a, {own}: 2s}}, {{vary: {{{own}: [4s]}}}}]}}"
        ));
        let periods = suite
            .tests
            .iter()
            .map(|test| test.spec.quiet_period.to_string());
        assert_eq!(Vec::from_iter(periods), ["2s", "4s"]);
    }
}

#[test]
fn tests_override_the_defaults() {
    let suite = parsed(SMALL);
    let [calm, kills] = suite.tests.as_slice() else {
        panic!("{suite:?}")
    };
    assert_eq!(calm.spec.time.to_string(), "5s");
    assert!(calm.spec.nemesis.is_empty());
    assert_eq!(kills.spec.settings["sync"], Setting("always".into()));
    assert_eq!(
        kills.spec.settings["checkpoint.every"],
        Setting("100".into())
    );
    assert_eq!(kills.seeds, Seeds::Derived(2));
}

#[test]
fn a_test_replaces_or_removes_thresholds_of_the_suite() {
    let suite = parsed(SMALL);
    let written =
        |test: &TestCase| Vec::from_iter(test.expect.iter().map(|(m, t)| format!("{m} {t}")));
    assert_eq!(written(&suite.tests[0]), ["rpo.lost == 0"]);
    assert_eq!(
        written(&suite.tests[1]),
        ["rpo.lost <= 1", "rto.steady_p95 < 5s"]
    );
}

#[test]
fn seeds_of_a_test_depend_on_its_name_and_the_suite_alone() {
    let suite = parsed(SMALL);
    let kills = suite.tests[1].seeds(7);
    assert_eq!(kills.len(), 2);
    assert_eq!(kills[0] + 1, kills[1]);
    assert_ne!(suite.tests[0].seeds(7)[0], kills[0]);
    let alone = parsed("{name: small, tests: [{name: kills, repeats: 2}]}");
    assert_eq!(alone.tests[0].seeds(7), kills);
    assert_ne!(alone.tests[0].seeds(8), kills);
}

#[test]
fn a_matrix_makes_named_tests() {
    let suite = parsed(
        "
name: m
tests:
  - {name: snap, time: 9s, matrix: {settings.checkpoint.every: [100, 1000]}}
matrix: {nemesis: [[kill], [lag]]}
",
    );
    let names: Vec<&str> = suite.tests.iter().map(TestCase::name).collect();
    assert_eq!(names, ["snap-every-100", "snap-every-1000", "kill", "lag"]);
    assert_eq!(suite.tests[1].spec.time.to_string(), "9s");
    assert_eq!(suite.tests[3].spec.nemesis, ["lag"]);
}

#[test]
fn errors_name_the_file_and_the_field() {
    for (text, expected) in [
        ("name: x\ntets: []\n", "my.yaml:2:1: unknown field `tets`"),
        ("tests: [{name: a}]", "my.yaml: name: \"\" must consist"),
        ("name: x", "my.yaml: tests: there are no tests to run"),
        (
            "{name: x, tests: [{time: 5s}]}",
            "my.yaml: test 1 of the list: name: every test needs a name",
        ),
        (
            "{name: x, tests: [{name: a}, {name: a}]}",
            "my.yaml: tests: two tests are named a",
        ),
        (
            "{name: x, tests: [{name: a, tiem: 5s}]}",
            "my.yaml: test a: unknown field `tiem`",
        ),
        (
            "{name: x, tests: [{name: a, nodes: 0}]}",
            "my.yaml: test a: nodes: 0 is outside",
        ),
        (
            "{name: x, tests: [{name: a, seed: 1}]}",
            "my.yaml: test a: seed: belongs",
        ),
        (
            "{name: x, tests: [{name: a, repeats: 0}]}",
            "my.yaml: test a: repeats: 0",
        ),
        (
            "{name: x, tests: [{name: a, seeds: [1, 1]}]}",
            "my.yaml: test a: seeds: a seed is listed twice",
        ),
        (
            "{name: x, tests: [{name: a, expect: {rpo.lots: 0}}]}",
            "my.yaml: test a: expect: rpo.lots: no such metric; did you mean rpo.lost?",
        ),
        (
            "{name: x, tests: [{name: a, expect: {rpo.lots: ~}}]}",
            "my.yaml: test a: expect: rpo.lots: no such metric; did you mean rpo.lost?",
        ),
        (
            "{name: x, expect: {rto.steady_p95: \"< 5\"}, tests: [{name: a}]}",
            "my.yaml: test a: expect: rto.steady_p95: \"< 5\" is not a threshold",
        ),
        (
            "{name: x, tests: [{name: a, env: netns}, {name: b, env: loopback}]}",
            "my.yaml: tests: a runs in env netns and b in loopback",
        ),
        (
            "{name: x, matrix: {rate: 5}}",
            "my.yaml: matrix: rate: expected a list",
        ),
    ] {
        let text = refusal(text);
        // The line and column follow the file name, if they are known.
        let (_, problem) = text.split_once(": ").unwrap();
        let without_position = format!("my.yaml: {problem}");
        assert!(
            text.starts_with(expected) || without_position.starts_with(expected),
            "{text}\nexpected {expected}"
        );
    }
}

#[test]
fn an_error_in_a_test_points_to_where_its_value_was_written() {
    for (text, expected) in [
        (
            "name: x\ndefaults:\n  time: 5\ntests:\n  - name: a\n",
            "my.yaml:3:9: test a: time: `5` has no unit",
        ),
        (
            "name: x\ndefaults: {nodes: 3}\ntests:\n  - name: a\n    nodes: many\n",
            "my.yaml:5:12: test a: nodes: string \"many\"; expected a whole number",
        ),
        (
            "name: x\ntests:\n  - name: a\n    nodes: 0\n",
            "my.yaml:4:12: test a: nodes: 0 is outside",
        ),
        (
            "name: x\ntests:\n  - {name: a, settings: {sync: never, sync: always}}\n",
            "my.yaml:3:39: tests[0].settings: duplicate key `sync`",
        ),
    ] {
        let text = refusal(text);
        assert!(text.starts_with(expected), "{text}\nexpected {expected}");
    }
}

#[test]
fn flags_change_every_test() {
    let overrides = Overrides {
        env: Some("loopback".into()),
        settings: vec!["reads=local".into()],
        only: vec!["kills".into()],
        part: None,
        reruns: Some(0),
        ..Overrides::default()
    };
    let suite = TestSuite::parse(SMALL, "my.yaml", &overrides).unwrap();
    assert_eq!(suite.reruns, 0);
    assert_eq!(suite.tests.len(), 1);
    assert_eq!(suite.tests[0].spec.env, "loopback");
    assert_eq!(
        suite.tests[0].spec.settings["reads"],
        Setting("local".into())
    );
    let unknown = Overrides {
        only: vec!["kill".into()],
        ..Overrides::default()
    };
    let text = TestSuite::parse(SMALL, "my.yaml", &unknown)
        .unwrap_err()
        .to_string();
    assert!(
        text.contains("--only kill: no such test; the tests are calm, kills"),
        "{text}"
    );
}

#[test]
fn an_exploration_has_the_defaults_of_explore_and_no_thresholds() {
    let suite = parsed(&format!(
        "{SMALL}  - {{name: points, explore: 10m, rate: 100}}"
    ));
    let [calm, _, points] = suite.tests.as_slice() else {
        panic!("{suite:?}")
    };
    assert!(points.is_exploration() && !calm.is_exploration());
    assert_eq!(points.expect.iter().count(), 0);
    let spec = points.exploration_spec().unwrap();
    assert_eq!((spec.nodes, spec.rate), (3, 100));
    assert_eq!(spec.time.to_string(), "10m");
    assert_eq!(Vec::from_iter(spec.system_settings().keys()), ["sync"]);
}

#[test]
fn fields_that_an_exploration_cannot_have_are_refused() {
    for (fields, problem) in [
        ("explore: 1m, time: 5s", "time: cannot be combined"),
        ("explore: 1m, expect: {rpo.lost: 0}", "expect: cannot be"),
        ("explore: 1m, nemesis: [steady]", "`only: [NAME]`"),
        ("explore: 1m, nemesis: [mine.yaml]", "`scenarios: [FILE]`"),
        ("explore: 1m, scenarios: [steady]", "`only: [NAME]`"),
        (
            "explore: 1m, scenarios: [absent.yaml]",
            "scenarios: absent.yaml",
        ),
        ("explore: 1m, only: [staedy]", "only: there is no scenario"),
        ("scenarios: [mine.yaml]", "scenarios: requires `explore`"),
        ("explore: 0s", "explore: 0 is outside"),
        ("explore: 1m, signature: [epoch]", "signature: requires"),
        ("finds: ledger, logged: [epoch]", "logged: requires"),
        ("finds: ledger, signature: [epoch]", "signature: requires"),
    ] {
        let refusal = refusal(&format!("{{name: s, tests: [{{name: a, {fields}}}]}}"));
        assert!(refusal.contains(problem), "{refusal}");
    }
}

#[test]
fn a_control_has_the_signature_of_its_test_but_expects_no_violation() {
    let suite = parsed(
        "{name: s, tests: [{name: a, explore: 1m, finds: recovery, signature: [epoch], control: {nodes: 1}}]}",
    );
    let expected = suite.tests.iter().map(|test| test.finds.as_deref());
    assert_eq!(Vec::from_iter(expected), [Some("recovery"), None]);
    for test in &suite.tests {
        assert_eq!(test.planned_spec().unwrap()["signature"][0], "epoch");
        assert!(test.spec.settings.is_empty());
    }
}
