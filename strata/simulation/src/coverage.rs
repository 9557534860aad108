//! Counts how often rare code paths are taken, since a simulation proves nothing about paths that it never reaches.

use std::collections::BTreeMap;
use std::fmt;

/// The name and description of every counted path.
pub const PATHS: &[(&str, &str)] = &[
    (
        "crash-of-one",
        "a server lost power and its unsynced writes",
    ),
    ("crash-of-all", "all servers lost power"),
    (
        "kill",
        "a server's process was killed; its disk kept all writes",
    ),
    (
        "disk-error",
        "a write, sync, rename or removal failed; the server stopped",
    ),
    (
        "misuse",
        "damaged or foreign copies of a data directory were rejected",
    ),
    (
        "suspected",
        "a server immediately detected that a peer's process had exited",
    ),
    (
        "suspected-wrongly",
        "a server wrongly suspected that the leader had exited",
    ),
    (
        "disk-lost",
        "a member lost its disk and restarted on an empty one",
    ),
    ("mounts-failed", "a majority ran on empty disks for a while"),
    (
        "crash-after-admission",
        "a server stopped between its admission and the end of its catch-up",
    ),
    ("pause", "a server was paused and resumed"),
    (
        "isolation",
        "one server was isolated, often until the log was compacted",
    ),
    ("partition", "the servers were partitioned into two groups"),
    ("lost", "a message was lost"),
    ("doubled", "a message was duplicated"),
    (
        "message-filter",
        "all messages of one kind were dropped for a while",
    ),
    (
        "snapshot-replayed",
        "a whole snapshot transfer was delivered again",
    ),
    (
        "leader-deposed",
        "a leader was isolated while all other servers were reconnected",
    ),
    (
        "idle-recovery",
        "the faults were healed while no client was active",
    ),
    ("leader", "a server became leader"),
    ("torn-tail", "a log was recovered with a torn tail"),
    ("checkpoint-full", "a full checkpoint was written"),
    (
        "checkpoint-increment",
        "a level-0 incremental checkpoint was written",
    ),
    (
        "checkpoint-merge",
        "several incremental checkpoints were merged into a higher level",
    ),
    ("truncation", "log segments were removed"),
    (
        "log-held-up",
        "a shard was asked to checkpoint so that the shared log could be truncated",
    ),
    ("install-full", "a full snapshot was installed"),
    ("install-delta", "an incremental snapshot was installed"),
    (
        "transfer-resumed",
        "an interrupted snapshot transfer was resumed",
    ),
    (
        "transfer-continued",
        "a new leader resumed a snapshot transfer",
    ),
    ("transfer-went-back", "snapshot chunks were resent"),
    (
        "offer-during-checkpoint",
        "a snapshot was offered while a checkpoint was being written",
    ),
    (
        "crash-in-checkpoint",
        "a server crashed while writing a checkpoint",
    ),
    (
        "crash-before-truncation",
        "a server crashed between writing the manifest and truncating the log",
    ),
    (
        "crash-in-install",
        "a server crashed while installing a snapshot",
    ),
    ("crash-in-sync", "a server crashed while writing the log"),
    (
        "crash-while-loading",
        "a server crashed while it was still loading its state in the background",
    ),
    (
        "waits-for-part",
        "writes were applied to a part of the state that was not loaded yet",
    ),
    (
        "cold-pages",
        "a checkpoint was taken while most of the state was not in memory",
    ),
    (
        "bit-rot",
        "a bit of a checkpoint was flipped while its server was down",
    ),
    (
        "state-lost",
        "a server found part of its state corrupt, and recovered from a peer",
    ),
    (
        "broken-part-replaced",
        "... and received only the corrupt and the changed parts",
    ),
    (
        "crash-while-joint",
        "a leader crashed during a membership change",
    ),
    (
        "learner-added",
        "a server was added as a learner, without a promotion",
    ),
    ("member-removed", "a membership change removed a server"),
    ("member-added", "a membership change added a server"),
    ("member-replaced", "a server replaced another one"),
    (
        "member-wiped",
        "a removed server lost its data before it rejoined",
    ),
    ("hand-over", "a leader was asked to transfer leadership"),
    ("lease-run", "reads were served under a leader lease"),
    (
        "between-shards",
        "an amount was sent from one shard to another",
    ),
    (
        "snapshot-restored",
        "several shards were restored from the archive to one global snapshot",
    ),
    (
        "snapshot-for-archive",
        "a global snapshot was started because the last one could not be restored from the archive",
    ),
    (
        "archive-cut-off",
        "the archive became unreachable in the middle of a job",
    ),
    (
        "archive-gap",
        "the log was truncated before it was archived",
    ),
    (
        "archive-restored",
        "the state was restored from the archive alone",
    ),
    (
        "all-lost",
        "a whole cluster was lost and restored from the archive",
    ),
    (
        "lineage-refused",
        "a server with data from another lineage was rejected",
    ),
];

/// The number of times that each path was taken.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Coverage(BTreeMap<&'static str, u64>);

impl Coverage {
    pub fn count(&mut self, path: &'static str) {
        self.add_to(path, 1);
    }

    pub fn add_to(&mut self, path: &'static str, times: u64) {
        debug_assert!(PATHS.iter().any(|(name, _)| *name == path), "{path}");
        *self.0.entry(path).or_default() += times;
    }

    pub fn add(&mut self, other: &Coverage) {
        for (path, times) in &other.0 {
            *self.0.entry(path).or_default() += times;
        }
    }

    pub fn hits(&self, path: &str) -> u64 {
        self.0.get(path).copied().unwrap_or(0)
    }

    /// Returns every path with its count and description.
    pub fn all(&self) -> impl Iterator<Item = (&'static str, u64, &'static str)> + '_ {
        PATHS
            .iter()
            .map(|(path, meaning)| (*path, self.hits(path), *meaning))
    }
}

impl fmt::Display for Coverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (path, times, meaning) in self.all() {
            writeln!(f, "{path:<24} {times:>10}  {meaning}")?;
        }
        Ok(())
    }
}
