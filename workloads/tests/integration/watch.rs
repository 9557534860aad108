//! Tests the `watch` workload and its checker on valid and invalid streams.

use checker::{Budget, Checker, History, Phase, Ret, Validity, Verdict};
use workloads::generator::Limit;
use workloads::simulate::{FailureModel, Simulation, Store};

fn subscriptions() -> Box<dyn Checker> {
    checker::checkers_for("watch").unwrap().pop().unwrap()
}

/// Checks a sequential history. Each operation is written as `f argument [type [result]]`.
fn check_history(operations: &str) -> Verdict {
    let mut text = r#"{"version":1,"workload":"watch","model":"watch"}"#.to_owned() + "\n";
    for (process, operation) in operations.split("; ").enumerate() {
        let tokens: Vec<&str> = operation.split(' ').collect();
        let (f, argument) = (tokens[0], tokens[1]);
        let end = (
            *tokens.get(2).unwrap_or(&"ok"),
            *tokens.get(3).unwrap_or(&argument),
        );
        for (index, (kind, value)) in (2 * process..).zip([("invoke", argument), end]) {
            text += &format!(
                r#"{{"index":{index},"time":{index},"process":{process},"type":"{kind}","f":"{f}","key":1,"value":{value}}}"#
            );
            text += "\n";
        }
    }
    let history = History::from_reader(text.as_bytes(), "h").unwrap();
    subscriptions().check(&history, Budget::default())
}

#[test]
fn each_kind_of_violation_is_named() {
    for (kind, rest) in [
        ("repeated", "watch 0 ok [[5,1],[7,2]]; watch 7 ok [[7,2]]"),
        ("repeated", "watch 0 ok [[5,1],[7,2],[8,2]]"),
        ("before_start", "watch 900 ok [[5,1]]"),
        (
            "early_progress",
            r#"watch 0 ok [[5,1],[7,"progress"]]; watch 5 ok [[7,2]]"#,
        ),
        ("diverged", "watch 0 ok [[5,1]]; watch 0 ok [[5,2]]"),
        ("skipped", "watch 0 ok [[5,1]]; watch 0 ok [[4,null],[7,2]]"),
        ("lost", "watch 0 ok [[7,2]]"),
        (
            "lost",
            "remove 1; publish 3; watch 0 ok [[5,1],[7,2]]; watch 7 ok [[9,3]]",
        ),
        ("reordered", "watch 0 ok [[5,2],[7,1]]"),
        ("unexpected", "watch 0 ok [[5,1],[7,2],[8,3]]"),
        (
            "unexpected",
            "publish 3 fail; watch 0 ok [[5,1],[7,2],[8,3]]",
        ),
        ("unexpected", "watch 0 ok [[5,1],[7,2],[8,3]]; publish 3"),
    ] {
        let verdict = check_history(&format!("publish 1; publish 2; {rest}"));
        assert_eq!(verdict.valid, Validity::Invalid, "{rest}");
        assert_eq!(verdict.details()[kind], 1, "{rest}: {verdict:?}");
    }
}

#[test]
fn compacted_late_or_indefinite_events_are_not_violations() {
    for (valid, operations) in [
        (
            Validity::Valid,
            "publish 1; publish 2; watch 0 ok [[5,null],[7,2]]",
        ),
        (
            Validity::Valid,
            "publish 1 info; publish 2; watch 0 ok [[7,2]]",
        ),
        (
            Validity::Valid,
            r#"publish 1; publish 2; watch 0 ok [[5,1],[6,"progress"],[7,2],[9,"progress"]]"#,
        ),
        (
            Validity::Valid,
            r#"publish 1; watch 900 ok [[5,"progress"]]; publish 2; watch 6 ok [[7,2]]; watch 0 ok [[5,1]]"#,
        ),
        (
            Validity::Valid,
            "publish 1 info; publish 2; watch 0 ok [[7,2],[8,1]]",
        ),
        (
            Validity::Valid,
            "remove 1; publish 2; watch 0 ok []; watch 0 ok [[7,2]]",
        ),
        (
            Validity::Unknown,
            "publish 1; publish 2; watch 0 ok [[5,1]]",
        ),
        (
            Validity::Unknown,
            "publish 1; publish 1; watch 0 ok [[5,1],[6,1]]",
        ),
    ] {
        assert_eq!(check_history(operations).valid, valid, "{operations}");
    }
}

#[test]
fn a_correct_store_is_valid_until_a_response_drops_an_event() {
    for seed in 0..30 {
        let workload = workloads::by_name("watch:removes=50:resumes=20").unwrap();
        let simulation = Simulation {
            seed,
            threads: 2 + seed % 7,
            mood: FailureModel::Imperfect { fail: 10, info: 10 },
            ..Simulation::default()
        };
        let (mut store, mut history) = (Store::default(), History::default());
        simulation.resume(
            &mut store,
            &mut history,
            &mut Limit::new(300, workload.generator(seed)),
        );
        simulation.resume(&mut store, &mut history, &mut workload.final_reads(seed));
        let verdict = subscriptions().check(&history, Budget::default());
        assert_eq!(verdict.valid, Validity::Valid, "seed {seed}: {verdict:?}");
        let multi_event_response =
            history
                .events
                .iter_mut()
                .find_map(|event| match &mut event.phase {
                    Phase::Ok(Ret::Map(events)) if events.len() > 1 => Some(events),
                    _ => None,
                });
        let events = multi_event_response.unwrap();
        *events = events[1..].into();
        let verdict = subscriptions().check(&history, Budget::default());
        assert_eq!(verdict.details()["skipped"], 1, "seed {seed}");
    }
}

#[test]
fn a_violation_is_reported_while_the_history_is_recorded() {
    let mut online = subscriptions().online_checker(Budget::default()).unwrap();
    let (key, second) = (checker::Key::Int(1), 1_000_000_000);
    let publish = checker::Op::Publish {
        key: key.clone(),
        value: 1,
    };
    let watch = checker::Op::Watch { key, after: 0 };
    let twice = Ret::Map([5, 6].map(|at| (at.into(), 1.into())).into());
    let events = [
        (Phase::Invoke, &publish),
        (Phase::Ok(Ret::Done), &publish),
        (Phase::Invoke, &watch),
        (Phase::Ok(twice), &watch),
    ];
    for (index, (phase, op)) in (0..).zip(events) {
        assert!(online.early().is_none());
        let (time, process, op) = (index * second, checker::ProcessId(0), op.clone());
        online.observe(&checker::Event {
            index,
            time,
            process,
            phase,
            op,
        });
    }
    assert_eq!(online.early().unwrap().valid, Validity::Invalid);
}
