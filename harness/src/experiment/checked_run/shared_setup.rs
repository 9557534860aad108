//! Decides which cells can share a deployment: those that differ only in settings that a restart can change.

use crate::spec::TestSpec;
use results::experiment::{Durability, Fault};
use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use systems::{SERVER_DEFAULT, System};

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct SharedSetup {
    /// A hash of what a restart cannot change: the spec without its name, its faults and the values in `changing`.
    fixed: u64,
    is_separate: bool,
    /// The settings that a restart can change, with defaults filled in.
    pub changing: BTreeMap<String, String>,
    /// Whether one run may serve several rounds of a cell.
    pub(crate) joins_rounds: bool,
}

impl SharedSetup {
    /// Returns `None` if the cell needs runs of its own. That is the case if its faults, or the kill that changes the
    /// settings, may lose acknowledged writes, because later cells would start from an incomplete state.
    pub(crate) fn new(spec: &TestSpec, fault: Fault, system: &dyn System) -> Option<Self> {
        let servers = system.servers()?;
        let guarantees = system.guarantees();
        let keeps_all = guarantees.durability == Some(Durability::Always);
        let loses_power = guarantees.kill_loses_unsynced || fault == Fault::PowerLoss;
        if loses_power && !keeps_all || fault == Fault::LoseEverything {
            return None;
        }
        let mut fixed = TestSpec {
            name: String::new(),
            schedule: Vec::new(),
            ..spec.clone()
        };
        let mut changing = BTreeMap::new();
        for setting in system.settings() {
            if !servers.can_set(setting.key) {
                continue;
            }
            let chosen = fixed.settings.remove(setting.key);
            let value = chosen.map(|value| value.0);
            // A setting whose default the server chooses can be set, but not reset.
            let default = (setting.default != SERVER_DEFAULT).then(|| setting.default.to_owned());
            changing.extend(
                value
                    .or(default)
                    .map(|value| (setting.key.to_owned(), value)),
            );
        }
        let fixed = (
            serde_json::to_string(&fixed).ok()?,
            Vec::from_iter(changing.keys()),
        );
        Some(Self {
            fixed: BuildHasherDefault::<DefaultHasher>::default().hash_one(fixed),
            is_separate: false,
            changing,
            joins_rounds: false,
        })
    }

    /// Makes it share runs only with others that were separated.
    pub(crate) fn separate(&mut self) {
        self.is_separate = true;
    }

    /// Returns whether a restart can turn one configuration into the other.
    pub fn shares_with(&self, other: &Self) -> bool {
        self.fixed == other.fixed && self.is_separate == other.is_separate
    }

    /// Returns the settings that differ from those of `other`.
    pub fn changed_from(&self, other: &Self) -> BTreeMap<String, String> {
        let settings = self.changing.iter();
        let changed = settings.filter(|(name, value)| other.changing.get(*name) != Some(value));
        changed
            .map(|(name, value)| (name.clone(), value.clone()))
            .collect()
    }
}
