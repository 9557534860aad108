//! Overlays newer pages on older ones, to assemble a state from a checkpoint chain or from a leader's snapshot.
//!
//! A page holds the *complete* contents of its key range. Newer pages hide older ones regardless of the older pages'
//! boundaries, so two servers need not split their pages at the same keys.

use super::cold::Files;
use super::tree::{Child, FAN, Node};
use super::unloaded::{Absent, PageSource, Part, Unloaded};
use super::{Counters, Key, Leaf, Lsn, PageError, Pages};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// A page and its range.
#[derive(Clone, Debug)]
pub struct Page {
    pub low: Key,
    /// `None`: to the end of the key space.
    pub high: Option<Key>,
    pub node: Arc<Node>,
}

impl Page {
    pub fn new(low: Key, high: Option<Key>, leaf: Leaf) -> Self {
        Self {
            low,
            high,
            node: Arc::new(Node::Leaf(leaf)),
        }
    }

    pub(crate) fn leaf(&self) -> &Leaf {
        match &*self.node {
            Node::Leaf(leaf) => leaf,
            Node::Inner(_) | Node::Unloaded(_) => unreachable!("a page is a leaf"),
        }
    }

    /// Copies the page into its own buffer, so that the block it was read from can be freed.
    pub(crate) fn detached(&self) -> Self {
        Self::new(self.low.clone(), self.high.clone(), self.leaf().detached())
    }

    /// Returns the part of the page that lies within a range, if any.
    pub fn within(&self, low: &Key, high: Option<&Key>) -> Option<Page> {
        if ends_by(self.high.as_ref(), low) || ends_by(high, &self.low) {
            return None;
        }
        let start = if *self.low < **low { low } else { &self.low };
        let ends = match (self.high.as_ref(), high) {
            (Some(page_high), Some(high)) => {
                Some(if *page_high < *high { page_high } else { high })
            }
            (page_high, high) => page_high.or(high),
        };
        if *start == self.low && ends == self.high.as_ref() {
            return Some(self.clone());
        }
        let part = self.leaf().clip(start, ends.map(|end| &**end));
        Some(Page::new(start.clone(), ends.cloned(), part))
    }
}

/// The size of a whole state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Size {
    pub pages: u64,
    /// Bytes of all pages.
    pub bytes: u64,
}

/// Builds a tree over the given pages.
pub(super) fn tree_over(pages: Vec<Page>) -> Child {
    above(pages.into_iter().map(Child::from).collect())
}

/// Adds levels of inner nodes until a single root remains.
pub(super) fn above(mut level: Vec<Child>) -> Child {
    while level.len() > 1 {
        let mut above = Vec::with_capacity(level.len() / (FAN * 3 / 4) + 1);
        let mut rest = level.into_iter().peekable();
        while rest.peek().is_some() {
            above.push(Child::over(rest.by_ref().take(FAN * 3 / 4).collect()));
        }
        level = above;
    }
    level.remove(0)
}

/// Returns whether the range end `a` is at or before the key `b`.
fn ends_by(a: Option<&Key>, b: &[u8]) -> bool {
    a.is_some_and(|a| **a <= *b)
}

/// Overlays `over` on `under`. Both inputs and the result are sorted and free of overlaps.
pub fn overlay(over: Vec<Page>, under: Vec<Page>) -> Vec<Page> {
    if over.is_empty() {
        return under;
    }
    let mut out = Vec::with_capacity(over.len() + under.len());
    let mut over = over.into_iter().peekable();
    // The last page of `over` that was taken may reach into the next page of `under`.
    let mut covered: Option<Option<Key>> = None;
    'under: for page in under {
        let mut low = page.low.clone();
        let mut clipped = false;
        match &covered {
            Some(None) => continue,
            Some(Some(end)) if **end > *low => {
                if page.high.as_ref().is_some_and(|high| **high <= **end) {
                    continue;
                }
                low = end.clone();
                clipped = true;
            }
            _ => {}
        }
        while let Some(next) = over.peek() {
            if page.high.as_ref().is_some_and(|high| **high <= *next.low) {
                break;
            }
            // `next` starts within this page or before it.
            if *next.low > *low {
                let part = page.leaf().clip(&low, Some(&next.low));
                out.push(Page::new(low.clone(), Some(next.low.clone()), part));
            }
            clipped = true;
            let next = over.next().expect("peeked");
            let end = next.high.clone();
            let covers_rest = end
                .as_ref()
                .is_none_or(|end| ends_by(page.high.as_ref(), end));
            covered = Some(end.clone());
            if let Some(end) = end.filter(|end| **end > *low) {
                low = end;
            }
            out.push(next);
            if covers_rest {
                continue 'under;
            }
        }
        if clipped {
            let part = page.leaf().clip(&low, page.high.as_deref());
            out.push(Page::new(low, page.high.clone(), part));
        } else {
            out.push(page);
        }
    }
    out.extend(over);
    out
}

