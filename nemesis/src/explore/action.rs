//! The actions that can be injected at a site, and the scheduled fault that implements each.

use super::{Phase, Site};
use crate::hold::Packets;
use crate::links::Shape;
use crate::names::named;
use crate::power_loss::Survivors;
use crate::{Kind, ScheduledFault, Stream, Target, Variant};

/// Most crashed servers are restarted at once, before their peers have noticed. Some stay down for an election.
const DOWNTIMES_MS: [u64; 8] = [0, 0, 0, 0, 0, 0, 0, 600];
/// Time for a server to react to an I/O error. It is usually short, because the next snapshot may repair the damage.
const ERRORS_MS: [u64; 3] = [50, 50, 300];
/// Time for a server that carries on to write more behind what has failed, or to back off for a second and then clean up.
const SURVIVED_ERRORS_MS: [u64; 3] = [200, 600, 1_500];
const DELAYS_MS: [u64; 4] = [100, 300, 700, 1_500];
const CUTS_MS: [u64; 3] = [300, 1_000, 2_500];
const HOLD_MS: u64 = 1_500;

named! {
    /// What is injected at a site.
    #[non_exhaustive]
    pub enum Action {
        Kill = "kill",
        PowerLoss = "power-loss",
        /// All nodes lose power when one of them is at the site.
        PowerLossAll = "power-loss-all",
        /// A power loss that keeps part of the unsynced data: a prefix, or a random subset of sectors.
        TornWrite = "torn-write",
        IoError = "eio",
        NoSpace = "enospc",
        Delay = "delay",
        /// The leader is killed while a follower catches up.
        KillSender = "kill-sender",
        /// The follower is partitioned while it catches up.
        CutLink = "cut-link",
        /// The leader's packets to that follower are held while another server takes over, and arrive afterwards.
        HoldLink = "hold-link",
        /// A kill of a server that then holds the only copy of some acknowledged writes. The next three are alike.
        WitnessKill = "witness-kill",
        WitnessPowerLoss = "witness-power-loss",
        WitnessTornWrite = "witness-torn-write",
        WitnessIoError = "witness-eio",
        /// All servers are killed. Only a reduction uses this, in place of `power-loss-all`.
        KillAll = "kill-all",
        /// The operation waits while the scenario's next steps run, until one of them releases it or crashes the server.
        Hold = "hold",
    }
}

/// Each action that can precede a hand-over, with the action under which it is then counted.
const WITNESS_ACTIONS: [(Action, Action); 4] = [
    (Action::Kill, Action::WitnessKill),
    (Action::PowerLoss, Action::WitnessPowerLoss),
    (Action::TornWrite, Action::WitnessTornWrite),
    (Action::IoError, Action::WitnessIoError),
];

impl Action {
    /// Returns whether the action applies at this site.
    pub fn applies_at(self, site: &Site) -> bool {
        let point = &site.point;
        let is_in_phase = match site.phase {
            Phase::Start => false,
            Phase::Maintenance | Phase::Join | Phase::Election => !self.is_on_witness(),
            Phase::Truncation => self.is_on_witness(),
            Phase::Steady | Phase::CatchUp | Phase::Recovery => true,
        };
        is_in_phase
            && match self.base() {
                Self::TornWrite => {
                    point.operation() == if point.is_before() { "sync" } else { "write" }
                }
                Self::IoError | Self::NoSpace | Self::Delay => point.is_before(),
                Self::KillSender | Self::CutLink | Self::HoldLink => site.phase == Phase::CatchUp,
                Self::PowerLossAll => site.phase != Phase::Election,
                Self::KillAll => false,
                Self::Hold => {
                    point.is_before()
                        && matches!(site.phase, Phase::Steady | Phase::CatchUp | Phase::Recovery)
                }
                _ => true,
            }
    }

    /// Returns the kind of fault that injects it.
    pub fn kind(self) -> Kind {
        match self {
            Self::Kill | Self::KillSender | Self::KillAll | Self::WitnessKill => Kind::Kill,
            Self::PowerLoss
            | Self::PowerLossAll
            | Self::TornWrite
            | Self::WitnessPowerLoss
            | Self::WitnessTornWrite => Kind::PowerLoss,
            Self::IoError | Self::WitnessIoError => Kind::DiskError,
            Self::NoSpace => Kind::DiskFull,
            Self::Delay | Self::Hold => Kind::DiskSlow,
            Self::CutLink => Kind::Partition,
            Self::HoldLink => Kind::Hold,
        }
    }

