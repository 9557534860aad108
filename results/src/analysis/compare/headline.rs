//! The five headline metrics of a comparison, and which side is better in each.

use super::{Comparison, Entry, Group, Row, Side, Verdict};
use crate::amounts::listed;
use crate::analysis::metrics::{Metric, value};
use crate::analysis::statistics::family::Design;
use crate::analysis::trials::{Effect, Finding};

#[doc(hidden)]
pub use crate::compat::analysis_compare_headline::*;

/// Name of the effect on recovery time.
pub const RECOVERY: &str = "recovery_ms";

pub struct Headline {
    metric: &'static str,
    /// Name of the corresponding [`Effect`].
    on: &'static str,
    pub title: &'static str,
    /// A verb phrase that describes the better side, such as "has less downtime".
    advantage: &'static str,
}

/// The headline metrics. If two share an effect, the first one that both sides have is used.
const ALL: [Headline; 6] = [
    Headline {
        metric: "rto.leader_kill_p50",
        on: RECOVERY,
        title: "Recovery from a killed leader",
        advantage: "recovers sooner from a killed leader",
    },
    Headline {
        metric: "rto.first_success_p50",
        on: RECOVERY,
        title: "Recovery from a fault",
        advantage: "recovers sooner from faults",
    },
    Headline {
        metric: "outage.total",
        on: "outage_ms",
        title: "Downtime per run",
        advantage: "has less downtime",
    },
    Headline {
        metric: "latency.p50",
        on: "latency_p50_ms",
        title: "Median latency",
        advantage: "has a lower median latency",
    },
    Headline {
        metric: "latency.p99",
        on: "latency_p99_ms",
        title: "99th percentile latency",
        advantage: "has a lower tail latency",
    },
    Headline {
        metric: "throughput.ok",
        on: "throughput_per_s",
        title: "Successful requests",
        advantage: "completes more requests",
    },
];

/// Returns the headline metrics that both sides of a group have.
pub fn shared_by(group: &Group) -> Vec<(&'static Headline, &Row)> {
    let mut found = Vec::from_iter(ALL.iter().filter_map(|headline| {
        let row = group
            .rows
            .iter()
            .find(|row| row.metric == headline.metric)?;
        (row.base.is_some() && row.new.is_some()).then_some((headline, row))
    }));
    found.dedup_by_key(|(headline, _)| headline.on);
    found
}

impl Headline {
    pub fn effect<'a>(&self, comparison: &'a Comparison) -> Option<&'a Effect> {
        comparison
            .effects
            .iter()
            .find(|effect| effect.on == self.on)
    }
}

/// Returns the name and both values of the one property that distinguishes the sides, if there is one.
fn varied(group: &Group) -> Option<[&str; 3]> {
    let system = group
        .subject
        .iter()
        .find(|property| property.name == "system");
    let only = group
        .subject
        .first()
        .filter(|property| group.subject.len() == 1 && property.name != "program");
    let property = system
        .or(only)
        .filter(|property| property.base != property.new)?;
    Some([&property.name, &property.base, &property.new])
}

/// Returns short names for the base side and the new side.
pub fn names(group: &Group) -> [String; 2] {
    match varied(group) {
        Some(["system", base, new]) => [base, new].map(str::to_owned),
        Some([name, base, new]) => [base, new].map(|value| format!("{name}={value}")),
        None => ["the base", "the new side"].map(str::to_owned),
    }
}

/// Returns the index of the better side in [`names`].
pub fn better(row: &Row) -> Option<usize> {
    [Verdict::Regressed, Verdict::Improved]
        .iter()
        .position(|verdict| *verdict == row.verdict)
}

pub(super) fn effects(comparison: &Comparison, base: &Side, new: &Side) -> Vec<Effect> {
    let [group] = &comparison.groups[..] else {
        return Vec::new();
    };
    if group.design != Design::Paired
        || group.not_comparable.is_some()
        || !comparison.left_out.is_empty()
    {
        return Vec::new();
    }
    let what = varied(group).unwrap_or(["variant", &comparison.base, &comparison.new]);
    let effects = shared_by(group).into_iter().filter_map(|(headline, row)| {
        let metric = Metric::by_name(headline.metric)?;
        let pair = |base_run: &Entry| {
            let new_run = new
                .runs
                .iter()
                .find(|run| run.results.seed == base_run.results.seed)?;
            metric
                .exact_value(&base_run.results)
                .zip(metric.exact_value(&new_run.results))
        };
        let mut effect = Effect::estimate(
            what,
            headline.on,
            &Vec::from_iter(base.runs.iter().filter_map(pair)),
            0.0,
        )?;
        // The row's verdict takes precedence, because it is corrected for the number of metrics.
        if effect.differs() && better(row).is_none() {
            effect.finding = Finding::NotShown;
        }
        Some(effect)
    });
    effects.collect()
}

pub(super) fn sentence(comparison: &Comparison) -> String {
    let group = match &comparison.groups[..] {
        [group] if group.not_comparable.is_none() => group,
        _ => return comparison.sentence(),
    };
    let (headlines, names) = (shared_by(group), names(group));
    let mut clauses = Vec::new();
    for (runs, name) in [&group.base, &group.new]
        .into_iter()
        .zip(&names)
        .filter(|(runs, _)| runs.invalid > 0)
    {
        clauses.push(format!(
            "{name} failed a correctness check in {} of {} runs",
            runs.invalid,
            runs.paths.len()
        ));
    }
    // Start with the side that wins the first metric.
    let first = headlines
        .iter()
        .find_map(|(_, row)| better(row))
        .unwrap_or_default();
    for side in [first, 1 - first] {
        let won = headlines
            .iter()
            .filter(|(_, row)| better(row) == Some(side));
        let mut advantages = Vec::from_iter(won.map(|(headline, row)| {
            let amount = |amount| value(amount, row.unit());
            match headline
                .effect(comparison)
                .filter(|effect| effect.on == RECOVERY && effect.differs())
            {
                Some(effect) => format!(
                    "{} (by {}; {} in {} pairs of runs)",
                    headline.advantage,
                    amount(effect.difference.abs()),
                    effect.range(amount),
                    effect.pairs
                ),
                None => headline.advantage.to_owned(),
            }
        }));
        let better_count = group
            .rows
            .iter()
            .filter(|row| better(row) == Some(side))
            .count();
        if advantages.is_empty() && better_count > 0 {
            advantages.push(format!(
                "is better in {better_count} of the {} detailed metrics",
                group.rows.len()
            ));
        }
        clauses
            .extend(listed(&advantages).map(|advantages| format!("{} {advantages}", names[side])));
    }
    match clauses.join("; ") {
        joined if joined.is_empty() => format!(
            "No difference was shown between {} and {} in {} and {} runs.",
            names[0],
            names[1],
            group.base.paths.len(),
            group.new.paths.len()
        ),
        joined if joined.starts_with("the ") => format!("{}.", text::shown::capitalize(&joined)),
        joined => joined + ".",
    }
}
