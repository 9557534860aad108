//! Carries out what a leader has decided to archive.
//!
//! Each order names the leader's term and ends in one report. There are two lanes, so that a large checkpoint does not hold
//! up the log: a [`Writer`] each.

use super::entries::Entries;
use super::joined::Joining;
use super::layout::{self, LogPiece, Shard};
use super::manifest::{Archived, Manifests};
use super::objects::Listed;
use super::running::{self, Servers};
use super::upload::{Upload, patiently};
use super::{ArchiveError, FIRST_SHARD, Manifest, Objects, Result, restore, retention};
use crate::checkpoint::chain::{self, Mode};
use crate::checkpoint::{Captured, FileRef, Keep, Pace, file};
use crate::machine::Capture;
use crate::types::{ClusterId, Entry, Index, Lineage, ServerId, SnapshotMeta, Term};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

#[deprecated(note = "it is called ArchiveWork")]
pub type Work = ArchiveWork;

#[deprecated(note = "it is called ArchiveReport")]
pub type Report = ArchiveReport;

#[deprecated(note = "it is called ArchiveOutcome")]
pub type Outcome = ArchiveOutcome;

/// On whose behalf something is archived: a leader in its term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Claim {
    pub cluster: ClusterId,
    pub lineage: Lineage,
    pub server: ServerId,
    pub term: Term,
}

#[derive(Debug)]
pub struct Order {
    pub claim: Claim,
    pub work: ArchiveWork,
}

#[derive(Debug)]
pub enum ArchiveWork {
    /// Find out how far the archive goes.
    Open,
    /// Archive these entries, which are committed and follow one another. A global snapshot of this number cuts the log before
    /// the first of them; 0: none.
    Log { entries: Vec<Entry>, snapshot: u64 },
    /// Archive this state, as what changed since the newest one that is there. `missing` says which entries before it were
    /// never archived.
    Checkpoint {
        meta: SnapshotMeta,
        capture: Box<Capture>,
        missing: Option<(Index, Index)>,
    },
}

/// What does not wait for the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lane {
    Log,
    Checkpoints,
}

/// Answers an [`Order`].
#[derive(Clone, Debug, PartialEq)]
pub struct ArchiveReport {
    /// Of the order.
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
        /// Of the pages that it holds.
        page_bytes: u64,
    },
    /// A later leader archives, or the archive holds another history: this one must stop.
    Superseded(String),
    Failed(String),
}

/// How far an archive goes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Position {
    /// The newest checkpoint; 0: there is none.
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

/// See the module.
pub struct Writer {
    objects: Arc<dyn Objects>,
    shard: u32,
    /// How the keys are divided.
    bounds: Vec<String>,
    keep: Keep,
    joining: Joining,
    servers: Servers,
    pace: Option<Pace>,
    patience: Duration,
    /// The newest manifest, in the term of this leader.
    known: Option<(Term, Manifest)>,
    /// The last entry that belongs to a global snapshot of which the archive has all shards.
    whole: Index,
}

impl Writer {
    pub fn new(
        objects: Arc<dyn Objects>,
        shard: u32,
        keep: Keep,
        pace: Option<Pace>,
        patience: Duration,
    ) -> Self {
        Self {
            objects,
            shard,
            bounds: Vec::new(),
            keep,
            joining: Joining::default(),
            servers: Servers::new(),
            pace,
            patience,
            known: None,
            whole: 0,
        }
    }

    /// The same for one of several shards, which begin at these keys.
    pub fn with_bounds(mut self, bounds: &[String]) -> Self {
        self.bounds = bounds.to_vec();
        self
    }

    /// The same, and it notes in the archive where these servers are.
    pub fn with_servers(mut self, servers: &Servers) -> Self {
        self.servers = servers.clone();
        self
    }

    pub fn with_joining(mut self, joining: Joining) -> Self {
        self.joining = joining;
        self
    }

    pub fn carry_out(&mut self, order: Order, time_ms: u64) -> ArchiveReport {
        let Order { claim, work } = order;
        let lane = work.lane();
        let shard = Shard::of(claim.cluster, self.shard);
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
        self.known = None;
        let objects = self.objects.as_ref();
        let Manifests {
            sound,
            damaged,
            last,
        } = Manifests::read(objects, shard)?;
        let mut manifest = match (sound, damaged.first()) {
            (Some(manifest), _) => Manifest {
                number: last,
                ..manifest
            },
            (None, Some(why)) => return Err(ArchiveError::Refused(why.clone())),
            (None, None) => self.first_manifest(claim)?,
        };
        for why in damaged {
            tracing::error!("the archive goes on from an earlier manifest: {why}");
        }
        if let Some(why) = supersedes(&manifest, claim) {
            return Ok(ArchiveOutcome::Superseded(why));
        }
        if self.shard == FIRST_SHARD && !self.servers.is_empty() {
            running::note(objects, claim.cluster, &self.servers)?;
        }
        self.list_parts(shard, &mut manifest)?;
        let mut position = Position::default();
        if let Some(newest) = manifest.files.last() {
            let meta = &newest.file.meta;
            position.tip = meta.index;
            position.end = (meta.index, meta.term);
            let pieces = pieces(objects, shard)?;
            let logged = pieces
                .iter()
                .map(|piece| piece.last)
                .fold(manifest.oldest(), u64::max);
            if logged < meta.index {
                // The checkpoint was ahead of the log, which goes on after it.
                manifest.missing.push((logged + 1, meta.index));
            }
            // A damaged end is archived again.
            for piece in layout::run(meta.index, pieces).into_iter().rev() {
                let name = shard.piece(piece);
                let read = Entries::decode(&name, &objects.read(&name)?);
                if let Some(last) = read.ok().and_then(|mut read| read.entries.pop()) {
                    position.end = (last.index, last.term);
                    break;
                }
            }
        }
        self.known = Some((claim.term, manifest));
        Ok(ArchiveOutcome::Opened(position))
    }

