use crate::checkers::agreement::{Witness, agree, checker_for};
use crate::checkers::simulation::{Object, operations};
use checker::{History, Op, Ret, Validity, Value};
use rand::RngExt;
use rand_pcg::Pcg64;

fn generate(key: i64) -> Op {
    Op::Generate { key: key.into() }
}

struct Ids {
    id_range: i64,
}

impl Object for Ids {
    fn next_op(&mut self, rng: &mut Pcg64) -> Op {
        generate(rng.random_range(0..2))
    }

    fn apply(&mut self, _: &Op, rng: &mut Pcg64) -> Ret {
        Ret::Value(Value::Int(rng.random_range(0..self.id_range)))
    }
}

fn oracle(history: &History) -> Validity {
    let history_ops = operations(history);
    let generated: Vec<_> = history_ops
        .iter()
        .filter_map(|o| Some((o.op(), o.ret()?)))
        .collect();
    if generated
        .iter()
        .enumerate()
        .any(|(i, id)| generated[..i].contains(id))
    {
        Validity::Invalid
    } else if generated.is_empty() {
        Validity::Unknown
    } else {
        Validity::Valid
    }
}

#[test]
fn random_ids_are_checked_by_the_definition() {
    agree(
        &*checker_for("unique-ids"),
        |rng| Ids {
            id_range: rng.random_range(5..200),
        },
        oracle,
        Witness::Alone,
    );
}
