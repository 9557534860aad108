//! Thresholds on the metrics of a run: `rto.steady_p95: "< 5s"`, `rpo.lost: 0`, `throughput.ok: ">= 500/s"`.
//!
//! Thresholds are parsed before anything runs, so a typo is an error that names the metric. A threshold on a metric that a run
//! did not measure is undecided, because "no data" must look neither like "no loss" nor like a loss. So is one that a lower
//! bound does not decide.
//!
//! `no regression` may appear alone or after a comma. It is not evaluated for a single run but [over the history of
//! suite runs](super::regression).

use crate::analysis::measure::Results;
use crate::analysis::metrics::{self, Better, Metric, Unit};
use crate::analysis::statistics::censored::Reading;
use crate::records::measurement::TargetStatus;
pub use crate::records::suite::ThresholdResult;
use itertools::Itertools;
use serde::Serialize;
use std::cmp::Ordering::{self, Equal, Greater, Less};
use std::collections::BTreeMap;
use std::fmt;
use text::{similar, units};

/// Thresholds, keyed by metric name.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[serde(transparent)]
pub struct Expectations(BTreeMap<String, Expected>);

#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(transparent)]
struct Expected {
    text: String,
    #[serde(skip)]
    fixed: Option<Threshold>,
}

const NO_REGRESSION: &str = "no regression";

/// If `expected` includes `no regression`, returns its start date in the format of suite run names. An empty string
/// means that all suite runs count.
pub(super) fn no_regression_since(expected: &str) -> Option<String> {
    let mut parts = expected.split(',');
    let rest = parts.find_map(|part| part.trim().strip_prefix(NO_REGRESSION))?;
    Some(rest.chars().filter(char::is_ascii_digit).collect())
}

impl Expected {
    fn parse(text: &str, unit: Unit) -> Result<Self, String> {
        let (mut parts, mut fixed) = (Vec::new(), None);
        let normalize = |part: &str| part.split_whitespace().join(" ").to_lowercase();
        let (relative, others): (Vec<&str>, Vec<&str>) = text
            .split(',')
            .partition(|part| normalize(part).starts_with("no"));
        if !others.is_empty() {
            // Join the parts again, so that `1,000` is reported as a typo instead of being read as two thresholds.
            let threshold = Threshold::parse(&others.join(","), unit)?;
            parts.push(threshold.text.clone());
            fixed = Some(threshold);
        }
        for part in relative.into_iter().map(normalize) {
            let day = |rest: &str| {
                rest.strip_prefix(" since ")?
                    .parse::<jiff::civil::Date>()
                    .ok()
            };
            parts.push(match part.strip_prefix(NO_REGRESSION).map(|rest| (rest, day(rest))) {
                Some(("", _)) => part,
                Some((_, Some(day))) => format!("{NO_REGRESSION} since {day}"),
                _ => return Err(format!(
                    "{part:?} is not a threshold; expected \"{NO_REGRESSION}\" or \"{NO_REGRESSION} since 2026-01-31\""
                )),
            });
        }
        Ok(Self {
            text: parts.join(", "),
            fixed,
        })
    }
}

/// A condition on the value of a metric.
#[derive(Clone, Debug, PartialEq)]
pub struct Threshold {
    /// The allowed orderings of the value relative to the bound.
    allowed: &'static [Ordering],
    /// The bound, in the unit of the metric.
    bound: f64,
    /// The threshold as written, including its relation.
    text: String,
}

/// The relations, longest first, because `<` is a prefix of `<=`.
const RELATIONS: [(&str, &[Ordering]); 6] = [
    ("<=", &[Less, Equal]),
    (">=", &[Greater, Equal]),
    ("==", &[Equal]),
    ("<", &[Less]),
    (">", &[Greater]),
    ("=", &[Equal]),
];

impl Expectations {
    /// Parses pairs of metric name and threshold. An error names the metric.
    pub fn parse<'a>(
        written: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> Result<Self, String> {
        let mut read = BTreeMap::new();
        for (name, text) in written {
            let metric = Metric::by_name(name).ok_or_else(|| unknown(name))?;
            let threshold =
                Expected::parse(text, metric.unit).map_err(|error| format!("{name}: {error}"))?;
            read.insert(name.to_owned(), threshold);
        }
        Ok(Self(read))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns each metric name with the text of its threshold.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0
            .iter()
            .map(|(name, threshold)| (name.as_str(), threshold.text.as_str()))
    }

    /// Names a threshold that no run would meet, and says what was probably meant.
    pub fn why_unattainable(&self) -> Option<String> {
        self.0.iter().find_map(|(name, expected)| {
            let why = expected
                .fixed
                .as_ref()?
                .why_unattainable(Metric::by_name(name)?)?;
            Some(format!("{name}: {why}"))
        })
    }

    /// Evaluates every fixed threshold against the results of a run.
    pub fn evaluate(&self, results: &Results) -> Vec<ThresholdResult> {
        self.0
            .iter()
            .filter_map(|(name, expected)| {
                let found = Metric::by_name(name)
                    .and_then(|metric| metric.reading(results))
                    .filter(|reading| reading.known().is_finite());
                Some(expected.fixed.as_ref()?.gate(name, found))
            })
            .collect()
    }
}

