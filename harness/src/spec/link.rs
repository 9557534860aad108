//! The network between the servers: the field `link` of a spec.

use super::{Size, Span, within};
use crate::exit::{Failure, Result};
use itertools::Itertools;
use serde::{Deserialize, Serialize};
use std::fmt;
use testbed::{Environment, LinkCapacity};

/// The limits of all links between two servers. Those to the clients have none.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Link {
    /// Bytes per second that each server can send to the others together.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bandwidth: Option<Size>,
    /// The delay of each packet, in one direction.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delay: Option<Span>,
}

impl Link {
    pub(super) fn validate(&self, environment: &str) -> Result<()> {
        if !["auto", "netns"].contains(&environment) {
            return Err(Failure::usage(format!(
                "link: only the environment netns can limit its links, and this one is {environment}"
            )));
        }
        if let Some(bandwidth) = self.bandwidth {
            within(&[("link.bandwidth", bandwidth.0, 16 << 10, 100 << 30)])?;
        }
        within(&[("link.delay", self.delay.map_or(0, Span::millis), 0, 1_000)])
    }

    /// Sets the capacity of all links between the nodes.
    pub fn apply(&self, environment: &dyn Environment) -> Result<()> {
        let capacity = LinkCapacity {
            bytes_per_s: self.bandwidth.map(|size| size.0),
            delay: self.delay.map(|span| span.0).unwrap_or_default(),
        };
        let network = environment.network();
        let network =
            network.ok_or_else(|| Failure::usage("link: this environment has no links"))?;
        for [one, other] in environment.nodes().iter().array_combinations() {
            network.set_capacity(one.id(), other.id(), capacity)?;
            network.set_capacity(other.id(), one.id(), capacity)?;
        }
        Ok(())
    }
}

impl fmt::Display for Link {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let size = results::amounts::size;
        let bandwidth = self
            .bandwidth
            .map(|rate| format!("{}/s from each server", size(rate.0)));
        let delay = self.delay.map(|delay| format!("a delay of {delay}"));
        f.write_str(&bandwidth.into_iter().chain(delay).join(" and "))
    }
}
