//! The reductions of a spec, first of its faults and then of its load, and the choice of the next candidate as a pure function
//! of the outcomes of earlier ones.

use crate::series::reducer::{Effort, Outcome, Reducer, Reduction};
use crate::spec::{Size, Span, TestSpec};
use itertools::Itertools;
use nemesis::ScheduledFault;
use std::time::Duration;

/// Minimum duration of a run. A cluster needs some time to elect a leader and serve requests.
const MIN_DURATION: Duration = Duration::from_secs(2);
/// Time before the first fault, so that there is data to lose.
const LEAD_MS: u64 = 1_000;
/// Time after the last fault was healed.
const TAIL_MS: u64 = 1_000;
/// Faults are moved only if that saves at least this much time.
const MIN_SAVING_MS: u64 = 500;
const MIN_CLIENTS: usize = 2;
const MIN_RATE: u64 = 20;
const MIN_FAULT_MS: u64 = 200;

/// A candidate whose outcome is needed before the search can continue.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct NextCandidate {
    pub candidate: TestSpec,
    /// The smallest spec that is known to fail so far.
    pub smallest: TestSpec,
    /// Description of the reduction that produced the candidate.
    pub trial: &'static str,
}

/// The reductions, ordered by how much time they save in all later runs.
const REDUCTIONS: &[Reduction<TestSpec>] = &[
    ("less time", less_time),
    ("fewer faults", fewer_faults),
    ("faults closer together", closer),
    ("fewer workloads", fewer_workloads),
    ("no prefill", no_prefill),
    ("no background writes", no_background),
    ("fewer clients", fewer_clients),
    ("a lower rate", lower_rate),
    ("shorter faults", shorter_faults),
];

/// Returns the smallest failing spec that is reachable from `base`, which is known to fail. `fails` receives a spec and a
/// candidate that was derived from it, and returns whether the candidate fails, or `None` if that is not known yet.
pub(crate) fn reduce_by(
    base: &TestSpec,
    fails: impl Fn(&TestSpec, &TestSpec) -> Option<bool>,
) -> Result<TestSpec, Box<NextCandidate>> {
    let mut reducer = Reducer::new(base.clone(), REDUCTIONS, Effort::UntilMinimal);
    while let Some((trial, candidate)) = reducer.next_candidate() {
        match fails(reducer.smallest(), &candidate) {
            Some(true) => reducer.record(candidate, Outcome::Failed),
            Some(false) => reducer.record(candidate, Outcome::Passed),
            None => {
                let smallest = reducer.into_smallest();
                return Err(Box::new(NextCandidate {
                    candidate,
                    smallest,
                    trial,
                }));
            }
        }
    }
    Ok(reducer.into_smallest())
}

/// Returns a spec with exactly these faults. An empty schedule also clears `nemesis`, so that the seed adds no faults.
fn with_faults(spec: &TestSpec, schedule: Vec<ScheduledFault>) -> TestSpec {
    let nemesis = if schedule.is_empty() {
        Vec::new()
    } else {
        spec.nemesis.clone()
    };
    // A load rule is renumbered with its fault, or removed with it.
    let mut load = spec.load.clone();
    load.retain_mut(|rule| {
        let Some(during) = rule.during else {
            return true;
        };
        rule.during = (1..)
            .zip(&schedule)
            .find_map(|(new_number, fault)| (fault.number == during).then_some(new_number));
        rule.during.is_some()
    });
    let schedule = (1..)
        .zip(schedule)
        .map(|(number, fault)| fault.with(|fault| fault.number = number))
        .collect();
    TestSpec {
        nemesis,
        schedule,
        load,
        ..spec.clone()
    }
}

fn ends_ms(fault: &ScheduledFault) -> u64 {
    fault.start_ms + fault.duration_ms
}

/// Tries half of the duration, then three quarters, each with the faults that start within it.
fn less_time(spec: &TestSpec) -> Vec<TestSpec> {
    [(1, 2), (3, 4)]
        .into_iter()
        .map(|(part, of)| whole_seconds(spec.time.0 * part / of))
        .filter(|time| *time >= MIN_DURATION && *time < spec.time.0)
        .map(|time| {
            let starts_in_time =
                |fault: &&ScheduledFault| u128::from(fault.start_ms) < time.as_millis();
            let faults = spec
                .schedule
                .iter()
                .filter(starts_in_time)
                .cloned()
                .collect();
            TestSpec {
                time: Span(time),
                ..with_faults(spec, faults)
            }
        })
        .collect()
}

