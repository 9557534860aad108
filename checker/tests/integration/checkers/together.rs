//! Several checkers on one history: each verdict depends on which operations the checkers cover together.

use crate::notation;
use checker::{Budget, Checker, History, Validity, Verdict, check_all, checkers_for, stats::Stats};

struct Broken;

impl Checker for Broken {
    fn name(&self) -> &'static str {
        "broken"
    }

    fn check(&self, history: &History, _: Budget) -> Verdict {
        panic!("no room for {} events", history.events.len())
    }
}

#[test]
fn a_panicking_checker_is_unknown_and_does_not_affect_the_others() {
    let checkers: Vec<Box<dyn Checker>> = vec![Box::new(Broken), Box::new(Stats), Box::new(Broken)];
    let verdicts = check_all(&History::default(), &checkers, Budget::default());
    let names: Vec<&str> = verdicts.keys().map(String::as_str).collect();
    assert_eq!(names, ["broken", "broken-2", "stats"]);
    assert_eq!(verdicts["broken"].valid, Validity::Unknown);
    assert_eq!(
        verdicts["broken"].reason,
        "the checker itself failed: no room for 0 events"
    );
    assert_eq!(verdicts["stats"].reason, "the history has no operations");
}

fn checked(history: &History, model: &str) -> (Validity, String) {
    let mut verdicts = check_all(history, &checkers_for(model).unwrap(), Budget::default());
    verdicts.remove("stats");
    let worst = verdicts.into_values().max_by_key(|verdict| verdict.valid);
    worst
        .map(|worst_verdict| (worst_verdict.valid, worst_verdict.reason))
        .unwrap()
}

#[test]
fn an_unchecked_operation_makes_the_verdict_unknown() {
    let history = notation::history("0 0 write 3 7\n2 0 read 3 = 7\n4 1 enqueue 4 9");
    for model in ["register", "causal", "rw-register", "monotonic", "session"] {
        let (valid, reason) = checked(&history, model);
        assert_eq!(valid, Validity::Unknown, "{model}");
        assert_eq!(
            reason,
            "the enqueue at index 4 is not checked by this model"
        );
    }
    assert_eq!(checked(&history, "register+fifo-queue").0, Validity::Valid);
}

#[test]
fn registers_and_lists_in_one_history_need_both_models() {
    let both = notation::history("0 0 append 1 5\n2 0 list 1 = 5\n4 0 write 2 6\n6 0 txn 2 = 6");
    for model in ["list-append", "rw-register", "causal"] {
        assert_eq!(checked(&both, model).0, Validity::Unknown, "{model}");
    }
    assert_eq!(checked(&both, "list-append+rw-register").0, Validity::Valid);
    // Nil is the initial value of both registers and lists, but only the list model covers the append.
    let lost = notation::history("0 0 append 1 5\n2 0 txn 1 = -");
    assert_eq!(checked(&lost, "rw-register").0, Validity::Unknown);
    assert_eq!(checked(&lost, "causal").0, Validity::Unknown);
    assert_eq!(checked(&lost, "list-append").0, Validity::Invalid);
}

#[test]
fn a_real_time_violation_is_unknown_in_a_sessions_only_history() {
    let mut stale = notation::history("0 0 write 3 1\n2 1 write 3 2\n4 2 read 3 = 1");
    assert_eq!(checked(&stale, "register").0, Validity::Invalid);
    stale.sessions_only = true;
    let (valid, reason) = checked(&stale, "register");
    assert_eq!(valid, Validity::Unknown);
    assert!(
        reason.starts_with("the history has no real-time order"),
        "{reason}"
    );
    assert_eq!(checked(&stale, "sequential:register").0, Validity::Valid);
}

#[test]
fn a_history_without_real_time_order_does_not_satisfy_a_model_that_needs_one() {
    use Validity::{Invalid, Unknown, Valid};
    let read = |text: &str| {
        let reading =
            checker::formats::read_for_model(text.as_bytes(), "h", Default::default(), None);
        reading.unwrap().history
    };
    let (fresh, stale) = (
        read("w(1,2,0,0)\nr(1,2,1,1)\n"),
        read("w(1,2,0,0)\nr(1,0,0,1)\n"),
    );
    for (history, model, expected, reason) in [
        (
            &fresh,
            "rw-register",
            Valid,
            "checked as strong-session-serializable",
        ),
        (&fresh, "rw-register=strong-session-serializable", Valid, ""),
        (
            &fresh,
            "rw-register=strict-serializable",
            Unknown,
            "no real-time order",
        ),
        (
            &fresh,
            "rw-register=strong-read-committed",
            Unknown,
            "no real-time order",
        ),
        (&fresh, "multi-register", Unknown, "no real-time order"),
        (
            &stale,
            "rw-register",
            Invalid,
            "not strong-session-serializable",
        ),
        (&stale, "rw-register=strict-serializable", Invalid, ""),
    ] {
        let (valid, found) = checked(history, model);
        assert!(
            valid == expected && found.contains(reason),
            "{model}: {valid}: {found}"
        );
    }
}

#[test]
fn an_object_of_another_type_counts_as_unchecked() {
    let set = "0 0 add 1 5\n2 0 list 1 = 5\n4 0 add 2 6\n6 0 read 2 = -";
    assert_eq!(
        checked(&notation::history(set), "register+set-full").0,
        Validity::Unknown
    );
    let counter = "2 0 read 1 = -\n4 0 write 2 6\n6 0 read 2 = 6\n8 0 add 2 1";
    assert_eq!(
        checked(&notation::history(counter), "register+counter-bounds").0,
        Validity::Unknown
    );
}

#[test]
fn a_read_without_a_result_does_not_exclude_its_object() {
    for (model, text) in [
        (
            "set-full",
            "0 0 add 1 5\n2 0 add 1 6\n4 0 list 1 = 6\n6 1 invoke read 1",
        ),
        (
            "counter-bounds",
            "0 0 add 1 5\n2 0 read 1 = 4\n6 1 invoke list 1",
        ),
    ] {
        assert_eq!(
            checked(&notation::history(text), model).0,
            Validity::Invalid,
            "{model}"
        );
    }
}
