//! The guarantees and the limits that strata states.

use super::Strata;
use crate::{Configuration, Contract, FailureDetection, Guarantees, Promises, TradeOff};
use std::time::Duration;

/// Maximum time of a shutdown, and of a failover with a short election timeout.
const TIME_LIMIT: Duration = Duration::from_secs(10);

impl Contract for Strata {
    fn guarantees(&self) -> Guarantees {
        self.settings.lock().guarantees()
    }

    fn promises(&self) -> Promises {
        let settings = self.settings.lock();
        let election = settings
            .get("raft.election-timeout")
            .and_then(|text| text::units::parse_duration(&text).ok());
        Promises {
            max_value_bytes: Some(strata::api::limits::MAX_VALUE as u64),
            shutdown: Some(TIME_LIMIT),
            failover: Some(TIME_LIMIT.max(20 * election.unwrap_or_default())),
            needs_majority: settings.get("ack").is_some_and(|ack| ack == "quorum"),
            ..Promises::default()
        }
    }

    fn failure_detection(&self) -> Option<FailureDetection> {
        let timeout = self.setting("raft.election-timeout")?;
        Some(FailureDetection {
            timeout: text::units::duration(&timeout)?,
            demotion: Duration::ZERO,
            about: "--election-timeout, which followers shorten while heartbeats are punctual; a closed connection starts an election at once".into(),
        })
    }

    fn trade_offs(&self) -> Vec<TradeOff> {
        Vec::new()
    }
}
