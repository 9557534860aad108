//! Replays the history of a stack with given choices for its pops. The replay can be rewound to a checkpoint.

use super::problem::{EMPTY, OpId, Problem, called_by};
use crate::linearizability::heuristics::{mix, pair};

/// Number of events between checkpoints.
pub(super) const CHECKPOINT_INTERVAL: usize = 8;

/// The sentinel index below the bottom element.
const BOTTOM: u32 = u32::MAX;

/// A wildcard that matches every value.
const ANY_VALUE: u32 = u32::MAX;

/// The decisions that the local search can vary for a pop.
#[derive(Clone, Copy, Default)]
pub(super) struct Choice {
    /// The pop does not take effect before this time.
    pub wait_until: u32,
    /// Number of eligible pushes that the pop skips.
    pub skip: u8,
    pub rescue: Option<Rescue>,
}

/// How a pop that cannot get its value may use indeterminate operations.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Rescue {
    /// An optional push supplies the value.
    Push,
    /// Optional pops remove what is above the value.
    Pops,
}

/// A completed push that has not been popped yet. It took effect between `earliest` and `latest`.
#[derive(Clone, Copy)]
pub(super) struct Element {
    pub push: OpId,
    pub value: u32,
    pub earliest: u32,
    pub latest: u32,
    /// The next element in descending order of `latest`, as an index into [`Sweep::elements`].
    below: u32,
    /// A hash of this element and all below it.
    hash: u64,
}

/// A pop that could not get its value by its deadline.
#[derive(Clone)]
pub(super) struct Violation {
    pub pop: OpId,
    /// The elements from the top down to the first one with the pop's value, and one more.
    pub elements: Vec<Element>,
    /// Number of elements that blocked the pop, at least 1.
    pub cost: u32,
    /// Number of optional operations that were left for each kind of rescue.
    pub spare: [(Rescue, u32); 2],
}

/// Where a pop gets its value.
#[derive(Clone, Copy)]
enum Source {
    /// The element at this depth.
    Element(usize),
    /// A push that is still open.
    Open(OpId),
    /// An indeterminate push.
    Optional,
    /// The first element with the value, or the bottom of the stack, once optional pops have removed what is above.
    Uncovered,
}

/// A decision about when an operation took effect. `at` is its index among all operations of the stack.
#[derive(Clone, Copy)]
enum Decision {
    /// The operation takes effect just after this time.
    Now { at: u32, time: u32 },
    /// The push took effect just before this time, and before those that were decided earlier for the same time.
    Pushed { at: u32, time: u32 },
    /// An optional push of this value is used up.
    Used { value: u32 },
}

#[derive(Clone, Copy)]
pub(super) struct Checkpoint {
    pub hash: u64,
    top: u32,
    used_pops: u32,
    /// The lengths of the sweep's lists.
    elements: u32,
    decisions: u32,
    violations: u32,
    saved_open: u32,
}

pub(super) struct Sweep<'p> {
    pub problem: &'p Problem,
    pub choices: Vec<Choice>,
    /// The next event.
    pub time: u32,
    pub violations: Vec<Violation>,
    pub checkpoints: Vec<Checkpoint>,
    /// The operations that have been called but have not taken effect, each with the earliest time at which it can.
    open: Vec<(OpId, u32)>,
    /// Elements are immutable, so that a checkpoint only has to save the index of the top one.
    elements: Vec<Element>,
    top: u32,
    decisions: Vec<Decision>,
    used_pops: u32,
    /// Number of optional pushes used, indexed by value.
    used_pushes: Vec<u32>,
    saved_open: Vec<(OpId, u32)>,
    /// Scratch space for the elements above one that is taken.
    above: Vec<Element>,
}

impl<'p> Sweep<'p> {
    pub fn new(problem: &'p Problem) -> Self {
        let mut sweep = Self {
            problem,
            choices: vec![Choice::default(); problem.operations.len()],
            time: 0,
            violations: Vec::new(),
            checkpoints: Vec::new(),
            open: Vec::new(),
            elements: Vec::new(),
            top: BOTTOM,
            decisions: Vec::with_capacity(problem.operations.len()),
            used_pops: 0,
            used_pushes: vec![0; problem.uses.len()],
            saved_open: Vec::new(),
            above: Vec::new(),
        };
        sweep.save();
        sweep
    }

