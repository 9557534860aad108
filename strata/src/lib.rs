//! strata: a replicated key-value store designed around recovery, using checkpoints, a delta log and Raft.
//!
//! All decisions are made in code that does no I/O ([`raft`], [`replica`]). The disk, the network and the clock each
//! have a real and a simulated implementation. Read [`types`] first, then [`raft`] for consensus, [`log`] and
//! [`checkpoint`] for local storage, [`archive`] for backups that survive the loss of all servers, [`shards`] for key
//! partitioning, [`machine`] for the state machine, and [`server`] for the program around it. The `simulation` crate
//! tests all of it.

pub mod api;
pub mod archive;
pub mod bugs;
pub mod checkpoint;
pub mod cli;
pub mod disk;
pub mod log;
pub mod machine;
pub mod offline;
mod pages;
pub mod parallel;
pub mod raft;
pub mod replica;
pub mod server;
pub mod shards;
pub mod store;
pub mod transfer;
pub mod types;
mod version;

/// Identifies this build: a hexadecimal hash of its sources, its dependency versions and its compiler settings.
pub const BUILD: &str = env!("STRATA_BUILD");
