//! The `disk-error` fault: reads and syncs on the servers' disks fail, as on a dying disk.

use crate::Kind;
use crate::definition::{Definition, servers_may_exit};
use crate::disks::{DiskFault, definition};
use checker::history::faults::FaultColor;
use testbed::disk::Trouble;

pub static DEFINITION: Definition = definition(
    "disk-error",
    "disks of servers fail: reads and syncs return errors",
    |_| servers_may_exit(FaultColor::Amber),
    |_| DiskFault::create(Kind::DiskError, Trouble::Errors),
);