    /// Returns the minimum size of a cluster in which it differs from the other actions.
    pub fn min_nodes(self) -> usize {
        match self {
            Self::PowerLossAll | Self::KillAll => 2,
            _ if self.hits_transfer() || self.is_on_witness() => 3,
            _ => 1,
        }
    }

    /// Returns whether the action kills the server that is at the site.
    pub fn is_crash(self) -> bool {
        matches!(self.base(), Self::Kill | Self::KillAll) || self.kind() == Kind::PowerLoss
    }

    /// Returns the same action without a hand-over.
    pub(crate) fn base(self) -> Self {
        let pair = WITNESS_ACTIONS.iter().find(|(_, witness)| *witness == self);
        pair.map_or(self, |(base, _)| *base)
    }

    /// Returns whether a hand-over follows.
    pub(crate) fn is_on_witness(self) -> bool {
        self.base() != self
    }

    /// Returns this action with a hand-over if `other` has one.
    pub(crate) fn like(self, other: Self) -> Self {
        let pair = WITNESS_ACTIONS.iter().find(|(base, _)| *base == self);
        match pair {
            Some((_, witness)) if other.is_on_witness() => *witness,
            _ => self,
        }
    }

    pub(crate) fn is_error(self) -> bool {
        matches!(self.base(), Self::IoError | Self::NoSpace)
    }

    pub(crate) fn hits_transfer(self) -> bool {
        matches!(self, Self::KillSender | Self::CutLink | Self::HoldLink)
    }

    /// Draws a fault that injects it. The caller adds the crash point. `carries_on` means that servers keep running after an
    /// error at that point.
    pub(crate) fn draw_fault(self, carries_on: bool, stream: &mut Stream) -> ScheduledFault {
        let durations: &[u64] = match self {
            _ if self.is_error() && carries_on => &SURVIVED_ERRORS_MS,
            _ if self.is_error() => &ERRORS_MS,
            _ if self.is_on_witness() => &[0],
            Self::Delay => &DELAYS_MS,
            Self::CutLink => &CUTS_MS,
            Self::HoldLink => &[HOLD_MS],
            _ => &DOWNTIMES_MS,
        };
        let duration_ms = stream.pick(durations).copied().unwrap_or_default();
        let survivors = stream.pick(&Survivors::ALL).map(|way| (*way).into());
        self.fault(
            duration_ms,
            survivors.filter(|_| self.base() == Self::TornWrite),
        )
    }

    /// Returns the fault that injects it. `variant` is for a torn write.
    pub(crate) fn fault(self, duration_ms: u64, variant: Option<Variant>) -> ScheduledFault {
        let mut fault = ScheduledFault::new(self.kind(), Target::Matched, duration_ms);
        fault.variant = variant;
        match self.base() {
            Self::PowerLossAll | Self::KillAll => fault.target = Target::All,
            Self::KillSender => fault.target = Target::Leader,
            Self::TornWrite => fault.variant = variant.or(Some(Survivors::Torn.into())),
            Self::Delay => fault.details.delay_ms = Some(duration_ms),
            Self::CutLink => fault.variant = Some(Shape::One.into()),
            Self::HoldLink => {
                fault.variant = Some(Packets::Incoming.into());
                fault.details.peers = Some(Target::Leader);
            }
            _ => {}
        }
        fault
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::FaultPlan;
    use std::time::Duration;

    #[test]
    fn the_fault_of_every_action_can_be_scheduled() {
        let mut stream = Stream::derive(1, "actions");
        for action in Action::ALL {
            let mut fault = action.draw_fault(false, &mut stream);
            let point = "before sync log".parse().unwrap();
            fault.wait_for(&point, &Target::Follower, Duration::from_secs(1));
            let mut plan = FaultPlan::from_faults(1, 3, Duration::from_secs(9), &[fault]);
            plan.check().unwrap();
            assert_eq!(plan.normalize(), [""; 0], "{action}");
        }
    }
}