    /// Processes the next event. A pop that is stuck at its deadline is recorded as a violation and forced through.
    pub fn step(&mut self) {
        let id = self.problem.events[self.time as usize];
        let operation = self.problem.get(id);
        let position = self.open.iter().position(|(open, _)| *open == id);
        match position {
            None if operation.call == self.time => {
                self.open.push((id, self.time));
                if !operation.is_push {
                    self.take_pops(operation.value);
                }
            }
            None => {}
            Some(position) if operation.is_push => {
                self.complete_push(position);
                self.take_pops(operation.value);
            }
            Some(_) => {
                self.take_pops(operation.value);
                if self.open.iter().any(|(open, _)| *open == id) {
                    self.force(id);
                    self.take_pops(ANY_VALUE);
                }
            }
        }
        self.time += 1;
        if (self.time as usize).is_multiple_of(CHECKPOINT_INTERVAL) {
            self.save();
        }
    }

    pub fn cost(&self) -> u32 {
        self.violations.iter().map(|violation| violation.cost).sum()
    }

    pub fn concurrency(&self) -> u32 {
        self.open.len() as u32
    }

    /// Returns how many optional operations are left for this kind of rescue of a pop of `value`.
    fn spare(&self, rescue: Rescue, value: u32) -> u32 {
        match rescue {
            Rescue::Pops => called_by(&self.problem.optional_pops, self.time) - self.used_pops,
            Rescue::Push => self
                .problem
                .optional_pushes
                .get(&value)
                .map_or(0, |pushes| {
                    called_by(pushes, self.time) - self.used_pushes[value as usize]
                }),
        }
    }

    /// Turns an open push into an element, at its deadline.
    fn complete_push(&mut self, position: usize) {
        let (push, earliest) = self.open.remove(position);
        self.put(Element {
            push,
            value: self.problem.get(push).value,
            earliest,
            latest: self.time,
            below: BOTTOM,
            hash: 0,
        });
    }

    fn put(&mut self, element: Element) {
        let hash = mix(self.stack_hash() ^ pair(element.push, element.latest));
        let below = std::mem::replace(&mut self.top, self.elements.len() as u32);
        self.elements.push(Element {
            below,
            hash: hash ^ u64::from(element.earliest),
            ..element
        });
    }

    fn stack_hash(&self) -> u64 {
        self.stack().next().map_or(0, |top| top.hash)
    }

    /// Iterates over the elements in descending order of `latest`.
    fn stack(&self) -> impl Iterator<Item = &Element> + Clone {
        let get = |at: u32| self.elements.get(at as usize);
        std::iter::successors(get(self.top), move |element| get(element.below))
    }

    /// Applies open pops until none can proceed, most urgent first. The first must be a pop of `value`, unless it was
    /// waiting for something other than an element.
    fn take_pops(&mut self, mut value: u32) {
        let has_optional =
            !self.problem.optional_pops.is_empty() || !self.problem.optional_pushes.is_empty();
        loop {
            let mut best: Option<(u32, OpId, Source)> = None;
            for &(id, _) in &self.open {
                let pop = self.problem.get(id);
                if pop.is_push || best.is_some_and(|(deadline, ..)| deadline < pop.deadline) {
                    continue;
                }
                let wait_until = self.choices[id as usize].wait_until;
                let may_be_ready =
                    value == ANY_VALUE || value == pop.value || wait_until > 0 || has_optional;
                if may_be_ready
                    && wait_until <= self.time
                    && let Some(source) = self.source(id)
                {
                    best = Some((pop.deadline, id, source));
                }
            }
            let Some((_, id, source)) = best else { return };
            self.take(id, source);
            value = ANY_VALUE;
        }
    }

    /// Returns where a pop can get its value now.
    fn source(&self, id: OpId) -> Option<Source> {
        let (pop, choice) = (self.problem.get(id), self.choices[id as usize]);
        // An element may be on top unless another was definitely pushed later.
        let mut floor = 0;
        let tops = self.stack().take_while(|element| {
            let is_uncovered = element.latest > floor;
            floor = floor.max(element.earliest);
            is_uncovered
        });
        let tops = tops.enumerate().filter(|(_, top)| top.value == pop.value);
        // Matching an open push affects no other operation, so wait until the deadline in case a better source appears.
        let is_due = pop.deadline == self.time;
        let first_push_after = |deadline: u32| {
            let open = self.open.iter().map(|(id, _)| (self.problem.get(*id), *id));
            let pushes = open.filter(|(push, _)| push.is_push && push.value == pop.value);
            let deadlines = pushes.map(|(push, id)| (push.deadline, id));
            deadlines.filter(|(other, _)| *other > deadline).min()
        };
        let first = is_due.then(|| first_push_after(0)).flatten();
        let pushes = std::iter::successors(first, |(deadline, _)| first_push_after(*deadline));
        let sources = tops.map(|(depth, _)| Source::Element(depth));
        let sources = sources.chain(pushes.map(|(_, push)| Source::Open(push)));
        let source = sources.take(usize::from(choice.skip) + 1).last();
        source.or_else(|| self.last_resort(pop.value, choice.rescue, is_due))
    }

