//! Compares a checker with a reference implementation (the oracle) on many random histories.

use crate::checkers::simulation::{Object, simulate};
use checker::{Budget, Checker, History, Phase, Validity, Verdict, checkers_for};
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64;
use std::collections::BTreeSet;

/// Random histories per checker.
const HISTORIES: u64 = 2_000;

/// Whether the operations that a verdict mentions reproduce the violation in isolation.
#[derive(Clone, Copy, PartialEq)]
pub enum Witness {
    Alone,
    /// The violation also depends on other operations, as with sums and chains.
    InContext,
    /// The reason has a different format, which other tests cover.
    Unnamed,
}

/// Returns the checker of a model, without the `stats` that every model has.
pub fn checker_for(model: &str) -> Box<dyn Checker> {
    checkers_for(model).unwrap().pop().unwrap()
}

pub fn check(checker: &dyn Checker, history: &History) -> Verdict {
    checker.check(history, Budget::default())
}

/// Generates random histories and compares the checker's verdicts with the oracle's.
pub fn agree<O: Object>(
    checker: &dyn Checker,
    object: impl Fn(&mut Pcg64) -> O,
    oracle: impl Fn(&History) -> Validity,
    witness: Witness,
) {
    let mut counts = [0u64; 3];
    for seed in 0..crate::cases::cases(HISTORIES) {
        let mut rng = Pcg64::seed_from_u64(seed);
        let operations = rng.random_range(1..18);
        let mut object = object(&mut rng);
        let history = simulate(&mut rng, operations, &mut object);
        let expected = oracle(&history);
        let verdict = check(checker, &history);
        assert_eq!(
            verdict.valid,
            expected,
            "seed {seed}: {}\n{}",
            verdict.reason,
            format_history(&history)
        );
        counts[expected as usize] += 1;
        if expected == Validity::Invalid && witness != Witness::Unnamed {
            evidence(checker, &history, &verdict, witness);
        }
    }
    let [valid, _, invalid] = counts;
    assert!(
        valid > HISTORIES / 20 && invalid > HISTORIES / 20,
        "the histories are one-sided: {counts:?}"
    );
}

/// Asserts that an invalid verdict mentions operations in its reason and lists them in its witness. With
/// [`Witness::Alone`], also asserts that they reproduce the violation in isolation.
pub fn evidence(checker: &dyn Checker, history: &History, verdict: &Verdict, witness: Witness) {
    let mentioned_indices = mentioned_indices(&verdict.reason);
    let listed = BTreeSet::from_iter(verdict.witness.operations.iter().copied());
    assert!(!listed.is_empty(), "no operation is listed");
    assert!(
        !mentioned_indices.is_empty(),
        "no operation is named: {}",
        verdict.reason
    );
    assert!(
        mentioned_indices.is_subset(&listed),
        "{listed:?}: {}",
        verdict.reason
    );
    assert!(!verdict.reason.contains('\n') && !verdict.reason.ends_with('.'));
    for index in &listed {
        assert_eq!(history.events[*index as usize].phase, Phase::Invoke);
    }
    if witness == Witness::Alone {
        let part = subhistory(history, &listed);
        let recheck = check(checker, &part);
        assert_eq!(
            recheck.valid,
            Validity::Invalid,
            "{}\n{}\nalone:\n{}",
            verdict.reason,
            format_history(history),
            format_history(&part)
        );
    }
}

/// Extracts the operation indices from a reason.
fn mentioned_indices(reason: &str) -> BTreeSet<u64> {
    let parts = reason.split("(index ").skip(1);
    let numbers = parts.filter_map(|part| part.split(')').next()?.parse().ok());
    numbers.collect()
}

/// Returns the subhistory of the given invocations.
fn subhistory(history: &History, invocations: &BTreeSet<u64>) -> History {
    let operations = crate::checkers::simulation::operations(history);
    let retained: BTreeSet<u64> = operations
        .iter()
        .filter(|operation| invocations.contains(&operation.invocation.index))
        .flat_map(|operation| [Some(operation.invocation), operation.completion])
        .flatten()
        .map(|event| event.index)
        .collect();
    let mut part = history.clone();
    part.events.retain(|event| retained.contains(&event.index));
    part
}

pub fn format_history(history: &History) -> String {
    let lines = history.events.iter().map(|event| {
        format!(
            "{} {} {:?} {:?}\n",
            event.index, event.process, event.op, event.phase
        )
    });
    lines.collect()
}
