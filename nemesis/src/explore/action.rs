//! The table of the actions that can be injected at a site. A new action is a variant of [`Action`] and a row of the table.

use super::{Phase, Site};
use crate::cluster::links::Shape;
use crate::faults::hold::Packets;
use crate::faults::power_loss::Survivors;
use crate::names::named;
use crate::{FaultKind, ScheduledFault, Stream, Target, Variant};
use bucket::RequestFault;
use testbed::disk::Point;

/// The durations of the faults that crash no server. A crashed one is restarted at once. After a short fault, no snapshot
/// has repaired the damage yet. During a long one, a server can time out, or back off and then clean up.
const DURATIONS_MS: [u64; 3] = [50, 300, 1_500];

named! {
    /// What is injected at a site.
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
        /// The same for a request to the bucket.
        HoldRequest = "hold-request",
        /// A write to the bucket takes effect. Its response is held in the same way, and then replaced by an error.
        HoldResponse = "hold-response",
        /// `hold-request` for writes only. It is counted separately, so that two scenarios each try all points.
        HoldUpload = "hold-upload",
        /// A request gets 500, before or after it has taken effect.
        ServerError = "server-error",
        /// An upload gets 400.
        UploadTimeout = "upload-timeout",
        /// A conditional write gets 409.
        Conflict = "conflict",
        ErrorIn200 = "error-in-200",
        /// All requests of the node get 503.
        Throttle = "throttle",
        CutBody = "cut-body",
        /// The connection of a write is reset, and the write takes effect later.
        LateEffect = "late-effect",
        /// A write takes effect, and its connection is reset before the response.
        Reset = "reset",
    }
}

/// Each action that can precede a hand-over, with the action under which it is then counted.
const WITNESS_ACTIONS: [(Action, Action); 4] = [
    (Action::Kill, Action::WitnessKill),
    (Action::PowerLoss, Action::WitnessPowerLoss),
    (Action::TornWrite, Action::WitnessTornWrite),
    (Action::IoError, Action::WitnessIoError),
];

/// The actions that fail a request to the bucket.
const REQUEST_FAULTS: [(Action, RequestFault); 8] = [
    (Action::Reset, RequestFault::Reset),
    (Action::ServerError, RequestFault::ServerError),
    (Action::UploadTimeout, RequestFault::UploadTimeout),
    (Action::Conflict, RequestFault::Conflict),
    (Action::ErrorIn200, RequestFault::ErrorIn200),
    (Action::Throttle, RequestFault::Throttle),
    (Action::CutBody, RequestFault::CutBody),
    (Action::LateEffect, RequestFault::LateEffect),
];

/// What the fault of an action hits.
#[derive(Clone, Copy, PartialEq)]
enum Victim {
    /// The server that is at the site.
    Server,
    All,
    /// The leader that it catches up from.
    Sender,
    /// Its links, in this way.
    Links(Variant),
}

struct Row {
    kind: FaultKind,
    victim: Victim,
    applies_at: fn(&Site) -> bool,
    /// The operations at which it is tried first. A rename publishes a file and an unlink discards one, so a kill after them
    /// is the most likely to leave inconsistent files. A power loss has the most to take before a sync.
    promising: &'static [&'static str],
}

impl Action {
    /// The actions that the search can choose at a function.
    pub(crate) const AT_FUNCTIONS: [Self; 4] =
        [Self::Kill, Self::PowerLoss, Self::Delay, Self::Hold];

