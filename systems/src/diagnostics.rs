//! What an adapter has seen go wrong during a run, and a record of its administrative requests for `shakedown system try`.

use crate::System;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use testbed::NodeId;

/// Adapters that run the user's programs and steps, and keep track of their failures.
pub trait Diagnostics: Send + Sync {
    /// Describes the malformed responses that clients received in this run. If there are any, the history proves nothing.
    fn malformed_responses(&self) -> Vec<String>;
    /// Returns the helper programs that fail on every start, by name, each with the end of its log.
    fn failed_helpers(&self) -> BTreeMap<String, String>;
    /// Describes the operator's steps, such as a repair or a membership change, whose last execution has failed.
    fn failed_steps(&self) -> Vec<String>;
    /// Returns the administrative requests and commands since the last call. The first call starts the recording.
    fn take_exchanges(&self) -> Vec<Exchange>;
    /// Returns what [`System::ready`] was still waiting for at its last check.
    fn awaited(&self) -> Option<String>;
}

/// A system without [`Diagnostics`] has nothing to report.
impl dyn System + '_ {
    pub fn malformed_responses(&self) -> Vec<String> {
        self.diagnostics()
            .map(Diagnostics::malformed_responses)
            .unwrap_or_default()
    }

    pub fn failed_helpers(&self) -> BTreeMap<String, String> {
        self.diagnostics()
            .map(Diagnostics::failed_helpers)
            .unwrap_or_default()
    }

    /// Describes the failed steps, and the requests that the bucket has refused because it does not implement them.
    pub fn failed_steps(&self) -> Vec<String> {
        let steps = self.diagnostics().map(Diagnostics::failed_steps);
        let refused = self.bucket().map(|bucket| bucket.limitations());
        steps.into_iter().chain(refused).flatten().collect()
    }

    pub fn take_exchanges(&self) -> Vec<Exchange> {
        self.diagnostics()
            .map(Diagnostics::take_exchanges)
            .unwrap_or_default()
    }
}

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
    /// Keeps only the last response to a request that is repeated.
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
