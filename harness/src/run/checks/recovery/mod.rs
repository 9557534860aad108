//! The checks `recovery` and `server-status`, and the comparison of replicas after each recovery.
//!
//! Whenever no fault is in force, every server must start, become ready and catch up. A task monitors this during the load,
//! and writes its conclusions to `recovery.jsonl`, from which the run is checked afterwards.
//!
//! | module | job |
//! |---|---|
//! | [`task`] | the task, and the state that it shares with the run and the nemesis |
//! | [`monitor`] | its loop: observes, postpones faults, and ends the run when a server is certain not to recover |
//! | [`fault_state`] | whether a fault is in force, and which failures past faults excuse |
//! | [`observer`] | takes measurements on the servers |
//! | [`progress`] | classifies a server as recovered, advancing or stuck; no I/O |
//! | [`acknowledged`] | whether acknowledged writes have survived the last fault |
//! | [`integrity`] | the store's own check of its data |
//! | [`invariants`], [`membership`] | invariants over a sequence of status reports; no I/O |
//! | [`events`], [`verdict`] | the file, and the verdicts that follow from it |

mod acknowledged;
pub(crate) mod events;
mod fault_state;
pub(crate) mod integrity;
mod invariants;
mod membership;
mod monitor;
mod observer;
mod progress;
pub(crate) mod repairs;
mod task;
pub(crate) mod verdict;

pub(crate) use task::{Control, RecoveryMonitor};

/// Names of the checks in `results.json`.
pub(crate) const CHECK: &str = "recovery";
pub(crate) const STATUS_CHECK: &str = "server-status";

/// Times in this module are nanoseconds since the start of the run.
pub(crate) const SECOND: u64 = 1_000_000_000;

/// Formats a time or a duration as `4.2 s`.
pub(crate) fn seconds(nanoseconds: u64) -> String {
    format!("{:.1} s", nanoseconds as f64 / SECOND as f64)
}
