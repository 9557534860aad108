//! Former names of public items, which keep code that was written for an earlier release compiling.
//!
//! Each module below holds the aliases of the module that it is named after, which re-exports them. `methods` has the
//! former names of methods.

pub(crate) mod api {
    pub use crate::api::ApiResponse as Answer;
}

pub(crate) mod api_limits {
    pub use crate::api::limits::MAX_RESPONSE_BYTES as MAX_ANSWER;
}

pub(crate) mod archive {
    pub use crate::archive::{
        ArchiveReport as Report, ArchiveRequest as Order, ArchiveWork as Work,
    };
    pub use crate::archive::{inventory as stock, location as place};
}

pub(crate) mod archive_joined {
    pub use crate::archive::joined::MergeSettings as Joining;
}

pub(crate) mod archive_layout {
    pub use crate::archive::layout::{LogChunk as LogPiece, LogChunk as Piece};
}

pub(crate) mod archive_named {
    pub use crate::archive::named::save as keep;
}

pub(crate) mod archive_location {
    pub use crate::archive::location::Location as Place;
}

pub(crate) mod archive_restore {
    pub use crate::archive::restore::{
        ClusterSelector as Which, Inventory as Stock, MAX_CONCURRENT_FETCHES as AT_ONCE,
        RestoreTarget as Wanted, RestoredCluster as Restored, inventories as stocks,
        restore_dir as restore_folder,
    };
}

pub(crate) mod archive_inventory {
    pub use crate::archive::inventory::{Inventory as Stock, inventories as stocks};
}

pub(crate) mod archive_verify {
    pub use crate::archive::verify::VerifyReport as Verified;
}

pub(crate) mod archive_writer {
    pub use crate::archive::writer::{
        ArchiveOutcome as Outcome, ArchiveReport as Report, ArchiveRequest as Order,
        ArchiveWork as Work, list_chunks as pieces,
    };
}

pub(crate) mod checkpoint {
    pub use crate::checkpoint::{
        DIR as FOLDER, RateLimit as Pace, RetentionPolicy as Keep, StateChecksum as Root,
    };
    pub use crate::raft::SnapshotChunk as Piece;
}

pub(crate) mod checkpoint_chain {
    pub use crate::checkpoint::chain::MIN_INCREMENT_DIVISOR as LEAST_SHARE;
}

pub(crate) mod checkpoint_lazy {
    pub use crate::checkpoint::lazy::{BackgroundLoader as Rest, LazyState as Later};
}

pub(crate) mod disk {
    pub use crate::disk::Subdirectory as Within;
}

pub(crate) mod log {
    pub use crate::log::DIR as FOLDER;
}

pub(crate) mod machine {
    pub use crate::machine::{
        EntryOutcome as Outcome, MAX_MESSAGES_PER_ENTRY as MOST_TAKEN, ReplaySummary as Told,
        StateError as ImageError,
    };
}

pub(crate) mod offline {
    pub use crate::offline::{create_from_state as found, restore_dir as restore_folder};
}

pub(crate) mod pages {
    pub use crate::pages::{Corruption as Broken, DeferredDelta as Late, PageSelection as Chosen};
}

pub(crate) mod raft {
    pub use crate::raft::{
        ChangeOutcome as Outcome, InvariantViolation as Impossible, RecoveredLog as Restored,
        SnapshotChunk as ImagePiece, SnapshotChunk as Piece,
    };
}

pub(crate) mod replica {
    pub use crate::replica::{
        ArchiveTrigger as Archive, INSUFFICIENT_FUNDS as HOLDS_LESS, SenderInfo as Standing,
    };
}

pub(crate) mod shards {
    pub use crate::shards::Route as Place;
    pub use crate::shards::data_dir as folder;
}

pub(crate) mod shards_data_dir {
    pub use crate::shards::data_dir::{
        ShardDirError as FolderError, open_shard as of_shard, view_shard as look_at_shard,
    };
}

pub(crate) mod shards_layout {
    pub use crate::shards::layout::Route as Place;
}

