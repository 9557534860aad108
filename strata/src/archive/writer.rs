//! Executes the archive work that a leader requests.
//!
//! Each [`ArchiveRequest`] names the leader's term and produces one report. The log and the checkpoints use separate
//! lanes, each with its own [`Writer`], so that a large checkpoint does not delay the log.

use super::entries::Entries;
use super::joined::MergeSettings;
use super::layout::{self, LogChunk, Shard};
use super::manifest::{Archived, Manifests};
use super::objects::Listed;
use super::running::{self, Servers};
use super::upload::{Upload, with_retries};
use super::{ArchiveError, FIRST_SHARD, Manifest, Objects, Result, restore, retention};
use crate::checkpoint::chain::{self, Mode};
use crate::checkpoint::{Captured, FileRef, RateLimit, RetentionPolicy, file};
use crate::machine::Capture;
use crate::types::{ClusterId, Entry, Index, Lineage, ServerId, SnapshotMeta, Term};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// The identity under which something is archived: a leader and its term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Claim {
    pub cluster: ClusterId,
    pub lineage: Lineage,
    pub server: ServerId,
    pub term: Term,
}

#[derive(Debug)]
pub struct ArchiveRequest {
    pub claim: Claim,
    pub work: ArchiveWork,
}

#[derive(Debug)]
pub enum ArchiveWork {
    /// Determines where the archive ends.
    Open,
    /// Archives consecutive committed entries. `snapshot` is the global snapshot whose cut immediately precedes them,
    /// or 0.
    Log { entries: Vec<Entry>, snapshot: u64 },
    /// Archives a state as an increment to the newest archived one. `missing` is the range of earlier entries that were
    /// never archived.
    Checkpoint {
        meta: SnapshotMeta,
        capture: Box<Capture>,
        missing: Option<(Index, Index)>,
    },
}

/// A queue of archive work. The two lanes do not block each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lane {
    Log,
    Checkpoints,
}

/// The result of an [`ArchiveRequest`].
#[derive(Clone, Debug, PartialEq)]
pub struct ArchiveReport {
    /// The term of the request.
    pub term: Term,
    pub lane: Lane,
    pub outcome: ArchiveOutcome,
}

#[derive(Clone, Debug, PartialEq)]
pub enum ArchiveOutcome {
    Opened(Position),
    Logged {
        first: Index,
        last: Index,
        bytes: u64,
    },
    Checkpointed {
        index: Index,
        bytes: u64,
        /// Bytes of the pages in the checkpoint.
        page_bytes: u64,
    },
    /// A later leader is archiving, or the archive holds a different history. This leader must stop.
    Superseded(String),
    Failed(String),
}

/// Where an archive ends.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Position {
    /// Index of the newest checkpoint, or 0 if there is none.
    pub tip: Index,
    /// The last entry that can be restored, and its term.
    pub end: (Index, Term),
}

impl ArchiveWork {
    pub fn lane(&self) -> Lane {
        match self {
            ArchiveWork::Log { .. } => Lane::Log,
            ArchiveWork::Open | ArchiveWork::Checkpoint { .. } => Lane::Checkpoints,
        }
    }
}

/// Writes one lane of one shard to the archive.
pub struct Writer {
    objects: Arc<dyn Objects>,
    shard: u32,
    /// The shard bounds of the cluster.
    bounds: Vec<String>,
    keep: RetentionPolicy,
    merge_settings: MergeSettings,
    servers: Servers,
    pace: Option<RateLimit>,
    retry_timeout: Duration,
    /// The cached newest manifest, and the term in which this leader read or wrote it.
    cached_manifest: Option<(Term, Manifest)>,
    /// This shard's last entry in the newest global snapshot that is archived for all shards.
    snapshot_cut: Index,
}

impl Writer {
    pub fn new(
        objects: Arc<dyn Objects>,
        shard: u32,
        keep: RetentionPolicy,
        rate_limit: Option<RateLimit>,
        retry_timeout: Duration,
    ) -> Self {
        Self {
            objects,
            shard,
            bounds: Vec::new(),
            keep,
            merge_settings: MergeSettings::default(),
            servers: Servers::new(),
            pace: rate_limit,
            retry_timeout,
            cached_manifest: None,
            snapshot_cut: 0,
        }
    }

