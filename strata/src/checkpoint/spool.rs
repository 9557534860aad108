//! An image that is larger than memory: its pieces wait in a file, and become a state whose parts are read from there.

use super::file::decode_pages;
use super::staging::{Held, Layer, Run, corrupt};
use super::{CheckpointError, FOLDER, io_error};
use crate::disk::{Disk, DiskFile};
use crate::pages::overlay::{covers, overlay};
use crate::pages::{Broken, Key, Leaf, Page, PageSource, Pages, Part, Size};
use crate::types::Index;
use std::collections::BTreeSet;
use std::fmt;
use std::ops::ControlFlow;
use std::sync::{Arc, OnceLock};

/// Removed with other checkpoint files that nothing refers to.
const FILE: &str = "received.ckp";
/// Of the state that the image is laid over, so much is read at once.
const PART_BYTES: usize = 256 << 10;

/// The file for the pieces.
pub struct Spool {
    name: String,
    file: Box<dyn DiskFile>,
    len: u64,
}

impl Spool {
    pub fn create(disk: &dyn Disk) -> Result<Self, CheckpointError> {
        let name = format!("{FOLDER}/{FILE}");
        let file = disk.create(&name).map_err(io_error(&name))?;
        Ok(Self { name, file, len: 0 })
    }

    pub fn put(&mut self, piece: &[u8]) -> Result<Held, CheckpointError> {
        let (at, len) = (self.len, piece.len());
        let put = self.file.write_at(at, piece);
        put.map_err(io_error(&self.name))?;
        self.len += len as u64;
        Ok(Held::There { at, len })
    }

    fn read(&self, held: &Held) -> Result<Vec<Page>, CheckpointError> {
        let (at, len) = match held {
            Held::Here(pages) => return Ok(pages.clone()),
            Held::There { at, len } => (*at, *len),
        };
        let mut piece = vec![0; len];
        let read = self.file.read_at(at, &mut piece);
        read.map_err(io_error(&self.name))?;
        decode_pages(Arc::new(piece), 0).map_err(corrupt)
    }
}

/// The image over what this server has.
pub struct Merged {
    /// The newest first.
    layers: Vec<Layer>,
    spool: Spool,
    live: Option<Pages>,
    broken: OnceLock<Broken>,
}

impl Merged {
    /// `layers`: the newest first.
    pub fn new(layers: Vec<Layer>, spool: Spool, live: Option<Pages>) -> Self {
        Self {
            layers,
            spool,
            live,
            broken: OnceLock::new(),
        }
    }

    /// The state, of which hardly anything is in memory. All of it is read once, for its size and its sum.
    pub fn pages(self, target: Index) -> Result<Pages, CheckpointError> {
        let lows = self.cuts();
        let ends = lows.iter().skip(1).map(Some).chain([None]);
        let (mut parts, mut size, mut sum) = (Vec::new(), Size::default(), 0u128);
        for (low, high) in lows.iter().zip(ends) {
            let mut share = 0;
            for page in self.read(low, high)? {
                size.pages += 1;
                share += page.leaf().bytes().len() as u64;
                sum = sum.wrapping_add(page.leaf().sum());
            }
            size.bytes += share;
            parts.push((low.clone(), share));
        }
        let (pages, _) = Pages::of_parts(parts, Arc::new(self), target, size, sum);
        Ok(pages)
    }

    /// Where parts begin: none of them is large, or reaches over the end of a piece.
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
            let mut under = Vec::new();
            live.visit(
                low,
                |_, _, _| true,
                |begin, until, leaf| {
                    let page = Page::new(begin.clone(), until.cloned(), leaf.clone());
                    match page.within(low, high) {
                        Some(part) => under.push(part),
                        None => return ControlFlow::Break(()),
                    }
                    ControlFlow::Continue(())
                },
            );
            found = overlay(found, under);
        }
        match covers(&found, low, end) {
            true => Ok(found),
            false => Err(corrupt(format!(
                "nothing says what there is from {} on",
                String::from_utf8_lossy(low)
            ))),
        }
    }
}

impl Layer {
    /// What it has of a range.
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
            let _ = self.broken.set(Broken { what, range: None });
            vec![Page::new(low.clone(), high.cloned(), Leaf::empty(0))]
        })
    }

    fn broken(&self) -> Option<&Broken> {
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
        write!(f, "an image in {}", self.spool.name)
    }
}
