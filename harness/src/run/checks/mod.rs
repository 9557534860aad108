//! The checks of a run. Start at [`evaluation`], which runs the `checker` crate on the history, and adds the verdicts of
//! the checks here. Those need more than the history: the logs, the status and the data of the servers, and the state of
//! the machine.

pub(crate) mod backups;
pub(crate) mod consequences;
pub(crate) mod disk_limits;
pub(crate) mod disk_stops;
pub(crate) mod durability;
pub(crate) mod evaluation;
pub(crate) mod failed_steps;
pub(crate) mod machine_failure;
pub(crate) mod online;
pub(crate) mod recovery;
pub(crate) mod replicas;
pub(crate) mod reproducer;
pub(crate) mod server_checks;
pub(crate) mod server_logs;
pub(crate) mod skipped_faults;
pub(crate) mod suspect;
pub(crate) mod watchdog;
