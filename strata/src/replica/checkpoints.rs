//! Decides when to write checkpoints, capture snapshots for followers and install received snapshots, and what to do
//! when each completes.

use super::{CaptureBy, Effect, Replica, Retention};
use crate::api::{CheckpointStatus, InstallStatus};
use crate::bugs::Bug;
use crate::checkpoint::chain::{self, Mode, Plan};
use crate::checkpoint::{Captured, FileRef, Source};
use crate::log;
use crate::machine::Machine;
use crate::raft::{InvariantViolation, SnapshotChunk};
use crate::types::{Index, ServerId, SnapshotMeta, StateChecksum};
use std::collections::BTreeSet;

#[derive(Default)]
pub struct CheckpointState {
    /// The files to restart from, oldest first.
    chain: Vec<FileRef>,
    /// Whether a checkpoint is being written.
    pub writing: bool,
    /// Whether a checkpoint was requested, manually or in order to compact the log.
    pub requested: bool,
    /// Whether a complete snapshot is being verified and committed.
    installing: bool,
    last_index: Index,
    last_ms: u64,
    /// Bytes of commands since the last capture for a checkpoint.
    since_capture: u64,
    /// Bytes of commands that no checkpoint covers yet.
    pub backlog: u64,
    /// Index of the oldest restore point, as far as known.
    pub oldest: Index,
    /// Followers that are waiting for a snapshot.
    pub waiting_followers: BTreeSet<ServerId>,
    /// Numbers of the transfers for which a capture is held.
    held: Vec<u64>,
    /// Bytes received so far of the incoming snapshot.
    receiving_bytes: u64,
    receiving_base: Index,
    /// Whether the checkpoint that is due has been deferred.
    deferring: bool,
    pub status: InstallStatus,
    pub checkpoint: CheckpointStatus,
}

impl CheckpointState {
    pub fn new(chain: Vec<FileRef>) -> Self {
        let mut checkpointing = Self {
            last_index: chain.last().map_or(0, |file| file.meta.index),
            ..Self::default()
        };
        checkpointing.set_chain(chain);
        checkpointing
    }

    pub fn count(&mut self, bytes: u64) {
        self.since_capture += bytes;
        self.backlog += bytes;
    }

    pub fn received(&mut self, chunk: &SnapshotChunk) {
        let bytes = chunk.data.len() as u64;
        self.status.bytes_received += bytes;
        self.receiving_bytes += bytes;
        self.receiving_base = chunk.base;
    }

    /// Returns whether a capture of the state is held. Evicting pages would free no memory in that case.
    pub(crate) fn holds_captures(&self) -> bool {
        self.writing || self.installing || !self.held.is_empty()
    }

    fn record_start(&mut self, index: Index, now_ms: u64) {
        (self.last_index, self.last_ms, self.since_capture) = (index, now_ms, 0);
    }

    /// Replaces the checkpoint chain and updates the status.
    fn set_chain(&mut self, chain: Vec<FileRef>) {
        let checkpoint = &mut self.checkpoint;
        if let Some(tip) = chain.last() {
            checkpoint.index = tip.meta.index;
            checkpoint.bytes = tip.bytes;
        }
        checkpoint.chain = chain.iter().map(FileRef::describe).collect();
        checkpoint.chain_bytes = chain.iter().map(|file| file.bytes).sum();
        self.chain = chain;
    }
}

