//! The state of the online check for one object.

use crate::history::Operation;
use crate::linearizability::breadth::Breadth;
use crate::linearizability::entries::{Entries, NO_DEADLINE, Segment, Values};
use crate::linearizability::explain::{EMPTY_STRING_HINT, observed_empty_string};
use crate::linearizability::moves::{Configuration, Moves};
use crate::linearizability::prefixes::Strings;
use crate::linearizability::schedule::Schedule;
use crate::linearizability::search::{Limit, Limiter, Limits};
use crate::linearizability::slots::{Mask, Slots, Span};
use crate::linearizability::states::{States, Transitions};
use crate::model::Model;
use crate::verdict::{Budget, Verdict};
use crate::{Event, Op, Phase, UnknownReason, Value};
use std::collections::{HashMap, VecDeque};
use std::mem::take;
use std::time::Instant;

/// Maximum number of configurations to keep that differ only in which indeterminate operations took effect. Their
/// number could otherwise double with each such operation. If any kept configuration survives, the result is exact. If
/// none does, the verdict is unknown, because a discarded one might have survived.
const MAX_ALTERNATIVES: usize = 8;

/// An operation that is still needed for the check. Times are event counts since the start of the check.
#[derive(Clone, Debug)]
pub struct BufferedOp {
    invoked_at: u64,
    invocation: Event,
    completion: Option<(u64, Event)>,
}

/// A configuration saved between two segments of the history.
#[derive(Clone, Debug)]
struct SavedConfiguration<M> {
    state: M,
    /// The invocation times of the carried operations that are linearized in this configuration, sorted.
    done: Vec<u64>,
}

/// The possible configurations of one object, and its unchecked operations.
pub struct Stream<M> {
    /// The configurations that are possible at time `checked_until`.
    frontier: Vec<SavedConfiguration<M>>,
    checked_until: u64,
    /// The operations carried over to the next segment: those that were open at `checked_until` and are not
    /// linearized in every configuration, and indeterminate ones that are linearized in only some.
    carried: Vec<BufferedOp>,
    /// For single-value objects, the indeterminate operations that have not taken effect, keyed by the value that they
    /// install. They matter only once that value is observed.
    parked: HashMap<Value, Vec<BufferedOp>>,
    parked_count: usize,
    /// The operations invoked at `checked_until` or later.
    unchecked: VecDeque<BufferedOp>,
    completed: usize,
    /// Whether any configuration was discarded because of [`MAX_ALTERNATIVES`].
    discarded: bool,
    abandoned: Option<(UnknownReason, String)>,
}

pub enum Advance {
    Done,
    /// The operation cannot be linearized by its completion.
    Refuted(Culprit),
}

pub struct Culprit(Box<BufferedOp>);

impl BufferedOp {
    /// Approximate size of a buffered operation. Events are small unless they contain strings or lists.
    pub const BYTES: usize = size_of::<Self>() + 64;

    fn invoked_at(&self) -> u64 {
        self.invoked_at
    }

    pub fn new(invocation: &Event, invoked_at: u64) -> Self {
        Self {
            invoked_at,
            invocation: invocation.clone(),
            completion: None,
        }
    }

    /// Returns the operation with its times relative to a segment that starts at `from`.
    pub fn operation(&self, from: u64) -> Operation<'_> {
        let within = |at: u64| at.checked_sub(from).map_or(0, |at| at as usize + 1);
        Operation {
            invocation: &self.invocation,
            completion: self.completion.as_ref().map(|(_, event)| event),
            invoked_at: within(self.invoked_at),
            completed_at: self.completion.as_ref().map(|(at, _)| within(*at)),
        }
    }

    pub fn succeeded_at(&self) -> Option<u64> {
        let (at, _) = self.completion.as_ref()?;
        self.is_ok().then_some(*at)
    }

    fn is_ok(&self) -> bool {
        matches!(&self.completion, Some((_, event)) if matches!(event.phase, Phase::Ok(_)))
    }

    /// Returns whether the operation can be ignored, because it failed or is an indeterminate read.
    fn is_ignorable(&self) -> bool {
        match self.completion.as_ref().map(|(_, event)| &event.phase) {
            Some(Phase::Ok(_)) => false,
            Some(Phase::Fail(_)) => true,
            _ => self.invocation.op.is_read_only(),
        }
    }
}

