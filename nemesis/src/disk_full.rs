//! Disk full: servers can't make files or write more into them, as when logs were not removed in time.

use crate::Kind;
use crate::definition::{Definition, servers_end};
use crate::disks::{DiskTrouble, definition};
use checker::history::faults::FaultColor;
use testbed::disk::Trouble;

pub static DEFINITION: Definition = definition(
    "disk-full",
    "disks of servers are full: no file can be made or grow beyond the space reserved for it",
    |_| servers_end(FaultColor::Amber),
    |_| DiskTrouble::create(Kind::DiskFull, Trouble::Full),
);
