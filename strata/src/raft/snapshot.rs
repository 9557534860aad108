//! InstallSnapshot (Raft, section 7), of everything or of what changed.
//!
//! A leader that no longer has the entries that a follower needs offers an image of its state now. The follower says
//! from which checkpoint of its own the image may start, and what it already has of earlier transfers that broke; the
//! leader sends the pages that differ, in the order of their keys, many pieces at a time within a window and a rate.
//! The log after the image is kept while it travels.
//!
//! What arrived stays: a broken connection, a follower that was slow, or a new leader with a later state all end in an
//! offer, and the answer to an offer says where to go on. An image that the follower has outgrown is answered with its
//! commit index, and the leader goes on with the log.

use super::lost::NOT_OFFERED;
use super::{Flow, Impossible, Message, Progress, Raft, Role, TransferResult};
use crate::bugs::{Bug, InternalBug, planted};
use crate::types::{Index, Lineage, Root, ServerId, SnapshotMeta};
use std::collections::VecDeque;

/// Heartbeats without progress after which the offer is made again.
const OFFER_AGAIN: u32 = 4;
/// Heartbeats without progress after which the image is let go. The follower's next sign of life begins anew.
const LET_GO: u32 = 200;
/// More pieces of what earlier transfers brought are not remembered.
const MAX_HAVE: usize = 64;

/// A part of an image that a follower needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChunkRequest {
    pub to: ServerId,
    pub transfer: u64,
    pub base: Index,
    pub have: Vec<(Vec<u8>, Index)>,
    pub from: Vec<u8>,
    pub bytes: usize,
}

/// The pages that were asked for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChunkData {
    pub data: Vec<u8>,
    pub reached: Option<Vec<u8>>,
    pub root: Root,
}

/// A piece of an image that came from the leader: pages of the state at `meta`, changed since `base` (or since what the receiver
/// said it has).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImagePiece {
    pub meta: SnapshotMeta,
    pub base: Index,
    /// The image is complete up to this key; `None`: to the end.
    pub reached: Option<Vec<u8>>,
    pub data: Vec<u8>,
}

/// What went over the wire, since the start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TransferStats {
    pub begun: u64,
    pub bytes: u64,
    /// Of these: sent again.
    pub resent: u64,
}

/// The leader's side, of all followers.
#[derive(Clone, Debug, Default)]
pub struct Sending {
    last: u64,
    /// Bytes that may be sent now.
    tokens: u64,
    pub stats: TransferStats,
}

impl Sending {
    fn begin(&mut self) -> Box<ImageFlow> {
        self.last += 1;
        self.stats.begun += 1;
        Box::new(ImageFlow {
            number: self.last,
            ..ImageFlow::default()
        })
    }
}

/// An image on its way to one follower.
#[derive(Clone, Debug, Default)]
pub struct ImageFlow {
    number: u64,
    /// `None` until the state was captured.
    meta: Option<SnapshotMeta>,
    base: Index,
    have: Vec<(Vec<u8>, Index)>,
    /// Answered, and so to be sent.
    wanted: bool,
    /// Where reading goes on; `None`: everything was read.
    next: Option<Vec<u8>>,
    reading: bool,
    /// Everything up to here arrived.
    reached: Vec<u8>,
    /// What was sent since: where each piece ends, and its size.
    inflight: VecDeque<(Option<Vec<u8>>, usize)>,
    /// Sending went back to `reached`; once is enough.
    went_back: bool,
    idle: u32,
}

impl ImageFlow {
    /// In words, for reports.
    pub fn describe(&self) -> String {
        format!(
            "image {} of {:?} since {}, {} pieces under way, idle {}",
            self.number,
            self.meta.as_ref().map(|meta| meta.index),
            self.base,
            self.inflight.len(),
            self.idle
        )
    }

    fn inflight_bytes(&self) -> usize {
        self.inflight.iter().map(|(_, bytes)| bytes).sum()
    }
}

/// The follower's side.
#[derive(Clone, Debug, Default)]
pub struct Receiving {
    /// From whom, its number, of what.
    current: Option<(ServerId, u64, SnapshotMeta)>,
    base: Index,
    /// Of the leader that offered it.
    lineage: Lineage,
    /// What is there: up to each key, in order, the state at that index.
    have: Vec<(Vec<u8>, Index)>,
    /// Up to where pieces of the current transfer came in order.
    taken: Vec<u8>,
    /// All pieces came.
    whole: Option<Root>,
    /// An increment led to another state than the leader's: only everything will do.
    distrusts: bool,
    /// The whole image is there and about to replace the state.
    pub installing: Option<(SnapshotMeta, Root)>,
}

