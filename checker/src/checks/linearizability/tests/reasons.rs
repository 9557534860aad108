//! Tests that explaining a violation takes about as little work as checking a valid history.

use crate::generate::{self, Kind, Planted};
use crate::history::Operation;
use crate::linearizability::procedures::Decision;
use crate::linearizability::search::{Limits, SearchOutcome};
use crate::linearizability::{Linearizable, explain, objects};
use crate::model::{Counter, FifoQueue, Log, Model, Set};
use crate::{Op, Ret, Validity};
use std::hash::{Hash, Hasher};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Wraps a model and counts the steps tried.
#[derive(Clone, Debug)]
struct Counted<M> {
    state: M,
    steps: Arc<AtomicU64>,
}

impl<M: PartialEq> PartialEq for Counted<M> {
    fn eq(&self, other: &Self) -> bool {
        self.state == other.state
    }
}

impl<M: Eq> Eq for Counted<M> {}

impl<M: Hash> Hash for Counted<M> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.state.hash(hasher);
    }
}

impl<M: Model> Model for Counted<M> {
    const TRACEABLE: bool = M::TRACEABLE;

    fn step(&self, op: &Op, ret: Option<&Ret>) -> Option<Self> {
        self.steps.fetch_add(1, Ordering::Relaxed);
        Some(Self {
            state: self.state.step(op, ret)?,
            steps: Arc::clone(&self.steps),
        })
    }

    fn decide(&self, operations: &[Operation<'_>], end: u32) -> Option<Decision> {
        self.state.decide(operations, end)
    }

    fn contradiction(&self, operations: &[Operation<'_>]) -> Vec<usize> {
        self.state.contradiction(operations)
    }
}

/// Returns the number of model steps needed to check and explain a history with a violation in the middle.
fn steps<M: Model + 'static>(model: M, kind: Kind, planted: Planted, operations: usize) -> u64 {
    let parameters = generate::History {
        model: kind,
        operations,
        processes: 20,
        values: 0,
        planted: Some(planted),
        seed: 3,
        ..generate::History::default()
    };
    let history = parameters.generate().unwrap();
    let steps = Arc::new(AtomicU64::new(0));
    let counted = Counted {
        state: model,
        steps: Arc::clone(&steps),
    };
    // `check` would add the steps of the plain search that confirms the violation.
    let checker = Linearizable::new(counted, |_| true);
    let objects = objects::<M>(&history.operations().unwrap(), |_| true);
    let Limits {
        deadline, memory, ..
    } = super::limits();
    let found = &checker.check_objects(&objects, deadline, memory)[0];
    assert_eq!(
        found.outcome,
        SearchOutcome::NotLinearizable,
        "{planted} in {kind}"
    );
    let verdict = checker.explain(&objects[0], found, explain::limits(deadline, memory));
    assert_eq!(verdict.valid, Validity::Invalid, "{planted} in {kind}");
    assert!(!verdict.witness.operations.is_empty(), "{verdict:?}");
    steps.load(Ordering::Relaxed)
}

#[test]
fn an_explanation_takes_a_few_steps_per_operation() {
    use Planted::{LostWrite, Reorder};
    let operations = 60;
    let all = [
        steps(Log::default(), Kind::Log, Reorder, operations),
        steps(Log::default(), Kind::Log, LostWrite, operations),
        steps(FifoQueue::default(), Kind::FifoQueue, Reorder, operations),
        steps(FifoQueue::default(), Kind::FifoQueue, LostWrite, operations),
        steps(Set::default(), Kind::Set, LostWrite, operations),
        steps(Counter::default(), Kind::Counter, LostWrite, operations),
    ];
    let max_steps = 10_000 + 100 * operations as u64;
    assert!(
        all.into_iter().all(|step_count| step_count < max_steps),
        "{operations}: {all:?}"
    );
}
