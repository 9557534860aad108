//! The runs of a suite that were recorded before their blame was. Only the wording of their reason tells the cause.

use crate::analysis::suite::failures::NOT_FOUND;
use crate::records::suite::{Blame, Run, RunOutcome};

/// Phrases in the reasons of old records. The first one that occurs decides.
const PHRASES: [(&str, Blame); 9] = [
    ("helper", Blame::Machine),
    ("with its machine", Blame::Machine),
    ("logs could not be downloaded", Blame::Machine),
    ("from their machines", Blame::Machine),
    ("the run was cut short", Blame::Machine),
    ("nobody asked", Blame::Test),
    ("availability: ", Blame::Store),
    ("every-fault-healed: ", Blame::Store),
    ("ever succeeded", Blame::Store),
];

/// Returns the cause of a run's failure, if its reason indicates one.
pub(crate) fn cause_of_failure(run: &Run) -> Option<Blame> {
    let reason = run.reason.to_lowercase();
    if run.ended == RunOutcome::Invalid {
        return reason.ends_with(NOT_FOUND).then_some(Blame::Test);
    }
    let phrase = PHRASES.iter().find(|(phrase, _)| reason.contains(phrase));
    Blame::for_os_error(&reason).or(phrase.map(|(_, blame)| *blame))
}
