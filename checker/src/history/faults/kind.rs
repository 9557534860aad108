//! The kinds of fault, under the names that they have on the command line, in files and in reports.
//!
//! The list is in this crate because checks and reports read it. The crate `nemesis` defines how each kind is injected.

use serde::{Deserialize, Serialize};
use std::fmt;

macro_rules! kinds {
    ($($(#[$doc:meta])* $kind:ident = $name:literal,)+) => {
        /// What has happened to the servers, their disks or their links.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        pub enum FaultKind {
            $($(#[$doc])* #[serde(rename = $name)] $kind),+
        }

        impl FaultKind {
            const ALL: &[Self] = &[$(Self::$kind),+];

            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$kind => $name),+
                }
            }
        }
    };
}

// Plans are generated in this order. Add new kinds at the end, so that each seed keeps its plan.
kinds! {
    /// A server has exited by itself. This is journaled, but never injected.
    UnexpectedExit = "unexpected-exit",
    /// A server has gone down with its host or its supervisor. This is never injected either.
    HostLost = "host-lost",
    Kill = "kill",
    Pause = "pause",
    Partition = "partition",
    Lag = "lag",
    PowerLoss = "power-loss",
    Transfer = "transfer",
    Members = "members",
    Reboot = "reboot",
    SlowLink = "slow-link",
    Starve = "starve",
    Clock = "clock",
    DiskFull = "disk-full",
    DiskError = "disk-error",
    DiskSlow = "disk-slow",
    Corrupt = "corrupt",
    LoseEverything = "lose-everything",
    Archive = "archive",
    Upgrade = "upgrade",
    Hold = "hold",
    DiskHang = "disk-hang",
    Maintenance = "maintenance",
    ClientClock = "client-clock",
    Wipe = "wipe",
    Join = "join",
    /// A server gets SIGTERM.
    Stop = "stop",
    /// A second writer of a bucket replaces the first, which still runs.
    Takeover = "takeover",
    /// A request to the bucket fails, or seems to.
    RequestError = "request-error",
}

impl FaultKind {
    /// Returns all kinds but the exits.
    pub fn injected() -> impl Iterator<Item = Self> {
        Self::ALL.iter().copied().filter(|kind| !kind.is_exit())
    }

    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|kind| kind.name() == name)
    }

    /// Returns whether this is an exit of a server that no fault has caused.
    pub fn is_exit(self) -> bool {
        matches!(self, Self::UnexpectedExit | Self::HostLost)
    }

    /// Returns whether a leader that this fault hits cannot go on, as opposed to being slowed down or handing over.
    pub fn removes_leader(self) -> bool {
        use FaultKind::*;
        matches!(self, Kill | Stop | Pause | Partition | PowerLoss | Reboot)
    }

    /// Returns the name followed by the variant, unless that is empty, as in `partition majority-ring`.
    pub fn title(self, variant: &str) -> String {
        if variant.is_empty() {
            self.to_string()
        } else {
            format!("{self} {variant}")
        }
    }
}

impl fmt::Display for FaultKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}
