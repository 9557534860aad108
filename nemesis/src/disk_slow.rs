//! Disk slow: what servers read from their disks or sync to them takes a while, as where others use the same disk.

use crate::definition::{Definition, servers_live};
use crate::disks::{DiskTrouble, definition};
use crate::{Kind, PlannedFault};
use checker::history::faults::FaultColor;
use std::time::Duration;
use testbed::disk::Trouble;

/// Many times what a disk takes.
const LONGER: Duration = Duration::from_millis(100);

pub static DEFINITION: Definition = definition(
    "disk-slow",
    "disks of servers are slow: what is read or synced takes 100 ms more, or as a schedule says",
    |_| servers_live(FaultColor::Amber),
    |fault| DiskTrouble::create(Kind::DiskSlow, Trouble::Slow(delay(fault))),
);

/// Returns how much longer the fault makes an operation take.
pub(crate) fn delay(fault: &PlannedFault) -> Duration {
    fault.details.delay_ms.map_or(LONGER, Duration::from_millis)
}
