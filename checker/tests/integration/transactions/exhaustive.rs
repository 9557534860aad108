//! Compares the checker with the reference definitions on many small histories, for every model and both datatypes.
//!
//! A fixed set of seeds always runs. If `SHAKEDOWN_FUZZ_SECONDS` is set, further seeds run for that long, starting at
//! `SHAKEDOWN_FUZZ_SEED`.

use super::definitions::holds;
use super::execution::{Plan, Store, execute};
use super::notation::to_script;
use super::{anomalies, check_history};
use checker::transactions::{AnomalyKind, Datatype, Isolation};
use checker::{History, Validity, Verdict};
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64Mcg;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

const STORES: [Store; 5] = [
    Store::Serial,
    Store::Snapshot,
    Store::Sloppy,
    Store::Sloppy,
    Store::ArbitraryReads,
];

fn small(kind: Datatype, rng: &mut Pcg64Mcg) -> History {
    let plan = Plan {
        kind,
        store: STORES[rng.random_range(0..STORES.len())],
        transactions: [2, 3, 3, 4, 4, 5][rng.random_range(0..6)],
        processes: rng.random_range(1..=3),
        keys: rng.random_range(1..=3),
        steps_max: rng.random_range(1..=4),
    };
    execute(plan, rng)
}

/// Returns whether a history has anomalies that the model allows but the reference definitions cannot represent:
/// internal inconsistencies and reads of uncommitted writes.
fn is_out_of_scope(verdict: &Verdict, model: Isolation) -> bool {
    let names: Vec<AnomalyKind> = anomalies(verdict)
        .iter()
        .map(|anomaly| anomaly.name)
        .collect();
    let contradicts_itself = [AnomalyKind::Internal, AnomalyKind::FutureRead];
    let was_dirty = [
        AnomalyKind::G1a,
        AnomalyKind::G1b,
        AnomalyKind::DirtyUpdate,
        AnomalyKind::IncompatibleOrder,
    ];
    let any = |some: &[AnomalyKind]| names.iter().any(|name| some.contains(name));
    (any(&contradicts_itself) && !model.forbids(AnomalyKind::Internal))
        || (any(&was_dirty) && !model.forbids(AnomalyKind::G1a))
}

/// Maximum number of transactions for which all visibility relations can be enumerated.
const MAX_VISIBILITY_TRANSACTIONS: usize = 4;

fn is_enumerable(model: Isolation, transactions: usize) -> bool {
    let by_visibility = [
        Isolation::ReadAtomic,
        Isolation::UpdateAtomic,
        Isolation::Causal,
        Isolation::ParallelSnapshotIsolation,
    ];
    transactions <= MAX_VISIBILITY_TRANSACTIONS || !by_visibility.contains(&model)
}

/// Number of valid and invalid verdicts for each model.
type Counts = BTreeMap<(Isolation, Validity), u32>;

fn compare(kind: Datatype, seed: u64, counts: &mut Counts) {
    let history = small(kind, &mut Pcg64Mcg::seed_from_u64(seed));
    for model in Isolation::all() {
        let verdict = check_history(&history, kind, model);
        if verdict.valid == Validity::Unknown {
            let why = &verdict.reason;
            assert!(
                why.contains("transaction was committed"),
                "seed {seed}: {why}"
            );
            continue;
        }
        let transactions = history.events.len().div_ceil(2);
        if is_out_of_scope(&verdict, model) || !is_enumerable(model, transactions) {
            continue;
        }
        *counts.entry((model, verdict.valid)).or_default() += 1;
        assert_eq!(
            verdict.valid == Validity::Valid,
            holds(&history, kind, model),
            "SHAKEDOWN_FUZZ_SEED={seed}, {}, {model}: {}\n{}",
            kind.name(),
            verdict.reason,
            to_script(&history),
        );
    }
}

fn compare_many(kind: Datatype) {
    let mut counts = Counts::new();
    (0..crate::cases::cases(FIXED_SEEDS)).for_each(|seed| compare(kind, seed, &mut counts));
    let number = |name: &str| Some(std::env::var(name).ok()?.parse::<u64>().expect(name));
    let seconds = number("SHAKEDOWN_FUZZ_SECONDS").unwrap_or(0);
    let mut seed = number("SHAKEDOWN_FUZZ_SEED").unwrap_or(FIXED_SEEDS);
    let started = Instant::now();
    while started.elapsed() < Duration::from_secs(seconds) {
        compare(kind, seed, &mut counts);
        seed += 1;
    }
    for model in Isolation::all() {
        let count = |valid| counts.get(&(model, valid)).copied().unwrap_or(0);
        let (valid, invalid) = (count(Validity::Valid), count(Validity::Invalid));
        println!("{model}: {valid} valid, {invalid} invalid");
        // These stores only return written values, which is all that read uncommitted requires of registers.
        let is_read_uncommitted =
            model <= Isolation::ReadUncommitted || model.name().ends_with("uncommitted");
        assert!(valid > 0 && (invalid > 0 || is_read_uncommitted), "{model}");
    }
}

/// Number of seeds that always run.
const FIXED_SEEDS: u64 = 120;

#[test]
fn list_verdicts_match_the_definitions() {
    compare_many(Datatype::ListAppend);
}

#[test]
fn register_verdicts_match_the_definitions() {
    compare_many(Datatype::RwRegister);
}
