//! The archive of the simulated cluster: object storage that is slow, becomes unavailable, or fails in the middle of a
//! job.
//!
//! Whatever a leader reports as archived must be restorable from the archive alone at any time, and after healing the
//! whole state must be. A sharded cluster is restored to a global snapshot, in which no cross-shard transfer may be
//! lost or duplicated.

use super::cross_shard::CrossShardTransfers;
use super::events::{Arrival, Event};
use super::invariants::Violation;
use super::options::Options;
use super::world::World;
use rand::{Rng, SeedableRng};
use rand_pcg::Pcg64Mcg;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use strata::archive::joined::MergeSettings;
use strata::archive::restore::{
    ClusterSelector, RestoreTarget, RestoredCluster, accepting_loss, restore,
};
use strata::archive::writer::{self, Lane};
use strata::archive::{ArchiveRequest, MemoryObjects, Writer};
use strata::checkpoint::{Policy, RetentionPolicy};
use strata::disk::SimDisk;
use strata::log::Segments;
use strata::machine::Machine;
use strata::offline::Point;
use strata::replica::{self, Input};
use strata::shards::Layout;
use strata::store;
use strata::types::{Index, ServerId, ShardId};

/// While faults are active, one archive job in this many is interrupted.
const FAIL_ONE_IN: u64 = 12;
/// Merges log objects early, and one request at a time, so that a seed always fails at the same request.
const MERGE_SETTINGS: MergeSettings = MergeSettings {
    chunks: 4,
    per_directory: 2,
    at_once: 1,
};

/// The simulated archive and its writers. It has its own random stream, so that it does not affect runs without an
/// archive.
pub struct Archive {
    objects: MemoryObjects,
    layout: Layout,
    writers: BTreeMap<(ServerId, ShardId), [Writer; 2]>,
    rng: Pcg64Mcg,
    /// The archive is unreachable until this time.
    unreachable_until: u64,
    /// The last entry that a leader has reported as restorable.
    pub claimed: Index,
    /// For each global snapshot, the shards that have reported it as archived.
    snapshots: BTreeMap<u64, BTreeSet<ShardId>>,
}

/// The result of a restore, with the state machines of a server that starts from it.
pub struct Restored {
    pub restored: RestoredCluster,
    pub machines: Vec<Machine>,
}

/// Returns the archiving intervals and backlog limit. The backlog is small, so that the log is sometimes truncated
/// before it is archived.
pub fn settings(options: &Options) -> Option<replica::ArchiveTrigger> {
    options.archive.then_some(replica::ArchiveTrigger {
        every_ms: 100,
        checkpoint_every_ms: 1_500,
        backlog_bytes: 1_500,
    })
}

impl Archive {
    pub fn new(seed: u64, shards: u16) -> Self {
        Self {
            objects: MemoryObjects::default(),
            layout: Layout::even(shards.into()).expect("a valid number of shards"),
            writers: BTreeMap::new(),
            rng: Pcg64Mcg::seed_from_u64(seed ^ 0xa2c4_17e5),
            unreachable_until: 0,
            claimed: 0,
            snapshots: BTreeMap::new(),
        }
    }

    fn random(&mut self, below: u64) -> u64 {
        self.rng.next_u64() % below
    }

    fn writer(&mut self, id: ServerId, shard: ShardId, lane: Lane) -> &mut Writer {
        let writer = || {
            let objects = Arc::new(self.objects.clone());
            let shard = shard.0.into();
            Writer::new(
                objects,
                shard,
                RetentionPolicy::default(),
                None,
                Duration::ZERO,
            )
            .with_bounds(self.layout.bounds())
            .with_merge_settings(MERGE_SETTINGS)
        };
        let writers = self.writers.entry((id, shard));
        &mut writers.or_insert_with(|| [writer(), writer()])[usize::from(lane == Lane::Log)]
    }

