//! Transactional consistency models and the anomalies that they forbid (Adya 1999; Bailis et al. 2013; Cerone, Bernardi
//! and Gotsman 2015; Cerone and Gotsman 2016; Daudjee and Salem 2006).
//!
//! Each model is defined by the anomalies that it forbids *in addition to* those forbidden by the weaker models.

use super::anomalies::{AnomalyKind, CycleClass, Scope};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// A transactional consistency model (isolation level).
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(rename_all = "kebab-case")]
pub enum Isolation {
    ReadUncommitted,
    ReadCommitted,
    MonotonicAtomicView,
    CursorStability,
    ReadAtomic,
    UpdateAtomic,
    Causal,
    Prefix,
    ConsistentView,
    ParallelSnapshotIsolation,
    RepeatableRead,
    SnapshotIsolation,
    Serializable,
    StrongSessionReadUncommitted,
    StrongSessionReadCommitted,
    StrongSessionSnapshotIsolation,
    StrongSessionSerializable,
    StrongReadUncommitted,
    StrongReadCommitted,
    StrongSnapshotIsolation,
    #[default]
    StrictSerializable,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("unknown consistency model {name:?}; known: {known}")]
pub struct UnknownIsolation {
    pub name: String,
    pub known: String,
}

const fn data(shape: CycleClass) -> AnomalyKind {
    AnomalyKind::Cycle(shape, Scope::Data)
}

const fn process(shape: CycleClass) -> AnomalyKind {
    AnomalyKind::Cycle(shape, Scope::Process)
}

const fn realtime(shape: CycleClass) -> AnomalyKind {
    AnomalyKind::Cycle(shape, Scope::Realtime)
}

use Isolation::*;

/// A model, its name, the next weaker models, and the additional anomalies that it forbids.
type Row = (
    Isolation,
    &'static str,
    &'static [Isolation],
    &'static [AnomalyKind],
);

const TABLE: &[Row] = &[
    (
        ReadUncommitted,
        "read-uncommitted",
        &[],
        &[
            data(CycleClass::G0),
            AnomalyKind::GarbageRead,
            AnomalyKind::DuplicateElements,
        ],
    ),
    (
        ReadCommitted,
        "read-committed",
        &[ReadUncommitted],
        &[AnomalyKind::G1a, AnomalyKind::G1b, data(CycleClass::G1c)],
    ),
    (
        MonotonicAtomicView,
        "monotonic-atomic-view",
        &[ReadCommitted],
        &[AnomalyKind::ObservedTransactionVanishes],
    ),
    (
        CursorStability,
        "cursor-stability",
        &[ReadCommitted],
        &[AnomalyKind::LostUpdate],
    ),
    (
        ReadAtomic,
        "read-atomic",
        &[MonotonicAtomicView],
        &[
            AnomalyKind::Internal,
            AnomalyKind::FutureRead,
            AnomalyKind::FracturedRead,
        ],
    ),
    (
        UpdateAtomic,
        "update-atomic",
        &[ReadAtomic],
        &[AnomalyKind::StaleOverwrite],
    ),
    (
        Causal,
        "causal",
        &[ReadAtomic],
        &[AnomalyKind::CausalityViolation],
    ),
    (Prefix, "prefix", &[Causal], &[AnomalyKind::LongFork]),
    (
        ConsistentView,
        "consistent-view",
        &[CursorStability],
        &[data(CycleClass::GSingle)],
    ),
    (
        ParallelSnapshotIsolation,
        "parallel-snapshot-isolation",
        &[Causal, UpdateAtomic],
        &[data(CycleClass::GSingle)],
    ),
    (
        RepeatableRead,
        "repeatable-read",
        &[CursorStability, MonotonicAtomicView],
        &[data(CycleClass::G2Item)],
    ),
    (
        SnapshotIsolation,
        "snapshot-isolation",
        &[ParallelSnapshotIsolation, Prefix, ConsistentView],
        &[data(CycleClass::GNonadjacent)],
    ),
    (
        Serializable,
        "serializable",
        &[SnapshotIsolation, RepeatableRead],
        &[data(CycleClass::G2)],
    ),
    (
        StrongSessionReadUncommitted,
        "strong-session-read-uncommitted",
        &[ReadUncommitted],
        &[process(CycleClass::G0)],
    ),
    (
        StrongSessionReadCommitted,
        "strong-session-read-committed",
        &[ReadCommitted, StrongSessionReadUncommitted],
        &[process(CycleClass::G1c)],
    ),
    (
        StrongSessionSnapshotIsolation,
        "strong-session-snapshot-isolation",
        &[SnapshotIsolation, StrongSessionReadCommitted],
        &[process(CycleClass::GNonadjacent)],
    ),
    (
        StrongSessionSerializable,
        "strong-session-serializable",
        &[Serializable, StrongSessionSnapshotIsolation],
        &[process(CycleClass::G2)],
    ),
    (
        StrongReadUncommitted,
        "strong-read-uncommitted",
        &[StrongSessionReadUncommitted],
        &[realtime(CycleClass::G0)],
    ),
    (
        StrongReadCommitted,
        "strong-read-committed",
        &[StrongSessionReadCommitted, StrongReadUncommitted],
        &[realtime(CycleClass::G1c)],
    ),
    (
        StrongSnapshotIsolation,
        "strong-snapshot-isolation",
        &[StrongSessionSnapshotIsolation, StrongReadCommitted],
        &[realtime(CycleClass::GNonadjacent)],
    ),
    (
        StrictSerializable,
        "strict-serializable",
        &[StrongSessionSerializable, StrongSnapshotIsolation],
        &[realtime(CycleClass::G2)],
    ),
];

