//! Tests of the `strata` program, with real servers on loopback.

mod api;
mod archive;
mod bench;
mod data_dir;
mod empty_server;
mod old_data_dirs;
mod privacy;
mod shards;
mod soak;
mod stopping;

// What the tests share.
mod hdfs;
mod ports;
mod servers;
mod support;
#[path = "../tools/mod.rs"]
mod tools;
