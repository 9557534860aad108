//! Failures of the machines on which a run took place, or of the harness itself. They are never the store's.

use serde::{Deserialize, Serialize};
use std::fmt;

/// Something that went wrong around the store during a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MachineFailure {
    pub kind: MachineFailureKind,
    /// What was observed, as a clause without a final period.
    pub description: String,
}

/// The kind of a [`MachineFailure`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MachineFailureKind {
    /// A real disk was full. The fault `disk-full` is not such a case.
    FullDisk,
    /// A server or the harness had too few file descriptors.
    FileLimit,
    OutOfMemory,
    /// Other programs left the servers too little CPU time to meet their deadlines.
    Starvation,
    /// The machine slept, or its clock was set.
    ClockJump,
    /// A server went down with its machine, or the kernel killed it for lack of memory.
    LostHost,
    /// An ssh tunnel between the clients and a server broke.
    BrokenTunnel,
}

impl MachineFailure {
    pub fn new(kind: MachineFailureKind, description: impl Into<String>) -> Self {
        Self {
            kind,
            description: description.into(),
        }
    }
}

impl fmt::Display for MachineFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.description)
    }
}
