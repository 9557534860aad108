//! Decides what a shard's leader writes to the archive, and when. Each term starts afresh.
//!
//! A new leader first queries where the archive ends, then archives the log from there. If those entries are already
//! compacted, or the archive has no checkpoint yet, a checkpoint closes the gap. Pages track changes since any index,
//! so it can be incremental to whatever the archive has. Until it is written, nothing after the gap counts as archived.
//!
//! An unreachable archive never blocks the cluster. The log is retained for it up to a limit, and then compacted.
//!
//! A cluster with several shards is restored to a global snapshot. A log chunk ends at the snapshot's cut, and the next
//! chunk is named after the snapshot. Once that chunk exists, the archive has all of this shard's data for the
//! snapshot.

use super::Replica;
use super::snapshots::Snapshots;
use crate::api::ArchiveStatus;
use crate::archive::writer::{ArchiveOutcome, Lane, Position};
use crate::archive::{ArchiveReport, ArchiveRequest, ArchiveWork, Claim};
use crate::bugs::Bug;
use crate::raft::Role;
use crate::types::{ClusterId, Index, ShardId, Term};
use std::collections::VecDeque;

/// Settings for when a leader writes to the archive.
#[derive(Clone, Copy, Debug)]
pub struct ArchiveTrigger {
    pub every_ms: u64,
    pub checkpoint_every_ms: u64,
    /// Maximum bytes of log retained because they are not archived yet.
    pub backlog_bytes: u64,
}

/// Maximum size of one archived log chunk.
const MAX_CHUNK_BYTES: usize = 4 << 20;
/// How much recent log a follower retains, so that it can continue the archive if the leader fails before archiving it.
const FOLLOWER_RETENTION_MS: u64 = 10_000;
const MIN_BACKOFF_MS: u64 = 100;
const MAX_BACKOFF_MS: u64 = 5_000;
/// Maximum number of samples of the applied index.
const MAX_SAMPLES: usize = 4_096;

/// A replica's archiving state.
#[derive(Default)]
pub struct Archiving {
    /// The term in which this server is archiving. The other fields refer to this term.
    term: Term,
    /// `None` until this server starts archiving as the leader.
    stage: Option<Stage>,
    log: LaneState,
    checkpoints: LaneState,
    /// The next entry to archive.
    next: Index,
    /// Index of the newest checkpoint in the archive.
    tip: Index,
    /// Start of the contiguous archived log that ends before `next`.
    begin: Index,
    /// The last entry that can be restored.
    restorable_index: Index,
    /// The range of entries that were never archived, until a checkpoint records the gap.
    missing: Option<(Index, Index)>,
    /// Pairs of an applied index and the last local time at which it was current, newest last.
    samples: VecDeque<(Index, u64)>,
    /// The cluster ID, as reported by the first shard.
    pub cluster: Option<ClusterId>,
    /// The first checkpoint after which the archived log has no gaps, or 0 if there is none yet.
    gapless_from: Index,
    snapshots: Snapshots,
    status: ArchiveStatus,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Opening,
    Open,
    /// Archiving has stopped until this server becomes the leader of a later term.
    Stopped,
}

/// Scheduling and backoff state of one lane (log or checkpoints).
#[derive(Default)]
struct LaneState {
    in_progress: bool,
    due_ms: u64,
    failures: u32,
}

impl LaneState {
    fn may_begin(&self, now_ms: u64) -> bool {
        !self.in_progress && now_ms >= self.due_ms
    }

    fn failed(&mut self, now_ms: u64) {
        let pause = MIN_BACKOFF_MS << self.failures.min(10);
        self.due_ms = now_ms + pause.min(MAX_BACKOFF_MS);
        self.failures += 1;
    }
}

impl Archiving {
    fn lane_state(&mut self, lane: Lane) -> &mut LaneState {
        match lane {
            Lane::Log => &mut self.log,
            Lane::Checkpoints => &mut self.checkpoints,
        }
    }

    /// Records a sample of the applied index.
    fn record(&mut self, applied: Index, now_ms: u64) {
        let mut newest = self.samples.iter_mut().rev();
        match (newest.next(), newest.next()) {
            (Some((index, until)), _) if *index == applied => *until = now_ms,
            // Two samples with the same timestamp are enough.
            (Some((index, now)), Some((_, before))) if *now == now_ms && *before == now_ms => {
                *index = applied;
            }
            _ => self.samples.push_back((applied, now_ms)),
        }
        if self.samples.len() > MAX_SAMPLES {
            // Drop every second sample. The estimated apply times become coarser, but are never too late.
            let mut odd = false;
            self.samples.retain(|_| {
                odd = !odd;
                !odd
            });
        }
    }

