//! Limits the memory of all request bodies together.
//!
//! A body counts with the bytes that have arrived, until its request has a response. If there is no room for more, the
//! uploads that have been stalled longest are cancelled, so they cannot keep out clients that do send. Small bodies are
//! exempt: the limit on connections bounds them, and ordinary requests then never compete with large ones.

use crate::api::limits::SMALL_BODY;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::Notify;

/// The memory that request bodies share.
pub struct BodyBudget {
    max_bytes: usize,
    usage: Mutex<Usage>,
}

#[derive(Default)]
struct Usage {
    /// Bytes of all counted bodies, complete or not.
    bytes: usize,
    /// Increases whenever an upload makes progress.
    clock: u64,
    /// The incomplete bodies, by the time of their last progress.
    uploads: BTreeMap<u64, Upload>,
}

struct Upload {
    bytes: usize,
    cancelled: Arc<Notify>,
}

/// One body's part of the budget, which is returned on drop.
pub struct Share {
    budget: Arc<BodyBudget>,
    state: State,
}

enum State {
    Uncounted,
    /// The body is incomplete. It was cancelled if [`Usage::uploads`] no longer has `key`.
    Uploading {
        key: u64,
        cancelled: Arc<Notify>,
    },
    Complete {
        bytes: usize,
    },
}

/// The body must be dropped, because other bodies need the memory.
#[derive(Debug, PartialEq, Eq)]
pub struct NoRoom;

impl BodyBudget {
    pub fn new(max_bytes: usize) -> Arc<Self> {
        Arc::new(Self {
            max_bytes,
            usage: Mutex::default(),
        })
    }

    pub(crate) fn used_bytes(&self) -> usize {
        self.usage.lock().bytes
    }

    /// Starts to account for a new body.
    pub(crate) fn share(self: &Arc<Self>) -> Share {
        Share {
            budget: self.clone(),
            state: State::Uncounted,
        }
    }
}

impl Share {
    /// Records that the incomplete body now occupies `bytes`, and cancels stalled uploads if that needs room.
    pub(crate) fn grow_to(&mut self, bytes: usize) -> Result<(), NoRoom> {
        if bytes <= SMALL_BODY {
            return Ok(());
        }
        let mut usage = self.budget.usage.lock();
        let cancelled = match &self.state {
            State::Uploading { key, .. } => {
                let upload = usage.uploads.remove(key).ok_or(NoRoom)?;
                usage.bytes -= upload.bytes;
                upload.cancelled
            }
            State::Uncounted => Arc::default(),
            State::Complete { .. } => unreachable!("a complete body does not grow"),
        };
        while usage.bytes + bytes > self.budget.max_bytes {
            let (_, stalled) = usage.uploads.pop_first().ok_or(NoRoom)?;
            usage.bytes -= stalled.bytes;
            stalled.cancelled.notify_one();
        }
        usage.bytes += bytes;
        usage.clock += 1;
        let key = usage.clock;
        let upload = Upload {
            bytes,
            cancelled: cancelled.clone(),
        };
        usage.uploads.insert(key, upload);
        self.state = State::Uploading { key, cancelled };
        Ok(())
    }

    /// Completes when the upload has been cancelled.
    pub(crate) async fn cancelled(&self) {
        match &self.state {
            State::Uploading { cancelled, .. } => cancelled.notified().await,
            State::Uncounted | State::Complete { .. } => std::future::pending().await,
        }
    }

    /// Records that the whole body has arrived. It can no longer be cancelled.
    pub fn complete(&mut self) -> Result<(), NoRoom> {
        if let State::Uploading { key, .. } = &self.state {
            let upload = self.budget.usage.lock().uploads.remove(key);
            let bytes = upload.ok_or(NoRoom)?.bytes;
            self.state = State::Complete { bytes };
        }
        Ok(())
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        match &self.state {
            State::Uncounted => {}
            State::Uploading { key, .. } => {
                let mut usage = self.budget.usage.lock();
                if let Some(upload) = usage.uploads.remove(key) {
                    usage.bytes -= upload.bytes;
                }
            }
            State::Complete { bytes } => self.budget.usage.lock().bytes -= bytes,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LARGE: usize = 2 * SMALL_BODY;

    #[test]
    fn the_upload_that_has_been_stalled_longest_makes_room() {
        let budget = BodyBudget::new(2 * LARGE);
        let [mut slow, mut stalled, mut new] = [(); 3].map(|()| budget.share());
        slow.grow_to(LARGE - 1).unwrap();
        stalled.grow_to(LARGE).unwrap();
        slow.grow_to(LARGE).unwrap();
        new.grow_to(LARGE).unwrap();
        assert_eq!(budget.used_bytes(), 2 * LARGE);
        assert_eq!(stalled.complete(), Err(NoRoom));
        assert_eq!(slow.complete(), Ok(()));
        drop((slow, stalled, new));
        assert_eq!(budget.used_bytes(), 0);
    }

    #[test]
    fn complete_bodies_keep_out_large_ones_but_not_small_ones() {
        let budget = BodyBudget::new(LARGE);
        let mut waiting = budget.share();
        waiting.grow_to(LARGE).unwrap();
        waiting.complete().unwrap();
        assert_eq!(budget.share().grow_to(LARGE), Err(NoRoom));
        assert_eq!(budget.share().grow_to(SMALL_BODY), Ok(()));
        drop(waiting);
        assert_eq!(budget.share().grow_to(LARGE), Ok(()));
    }
}