    /// Sets the shard bounds, for a cluster with several shards.
    pub fn with_bounds(mut self, bounds: &[String]) -> Self {
        self.bounds = bounds.to_vec();
        self
    }

    /// Sets the peer addresses to record in the archive.
    pub(crate) fn with_servers(mut self, servers: &Servers) -> Self {
        self.servers = servers.clone();
        self
    }

    pub fn with_merge_settings(mut self, merge_settings: MergeSettings) -> Self {
        self.merge_settings = merge_settings;
        self
    }

    pub fn execute(&mut self, request: ArchiveRequest, time_ms: u64) -> ArchiveReport {
        let ArchiveRequest { claim, work } = request;
        let lane = work.lane();
        let shard = Shard::new(claim.cluster, self.shard);
        let outcome = match work {
            ArchiveWork::Open => self.open(&claim, &shard),
            ArchiveWork::Log { entries, snapshot } => {
                self.log(&claim, &shard, entries, snapshot, time_ms)
            }
            ArchiveWork::Checkpoint {
                meta,
                capture,
                missing,
            } => self.checkpoint(&claim, &shard, meta, *capture, missing, time_ms),
        };
        ArchiveReport {
            term: claim.term,
            lane,
            outcome: outcome.unwrap_or_else(|error| ArchiveOutcome::Failed(error.to_string())),
        }
    }

    fn open(&mut self, claim: &Claim, shard: &Shard) -> Result<ArchiveOutcome> {
        self.cached_manifest = None;
        let objects = self.objects.as_ref();
        let Manifests {
            valid,
            damaged,
            last,
        } = Manifests::read(objects, shard)?;
        let mut manifest = match (valid, damaged.first()) {
            (Some(manifest), _) => Manifest {
                number: last,
                ..manifest
            },
            (None, Some(why)) => return Err(ArchiveError::Refused(why.clone())),
            (None, None) => self.first_manifest(claim)?,
        };
        for why in damaged {
            tracing::error!("the archive continues from an earlier manifest: {why}");
        }
        if let Some(why) = supersedes(&manifest, claim) {
            return Ok(ArchiveOutcome::Superseded(why));
        }
        if self.shard == FIRST_SHARD && !self.servers.is_empty() {
            running::record_servers(objects, claim.cluster, &self.servers)?;
        }
        self.list_parts(shard, &mut manifest)?;
        let mut position = Position::default();
        if let Some(newest) = manifest.files.last() {
            let meta = &newest.file.meta;
            position.tip = meta.index;
            position.end = (meta.index, meta.term);
            let chunks = list_chunks(objects, shard)?;
            let logged = chunks
                .iter()
                .map(|chunk| chunk.last)
                .fold(manifest.oldest(), u64::max);
            if logged < meta.index {
                // The checkpoint was ahead of the log, which will continue after it.
                manifest.missing.push((logged + 1, meta.index));
            }
            // Skip damaged chunks at the end, so that their entries are archived again.
            for chunk in layout::run(meta.index, chunks).into_iter().rev() {
                let name = shard.chunk(chunk);
                let read = Entries::decode(&name, &objects.read(&name)?);
                if let Some(last) = read.ok().and_then(|mut read| read.entries.pop()) {
                    position.end = (last.index, last.term);
                    break;
                }
            }
        }
        self.cached_manifest = Some((claim.term, manifest));
        Ok(ArchiveOutcome::Opened(position))
    }

    /// Returns the initial manifest. A restored cluster must sort after its source cluster, regardless of clocks.
    fn first_manifest(&self, claim: &Claim) -> Result<Manifest> {
        let mut first = Manifest::first(claim.lineage, claim.server, claim.term);
        if self.shard == FIRST_SHARD
            && claim.lineage.is_restored()
            && let Some((_, newest)) = restore::clusters(self.objects.as_ref())?.pop()
        {
            first.time_ms = newest.time_ms;
        }
        Ok(first)
    }

