//! Chooses between the defaults of a store and those of its description.

use crate::exit::Result;
use crate::spec::{Size, TestSpec};
use std::path::PathBuf;

/// The values of the settings that the user does not give.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Profile {
    /// The store's own defaults
    Stock,
    /// Those of its description, which make faults and snapshots frequent
    Test,
}

impl Profile {
    /// Writes the values into the spec, so that it repeats as it ran.
    pub fn apply_to(self, spec: &mut TestSpec, binary: Option<PathBuf>) -> Result<()> {
        if self == Self::Test {
            return Ok(());
        }
        // A tuning's state may be larger than the prefill of a run can be.
        let bare = TestSpec {
            prefill: Size(0),
            ..spec.clone()
        };
        let system = crate::run::prepare::validate(bare, binary)?.system;
        let deviations = system.deviations();
        for deviation in deviations
            .into_iter()
            .filter(|deviation| !deviation.is_fixed)
        {
            spec.settings
                .entry(deviation.key.to_owned())
                .or_insert(crate::spec::Setting(deviation.stock));
        }
        Ok(())
    }
}
