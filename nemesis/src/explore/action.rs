//! The actions that can be injected at a site, and the scheduled fault that implements each.

use super::{Phase, Site};
use crate::hold::Packets;
use crate::links::Shape;
use crate::names::named;
use crate::power_loss::Survivors;
use crate::{Kind, PlannedFault, Stream, Target};

/// Most crashed servers are restarted at once, before their peers have noticed. Some stay down for an election.
const DOWNTIMES_MS: [u64; 8] = [0, 0, 0, 0, 0, 0, 0, 600];
/// Time for a server to react to an I/O error. It is usually short, because the next snapshot may repair the damage.
const ERRORS_MS: [u64; 3] = [50, 50, 300];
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
    }
}

impl Action {
    /// Returns whether the action applies at this site.
    pub fn applies_at(self, site: &Site) -> bool {
        let point = &site.point;
        site.phase != Phase::Start
            && match self {
                Self::Kill | Self::PowerLoss | Self::PowerLossAll => true,
                Self::TornWrite => {
                    point.operation() == if point.is_before() { "sync" } else { "write" }
                }
                Self::IoError | Self::NoSpace | Self::Delay => point.is_before(),
                Self::KillSender | Self::CutLink | Self::HoldLink => site.phase == Phase::CatchUp,
            }
    }

    /// Returns the kind of fault that injects it.
    pub fn kind(self) -> Kind {
        match self {
            Self::Kill | Self::KillSender => Kind::Kill,
            Self::PowerLoss | Self::PowerLossAll | Self::TornWrite => Kind::PowerLoss,
            Self::IoError => Kind::DiskError,
            Self::NoSpace => Kind::DiskFull,
            Self::Delay => Kind::DiskSlow,
            Self::CutLink => Kind::Partition,
            Self::HoldLink => Kind::Hold,
        }
    }

    /// Returns the minimum size of a cluster in which it differs from the other actions.
    pub fn min_nodes(self) -> usize {
        match self {
            Self::PowerLossAll => 2,
            _ if self.hits_transfer() => 3,
            _ => 1,
        }
    }

    /// Returns whether the action kills the server that is at the site.
    pub fn is_crash(self) -> bool {
        self == Self::Kill || self.kind() == Kind::PowerLoss
    }

    pub(crate) fn is_error(self) -> bool {
        matches!(self, Self::IoError | Self::NoSpace)
    }

    pub(crate) fn hits_transfer(self) -> bool {
        matches!(self, Self::KillSender | Self::CutLink | Self::HoldLink)
    }

    /// Draws a fault that injects it. The caller adds the crash point.
    pub(crate) fn draw_fault(self, stream: &mut Stream) -> PlannedFault {
        let durations: &[u64] = match self {
            Self::IoError | Self::NoSpace => &ERRORS_MS,
            Self::Delay => &DELAYS_MS,
            Self::CutLink => &CUTS_MS,
            Self::HoldLink => &[HOLD_MS],
            _ => &DOWNTIMES_MS,
        };
        let duration_ms = stream.pick(durations).copied().unwrap_or_default();
        let mut fault = fault(self.kind(), Target::Matched, duration_ms);
        match self {
            Self::PowerLossAll => fault.target = Target::All,
            Self::KillSender => fault.target = Target::Leader,
            Self::TornWrite => {
                fault.variant = stream.pick(&Survivors::ALL).map(|way| (*way).into())
            }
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

/// Returns a fault that has no number and no start yet.
pub(crate) fn fault(kind: Kind, target: Target, duration_ms: u64) -> PlannedFault {
    PlannedFault {
        number: 0,
        kind,
        variant: None,
        target,
        start_ms: 0,
        duration_ms,
        pause_ms: 0,
        steady_within_ms: None,
        settings: Default::default(),
        details: Default::default(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Plan;
    use std::time::Duration;

    #[test]
    fn the_fault_of_every_action_can_be_scheduled() {
        let mut stream = Stream::derive(1, "actions");
        for action in Action::ALL {
            let mut fault = action.draw_fault(&mut stream);
            let point = "before sync log".parse().unwrap();
            (fault.details).wait_for(&point, &Target::Follower, Duration::from_secs(1));
            let mut plan = Plan::from_faults(1, 3, Duration::from_secs(9), &[fault]);
            plan.check().unwrap();
            assert_eq!(plan.normalize(), [""; 0], "{action}");
        }
    }
}
