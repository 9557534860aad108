//! Depth-first search, which finds a linearization fastest when there are many.
//!
//! This is the algorithm of Wing and Gong (1993) with memoization (Lowe 2017). It uses an explicit stack, so a long
//! history cannot overflow the call stack.

use super::entries::NO_DEADLINE;
use super::memo::Memo;
use super::moves::{Configuration, Move, Moves};
use super::search::{Limit, Limiter, Limits, SearchOutcome, SearchResult};
use super::slots::Slots;

/// A configuration on the current path, and the moves already tried from it.
struct Frame<S> {
    configuration: Configuration<S>,
    /// The entry that led to this configuration.
    entry: u32,
    /// Number of open entries with a deadline that have been tried.
    tried: u32,
    /// Offset of this frame's moves in the shared stack of optional moves, once they have been listed.
    optional: Option<u32>,
}

/// Runs the search. Gives up after `max_stalled` configurations without reaching a new deadline.
pub fn search<S: Slots>(
    moves: &mut Moves<'_>,
    limits: Limits,
    max_stalled: u64,
    base_memory: usize,
) -> SearchResult {
    let mut last_progress_at = 0;
    let mut memo: Memo<S> = Memo::new(moves.counts_optional(), usize::MAX);
    let mut limiter = Limiter::new(limits, base_memory);
    let expected = moves.schedule.order.len().min(super::MAX_PREALLOCATED);
    memo.reserve(expected);
    let mut path = Vec::with_capacity(expected);
    path.push(root_frame(moves, &mut |_| {}));
    let mut optional: Vec<Move> = Vec::new();
    memo.admit(&path[0].configuration);
    let end = moves.schedule.len();
    let outcome = loop {
        let Some(frame) = path.last_mut() else {
            break SearchOutcome::NotLinearizable;
        };
        if frame.configuration.rank > limiter.reached {
            limiter.reached = frame.configuration.rank;
            last_progress_at = limiter.configurations();
        }
        if frame.configuration.rank == end {
            let steps: Vec<u32> = path.iter().skip(1).map(|frame| frame.entry).collect();
            break SearchOutcome::Linearizable(replay::<S>(moves, &steps));
        }
        let Some(step) = next_step(moves, frame, &mut optional) else {
            path.pop();
            continue;
        };
        let mut to = frame.configuration.clone();
        moves.take(&mut to, step, &mut |_| {});
        if !memo.admit(&to) {
            continue;
        }
        let frame_bytes = size_of::<Frame<S>>() + to.done.heap() + to.used.heap();
        path.push(Frame {
            configuration: to,
            entry: step.entry,
            tried: 0,
            optional: None,
        });
        let memory = || {
            memo.memory()
                + path.capacity() * frame_bytes
                + optional.capacity() * size_of::<Move>()
                + moves.memory()
        };
        if let Some(limit) = limiter.exceeded(memory) {
            break SearchOutcome::OutOf(limit);
        }
        if limiter.configurations() - last_progress_at > max_stalled {
            break SearchOutcome::OutOf(Limit::Configurations);
        }
    };
    limiter.found(outcome)
}

fn next_step<S: Slots>(
    moves: &mut Moves<'_>,
    frame: &mut Frame<S>,
    optional: &mut Vec<Move>,
) -> Option<Move> {
    if frame.optional.is_none() {
        if let Some(step) = moves.next_required(&frame.configuration, &mut frame.tried) {
            return Some(step);
        }
        frame.optional = Some(optional.len() as u32);
        moves.optional(&frame.configuration, optional);
    }
    let start = frame.optional? as usize;
    (optional.len() > start).then(|| optional.pop()).flatten()
}

fn root_frame<S: Slots>(moves: &mut Moves<'_>, log: &mut dyn FnMut(u32)) -> Frame<S> {
    let mut configuration = Configuration::<S>::first(moves.initial());
    moves.settle(&mut configuration, true, log);
    Frame {
        configuration,
        entry: NO_DEADLINE,
        tried: 0,
        optional: None,
    }
}

/// Replays a path and returns the order in which the entries were linearized.
pub fn replay<S: Slots>(moves: &mut Moves<'_>, steps: &[u32]) -> Vec<u32> {
    let mut order = Vec::with_capacity(moves.schedule.items.len());
    let mut at = root_frame::<S>(moves, &mut |entry| order.push(entry)).configuration;
    for entry in steps {
        let class = moves.schedule.item(*entry).class;
        let state = moves
            .transition(at.state, class)
            .expect("the path was found by these steps");
        let step = Move {
            entry: *entry,
            state,
        };
        moves.take(&mut at, step, &mut |entry| order.push(entry));
    }
    order
}

/// Searches a relaxed problem in which optional entries may take effect any number of times. A refutation also holds
/// for the original problem, but a linearization counts only if it uses no entry twice.
pub fn search_relaxed<S: Slots>(
    moves: &mut Moves<'_>,
    limits: Limits,
    base_memory: usize,
) -> SearchResult {
    let mut found = search::<S>(moves, limits, u64::MAX, base_memory);
    if let SearchOutcome::Linearizable(order) = &found.outcome {
        let mut seen = vec![false; moves.schedule.items.len()];
        let reuses_entry = order
            .iter()
            .any(|entry| std::mem::replace(&mut seen[*entry as usize], true));
        if reuses_entry {
            found.outcome = SearchOutcome::OutOf(Limit::Configurations);
        }
    }
    found
}
