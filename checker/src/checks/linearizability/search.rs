//! Searches for a linearization of one object.
//!
//! Four strategies take turns, with a larger configuration limit in each round:
//!
//! - Depth-first search ([`depth`]) finds a linearization quickly.
//! - Relaxed depth-first search, in which indeterminate operations may take effect repeatedly, refutes quickly.
//! - Searching a short [`window`] before the deadline that no search got past refutes faster still, if the window
//!   suffices.
//! - Breadth-first search ([`breadth`]) needs the least memory and tolerates the most indeterminate operations.
//!
//! All strategies use the same [`moves`](super::moves), and every result is exact unless a limit was reached.

use super::entries::{Entries, Entry};
use super::moves::Moves;
use super::schedule::Schedule;
use super::slots::{Mask, Slots, Span};
use super::states::{States, Transitions};
use super::{breadth, depth, window};
use crate::model::Model;
use std::time::Instant;

/// The limits of a search.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    pub deadline: Instant,
    /// Maximum bytes for configurations and states.
    pub memory: usize,
    pub configurations: u64,
    /// The configuration limit at which a previous attempt gave up, or 0.
    pub tried: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Limit {
    Time,
    Memory,
    Configurations,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SearchOutcome {
    /// Contains a linearization of the entries.
    Linearizable(Vec<u32>),
    NotLinearizable,
    OutOf(Limit),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SearchResult {
    pub outcome: SearchOutcome,
    pub configurations: u64,
    /// Number of deadlines met by the furthest configuration.
    pub reached: u32,
    /// If no linearization was found, some entries near the cause.
    pub near: Vec<u32>,
}

impl From<SearchOutcome> for SearchResult {
    /// Wraps a result that needed no search.
    fn from(outcome: SearchOutcome) -> Self {
        Self {
            outcome,
            configurations: 0,
            reached: 0,
            near: Vec::new(),
        }
    }
}

/// Number of configurations between checks of the time and memory limits.
const CLOCK_INTERVAL: u64 = 128;

/// Returns each strategy's initial configuration limit, which is enough for an easy object with this many entries.
pub fn first_try(entries: usize) -> u64 {
    4 * entries as u64 + 1_000
}

/// Maximum number of configurations that the first attempt visits without reaching a new deadline.
const MAX_STALLED: u64 = 2_000;

/// Factor by which the configuration limit grows with each attempt.
pub const GROWTH_FACTOR: u64 = 8;

/// Counts configurations and enforces the limits.
#[derive(Debug)]
pub struct Limiter {
    limits: Limits,
    /// Bytes already in use outside the search.
    base_memory: usize,
    configurations: u64,
    pub reached: u32,
}

impl Limiter {
    pub fn new(limits: Limits, base_memory: usize) -> Self {
        Self {
            limits,
            base_memory,
            configurations: 0,
            reached: 0,
        }
    }

    /// Counts a configuration, and returns the limit that is now exceeded, if any.
    pub fn exceeded(&mut self, memory: impl Fn() -> usize) -> Option<Limit> {
        self.configurations += 1;
        if self.configurations > self.limits.configurations {
            return Some(Limit::Configurations);
        }
        if !self.configurations.is_multiple_of(CLOCK_INTERVAL) {
            return None;
        }
        if Instant::now() > self.limits.deadline {
            return Some(Limit::Time);
        }
        (self.base_memory + memory() > self.limits.memory).then_some(Limit::Memory)
    }

    pub fn configurations(&self) -> u64 {
        self.configurations
    }

    pub fn found(self, outcome: SearchOutcome) -> SearchResult {
        SearchResult {
            outcome,
            configurations: self.configurations,
            reached: self.reached,
            near: Vec::new(),
        }
    }
}

/// Searches for a linearization within the given limits.
pub fn search<M: Model>(prepared: &Entries<'_, M>, limits: Limits) -> SearchResult {
    let without_search = |outcome: SearchOutcome| SearchResult {
        near: prepared.contradiction.clone(),
        ..outcome.into()
    };
    if let Some(outcome) = &prepared.outcome {
        return without_search(outcome.clone());
    }
    let base_memory = prepared.memory();
    if base_memory > limits.memory {
        return without_search(SearchOutcome::OutOf(Limit::Memory));
    }
    let schedule = &prepared.schedule;
    let mut states = States::new(&prepared.classes);
    if schedule.values.is_none() {
        states.number(prepared.initial.clone());
    }
    let run_strategies = match schedule.width.max(schedule.optional_width) {
        0..=64 => run_strategies::<Mask<1>>,
        65..=256 => run_strategies::<Mask<4>>,
        _ => run_strategies::<Span>,
    };
    let mut found = run_strategies(
        &prepared.entries,
        schedule,
        &mut states,
        limits,
        base_memory,
    );
    if !matches!(found.outcome, SearchOutcome::Linearizable(_)) {
        // Report the entry whose deadline no strategy got past.
        found
            .near
            .extend(schedule.order.get(found.reached as usize));
    }
    found
}

fn window_result((refuted, spent): (Result<bool, Limit>, u64), reached: u32) -> SearchResult {
    SearchResult {
        outcome: match refuted {
            Ok(true) => SearchOutcome::NotLinearizable,
            Ok(false) => SearchOutcome::OutOf(Limit::Configurations),
            Err(limit) => SearchOutcome::OutOf(limit),
        },
        configurations: spent,
        reached,
        near: Vec::new(),
    }
}

fn run_strategies<S: Slots>(
    entries: &[Entry<'_>],
    schedule: &Schedule,
    states: &mut dyn Transitions,
    limits: Limits,
    base_memory: usize,
) -> SearchResult {
    let mut strategies = vec![Strategy::Depth];
    if schedule.values.is_some() {
        // For other models, repeating an operation could make the state grow without bound.
        if !schedule.optional.is_empty() {
            strategies.push(Strategy::Relaxed);
        }
        strategies.push(Strategy::Window);
    }
    strategies.push(Strategy::Breadth);
    let (first, mut max_stalled) = match limits.tried {
        0 => (first_try(schedule.len() as usize), MAX_STALLED),
        tried => (tried.saturating_mul(GROWTH_FACTOR), u64::MAX),
    };
    let mut configurations = first.min(limits.configurations);
    let (mut all, mut reached) = (0, 0);
    loop {
        let now = Limits {
            configurations,
            ..limits
        };
        let mut timed_out = false;
        let mut outcome = None;
        strategies.retain(|strategy| {
            if outcome.is_some() || timed_out {
                return true;
            }
            let found = match strategy {
                Strategy::Window => {
                    let refuted =
                        window::refutes(entries, schedule, states, reached, now, base_memory);
                    window_result(refuted, reached)
                }
                _ => strategy.search::<S>(schedule, states, now, max_stalled, base_memory),
            };
            all += found.configurations;
            // The relaxed search can get further than is really possible, so ignore its progress.
            if *strategy != Strategy::Relaxed {
                reached = reached.max(found.reached);
            }
            match found.outcome {
                // Drop the relaxed strategy if it finished inconclusively rather than by reaching the limit.
                SearchOutcome::OutOf(Limit::Configurations) => {
                    *strategy != Strategy::Relaxed || found.configurations > configurations
                }
                SearchOutcome::OutOf(limit) => {
                    timed_out |= limit == Limit::Time;
                    false
                }
                found => {
                    outcome = Some(found);
                    true
                }
            }
        });
        let out_of = if timed_out {
            Some(Limit::Time)
        } else if strategies
            .iter()
            .all(|strategy| *strategy == Strategy::Window)
        {
            Some(Limit::Memory)
        } else {
            (configurations == limits.configurations).then_some(Limit::Configurations)
        };
        if let Some(outcome) = outcome.or(out_of.map(SearchOutcome::OutOf)) {
            return SearchResult {
                outcome,
                configurations: all,
                reached,
                near: Vec::new(),
            };
        }
        max_stalled = u64::MAX;
        configurations = configurations
            .saturating_mul(GROWTH_FACTOR)
            .min(limits.configurations);
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Strategy {
    Depth,
    /// Depth-first search in which indeterminate operations may take effect any number of times.
    Relaxed,
    /// Searches only a [`window`] of the history.
    Window,
    Breadth,
}

impl Strategy {
    fn search<S: Slots>(
        self,
        schedule: &Schedule,
        states: &mut dyn Transitions,
        limits: Limits,
        max_stalled: u64,
        base_memory: usize,
    ) -> SearchResult {
        let moves = &mut Moves::new(schedule, states, self == Strategy::Relaxed);
        match self {
            Strategy::Depth => depth::search::<S>(moves, limits, max_stalled, base_memory),
            Strategy::Relaxed => depth::search_relaxed::<S>(moves, limits, base_memory),
            Strategy::Breadth | Strategy::Window => {
                breadth::search::<S>(moves, limits, base_memory)
            }
        }
    }
}

/// Searches with a single strategy. `wide` selects the slot sets that are used under very high concurrency.
#[cfg(test)]
pub fn search_with_strategy<M: Model>(
    prepared: &Entries<'_, M>,
    strategy: Strategy,
    wide: bool,
    limits: Limits,
) -> SearchResult {
    if prepared.outcome.is_some() {
        return search(prepared, limits);
    }
    let mut states = States::new(&prepared.classes);
    if prepared.schedule.values.is_none() {
        states.number(prepared.initial.clone());
    }
    if wide {
        strategy.search::<Span>(&prepared.schedule, &mut states, limits, u64::MAX, 0)
    } else {
        strategy.search::<Mask<1>>(&prepared.schedule, &mut states, limits, u64::MAX, 0)
    }
}
