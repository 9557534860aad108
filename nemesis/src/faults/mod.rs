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
mod wipe;

use crate::Kind;
use crate::planning::definition::Definition;

/// Returns the definition of a kind of fault. Exits have none, and neither a plan nor a scenario can name them.
pub(crate) fn definition(kind: Kind) -> &'static Definition {
    match kind {
        Kind::Kill => &kill::DEFINITION,
        Kind::Pause => &pause::DEFINITION,
        Kind::Partition => &partition::DEFINITION,
        Kind::Lag => &lag::DEFINITION,
        Kind::PowerLoss => &power_loss::DEFINITION,
        Kind::Transfer => &transfer::DEFINITION,
        Kind::Members => &members::DEFINITION,
        Kind::Reboot => &reboot::DEFINITION,
        Kind::SlowLink => &slow_link::DEFINITION,
        Kind::Starve => &starve::DEFINITION,
        Kind::Clock => &clock::DEFINITION,
        Kind::DiskFull => &disk_full::DEFINITION,
        Kind::DiskError => &disk_error::DEFINITION,
        Kind::DiskSlow => &disk_slow::DEFINITION,
        Kind::Corrupt => &corrupt::DEFINITION,
        Kind::LoseEverything => &lose_everything::DEFINITION,
        Kind::Archive => &archive::DEFINITION,
        Kind::Upgrade => &upgrade::DEFINITION,
        Kind::Hold => &hold::DEFINITION,
        Kind::DiskHang => &disk_hang::DEFINITION,
        Kind::Maintenance => &maintenance::DEFINITION,
        Kind::ClientClock => &client_clock::DEFINITION,
        Kind::Wipe => &wipe::DEFINITION,
        Kind::Join => &join::DEFINITION,
        Kind::Stop => &stop::DEFINITION,
        Kind::Takeover => &takeover::DEFINITION,
        Kind::RequestError => &request_error::DEFINITION,
        Kind::UnexpectedExit | Kind::HostLost => unreachable!("`{kind}` is never injected"),
    }
}
