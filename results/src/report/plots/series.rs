//! The data of the time plots: the run aggregated into bins of equal length. The HTML page embeds the same data, so
//! that its shared cursor can show the values at any time.

use super::strips;
use super::timeline::Timeline;
use crate::analysis::measure::completions;
use crate::analysis::statistics::nearest_rank;
use crate::records::recorded::Recorded;
use checker::Phase;
use serde::Serialize;

/// Time series with one value per bin, starting at `from_s`. A bin without observations is null.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Series {
    /// Seconds since the start of the run.
    pub from_s: f64,
    pub to_s: f64,
    pub bin_s: f64,
    /// Position of the time axis in the plots: its left edge, its right edge, and the width of the whole plot.
    pub scale: [i32; 3],
    /// Latency of the operations that succeeded or timed out, in milliseconds.
    pub p50: Vec<Option<f64>>,
    pub p99: Vec<Option<f64>>,
    pub max: Vec<Option<f64>>,
    /// Operations per second, by outcome.
    pub ok: Vec<f64>,
    pub fail: Vec<f64>,
    pub unknown: Vec<f64>,
    /// Percent of the probes that were served.
    pub served: Vec<Option<f64>>,
    /// Start, end and label of each leader's term. `faults` has the same form, with the fault's number before the
    /// label.
    pub leaders: Vec<(f64, f64, String)>,
    pub faults: Vec<(f64, f64, u32, String)>,
}

impl Series {
    pub(super) fn new(recorded: &Recorded, time: &Timeline) -> Self {
        let bins = time.bins();
        let mut latencies: Vec<Vec<u64>> = vec![Vec::new(); bins];
        let mut outcome_counts = [(); 3].map(|()| vec![0u64; bins]);
        for completion in completions(recorded) {
            let outcome = match completion.phase {
                Phase::Invoke => continue,
                Phase::Ok(_) => 0,
                Phase::Fail(_) => 1,
                Phase::Info(_) => 2,
            };
            if let Some(bin) = time.bin_of(completion.at) {
                outcome_counts[outcome][bin] += 1;
                latencies[bin].extend(completion.counted_latency(&recorded.run));
            }
        }
        for bin in &mut latencies {
            bin.sort_unstable();
        }
        let quantile = |quantile: f64| -> Vec<Option<f64>> {
            let bin_quantile = |bin: &Vec<u64>| {
                nearest_rank(bin, quantile).map(|ns: u64| round_significant(ns as f64 / 1e6))
            };
            latencies.iter().map(bin_quantile).collect()
        };
        let probes = time.served(recorded, |_| true);
        let per_second = 1e9 / time.bin() as f64;
        let rates = |counts: Vec<u64>| -> Vec<f64> {
            let rate = |n| (n as f64 * per_second).round();
            counts.into_iter().map(rate).collect()
        };
        let [ok, fail, unknown] = outcome_counts.map(rates);
        let frame = Timeline::frame(0, 0);
        Self {
            from_s: seconds(time.from),
            to_s: seconds(time.to),
            bin_s: seconds(time.bin()),
            scale: [frame.left, frame.right, frame.width],
            p50: quantile(0.5),
            p99: quantile(0.99),
            max: quantile(1.0),
            ok,
            fail,
            unknown,
            served: probes
                .into_iter()
                .map(|(served, all)| {
                    (all > 0).then(|| (f64::from(served) / f64::from(all) * 1e3).floor() / 10.0)
                })
                .collect(),
            leaders: strips::leaderships(&recorded.samples)
                .into_iter()
                .filter(|leadership| leadership.to > leadership.from)
                .filter_map(|leadership| {
                    let (node, term) = leadership.leader?;
                    let name = format!("{node} in term {term}");
                    Some((seconds(leadership.from), seconds(leadership.to), name))
                })
                .collect(),
            faults: time
                .faults
                .iter()
                .map(|band| {
                    let name = format!("{} {}", band.kind, band.targets);
                    (seconds(band.from), seconds(band.to), band.id, name)
                })
                .collect(),
        }
    }
}

/// Converts to seconds, rounded to milliseconds.
fn seconds(nanoseconds: u64) -> f64 {
    (nanoseconds as f64 / 1e6).round() / 1e3
}

/// Rounds to three significant digits, with a minimum of one microsecond. The plots show no more, and it keeps the page
/// small.
fn round_significant(ms: f64) -> f64 {
    let ms = ms.max(0.001);
    let unit = 10f64.powf(2.0 - ms.log10().floor());
    (ms * unit).round() / unit
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn latencies_keep_three_digits() {
        assert_eq!(round_significant(1.23456), 1.23);
        assert_eq!(round_significant(987.6), 988.0);
        assert_eq!(round_significant(0.0), 0.001);
        assert_eq!(round_significant(12_345.0), 12_300.0);
    }
}
