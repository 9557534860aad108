//! The clocks that clients use to timestamp their writes. All clients of a node share one clock.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::time::{Duration, UNIX_EPOCH};
use testbed::NodeId;

/// The skewed clocks by node, each with the number of skewed readings it has produced.
#[derive(Default)]
pub struct ClientClocks(Mutex<BTreeMap<NodeId, (Skew, u64)>>);

#[derive(Clone, Copy, Debug)]
pub struct Skew {
    pub ahead_ms: i64,
    /// If set, the clock alternates between skewed and correct, each for this long.
    pub turn: Option<Duration>,
}

impl ClientClocks {
    pub fn set_skew(&self, node: &NodeId, skew: Skew) {
        self.0.lock().insert(node.clone(), (skew, 0));
    }

    pub fn clear_skew(&self, node: &NodeId) {
        self.0.lock().remove(node);
    }

    /// Returns how many requests have received a skewed timestamp since the skew was set.
    pub fn skewed_readings(&self, node: &NodeId) -> u64 {
        self.0.lock().get(node).map_or(0, |(_, readings)| *readings)
    }

    /// Returns the node's client time in microseconds since the Unix epoch.
    pub fn read(&self, node: &NodeId) -> i64 {
        let now = UNIX_EPOCH.elapsed().unwrap_or_default().as_micros();
        let is_skewed_phase = |turn: Duration| (now / turn.as_micros().max(1)).is_multiple_of(2);
        match self.0.lock().get_mut(node) {
            Some((skew, readings)) if skew.turn.is_none_or(is_skewed_phase) => {
                *readings += 1;
                now as i64 + skew.ahead_ms * 1_000
            }
            _ => now as i64,
        }
    }
}
