//! Sorts the time points of a [`Subproblem`] topologically, and checks whether that order explains the reads.

use super::super::graph::{Kinds, RW, WW};
use super::constraints::{TimePoints, Visibility};
use super::reach::Reach;
use super::subproblem::{Edge, Subproblem};
use crate::graph::Rows;
use crate::meter::{Exhausted, Meter};
use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// Two edges, at least one of which must hold.
pub(super) type Choice = [(u32, u32, Kinds); 2];

/// The state of one object while the time points are being ordered.
#[derive(Default)]
struct ObjectState {
    /// The last writer, as a 1-based index into the object's writers. 0 is the initial state.
    last_writer: usize,
    /// The number of pending reads of each writer's version, indexed like `last_writer`.
    pending_reads: Vec<u32>,
    /// The transaction that has taken its snapshot and will write this object.
    writing: Option<u32>,
    /// The time points that are blocked on this object.
    waiting: Vec<u32>,
}

/// The indices of the objects that a member accesses.
#[derive(Default)]
struct Uses {
    written: Vec<usize>,
    /// Each object read, with the writer of the version that was read, encoded as in [`ObjectState::last_writer`].
    read: Vec<(usize, usize)>,
}

struct Arrangement<'p> {
    subproblem: &'p Subproblem,
    uses: Vec<Uses>,
    state: Vec<ObjectState>,
    /// The time points whose predecessors have all been placed, keyed by preference.
    ready: BinaryHeap<Reverse<(u32, u32)>>,
}

impl Subproblem {
    /// Returns the position of each time point in a topological order. A writer waits for the pending readers of the
    /// version that it overwrites, as long as some other time point can proceed.
    pub(super) fn arrange(&self, edges: &[Edge], meter: &mut Meter) -> Result<Vec<u32>, Exhausted> {
        let points = self.points();
        let mut in_degree = vec![0u32; points];
        for edge in edges {
            in_degree[edge.to as usize] += 1;
        }
        let targets = Rows::from_pairs(points, edges.iter().map(|edge| (edge.from, edge.to)));
        let mut arrangement = Arrangement::new(self);
        let roots = (0..points as u32).filter(|point| in_degree[*point as usize] == 0);
        arrangement.mark_ready(roots);
        let mut order = vec![0; points];
        for index in 0..points as u32 {
            let point = arrangement.next(meter)?;
            order[point as usize] = index;
            arrangement.place_point(point);
            for to in targets.row(point) {
                in_degree[*to as usize] -= 1;
                if in_degree[*to as usize] == 0 {
                    arrangement.mark_ready([*to]);
                }
            }
        }
        Ok(order)
    }

    /// Returns two edges of which one must hold but neither does in `order`, or `None` if `order` explains all reads.
    pub(super) fn contradicted(
        &self,
        order: &[u32],
        reach: &Reach,
        meter: &mut Meter,
    ) -> Result<Option<Choice>, Exhausted> {
        let points = self.constraints.points;
        let at = |point: u32| order[point as usize];
        for object in &self.objects {
            let mut writers = object.writers.clone();
            writers.sort_unstable_by_key(|writer| at(points.writing(*writer)));
            meter.work(1 + (object.readings.len() + writers.len()))?;
            if self.constraints.visibility == Visibility::Seen {
                // Visibility depends on the order of the writers, so they must be totally ordered.
                let open = writers
                    .windows(2)
                    .find(|pair| !reach.is_before(pair[0], pair[1]));
                if let Some(pair) = open {
                    return Ok(Some([(pair[0], pair[1], WW), (pair[1], pair[0], WW)]));
                }
                continue;
            }
            if points == (TimePoints::Two { is_exclusive: true }) {
                let ends = |pair: &[u32]| (points.writing(pair[0]), points.reading(pair[1]));
                let overlap = writers.windows(2).find(|pair| {
                    let (ended, began) = ends(pair);
                    at(ended) > at(began)
                });
                if let Some(pair) = overlap {
                    let ((first_commit, second_snapshot), (second_commit, first_snapshot)) =
                        (ends(pair), ends(&[pair[1], pair[0]]));
                    return Ok(Some([
                        (first_commit, second_snapshot, WW),
                        (second_commit, first_snapshot, WW),
                    ]));
                }
            }
            for reading in &object.readings {
                let read_at = points.reading(reading.reader);
                let succeeding = points.succeeding(reading.source);
                // Look for a writer between the version that was read and the reader.
                let first =
                    writers.partition_point(|writer| at(points.writing(*writer)) <= at(succeeding));
                let between = writers[first..].iter();
                let missed = between
                    .take_while(|writer| at(points.writing(**writer)) < at(read_at))
                    .find(|writer| {
                        let is_other = **writer != reading.source && **writer != reading.reader;
                        is_other && reading.must_not_miss(**writer)
                    });
                if let Some(writer) = missed {
                    let written_at = points.writing(*writer);
                    return Ok(Some([
                        (read_at, written_at, RW),
                        (written_at, succeeding, WW),
                    ]));
                }
            }
        }
        Ok(None)
    }
}

