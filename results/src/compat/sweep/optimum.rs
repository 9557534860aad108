//! Computes the optimum checkpoint interval for a given mean time between failures: the interval that minimizes the
//! combined cost of checkpoints and of the work that is redone after failures.
//!
//! The formulas are from Young, "A first order approximation to the optimum checkpoint interval", CACM 17(9), 1974, and
//! Daly, "A higher order estimate of the optimum checkpoint interval for restart dumps", FGCS 22, 2006, equations 20
//! (first order) and 37 (higher order). For exponentially distributed failures, the exact optimum follows from the
//! Lambert W function. All three assume that work stops during a checkpoint, and that all work since the checkpoint is
//! redone after a failure. A store that replays its log does less: it replays at r entries per second what was written
//! at w. Its work after a failure is therefore w/r of that, and its optimum is Young's times sqrt(r/w).
//!
//! C is the *overhead* of a checkpoint (the working time that it costs), not its *latency* L (the time that it takes to
//! write). The optimum typically does not depend on the latency (Vaidya, "Impact of checkpoint latency on overhead
//! ratio of a checkpointing scheme", IEEE Transactions on Computers 46(8), 1997). The two are equal if work stops for
//! the whole of L. A store that keeps serving during a checkpoint has a lower overhead.

use super::cost::Costs;
use crate::records::sweep::{Calibration, Interval};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The mean times between failures that are reported, in seconds: an hour, a day and thirty days.
pub const FAILURES: [f64; 3] = [3_600.0, 86_400.0, 30.0 * 86_400.0];

/// Optimum intervals between checkpoints, in seconds.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Optimum {
    /// Mean time between failures.
    pub failures_s: f64,
    pub young_s: f64,
    pub daly_s: f64,
    pub exact_s: f64,
    /// The optimum for a store that replays its log, in seconds and in entries.
    pub replay_s: Option<f64>,
    pub replay_entries: Option<f64>,
    /// The settings other than the interval that it applies to; empty if it applies to all.
    #[serde(default)]
    pub settings: String,
    /// Whether the overhead, and therefore the optimum, is only an upper bound.
    #[serde(default)]
    pub at_most: bool,
}

/// The working time that one checkpoint costs.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Overhead {
    /// The settings other than the interval that it applies to; empty if it applies to all.
    pub settings: String,
    pub ms: f64,
    /// Whether `ms` is only an upper bound, because the overhead was within the noise or not measured.
    pub at_most: bool,
}

/// Estimates the overhead as the share of throughput that a control loses against one without checkpoints, times its
/// interval. For each combination of the other settings, the control with the narrowest confidence interval is used. If
/// there is none, the time to write a checkpoint is the upper bound.
pub fn overheads(costs: &[Costs], calibration: &Calibration) -> Vec<Overhead> {
    let mut narrowest: BTreeMap<&str, Estimate> = BTreeMap::new();
    for (name, estimate) in costs
        .iter()
        .filter_map(|cost| Some((cost.name.as_str(), estimate(cost)?)))
    {
        let known = narrowest.entry(name).or_insert(estimate);
        if estimate.width() < known.width() {
            *known = estimate;
        }
    }
    let measured: Vec<Overhead> = narrowest
        .into_iter()
        .map(|(name, estimate)| estimate.overhead(name))
        .filter(|overhead| overhead.ms > 0.0)
        .collect();
    if !measured.is_empty() {
        return measured;
    }
    let write_time = calibration.checkpoint_ms.map(|measured| Overhead {
        settings: String::new(),
        ms: measured.mean,
        at_most: true,
    });
    write_time.into_iter().collect()
}

/// The overhead according to one control, in milliseconds.
#[derive(Clone, Copy)]
struct Estimate {
    mean: f64,
    low: f64,
    high: f64,
    /// The time to write a checkpoint, which bounds its overhead.
    write_time: f64,
}

