//! Bulk changes, as after a restart. Each page is rebuilt once however many changes it has, and the key space is
//! divided among threads.

use super::leaf::Merged;
use super::overlay::above;
use super::tree::{Child, FAN, Node, own};
use super::{Counters, Key, Lsn, Pages};
use std::sync::Arc;

/// Minimum number of changes that justifies another thread.
const MIN_PARALLEL_BATCH: usize = 2_048;

/// A new value for a key. `None` removes the key.
#[derive(Clone, Copy, Debug)]
pub struct Change<'a> {
    pub key: &'a [u8],
    pub value: Option<&'a [u8]>,
    pub lsn: Lsn,
}

/// The effect of changes on the size counters of a state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Growth {
    pub keys: i64,
    /// Change in the bytes of keys and values.
    pub content: i64,
    pages: i64,
    bytes: i64,
    sum: u128,
    changed_pages: i64,
    changed_bytes: i64,
}

impl Growth {
    fn plus(self, other: Self) -> Self {
        Self {
            keys: self.keys + other.keys,
            content: self.content + other.content,
            pages: self.pages + other.pages,
            bytes: self.bytes + other.bytes,
            sum: self.sum.wrapping_add(other.sum),
            changed_pages: self.changed_pages + other.changed_pages,
            changed_bytes: self.changed_bytes + other.changed_bytes,
        }
    }
}

/// The accumulated result of a bulk change.
#[derive(Default)]
struct BulkResult {
    growth: Growth,
    /// First keys of the unloaded parts whose changes were deferred.
    deferred_parts: Vec<Key>,
}

impl BulkResult {
    fn add(&mut self, mut other: Self) {
        self.growth = self.growth.plus(other.growth);
        self.deferred_parts.append(&mut other.deferred_parts);
    }
}

impl Counters {
    fn grow(&mut self, growth: &Growth) {
        let add = |number: &mut u64, more: i64| *number = number.saturating_add_signed(more);
        add(&mut self.pages, growth.pages);
        add(&mut self.bytes, growth.bytes);
        add(&mut self.changed_pages, growth.changed_pages);
        add(&mut self.changed_bytes, growth.changed_bytes);
        self.sum = self.sum.wrapping_add(growth.sum);
    }

    /// Like `grow`, for deferred changes. Also records them for [`Pages::take_late`].
    pub(super) fn grow_deferred(&mut self, growth: &Growth) {
        self.grow(growth);
        self.deferred_delta.keys += growth.keys;
        self.deferred_delta.content += growth.content;
    }
}

