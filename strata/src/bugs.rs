//! Deliberately planted bugs, modelled on published bugs of real systems, which show that the simulation finds them.
//!
//! They are compiled only in debug builds and with the cargo feature `bugs`. One is active at a time, selected by name
//! (`shakedown sim --bug NAME`). Each bug is a row of the catalogue below, and a condition [`Bug::is_planted`] at the
//! relevant place in the code.

use std::sync::atomic::{AtomicU8, Ordering};

macro_rules! catalogue {
    ($($bug:ident, $name:literal, $what:literal, $source:literal;)*) => {
        /// A bug that can be planted.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Bug {
            $(#[doc = $what] $bug,)*
        }

        impl Bug {
            pub const ALL: &[Bug] = &[$(Bug::$bug,)*];

            pub fn name(self) -> &'static str {
                match self {
                    $(Bug::$bug => $name,)*
                }
            }

            /// Returns what is wrong.
            pub fn description(self) -> &'static str {
                match self {
                    $(Bug::$bug => $what,)*
                }
            }

            /// Returns where the pattern was published.
            pub fn source(self) -> &'static str {
                match self {
                    $(Bug::$bug => $source,)*
                }
            }
        }
    };
}

catalogue! {
    TruncateBeforeManifest, "truncate-before-manifest",
        "the log is truncated when a checkpoint begins, not when it is durable", "RedisRaft #43";
    LogAndCheckpointApart, "log-and-checkpoint-apart",
        "after a crash between installing a snapshot and marking the log, the old log is trusted", "TiKV #12618, curvine #1551";
    OfferNeverRepeated, "offer-never-repeated",
        "a snapshot transfer whose response was lost is never resumed", "etcd #10225, TiKV #16435";
    ImageNewerThanItsIndex, "image-newer-than-its-index",
        "a snapshot contains changes after its index", "convex #276";
    DedupNotInImage, "dedup-not-in-image",
        "the deduplication state is not part of the snapshot", "etcd/raft session patterns";
    MembersNotInImage, "members-not-in-image",
        "a checkpoint records the initial members, not those at its index", "etcd #13741, raft-rs #472";
    ImageWithoutData, "image-without-data",
        "installing a snapshot advances the index but leaves the state unchanged", "nodedb #162";
    UnknownTermMatches, "unknown-term-matches",
        "entries are accepted after an index whose term is not known", "d-engine #442";
    NewPagesMissing, "new-pages-missing",
        "an increment lacks pages that were split off since its base", "litestream #1323, #1199";
    ReachableBaseRemoved, "reachable-base-removed",
        "retention removes files that a kept point is based on", "litestream #771";
    DeltaMissesFirstIndex, "delta-misses-first-index",
        "an increment begins one index too late", "off by one at the swap of dirty maps";
    InputsRemovedBeforeManifest, "inputs-removed-before-manifest",
        "files of the old chain are removed before the manifest lists the new one", "LSM merge patterns";
    ManifestNotSynced, "manifest-not-synced",
        "the manifest is renamed before its content is durable", "the classic rename without fsync";
    CheckpointNotSynced, "checkpoint-not-synced",
        "the manifest names a checkpoint that is not durable", "camunda #6894";
    VoteNotStored, "vote-not-stored",
        "a vote is given before it is durable", "Raft, figure 2";
    AckBeforeSync, "ack-before-sync",
        "entries are acknowledged before they are durable", "etcd, Redis: everysec patterns";
    ReadWithoutRound, "read-without-round",
        "a leader serves reads without confirming its leadership", "etcd before 2.x reads, Consul default";
    ReadBeforeFirstCommit, "read-before-first-commit",
        "a new leader serves reads before it knows what is committed", "Raft thesis, 6.4";
    TruncateWithoutConflict, "truncate-without-conflict",
        "an append truncates later entries although there is no conflict", "Raft, figure 2, AppendEntries 3";
    RetryAppliedTwice, "retry-applied-twice",
        "a command that was proposed twice takes effect twice", "RedisRaft #44";
    VoteForShorterLog, "vote-for-shorter-log",
        "votes are given to servers whose log is behind", "Raft, 5.4.1";
    AckBeforeReplication, "ack-before-replication",
        "a write is acknowledged when the leader has it", "asynchronous replication";
    TornTailTrusted, "torn-tail-trusted",
        "a server does not start when its log ends in a torn record", "NuRaft, wal repair patterns";
    FailedSyncTrusted, "failed-sync-trusted",
        "after a failed sync, the next one is trusted", "Rebello et al., ATC 2020";
    SecondVoteInHaste, "second-vote-in-haste",
        "a server that suspects a leader crash votes for every candidate", "Raft, figure 2, RequestVote 2";
    MessageTakenTwice, "message-taken-twice",
        "a message between shards that is offered again is taken again", "at-least-once delivery without numbers";
    MessageForgottenEarly, "message-forgotten-early",
        "a shard forgets a message when it is offered, not when it was taken", "at-most-once delivery";
    LogGapUnnoticed, "log-gap-unnoticed",
        "the log is compacted before it is archived, and the archive continues after the gap", "wal-g #121";
    FullWindowKept, "full-window-kept",
        "messages sent to a crashed follower count against its in-flight byte limit forever", "strata until 2026-12";
    SnapshotOvertaken, "snapshot-overtaken",
        "a message between shards arrives before the global snapshot that its sender had passed", "Chandy and Lamport 1985";
    ForgottenBeforeSnapshot, "forgotten-before-snapshot",
        "a snapshot lacks a message that was taken after it, as its sender had forgotten it before", "Lai and Yang 1987";
    PartWithoutIncrements, "part-without-increments",
        "a lazily loaded part lacks the changes of later checkpoints", "Graefe, Guy and Sauer 2014";
    WritesWaitTooLong, "writes-wait-too-long",
        "during replay, a transaction does not see earlier writes that are still buffered", "parallel redo without order";
    BrokenPartServed, "broken-part-served",
        "an unreadable part of the state is treated as empty", "Ganesan et al., FAST 2017";
    ChangedPageLetGo, "changed-page-let-go",
        "a page is evicted although its last changes are in no checkpoint", "a buffer pool that does not write back";
    LineageNotTakenOver, "lineage-not-taken-over",
        "a server that joins a restored cluster keeps the lineage of its empty data directory", "strata until 2026-12";
    EntrySkipped, "entry-skipped",
        "one server counts some entries as applied and leaves its state unchanged", "etcd #13766";
    StaleSnapshotInstalled, "stale-snapshot-installed",
        "a follower installs a snapshot that is older than its commit index", "hashicorp/raft installSnapshot";
    PurgedLeaderSendsNoSnapshot, "purged-leader-sends-no-snapshot",
        "a leader whose whole log is compacted sends no snapshot to a lagging follower", "openraft #1828";
    ConflictingSuffixKept, "conflicting-suffix-kept",
        "entries after an installed snapshot are kept although the log conflicts with it", "openraft #561, camunda #10202";
    MatchingSuffixDropped, "matching-suffix-dropped",
        "entries after an installed snapshot are dropped although the log matches it", "Raft, figure 13, step 6";
    LeaseNeverExpires, "lease-never-expires",
        "a leader that has committed an entry in its term serves lease reads until it steps down", "Raft thesis, 6.4.1";
    LearnerCountsAsVoter, "learner-counts-as-voter",
        "a leader counts learners as voters when it advances the commit index", "Raft thesis, 4.2.1";
    JointQuorumIgnoresOldVoters, "joint-quorum-ignores-old-voters",
        "a joint configuration decides by a majority of the new voters alone", "Raft thesis, 4.3";
    EarlierTermCommitted, "earlier-term-committed",
        "a leader commits an entry of an earlier term by counting replicas", "Raft, figure 8";
    CommitBeyondMatchIndex, "commit-beyond-match-index",
        "a follower adopts the leader's commit index beyond the point where their logs are known to match",
        "Raft, figure 2, AppendEntries 5";
    EmptyServerVotes, "empty-server-votes",
        "a server that starts on an empty data directory votes and acknowledges at once", "strata until 0.3.0";
    MajorityFoundsCluster, "majority-founds-cluster",
        "a majority of empty servers forms a new cluster, although the others may have data", "strata until 0.3.0";
}

/// Whether this build has planted bugs. If not, the compiler removes them with their conditions.
pub(crate) const ARE_BUILT: bool = cfg!(any(feature = "bugs", debug_assertions));

/// The discriminant of the planted bug, or [`NONE`].
static PLANTED: AtomicU8 = AtomicU8::new(NONE);
const NONE: u8 = u8::MAX;

impl Bug {
    pub fn from_name(name: &str) -> Option<Bug> {
        Bug::ALL.iter().copied().find(|bug| bug.name() == name)
    }

    /// Activates this bug for the whole process, in place of any other. Returns false if this build has no planted
    /// bugs.
    pub fn plant(self) -> bool {
        PLANTED.store(self as u8, Ordering::Relaxed);
        ARE_BUILT
    }

    /// Deactivates this bug, if it is planted.
    pub fn remove(self) {
        if self.is_planted() {
            PLANTED.store(NONE, Ordering::Relaxed);
        }
    }

    #[inline(always)]
    pub fn is_planted(self) -> bool {
        ARE_BUILT && PLANTED.load(Ordering::Relaxed) == self as u8
    }
}