    /// Resets the state for a new cluster that takes over the archive.
    pub fn forget_cluster(&mut self) {
        self.writers.clear();
        self.snapshots.clear();
        self.claimed = 0;
    }

    /// Restores the newest state onto a new disk, for these voters.
    pub fn restore(
        &self,
        voters: Option<BTreeSet<ServerId>>,
    ) -> Result<(SimDisk, RestoredCluster), String> {
        let (objects, disk) = (self.objects.copy(), SimDisk::new());
        let target = RestoreTarget {
            cluster: ClusterSelector::Newest,
            point: Point::Latest,
            voters,
        };
        // The archive may have a gap. Whether too much is lost is checked against what the leaders have reported.
        let restored = accepting_loss(&target, drop, |target| {
            restore(&objects, target, Arc::new(disk.clone()))
        });
        Ok((disk, restored.map_err(|error| error.to_string())?))
    }

    pub fn restored(&self) -> Result<Restored, String> {
        let (disk, restored) = self.restore(None)?;
        let disk = Arc::new(disk);
        let (policy, layout) = (Policy::default(), &self.layout);
        let segments = Segments::with_size(1 << 20);
        let opened = store::open(ServerId(1), layout, disk, segments, 1, policy, 1);
        let recovered = opened
            .and_then(store::Opened::load_shards)
            .map_err(|error| error.to_string())?;
        let mut machines = Vec::new();
        for shard in recovered.shards {
            let mut machine = shard.loaded.machine;
            for entry in &shard.restored.entries {
                if entry.index > machine.applied() {
                    machine
                        .apply_entry(entry.index, entry.kind, &entry.data)
                        .map_err(|error| error.to_string())?;
                }
            }
            machines.push(machine);
        }
        Ok(Restored { restored, machines })
    }

    /// Returns the newest global snapshot that all shards have reported as archived.
    pub fn claimed_snapshot(&self) -> u64 {
        let mut reported = self.snapshots.iter();
        let complete = reported.rfind(|(_, shards)| shards.len() == self.layout.shards());
        complete.map_or(0, |(number, _)| *number)
    }
}

impl World {
    /// Schedules an archive job after a delay. It is dropped if the server restarts in the meantime.
    pub(super) fn order(&mut self, id: ServerId, shard: ShardId, order: ArchiveRequest) {
        let delay = match order.work.lane() {
            Lane::Log => 5 + self.archive.random(60),
            Lane::Checkpoints => 20 + self.archive.random(400),
        };
        self.post(delay, id, Arrival::Archive(shard, order));
    }

    /// Executes an archive job, during which the storage may fail.
    pub(super) fn run_archive_job(
        &mut self,
        id: ServerId,
        shard: ShardId,
        order: ArchiveRequest,
    ) -> Result<(), Violation> {
        let (now_ms, healed) = (self.now_ms, self.network.healed);
        let archive = &mut self.archive;
        if healed || now_ms >= archive.unreachable_until {
            archive.objects.set_unreachable(false);
            if !healed && archive.random(FAIL_ONE_IN) == 0 {
                let changes = archive.random(6);
                archive.objects.set_unreachable_after(changes);
                archive.unreachable_until = now_ms + 50 + archive.random(4_000);
                self.report.coverage.count("archive-cut-off");
            }
        }
        let archive = &mut self.archive;
        let lane = order.work.lane();
        let report = archive.writer(id, shard, lane).execute(order, now_ms);
        let has_failed = matches!(report.outcome, writer::ArchiveOutcome::Failed(_));
        if has_failed || archive.random(8) == 0 {
            self.check_archive()?;
        }
        let delay = 1 + self.archive.random(10);
        self.schedule_input(delay, id, shard, Input::Archived(report));
        Ok(())
    }

    /// Notifies all replicas on a server of a new global snapshot. Its number is the current time.
    pub(super) fn begin_snapshot(&mut self, id: ServerId, after: u64) {
        let number = self.now_ms.max(after + 1);
        for shard in (0..self.options.shards).map(ShardId) {
            // The delay lets messages between shards overtake the notification.
            let delay = self.archive.random(60);
            self.schedule_input(delay, id, shard, Input::Snapshot(number));
        }
    }