impl Replica {
    pub(super) fn begin_checkpoint_if_due(&mut self) {
        if self.lost.is_some() {
            return;
        }
        let applied = self.machine.applied();
        let trigger = self.config.checkpoint;
        let reached = |limit: Option<u64>, value: u64| limit.is_some_and(|limit| value >= limit);
        let checkpointing = &self.checkpointing;
        // Regardless of the triggers, the log must not grow to the point where writes are rejected.
        let behind = self.checkpoints_fall_behind() || self.memory_wants_checkpoint();
        let due = checkpointing.requested
            || behind
            || reached(trigger.entries, applied - checkpointing.last_index)
            || reached(trigger.bytes, checkpointing.since_capture)
            || reached(
                trigger.millis,
                self.now_ms.saturating_sub(checkpointing.last_ms),
            );
        if !due
            || checkpointing.writing
            || checkpointing.installing
            || self.machine.has_waiting()
            || self.raft.is_receiving()
            || applied <= checkpointing.checkpoint.index
        {
            return;
        }
        let Some(meta) = self.current_meta() else {
            return;
        };
        let (state, changed) = {
            let counters = self.machine.counters();
            (counters.bytes, counters.changed_bytes)
        };
        let may_wait =
            !self.checkpointing.requested && !behind && !self.checkpointing.chain.is_empty();
        if may_wait && !self.is_worth_writing(state, changed) {
            // The checkpoint would cost more than it saves. Let the log grow until it outweighs the changed pages.
            if !std::mem::replace(&mut self.checkpointing.deferring, true) {
                self.checkpointing.checkpoint.deferred += 1;
            }
            return;
        }
        let mut plan = chain::plan(self.config.mode, &self.checkpointing.chain, state, changed);
        let is_verified = self
            .checkpointing
            .chain
            .iter()
            .all(|file| file.proved.is_some());
        if self.config.memory.is_some() && !is_verified {
            // Evicted pages may only be backed by files that were verified by reading them back.
            plan = Plan::FULL;
        }
        // This is the state at exactly this index, because nothing is applied between the decision and the capture.
        let captured = match self.config.capture {
            CaptureBy::Cow | CaptureBy::Stop => Captured::state(self.machine.capture()),
            CaptureBy::DirtyFlush => {
                let pages = self.machine.capture_changed(plan.base);
                Captured {
                    root: StateChecksum(self.machine.counters().sum),
                    source: Source::Changed(pages),
                }
            }
        };
        if self.machine.corruption().is_some() {
            // A part loaded for the capture is corrupt. The next step deals with it.
            return;
        }
        self.checkpointing.requested = false;
        self.checkpointing.deferring = false;
        self.checkpointing.writing = true;
        self.checkpointing.record_start(applied, self.now_ms);
        self.checkpointing.checkpoint.bytes_changed += changed;
        self.machine.mark_captured();
        if Bug::TruncateBeforeManifest.is_planted() {
            self.effects.push(Effect::TruncateLog {
                first: applied + 1,
                covered: 0,
                oldest: 0,
            });
        }
        self.effects.push(Effect::WriteCheckpoint {
            meta,
            captured: Box::new(captured),
            plan,
            wait: self.config.capture == CaptureBy::Stop,
        });
    }

    /// Returns whether a checkpoint is worth its cost now: enough of the state has changed, or the log that it replaces
    /// is larger than the changes. Always true in full mode.
    fn is_worth_writing(&self, state_bytes: u64, changed_bytes: u64) -> bool {
        let checkpointing = &self.checkpointing;
        let entries = self.machine.applied() - checkpointing.last_index;
        let log_bytes = checkpointing.since_capture + entries * log::ENTRY_OVERHEAD;
        self.config.mode == Mode::Full
            || chain::worth_it(state_bytes, changed_bytes)
            || changed_bytes <= log_bytes
    }

    /// Returns the metadata for a capture of the current state, or `None` if the term of the last applied entry is
    /// unknown.
    pub(super) fn current_meta(&self) -> Option<SnapshotMeta> {
        let index = self.machine.applied();
        Some(SnapshotMeta {
            index,
            term: self.raft.term_at(index)?,
            members: if Bug::MembersNotInImage.is_planted() {
                crate::types::Membership::from_voters(self.config.raft.members.iter().copied())
            } else {
                self.raft.members_at(index)
            },
        })
    }

    pub(super) fn checkpoint_written(
        &mut self,
        meta: SnapshotMeta,
        file: Option<FileRef>,
        chain: Vec<FileRef>,
        millis: f64,
    ) {
        self.checkpointing.writing = false;
        self.checkpointing.set_chain(chain);
        self.checkpointing.backlog = self.checkpointing.since_capture;
        let checkpoint = &mut self.checkpointing.checkpoint;
        if let Some(file) = file {
            checkpoint.written += 1;
            checkpoint.bytes_written += file.bytes;
        }
        checkpoint.last_duration_ms = millis;
        // The log may be compacted only now that the checkpoint is durable.
        self.compact_log(meta);
    }

    pub(super) fn release_log(&mut self, worth: u64) {
        if self.lost.is_some() {
            return;
        }
        if self.machine.applied() > self.checkpointing.checkpoint.index {
            self.checkpointing.requested |= self.machine.counters().changed_bytes <= worth;
        } else {
            self.compact_log_to_newest_checkpoint();
        }
    }

    /// Compacts the log in case the server crashed between its last checkpoint and the compaction. Otherwise the next
    /// start would read those entries again.
    pub(super) fn compact_log_after_restart(&mut self) {
        // With an archive, it is not yet known which entries must be retained for it.
        if self.config.archive.is_none() {
            self.compact_log_to_newest_checkpoint();
        }
    }

    fn compact_log_to_newest_checkpoint(&mut self) {
        if let Some(tip) = self.checkpointing.chain.last() {
            self.compact_log(tip.meta.clone());
        }
    }

    fn compact_log(&mut self, meta: SnapshotMeta) {
        let index = meta.index;
        let compact_to = self.compaction_limit(index);
        self.raft.checkpointed(meta, compact_to);
        self.effects.push(Effect::TruncateLog {
            first: self.raft.first_index(),
            covered: index.min(self.archive_compaction_limit(index)),
            oldest: self.checkpointing.oldest,
        });
    }

