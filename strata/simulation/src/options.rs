//! The configuration of one simulation. Most of it is derived from the seed, so that many seeds cover many combinations
//! of settings.

use rand::{Rng, SeedableRng};
use rand_pcg::Pcg64Mcg;
use strata::replica::{CaptureBy, Retention};

#[derive(Clone, Debug)]
pub struct Options {
    /// Number of initial voters.
    pub servers: u64,
    /// Number of spare servers that wait to be added.
    pub spares: u64,
    /// Simulated milliseconds with faults, before healing.
    pub faulty_ms: u64,
    /// Time limit for recovery and progress after healing.
    pub heal_ms: u64,
    pub clients: u64,
    pub checkpoint_entries: u64,
    pub retention: Retention,
    pub capture: CaptureBy,
    /// Whether reads are served under a leader lease.
    pub lease: bool,
    pub segment_bytes: u64,
    pub chunk_bytes: usize,
    /// Maximum bytes per tick for snapshot transfers. `None` means unlimited.
    pub transfer_rate: Option<u64>,
    /// Whether the membership changes.
    pub changes: bool,
    /// Number of Raft groups on the same servers.
    pub shards: u16,
    /// Whether there is an archive.
    pub archive: bool,
    /// Maximum bytes of entries in flight to a follower.
    pub inflight_bytes: usize,
    /// Maximum bytes of the state to keep in memory. `None` means all of it.
    pub memory: Option<u64>,
    /// How many times the whole cluster is lost and restored from the archive at the end.
    pub losses: u64,
}

impl Options {
    /// Gives one cluster in six several shards, an archive, and a fixed membership.
    fn with_shards(self, drawn: u64) -> Self {
        match drawn {
            0 => Self {
                shards: 3,
                changes: false,
                archive: true,
                ..self
            },
            _ => self,
        }
    }

    /// Derives the options from a seed.
    pub fn from_seed(seed: u64) -> Self {
        let mut rng = Pcg64Mcg::seed_from_u64(seed ^ 0x5eed_0f0f_0717_1045);
        let mut draw = |below: u64| rng.next_u64() % below;
        let options = Self {
            servers: if draw(3) == 0 { 5 } else { 3 },
            spares: 1,
            faulty_ms: 12_000,
            heal_ms: 30_000,
            clients: 4,
            checkpoint_entries: [10, 25, 60, 150][draw(4) as usize],
            retention: match draw(3) {
                0 => Retention::Discard,
                1 => Retention::Trailing(draw(30)),
                _ => Retention::KeepForFollowers(500 + draw(4_000)),
            },
            capture: if draw(4) == 0 {
                CaptureBy::DirtyFlush
            } else {
                CaptureBy::Cow
            },
            lease: draw(3) == 0,
            segment_bytes: 1_024 << draw(3),
            chunk_bytes: 2_048 << draw(3),
            transfer_rate: (draw(3) == 0).then(|| 100 + draw(2_000)),
            changes: draw(2) == 0,
            shards: 1,
            archive: draw(3) == 0,
            inflight_bytes: 16_384,
            memory: None,
            losses: 0,
        }
        .with_shards(draw(6));
        Self {
            // With the small value, the byte limit fills the replication window before the message limit does.
            inflight_bytes: [300, 16_384][draw(2) as usize],
            memory: (draw(3) == 0).then_some(12_000),
            losses: if options.archive && draw(4) == 0 {
                2
            } else {
                0
            },
            ..options
        }
    }
}
