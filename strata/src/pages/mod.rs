//! The state as copy-on-write pages: what to capture, and what changed since when.
//!
//! An ordered map of bytes to bytes, cut into pages of about [`PAGE_BYTES`], each with the LSN of its last change.
//! Cloning [`Pages`] clones one reference: that is a capture, and it takes the same time for any size. What changed
//! since *any* LSN is a walk that passes over every subtree that is older ([`Pages::changed_since`]), so one
//! mechanism serves increments of checkpoints and images for any follower.
//!
//! [`leaf`] is one page, [`tree`] what holds them, [`overlay`] how a state comes out of pages of several ages,
//! [`unloaded`] what stands for pages that are in files, [`cold`] how they go there. The sum of a state ([`Pages::sum`]) depends on
//! its content only, not on how it is cut: two servers that applied the same log have the same sum.

mod bulk;
mod chosen;
mod cold;
mod leaf;
pub mod overlay;
#[cfg(test)]
mod tests;
mod tree;
mod unloaded;

pub use bulk::{Change, Growth};
pub use chosen::Chosen;
pub use leaf::{Leaf, MAX_KEY};
pub use overlay::{Page, Size};
pub use unloaded::{Absent, Broken, PageSource, Part};

use cold::Files;
use std::ops::ControlFlow;
use std::sync::Arc;
use tree::{Changed, Child, Node, Range};

/// The position of a change in the replicated log.
pub type Lsn = u64;
/// A key, shared.
pub type Key = Arc<[u8]>;

/// A page that grows beyond this is cut in two, unless it holds one entry only.
pub const PAGE_BYTES: usize = 4096;

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PageError {
    #[error("a page ends within an entry")]
    Cut,
    #[error("the keys of a page are not in order")]
    Order,
    #[error("a page holds a key outside of its range")]
    Outside,
    #[error("the pages do not follow each other at key {at:?}")]
    Gap { at: String },
}

/// An ordered map whose clone is a capture.
#[derive(Clone, Debug)]
pub struct Pages {
    root: Arc<Node>,
    /// Of the last change.
    lsn: Lsn,
    counters: Counters,
    /// Those that most of it may be in.
    files: Option<Files>,
    absent: Arc<Absent>,
    /// Where parts begin that are not loaded yet, and for which changes wait.
    waits: Vec<Key>,
}

/// Sizes, kept up to date by every change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    pub pages: u64,
    /// Bytes of all pages.
    pub bytes: u64,
    /// Sum of the hashes of all entries.
    pub sum: u128,
    /// Pages are counted as changed if they were last changed up to here.
    captured: Lsn,
    /// Pages changed since, and their bytes as they are now.
    pub changed_pages: u64,
    pub changed_bytes: u64,
    late: Late,
}

/// By so much there are more keys, and bytes of keys and values, as changes were made that had waited.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Late {
    pub keys: i64,
    pub content: i64,
}

impl Counters {
    fn touch(&mut self, leaf: &Leaf) {
        if leaf.lsn <= self.captured {
            self.changed_pages += 1;
            self.changed_bytes += leaf.bytes().len() as u64;
        }
    }

    /// A page that was touched has another size.
    fn resize(&mut self, before: usize, after: usize) {
        self.bytes = self.bytes + after as u64 - before as u64;
        self.changed_bytes = (self.changed_bytes + after as u64).saturating_sub(before as u64);
    }

    /// A page that was touched is two.
    fn split(&mut self) {
        self.pages += 1;
        self.changed_pages += 1;
    }

    /// Two pages that were touched are one.
    fn join(&mut self) {
        // Pages that were loaded later may have been cut in two where parts meet.
        self.pages = self.pages.saturating_sub(1);
        self.changed_pages = self.changed_pages.saturating_sub(1);
    }
}

impl Default for Pages {
    fn default() -> Self {
        Self {
            root: Arc::new(Node::Leaf(Leaf::empty(0))),
            lsn: 0,
            counters: Counters {
                pages: 1,
                ..Counters::default()
            },
            files: None,
            absent: Arc::default(),
            waits: Vec::new(),
        }
    }
}

impl Pages {
    pub fn counters(&self) -> &Counters {
        &self.counters
    }

    pub fn size(&self) -> Size {
        let Counters { pages, bytes, .. } = self.counters;
        Size { pages, bytes }
    }

    /// What was found to be wrong with a part that was loaded late. Nothing that these pages say is to be used then.
    pub fn broken(&self) -> Option<&Broken> {
        self.files.as_ref()?.source.broken()
    }

    /// The LSN of the last change.
    pub fn lsn(&self) -> Lsn {
        self.lsn
    }

    /// Counts changes anew from here on: everything up to `lsn` is part of a capture.
    pub fn mark_captured(&mut self, lsn: Lsn) {
        self.counters.captured = lsn;
        self.counters.changed_pages = 0;
        self.counters.changed_bytes = 0;
    }

    pub fn get(&self, key: &[u8]) -> Option<&[u8]> {
        self.root.get(key)
    }

