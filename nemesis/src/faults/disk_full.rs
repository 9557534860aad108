//! The `disk-full` fault: servers cannot create or extend files, as when old logs were not removed in time.

use crate::Kind;
use crate::definition::{Definition, servers_may_exit};
use crate::faults::disks::{DiskNemesis, definition};
use crate::planning::overlap::{Overlap, Resource};
use checker::history::faults::FaultColor;
use testbed::disk::DiskFault;

pub static DEFINITION: Definition = definition(
    "disk-full",
    "disks of servers are full: no file can be created, or grow beyond the space reserved for it",
    |_| servers_may_exit(FaultColor::Amber),
    |_| DiskNemesis::create(Kind::DiskFull, DiskFault::Full),
);

pub(super) const OVERLAP: Overlap = Overlap {
    occupies: Some(Resource::Server),
    stops_servers: false,
    in_random_plans: true,
};