impl Culprit {
    /// Returns the verdict. `starts_nil` is whether the object's initial state is nil.
    pub fn verdict(&self, key: &str, starts_nil: bool) -> Verdict {
        let BufferedOp {
            invocation,
            completion,
            ..
        } = &*self.0;
        let completed = completion.as_ref().map(|(_, event)| event.index);
        let hint = if starts_nil && observed_empty_string(&self.0.operation(0)) {
            EMPTY_STRING_HINT
        } else {
            ""
        };
        Verdict::invalid(format!(
            "{key} is not linearizable: the {} of process {} (index {} to {}) is not allowed by any order of the preceding operations{hint}",
            invocation.op.name(),
            invocation.process,
            invocation.index,
            completed.map_or("the end".to_owned(), |index| index.to_string()),
        ))
        .with_operations(vec![invocation.index])
    }
}

impl<M: Model> Stream<M> {
    pub fn new(initial: M) -> Self {
        Self {
            frontier: vec![SavedConfiguration {
                state: initial,
                done: Vec::new(),
            }],
            checked_until: 0,
            carried: Vec::new(),
            parked: HashMap::new(),
            parked_count: 0,
            unchecked: VecDeque::new(),
            completed: 0,
            discarded: false,
            abandoned: None,
        }
    }

    pub fn invoke(&mut self, operation: BufferedOp) {
        if self.abandoned.is_none() {
            self.unchecked.push_back(operation);
        }
    }

    /// Records the completion of the operation invoked at `invoked_at`. Returns false if the event does not match it.
    pub fn complete(&mut self, invoked_at: u64, event: &Event, at: u64) -> bool {
        // Search from the back, since it is usually a recent operation.
        let mut unchecked = self.unchecked.iter();
        let Some(found_at) = unchecked.rposition(|buffered| buffered.invoked_at == invoked_at)
        else {
            // An abandoned stream has dropped its operations.
            return self.abandoned.is_some();
        };
        let buffered = &mut self.unchecked[found_at];
        if buffered.invocation.op != event.op {
            return false;
        }
        buffered.completion = Some((at, event.clone()));
        self.completed += 1;
        true
    }

    /// Returns the number of operations completed since the last attempt to advance.
    pub fn completed(&self) -> usize {
        self.completed
    }

    pub fn buffered(&self) -> usize {
        self.carried.len() + self.parked_count + self.unchecked.len()
    }

    /// Returns the reason why checking this object was abandoned, if it was.
    pub fn abandoned(&self) -> Option<&(UnknownReason, String)> {
        self.abandoned.as_ref()
    }

    /// Advances the check to the invocation of the oldest pending operation, or to the end if `last` is set. `retire` gets the
    /// operations that it no longer needs.
    pub fn advance(
        &mut self,
        now: u64,
        last: bool,
        budget: Budget,
        configurations: &mut u64,
        retire: &mut dyn FnMut(BufferedOp),
    ) -> Advance {
        self.completed = 0;
        let mut known = self
            .unchecked
            .iter()
            .position(|buffered| buffered.completion.is_none() && !last)
            .unwrap_or(self.unchecked.len());
        let observed_later = self.hold_back_observers(&mut known, last);
        if self.abandoned.is_some() || (known == 0 && !last) {
            return Advance::Done;
        }
        let until = match self.unchecked.get(known) {
            Some(buffered) => buffered.invoked_at,
            None => now + 1,
        };
        let mut segment = take(&mut self.carried);
        segment.extend(
            self.unchecked
                .drain(..known)
                .filter(|buffered| !buffered.is_ignorable()),
        );
        // Release the buffer, since the object may never be used again.
        if known < super::SEGMENT_LEN / 2 {
            self.unchecked.shrink_to_fit();
        }
        self.unpark(&mut segment);
        segment.sort_unstable_by_key(BufferedOp::invoked_at);
        let outcome =
            match self.search_segment(&segment, until, observed_later, budget, configurations) {
                Ok(outcome) => outcome,
                Err(Limit::Memory) => {
                    return self.abandon(UnknownReason::MemoryLimit, "memory ran out", &segment);
                }
                Err(_) => return self.abandon(UnknownReason::TimeLimit, "time ran out", &segment),
            };
        match outcome {
            SegmentOutcome::Refuted(culprit) => {
                let culprit = Culprit(Box::new(segment[culprit].clone()));
                self.carried = segment;
                Advance::Refuted(culprit)
            }
            SegmentOutcome::Inconclusive => self.abandon(
                UnknownReason::WorkLimit,
                "there are too many combinations of indeterminate writes",
                &segment,
            ),
            SegmentOutcome::To(frontier, discarded) => {
                self.frontier = frontier;
                self.discarded |= discarded;
                self.checked_until = until;
                self.carry_over(segment, retire);
                Advance::Done
            }
        }
    }

