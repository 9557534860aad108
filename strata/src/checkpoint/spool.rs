//! Receives a snapshot that may not fit in memory. Its chunks are spooled to a file, which then backs a lazily loaded
//! state.

use super::file::decode_pages;
use super::staging::{Held, Layer, Run, corrupt};
use super::{CheckpointError, DIR, io_error};
use crate::disk::{Disk, DiskFile};
use crate::pages::overlay::{covers, overlay};
use crate::pages::{Corruption, Key, Leaf, Page, PageSource, Pages, Part, Size};
use crate::types::Index;
use std::collections::BTreeSet;
use std::fmt;
use std::ops::ControlFlow;
use std::sync::{Arc, OnceLock};

/// The spool file. It is removed along with other unreferenced checkpoint files.
const FILE: &str = "received.ckp";
/// Bytes of the underlying state that are read at a time.
const PART_BYTES: usize = 256 << 10;

/// The file that holds the received chunks.
pub struct Spool {
    name: String,
    file: Box<dyn DiskFile>,
    len: u64,
}

impl Spool {
    pub fn create(disk: &dyn Disk) -> Result<Self, CheckpointError> {
        let name = format!("{DIR}/{FILE}");
        let file = disk.create(&name).map_err(io_error(&name))?;
        Ok(Self { name, file, len: 0 })
    }

    pub fn put(&mut self, chunk: &[u8]) -> Result<Held, CheckpointError> {
        let (at, len) = (self.len, chunk.len());
        let put = self.file.write_at(at, chunk);
        put.map_err(io_error(&self.name))?;
        self.len += len as u64;
        Ok(Held::Spooled { at, len })
    }

    fn read(&self, held: &Held) -> Result<Vec<Page>, CheckpointError> {
        let (at, len) = match held {
            Held::InMemory(pages) => return Ok(pages.clone()),
            Held::Spooled { at, len } => (*at, *len),
        };
        let mut chunk = vec![0; len];
        let read = self.file.read_at(at, &mut chunk);
        read.map_err(io_error(&self.name))?;
        decode_pages(Arc::new(chunk), 0).map_err(corrupt)
    }
}

/// The received snapshot overlaid on this server's state.
pub struct Merged {
    /// The layers of the snapshot, newest first.
    layers: Vec<Layer>,
    spool: Spool,
    live: Option<Pages>,
    broken: OnceLock<Corruption>,
}

impl Merged {
    /// Creates the view. `layers` must be ordered newest first.
    pub fn new(layers: Vec<Layer>, spool: Spool, live: Option<Pages>) -> Self {
        Self {
            layers,
            spool,
            live,
            broken: OnceLock::new(),
        }
    }

    /// Returns the state with almost none of it in memory. Reads it all once to compute its size and checksum.
    pub fn pages(self, target: Index) -> Result<Pages, CheckpointError> {
        let lows = self.cuts();
        let ends = lows.iter().skip(1).map(Some).chain([None]);
        let (mut parts, mut size, mut sum) = (Vec::new(), Size::default(), 0u128);
        for (low, high) in lows.iter().zip(ends) {
            let mut part_bytes = 0;
            for page in self.read(low, high)? {
                size.pages += 1;
                part_bytes += page.leaf().bytes().len() as u64;
                sum = sum.wrapping_add(page.leaf().sum());
            }
            size.bytes += part_bytes;
            parts.push((low.clone(), part_bytes));
        }
        let (pages, _) = Pages::from_parts(parts, Arc::new(self), target, size, sum);
        Ok(pages)
    }

    /// Returns the first key of each part, chosen so that no part is large or crosses a chunk boundary.
    fn cuts(&self) -> BTreeSet<Key> {
        let mut cuts = BTreeSet::from([Key::from([])]);
        for run in self.layers.iter().flat_map(|layer| &layer.runs) {
            cuts.insert(run.low.clone());
            cuts.extend(run.high.clone());
        }
        if let Some(live) = &self.live {
            let mut bytes = 0;
            live.visit(
                &[],
                |_, _, _| true,
                |low, _, leaf| {
                    if bytes >= PART_BYTES {
                        cuts.insert(low.clone());
                        bytes = 0;
                    }
                    bytes += leaf.bytes().len();
                    ControlFlow::<()>::Continue(())
                },
            );
        }
        cuts
    }

    fn read(&self, low: &Key, high: Option<&Key>) -> Result<Vec<Page>, CheckpointError> {
        let mut found = Vec::new();
        for layer in &self.layers {
            found = overlay(found, layer.within(&self.spool, low, high)?);
        }
        let end = high.map(|high| &**high);
        if let Some(live) = &self.live
            && !covers(&found, low, end)
        {
            let mut live_pages = Vec::new();
            live.visit(
                low,
                |_, _, _| true,
                |begin, until, leaf| {
                    let page = Page::new(begin.clone(), until.cloned(), leaf.clone());
                    match page.within(low, high) {
                        Some(part) => live_pages.push(part),
                        None => return ControlFlow::Break(()),
                    }
                    ControlFlow::Continue(())
                },
            );
            found = overlay(found, live_pages);
        }
        if covers(&found, low, end) {
            Ok(found)
        } else {
            Err(corrupt(format!(
                "no pages cover the range that starts at {}",
                String::from_utf8_lossy(low)
            )))
        }
    }
}

impl Layer {
    /// Reads this layer's pages within a key range.
    fn within(
        &self,
        spool: &Spool,
        low: &Key,
        high: Option<&Key>,
    ) -> Result<Vec<Page>, CheckpointError> {
        let ends_before = |run: &Run| run.high.as_ref().is_some_and(|end| end <= low);
        let first = self.runs.partition_point(ends_before);
        let touched = (first..).zip(&self.runs[first..]);
        let mut found = Vec::new();
        for (at, run) in touched.take_while(|(_, run)| high.is_none_or(|high| run.low < *high)) {
            let pages = self.last.pages(at, || spool.read(&run.held))?;
            found.extend(pages.iter().filter_map(|page| page.within(low, high)));
        }
        Ok(found)
    }
}

impl PageSource for Merged {
    fn load(&self, low: &Key, high: Option<&Key>) -> Vec<Page> {
        self.read(low, high).unwrap_or_else(|error| {
            let what = error.to_string();
            let _ = self.broken.set(Corruption { what, range: None });
            vec![Page::new(low.clone(), high.cloned(), Leaf::empty(0))]
        })
    }

    fn broken(&self) -> Option<&Corruption> {
        self.broken.get()
    }

    fn is_loading(&self) -> bool {
        false
    }

    fn keeps_all(&self) -> bool {
        false
    }

    fn hurry(&self, _: Vec<Part>) {}
}

impl fmt::Debug for Merged {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a snapshot in {}", self.spool.name)
    }
}