/// Returns `None` if checkpoints run back to back, or the interval cannot be converted to a time.
fn estimate(cost: &Costs) -> Option<Estimate> {
    let relative_throughput = cost.kept?;
    let seconds = match cost.interval? {
        Interval::Entries(entries) => entries as f64 / cost.entries_per_s?.mean,
        Interval::Seconds(seconds) => seconds,
        Interval::Bytes(_) | Interval::Never => return None,
    };
    let (period, write_time) = (seconds * 1e3, cost.checkpoint_ms?);
    let lost = |relative_throughput: f64| (1.0 - relative_throughput) * period;
    (period >= write_time).then_some(Estimate {
        mean: lost(relative_throughput.mean),
        low: lost(relative_throughput.high?),
        high: lost(relative_throughput.low?),
        write_time,
    })
}

impl Estimate {
    fn width(self) -> f64 {
        self.high - self.low
    }

    fn overhead(self, settings: &str) -> Overhead {
        let is_significant = self.low > 0.0 && self.mean <= self.write_time;
        Overhead {
            settings: settings.to_owned(),
            ms: if is_significant {
                self.mean
            } else {
                self.high.min(self.write_time)
            },
            at_most: !is_significant,
        }
    }
}

/// Returns the optimum for each overhead and mean time between failures.
pub fn optima(overheads: &[Overhead], calibration: &Calibration) -> Vec<Optimum> {
    let write = calibration.write_per_s.map(|rate| rate.mean);
    let replay = calibration.replay_per_s.map(|rate| rate.mean);
    let optimum = |overhead: &Overhead, mtbf: f64| {
        let cost = overhead.ms / 1e3;
        let replay_s = write
            .zip(replay)
            .and_then(|(w, r)| replayed(cost, mtbf, w, r));
        Some(Optimum {
            failures_s: mtbf,
            young_s: young(cost, mtbf)?,
            daly_s: daly(cost, mtbf)?,
            exact_s: exact(cost, mtbf)?,
            replay_s,
            replay_entries: replay_s.zip(write).map(|(seconds, w)| seconds * w),
            settings: overhead.settings.clone(),
            at_most: overhead.at_most,
        })
    };
    overheads
        .iter()
        .flat_map(|overhead| FAILURES.map(|mtbf| optimum(overhead, mtbf)))
        .flatten()
        .collect()
}

/// Returns Young's first-order estimate, sqrt(2CM), or `None` if an argument is not positive. The arguments and the
/// result use the same unit of time. The interval excludes the checkpoint itself.
pub fn young(cost: f64, mtbf: f64) -> Option<f64> {
    (cost > 0.0 && mtbf > 0.0).then(|| (2.0 * cost * mtbf).sqrt())
}

/// Returns Daly's higher-order estimate. It equals the mean time between failures if a checkpoint costs at least twice
/// that.
pub fn daly(cost: f64, mtbf: f64) -> Option<f64> {
    let first = young(cost, mtbf)?;
    if cost >= 2.0 * mtbf {
        return Some(mtbf);
    }
    let part = cost / (2.0 * mtbf);
    Some(first * (1.0 + part.sqrt() / 3.0 + part / 9.0) - cost)
}

/// Returns the exact optimum for exponentially distributed failures: M (1 + W0(-exp(-C/M - 1))).
pub fn exact(cost: f64, mtbf: f64) -> Option<f64> {
    young(cost, mtbf)?;
    let w = lambert_w0(-(-cost / mtbf - 1.0).exp())?;
    Some(mtbf * (1.0 + w))
}

/// Returns the optimum for a log that is written at w entries per second and replayed at r: sqrt(2CM r/w).
pub fn replayed(cost: f64, mtbf: f64, write: f64, replay: f64) -> Option<f64> {
    let first = young(cost, mtbf)?;
    (write > 0.0 && replay > 0.0).then(|| first * (replay / write).sqrt())
}