    /// Returns the index up to which the log may be compacted, given a checkpoint at `index`.
    fn compaction_limit(&self, index: Index) -> Index {
        let policy = match self.config.retention {
            Retention::Discard => index,
            Retention::Trailing(entries) => index.saturating_sub(entries),
            Retention::KeepForFollowers(bytes) => {
                let min_matched = self.raft.matched_by_all().unwrap_or(0);
                min_matched
                    .max(self.raft.lowest_within(index, bytes))
                    .min(index)
            }
        };
        let policy = policy.min(self.archive_compaction_limit(index));
        match self.raft.needed_after_snapshots() {
            Some(needed) if needed < policy => {
                let pinned_limit = self.raft.lowest_within(policy, self.config.pinned_bytes);
                needed.max(pinned_limit).min(policy)
            }
            _ => policy,
        }
    }

    /// Offers snapshots to the followers that need one, once no deferred changes remain.
    pub(super) fn capture_for_followers(&mut self) {
        if self.checkpointing.waiting_followers.is_empty() || self.machine.has_waiting() {
            return;
        }
        for follower in std::mem::take(&mut self.checkpointing.waiting_followers) {
            self.capture_for(follower);
        }
    }

    /// Captures the current state and offers it to a follower.
    fn capture_for(&mut self, follower: ServerId) {
        let Some(mut meta) = self.current_meta() else {
            return;
        };
        if Bug::ImageNewerThanItsIndex.is_planted()
            && let Some(term) = self.raft.term_at(meta.index - 1)
        {
            (meta.index, meta.term) = (meta.index - 1, term);
        }
        if let Some(transfer) = self.raft.offer(follower, meta) {
            self.checkpointing.held.push(transfer);
            self.checkpointing.status.sent += 1;
            let capture = Box::new(self.machine.capture());
            self.effects.push(Effect::HoldCapture { transfer, capture });
        }
    }

    /// Releases the captures of transfers that have ended.
    pub(super) fn release_captures(&mut self) {
        if self.checkpointing.held.is_empty() {
            return;
        }
        let needed = self.raft.transfers();
        let held = self.checkpointing.held.len();
        self.checkpointing
            .held
            .retain(|held| needed.iter().any(|(number, _)| number == held));
        if self.checkpointing.held.len() < held {
            self.effects
                .push(Effect::KeepCaptures(self.checkpointing.held.clone()));
        }
    }

    pub(super) fn begin_install_if_complete(&mut self) {
        // Checkpoints and installs share one writer, so a checkpoint in progress finishes first.
        if self.checkpointing.installing || self.checkpointing.writing || self.machine.has_waiting()
        {
            return;
        }
        if let Some((meta, root)) = self.raft.installing().cloned() {
            self.checkpointing.installing = true;
            let is_intact = self.lost.is_none();
            let live = is_intact.then(|| Box::new(self.machine.capture()));
            let lineage = self.raft.snapshot_lineage();
            self.effects.push(Effect::Install {
                meta,
                root,
                live,
                lineage,
            });
        }
    }

    pub(super) fn snapshot_installed(
        &mut self,
        meta: SnapshotMeta,
        machine: Machine,
        chain: Vec<FileRef>,
    ) -> Result<(), InvariantViolation> {
        self.checkpointing.installing = false;
        if machine.applied() != meta.index {
            return Err(InvariantViolation(format!(
                "the snapshot at index {} has applied index {}",
                meta.index,
                machine.applied()
            )));
        }
        if meta.index > self.machine.applied() || Bug::StaleSnapshotInstalled.is_planted() {
            if Bug::ImageWithoutData.is_planted() {
                self.machine.skip(meta.index);
            } else {
                self.machine = machine;
            }
            self.lost = None;
            self.checkpointing.record_start(meta.index, self.now_ms);
            self.checkpointing.backlog = 0;
            self.respond_to_writes_in_snapshot()?;
        }
        let checkpointing = &mut self.checkpointing;
        let status = &mut checkpointing.status;
        status.installed += 1;
        status.installed_total += 1;
        status.installed_delta += u64::from(checkpointing.receiving_base > 0);
        status.last_bytes = std::mem::take(&mut checkpointing.receiving_bytes);
        status.last_full_bytes = self.machine.counters().bytes;
        status.last_base = checkpointing.receiving_base;
        checkpointing.set_chain(chain);
        self.raft.installed(meta);
        self.effects.push(Effect::TruncateLog {
            first: self.raft.first_index(),
            covered: 0,
            oldest: self.checkpointing.oldest,
        });
        Ok(())
    }

    pub(super) fn snapshot_rejected(&mut self) {
        self.checkpointing.installing = false;
        self.checkpointing.receiving_bytes = 0;
        self.raft.install_failed();
    }
}
