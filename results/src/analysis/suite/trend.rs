//! Trends of a suite's metrics over its suite runs, and their change points.
//!
//! Each suite run contributes one value: the median of the test's planned runs. Corpus seeds and reruns are excluded,
//! because they were selected for failing. The significance level of [`change_points`] is corrected for the number of
//! series.

use super::readings::with_one_definition;
use super::summary::{Summary, TestSummary};
use crate::analysis::metrics::{Better, Metric};
use crate::analysis::statistics::censored::{self, Reading};
use crate::analysis::statistics::change::{ChangePoint, change_points, levels};
use crate::analysis::statistics::median;
use crate::records::suite::{Resolution, Run, RunReason};
use itertools::Itertools;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Metrics that always get a trend, in addition to those with thresholds.
const DEFAULT_METRICS: [&str; 5] = [
    "throughput.ok",
    "latency.p99",
    "outage.longest",
    "rto.first_write_p50",
    "rto.steady_p50",
];
/// Significance level for all series of a suite together.
const ALPHA: f64 = 0.05;
/// The smallest p-value that the permutation test can produce.
const MIN_P: f64 = 0.001;
/// Minimum relative change to report, as in comparisons.
const MIN_CHANGE: f64 = 0.02;
const MAX_SUITE_RUNS: usize = 200;

/// One metric of one test over the suite runs, oldest first.
#[derive(Clone, Debug, PartialEq)]
pub struct Trend {
    pub test: String,
    pub metric: &'static Metric,
    /// The name and the value of each suite run.
    pub points: Vec<(String, Reading)>,
    pub changes: Vec<ChangePoint>,
    pub resolution: Resolution,
}

/// A change point of a trend, as it is reported.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Shift {
    pub test: String,
    pub metric: String,
    /// The first suite run at the new level.
    pub night: String,
    /// Number of suite runs at the new level, including the first.
    pub nights: usize,
    /// The median before the change, in the unit of the metric. `after` is the median after it.
    pub before: f64,
    pub after: f64,
    /// Whether `before` is only a lower bound, because too many recoveries were censored.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub before_at_least: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub after_at_least: bool,
    pub worse: bool,
    pub p: f64,
    pub resolution: Resolution,
}

impl Trend {
    pub fn readings(&self) -> Vec<Reading> {
        self.points.iter().map(|(_, reading)| *reading).collect()
    }

    /// Returns the start index, exclusive end index and median of each segment between change points.
    pub fn segments(&self) -> Vec<(usize, usize, Reading)> {
        levels(&self.readings(), &self.changes)
    }
}

/// Returns the trends of the tests of a suite run, for the metrics that have at least two values.
pub fn trends(summary: &Summary, history: &[Run]) -> Vec<Trend> {
    let mut trends: Vec<Trend> = summary
        .tests
        .iter()
        .flat_map(|test| test_trends(test, history))
        .filter(|trend| trend.points.len() > 1)
        .collect();
    let alpha = (ALPHA / trends.len().max(1) as f64).max(MIN_P);
    for trend in &mut trends {
        let values = censored::ranked(&trend.readings());
        trend.changes = change_points(&values, alpha, 1);
        let levels: Vec<Reading> = trend.segments().iter().map(|(.., level)| *level).collect();
        let mut pairs = levels.windows(2);
        trend.changes.retain(|_| match pairs.next() {
            Some([Reading::Exactly(before), Reading::Exactly(after)]) => {
                (after - before).abs() >= MIN_CHANGE * before.abs()
            }
            // With a censored median, the size of the change is unknown, so keep it.
            _ => true,
        });
    }
    trends
}

fn metrics_with_trends(test: &TestSummary) -> impl Iterator<Item = &'static Metric> {
    let all = crate::analysis::metrics::ALL.iter();
    all.filter(|metric| {
        test.expect.contains_key(metric.name) || DEFAULT_METRICS.contains(&metric.name)
    })
}

fn test_trends(test: &TestSummary, history: &[Run]) -> Vec<Trend> {
    let trends = metrics_with_trends(test).map(|metric| {
        let (runs, _) = with_one_definition(history, &test.name, metric);
        let planned = runs
            .into_iter()
            .filter(|run| run.because == RunReason::Planned);
        let suite_runs = BTreeMap::from_iter(planned.into_group_map_by(|run| &run.night));
        let skipped = suite_runs.len().saturating_sub(MAX_SUITE_RUNS);
        let points = suite_runs
            .iter()
            .skip(skipped)
            .filter_map(|(suite_run, runs)| {
                let readings =
                    Vec::from_iter(runs.iter().filter_map(|run| run.reading(metric.name)));
                Some((
                    (*suite_run).to_owned(),
                    censored::quantile(&readings, median)?,
                ))
            });
        Trend {
            test: test.name.clone(),
            metric,
            points: points.collect(),
            changes: Vec::new(),
            resolution: test.resolution,
        }
    });
    trends.collect()
}

/// Returns a remark that names the trends which leave out earlier suite runs, for as long as those are the majority.
pub(super) fn restart_remark(summary: &Summary, history: &[Run]) -> Option<String> {
    let restarted = summary.tests.iter().flat_map(|test| {
        metrics_with_trends(test).filter(|metric| {
            let (runs, left_out) = with_one_definition(history, &test.name, metric);
            left_out >= runs.iter().unique_by(|run| &run.night).count().max(1)
        })
    });
    let names = Vec::from_iter(restarted.map(|metric| metric.name.to_owned()).unique());
    Some(format!(
        "The trends of {} have started again, because their definitions were corrected.",
        crate::amounts::listed(&names)?
    ))
}

