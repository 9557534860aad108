//! The wide, shallow tree above the pages, shared between captures.
//!
//! Nodes are reference counted. A change copies only those nodes on its path that a capture still holds. Every child
//! reference carries the highest LSN in its subtree, so a search for changes since any LSN can skip whole subtrees.

use super::bulk::Growth;
use super::leaf::Put;
use super::overlay::Page;
use super::unloaded::Unloaded;
use super::{Counters, Key, Leaf, Lsn, PAGE_BYTES};
use crate::bugs::Bug;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Maximum number of children of an inner node.
pub(crate) const FAN: usize = 64;

#[derive(Clone, Debug)]
pub enum Node {
    Leaf(Leaf),
    Inner(Inner),
    /// A subtree that is on disk, or was loaded and has not changed since. Boxed to keep the far more numerous leaves
    /// small.
    Unloaded(Box<Unloaded>),
}

#[derive(Clone, Debug)]
pub struct Inner {
    pub children: Vec<Child>,
    pub used: Used,
}

/// Records whether a subtree was accessed since the flag was last cleared.
#[derive(Debug, Default)]
pub struct Used(AtomicBool);

impl Used {
    pub fn set(&self) {
        // Write only if the flag is clear, so that readers do not contend for the cache line.
        if !self.0.load(Ordering::Relaxed) {
            self.0.store(true, Ordering::Relaxed);
        }
    }

    pub fn take(&self) -> bool {
        self.0.swap(false, Ordering::Relaxed)
    }
}

impl Clone for Used {
    fn clone(&self) -> Self {
        Self(AtomicBool::new(self.0.load(Ordering::Relaxed)))
    }
}

#[derive(Clone, Debug)]
pub struct Child {
    /// Start of the child's range, which ends at the start of the next child's.
    pub low: Key,
    /// LSN of the last change in the subtree.
    pub lsn: Lsn,
    pub node: Arc<Node>,
}

impl Child {
    /// Creates an inner node with the given children.
    pub fn over(children: Vec<Child>) -> Self {
        Self {
            low: children[0].low.clone(),
            lsn: highest(&children),
            node: Arc::new(Node::inner(children)),
        }
    }
}

impl From<Page> for Child {
    fn from(page: Page) -> Self {
        Self {
            lsn: page.leaf().lsn,
            low: page.low,
            node: page.node,
        }
    }
}

/// The result of a change to a subtree.
pub struct Changed {
    pub old: Option<usize>,
    /// The second half of the node, if it had to be split.
    pub split: Option<Child>,
}

impl Node {
    pub fn inner(children: Vec<Child>) -> Self {
        Node::Inner(Inner {
            children,
            used: Used::default(),
        })
    }

    pub fn get(&self, key: &[u8]) -> Option<&[u8]> {
        let mut node = self;
        loop {
            match node {
                Node::Leaf(leaf) => return leaf.get(key),
                Node::Inner(inner) => {
                    inner.used.set();
                    node = &inner.children[inner.child(key)].node;
                }
                Node::Unloaded(unloaded) => node = unloaded.node(),
            }
        }
    }

    /// Returns the LSN of the last change in the subtree. Loads an unloaded node.
    pub(crate) fn lsn(&self) -> Lsn {
        match self {
            Node::Leaf(leaf) => leaf.lsn,
            Node::Inner(inner) => highest(&inner.children),
            Node::Unloaded(unloaded) => unloaded.node().lsn(),
        }
    }

    /// Returns the size in bytes of the subtree's pages that are in memory.
    pub fn bytes(&self) -> u64 {
        match self {
            Node::Leaf(leaf) => leaf.bytes().len() as u64,
            Node::Inner(inner) => inner.children.iter().map(|child| child.node.bytes()).sum(),
            Node::Unloaded(unloaded) if unloaded.is_loaded() => unloaded.bytes(),
            Node::Unloaded(_) => 0,
        }
    }

    /// Returns whether the node is small enough to merge with a neighbour, its size, and the maximum merged size.
    fn merge_sizes(&self) -> (bool, usize, usize) {
        match self {
            Node::Leaf(leaf) => {
                let size = leaf.bytes().len();
                (size < PAGE_BYTES / 4, size, PAGE_BYTES * 7 / 8)
            }
            Node::Inner(inner) => {
                let size = inner.children.len();
                (size < FAN / 4, size, FAN * 3 / 4)
            }
            Node::Unloaded(_) => (false, FAN, FAN),
        }
    }
}