    /// Returns the earliest time at which an entry after `index` may have been applied, or `None` if none has been.
    fn since(&self, index: Index) -> Option<u64> {
        let newest = self.samples.back()?;
        let known = self
            .samples
            .iter()
            .rev()
            .find(|(applied, _)| *applied <= index);
        (newest.0 > index).then(|| known.map_or(0, |(_, until)| *until))
    }

    /// Drops the samples before the last one that satisfies `is_expired`.
    fn forget(&mut self, is_expired: impl Fn(&(Index, u64)) -> bool) {
        while self.samples.get(1).is_some_and(&is_expired) {
            self.samples.pop_front();
        }
    }

    /// Recomputes the last index that can be restored from the archive.
    fn update_restorable(&mut self) {
        let is_contiguous = self.tip + 1 >= self.begin && self.tip > 0;
        let end = if is_contiguous { self.next - 1 } else { 0 };
        self.restorable_index = self.restorable_index.max(self.tip).max(end);
        let restorable_index = self.restorable_index;
        self.forget(|(applied, _)| *applied <= restorable_index);
    }

    fn open(&mut self, position: Position, applied: Index) {
        self.stage = Some(Stage::Open);
        self.tip = position.tip;
        self.restorable_index = position.end.0;
        self.next = position.end.0 + 1;
        self.begin = self.tip + 1;
        self.log = LaneState::default();
        self.checkpoints = LaneState::default();
        self.gapless_from = position.tip;
        if position.tip == 0 {
            // The first checkpoint holds everything before it.
            (self.next, self.begin) = (applied + 1, applied + 1);
        }
    }

    /// Records an archived checkpoint at `index`, which closes any earlier gap in the log.
    fn close_gap_at(&mut self, index: Index) {
        if self.gapless_from == 0 && index + 1 >= self.begin {
            self.gapless_from = index;
        }
        self.missing = self.missing.filter(|(_, last)| *last > index);
    }

    /// Clears earlier failures if nothing is waiting to be archived.
    fn clear_failures(&mut self, applied: Index) {
        if self.next > applied {
            self.log.failures = 0;
        }
        self.update_restorable();
        if self.log.failures + self.checkpoints.failures == 0 && self.stage != Some(Stage::Stopped)
        {
            self.status.error = None;
        }
    }

    fn stop(&mut self, why: String) {
        self.stage = Some(Stage::Stopped);
        self.status.error = Some(why);
    }
}

/// Returns whether this server's log can be a continuation of the archived log that ends at `end`. `known` is the local
/// term of that entry, or 0 or `None` if it is unknown, for example because it was compacted.
fn continues_archive(end: (Index, Term), known: Option<Term>, first: Index) -> bool {
    match known {
        Some(term) if term > 0 => term == end.1,
        _ => end.0 < first,
    }
}

impl Replica {
    /// Starts any archive work that is due. Called after each step.
    pub(super) fn archive(&mut self) {
        let Some(settings) = self.config.archive else {
            return;
        };
        let applied = self.machine.applied();
        self.archiving.record(applied, self.now_ms);
        let cut = self.machine.cut();
        self.archiving.snapshots.record(cut, self.now_ms);
        let (term, commit) = (self.raft.term(), self.raft.commit());
        let is_leader = self.raft.role() == Role::Leader && self.raft.term_at(commit) == Some(term);
        if !is_leader {
            self.archiving.stage = None;
            let retention_start_ms = self.now_ms.saturating_sub(FOLLOWER_RETENTION_MS);
            self.archiving
                .forget(|(_, until)| *until < retention_start_ms);
            return;
        }
        let Some(claim) = self.claim() else {
            return;
        };
        if self.archiving.term != term || self.archiving.stage.is_none() {
            self.archiving.term = term;
            self.archiving.stage = Some(Stage::Opening);
            self.archiving.checkpoints = LaneState::default();
        }
        match self.archiving.stage {
            Some(Stage::Opening) if self.archiving.checkpoints.may_begin(self.now_ms) => {
                self.submit(claim, ArchiveWork::Open);
            }
            Some(Stage::Open) => {
                self.archive_log(claim, applied, settings);
                self.archive_checkpoint(claim, applied, settings);
                // Request a global snapshot if the archive has none: the cluster may be idle and the next periodic one
                // far off.
                let Archiving {
                    snapshots,
                    next,
                    gapless_from,
                    ..
                } = &mut self.archiving;
                if self.config.shard.is_some()
                    && snapshots.should_request(*next, *gapless_from, self.now_ms)
                {
                    let after = self.machine.cut().snapshot;
                    self.effects.push(super::Effect::BeginSnapshot { after });
                }
            }
            _ => {}
        }
    }

