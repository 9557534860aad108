//! The names of anomalies (Adya 1999; Kingsbury and Alvaro 2020), and which anomalies are special cases of others.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// The class of a dependency cycle, determined by the kinds of its edges.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum CycleClass {
    /// Only ww edges.
    G0,
    /// Only ww and wr edges, with at least one wr.
    G1c,
    /// Exactly one rw edge.
    GSingle,
    /// Two or more rw edges, none of them adjacent.
    GNonadjacent,
    /// Two or more rw edges, at least two of them adjacent.
    G2Item,
    /// Like G2-item, but including predicate reads. Histories have no predicate reads, so this is never reported; it
    /// exists because models forbid it.
    G2,
}

/// The ordering edges that a cycle needs in addition to data dependencies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Scope {
    Data,
    /// Process order: the order of the transactions of one process.
    Process,
    /// Real-time order: one transaction completed before another was invoked.
    Realtime,
}

/// The name of an anomaly. Names are ordered from most to least severe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum AnomalyKind {
    /// A read returned a value that was never written.
    GarbageRead,
    /// A list contains two copies of an element that was appended once.
    DuplicateElements,
    /// Two reads of a list disagree: neither is a prefix of the other.
    IncompatibleOrder,
    /// A committed write was based on an aborted write.
    DirtyUpdate,
    /// Aborted read: a committed transaction read a value written by an aborted one.
    G1a,
    /// Intermediate read: a read returned a value that its writer overwrote in the same transaction.
    G1b,
    /// A transaction read a value before writing that value itself.
    FutureRead,
    /// A transaction contradicts its own earlier reads and writes.
    Internal,
    /// Two transactions read the same version of an object and both wrote it.
    LostUpdate,
    /// A transaction overwrote one write of another transaction, but missed a second write of that transaction.
    StaleOverwrite,
    /// A transaction observed one write of another transaction, and a later read missed a second write of it.
    ObservedTransactionVanishes,
    /// A transaction observed only some of the writes of another, regardless of the order of its reads.
    FracturedRead,
    /// A transaction observed an effect but not its cause.
    CausalityViolation,
    /// Transactions observed the writes of other transactions in conflicting orders.
    LongFork,
    Cycle(CycleClass, Scope),
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("unknown anomaly {0:?}")]
pub struct UnknownAnomaly(pub String);

impl CycleClass {
    pub const ALL: [CycleClass; 6] = [
        CycleClass::G0,
        CycleClass::G1c,
        CycleClass::GSingle,
        CycleClass::GNonadjacent,
        CycleClass::G2Item,
        CycleClass::G2,
    ];

    /// Returns whether every cycle of this shape also counts as a cycle of shape `other`.
    fn implies(self, other: CycleClass) -> bool {
        match self {
            CycleClass::G0 | CycleClass::G1c => other == self || other == CycleClass::G1c,
            _ => other >= self,
        }
    }
}

impl Scope {
    pub const ALL: [Scope; 3] = [Scope::Data, Scope::Process, Scope::Realtime];
}

impl AnomalyKind {
    const PLAIN: [(AnomalyKind, &str); 14] = [
        (AnomalyKind::GarbageRead, "garbage-read"),
        (AnomalyKind::DuplicateElements, "duplicate-elements"),
        (AnomalyKind::IncompatibleOrder, "incompatible-order"),
        (AnomalyKind::DirtyUpdate, "dirty-update"),
        (AnomalyKind::G1a, "G1a"),
        (AnomalyKind::G1b, "G1b"),
        (AnomalyKind::FutureRead, "future-read"),
        (AnomalyKind::Internal, "internal"),
        (AnomalyKind::LostUpdate, "lost-update"),
        (AnomalyKind::StaleOverwrite, "stale-overwrite"),
        (
            AnomalyKind::ObservedTransactionVanishes,
            "observed-transaction-vanishes",
        ),
        (AnomalyKind::FracturedRead, "fractured-read"),
        (AnomalyKind::CausalityViolation, "causality-violation"),
        (AnomalyKind::LongFork, "long-fork"),
    ];

    /// Returns all names, most severe first.
    pub fn all() -> impl Iterator<Item = AnomalyKind> {
        let plain = Self::PLAIN.into_iter().map(|(name, _)| name);
        let cycles = Scope::ALL
            .into_iter()
            .flat_map(|scope| CycleClass::ALL.map(|shape| AnomalyKind::Cycle(shape, scope)));
        plain.chain(cycles)
    }