    /// Ends the next segment of a string with indeterminate operations before its last successful read or write, and returns what
    /// may be observed up to there. [`Strings`] needs that. `known` is the number of unchecked operations that the segment may have.
    fn hold_back_observers(&self, known: &mut usize, last: bool) -> Option<Vec<Value>> {
        let candidates = || self.carried.iter().chain(self.unchecked.range(..*known));
        let is_concat = |buffered: &BufferedOp| matches!(buffered.invocation.op, Op::Concat { .. });
        if !M::CONCATENATES || !candidates().any(is_concat) {
            return None;
        }
        if self.parked_count == 0
            && candidates().all(|buffered| buffered.is_ok() || buffered.is_ignorable())
        {
            return None;
        }
        // A mismatch does not say what it observed, so any string may be wanted.
        let is_mismatch =
            |buffered: &BufferedOp| matches!(buffered.invocation.op, Op::CasMismatch { .. });
        if candidates().any(is_mismatch) {
            return None;
        }
        if last {
            return Some(Vec::new());
        }
        let all_known = *known;
        let first_pending = self
            .unchecked
            .get(all_known)
            .map_or(u64::MAX, BufferedOp::invoked_at);
        let is_horizon = |buffered: &BufferedOp| {
            !is_concat(buffered) && buffered.succeeded_at().is_some_and(|at| at < first_pending)
        };
        *known = self
            .unchecked
            .range(..all_known)
            .rposition(is_horizon)
            .unwrap_or(0);
        let held_back = self
            .unchecked
            .range(*known..all_known)
            .map(|buffered| buffered.operation(0));
        Some(
            held_back
                .filter_map(|operation| M::footprint(operation.op(), operation.ret())?.observes)
                .collect(),
        )
    }

    /// Returns the operations that it still holds.
    pub fn operations(&self) -> impl Iterator<Item = &BufferedOp> {
        self.carried
            .iter()
            .chain(self.parked.values().flatten())
            .chain(&self.unchecked)
    }

    fn abandon(&mut self, reason: UnknownReason, why: &str, segment: &[BufferedOp]) -> Advance {
        let from = segment
            .first()
            .map_or(0, |buffered| buffered.invocation.index);
        self.abandoned = Some((
            reason,
            format!("{why} in the operations starting at index {from}"),
        ));
        self.frontier = Vec::new();
        self.unchecked = VecDeque::new();
        self.parked = HashMap::new();
        self.parked_count = 0;
        Advance::Done
    }

    /// Adds the parked operations whose values the segment may observe, directly or through other parked operations. If
    /// any operation has no footprint, all of them are added.
    fn unpark(&mut self, segment: &mut Vec<BufferedOp>) {
        let mut at = 0;
        while at < segment.len() && self.parked_count > 0 {
            let buffered = &segment[at];
            let event = buffered.completion.as_ref().map(|(_, event)| event);
            let ret = match event.map(|event| &event.phase) {
                Some(Phase::Ok(ret)) => Some(ret),
                _ => None,
            };
            let found = match M::footprint(&buffered.invocation.op, ret) {
                None => self
                    .parked
                    .drain()
                    .flat_map(|(_, buffered)| buffered)
                    .collect(),
                Some(footprint) => footprint
                    .observes
                    .and_then(|value| self.parked.remove(&value))
                    .unwrap_or_default(),
            };
            self.parked_count -= found.len();
            segment.extend(found);
            at += 1;
        }
    }