/// Tries no faults, then chunks of the schedule and their complements. The chunk size starts at half of the schedule.
fn fewer_faults(spec: &TestSpec) -> Vec<TestSpec> {
    let count = spec.schedule.len();
    if count == 0 {
        return Vec::new();
    }
    let mut chosen: Vec<Vec<usize>> = vec![Vec::new()];
    let mut parts = 2.min(count);
    loop {
        let length = count.div_ceil(parts);
        let part = |at: usize| at / length;
        for number in 0..count.div_ceil(length) {
            let only = (0..count).filter(|at| part(*at) == number).collect();
            let without = (0..count).filter(|at| part(*at) != number).collect();
            chosen.extend([only, without]);
        }
        if length == 1 {
            break;
        }
        parts = (parts * 2).min(count);
    }
    chosen.retain(|numbers| numbers.len() < count);
    // The sort is stable, so among candidates of equal length the coarser partition comes first.
    chosen.sort_by_key(Vec::len);
    chosen
        .into_iter()
        .unique()
        .map(|numbers| {
            let faults = numbers.iter().map(|at| spec.schedule[*at].clone());
            with_faults(spec, faults.collect())
        })
        .collect()
}

/// Moves each fault as early as the previous one allows, and ends the run soon after the last.
fn closer(spec: &TestSpec) -> Vec<TestSpec> {
    let (mut free_from, mut latest_end_ms, mut shift_ms) = (LEAD_MS, 0, 0);
    let moved: Vec<_> = spec
        .schedule
        .iter()
        .map(|fault| {
            // Faults that overlap move together.
            if fault.start_ms >= latest_end_ms {
                shift_ms = fault.start_ms.saturating_sub(free_from);
            }
            latest_end_ms = ends_ms(fault).max(latest_end_ms);
            let start_ms = fault.start_ms.saturating_sub(shift_ms);
            let fault = fault.clone().with(|fault| fault.start_ms = start_ms);
            free_from = free_from.max(ends_ms(&fault) + fault.pause_ms);
            fault
        })
        .collect();
    let Some(last) = moved.iter().map(ends_ms).max() else {
        return Vec::new();
    };
    let time = whole_seconds(Duration::from_millis(last + TAIL_MS)).max(MIN_DURATION);
    let saved = spec.time.0.saturating_sub(time);
    if saved >= Duration::from_millis(MIN_SAVING_MS) {
        vec![TestSpec {
            time: Span(time),
            ..with_faults(spec, moved)
        }]
    } else {
        Vec::new()
    }
}

/// Tries each workload alone, then all workloads but one.
fn fewer_workloads(spec: &TestSpec) -> Vec<TestSpec> {
    let all = 0..spec.workloads.len();
    let alone = |at| {
        changed(spec, |spec| {
            spec.workloads = vec![spec.workloads.remove(at)]
        })
    };
    let without = |at| changed(spec, |spec| drop(spec.workloads.remove(at)));
    match all.len() {
        0 | 1 => Vec::new(),
        2 => all.map(alone).collect(),
        _ => all.clone().map(alone).chain(all.map(without)).collect(),
    }
}

fn no_prefill(spec: &TestSpec) -> Vec<TestSpec> {
    Vec::from_iter((spec.prefill.0 > 0).then(|| changed(spec, |spec| spec.prefill = Size(0))))
}

fn no_background(spec: &TestSpec) -> Vec<TestSpec> {
    let without = |_| changed(spec, |spec| spec.background = None);
    spec.background.iter().map(without).collect()
}

fn fewer_clients(spec: &TestSpec) -> Vec<TestSpec> {
    fractions(spec.clients as u64, MIN_CLIENTS as u64)
        .map(|clients| changed(spec, |spec| spec.clients = clients as usize))
        .collect()
}

fn lower_rate(spec: &TestSpec) -> Vec<TestSpec> {
    fractions(spec.rate, MIN_RATE)
        .map(|rate| changed(spec, |spec| spec.rate = rate))
        .collect()
}

/// Halves the duration of every fault.
fn shorter_faults(spec: &TestSpec) -> Vec<TestSpec> {
    let faults: Vec<_> = spec
        .schedule
        .iter()
        .map(|fault| {
            fault.clone().with(|changed| {
                changed.duration_ms = (fault.duration_ms / 2)
                    .max(MIN_FAULT_MS)
                    .min(fault.duration_ms)
            })
        })
        .collect();
    if faults == spec.schedule {
        Vec::new()
    } else {
        vec![with_faults(spec, faults)]
    }
}

/// Returns a quarter and a half of `number`, omitting values below `min`.
fn fractions(number: u64, min: u64) -> impl Iterator<Item = u64> {
    [number / 4, number / 2]
        .into_iter()
        .filter(move |smaller| *smaller >= min && *smaller < number)
}

fn whole_seconds(time: Duration) -> Duration {
    Duration::from_secs(time.as_millis().div_ceil(1_000) as u64)
}

/// Returns a copy of a spec with one change applied.
fn changed(spec: &TestSpec, change: impl FnOnce(&mut TestSpec)) -> TestSpec {
    let mut spec = spec.clone();
    change(&mut spec);
    spec
}

#[cfg(test)]
mod tests;
