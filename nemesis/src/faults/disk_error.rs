//! The `disk-error` fault: reads and syncs on the servers' disks fail, as on a dying disk.

use crate::faults::disks::{DiskNemesis, definition};
use crate::planning::definition::{Definition, servers_may_exit};
use checker::history::faults::FaultColor;
use testbed::disk::DiskFault;

pub(super) static DEFINITION: Definition = definition(
    "disks of servers fail: reads and syncs return errors",
    |_| servers_may_exit(FaultColor::Amber),
    |_| DiskNemesis::create(DiskFault::Errors),
);
