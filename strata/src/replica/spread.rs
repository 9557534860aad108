//! Leader balancing. With several shards, each has a preferred leader so that the load is spread across servers.
//!
//! Any other leader transfers leadership once the preferred server has been caught up for a while. Writes wait during
//! the transfer.

use super::{Replica, Ticket};

/// Interval between checks. `REQUIRED_CHECKS` consecutive checks must find the preferred server ready.
const CHECK_INTERVAL_MS: u64 = 500;
const REQUIRED_CHECKS: u32 = 3;

/// The ticket of leadership transfers that the replica starts by itself.
pub(super) const TICKET: Ticket = Ticket::MAX;

#[derive(Default)]
pub struct Spread {
    checked_ms: u64,
    /// Number of consecutive checks that found the preferred server ready.
    ready: u32,
    /// Whether such a transfer is in progress.
    pub in_progress: bool,
}

impl Replica {
    pub(super) fn transfer_to_preferred_leader(&mut self) {
        let Some(shard) = self.config.shard else {
            return;
        };
        if self.now_ms < self.spread.checked_ms + CHECK_INTERVAL_MS {
            return;
        }
        self.spread.checked_ms = self.now_ms;
        let voters = &self.raft.members().voters;
        let server = voters.iter().nth(shard.index() % voters.len().max(1));
        let Some(server) = server
            .copied()
            .filter(|server| self.raft.could_lead(*server))
        else {
            self.spread.ready = 0;
            return;
        };
        self.spread.ready += 1;
        if self.spread.ready >= REQUIRED_CHECKS {
            self.spread.ready = 0;
            self.spread.in_progress = self.raft.transfer(TICKET, Some(server)).is_ok();
        }
    }

    /// Returns whether `ticket` belongs to a transfer that the replica started by itself, and marks that transfer as
    /// finished.
    pub(super) fn finish_automatic_transfer(&mut self, ticket: Ticket) -> bool {
        if ticket == TICKET {
            self.spread.in_progress = false;
        }
        ticket == TICKET
    }
}
