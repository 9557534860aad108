//! Servers that start on an empty disk although they are still members, and without telling anyone.
//!
//! A lost disk is gone for good, and its server must be admitted again. After failed mounts, a majority of the servers
//! is empty for a while, and the cluster must do nothing until their disks are back.

use super::events::Event;
use super::host::Host;
use super::invariants::Violation;
use super::world::World;
use strata::types::ServerId;

/// One fault in this many is a failed mount of a majority. The others lose a disk.
const FAILED_MOUNTS_ONE_IN: u64 = 4;

impl World {
    /// Empties one or several disks, unless the cluster is still recovering from an earlier loss. A second loss could
    /// then destroy the last copy of an entry, or the last majority.
    pub(super) fn empty_disks(&mut self) {
        let is_degraded = |host: &Host| host.is_recovering || host.is_corrupt();
        if self.hosts.values().any(is_degraded) {
            return;
        }
        // With membership changes, the majority might be able to admit an empty server, whose old disk must then not
        // return.
        if !self.options.changes && self.random(FAILED_MOUNTS_ONE_IN) == 0 {
            self.fail_mounts();
        } else {
            self.lose_disk();
        }
    }

    fn lose_disk(&mut self) {
        let ids = self.ids();
        let id = ids[self.random(ids.len() as u64) as usize];
        let is_spare = self.hosts[&id]
            .replica()
            .is_none_or(|replica| !replica.raft().members().contains(id));
        if is_spare {
            return;
        }
        self.report.coverage.count("disk-lost");
        let joins = self.random(3) == 0;
        self.restart_empty(id, |host| host.lose_disk(joins));
    }

    fn fail_mounts(&mut self) {
        self.report.coverage.count("mounts-failed");
        let servers = self.options.servers;
        let first = self.random(servers);
        for offset in 0..=servers / 2 {
            self.restart_empty(ServerId((first + offset) % servers + 1), Host::unmount);
        }
        self.schedule_within(500, 1_000, Event::Remount);
    }

    fn restart_empty(&mut self, id: ServerId, remove_disk: impl FnOnce(&mut Host)) {
        let power_loss = self.random(2) == 0;
        self.stop(id, power_loss);
        remove_disk(self.host(id));
        for invariants in &mut self.invariants {
            invariants.wiped(id);
        }
        // A quick restart meets the messages that are still in flight, and a leader that has not noticed anything.
        let spread_ms = [20, 400][self.random(2) as usize];
        self.schedule_within(1, spread_ms, Event::Restart(id));
    }

    /// Restarts the servers whose mounts failed on their real disks.
    pub(super) fn remount(&mut self) -> Result<(), Violation> {
        for id in self.ids() {
            if self.hosts[&id].is_unmounted() {
                self.stop(id, false);
                self.host(id).remount();
                for invariants in &mut self.invariants {
                    invariants.remounted(id);
                }
                self.start(id)?;
            }
        }
        Ok(())
    }
}
