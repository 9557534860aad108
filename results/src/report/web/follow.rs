//! Aggregates the records of a run in progress, line by line. Memory use grows with the duration of the run, not with
//! its number of operations.

use crate::analysis::measure::Latency;
use crate::report::plots::Series;
use checker::history::faults::FaultRecord;
use hdrhistogram::Histogram;
use serde::Deserialize;
use std::collections::HashMap;

/// Maximum number of seconds to keep. Later operations are counted but not plotted.
const SECONDS_MAX: usize = 4 * 3600;
/// Maximum number of points in a plot.
const BINS_MAX: usize = 300;
/// Maximum number of fault records to keep. No real run has more.
const FAULTS_MAX: usize = 10_000;

/// The aggregates of the lines that have been read so far.
#[derive(Clone, Debug, Default)]
pub struct Follow {
    pub ok: u64,
    pub fail: u64,
    pub unknown: u64,
    /// Number of lines that could not be parsed as events.
    pub not_understood: u64,
    /// Time of the newest event, in nanoseconds since the start of the run.
    pub newest: u64,
    pub faults: Vec<FaultRecord>,
    seconds: Vec<Second>,
    pending: HashMap<u64, u64>,
}

#[derive(Clone, Debug, Default)]
struct Second {
    outcome_counts: [u64; 3],
    /// Latencies of the operations that succeeded or timed out, in microseconds.
    latencies: Option<Histogram<u32>>,
    longest: u64,
}

#[derive(Deserialize)]
struct Line<'a> {
    #[serde(borrow)]
    process: Process<'a>,
    time: u64,
    #[serde(rename = "type")]
    kind: &'a str,
    error: Option<String>,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum Process<'a> {
    Client(u64),
    Nemesis(#[allow(dead_code)] &'a str),
}

impl Follow {
    /// Adds one line of `history.jsonl`.
    pub fn event(&mut self, line: &[u8]) {
        let Ok(line) = serde_json::from_slice::<Line<'_>>(line) else {
            // The first line is the header, and other lines may come from a newer version.
            self.not_understood += 1;
            return;
        };
        self.newest = self.newest.max(line.time);
        let Process::Client(process) = line.process else {
            return;
        };
        let outcome = match line.kind {
            "ok" => 0,
            "fail" => 1,
            "info" => 2,
            _ => {
                self.pending.insert(process, line.time);
                return;
            }
        };
        *[&mut self.ok, &mut self.fail, &mut self.unknown][outcome] += 1;
        let started_at = self.pending.remove(&process);
        let at = (line.time / 1_000_000_000) as usize;
        if at >= SECONDS_MAX {
            return;
        }
        if self.seconds.len() <= at {
            self.seconds.resize_with(at + 1, Second::default);
        }
        let second = &mut self.seconds[at];
        second.outcome_counts[outcome] += 1;
        let is_counted = outcome == 0 || line.error.as_deref().is_some_and(Latency::is_timeout);
        if let (true, Some(started_at)) = (is_counted, started_at) {
            let latency = line.time.saturating_sub(started_at);
            second.longest = second.longest.max(latency);
            let latencies = second.latencies.get_or_insert_with(latencies);
            latencies.saturating_record(latency.div_ceil(1_000));
        }
    }

    /// Adds one line of `faults.jsonl`.
    pub fn fault(&mut self, line: &[u8]) {
        if self.faults.len() < FAULTS_MAX
            && let Ok(record) = serde_json::from_slice::<FaultRecord>(line)
        {
            self.newest = self.newest.max(record.time);
            self.faults.push(record);
        }
    }

    /// Returns the mean number of successful operations per second over the last five complete seconds.
    pub fn rate(&self) -> f64 {
        let complete_seconds = self.seconds.len().saturating_sub(1);
        let last = &self.seconds[complete_seconds.saturating_sub(5)..complete_seconds];
        let ok: u64 = last.iter().map(|second| second.outcome_counts[0]).sum();
        ok as f64 / last.len().max(1) as f64
    }

    /// Returns the data for plots, in bins of whole seconds.
    pub fn series(&self) -> Series {
        let length = self.seconds.len().div_ceil(BINS_MAX).max(1);
        let mut series = Series {
            to_s: (self.seconds.len() as f64).max(1.0),
            bin_s: length as f64,
            ..Series::default()
        };
        for bin in self.seconds.chunks(length) {
            let mean_rate = |outcome: usize| -> f64 {
                let sum: u64 = bin
                    .iter()
                    .map(|second| second.outcome_counts[outcome])
                    .sum();
                sum as f64 / bin.len() as f64
            };
            series.ok.push(mean_rate(0));
            series.fail.push(mean_rate(1));
            series.unknown.push(mean_rate(2));
            let mut all = latencies();
            for histogram in bin.iter().filter_map(|second| second.latencies.as_ref()) {
                all.add(histogram).expect("both have the same bounds");
            }
            let quantile = |part: f64| {
                let found = all.median_equivalent(all.value_at_quantile(part));
                (!all.is_empty()).then_some(found as f64 / 1e3)
            };
            series.p50.push(quantile(0.5));
            series.p99.push(quantile(0.99));
            let longest = bin.iter().map(|second| second.longest).max();
            series
                .max
                .push(longest.filter(|ns| *ns > 0).map(|ns| ns as f64 / 1e6));
        }
        series
    }
}

/// Returns a histogram for up to one hour with an error of at most 5 %. It must be small, because there is one per
/// second.
fn latencies() -> Histogram<u32> {
    Histogram::new_with_bounds(1, 3_600_000_000, 1)
        .expect("constant bounds that hdrhistogram accepts")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(process: &str, time_ms: u64, kind: &str) -> Vec<u8> {
        let time = time_ms * 1_000_000;
        format!("{{\"index\":1,\"time\":{time},\"process\":{process},\"type\":\"{kind}\",\"f\":\"read\",\"value\":null}}").into_bytes()
    }

    #[test]
    fn operations_are_counted_by_outcome_and_time() {
        let mut follow = Follow::default();
        follow.event(b"{\"version\":1,\"workload\":\"register\",\"model\":\"register\"}");
        for at in 0..100 {
            follow.event(&line("7", at * 20, "invoke"));
            follow.event(&line("7", at * 20 + 10, "ok"));
        }
        follow.event(&line("\"nemesis\"", 2_100, "info"));
        follow.event(&line("8", 2_200, "invoke"));
        follow.event(&line("8", 2_300, "info"));
        assert_eq!((follow.ok, follow.fail, follow.unknown), (100, 0, 1));
        let series = follow.series();
        assert_eq!(series.ok, [50.0, 50.0, 0.0]);
        assert_eq!(series.unknown, [0.0, 0.0, 1.0]);
        let p50 = series.p50[0].unwrap();
        assert!((9.4..10.6).contains(&p50), "{p50}");
        assert_eq!(series.p50[2], None);
        assert_eq!(follow.newest, 2_300_000_000);
    }

    #[test]
    fn a_malformed_line_is_counted_and_otherwise_ignored() {
        let mut follow = Follow::default();
        follow.event(b"{\"ind");
        follow.fault(b"nonsense");
        assert_eq!(
            (follow.not_understood, follow.ok, follow.faults.len()),
            (1, 0, 0)
        );
        follow.series();
    }

    #[test]
    fn long_runs_have_few_points() {
        let mut follow = Follow::default();
        follow.event(&line("1", 3_600_000, "ok"));
        let series = follow.series();
        assert!(series.ok.len() <= 300, "{}", series.ok.len());
        assert_eq!(series.bin_s, 13.0);
    }
}
