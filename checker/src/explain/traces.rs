//! Dependencies between operations, which keep shrinking from creating new violations.
//!
//! Removing a write while keeping a read of its value creates a trivial violation ("5 was never written") that the
//! original history lacks. An operation therefore *requires* certain others. The rules below guarantee that if a legal
//! order is restricted to a set of operations that includes all of their dependencies, the result is still legal. A
//! subhistory without a legal order thus proves that the whole history has none.
//!
//! - A read or cas requires every write that it may have observed: those invoked before it completed, except those that
//!   were definitely overwritten before it began. If all were overwritten, it requires one of them and the overwriting
//!   operation, so that the explanation shows where the stale value came from.
//! - A cas that found another value than it expected requires every such write, whatever its value.
//! - A read of a list or set requires the adds of its elements, and for a set also the removals of missing elements. A
//!   read of a string requires the writes of its parts, and the deletions that it may begin at. A read of a counter
//!   requires every add invoked before it completed.
//! - An enqueue or push requires every operation that may have removed its element, up to the point where the object
//!   was definitely empty. The operations of [locks](super::locks) mostly come in pairs that require each other.
//!
//! If the model is not [traceable](crate::model::Model::TRACEABLE), an operation requires every update of its object
//! that was invoked before it completed.
//!
//! A history may have millions of operations while a violation involves only a few, so dependencies are computed
//! lazily.

use super::effects::{Dependency, Effect, Objects, observed_effects, produced_effects};
use super::locks;
use super::overwrites::Overwrites;
use crate::history::Operation;
use crate::model::Model;
use crate::{Key, Op};
use std::cell::{Cell, RefCell};
use std::collections::{HashMap, HashSet};
use std::hash::{BuildHasher, RandomState};
use std::rc::Rc;

/// Maximum total number of operations to visit while computing dependencies.
const MAX_WORK: usize = 30_000_000;
/// Maximum number of overwritten writes to consider as the source of a stale value. The latest are used.
const MAX_SOURCES: usize = 16;

/// The dependencies between the operations of a history.
pub struct Traces<'o, 'a> {
    operations: &'o [Operation<'a>],
    objects: Objects<'a>,
    overwrites: Overwrites<'a>,
    locks: locks::Dependencies,
    hasher: RandomState,
    /// The effects of operations with a known outcome, sorted by effect and invocation order.
    ended: Vec<EffectEntry>,
    /// The effects of operations with an unknown outcome, in the same order.
    unknown: Vec<EffectEntry>,
    known: RefCell<HashMap<u32, Rc<Dependencies>>>,
    work: Cell<usize>,
    /// The object of each operation, if the model is not traceable.
    untraceable: Option<Vec<Option<Key>>>,
}

/// An effect and the operation that produced it.
#[derive(Clone, Copy, Debug)]
struct EffectEntry {
    /// The hash of the effect. A collision is harmless: it only adds dependencies.
    effect: u64,
    at: u32,
    /// The latest completion among the producers of this effect, up to and including this one.
    latest_completion: u32,
}

/// The dependencies of one operation.
#[derive(Debug, Default)]
struct Dependencies {
    all: Vec<u32>,
    /// Groups of operations, of which at least one member each is required.
    any_of: Vec<Vec<u32>>,
}

