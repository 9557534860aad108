//! What goes into the archive, and when: decided by the leader of the shard, in one term after the other.
//!
//! A new leader first asks how far the archive goes, then lets the log follow from there. Where it does not have that log
//! any more, or the archive has no checkpoint yet, a checkpoint closes the gap: pages know what changed since any index, so
//! it is an increment over whatever the archive has. Until it is there, nothing after the gap counts as archived.
//!
//! An archive that can't be reached holds up nobody. The log waits for it up to a limit, and goes then.
//!
//! Where there are several shards, a cluster comes back to a global snapshot. A piece of the log ends where one cuts it, and the
//! next one is called so: then all that the snapshot has of this shard is in the archive.

use super::Replica;
use super::snapshots::Snapshots;
use crate::api::ArchiveStatus;
use crate::archive::writer::{ArchiveOutcome, Lane, Position};
use crate::archive::{ArchiveReport, ArchiveWork, Claim, Order};
use crate::bugs::{Bug, planted};
use crate::raft::Role;
use crate::types::{ClusterId, Index, ShardId, Term};
use std::collections::VecDeque;

/// When a leader archives.
#[derive(Clone, Copy, Debug)]
pub struct ArchiveTrigger {
    pub every_ms: u64,
    pub checkpoint_every_ms: u64,
    /// Bytes of the log that wait for the archive.
    pub backlog_bytes: u64,
}

/// Bytes of one piece of the log.
const PIECE_BYTES: usize = 4 << 20;
/// What a server that does not lead keeps of the log, so that it can go on with the archive: this leader may end before
/// it has archived it.
const SPARE_MS: u64 = 10_000;
const FIRST_PAUSE_MS: u64 = 100;
const LONGEST_PAUSE_MS: u64 = 5_000;
/// Moments that are remembered.
const MOST_MOMENTS: usize = 4_096;

/// See the module.
#[derive(Default)]
pub struct Archiving {
    /// The term in which this server archives; what follows is of that term.
    term: Term,
    /// `None`: not asked yet.
    stage: Option<Stage>,
    log: Turn,
    checkpoints: Turn,
    /// The next entry to archive.
    next: Index,
    /// The newest checkpoint of the archive.
    tip: Index,
    /// Where the log begins that ends before `next`: all of it is there.
    begin: Index,
    /// The last entry that can be restored.
    reached: Index,
    /// Entries that were never archived, until a checkpoint says so.
    missing: Option<(Index, Index)>,
    /// Until when this server had applied no more than an index, by its own clock; the newest last.
    moments: VecDeque<(Index, u64)>,
    /// What the first shard says of the cluster's name.
    pub cluster: Option<ClusterId>,
    /// The first checkpoint from which on nothing of the log is missing in the archive; 0: there is none yet.
    whole_from: Index,
    snapshots: Snapshots,
    status: ArchiveStatus,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Opening,
    Open,
    /// Until this server leads another term.
    Stopped,
}

/// When a lane may begin its next work.
#[derive(Default)]
struct Turn {
    under_way: bool,
    due_ms: u64,
    failures: u32,
}

impl Turn {
    fn may_begin(&self, now_ms: u64) -> bool {
        !self.under_way && now_ms >= self.due_ms
    }

    fn failed(&mut self, now_ms: u64) {
        let pause = FIRST_PAUSE_MS << self.failures.min(10);
        self.due_ms = now_ms + pause.min(LONGEST_PAUSE_MS);
        self.failures += 1;
    }
}

impl Archiving {
    fn turn(&mut self, lane: Lane) -> &mut Turn {
        match lane {
            Lane::Log => &mut self.log,
            Lane::Checkpoints => &mut self.checkpoints,
        }
    }

    /// Notes that no more than this was applied until now.
    fn note(&mut self, applied: Index, now_ms: u64) {
        let mut newest = self.moments.iter_mut().rev();
        match (newest.next(), newest.next()) {
            (Some((index, until)), _) if *index == applied => *until = now_ms,
            // Two of one moment say all.
            (Some((index, now)), Some((_, before))) if *now == now_ms && *before == now_ms => {
                *index = applied;
            }
            _ => self.moments.push_back((applied, now_ms)),
        }
        if self.moments.len() > MOST_MOMENTS {
            // Every second one: what is left says less exactly when something was applied, and never too late.
            let mut odd = false;
            self.moments.retain(|_| {
                odd = !odd;
                !odd
            });
        }
    }

    /// Since when there has been something after `index`, at the earliest; `None`: there is nothing.
    fn since(&self, index: Index) -> Option<u64> {
        let newest = self.moments.back()?;
        let known = self
            .moments
            .iter()
            .rev()
            .find(|(applied, _)| *applied <= index);
        (newest.0 > index).then(|| known.map_or(0, |(_, until)| *until))
    }

    /// Forgets the moments before the last one that is past.
    fn forget(&mut self, is_past: impl Fn(&(Index, u64)) -> bool) {
        while self.moments.get(1).is_some_and(&is_past) {
            self.moments.pop_front();
        }
    }