impl<'p> Arrangement<'p> {
    fn new(subproblem: &'p Subproblem) -> Self {
        let mut uses: Vec<Uses> = Vec::new();
        uses.resize_with(subproblem.members.len() + 1, Uses::default);
        let mut state = Vec::with_capacity(subproblem.objects.len());
        for (index, object) in subproblem.objects.iter().enumerate() {
            let mut pending_reads = vec![0; object.writers.len() + 1];
            for writer in &object.writers {
                uses[*writer as usize].written.push(index);
            }
            for reading in &object.readings {
                let last_writer = object.writers.binary_search(&reading.source);
                let last_writer = last_writer.map_or(0, |at| at + 1);
                uses[reading.reader as usize]
                    .read
                    .push((index, last_writer));
                pending_reads[last_writer] += 1;
            }
            state.push(ObjectState {
                pending_reads,
                ..ObjectState::default()
            });
        }
        Self {
            subproblem,
            uses,
            state,
            ready: BinaryHeap::new(),
        }
    }

    /// Marks time points as ready.
    fn mark_ready(&mut self, points: impl IntoIterator<Item = u32>) {
        for point in points {
            let member = self.subproblem.constraints.points.transaction(point);
            let preference = self.subproblem.preference[member as usize];
            self.ready.push(Reverse((preference, point)));
        }
    }

    /// Returns the next time point, preferring one that is not blocked.
    fn next(&mut self, meter: &mut Meter) -> Result<u32, Exhausted> {
        while let Some(Reverse((_, point))) = self.ready.pop() {
            meter.work(2)?;
            match self.blocked_by(point) {
                None => return Ok(point),
                Some(object) => self.state[object].waiting.push(point),
            }
        }
        let waiting = self
            .state
            .iter_mut()
            .filter(|state| !state.waiting.is_empty());
        let first = waiting.min_by_key(|state| state.waiting.iter().min().copied());
        let waiting = first.map(|state| &mut state.waiting);
        Ok(waiting.map_or(0, |waiting| {
            let at = (0..waiting.len()).min_by_key(|at| waiting[*at]);
            waiting.swap_remove(at.unwrap_or(0))
        }))
    }

    /// Returns the object that blocks a time point, if any.
    fn blocked_by(&self, point: u32) -> Option<usize> {
        let points = self.subproblem.constraints.points;
        let member = points.transaction(point);
        let uses = &self.uses[member as usize];
        let blocks = |index: &&usize| {
            let state = &self.state[**index];
            let own = uses.read.contains(&(**index, state.last_writer));
            let has_read = points != TimePoints::One;
            let others = state.pending_reads[state.last_writer] - u32::from(own && !has_read);
            let is_written = state.writing.is_some_and(|writer| writer != member);
            (point == points.writing(member) && others > 0)
                || (point == points.reading(member) && is_written)
        };
        uses.written.iter().find(blocks).copied()
    }

    fn place_point(&mut self, point: u32) {
        let points = self.subproblem.constraints.points;
        let member = points.transaction(point);
        let uses = std::mem::take(&mut self.uses[member as usize]);
        let is_exclusive = points == (TimePoints::Two { is_exclusive: true });
        if point == points.reading(member) {
            for (index, last_writer) in &uses.read {
                let state = &mut self.state[*index];
                state.pending_reads[*last_writer] -= 1;
                let waiting = std::mem::take(&mut state.waiting);
                self.mark_ready(waiting);
            }
            for index in uses.written.iter().filter(|_| is_exclusive) {
                self.state[*index].writing = Some(member);
            }
        }
        if point == points.writing(member) {
            for index in &uses.written {
                let writers = &self.subproblem.objects[*index].writers;
                let state = &mut self.state[*index];
                state.last_writer = writers.binary_search(&member).map_or(0, |at| at + 1);
                state.writing = None;
                let waiting = std::mem::take(&mut state.waiting);
                self.mark_ready(waiting);
            }
        }
        self.uses[member as usize] = uses;
    }
}
