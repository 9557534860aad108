//! InstallSnapshot (Raft, section 7), with full and delta snapshots.
//!
//! A leader that has compacted the entries that a follower needs offers a snapshot of its current state. The follower
//! responds with the checkpoint that can serve as a base, and with what it received in earlier, interrupted transfers.
//! The leader sends the pages that differ in key order, pipelined within a window and a rate limit. It retains the log
//! after the snapshot until the follower has caught up with the entries that were written during the transfer.
//!
//! Transfers are resumable. A broken connection, a slow follower and a new leader with a later state all lead to
//! another offer, and the response to it says where to resume. A follower that no longer needs the snapshot responds
//! with its commit index, and the leader returns to log replication.

use super::lost::NOT_OFFERED;
use super::{Flow, InvariantViolation, Message, Progress, Raft, Role, TransferResult};
use crate::bugs::Bug;
use crate::types::{Index, Lineage, ServerId, SnapshotMeta, StateChecksum};
use std::collections::VecDeque;

/// Heartbeats without progress after which the offer is made again.
const OFFER_RETRY_HEARTBEATS: u32 = 4;
/// Heartbeats without progress after which the transfer is abandoned. The follower's next response starts a new one.
const ABANDON_HEARTBEATS: u32 = 200;
/// Maximum number of key ranges remembered from earlier transfers.
const MAX_HAVE: usize = 64;

/// A request to read the next snapshot chunk for a follower.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChunkRequest {
    pub to: ServerId,
    pub transfer: u64,
    pub base: Index,
    pub have: Vec<(Vec<u8>, Index)>,
    pub from: Vec<u8>,
    pub bytes: usize,
}

/// The pages read for a [`ChunkRequest`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChunkData {
    pub data: Vec<u8>,
    pub reached: Option<Vec<u8>>,
    pub root: StateChecksum,
}

/// A snapshot chunk received from the leader. It holds pages of the state at `meta` that changed since `base`, or since
/// the state that the receiver reported.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotChunk {
    pub meta: SnapshotMeta,
    pub base: Index,
    /// The snapshot is complete up to this key, or entirely if `None`.
    pub reached: Option<Vec<u8>>,
    pub data: Vec<u8>,
}

/// Snapshot traffic sent since startup.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TransferStats {
    pub begun: u64,
    pub bytes: u64,
    /// The part of `bytes` that was retransmitted.
    pub resent: u64,
}

/// The leader's snapshot state that is shared by all followers.
#[derive(Clone, Debug, Default)]
pub struct Sending {
    last: u64,
    /// Bytes that may be sent now.
    tokens: u64,
    pub stats: TransferStats,
}

impl Sending {
    fn begin(&mut self) -> Box<SnapshotFlow> {
        self.last += 1;
        self.stats.begun += 1;
        Box::new(SnapshotFlow {
            number: self.last,
            ..SnapshotFlow::default()
        })
    }
}

/// A snapshot transfer to one follower.
#[derive(Clone, Debug, Default)]
pub struct SnapshotFlow {
    number: u64,
    /// `None` until the state was captured.
    meta: Option<SnapshotMeta>,
    base: Index,
    have: Vec<(Vec<u8>, Index)>,
    /// Whether the follower has accepted the offer.
    accepted: bool,
    /// The key at which reading continues, or `None` once everything has been read.
    next: Option<Vec<u8>>,
    reading: bool,
    /// The follower has acknowledged everything up to this key.
    reached: Vec<u8>,
    /// End key and size of each unacknowledged chunk.
    inflight: VecDeque<(Option<Vec<u8>>, usize)>,
    /// Whether sending has already been rewound to `reached`. It is rewound only once for each loss.
    rewound: bool,
    idle_heartbeats: u32,
}

impl SnapshotFlow {
    /// Describes the transfer, for reports.
    pub fn describe(&self) -> String {
        format!(
            "snapshot {} of {:?} since {}, {} chunks in flight, idle {}",
            self.number,
            self.meta.as_ref().map(|meta| meta.index),
            self.base,
            self.inflight.len(),
            self.idle_heartbeats
        )
    }

    /// Returns the index of the snapshot, once the state was captured.
    pub(super) fn index(&self) -> Option<Index> {
        self.meta.as_ref().map(|meta| meta.index)
    }

    fn inflight_bytes(&self) -> usize {
        self.inflight.iter().map(|(_, bytes)| bytes).sum()
    }
}

