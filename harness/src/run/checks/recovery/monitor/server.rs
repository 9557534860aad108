//! What the monitor knows about one server across faults and restarts: since when it is stuck, and when it last worked.

use crate::run::checks::recovery::progress::{Cluster, Measurement, Progress, Symptom};
use testbed::{NodeId, Process};

pub(super) struct Server {
    pub node: NodeId,
    pub process: Option<Process>,
    pub progress: Progress,
    pub last_good: u64,
    /// When its current stall began, not counting stalls during a fault.
    pub first_bad: Option<u64>,
    /// Its highest position since it last recovered.
    highest_position: Vec<u64>,
    /// How long it has made no progress, excluding the time under faults.
    pub stuck_for: u64,
    /// Whether this process has lived through a disk fault, at which it may have stopped working without exiting.
    pub may_have_halted: bool,
    /// Whether its position has ever advanced. A witness stores no data, so its position never does.
    has_advanced: bool,
}

impl Server {
    pub fn new(node: &NodeId) -> Self {
        Self {
            node: node.clone(),
            process: None,
            progress: Progress::new(0),
            last_good: 0,
            first_bad: None,
            highest_position: Vec::new(),
            stuck_for: 0,
            may_have_halted: false,
            has_advanced: false,
        }
    }

    /// Takes in a measurement, made `elapsed` after the previous one. Unless `holds_all_data`, a position that stays at zero
    /// counts as unknown.
    pub fn observe(
        &mut self,
        now: u64,
        elapsed: u64,
        mut measurement: Measurement,
        cluster: &Cluster,
        holds_all_data: bool,
    ) {
        let before = &self.progress.position;
        let has_advanced = !before.is_empty() && measurement.position > *before;
        self.has_advanced |= has_advanced;
        if !self.has_advanced && !holds_all_data && measurement.position == [0] {
            measurement.position.clear();
        }
        self.progress.observe(now, measurement, cluster);
        let progress = &self.progress;
        if progress.is_recovered {
            (self.first_bad, self.stuck_for) = (None, 0);
            if progress.latest.responds && (has_advanced || !progress.is_behind()) {
                self.last_good = now;
            }
        } else if has_advanced && progress.symptom() != Symptom::SnapshotLoop
            || progress.latest.is_working
        {
            self.stuck_for = 0;
            // Replaying up to the position where it was stuck before a restart does not count as progress.
            if progress.position > self.highest_position {
                self.first_bad = None;
            }
        } else {
            self.first_bad
                .get_or_insert(progress.stuck_since().max(self.last_good));
            self.stuck_for += elapsed;
        }
        if progress.is_recovered || progress.position > self.highest_position {
            self.highest_position.clone_from(&progress.position);
        }
    }

    /// Returns whether the server has been stuck for `timeout` since a disk fault, and so gets its one restart.
    pub fn take_restart(&mut self, timeout: u64) -> bool {
        self.stuck_for >= timeout && std::mem::take(&mut self.may_have_halted)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::checks::recovery::SECOND;

    /// Measures the server once a second at these positions, while the others are at 100.
    fn observe(server: &mut Server, first_s: u64, positions: &[u64], holds_all_data: bool) {
        let cluster = Cluster {
            head: vec![100],
            commits: true,
            is_down: false,
        };
        for (second, position) in (first_s..).zip(positions) {
            let measurement = Measurement {
                responds: true,
                position: vec![*position],
                ..Measurement::default()
            };
            server.observe(
                second * SECOND,
                SECOND,
                measurement,
                &cluster,
                holds_all_data,
            );
        }
    }

    #[test]
    fn replaying_up_to_the_same_stall_does_not_move_its_beginning() {
        let mut server = Server::new(&NodeId::new("n1"));
        observe(&mut server, 1, &[5, 40, 40, 40], true);
        assert_eq!(
            (server.first_bad, server.stuck_for),
            (Some(2 * SECOND), 2 * SECOND)
        );
        server.progress = Progress::new(5 * SECOND);
        observe(&mut server, 6, &[5, 40], true);
        assert_eq!((server.first_bad, server.stuck_for), (Some(2 * SECOND), 0));
        observe(&mut server, 8, &[41], true);
        assert_eq!(server.first_bad, None);
    }

    #[test]
    fn a_server_without_data_need_not_advance() {
        for holds_all_data in [false, true] {
            let mut server = Server::new(&NodeId::new("n1"));
            observe(&mut server, 1, &[0, 0], holds_all_data);
            assert_eq!(server.progress.is_recovered, !holds_all_data);
        }
    }

    #[test]
    fn only_a_server_that_is_stuck_after_a_disk_fault_is_restarted_and_only_once() {
        let mut server = Server::new(&NodeId::new("n1"));
        observe(&mut server, 1, &[7; 4], true);
        assert!(!server.take_restart(4 * SECOND));
        server.may_have_halted = true;
        let restarts = [5, 4, 4].map(|timeout_s| server.take_restart(timeout_s * SECOND));
        assert_eq!(restarts, [false, true, false]);
    }
}
