//! Finds a strictly serializable order of transactions over registers.
//!
//! The search is depth first and changes one state in place. It always works towards the *target*, the pending
//! transaction with the earliest deadline, and avoids most choices in four ways:
//!
//! - A transaction that cannot affect any other takes effect as early as possible.
//! - A value is not overwritten while a reader needs it and no other writer can restore it in time.
//! - Only transactions that the target needs or conflicts with are tried (a stubborn set; Valmari 1990).
//! - From a dead end, the search jumps back to the last write of a key that was involved (backjumping; Prosser 1993).
//!   It also caches the states that failed.
//!
//! Where values repeat, an early mistake can hide behind many later choices. So after many dead ends the search
//! restarts a little before the obstacle, with some random choices.

use super::{Effort, mix, pair};
use crate::graph::Rows;
use crate::linearizability::procedures::NO_DEADLINE;
use rustc_hash::FxHashMap;

/// A transaction's index in call order.
type Txn = u32;

/// The id of a (key, value) pair. The first ids are the initial values of the keys, in key order.
pub(crate) type ValueId = u32;

/// An over-approximate set of keys, in which each key sets bit `key % 64`.
type Keys = u64;

/// Number of the most recent indeterminate transactions that are considered at a time.
const MAX_OPTIONAL: usize = 8;

/// Maximum length of a chain of waiting transactions to follow before listing all alternatives.
const MAX_CHAIN: u32 = 3;

/// Number of dead ends without progress before the first restart. Later restarts wait for a multiple of this (after
/// Luby et al. 1993).
const DEAD_ENDS_PER_RESTART: u64 = 100;

/// Maximum number of steps that the first restart undoes before the call of the stuck transaction.
const RESTART_DISTANCE: u64 = 10;

/// Maximum number of failed states to cache.
const MAX_FAILED_STATES: usize = 1 << 18;

/// The transactions to order, with keys and values interned as integers.
pub(crate) struct Problem {
    /// The call and the deadline of each transaction, in call order. A transaction with deadline [`NO_DEADLINE`] is
    /// optional.
    pub times: Vec<(u32, u32)>,
    /// The values that each transaction read, excluding its own writes.
    pub reads: Rows<ValueId>,
    /// The final value that each transaction wrote to each key.
    pub writes: Rows<ValueId>,
    /// The key of each value.
    pub key_of: Vec<u32>,
    pub keys: usize,
}

/// Sorted lists of transactions, each with a cursor at its first pending member.
struct Queues {
    rows: Rows<Txn>,
    first: Vec<u32>,
}

/// The reason why a transaction cannot take effect now.
enum Obstacle {
    /// The transaction reads a value that its key does not hold.
    Value(ValueId),
    /// Another transaction has to come first, because of this key.
    Txn(Txn, u32),
}

/// A transaction that has taken effect.
struct Step {
    txn: Txn,
    /// Whether the step cannot affect other transactions, so that it needs no alternatives.
    is_harmless: bool,
    /// Where the untried alternatives begin in [`Search::alternatives`].
    alternatives: u32,
    /// Whether the alternatives have been listed.
    is_expanded: bool,
    /// The keys on which the attempts at this point have failed.
    conflict: Keys,
}

/// The randomized deviations from the usual choices after a restart.
#[derive(Clone, Copy)]
struct Detour {
    seed: u64,
    /// A transaction that should take effect as early as possible.
    urgent: Option<Txn>,
}

struct Search<'p> {
    problem: &'p Problem,
    /// The readers of each value, in deadline order.
    readers: Queues,
    /// The non-optional writers of each value, in call order.
    writers: Queues,
    optional_writers: Rows<Txn>,
    /// The non-optional writers of each key, in deadline order.
    key_writers: Queues,
    by_deadline: Queues,
    /// The pending transactions with a deadline, as a circular doubly linked list in call order: (previous, next).
    ring: Vec<(Txn, Txn)>,
    is_done: Vec<bool>,
    current_values: Vec<ValueId>,
    hash: u64,
    steps: Vec<Step>,
    overwritten: Vec<ValueId>,
    alternatives: Vec<Txn>,
    failed: FxHashMap<u64, Keys>,
    /// The stubborn set that is being built.
    members: Vec<Txn>,
    /// The optional transactions, in call order.
    optional: Vec<Txn>,
    detour: Option<Detour>,
}

