//! What a store needs from its cluster and its clients: the section `cluster` of a description.

use schemars::JsonSchema;
use serde::Deserialize;

/// What a store needs to serve again after all its servers have crashed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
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
#[non_exhaustive]
pub enum Clients {
    /// Every server does.
    #[default]
    All,
    /// Only the leader does, so the others get just a few requests.
    Leader,
}

#[derive(Clone, Copy, Debug, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[schemars(rename = "Cluster")]
pub(crate) struct Section {
    /// What the cluster needs in order to serve again after all its servers were down.
    pub restart: Restart,
    /// Which servers the clients send their requests to.
    pub clients: Clients,
}