    #[rustfmt::skip]
    fn row(self) -> Row {
        use Victim::{All, Links, Sender, Server};
        let row = |kind, victim, applies_at, promising| Row { kind, victim, applies_at, promising };
        let before = |site: &Site| site.point.is_before();
        let catch_up = |site: &Site| site.phase == Phase::CatchUp;
        let unsynced = |site: &Site| is_one_of(&site.point, &["after write", "before sync"]);
        let is_write_done = |site: &Site| site.point.is_after_write_request();
        let is_unapplied = |site: &Site| !site.point.is_after_write_request();
        let commits = &["after PUT-if-absent", "after PUT-if-match"];
        match self {
            Self::Kill | Self::WitnessKill => row(FaultKind::Kill, Server, |_| true, &["after rename", "after unlink", "after truncate"]),
            Self::PowerLoss | Self::WitnessPowerLoss => row(FaultKind::PowerLoss, Server, |_| true, &["before sync", "before sync-dir"]),
            Self::TornWrite | Self::WitnessTornWrite => row(FaultKind::PowerLoss, Server, unsynced, &["before sync"]),
            Self::IoError | Self::WitnessIoError => row(FaultKind::DiskError, Server, before, &["before sync"]),
            Self::PowerLossAll => row(FaultKind::PowerLoss, All, |site| site.phase != Phase::Election, &["before sync"]),
            Self::NoSpace => row(FaultKind::DiskFull, Server, before, &["before write"]),
            Self::Delay => row(FaultKind::DiskSlow, Server, before, &[]),
            Self::KillSender => row(FaultKind::Kill, Sender, catch_up, &["after write"]),
            Self::CutLink => row(FaultKind::Partition, Links(Shape::One.into()), catch_up, &[]),
            Self::HoldLink => row(FaultKind::Hold, Links(Packets::Incoming.into()), catch_up, &[]),
            Self::KillAll => row(FaultKind::Kill, All, |_| false, &[]),
            Self::Hold => row(FaultKind::DiskSlow, Server, before, &["before rename", "before sync"]),
            Self::HoldRequest => row(FaultKind::DiskSlow, Server, is_unapplied, &["before PUT", "before PUT-if-absent", "before PUT-if-match"]),
            Self::HoldUpload => row(FaultKind::DiskSlow, Server, before, &[]),
            Self::HoldResponse => row(FaultKind::RequestError, Server, is_write_done, commits),
            Self::ServerError | Self::Reset => row(FaultKind::RequestError, Server, |_| true, commits),
            Self::UploadTimeout | Self::Conflict | Self::ErrorIn200 | Self::Throttle | Self::CutBody | Self::LateEffect => row(FaultKind::RequestError, Server, |_| true, &[]),
        }
    }

    /// Returns whether the action applies at this site.
    pub fn applies_at(self, site: &Site) -> bool {
        let is_in_phase = match site.phase {
            Phase::Start => false,
            phase if self.is_hold() => {
                matches!(phase, Phase::Steady | Phase::CatchUp | Phase::Recovery)
            }
            Phase::Maintenance | Phase::Join | Phase::Election => !self.is_on_witness(),
            Phase::Shutdown => self.is_crash() && self.min_nodes() == 1,
            Phase::Truncation => self.is_on_witness(),
            Phase::Steady | Phase::CatchUp | Phase::Recovery => true,
        };
        is_in_phase && self.suits(&site.point) && (self.row().applies_at)(site)
    }

    /// Returns whether it is meant for this source of points.
    fn suits(self, point: &Point) -> bool {
        match (point.request(), self.request_fault()) {
            (None, _) => !self.needs_bucket(),
            (Some(_), Some(fault)) => fault.applies_at(point),
            (Some(request), None) => {
                self.needs_bucket()
                    || matches!(self, Self::Kill | Self::Delay) && !request.is_read()
            }
        }
    }

    fn request_fault(self) -> Option<RequestFault> {
        REQUEST_FAULTS
            .iter()
            .find(|(action, _)| *action == self)
            .map(|(_, fault)| *fault)
    }

    pub(crate) fn needs_bucket(self) -> bool {
        self.request_fault().is_some() || self.is_hold() && self != Self::Hold
    }

    /// Returns whether it lasts until a later step heals it.
    pub(crate) fn is_hold(self) -> bool {
        matches!(
            self,
            Self::Hold | Self::HoldUpload | Self::HoldRequest | Self::HoldResponse
        )
    }

