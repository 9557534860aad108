//! Evicts pages that were not used recently. They are reloaded from checkpoint files on demand.
//!
//! This is the CLOCK algorithm over subtrees. A subtree that was used since the hand last passed stays for another
//! round, and one that changed since the files were written cannot be evicted. The sweep also drops references to older
//! files, so that their disk space can be freed.

use super::tree::{Child, Node};
use super::unloaded::{Absent, PageSource, Unloaded};
use super::{Key, Lsn, Pages};
use crate::bugs::Bug;
use std::sync::Arc;

/// The checkpoint files that back a state, and the eviction cursor.
#[derive(Clone, Debug)]
pub struct Files {
    pub source: Arc<dyn PageSource>,
    /// LSN of the state that the files hold.
    lsn: Lsn,
    /// The position of the clock hand.
    hand: Key,
    /// Whether the hand has yet to complete a round since these files were set.
    new: bool,
}

impl Files {
    pub fn new(source: Arc<dyn PageSource>, lsn: Lsn) -> Self {
        Self {
            source,
            lsn,
            hand: Key::from([]),
            new: true,
        }
    }
}

/// One step of the eviction sweep.
struct Sweep<'a> {
    files: &'a Files,
    absent: &'a Arc<Absent>,
    /// Bytes still to be evicted.
    surplus_bytes: u64,
    /// Number of subtrees that may still be examined.
    subtrees_left: usize,
}

impl Pages {
    /// Declares that `source` holds all pages that last changed at or before `lsn`.
    pub(crate) fn set_source(&mut self, source: Arc<dyn PageSource>, lsn: Lsn) {
        self.files = Some(Files::new(source, lsn));
    }

    pub(crate) fn absent(&self) -> &Arc<Absent> {
        &self.absent
    }

    /// Bytes of the pages that are in memory.
    pub fn bytes_in_memory(&self) -> u64 {
        self.counters.bytes.saturating_sub(self.absent.bytes())
    }

    /// Evicts pages in excess of `bytes`. Examines at most `max_subtrees`; the next call continues from there.
    pub(crate) fn evict_to(&mut self, bytes: u64, max_subtrees: usize) {
        let surplus_bytes = self.bytes_in_memory().saturating_sub(bytes);
        let Some(files) = self
            .files
            .as_mut()
            .filter(|files| files.new || surplus_bytes > 0)
        else {
            return;
        };
        let mut sweep = Sweep {
            files,
            absent: &self.absent,
            surplus_bytes,
            subtrees_left: max_subtrees,
        };
        let next = sweep.sweep_children(&mut self.root, None, &files.hand);
        files.new &= next.is_some();
        files.hand = next.unwrap_or_else(|| Key::from([]));
    }
}

impl Sweep<'_> {
    /// Sweeps a node's children starting at key `from`. Returns where it stopped, or `None` if it reached the end.
    fn sweep_children(
        &mut self,
        node: &mut Arc<Node>,
        high: Option<&Key>,
        from: &[u8],
    ) -> Option<Key> {
        if !matches!(&**node, Node::Inner(_)) {
            return None;
        }
        let Node::Inner(inner) = Arc::make_mut(node) else {
            return None;
        };
        for at in inner.child(from)..inner.children.len() {
            let next = inner.children.get(at + 1).map(|next| next.low.clone());
            let end = next.or_else(|| high.cloned());
            let child = &mut inner.children[at];
            if self.subtrees_left == 0 {
                return Some(child.low.clone());
            }
            // A node directly above the leaves is evicted as a unit.
            let is_upper_level = match &*child.node {
                Node::Inner(below) => {
                    let first = below.children.first().map(|first| &*first.node);
                    !matches!(first, Some(Node::Leaf(_)))
                }
                Node::Leaf(_) | Node::Unloaded(_) => false,
            };
            if is_upper_level {
                let stopped = self.sweep_children(&mut child.node, end.as_ref(), from);
                if stopped.is_some() {
                    return stopped;
                }
                continue;
            }
            self.subtrees_left -= 1;
            self.visit(child, end);
        }
        None
    }

    fn visit(&mut self, child: &mut Child, high: Option<Key>) {
        let files = self.files;
        if let Node::Unloaded(part) = &*child.node
            && part.is_loaded()
            && !part.has_waiting()
            && !part.is_from(&files.source)
        {
            // Replace the placeholder with its loaded pages, which releases the old files.
            let (loaded, _) = part.take();
            child.node = loaded;
            return;
        }
        if child.lsn > files.lsn && !Bug::ChangedPageLetGo.is_planted() {
            return;
        }
        let bytes = match &*child.node {
            Node::Unloaded(part) if part.has_waiting() => return,
            Node::Unloaded(part) if !part.is_loaded() => {
                if part.is_from(&files.source) {
                    return;
                } else {
                    // Point the placeholder at the current files, which have the same contents.
                    part.bytes()
                }
            }
            Node::Unloaded(part) if self.surplus_bytes == 0 || part.used.take() => return,
            Node::Inner(inner) if self.surplus_bytes == 0 || inner.used.take() => return,
            Node::Leaf(_) if self.surplus_bytes == 0 => return,
            loaded => {
                let bytes = loaded.bytes();
                self.surplus_bytes = self.surplus_bytes.saturating_sub(bytes);
                bytes
            }
        };
        let (source, absent) = (files.source.clone(), self.absent.clone());
        let part = Unloaded::new(source, child.low.clone(), high, bytes, absent);
        child.node = Arc::new(Node::Unloaded(Box::new(part)));
    }
}
