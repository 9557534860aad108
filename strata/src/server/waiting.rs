//! Limits the number of pending requests and delivers their responses.
//!
//! A request counts until the replica has responded or has learned that the client is gone. The count is held by a
//! guard, because a handler can be dropped at any point when its client disconnects.

use crate::api::limits::MAX_WAITING;
use crate::api::{ApiError, ApiResponse};
use crate::replica::Ticket;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::oneshot;

/// The number of pending requests. Clones share the count.
#[derive(Clone, Default)]
pub struct Waiting(Arc<AtomicU64>);

/// A guard that counts as one pending request.
pub struct Permit(Arc<AtomicU64>);

/// The sending side of a request's response channel.
pub struct Reply {
    pub ticket: Ticket,
    sender: oneshot::Sender<Result<ApiResponse, ApiError>>,
    _permit: Option<Permit>,
}

/// The receiving side of a request's response channel.
pub type ResponseReceiver = oneshot::Receiver<Result<ApiResponse, ApiError>>;

impl Waiting {
    /// Counts a new request, or returns `None` if the limit is reached.
    pub fn begin(&self) -> Option<Permit> {
        // Increment before checking, so that two requests cannot both take the last slot.
        let permit = Permit(self.0.clone());
        (self.0.fetch_add(1, Ordering::Relaxed) < MAX_WAITING).then_some(permit)
    }

    pub fn count(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Reply {
    /// Creates a response channel. Admin requests are rare and need no permit.
    pub fn new(permit: Option<Permit>) -> (Self, ResponseReceiver) {
        static NEXT_TICKET: AtomicU64 = AtomicU64::new(1);
        let (sender, response_rx) = oneshot::channel();
        let reply = Self {
            ticket: NEXT_TICKET.fetch_add(1, Ordering::Relaxed),
            sender,
            _permit: permit,
        };
        (reply, response_rx)
    }

    pub fn send(self, response: Result<ApiResponse, ApiError>) {
        // The client may have disconnected.
        let _ = self.sender.send(response);
    }

    /// Returns whether the client has stopped waiting.
    pub(crate) fn is_abandoned(&self) -> bool {
        self.sender.is_closed()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_counts_until_its_reply_is_dropped() {
        let waiting = Waiting::default();
        let (reply, response_rx) = Reply::new(waiting.begin());
        assert_eq!(waiting.count(), 1);
        assert!(!reply.is_abandoned());
        drop(response_rx);
        assert!(reply.is_abandoned());
        assert_eq!(waiting.count(), 1);
        drop(reply);
        assert_eq!(waiting.count(), 0);
    }

    #[test]
    fn a_request_over_the_limit_is_rejected_and_not_counted() {
        let waiting = Waiting::default();
        let permits: Vec<Permit> = (0..MAX_WAITING).map_while(|_| waiting.begin()).collect();
        assert_eq!(permits.len() as u64, MAX_WAITING);
        assert!(waiting.begin().is_none());
        assert_eq!(waiting.count(), MAX_WAITING);
        drop(permits);
        assert!(waiting.begin().is_some());
    }
}