impl<'o, 'a> Traces<'o, 'a> {
    pub fn new(operations: &'o [Operation<'a>]) -> Self {
        let objects = Objects::new(operations);
        let hasher = RandomState::new();
        let (mut ended, mut unknown) = (Vec::new(), Vec::new());
        for (at, operation) in operations.iter().enumerate() {
            let marks = if operation.is_unknown() {
                &mut unknown
            } else {
                &mut ended
            };
            produced_effects(operation, &objects, &mut |effect| {
                marks.push(EffectEntry {
                    effect: hasher.hash_one(effect),
                    at: at as u32,
                    latest_completion: 0,
                });
            });
        }
        for marks in [&mut ended, &mut unknown] {
            marks.sort_unstable_by_key(|mark| (mark.effect, mark.at));
        }
        let mut before: Option<EffectEntry> = None;
        for mark in &mut ended {
            let end = operations[mark.at as usize].completed_at;
            let same = before.filter(|before| before.effect == mark.effect);
            mark.latest_completion = same
                .map_or(0, |before| before.latest_completion)
                .max(end.unwrap_or_default() as u32);
            before = Some(*mark);
        }
        Self {
            overwrites: Overwrites::new(operations, &objects),
            locks: locks::dependencies(operations),
            operations,
            objects,
            hasher,
            ended,
            unknown,
            known: RefCell::default(),
            work: Cell::new(MAX_WORK),
            untraceable: None,
        }
    }

    /// Creates the dependencies for the operations on one object of model `M`.
    pub fn under<M: Model>(operations: &'o [Operation<'a>]) -> Self {
        if M::TRACEABLE {
            Self::new(operations)
        } else {
            Self::untraceable(operations, |_| None)
        }
    }

    pub fn untraceable(
        operations: &'o [Operation<'a>],
        object: impl Fn(&Operation<'a>) -> Option<Key>,
    ) -> Self {
        Self {
            operations,
            untraceable: Some(operations.iter().map(object).collect()),
            ..Self::new(&[])
        }
    }

    /// Returns the updates that may precede an operation, back to the last successful one. That one requires the
    /// earlier ones in turn.
    fn changes_before(&self, at: usize, objects: &[Option<Key>]) -> Vec<u32> {
        let all = self.operations;
        if !all[at].is_ok() {
            return Vec::new();
        }
        let changes = |other: &usize| {
            *other != at
                && objects[*other] == objects[at]
                && !all[*other].op().is_read_only()
                && all[*other].failure().is_none()
        };
        let first = (0..at)
            .rfind(|other| changes(other) && all[*other].is_ok())
            .unwrap_or(0);
        let end = all.partition_point(|other| Some(other.invoked_at) < all[at].completed_at);
        self.spend(end.saturating_sub(first));
        (first..end)
            .filter(changes)
            .map(|other| other as u32)
            .collect()
    }

    /// Returns whether the work limit was reached. If so, a subhistory may contain violations that the original lacks.
    pub fn gave_up(&self) -> bool {
        self.work.get() == 0
    }

    /// Returns the number of operations that can still be visited.
    pub fn left(&self) -> usize {
        self.work.get()
    }

    /// Removes from `retained` every operation with a missing dependency, until none is left.
    pub fn close(&self, retained: &mut [bool]) {
        let members: Vec<u32> = (0..retained.len() as u32)
            .filter(|at| retained[*at as usize])
            .collect();
        let requirements = self.within(&members);
        let mut kept = vec![true; members.len()];
        requirements.close(&mut kept);
        for (at, is_kept) in members.iter().zip(kept) {
            retained[*at as usize] = is_kept;
        }
    }

    /// Returns `members` and their transitive dependencies, sorted. Returns `None` if there are more than `max_len`, or
    /// if the work limit is reached.
    pub fn open(&self, members: &[u32], max_len: usize) -> Option<Vec<u32>> {
        let mut retained: HashSet<u32> = members.iter().copied().collect();
        let mut todo = members.to_vec();
        while let Some(at) = todo.pop() {
            let needs = self.needs(at);
            let groups = needs.any_of.iter();
            let lasts = groups
                .filter(|group| !group.iter().any(|other| retained.contains(other)))
                .filter_map(|group| group.last());
            let required: Vec<u32> = needs.all.iter().chain(lasts).copied().collect();
            todo.extend(required.into_iter().filter(|other| retained.insert(*other)));
            if retained.len() > max_len || self.gave_up() {
                return None;
            }
        }
        let mut closure: Vec<u32> = retained.into_iter().collect();
        closure.sort_unstable();
        Some(closure)
    }

    /// Returns the dependencies among `members`, which must be sorted. A member that requires a non-member can never be
    /// kept.
    pub fn within(&self, members: &[u32]) -> Requirements {
        let position = |other: &u32| members.binary_search(other).ok().map(|at| at as u32);
        let needs = members.iter().map(|at| {
            let needs = self.needs(*at);
            let all: Option<Vec<u32>> = needs.all.iter().map(position).collect();
            let any_of = needs.any_of.iter();
            let any_of = any_of.map(|group| group.iter().filter_map(position).collect());
            all.map(|all| Dependencies {
                all,
                any_of: any_of.collect(),
            })
        });
        Requirements(needs.collect())
    }

    fn needs(&self, at: u32) -> Rc<Dependencies> {
        if let Some(known) = self.known.borrow().get(&at) {
            return Rc::clone(known);
        }
        let operation = &self.operations[at as usize];
        let mut needs = Dependencies::default();
        let mut is_complete =
            observed_effects(operation, &self.objects, &mut |effect, dependency| {
                self.require(at, effect, dependency, &mut needs);
            });
        is_complete &= self.require_sources_of_late_swaps(at, &mut needs);
        needs.all.extend(self.locks.get(&at).into_iter().flatten());
        if let Some(objects) = &self.untraceable {
            needs.all = self.changes_before(at as usize, objects);
        }
        if !is_complete {
            self.work.set(0);
        }
        needs.all.sort_unstable();
        needs.all.dedup();
        let needs = Rc::new(needs);
        self.known.borrow_mut().insert(at, Rc::clone(&needs));
        needs
    }

    /// An indeterminate cas that an operation requires may have taken effect just before that, long after its own timeout. The
    /// operation therefore also requires what the cas may have observed by then. Returns false if that is too much to list.
    fn require_sources_of_late_swaps(&self, at: u32, needs: &mut Dependencies) -> bool {
        let mut followed = HashSet::new();
        let mut is_complete = true;
        let mut next = 0;
        while let Some(required) = needs
            .all
            .get(next)
            .map(|other| &self.operations[*other as usize])
        {
            next += 1;
            if let Op::Cas { key, from, .. } = required.op()
                && required.is_unknown()
                && followed.insert((key, from))
            {
                is_complete &= observed_effects(required, &self.objects, &mut |effect, _| {
                    self.require(at, effect, Dependency::IfPossible, needs);
                });
            }
        }
        is_complete
    }

    fn require(
        &self,
        at: u32,
        effect: Effect<'a>,
        dependency: Dependency,
        needs: &mut Dependencies,
    ) {
        self.spend(1);
        let own = &self.operations[at as usize];
        let hash = self.hasher.hash_one(effect);
        let [ended, unknown] =
            [&self.ended, &self.unknown].map(|marks| marks_of_effect(marks, hash));
        if ended.is_empty() && unknown.is_empty() {
            // An effect without a producer adds no dependency.
            return;
        }
        let producers = Producers {
            traces: self,
            at,
            ended,
            unknown,
        };
        let own_end = own.completed_at.unwrap_or(usize::MAX);
        match dependency {
            Dependency::Consumers => {
                let until = self.overwrites.next_after(own, &effect);
                needs.all.extend(producers.between(own.invoked_at, until));
            }
            Dependency::Possible | Dependency::IfPossible => {
                let since = self.overwrites.last_before(own, &effect);
                let before = needs.all.len();
                needs
                    .all
                    .extend(producers.between(since.unwrap_or(0), own_end));
                if needs.all.len() == before && dependency == Dependency::Possible {
                    let sources = producers.latest(own_end);
                    let [source, ..] = sources[..] else { return };
                    needs.any_of.push(sources);
                    if self.operations[source as usize].failure().is_none() {
                        let overwriter = since.and_then(|begin| self.operation_invoked_at(begin));
                        needs.all.extend(overwriter.filter(|by| *by != at));
                    }
                }
            }
        }
    }

    fn operation_invoked_at(&self, position: usize) -> Option<u32> {
        let by_time = |operation: &Operation<'_>| operation.invoked_at.cmp(&position);
        let found = self.operations.binary_search_by(by_time).ok();
        found.map(|at| at as u32)
    }

    fn spend(&self, work: usize) {
        self.work.set(self.work.get().saturating_sub(work));
    }
}