/// Returns an order in which each read returns the last value written, or `None` if the search gives up.
pub(crate) fn find_order(mut problem: Problem, effort: &mut Effort) -> Option<Vec<u32>> {
    problem.tighten_deadlines();
    let mut search = Search::new(&problem);
    // The latest deadline ever reached, and the target with the latest deadline since the last restart.
    let (mut furthest, mut stuck) = (0, None);
    let (mut dead_ends, mut restarts) = (0u64, 0u32);
    while let Some(target) = search.target() {
        let time = problem.deadline(target);
        effort.spend(1, time)?;
        stuck = stuck.max(Some((time, target)));
        if time > furthest {
            (furthest, dead_ends, restarts, search.detour) = (time, 0, 0, None);
        }
        let Err(conflict) = search.advance(target) else {
            continue;
        };
        dead_ends += 1;
        if dead_ends <= DEAD_ENDS_PER_RESTART << (restarts + 1).trailing_zeros() {
            search.backjump(conflict, effort)?;
        } else {
            (dead_ends, restarts) = (0, restarts + 1);
            search.restart(stuck.take()?.1, restarts, effort)?;
        }
    }
    Some(search.steps.iter().map(|step| step.txn).collect())
}

impl Problem {
    fn call(&self, txn: Txn) -> u32 {
        self.times[txn as usize].0
    }

    fn deadline(&self, txn: Txn) -> u32 {
        self.times[txn as usize].1
    }

    fn key(&self, value: ValueId) -> u32 {
        self.key_of[value as usize]
    }

    fn keys_of(&self, values: &[ValueId]) -> Keys {
        let keys = values.iter().map(|value| bit(self.key(*value)));
        keys.fold(0, |all, key| all | key)
    }

    /// Returns whether the order of two transactions can matter.
    fn conflict(&self, a: Txn, b: Txn) -> bool {
        let share_key = |written: &[ValueId], others: &[ValueId]| {
            let has_key = |key| others.iter().any(|other| self.key(*other) == key);
            written.iter().any(|value| has_key(self.key(*value)))
        };
        share_key(self.writes.row(a), self.writes.row(b))
            || share_key(self.writes.row(a), self.reads.row(b))
            || share_key(self.writes.row(b), self.reads.row(a))
    }

    /// Lowers the deadline of each value's sole writer to the earliest deadline of its readers.
    fn tighten_deadlines(&mut self) {
        const SEVERAL: Txn = Txn::MAX - 1;
        let mut writer = vec![Txn::MAX; self.key_of.len()];
        writer[..self.keys].fill(SEVERAL);
        for txn in 0..self.times.len() as Txn {
            for value in self.writes.row(txn) {
                let known = &mut writer[*value as usize];
                *known = if *known == Txn::MAX { txn } else { SEVERAL };
            }
        }
        for txn in (0..self.times.len() as Txn).rev() {
            let deadline = self.deadline(txn);
            for value in self.reads.row(txn) {
                if let Some((_, due)) = self.times.get_mut(writer[*value as usize] as usize) {
                    *due = deadline.min(*due);
                }
            }
        }
    }
}

fn bit(key: u32) -> Keys {
    1 << (key % Keys::BITS)
}

impl Queues {
    fn new(count: usize, members: impl Iterator<Item = (u32, Txn)> + Clone) -> Self {
        Self {
            rows: Rows::from_pairs(count, members),
            first: vec![0; count],
        }
    }

    fn pending<'q>(&'q self, row: u32, is_done: &'q [bool]) -> impl Iterator<Item = Txn> + use<'q> {
        let members = &self.rows.row(row)[self.first[row as usize] as usize..];
        members
            .iter()
            .copied()
            .filter(|txn| !is_done[*txn as usize])
    }

    /// Updates a row's cursor after `txn` has taken effect or been undone. The row is sorted by `time`.
    fn update(&mut self, row: u32, txn: Txn, is_done: &[bool], time: impl Fn(Txn) -> u32) {
        let (members, first) = (self.rows.row(row), &mut self.first[row as usize]);
        if is_done[txn as usize] {
            while members
                .get(*first as usize)
                .is_some_and(|txn| is_done[*txn as usize])
            {
                *first += 1;
            }
        } else {
            while *first > 0 && time(members[*first as usize - 1]) >= time(txn) {
                *first -= 1;
            }
        }
    }
}