impl Inner {
    pub fn child(&self, key: &[u8]) -> usize {
        let after = self.children[1..].partition_point(|child| *child.low <= *key);
        after.min(self.children.len() - 1)
    }

    /// Merges a small child with a neighbour if both fit into one node.
    fn merge_small_child(&mut self, at: usize, lsn: Lsn, counters: &mut Counters) {
        let (small, size, limit) = self.children[at].node.merge_sizes();
        if !small || self.children.len() < 2 {
            return;
        }
        let first = if at > 0 { at - 1 } else { 0 };
        let other = if at > 0 { first } else { 1 };
        let (_, other_size, _) = self.children[other].node.merge_sizes();
        // Lazily loaded parts may be deeper than their neighbours, or not loaded yet.
        let same_kind = matches!(
            (&*self.children[at].node, &*self.children[other].node),
            (Node::Leaf(_), Node::Leaf(_)) | (Node::Inner(_), Node::Inner(_))
        );
        if !same_kind || (size > 0 && size + other_size > limit) {
            return;
        }
        let second = self.children.remove(first + 1);
        let retained = &mut self.children[first];
        retained.lsn = retained.lsn.max(second.lsn);
        match (Arc::make_mut(&mut retained.node), &*second.node) {
            (Node::Leaf(leaf), Node::Leaf(next)) => {
                counters.touch(leaf);
                counters.touch(next);
                leaf.absorb(lsn, next);
                counters.join();
                retained.lsn = lsn;
            }
            (Node::Inner(inner), Node::Inner(next)) => {
                inner.children.extend(next.children.iter().cloned());
            }
            _ => unreachable!("both nodes are of the same kind"),
        }
    }
}

/// Loads the node and makes it unique, so that it can be modified. `on_growth` receives the effect of its deferred
/// changes.
pub fn own(node: &mut Arc<Node>, on_growth: impl FnOnce(&Growth)) -> &mut Node {
    if let Node::Unloaded(unloaded) = &**node {
        let (loaded, growth) = unloaded.take();
        on_growth(&growth);
        *node = loaded;
    }
    Arc::make_mut(node)
}

/// Returns the placeholder for unloaded pages at this key, if there is one.
pub fn unloaded<'a>(mut node: &'a Arc<Node>, key: &[u8]) -> Option<&'a Arc<Node>> {
    loop {
        match &**node {
            Node::Leaf(_) => return None,
            Node::Unloaded(_) => return Some(node),
            Node::Inner(inner) => node = &inner.children[inner.child(key)].node,
        }
    }
}

/// Replaces the placeholder at this key with its pages.
pub fn load(mut node: &mut Arc<Node>, key: &[u8], counters: &mut Counters) {
    loop {
        let was_unloaded = match &**node {
            Node::Leaf(_) => return,
            Node::Inner(_) => false,
            Node::Unloaded(_) => true,
        };
        match own(node, |growth| counters.grow_deferred(growth)) {
            Node::Inner(inner) if !was_unloaded => {
                let at = inner.child(key);
                node = &mut inner.children[at].node;
            }
            _ => return,
        }
    }
}

/// Copies the nodes on the path to `key` that a capture still holds, so that the next change there copies nothing.
pub(crate) fn unshare(mut node: &mut Arc<Node>, key: &[u8], counters: &mut Counters) {
    loop {
        match own(node, |growth| counters.grow_deferred(growth)) {
            Node::Leaf(_) | Node::Unloaded(_) => return,
            Node::Inner(inner) => {
                let at = inner.child(key);
                node = &mut inner.children[at].node;
            }
        }
    }
}

