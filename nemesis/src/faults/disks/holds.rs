//! Coordinates a power loss and a disk fault on the same node. Whichever is healed last restarts the server.
//!
//! A server cannot run without power, and it need not be able to start on a disk that is full or failing.

use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use testbed::{NodeId, Process};

/// The active faults that keep servers from being restarted.
#[derive(Default)]
pub(crate) struct DiskHolds(Mutex<Holds>);

#[derive(Default)]
struct Holds {
    without_power: BTreeSet<NodeId>,
    /// Nodes with a disk fault, each with the server that was running when the fault began.
    faulty_disks: BTreeMap<NodeId, Process>,
}

impl DiskHolds {
    /// Records a power loss. Returns the server that an active disk fault on this node has affected, if any.
    pub fn begin_power_loss(&self, node: &NodeId) -> Option<Process> {
        let mut holds = self.0.lock();
        holds.without_power.insert(node.clone());
        holds.faulty_disks.get(node).cloned()
    }

    /// Returns whether the caller must restart the server.
    pub fn end_power_loss(&self, node: &NodeId) -> bool {
        let mut holds = self.0.lock();
        holds.without_power.remove(node);
        !holds.faulty_disks.contains_key(node)
    }

    pub fn begin_disk_fault(&self, server: &Process) {
        let mut holds = self.0.lock();
        holds
            .faulty_disks
            .insert(server.node.clone(), server.clone());
    }

    /// Returns whether the caller must restart the server.
    pub fn end_disk_fault(&self, node: &NodeId) -> bool {
        let mut holds = self.0.lock();
        holds.faulty_disks.remove(node);
        !holds.without_power.contains(node)
    }
}