/// The follower's side of a snapshot transfer.
#[derive(Clone, Debug, Default)]
pub struct Receiving {
    /// Sender, number and metadata of the current transfer.
    current: Option<(ServerId, u64, SnapshotMeta)>,
    base: Index,
    /// Lineage of the leader that made the offer.
    lineage: Lineage,
    /// Key ranges already received, in order, each as its end key and the index of its state.
    have: Vec<(Vec<u8>, Index)>,
    /// The key up to which chunks of the current transfer have arrived in order.
    received_key: Vec<u8>,
    /// The snapshot's checksum, set once all chunks have arrived.
    final_checksum: Option<StateChecksum>,
    /// Set after a delta snapshot failed verification, so that a full one is requested.
    needs_full_snapshot: bool,
    /// Set when the complete snapshot is staged and about to replace the state.
    pub installing: Option<(SnapshotMeta, StateChecksum)>,
}

impl Receiving {
    /// Discards the received data if its base is no longer the newest checkpoint.
    pub(crate) fn rebase(&mut self, newest: Index) {
        if self.installing.is_none() && self.base != newest {
            *self = Self {
                needs_full_snapshot: self.needs_full_snapshot,
                ..Self::default()
            };
        }
    }

    /// Returns whether a snapshot has arrived completely but is not installed yet.
    pub(crate) fn is_complete(&self) -> bool {
        self.final_checksum.is_some() || self.installing.is_some()
    }

    /// Records that the state at `target` has been received up to `key`.
    fn record_received(&mut self, key: &[u8], target: Index) {
        self.have.retain(|(end, _)| end.as_slice() > key);
        self.have.insert(0, (key.to_vec(), target));
        self.have.truncate(MAX_HAVE);
    }
}

impl Raft {
    pub(super) fn begin_transfer(&mut self, to: ServerId) {
        let Some(follower) = self.progress.get_mut(&to) else {
            return;
        };
        let purged =
            Bug::PurgedLeaderSendsNoSnapshot.is_planted() && self.log.first() > self.log.last();
        if self.log.applied == 0 || !follower.active || self.lost.is_some() || purged {
            // There is nothing to send, or the follower is inactive. Its next response triggers a retry.
            follower.flow = Flow::Probe { waiting: true };
            return;
        }
        follower.snapshot_flow = None;
        follower.flow = Flow::Snapshot(self.sending.begin());
        self.ready.offers.push(to);
    }

    /// Starts a snapshot transfer to a follower that keeps replicating the log in the meantime.
    pub(super) fn begin_repair_snapshot(&mut self, to: ServerId) {
        if let Some(follower) = self.progress.get_mut(&to) {
            follower.snapshot_flow = Some(self.sending.begin());
            self.ready.offers.push(to);
        }
    }

    fn snapshot_to(&mut self, to: ServerId) -> Option<&mut SnapshotFlow> {
        let follower = self.progress.get_mut(&to)?;
        match &mut follower.flow {
            Flow::Snapshot(transfer) => Some(transfer),
            _ => follower.snapshot_flow.as_deref_mut(),
        }
    }

    /// Abandons the snapshot transfer to a follower.
    fn end_snapshot(&mut self, to: ServerId) {
        if let Some(follower) = self.progress.get_mut(&to) {
            follower.end_snapshot();
        }
    }

    /// Offers a follower the state captured at `meta`. Returns the transfer number.
    pub fn offer(&mut self, to: ServerId, meta: SnapshotMeta) -> Option<u64> {
        let transfer = self
            .snapshot_to(to)
            .filter(|transfer| transfer.meta.is_none())?;
        transfer.meta = Some(meta);
        transfer.idle_heartbeats = 0;
        let number = transfer.number;
        self.send_offer(to);
        Some(number)
    }

    fn send_offer(&mut self, to: ServerId) {
        let (term, lineage, delta) = (self.term, self.lineage, self.config.transfer.delta);
        if let Some(transfer) = self.snapshot_to(to)
            && let Some(meta) = transfer.meta.clone()
        {
            let offer = Message::Offer {
                term,
                transfer: transfer.number,
                meta,
                lineage,
                delta,
            };
            self.send(to, offer);
        }
    }

    /// The transfers whose captures are still needed, and the index of each.
    pub fn transfers(&self) -> Vec<(u64, Index)> {
        let flows = self.progress.values().filter_map(Progress::snapshot_flow);
        let offered = flows.filter_map(|flow| Some((flow.number, flow.index()?)));
        offered.collect()
    }

    /// Returns the lowest index after which a follower needs the log to complete its snapshot.
    pub(crate) fn needed_after_snapshots(&self) -> Option<Index> {
        let needed = self.progress.values().filter_map(Progress::needs_log_after);
        needed.min()
    }

