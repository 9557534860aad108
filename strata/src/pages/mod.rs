//! The state as copy-on-write pages, with constant-time captures and change tracking.
//!
//! [`Pages`] is an ordered map from bytes to bytes, split into pages of about [`PAGE_BYTES`]. Each page records the LSN
//! of its last change. A *capture* is a point-in-time view: cloning [`Pages`] clones one reference, whatever the size.
//! [`Pages::changed_since`] finds the changes since *any* LSN by skipping older subtrees, so one mechanism serves both
//! incremental checkpoints and delta snapshots for any follower.
//!
//! [`leaf`] implements one page and [`tree`] the tree above them. [`overlay`] assembles a state from pages of different
//! ages. [`unloaded`] provides placeholders for pages that are on disk, and [`cold`] evicts pages. The checksum
//! ([`Pages::sum`]) depends only on the contents and not on page boundaries, so two servers that applied the same log
//! have the same checksum.

mod bulk;
mod cold;
mod leaf;
pub(crate) mod overlay;
mod selection;
#[cfg(test)]
mod tests;
mod tree;
mod unloaded;

pub use bulk::Change;
pub use leaf::{Leaf, MAX_KEY};
pub use overlay::{Page, Size};
pub use selection::PageSelection;
pub use unloaded::{Absent, Corruption, PageSource, Part};

use cold::Files;
use std::ops::ControlFlow;
use std::sync::Arc;
use tree::{Changed, Child, Node, Range};

/// The position of a change in the replicated log.
pub type Lsn = u64;
/// A reference-counted key.
pub type Key = Arc<[u8]>;

/// A page that grows beyond this size is split, unless it holds a single entry.
pub(crate) const PAGE_BYTES: usize = 4096;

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

/// An ordered copy-on-write map. Cloning it takes a point-in-time capture.
#[derive(Clone, Debug)]
pub struct Pages {
    root: Arc<Node>,
    /// LSN of the last change.
    lsn: Lsn,
    counters: Counters,
    /// The checkpoint files that back unloaded pages.
    files: Option<Files>,
    absent: Arc<Absent>,
    /// First keys of the unloaded parts that have deferred changes.
    deferred_parts: Vec<Key>,
}

/// Size counters, updated on every change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    pub pages: u64,
    /// Bytes of all pages.
    pub bytes: u64,
    /// Sum of the hashes of all entries.
    pub sum: u128,
    /// LSN of the last capture. A page modified after it counts as changed.
    captured: Lsn,
    /// Number of pages changed since the last capture. `changed_bytes` is their current size.
    pub changed_pages: u64,
    pub changed_bytes: u64,
    deferred_delta: DeferredDelta,
}

/// The change in key count and in key and value bytes that resulted from applying deferred changes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DeferredDelta {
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

    /// Records a new size for a page that already counts as changed.
    fn resize(&mut self, before: usize, after: usize) {
        self.bytes = self.bytes + after as u64 - before as u64;
        self.changed_bytes = (self.changed_bytes + after as u64).saturating_sub(before as u64);
    }

    /// Records the split of a changed page.
    fn split(&mut self) {
        self.pages += 1;
        self.changed_pages += 1;
    }

    /// Records the merge of two changed pages.
    fn join(&mut self) {
        // Saturate, because lazy loading may have split pages at part boundaries without counting them.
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
            deferred_parts: Vec::new(),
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

    /// Returns the corruption found in a lazily loaded part, if any. No result from these pages may be used after that.
    pub fn corruption(&self) -> Option<&Corruption> {
        self.files.as_ref()?.source.broken()
    }

    /// Resets the change counters, because everything up to `lsn` is now part of a capture.
    pub fn mark_captured(&mut self, lsn: Lsn) {
        self.counters.captured = lsn;
        self.counters.changed_pages = 0;
        self.counters.changed_bytes = 0;
    }

    pub fn get(&self, key: &[u8]) -> Option<&[u8]> {
        self.root.get(key)
    }

    /// Sets a key and returns the length of its previous value. LSNs must not decrease.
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

    /// Copies the shared nodes on the path to `key`, so that its next change copies nothing. The contents do not
    /// change.
    pub(crate) fn unshare(&mut self, key: &[u8]) {
        tree::unshare(&mut self.root, key, &mut self.counters);
    }

    /// Returns whether changes are deferred until their parts are loaded. The sizes and the checksum exclude them.
    pub fn has_waiting(&self) -> bool {
        !self.deferred_parts.is_empty()
    }

    /// Requests that parts with deferred changes be loaded first.
    pub(crate) fn prioritize_deferred(&mut self) {
        let Some(files) = &self.files else {
            return;
        };
        self.deferred_parts.sort_unstable();
        self.deferred_parts.dedup();
        let parts = self.deferred_parts.iter().filter_map(|low| {
            let node = tree::unloaded(&self.root, low)?;
            Some(Part(node.clone()))
        });
        files.source.hurry(parts.collect());
    }

    /// Applies the deferred changes of up to `max_parts` parts, stopping at one that is still being loaded.
    pub(crate) fn apply_deferred(&mut self, max_parts: usize) {
        for _ in 0..max_parts {
            let Some(low) = self.deferred_parts.last() else {
                return;
            };
            let node = tree::unloaded(&self.root, low);
            if matches!(node.map(|node| &**node), Some(Node::Unloaded(part)) if part.is_coming()) {
                return;
            }
            tree::load(&mut self.root, low, &mut self.counters);
            self.deferred_parts.pop();
        }
    }

    /// Applies all deferred changes, loading parts as necessary.
    pub(crate) fn apply_all_deferred(&mut self) {
        for low in std::mem::take(&mut self.deferred_parts) {
            tree::load(&mut self.root, &low, &mut self.counters);
        }
    }

    /// Returns the effect of deferred changes on the number and size of entries since the last call.
    pub(crate) fn take_late(&mut self) -> DeferredDelta {
        std::mem::take(&mut self.counters.deferred_delta)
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

    /// Returns the sum of the hashes of all entries. It depends only on the contents and is updated on every change.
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

    /// Returns the pages changed after `base` in key order, or every page if `all` is set.
    pub(crate) fn changed_since(&self, base: Lsn, all: bool) -> Vec<Page> {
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

    /// Visits pages in order, starting with the one that holds `from`. `should_visit` can skip a subtree by its key
    /// range (an end of `None` is unbounded) and highest LSN. Unloaded pages are read but not cached.
    pub fn visit<B>(
        &self,
        from: &[u8],
        should_visit: impl Fn(&[u8], Option<&[u8]>, Lsn) -> bool,
        mut visit: impl FnMut(&Key, Option<&Key>, &Leaf) -> ControlFlow<B>,
    ) -> Option<B> {
        self.walk(
            from,
            false,
            |range, lsn| should_visit(range.low, range.high.map(|high| &**high), lsn),
            |range, _, leaf| visit(range.low, range.high, leaf),
        )
    }

    fn walk<B>(
        &self,
        from: &[u8],
        keep: bool,
        should_visit: impl Fn(Range<'_>, Lsn) -> bool,
        mut visit: impl FnMut(Range<'_>, &Arc<Node>, &Leaf) -> ControlFlow<B>,
    ) -> Option<B> {
        let first: Key = Arc::from([]);
        let whole = Range {
            low: &first,
            high: None,
        };
        tree::walk(&self.root, whole, from, keep, &should_visit, &mut visit).break_value()
    }
}
