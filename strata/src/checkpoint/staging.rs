//! An image on its way from a leader to this server's state.
//!
//! Pieces come in the order of their keys. When another leader goes on, or the same one with a later state, what
//! came before stays: pages of the later image are laid over those of the earlier one. So a break costs what had not
//! arrived, and nothing else. Where memory is limited, pieces wait in a file: see [`super::spool`].

use super::file::decode_pages;
use super::last_read::LastRead;
use super::spool::{Merged, Spool};
use super::{CheckpointError, Root};
use crate::pages::overlay::overlay;
use crate::pages::{Key, Page, Pages};
use crate::raft::ImagePiece;
use crate::types::Index;
use std::sync::Arc;

/// What it is called in errors.
pub const NAME: &str = "image from the leader";

pub struct Staging {
    pub base: Index,
    /// The newest last.
    layers: Vec<Layer>,
    /// `None`: pieces stay in memory.
    spool: Option<Spool>,
}

/// Pieces of the state at one index, in the order of their keys.
pub struct Layer {
    target: Index,
    pub runs: Vec<Run>,
    pub last: LastRead,
}

/// The pages of a piece, and what they span.
pub struct Run {
    pub low: Key,
    pub high: Option<Key>,
    pub held: Held,
}

pub enum Held {
    Here(Vec<Page>),
    /// In the spool, from this byte on.
    There {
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

    pub fn add(&mut self, piece: ImagePiece) -> Result<Option<Vec<u8>>, CheckpointError> {
        let target = piece.meta.index;
        let data = Arc::new(piece.data);
        let pages = decode_pages(data.clone(), 0).map_err(corrupt)?;
        let (Some(first), Some(last)) = (pages.first(), pages.last()) else {
            return Ok(piece.reached);
        };
        let (low, high) = (first.low.clone(), last.high.clone());
        // A page that straddles the place where a transfer broke comes again, perhaps cut otherwise.
        let goes_on = |layer: &Layer| {
            let end = layer.runs.last().and_then(|last| last.high.as_ref());
            layer.target == target && end.is_some_and(|end| *end <= low)
        };
        let continues = self.layers.last().is_some_and(goes_on);
        let held = match &mut self.spool {
            None => Held::Here(pages),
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
        Ok(piece.reached)
    }

    /// Lays the image over `live` and verifies it.
    pub fn finish(
        self,
        target: Index,
        root: Root,
        live: Option<Pages>,
    ) -> Result<Pages, CheckpointError> {
        let live = live.filter(|_| self.base > 0);
        let layers = self.layers.into_iter().rev();
        let pages = match self.spool {
            Some(spool) => Merged::new(layers.collect(), spool, live).pages(target)?,
            None => {
                let layers = layers.map(|layer| {
                    let pages = layer.runs.into_iter().flat_map(|run| match run.held {
                        Held::Here(pages) => pages,
                        Held::There { .. } => unreachable!("there is no spool"),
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
        if Root(pages.sum()) != root {
            return Err(corrupt(format!(
                "the state at {target} has root {}, the leader's {root}",
                Root(pages.sum())
            )));
        }
        Ok(pages)
    }
}

pub(super) fn corrupt(what: impl Into<String>) -> CheckpointError {
    super::corrupt(NAME, 0, what)
}