    /// Lists the checkpoint parts. Files with a missing part are dropped from the manifest, so that nothing is based on
    /// them.
    fn list_parts(&self, shard: &Shard, manifest: &mut Manifest) -> Result<Vec<Listed>> {
        let directory = shard.checkpoints();
        let parts = self.objects.list(&directory)?;
        let present: BTreeSet<&str> = parts.iter().map(|part| &*part.name).collect();
        let before = manifest.files.len();
        manifest.forget(shard, |name| {
            !present.contains(&name[directory.len() + 1..])
        });
        if let lost @ 1.. = before - manifest.files.len() {
            tracing::warn!("archived restore points with a missing part: {lost}");
        }
        Ok(parts)
    }

    fn put(&self, name: &str, bytes: bytes::Bytes) -> Result<()> {
        with_retries(self.retry_timeout, || self.objects.put(name, bytes.clone()))
    }

    fn log(
        &self,
        claim: &Claim,
        shard: &Shard,
        entries: Vec<Entry>,
        snapshot: u64,
        time_ms: u64,
    ) -> Result<ArchiveOutcome> {
        let (Some(first), Some(last)) = (entries.first(), entries.last()) else {
            return Err(ArchiveError::Refused("no entries to archive".into()));
        };
        let chunk = LogChunk {
            first: first.index,
            last: last.index,
            term: claim.term,
            snapshot,
        };
        let bytes = Entries {
            lineage: claim.lineage,
            time_ms,
            entries,
        }
        .encode();
        self.put(&shard.chunk(chunk), bytes.clone())?;
        Ok(ArchiveOutcome::Logged {
            first: chunk.first,
            last: chunk.last,
            bytes: bytes.len() as u64,
        })
    }

    fn checkpoint(
        &mut self,
        claim: &Claim,
        shard: &Shard,
        mut meta: SnapshotMeta,
        capture: Capture,
        missing: Option<(Index, Index)>,
        time_ms: u64,
    ) -> Result<ArchiveOutcome> {
        // Only the first shard's membership has the cluster ID. Add it for the others too, because a restore overwrites
        // the header in place and needs the room.
        meta.members.cluster = Some(claim.cluster);
        if self
            .cached_manifest
            .as_ref()
            .is_none_or(|(term, _)| *term != claim.term)
            && let stopped @ ArchiveOutcome::Superseded(_) = self.open(claim, shard)?
        {
            return Ok(stopped);
        }
        // The cache is refilled on success. After a failure, the manifest is read again.
        let Some((_, mut before)) = self.cached_manifest.take() else {
            return Err(ArchiveError::Refused("the archive was not opened".into()));
        };
        let files = before.files.len();
        let parts = self.list_parts(shard, &mut before)?;
        if before.files.len() < files {
            // The objects may reappear, for example when a directory is mounted again. The next attempt rereads the
            // manifest.
            return Err(ArchiveError::failed(
                &shard.checkpoints(),
                "objects are missing",
            ));
        }
        let index = meta.index;
        if index <= before.tip() {
            // An earlier leader has already archived this state or a later one.
            let index = before.tip();
            self.cached_manifest = Some((claim.term, before));
            return Ok(ArchiveOutcome::Checkpointed {
                index,
                bytes: 0,
                page_bytes: 0,
            });
        }
        let (archived, page_bytes) =
            self.put_file(claim, shard, meta, &capture, &before, time_ms)?;
        let bytes = archived.file.bytes;
        let mut next = before;
        next.number += 1;
        (next.server, next.term) = (claim.server, claim.term);
        next.time_ms = time_ms.max(next.time_ms + 1);
        next.missing.extend(missing);
        next.bounds.clone_from(&self.bounds);
        next.files.push(archived);
        self.retain(claim, &mut next)?;
        if let Some(why) = self.commit(claim, shard, &next)? {
            return Ok(ArchiveOutcome::Superseded(why));
        }
        if let Err(error) = retention::sweep(
            self.objects.as_ref(),
            shard,
            &next,
            &parts,
            self.merge_settings,
        ) {
            // The next sweep removes the rest.
            tracing::warn!(%error, "failed to remove obsolete objects from the archive");
        }
        self.cached_manifest = Some((claim.term, next));
        Ok(ArchiveOutcome::Checkpointed {
            index,
            bytes,
            page_bytes,
        })
    }

