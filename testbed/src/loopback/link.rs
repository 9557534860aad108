//! One directed link: a gate that passes or holds bytes, with counters.

use crate::LinkCounters;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};
use tokio::sync::watch;

/// Maximum time that data can be held by a cut and still be delivered. After that, its connection is reset when the
/// link opens, as the sender's kernel would have timed it out (`TCP_USER_TIMEOUT`).
const MAX_HOLD_TIME: Duration = Duration::from_millis(2_500);

/// A link that is open or cut. Bytes are forwarded under a read lock on that state, so nothing is in flight when
/// [`Link::cut`] returns.
#[derive(Debug)]
pub(super) struct Link {
    open: watch::Sender<bool>,
    passed: AtomicU64,
    held: AtomicU64,
}

impl Link {
    pub fn new() -> Self {
        Self {
            open: watch::Sender::new(true),
            passed: AtomicU64::new(0),
            held: AtomicU64::new(0),
        }
    }

    /// Cuts the link. Waits for running calls of [`Link::pass`] to finish.
    pub fn cut(&self) {
        self.open.send_replace(false);
    }

    pub fn heal(&self) {
        self.open.send_replace(true);
    }

    pub fn is_open(&self) -> bool {
        *self.open.borrow()
    }

    /// Runs `forward` unless the link is cut, and counts a chunk if `is_complete` confirms that it was written
    /// completely. `forward` must not block, because a cut waits for it.
    pub fn pass<T>(
        &self,
        forward: impl FnOnce() -> T,
        is_complete: impl FnOnce(&T) -> bool,
    ) -> Option<T> {
        let open = self.open.borrow();
        open.then(|| {
            // Count first, so that an observer who sees the bytes arrive also sees them counted.
            self.passed.fetch_add(1, Ordering::Relaxed);
            let outcome = forward();
            if !is_complete(&outcome) {
                self.passed.fetch_sub(1, Ordering::Relaxed);
            }
            outcome
        })
    }

    /// Waits while the link is cut, and counts the wait as a held chunk. Returns false if that took longer than
    /// [`MAX_HOLD_TIME`].
    pub async fn opened(&self) -> bool {
        if self.is_open() {
            return true;
        }
        self.held.fetch_add(1, Ordering::Relaxed);
        let since = Instant::now();
        self.wait(true).await;
        since.elapsed() <= MAX_HOLD_TIME
    }

    /// Waits until the link is cut.
    pub async fn closed(&self) {
        self.wait(false).await;
    }

    async fn wait(&self, open: bool) {
        // The sender lives in `self`, so the channel cannot be closed during the wait.
        let _ = self.open.subscribe().wait_for(|now| *now == open).await;
    }

    pub fn counters(&self) -> LinkCounters {
        LinkCounters {
            passed: self.passed.load(Ordering::Relaxed),
            cut: self.held.load(Ordering::Relaxed),
            ..LinkCounters::default()
        }
    }
}