pub(crate) mod store {
    pub use crate::store::snapshots as images;
}

pub(crate) mod types {
    pub use crate::types::StateChecksum as Root;
}

mod methods {
    use crate::api::KvOp;
    use crate::archive::Result;
    use crate::archive::inventory::Inventory;
    use crate::archive::joined::MergeSettings;
    use crate::archive::layout::{LogChunk, Shard};
    use crate::archive::named::NamedPoint;
    use crate::archive::objects::{MemoryObjects, Objects};
    use crate::archive::restore::RestoreTarget;
    use crate::archive::verify::VerifyReport;
    use crate::archive::writer::{ArchiveReport, ArchiveRequest, Writer};
    use crate::checkpoint::{Captured, Checkpoints, LastWrite, RateLimit};
    use crate::disk::Subdirectory;
    use crate::log::Segments;
    use crate::machine::{Applied, Machine};
    use crate::pages::overlay::Size;
    use crate::pages::{Corruption, Key, Lsn, PageSource, Pages, Part};
    use crate::raft::{Message, Raft};
    use crate::replica::{Replica, SenderInfo};
    use crate::shards::layout::{Layout, Route};
    use crate::types::{ClusterId, Index, Lineage, Membership, ServerId, ShardId};
    use std::collections::BTreeSet;
    use std::sync::Arc;

    impl Shard {
        #[deprecated(note = "use `new`")]
        pub fn of(cluster: ClusterId, shard: u32) -> Self {
            Self::new(cluster, shard)
        }

        #[deprecated(note = "use `chunk`")]
        pub fn piece(&self, piece: LogChunk) -> String {
            self.chunk(piece)
        }
    }

    impl NamedPoint {
        #[deprecated(note = "use `restore_target`")]
        pub fn wanted(&self, objects: &dyn Objects) -> Result<RestoreTarget> {
            self.restore_target(objects)
        }
    }

    impl MemoryObjects {
        #[deprecated(note = "use `set_unreachable`")]
        pub fn cut_off(&self, yes: bool) {
            self.set_unreachable(yes)
        }

        #[deprecated(note = "use `set_unreachable_after`")]
        pub fn cut_off_after(&self, changes: u64) {
            self.set_unreachable_after(changes)
        }
    }

    impl Inventory {
        #[deprecated(note = "use `list_merged`")]
        pub fn look_back(&mut self, objects: &dyn Objects) -> Result<()> {
            self.list_merged(objects)
        }
    }

    impl VerifyReport {
        #[deprecated(note = "use `from_archive`")]
        pub fn of(objects: &dyn Objects) -> Result<Self> {
            Self::from_archive(objects)
        }
    }

    impl Writer {
        #[deprecated(note = "use `execute`")]
        pub fn carry_out(&mut self, order: ArchiveRequest, time_ms: u64) -> ArchiveReport {
            self.execute(order, time_ms)
        }

        #[deprecated(note = "use `with_merge_settings`")]
        pub fn with_joining(self, joining: MergeSettings) -> Self {
            self.with_merge_settings(joining)
        }
    }

    impl Captured {
        #[deprecated(note = "use `corruption`")]
        pub fn broken(&self) -> Option<&str> {
            self.corruption()
        }
    }

    impl Checkpoints {
        #[deprecated(note = "use `set_verify_writes`")]
        pub fn prove(&mut self, yes: bool) {
            self.set_verify_writes(yes)
        }
    }

    impl<D> Subdirectory<D> {
        #[deprecated(note = "use `new`")]
        pub fn of(disk: D, directory: &str) -> Self {
            Self::new(disk, directory)
        }
    }

    impl Segments {
        #[deprecated(note = "use `with_size`")]
        pub fn of(bytes: u64) -> Self {
            Self::with_size(bytes)
        }
    }

    impl Machine {
        #[deprecated(note = "use `corruption`")]
        pub fn broken(&self) -> Option<&Corruption> {
            self.corruption()
        }

