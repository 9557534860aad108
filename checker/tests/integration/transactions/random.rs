//! Tests on random executions: correct histories are valid, and no history that some serial order explains is reported
//! as invalid.

use super::brute_force::{Order, is_explained};
use super::check_history;
use super::execution::{Plan, Store, execute};
use checker::Validity;
use checker::transactions::{Datatype, Isolation};
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64Mcg;

const ORDERS: [(Order, Isolation); 3] = [
    (Order::Any, Isolation::Serializable),
    (Order::Processes, Isolation::StrongSessionSerializable),
    (Order::RealTime, Isolation::StrictSerializable),
];

fn small(kind: Datatype, store: Store, rng: &mut Pcg64Mcg) -> Plan {
    Plan {
        kind,
        store,
        transactions: rng.random_range(2..=6),
        processes: rng.random_range(1..=4),
        keys: rng.random_range(1..=3),
        steps_max: rng.random_range(1..=4),
    }
}

#[test]
fn serial_executions_are_valid() {
    for kind in [Datatype::ListAppend, Datatype::RwRegister] {
        for seed in 0..60 {
            let mut rng = Pcg64Mcg::seed_from_u64(seed);
            let plan = Plan {
                transactions: 200,
                processes: 1 + seed as usize % 12,
                ..small(kind, Store::Serial, &mut rng)
            };
            let history = execute(plan, &mut rng);
            let verdict = check_history(&history, kind, Isolation::StrictSerializable);
            assert_eq!(verdict.valid, Validity::Valid, "seed {seed}: {verdict:?}");
        }
    }
}

#[test]
fn snapshot_executions_satisfy_snapshot_isolation() {
    let mut skewed = 0;
    for kind in [Datatype::ListAppend, Datatype::RwRegister] {
        for seed in 0..60 {
            let mut rng = Pcg64Mcg::seed_from_u64(seed);
            let plan = Plan {
                transactions: 200,
                processes: 1 + seed as usize % 12,
                ..small(kind, Store::Snapshot, &mut rng)
            };
            let history = execute(plan, &mut rng);
            let verdict = check_history(&history, kind, Isolation::StrongSnapshotIsolation);
            assert_eq!(verdict.valid, Validity::Valid, "seed {seed}: {verdict:?}");
            let strict = check_history(&history, kind, Isolation::Serializable);
            skewed += u32::from(strict.valid == Validity::Invalid);
        }
    }
    assert!(skewed > 10, "{skewed}");
}

#[test]
fn list_verdicts_match_brute_force() {
    let mut invalid = 0;
    for seed in 0..4_000 {
        let mut rng = Pcg64Mcg::seed_from_u64(seed);
        let store =
            [Store::Serial, Store::Snapshot, Store::Sloppy, Store::Sloppy][seed as usize % 4];
        let history = execute(small(Datatype::ListAppend, store, &mut rng), &mut rng);
        for (order, model) in ORDERS {
            let verdict = check_history(&history, Datatype::ListAppend, model);
            if verdict.valid == Validity::Unknown {
                assert!(
                    verdict.reason.contains("no list-append transaction"),
                    "{verdict:?}"
                );
                continue;
            }
            let expected = if is_explained(&history, order) {
                Validity::Valid
            } else {
                Validity::Invalid
            };
            assert_eq!(
                verdict.valid, expected,
                "seed {seed}: {verdict:?} {history:#?}"
            );
            invalid += u32::from(expected == Validity::Invalid);
        }
    }
    assert!(invalid > 1_000, "{invalid}");
}

#[test]
fn register_verdicts_have_no_false_positives() {
    let (mut found, mut missed) = (0, 0);
    for seed in 0..4_000 {
        let mut rng = Pcg64Mcg::seed_from_u64(seed);
        let store =
            [Store::Serial, Store::Snapshot, Store::Sloppy, Store::Sloppy][seed as usize % 4];
        let history = execute(small(Datatype::RwRegister, store, &mut rng), &mut rng);
        for (order, model) in ORDERS {
            let verdict = check_history(&history, Datatype::RwRegister, model);
            let is_explained = is_explained(&history, order);
            match verdict.valid {
                Validity::Invalid => {
                    assert!(!is_explained, "seed {seed}: {verdict:?} {history:#?}");
                    found += 1;
                }
                _ if !is_explained => missed += 1,
                _ => {}
            }
        }
    }
    println!("{found} found, {missed} missed");
    assert!(found > 5 * missed, "{found} found, {missed} missed");
}
