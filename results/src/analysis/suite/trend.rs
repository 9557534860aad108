//! The measures of a suite over its nights, and where their level changed.
//!
//! One value a night: the median of the test's planned runs. Seeds that failed before and reruns are left out: they
//! were chosen for what they do. Change points are those of [`change_points`], held to a level that takes account
//! of how many series are searched.

use super::summary::{Summary, Tested};
use crate::analysis::metrics::{Better, Metric};
use crate::analysis::statistics::censored::{self, Reading};
use crate::analysis::statistics::change::{ChangePoint, change_points, levels};
use crate::analysis::statistics::median;
use crate::records::suite::{Because, Resolution, Run};
use itertools::Itertools;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Besides those with thresholds.
const ALWAYS: [&str; 5] = [
    "throughput.ok",
    "latency.p99",
    "outage.longest",
    "rto.first_success_p50",
    "rto.steady_p50",
];
/// Of all series of a suite together.
const ALPHA: f64 = 0.05;
/// The least p that the search can find.
const LEAST_P: f64 = 0.001;
/// A smaller change of level is nothing to tell of, as in a comparison.
const LEAST_CHANGE: f64 = 0.02;
const NIGHTS_MOST: usize = 200;

/// A measure of a test over the nights, the oldest first.
#[derive(Clone, Debug, PartialEq)]
pub struct Trend {
    pub test: String,
    pub metric: &'static Metric,
    /// Night and value, as far as that is known.
    pub points: Vec<(String, Reading)>,
    pub changes: Vec<ChangePoint>,
    pub resolution: Resolution,
}

/// A change of level, told of.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Shift {
    pub test: String,
    pub metric: String,
    /// The first night of the new level.
    pub night: String,
    /// Nights since, that one included.
    pub nights: usize,
    /// Medians of the nights to both sides, in the unit of the metric.
    pub before: f64,
    pub after: f64,
    /// They are at least that: too many recoveries were cut off.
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

    /// The first night of each stretch between changes, the one after its last, and its median.
    pub fn stretches(&self) -> Vec<(usize, usize, Reading)> {
        levels(&self.readings(), &self.changes)
    }
}

/// The trends of the tests of a night, of those measures that it has.
pub fn trends(summary: &Summary, history: &[Run]) -> Vec<Trend> {
    let mut trends: Vec<Trend> = summary
        .tests
        .iter()
        .flat_map(|test| of_test(test, history))
        .filter(|trend| trend.points.len() > 1)
        .collect();
    let alpha = (ALPHA / trends.len().max(1) as f64).max(LEAST_P);
    for trend in &mut trends {
        let values = censored::ranked(&trend.readings());
        trend.changes = change_points(&values, alpha, 1);
        let levels: Vec<Reading> = trend.stretches().iter().map(|(.., level)| *level).collect();
        let mut pairs = levels.windows(2);
        trend.changes.retain(|_| match pairs.next() {
            Some([Reading::Exactly(before), Reading::Exactly(after)]) => {
                (after - before).abs() >= LEAST_CHANGE * before.abs()
            }
            // By how much they differ is not known, only that they do.
            _ => true,
        });
    }
    trends
}

fn of_test(test: &Tested, history: &[Run]) -> Vec<Trend> {
    let planned = history
        .iter()
        .filter(|run| run.test == test.name && run.because == Because::Planned);
    let nights = BTreeMap::from_iter(planned.into_group_map_by(|run| &run.night));
    let skipped = nights.len().saturating_sub(NIGHTS_MOST);
    crate::analysis::metrics::ALL
        .iter()
        .filter(|metric| test.expect.contains_key(metric.name) || ALWAYS.contains(&metric.name))
        .map(|metric| {
            let nights = nights.iter().skip(skipped).filter_map(|(night, runs)| {
                let readings = runs.iter().filter_map(|run| run.reading(metric.name));
                let readings: Vec<Reading> = readings.collect();
                Some(((*night).to_owned(), censored::quantile(&readings, median)?))
            });
            Trend {
                test: test.name.clone(),
                metric,
                points: nights.collect(),
                changes: Vec::new(),
                resolution: test.resolution,
            }
        })
        .collect()
}

