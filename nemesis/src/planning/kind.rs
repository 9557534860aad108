//! The kinds of fault that the command line and a schedule can name.

use crate::FaultKind;
use crate::faults::definition;
use crate::planning::definition::Frequency;
use itertools::Itertools;
use serde::Deserializer;
use serde::de::{Error, Visitor};
use std::fmt;
use std::sync::LazyLock;

/// The faults that a run injects by default. The others need support from the system, or separate machines.
pub const DEFAULT_KINDS: [FaultKind; 4] = [
    FaultKind::Kill,
    FaultKind::Pause,
    FaultKind::Partition,
    FaultKind::Lag,
];

/// Returns the kinds from which a plan can be generated.
pub fn random_kinds() -> impl Iterator<Item = FaultKind> {
    FaultKind::injected().filter(|kind| definition(*kind).frequency != Frequency::Never)
}

/// Returns the one-line description for `shakedown list`.
pub fn describe_kind(kind: FaultKind) -> &'static str {
    definition(kind).description
}

/// Parses the name of one of the [`random_kinds`].
pub fn parse_kind(name: &str) -> Result<FaultKind, String> {
    let known = random_kinds().find(|kind| kind.name() == name);
    known.ok_or_else(|| {
        format!(
            "unknown fault `{name}`; known: {}",
            random_kinds().join(", ")
        )
    })
}

/// The names that a schedule accepts. It can also wait for the request that `request-error` needs.
static SCHEDULED_NAMES: LazyLock<Vec<&str>> = LazyLock::new(|| {
    let kinds = random_kinds().chain([FaultKind::RequestError]);
    kinds.map(FaultKind::name).collect()
});

/// Deserializes the `kind` of a fault in a schedule or a scenario.
pub(crate) fn deserialize_kind<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<FaultKind, D::Error> {
    // Only an error that a visitor returns gets the position of the name in the file.
    struct Name;

    impl Visitor<'_> for Name {
        type Value = FaultKind;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("a kind of fault")
        }

        fn visit_str<E: Error>(self, name: &str) -> Result<FaultKind, E> {
            match FaultKind::from_name(name) {
                Some(kind) if SCHEDULED_NAMES.contains(&name) => Ok(kind),
                _ => Err(E::unknown_variant(name, &SCHEDULED_NAMES)),
            }
        }
    }

    deserializer.deserialize_str(Name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_kind_has_the_same_name_in_files_as_on_the_command_line() {
        for kind in random_kinds() {
            assert_eq!(deserialize_kind(json!(kind)).unwrap(), kind);
            assert_eq!(parse_kind(kind.name()), Ok(kind));
        }
    }

    #[test]
    fn neither_the_steps_of_scenarios_nor_exits_can_be_planned() {
        for name in ["stop", "takeover", "unexpected-exit", "host-lost"] {
            assert!(parse_kind(name).is_err(), "{name}");
            assert!(deserialize_kind(json!(name)).is_err(), "{name}");
        }
    }
}
