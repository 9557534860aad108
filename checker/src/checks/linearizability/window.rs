//! Refutes a history by searching only a short window of it.
//!
//! When a search cannot get past a deadline, the cause is usually shortly before it, but proving that would mean trying
//! every interleaving from the start of the history. A *window* omits the start. It begins at some time, the *cut*, in
//! an arbitrary state.
//!
//! This is sound. Take any linearization of the whole history, and consider its suffix from the first entry called
//! after the cut. That suffix contains no entry with a deadline before the cut, every entry called after the cut, and
//! possibly some entries that were open at the cut. Starting from the state before it, the suffix linearizes the
//! window, which consists of the entries called after the cut and, as optional entries, those open at the cut. Entries
//! that complete after the end of the window are optional too. So if the window has no linearization from any state,
//! neither has the history.
//!
//! A window may begin anywhere, but works best where few operations are open, since each of those may or may not have
//! taken effect. Where none is open, the shortest window is enough.
//!
//! A window cannot distinguish the states that it does not observe. For single-value objects it is therefore enough to
//! start from each observed value and from one unobserved value.

use super::breadth::Breadth;
use super::entries::{Entry, NO_DEADLINE, Values};
use super::moves::{Configuration, Moves};
use super::schedule::Schedule;
use super::search::{Limit, Limiter, Limits};
use super::slots::{Mask, Slots, Span};
use super::states::Transitions;

/// Maximum number of deadlines in the first window.
const FIRST_WINDOW_LEN: u32 = 8;
/// Factor by which each further window grows.
const GROWTH_FACTOR: u32 = 4;

/// Returns whether a window that ends at the deadline of rank `stuck` refutes the history, and the number of
/// configurations visited. Tries longer and longer windows until a limit is reached.
pub fn refutes(
    entries: &[Entry<'_>],
    schedule: &Schedule,
    states: &mut dyn Transitions,
    stuck: u32,
    limits: Limits,
    base_memory: usize,
) -> (Result<bool, Limit>, u64) {
    let Some(values) = &schedule.values else {
        return (Ok(false), 0);
    };
    let mut calls: Vec<u32> = schedule
        .order
        .iter()
        .map(|at| schedule.item(*at).call)
        .collect();
    calls.sort_unstable();
    let mut length = FIRST_WINDOW_LEN;
    let mut spent = 0;
    // A window over the whole history would duplicate the other strategies.
    while length < stuck {
        let first =
            (stuck - length..stuck).min_by_key(|first| open_before(schedule, &calls, *first));
        let first = first.unwrap_or(stuck - length);
        let window = cut_out(entries, schedule, values, first, stuck);
        let search = match window.width.max(window.optional_width) {
            0..=64 => possible::<Mask<1>>,
            65..=256 => possible::<Mask<4>>,
            _ => possible::<Span>,
        };
        let limits = Limits {
            configurations: limits.configurations.saturating_sub(spent),
            ..limits
        };
        let mut limiter = Limiter::new(limits, base_memory + window.memory());
        let found = search(&window, states, &mut limiter);
        spent += limiter.configurations();
        match found {
            Ok(true) => {}
            Ok(false) => return (Ok(true), spent),
            Err(limit) => return (Err(limit), spent),
        }
        length = length.saturating_mul(GROWTH_FACTOR);
    }
    (Ok(false), spent)
}

/// Returns the number of entries that are open at the start of a window that begins with rank `first`. `calls` holds
/// the sorted calls of all entries with a deadline.
fn open_before(schedule: &Schedule, calls: &[u32], first: u32) -> u32 {
    match first {
        0 => 0,
        _ => {
            let cut = schedule.deadline_of(first - 1);
            calls.partition_point(|call| *call < cut) as u32 - first
        }
    }
}

/// Builds the schedule of the window that covers ranks `first..=last`.
pub fn cut_out(
    entries: &[Entry<'_>],
    schedule: &Schedule,
    values: &Values,
    first: u32,
    last: u32,
) -> Schedule {
    let cut = match first {
        0 => 0,
        _ => schedule.deadline_of(first - 1),
    };
    let end = schedule.deadline_of(last);
    let window: Vec<Entry<'_>> = entries
        .iter()
        .filter_map(|entry| {
            let certain = entry.deadline <= end && (first == 0 || entry.call > cut);
            let is_outside = (first > 0 && entry.deadline <= cut) || entry.call >= end;
            let optional = !certain && !entry.operation.op().is_read_only();
            match (is_outside, certain, optional) {
                (true, ..) | (_, false, false) => None,
                (_, true, _) => Some(entry.clone()),
                (..) => Some(Entry {
                    deadline: NO_DEADLINE,
                    ..entry.clone()
                }),
            }
        })
        .collect();
    let values = Values {
        count: values.count,
        initial: values.initial,
        effects: values.effects.clone(),
        overwrite_rules: Vec::new(),
    };
    Schedule::arrange(&window, schedule.shared.len(), Some(values))
}

/// Returns whether a window has a linearization from some starting state.
pub fn possible<S: Slots>(
    window: &Schedule,
    states: &mut dyn Transitions,
    limiter: &mut Limiter,
) -> Result<bool, Limit> {
    let values = window.values.as_ref();
    let observes = |class: u32| values.and_then(|values| values.effects[class as usize].observes);
    let mut start_states: Vec<u32> = window
        .items
        .iter()
        .filter_map(|item| observes(item.class))
        .collect();
    // Add an id that matches no value, to represent all unobserved states.
    start_states.push(values.map_or(0, |values| values.count));
    start_states.sort_unstable();
    start_states.dedup();
    let roots = start_states.into_iter().map(Configuration::first);
    let mut moves = Moves::new(window, states, false);
    Breadth::<S>::new(&mut moves, roots, false, usize::MAX, limiter).advance(window.len())
}
