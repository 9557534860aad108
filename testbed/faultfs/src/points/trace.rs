//! Records which points a disk has passed, and its last operations. Memory does not grow with the length of a run.

use super::mask::mask;
use super::{ARROW, OperationKind, Point, Side};
use std::collections::{BTreeMap, HashMap, VecDeque};
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

/// Maximum number of distinct masked paths that are counted. Points on further paths can still be armed.
const MAX_COUNTED_PATHS: usize = 1000;
/// Maximum number of open files whose labels are cached.
const MAX_CACHED_LABELS: usize = 1000;
/// Number of recent operations that are kept.
const RECENT_OPERATIONS: usize = 20;

/// The paths of an operation as text.
#[derive(PartialEq)]
pub struct Label {
    paths: String,
    masked_paths: String,
}

/// One operation on the disk.
#[derive(Clone, PartialEq)]
pub struct Operation {
    pub kind: OperationKind,
    pub label: Arc<Label>,
}

/// How often one point was passed.
#[derive(Clone, Copy, Default)]
struct Count {
    total: u64,
    /// Number of passes since the last drain. `rank` is the position of the first of them among all passes.
    undrained: u64,
    rank: u64,
}

/// The counts of one masked path, by kind of operation and side.
type Counts = [[Count; Side::ALL.len()]; OperationKind::ALL.len()];

#[derive(Default)]
pub struct Trace {
    counts: HashMap<String, Counts>,
    passes: u64,
    recent: VecDeque<Operation>,
    /// Labels by inode number. The cache avoids building and masking a path for every write.
    labels: HashMap<u64, Arc<Label>>,
}

impl Label {
    /// Creates the label of one or two paths that are relative to the disk's root.
    pub fn new(paths: &[PathBuf]) -> Arc<Self> {
        let texts = paths.iter().map(|path| match path.to_string_lossy() {
            text if text.is_empty() => ".".into(),
            text => text,
        });
        let paths = Vec::from_iter(texts).join(ARROW);
        Arc::new(Self {
            masked_paths: mask(&paths),
            paths,
        })
    }
}

impl Count {
    fn add(&mut self, rank: u64) {
        if self.undrained == 0 {
            self.rank = rank;
        }
        self.total += 1;
        self.undrained += 1;
    }
}

impl Operation {
    pub fn point(&self, side: Side) -> Point {
        Point {
            masked_paths: self.label.masked_paths.clone(),
            kind: self.kind,
            side,
        }
    }

    pub fn is_at(&self, side: Side, point: &Point) -> bool {
        (point.side, point.kind) == (side, self.kind)
            && (point.masked_paths == self.label.masked_paths || point.has_any_path())
    }
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.kind.name(), self.label.paths)
    }
}

impl Trace {
    /// Returns the label of a file. `path` is only called if it is not cached.
    pub fn label(
        &mut self,
        number: u64,
        path: impl FnOnce() -> Option<PathBuf>,
    ) -> Option<Arc<Label>> {
        if let Some(label) = self.labels.get(&number) {
            return Some(Arc::clone(label));
        }
        if self.labels.len() >= MAX_CACHED_LABELS {
            self.forget_labels();
        }
        let label = Label::new(&[path()?]);
        self.labels.insert(number, Arc::clone(&label));
        Some(label)
    }

    /// Empties the cache of labels. Must be called when paths have changed.
    pub fn forget_labels(&mut self) {
        self.labels.clear();
    }

    /// Records that an operation is about to begin, or has succeeded.
    pub fn record(&mut self, side: Side, operation: &Operation) {
        let (kind, paths) = (operation.kind, &operation.label.masked_paths);
        let index = OperationKind::ALL
            .iter()
            .position(|other| *other == kind)
            .expect("a disk passes no requests");
        self.passes += 1;
        if let Some(counts) = self.counts.get_mut(paths) {
            counts[index][side as usize].add(self.passes);
        } else if self.counts.len() < MAX_COUNTED_PATHS {
            self.counts.entry(paths.clone()).or_default()[index][side as usize].add(self.passes);
        }
        if side == Side::Before {
            return;
        }
        if let OperationKind::Rename
        | OperationKind::Link
        | OperationKind::Unlink
        | OperationKind::Rmdir = kind
        {
            self.forget_labels();
        }
        // Between two name operations, only the last write and the last sync of each file are kept. Otherwise the appends to a
        // log would displace everything else.
        let is_repeatable = |operation: &Operation| {
            matches!(operation.kind, OperationKind::Write | OperationKind::Sync)
        };
        let mut repeatable = self
            .recent
            .iter()
            .rev()
            .take_while(|earlier| is_repeatable(earlier));
        if let Some(age) = repeatable.position(|earlier| earlier == operation) {
            self.recent.remove(self.recent.len() - 1 - age);
        } else if self.recent.len() == RECENT_OPERATIONS {
            self.recent.pop_front();
        }
        self.recent.push_back(operation.clone());
    }