    /// Returns a source for a pop that matches no available successful push: an empty stack, an optional push, or an
    /// element that optional pops uncover.
    fn last_resort(&self, value: u32, rescue: Option<Rescue>, is_due: bool) -> Option<Source> {
        if value == EMPTY && self.top == BOTTOM {
            return Some(Source::Uncovered);
        }
        let uses = &self.problem.uses;
        let may_push = rescue == Some(Rescue::Push) || uses[value as usize].pushes == 0;
        if is_due && may_push && self.spare(Rescue::Push, value) > 0 {
            return Some(Source::Optional);
        }
        let may_remove = |element: &Element| {
            rescue == Some(Rescue::Pops)
                || uses[element.value as usize].last_pop_deadline < self.time
        };
        self.can_uncover(value, may_remove)
            .then_some(Source::Uncovered)
    }

    /// Returns whether optional pops can remove all elements that must be above the first with this value.
    fn can_uncover(&self, value: u32, may_remove: impl Fn(&Element) -> bool) -> bool {
        let spare = &self.problem.optional_pops[self.used_pops as usize..];
        let has_spare = |count: usize| {
            spare
                .get(count - 1)
                .is_some_and(|(from, _)| *from <= self.time)
        };
        if !has_spare(1) {
            return false;
        }
        let mut floor = None;
        for element in self.stack().take_while(|element| element.value != value) {
            if Some(element.latest) <= floor {
                return false;
            }
            if !may_remove(element) {
                floor = floor.max(Some(element.earliest));
            }
        }
        let Some(latest) = self.latest_push_time(value) else {
            return false;
        };
        floor < Some(latest) && has_spare(self.blockers(value, latest).count().max(1))
    }

    /// Returns the `latest` of the first element with this value, or 0 for the bottom of the stack.
    fn latest_push_time(&self, value: u32) -> Option<u32> {
        if value == EMPTY {
            return Some(0);
        }
        Some(self.stack().find(|element| element.value == value)?.latest)
    }

    /// Iterates over the depths of the elements that must be above the first with this value.
    fn blockers(&self, value: u32, latest: u32) -> impl Iterator<Item = usize> {
        let above = self
            .stack()
            .take_while(move |element| element.value != value);
        let blockers = above
            .enumerate()
            .filter(move |(_, element)| element.earliest >= latest);
        blockers.map(|(depth, _)| depth)
    }

    fn take(&mut self, id: OpId, source: Source) {
        let pop = self.problem.get(id);
        match source {
            Source::Element(depth) => self.remove(depth),
            Source::Open(push) => {
                self.open.retain(|(open, _)| *open != push);
                self.decide_now(self.problem.get(push).at);
            }
            Source::Optional => {
                let used = &mut self.used_pushes[pop.value as usize];
                let (_, at) = self.problem.optional_pushes[&pop.value][*used as usize];
                *used += 1;
                self.decisions.push(Decision::Used { value: pop.value });
                self.decide_now(at);
            }
            Source::Uncovered => self.uncover_and_remove(pop.value),
        }
        self.open.retain(|(open, _)| *open != id);
        self.decide_now(pop.at);
    }

    fn uncover_and_remove(&mut self, value: u32) {
        let latest = self.latest_push_time(value).unwrap_or(0);
        loop {
            let Some(depth) = self.blockers(value, latest).next() else {
                break;
            };
            self.remove(depth);
            let (_, at) = self.problem.optional_pops[self.used_pops as usize];
            self.used_pops += 1;
            self.decide_now(at);
        }
        let depth = self.stack().position(|element| element.value == value);
        match depth {
            Some(depth) => self.remove(depth),
            None => self.delay_open_pushes(0),
        }
    }

