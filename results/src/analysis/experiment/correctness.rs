//! Combines the verdicts of the runs with one variant and one fault.
//!
//! One run may serve several cells. If it is not valid, each of them runs again alone, and those runs tell whose fault it was.

use crate::records::experiment::{Check, Experiment, Trial};
use checker::Validity;
use serde::Serialize;

#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Correctness {
    /// The run that decides the verdict. Its counts are replaced by the sums over all runs.
    #[serde(flatten)]
    pub check: Check,
    pub runs: usize,
}

impl Correctness {
    /// Returns `None` if none of the trials was checked.
    pub(super) fn new(experiment: &Experiment, trials: &[&Trial]) -> Option<Self> {
        let has_own_run = trials
            .iter()
            .any(|trial| !trial.is_shared && trial.check.is_some());
        let counts = |trial: &&&Trial| {
            let is_cleared = has_own_run && trial.is_shared && is_due_to_others(experiment, trial);
            !is_cleared && !experiment.is_replaced(trial)
        };
        let checks = Vec::from_iter(
            trials
                .iter()
                .filter(counts)
                .filter_map(|trial| trial.check.as_ref()),
        );
        // Of equal verdicts, the last decides, because a run of the cell alone follows the shared one.
        let deciding = *checks
            .iter()
            .max_by_key(|check| (check.verdict, check.is_undecided()))?;
        let sum = |count: fn(&Check) -> Option<u64>| {
            checks
                .iter()
                .filter_map(|check| count(check))
                .reduce(|a, b| a + b)
        };
        Some(Self {
            check: Check {
                operations: sum(|check| check.operations),
                checkpoints: sum(|check| check.checkpoints),
                transfers: sum(|check| check.transfers),
                ..deciding.clone()
            },
            runs: checks.len(),
        })
    }
}

/// Returns whether the verdict of a shared run says nothing about a cell that has also run alone. A violation stands against all
/// cells of its run until one of them has repeated it alone.
fn is_due_to_others(experiment: &Experiment, shared: &Trial) -> bool {
    let Some(check) = &shared.check else {
        return true;
    };
    let is_in_run = |trial: &&Trial| {
        trial
            .check
            .as_ref()
            .is_some_and(|other| other.run == check.run)
    };
    let fails_alone = |trial: &Trial| {
        !trial.is_shared
            && trial
                .check
                .as_ref()
                .is_some_and(|own| own.verdict == Validity::Invalid)
    };
    let mut members = experiment.trials.iter().filter(is_in_run);
    match check.verdict {
        Validity::Valid => false,
        Validity::Unknown => true,
        Validity::Invalid => {
            members.any(|member| experiment.trials_of(member.cell).any(fails_alone))
        }
    }
}