    /// Returns the last operations that succeeded, oldest first.
    pub fn recent(&self) -> Vec<String> {
        self.recent.iter().map(Operation::to_string).collect()
    }

    /// Returns how often each point was passed.
    pub fn points(&mut self) -> BTreeMap<Point, u64> {
        (self.passed().map(|(point, count)| (point, count.total))).collect()
    }

    /// Returns how often each point was passed since the last call, in the order of their first passes.
    pub fn drain_points(&mut self) -> Vec<(Point, u64)> {
        let mut passed = Vec::from_iter(self.passed().filter(|(_, count)| count.undrained > 0));
        passed.sort_by_key(|(_, count)| count.rank);
        let drain =
            |(point, count): (Point, &mut Count)| (point, std::mem::take(&mut count.undrained));
        passed.into_iter().map(drain).collect()
    }

    fn passed(&mut self) -> impl Iterator<Item = (Point, &mut Count)> {
        self.counts.iter_mut().flat_map(|(paths, counts)| {
            let kinds = OperationKind::ALL.into_iter().zip(counts);
            kinds.flat_map(move |(kind, sides)| {
                let sides = Side::ALL.into_iter().zip(sides);
                sides
                    .filter(|(_, count)| count.total > 0)
                    .map(move |(side, count)| {
                        let point = Point {
                            masked_paths: paths.clone(),
                            kind,
                            side,
                        };
                        (point, count)
                    })
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn draining_returns_the_new_passes_in_their_order() {
        let mut trace = Trace::default();
        let mut drain_after = |paths: &[&str]| {
            for path in paths {
                let (kind, label) = (OperationKind::Sync, Label::new(&[path.into()]));
                trace.record(Side::After, &Operation { kind, label });
            }
            let drained = trace.drain_points().into_iter();
            Vec::from_iter(drained.map(|(point, count)| format!("{count} {point}")))
        };
        assert_eq!(
            drain_after(&["x", "y", "x"]),
            ["2 after sync x", "1 after sync y"]
        );
        assert_eq!(
            drain_after(&["z", "x"]),
            ["1 after sync z", "1 after sync x"]
        );
        assert_eq!(drain_after(&[]), [""; 0]);
    }

    #[test]
    fn appends_do_not_displace_the_other_recent_operations() {
        use OperationKind::{Create, Sync, Write};
        let mut trace = Trace::default();
        for kind in [Create]
            .into_iter()
            .chain([Write, Sync].repeat(RECENT_OPERATIONS))
            .chain([Write])
        {
            let label = Label::new(&["log".into()]);
            trace.record(Side::After, &Operation { kind, label });
        }
        assert_eq!(trace.recent(), ["create log", "sync log", "write log"]);
    }

    #[test]
    fn memory_is_bounded_however_many_names_a_store_uses() {
        let mut trace = Trace::default();
        for number in 0..3 * MAX_COUNTED_PATHS as u64 {
            let digits = number.to_string().into_bytes();
            let name = String::from_iter(digits.iter().map(|digit| (digit - b'0' + b'g') as char));
            let label = trace.label(number, || Some(name.into())).unwrap();
            let kind = OperationKind::Write;
            trace.record(Side::After, &Operation { kind, label });
        }
        assert_eq!(trace.points().len(), MAX_COUNTED_PATHS);
        assert_eq!(trace.recent().len(), RECENT_OPERATIONS);
        assert!(trace.labels.len() <= MAX_CACHED_LABELS);
    }
}
