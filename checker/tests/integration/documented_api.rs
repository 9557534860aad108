//! Uses every Rust name that `README.md`, `docs/your-tests.md` and their examples show, as another project would.
//!
//! These names are stable. If a change breaks this file, it breaks our users: repair the change, and not the test.

use shakedown_judge::formats::{Options, check_sessions, read_for_model};
use shakedown_judge::generate::{self, Kind, Planted};
use shakedown_judge::linearizability::Linearizable;
use shakedown_judge::model::Model;
use shakedown_judge::{
    Budget, Checker, History, Key, MODELS, Op, Recorder, Ret, Specification, Validity, Value,
    check_all, checkers_for,
};
use std::error::Error;

const WRITE_THEN_READ: &str = r#"{"process":0,"type":"invoke","f":"write","key":1,"value":5}
{"process":0,"type":"ok","f":"write","key":1,"value":5}
{"process":0,"type":"invoke","f":"read","key":1}
{"process":0,"type":"ok","f":"read","key":1,"value":5}
"#;

/// A counter whose calls add a number and return the sum.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Counter(i64);

impl Specification for Counter {
    type Input = i64;
    type Output = i64;

    fn apply(&mut self, amount: &i64) -> i64 {
        self.0 += amount;
        self.0
    }

    fn key(_: &i64) -> Key {
        Key::Int(0)
    }

    fn is_read(amount: &i64) -> bool {
        *amount == 0
    }
}

/// A register that keeps the greatest number written to it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Maximum(i64);

impl Model for Maximum {
    fn step(&self, op: &Op, ret: Option<&Ret>) -> Option<Self> {
        match (op, ret) {
            (
                Op::Write {
                    value: Value::Int(n),
                    ..
                },
                _,
            ) => Some(Self(self.0.max(*n))),
            (_, Some(Ret::Value(Value::Int(n)))) => (*n == self.0).then(|| self.clone()),
            _ => Some(self.clone()),
        }
    }
}

#[tokio::test]
async fn calls_are_recorded_in_every_way_and_checked_against_a_specification() {
    let recorder = Recorder::with_budget(Budget::default());
    let mut client = recorder.client();
    client.call(1, || 1);
    client.call_async(1, || async { 2 }).await;
    client.invoke(1).ok(3);
    client.invoke(1).fail();
    drop(client);
    recorder.assert_linearizable(Counter(0));

    let recorder = Recorder::new();
    recorder.client().call(1, || 2);
    let result = recorder.check_linearizable(Counter(0));
    assert!(result.to_string().starts_with("invalid"));
}

#[test]
fn calls_are_checked_against_a_built_in_model() {
    assert!(MODELS.iter().any(|(name, _)| *name == "fifo-queue"));
    let recorder = Recorder::new();
    let mut client = recorder.client();
    let enqueue = Op::Enqueue {
        key: "jobs".into(),
        value: 7.into(),
    };
    client.call(enqueue, || Ret::Done);
    client.call(Op::Dequeue { key: "jobs".into() }, || Ret::Value(7.into()));
    recorder.assert_model("fifo-queue");
}

#[test]
fn a_history_is_checked_against_a_custom_model() -> Result<(), Box<dyn Error>> {
    let history = History::from_reader(WRITE_THEN_READ.as_bytes(), "example")?;
    let verdict = Linearizable::new(Maximum(9), |_| true).check(&history, Budget::default());
    assert_eq!(verdict.valid, Validity::Invalid);
    Ok(())
}

#[test]
fn files_are_read_and_checked() -> Result<(), Box<dyn Error>> {
    let (options, budget) = (Options::default(), Budget::default());
    let input = WRITE_THEN_READ.as_bytes();
    let history = read_for_model(input, "example", options, Some("register"))?.history;
    assert!(!history.truncated);
    for (name, verdict) in &check_all(&history, &checkers_for("register")?, budget) {
        let line = format!("{name}: {} {}", verdict.valid, verdict.reason);
        assert_eq!(verdict.valid, Validity::Valid, "{line}");
    }
    // It only checks files of sessions.
    let checked = check_sessions("absent.jsonl".as_ref(), options, "register", budget);
    let outcome = checked.map(|checked| (checked.verdicts, checked.truncated));
    assert_eq!(outcome, None);
    Ok(())
}

#[test]
fn a_history_is_generated_with_a_planted_violation() -> Result<(), Box<dyn Error>> {
    let parameters = generate::History {
        model: Kind::CasRegister,
        operations: 100,
        planted: Some(Planted::StaleRead),
        ..generate::History::default()
    };
    let checkers = checkers_for("cas-register")?;
    let verdicts = check_all(&parameters.generate()?, &checkers, Budget::default());
    assert_eq!(verdicts["linearizable"].valid, Validity::Invalid);
    Ok(())
}
