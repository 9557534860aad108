//! Fast failover when the leader's process crashes. Waiting for the election timeout accounts for most of a normal
//! failover (Leners et al., "Detecting failures in distributed systems with the Falcon spy network", SOSP 2011).
//!
//! The transport calls [`Raft::suspect`] when the leader's connections have closed, all their messages have been
//! processed, and a new connection is refused. This is only a hint, and it is not propagated. It makes this server
//! request votes early, and grant votes that it would otherwise refuse in order to protect a live leader. Election
//! safety is unaffected, and any lease that the leader may hold is still honoured.
//!
//! Servers campaign in order of their IDs to avoid split votes. If no majority is left, they campaign again as soon as
//! a crashed process is back ([`Raft::returned`]).

use super::timeout::ElectionTimeout;
use super::{InvariantViolation, Raft, Role};
use crate::types::ServerId;
use rand::Rng;

/// Minimum ticks before a failed pre-vote is retried. Fewer than `RETRY_JITTER_TICKS` are added at random.
const RETRY_TICKS: u32 = 1;
const RETRY_JITTER_TICKS: u32 = 4;

/// Fast-failover state, kept until there is a leader or this server grants a vote.
#[derive(Clone, Copy, Debug)]
pub(super) struct Leaderless {
    /// The leader that is suspected to have crashed, unless it has come back.
    pub crashed: Option<ServerId>,
    /// Remaining ticks of fast retries. After that, elections use the normal timeout.
    ticks: u32,
}

impl Leaderless {
    /// No fast retries, because there may be a leader that this server cannot reach or has not heard from.
    pub const UNKNOWN: Self = Self {
        crashed: None,
        ticks: 0,
    };
}

impl Raft {
    /// Reports that the process of `server` appears to have crashed. Ignored unless it is the known leader.
    pub fn suspect(&mut self, server: ServerId) -> Result<(), InvariantViolation> {
        if self.role != Role::Follower || self.leader != Some(server) {
            return Ok(());
        }
        let deferred_request = self.deferred_vote_request.take();
        self.become_follower(None);
        self.start_fast_failover(Some(server));
        if let Some((from, request)) = deferred_request {
            self.receive_vote_request(from, &request);
        }
        self.campaign_in_turn(Some(server))
    }

    /// Reports that `server` accepts connections, for the first time or after a crash. If there was no majority, there
    /// may be one now. An existing leader is not disturbed, because its followers reject the pre-vote.
    pub(crate) fn returned(&mut self, server: ServerId) -> Result<(), InvariantViolation> {
        self.query_if_unconfirmed(server);
        let can_campaign = matches!(self.role, Role::Follower | Role::PreCandidate);
        let Some(leaderless) = self
            .leaderless
            .filter(|_| can_campaign && self.leader.is_none())
        else {
            return Ok(());
        };
        self.start_fast_failover(leaderless.crashed.filter(|crashed| *crashed != server));
        self.campaign_in_turn(None)
    }

    /// Steps down because too few followers respond.
    pub(super) fn lost_majority(&mut self) {
        self.become_follower(None);
        self.leaderless = Some(Leaderless::UNKNOWN);
    }

    fn start_fast_failover(&mut self, crashed: Option<ServerId>) {
        self.leaderless = Some(Leaderless {
            crashed,
            ticks: 2 * self.config.election_ticks,
        });
    }

    fn campaign_in_turn(&mut self, excluded: Option<ServerId>) -> Result<(), InvariantViolation> {
        self.ticks_since_election = 0;
        let voters = self.members().voters.iter();
        let lower_ids = voters.filter(|id| **id < self.config.id && Some(**id) != excluded);
        // The server with the lowest ID needs a tick to start, and some time to win.
        match lower_ids.count() as u32 {
            0 => {
                self.election_timer = ElectionTimeout::Ticks(0);
                self.tick_election()
            }
            lower_ids => {
                self.election_timer = ElectionTimeout::Ticks(lower_ids + 1);
                Ok(())
            }
        }
    }

    /// Returns whether a new leader is expected soon because the last one was heard recently. Requests may wait for it.
    pub(crate) fn expects_leader(&self) -> bool {
        self.leader.is_none()
            && self.has_leader_contact
            && self.ticks_since_leader_contact < self.config.election_ticks
    }

    pub(super) fn tick_suspicion(&mut self) {
        if let Some(leaderless) = &mut self.leaderless {
            leaderless.ticks = leaderless.ticks.saturating_sub(1);
        }
    }

    pub(super) fn in_fast_failover(&self) -> bool {
        self.leaderless
            .is_some_and(|leaderless| leaderless.ticks > 0)
    }

    /// Returns the short retry timeout used after a leader crash. A candidate in a real election gets the full timeout.
    pub(super) fn fast_retry_ticks(&mut self) -> Option<u32> {
        let is_fast = self.in_fast_failover() && self.role != Role::Candidate;
        is_fast.then(|| RETRY_TICKS + self.rng.next_u32() % RETRY_JITTER_TICKS)
    }
}
