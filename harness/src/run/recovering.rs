//! Whether the servers are recovering, for the `load` rule of that name.
//!
//! A server that comes back under full load is often so far behind that it gets a snapshot, which repairs whatever its crash
//! has damaged before anybody has looked.

use super::recovery::Control;
use checker::history::faults::{FaultRecord, Step};
use nemesis::Kind;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Maximum length of a recovery, so that a server that is stuck does not keep the load away.
const MAX_DURATION: Duration = Duration::from_secs(10);

/// Clones share their state.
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

    /// A recovery begins with the healing of a fault that has broken something.
    pub fn note(&self, record: &FaultRecord) {
        let is_harmless = [Kind::Transfer, Kind::Maintenance]
            .map(Kind::name)
            .contains(&record.kind.as_str());
        if record.step == Step::Heal && !is_harmless {
            *self.since.lock() = Some(Instant::now());
        }
    }

    /// It ends when the servers have caught up and their data have been checked.
    pub fn is_now(&self) -> bool {
        let mut since = self.since.lock();
        since.take_if(|since| since.elapsed() >= MAX_DURATION || self.control.has_verified());
        since.is_some()
    }
}