    /// Records a violation, and takes the pop's value from under the other elements without moving them.
    fn force(&mut self, pop: OpId) {
        let value = self.problem.get(pop).value;
        let depth = self.stack().position(|element| element.value == value);
        let blockers = self
            .latest_push_time(value)
            .map(|latest| self.blockers(value, latest).count());
        let element_count = depth.or(blockers).unwrap_or(0) + 2;
        self.violations.push(Violation {
            pop,
            elements: self.stack().take(element_count).copied().collect(),
            cost: blockers.unwrap_or(1).max(1) as u32,
            spare: [Rescue::Push, Rescue::Pops].map(|rescue| (rescue, self.spare(rescue, value))),
        });
        if let Some(depth) = depth {
            self.unlink(depth, |_, latest| latest);
        }
        self.open.retain(|(open, _)| *open != pop);
    }

    /// Removes an element that may be the top one. No other push can fall between its push and now.
    fn remove(&mut self, depth: usize) {
        let removed = self.unlink(depth, |removed, _| removed.latest);
        self.delay_open_pushes(removed.latest);
        self.decisions.push(Decision::Pushed {
            at: self.problem.get(removed.push).at,
            time: removed.latest,
        });
    }

    /// Unlinks an element. `latest` computes the new `latest` of each element above it, from the removed element and
    /// the old value.
    fn unlink(&mut self, depth: usize, latest: impl Fn(&Element, u32) -> u32) -> Element {
        for _ in 0..depth {
            let element = self.elements[self.top as usize];
            self.above.push(element);
            self.top = element.below;
        }
        let removed = self.elements[self.top as usize];
        self.top = removed.below;
        while let Some(mut element) = self.above.pop() {
            element.latest = latest(&removed, element.latest);
            self.put(element);
        }
        removed
    }

    /// Makes the open pushes that cannot have taken effect before `time` wait until now.
    fn delay_open_pushes(&mut self, time: u32) {
        for (id, earliest) in &mut self.open {
            if *earliest >= time && self.problem.get(*id).is_push {
                *earliest = self.time;
            }
        }
    }

    fn decide_now(&mut self, at: u32) {
        let time = self.time;
        self.decisions.push(Decision::Now { at, time });
    }

    fn save(&mut self) {
        let open = self
            .open
            .iter()
            .map(|(id, earliest)| mix(pair(*id, *earliest)));
        let counts = pair(self.cost(), self.decisions.len() as u32);
        self.checkpoints.push(Checkpoint {
            hash: open.fold(self.stack_hash() ^ counts, |all, entry_hash| {
                all ^ entry_hash
            }),
            top: self.top,
            used_pops: self.used_pops,
            elements: self.elements.len() as u32,
            decisions: self.decisions.len() as u32,
            violations: self.violations.len() as u32,
            saved_open: self.saved_open.len() as u32,
        });
        self.saved_open.extend(&self.open);
    }

    /// Rewinds to the last checkpoint at or before `time`.
    pub fn rewind(&mut self, time: u32) {
        let number = time.min(self.time) as usize / CHECKPOINT_INTERVAL;
        let checkpoint = self.checkpoints[number];
        if let Some(next) = self.checkpoints.get(number + 1) {
            self.saved_open.truncate(next.saved_open as usize);
        }
        self.checkpoints.truncate(number + 1);
        self.time = (number * CHECKPOINT_INTERVAL) as u32;
        self.top = checkpoint.top;
        self.used_pops = checkpoint.used_pops;
        self.elements.truncate(checkpoint.elements as usize);
        self.violations.truncate(checkpoint.violations as usize);
        self.open.clear();
        self.open
            .extend(&self.saved_open[checkpoint.saved_open as usize..]);
        for decision in self.decisions.drain(checkpoint.decisions as usize..) {
            if let Decision::Used { value } = decision {
                self.used_pushes[value as usize] -= 1;
            }
        }
    }

    /// Returns the linearization, as indices into all operations of the stack.
    pub fn order(&self) -> Vec<usize> {
        let remaining = self.stack().map(|element| Decision::Pushed {
            at: self.problem.get(element.push).at,
            time: element.latest,
        });
        let decisions = self.decisions.iter().copied().chain(remaining);
        let mut order: Vec<(u32, i64, u32)> = (1..)
            .zip(decisions)
            .filter_map(|(number, decision)| match decision {
                Decision::Now { at, time } => Some((time, number, at)),
                Decision::Pushed { at, time } => Some((time, -number, at)),
                Decision::Used { .. } => None,
            })
            .collect();
        order.sort_unstable();
        order.into_iter().map(|(.., at)| at as usize).collect()
    }
}