    /// Sets a key; returns the length of the value it had. LSNs must not go back.
    pub fn put(&mut self, lsn: Lsn, key: &[u8], value: &[u8]) -> Option<usize> {
        debug_assert!(key.len() <= MAX_KEY && lsn >= self.lsn);
        self.lsn = lsn;
        let Changed { old, split } = tree::put(&mut self.root, lsn, key, value, &mut self.counters);
        if let Some(second) = split {
            let first = Child {
                low: Arc::from([]),
                lsn,
                node: self.root.clone(),
            };
            self.root = Arc::new(Node::inner(vec![first, second]));
        }
        old
    }

    /// Makes the next change of this key as cheap as if no capture held its page. Changes nothing.
    pub fn unshare(&mut self, key: &[u8]) {
        tree::unshare(&mut self.root, key, &mut self.counters);
    }

    /// Whether changes wait for parts that are not loaded yet. Sizes and the sum lack them.
    pub fn has_waiting(&self) -> bool {
        !self.waits.is_empty()
    }

    /// Asks for the parts that changes wait for to be loaded first.
    pub fn hurry(&mut self) {
        let Some(files) = &self.files else {
            return;
        };
        self.waits.sort_unstable();
        self.waits.dedup();
        let parts = self.waits.iter().filter_map(|low| {
            let node = tree::unloaded(&self.root, low)?;
            Some(Part(node.clone()))
        });
        files.source.hurry(parts.collect());
    }

    /// Takes in changes that waited, of so many parts at the most and none that is still to be loaded.
    pub fn take_in(&mut self, most: usize) {
        for _ in 0..most {
            let Some(low) = self.waits.last() else {
                return;
            };
            let node = tree::unloaded(&self.root, low);
            if matches!(node.map(|node| &**node), Some(Node::Unloaded(part)) if part.is_coming()) {
                return;
            }
            tree::load(&mut self.root, low, &mut self.counters);
            self.waits.pop();
        }
    }

    /// Takes in all changes that waited, and loads what has to be for them.
    pub fn take_in_all(&mut self) {
        for low in std::mem::take(&mut self.waits) {
            tree::load(&mut self.root, &low, &mut self.counters);
        }
    }

    /// What changes that had waited did to the number and size of entries since this was last asked.
    pub fn take_late(&mut self) -> Late {
        std::mem::take(&mut self.counters.late)
    }

    /// Removes a key; returns the length of its value.
    pub fn remove(&mut self, lsn: Lsn, key: &[u8]) -> Option<usize> {
        debug_assert!(lsn >= self.lsn);
        self.get(key)?;
        self.lsn = lsn;
        let old = tree::remove(&mut self.root, lsn, key, &mut self.counters);
        while let Node::Inner(inner) = &*self.root {
            if inner.children.len() > 1 {
                break;
            }
            self.root = inner.children[0].node.clone();
        }
        old
    }

    /// Sum of the hashes of all entries, by content only. Kept up to date by every change.
    pub fn sum(&self) -> u128 {
        self.counters.sum
    }

    /// Calls `visit` with the entries from `from` on, in order, until it breaks.
    pub fn scan<B>(
        &self,
        from: &[u8],
        mut visit: impl FnMut(&[u8], &[u8]) -> ControlFlow<B>,
    ) -> Option<B> {
        self.walk(
            from,
            true,
            |_, _| true,
            |_, _, leaf| {
                for (key, value) in leaf.iter() {
                    if key >= from {
                        visit(key, value)?;
                    }
                }
                ControlFlow::Continue(())
            },
        )
    }

    /// The pages changed after `base`, in order; with `all`, the others too.
    pub fn changed_since(&self, base: Lsn, all: bool) -> Vec<Page> {
        let mut pages = Vec::new();
        self.walk::<()>(
            &[],
            false,
            |_, lsn| all || lsn > base,
            |range, node, _| {
                pages.push(Page {
                    low: range.low.clone(),
                    high: range.high.cloned(),
                    node: node.clone(),
                });
                ControlFlow::Continue(())
            },
        );
        pages
    }

    /// Visits pages in order from the one that holds `from` on. `wanted` may pass over subtrees by their range
    /// (begin and end, `None`: no end) and highest LSN. Pages that are in files only stay there.
    pub fn visit<B>(
        &self,
        from: &[u8],
        wanted: impl Fn(&[u8], Option<&[u8]>, Lsn) -> bool,
        mut visit: impl FnMut(&Key, Option<&Key>, &Leaf) -> ControlFlow<B>,
    ) -> Option<B> {
        self.walk(
            from,
            false,
            |range, lsn| wanted(range.low, range.high.map(|high| &**high), lsn),
            |range, _, leaf| visit(range.low, range.high, leaf),
        )
    }

    fn walk<B>(
        &self,
        from: &[u8],
        keep: bool,
        wanted: impl Fn(Range<'_>, Lsn) -> bool,
        mut visit: impl FnMut(Range<'_>, &Arc<Node>, &Leaf) -> ControlFlow<B>,
    ) -> Option<B> {
        let first: Key = Arc::from([]);
        let whole = Range {
            low: &first,
            high: None,
        };
        tree::walk(&self.root, whole, from, keep, &wanted, &mut visit).break_value()
    }
}
