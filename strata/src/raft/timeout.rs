//! The adaptive election timeout: a multiple of the longest recent gap between the leader's messages, capped at the
//! configured timeout. A partitioned or frozen leader is therefore replaced sooner when servers and network are fast.
//! Leases still rely on the configured timeout, and a server honours them for that long.

use super::{Raft, Role};
use rand::Rng;

/// The timeout is this multiple of the longest recent silence.
const SILENCE_FACTOR: u32 = 3;
/// A silence is remembered for between one and two times this many ticks.
const WINDOW_TICKS: u32 = 1_000;

/// The time until this server starts an election.
#[derive(Clone, Copy, Debug)]
pub(super) enum ElectionTimeout {
    Ticks(u32),
    /// Between one and two times the current adaptive timeout, as determined by this random number.
    Adaptive(u64),
}

/// Tracks the longest gaps ("silences") between consecutive messages from one leader, in ticks.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Silences {
    current_silence: u32,
    previous_window: u32,
    current_window: u32,
    /// Ticks since the current window began.
    ticks: u32,
}

impl Silences {
    pub fn tick(&mut self) {
        self.current_silence = self.current_silence.saturating_add(1);
        self.ticks += 1;
        if self.ticks >= WINDOW_TICKS {
            (self.previous_window, self.current_window, self.ticks) = (self.current_window, 0, 0);
        }
    }

    /// Records a message from the leader.
    pub(crate) fn record_leader_contact(&mut self) {
        self.current_window = self.current_window.max(self.current_silence);
        self.current_silence = 0;
    }

    /// Discards the current silence after a leader change, which says nothing about a healthy leader's timing.
    pub(crate) fn forget(&mut self) {
        self.current_silence = 0;
    }

    fn longest(&self) -> u32 {
        self.previous_window.max(self.current_window)
    }
}

impl Raft {
    /// Returns the ticks of silence after which the leader is considered lost.
    pub(super) fn election_timeout(&self) -> u32 {
        let scaled_silence = self.silences.longest().saturating_mul(SILENCE_FACTOR);
        scaled_silence
            .max(self.config.min_timeout_ticks)
            .min(self.config.election_ticks)
            .max(1)
    }

    /// Returns the ticks of silence after which this server starts an election.
    pub(super) fn randomized_timeout(&self) -> u32 {
        match self.election_timer {
            ElectionTimeout::Ticks(ticks) => ticks,
            ElectionTimeout::Adaptive(jitter) => {
                let election_timeout = self.election_timeout();
                election_timeout + (jitter % u64::from(election_timeout)) as u32
            }
        }
    }

    pub(super) fn reset_election_timer(&mut self) {
        self.ticks_since_election = 0;
        self.election_timer = match (self.fast_retry_ticks(), self.role) {
            (Some(fast_retry_ticks), _) => ElectionTimeout::Ticks(fast_retry_ticks),
            // Candidates use the full timeout, because votes are written to disk however fast the network is.
            (None, Role::Candidate) => {
                let base_ticks = self.config.election_ticks.max(1);
                ElectionTimeout::Ticks(
                    base_ticks + (self.rng.next_u64() % u64::from(base_ticks)) as u32,
                )
            }
            (None, _) => ElectionTimeout::Adaptive(self.rng.next_u64()),
        };
    }
}