    pub fn transfer_stats(&self) -> TransferStats {
        self.sending.stats
    }

    /// Repeats the offers of stalled transfers. Called on every heartbeat.
    pub(super) fn resume_transfers(&mut self) {
        let followers: Vec<ServerId> = self.progress.keys().copied().collect();
        for peer in followers {
            let Some(transfer) = self.snapshot_to(peer) else {
                continue;
            };
            transfer.idle_heartbeats += 1;
            let idle_heartbeats = transfer.idle_heartbeats;
            if Bug::OfferNeverRepeated.is_planted() {
                continue;
            }
            if idle_heartbeats.is_multiple_of(OFFER_RETRY_HEARTBEATS) {
                self.send_offer(peer);
            }
            if idle_heartbeats >= ABANDON_HEARTBEATS {
                self.end_snapshot(peer);
            }
        }
    }

    /// Refills the rate limiter and resumes the transfers. Called on every tick.
    pub(super) fn refill_transfers(&mut self) {
        if let Some(rate) = self.config.transfer.bytes_per_tick {
            let max_tokens = rate.max(self.config.transfer.chunk_bytes as u64);
            self.sending.tokens = (self.sending.tokens + rate).min(max_tokens);
            let followers: Vec<ServerId> = self.progress.keys().copied().collect();
            for peer in followers {
                self.read_next_chunk(peer);
            }
        }
    }

    /// Requests the next chunk for a follower, if the window and the rate limit allow it.
    fn read_next_chunk(&mut self, to: ServerId) {
        let limits = self.config.transfer;
        if limits.bytes_per_tick.is_some() && self.sending.tokens == 0 {
            return;
        }
        let Some(transfer) = self.snapshot_to(to) else {
            return;
        };
        let Some(next) = transfer.next.clone() else {
            return;
        };
        if !transfer.accepted
            || transfer.reading
            || transfer.inflight_bytes() >= limits.window_bytes
        {
            return;
        }
        transfer.reading = true;
        let request = ChunkRequest {
            to,
            transfer: transfer.number,
            base: transfer.base,
            have: transfer.have.clone(),
            from: next,
            bytes: limits.chunk_bytes,
        };
        self.ready.chunks.push(request);
    }

    /// Reports the result of a chunk read. `None` means that the capture was released.
    pub fn chunk_read(&mut self, request: &ChunkRequest, read: Option<ChunkData>) {
        let term = self.term;
        let Some(transfer) = self.snapshot_to(request.to) else {
            return;
        };
        if transfer.number != request.transfer || !transfer.reading {
            return;
        }
        transfer.reading = false;
        let current = transfer.next.as_ref() == Some(&request.from)
            && (transfer.base, &transfer.have) == (request.base, &request.have);
        match read {
            Some(read) if current => {
                let bytes = read.data.len();
                transfer.next = read.reached.clone();
                transfer.inflight.push_back((read.reached.clone(), bytes));
                let chunk = Message::Chunk {
                    term,
                    transfer: transfer.number,
                    base: transfer.base,
                    from: request.from.clone(),
                    reached: read.reached,
                    root: read.root,
                    data: read.data,
                };
                self.sending.stats.bytes += bytes as u64;
                self.sending.tokens = self.sending.tokens.saturating_sub(bytes as u64);
                self.ready.send.push((request.to, chunk));
            }
            Some(_) => {}
            None => return self.end_snapshot(request.to),
        }
        self.read_next_chunk(request.to);
    }