    /// Makes the leader of the first shard start a global snapshot, and schedules the next one.
    pub(super) fn request_snapshot(&mut self) {
        let pause = 100 + self.archive.random(500);
        self.schedule(pause, Event::Snapshot);
        if let Some(leader) = self.leader() {
            self.begin_snapshot(leader, 0);
        }
    }

    /// Records the archive progress that a leader reports.
    pub(super) fn record_archive_progress(&mut self, id: ServerId, shard: ShardId) {
        let Some(replica) = self.hosts[&id].replicas.get(shard.index()) else {
            return;
        };
        let status = replica.status().archive;
        if status.gaps > 0 {
            self.report.coverage.count("archive-gap");
        }
        if status.snapshot > 0 {
            let reported = self.archive.snapshots.entry(status.snapshot).or_default();
            reported.insert(shard);
        }
        if self.options.shards == 1 {
            self.archive.claimed = self.archive.claimed.max(status.index);
        }
    }

    /// Checks that everything that was reported as archived can be restored.
    pub(super) fn check_archive(&mut self) -> Result<(), Violation> {
        let (claimed, snapshot) = (self.archive.claimed, self.archive.claimed_snapshot());
        if claimed == 0 && snapshot == 0 {
            return Ok(());
        }
        let from_archive = self
            .archive
            .restored()
            .map_err(|error| Violation(format!("restoring from the archive failed: {error}")))?;
        if from_archive.restored.index < claimed {
            return Err(Violation(format!(
                "the archive restores up to entry {}, but a leader had reported {claimed} as archived",
                from_archive.restored.index
            )));
        }
        if from_archive.restored.snapshot < snapshot {
            return Err(Violation(format!(
                "the archive restores snapshot {}, but the leaders had reported {snapshot} as archived",
                from_archive.restored.snapshot
            )));
        }
        if from_archive.restored.snapshot > 0 {
            let machines: Vec<&Machine> = from_archive.machines.iter().collect();
            CrossShardTransfers::check(&machines).map_err(|Violation(why)| {
                let number = from_archive.restored.snapshot;
                Violation(format!("in snapshot {number}, {why}"))
            })?;
            self.report.coverage.count("snapshot-restored");
        }
        self.report.coverage.count("archive-restored");
        Ok(())
    }

    /// Returns whether all applied entries are archived. Returns true if there is no archive.
    pub(super) fn is_archived(&self) -> bool {
        (0..self.options.shards).map(ShardId).all(|shard| {
            self.leading(shard).is_some_and(|replica| {
                let status = replica.status().archive;
                let complete = match self.options.shards {
                    1 => status.lag_entries == 0,
                    // A snapshot taken after the faults were healed.
                    _ => status.snapshot > self.options.faulty_ms,
                };
                status.state.is_empty() || (status.state == "archiving" && complete)
            })
        })
    }

    /// Checks at the end that the archived state equals the cluster's.
    pub(super) fn check_archived_state(&mut self) -> Result<(), Violation> {
        if !self.options.archive {
            return Ok(());
        }
        self.check_archive()?;
        if self.options.shards > 1 {
            return Ok(());
        }
        let Restored { restored, machines } = self.archive.restored().map_err(Violation)?;
        let live = self
            .leading(ShardId(0))
            .expect("the servers agree on a leader");
        let mut expected = live.machine().clone();
        let applied = expected.applied();
        // The restored state has one more entry, with the membership of the new cluster.
        expected.apply_members(applied + 1, &restored.members);
        if restored.index != applied || machines[0] != expected {
            return Err(Violation(format!(
                "the archived state at index {} differs from the cluster's state at index {applied}",
                restored.index
            )));
        }
        Ok(())
    }
}