/// Returns the latest change point of each trend, with regressions first.
pub fn shifts(trends: &[Trend]) -> Vec<Shift> {
    let mut shifts: Vec<Shift> = trends
        .iter()
        .filter_map(|trend| {
            let change = trend.changes.last()?;
            let mut levels = trend.segments().into_iter().map(|(_, _, level)| level);
            let (after, before) = (levels.next_back()?, levels.next_back()?);
            let rose = match (before, after) {
                (Reading::Exactly(_), Reading::AtLeast(_)) => true,
                (Reading::AtLeast(_), Reading::Exactly(_)) => false,
                _ => after.known() > before.known(),
            };
            Some(Shift {
                test: trend.test.clone(),
                metric: trend.metric.name.to_owned(),
                night: trend.points[change.at].0.clone(),
                nights: trend.points.len() - change.at,
                before: before.known(),
                after: after.known(),
                before_at_least: !before.is_exact(),
                after_at_least: !after.is_exact(),
                worse: rose == (trend.metric.better == Better::Lower),
                p: change.p,
                resolution: trend.resolution,
            })
        })
        .collect();
    shifts.sort_by_key(|shift| (!shift.worse, shift.nights));
    shifts
}

impl std::fmt::Display for Shift {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let format_level = |value, at_least| {
            self.resolution
                .format_in_sentence(Reading::new(value, at_least), &self.metric)
        };
        write!(
            f,
            "{} of {} became {}: from {} to {}, since suite run {} ({})",
            self.metric,
            self.test,
            if self.worse { "worse" } else { "better" },
            format_level(self.before, self.before_at_least),
            format_level(self.after, self.after_at_least),
            self.night,
            crate::amounts::pluralize(self.nights, "suite run")
        )
    }
}

#[cfg(test)]
mod tests {
    use super::super::summary::tests::{plan, run};
    use super::*;
    use crate::records::suite::RunOutcome;

    /// Returns the history of a test whose throughput drops after the first 15 suite runs.
    fn history(suite_runs: u32) -> Vec<Run> {
        (0..suite_runs)
            .flat_map(|suite_run| {
                let level = if suite_run < 15 { 500.0 } else { 400.0 };
                let noise = f64::from(suite_run * 7919 % 13);
                [RunReason::Planned, RunReason::Corpus].map(|because| Run {
                    night: format!("2026{suite_run:04}"),
                    because,
                    metrics: BTreeMap::from([
                        (
                            "throughput.ok".to_owned(),
                            match because {
                                RunReason::Planned => level + noise,
                                _ => 1.0,
                            },
                        ),
                        ("latency.p99".to_owned(), 10.0 + noise),
                    ]),
                    ..run(1, "a", suite_run.into(), RunOutcome::Valid)
                })
            })
            .collect()
    }

    fn trends_after(suite_runs: u32) -> Vec<Trend> {
        let history = history(suite_runs);
        let summary = Summary::new(&plan(&[("a", &[])]), Vec::new(), false, Vec::new());
        trends(&summary, &history)
    }

    #[test]
    fn a_drop_is_located_and_reported_as_worse() {
        let trends = trends_after(30);
        let shifts = shifts(&trends);
        assert_eq!(shifts.len(), 1, "{shifts:?}");
        assert_eq!(
            (shifts[0].night.as_str(), shifts[0].nights),
            ("20260015", 15)
        );
        let text = shifts[0].to_string();
        assert!(
            text.starts_with("throughput.ok of a became worse: from 50"),
            "{text}"
        );
    }

    #[test]
    fn suite_runs_with_censored_recoveries_count_as_worse() {
        let name = "rto.steady_p50";
        let history: Vec<Run> = (0..30u32)
            .map(|suite_run| {
                let ms = 900.0 + f64::from(suite_run * 7919 % 13);
                let mut run = Run {
                    night: format!("2026{suite_run:04}"),
                    ..run(1, "a", suite_run.into(), RunOutcome::Valid)
                };
                // A slow recovery that is censored early has a small lower bound.
                if suite_run < 15 {
                    run.metrics.insert(name.into(), ms)
                } else {
                    run.at_least.insert(name.into(), ms / 2.0)
                };
                run
            })
            .collect();
        let summary = Summary::new(&plan(&[("a", &[])]), Vec::new(), false, Vec::new());
        let shifts = shifts(&trends(&summary, &history));
        let shift = shifts.iter().find(|shift| shift.metric == name).unwrap();
        assert!(shift.worse && shift.night == "20260015", "{shift:?}");
        let text = shift.to_string();
        assert!(
            text.contains("became worse: from 90") && text.contains("to at least 45"),
            "{text}"
        );
    }

    #[test]
    fn corpus_seeds_are_excluded() {
        let trends = trends_after(3);
        let throughput = trends.iter().find(|t| t.metric.name == "throughput.ok");
        let points = &throughput.unwrap().points;
        assert_eq!(points.len(), 3);
        assert!(points.iter().all(|(_, value)| value.known() >= 500.0));
    }

    #[test]
    fn a_trend_needs_two_suite_runs() {
        assert!(trends_after(1).is_empty());
    }
}
