//! What each kind of fault does to a server, as far as the checks of the servers must allow for it.

use checker::history::faults::FaultRecord;
use nemesis::FaultKind;

/// The consequences of a fault for the nodes that it targets.
#[derive(Clone, Copy)]
pub(crate) struct Consequences {
    pub disk: DiskEffect,
    /// Whether the server's status may be stale, because its threads wait for the disk or the CPU.
    pub stalls: bool,
    /// Whether the servers have to recover after the fault is healed.
    pub needs_recovery: bool,
    pub failed_heal: FailedHeal,
}

/// A disk problem at which a server is allowed to stop.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum DiskEffect {
    None,
    /// Operations fail or hang while the fault is in force.
    Errors,
    /// Data is damaged. A server may find the damage, or a copy that it made of it, at any later time.
    Corruption,
}

/// When a fault counts as over if healing it fails. Healing waits for the server, so it fails when the server does not
/// recover.
#[derive(Clone, Copy)]
pub(crate) enum FailedHeal {
    /// When healing began, since it only restarts the server.
    OverAtRestart,
    /// When healing gave up.
    OverAtFailure,
    /// Never. Healing does more than wait, such as adding a member, so the harness may be to blame.
    StaysInForce,
}

impl Consequences {
    /// The default: the servers must recover from the fault, and it excuses no failure.
    const STRICT: Self = Self {
        disk: DiskEffect::None,
        stalls: false,
        needs_recovery: true,
        failed_heal: FailedHeal::StaysInForce,
    };

    pub fn from_record(record: &FaultRecord) -> Self {
        if record.variant == nemesis::FROM_BUCKET {
            // Healing only starts the servers.
            return Self::new(FaultKind::Kill);
        }
        Self::new(record.kind)
    }

    // There is no wildcard arm, so that a new fault does not compile until its consequences are stated.
    pub fn new(kind: FaultKind) -> Self {
        match kind {
            FaultKind::Kill | FaultKind::Stop | FaultKind::PowerLoss | FaultKind::Upgrade => Self {
                failed_heal: FailedHeal::OverAtRestart,
                ..Self::STRICT
            },
            FaultKind::Lag | FaultKind::Reboot => Self {
                failed_heal: FailedHeal::OverAtFailure,
                ..Self::STRICT
            },
            FaultKind::Corrupt => Self {
                disk: DiskEffect::Corruption,
                failed_heal: FailedHeal::OverAtFailure,
                ..Self::STRICT
            },
            FaultKind::DiskFull
            | FaultKind::DiskError
            | FaultKind::DiskHang
            | FaultKind::RequestError => Self {
                disk: DiskEffect::Errors,
                stalls: true,
                failed_heal: FailedHeal::OverAtFailure,
                ..Self::STRICT
            },
            FaultKind::DiskSlow => Self {
                stalls: true,
                failed_heal: FailedHeal::OverAtFailure,
                ..Self::STRICT
            },
            FaultKind::Starve => Self {
                stalls: true,
                ..Self::STRICT
            },
            FaultKind::Transfer | FaultKind::Maintenance => Self {
                needs_recovery: false,
                ..Self::STRICT
            },
            FaultKind::Pause
            | FaultKind::Partition
            | FaultKind::Members
            | FaultKind::SlowLink
            | FaultKind::Clock
            | FaultKind::LoseEverything
            | FaultKind::Archive
            | FaultKind::Hold
            | FaultKind::ClientClock
            | FaultKind::Wipe
            | FaultKind::Join
            | FaultKind::Takeover
            | FaultKind::UnexpectedExit
            | FaultKind::HostLost => Self::STRICT,
        }
    }
}