impl Receiving {
    /// Begins anew: what was received is based on a checkpoint that is not the newest any more.
    pub fn rebase(&mut self, newest: Index) {
        if self.installing.is_none() && self.base != newest {
            *self = Self {
                distrusts: self.distrusts,
                ..Self::default()
            };
        }
    }

    /// Whether all of an image came and is not the state yet.
    pub fn is_whole(&self) -> bool {
        self.whole.is_some() || self.installing.is_some()
    }

    /// The state at `target` is there up to this key.
    fn reach(&mut self, key: &[u8], target: Index) {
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
        let purged = InternalBug::PurgedLeaderSendsNoSnapshot.is_planted()
            && self.log.first() > self.log.last();
        if self.log.applied == 0 || !follower.active || self.lost.is_some() || purged {
            // Nothing to send, or nobody there: the next answer from it tries again.
            follower.flow = Flow::Probe { waiting: true };
            return;
        }
        follower.image = None;
        follower.flow = Flow::Snapshot(self.sending.begin());
        self.ready.offers.push(to);
    }

    /// The same for one that follows the log, and goes on with it.
    pub(super) fn begin_image(&mut self, to: ServerId) {
        if let Some(follower) = self.progress.get_mut(&to) {
            follower.image = Some(self.sending.begin());
            self.ready.offers.push(to);
        }
    }

    fn image_to(&mut self, to: ServerId) -> Option<&mut ImageFlow> {
        let follower = self.progress.get_mut(&to)?;
        match &mut follower.flow {
            Flow::Snapshot(transfer) => Some(transfer),
            _ => follower.image.as_deref_mut(),
        }
    }

    /// Begins anew with a follower.
    fn end_image(&mut self, to: ServerId) {
        if let Some(follower) = self.progress.get_mut(&to) {
            follower.end_image();
        }
    }

    /// The state was captured at `meta` for this follower; returns the number of the transfer.
    pub fn offer(&mut self, to: ServerId, meta: SnapshotMeta) -> Option<u64> {
        let transfer = self
            .image_to(to)
            .filter(|transfer| transfer.meta.is_none())?;
        transfer.meta = Some(meta);
        transfer.idle = 0;
        let number = transfer.number;
        self.send_offer(to);
        Some(number)
    }

    fn send_offer(&mut self, to: ServerId) {
        let (term, lineage, delta) = (self.term, self.lineage, self.config.transfer.delta);
        if let Some(transfer) = self.image_to(to)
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
        let images = self.progress.values().filter_map(Progress::image);
        let offered = images.filter_map(|image| Some((image.number, image.meta.as_ref()?.index)));
        offered.collect()
    }

    pub fn transfer_stats(&self) -> TransferStats {
        self.sending.stats
    }

    /// Offers again what does not get on. Called with each heartbeat.
    pub(super) fn resume_transfers(&mut self) {
        let followers: Vec<ServerId> = self.progress.keys().copied().collect();
        for peer in followers {
            let Some(transfer) = self.image_to(peer) else {
                continue;
            };
            transfer.idle += 1;
            let idle = transfer.idle;
            if planted(Bug::OfferNeverRepeated) {
                continue;
            }
            if idle.is_multiple_of(OFFER_AGAIN) {
                self.send_offer(peer);
            }
            if idle >= LET_GO {
                self.end_image(peer);
            }
        }
    }

    /// More may be sent with every tick.
    pub(super) fn refill_transfers(&mut self) {
        if let Some(rate) = self.config.transfer.bytes_per_tick {
            let most = rate.max(self.config.transfer.chunk_bytes as u64);
            self.sending.tokens = (self.sending.tokens + rate).min(most);
            let followers: Vec<ServerId> = self.progress.keys().copied().collect();
            for peer in followers {
                self.read_on(peer);
            }
        }
    }

