//! The five headline metrics of a comparison, and which side is better in each.

use super::{Comparison, Context, Entry, Group, Row, Side, Verdict};
use crate::amounts::listed;
use crate::analysis::metrics::{Metric, reading, value};
use crate::analysis::statistics::family::Design;
use crate::analysis::trials::{Effect, Finding};
use itertools::Itertools;

/// Name of the effect on recovery time.
pub const RECOVERY: &str = "recovery_ms";

pub struct Headline {
    metric: &'static str,
    /// Name of the corresponding [`Effect`].
    on: &'static str,
    pub title: &'static str,
    /// A verb phrase that the value of a side completes, such as "has a median latency of".
    advantage: &'static str,
}

/// The headline metrics. If two share an effect, the first one that both sides have is used.
const ALL: [Headline; 7] = [
    Headline {
        metric: "rto.leader_kill_p50",
        on: RECOVERY,
        title: "Recovery from a killed leader",
        advantage: "recovers from a killed leader in",
    },
    Headline {
        metric: "rto.failover_p50",
        on: RECOVERY,
        title: "Recovery from a lost leader",
        advantage: "recovers from a lost leader in",
    },
    Headline {
        metric: "rto.first_write_p50",
        on: RECOVERY,
        title: "Recovery from a fault",
        advantage: "recovers from a fault in",
    },
    Headline {
        metric: "outage.total",
        on: "outage_ms",
        title: "Downtime per run",
        advantage: "is down in each run for",
    },
    Headline {
        metric: "latency.p50",
        on: "latency_p50_ms",
        title: "Median latency",
        advantage: "has a median latency of",
    },
    Headline {
        metric: "latency.p99",
        on: "latency_p99_ms",
        title: "99th percentile latency",
        advantage: "has a 99th percentile latency of",
    },
    Headline {
        metric: "throughput.ok",
        on: "throughput_per_s",
        title: "Successful requests",
        advantage: "completes requests at",
    },
];