fn marks_of_effect(marks: &[EffectEntry], effect: u64) -> &[EffectEntry] {
    let first = marks.partition_point(|mark| mark.effect < effect);
    let marks = &marks[first..];
    &marks[..marks.partition_point(|mark| mark.effect == effect)]
}

/// The producers of one effect, as seen by an operation that observes it.
struct Producers<'t, 'o, 'a> {
    traces: &'t Traces<'o, 'a>,
    /// The observing operation, which is excluded from the results.
    at: u32,
    ended: &'t [EffectEntry],
    unknown: &'t [EffectEntry],
}

impl<'a> Producers<'_, '_, 'a> {
    fn operation(&self, mark: &EffectEntry) -> &Operation<'a> {
        &self.traces.operations[mark.at as usize]
    }

    fn happened(&self, mark: &EffectEntry) -> bool {
        mark.at != self.at && self.operation(mark).failure().is_none()
    }

    /// Returns the marks of the operations invoked before position `before`.
    fn invoked_before<'m>(&self, marks: &'m [EffectEntry], before: usize) -> &'m [EffectEntry] {
        &marks[..marks.partition_point(|mark| self.operation(mark).invoked_at < before)]
    }

    /// Returns the producers that may have taken effect between positions `from` and `to`.
    fn between(&self, from: usize, to: usize) -> Vec<u32> {
        let mut found: Vec<u32> = Vec::new();
        let ended = self.invoked_before(self.ended, to).iter().rev();
        for mark in ended.take_while(|mark| mark.latest_completion as usize >= from) {
            self.traces.spend(1);
            let in_time = self.operation(mark).completed_at >= Some(from);
            found.extend((in_time && self.happened(mark)).then_some(mark.at));
        }
        let unknown = self.invoked_before(self.unknown, to);
        self.traces.spend(unknown.len());
        let others = unknown.iter().filter(|mark| self.happened(mark));
        found.extend(others.map(|mark| mark.at));
        found
    }

    /// Returns the last producers invoked before position `before`, in order. Failed operations are returned only if
    /// there are no others.
    fn latest(&self, before: usize) -> Vec<u32> {
        let (mut found, mut failed) = (Vec::new(), Vec::new());
        for mark in self.invoked_before(self.ended, before).iter().rev() {
            self.traces.spend(1);
            let bucket = match self.operation(mark).failure() {
                None => &mut found,
                Some(_) => &mut failed,
            };
            if mark.at != self.at && bucket.len() < MAX_SOURCES {
                bucket.push(mark.at);
            }
            if found.len() == MAX_SOURCES || self.traces.gave_up() {
                break;
            }
        }
        let mut sources = if found.is_empty() { failed } else { found };
        sources.reverse();
        sources
    }
}