/// Whether all of `[low, high)` is hidden by `pages`.
pub(crate) fn covers(pages: &[Page], low: &[u8], high: Option<&[u8]>) -> bool {
    let first = pages.partition_point(|page| ends_by(page.high.as_ref(), low));
    let mut reached = low;
    for page in &pages[first..] {
        if *page.low > *reached {
            return false;
        }
        match (&page.high, high) {
            (None, _) => return true,
            (Some(end), Some(high)) if **end >= *high => return true,
            (Some(end), _) => reached = end,
        }
    }
    false
}

impl Pages {
    /// Builds a tree from pages that cover the whole key space without gaps or overlaps.
    pub fn build(pages: Vec<Page>) -> Result<Self, PageError> {
        let gap = |at| PageError::Gap {
            at: String::from_utf8_lossy(at).into_owned(),
        };
        let mut reached: Option<&[u8]> = Some(&[]);
        for page in &pages {
            if reached != Some(&page.low) {
                return Err(gap(&page.low));
            }
            reached = page.high.as_deref();
        }
        if let Some(end) = reached {
            return Err(gap(end));
        }
        let mut counters = Counters::default();
        for page in &pages {
            counters.pages += 1;
            counters.bytes += page.leaf().bytes().len() as u64;
            counters.sum = counters.sum.wrapping_add(page.leaf().sum());
        }
        let root = tree_over(pages);
        Ok(Self {
            root: root.node,
            lsn: root.lsn,
            counters,
            ..Self::default()
        })
    }

    /// Builds a tree of parts that are loaded on demand. `lows` gives each part's first key and its relative share of
    /// the bytes. `size` and `sum` are not verified.
    pub(crate) fn from_parts(
        lows: Vec<(Key, u64)>,
        source: Arc<dyn PageSource>,
        lsn: Lsn,
        size: Size,
        sum: u128,
    ) -> (Self, Vec<Part>) {
        let absent = Arc::new(Absent::default());
        let all: u64 = lows.iter().map(|(_, share)| share).sum();
        let ends = lows.iter().skip(1).map(|(low, _)| Some(low.clone()));
        let ends: Vec<Option<Key>> = ends.chain([None]).collect();
        let children = lows.into_iter().zip(ends).map(|((low, share), high)| {
            let bytes =
                (u128::from(size.bytes) * u128::from(share) / u128::from(all.max(1))) as u64;
            let part = Unloaded::new(source.clone(), low.clone(), high, bytes, absent.clone());
            Child {
                low,
                // An upper bound: the actual LSN is unknown until the part is loaded.
                lsn,
                node: Arc::new(Node::Unloaded(Box::new(part))),
            }
        });
        let children: Vec<Child> = children.collect();
        let parts = children.iter().map(|child| Part(child.node.clone()));
        let parts = parts.collect();
        let pages = Self {
            root: above(children).node,
            lsn,
            counters: Counters {
                pages: size.pages,
                bytes: size.bytes,
                sum,
                ..Counters::default()
            },
            files: Some(Files::new(source, lsn)),
            absent,
            deferred_parts: Vec::new(),
        };
        (pages, parts)
    }

    /// All pages in order.
    pub fn all(&self) -> Vec<Page> {
        self.changed_since(0, true)
    }
}
