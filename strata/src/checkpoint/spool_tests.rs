//! Tests of snapshots that are staged chunk by chunk, in memory and in a spool file.

use super::tests::{machine, meta, open, put, write};
use super::*;
use crate::disk::SimDisk;
use crate::raft::SnapshotChunk;
use crate::transfer;

/// Stages a limited number of the chunks that a follower needs. Returns the key at which they end.
fn send(
    checkpoints: &mut Checkpoints,
    state: &Capture,
    base: Index,
    have: &[(Vec<u8>, Index)],
    chunks: usize,
) -> Option<Vec<u8>> {
    let mut reached = None;
    for read in transfer::tests::chunks(state, base, have, 2_000, chunks) {
        let chunk = SnapshotChunk {
            meta: meta(state.applied),
            base,
            reached: read.reached,
            data: read.data,
        };
        reached = checkpoints.stage(chunk).unwrap();
    }
    reached
}

#[test]
fn a_resumed_snapshot_gives_the_leaders_state_within_the_memory_limit() {
    for (base, memory) in [(0, None), (0, Some(0)), (400, None), (400, Some(0))] {
        let disk = SimDisk::new();
        let mut checkpoints = open(&disk);
        checkpoints.set_verify_writes(true);
        if let Some(memory) = memory {
            checkpoints.serve_cold(memory, None);
        }
        let mut follower = machine(400);
        write(&mut checkpoints, &mut follower).unwrap();
        put(&mut follower, 401);
        let early = machine(430).capture();
        let reached =
            send(&mut checkpoints, &early, base, &[], 3).expect("the transfer was interrupted");
        let mut leader = machine(450);
        let last = leader.capture();
        let have = [(reached, 430)];
        assert_eq!(send(&mut checkpoints, &last, base, &have, usize::MAX), None);
        let root = StateChecksum(last.pages.sum());
        let live = (base > 0).then(|| follower.capture());
        let got = checkpoints.install(&meta(450), root, live, 0).unwrap();
        let in_memory = got.bytes_in_memory();
        let all = got.counters().bytes;
        assert_eq!(
            in_memory < all / 3,
            memory.is_some(),
            "{in_memory} of {all}"
        );
        assert_eq!(got, leader);
        assert_eq!(disk.list(DIR).unwrap().len(), 1 + usize::from(base > 0));
        assert_eq!(open(&disk).load(1).unwrap().machine, leader);
    }
}
