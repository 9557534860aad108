use crate::checkers::agreement::{Witness, agree, checker_for};
use crate::checkers::simulation::{Object, before, operations};
use checker::{History, Op, Ret, Validity, Value};
use rand::RngExt;
use rand_pcg::Pcg64;

fn add(value: i64) -> Op {
    Op::Add {
        key: 1.into(),
        value,
    }
}

fn read() -> Op {
    Op::Read { key: 1.into() }
}

fn number(n: i64) -> Ret {
    Ret::Value(Value::Int(n))
}

struct LossyCounter {
    sum: i64,
    flaw_rate: f64,
}

impl Object for LossyCounter {
    fn next_op(&mut self, rng: &mut Pcg64) -> Op {
        if rng.random_bool(0.5) {
            read()
        } else {
            add(rng.random_range(-2..4))
        }
    }

    fn apply(&mut self, op: &Op, rng: &mut Pcg64) -> Ret {
        match op {
            Op::Add { value, .. } => {
                if !rng.random_bool(self.flaw_rate) {
                    self.sum += value;
                }
                Ret::Done
            }
            _ if self.sum == 0 => Ret::Value(Value::Nil),
            _ => number(self.sum),
        }
    }
}

fn oracle(history: &History) -> Validity {
    let history_ops = operations(history);
    let adds: Vec<_> = history_ops
        .iter()
        .filter(|o| o.failure().is_none())
        .filter_map(|o| match o.op() {
            Op::Add { value, .. } => Some((o, *value)),
            _ => None,
        })
        .collect();
    let mut verdict = Validity::Unknown;
    for read in &history_ops {
        let seen = match read.ret() {
            Some(Ret::Value(Value::Int(n))) => *n,
            Some(Ret::Value(Value::Nil)) => 0,
            _ => continue,
        };
        let (mut low, mut high) = (0, 0);
        for (add, value) in &adds {
            if add.is_ok() && before(add, read) {
                low += value;
                high += value;
            } else if Some(add.invoked_at) < read.completed_at {
                low += value.min(&0);
                high += value.max(&0);
            }
        }
        if seen < low || seen > high {
            return Validity::Invalid;
        }
        verdict = Validity::Valid;
    }
    verdict
}

#[test]
fn random_counters_are_checked_by_the_definition() {
    agree(
        &*checker_for("counter-bounds"),
        |rng| LossyCounter {
            sum: 0,
            flaw_rate: [0.0, 0.1, 0.3][rng.random_range(0..3)],
        },
        oracle,
        Witness::InContext,
    );
}
