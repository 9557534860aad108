//! The kinds of fault, with the names used on the command line, in files and in reports.

use crate::definition::Definition;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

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
                    $(Kind::$kind => &crate::$file::DEFINITION),+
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

impl Kind {
    /// The faults that a run injects by default. The others need support from the system, or separate machines.
    pub const DEFAULT: [Kind; 4] = [Kind::Kill, Kind::Pause, Kind::Partition, Kind::Lag];

    pub fn name(self) -> &'static str {
        self.definition().name
    }

    /// Returns the one-line description for `shakedown list`.
    pub fn description(self) -> &'static str {
        self.definition().description
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

impl FromStr for Kind {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let known = Kind::ALL.into_iter().find(|kind| kind.name() == name);
        known.ok_or_else(|| {
            let names = Kind::ALL.map(Kind::name).join(", ");
            format!("unknown fault `{name}`; known: {names}")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_kind_has_the_same_name_in_files_as_on_the_command_line() {
        for kind in Kind::ALL {
            assert_eq!(serde_json::to_value(kind).unwrap(), kind.name());
            assert_eq!(kind.name().parse(), Ok(kind));
        }
    }
}
