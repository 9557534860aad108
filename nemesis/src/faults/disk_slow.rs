//! The `disk-slow` fault: reads and syncs on the servers' disks are delayed, as on a contended disk.

use crate::definition::{Definition, servers_survive};
use crate::faults::disks::{DiskNemesis, definition};
use crate::planning::overlap::{Overlap, Resource};
use crate::{Kind, PlannedFault};
use checker::history::faults::FaultColor;
use std::time::Duration;
use testbed::disk::DiskFault;

/// Default delay, which is many times the latency of a healthy disk.
const DELAY: Duration = Duration::from_millis(100);

pub static DEFINITION: Definition = definition(
    "disk-slow",
    "disks of servers are slow: reads and syncs take 100 ms longer, or a schedule's `delay_ms`",
    |_| servers_survive(FaultColor::Amber),
    |fault| DiskNemesis::create(Kind::DiskSlow, DiskFault::Slow(delay(fault))),
);

pub(super) const OVERLAP: Overlap = Overlap {
    occupies: Some(Resource::Server),
    stops_servers: false,
    in_random_plans: true,
};

/// Returns the delay that the fault adds to each operation.
pub(crate) fn delay(fault: &PlannedFault) -> Duration {
    fault.details.delay_ms.map_or(DELAY, Duration::from_millis)
}