    /// Keeps the operations that later segments still need, and retires the rest.
    fn carry_over(&mut self, segment: Vec<BufferedOp>, retire: &mut dyn FnMut(BufferedOp)) {
        let mut settled: Vec<u64> = Vec::with_capacity(segment.len());
        for buffered in segment {
            let done = |saved: &SavedConfiguration<M>| {
                saved.done.binary_search(&buffered.invoked_at).is_ok()
            };
            let is_completed = buffered.is_ok()
                && buffered
                    .completion
                    .as_ref()
                    .is_some_and(|(at, _)| *at < self.checked_until);
            if is_completed || self.frontier.iter().all(done) {
                settled.push(buffered.invoked_at);
                retire(buffered);
                continue;
            }
            if !buffered.is_ok() && !self.frontier.iter().any(done) {
                let footprint = M::footprint(&buffered.invocation.op, None);
                if let Some(value) = footprint.and_then(|footprint| footprint.installs) {
                    self.parked.entry(value).or_default().push(buffered);
                    self.parked_count += 1;
                    continue;
                }
            }
            self.carried.push(buffered);
        }
        for saved in &mut self.frontier {
            saved
                .done
                .retain(|invoked_at| settled.binary_search(invoked_at).is_err());
        }
    }

    /// Searches a segment through all deadlines before time `until`.
    fn search_segment(
        &self,
        segment: &[BufferedOp],
        until: u64,
        observed_later: Option<Vec<Value>>,
        budget: Budget,
        configurations: &mut u64,
    ) -> Result<SegmentOutcome<M>, Limit> {
        let operations: Vec<Operation<'_>> = segment
            .iter()
            .map(|buffered| buffered.operation(self.checked_until))
            .collect();
        let states: Vec<M> = self
            .frontier
            .iter()
            .map(|saved| saved.state.clone())
            .collect();
        let mut prepared = Entries::prepare_segment(&operations, &states);
        if let (Some(observed), None) = (observed_later, &prepared.entries.schedule.values) {
            prepared.entries.schedule.strings =
                Strings::new(&states, &prepared.entries.classes, observed);
        }
        let schedule = &prepared.entries.schedule;
        let search = match schedule.width.max(schedule.optional_width) {
            0..=64 => search_from::<Mask<1>>,
            65..=256 => search_from::<Mask<4>>,
            _ => search_from::<Span>,
        };
        let limits = Limits {
            deadline: budget.deadline(Instant::now()),
            memory: budget.memory,
            configurations: u64::MAX,
            tried: 0,
        };
        let mut limiter = Limiter::new(limits, prepared.entries.memory());
        let until = until.saturating_sub(self.checked_until) + 1;
        let mut numbered = States::new(&prepared.entries.classes);
        let mut frontier = Vec::new();
        for (at, saved) in self.frontier.iter().enumerate() {
            let state = match schedule.values {
                Some(_) => prepared.values[at],
                None => numbered.number(saved.state.clone()),
            };
            frontier.push((state, saved.done.as_slice()));
        }
        let outcome = search(
            &frontier,
            segment,
            schedule,
            &mut numbered,
            until,
            &mut limiter,
        );
        *configurations += limiter.configurations();
        let (reached, discarded) = match outcome? {
            SegmentOutcome::To(reached, discarded) => (reached, discarded),
            SegmentOutcome::Refuted(culprit) if !self.discarded => {
                return Ok(SegmentOutcome::Refuted(culprit));
            }
            _ => return Ok(SegmentOutcome::Inconclusive),
        };
        let states: Vec<M> = match &schedule.values {
            Some(values) => reconstruct_states(&states, &prepared, values, &reached),
            None => reached
                .iter()
                .map(|saved| numbered.get(saved.state).clone())
                .collect(),
        };
        let frontier = (reached.into_iter().zip(states))
            .map(|(SavedConfiguration { done, .. }, state)| SavedConfiguration { state, done });
        Ok(SegmentOutcome::To(frontier.collect(), discarded))
    }
}

