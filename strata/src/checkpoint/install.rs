//! An image from a leader becomes the state of this server, and the checkpoint to restart from.

use super::chain::{self, Plan};
use super::spool::Spool;
use super::staging::{self, Staging};
use super::{Checkpoints, FileRef, Lineage, Loaded, Result, Root, lazy, machine_of};
use crate::machine::{Capture, Machine};
use crate::pages::{Broken, Chosen, Pages};
use crate::raft::ImagePiece;
use crate::types::{Index, SnapshotMeta};

impl Checkpoints {
    /// Takes a piece of an image from a leader; returns the key up to which the image is there, `None` when it is
    /// whole.
    pub fn stage(&mut self, piece: ImagePiece) -> Result<Option<Vec<u8>>> {
        let staging = match self.staging.take() {
            Some(staging) if staging.base == piece.base => staging,
            _ => {
                let spool = self.memory.map(|_| Spool::create(self.disk.as_ref()));
                Staging::new(piece.base, spool.transpose()?)
            }
        };
        self.staging.insert(staging).add(piece)
    }

    /// What the staged image is based on; 0: it is a full one.
    pub fn staged_base(&self) -> Option<Index> {
        self.staging.as_ref().map(|staging| staging.base)
    }

    /// Makes the staged image the state, after verifying all of it. `live` is this server's state, at or after the
    /// checkpoint that the image is based on; `None`: it has lost it, and what can be read of the checkpoint takes its place.
    pub fn install(
        &mut self,
        meta: &SnapshotMeta,
        root: Root,
        live: Option<Capture>,
        time_ms: u64,
    ) -> Result<Machine> {
        self.install_as(self.manifest.lineage, meta, root, live, time_ms)
    }

    /// The same, and the folder is of this lineage from the same moment on.
    pub fn install_as(
        &mut self,
        lineage: Lineage,
        meta: &SnapshotMeta,
        root: Root,
        live: Option<Capture>,
        time_ms: u64,
    ) -> Result<Machine> {
        let staging = self
            .staging
            .take()
            .ok_or_else(|| staging::corrupt(format!("none of index {} is staged", meta.index)))?;
        let base = staging.base;
        let is_whole = live.is_none() || lineage != self.manifest.lineage;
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
            let changed_bytes = Chosen::Since(&pages, base).bytes(u64::MAX);
            let plan = if is_whole || base == 0 || self.newest().index != base {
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
            let changed = Chosen::Since(&pages, plan.base);
            let file = self.put(file, lineage, Some(pages.size()), changed, None)?;
            must_be_sound(pages.broken())?;
            self.commit(file, lineage, 1)?;
            if let Some(memory) = self.memory {
                return self.reopen(memory);
            }
        }
        let pages = match self.memory {
            None => pages,
            // No checkpoint has this state, and what the image waited in is gone soon.
            Some(_) => {
                let all = pages.all();
                must_be_sound(pages.broken())?;
                Pages::build(all).map_err(|error| staging::corrupt(error.to_string()))?
            }
        };
        machine_of(staging::NAME, pages, meta.index)
    }

    /// The state of the newest checkpoint, all of which was read, with as much of it in memory as may be.
    fn reopen(&mut self, memory: u64) -> Result<Machine> {
        let Loaded { machine, rest, .. } = self.load_later(1, Some(memory))?;
        if let Some(rest) = &rest {
            while rest.load_next() {}
        }
        must_be_sound(machine.broken())?;
        self.serve_cold(memory, rest.as_ref());
        Ok(machine)
    }
}

fn must_be_sound(broken: Option<&Broken>) -> Result<()> {
    match broken {
        None => Ok(()),
        Some(broken) => Err(staging::corrupt(&*broken.what)),
    }
}