    pub(super) fn receive_transfer_reply(
        &mut self,
        from: ServerId,
        number: u64,
        result: TransferResult,
    ) -> Result<(), InvariantViolation> {
        let last = self.log.last();
        let Some(follower) = self.progress.get_mut(&from) else {
            return Ok(());
        };
        follower.active = true;
        if let TransferResult::Have { commit } = result {
            if commit > last {
                return Err(InvariantViolation(format!(
                    "{from} has committed {commit}, this leader's last is {last}"
                )));
            }
            if follower.snapshot_flow.take().is_some()
                || !matches!(follower.flow, Flow::Snapshot(_))
            {
                return Ok(());
            }
            // The follower's committed entries match this log.
            follower.acknowledge(commit);
            follower.is_rejoining = true;
            follower.probe();
            self.advance_commit()?;
            self.send_entries(from);
            return Ok(());
        }
        if number == NOT_OFFERED
            && let TransferResult::Want { base, .. } = result
        {
            return self.receive_snapshot_request(from, base);
        }
        let Some(transfer) = self
            .snapshot_to(from)
            .filter(|snapshot_flow| snapshot_flow.number == number)
        else {
            return Ok(());
        };
        let mut resent = 0;
        match result {
            TransferResult::Want { base, have } => {
                let target = transfer.meta.as_ref().map_or(0, |meta| meta.index);
                // Resume an interrupted transfer of the same state.
                let reached = received_up_to(&have, target);
                if base > target {
                    // The follower is ahead of this capture, so take a new one.
                    self.end_snapshot(from);
                    return Ok(());
                }
                // Detect a duplicated response. A response to a repeated offer only comes after the transfer has been
                // idle.
                let is_duplicate = transfer.accepted
                    && transfer.idle_heartbeats < OFFER_RETRY_HEARTBEATS
                    && (transfer.base, &transfer.reached) == (base, &reached);
                if !is_duplicate {
                    resent = transfer.inflight_bytes();
                    transfer.inflight.clear();
                    transfer.accepted = true;
                    transfer.base = base;
                    transfer.have = have;
                    transfer.next = Some(reached.clone());
                    transfer.reached = reached;
                    transfer.rewound = resent > 0;
                    transfer.idle_heartbeats = 0;
                }
            }
            TransferResult::Reached { key: None } => {
                transfer.inflight.clear();
                transfer.next = None;
                transfer.idle_heartbeats = 0;
            }
            TransferResult::Reached { key: Some(key) } => {
                let known = transfer
                    .inflight
                    .iter()
                    .position(|(end, _)| end.as_ref() == Some(&key));
                if let Some(at) = known {
                    transfer.inflight.drain(..=at);
                    transfer.reached = key;
                    transfer.rewound = false;
                    transfer.idle_heartbeats = 0;
                } else if key == transfer.reached && !transfer.rewound && transfer.accepted {
                    // A chunk was lost. Every later chunk triggers this response, so rewind only once.
                    resent = transfer.inflight_bytes();
                    transfer.inflight.clear();
                    transfer.next = Some(key);
                    transfer.rewound = true;
                }
            }
            TransferResult::Have { .. } => {}
        }
        self.sending.stats.resent += resent as u64;
        self.read_next_chunk(from);
        Ok(())
    }

    fn transfer_reply(&self, transfer: u64, result: TransferResult) -> Message {
        Message::TransferReply {
            term: self.term,
            transfer,
            result,
        }
    }

    pub(super) fn reply_transfer(&mut self, to: ServerId, transfer: u64, result: TransferResult) {
        let reply = self.transfer_reply(transfer, result);
        self.send(to, reply);
    }

    fn send_have_when_durable(&mut self, to: ServerId, transfer: u64) {
        let commit = self.log.commit;
        let reply = self.transfer_reply(transfer, TransferResult::Have { commit });
        self.send_when_durable(to, reply);
    }

    pub(super) fn receive_offer(
        &mut self,
        from: ServerId,
        transfer: u64,
        meta: SnapshotMeta,
        lineage: Lineage,
        delta: bool,
    ) {
        if !self.needs_snapshot(meta.index) {
            self.send_have_when_durable(from, transfer);
            return;
        }
        self.record_snapshot_progress();
        let receiving = &mut self.receiving;
        if receiving.is_complete() {
            self.reply_transfer(from, transfer, TransferResult::Reached { key: None });
            return;
        }
        let index = self.snapshot.index;
        // The usable ranges of the checkpoint, or `None` if it cannot serve as a base.
        let intact_ranges = match &self.lost {
            Some(lost) => lost.intact_ranges(index),
            None => Some(Vec::new()),
        };
        let intact_ranges = intact_ranges
            .filter(|_| delta && lineage == self.lineage && !receiving.needs_full_snapshot);
        let base = intact_ranges.as_ref().map_or(0, |_| index);
        let base_changed = receiving.base != base || receiving.lineage != lineage;
        if base_changed || receiving.have.iter().any(|(_, at)| *at > meta.index) {
            // The data received so far has a different base or is newer than this leader's snapshot.
            receiving.have.clear();
        }
        receiving.base = base;
        receiving.lineage = lineage;
        if receiving.have.is_empty() {
            receiving.have = intact_ranges.unwrap_or_default();
        }
        receiving.received_key = received_up_to(&receiving.have, meta.index);
        receiving.current = Some((from, transfer, meta));
        let have = receiving.have.clone();
        self.reply_transfer(from, transfer, TransferResult::Want { base, have });
    }

