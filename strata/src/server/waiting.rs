//! Requests that wait for the replica, and the way of their answers.
//!
//! A request counts until the replica has answered it, or has learnt that nobody waits for the answer any more. Whoever
//! holds it counts it, by a value: a handler may be dropped at any point, as its client may leave at any time.

use crate::api::limits::MAX_WAITING;
use crate::api::{Answer, ApiError};
use crate::replica::Ticket;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::oneshot;

/// How many wait. Clones share the count.
#[derive(Clone, Default)]
pub struct Waiting(Arc<AtomicU64>);

/// One of them.
pub struct Turn(Arc<AtomicU64>);

/// Where the answer to a request goes.
pub struct Reply {
    pub ticket: Ticket,
    sender: oneshot::Sender<Result<Answer, ApiError>>,
    _turn: Option<Turn>,
}

/// Where it comes from.
pub type Answered = oneshot::Receiver<Result<Answer, ApiError>>;

impl Waiting {
    /// `None`: too many wait already.
    pub fn begin(&self) -> Option<Turn> {
        // Counted first, so that no two take the last turn.
        let turn = Turn(self.0.clone());
        (self.0.fetch_add(1, Ordering::Relaxed) < MAX_WAITING).then_some(turn)
    }

    pub fn count(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Reply {
    /// Operators' requests are few and have no turn.
    pub fn new(turn: Option<Turn>) -> (Self, Answered) {
        static NEXT_TICKET: AtomicU64 = AtomicU64::new(1);
        let (sender, answered) = oneshot::channel();
        let reply = Self {
            ticket: NEXT_TICKET.fetch_add(1, Ordering::Relaxed),
            sender,
            _turn: turn,
        };
        (reply, answered)
    }

    pub fn send(self, answer: Result<Answer, ApiError>) {
        // The client may have gone.
        let _ = self.sender.send(answer);
    }

    /// Nobody waits for it any more.
    pub fn is_abandoned(&self) -> bool {
        self.sender.is_closed()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_counts_until_its_reply_is_gone_whoever_left() {
        let waiting = Waiting::default();
        let (reply, answered) = Reply::new(waiting.begin());
        assert_eq!(waiting.count(), 1);
        assert!(!reply.is_abandoned());
        drop(answered);
        assert!(reply.is_abandoned());
        assert_eq!(waiting.count(), 1);
        drop(reply);
        assert_eq!(waiting.count(), 0);
    }

    #[test]
    fn a_request_too_many_is_refused_and_does_not_count() {
        let waiting = Waiting::default();
        let turns: Vec<Turn> = (0..MAX_WAITING).map_while(|_| waiting.begin()).collect();
        assert_eq!(turns.len() as u64, MAX_WAITING);
        assert!(waiting.begin().is_none());
        assert_eq!(waiting.count(), MAX_WAITING);
        drop(turns);
        assert!(waiting.begin().is_some());
    }
}