/// Computes the principal branch of the Lambert W function, w exp(w) = x, by Halley's method. Returns `None` below
/// -1/e, where it is undefined.
fn lambert_w0(x: f64) -> Option<f64> {
    const BRANCH_POINT: f64 = -1.0 / std::f64::consts::E;
    if !(BRANCH_POINT..f64::INFINITY).contains(&x) {
        return None;
    }
    // Initial guess: a square-root expansion near the branch point, and the logarithm elsewhere.
    let mut w = if x < 0.0 {
        let p = (2.0 * (std::f64::consts::E * x + 1.0)).max(0.0).sqrt();
        -1.0 + p - p * p / 3.0
    } else {
        (1.0 + x).ln()
    };
    for _ in 0..64 {
        let e = w.exp();
        let residual = w * e - x;
        let slope = e * (w + 1.0);
        if residual == 0.0 || slope == 0.0 {
            break;
        }
        let step = residual / (slope - (w + 2.0) * residual / (2.0 * w + 2.0));
        w -= step;
        if step.abs() <= 1e-14 * (1.0 + w.abs()) {
            break;
        }
    }
    Some(w)
}

#[cfg(test)]
mod tests {
    use super::super::cost::Spread;
    use super::*;
    use crate::records::sweep::Measured;

    fn assert_near(value: Option<f64>, expected: f64, tolerance: f64) {
        let value = value.expect("there is a value");
        assert!(
            (value - expected).abs() <= tolerance,
            "{value} is not {expected}"
        );
    }

    /// Checks the values in Daly's figures 3 to 5, for a checkpoint of 5 minutes. All times are in minutes.
    #[test]
    fn the_optima_match_the_published_values() {
        for (mtbf, by_young, by_daly, exactly) in [
            (24.0 * 60.0, 120.00, 116.69, 116.69),
            (6.0 * 60.0, 60.00, 56.71, 56.71),
            (15.0, 12.25, 9.14, 9.17),
        ] {
            assert_near(young(5.0, mtbf), by_young, 0.005);
            assert_near(daly(5.0, mtbf), by_daly, 0.005);
            assert_near(exact(5.0, mtbf), exactly, 0.005);
        }
    }

    /// Compares the formula with a brute-force search over the expected time per unit of work.
    #[test]
    fn the_exact_optimum_minimizes_the_wasted_time() {
        let (cost, mtbf) = (5.0, 15.0);
        let wasted = |interval: f64| ((interval + cost) / mtbf).exp_m1() / interval;
        let best = (100..4_000)
            .map(|n| f64::from(n) / 100.0)
            .min_by(|a, b| wasted(*a).total_cmp(&wasted(*b)));
        assert_near(exact(cost, mtbf), best.unwrap(), 0.01);
    }

    #[test]
    fn a_log_that_is_replayed_allows_longer_intervals() {
        // C = 2 s, M = 1 h, r/w = 10.
        assert_near(replayed(2.0, 3_600.0, 1_000.0, 10_000.0), 379.5, 0.05);
        let rate = |interval: f64| 2.0 / interval + interval / 2.0 / 10.0 / 3_600.0;
        let best = (1..10_000)
            .map(|n| f64::from(n) / 10.0)
            .min_by(|a, b| rate(*a).total_cmp(&rate(*b)));
        assert_near(
            replayed(2.0, 3_600.0, 1_000.0, 10_000.0),
            best.unwrap(),
            0.1,
        );
    }

    fn control(interval: Interval, relative_throughput: [f64; 3]) -> Costs {
        let spread = |mean, low, high| Spread {
            mean,
            low: Some(low),
            high: Some(high),
        };
        Costs {
            cell: 1,
            interval: Some(interval),
            name: "checkpoint.mode=full".into(),
            runs: 3,
            entries_per_s: Some(spread(1_000.0, 990.0, 1_010.0)),
            kept: Some(spread(
                relative_throughput[0],
                relative_throughput[1],
                relative_throughput[2],
            )),
            p50_ms: None,
            p99_ms: None,
            bytes_per_entry: None,
            bytes_of_all_runs: false,
            checkpoints: None,
            write_amplification: None,
            longest_pause_ms: None,
            checkpoint_ms: Some(4_000.0),
            disk_bytes: None,
            resident_bytes: None,
        }
    }

