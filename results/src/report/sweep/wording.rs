//! Formats the findings of a sweep for the page, the terminal and Markdown.

use crate::TargetStatus;
use crate::amounts;
use crate::amounts::{or_else, ranged, rate};
use crate::analysis::metrics::{Unit, reading};
use crate::report::recommendation::{self, Wording};
use crate::sweep::{
    CheckedCandidate, Durability, Findings, Fit, Loss, MIN_SAMPLES_FOR_P95, Measured, Quantile,
    Recommendation, Scenario, Spread, Summary, Sweep, Target, Verdict,
};
use itertools::Itertools;

/// Returns the recommendation in a few sentences.
pub fn recommendation_sentences(sweep: &Sweep, findings: &Findings) -> Vec<String> {
    let recommendation = &findings.recommendation;
    let mut lines = Vec::from_iter(recommendation::violations(findings.violations.len()));
    if recommendation.target.is_given() {
        let (ranking, target) = (recommendation.ranking(), target(recommendation.target));
        let candidates = recommendation
            .judged
            .iter()
            .zip(findings.assessments(sweep));
        let mut undecided =
            candidates.filter(|(_, assessment)| assessment.status == TargetStatus::Undecided);
        match undecided.next() {
            Some((open, _)) if recommendation.chosen.is_none() => lines.extend([
                format!("It is undecided whether any setting meets {target}."),
                format!("With {}: {}.", named(open), open.misses.join("; ")),
            ]),
            _ => lines.extend(recommendation::sentences(&ranking, &target, recommendation)),
        }
    } else {
        lines.push("No target was given. Pass one, such as --rto 2s --rpo 0, to get the cheapest setting that meets it.".to_owned());
    }
    lines
}

impl Wording<CheckedCandidate> for Recommendation {
    fn name(&self, candidate: &CheckedCandidate) -> String {
        named(candidate)
    }

    fn misses(&self, candidate: &CheckedCandidate) -> String {
        candidate.misses.join("; ")
    }

    fn evidence(&self, candidate: &CheckedCandidate) -> Vec<String> {
        evidence(self, candidate)
    }
}

fn evidence(recommendation: &Recommendation, chosen: &CheckedCandidate) -> Vec<String> {
    let mut lines = Vec::new();
    if let Some(slowest) = chosen.slowest {
        let margin = recommendation.margin();
        let margin = margin.map_or(String::new(), |by| format!(", a margin of {by:.1}x"));
        lines.push(format!(
            "Its slowest recovery is the {} after {}: {} at the 95th percentile{margin}.",
            slowest.measure.name(),
            slowest.scenario,
            quantile(Some(slowest.p95)),
        ));
    }
    if chosen.least_n < MIN_SAMPLES_FOR_P95 && recommendation.target.rto_ms.is_some() {
        lines.push(format!(
            "The smallest cell has a sample size of {}. With fewer than {MIN_SAMPLES_FOR_P95} recoveries, the 95th percentile is the maximum.",
            chosen.least_n
        ));
    }
    if chosen.lost_elsewhere && recommendation.target.rpo_s.is_some() {
        lines.push("Its loss was measured with the same durability at other intervals.".to_owned());
    }
    lines
}

pub fn named(candidate: &CheckedCandidate) -> String {
    or_else(&candidate.settings, "the base settings")
}

pub fn target(target: Target) -> String {
    let rto = target
        .rto_ms
        .map(|ms| format!("RTO {}", amounts::duration(ms)));
    let rpo = target.rpo_s.map(|seconds| match seconds {
        0.0 => "RPO 0".to_owned(),
        seconds => format!("RPO {}", amounts::duration(seconds * 1e3)),
    });
    rto.into_iter().chain(rpo).join(" and ")
}

pub fn quantile(quantile: Option<Quantile>) -> String {
    quantile.map_or("-".to_owned(), |quantile| {
        reading(quantile.reading(), Unit::Time)
    })
}

/// Formats a duration with three digits, in seconds, minutes, hours, days or years.
pub fn long(seconds: f64) -> String {
    const UNITS: [(f64, &str); 4] = [
        (365.25 * 86_400.0, "years"),
        (86_400.0, "d"),
        (3_600.0, "h"),
        (60.0, "min"),
    ];
    let found = UNITS.iter().find(|(unit, _)| seconds >= *unit);
    let (unit, name) = found.copied().unwrap_or((1.0, "s"));
    let value = seconds / unit;
    let digits = match value {
        v if v >= 100.0 => 0,
        v if v >= 10.0 => 1,
        _ => 2,
    };
    let text = format!("{value:.digits$}");
    let text = if text.contains('.') {
        text.trim_end_matches('0').trim_end_matches('.')
    } else {
        &text
    };
    match (text, name) {
        ("1", "years") => "1 year".to_owned(),
        _ => format!("{text} {name}"),
    }
}

/// Formats the mean with its interval, as in `312 ms (298 ms to 330 ms)`.
pub fn mean(summary: &Summary) -> String {
    let range = summary.mean_low_ms.zip(summary.mean_high_ms);
    match summary.mean_ms {
        Some(mean) => ranged(mean, range, amounts::duration),
        None if summary.censored > 0 => format!("none: {} unfinished", summary.censored),
        None => "-".to_owned(),
    }
}

pub fn spread(spread: Option<Spread>, text: impl Fn(f64) -> String) -> Option<String> {
    spread.map(|spread| ranged(spread.mean, spread.low.zip(spread.high), text))
}

