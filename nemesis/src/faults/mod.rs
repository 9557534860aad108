//! The faults, one per file.
//!
//! Each file declares a `DEFINITION` and implements [`Nemesis`](crate::Nemesis). [`pause`] is a short
//! example, and `docs/extending.md` shows how to add one.

pub(crate) mod archive;
pub(crate) mod client_clock;
pub(crate) mod clock;
pub(crate) mod corrupt;
pub(crate) mod disk_error;
pub(crate) mod disk_full;
pub(crate) mod disk_hang;
pub(crate) mod disk_slow;
pub(crate) mod disks;
pub(crate) mod helper;
pub(crate) mod hold;
pub(crate) mod hold_requests;
mod join;
pub(crate) mod kill;
pub(crate) mod lag;
pub(crate) mod lose_everything;
pub(crate) mod maintenance;
pub(crate) mod members;
pub(crate) mod partition;
pub(crate) mod pause;
pub(crate) mod power_loss;
pub(crate) mod reboot;
pub(crate) mod request_error;
pub(crate) mod slow_link;
pub(crate) mod starve;
pub(crate) mod stop;
pub(crate) mod takeover;
pub(crate) mod task;
pub(crate) mod transfer;
pub(crate) mod upgrade;
pub(crate) mod wipe;

use crate::FaultKind;
use crate::planning::definition::Definition;

/// Returns the definition of a kind of fault. Exits have none, and neither a plan nor a scenario can name them.
pub(crate) fn definition(kind: FaultKind) -> &'static Definition {
    match kind {
        FaultKind::Kill => &kill::DEFINITION,
        FaultKind::Pause => &pause::DEFINITION,
        FaultKind::Partition => &partition::DEFINITION,
        FaultKind::Lag => &lag::DEFINITION,
        FaultKind::PowerLoss => &power_loss::DEFINITION,
        FaultKind::Transfer => &transfer::DEFINITION,
        FaultKind::Members => &members::DEFINITION,
        FaultKind::Reboot => &reboot::DEFINITION,
        FaultKind::SlowLink => &slow_link::DEFINITION,
        FaultKind::Starve => &starve::DEFINITION,
        FaultKind::Clock => &clock::DEFINITION,
        FaultKind::DiskFull => &disk_full::DEFINITION,
        FaultKind::DiskError => &disk_error::DEFINITION,
        FaultKind::DiskSlow => &disk_slow::DEFINITION,
        FaultKind::Corrupt => &corrupt::DEFINITION,
        FaultKind::LoseEverything => &lose_everything::DEFINITION,
        FaultKind::Archive => &archive::DEFINITION,
        FaultKind::Upgrade => &upgrade::DEFINITION,
        FaultKind::Hold => &hold::DEFINITION,
        FaultKind::DiskHang => &disk_hang::DEFINITION,
        FaultKind::Maintenance => &maintenance::DEFINITION,
        FaultKind::ClientClock => &client_clock::DEFINITION,
        FaultKind::Wipe => &wipe::DEFINITION,
        FaultKind::Join => &join::DEFINITION,
        FaultKind::Stop => &stop::DEFINITION,
        FaultKind::Takeover => &takeover::DEFINITION,
        FaultKind::RequestError => &request_error::DEFINITION,
        FaultKind::UnexpectedExit | FaultKind::HostLost => {
            unreachable!("`{kind}` is never injected")
        }
    }
}