/// The dependencies within a subhistory, by position in it. `None` marks an operation that requires one outside the
/// subhistory.
#[derive(Debug)]
pub struct Requirements(Vec<Option<Dependencies>>);

impl Requirements {
    /// Removes from `retained` every operation with a missing dependency, until none is left.
    pub fn close(&self, retained: &mut [bool]) {
        let mut changed = true;
        while std::mem::take(&mut changed) {
            for at in 0..self.0.len() {
                if retained[at] && !self.is_met(at, retained) {
                    retained[at] = false;
                    changed = true;
                }
            }
        }
    }

    /// Returns the number of dependencies of an operation.
    pub fn count(&self, at: usize) -> usize {
        self.0[at]
            .as_ref()
            .map_or(0, |needs| needs.all.len() + needs.any_of.len())
    }

    fn is_met(&self, at: usize, retained: &[bool]) -> bool {
        let is_retained = |other: &u32| retained[*other as usize];
        self.0[at].as_ref().is_some_and(|needs| {
            needs.all.iter().all(is_retained)
                && needs
                    .any_of
                    .iter()
                    .all(|group| group.iter().any(is_retained))
        })
    }

    /// Adds to `selected` the transitive dependencies of its members, assuming that only the operations in `retained`
    /// exist.
    pub fn open(&self, selected: &mut [bool], retained: &[bool]) {
        let mut todo: Vec<usize> = (0..selected.len()).filter(|at| selected[*at]).collect();
        while let Some(at) = todo.pop() {
            let Some(needs) = &self.0[at] else { continue };
            // If several members of a group are available, no particular one is required.
            let only = |group: &Vec<u32>| {
                let mut available = group.iter().filter(|other| retained[**other as usize]);
                available
                    .next()
                    .copied()
                    .filter(|_| available.next().is_none())
            };
            let sole_members = needs.any_of.iter().filter_map(only);
            for other in needs.all.iter().copied().chain(sole_members) {
                if !std::mem::replace(&mut selected[other as usize], true) {
                    todo.push(other as usize);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Event, History, Key, Op, Phase, ProcessId, Reason, Ret, Value};

    /// Builds a history of sequential operations. Those that complete with `info` stay pending.
    fn history(operations: &[(u64, Op, Phase)]) -> History {
        let mut history = History::default();
        for (process, op, phase) in operations {
            for phase in [Phase::Invoke, phase.clone()] {
                let index = history.events.len() as u64;
                history.events.push(Event {
                    index,
                    time: index,
                    process: ProcessId(*process),
                    phase,
                    op: op.clone(),
                });
            }
        }
        history
    }

    /// Returns the operations that remain after removing `removed` and its dependents.
    fn without(history: &History, removed: usize) -> Vec<usize> {
        let operations = history.operations().unwrap();
        let mut retained = vec![true; operations.len()];
        retained[removed] = false;
        Traces::new(&operations).close(&mut retained);
        (0..retained.len()).filter(|at| retained[*at]).collect()
    }

    fn key() -> Key {
        Key::Int(1)
    }

    fn write(value: i64) -> Op {
        let (key, value) = (key(), value.into());
        Op::Write { key, value }
    }

    fn read() -> Op {
        Op::Read { key: key() }
    }

    fn saw(value: i64) -> Phase {
        Phase::Ok(Ret::Value(value.into()))
    }

    const DONE: Phase = Phase::Ok(Ret::Done);

    fn unknown() -> Phase {
        Phase::Info(Reason::new("timeout"))
    }

    #[test]
    fn a_read_depends_only_on_the_write_that_it_saw() {
        let history = history(&[
            (0, write(1), DONE),
            (1, write(2), DONE),
            (2, read(), saw(2)),
        ]);
        assert_eq!(without(&history, 0), [1, 2]);
        assert_eq!(without(&history, 1), [0]);
    }

    #[test]
    fn a_read_depends_on_every_equal_write_that_it_may_have_seen() {
        // The first write is overwritten before the read begins. The write with an unknown outcome never is.
        let history = history(&[
            (0, write(1), DONE),
            (1, write(1), unknown()),
            (2, write(2), DONE),
            (3, write(1), DONE),
            (4, read(), saw(1)),
        ]);
        assert_eq!(without(&history, 0), [1, 2, 3, 4]);
        assert_eq!(without(&history, 1), [0, 2, 3]);
        assert_eq!(without(&history, 3), [0, 1, 2]);
    }

    #[test]
    fn a_stale_read_keeps_one_of_the_overwritten_writes() {
        let stale = history(&[
            (0, write(1), DONE),
            (1, write(1), DONE),
            (2, write(2), DONE),
            (3, read(), saw(1)),
        ]);
        assert_eq!(without(&stale, 0), [1, 2, 3]);
        let operations = stale.operations().unwrap();
        let traces = Traces::new(&operations);
        let mut retained = vec![false, false, true, true];
        traces.close(&mut retained);
        assert_eq!(retained, [false, false, true, false]);
        assert_eq!(traces.open(&[2], 9), Some(vec![2]));
        // Without the write that came after it, the read would not be stale.
        assert_eq!(traces.open(&[3], 9), Some(vec![1, 2, 3]));
    }

    #[test]
    fn a_cas_is_not_the_source_of_its_own_read() {
        let cas = Op::Cas {
            key: key(),
            from: 1.into(),
            to: 1.into(),
        };
        let history = history(&[(0, write(1), DONE), (1, cas, DONE)]);
        assert_eq!(without(&history, 0), [0usize; 0]);
    }

    #[test]
    fn an_unwritten_value_has_no_dependency_and_a_failed_write_is_one() {
        let refused = Phase::Fail(Reason::new("refused"));
        let history = history(&[
            (0, write(3), DONE),
            (1, read(), saw(9)),
            (2, write(4), refused),
            (3, read(), saw(4)),
        ]);
        assert_eq!(without(&history, 0), [1, 2, 3]);
        assert_eq!(without(&history, 2), [0, 1]);
    }

    #[test]
    fn acquire_and_release_depend_on_each_other() {
        let acquire = || Op::Acquire {
            key: key(),
            owner: Value::Nil,
        };
        let release = || Op::Release {
            key: key(),
            owner: Value::Nil,
        };
        let history = history(&[
            (0, acquire(), DONE),
            (0, release(), DONE),
            (1, acquire(), DONE),
            (0, acquire(), DONE),
        ]);
        assert_eq!(without(&history, 1), [2, 3]);
        assert_eq!(without(&history, 0), [2, 3]);
        assert_eq!(without(&history, 2), [0, 1, 3]);
    }

    #[test]
    fn an_enqueue_depends_on_every_dequeue_that_may_have_taken_its_element() {
        let enqueue = |value: i64| Op::Enqueue {
            key: key(),
            value: value.into(),
        };
        let dequeue = || Op::Dequeue { key: key() };
        let certain = history(&[
            (0, enqueue(1), DONE),
            (0, enqueue(2), DONE),
            (1, dequeue(), saw(1)),
            (1, dequeue(), saw(2)),
        ]);
        assert_eq!(without(&certain, 2), [1, 3]);
        assert_eq!(without(&certain, 1), [0, 2]);
        let crashed = history(&[
            (0, enqueue(1), DONE),
            (1, dequeue(), unknown()),
            (2, dequeue(), saw(1)),
        ]);
        assert_eq!(without(&crashed, 1), [0usize; 0]);
    }

    #[test]
    fn a_counter_read_depends_on_all_earlier_adds() {
        let add = || Op::Add {
            key: key(),
            value: 1,
        };
        let history = history(&[
            (0, add(), DONE),
            (1, add(), DONE),
            (2, read(), saw(1)),
            (3, add(), DONE),
        ]);
        assert_eq!(without(&history, 0), [1, 3]);
        assert_eq!(without(&history, 3), [0, 1, 2]);
    }

    #[test]
    fn a_string_read_depends_on_the_writes_of_its_parts() {
        let concat = |suffix: &str| Op::Concat {
            key: key(),
            suffix: suffix.into(),
        };
        let whole = Op::Write {
            key: key(),
            value: "a".into(),
        };
        let read_text = Phase::Ok(Ret::Value("ab".into()));
        let history = history(&[
            (0, whole, DONE),
            (0, concat("b"), DONE),
            (1, read(), read_text),
            (2, concat("c"), DONE),
        ]);
        assert_eq!(without(&history, 0), [1, 3]);
        assert_eq!(without(&history, 1), [0, 3]);
        assert_eq!(without(&history, 3), [0, 1, 2]);
    }
}
