//! Tracks the global snapshots that a shard has passed (whose marker it has applied), and which of them are archived.

use crate::machine::Cut;
use crate::types::Index;
use std::collections::VecDeque;

/// Maximum number of global snapshots to remember.
const MAX_TRACKED: usize = 1_024;
/// Minimum interval between requests for a global snapshot.
const REQUEST_INTERVAL_MS: u64 = 5_000;

#[derive(Default)]
pub struct Snapshots {
    /// Each snapshot's cut and the time at which this server passed it, newest last.
    passed: VecDeque<(Cut, u64)>,
    /// The newest snapshot for which the archive has all of this shard's data.
    archived: Option<(Cut, u64)>,
    /// The earliest time of the next request.
    next_request_ms: u64,
}

impl Snapshots {
    /// Records the newest snapshot that the shard has passed.
    pub fn record(&mut self, cut: Cut, now_ms: u64) {
        let newest = self.passed.back().map_or(0, |(cut, _)| cut.snapshot);
        if cut.snapshot > newest {
            self.passed.push_back((cut, now_ms));
            if self.passed.len() > MAX_TRACKED {
                self.passed.pop_front();
            }
        }
    }

    /// Returns whether the newest snapshot is not archived yet, given that `next` is the first unarchived entry. It is
    /// the state to restore if all servers are lost.
    pub(crate) fn has_unarchived(&self, next: Index) -> bool {
        let newest = self.passed.back();
        newest.is_some_and(|(cut, _)| next <= cut.index + 1)
    }

    /// Returns whether to request a new snapshot because none is known to be restorable. That happens if this shard's
    /// gapless archive (from `gapless_from`) starts after the newest snapshot, or if another leader archived that
    /// snapshot.
    pub(crate) fn should_request(&mut self, next: Index, gapless_from: Index, now_ms: u64) -> bool {
        let newest = self.passed.back().map(|(cut, _)| *cut);
        let known = self.archived.map(|(cut, _)| cut);
        let none_restorable =
            gapless_from > 0 && !self.has_unarchived(next) && (known.is_none() || known != newest);
        let should_request = none_restorable && now_ms >= self.next_request_ms;
        if should_request {
            self.next_request_ms = now_ms + REQUEST_INTERVAL_MS;
        }
        should_request
    }

    /// Returns the snapshot whose cut is immediately before `entry`.
    pub fn before(&self, entry: Index) -> Option<(Cut, u64)> {
        let mut passed = self.passed.iter().rev();
        passed.find(|(cut, _)| cut.index + 1 == entry).copied()
    }

    /// Returns the last index that a log chunk starting at `first` may contain.
    pub(crate) fn end_of_chunk(&self, first: Index) -> Index {
        let mut passed = self.passed.iter();
        passed
            .find(|(cut, _)| cut.index >= first)
            .map_or(Index::MAX, |(cut, _)| cut.index)
    }

    /// Records that the archive has the chunk starting at `first`, and everything from `gapless_from` up to that chunk.
    pub fn archived(&mut self, first: Index, gapless_from: Index) {
        let is_gapless = |(cut, _): &(Cut, u64)| (1..=cut.index).contains(&gapless_from);
        self.archived = self.before(first).filter(is_gapless).or(self.archived);
    }

    /// Returns this shard's newest restorable snapshot and when this server passed it. The snapshot number is 0 if none
    /// is known.
    pub(crate) fn newest_archived(&self) -> (Cut, u64) {
        self.archived.unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_snapshot_is_requested_when_the_archive_can_restore_none() {
        let cut = |snapshot, index| Cut { index, snapshot };
        let mut snapshots = Snapshots::default();
        assert!(
            !snapshots.should_request(1, 0, 0),
            "the archive has nothing yet"
        );
        assert!(snapshots.should_request(6, 5, 10), "there was none");
        assert!(
            !snapshots.should_request(6, 5, 10 + REQUEST_INTERVAL_MS - 1),
            "not at once"
        );

        // The archive has the shard only from entry 8, so this snapshot cannot be restored.
        snapshots.record(cut(1, 6), 20);
        snapshots.archived(7, 8);
        assert_eq!(snapshots.newest_archived().0, Cut::default());
        assert!(snapshots.should_request(9, 8, 10 + REQUEST_INTERVAL_MS));

        snapshots.record(cut(2, 10), 30);
        assert!(
            !snapshots.should_request(11, 8, 1 << 20),
            "it is to be archived next"
        );
        snapshots.archived(11, 8);
        assert_eq!(snapshots.newest_archived(), (cut(2, 10), 30));
        assert!(
            !snapshots.should_request(12, 8, 1 << 20),
            "nothing is missing"
        );

        // Another leader has archived the newest snapshot.
        snapshots.record(cut(3, 20), 40);
        assert!(snapshots.should_request(22, 8, 1 << 20));
    }
}