impl Pages {
    /// Applies changes to distinct keys, sorted by key, on up to `threads` threads. Their LSNs may be older than those
    /// of earlier changes, except to the same keys. Changes to parts that are about to be loaded are deferred.
    pub(crate) fn change_all(&mut self, changes: &[Change<'_>], threads: usize) -> Growth {
        let Some(newest) = changes.iter().map(|change| change.lsn).max() else {
            return Growth::default();
        };
        debug_assert!(changes.windows(2).all(|pair| pair[0].key < pair[1].key));
        self.lsn = self.lsn.max(newest);
        let mut result = BulkResult::default();
        let captured = self.counters.captured;
        let low = Key::from([]);
        merge_subtree(
            &mut self.root,
            &low,
            changes,
            captured,
            threads,
            &mut result,
        );
        self.counters.grow(&result.growth);
        self.deferred_parts.append(&mut result.deferred_parts);
        result.growth
    }
}

/// Returns the subtree starting at `low` with the changes applied. Affected pages with an LSN up to `captured` are
/// newly counted as changed.
pub(super) fn changed(
    mut node: Arc<Node>,
    low: &Key,
    changes: &[Change<'_>],
    captured: Lsn,
) -> (Arc<Node>, Growth) {
    let mut result = BulkResult::default();
    merge_subtree(&mut node, low, changes, captured, 1, &mut result);
    (node, result.growth)
}

/// Applies changes to a subtree, adding levels above it until it has a single root again.
fn merge_subtree(
    node: &mut Arc<Node>,
    low: &Key,
    changes: &[Change<'_>],
    captured: Lsn,
    threads: usize,
    result: &mut BulkResult,
) {
    let new_siblings = merge(node, low, changes, captured, threads, result);
    if !new_siblings.is_empty() {
        let first = Child {
            low: low.clone(),
            lsn: node.lsn(),
            node: node.clone(),
        };
        *node = above([vec![first], new_siblings].concat()).node;
    }
}

/// Applies changes to a subtree. Returns the new right siblings if the node had to be split.
fn merge(
    node: &mut Arc<Node>,
    low: &Key,
    changes: &[Change<'_>],
    captured: Lsn,
    threads: usize,
    result: &mut BulkResult,
) -> Vec<Child> {
    if matches!(&**node, Node::Unloaded(unloaded) if unloaded.is_coming())
        && let Node::Unloaded(unloaded) = Arc::make_mut(node)
    {
        unloaded.wait(changes, captured);
        result.deferred_parts.push(low.clone());
        return Vec::new();
    }
    match own(node, |deferred_delta| {
        result.growth = result.growth.plus(*deferred_delta)
    }) {
        Node::Unloaded(_) => unreachable!("it was loaded"),
        Node::Leaf(leaf) => {
            let Merged {
                pages,
                keys,
                content,
                sum,
            } = leaf.merge(changes);
            let before = leaf.bytes().len() as i64;
            let after: usize = pages.iter().map(|(_, page)| page.bytes().len()).sum();
            let more = pages.len() as i64 - 1;
            let first_change = leaf.lsn <= captured;
            result.growth = result.growth.plus(Growth {
                keys,
                content,
                pages: more,
                bytes: after as i64 - before,
                sum,
                changed_pages: more + i64::from(first_change),
                changed_bytes: after as i64 - if first_change { 0 } else { before },
            });
            let mut pages = pages.into_iter();
            if let Some((_, first)) = pages.next() {
                *leaf = first;
            }
            let new_siblings = pages.map(|(low, page)| Child {
                low,
                lsn: page.lsn,
                node: Arc::new(Node::Leaf(page)),
            });
            new_siblings.collect()
        }
        Node::Inner(inner) => {
            inner.used.set();
            let children = std::mem::take(&mut inner.children);
            let mut children = merge_children(children, changes, captured, threads, result);
            if children.len() <= FAN {
                inner.children = children;
                return Vec::new();
            }
            let mut new_siblings = Vec::new();
            while children.len() > FAN {
                let rest = children.split_off(children.len() - FAN * 3 / 4);
                new_siblings.push(Child::over(rest));
            }
            inner.children = children;
            new_siblings.reverse();
            new_siblings
        }
    }
}

/// Applies changes to a node's children and returns them, including any new ones from splits.
fn merge_children(
    mut children: Vec<Child>,
    changes: &[Change<'_>],
    captured: Lsn,
    threads: usize,
    result: &mut BulkResult,
) -> Vec<Child> {
    if threads > 1 && children.len() > 1 && changes.len() >= 2 * MIN_PARALLEL_BATCH {
        // Split the children so that each side has about half of the changes.
        let middle = changes[changes.len() / 2].key;
        let at = children.partition_point(|child| *child.low <= *middle);
        let at = at.clamp(1, children.len() - 1);
        let second = children.split_off(at);
        let (before, after) =
            changes.split_at(changes.partition_point(|change| *change.key < *second[0].low));
        let (first, second, more) = std::thread::scope(|scope| {
            let other = scope.spawn(|| {
                let mut result = BulkResult::default();
                let second = merge_children(second, after, captured, threads / 2, &mut result);
                (second, result)
            });
            let first = merge_children(children, before, captured, threads - threads / 2, result);
            let (second, more) = other.join().expect("changing pages does not panic");
            (first, second, more)
        });
        result.add(more);
        return [first, second].concat();
    }
    let mut merged = Vec::with_capacity(children.len());
    let mut rest = changes;
    let mut children = children.into_iter().peekable();
    while let Some(mut child) = children.next() {
        let end = match children.peek() {
            Some(next) => rest.partition_point(|change| *change.key < *next.low),
            None => rest.len(),
        };
        let (own, later) = rest.split_at(end);
        rest = later;
        let mut new_siblings = Vec::new();
        if let Some(newest) = own.iter().map(|change| change.lsn).max() {
            new_siblings = merge(&mut child.node, &child.low, own, captured, threads, result);
            child.lsn = child.lsn.max(newest);
        }
        merged.push(child);
        merged.extend(new_siblings);
    }
    merged
}
