//! The faults that tunings, sweeps and comparisons measure.

use serde::{Deserialize, Serialize};
use std::fmt;

/// What happens to the cluster in the trials of a cell.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Fault {
    /// No fault. Such a cell measures the costs and the speed.
    #[serde(alias = "none")]
    Control,
    KillLeader,
    KillFollower,
    /// All servers are killed and started again.
    KillAll,
    /// Like `KillAll`, and unsynced data is lost.
    PowerLoss,
    /// A follower is isolated until the log no longer has the entries that it needs.
    Lag,
    /// The leader cannot reach the others.
    Partition,
    /// All servers and their data are lost and come back from the archive.
    LoseEverything,
    /// The leader is frozen.
    PauseLeader,
}

impl Fault {
    /// Every fault, without the control.
    pub const ALL: [Self; 8] = [
        Self::KillLeader,
        Self::PauseLeader,
        Self::Partition,
        Self::KillAll,
        Self::KillFollower,
        Self::Lag,
        Self::PowerLoss,
        Self::LoseEverything,
    ];
    /// The faults after which another server must take over.
    pub const FAILOVERS: [Self; 3] = [Self::KillLeader, Self::PauseLeader, Self::Partition];

    /// Returns the faults and then the control, in the order of a comparison's cells.
    pub fn all_with_control() -> impl Iterator<Item = Self> {
        Self::ALL.into_iter().chain([Self::Control])
    }

    /// Returns whether clients lose service until a failover or a restart.
    pub fn takes_service(self) -> bool {
        self.hits_all() || Self::FAILOVERS.contains(&self)
    }

    /// Returns whether servers restart and recover from their stored data.
    pub fn restarts(self) -> bool {
        self.hits_all() || matches!(self, Self::KillLeader | Self::KillFollower)
    }

    /// Returns whether all servers are hit, so that service waits for their restart.
    pub fn hits_all(self) -> bool {
        matches!(self, Self::KillAll | Self::PowerLoss | Self::LoseEverything)
    }

    /// Returns whether acknowledged writes may be lost. A run has at most one such fault.
    pub fn may_lose(self) -> bool {
        matches!(self, Self::PowerLoss | Self::LoseEverything)
    }

    /// Returns its name in `--after`, in a sweep's `scenarios` and in the records.
    pub fn name(self) -> &'static str {
        match self {
            Self::Control => "control",
            Self::KillLeader => "kill-leader",
            Self::KillFollower => "kill-follower",
            Self::KillAll => "kill-all",
            Self::PowerLoss => "power-loss",
            Self::Lag => "lag",
            Self::Partition => "partition",
            Self::LoseEverything => "lose-everything",
            Self::PauseLeader => "pause-leader",
        }
    }

    /// Returns what a comparison's cell with this fault measures.
    pub fn title(self) -> &'static str {
        if self == Self::Control {
            "speed"
        } else {
            self.name()
        }
    }
}

impl std::str::FromStr for Fault {
    type Err = String;

    /// Parses the name of a fault. The control is not one.
    fn from_str(name: &str) -> Result<Self, String> {
        let found = Self::ALL
            .into_iter()
            .find(|fault| fault.name() == name.trim());
        found.ok_or_else(|| format!("expected one of {}", Self::ALL.map(Self::name).join(", ")))
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}
