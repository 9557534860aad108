//! Long register histories with an unknown version order. The checker must find a valid order or the planted violation.

use checker::generate::{self, Kind as GeneratedKind, Planted};
use checker::transactions::{Datatype, Isolation, TransactionChecker};
use checker::{
    Budget, Checker, Event, History, Key, Mop, MopResult, Op, Phase, ProcessId, Ret, Validity,
    Value,
};
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64;
use std::time::Instant;

const COUNT: usize = if cfg!(debug_assertions) {
    2_000
} else {
    100_000
};

/// A length that exceeds the limit for solving a history as a single subproblem.
const BEYOND_ONE_SUBPROBLEM: usize = 13_000;

fn check_generated(
    operations: usize,
    (seed, processes, crashed): (u64, usize, f64),
    planted: Option<Planted>,
    model: Isolation,
) -> Validity {
    let generator = generate::History {
        model: GeneratedKind::RwRegister,
        operations,
        processes,
        keys: 8,
        values: 0,
        crashed,
        planted,
        seed,
    };
    let history = generator.generate().unwrap();
    let started = Instant::now();
    let verdict =
        TransactionChecker::new(Datatype::RwRegister, model).check(&history, Budget::default());
    println!(
        "{processes} processes, {planted:?}, {model}: {} {} in {:?}",
        verdict.valid,
        verdict.reason,
        started.elapsed()
    );
    verdict.valid
}

#[test]
fn long_histories_of_registers_are_decided() {
    let (serializable, snapshot) = (Isolation::Serializable, Isolation::SnapshotIsolation);
    for shape in [(1, 5, 0.0), (2, 10, 0.01), (3, 20, 0.01)] {
        for (planted, model, expected) in [
            (None, Isolation::default(), Validity::Valid),
            (None, serializable, Validity::Valid),
            (None, snapshot, Validity::Valid),
            (
                Some(Planted::StaleRead),
                Isolation::default(),
                Validity::Invalid,
            ),
            (Some(Planted::G2Item), serializable, Validity::Invalid),
            (Some(Planted::GSingle), snapshot, Validity::Invalid),
        ] {
            assert_eq!(
                check_generated(COUNT, shape, planted, model),
                expected,
                "{shape:?}"
            );
        }
    }
}

/// Generates a history that is causally consistent but far from serializable. Each transaction reads from its session's
/// copy of the registers, which occasionally catches up with all committed writes.
fn causal_history(transactions: u64) -> History {
    const KEYS: usize = 500;
    const SESSIONS: usize = 10;
    let mut rng = Pcg64::seed_from_u64(1);
    let mut latest = vec![Value::Nil; KEYS];
    let mut copies = vec![latest.clone(); SESSIONS];
    let mut history = History::default();
    for number in 0..transactions {
        let session = rng.random_range(0..SESSIONS);
        let copy = &mut copies[session];
        if rng.random_bool(0.1) {
            copy.clone_from(&latest);
        }
        let [read, written] = [(); 2].map(|()| rng.random_range(0..KEYS));
        let value = Value::Int(number as i64);
        let seen = [MopResult::Value(copy[read].clone()), MopResult::Done];
        (copy[written], latest[written]) = (value.clone(), value.clone());
        let [read, key] = [read, written].map(|key| Key::Int(key as i64));
        let op = Op::Txn {
            ops: [Mop::Read { key: read }, Mop::Write { key, value }].into(),
        };
        for phase in [Phase::Invoke, Phase::Ok(Ret::Txn(seen.into()))] {
            let index = history.events.len() as u64;
            history.events.push(Event {
                index,
                time: index,
                process: ProcessId(session as u64),
                phase,
                op: op.clone(),
            });
        }
    }
    history
}

#[test]
fn weak_models_use_the_commit_order_of_the_session_levels() {
    let history = causal_history(BEYOND_ONE_SUBPROBLEM as u64);
    let count = COUNT.max(BEYOND_ONE_SUBPROBLEM);
    for model in [
        Isolation::MonotonicAtomicView,
        Isolation::ReadAtomic,
        Isolation::Causal,
    ] {
        let verdict =
            TransactionChecker::new(Datatype::RwRegister, model).check(&history, Budget::default());
        assert_eq!(
            verdict.valid,
            Validity::Valid,
            "{model}: {}",
            verdict.reason
        );
        let fractured = check_generated(count, (1, 5, 0.0), Some(Planted::GSingle), model);
        let is_forbidden = model != Isolation::MonotonicAtomicView;
        assert_eq!(fractured == Validity::Invalid, is_forbidden, "{model}");
    }
}
