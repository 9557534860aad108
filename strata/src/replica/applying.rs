//! Applies committed entries to the state machine and responds to the clients waiting for them.

use super::Replica;
use crate::api::KvOp;
use crate::bugs::Bug;
use crate::machine::{Applied, Command, EntryOutcome};
use crate::raft::InvariantViolation;
use crate::types::{Entry, EntryKind, Index};

/// Minimum number of entries for a bulk replay. Fewer are applied one by one.
const MIN_BULK_REPLAY_ENTRIES: usize = 64;

impl Replica {
    pub(super) fn apply(&mut self, entries: Vec<Entry>) -> Result<(), InvariantViolation> {
        for entry in self.replay_in_bulk(entries)? {
            self.checkpointing.count(entry.data.len() as u64);
            if Bug::EntrySkipped.is_planted()
                && self.raft.id().0 == 2
                && entry.index.is_multiple_of(13)
                && entry.kind == EntryKind::Command
            {
                self.machine.skip(entry.index);
                continue;
            }
            let outcome = self
                .machine
                .apply_entry(entry.index, entry.kind, &entry.data);
            match outcome.map_err(|error| InvariantViolation(error.to_string()))? {
                EntryOutcome::Nothing => {}
                EntryOutcome::Members => self.members.membership_applied = true,
                EntryOutcome::Command(command, applied) => {
                    self.command_applied(entry.index, command, applied)
                }
            }
        }
        Ok(())
    }

    fn command_applied(&mut self, index: Index, command: Command, applied: Applied) {
        self.respond_to_write(&command, &applied);
        if let KvOp::Channel(op) = &command.op {
            self.channel_applied(op);
        }
        if let Some(log) = &mut self.applied_log
            && applied != Applied::Duplicate
        {
            log.push((index, command));
        }
    }

    /// Replays entries in bulk if there are many (as after a restart) and no local client needs their results. Returns
    /// the entries that still have to be applied.
    fn replay_in_bulk(&mut self, entries: Vec<Entry>) -> Result<Vec<Entry>, InvariantViolation> {
        let needs_results = self.applied_log.is_some() || self.requests.awaits_writes();
        if entries.len() < MIN_BULK_REPLAY_ENTRIES || needs_results {
            return Ok(entries);
        }
        let threads = std::thread::available_parallelism().map_or(1, usize::from);
        let summary = self.machine.replay(&entries, threads);
        let summary = summary.map_err(|error| InvariantViolation(error.to_string()))?;
        for entry in &entries {
            self.checkpointing.count(entry.data.len() as u64);
        }
        self.members.membership_applied |= summary.members;
        for op in &summary.channels {
            self.channel_applied(op);
        }
        Ok(Vec::new())
    }

    /// Starts recording applied commands for [`Replica::take_applied`]. Used only by the simulation.
    pub fn record_applied(&mut self) {
        self.applied_log = Some(Vec::new());
    }

    /// Commands applied since the last call, without duplicates.
    pub fn take_applied(&mut self) -> Vec<(Index, Command)> {
        self.applied_log
            .as_mut()
            .map(std::mem::take)
            .unwrap_or_default()
    }
}