    /// A restored cluster is newer than the one that it came from, whatever its clocks say.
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

    /// The parts of checkpoints that are there. The manifest forgets files that lack one: nothing must be based on them.
    fn list_parts(&self, shard: &Shard, manifest: &mut Manifest) -> Result<Vec<Listed>> {
        let folder = shard.checkpoints();
        let parts = self.objects.list(&folder)?;
        let there: BTreeSet<&str> = parts.iter().map(|part| &*part.name).collect();
        let before = manifest.files.len();
        manifest.forget(shard, |name| !there.contains(&name[folder.len() + 1..]));
        if let lost @ 1.. = before - manifest.files.len() {
            tracing::warn!("{lost} restore points of the archive lack a part");
        }
        Ok(parts)
    }

    fn put(&self, name: &str, bytes: bytes::Bytes) -> Result<()> {
        patiently(self.patience, || self.objects.put(name, bytes.clone()))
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
        let piece = LogPiece {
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
        self.put(&shard.piece(piece), bytes.clone())?;
        Ok(ArchiveOutcome::Logged {
            first: piece.first,
            last: piece.last,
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
        // Only the first shard's members tell it. The others' must not have shorter headers: a restore writes over them.
        meta.members.cluster = Some(claim.cluster);
        if self
            .known
            .as_ref()
            .is_none_or(|(term, _)| *term != claim.term)
            && let stopped @ ArchiveOutcome::Superseded(_) = self.open(claim, shard)?
        {
            return Ok(stopped);
        }
        // Known again when all has gone well: else it is looked up anew.
        let Some((_, mut before)) = self.known.take() else {
            return Err(ArchiveError::Refused("the archive was not opened".into()));
        };
        let files = before.files.len();
        let parts = self.list_parts(shard, &mut before)?;
        if before.files.len() < files {
            // All may be back later, as with a folder that is not mounted. The next try goes by the manifest that is there then.
            return Err(ArchiveError::failed(
                &shard.checkpoints(),
                "objects are gone",
            ));
        }
        let index = meta.index;
        if index <= before.tip() {
            // An earlier leader had come as far.
            let index = before.tip();
            self.known = Some((claim.term, before));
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
        if let Err(error) =
            retention::sweep(self.objects.as_ref(), shard, &next, &parts, self.joining)
        {
            // Whatever is left goes next time.
            tracing::warn!(%error, "the archive holds more than it needs");
        }
        self.known = Some((claim.term, next));
        Ok(ArchiveOutcome::Checkpointed {
            index,
            bytes,
            page_bytes,
        })
    }

    /// Forgets what no kept restore point needs. Where there are several shards, all of them must be able to go back to one
    /// global snapshot: as long as another one is behind, everything stays.
    fn retain(&mut self, claim: &Claim, next: &mut Manifest) -> Result<()> {
        let mut less = next.clone();
        less.retain(self.keep);
        if !self.bounds.is_empty() && self.whole < less.oldest() {
            let objects = self.objects.as_ref();
            self.whole = match restore::stocks(objects, claim.cluster, next) {
                Ok(stocks) => restore::newest_snapshot(&stocks, u64::MAX)
                    .and_then(|(_, cuts)| cuts.get(self.shard as usize).copied())
                    .unwrap_or_default(),
                // One of them was not archived yet.
                Err(ArchiveError::Refused(_)) => 0,
                Err(error) => return Err(error),
            };
            if self.whole < less.oldest() {
                return Ok(());
            }
        }
        *next = less;
        Ok(())
    }

    /// Archives a checkpoint file that no manifest names yet; also returns the bytes of its pages.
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
        if let Some(what) = captured.broken() {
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

    /// Makes the manifest, if nobody else has made one since; else says who.
    fn commit(&self, claim: &Claim, shard: &Shard, next: &Manifest) -> Result<Option<String>> {
        let objects = self.objects.as_ref();
        let name = shard.manifest(next.number);
        let bytes = next.encode();
        let made = patiently(self.patience, || objects.create(&name, bytes.clone()))?;
        // One of ours whose answer was lost is there already.
        if !made && objects.read(&name)? != bytes {
            let other = Manifest::read(objects, shard, next.number)?;
            let why = format!("an earlier leader, {}, has made it meanwhile", other.server);
            let failed = ArchiveError::failed(&name, why);
            return supersedes(&other, claim).map(Some).ok_or(failed);
        }
        // Numbers of the past are free again: whoever is that late must not remove anything.
        let newest = Manifest::newest(objects, shard)?;
        let later = newest.filter(|newest| newest.number > next.number);
        Ok(later.map(|later| format!("{} archives in term {}", later.server, later.term)))
    }
}

/// Why whoever has this claim must not go on from this manifest.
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

/// All pieces of the log that are there.
pub fn pieces(objects: &dyn Objects, shard: &Shard) -> Result<Vec<LogPiece>> {
    let listed = objects.list(&shard.log())?;
    let pieces = listed.iter().filter_map(|one| LogPiece::parse(&one.name));
    Ok(pieces.collect())
}