impl Threshold {
    fn parse(text: &str, unit: Unit) -> Result<Self, String> {
        let text = text.trim();
        let parsed_relation = RELATIONS
            .iter()
            .find_map(|(sign, relation)| Some((*relation, text.strip_prefix(sign)?)));
        let (allowed, amount) = parsed_relation.unwrap_or((&[Equal], text));
        let bound = amount_in(amount.trim(), unit)
            .ok_or_else(|| format!("{text:?} is not a threshold; expected {}", expected(unit)))?;
        Ok(Self {
            allowed,
            bound,
            text: match parsed_relation {
                Some(_) => text.to_owned(),
                None => format!("== {text}"),
            },
        })
    }

    fn why_unattainable(&self, metric: &Metric) -> Option<String> {
        let amount = self.text.trim_start_matches(['<', '>', '=', ' ']);
        let is_continuous = matches!(metric.unit, Unit::Time | Unit::Seconds | Unit::PerSecond);
        if is_continuous && self.allowed == [Equal] && self.bound > 0.0 {
            let relation = if metric.unit == Unit::PerSecond {
                ">="
            } else {
                "<"
            };
            return Some(format!(
                "no measurement is exactly {amount}; write \"{relation} {amount}\""
            ));
        }
        // The other ratios, for which lower is better, can exceed 1.
        let is_share = metric.unit == Unit::Ratio && metric.better == Better::Higher;
        if is_share && self.bound > 1.0 && !self.allowed.contains(&Less) {
            return Some(format!(
                "a share cannot exceed 1, which is 100%; write \">= {}%\" for a percentage",
                amount.trim_end_matches(['%', ' '])
            ));
        }
        None
    }

    fn holds(&self, found: Reading) -> bool {
        let ordering = found.known().partial_cmp(&self.bound);
        // A censored value may be arbitrarily large.
        let is_certain = found.is_exact() || self.allowed.contains(&Greater);
        is_certain && ordering.is_some_and(|ordering| self.allowed.contains(&ordering))
    }

    /// Returns whether some value from `min` on satisfies it.
    fn may_hold_from(&self, min: f64) -> bool {
        self.allowed.contains(&Greater) || min < self.bound || self.holds(Reading::Exactly(min))
    }

    fn gate(&self, metric: &str, found: Option<Reading>) -> ThresholdResult {
        ThresholdResult {
            metric: metric.to_owned(),
            expected: self.text.clone(),
            found: found.map(Reading::known),
            at_least: found.is_some_and(|found| !found.is_exact()),
            passed: found.is_some_and(|found| self.holds(found)),
        }
    }
}

impl Serialize for Threshold {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.text)
    }
}

impl ThresholdResult {
    /// Returns whether the threshold was met, missed, or could not be decided. Only the first counts as `passed`.
    pub fn status(&self) -> TargetStatus {
        if self.passed {
            return TargetStatus::Met;
        }
        let Some(found) = self.found else {
            return TargetStatus::Undecided;
        };
        let unit = Metric::by_name(&self.metric).map(|metric| metric.unit);
        let threshold = unit.and_then(|unit| Threshold::parse(&self.expected, unit).ok());
        match threshold {
            Some(threshold) if self.at_least && threshold.may_hold_from(found) => {
                TargetStatus::Undecided
            }
            _ => TargetStatus::Missed,
        }
    }

    /// Formats the measured value.
    pub fn found(&self) -> String {
        match self.found {
            None => "not measured".to_owned(),
            Some(found) => {
                metrics::format_in_sentence(Reading::new(found, self.at_least), &self.metric)
            }
        }
    }
}

impl fmt::Display for ThresholdResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} is {}, expected {}",
            self.metric,
            self.found(),
            self.expected
        )
    }
}

/// Parses an amount into the unit of a metric. Returns `None` if it has a unit of another dimension.
fn amount_in(text: &str, unit: Unit) -> Option<f64> {
    let (digits, suffix) = units::number_and_unit(text);
    let number: f64 = digits.parse().ok()?;
    let nanos = || units::duration(text).map(|time| time.as_nanos() as f64);
    match (unit, suffix) {
        // Zero needs no unit.
        (_, "") if number == 0.0 => Some(number),
        (Unit::Time, _) => Some(nanos()? / 1e6),
        (Unit::Seconds, _) => Some(nanos()? / 1e9),
        (Unit::Bytes, _) => units::size(text).map(|bytes| bytes as f64),
        (Unit::Count | Unit::Ratio, "") | (Unit::PerSecond, "/s") => Some(number),
        // Parse as a decimal, because 99.9 / 100 is not exactly 0.999 in floating point.
        (Unit::Ratio, "%") => format!("{digits}e-2").parse().ok(),
        (Unit::Count | Unit::Ratio | Unit::PerSecond, _) => None,
    }
}

