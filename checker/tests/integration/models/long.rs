//! Tests on long histories for the models that have their own heuristic search.

use checker::generate::{self, Kind, Planted};
use checker::{Budget, Event, History, Key, Mop, Op, Validity, Verdict, checkers_for};

fn check(history: &History, kind: Kind) -> Verdict {
    checkers_for(kind.name()).unwrap()[1].check(history, Budget::default())
}

fn plan(
    model: Kind,
    (processes, keys, values, crashed): (usize, usize, usize, f64),
) -> generate::History {
    generate::History {
        model,
        operations: 1_000,
        processes,
        keys,
        values,
        crashed,
        planted: None,
        seed: 1,
    }
}

#[test]
fn valid_histories_need_no_general_search() {
    for (kind, shape) in [
        (Kind::Stack, (10, 1, 5, 0.0)),
        (Kind::Stack, (30, 1, 5, 0.0)),
        (Kind::Stack, (10, 1, 0, 0.0)),
        (Kind::Stack, (50, 2, 0, 0.05)),
        (Kind::MultiRegister, (10, 1, 5, 0.0)),
        (Kind::MultiRegister, (20, 1, 5, 0.0)),
        (Kind::MultiRegister, (10, 5, 5, 0.02)),
        (Kind::MultiRegister, (40, 10, 0, 0.05)),
    ] {
        let verdict = check(&plan(kind, shape).generate().unwrap(), kind);
        assert_eq!(
            verdict.valid,
            Validity::Valid,
            "{kind} {shape:?}: {}",
            verdict.reason
        );
        assert_eq!(verdict.details()["configurations"], 0, "{kind} {shape:?}");
    }
}

#[test]
fn a_violation_is_found_where_the_heuristic_stalls() {
    for kind in [Kind::Stack, Kind::MultiRegister] {
        let plan = generate::History {
            operations: 8_000,
            planted: Some(Planted::Phantom),
            ..plan(kind, (10, 1, 0, 0.0))
        };
        let verdict = check(&plan.generate().unwrap(), kind);
        assert_eq!(
            verdict.valid,
            Validity::Invalid,
            "{kind}: {}",
            verdict.reason
        );
    }
}

#[test]
fn many_short_lived_registers_need_no_general_search() {
    let mut history = History::default();
    for round in 0..200 {
        let plan = generate::History {
            operations: 20,
            seed: round,
            ..plan(Kind::RwRegister, (3, 3, 0, 0.0))
        };
        let rename = |key: &Key| Key::from(&*format!("{round}-{key}"));
        for event in plan.generate().unwrap().events {
            let Op::Txn { ops } = &event.op else { continue };
            let ops = ops.iter().map(|op| match op {
                Mop::Write { key, value } => Mop::Write {
                    key: rename(key),
                    value: value.clone(),
                },
                read => Mop::Read {
                    key: rename(read.key()),
                },
            });
            let (index, op) = (history.events.len() as u64, Op::Txn { ops: ops.collect() });
            history.events.push(Event { index, op, ..event });
        }
    }
    let verdict = check(&history, Kind::MultiRegister);
    assert_eq!(verdict.valid, Validity::Valid, "{}", verdict.reason);
    assert_eq!(verdict.details()["configurations"], 0);
}
