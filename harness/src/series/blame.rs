//! Decides whose fault it is that a run could not be executed.

use crate::exit::Failure;
use results::suite::Blame;
use systems::described::HELPER_EXITS;

/// Attributes the error that prevented a run to the store, the test or the machine.
pub(crate) fn blame_for(failure: &Failure) -> Blame {
    let by_type = match failure {
        Failure::Usage(_) => Blame::Test,
        Failure::Harness(_) if failure.machine_failure().is_some() => Blame::Machine,
        Failure::Harness(error) => match error.chain().find_map(|error| error.downcast_ref()) {
            Some(systems::Error::Failed(why)) if why.contains(HELPER_EXITS) => Blame::Machine,
            Some(systems::Error::Failed(_)) => Blame::Store,
            Some(systems::Error::Setting(_)) => Blame::Test,
            _ => Blame::Machine,
        },
    };
    Blame::for_os_error(&failure.to_string()).unwrap_or(by_type)
}