impl<'p> Search<'p> {
    fn new(problem: &'p Problem) -> Self {
        let count = problem.times.len() as Txn;
        let values = problem.key_of.len();
        let is_required = |txn: &Txn| problem.deadline(*txn) != NO_DEADLINE;
        let by_call: Vec<Txn> = (0..count).filter(is_required).collect();
        let mut by_deadline = by_call.clone();
        by_deadline.sort_by_key(|txn| problem.deadline(*txn));
        let accesses = |rows: &'p Rows<ValueId>| {
            move |txn: Txn| rows.row(txn).iter().map(move |value| (*value, txn))
        };
        let (reads, writes) = (accesses(&problem.reads), accesses(&problem.writes));
        let mut ring = vec![(count, count); count as usize + 1];
        let mut last = count;
        for txn in by_call.iter().copied().chain([count]) {
            ring[last as usize].1 = txn;
            ring[txn as usize].0 = last;
            last = txn;
        }
        let due = by_deadline.iter().copied();
        let key_writes = due.clone().flat_map(writes);
        let optional = (0..count).filter(|txn| !is_required(txn));
        Self {
            problem,
            readers: Queues::new(values, due.clone().flat_map(reads)),
            writers: Queues::new(values, by_call.iter().copied().flat_map(writes)),
            optional_writers: Rows::from_pairs(values, optional.clone().flat_map(writes)),
            key_writers: Queues::new(
                problem.keys,
                key_writes.map(|(value, txn)| (problem.key(value), txn)),
            ),
            by_deadline: Queues::new(1, due.map(|txn| (0, txn))),
            ring,
            is_done: vec![false; count as usize],
            current_values: (0..problem.keys as ValueId).collect(),
            hash: 0,
            steps: Vec::with_capacity(by_call.len()),
            overwritten: Vec::new(),
            alternatives: Vec::new(),
            failed: FxHashMap::default(),
            members: Vec::new(),
            optional: optional.collect(),
            detour: None,
        }
    }

    fn target(&self) -> Option<Txn> {
        self.by_deadline.pending(0, &self.is_done).next()
    }

    /// Iterates over the pending transactions with a deadline that are called before `time`.
    fn open(&self, time: u32) -> impl Iterator<Item = Txn> {
        let end = self.is_done.len() as Txn;
        let mut at = end;
        std::iter::from_fn(move || {
            at = self.ring[at as usize].1;
            (at != end && self.problem.call(at) < time).then_some(at)
        })
    }

    /// Iterates over the pending writers of a value that are called before `time`.
    fn suppliers(&self, value: ValueId, time: u32) -> impl Iterator<Item = Txn> {
        let is_called = move |txn: &Txn| self.problem.call(*txn) < time;
        let required = self.writers.pending(value, &self.is_done);
        let optional = std::iter::once(&self.optional_writers);
        let optional = optional.flat_map(move |rows| self.latest_pending(rows.row(value), time));
        required.take_while(is_called).chain(optional)
    }

    /// Iterates over the most recent optional transactions called before `time`, skipping those that have taken effect.
    fn latest_pending(&self, optional: &[Txn], time: u32) -> impl Iterator<Item = Txn> {
        let called = optional.partition_point(|txn| self.problem.call(*txn) < time);
        let latest = optional[..called].iter().rev().take(MAX_OPTIONAL).copied();
        latest.filter(|txn| !self.is_done[*txn as usize])
    }

    /// Iterates over the pending readers of a value, other than `txn`, that no writer except `txn` can supply in time.
    fn dependents(&self, value: ValueId, txn: Txn) -> impl Iterator<Item = Txn> {
        let readers = self.readers.pending(value, &self.is_done);
        readers
            .filter(move |reader| *reader != txn)
            .take_while(move |reader| {
                let mut suppliers = self.suppliers(value, self.problem.deadline(*reader));
                suppliers.all(|supplier| supplier == txn || supplier == *reader)
            })
    }

    fn missing_value(&self, txn: Txn) -> Option<ValueId> {
        let mut reads = self.problem.reads.row(txn).iter().copied();
        reads.find(|value| self.current_values[self.problem.key(*value) as usize] != *value)
    }

    fn obstacle(&self, txn: Txn) -> Option<Obstacle> {
        let problem = self.problem;
        if let Some(value) = self.missing_value(txn) {
            return Some(Obstacle::Value(value));
        }
        problem.writes.row(txn).iter().find_map(|&value| {
            let key = problem.key(value);
            let held = self.current_values[key as usize];
            if held != value
                && let Some(reader) = self.dependents(held, txn).next()
            {
                return Some(Obstacle::Txn(reader, key));
            }
            // Another writer that is due before a reader of the new value begins must go first, or it would overwrite
            // that value.
            let mut rivals = self.key_writers.pending(key, &self.is_done);
            let rival = rivals.find(|rival| *rival != txn)?;
            let is_later = |reader| problem.call(reader) > problem.deadline(rival);
            (problem.call(rival) < problem.deadline(txn)
                && self.dependents(value, txn).any(is_later))
            .then_some(Obstacle::Txn(rival, key))
        })
    }

    /// Applies an open transaction if no other transaction reads the values that it writes or overwrites.
    fn take_harmless(&mut self, target: Txn) -> bool {
        let problem = self.problem;
        let is_harmless = |txn: &Txn| {
            let is_unneeded = |value| {
                let mut readers = self.readers.pending(value, &self.is_done);
                readers.all(|reader| reader == *txn)
            };
            self.missing_value(*txn).is_none()
                && problem.writes.row(*txn).iter().all(|value| {
                    is_unneeded(*value)
                        && is_unneeded(self.current_values[problem.key(*value) as usize])
                })
        };
        let found = self.open(problem.deadline(target)).find(is_harmless);
        if let Some(txn) = found {
            self.take(txn, true, self.alternatives.len(), None);
        }
        found.is_some()
    }

    /// Takes one more step, or returns the keys that block all steps.
    fn advance(&mut self, target: Txn) -> Result<(), Keys> {
        if self.take_harmless(target) {
            return Ok(());
        }
        if !self.failed.is_empty()
            && let Some(conflict) = self.failed.get(&self.hash)
        {
            return Err(*conflict);
        }
        let start = self.alternatives.len();
        let time = self.problem.deadline(target);
        let choice = self.deviation(time);
        if let Some(txn) = choice.or_else(|| self.first_step_towards(target, time, MAX_CHAIN)) {
            self.take(txn, false, start, None);
            return Ok(());
        }
        let conflict = self.expand(target, None);
        if self.take_alternative(start, conflict) {
            Ok(())
        } else {
            Err(conflict)
        }
    }

    /// After a restart, returns a step towards the transaction that was stuck, or occasionally towards a random one.
    fn deviation(&self, time: u32) -> Option<Txn> {
        let detour = self.detour?;
        let towards = |txn| self.first_step_towards(txn, time, MAX_CHAIN);
        let urgent = detour.urgent.filter(|txn| !self.is_done[*txn as usize]);
        urgent.and_then(towards).or_else(|| {
            let random = mix(detour.seed ^ self.hash);
            let open = self.open(time).filter(|_| random.is_multiple_of(8));
            towards(open.min_by_key(|txn| mix(random ^ u64::from(*txn)))?)
        })
    }

    /// Returns `txn` if it can take effect, and otherwise a transaction that it is waiting for.
    fn first_step_towards(&self, txn: Txn, time: u32, depth: u32) -> Option<Txn> {
        if self.problem.call(txn) >= time {
            return None;
        }
        let next = |other| self.first_step_towards(other, time, depth.checked_sub(1)?);
        match self.obstacle(txn) {
            None => Some(txn),
            Some(Obstacle::Txn(other, _)) => next(other),
            Some(Obstacle::Value(value)) => {
                let suppliers = self.suppliers(value, time);
                let suppliers = suppliers
                    .filter(|other| *other != txn && self.problem.deadline(*other) != NO_DEADLINE);
                let steps = suppliers.filter_map(|other| Some((self.rank(other), next(other)?)));
                steps.min().map(|(_, step)| step)
            }
        }
    }

    /// Ranks the writers of a value by deadline. After a restart, the ranking is occasionally random.
    fn rank(&self, txn: Txn) -> u64 {
        match self.detour.map(|detour| mix(detour.seed ^ self.hash)) {
            Some(random) if random.is_multiple_of(4) => mix(random ^ u64::from(txn)),
            _ => self.problem.deadline(txn).into(),
        }
    }

    /// Rewinds to a few steps before the call of the stuck transaction, to try a detour from there. Every second
    /// restart may rewind twice as far, every fourth four times as far, and so on.
    fn restart(&mut self, stuck: Txn, restarts: u32, effort: &mut Effort) -> Option<()> {
        let seed = mix(pair(stuck, restarts));
        if self.detour.is_none() {
            // A detour has more alternatives, so the cached failures no longer apply.
            self.failed.clear();
        }
        self.detour = Some(Detour {
            seed,
            urgent: (seed & 1 == 0).then_some(stuck),
        });
        let mut extra = (seed >> 8) % (RESTART_DISTANCE << restarts.trailing_zeros());
        while let Some(step) = self.undo() {
            self.alternatives.truncate(step.alternatives as usize);
            effort.spend(1, 0)?;
            if self.problem.deadline(self.target()?) < self.problem.call(stuck) {
                let Some(remaining) = extra.checked_sub(1) else {
                    break;
                };
                extra = remaining;
            }
        }
        Some(())
    }

    /// Lists the transactions worth trying, best last, and returns the keys that block the others.
    fn expand(&mut self, target: Txn, tried: Option<Txn>) -> Keys {
        let problem = self.problem;
        let time = problem.deadline(target);
        let mut members = std::mem::take(&mut self.members);
        members.clear();
        members.push(target);
        let add = |members: &mut Vec<Txn>, txn: Txn| {
            if problem.call(txn) < time && !members.contains(&txn) {
                members.push(txn);
            }
        };
        let (start, mut conflict, mut next) = (self.alternatives.len(), 0, 0);
        while let Some(&txn) = members.get(next) {
            next += 1;
            match self.obstacle(txn) {
                Some(Obstacle::Value(value)) => {
                    conflict |= bit(problem.key(value));
                    self.suppliers(value, time)
                        .for_each(|supplier| add(&mut members, supplier));
                }
                Some(Obstacle::Txn(other, key)) => {
                    conflict |= bit(key);
                    add(&mut members, other);
                }
                None => {
                    self.alternatives
                        .extend((tried != Some(txn)).then_some(txn));
                    let optional = self
                        .detour
                        .iter()
                        .flat_map(|_| self.latest_pending(&self.optional, time));
                    let others = self
                        .open(time)
                        .chain(optional)
                        .filter(|other| problem.conflict(txn, *other));
                    others.for_each(|other| add(&mut members, other));
                }
            }
        }
        self.members = members;
        self.alternatives[start..].reverse();
        conflict
    }

    fn take_alternative(&mut self, start: usize, conflict: Keys) -> bool {
        let has_alternative = self.alternatives.len() > start;
        if has_alternative && let Some(txn) = self.alternatives.pop() {
            self.take(txn, false, start, Some(conflict));
        }
        has_alternative
    }

    /// Undoes steps until one that wrote a conflicting key has an alternative, and takes that alternative.
    fn backjump(&mut self, mut conflict: Keys, effort: &mut Effort) -> Option<()> {
        let problem = self.problem;
        if self.failed.len() > MAX_FAILED_STATES {
            self.failed.clear();
        }
        loop {
            effort.spend(1, 0)?;
            let step = self.undo()?;
            let start = step.alternatives as usize;
            if problem.keys_of(problem.writes.row(step.txn)) & conflict == 0 || step.is_harmless {
                self.alternatives.truncate(start);
                continue;
            }
            conflict |= step.conflict;
            if !step.is_expanded {
                let target = self.target()?;
                conflict |= self.expand(target, Some(step.txn));
            }
            if self.take_alternative(start, conflict) {
                return Some(());
            }
            self.failed.insert(self.hash, conflict);
        }
    }

    /// Applies a transaction. `conflict` is set if the alternatives have already been listed.
    fn take(&mut self, txn: Txn, is_harmless: bool, alternatives: usize, conflict: Option<Keys>) {
        for &value in self.problem.writes.row(txn) {
            let old = self.replace(value);
            self.overwritten.push(old);
        }
        self.set_done(txn, true);
        self.steps.push(Step {
            txn,
            is_harmless,
            alternatives: alternatives as u32,
            is_expanded: conflict.is_some(),
            conflict: conflict.unwrap_or(0),
        });
    }

    fn undo(&mut self) -> Option<Step> {
        let step = self.steps.pop()?;
        for _ in self.problem.writes.row(step.txn) {
            let old = self.overwritten.pop()?;
            self.replace(old);
        }
        self.set_done(step.txn, false);
        Some(step)
    }

    fn replace(&mut self, value: ValueId) -> ValueId {
        let old = std::mem::replace(
            &mut self.current_values[self.problem.key(value) as usize],
            value,
        );
        self.hash ^= mix(old.into()) ^ mix(value.into());
        old
    }

    fn set_done(&mut self, txn: Txn, is_done: bool) {
        let problem = self.problem;
        self.is_done[txn as usize] = is_done;
        self.hash ^= mix(!u64::from(txn));
        if problem.deadline(txn) == NO_DEADLINE {
            return;
        }
        // Steps are undone in reverse order, so a transaction's links to its neighbors are still valid.
        let (previous, next) = self.ring[txn as usize];
        self.ring[previous as usize].1 = if is_done { next } else { txn };
        self.ring[next as usize].0 = if is_done { previous } else { txn };
        let is_done = &self.is_done;
        let (call, deadline) = (|txn| problem.call(txn), |txn| problem.deadline(txn));
        self.by_deadline.update(0, txn, is_done, deadline);
        for &value in problem.reads.row(txn) {
            self.readers.update(value, txn, is_done, deadline);
        }
        for &value in problem.writes.row(txn) {
            self.writers.update(value, txn, is_done, call);
            self.key_writers
                .update(problem.key(value), txn, is_done, deadline);
        }
    }
}
