//! Timeline layout: assigns an x coordinate to each event of the drawn operations.
//!
//! The order of events is exact, but distances are not to scale, because operations may be microseconds or minutes
//! apart. Each gap is made wide enough for its content, and only the remaining space is distributed by elapsed time.

use super::labels;
use crate::explain::{DrawnOperation, Explanation, LongestOrder};

/// Minimum distance between two events, which separates adjacent bars.
const GAP: i32 = 12;
/// Width of a numbered linearization point.
const POINT: i32 = 24;
const MIN_BAR_WIDTH: i32 = 30;
/// Labels are clipped to a third of the diagram's width, but not below this width.
const MIN_LABEL_WIDTH: i32 = 120;

pub(super) struct Layout {
    pub left: i32,
    pub right: i32,
    /// The x coordinate of each event.
    pub x: Vec<i32>,
    /// The time of each event, in nanoseconds.
    pub times: Vec<u64>,
    /// The steps of the legal order, including the offending operation.
    pub points: Vec<Point>,
}

/// The linearization point of an operation.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Point {
    /// Position among the drawn operations.
    pub operation: usize,
    /// The 1-based step number, or `None` for the offending operation.
    pub number: Option<usize>,
    pub x: i32,
}

impl Layout {
    pub fn new(explanation: &Explanation, left: i32, width: i32) -> Self {
        let operations = &explanation.operations;
        let count = operations
            .iter()
            .flat_map(|drawn_op| [Some(drawn_op.invoked_at), drawn_op.completed_at])
            .flatten()
            .max()
            .map_or(0, |last| last + 1);
        let mut times = vec![0; count];
        for drawn_op in operations {
            times[drawn_op.invoked_at] = drawn_op.from;
            if let (Some(at), Some(to)) = (drawn_op.completed_at, drawn_op.to) {
                times[at] = to;
            }
        }
        let label = (width / 3).max(MIN_LABEL_WIDTH);
        let order = explanation
            .longest_order
            .as_ref()
            .map(order_with_offender)
            .unwrap_or_default();
        let after = preceding_events(&order, explanation);
        let mut points_in = vec![0i32; count];
        after.iter().for_each(|gap| points_in[*gap] += 1);

        // Place each event as far left as the preceding content allows.
        let mut x = vec![left + GAP; count];
        let mut end = left + GAP;
        for at in 0..count {
            if at > 0 {
                x[at] = x[at - 1] + GAP + POINT * points_in[at - 1];
            }
            for drawn_op in operations
                .iter()
                .filter(|drawn_op| drawn_op.invoked_at < at)
            {
                let begin = x[drawn_op.invoked_at];
                if drawn_op.completed_at == Some(at) {
                    x[at] = x[at].max(begin + MIN_BAR_WIDTH);
                }
                if next_in_lane(drawn_op, operations) == Some(at) {
                    x[at] = x[at].max(begin + labels::width(&drawn_op.label).min(label) + GAP);
                }
            }
            end = x[at] + GAP + POINT * points_in[at];
        }
        for drawn_op in operations {
            end = end.max(x[drawn_op.invoked_at] + labels::width(&drawn_op.label).min(label) + GAP);
        }
        let right = end.max(width - GAP);
        spread(&mut x, &times, right - end);

        let mut layout = Self {
            left,
            right,
            x,
            times,
            points: Vec::new(),
        };
        layout.place_points(&order, &after);
        layout
    }

    pub fn width(&self) -> i32 {
        self.right + GAP
    }

    /// Returns the x coordinate of the end of a bar. A bar without a completion extends to the right edge.
    pub fn end_of(&self, completed_at: Option<usize>) -> i32 {
        completed_at.map_or(self.right, |at| self.x[at])
    }

    /// Returns the width available for a label, up to the next operation in its lane.
    pub fn room(&self, drawn_op: &DrawnOperation, operations: &[DrawnOperation]) -> i32 {
        let next =
            next_in_lane(drawn_op, operations).map_or(self.width(), |at| self.x[at] - GAP / 2);
        next - self.x[drawn_op.invoked_at]
    }

    /// Returns the x range of a fault that began before event `from_at` and ended before event `to_at`. The ends lie
    /// between events, and the range is not empty.
    pub fn span(&self, from_at: usize, to_at: usize) -> (i32, i32) {
        let within = |at: usize, tenths: i32| match at {
            0 => self.left,
            at if at >= self.x.len() => self.right,
            at => self.x[at - 1] + (self.x[at] - self.x[at - 1]) * tenths / 10,
        };
        (within(from_at, 3), within(to_at, 7))
    }

    /// Spaces the linearization points evenly within each gap between events.
    fn place_points(&mut self, order: &[(usize, Option<usize>)], after: &[usize]) {
        for (position, ((operation, number), gap)) in order.iter().zip(after).enumerate() {
            let in_gap =
                |after: &[usize]| after.iter().filter(|other| *other == gap).count() as i32;
            let (total, before) = (in_gap(after), in_gap(&after[..position]));
            let begin = self.x[*gap];
            let end = self.x.get(gap + 1).copied().unwrap_or(self.right);
            self.points.push(Point {
                operation: *operation,
                number: *number,
                x: begin + (end - begin) * (before + 1) / (total + 1),
            });
        }
    }
}

/// Returns the invocation event of the next operation in the same lane.
fn next_in_lane(drawn_op: &DrawnOperation, operations: &[DrawnOperation]) -> Option<usize> {
    operations
        .iter()
        .filter(|other| other.process == drawn_op.process && other.invoked_at > drawn_op.invoked_at)
        .map(|other| other.invoked_at)
        .min()
}

/// Returns the operations of the legal order with their numbers, with the offending operation inserted.
fn order_with_offender(placement: &LongestOrder) -> Vec<(usize, Option<usize>)> {
    let mut order: Vec<(usize, Option<usize>)> = placement
        .order
        .iter()
        .enumerate()
        .map(|(at, step)| (step.operation, Some(at + 1)))
        .collect();
    order.insert(placement.before.min(order.len()), (placement.stuck, None));
    order
}

/// Returns the event that each linearization point follows: the latest invocation in the order so far. Each operation
/// thus takes effect as early as possible, which is before its own completion.
fn preceding_events(order: &[(usize, Option<usize>)], explanation: &Explanation) -> Vec<usize> {
    let mut latest = 0;
    order
        .iter()
        .map(|(operation, _)| {
            latest = latest.max(explanation.operations[*operation].invoked_at);
            latest
        })
        .collect()
}

/// Distributes the remaining width among the gaps, in proportion to the logarithm of their duration.
fn spread(x: &mut [i32], times: &[u64], room: i32) {
    if room <= 0 || x.len() < 2 {
        return;
    }
    let weight = |at: usize| {
        let gap = times[at].saturating_sub(times[at - 1]);
        (2.0 + gap as f64 / 1e3).log2()
    };
    let total: f64 = (1..x.len()).map(weight).sum();
    let mut shift = 0.0;
    for (at, x) in x.iter_mut().enumerate().skip(1) {
        shift += f64::from(room) * weight(at) / total;
        *x += shift.round() as i32;
    }
}
