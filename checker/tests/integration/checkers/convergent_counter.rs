//! Tests the `g-counter` and `pn-counter` models.

use crate::checkers::simulation::{Object, before, operations, simulate};
use checker::Validity::{self, Invalid, Unknown, Valid};
use checker::{Budget, History, Op, Phase, Ret, Value, Verdict, check_all, checkers_for, formats};
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64;

fn check(model: &str, history: &History) -> Verdict {
    check_all(history, &checkers_for(model).unwrap(), Budget::default())[model].clone()
}

/// Parses sequential operations such as `0 add 5 ok`. A read followed by `final` is marked as a final read.
fn history(script: &str) -> History {
    let events = script.split(';').map(|operation| {
        let tokens: Vec<&str> = operation.split_whitespace().collect();
        let (process, f, value) = (tokens[0], tokens[1], tokens[2]);
        let (outcome, mark) = match tokens.get(3) {
            Some(&"final") => ("ok", ", :final? true"),
            outcome => (*outcome.unwrap_or(&"ok"), ""),
        };
        let argument = if f == "add" { value } else { "nil" };
        let event = |kind, value| {
            format!("{{:process {process}, :type :{kind}, :f :{f}, :value {value}{mark}}}\n")
        };
        event("invoke", argument) + &event(outcome, value)
    });
    let reading = formats::read_for_model(
        events.collect::<String>().as_bytes(),
        "h",
        Default::default(),
        None,
    );
    reading.unwrap().history
}

#[test]
fn only_the_final_reads_have_to_show_every_add() {
    for (expected, script) in [
        (
            Valid,
            "0 add 5; 1 read 0; 1 add -2; 1 read -2; 0 read 3; 1 read 3",
        ),
        (Unknown, "0 add 5; 0 read 5; 1 read 0"),
        (Invalid, "0 add 5; 0 read 5 final; 1 read 0 final"),
        (Invalid, "0 add 5; 1 read 0; 2 read 4"),
        (Invalid, "0 add 5; 1 read 6; 1 read 5"),
        (Invalid, "0 add 5; 1 read \"5\""),
        (
            Valid,
            "0 add 5; 1 add 3 info; 2 add 9 fail; 3 read 8; 4 read 5",
        ),
        (Invalid, "0 add 5; 1 add 3 info; 3 read 7"),
        (Invalid, "0 add 5; 2 add 9 fail; 3 read 14"),
        (Unknown, "0 read 0; 1 add 5"),
        (Unknown, "0 add 5; 1 read 0; 1 read nil info"),
        (Valid, "0 add 5; 1 read 0; 2 read 5 final"),
        (Invalid, "0 add 5; 1 read 0 final; 1 read 5 final"),
    ] {
        for model in ["g-counter", "pn-counter"] {
            let verdict = check(model, &history(script));
            assert_eq!(verdict.valid, expected, "{script}: {}", verdict.reason);
        }
    }
}

#[test]
fn counter_bounds_suggests_the_model_where_the_counter_converges() {
    let reason = |script| check("counter-bounds", &history(script)).reason;
    assert!(reason("0 add 5; 1 read 0; 1 read 5").contains("pn-counter"));
    assert!(!reason("0 add 5; 1 read 0; 1 read 4").contains("pn-counter"));
}

/// A counter that receives some adds and then only reads. Early reads miss adds at random.
struct LaggingCounter {
    adds: Vec<i64>,
    remaining: u32,
}

impl Object for LaggingCounter {
    fn next_op(&mut self, rng: &mut Pcg64) -> Op {
        let key = 1.into();
        self.remaining = self.remaining.saturating_sub(1);
        if self.remaining > 0 && rng.random_bool(0.7) {
            let value = rng.random_range(-4..8);
            return Op::Add { key, value };
        }
        Op::Read { key }
    }

    fn apply(&mut self, op: &Op, rng: &mut Pcg64) -> Ret {
        if let Op::Add { value, .. } = op {
            self.adds.push(*value);
            return Ret::Done;
        }
        let seen = self
            .adds
            .iter()
            .filter(|_| self.remaining == 0 || rng.random_bool(0.5));
        Ret::Value(Value::Int(seen.sum()))
    }
}

/// Reference implementation that tries every subset of the adds.
fn reference(history: &History) -> Validity {
    let history_ops = operations(history);
    let adds = history_ops.iter().filter_map(|call| match call.op() {
        Op::Add { value, .. } if call.failure().is_none() => Some((call, *value)),
        _ => None,
    });
    let adds: Vec<_> = adds.collect();
    let (mut has_final_read, mut is_lagging) = (false, false);
    for read in history_ops
        .iter()
        .filter(|call| call.is_ok() && call.op().is_read_only())
    {
        let value = match read.ret() {
            Some(Ret::Value(Value::Nil)) => 0,
            Some(Ret::Value(Value::Int(value))) => *value,
            _ => return Invalid,
        };
        let is_last = !history_ops
            .iter()
            .any(|call| call.invocation.process == read.invocation.process && before(read, call));
        let is_final = is_last
            && adds
                .iter()
                .all(|(add, _)| !add.is_ok() || before(add, read));
        let sums = |has_converged: bool| {
            let mut sums = vec![0];
            for (add, amount) in adds.iter().filter(|(add, _)| !before(read, add)) {
                let sums_with_add: Vec<i64> = sums.iter().map(|sum| sum + amount).collect();
                if has_converged && add.is_ok() {
                    sums.clear();
                }
                sums.extend(sums_with_add);
            }
            sums
        };
        let any = sums(false);
        let is_within = any.iter().any(|sum| *sum <= value) && any.iter().any(|sum| *sum >= value);
        if !is_within || (is_final && !any.contains(&value)) {
            return Invalid;
        }
        has_final_read |= is_final;
        is_lagging |= is_final && !sums(true).contains(&value);
    }
    if has_final_read && !is_lagging {
        Valid
    } else {
        Unknown
    }
}

#[test]
fn a_corrupted_read_gets_the_verdict_of_the_reference() {
    let mut counts = [0; 3];
    for seed in 0..crate::cases::cases(1_000) {
        let mut rng = Pcg64::seed_from_u64(seed);
        let mut counter = LaggingCounter {
            adds: Vec::new(),
            remaining: rng.random_range(2..10),
        };
        let length = rng.random_range(4..24);
        let mut history = simulate(&mut rng, length, &mut counter);
        assert_eq!(
            check("pn-counter", &history).valid,
            reference(&history),
            "seed {seed}"
        );
        let reads = history
            .events
            .iter_mut()
            .filter_map(|event| match &mut event.phase {
                Phase::Ok(Ret::Value(value)) => Some(value),
                _ => None,
            });
        let mut reads: Vec<&mut Value> = reads.collect();
        if reads.is_empty() {
            continue;
        }
        let at = rng.random_range(0..reads.len());
        let [a, b] = [(); 2].map(|()| Value::Int(rng.random_range(-8..25)));
        *reads[at] = [a, b, Value::Nil, "3".into()]
            .choose(&mut rng)
            .unwrap()
            .clone();
        let expected = reference(&history);
        assert_eq!(check("pn-counter", &history).valid, expected, "seed {seed}");
        counts[expected as usize] += 1;
    }
    assert!(
        counts[Valid as usize] > 50 && counts[Invalid as usize] > 50,
        "{counts:?}"
    );
}
