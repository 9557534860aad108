//! Tests of the generated operations.

mod every_workload;
mod watch;
mod workloads;
