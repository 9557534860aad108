//! Placeholders for parts of a state that are on disk. Each part is loaded on first access.
//!
//! Changes to an unloaded part are deferred, so that a log can be replayed without reading every page that it touches.
//! They are applied when the part is loaded, and counted ([`Growth`]) when a tree adopts the result.

use super::bulk::{Change, Growth, changed};
use super::overlay::{Page, tree_over};
use super::tree::{Node, Used};
use super::{Key, Lsn};
use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

/// Corruption found in a state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Corruption {
    pub what: String,
    /// The unreadable key range (an end of `None` is unbounded), or `None` if it is unknown.
    pub range: Option<(Key, Option<Key>)>,
}

/// The source from which unloaded parts are read.
pub trait PageSource: fmt::Debug + Send + Sync {
    /// Loads pages that cover the range without gaps.
    fn load(&self, low: &Key, high: Option<&Key>) -> Vec<Page>;
    /// Returns the corruption found in any part. The state must not be used after that.
    fn broken(&self) -> Option<&Corruption>;
    /// Returns whether all parts are being loaded in the background.
    fn is_loading(&self) -> bool;
    /// Returns whether every part stays in memory once it is loaded.
    fn keeps_all(&self) -> bool;
    /// Requests that these parts, which have deferred changes, be loaded first.
    fn hurry(&self, parts: Vec<Part>);
}

/// Number of bytes of a state's pages that are only on disk.
#[derive(Debug, Default)]
pub struct Absent(AtomicU64);

impl Absent {
    pub fn bytes(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// The on-disk contents of a key range, shared by all trees that contain it.
#[derive(Debug)]
struct Stored {
    source: Arc<dyn PageSource>,
    low: Key,
    high: Option<Key>,
    /// Approximate size of the pages.
    bytes: u64,
    absent: Arc<Absent>,
    node: OnceLock<Arc<Node>>,
}

impl Stored {
    fn read(&self) -> Arc<Node> {
        tree_over(self.source.load(&self.low, self.high.as_ref())).node
    }

    /// Loads the subtree once. Concurrent callers block until it is loaded.
    fn node(&self) -> &Arc<Node> {
        self.node.get_or_init(|| {
            let node = self.read();
            self.absent.0.fetch_sub(self.bytes, Ordering::Relaxed);
            node
        })
    }
}

impl Drop for Stored {
    fn drop(&mut self) {
        if self.node.get().is_none() {
            self.absent.0.fetch_sub(self.bytes, Ordering::Relaxed);
        }
    }
}

/// A placeholder for a subtree.
#[derive(Clone, Debug)]
pub struct Unloaded {
    stored: Arc<Stored>,
    /// Deferred changes, sorted by key.
    deferred: Vec<DeferredChange>,
    /// LSN of the last capture, passed to [`changed`].
    captured: Lsn,
    /// The subtree with the deferred changes applied.
    changed: OnceLock<(Arc<Node>, Growth)>,
    pub used: Used,
}

#[derive(Clone, Debug)]
struct DeferredChange {
    key: Box<[u8]>,
    value: Option<Box<[u8]>>,
    lsn: Lsn,
}

impl Unloaded {
    /// Creates a placeholder for approximately `bytes` of pages.
    pub fn new(
        source: Arc<dyn PageSource>,
        low: Key,
        high: Option<Key>,
        bytes: u64,
        absent: Arc<Absent>,
    ) -> Self {
        absent.0.fetch_add(bytes, Ordering::Relaxed);
        let stored = Stored {
            source,
            low,
            high,
            bytes,
            absent,
            node: OnceLock::new(),
        };
        Self {
            stored: Arc::new(stored),
            deferred: Vec::new(),
            captured: 0,
            changed: OnceLock::new(),
            used: Used::default(),
        }
    }

    fn changed(&self) -> &(Arc<Node>, Growth) {
        self.changed.get_or_init(|| {
            let changes = self.deferred.iter().map(|deferred| Change {
                key: &deferred.key,
                value: deferred.value.as_deref(),
                lsn: deferred.lsn,
            });
            let changes: Vec<Change<'_>> = changes.collect();
            let node = self.stored.node().clone();
            changed(node, &self.stored.low, &changes, self.captured)
        })
    }

    /// Returns the current subtree, loading it if necessary.
    pub fn node(&self) -> &Arc<Node> {
        self.used.set();
        if self.deferred.is_empty() {
            self.stored.node()
        } else {
            &self.changed().0
        }
    }

    /// Like [`Self::node`], for a single use: the subtree is not necessarily kept in memory.
    pub fn read(&self) -> Arc<Node> {
        let should_cache = self.is_loaded() || self.has_waiting() || self.stored.source.keeps_all();
        if should_cache {
            self.node().clone()
        } else {
            self.stored.read()
        }
    }

    /// Returns the subtree that replaces this placeholder, and the effect of the deferred changes on its size.
    pub fn take(&self) -> (Arc<Node>, Growth) {
        if self.deferred.is_empty() {
            (self.stored.node().clone(), Growth::default())
        } else {
            self.changed().clone()
        }
    }

    pub fn is_loaded(&self) -> bool {
        self.stored.node.get().is_some()
    }

    pub fn has_waiting(&self) -> bool {
        !self.deferred.is_empty()
    }

    /// Returns whether the background loader has yet to load this part.
    pub(crate) fn is_coming(&self) -> bool {
        !self.is_loaded() && self.stored.source.is_loading()
    }

    pub(crate) fn is_from(&self, source: &Arc<dyn PageSource>) -> bool {
        Arc::ptr_eq(&self.stored.source, source)
    }

    pub fn bytes(&self) -> u64 {
        self.stored.bytes
    }

    /// Defers changes. They must be sorted by key and newer than those already deferred.
    pub fn wait(&mut self, changes: &[Change<'_>], captured: Lsn) {
        let changes = changes.iter().map(|change| DeferredChange {
            key: change.key.into(),
            value: change.value.map(Box::from),
            lsn: change.lsn,
        });
        self.deferred.extend(changes);
        self.deferred.sort_by(|a, b| a.key.cmp(&b.key));
        self.deferred.dedup_by(|later, retained| {
            let same = later.key == retained.key;
            if same {
                std::mem::swap(later, retained);
            }
            same
        });
        self.captured = captured;
        // A tree that shared this node may have cached a result without the new changes.
        self.changed = OnceLock::new();
    }
}

/// A handle for loading a part in the background.
pub struct Part(pub(super) Arc<Node>);

impl Part {
    /// Loads the part and applies its deferred changes.
    pub fn load(&self) {
        if let Node::Unloaded(unloaded) = &*self.0 {
            unloaded.take();
        }
    }

    /// Reads the part to verify it, without caching it. Does nothing if it is already loaded.
    pub fn check(&self) {
        if let Node::Unloaded(unloaded) = &*self.0
            && !unloaded.is_loaded()
        {
            unloaded.stored.read();
        }
    }

    pub fn has_waiting(&self) -> bool {
        matches!(&*self.0, Node::Unloaded(unloaded) if unloaded.has_waiting())
    }
}