/// Searches a segment from the configurations of `frontier`. It sees states only as numbers, so all models share its code.
fn search_from<S: Slots>(
    frontier: &[(u32, &[u64])],
    segment: &[BufferedOp],
    schedule: &Schedule,
    states: &mut dyn Transitions,
    until: u64,
    limiter: &mut Limiter,
) -> Result<SegmentOutcome<u32>, Limit> {
    // Every operation of the segment is an entry, since the ignorable ones were filtered out.
    debug_assert_eq!(segment.len(), schedule.items.len());
    let roots = frontier.iter().map(|(state, done)| {
        let mut root = Configuration::<S>::first(*state);
        for invoked_at in *done {
            let entry = segment.partition_point(|buffered| buffered.invoked_at < *invoked_at);
            let item = &schedule.items[entry];
            match item.deadline {
                NO_DEADLINE => root.used.insert(item.slot),
                _ => root.done.insert(item.slot),
            }
        }
        root
    });
    let roots: Vec<Configuration<S>> = roots.collect();
    let end = schedule
        .order
        .partition_point(|entry| u64::from(schedule.item(*entry).deadline) < until)
        as u32;
    let mut moves = Moves::new(schedule, states, false);
    let mut breadth = Breadth::new(&mut moves, roots, false, MAX_ALTERNATIVES, limiter);
    if !breadth.advance(end)? {
        if breadth.discarded() {
            return Ok(SegmentOutcome::Inconclusive);
        }
        let culprit = schedule.order[breadth.reached() as usize];
        return Ok(SegmentOutcome::Refuted(culprit as usize));
    }
    let discarded = breadth.discarded();
    let reached = breadth
        .into_configurations()
        .into_iter()
        .map(|configuration| {
            let mut done: Vec<u64> = Vec::new();
            for (rank, entry) in (end..).zip(&schedule.order[end as usize..]) {
                if rank < configuration.rank
                    || configuration.done.contains(schedule.item(*entry).slot)
                {
                    done.push(segment[*entry as usize].invoked_at);
                }
            }
            for (slot, entry) in (0..).zip(&schedule.optional) {
                if configuration.used.contains(slot) {
                    done.push(segment[*entry as usize].invoked_at);
                }
            }
            done.sort_unstable();
            SavedConfiguration {
                state: configuration.state,
                done,
            }
        });
    Ok(SegmentOutcome::To(reached.collect(), discarded))
}

/// Reconstructs the model state of each configuration of a single-value object, from the previous states and the
/// operations of the segment.
fn reconstruct_states<M: Model>(
    before: &[M],
    prepared: &Segment<'_, M>,
    values: &Values,
    configurations: &[SavedConfiguration<u32>],
) -> Vec<M> {
    let mut known: Vec<Option<M>> = vec![None; values.count as usize];
    for (state, number) in before.iter().zip(&prepared.values) {
        known[*number as usize] = Some(state.clone());
    }
    let is_known = |known: &[Option<M>]| {
        configurations
            .iter()
            .all(|configuration| known[configuration.state as usize].is_some())
    };
    while !is_known(&known) {
        let mut found = false;
        for (class, effect) in prepared.entries.classes.iter().zip(&values.effects) {
            let Some(to) = effect.installs.filter(|to| known[*to as usize].is_none()) else {
                continue;
            };
            let from = match effect.observes {
                Some(value) => known[value as usize].as_ref(),
                None => Some(&prepared.entries.initial),
            };
            known[to as usize] = from.and_then(|from| from.step(class.op, class.ret));
            found |= known[to as usize].is_some();
        }
        assert!(
            found,
            "every reached value is installed from another reached value"
        );
    }
    configurations
        .iter()
        .filter_map(|configuration| known[configuration.state as usize].clone())
        .collect()
}

enum SegmentOutcome<M> {
    /// The configurations after the segment, and whether any were discarded.
    To(Vec<SavedConfiguration<M>>, bool),
    /// No kept configuration survived, but a discarded one might have.
    Inconclusive,
    /// The index of an operation that cannot be linearized by its completion.
    Refuted(usize),
}