    /// Reads the next piece for a follower, if window and rate have room for it.
    fn read_on(&mut self, to: ServerId) {
        let limits = self.config.transfer;
        if limits.bytes_per_tick.is_some() && self.sending.tokens == 0 {
            return;
        }
        let Some(transfer) = self.image_to(to) else {
            return;
        };
        let Some(next) = transfer.next.clone() else {
            return;
        };
        if !transfer.wanted || transfer.reading || transfer.inflight_bytes() >= limits.window_bytes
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

    /// A piece was read. `None`: the capture is gone.
    pub fn chunk_read(&mut self, request: &ChunkRequest, piece: Option<ChunkData>) {
        let term = self.term;
        let Some(transfer) = self.image_to(request.to) else {
            return;
        };
        if transfer.number != request.transfer || !transfer.reading {
            return;
        }
        transfer.reading = false;
        let current = transfer.next.as_ref() == Some(&request.from)
            && (transfer.base, &transfer.have) == (request.base, &request.have);
        match piece {
            Some(piece) if current => {
                let bytes = piece.data.len();
                transfer.next = piece.reached.clone();
                transfer.inflight.push_back((piece.reached.clone(), bytes));
                let chunk = Message::Chunk {
                    term,
                    transfer: transfer.number,
                    base: transfer.base,
                    from: request.from.clone(),
                    reached: piece.reached,
                    root: piece.root,
                    data: piece.data,
                };
                self.sending.stats.bytes += bytes as u64;
                self.sending.tokens = self.sending.tokens.saturating_sub(bytes as u64);
                self.ready.send.push((request.to, chunk));
            }
            Some(_) => {}
            None => return self.end_image(request.to),
        }
        self.read_on(request.to);
    }

    pub(super) fn receive_transfer_reply(
        &mut self,
        from: ServerId,
        number: u64,
        result: TransferResult,
    ) -> Result<(), Impossible> {
        let last = self.log.last();
        let Some(follower) = self.progress.get_mut(&from) else {
            return Ok(());
        };
        follower.active = true;
        if let TransferResult::Have { commit } = result {
            if commit > last {
                return Err(Impossible(format!(
                    "{from} has committed {commit}, this leader's last is {last}"
                )));
            }
            if follower.image.take().is_some() || !matches!(follower.flow, Flow::Snapshot(_)) {
                return Ok(());
            }
            // What it has committed agrees with this log.
            follower.acknowledge(commit);
            follower.probe();
            self.advance_commit()?;
            self.send_entries(from);
            return Ok(());
        }
        if number == NOT_OFFERED
            && let TransferResult::Want { base, .. } = result
        {
            return self.image_wanted(from, base);
        }
        let Some(transfer) = self.image_to(from).filter(|image| image.number == number) else {
            return Ok(());
        };
        let mut resent = 0;
        match result {
            TransferResult::Want { base, have } => {
                let target = transfer.meta.as_ref().map_or(0, |meta| meta.index);
                // What was sent of this very state before goes on where it broke.
                let reached = reached_of(&have, target);
                if base > target {
                    // It has more than this capture: take a new one.
                    self.end_image(from);
                    return Ok(());
                }
                // One that came twice; an answer to an offer that was made again comes after some idleness.
                let repeated = transfer.wanted
                    && transfer.idle < OFFER_AGAIN
                    && (transfer.base, &transfer.reached) == (base, &reached);
                if !repeated {
                    resent = transfer.inflight_bytes();
                    transfer.inflight.clear();
                    transfer.wanted = true;
                    transfer.base = base;
                    transfer.have = have;
                    transfer.next = Some(reached.clone());
                    transfer.reached = reached;
                    transfer.went_back = resent > 0;
                    transfer.idle = 0;
                }
            }
            TransferResult::Reached { key: None } => {
                transfer.inflight.clear();
                transfer.next = None;
                transfer.idle = 0;
            }
            TransferResult::Reached { key: Some(key) } => {
                let known = transfer
                    .inflight
                    .iter()
                    .position(|(end, _)| end.as_ref() == Some(&key));
                if let Some(at) = known {
                    transfer.inflight.drain(..=at);
                    transfer.reached = key;
                    transfer.went_back = false;
                    transfer.idle = 0;
                } else if key == transfer.reached && !transfer.went_back && transfer.wanted {
                    // Something between was lost. Said once for every piece that came after it: once is enough.
                    resent = transfer.inflight_bytes();
                    transfer.inflight.clear();
                    transfer.next = Some(key);
                    transfer.went_back = true;
                }
            }
            TransferResult::Have { .. } => {}
        }
        self.sending.stats.resent += resent as u64;
        self.read_on(from);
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

    fn promise_have(&mut self, to: ServerId, transfer: u64) {
        let commit = self.log.commit;
        let reply = self.transfer_reply(transfer, TransferResult::Have { commit });
        self.promise(to, reply);
    }

    pub(super) fn receive_offer(
        &mut self,
        from: ServerId,
        transfer: u64,
        meta: SnapshotMeta,
        lineage: Lineage,
        delta: bool,
    ) {
        if !self.needs_image(meta.index) {
            self.promise_have(from, transfer);
            return;
        }
        self.image_comes();
        let receiving = &mut self.receiving;
        if receiving.is_whole() {
            self.reply_transfer(from, transfer, TransferResult::Reached { key: None });
            return;
        }
        let index = self.snapshot.index;
        // Of the checkpoint; `None`: nothing that could be built upon.
        let has = match &self.lost {
            Some(lost) => lost.has(index),
            None => Some(Vec::new()),
        };
        let has = has.filter(|_| delta && lineage == self.lineage && !receiving.distrusts);
        let base = has.as_ref().map_or(0, |_| index);
        let is_other = receiving.base != base || receiving.lineage != lineage;
        if is_other || receiving.have.iter().any(|(_, at)| *at > meta.index) {
            // Based otherwise, or newer than what this leader has: it can't be built upon.
            receiving.have.clear();
        }
        receiving.base = base;
        receiving.lineage = lineage;
        if receiving.have.is_empty() {
            receiving.have = has.unwrap_or_default();
        }
        receiving.taken = reached_of(&receiving.have, meta.index);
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
        root: Root,
        (reached, data): (Option<Vec<u8>>, Vec<u8>),
    ) {
        let receiving = &mut self.receiving;
        let Some((leader, number, meta)) = &receiving.current else {
            return;
        };
        if (*leader, *number, receiving.base) != (from, transfer, base) || receiving.is_whole() {
            return;
        }
        if start != receiving.taken {
            // One before it is missing, or it came already.
            let key = Some(reached_of(&receiving.have, meta.index));
            self.reply_transfer(from, transfer, TransferResult::Reached { key });
            return;
        }
        let piece = ImagePiece {
            meta: meta.clone(),
            base,
            reached: reached.clone(),
            data,
        };
        match reached {
            Some(reached) => receiving.taken = reached,
            None => receiving.whole = Some(root),
        }
        self.image_comes();
        self.ready.stage.push(piece);
    }

    /// A piece was taken in. When the last one was, the caller installs the image and says [`Raft::installed`] or
    /// [`Raft::install_failed`].
    pub fn staged(&mut self, target: Index, base: Index, reached: Option<Vec<u8>>) {
        let Some((from, transfer, meta)) = self.receiving.current.clone() else {
            return;
        };
        if meta.index != target || self.receiving.base != base {
            return;
        }
        let is_needed = self.needs_image(meta.index);
        let receiving = &mut self.receiving;
        match &reached {
            Some(key) => receiving.reach(key, target),
            None => {
                if let Some(root) = receiving.whole
                    && is_needed
                {
                    receiving.installing = Some((meta, root));
                }
            }
        }
        self.reply_transfer(from, transfer, TransferResult::Reached { key: reached });
    }

    /// Whether an image is being received: a checkpoint of one's own would take its base away.
    pub fn is_receiving(&self) -> bool {
        self.receiving.current.is_some()
    }

    /// Whether a whole image waits to replace the state.
    pub fn installing(&self) -> Option<&(SnapshotMeta, Root)> {
        self.receiving.installing.as_ref()
    }

    /// The lineage that this server has once the image is installed.
    pub fn lineage_of_image(&self) -> Lineage {
        let offered = self.receiving.lineage;
        match offered.is_restored() && !planted(Bug::LineageNotTakenOver) {
            true => offered,
            false => self.lineage,
        }
    }

    /// The leader goes on with the log: no image is needed.
    pub(super) fn stop_receiving(&mut self) {
        let is_needless = self.receiving.installing.is_none() && self.lost.is_none();
        if is_needless && self.receiving.current.is_some() {
            self.receiving = Receiving::default();
        }
    }

    /// The image is this server's durable state now.
    pub fn installed(&mut self, meta: SnapshotMeta) {
        self.lineage = self.lineage_of_image();
        let received = std::mem::take(&mut self.receiving);
        let transfer = received.current.map_or(0, |(_, number, _)| number);
        let stale = InternalBug::StaleSnapshotInstalled.is_planted() && self.lost.is_none();
        if meta.index > self.log.commit || stale {
            self.unsaved.retain(|entry| entry.index > meta.index);
            let keeps = self.log.term(meta.index) == Some(meta.term);
            self.log.restore(meta.index, meta.term);
            self.configs
                .restore(meta.index, meta.members.clone(), self.log.last());
            if !keeps {
                self.unsaved.clear();
            }
            let unsaved = self.unsaved.first();
            let saved = unsaved.map_or(self.log.last(), |first| first.index - 1);
            if saved <= meta.index {
                // What the stored log has may end before the image. Otherwise it goes on beyond, and must not begin anew.
                self.unsaved_mark = Some((meta.index, meta.term));
            }
        }
        self.state_came(meta.index);
        if meta.index > self.snapshot.index {
            self.snapshot = meta;
        }
        if let Some(leader) = self.leader.filter(|_| self.role == Role::Follower) {
            self.promise_have(leader, transfer);
        }
    }

    /// The image turned out not to be one: everything is asked for from the start.
    pub fn install_failed(&mut self) {
        self.receiving = Receiving {
            distrusts: true,
            ..Receiving::default()
        };
    }
}

/// Up to which key a follower has the state at `target`.
fn reached_of(have: &[(Vec<u8>, Index)], target: Index) -> Vec<u8> {
    match have.first() {
        Some((key, index)) if *index == target => key.clone(),
        _ => Vec::new(),
    }
}
