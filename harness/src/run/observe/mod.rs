//! Observes the cluster alongside the workload: [`probes`] measure availability, and [`status`] polls the servers. `writes` finds
//! the end of an outage, and `catch_up` that of a catch-up.
//!
//! The observations go through channels to the task that records them.

pub(crate) mod bucket_usage;
pub(crate) mod catch_up;
pub(crate) mod client_errors;
pub mod probes;
pub mod recent;
pub mod requests;
pub mod status;
pub(crate) mod watchers;
pub(crate) mod writes;

use results::observe::{Probe, Sample};

#[derive(Clone, Debug)]
pub enum Observation {
    Probe(Probe),
    Sample(Box<Sample>),
}

/// Returns the output of a finished task, or passes on its panic. A measurement would otherwise silently lack its samples.
fn joined<T>(finished: Result<T, tokio::task::JoinError>) -> T {
    finished.unwrap_or_else(|error| {
        std::panic::resume_unwind(
            error
                .try_into_panic()
                .unwrap_or_else(|error| Box::new(error)),
        )
    })
}
