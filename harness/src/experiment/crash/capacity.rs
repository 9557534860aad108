//! What the pilot finds out about the store and the machine.

use crate::run::load::prefill::VALUE;
use results::experiment::TunePlan;

/// The speed of a store, as measured by the pilot.
#[derive(Clone, Copy)]
pub struct Speed {
    pub deploy_s: f64,
    /// Maximum number of writes per second.
    pub max_per_s: f64,
}

impl Speed {
    /// Returns the speed that is assumed without a pilot.
    pub(crate) fn assumed(plan: &TunePlan) -> Self {
        Self {
            deploy_s: 3.0,
            max_per_s: 2.0 * plan.requested_writes_per_s,
        }
    }
}

/// The measured speed of the store and the free resources of the machine.
#[derive(Clone, Copy)]
pub struct Capacity {
    pub speed: Speed,
    /// Speed of loading the base state.
    pub load_bytes_per_s: f64,
    /// Time that each byte of state adds to a cold restart.
    pub restart_s_per_byte: f64,
    /// Time that each byte adds afterwards, until the followers have caught up and the servers are idle.
    pub settling_s_per_byte: f64,
    /// Speed of restoring the files of a cluster from their copy.
    pub copy_bytes_per_s: f64,
    /// Size of a new data directory, and its growth for each byte of state.
    pub empty_bytes: u64,
    pub amplification: f64,
    /// Number of servers that share a machine.
    pub nodes: u64,
    /// The same in a run.
    pub run_nodes: u64,
    pub is_clonable: bool,
    pub free_disk_bytes: u64,
    pub free_memory_bytes: u64,
}

impl Capacity {
    /// Returns the capacity of a store of which only the write speed is known, on a machine without limits.
    pub fn from_speed(speed: Speed) -> Self {
        Self {
            speed,
            load_bytes_per_s: speed.max_per_s * VALUE as f64,
            restart_s_per_byte: 0.0,
            settling_s_per_byte: 0.0,
            copy_bytes_per_s: f64::INFINITY,
            empty_bytes: 0,
            amplification: 1.0,
            nodes: 1,
            run_nodes: 1,
            is_clonable: false,
            free_disk_bytes: u64::MAX,
            free_memory_bytes: u64::MAX,
        }
    }
}
