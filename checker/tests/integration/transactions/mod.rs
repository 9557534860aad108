//! Tests of the transaction checker: golden scripts, random executions compared with brute force, and very large
//! histories.

mod brute_force;
mod definitions;
mod execution;
mod exhaustive;
mod large;
mod long;
mod notation;
mod random;
mod refuted;
mod scripts;

use checker::transactions::{
    AnomalyKind, AnomalyWitness, Datatype, Isolation, TransactionChecker, verify,
};
use checker::{Budget, Checker, History, Verdict};

/// Checks a history against a model, and verifies every cycle in the verdict.
fn check_history(history: &History, kind: Datatype, model: Isolation) -> Verdict {
    let verdict = TransactionChecker::new(kind, model).check(history, Budget::default());
    for anomaly in anomalies(&verdict) {
        if matches!(anomaly.name, AnomalyKind::Cycle(..)) && anomaly.left_out == 0 {
            let script = notation::to_script(history);
            assert_eq!(
                verify(history, kind, &anomaly),
                Ok(()),
                "{anomaly:?}\n{script}"
            );
            assert!(
                anomaly.steps.iter().all(|step| !step.why.is_empty()),
                "{anomaly:?}"
            );
        }
    }
    verdict
}

fn anomalies(verdict: &Verdict) -> Vec<AnomalyWitness> {
    verdict.witness.anomalies.clone()
}
