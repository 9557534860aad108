//! Faults that are in force together: which of a plan are, which can be, and how a seed draws them.

use crate::definition::Lasts;
use crate::{Kind, Plan, PlannedFault, Stream, Target, When};

/// From one drawn fault to the next that joins it.
const STAGGER_MS: (u64, u64) = (200, 600);

/// The part of a node that only one fault at a time can have. Links are shared.
#[derive(PartialEq, Eq)]
enum Part {
    Server,
    Clock,
    ClientClock,
}

impl Kind {
    fn part(self) -> Option<Part> {
        use Kind::*;
        match self {
            Partition | Lag | SlowLink | Hold | Transfer | Maintenance => None,
            Clock => Some(Part::Clock),
            ClientClock => Some(Part::ClientClock),
            _ => Some(Part::Server),
        }
    }

    /// Whether the servers that it hits certainly don't answer.
    pub(crate) fn silences(self) -> bool {
        matches!(
            self,
            Kind::Kill | Kind::Pause | Kind::PowerLoss | Kind::Corrupt
        )
    }

    /// Whether it takes effect and can be healed however the rest of the cluster is.
    fn needs_no_service(self) -> bool {
        use Kind::*;
        self.silences()
            || matches!(
                self,
                Partition
                    | SlowLink
                    | Hold
                    | Starve
                    | Clock
                    | ClientClock
                    | DiskFull
                    | DiskError
                    | DiskSlow
                    | DiskHang
            )
    }

    /// Whether it can't hit a node on which the other is in force. A paused server can still be ended.
    pub(crate) fn clashes_with(self, other: Kind) -> bool {
        let ends_paused = other == Kind::Pause && self != other && self.silences();
        self.part().is_some()
            && self.part() == other.part()
            && !ends_paused
            && !self.cuts_power_during(other)
    }

    /// Whether this is a power loss that may hit a node while the other fault makes its disk return errors. Slow disks are
    /// excluded, because a process cannot be killed while FUSE holds one of its requests.
    pub(crate) fn cuts_power_during(self, other: Kind) -> bool {
        self == Kind::PowerLoss && matches!(other, Kind::DiskError | Kind::DiskFull)
    }
}

impl PlannedFault {
    /// When it is over at the earliest.
    pub(crate) fn end_ms(&self) -> u64 {
        match self.kind.definition().lasts {
            Lasts::AsDrawn => self.start_ms.saturating_add(self.duration_ms),
            Lasts::UntilEffective(_) => self.start_ms,
        }
    }

    /// Whether it waits for a state that is gone when the cluster is whole again.
    pub(crate) fn awaits_transient(&self) -> bool {
        self.details.when.as_ref().is_some_and(When::is_transient)
            || self.details.when_file().is_some()
    }

    /// Whether it is to begin before the cluster has recovered from an earlier fault.
    fn joins(&self, earlier: &Self) -> bool {
        let meets_healing = self.start_ms <= earlier.start_ms.saturating_add(earlier.duration_ms);
        self.start_ms < earlier.end_ms() || (self.awaits_transient() && meets_healing)
    }
}

impl Plan {
    /// The faults in stretches between which nothing is broken.
    pub(crate) fn groups(&self) -> Vec<&[PlannedFault]> {
        let (mut groups, mut rest) = (Vec::new(), &self.faults[..]);
        while !rest.is_empty() {
            let is_apart = |at: &usize| !rest[..*at].iter().any(|earlier| rest[*at].joins(earlier));
            let (group, later) =
                rest.split_at((1..rest.len()).find(is_apart).unwrap_or(rest.len()));
            groups.push(group);
            rest = later;
        }
        groups
    }

    /// Those that are to be in force when the fault in this place begins.
    pub(crate) fn in_force_at(&self, place: usize) -> impl Iterator<Item = &PlannedFault> {
        let start_ms = self.faults[place].start_ms;
        self.faults[..place]
            .iter()
            .filter(move |earlier| (earlier.start_ms..earlier.end_ms()).contains(&start_ms))
    }

    /// Why the fault in this place can't begin at its time.
    pub(crate) fn clash(&self, place: usize) -> Option<String> {
        let (fault, before) = (&self.faults[place], self.faults[..place].last()?);
        if fault.start_ms < before.start_ms {
            return Some(format!(
                "faults begin in the order of the list, so its start_ms must be {} at least",
                before.start_ms
            ));
        }
        self.in_force_at(place).find_map(|other| {
            let (number, kind, end) = (other.number, other.kind, other.end_ms());
            // A machine that is down has no links or clock that could be changed.
            if [kind, fault.kind].contains(&Kind::Reboot) {
                return Some(format!("a reboot can't overlap with other faults, so its start_ms must be {end} at least"));
            }
            let shared = match (&fault.target, &other.target) {
                (Target::All, target) | (target, Target::All) => target.to_string(),
                (Target::Same, target) if number == before.number => target.to_string(),
                (own, others) => own.named().iter().find(|node| others.named().contains(node))?.to_string(),
            };
            fault.kind.clashes_with(kind).then(|| {
                format!("fault {number} ({kind}) has {shared} until {end} ms; choose another target or a later start")
            })
        })
    }

    /// Has up to so many of the drawn faults be in force at a time. They stay the same kinds, in the same order.
    pub fn overlap(&mut self, most: usize) {
        let mut stream = Stream::derive(self.seed, "nemesis/overlap");
        let fits = |fault: &PlannedFault, other: &PlannedFault| {
            let is_wide = |one: &PlannedFault| matches!(one.target, Target::All | Target::Majority);
            let both = [fault, other];
            let crowded =
                both.into_iter().all(is_wide) || both.iter().any(|one| one.target == Target::All);
            both.iter().all(|one| one.kind.needs_no_service())
                && !(crowded && fault.kind.clashes_with(other.kind))
        };
        let mut first = 0;
        for place in 1..self.faults.len() {
            let (earlier, later) = self.faults.split_at_mut(place);
            let (group, fault) = (&mut earlier[first..], &mut later[0]);
            if group.len() >= most || !group.iter().all(|other| fits(fault, other)) {
                first = place;
                continue;
            }
            let stagger_ms = stream.between(STAGGER_MS.0, STAGGER_MS.1);
            for other in group {
                other.duration_ms += stagger_ms;
                fault.start_ms = other.start_ms + stagger_ms;
            }
        }
    }
}
