//! A record of the administrative requests and commands of a system, which `shakedown system try` shows.

use parking_lot::Mutex;
use testbed::NodeId;

/// A request or a command on one server, and its result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Exchange {
    pub node: NodeId,
    pub request: String,
    pub response: String,
    /// Whether it is one of the requests for the server's status or readiness.
    pub is_status: bool,
}

/// Records nothing until it is first emptied.
#[derive(Default)]
pub(crate) struct Exchanges(Mutex<Option<Vec<Exchange>>>);

impl Exchanges {
    /// Of a request that is repeated, only the last response is kept.
    pub fn record(&self, exchange: impl FnOnce() -> Exchange) {
        if let Some(all) = &mut *self.0.lock() {
            let new = exchange();
            all.retain(|old| old.node != new.node || old.request != new.request);
            all.push(new);
        }
    }

    pub fn take(&self) -> Vec<Exchange> {
        self.0.lock().replace(Vec::new()).unwrap_or_default()
    }
}
