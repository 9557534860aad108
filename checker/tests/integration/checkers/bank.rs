use crate::checkers::agreement::{Witness, agree, checker_for};
use crate::checkers::simulation::{Object, operations};
use checker::{
    Budget, History, Key, Op, Ret, UnknownReason, Validity, Value, check_all, checkers_for,
};
use rand::RngExt;
use rand_pcg::Pcg64;

const ACCOUNTS: i64 = 3;

fn keys() -> Vec<Key> {
    (0..ACCOUNTS).map(Key::Int).collect()
}

fn read_all() -> Op {
    Op::ReadAll {
        keys: keys().into(),
    }
}

fn balances(balances: &[i64]) -> Ret {
    let entries = keys()
        .into_iter()
        .zip(balances.iter().map(|b| Value::Int(*b)));
    Ret::Map(entries.collect())
}

fn transfer(from: i64, to: i64, amount: i64) -> Op {
    Op::Transfer {
        from: from.into(),
        to: to.into(),
        amount,
    }
}

#[test]
fn a_history_without_a_read_has_too_little_data() {
    let history = crate::notation::history("0 0 transfer 0 1 5");
    let verdicts = check_all(&history, &checkers_for("bank").unwrap(), Budget::default());
    let verdict = &verdicts["bank"];
    assert_eq!(verdict.unknown_reason(), Some(UnknownReason::TooLittleData));
    assert_eq!(
        serde_json::json!(verdict)["unknown_reason"],
        "too-little-data"
    );
}

/// A buggy bank that sometimes applies half of a transfer or allows an overdraft.
struct BuggyBank {
    balances: Vec<i64>,
    flaw_rate: f64,
}

impl Object for BuggyBank {
    fn next_op(&mut self, rng: &mut Pcg64) -> Op {
        if rng.random_bool(0.5) {
            return read_all();
        }
        let from = rng.random_range(0..ACCOUNTS);
        let to = (from + 1) % ACCOUNTS;
        transfer(from, to, rng.random_range(1..5))
    }

    fn apply(&mut self, op: &Op, rng: &mut Pcg64) -> Ret {
        let Op::Transfer {
            from: Key::Int(from),
            to: Key::Int(to),
            amount,
        } = op
        else {
            return balances(&self.balances);
        };
        if self.balances[*from as usize] >= *amount || rng.random_bool(self.flaw_rate) {
            self.balances[*from as usize] -= amount;
            if !rng.random_bool(self.flaw_rate) {
                self.balances[*to as usize] += amount;
            }
        }
        Ret::Done
    }
}

fn oracle(history: &History) -> Validity {
    let history_ops = operations(history);
    let mut reads: Vec<(Option<usize>, Vec<i64>)> = history_ops
        .iter()
        .filter_map(|o| match o.ret() {
            Some(Ret::Map(entries)) => {
                let numbers = entries.iter().map(|(_, value)| match value {
                    Value::Int(n) => *n,
                    other => panic!("{other}"),
                });
                Some((o.completed_at, numbers.collect()))
            }
            _ => None,
        })
        .collect();
    reads.sort();
    let Some((_, first)) = reads.first() else {
        return Validity::Unknown;
    };
    let total: i64 = first.iter().sum();
    let is_wrong = |balances: &Vec<i64>| {
        balances.iter().sum::<i64>() != total || balances.iter().any(|b| *b < 0)
    };
    if reads.iter().any(|(_, balances)| is_wrong(balances)) {
        Validity::Invalid
    } else {
        Validity::Valid
    }
}

#[test]
fn random_banks_are_checked_by_the_definition() {
    agree(
        &*checker_for("bank"),
        |rng| BuggyBank {
            balances: vec![10; ACCOUNTS as usize],
            flaw_rate: [0.0, 0.1, 0.3][rng.random_range(0..3)],
        },
        oracle,
        Witness::Alone,
    );
}
