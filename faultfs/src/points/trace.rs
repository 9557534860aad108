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

/// How often each side of each kind of operation was passed.
type Counts = [[u64; Side::ALL.len()]; OperationKind::ALL.len()];

#[derive(Default)]
pub struct Trace {
    counts: HashMap<String, Counts>,
    recent: VecDeque<Operation>,
    /// By file number. This saves building and masking a path for every write.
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

impl Operation {
    pub fn is_at(&self, side: Side, point: &Point) -> bool {
        (point.side, point.kind) == (side, self.kind)
            && point.masked_paths == self.label.masked_paths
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

    /// Empties the cache of labels. To be called when paths have changed.
    pub fn forget_labels(&mut self) {
        self.labels.clear();
    }

    /// Records that an operation is about to begin, or has succeeded.
    pub fn record(&mut self, side: Side, operation: &Operation) {
        let (kind, paths) = (operation.kind, &operation.label.masked_paths);
        if let Some(counts) = self.counts.get_mut(paths) {
            counts[kind as usize][side as usize] += 1;
        } else if self.counts.len() < MAX_COUNTED_PATHS {
            self.counts.entry(paths.clone()).or_default()[kind as usize][side as usize] = 1;
        }
        if side == Side::Before {
            return;
        }
        if let OperationKind::Rename | OperationKind::Unlink | OperationKind::Rmdir = kind {
            self.forget_labels();
        }
        // Consecutive writes to a file are one entry, however the kernel has split them.
        if kind != OperationKind::Write || self.recent.back() != Some(operation) {
            if self.recent.len() == RECENT_OPERATIONS {
                self.recent.pop_front();
            }
            self.recent.push_back(operation.clone());
        }
    }

    /// Returns the last operations that succeeded, oldest first.
    pub fn recent(&self) -> Vec<String> {
        self.recent.iter().map(Operation::to_string).collect()
    }

    /// Returns how often each point was passed.
    pub fn points(&self) -> BTreeMap<Point, u64> {
        let mut points = BTreeMap::new();
        for (paths, counts) in &self.counts {
            for (kind, sides) in OperationKind::ALL.into_iter().zip(counts) {
                let passed = Side::ALL.into_iter().zip(*sides);
                points.extend(passed.filter(|(_, count)| *count > 0).map(|(side, count)| {
                    let point = Point {
                        masked_paths: paths.clone(),
                        kind,
                        side,
                    };
                    (point, count)
                }));
            }
        }
        points
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