    /// What is there now can be restored up to here.
    fn count_reached(&mut self) {
        let joined = self.tip + 1 >= self.begin && self.tip > 0;
        let end = if joined { self.next - 1 } else { 0 };
        self.reached = self.reached.max(self.tip).max(end);
        let reached = self.reached;
        self.forget(|(applied, _)| *applied <= reached);
    }

    fn open(&mut self, position: Position, applied: Index) {
        self.stage = Some(Stage::Open);
        self.tip = position.tip;
        self.reached = position.end.0;
        self.next = position.end.0 + 1;
        self.begin = self.tip + 1;
        self.log = Turn::default();
        self.checkpoints = Turn::default();
        self.whole_from = position.tip;
        if position.tip == 0 {
            // The first checkpoint holds everything before it.
            (self.next, self.begin) = (applied + 1, applied + 1);
        }
    }

    /// The archive has a checkpoint at this index: what went before it was archived is not missing any more.
    fn closed_by(&mut self, index: Index) {
        if self.whole_from == 0 && index + 1 >= self.begin {
            self.whole_from = index;
        }
        self.missing = self.missing.filter(|(_, last)| *last > index);
    }

    /// Where nothing waits, earlier failures don't count.
    fn forget_failures(&mut self, applied: Index) {
        if self.next > applied {
            self.log.failures = 0;
        }
        self.count_reached();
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

/// Whether the log of this server can be that whose `end` the archive has. `known`: the term of that entry here; 0, or `None`: it is not
/// known, as where the log begins after it.
fn agree(end: (Index, Term), known: Option<Term>, first: Index) -> bool {
    match known {
        Some(term) if term > 0 => term == end.1,
        _ => end.0 < first,
    }
}

impl Replica {
    /// Called after each step.
    pub(super) fn archive(&mut self) {
        let Some(settings) = self.config.archive else {
            return;
        };
        let applied = self.machine.applied();
        self.archiving.note(applied, self.now_ms);
        let cut = self.machine.cut();
        self.archiving.snapshots.note(cut, self.now_ms);
        let (term, commit) = (self.raft.term(), self.raft.commit());
        let leads = self.raft.role() == Role::Leader && self.raft.term_at(commit) == Some(term);
        if !leads {
            self.archiving.stage = None;
            let spared = self.now_ms.saturating_sub(SPARE_MS);
            self.archiving.forget(|(_, until)| *until < spared);
            return;
        }
        let Some(claim) = self.claim() else {
            return;
        };
        if self.archiving.term != term || self.archiving.stage.is_none() {
            self.archiving.term = term;
            self.archiving.stage = Some(Stage::Opening);
            self.archiving.checkpoints = Turn::default();
        }
        match self.archiving.stage {
            Some(Stage::Opening) if self.archiving.checkpoints.may_begin(self.now_ms) => {
                self.order(claim, ArchiveWork::Open);
            }
            Some(Stage::Open) => {
                self.archive_log(claim, applied, settings);
                self.archive_checkpoint(claim, applied, settings);
                // Nothing may be written for long, and the next snapshot by interval may be far.
                let Archiving {
                    snapshots,
                    next,
                    whole_from,
                    ..
                } = &mut self.archiving;
                if self.config.shard.is_some() && snapshots.asks(*next, *whole_from, self.now_ms) {
                    let after = self.machine.cut().snapshot;
                    self.effects.push(super::Effect::BeginSnapshot { after });
                }
            }
            _ => {}
        }
    }

    /// On whose behalf this leader archives: a cluster must have a name.
    fn claim(&self) -> Option<Claim> {
        let cluster = match self.config.shard {
            Some(shard) if shard != ShardId(0) => self.archiving.cluster?,
            _ => {
                let cluster = self.members.cluster?;
                let named = self.raft.members_at(self.machine.applied()).cluster;
                Some(cluster).filter(|_| named == Some(cluster))?
            }
        };
        Some(Claim {
            cluster,
            lineage: self.raft.lineage(),
            server: self.raft.id(),
            term: self.raft.term(),
        })
    }

    fn order(&mut self, claim: Claim, work: ArchiveWork) {
        self.archiving.turn(work.lane()).under_way = true;
        let order = Box::new(Order { claim, work });
        self.effects.push(super::Effect::Archive(order));
    }

    fn archive_log(&mut self, claim: Claim, applied: Index, settings: ArchiveTrigger) {
        let archiving = &mut self.archiving;
        if archiving.snapshots.waits(archiving.next) && archiving.log.failures == 0 {
            archiving.log.due_ms = self.now_ms;
        }
        if archiving.next > applied || !archiving.log.may_begin(self.now_ms) {
            return;
        }
        let first = self.raft.first_index();
        if archiving.next < first {
            let gap = (archiving.next, applied);
            if planted(Bug::LogGapUnnoticed) {
                archiving.next = first;
            } else {
                // It went before it was archived. What comes now counts when a checkpoint has closed the gap.
                let before = archiving.missing.map_or(gap.0, |(first, _)| first);
                archiving.status.gaps += u64::from(archiving.missing.is_none());
                archiving.missing = Some((before, gap.1));
                (archiving.next, archiving.begin) = (applied + 1, applied + 1);
                archiving.whole_from = 0;
                archiving.checkpoints.due_ms = self.now_ms;
                if archiving.tip >= applied {
                    // One is there already, and nobody may write again.
                    archiving.closed_by(archiving.tip);
                    archiving.forget_failures(applied);
                }
                return;
            }
        }
        let snapshot = archiving.snapshots.before(archiving.next);
        let snapshot = snapshot.map_or(0, |(cut, _)| cut.snapshot);
        let until = applied.min(archiving.snapshots.end_of_piece(archiving.next));
        let entries = self.raft.entries(archiving.next, until, PIECE_BYTES);
        let last = entries.last().map_or(applied, |entry| entry.index);
        // Whatever waits already is not kept waiting.
        archiving.log.due_ms = match last < applied {
            true => self.now_ms,
            false => self.now_ms + settings.every_ms,
        };
        self.order(claim, ArchiveWork::Log { entries, snapshot });
    }

    fn archive_checkpoint(&mut self, claim: Claim, applied: Index, settings: ArchiveTrigger) {
        let archiving = &self.archiving;
        // One before the beginning of the log would not lead on to it.
        let closes = applied + 1 >= archiving.begin;
        if !archiving.checkpoints.may_begin(self.now_ms) || applied <= archiving.tip || !closes {
            return;
        }
        if self.machine.has_waiting() {
            return;
        }
        let Some(meta) = self.meta_here() else {
            return;
        };
        self.archiving.checkpoints.due_ms = self.now_ms + settings.checkpoint_every_ms;
        let missing = self.archiving.missing;
        let capture = Box::new(self.machine.capture());
        self.order(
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
        archiving.turn(lane).under_way = false;
        match outcome {
            ArchiveOutcome::Failed(why) => {
                archiving.turn(lane).failed(now_ms);
                archiving.status.failures += 1;
                archiving.status.error = Some(why);
                return;
            }
            ArchiveOutcome::Superseded(why) => return archiving.stop(why),
            ArchiveOutcome::Opened(position) => {
                let (end, its_term) = position.end;
                // What the archive has of a log that this cluster does not have any more belongs to another history.
                if !agree(
                    position.end,
                    self.raft.term_at(end),
                    self.raft.first_index(),
                ) {
                    return archiving.stop(format!(
                        "the archive holds entry {end} of term {its_term}, which this cluster does not have"
                    ));
                }
                archiving.open(position, self.machine.applied());
            }
            ArchiveOutcome::Logged { first, last, bytes } => {
                archiving.next = archiving.next.max(last + 1);
                archiving.snapshots.archived(first, archiving.whole_from);
                archiving.status.log_bytes += bytes;
            }
            ArchiveOutcome::Checkpointed {
                index,
                bytes,
                page_bytes,
            } => {
                archiving.tip = archiving.tip.max(index);
                archiving.closed_by(index);
                let status = &mut archiving.status;
                status.checkpoints += 1;
                status.checkpoint_bytes += bytes;
                status.page_bytes += page_bytes;
            }
        }
        archiving.turn(lane).failures = 0;
        archiving.forget_failures(self.machine.applied());
    }

    /// Up to where the archive lets the log go, of what a checkpoint at `index` makes superfluous.
    pub(super) fn archive_lets_go(&self, index: Index) -> Index {
        let Some(settings) = self.config.archive else {
            return index;
        };
        let archiving = &self.archiving;
        let done = match archiving.stage {
            Some(Stage::Open) => archiving.next - 1,
            // It may lead next, and go on.
            None => archiving
                .moments
                .front()
                .map_or(index, |(applied, _)| *applied),
            Some(Stage::Opening) => 0,
            Some(Stage::Stopped) => index,
        };
        let within = self.raft.lowest_within(index, settings.backlog_bytes);
        done.max(within).min(index)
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
            status.index = archiving.reached;
            status.checkpoint = archiving.tip;
            status.lag_entries = self.machine.applied().saturating_sub(archiving.reached);
            let since = archiving.since(archiving.reached);
            status.lag_ms = since.map_or(0, |since| self.now_ms.saturating_sub(since));
            status.missing = archiving.missing;
        }
        if archiving.stage.is_some() && self.config.shard.is_some() {
            // All shards go back to the same snapshot.
            let (cut, passed_ms) = archiving.snapshots.newest_archived();
            status.snapshot = cut.snapshot;
            status.index = cut.index;
            // The entry that cuts the log is no loss.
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
    fn an_archive_goes_on_from_an_end_that_the_log_has_or_had() {
        assert!(agree((61, 7), Some(7), 40));
        assert!(!agree((61, 7), Some(8), 40), "another entry is there");
        assert!(!agree((61, 7), None, 40), "the log ends before");
        // It begins right after that entry, or later.
        assert!(agree((61, 7), Some(0), 62) && agree((61, 7), None, 80));
        assert!(agree((0, 0), Some(0), 1), "nothing is archived");
    }
}
