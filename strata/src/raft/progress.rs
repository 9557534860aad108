//! The leader's view of one follower's replication progress.

use super::admission::Admission;
use super::snapshot::SnapshotFlow;
use crate::bugs::Bug;
use crate::types::Index;
use std::collections::VecDeque;

#[derive(Clone, Debug)]
pub struct Progress {
    /// The follower's log agrees with the leader's up to here.
    pub matched: Index,
    /// The next entry to send.
    pub next: Index,
    pub flow: Flow,
    /// Whether the follower has responded since the last quorum check.
    pub active: bool,
    /// Whether it responded between the previous two checks.
    pub was_active: bool,
    /// The newest heartbeat round that it acknowledged.
    pub round: u64,
    /// The highest commit index sent to it in an append. The message may have been lost.
    pub sent_commit: Index,
    /// A snapshot sent alongside normal replication, because the follower lost its state.
    pub snapshot_flow: Option<Box<SnapshotFlow>>,
    /// Whether the follower has installed a snapshot, and has not reached the commit index since.
    pub is_rejoining: bool,
    /// Set if the follower has started on an empty data directory.
    pub admission: Option<Admission>,
    /// The match index that proves that the follower no longer abstains: that of its admission, or else an index of
    /// this leader's term, which follows the admissions by earlier leaders.
    pub promotable_at: Index,
}

/// The replication state of a follower.
#[derive(Clone, Debug)]
pub enum Flow {
    /// The end of its log is unknown, so one message is sent at a time.
    Probe { waiting: bool },
    /// Messages are pipelined within a window.
    Replicate { inflight: VecDeque<Inflight> },
    /// It needs compacted entries, so a snapshot is being sent.
    Snapshot(Box<SnapshotFlow>),
}

#[derive(Clone, Copy, Debug)]
pub struct Inflight {
    last: Index,
    bytes: usize,
}

impl Progress {
    pub fn new(next: Index) -> Self {
        Self {
            matched: 0,
            next,
            flow: Flow::Probe { waiting: false },
            active: true,
            was_active: false,
            round: 0,
            sent_commit: 0,
            snapshot_flow: None,
            is_rejoining: false,
            admission: None,
            promotable_at: next,
        }
    }

    /// Returns whether the follower has responded recently. `active` alone is not enough: a quorum check clears it
    /// until the next heartbeat response.
    pub(crate) fn is_responsive(&self) -> bool {
        self.active || self.was_active
    }

    pub(crate) fn probe(&mut self) {
        self.next = self.matched + 1;
        self.flow = Flow::Probe { waiting: false };
    }

    /// Ends the snapshot transfer, whether it completed or became useless.
    pub(crate) fn end_snapshot(&mut self) {
        if self.snapshot_flow.take().is_none() {
            self.probe();
        }
    }

    /// Returns the snapshot transfer in progress, if any.
    pub(crate) fn snapshot_flow(&self) -> Option<&SnapshotFlow> {
        match &self.flow {
            Flow::Snapshot(snapshot_flow) => Some(snapshot_flow),
            _ => self.snapshot_flow.as_deref(),
        }
    }

    /// Returns the index after which the follower needs the log in order to profit from a snapshot: one that is in transit,
    /// or one that it has installed. Without those entries, it would need the next snapshot at once.
    pub(crate) fn needs_log_after(&self) -> Option<Index> {
        match self.snapshot_flow() {
            Some(transfer) => transfer.index(),
            None if self.is_rejoining && self.is_responsive() => Some(self.matched),
            None => None,
        }
    }

    pub(crate) fn replicate(&mut self) {
        self.next = self.matched + 1;
        self.flow = Flow::Replicate {
            inflight: VecDeque::new(),
        };
    }

    /// Whether entries may be sent now.
    pub(crate) fn is_open(&self, max_messages: usize, max_bytes: usize) -> bool {
        match &self.flow {
            Flow::Probe { waiting } => !waiting,
            Flow::Replicate { inflight } => {
                inflight.len() < max_messages
                    && inflight.iter().map(|sent| sent.bytes).sum::<usize>() < max_bytes
            }
            Flow::Snapshot(_) => false,
        }
    }

    /// Records that entries up to `last` were sent.
    pub fn sent(&mut self, last: Index, bytes: usize) {
        match &mut self.flow {
            Flow::Probe { waiting } => *waiting = true,
            Flow::Replicate { inflight } => {
                if last >= self.next {
                    inflight.push_back(Inflight { last, bytes });
                    self.next = last + 1;
                }
            }
            Flow::Snapshot(_) => {}
        }
    }

    /// Records that the logs match up to `index`. Returns true if the match index advanced.
    pub(crate) fn acknowledge(&mut self, index: Index) -> bool {
        let advanced = index > self.matched;
        self.matched = self.matched.max(index);
        self.next = self.next.max(index + 1);
        if let Flow::Replicate { inflight } = &mut self.flow {
            while inflight.front().is_some_and(|sent| sent.last <= index) {
                inflight.pop_front();
            }
        }
        advanced
    }

    /// Allows another message after a heartbeat response has shown that the link works. The window may be full of
    /// messages that were sent to a crashed process and will never be acknowledged.
    pub(crate) fn unblock(&mut self, max_messages: usize, max_bytes: usize) {
        let is_full = !self.is_open(max_messages, max_bytes);
        match &mut self.flow {
            Flow::Probe { waiting } => *waiting = false,
            Flow::Replicate { inflight }
                if is_full
                    && (inflight.len() >= max_messages || !Bug::FullWindowKept.is_planted()) =>
            {
                inflight.pop_front();
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_responsive_follower_that_is_rejoining_holds_the_log() {
        let mut follower = Progress::new(1);
        follower.acknowledge(40);
        assert_eq!(follower.needs_log_after(), None);
        follower.is_rejoining = true;
        assert_eq!(follower.needs_log_after(), Some(40));
        follower.acknowledge(70);
        assert_eq!(follower.needs_log_after(), Some(70));
        follower.active = false;
        assert_eq!(follower.needs_log_after(), None);
    }

    #[test]
    fn a_window_full_of_lost_messages_reopens_at_either_limit() {
        let lost = |messages: u64, bytes: usize| {
            let mut follower = Progress::new(1);
            follower.replicate();
            for last in 1..=messages {
                assert!(follower.is_open(4, 1_000));
                follower.sent(last, bytes);
            }
            assert!(!follower.is_open(4, 1_000));
            follower.unblock(4, 1_000);
            follower.is_open(4, 1_000)
        };
        assert!(lost(4, 10));
        assert!(lost(2, 500));
    }
}
