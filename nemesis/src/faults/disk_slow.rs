//! The `disk-slow` fault: reads and syncs on the servers' disks are delayed, as on a contended disk.

use crate::ScheduledFault;
use crate::faults::disks::{DiskNemesis, definition};
use crate::planning::definition::{Definition, servers_survive};
use checker::history::faults::FaultColor;
use std::time::Duration;
use testbed::disk::DiskFault;

/// Default delay, which is many times the latency of a healthy disk.
const DELAY: Duration = Duration::from_millis(100);

pub(super) static DEFINITION: Definition = definition(
    "disks of servers are slow: reads and syncs take 100 ms longer, or a schedule's `delay_ms`",
    |_| servers_survive(FaultColor::Amber),
    |fault| DiskNemesis::create(DiskFault::Slow(delay(fault))),
);

/// Returns the delay that the fault adds to each operation.
pub(crate) fn delay(fault: &ScheduledFault) -> Duration {
    fault.details.delay_ms.map_or(DELAY, Duration::from_millis)
}