    /// Returns whether a history with this anomaly also counts as having the anomaly `other`.
    pub(crate) fn implies(self, other: AnomalyKind) -> bool {
        if self == other {
            return true;
        }
        match (self, other) {
            (AnomalyKind::Cycle(shape, scope), AnomalyKind::Cycle(other, wider)) => {
                shape.implies(other) && wider >= scope
            }
            (AnomalyKind::IncompatibleOrder | AnomalyKind::DirtyUpdate, AnomalyKind::G1a) => true,
            (AnomalyKind::FutureRead, AnomalyKind::Internal) => true,
            // Whichever transaction wrote first, the other one missed that write and then overwrote it.
            (AnomalyKind::LostUpdate, AnomalyKind::StaleOverwrite) => true,
            (
                AnomalyKind::LostUpdate
                | AnomalyKind::StaleOverwrite
                | AnomalyKind::CausalityViolation,
                AnomalyKind::Cycle(..),
            ) => AnomalyKind::Cycle(CycleClass::GSingle, Scope::Data).implies(other),
            (AnomalyKind::LongFork, AnomalyKind::Cycle(..)) => {
                AnomalyKind::Cycle(CycleClass::GNonadjacent, Scope::Data).implies(other)
            }
            (AnomalyKind::ObservedTransactionVanishes, _) => {
                AnomalyKind::FracturedRead.implies(other)
            }
            (AnomalyKind::FracturedRead, _) => AnomalyKind::CausalityViolation.implies(other),
            _ => false,
        }
    }

    /// Returns the position in the severity order; 0 is the most severe.
    fn rank(self) -> usize {
        Self::all()
            .position(|name| name == self)
            .unwrap_or(usize::MAX)
    }
}

impl PartialOrd for AnomalyKind {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for AnomalyKind {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        self.rank().cmp(&other.rank())
    }
}

impl fmt::Display for CycleClass {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            CycleClass::G0 => "G0",
            CycleClass::G1c => "G1c",
            CycleClass::GSingle => "G-single",
            CycleClass::GNonadjacent => "G-nonadjacent",
            CycleClass::G2Item => "G2-item",
            CycleClass::G2 => "G2",
        })
    }
}

impl fmt::Display for AnomalyKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            AnomalyKind::Cycle(shape, Scope::Data) => shape.fmt(f),
            AnomalyKind::Cycle(shape, Scope::Process) => write!(f, "{shape}-process"),
            AnomalyKind::Cycle(shape, Scope::Realtime) => write!(f, "{shape}-realtime"),
            plain => {
                let text = Self::PLAIN.iter().find(|(name, _)| name == plain);
                f.write_str(text.map_or("", |(_, text)| text))
            }
        }
    }
}

impl FromStr for AnomalyKind {
    type Err = UnknownAnomaly;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Self::all()
            .find(|name| name.to_string() == text)
            .ok_or_else(|| UnknownAnomaly(text.to_owned()))
    }
}

impl TryFrom<String> for AnomalyKind {
    type Error = UnknownAnomaly;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse()
    }
}

impl From<AnomalyKind> for String {
    fn from(name: AnomalyKind) -> Self {
        name.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_name_round_trips() {
        let names: Vec<AnomalyKind> = AnomalyKind::all().collect();
        assert_eq!(names.len(), 32);
        for name in names {
            assert_eq!(name.to_string().parse(), Ok(name));
        }
        assert!("G3".parse::<AnomalyKind>().is_err());
    }

    #[test]
    fn specific_anomalies_imply_more_general_ones() {
        let name = |text: &str| text.parse::<AnomalyKind>().unwrap();
        for (special, general) in [
            ("G0", "G1c-realtime"),
            ("G0-process", "G1c-process"),
            ("G-single", "G2-item"),
            ("G-single-process", "G2-realtime"),
            ("incompatible-order", "G1a"),
            ("future-read", "internal"),
            ("lost-update", "G-single"),
        ] {
            assert!(name(special).implies(name(general)), "{special}");
            assert!(!name(general).implies(name(special)), "{general}");
        }
        assert!(!name("G1c").implies(name("G-single")));
        assert!(!name("G-single-realtime").implies(name("G2-item-process")));
    }
}
