//! Adapts a spec to the description of its system, and rejects what the description rules out.

use super::{Adaptable, Span, TestSpec};
use crate::exit::{Failure, Result};
use nemesis::ScheduledFault;
use std::time::Duration;
use systems::described::Description;

/// Maximum probe interval that a spec allows.
const MAX_PROBE_INTERVAL: Duration = Duration::from_secs(10);

impl TestSpec {
    /// Lengthens the probe interval and the timeout for a slow store, and rejects faults that target unknown helper
    /// processes.
    pub(crate) fn adapt_to(&mut self, description: Option<&Description>) -> Result<()> {
        if let Some(slow_threshold) =
            description.and_then(|description| description.server.slow_response_threshold)
        {
            // Each persistent connection carries one probe at a time. More frequent probes would queue up and all be
            // late.
            let interval_ms =
                (slow_threshold.0.as_millis() as u64).div_ceil(self.nodes.max(1) as u64);
            self.probe_every = self.probe_every.max(Span(
                Duration::from_millis(interval_ms).min(MAX_PROBE_INTERVAL),
            ));
            if self.is_automatic(Adaptable::Deadline) {
                self.deadline = self.deadline.max(Span(2 * slow_threshold.0));
            }
        }
        let helpers = description
            .iter()
            .flat_map(|description| description.server.helpers.keys());
        let helpers: Vec<&str> = helpers.map(String::as_str).collect();
        let mut targeted_helpers = self
            .schedule
            .iter()
            .filter_map(|fault: &ScheduledFault| fault.target.helper());
        let Some(name) = targeted_helpers.find(|name| !helpers.contains(name)) else {
            return Ok(());
        };
        let known = if helpers.is_empty() {
            "it has none".to_owned()
        } else {
            format!("known: {}", helpers.join(", "))
        };
        Err(Failure::usage(format!(
            "schedule: {} has no helper `{name}`; {known}",
            self.system
        )))
    }
}