        #[deprecated(note = "use `evaluate`")]
        pub fn foresee(&self, index: Index, op: &KvOp) -> Applied {
            self.evaluate(index, op)
        }

        #[deprecated(note = "use `set_backing_files`")]
        pub fn is_in(&mut self, files: Arc<dyn PageSource>, index: Index) {
            self.set_backing_files(files, index)
        }

        #[deprecated(note = "use `evict_to`")]
        pub fn keep_within(&mut self, bytes: u64, max_subtrees: usize) {
            self.evict_to(bytes, max_subtrees)
        }

        #[deprecated(note = "use `apply_deferred`")]
        pub fn take_in(&mut self, max_parts: usize) {
            self.apply_deferred(max_parts)
        }
    }

    impl Pages {
        #[deprecated(note = "use `prioritize_deferred`")]
        pub fn hurry(&mut self) {
            self.prioritize_deferred()
        }

        #[deprecated(note = "use `set_source`")]
        pub fn are_in(&mut self, source: Arc<dyn PageSource>, lsn: Lsn) {
            self.set_source(source, lsn)
        }

        #[deprecated(note = "use `corruption`")]
        pub fn broken(&self) -> Option<&Corruption> {
            self.corruption()
        }

        #[deprecated(note = "use `evict_to`")]
        pub fn keep_within(&mut self, bytes: u64, max_subtrees: usize) {
            self.evict_to(bytes, max_subtrees)
        }

        #[deprecated(note = "use `from_parts`")]
        pub fn of_parts(
            lows: Vec<(Key, u64)>,
            source: Arc<dyn PageSource>,
            lsn: Lsn,
            size: Size,
            sum: u128,
        ) -> (Self, Vec<Part>) {
            Self::from_parts(lows, source, lsn, size, sum)
        }

        #[deprecated(note = "use `apply_deferred`")]
        pub fn take_in(&mut self, max_parts: usize) {
            self.apply_deferred(max_parts)
        }

        #[deprecated(note = "use `apply_all_deferred`")]
        pub fn take_in_all(&mut self) {
            self.apply_all_deferred()
        }
    }

    impl Raft {
        #[deprecated(note = "use `snapshot_lineage`")]
        pub fn lineage_of_image(&self) -> Lineage {
            self.snapshot_lineage()
        }
    }

    impl Message {
        #[deprecated(note = "use `is_leader_only`")]
        pub fn is_of_leader(&self) -> bool {
            self.is_leader_only()
        }
    }

    impl Replica {
        #[deprecated(note = "use `pending_requests`")]
        pub fn waiting_requests(&self) -> usize {
            self.pending_requests()
        }

        #[deprecated(note = "use `corruption`")]
        pub fn broken(&self) -> Option<&str> {
            self.corruption()
        }

        #[deprecated(note = "use `sender_info`")]
        pub fn standing(&self) -> SenderInfo {
            self.sender_info()
        }
    }

    impl Layout {
        #[deprecated(note = "use `route`")]
        pub fn place(&self, op: &KvOp) -> Route {
            self.route(op)
        }
    }

    impl Membership {
        #[deprecated(note = "use `all_servers`")]
        pub fn everyone(&self) -> BTreeSet<ServerId> {
            self.all_servers()
        }

        #[deprecated(note = "use `from_voters`")]
        pub fn of(voters: impl IntoIterator<Item = ServerId>) -> Self {
            Self::from_voters(voters)
        }
    }

    impl ShardId {
        #[deprecated(note = "use `index`")]
        pub fn place(self) -> usize {
            self.index()
        }
    }

    impl RateLimit {
        #[deprecated(note = "use `yielding_to`")]
        pub fn beside(self, others: LastWrite) -> Self {
            self.yielding_to(others)
        }

        #[deprecated(note = "use `set_urgent`")]
        pub fn hurry(&self, yes: bool) {
            self.set_urgent(yes)
        }

        #[deprecated(note = "use `with_own_urgency`")]
        pub fn with_own_hurry(&self) -> Self {
            self.with_own_urgency()
        }
    }
}
