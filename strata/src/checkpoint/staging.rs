//! Collects the chunks of a leader's snapshot until it can be installed.
//!
//! Chunks arrive in key order. If the transfer is resumed by another leader or from a later state, the earlier chunks
//! are kept and the later pages are overlaid on them, so an interruption loses nothing that had arrived. If memory is
//! limited, chunks are kept in a file; see [`super::spool`].

use super::file::decode_pages;
use super::last_read::LastRead;
use super::spool::{Merged, Spool};
use super::{CheckpointError, StateChecksum};
use crate::pages::overlay::overlay;
use crate::pages::{Key, Page, Pages};
use crate::raft::SnapshotChunk;
use crate::types::Index;
use std::sync::Arc;

/// The name of the staged snapshot in error messages.
pub const NAME: &str = "snapshot from the leader";

pub struct Staging {
    pub base: Index,
    /// The layers, newest last.
    layers: Vec<Layer>,
    /// The spool file, or `None` if chunks stay in memory.
    spool: Option<Spool>,
}

/// The chunks of the state at one index, in key order.
pub struct Layer {
    target: Index,
    pub runs: Vec<Run>,
    pub last: LastRead,
}

/// A chunk's pages and their key range.
pub struct Run {
    pub low: Key,
    pub high: Option<Key>,
    pub held: Held,
}

pub enum Held {
    InMemory(Vec<Page>),
    /// The chunk is in the spool file at this offset.
    Spooled {
        at: u64,
        len: usize,
    },
}

impl Staging {
    pub fn new(base: Index, spool: Option<Spool>) -> Self {
        Self {
            base,
            layers: Vec::new(),
            spool,
        }
    }

    pub fn add(&mut self, chunk: SnapshotChunk) -> Result<Option<Vec<u8>>, CheckpointError> {
        let target = chunk.meta.index;
        let data = Arc::new(chunk.data);
        let pages = decode_pages(data.clone(), 0).map_err(corrupt)?;
        let (Some(first), Some(last)) = (pages.first(), pages.last()) else {
            return Ok(chunk.reached);
        };
        let (low, high) = (first.low.clone(), last.high.clone());
        // A page that straddles the point of an interruption is sent again, possibly with different boundaries.
        let extends = |layer: &Layer| {
            let end = layer.runs.last().and_then(|last| last.high.as_ref());
            layer.target == target && end.is_some_and(|end| *end <= low)
        };
        let continues = self.layers.last().is_some_and(extends);
        let held = match &mut self.spool {
            None => Held::InMemory(pages),
            Some(spool) => spool.put(&data)?,
        };
        let run = Run { low, high, held };
        match self.layers.last_mut() {
            Some(layer) if continues => layer.runs.push(run),
            _ => self.layers.push(Layer {
                target,
                runs: vec![run],
                last: LastRead::default(),
            }),
        }
        Ok(chunk.reached)
    }

    /// Overlays the snapshot on `live` and verifies the result.
    pub fn finish(
        self,
        target: Index,
        root: StateChecksum,
        live: Option<Pages>,
    ) -> Result<Pages, CheckpointError> {
        let live = live.filter(|_| self.base > 0);
        let layers = self.layers.into_iter().rev();
        let pages = match self.spool {
            Some(spool) => Merged::new(layers.collect(), spool, live).pages(target)?,
            None => {
                let layers = layers.map(|layer| {
                    let pages = layer.runs.into_iter().flat_map(|run| match run.held {
                        Held::InMemory(pages) => pages,
                        Held::Spooled { .. } => unreachable!("there is no spool"),
                    });
                    pages.collect()
                });
                let mut resolved = layers.fold(Vec::new(), overlay);
                if let Some(live) = live {
                    resolved = overlay(resolved, live.all());
                }
                Pages::build(resolved).map_err(|error| corrupt(error.to_string()))?
            }
        };
        if StateChecksum(pages.sum()) != root {
            return Err(corrupt(format!(
                "the state at {target} has root {}, the leader's {root}",
                StateChecksum(pages.sum())
            )));
        }
        Ok(pages)
    }
}

pub(super) fn corrupt(what: impl Into<String>) -> CheckpointError {
    super::corrupt(NAME, 0, what)
}
