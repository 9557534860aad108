//! Tests of the consensus core.

mod raft_changes;
mod raft_scripts;
