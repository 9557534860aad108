//! Where there are several shards, each has a server that should lead it, so that the work is spread.
//!
//! Whoever leads it instead hands it over when that server has kept up for a while. Writes wait meanwhile.

use super::{Replica, Ticket};

/// Between two looks, and how many must find the server ready.
const LOOK_MS: u64 = 500;
const LOOKS: u32 = 3;

/// Of hand-overs that nobody asked for.
pub(super) const TICKET: Ticket = Ticket::MAX;

#[derive(Default)]
pub struct Spread {
    looked_ms: u64,
    /// So many looks in a row found the server ready.
    ready: u32,
    /// It is being handed over.
    pub under_way: bool,
}

impl Replica {
    pub(super) fn hand_to_its_server(&mut self) {
        let Some(shard) = self.config.shard else {
            return;
        };
        if self.now_ms < self.spread.looked_ms + LOOK_MS {
            return;
        }
        self.spread.looked_ms = self.now_ms;
        let voters = &self.raft.members().voters;
        let server = voters.iter().nth(shard.place() % voters.len().max(1));
        let Some(server) = server
            .copied()
            .filter(|server| self.raft.could_lead(*server))
        else {
            self.spread.ready = 0;
            return;
        };
        self.spread.ready += 1;
        if self.spread.ready >= LOOKS {
            self.spread.ready = 0;
            self.spread.under_way = self.raft.transfer(TICKET, Some(server)).is_ok();
        }
    }

    /// Whether the end of a hand-over concerns nobody else.
    pub(super) fn was_own_hand_over(&mut self, ticket: Ticket) -> bool {
        if ticket == TICKET {
            self.spread.under_way = false;
        }
        ticket == TICKET
    }
}
