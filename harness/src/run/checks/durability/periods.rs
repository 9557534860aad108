//! Checks a history in which writes were lost with permission, one period between two crashes at a time.
//!
//! A crash can undo writes, but it cannot change what clients saw before it. The history of a period therefore has the
//! period's own operations with their real results, preceded by those earlier ones that have survived. An earlier operation has
//! survived if no crash was permitted to undo it, or if the period's results prove it:
//!
//! - A write whose value was read has survived, and so has whatever that write had read.
//! - A key keeps a prefix of its writes, so everything that preceded a surviving write in its own period has survived too.
//!
//! The other earlier operations are *excused*. They are left out where that is sound, since an indeterminate write could take
//! effect at any later time and explain a stale read. `lineage` knows for which operations it is.

mod accounts;

use super::crashes::{Crash, Timeline};
use super::lineage::{Lineage, Role};
use accounts::{Banks, bank_of};
use checker::history::Operation;
use checker::{Event, History, Key, Phase, ProcessId, Reason};
use std::collections::{HashMap, HashSet};
use systems::durability::{LossCause, Remainder};

/// Yields the history of each period in which an operation has succeeded, and of the last period.
pub(super) struct Periods<'a> {
    history: &'a History,
    operations: Vec<Operation<'a>>,
    lineage: Lineage<'a>,
    crashes: &'a [Crash],
    /// For each crash, the time from which it may undo operations.
    undoes_from: Vec<u64>,
    /// For each crash, the time until which neither it nor a later one can affect a response.
    ends: Vec<u64>,
    states: Vec<State>,
    next: usize,
}

pub(super) struct Period {
    pub history: History,
    /// Whether it has the final reads.
    pub is_last: bool,
    /// Number of earlier successful operations that it does not hold the store to.
    pub excused: usize,
}

#[derive(Clone)]
struct State {
    /// The periods in which the operation began and completed. They differ if it overlaps a crash.
    began: usize,
    completed: usize,
    /// Whether a crash may have undone it, and no result has shown it since.
    is_in_doubt: bool,
    /// The strongest kind of crash of a server that it has survived.
    survived: Option<LossCause>,
    survived_failover: bool,
}

impl State {
    fn survive(&mut self, crash: &Crash) {
        match crash.tested {
            Some(LossCause::Failover) => self.survived_failover = true,
            Some(_) if self.survived != Some(LossCause::PowerLoss) => self.survived = crash.tested,
            _ => {}
        }
    }

    fn is_safe_from(&self, crash: &Crash) -> bool {
        crash.must_keep_survivors_of(self.survived)
            || self.survived_failover && crash.must_keep_survivors_of(Some(LossCause::Failover))
    }
}

impl<'a> Periods<'a> {
    /// Returns `None` if the history is malformed.
    pub fn new(
        history: &'a History,
        timeline: &'a Timeline,
        undoes_from: Vec<u64>,
    ) -> Option<Self> {
        let (operations, crashes) = (history.operations().ok()?, &timeline.crashes[..]);
        let mut ends = Vec::from_iter(crashes.iter().map(|crash| crash.visible_from));
        for at in (1..ends.len()).rev() {
            ends[at - 1] = ends[at - 1].min(ends[at]);
        }
        let starts = Vec::from_iter(crashes.iter().scan(0, |latest, crash| {
            *latest = crash.during.end.max(*latest);
            Some(*latest)
        }));
        let states = operations.iter().map(|operation| {
            let completed = ends.partition_point(|end| *end <= completion_time(operation));
            let began = starts.partition_point(|start| *start < operation.invocation.time);
            State {
                began: began.min(completed),
                completed,
                is_in_doubt: false,
                survived: None,
                survived_failover: false,
            }
        });
        let keeps_prefix = crashes
            .iter()
            .all(|crash| crash.permits.keeps == Remainder::Prefix);
        Some(Self {
            history,
            lineage: Lineage::new(&operations, keeps_prefix),
            states: states.collect(),
            operations,
            crashes,
            undoes_from,
            ends,
            next: 0,
        })
    }

    /// Returns the period in which an operation has succeeded, unless it overlaps a crash.
    fn own_period(&self, at: usize) -> Option<usize> {
        let State {
            began, completed, ..
        } = self.states[at];
        (began == completed && self.operations[at].is_ok()).then_some(began)
    }

    /// Puts in doubt what the crash at the end of a period may have undone.
    fn cross(&mut self, period: usize) {
        let crash = &self.crashes[period];
        for (state, operation) in self.states.iter_mut().zip(&self.operations) {
            if state.began > period {
                continue;
            }
            // An operation with an unknown outcome may have taken effect just before the crash.
            if !operation.is_ok() {
                state.is_in_doubt = true;
                continue;
            }
            if !state.is_in_doubt && state.completed < period {
                state.survive(&self.crashes[period - 1]);
            }
            state.is_in_doubt |= completion_time(operation) >= self.undoes_from[period]
                && !state.is_safe_from(crash);
        }
    }

