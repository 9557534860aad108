//! The `disk-full` fault: servers cannot create or extend files, as when old logs were not removed in time.

use crate::faults::disks::{DiskNemesis, definition};
use crate::planning::definition::{Definition, servers_may_exit};
use checker::history::faults::FaultColor;
use testbed::disk::DiskFault;

pub(super) static DEFINITION: Definition = definition(
    "disks of servers are full: no file can be created, or grow beyond the space reserved for it",
    |_| servers_may_exit(FaultColor::Amber),
    |_| DiskNemesis::create(DiskFault::Full),
);