/// The other names that Elle and Adya have for these models.
const ALIASES: [(&str, Isolation); 9] = [
    ("strong-serializable", StrictSerializable),
    ("conflict-serializable", Serializable),
    ("PL-1", ReadUncommitted),
    ("PL-2", ReadCommitted),
    ("PL-CS", CursorStability),
    ("PL-2.99", RepeatableRead),
    ("PL-SI", SnapshotIsolation),
    ("PL-3", Serializable),
    ("PL-SS", StrictSerializable),
];

impl Isolation {
    /// Returns all models. Each model comes after the models that it implies.
    pub fn all() -> impl Iterator<Item = Isolation> {
        TABLE.iter().map(|(model, ..)| *model)
    }

    fn row(self) -> &'static Row {
        // The table is in the same order as the enum, which a test verifies.
        &TABLE[self as usize]
    }

    pub fn name(self) -> &'static str {
        self.row().1
    }

    /// Returns whether every history that satisfies this model also satisfies `weaker`.
    pub(crate) fn implies(self, weaker: Isolation) -> bool {
        self == weaker || self.row().2.iter().any(|below| below.implies(weaker))
    }

    /// Returns whether a history with this anomaly violates this model.
    pub fn forbids(self, anomaly: AnomalyKind) -> bool {
        let (_, _, below, forbidden) = self.row();
        forbidden.iter().any(|name| anomaly.implies(*name))
            || below.iter().any(|model| model.forbids(anomaly))
    }

    /// Returns all models that a history with these anomalies violates.
    pub(crate) fn excluded_by(anomalies: &[AnomalyKind]) -> Vec<Isolation> {
        Self::all()
            .filter(|model| anomalies.iter().any(|anomaly| model.forbids(*anomaly)))
            .collect()
    }

    /// Returns the elements of `models` that imply no other element.
    pub(crate) fn weakest(models: &[Isolation]) -> Vec<Isolation> {
        let is_weakest = |model: &Isolation| {
            !models
                .iter()
                .any(|other| other != model && model.implies(*other))
        };
        models.iter().copied().filter(is_weakest).collect()
    }

    /// Returns the elements of `models` that no other element implies.
    pub fn strongest(models: &[Isolation]) -> Vec<Isolation> {
        let is_strongest = |model: &Isolation| {
            !models
                .iter()
                .any(|other| other != model && other.implies(*model))
        };
        models.iter().copied().filter(is_strongest).collect()
    }
}

impl fmt::Display for Isolation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Isolation {
    type Err = UnknownIsolation;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let name = text.trim_start_matches(':');
        let names = Self::all().map(|model| (model.name(), model));
        (names.chain(ALIASES))
            .find_map(|(known, model)| known.eq_ignore_ascii_case(name).then_some(model))
            .ok_or_else(|| UnknownIsolation {
                name: text.to_owned(),
                known: Self::all().map(Self::name).collect::<Vec<_>>().join(", "),
            })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(models: &[Isolation]) -> Vec<&'static str> {
        models.iter().map(|model| model.name()).collect()
    }

    fn boundary(anomalies: &[&str]) -> (Vec<&'static str>, Vec<&'static str>) {
        let anomalies: Vec<AnomalyKind> =
            anomalies.iter().map(|name| name.parse().unwrap()).collect();
        let not = Isolation::excluded_by(&anomalies);
        let may_be: Vec<Isolation> = Isolation::all()
            .filter(|model| !not.contains(model))
            .collect();
        (
            names(&Isolation::weakest(&not)),
            names(&Isolation::strongest(&may_be)),
        )
    }

    #[test]
    fn the_table_matches_the_enum_order_and_names_round_trip() {
        for (at, model) in Isolation::all().enumerate() {
            assert_eq!(model as usize, at);
            assert_eq!(model.name().parse(), Ok(model));
            assert_eq!(
                serde_json::to_value(model).unwrap(),
                serde_json::json!(model.name())
            );
        }
        let error = "snapshot".parse::<Isolation>().unwrap_err().to_string();
        assert!(error.starts_with("unknown consistency model \"snapshot\"; known: read-unc"));
    }

    #[test]
    fn strict_serializability_implies_every_model() {
        for model in Isolation::all() {
            assert!(StrictSerializable.implies(model));
            for anomaly in AnomalyKind::all().filter(|anomaly| model.forbids(*anomaly)) {
                assert!(StrictSerializable.forbids(anomaly));
            }
        }
    }

    #[test]
    fn anomalies_separate_the_models() {
        assert_eq!(boundary(&[]), (vec![], vec!["strict-serializable"]));
        assert_eq!(
            boundary(&["G2-item"]),
            (vec!["repeatable-read"], vec!["strong-snapshot-isolation"])
        );
        assert_eq!(
            boundary(&["G-single-realtime"]),
            (
                vec!["strong-snapshot-isolation"],
                vec!["strong-session-serializable", "strong-read-committed"]
            )
        );
        assert_eq!(
            boundary(&["lost-update"]).0,
            ["cursor-stability", "update-atomic"]
        );
        assert_eq!(boundary(&["G0"]), (vec!["read-uncommitted"], vec![]));
        assert_eq!(
            boundary(&["G1a"]),
            (vec!["read-committed"], vec!["strong-read-uncommitted"])
        );
    }
}