    /// Clears the doubt about those of the `members` whose survival the others prove.
    fn confirm_survivors(&mut self, members: &[usize], period: usize) {
        let is_certain = |at: &usize| {
            let state = &self.states[*at];
            self.operations[*at].is_ok() && !state.is_in_doubt && state.completed <= period
        };
        let mut pending = Vec::from_iter(members.iter().copied().filter(is_certain));
        let mut reached = HashSet::<usize>::from_iter(pending.iter().copied());
        // For each period and key, the latest invocation of a surviving write.
        let mut cuts = HashMap::<(usize, &Key), u64>::new();
        while !pending.is_empty() {
            while let Some(at) = pending.pop() {
                let (node, operation) = (&self.lineage.nodes[at], &self.operations[at]);
                if node.role == Role::NonAtomic && self.states[at].is_in_doubt {
                    continue;
                }
                self.states[at].is_in_doubt = false;
                pending.extend(
                    node.sources
                        .iter()
                        .filter(|source| reached.insert(**source)),
                );
                if let Some(own) = self.own_period(at) {
                    for key in &node.written_keys {
                        let cut = cuts.entry((own, key)).or_default();
                        *cut = operation.invocation.time.max(*cut);
                    }
                }
            }
            let precedes_cut = |at: &&usize| {
                let keys = &self.lineage.nodes[**at].written_keys;
                self.own_period(**at).is_some_and(|own| {
                    let mut cuts = keys.iter().filter_map(|key| cuts.get(&(own, *key)));
                    cuts.any(|cut| completion_time(&self.operations[**at]) < *cut)
                })
            };
            let implied = members.iter().filter(precedes_cut);
            pending.extend(implied.filter(|at| reached.insert(**at)));
        }
    }

    /// Returns whether a read saw only writes that have survived. Its result must then still fit the history, which exposes a
    /// lost write that returns, and a stale read during a failover. A restore may bring back a lost write.
    fn still_holds(&self, read: usize) -> bool {
        let (node, began) = (&self.lineage.nodes[read], self.states[read].began);
        let has_survived = |at: &usize| !self.states[*at].is_in_doubt;
        node.role == Role::TracedRead
            && node.sources.iter().all(has_survived)
            && self.crashes[began..]
                .iter()
                .all(|crash| crash.restores.is_none())
    }

    /// Returns the blocks of the banks whose accounts a crash before this period has taken, with permission.
    fn lost_banks(&self, members: &[usize], period: usize) -> Vec<i64> {
        let mut banks = Banks::default();
        for &at in members {
            banks.observe_opening(&self.operations[at], self.states[at].is_in_doubt);
            if self.own_period(at) == Some(period) {
                banks.observe_read(&self.operations[at]);
            }
        }
        banks.with_lost_accounts()
    }

    fn period(&mut self, period: usize) -> Option<Period> {
        let end = self.ends.get(period).copied();
        let all = 0..self.operations.len();
        let own = all
            .clone()
            .filter(|at| self.own_period(*at) == Some(period));
        let groups = HashSet::<usize>::from_iter(own.map(|at| self.lineage.nodes[at].group));
        let members = Vec::from_iter(all.filter(|at| {
            end.is_none_or(|end| {
                self.operations[*at].invocation.time < end
                    && groups.contains(&self.lineage.nodes[*at].group)
            })
        }));
        if members.is_empty() && end.is_some() {
            return None;
        }
        self.confirm_survivors(&members, period);
        let lost_banks = self.lost_banks(&members, period);

        let processes = self.history.events.iter().map(|event| event.process.0);
        let unused_process = processes.max().map_or(0, |highest| highest + 1);
        let (mut events, mut excused) = (Vec::<Event>::new(), 0);
        for (process, at) in (unused_process..).zip(members) {
            let (operation, state) = (&self.operations[at], &self.states[at]);
            if bank_of(&operation.invocation.op).is_some_and(|bank| lost_banks.contains(&bank)) {
                excused += usize::from(operation.is_ok());
                continue;
            }
            let own_events = [Some(operation.invocation), operation.completion];
            let own_events = own_events.into_iter().flatten().cloned();
            let is_open = state.completed > period;
            if !operation.is_ok() || !is_open && (!state.is_in_doubt || self.still_holds(at)) {
                events.extend(own_events);
                continue;
            }
            excused += 1;
            let is_removable = !is_open && self.lineage.nodes[at].role == Role::RemovableWrite;
            if !is_removable && !operation.invocation.op.is_read_only() {
                // An indeterminate operation must be the last one of its process.
                events.extend(own_events.map(|event| Event {
                    process: ProcessId(process),
                    phase: match event.phase {
                        Phase::Invoke => Phase::Invoke,
                        _ => Phase::Info(Reason::new("taken-back")),
                    },
                    ..event
                }));
            }
        }
        events.sort_by_key(|event| event.index);
        Some(Period {
            history: History {
                header: self.history.header.clone(),
                events,
                nemesis: self.history.nemesis.clone(),
                ..History::default()
            },
            is_last: end.is_none(),
            excused,
        })
    }
}

impl Iterator for Periods<'_> {
    type Item = Period;

    fn next(&mut self) -> Option<Period> {
        while self.next <= self.crashes.len() {
            if self.next > 0 {
                self.cross(self.next - 1);
            }
            self.next += 1;
            if let Some(period) = self.period(self.next - 1) {
                return Some(period);
            }
        }
        None
    }
}

fn completion_time(operation: &Operation<'_>) -> u64 {
    operation.completion.map_or(u64::MAX, |event| event.time)
}