    /// Returns the identity under which this leader archives, or `None` while the cluster has no ID.
    fn claim(&self) -> Option<Claim> {
        let cluster = match self.config.shard {
            Some(shard) if shard != ShardId(0) => self.archiving.cluster?,
            _ => {
                let cluster = self.members.cluster?;
                let applied_cluster = self.raft.members_at(self.machine.applied()).cluster;
                if applied_cluster != Some(cluster) {
                    return None;
                }
                cluster
            }
        };
        Some(Claim {
            cluster,
            lineage: self.raft.lineage(),
            server: self.raft.id(),
            term: self.raft.term(),
        })
    }

    fn submit(&mut self, claim: Claim, work: ArchiveWork) {
        self.archiving.lane_state(work.lane()).in_progress = true;
        let request = Box::new(ArchiveRequest { claim, work });
        self.effects.push(super::Effect::Archive(request));
    }

    fn archive_log(&mut self, claim: Claim, applied: Index, settings: ArchiveTrigger) {
        let archiving = &mut self.archiving;
        if archiving.snapshots.has_unarchived(archiving.next) && archiving.log.failures == 0 {
            archiving.log.due_ms = self.now_ms;
        }
        if archiving.next > applied || !archiving.log.may_begin(self.now_ms) {
            return;
        }
        let first = self.raft.first_index();
        if archiving.next < first {
            let gap = (archiving.next, applied);
            if Bug::LogGapUnnoticed.is_planted() {
                archiving.next = first;
            } else {
                // Entries were compacted before they were archived. Later ones count once a checkpoint has closed the
                // gap.
                let before = archiving.missing.map_or(gap.0, |(first, _)| first);
                archiving.status.gaps += u64::from(archiving.missing.is_none());
                archiving.missing = Some((before, gap.1));
                (archiving.next, archiving.begin) = (applied + 1, applied + 1);
                archiving.gapless_from = 0;
                archiving.checkpoints.due_ms = self.now_ms;
                if archiving.tip >= applied {
                    // An archived checkpoint already covers the gap, and there may be no more writes to trigger
                    // another.
                    archiving.close_gap_at(archiving.tip);
                    archiving.clear_failures(applied);
                }
                return;
            }
        }
        let snapshot = archiving.snapshots.before(archiving.next);
        let snapshot = snapshot.map_or(0, |(cut, _)| cut.snapshot);
        let until = applied.min(archiving.snapshots.end_of_chunk(archiving.next));
        let entries = self.raft.entries(archiving.next, until, MAX_CHUNK_BYTES);
        let last = entries.last().map_or(applied, |entry| entry.index);
        // If there is a backlog, archive the next chunk without delay.
        archiving.log.due_ms = if last < applied {
            self.now_ms
        } else {
            self.now_ms + settings.every_ms
        };
        self.submit(claim, ArchiveWork::Log { entries, snapshot });
    }

    fn archive_checkpoint(&mut self, claim: Claim, applied: Index, settings: ArchiveTrigger) {
        let archiving = &self.archiving;
        // A checkpoint before the start of the archived log would not connect to it.
        let connects_to_log = applied + 1 >= archiving.begin;
        if !archiving.checkpoints.may_begin(self.now_ms)
            || applied <= archiving.tip
            || !connects_to_log
        {
            return;
        }
        if self.machine.has_waiting() {
            return;
        }
        let Some(meta) = self.current_meta() else {
            return;
        };
        self.archiving.checkpoints.due_ms = self.now_ms + settings.checkpoint_every_ms;
        let missing = self.archiving.missing;
        let capture = Box::new(self.machine.capture());
        self.submit(
            claim,
            ArchiveWork::Checkpoint {
                meta,
                capture,
                missing,
            },
        );
    }