pub fn put(
    node: &mut Arc<Node>,
    lsn: Lsn,
    key: &[u8],
    value: &[u8],
    counters: &mut Counters,
) -> Changed {
    match own(node, |growth| counters.grow_deferred(growth)) {
        Node::Unloaded(_) => unreachable!("it was loaded"),
        Node::Leaf(leaf) => {
            counters.touch(leaf);
            let before = leaf.bytes().len();
            let Put { old, at_end, sum } = leaf.put(lsn, key, value);
            counters.sum = counters.sum.wrapping_add(sum);
            counters.resize(before, leaf.bytes().len());
            let split = if leaf.bytes().len() > PAGE_BYTES {
                leaf.split(at_end && old.is_none())
            } else {
                None
            };
            if split.is_some() {
                counters.split();
            }
            let split = split.map(|(low, second)| Child {
                low: low.into(),
                lsn: if Bug::NewPagesMissing.is_planted() {
                    0
                } else {
                    lsn
                },
                node: Arc::new(Node::Leaf(second)),
            });
            Changed { old, split }
        }
        Node::Inner(inner) => {
            inner.used.set();
            let at = inner.child(key);
            let child = &mut inner.children[at];
            child.lsn = lsn;
            let Changed { old, split } = put(&mut child.node, lsn, key, value, counters);
            let Some(second) = split else {
                return Changed { old, split: None };
            };
            let last = at + 1 == inner.children.len();
            inner.children.insert(at + 1, second);
            let split = (inner.children.len() > FAN).then(|| {
                let half = if last { FAN - 1 } else { FAN / 2 };
                Child::over(inner.children.split_off(half))
            });
            Changed { old, split }
        }
    }
}

/// Removes a key. The caller checks that it exists, so that no nodes are copied for an absent key.
pub fn remove(
    node: &mut Arc<Node>,
    lsn: Lsn,
    key: &[u8],
    counters: &mut Counters,
) -> Option<usize> {
    match own(node, |growth| counters.grow_deferred(growth)) {
        Node::Unloaded(_) => unreachable!("it was loaded"),
        Node::Leaf(leaf) => {
            counters.touch(leaf);
            let before = leaf.bytes().len();
            let (old, removed_hash) = leaf.remove(lsn, key)?;
            counters.sum = counters.sum.wrapping_sub(removed_hash);
            counters.resize(before, leaf.bytes().len());
            Some(old)
        }
        Node::Inner(inner) => {
            let at = inner.child(key);
            let child = &mut inner.children[at];
            child.lsn = lsn;
            let old = remove(&mut child.node, lsn, key, counters);
            inner.merge_small_child(at, lsn, counters);
            old
        }
    }
}

pub(crate) fn highest(children: &[Child]) -> Lsn {
    children.iter().map(|child| child.lsn).max().unwrap_or(0)
}

/// The key range of the node that a walk is visiting.
#[derive(Clone, Copy)]
pub struct Range<'a> {
    pub low: &'a Key,
    pub high: Option<&'a Key>,
}

/// Visits, in order, the pages whose range ends after `from` and that `should_visit` accepts. It first sees the range
/// and highest LSN of each subtree, so that it can skip it. If `keep` is set, loaded pages stay in memory.
pub(crate) fn walk<B>(
    node: &Arc<Node>,
    range: Range<'_>,
    from: &[u8],
    keep: bool,
    should_visit: &impl Fn(Range<'_>, Lsn) -> bool,
    visit: &mut impl FnMut(Range<'_>, &Arc<Node>, &Leaf) -> ControlFlow<B>,
) -> ControlFlow<B> {
    match &**node {
        Node::Leaf(leaf) if should_visit(range, leaf.lsn) => visit(range, node, leaf),
        Node::Leaf(_) => ControlFlow::Continue(()),
        Node::Unloaded(unloaded) if keep => {
            walk(unloaded.node(), range, from, keep, should_visit, visit)
        }
        Node::Unloaded(unloaded) => walk(&unloaded.read(), range, from, keep, should_visit, visit),
        Node::Inner(inner) => {
            for (at, child) in inner.children.iter().enumerate() {
                let next = inner.children.get(at + 1);
                let child_range = Range {
                    low: &child.low,
                    high: next.map(|next| &next.low).or(range.high),
                };
                if child_range.high.is_some_and(|high| **high <= *from)
                    || !should_visit(child_range, child.lsn)
                {
                    continue;
                }
                walk(&child.node, child_range, from, keep, should_visit, visit)?;
            }
            ControlFlow::Continue(())
        }
    }
}
