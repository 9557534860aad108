//! What a store needs from its cluster and its clients: the section `cluster` of a description.

use crate::described::template::{Resolver, Template};
use schemars::JsonSchema;
use serde::Deserialize;

/// What a store needs to serve again after all its servers have crashed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Restart {
    /// Any majority of its servers is enough.
    #[default]
    Majority,
    /// All servers must be started.
    AllNodes,
    /// An operator must intervene, for example to choose the server that starts the cluster.
    Operator,
}

/// Which servers accept the clients' requests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Clients {
    /// Every server does.
    #[default]
    All,
    /// Only the leader does, so the others get just a few requests.
    Leader,
}

/// The servers that must run for a write to be acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Quorum {
    /// More than half of the members.
    Majority,
}

#[derive(Clone, Debug, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[schemars(rename = "Cluster")]
pub(crate) struct Section {
    /// What the cluster needs in order to serve again after all its servers were down.
    pub restart: Restart,
    /// Which servers the clients send their requests to.
    pub clients: Clients,
    /// The servers that must run for a write to be acknowledged. Without it, that is not checked.
    pub quorum: Option<Quorum>,
    /// `all`, or a number if only some servers hold the data, and tasks may change which.
    pub replicas: Option<Template>,
    /// Whether one server alone is a supported deployment too. Some rounds of an exploration then have only one.
    #[serde(rename = "single-server")]
    pub runs_alone: bool,
    /// How the servers notice that their leader has gone silent. A comparison reports it, and plans its time by it.
    #[serde(rename = "failure-detection")]
    pub failure_detection: Option<FailureDetection>,
}

#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct FailureDetection {
    /// The silence after which the leader may be replaced, such as `{set.election.ms}ms`.
    timeout: Template,
    /// A factor of that time, such as a number of ticks.
    times: Option<Template>,
    /// Which settings determine it, in the store's own terms.
    about: Template,
    /// How long a leader that was replaced needs after its return to become a follower with the new data, such as `10s`.
    demotion: Option<Template>,
}

impl FailureDetection {
    pub fn templates(&self) -> impl Iterator<Item = &Template> {
        [&self.timeout, &self.about]
            .into_iter()
            .chain(&self.times)
            .chain(&self.demotion)
    }

    /// Returns `None` if these settings do not give a duration and a whole number.
    pub fn resolve(&self, settings: &dyn Resolver) -> Option<crate::FailureDetection> {
        let times = match &self.times {
            Some(times) => times.fill(settings).ok()?.parse().ok()?,
            None => 1,
        };
        let demotion = match &self.demotion {
            Some(time) => text::units::duration(&time.fill(settings).ok()?)?,
            None => std::time::Duration::ZERO,
        };
        Some(crate::FailureDetection {
            demotion,
            timeout: text::units::duration(&self.timeout.fill(settings).ok()?)?
                .checked_mul(times)?,
            about: self.about.fill(settings).ok()?,
        })
    }
}
