//! Keeps a failure of our machine or harness from being blamed on the store. Every command gets this from its single runs.
//!
//! `watch` records the state of the machine during a run, in the run's directory. `incidents` combines that with the errors that
//! servers and clients have reported, and `verdict` makes the violations unknown that an incident can explain. A failure of the
//! machine can stop a server or make it late. It explains neither wrong data nor a wrong status.

mod incidents;
mod verdict;
mod watch;

pub(crate) use verdict::apply;
pub(crate) use verdict::is_only_late;
pub(crate) use watch::Watch;

use checker::Validity;
use results::{MachineFailure, MachineFailureKind, Results};

/// The name of the check. It is reported only if a failure of the machine has excused a violation, or has hit the clients.
const CHECK: &str = "machine";

/// Sets [`Results::machine_failure`]. A run that has passed, or has proved a violation, has done so in spite of its machine.
pub(crate) fn name_in(results: &mut Results) {
    if results.valid == Validity::Unknown {
        results.machine_failure = results.run.machine_problems.first().cloned();
    }
}

/// Returns the failure of the machine that hides whether the store would have failed a run. Other runs that it has left
/// undecided have only tested too little.
pub(crate) fn hiding_violation(results: &Results) -> Option<&MachineFailure> {
    results.machine_failure.as_ref().filter(|failure| {
        failure.kind == MachineFailureKind::LostHost || results.checks.contains_key(CHECK)
    })
}

/// Returns whether other programs have left a run too little CPU time, whatever its verdict is.
pub(crate) fn was_starved(results: &Results) -> bool {
    let mut problems = results.run.machine_problems.iter();
    problems.any(|problem| problem.kind == MachineFailureKind::Starvation)
}
