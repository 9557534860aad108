//! Observes the cluster alongside the workload: [`probes`] measure availability, and [`status`] polls the servers.
//!
//! All observations go through one channel to the task that records them.

pub mod probes;
pub mod recent;
pub mod requests;
pub mod status;

use results::observe::{Probe, Sample};

#[derive(Clone, Debug)]
pub enum Observation {
    Probe(Probe),
    Sample(Box<Sample>),
}
