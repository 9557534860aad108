//! Steady state: the time at which throughput and latency had returned to their baseline.
//!
//! A window of the length [`Method::hold`] slides over the successful operations in steps of a tenth of that length.
//! The baseline is the median over the windows of the fault-free interval before the fault, which starts when the
//! previous fault's effects ended. If that interval is shorter than two windows, the interval before the run's first
//! fault is used.

use super::latency::successes;
use super::{ms, ms_between};
use crate::analysis::statistics::{by_rank, rank_of};
use crate::records::recorded::{Method, Recorded};
use serde::{Deserialize, Serialize};

/// The throughput and p99 latency in one window.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Rate {
    pub ops_per_second: f64,
    pub p99_ms: f64,
}

/// The successful operations of the load phase, prepared for windowed queries.
pub(crate) struct Load {
    /// Completion time and latency of each operation, in completion order.
    completions: Vec<(u64, u64)>,
    method: Method,
    start: u64,
    end: u64,
}

/// Whether and when steady state was reached.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Steady {
    /// Time from t0 to the start of the first window that matches the baseline.
    pub after: Option<u64>,
    /// Like `after`, but for throughput only.
    pub throughput: Option<u64>,
    /// Like `after`, but for p99 only. It counts only once throughput has recovered, because the p99 of a few
    /// operations is meaningless.
    pub p99: Option<u64>,
    pub reason: Option<String>,
}

impl Load {
    pub fn new(recorded: &Recorded) -> Self {
        Self {
            completions: successes(recorded),
            method: recorded.method,
            start: recorded.marks.load_start,
            end: recorded.marks.load_end,
        }
    }

    /// Returns the medians over the windows between two times, or `None` if they are less than two windows apart.
    pub fn baseline(&self, from: u64, to: u64) -> Option<Rate> {
        let from = from.max(self.start);
        if to.saturating_sub(from) < 2 * self.method.hold {
            return None;
        }
        let windows: Vec<Rate> = self.windows(from, to).map(|(_, rate)| rate).collect();
        let median =
            |metric: fn(&Rate) -> f64| by_rank(&Vec::from_iter(windows.iter().map(metric)), 0.5);
        Some(Rate {
            ops_per_second: median(|rate| rate.ops_per_second)?,
            p99_ms: median(|rate| rate.p99_ms)?,
        })
        .filter(|rate| rate.ops_per_second > 0.0)
    }

    /// Finds the first window that matches the baseline, starts no earlier than `first_success`, and ends by `end`.
    pub fn steady(
        &self,
        t0: u64,
        first_success: u64,
        end: u64,
        next: Option<u32>,
        baseline: Option<Rate>,
    ) -> Steady {
        let Some(base) = baseline else {
            return Steady {
                reason: Some(format!(
                    "no baseline: no fault-free interval of {} ms before the fault",
                    ms(2 * self.method.hold)
                )),
                ..Steady::default()
            };
        };
        let end = end.min(self.end);
        let throughput_ratio = |rate: &Rate| rate.ops_per_second / base.ops_per_second;
        let p99_ratio = |rate: &Rate| rate.p99_ms / base.p99_ms.max(0.001);
        let throughput_recovered =
            |rate: &Rate| throughput_ratio(rate) >= self.method.steady_throughput;
        let latency_recovered = |rate: &Rate| p99_ratio(rate) <= self.method.steady_p99;
        let windows: Vec<(u64, Rate)> = self
            .windows(t0, end)
            .filter(|(from, _)| *from >= first_success)
            .collect();
        let first = |predicate: &dyn Fn(&(u64, Rate)) -> bool| {
            let window = windows.iter().find(|window| predicate(window));
            window.map(|(from, _)| from - t0)
        };
        let after = first(&|(_, rate)| throughput_recovered(rate) && latency_recovered(rate));
        let throughput = first(&|(_, rate)| throughput_recovered(rate));
        let p99 = throughput.and_then(|throughput_at| {
            first(&|(from, rate)| *from >= t0 + throughput_at && latency_recovered(rate))
        });
        let reason = after.is_none().then(|| {
            let until = match next {
                Some(id) => format!("before fault {id}, {:.0} ms after this one", ms_between(t0, end)),
                None => format!("before the load ended, {:.0} ms later", ms_between(t0, end)),
            };
            let best = windows
                .iter()
                .map(|(_, rate)| rate)
                .max_by(|a, b| a.ops_per_second.total_cmp(&b.ops_per_second));
            match best {
                None => format!("no complete window of {} ms {until}", ms(self.method.hold)),
                Some(rate) => format!(
                    "not {until}: at best {:.0} % of the baseline's throughput, with {:.1} times its p99",
                    100.0 * throughput_ratio(rate),
                    p99_ratio(rate)
                ),
            }
        });
        Steady {
            after,
            throughput,
            p99,
            reason,
        }
    }

    fn windows(&self, from: u64, to: u64) -> impl Iterator<Item = (u64, Rate)> + '_ {
        let hold = self.method.hold.max(10);
        (0..)
            .map(move |n| from + n * (hold / 10))
            .take_while(move |start| start + hold <= to)
            .map(move |start| (start, self.rate(start, start + hold)))
    }

    fn rate(&self, from: u64, to: u64) -> Rate {
        let first = self.completions.partition_point(|(at, _)| *at < from);
        let last = self.completions.partition_point(|(at, _)| *at < to);
        let mut latencies: Vec<u64> = self.completions[first..last]
            .iter()
            .map(|(_, l)| *l)
            .collect();
        let rank = rank_of(latencies.len(), 0.99);
        let p99 = rank.map_or(0, |rank| *latencies.select_nth_unstable(rank).1);
        Rate {
            ops_per_second: latencies.len() as f64 * 1e9 / (to - from) as f64,
            p99_ms: ms(p99),
        }
    }
}