    /// A checkpoint takes 4 s to write, during which the store keeps serving. One checkpoint every 10 s costs 10 % of
    /// the throughput.
    #[test]
    fn the_cost_of_a_checkpoint_is_its_overhead_and_not_its_latency() {
        let calibration = Calibration {
            checkpoint_ms: Measured::from_values(&[4_000.0]),
            ..Calibration::default()
        };
        let costs = [
            control(Interval::Entries(10_000), [0.9, 0.89, 0.91]),
            // Less precise than the first, so it is ignored.
            control(Interval::Seconds(60.0), [0.99, 0.95, 1.02]),
            // Checkpoints run back to back, so this is ignored too.
            control(Interval::Seconds(1.0), [0.5, 0.5, 0.5]),
        ];
        let found = overheads(&costs, &calibration);
        assert_eq!(found.len(), 1);
        assert!((found[0].ms - 1_000.0).abs() < 1e-6 && !found[0].at_most);
        let hourly = &optima(&found, &calibration)[0];
        // sqrt(2 * 1 s * 3600 s), where 4 s would make it twice as long.
        assert_near(Some(hourly.young_s), 84.85, 0.01);
        assert!(!hourly.at_most);
    }

    #[test]
    fn an_overhead_within_the_noise_is_an_upper_bound() {
        let calibration = Calibration {
            checkpoint_ms: Measured::from_values(&[4_000.0]),
            ..Calibration::default()
        };
        let overheads_for = |relative_throughput| {
            overheads(
                &[control(Interval::Seconds(10.0), relative_throughput)],
                &calibration,
            )
        };
        let within_noise = overheads_for([1.0, 0.98, 1.02]);
        assert!((within_noise[0].ms - 200.0).abs() < 1e-6 && within_noise[0].at_most);
        // The overhead is capped at the time to write a checkpoint.
        assert_eq!(overheads_for([0.7, 0.2, 1.1])[0].ms, 4_000.0);
        let unknown = overheads(&[], &calibration);
        assert!(unknown[0].ms == 4_000.0 && unknown[0].at_most);
        assert!(
            optima(&unknown, &calibration)
                .iter()
                .all(|optimum| optimum.at_most)
        );
    }

    #[test]
    fn invalid_parameters_have_no_optimum() {
        assert_eq!(young(0.0, 60.0), None);
        assert_eq!(daly(1.0, -1.0), None);
        assert_eq!(exact(f64::NAN, 1.0), None);
        assert_eq!(daly(10.0, 4.0), Some(4.0));
        assert_eq!(replayed(1.0, 1.0, 0.0, 1.0), None);
        assert_eq!(overheads(&[], &Calibration::default()), []);
        assert_eq!(optima(&[], &Calibration::default()), []);
    }

    #[test]
    fn lambert_w_inverts_w_exp_w() {
        // W(1) is the omega constant, W(e) = 1, W(-1/e) = -1.
        assert_near(lambert_w0(1.0), 0.567_143_290_409_784, 1e-12);
        assert_near(lambert_w0(std::f64::consts::E), 1.0, 1e-12);
        assert_near(lambert_w0(-1.0 / std::f64::consts::E), -1.0, 1e-6);
        assert_near(lambert_w0(0.0), 0.0, 0.0);
        assert_eq!(lambert_w0(-0.4), None);
        for x in [-0.36, -0.2, -0.01, 0.5, 10.0, 1e6] {
            let w = lambert_w0(x).unwrap();
            assert!((w * w.exp() - x).abs() <= 1e-12 * (1.0 + x.abs()), "{x}");
        }
    }
}
