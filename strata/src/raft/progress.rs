//! What a leader knows of one follower.

use super::snapshot::ImageFlow;
use crate::bugs::{Bug, planted};
use crate::types::Index;
use std::collections::VecDeque;

#[derive(Clone, Debug)]
pub struct Progress {
    /// The follower's log agrees with the leader's up to here.
    pub matched: Index,
    /// The next entry to send.
    pub next: Index,
    pub flow: Flow,
    /// Heard from since the last check of the quorum.
    pub active: bool,
    /// Heard from between the two checks before.
    pub was_active: bool,
    /// The newest heartbeat round that it answered.
    pub round: u64,
    /// The highest commit index that it was told of with entries, if that arrived.
    pub told: Index,
    /// It follows the log, and has asked for an image besides: it lost its state.
    pub image: Option<Box<ImageFlow>>,
}

/// How entries go to a follower.
#[derive(Clone, Debug)]
pub enum Flow {
    /// Where its log ends is not known: one message at a time.
    Probe { waiting: bool },
    /// Known: messages follow each other without waiting, within a window.
    Replicate { inflight: VecDeque<Inflight> },
    /// It needs entries that are gone: an image travels, piece by piece.
    Snapshot(Box<ImageFlow>),
}

#[derive(Clone, Copy, Debug)]
pub struct Inflight {
    last: Index,
    bytes: usize,
}

impl Progress {
    pub fn new(next: Index) -> Self {
        Self {
            matched: 0,
            next,
            flow: Flow::Probe { waiting: false },
            active: true,
            was_active: false,
            round: 0,
            told: 0,
            image: None,
        }
    }

    /// Whether it was heard from lately. Right after a check of the quorum nobody is `active`, until the next heartbeat is
    /// answered.
    pub fn answers(&self) -> bool {
        self.active || self.was_active
    }

    pub fn probe(&mut self) {
        self.next = self.matched + 1;
        self.flow = Flow::Probe { waiting: false };
    }

    /// The image that travels is of no use, or arrived.
    pub fn end_image(&mut self) {
        if self.image.take().is_none() {
            self.probe();
        }
    }

    /// The image that travels, if one does.
    pub fn image(&self) -> Option<&ImageFlow> {
        match &self.flow {
            Flow::Snapshot(image) => Some(image),
            _ => self.image.as_deref(),
        }
    }

    pub fn replicate(&mut self) {
        self.next = self.matched + 1;
        self.flow = Flow::Replicate {
            inflight: VecDeque::new(),
        };
    }

    /// Whether entries may be sent now.
    pub fn is_open(&self, max_messages: usize, max_bytes: usize) -> bool {
        match &self.flow {
            Flow::Probe { waiting } => !waiting,
            Flow::Replicate { inflight } => {
                inflight.len() < max_messages
                    && inflight.iter().map(|sent| sent.bytes).sum::<usize>() < max_bytes
            }
            Flow::Snapshot(_) => false,
        }
    }

    /// Notes that entries up to `last` were sent.
    pub fn sent(&mut self, last: Index, bytes: usize) {
        match &mut self.flow {
            Flow::Probe { waiting } => *waiting = true,
            Flow::Replicate { inflight } => {
                if last >= self.next {
                    inflight.push_back(Inflight { last, bytes });
                    self.next = last + 1;
                }
            }
            Flow::Snapshot(_) => {}
        }
    }

    /// Notes that the logs agree up to `index`; true if that is news.
    pub fn acknowledge(&mut self, index: Index) -> bool {
        let news = index > self.matched;
        self.matched = self.matched.max(index);
        self.next = self.next.max(index + 1);
        if let Flow::Replicate { inflight } = &mut self.flow {
            while inflight.front().is_some_and(|sent| sent.last <= index) {
                inflight.pop_front();
            }
        }
        news
    }

    /// A heartbeat was answered: the link works, so what seemed stuck may be tried again. A window may be full of what was sent
    /// to a process that has ended: nobody will ever acknowledge it.
    pub fn unblock(&mut self, max_messages: usize, max_bytes: usize) {
        let is_full = !self.is_open(max_messages, max_bytes);
        match &mut self.flow {
            Flow::Probe { waiting } => *waiting = false,
            Flow::Replicate { inflight }
                if is_full && (inflight.len() >= max_messages || !planted(Bug::FullWindowKept)) =>
            {
                inflight.pop_front();
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_window_that_is_full_of_what_was_lost_opens_again_whatever_filled_it() {
        let lost = |messages: u64, bytes: usize| {
            let mut follower = Progress::new(1);
            follower.replicate();
            for last in 1..=messages {
                assert!(follower.is_open(4, 1_000));
                follower.sent(last, bytes);
            }
            assert!(!follower.is_open(4, 1_000));
            follower.unblock(4, 1_000);
            follower.is_open(4, 1_000)
        };
        assert!(lost(4, 10));
        assert!(lost(2, 500));
    }
}