/// The newest change of each series, what became worse first.
pub fn shifts(trends: &[Trend]) -> Vec<Shift> {
    let mut shifts: Vec<Shift> = trends
        .iter()
        .filter_map(|trend| {
            let change = trend.changes.last()?;
            let mut levels = trend.stretches().into_iter().map(|(_, _, level)| level);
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
        let said = |value, at_least| {
            self.resolution
                .said(Reading::new(value, at_least), &self.metric)
        };
        write!(
            f,
            "{} of {} became {}: from {} to {}, since night {} ({})",
            self.metric,
            self.test,
            if self.worse { "worse" } else { "better" },
            said(self.before, self.before_at_least),
            said(self.after, self.after_at_least),
            self.night,
            crate::amounts::several(self.nights, "night")
        )
    }
}

#[cfg(test)]
mod tests {
    use super::super::summary::tests::{plan, run};
    use super::*;
    use crate::records::suite::Ended;

    /// Nights of a test whose throughput falls after the first 15.
    fn history(nights: u32) -> Vec<Run> {
        (0..nights)
            .flat_map(|night| {
                let level = if night < 15 { 500.0 } else { 400.0 };
                let noise = f64::from(night * 7919 % 13);
                [Because::Planned, Because::Corpus].map(|because| Run {
                    night: format!("2026{night:04}"),
                    because,
                    metrics: BTreeMap::from([
                        (
                            "throughput.ok".to_owned(),
                            match because {
                                Because::Planned => level + noise,
                                _ => 1.0,
                            },
                        ),
                        ("latency.p99".to_owned(), 10.0 + noise),
                    ]),
                    ..run(1, "a", night.into(), Ended::Valid)
                })
            })
            .collect()
    }

    fn found(nights: u32) -> Vec<Trend> {
        let history = history(nights);
        let summary = Summary::of(&plan(&[("a", &[])]), Vec::new(), false, Vec::new());
        trends(&summary, &history)
    }

    #[test]
    fn a_fall_is_found_at_its_night_and_said_to_be_worse() {
        let trends = found(30);
        let shifts = shifts(&trends);
        assert_eq!(shifts.len(), 1, "{shifts:?}");
        assert_eq!(
            (shifts[0].night.as_str(), shifts[0].nights),
            ("20260015", 15)
        );
        let said = shifts[0].to_string();
        assert!(
            said.starts_with("throughput.ok of a became worse: from 50"),
            "{said}"
        );
    }

    #[test]
    fn nights_whose_recoveries_were_cut_off_are_the_worse_ones() {
        let name = "rto.steady_p50";
        let history: Vec<Run> = (0..30u32)
            .map(|night| {
                let ms = 900.0 + f64::from(night * 7919 % 13);
                let mut run = Run {
                    night: format!("2026{night:04}"),
                    ..run(1, "a", night.into(), Ended::Valid)
                };
                // Cut off early, a slow recovery has a short bound.
                match night < 15 {
                    true => run.metrics.insert(name.into(), ms),
                    false => run.at_least.insert(name.into(), ms / 2.0),
                };
                run
            })
            .collect();
        let summary = Summary::of(&plan(&[("a", &[])]), Vec::new(), false, Vec::new());
        let shifts = shifts(&trends(&summary, &history));
        let shift = shifts.iter().find(|shift| shift.metric == name).unwrap();
        assert!(shift.worse && shift.night == "20260015", "{shift:?}");
        let said = shift.to_string();
        assert!(
            said.contains("became worse: from 90") && said.contains("to at least 45"),
            "{said}"
        );
    }

    #[test]
    fn seeds_chosen_for_what_they_do_are_left_out() {
        let trends = found(3);
        let throughput = trends.iter().find(|t| t.metric.name == "throughput.ok");
        let points = &throughput.unwrap().points;
        assert_eq!(points.len(), 3);
        assert!(points.iter().all(|(_, value)| value.known() >= 500.0));
    }

    #[test]
    fn one_night_is_no_trend() {
        assert!(found(1).is_empty());
    }
}
