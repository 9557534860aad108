//! A cas that is known to have compared and found another value.

use super::{expect, expect_refusal, in_memory, native, with_edn};
use checker::Validity::{Invalid, Valid};
use checker::explain::explain_all;
use checker::history::Operation;
use checker::{Budget, History, Op, Ret, Value, check_all, checkers_for};
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64;
use serde_json::json;

const REFUSED: &str = r#"{"process":1,"type":"invoke","f":"write","key":"x","value":"p"}
{"process":1,"type":"ok","f":"write","key":"x","value":"p"}
{"process":2,"type":"invoke","f":"cas","key":"x","value":["p","q"]}
{"process":2,"type":"fail","f":"cas","key":"x","value":["p","q"],"error":"CasMismatch","mismatch":true}"#;

#[test]
fn a_mismatch_needs_another_value_and_a_plain_failure_does_not() {
    for model in ["cas-register", "key-value", "multi-register"] {
        for file in with_edn(REFUSED) {
            expect(Invalid, "", model, &file);
        }
        for file in with_edn(&REFUSED.replace("[\"p\"", "[\"o\"")) {
            expect(Valid, "", model, &file);
        }
        for file in with_edn(&REFUSED.replace(",\"mismatch\":true", "")) {
            expect(Valid, "add \"mismatch\": true", model, &file);
        }
    }
    let text = in_memory(REFUSED, "cas-register").unwrap().text;
    let expected = "process 2 found another value than \"p\" by cas (index 3), but could only have found \"p\"";
    assert!(text.contains(expected), "{text}");
    expect_refusal(
        "only the fail event of a cas",
        &REFUSED.replace("\"fail\"", "\"ok\""),
    );
    expect_refusal("expected true or false", &REFUSED.replace("true", "1"));
}

#[test]
fn a_mismatch_survives_conversion_and_works_with_independent_keys() {
    let history = History::from_reader(REFUSED.as_bytes(), "h").unwrap();
    let converted = History::from_reader(native(&history).as_bytes(), "h").unwrap();
    assert_eq!(converted.events, history.events);
    let edn = "{:process 0 :type :invoke :f :write :value [7 1]} {:process 0 :type :ok :f :write :value [7 1]}
        {:process 0 :type :invoke :f :cas :value [7 [1 2]]} {:process 0 :type :fail :f :cas :value [7 [1 2]] :mismatch true}";
    expect(Invalid, "key 7", "cas-register", edn);
}

/// Returns whether the operations can be ordered from `state`, by trying every order.
fn is_linearizable(state: &Value, operations: &[Operation<'_>]) -> bool {
    let can_be_first = |(at, first): (usize, &Operation<'_>)| {
        let next = match (first.op(), first.ret(), state) {
            _ if operations.iter().any(|other| other.precedes(first)) => return false,
            (Op::Write { value, .. }, ..) => value.clone(),
            (Op::Concat { suffix, .. }, _, Value::Text(text)) => {
                Value::from(&*format!("{text}{suffix}"))
            }
            (Op::Concat { suffix, .. }, ..) => Value::from(&**suffix),
            (Op::Cas { from, to, .. }, ..) if from == state => to.clone(),
            (Op::CasMismatch { from, .. }, ..) if from != state => state.clone(),
            (Op::Read { .. }, Some(Ret::Value(value)), _) if value == state => state.clone(),
            _ => return false,
        };
        is_linearizable(&next, &[&operations[..at], &operations[at + 1..]].concat())
    };
    !operations.iter().any(Operation::is_ok) || operations.iter().enumerate().any(can_be_first)
}

#[test]
fn verdicts_and_counterexamples_agree_with_brute_force() {
    let mut valid = 0;
    for seed in 0..600 {
        let mut rng = Pcg64::seed_from_u64(seed);
        let mut file = String::new();
        for process in 0..rng.random_range(2..8) {
            let [first, second] = [(); 2]
                .map(|()| json!([null, "a", "a", "b", "ab"])[rng.random_range(0..5)].clone());
            let call = rng.random_range(1..40);
            let mut record = match rng.random_range(0..8) {
                _ if process == 0 => json!({"f": "cas", "value": [first, "b"], "mismatch": true}),
                0 => json!({"f": "read", "value": first}),
                1 => json!({"f": "cas", "value": [first, second]}),
                2 | 3 => json!({"f": "cas", "value": [first, "b"], "mismatch": true}),
                4 if seed % 2 == 0 => json!({"f": "concat", "value": "b"}),
                _ => json!({"f": "write", "value": first}),
            };
            (record["process"], record["call"]) = (process.into(), call.into());
            if process == 0 || rng.random_bool(0.8) {
                record["return"] = (call + rng.random_range(0..10)).into();
            }
            file += &format!("{record}\n");
        }
        let history = History::from_reader(file.as_bytes(), "h").unwrap();
        let is_valid = is_linearizable(&Value::Nil, &history.operations().unwrap());
        expect(
            if is_valid { Valid } else { Invalid },
            "",
            "key-value",
            &file,
        );
        valid += u32::from(is_valid);
        if !is_valid && seed % 4 == 0 {
            let checkers = checkers_for("key-value").unwrap();
            let mut verdicts = check_all(&history, &checkers, Budget::default());
            explain_all(&history, &checkers, &mut verdicts, Budget::default());
            assert!(verdicts["linearizable"].explanation().is_some(), "{file}");
        }
    }
    assert!((150..450).contains(&valid), "{valid}");
}