/// Formats a fraction as a whole percentage, because a few runs do not justify more digits.
pub fn percent(share: f64) -> String {
    format!("{:.0} %", share * 100.0)
}

pub fn bytes(value: Option<f64>) -> String {
    value.map_or("-".to_owned(), |bytes| amounts::size(bytes.round() as u64))
}

/// Formats a loss, as in `0 of 12,000 acknowledged in 20 runs`.
pub fn lost(loss: &Loss) -> String {
    if loss.runs == 0 {
        return "not measured".to_owned();
    }
    format!(
        "{} of {} acknowledged in {}",
        amounts::count(loss.lost),
        amounts::count(loss.acknowledged),
        amounts::pluralize(loss.runs as usize, "run")
    )
}

pub fn allowed(loss: &Loss) -> String {
    match (loss.scenario, loss.durability) {
        (Scenario::KillAll, None) => "what its description declares".to_owned(),
        (Scenario::KillAll, _) => "nothing: a kill keeps the page cache".to_owned(),
        (_, Some(Durability::Always)) => "nothing".to_owned(),
        (_, Some(Durability::WithinSeconds(seconds))) => {
            format!("the last {}", amounts::duration(seconds * 1e3))
        }
        (_, Some(Durability::Checkpointed)) => "all writes since the last checkpoint".to_owned(),
        (Scenario::LoseEverything, _) => "writes not yet archived or backed up".to_owned(),
        (_, None) => "not declared".to_owned(),
    }
}

pub fn verdict(loss: &Loss) -> String {
    match loss.verdict {
        Verdict::Nothing => format!(
            "{}; at most {} of runs lose writes (95 % confidence)",
            loss.verdict.label(),
            percent(loss.share_upper)
        ),
        other => other.label().to_owned(),
    }
}

pub fn fit(fit: &Fit) -> String {
    let r = |value: Option<f64>, cells: u64| match value {
        Some(r) => format!("R² {r:.3} over {cells} cells"),
        None => format!("too few cells ({cells})"),
    };
    format!(
        "Predicted against measured means: {}; for cells dominated by replay: {}.{}",
        r(fit.r_squared, fit.cells),
        r(fit.replay_r_squared, fit.replay_cells),
        fit.residual_ms.map_or(String::new(), |ms| format!(
            " Measured minus predicted: {ms:+.0} ms on average."
        ))
    )
}

/// Returns each calibrated parameter with its description, value and sample size.
pub fn calibration(findings: &Findings) -> Vec<(&'static str, String, u64)> {
    let calibration = &findings.calibration;
    let duration: fn(f64) -> String = amounts::duration;
    let size = |bytes: f64| amounts::size(bytes.round() as u64);
    let speed = |bytes: f64| format!("{}/s", amounts::size(bytes.round() as u64));
    let row = |name, measured: Option<Measured>, text: &dyn Fn(f64) -> String| {
        let text = measured.map_or("not measured".to_owned(), |parameter| {
            ranged(
                parameter.mean,
                Some((parameter.least, parameter.most)),
                text,
            )
        });
        (name, text, measured.map_or(0, |parameter| parameter.n))
    };
    vec![
        row(
            "r: entries read and replayed per second",
            calibration.replay_per_s,
            &rate,
        ),
        row(
            "r₁: the same for one server, while the others keep writing",
            calibration.replay_of_one_per_s,
            &rate,
        ),
        row(
            "B: bytes of checkpoints loaded per second",
            calibration.load_per_s,
            &speed,
        ),
        row(
            "w: entries written per second, without faults",
            calibration.write_per_s,
            &rate,
        ),
        row(
            "R: restart of one server, excluding loading and replay",
            calibration.restart_ms,
            &duration,
        ),
        row(
            "E: restart of all servers until service, excluding loading and replay",
            calibration.cold_start_ms,
            &duration,
        ),
        row(
            "Failover: from the kill of a leader to service",
            calibration.failover_ms,
            &duration,
        ),
        row(
            "I: snapshot bytes installed per second, until caught up",
            calibration.install_per_s,
            &speed,
        ),
        row(
            "S: size of the files that a restart reads",
            calibration.state_bytes,
            &size,
        ),
        row(
            "L: time to write a checkpoint",
            calibration.checkpoint_ms,
            &duration,
        ),
    ]
}

/// Formats the overhead of a checkpoint for each combination of settings.
pub fn overheads(findings: &Findings) -> String {
    let mut phrases = findings.overheads.iter().map(|overhead| {
        let bound = if overhead.at_most { "at most " } else { "" };
        let settings = if overhead.settings.is_empty() {
            String::new()
        } else {
            format!(" with {}", overhead.settings)
        };
        format!("{bound}{}{settings}", amounts::duration(overhead.ms))
    });
    phrases.join(", ")
}

/// Formats an optimum interval, which is an upper bound if `at_most` is set.
pub fn interval(seconds: f64, at_most: bool) -> String {
    let bound = if at_most { "≤ " } else { "" };
    format!("{bound}{}", long(seconds))
}

#[cfg(test)]
mod tests {
    use super::long;

    #[test]
    fn long_durations_have_a_suitable_unit_and_three_digits() {
        let day = 86_400.0;
        let times = [
            1.234,
            90.0,
            6_462.0,
            day,
            30.0 * day,
            365.25 * day,
            900.0 * day,
        ];
        let texts = [
            "1.23 s",
            "1.5 min",
            "1.79 h",
            "1 d",
            "30 d",
            "1 year",
            "2.46 years",
        ];
        assert_eq!(times.map(long), texts);
    }
}