/// Returns the headline metrics that both sides of a group have.
pub(crate) fn shared_by(group: &Group) -> Vec<(&'static Headline, &Row)> {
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

/// Returns a row of a headline that some run has measured, and none of whose metrics has a verdict.
pub(super) fn without_verdict(group: &Group) -> Option<&Row> {
    ALL.chunk_by(|a, b| a.on == b.on).find_map(|headlines| {
        let is_own = |row: &&Row| {
            headlines
                .iter()
                .any(|headline| headline.metric == row.metric)
        };
        let mut rows = group.rows.iter().filter(is_own);
        let has_verdict = rows.clone().any(|row| row.verdict < Verdict::NotJudged);
        if has_verdict { None } else { rows.next() }
    })
}

impl Headline {
    pub fn effect<'a>(&self, comparison: &'a Comparison) -> Option<&'a Effect> {
        comparison
            .effects
            .iter()
            .find(|effect| effect.on == self.on)
    }

    /// Returns whether a lower bound of this metric means that no other server took over in time.
    pub(crate) fn is_failover(&self) -> bool {
        ["rto.leader_kill_p50", "rto.failover_p50"].contains(&self.metric)
    }

    /// Formats the values of both sides, which differ by its effect.
    pub(crate) fn values(&self, comparison: &Comparison, row: &Row) -> [String; 2] {
        match self.effect(comparison) {
            Some(effect) => {
                [0.0, effect.difference].map(|offset| value(effect.before + offset, row.unit()))
            }
            None => (row.typical_values())
                .map(|side| side.map_or("-".into(), |side| reading(side, row.unit()))),
        }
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

/// Returns the user's names for the sides, or else what tells them apart.
pub(crate) fn names_in(group: &Group, context: &Context) -> [String; 2] {
    let [base, new] = &context.stores;
    match (&context.names, settings(group)) {
        (Some(names), _) => names.clone(),
        _ if base != new => context.stores.clone(),
        (_, Some(settings)) => settings,
        _ => names(group),
    }
}

/// Returns the settings of each side in which they differ, if these are few.
fn settings(group: &Group) -> Option<[String; 2]> {
    const MAX_NAMED: usize = 3;
    let is_setting =
        |name: &str| !["system", "program"].contains(&name) && !name.starts_with("version of ");
    let differing = group
        .subject
        .iter()
        .filter(|each| is_setting(&each.name) && each.base != each.new);
    let differing = Vec::from_iter(
        differing.map(|each| [&each.base, &each.new].map(|value| format!("{}={value}", each.name))),
    );
    let joined = [0, 1].map(|side| differing.iter().map(|both| &both[side]).join(" "));
    (1..=MAX_NAMED).contains(&differing.len()).then_some(joined)
}

/// Returns each side as the subject of a sentence, and as the words after the value of the other side.
fn phrases(group: &Group, context: &Context) -> [(String, String); 2] {
    let names = names_in(group, context);
    let has_settings = context.names.is_none() && settings(group).as_ref() == Some(&names);
    [0, 1].map(|side| match (&names[side], &context.stores[side]) {
        (name, store) if name == store || store.is_empty() => (name.clone(), format!("for {name}")),
        (name, store) if has_settings => (format!("{store} with {name}"), format!("with {name}")),
        (name, store) => (format!("{name} ({store})"), format!("for {name}")),
    })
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
        // Leaving out the pairs with a lower bound would leave out the slowest.
        let mut sides = row.base.iter().chain(&row.new);
        if sides.any(|side| !side.bounds.is_empty()) {
            return None;
        }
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

/// Returns the first group's reason if no group can be compared.
fn refusal(comparison: &Comparison) -> Option<String> {
    let tally = comparison.tally();
    if tally.regressed + tally.improved + tally.within_noise + tally.not_judged > 0 {
        return None;
    }
    let reason = comparison.groups.first()?.not_comparable.as_ref()?;
    Some(format!("The runs are not comparable: {reason}."))
}

pub(super) fn sentence(comparison: &Comparison, context: &Context) -> String {
    let group = match &comparison.groups[..] {
        [] => return "No runs could be compared.".into(),
        [group] if group.not_comparable.is_none() => group,
        _ => return refusal(comparison).unwrap_or_else(|| comparison.sentence()),
    };
    let (headlines, phrases) = (shared_by(group), phrases(group, context));
    let mut sentences = Vec::new();
    for (runs, (name, _)) in [&group.base, &group.new].into_iter().zip(&phrases) {
        let (invalid, all) = (runs.invalid, runs.paths.len());
        sentences.extend(
            (invalid > 0)
                .then(|| format!("{name} failed a correctness check in {invalid} of {all} runs")),
        );
    }
    // Start with the side that wins the first metric.
    let first = headlines.iter().find_map(|(_, row)| better(row));
    let first = first.unwrap_or_default();
    for (side, other) in [(first, 1 - first), (1 - first, first)] {
        let (subject, against) = (&phrases[side].0, &phrases[other].1);
        let won = headlines
            .iter()
            .filter(|(_, row)| better(row) == Some(side));
        let mut won =
            won.map(|(headline, row)| (headline.advantage, headline.values(comparison, row)));
        let better_count = group
            .rows
            .iter()
            .filter(|row| better(row) == Some(side))
            .count();
        match won.next() {
            Some((advantage, values)) => {
                sentences.push(format!(
                    "{subject} {advantage} {}, against {} {against}",
                    values[side], values[other]
                ));
            }
            None if better_count > 0 => {
                sentences.push(format!(
                    "{subject} is better in {better_count} of the {} detailed metrics",
                    group.rows.len()
                ));
            }
            None => {}
        }
        let more = won.map(|(advantage, values)| {
            format!("{advantage} {} (against {})", values[side], values[other])
        });
        sentences.extend(listed(&Vec::from_iter(more)).map(|more| format!("It also {more}")));
    }
    if sentences.is_empty() {
        let has_verdicts = group
            .rows
            .iter()
            .any(|row| row.verdict < Verdict::NotJudged);
        sentences.push(format!(
            "{} between {} and {} in {} and {} runs",
            if has_verdicts {
                "No difference was shown"
            } else {
                "Nothing can be concluded about the difference"
            },
            phrases[0].0,
            phrases[1].0,
            group.base.paths.len(),
            group.new.paths.len()
        ));
    }
    let finished = sentences.into_iter().map(|sentence| {
        if sentence.starts_with("the ") {
            text::shown::capitalize(&sentence) + "."
        } else {
            sentence + "."
        }
    });
    Vec::from_iter(finished).join(" ")
}
