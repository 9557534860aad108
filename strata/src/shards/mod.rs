//! Range sharding. Each shard is a separate Raft group, and all of them run on the same servers.
//!
//! Each shard has its own pages and checkpoints, but all share one log ([`crate::log`]). [`layout`] maps keys to
//! shards, and [`data_dir`] describes a data directory with several shards. A transaction is confined to one shard, and
//! a scan stops at the shard boundary.

pub mod data_dir;
pub mod layout;

pub use layout::{Layout, Route};

/// Maximum number of shards. Each costs heartbeats and memory.
pub const MAX_SHARDS: usize = 256;
