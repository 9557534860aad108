//! The `disk-hang` fault: reads and syncs on the servers' disks block until the fault is healed.

use crate::faults::disks::{DiskNemesis, definition};
use crate::planning::definition::{Definition, servers_may_exit};
use checker::history::faults::FaultColor;
use std::time::Duration;
use testbed::disk::DiskFault;

/// A delay that is longer than any run.
const WEEK: Duration = Duration::from_secs(7 * 86_400);

pub(super) static DEFINITION: Definition = definition(
    "disks of servers hang: reads and syncs block until the fault is healed",
    // Some servers exit when their disk stalls, which is correct behaviour.
    |_| servers_may_exit(FaultColor::Amber),
    |_| DiskNemesis::create(DiskFault::Slow(WEEK)),
);
