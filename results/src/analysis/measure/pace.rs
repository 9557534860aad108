//! Compares the requests that the clients sent with those that were due at the requested rate.

use super::latency::{Completion, Pacing, completions};
use crate::amounts::count;
use crate::records::recorded::Recorded;
use checker::Phase;
use itertools::Itertools;
use std::collections::HashMap;

/// A rate counts as reached at this share.
const MIN_SHARE: f64 = 0.9;
/// The clients make up for a delay of up to this many nanoseconds, so they omit no request in a shorter pause.
const MAX_BACKLOG: u64 = 100_000_000;
/// A rate is only judged from this many due requests. Their number then varies by 6 %.
const MIN_REQUESTS: f64 = 100.0;
/// The gaps between requests are uniformly distributed, so the count of n requests has this standard deviation, times √n.
const COUNT_DEVIATION: f64 = 0.58;

/// A client whose requests have failed more often than this is being refused.
const MAX_FAILURES_IN_A_ROW: u32 = 3;
/// A store can only have limited the rate if, on average, at least this many requests were pending.
const MIN_PENDING: f64 = 0.5;

/// A request that was due while the clients were waiting for responses.
pub(super) struct Omitted<'a> {
    /// Nanoseconds until a request could be sent again.
    pub wait: u64,
    /// That request.
    pub next: Completion<'a>,
}

/// A period in which no request was sent, although one was due, while another was pending.
struct Pause<'a> {
    length: u64,
    next: Completion<'a>,
}

fn sent(completion: &Completion) -> u64 {
    completion.at - completion.latency
}

fn pauses(recorded: &Recorded, rate: f64) -> Vec<Pause<'_>> {
    // The schedule itself has gaps of up to twice the mean.
    let max_gap = (2e9 / rate) as u64;
    let (mut pauses, mut busy_until) = (Vec::new(), 0);
    let mut failures = HashMap::<u64, u32>::new();
    // The clients of a follower that refuses everything keep sending while the leader stalls.
    let requests = completions(recorded).filter(|request| {
        let in_a_row = failures.entry(request.process).or_default();
        *in_a_row = if matches!(request.phase, Phase::Fail(_)) {
            *in_a_row + 1
        } else {
            0
        };
        *in_a_row <= MAX_FAILURES_IN_A_ROW && sent(request) < recorded.marks.load_end
    });
    for (before, next) in requests.sorted_by_key(sent).tuple_windows() {
        busy_until = before.at.max(busy_until);
        let length = sent(&next).min(busy_until).saturating_sub(sent(&before));
        if length > max_gap {
            pauses.push(Pause { length, next });
        }
    }
    pauses
}

/// Returns the requests that were due in pauses.
pub(super) fn omitted(recorded: &Recorded, rate: f64) -> impl Iterator<Item = Omitted<'_>> {
    let gap = ((1e9 / rate) as u64).max(1);
    pauses(recorded, rate).into_iter().flat_map(move |pause| {
        (1..pause.length / gap).map(move |number| Omitted {
            wait: pause.length - number * gap,
            next: pause.next,
        })
    })
}

/// Returns how the latency of the clients is to be read, and a remark if they did not reach their rate before the first fault.
pub(super) fn assess(recorded: &Recorded, rate: Option<f64>) -> (Pacing, Option<String>) {
    let Some(rate) = rate else {
        return (Pacing::Unpaced, None);
    };
    let marks = &recorded.marks;
    let end = (recorded.faults.iter().map(|record| record.time)).fold(marks.load_end, u64::min);
    let seconds = end.saturating_sub(marks.load_start) as f64 / 1e9;
    let due = rate * seconds;
    let is_short = |requests: f64| {
        due >= MIN_REQUESTS
            && requests < (MIN_SHARE * due).min(due - 3.0 * COUNT_DEVIATION * due.sqrt())
    };
    let before_faults = || completions(recorded).filter(|request| sent(request) < end);
    let requests = before_faults().count() as f64;
    if !is_short(requests) {
        return (Pacing::AtRate, None);
    }
    // The requests of a stall are accounted for. Any other shortfall is a backlog that would have kept growing.
    let stalls = pauses(recorded, rate)
        .into_iter()
        .filter(|pause| sent(&pause.next) < end);
    let stalled: u64 = stalls
        .map(|pause| pause.length.saturating_sub(MAX_BACKLOG))
        .sum();
    let waited: u64 = before_faults().map(|request| request.latency).sum();
    let (pacing, consequence) = if waited as f64 / 1e9 < MIN_PENDING * seconds {
        (
            Pacing::AtRate,
            "They were mostly idle, so the workload did not offer more",
        )
    } else if is_short(requests + rate * stalled as f64 / 1e9) {
        (Pacing::Saturated, "Latencies are therefore lower bounds")
    } else {
        (
            Pacing::AtRate,
            "The others were due while the store stalled",
        )
    };
    let remark = format!(
        "The rate was not reached: without faults, the clients sent {} of {} requests per second. {consequence}.",
        count((requests / seconds) as u64),
        count(rate as u64)
    );
    (pacing, Some(remark))
}
