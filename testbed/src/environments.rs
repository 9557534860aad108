//! The table of all kinds of environment and their static properties. Listings, capability checks and the choice of an
//! environment are derived from it.

use crate::doctor::Ability;
use crate::{Environment, Error, Result, loopback, netns};
use serde::{Deserialize, Serialize};
use std::path::Path;
use std::str::FromStr;
use std::sync::Arc;

/// The requested environment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum EnvironmentKind {
    /// The first local environment that works on this machine.
    #[default]
    Auto,
    Netns,
    Loopback,
    /// The machines in an inventory file.
    Ssh,
    /// The virtual machines of a Vagrantfile.
    Vagrant,
}

/// The error message for an environment whose links cannot be degraded.
pub const NO_TRAFFIC_SHAPING: &str = "this environment can only block links; use --env netns, or ssh or vagrant on hosts where `tc` has netem";

/// The error message for an environment whose nodes have no clocks of their own.
pub const NO_CLOCKS: &str = "the nodes share this machine's clock; use --env netns, ssh or vagrant";

/// A kind of environment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Description {
    pub wanted: EnvironmentKind,
    /// The name in `--env NAME`.
    pub name: &'static str,
    pub help: &'static str,
    /// Whether the nodes run on machines other than the controller's.
    pub elsewhere: bool,
    /// The capabilities that this machine must have.
    pub needs: &'static [Ability],
    /// Whether links can be delayed and made lossy, in addition to being blocked.
    pub shapes: bool,
    /// Whether nodes can have simulated disks.
    pub disks: bool,
}

/// All environments: the local ones in order of preference, then the remote ones.
pub const ALL: [Description; 4] = [
    Description {
        wanted: EnvironmentKind::Netns,
        name: "netns",
        help: "nodes in namespaces of this machine, with a packet switch between them",
        elsewhere: false,
        needs: &[
            Ability::NetworkNamespaces,
            Ability::ProcMount,
            Ability::VirtualLinks,
            Ability::PacketSockets,
        ],
        shapes: true,
        disks: true,
    },
    Description {
        wanted: EnvironmentKind::Loopback,
        name: "loopback",
        help: "nodes on addresses of the loopback interface, with proxies between them; works everywhere",
        elsewhere: false,
        needs: &[Ability::LoopbackAddresses],
        shapes: false,
        disks: false,
    },
    Description {
        wanted: EnvironmentKind::Ssh,
        name: "ssh",
        help: "remote machines listed in an inventory",
        elsewhere: true,
        needs: &[],
        shapes: true,
        disks: true,
    },
    Description {
        wanted: EnvironmentKind::Vagrant,
        name: "vagrant",
        help: "the virtual machines of a Vagrantfile",
        elsewhere: true,
        needs: &[],
        shapes: true,
        disks: true,
    },
];

/// Creates the local environment with this name, with nodes `n1`, `n2`, ... whose directories are in `dir`. For
/// `netns`, the program must have called [`netns::enter`] first.
pub async fn open(name: &str, nodes: usize, dir: &Path) -> Result<Arc<dyn Environment>> {
    match by_name(name).map(|known| known.wanted) {
        Some(EnvironmentKind::Netns) => Ok(netns::Netns::new(nodes, dir).await?),
        Some(EnvironmentKind::Loopback) => Ok(loopback::Loopback::new(nodes, dir).await?),
        _ => Err(Error::Unsupported(format!(
            "unknown local environment {name} (known: netns, loopback)"
        ))),
    }
}

pub fn by_name(name: &str) -> Option<&'static Description> {
    ALL.iter().find(|known| known.name == name)
}

/// Returns all names that `--env` accepts, for error messages.
pub fn names() -> String {
    format!("auto, {}", ALL.map(|known| known.name).join(", "))
}

impl EnvironmentKind {
    /// Returns the environment's description, or `None` for [`EnvironmentKind::Auto`].
    pub fn description(self) -> Option<&'static Description> {
        ALL.iter().find(|known| known.wanted == self)
    }

    /// Returns whether the nodes run on other machines. [`EnvironmentKind::Auto`] always chooses a local environment.
    pub fn is_remote(self) -> bool {
        self.description().is_some_and(|known| known.elsewhere)
    }
}

impl FromStr for EnvironmentKind {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        let known = by_name(text).map(|known| known.wanted);
        let auto = (text == "auto").then_some(Self::Auto);
        known.or(auto).ok_or_else(|| {
            Error::Unsupported(format!("unknown environment {text} (known: {})", names()))
        })
    }
}
