//! Formats and parses a [`Kind`] of fault by the name used on the command line, in files and in reports.

use crate::Kind;
use std::fmt;
use std::str::FromStr;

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
