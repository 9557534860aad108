//! The faults, one per file, and the list of their kinds.
//!
//! Each file declares a `DEFINITION` and an `OVERLAP`, and implements [`Nemesis`](crate::Nemesis). [`pause`] is a short
//! example, and `docs/extending.md` shows how to add one.

pub mod archive;
pub mod client_clock;
pub mod clock;
pub mod corrupt;
pub mod disk_error;
pub mod disk_full;
pub mod disk_hang;
pub mod disk_slow;
pub(crate) mod disks;
pub(crate) mod helper;
pub mod hold;
pub(crate) mod hold_requests;
mod join;
pub mod kill;
pub mod lag;
pub mod lose_everything;
pub mod maintenance;
pub mod members;
pub mod partition;
pub mod pause;
pub mod power_loss;
pub mod reboot;
pub mod slow_link;
pub mod starve;
pub(crate) mod stop;
pub(crate) mod takeover;
pub(crate) mod task;
pub mod transfer;
pub mod upgrade;
mod wipe;

use crate::definition::Definition;
use crate::planning::overlap::Overlap;
use serde::{Deserialize, Serialize};

macro_rules! kinds {
    ($($kind:ident in $file:ident),+ $(,)?) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(rename_all = "kebab-case")]
        pub enum Kind {
            $($kind),+
        }

        impl Kind {
            pub const ALL: [Kind; [$(Kind::$kind),+].len()] = [$(Kind::$kind),+];

            /// Returns the definition from the fault's module.
            pub fn definition(self) -> &'static Definition {
                match self {
                    $(Kind::$kind => &$file::DEFINITION),+
                }
            }

            /// Returns the rules for overlapping this fault with others.
            pub(crate) fn overlap(self) -> Overlap {
                match self {
                    $(Kind::$kind => $file::OVERLAP),+
                }
            }
        }
    };
}

// Plans are generated in this order. Add new kinds at the end, so that each seed keeps its plan.
kinds! {
    Kill in kill,
    Pause in pause,
    Partition in partition,
    Lag in lag,
    PowerLoss in power_loss,
    Transfer in transfer,
    Members in members,
    Reboot in reboot,
    SlowLink in slow_link,
    Starve in starve,
    Clock in clock,
    DiskFull in disk_full,
    DiskError in disk_error,
    DiskSlow in disk_slow,
    Corrupt in corrupt,
    LoseEverything in lose_everything,
    Archive in archive,
    Upgrade in upgrade,
    Hold in hold,
    DiskHang in disk_hang,
    Maintenance in maintenance,
    ClientClock in client_clock,
    Wipe in wipe,
    Join in join,
}