    pub(super) fn archived(&mut self, report: ArchiveReport) {
        let ArchiveReport {
            term,
            lane,
            outcome,
        } = report;
        let now_ms = self.now_ms;
        let archiving = &mut self.archiving;
        if term != archiving.term || archiving.stage.is_none() {
            return;
        }
        archiving.lane_state(lane).in_progress = false;
        match outcome {
            ArchiveOutcome::Failed(why) => {
                archiving.lane_state(lane).failed(now_ms);
                archiving.status.failures += 1;
                archiving.status.error = Some(why);
                return;
            }
            ArchiveOutcome::Superseded(why) => return archiving.stop(why),
            ArchiveOutcome::Opened(position) => {
                let (end, end_term) = position.end;
                // If the archive ends with an entry that this cluster does not have, it belongs to a different history.
                if !continues_archive(
                    position.end,
                    self.raft.term_at(end),
                    self.raft.first_index(),
                ) {
                    return archiving.stop(format!(
                        "the archive holds entry {end} of term {end_term}, which this cluster does not have"
                    ));
                }
                archiving.open(position, self.machine.applied());
            }
            ArchiveOutcome::Logged { first, last, bytes } => {
                archiving.next = archiving.next.max(last + 1);
                archiving.snapshots.archived(first, archiving.gapless_from);
                archiving.status.log_bytes += bytes;
            }
            ArchiveOutcome::Checkpointed {
                index,
                bytes,
                page_bytes,
            } => {
                archiving.tip = archiving.tip.max(index);
                archiving.close_gap_at(index);
                let status = &mut archiving.status;
                status.checkpoints += 1;
                status.checkpoint_bytes += bytes;
                status.page_bytes += page_bytes;
            }
        }
        archiving.lane_state(lane).failures = 0;
        archiving.clear_failures(self.machine.applied());
    }

    /// Returns how far the archive allows the log to be compacted, given a checkpoint at `index`.
    pub(super) fn archive_compaction_limit(&self, index: Index) -> Index {
        let Some(settings) = self.config.archive else {
            return index;
        };
        let archiving = &self.archiving;
        let archived_index = match archiving.stage {
            Some(Stage::Open) => archiving.next - 1,
            // This server may become the leader and have to continue the archive.
            None => archiving
                .samples
                .front()
                .map_or(index, |(applied, _)| *applied),
            Some(Stage::Opening) => 0,
            Some(Stage::Stopped) => index,
        };
        let backlog_limit = self.raft.lowest_within(index, settings.backlog_bytes);
        archived_index.max(backlog_limit).min(index)
    }

    pub(super) fn archive_status(&self) -> ArchiveStatus {
        let archiving = &self.archiving;
        if self.config.archive.is_none() {
            return ArchiveStatus::default();
        }
        let failing = archiving.log.failures + archiving.checkpoints.failures > 0;
        let state = match archiving.stage {
            None => "standby",
            Some(Stage::Opening) if !failing => "opening",
            Some(Stage::Open) if !failing => "archiving",
            Some(Stage::Stopped) => "stopped",
            Some(_) => "failing",
        };
        let mut status = ArchiveStatus {
            state: state.into(),
            ..archiving.status.clone()
        };
        if archiving.stage.is_some() {
            status.index = archiving.restorable_index;
            status.checkpoint = archiving.tip;
            status.lag_entries = self
                .machine
                .applied()
                .saturating_sub(archiving.restorable_index);
            let since = archiving.since(archiving.restorable_index);
            status.lag_ms = since.map_or(0, |since| self.now_ms.saturating_sub(since));
            status.missing = archiving.missing;
        }
        if archiving.stage.is_some() && self.config.shard.is_some() {
            // All shards are restored to the same global snapshot.
            let (cut, passed_ms) = archiving.snapshots.newest_archived();
            status.snapshot = cut.snapshot;
            status.index = cut.index;
            // The snapshot's marker entry does not count as lost data.
            let after = self.machine.applied().saturating_sub(cut.index);
            status.lag_entries = after.saturating_sub(u64::from(cut.snapshot > 0));
            status.lag_ms = match status.lag_entries {
                0 => 0,
                _ => self.now_ms.saturating_sub(passed_ms),
            };
        }
        status
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_archive_continues_only_from_an_entry_of_this_log() {
        assert!(continues_archive((61, 7), Some(7), 40));
        assert!(
            !continues_archive((61, 7), Some(8), 40),
            "another entry is there"
        );
        assert!(!continues_archive((61, 7), None, 40), "the log ends before");
        // The log starts right after that entry, or later.
        assert!(continues_archive((61, 7), Some(0), 62) && continues_archive((61, 7), None, 80));
        assert!(continues_archive((0, 0), Some(0), 1), "nothing is archived");
    }
}
