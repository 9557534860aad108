//! The `disk-error` fault: reads and syncs on the servers' disks fail, as on a dying disk.

use crate::Kind;
use crate::definition::{Definition, servers_may_exit};
use crate::faults::disks::{DiskNemesis, definition};
use crate::planning::overlap::{Overlap, Resource};
use checker::history::faults::FaultColor;
use testbed::disk::DiskFault;

pub static DEFINITION: Definition = definition(
    "disk-error",
    "disks of servers fail: reads and syncs return errors",
    |_| servers_may_exit(FaultColor::Amber),
    |_| DiskNemesis::create(Kind::DiskError, DiskFault::Errors),
);

pub(super) const OVERLAP: Overlap = Overlap {
    occupies: Some(Resource::Server),
    stops_servers: false,
    in_random_plans: true,
};
