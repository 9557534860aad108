//! The `load` field of a spec: request rates and read percentages for individual servers.

use super::{TestSpec, within};
use crate::exit::{Failure, Result};
use serde::{Deserialize, Serialize};
use testbed::NodeId;

/// The roles that a rule can name instead of a node.
const ROLES: [&str; 5] = ["all", "leader", "follower", "hit", RECOVERING];
/// The role that matches all servers from the healing of a fault until they have recovered.
pub(crate) const RECOVERING: &str = "recovering";

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LoadRule {
    /// A node, `all`, `leader`, `follower`, `hit` (the targets of faults that are in force) or `recovering` (all, from the
    /// healing of a fault until they have recovered and their data have been checked).
    pub servers: String,
    /// Restricts the rule to the time when the fault with this number is active.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub during: Option<u32>,
    /// Maximum operations per second for each of these servers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "text::units::field::optional_rate")]
    pub rate: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub read_percent: Option<u32>,
}

impl LoadRule {
    pub(super) fn validate(&self, spec: &TestSpec) -> Result<()> {
        let servers = self.servers.as_str();
        if !ROLES.contains(&servers)
            && !(1..=spec.nodes).any(|number| NodeId::numbered(number).as_str() == servers)
        {
            return Err(Failure::usage(format!(
                "load: `{servers}` names no servers; known: {}, n1 to n{}",
                ROLES.join(", "),
                spec.nodes
            )));
        }
        if let Some(fault) = self
            .during
            .filter(|fault| !(1..=spec.schedule.len()).contains(&(*fault as usize)))
        {
            return Err(Failure::usage(format!(
                "load: the schedule has no fault {fault}; its faults count from 1"
            )));
        }
        within(&[
            ("load: rate", self.rate.unwrap_or_default(), 0, 10_000_000),
            (
                "load: read_percent",
                self.read_percent.unwrap_or_default().into(),
                0,
                100,
            ),
        ])
    }
}
