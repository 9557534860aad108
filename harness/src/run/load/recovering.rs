//! Tracks whether the servers are recovering, for the `load` rule of that name.
//!
//! A server that restarts under full load is often so far behind that it receives a snapshot, which repairs any damage
//! from its crash before that can be detected.

use crate::run::checks::consequences::Consequences;
use crate::run::checks::recovery::Control;
use checker::history::faults::{FaultRecord, Step};
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Maximum length of a recovery, so that a stuck server does not suppress the load indefinitely.
const MAX_DURATION: Duration = Duration::from_secs(10);

/// The recovery state of the cluster. Clones share it.
#[derive(Clone, Default)]
pub struct Recovering {
    control: Arc<Control>,
    since: Arc<Mutex<Option<Instant>>>,
}

impl Recovering {
    pub fn new(control: Arc<Control>) -> Self {
        let since = Arc::default();
        Self { control, since }
    }

    pub fn control(&self) -> &Control {
        &self.control
    }

    /// Starts a recovery when a disruptive fault is healed.
    pub fn note(&self, record: &FaultRecord) {
        if record.step == Step::Heal && Consequences::new(record.kind).needs_recovery {
            *self.since.lock() = Some(Instant::now());
        }
    }

    /// Returns whether a recovery is in progress. It ends when the servers have caught up and their data has been
    /// checked.
    pub fn is_active(&self) -> bool {
        let mut since = self.since.lock();
        since.take_if(|since| since.elapsed() >= MAX_DURATION || self.control.has_verified());
        since.is_some()
    }
}
