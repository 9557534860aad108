//! A plan lists the faults of a run with their start times and durations. The same seed gives the same plan, and a plan
//! can be printed, stored and replayed.

use crate::archive::ArchiveVariant;
use crate::clock::Jump;
use crate::corrupt::Bits;
use crate::hold::Packets;
use crate::links::Shape;
use crate::members::Change;
use crate::planning::scheduled::written::WrittenDetails;
use crate::power_loss::Survivors;
use crate::slow_link::Quality;
use crate::upgrade::Direction;
use crate::{Details, Kind, ScheduledFault, Target};
use checker::history::faults::FaultTraits;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

/// A fault to inject. Times are in milliseconds. A fault never starts earlier than planned, but starts later if the
/// previous ones took longer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlannedFault {
    /// The fault's number, starting at 1. Defaults to its position in the plan.
    pub number: u32,
    pub kind: Kind,
    /// Which variant to inject, for kinds that have several.
    pub variant: Option<Variant>,
    pub target: Target,
    /// Start time, relative to the start of the run.
    pub start_ms: u64,
    /// Time from the fault's effect to its healing. `lag` is healed as soon as it is effective, so for it this is the
    /// expected time to get there.
    pub duration_ms: u64,
    /// Pause between the healing and the next fault.
    pub pause_ms: u64,
    /// If set, the pause begins once clients are served as they were before the fault, or at most this long after the
    /// healing.
    pub steady_within_ms: Option<u64>,
    /// System settings for all servers that are started from this fault's healing on. Running servers are not affected.
    pub settings: BTreeMap<String, String>,
    pub details: Details,
}

/// Declares [`Variant`] from the variant type of each kind that has one.
macro_rules! variants {
    ($($kind:ident($inner:ty)),+ $(,)?) => {
        /// The variant of a fault. Variant names are unique across all kinds.
        #[derive(
            Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
        )]
        #[serde(untagged)]
        pub enum Variant {
            $($kind($inner)),+
        }

        impl Variant {
            /// Returns the kind of fault that this variant belongs to.
            pub(crate) fn kind(self) -> Kind {
                match self {
                    $(Variant::$kind(_) => Kind::$kind),+
                }
            }
        }

        impl fmt::Display for Variant {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                match self {
                    $(Variant::$kind(inner) => inner.fmt(f)),+
                }
            }
        }

        $(
            impl From<$inner> for Variant {
                fn from(inner: $inner) -> Self {
                    Variant::$kind(inner)
                }
            }

            impl TryFrom<Variant> for $inner {
                type Error = ();

                fn try_from(variant: Variant) -> Result<Self, ()> {
                    match variant {
                        Variant::$kind(inner) => Ok(inner),
                        _ => Err(()),
                    }
                }
            }
        )+
    };
}

variants! {
    Partition(Shape),
    Members(Change),
    SlowLink(Quality),
    Clock(Jump),
    Archive(ArchiveVariant),
    Upgrade(Direction),
    Hold(Packets),
    Corrupt(Bits),
    PowerLoss(Survivors),
}

/// The faults of a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultPlan {
    pub seed: u64,
    pub nodes: usize,
    pub duration_ms: u64,
    pub faults: Vec<ScheduledFault>,
    /// Partition shapes that were skipped because the cluster is too small.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub left_out: Vec<Shape>,
}

impl FaultPlan {
    /// Returns a plan without faults.
    pub fn quiet(seed: u64, nodes: usize, duration: Duration) -> Self {
        Self {
            seed,
            nodes,
            duration_ms: duration.as_millis() as u64,
            faults: Vec::new(),
            left_out: Vec::new(),
        }
    }

    /// Returns a plan with these faults, numbered by position.
    pub fn from_faults(
        seed: u64,
        nodes: usize,
        duration: Duration,
        faults: &[ScheduledFault],
    ) -> Self {
        let numbered = (1..)
            .zip(faults)
            .map(|(number, fault)| fault.clone().with(|fault| fault.number = number));
        Self {
            faults: numbered.collect(),
            ..Self::quiet(seed, nodes, duration)
        }
    }

    pub fn kinds(&self) -> BTreeSet<Kind> {
        self.faults.iter().map(|fault| fault.kind).collect()
    }

    /// Returns whether any pause waits for the store to reach a steady state, which makes the plan's length variable.
    pub fn paces_itself(&self) -> bool {
        let mut faults = self.faults.iter();
        faults.any(|fault| fault.steady_within_ms.is_some())
    }

    pub fn count(&self, kind: Kind) -> usize {
        self.faults.iter().filter(|f| f.kind == kind).count()
    }
}

impl PlannedFault {
    /// Returns the fault's variant, if it has one of this type.
    pub(crate) fn variant_as<W: TryFrom<Variant>>(&self) -> Option<W> {
        self.variant?.try_into().ok()
    }

    /// Returns the fault's properties for checkers and reports.
    pub fn traits(&self) -> FaultTraits {
        (self.kind.definition().traits)(self)
    }

    /// Returns the kind and the variant, if any, as in `partition majority-ring`.
    pub fn title(&self) -> String {
        match self.variant {
            Some(variant) => format!("{} {variant}", self.kind),
            None => self.kind.to_string(),
        }
    }
}

/// Formats settings as in `, with checkpoint.every=100`, or returns an empty string if there are none.
fn with_settings(settings: &BTreeMap<String, String>) -> String {
    let settings = settings
        .iter()
        .map(|(name, value)| format!("{name}={value}"));
    match settings.collect::<Vec<_>>().join(" ") {
        none if none.is_empty() => none,
        some => format!(", with {some}"),
    }
}

impl fmt::Display for FaultPlan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = |ms: u64| format!("{}.{} s", ms / 1000, ms % 1000 / 100);
        writeln!(
            f,
            "seed {}, {} nodes, {}, {} faults",
            self.seed,
            self.nodes,
            seconds(self.duration_ms),
            self.faults.len()
        )?;
        for (fault_index, fault) in self.faults.iter().enumerate() {
            let during = self
                .in_force_at(fault_index)
                .map(|other| format!(", during {}", other.number));
            let (at, duration) = (seconds(fault.start_ms), seconds(fault.duration_ms));
            let duration = match fault.failover_within_ms {
                Some(ms) => format!("{duration} or until a failover within {}", seconds(ms)),
                None => duration,
            };
            let (title, pause) = (fault.title(), seconds(fault.pause_ms));
            writeln!(
                f,
                "{:>3}  {at:>7}  {title:<24} {:<9} for {duration}, then {pause}{}{}{}",
                fault.number,
                fault.target,
                with_settings(&fault.settings),
                WrittenDetails::from(fault.clone()),
                during.collect::<String>()
            )?;
        }
        for variant in &self.left_out {
            let min_nodes = variant.min_nodes();
            writeln!(f, "left out: partition {variant} needs {min_nodes} nodes")?;
        }
        Ok(())
    }
}