    /// Drops the files that no retained restore point needs. All shards must remain restorable to one global snapshot,
    /// so nothing is dropped while another shard is behind.
    fn retain(&mut self, claim: &Claim, next: &mut Manifest) -> Result<()> {
        let mut pruned = next.clone();
        pruned.retain(self.keep);
        if !self.bounds.is_empty() && self.snapshot_cut < pruned.oldest() {
            let objects = self.objects.as_ref();
            self.snapshot_cut = match restore::inventories(objects, claim.cluster, next) {
                Ok(inventories) => restore::newest_snapshot(&inventories, u64::MAX)
                    .and_then(|(_, cuts)| cuts.get(self.shard as usize).copied())
                    .unwrap_or_default(),
                // Another shard has not been archived yet.
                Err(ArchiveError::Refused(_)) => 0,
                Err(error) => return Err(error),
            };
            if self.snapshot_cut < pruned.oldest() {
                return Ok(());
            }
        }
        *next = pruned;
        Ok(())
    }

    /// Uploads a checkpoint file that no manifest lists yet. Also returns the bytes of its pages.
    fn put_file(
        &self,
        claim: &Claim,
        shard: &Shard,
        meta: SnapshotMeta,
        capture: &Capture,
        before: &Manifest,
        time_ms: u64,
    ) -> Result<(Archived, u64)> {
        let captured = Captured::state(capture.clone());
        let tip = before.tip();
        let changed = captured.pages(tip).bytes(u64::MAX);
        let chain = before.checkpoints().chain();
        let state = capture.pages.counters().bytes;
        let plan = chain::plan(Mode::Levels, &chain, state, changed);
        let mut file = FileRef::planned(plan, meta, captured.root, time_ms);
        let (name, header) = (file.name.clone(), file.header(claim.lineage));
        let put = |part, bytes| self.put(&shard.part(&name, claim.term, part), bytes);
        let mut upload = Upload::new(&put);
        let pages = captured.pages(plan.base);
        let written = file::write_to(&mut upload, &name, &header, pages, self.pace.as_ref());
        if let Some(what) = captured.corruption() {
            return Err(ArchiveError::failed(&name, what));
        }
        let written = written?;
        let parts = upload.finish()?;
        (file.bytes, file.pages) = (written.bytes, written.pages);
        let archived = Archived {
            file,
            term: claim.term,
            parts,
        };
        Ok((archived, written.page_bytes))
    }

    /// Creates the manifest. If a later leader has written one in the meantime, returns a description of that leader.
    fn commit(&self, claim: &Claim, shard: &Shard, next: &Manifest) -> Result<Option<String>> {
        let objects = self.objects.as_ref();
        let name = shard.manifest(next.number);
        let bytes = next.encode();
        let created = with_retries(self.retry_timeout, || objects.create(&name, bytes.clone()))?;
        // If the response to an earlier attempt was lost, our own manifest may already exist.
        if !created && objects.read(&name)? != bytes {
            let other = Manifest::read(objects, shard, next.number)?;
            let why = format!(
                "an earlier leader, {}, created it in the meantime",
                other.server
            );
            let failed = ArchiveError::failed(&name, why);
            return supersedes(&other, claim).map(Some).ok_or(failed);
        }
        // Old manifest numbers become free again, so a stale leader can succeed here. It must not go on to remove
        // anything.
        let newest = Manifest::newest(objects, shard)?;
        let later = newest.filter(|newest| newest.number > next.number);
        Ok(later.map(|later| format!("{} archives in term {}", later.server, later.term)))
    }
}

/// Returns the reason why the leader with this claim must not continue from this manifest, if any.
fn supersedes(manifest: &Manifest, claim: &Claim) -> Option<String> {
    if !manifest.lineage.fits(claim.lineage) {
        return Some(format!(
            "the archive holds another history of this cluster, of lineage {}",
            manifest.lineage
        ));
    }
    let other = manifest.term == claim.term && manifest.server != claim.server;
    (manifest.term > claim.term || other)
        .then(|| format!("{} archives in term {}", manifest.server, manifest.term))
}

/// Lists all unmerged log chunks.
pub(crate) fn list_chunks(objects: &dyn Objects, shard: &Shard) -> Result<Vec<LogChunk>> {
    let listed = objects.list(&shard.log())?;
    let chunks = listed
        .iter()
        .filter_map(|object| LogChunk::parse(&object.name));
    Ok(chunks.collect())
}
