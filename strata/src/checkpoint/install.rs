//! Installs a leader's snapshot as this server's state and as the checkpoint to restart from.

use super::chain::{self, Plan};
use super::spool::Spool;
use super::staging::{self, Staging};
use super::{Checkpoints, FileRef, Lineage, Loaded, Result, StateChecksum, lazy, machine_of};
use crate::machine::{Capture, Machine};
use crate::pages::{Corruption, PageSelection, Pages};
use crate::raft::SnapshotChunk;
use crate::types::{Index, SnapshotMeta};

impl Checkpoints {
    /// Stages a chunk of a leader's snapshot. Returns the key up to which the snapshot has arrived, or `None` once it
    /// is complete.
    pub fn stage(&mut self, chunk: SnapshotChunk) -> Result<Option<Vec<u8>>> {
        let staging = match self.staging.take() {
            Some(staging) if staging.base == chunk.base => staging,
            _ => {
                let spool = self.memory.map(|_| Spool::create(self.disk.as_ref()));
                Staging::new(chunk.base, spool.transpose()?)
            }
        };
        self.staging.insert(staging).add(chunk)
    }

    /// Returns the base index of the staged snapshot, which is 0 for a full one.
    pub fn staged_base(&self) -> Option<Index> {
        self.staging.as_ref().map(|staging| staging.base)
    }

    /// Verifies the staged snapshot and makes it the state. `live` is this server's state, at or after the snapshot's
    /// base checkpoint. If it is `None`, the state was lost and the readable part of the checkpoint is used instead.
    pub fn install(
        &mut self,
        meta: &SnapshotMeta,
        root: StateChecksum,
        live: Option<Capture>,
        time_ms: u64,
    ) -> Result<Machine> {
        self.install_as(self.manifest.lineage, meta, root, live, time_ms)
    }

    /// Like [`Self::install`], and atomically switches the data directory to `lineage`.
    pub(crate) fn install_as(
        &mut self,
        lineage: Lineage,
        meta: &SnapshotMeta,
        root: StateChecksum,
        live: Option<Capture>,
        time_ms: u64,
    ) -> Result<Machine> {
        let staging = self.staging.take().ok_or_else(|| {
            staging::corrupt(format!("no snapshot at index {} is staged", meta.index))
        })?;
        let base = staging.base;
        let needs_full_file = live.is_none() || lineage != self.manifest.lineage;
        let live = match live {
            Some(live) => Some(live.pages),
            None if base > 0 => {
                let (disk, manifest) = (self.disk.as_ref(), &self.manifest);
                lazy::readable(disk, manifest.lineage, &manifest.chain())?
            }
            None => None,
        };
        let pages = staging.finish(meta.index, root, live)?;
        if self.newest().index < meta.index {
            let chain = self.manifest.chain();
            let changed_bytes = PageSelection::Since(&pages, base).bytes(u64::MAX);
            let plan = if needs_full_file || base == 0 || self.newest().index != base {
                Plan::FULL
            } else {
                chain::plan(
                    self.policy.mode,
                    &chain,
                    pages.counters().bytes,
                    changed_bytes,
                )
            };
            let file = FileRef::planned(plan, meta.clone(), root, time_ms);
            let changed = PageSelection::Since(&pages, plan.base);
            let file = self.put(file, lineage, Some(pages.size()), changed, None)?;
            ensure_intact(pages.corruption())?;
            self.commit(file, lineage, 1)?;
            if let Some(memory) = self.memory {
                return self.reopen(memory);
            }
        }
        let pages = match self.memory {
            None => pages,
            // Load everything: no checkpoint holds this state, and the spool file is about to be removed.
            Some(_) => {
                let all = pages.all();
                ensure_intact(pages.corruption())?;
                Pages::build(all).map_err(|error| staging::corrupt(error.to_string()))?
            }
        };
        machine_of(staging::NAME, pages, meta.index)
    }

    /// Reopens the newest checkpoint, verifying all of it and keeping up to `memory` bytes loaded.
    fn reopen(&mut self, memory: u64) -> Result<Machine> {
        let Loaded { machine, rest, .. } = self.load_later(1, Some(memory))?;
        if let Some(rest) = &rest {
            while rest.load_next() {}
        }
        ensure_intact(machine.corruption())?;
        self.serve_cold(memory, rest.as_ref());
        Ok(machine)
    }
}

fn ensure_intact(broken: Option<&Corruption>) -> Result<()> {
    match broken {
        None => Ok(()),
        Some(broken) => Err(staging::corrupt(&*broken.what)),
    }
}