    pub(crate) fn is_promising_at(self, point: &Point) -> bool {
        is_one_of(point, self.row().promising)
    }

    /// Returns its rank at a site, from 0 to 3. The promising operations come first, and kills before the other actions.
    pub(crate) fn rank(self, site: &Site) -> u32 {
        let is_kill = self.base() == Self::Kill;
        if self.is_promising_at(&site.point) {
            u32::from(!is_kill)
        } else {
            2 + u32::from(!is_kill)
        }
    }

    /// Returns the kind of fault that injects it.
    pub fn kind(self) -> FaultKind {
        self.row().kind
    }

    /// Returns the minimum size of a cluster in which it differs from the other actions.
    pub fn min_nodes(self) -> usize {
        match self.row().victim {
            Victim::Server if !self.is_on_witness() => 1,
            Victim::All => 2,
            _ => 3,
        }
    }

    /// Returns whether the action kills the server that is at the site.
    pub fn is_crash(self) -> bool {
        matches!(self.kind(), FaultKind::Kill | FaultKind::PowerLoss) && !self.hits_transfer()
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
        matches!(
            self.kind(),
            FaultKind::DiskError | FaultKind::DiskFull | FaultKind::RequestError
        )
    }

    pub(crate) fn hits_transfer(self) -> bool {
        matches!(self.row().victim, Victim::Sender | Victim::Links(_))
    }

    /// Draws a fault that injects it. The caller adds the crash point.
    pub(crate) fn draw_fault(self, stream: &mut Stream) -> ScheduledFault {
        let lasts =
            !matches!(self.kind(), FaultKind::Kill | FaultKind::PowerLoss) && !self.is_hold();
        let is_instant = self.needs_bucket() && !matches!(self, Self::Throttle | Self::LateEffect);
        let durations = if is_instant {
            &DURATIONS_MS[..1]
        } else {
            &DURATIONS_MS
        };
        let duration_ms = stream.pick(durations).filter(|_| lasts);
        let survivors = stream.pick(&Survivors::ALL).map(|way| (*way).into());
        self.fault(
            duration_ms.copied().unwrap_or(0),
            survivors.filter(|_| self.base() == Self::TornWrite),
        )
    }

    /// Returns the fault that injects it. `variant` is for a torn write.
    pub(crate) fn fault(self, duration_ms: u64, variant: Option<Variant>) -> ScheduledFault {
        let mut fault = ScheduledFault::new(self.kind(), Target::Matched, duration_ms);
        fault.variant = variant;
        fault.details.response = self.request_fault();
        match self.row().victim {
            Victim::Server => {}
            Victim::All => fault.target = Target::All,
            Victim::Sender => fault.target = Target::Leader,
            Victim::Links(variant) => fault.variant = Some(variant),
        }
        match self.base() {
            Self::TornWrite => fault.variant = variant.or(Some(Survivors::Torn.into())),
            Self::Delay => fault.details.delay_ms = Some(duration_ms),
            Self::HoldLink => fault.details.peers = Some(Target::Leader),
            _ => {}
        }
        fault
    }
}

/// Returns whether a point is at one of these sides of operations, such as `after rename`.
fn is_one_of(point: &Point, operations: &[&str]) -> bool {
    let side = if point.is_before() { "before" } else { "after" };
    (operations.iter()).any(|each| each.split_once(' ') == Some((side, point.operation())))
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
            let mut fault = action.draw_fault(&mut stream);
            let points = [
                "before sync log",
                "before PUT-if-absent log",
                "before COPY log",
                "after GET log",
                "after PUT log",
            ];
            let point = points
                .into_iter()
                .map(|name| name.parse().unwrap())
                .find(|point| action.suits(point))
                .unwrap();
            fault.wait_for(&point, &Target::Follower, 0, Duration::from_secs(1));
            let mut plan = FaultPlan::from_faults(1, 3, Duration::from_secs(9), &[fault]);
            plan.check().unwrap();
            assert_eq!(plan.normalize(), [""; 0], "{action}");
        }
    }
}
