//! Every kind of environment, with what is known of it before it is made. Lists, refusals and choices are made from
//! this table.

use crate::doctor::Ability;
use crate::{Environment, Error, Result, loopback, netns};
use serde::{Deserialize, Serialize};
use std::path::Path;
use std::str::FromStr;
use std::sync::Arc;

/// The environment that was asked for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Wanted {
    /// The first of this machine's that works here.
    #[default]
    Auto,
    Netns,
    Loopback,
    /// Machines of an inventory.
    Ssh,
    /// The virtual machines of a Vagrantfile.
    Vagrant,
}

/// Why links carry everything at once.
pub const NO_SHAPES: &str = "links there can only be cut; those of netns can be slowed, and of ssh and vagrant where `tc` has netem";

/// Why no node has a clock of its own.
pub const NO_CLOCKS: &str =
    "nodes there share this machine's clock; those of netns, ssh and vagrant can have their own";

/// A kind of environment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Description {
    pub wanted: Wanted,
    /// As in `--env NAME`.
    pub name: &'static str,
    pub help: &'static str,
    /// Its nodes are other machines than the one of the controller.
    pub elsewhere: bool,
    /// What this machine must be able to do for it.
    pub needs: &'static [Ability],
    /// Its links can be slowed and made lossy, not only cut.
    pub shapes: bool,
    /// Its nodes can have disks on which things go wrong.
    pub disks: bool,
}

/// Those of this machine, the best first; then those elsewhere.
pub const ALL: [Description; 4] = [
    Description {
        wanted: Wanted::Netns,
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
        wanted: Wanted::Loopback,
        name: "loopback",
        help: "nodes on addresses of the loopback interface, with proxies between them; works everywhere",
        elsewhere: false,
        needs: &[Ability::LoopbackAddresses],
        shapes: false,
        disks: false,
    },
    Description {
        wanted: Wanted::Ssh,
        name: "ssh",
        help: "machines of an inventory",
        elsewhere: true,
        needs: &[],
        shapes: true,
        disks: true,
    },
    Description {
        wanted: Wanted::Vagrant,
        name: "vagrant",
        help: "the virtual machines of a Vagrantfile",
        elsewhere: true,
        needs: &[],
        shapes: true,
        disks: true,
    },
];

/// Makes the environment of this machine that has this name, with nodes `n1`, `n2`, ... and their folders in `dir`. For
/// `netns` the program must have called [`netns::enter`] first.
pub async fn open(name: &str, nodes: usize, dir: &Path) -> Result<Arc<dyn Environment>> {
    match by_name(name).map(|known| known.wanted) {
        Some(Wanted::Netns) => Ok(netns::Netns::new(nodes, dir).await?),
        Some(Wanted::Loopback) => Ok(loopback::Loopback::new(nodes, dir).await?),
        _ => Err(Error::Unsupported(format!(
            "no environment {name} on this machine: there are netns, loopback"
        ))),
    }
}

pub fn by_name(name: &str) -> Option<&'static Description> {
    ALL.iter().find(|known| known.name == name)
}

/// All names that `--env` takes, for messages.
pub fn names() -> String {
    format!("auto, {}", ALL.map(|known| known.name).join(", "))
}

impl Wanted {
    /// None: it is still to be chosen.
    pub fn description(self) -> Option<&'static Description> {
        ALL.iter().find(|known| known.wanted == self)
    }

    /// Whether the nodes are to be other machines. What is chosen by itself is never elsewhere.
    pub fn elsewhere(self) -> bool {
        self.description().is_some_and(|known| known.elsewhere)
    }
}

impl FromStr for Wanted {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        let known = by_name(text).map(|known| known.wanted);
        let auto = (text == "auto").then_some(Self::Auto);
        known.or(auto).ok_or_else(|| {
            Error::Unsupported(format!("no environment {text}: there are {}", names()))
        })
    }
}