fn expected(unit: Unit) -> String {
    let what = match unit {
        Unit::Time | Unit::Seconds => "a duration with its unit",
        Unit::Bytes => "a size with its unit",
        Unit::Count => "a number without unit",
        Unit::PerSecond => "a rate",
        Unit::Ratio => "a number or a percentage",
    };
    format!("a relation and {what}, such as \"<= {}\"", unit.example())
}

fn unknown(name: &str) -> String {
    let known = || metrics::ALL.iter().map(|metric| metric.name);
    match similar::closest(name, known()) {
        Some(suggestion) => format!("{name}: no such metric; did you mean {suggestion}?"),
        None => format!(
            "{name}: no such metric; the metrics are {}",
            known().join(", ")
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn threshold(text: &str, unit: Unit) -> Threshold {
        Threshold::parse(text, unit).unwrap()
    }

    #[test]
    fn thresholds_are_read_in_the_unit_of_their_metric() {
        for (text, unit, bound) in [
            ("< 5s", Unit::Time, 5_000.0),
            ("<= 1.5 s", Unit::Time, 1_500.0),
            ("<20ms", Unit::Seconds, 0.02),
            ("0", Unit::Count, 0.0),
            ("0", Unit::Time, 0.0),
            (">= 500/s", Unit::PerSecond, 500.0),
            (">= 99.9 %", Unit::Ratio, 0.999),
            (">= 0.999", Unit::Ratio, 0.999),
            ("<= 64MiB", Unit::Bytes, 67_108_864.0),
        ] {
            assert_eq!(threshold(text, unit).bound, bound, "{text}");
        }
    }

    #[test]
    fn a_unit_that_is_missing_or_of_another_kind_is_refused() {
        for (text, unit) in [
            ("< 5", Unit::Time),
            ("< 5MiB", Unit::Time),
            ("5s", Unit::Count),
            (">= 500", Unit::PerSecond),
            ("many", Unit::Count),
            ("", Unit::Count),
            ("< -1s", Unit::Time),
            ("!= 3", Unit::Count),
        ] {
            let error = Threshold::parse(text, unit).unwrap_err();
            assert!(error.contains("expected a relation"), "{text}: {error}");
        }
    }

    #[test]
    fn each_relation_is_evaluated_correctly() {
        for (text, holds, fails) in [
            ("< 5", 4.0, 5.0),
            ("<= 5", 5.0, 6.0),
            ("== 5", 5.0, 4.0),
            ("5", 5.0, 6.0),
            (">= 5", 5.0, 4.0),
            ("> 5", 6.0, 5.0),
        ] {
            let threshold = threshold(text, Unit::Count);
            let holds = [holds, fails].map(|value| threshold.holds(Reading::Exactly(value)));
            assert_eq!(holds, [true, false], "{text}");
        }
    }

    #[test]
    fn a_lower_bound_meets_only_thresholds_that_it_implies() {
        for (text, at_least, is_met) in [
            ("< 5", 1.0, false),
            ("<= 5", 5.0, false),
            ("== 5", 5.0, false),
            (">= 5", 5.0, true),
            (">= 5", 4.0, false),
            ("> 5", 5.0, false),
            ("> 5", 6.0, true),
        ] {
            let found = Reading::AtLeast(at_least);
            assert_eq!(threshold(text, Unit::Count).holds(found), is_met, "{text}");
        }
        let gate =
            threshold("< 2s", Unit::Time).gate("rto.steady_p95", Some(Reading::AtLeast(1_400.0)));
        assert!(!gate.passed);
        assert_eq!(
            gate.to_string(),
            "rto.steady_p95 is at least 1.40 s, expected < 2s"
        );
    }

    #[test]
    fn no_regression_stands_alone_or_beside_a_threshold() {
        for (text, is_fixed, since) in [
            ("no regression", false, Some("")),
            (
                "< 5s,No  Regression since 2026-01-31",
                true,
                Some("20260131"),
            ),
            ("< 5s", true, None),
        ] {
            let expected = Expected::parse(text, Unit::Time).unwrap();
            assert_eq!(expected.fixed.is_some(), is_fixed, "{text}");
            assert_eq!(no_regression_since(&expected.text).as_deref(), since);
        }
        for text in ["no regresion", "no regression since May", "< 1,000"] {
            assert!(Expected::parse(text, Unit::Count).is_err(), "{text}");
        }
    }

    #[test]
    fn an_unmeasured_metric_misses_its_threshold() {
        let gate = threshold("0", Unit::Count).gate("rpo.lost", None);
        assert!(!gate.passed);
        assert_eq!(gate.to_string(), "rpo.lost is not measured, expected == 0");
    }

    #[test]
    fn an_unknown_metric_is_named_with_a_suggestion() {
        let error = Expectations::parse([("rto.steady_p96", "< 5s")]).unwrap_err();
        assert_eq!(
            error,
            "rto.steady_p96: no such metric; did you mean rto.steady_p95?"
        );
        let error = Expectations::parse([("x", "0")]).unwrap_err();
        assert!(error.contains("the metrics are throughput.ok"), "{error}");
    }
}