    pub(super) fn receive_chunk(
        &mut self,
        from: ServerId,
        transfer: u64,
        base: Index,
        start: &[u8],
        root: StateChecksum,
        (reached, data): (Option<Vec<u8>>, Vec<u8>),
    ) {
        let receiving = &mut self.receiving;
        let Some((leader, number, meta)) = &receiving.current else {
            return;
        };
        if (*leader, *number, receiving.base) != (from, transfer, base) || receiving.is_complete() {
            return;
        }
        if start != receiving.received_key {
            // The chunk is a duplicate, or an earlier one is missing.
            let key = Some(received_up_to(&receiving.have, meta.index));
            self.reply_transfer(from, transfer, TransferResult::Reached { key });
            return;
        }
        let chunk = SnapshotChunk {
            meta: meta.clone(),
            base,
            reached: reached.clone(),
            data,
        };
        match reached {
            Some(reached) => receiving.received_key = reached,
            None => receiving.final_checksum = Some(root),
        }
        self.record_snapshot_progress();
        self.ready.stage.push(chunk);
    }

    /// Reports that a chunk was stored. After the last one, the caller installs the snapshot and calls
    /// [`Raft::installed`] or [`Raft::install_failed`].
    pub fn staged(&mut self, target: Index, base: Index, reached: Option<Vec<u8>>) {
        let Some((from, transfer, meta)) = self.receiving.current.clone() else {
            return;
        };
        if meta.index != target || self.receiving.base != base {
            return;
        }
        let is_needed = self.needs_snapshot(meta.index);
        let receiving = &mut self.receiving;
        match &reached {
            Some(key) => receiving.record_received(key, target),
            None => {
                if let Some(root) = receiving.final_checksum
                    && is_needed
                {
                    receiving.installing = Some((meta, root));
                }
            }
        }
        self.reply_transfer(from, transfer, TransferResult::Reached { key: reached });
    }

    /// Returns whether a snapshot is being received. Taking a local checkpoint would invalidate its base.
    pub(crate) fn is_receiving(&self) -> bool {
        self.receiving.current.is_some()
    }

    /// Returns the complete snapshot that is waiting to replace the state, if any.
    pub fn installing(&self) -> Option<&(SnapshotMeta, StateChecksum)> {
        self.receiving.installing.as_ref()
    }

    /// Returns the lineage that this server will have once the snapshot is installed.
    pub(crate) fn snapshot_lineage(&self) -> Lineage {
        let offered = self.receiving.lineage;
        if offered.is_restored() && !Bug::LineageNotTakenOver.is_planted() {
            offered
        } else {
            self.lineage
        }
    }

    /// Abandons an incoming snapshot because the leader has returned to log replication.
    pub(super) fn stop_receiving(&mut self) {
        let can_abandon = self.receiving.installing.is_none() && self.lost.is_none();
        if can_abandon && self.receiving.current.is_some() {
            self.receiving = Receiving::default();
        }
    }

    /// Reports that the snapshot is now this server's durable state.
    pub fn installed(&mut self, meta: SnapshotMeta) {
        self.lineage = self.snapshot_lineage();
        let received = std::mem::take(&mut self.receiving);
        let transfer = received.current.map_or(0, |(_, number, _)| number);
        let stale = Bug::StaleSnapshotInstalled.is_planted() && self.lost.is_none();
        if meta.index > self.log.commit || stale {
            self.unsaved.retain(|entry| entry.index > meta.index);
            let log_matches = self.log.term(meta.index) == Some(meta.term);
            self.log.restore(meta.index, meta.term);
            self.configs
                .restore(meta.index, meta.members.clone(), self.log.last());
            if !log_matches {
                self.unsaved.clear();
            }
            let unsaved = self.unsaved.first();
            let saved = unsaved.map_or(self.log.last(), |first| first.index - 1);
            if saved <= meta.index {
                // The stored log may end before the snapshot, so restart it there. A stored log that extends past the
                // snapshot must be kept.
                self.unsaved_mark = Some((meta.index, meta.term));
            }
        }
        self.resume_after_snapshot(meta.index);
        if meta.index > self.snapshot.index {
            self.snapshot = meta;
        }
        if let Some(leader) = self.leader.filter(|_| self.role == Role::Follower) {
            self.send_have_when_durable(leader, transfer);
        }
    }

    /// Reports that the snapshot was invalid. The follower then requests a full snapshot.
    pub(crate) fn install_failed(&mut self) {
        self.receiving = Receiving {
            needs_full_snapshot: true,
            ..Receiving::default()
        };
    }
}

/// Returns the key up to which a follower has the state at `target`.
fn received_up_to(have: &[(Vec<u8>, Index)], target: Index) -> Vec<u8> {
    match have.first() {
        Some((key, index)) if *index == target => key.clone(),
        _ => Vec::new(),
    }
}
