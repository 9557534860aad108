//! Compares two sets of runs: whether they are comparable, how much they differ, and with what confidence.
//!
//! [`compare`] matches the runs of both sides into groups ([`grouping`]), finds differences in their [`circumstances`]
//! or [`environments`], and tests each metric ([`row`]). [`aligned`] overlays their recoveries. `report::compare`
//! renders the resulting [`Comparison`], and [`conclusion`] decides whether it passes.

pub mod aligned;
pub mod circumstances;
mod conclusion;
mod context;
pub mod environments;
mod grouping;
pub mod headline;
mod row;

pub use conclusion::Request;
pub use context::Context;
pub use row::{Change, Row, Summary, Verdict};

use crate::analysis::measure::Results;
use crate::analysis::statistics::family::{self, Design};
use crate::analysis::trials::Effect;
use aligned::{Aligned, Overlay};
use checker::Validity;
use circumstances::Difference;
use environments::{Environments, Found};
use itertools::Itertools;
use serde::Serialize;
use std::collections::BTreeMap;

/// Family-wise error rate: the probability of any false positive in a whole comparison.
pub const ALPHA: f64 = 0.05;

/// One run as the input of a comparison.
#[derive(Clone, Debug)]
pub struct Entry {
    /// Path of the run, for display.
    pub path: String,
    pub results: Results,
    /// The properties that must match for metrics to be comparable, by name: machine, load and versions.
    pub circumstances: BTreeMap<String, String>,
    /// The properties that may differ because they are being compared, by name: the system and its settings.
    pub subject: BTreeMap<String, String>,
    pub recoveries: Vec<Aligned>,
}

#[derive(Clone, Debug)]
pub struct Side {
    pub label: String,
    pub runs: Vec<Entry>,
}

#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Comparison {
    pub base: String,
    pub new: String,
    pub alpha: f64,
    pub groups: Vec<Group>,
    /// What was omitted from the comparison, one sentence each.
    pub left_out: Vec<String>,
    /// The names of the groups that only one side has.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unmatched: Vec<String>,
    /// The sentence at the top of the report, which states which side is better at what.
    pub sentence: String,
    /// Effects on the [`headline`] metrics, if all runs form one paired group.
    pub effects: Vec<Effect>,
    /// The circumstances that all runs share, by name.
    pub conditions: BTreeMap<String, String>,
}

/// Corresponding runs of both sides: all runs, or those of one cell or test.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Group {
    /// Name of the group, which is empty if there is only one.
    pub name: String,
    pub base: Runs,
    pub new: Runs,
    pub design: Design,
    /// The settings and systems that differ between the sides.
    pub subject: Vec<Difference>,
    /// Set if the sides differ only in their environments.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub environments: Option<Environments>,
    /// The reason why no metric can be compared, if any.
    pub not_comparable: Option<String>,
    pub rows: Vec<Row>,
    pub overlays: Vec<Overlay>,
}

/// The runs of one side of a group.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Runs {
    pub paths: Vec<String>,
    pub invalid: usize,
    pub unknown: usize,
}

/// The number of metrics with each verdict.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Tally {
    pub regressed: usize,
    pub improved: usize,
    pub within_noise: usize,
    /// Metrics that both sides have, but from too few runs for a verdict.
    pub not_judged: usize,
    pub not_comparable: usize,
}

impl Tally {
    fn from_groups(groups: &[Group]) -> Self {
        let mut tally = Tally::default();
        for row in groups.iter().flat_map(|group| &group.rows) {
            match row.verdict {
                Verdict::Regressed => tally.regressed += 1,
                Verdict::Improved => tally.improved += 1,
                Verdict::WithinNoise => tally.within_noise += 1,
                Verdict::NotJudged => tally.not_judged += 1,
                Verdict::NotComparable => tally.not_comparable += 1,
            }
        }
        tally
    }
}

impl std::fmt::Display for Tally {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let counts = [
            (self.regressed, "regressed"),
            (self.improved, "improved"),
            (self.within_noise, "within noise"),
            (self.not_judged, "inconclusive"),
            (self.not_comparable, "not comparable"),
        ];
        let nonzero = counts.iter().filter(|(count, _)| *count > 0);
        let summary = nonzero.map(|(n, word)| format!("{n} {word}")).join(", ");
        f.write_str(&crate::amounts::or_else(summary, "no metric in common"))
    }
}

impl Group {
    pub fn tally(&self) -> Tally {
        Tally::from_groups(std::slice::from_ref(self))
    }
}

impl Comparison {
    pub fn tally(&self) -> Tally {
        Tally::from_groups(&self.groups)
    }

    /// Summarizes the number of metrics with each verdict.
    pub fn sentence(&self) -> String {
        let counts = self.tally().to_string();
        // The environments are the same in all groups.
        match self
            .groups
            .iter()
            .find_map(|group| group.environments.as_ref())
        {
            Some(Environments { base, new, .. }) => format!("{new} instead of {base}: {counts}"),
            None => counts,
        }
    }
}

/// Compares `new` with `base`, at a family-wise error rate such as [`ALPHA`].
///
/// With `intended`, differences in load, schedule and machine are part of what is compared instead of a reason to refuse.
/// Without it, different machines prevent a comparison, unless the environment is the only other difference.
pub fn compare(base: &Side, new: &Side, intended: bool, total_alpha: f64) -> Comparison {
    let (pairs, unmatched) = grouping::matched(&base.runs, &new.runs);
    // Bonferroni correction: divide the error rate among the groups.
    let alpha = total_alpha / pairs.len().max(1) as f64;
    let groups = pairs.iter().map(|pair| group(pair, intended, alpha));
    let mut comparison = Comparison {
        base: base.label.clone(),
        new: new.label.clone(),
        alpha: total_alpha,
        groups: groups.collect(),
        left_out: unmatched
            .iter()
            .map(|(name, side)| format!("{name}: only in {side}"))
            .collect(),
        unmatched: unmatched.into_iter().map(|(name, _)| name).collect(),
        sentence: String::new(),
        effects: Vec::new(),
        conditions: circumstances::common(base.runs.iter().chain(&new.runs)),
    };
    comparison.effects = headline::effects(&comparison, base, new);
    comparison.restate(&Context::new(base, new));
    comparison
}

fn group(pair: &grouping::Pair<'_>, intended: bool, alpha: f64) -> Group {
    let (design, base_runs, new_runs) = choose_design(&pair.base, &pair.new, alpha);
    let (base_runs, new_runs) = (base_runs.as_slice(), new_runs.as_slice());
    let (environments, refusal) = match environments::find(base_runs, new_runs) {
        Found::OnlyDifference(environments) => (Some(environments), None),
        found => {
            let refusal = circumstances::refusal(base_runs, new_runs, intended);
            (None, refusal.map(|why| why + &found.hint()))
        }
    };
    let not_comparable =
        refusal.or_else(|| row::too_few(base_runs.len(), new_runs.len(), design, alpha));
    let mut rows = row::rows(
        base_runs,
        new_runs,
        design,
        alpha,
        not_comparable.as_deref(),
    );
    let subject = match &environments {
        Some(environments) => {
            rows.iter_mut().for_each(Row::mark_inconclusive);
            environments.subject(base_runs, new_runs)
        }
        None => circumstances::subject(base_runs, new_runs, intended),
    };
    Group {
        name: pair.name.clone(),
        base: runs(base_runs),
        new: runs(new_runs),
        design,
        subject,
        environments,
        rows,
        overlays: aligned::overlays(base_runs, new_runs),
        not_comparable,
    }
}

/// Sorts both sides by seed and chooses the design of the test. Runs with the same seed had the same faults and
/// operations, so they are paired if there are enough of them. A paired test needs a few more runs to reach
/// significance.
fn choose_design<'a>(
    base: &[&'a Entry],
    new: &[&'a Entry],
    alpha: f64,
) -> (Design, Vec<&'a Entry>, Vec<&'a Entry>) {
    let by_seed = |side: &[&'a Entry]| {
        let mut sorted = side.to_vec();
        sorted.sort_by_key(|entry| entry.results.seed);
        sorted
    };
    let (base, new) = (by_seed(base), by_seed(new));
    let seeds = |side: &[&Entry]| -> Vec<u64> { side.iter().map(|e| e.results.seed).collect() };
    let (base_seeds, new_seeds) = (seeds(&base), seeds(&new));
    let seeds_are_unique = base_seeds
        .windows(2)
        .all(|adjacent| adjacent[0] != adjacent[1]);
    let has_enough_pairs =
        family::min_p_value(base_seeds.len(), new_seeds.len(), Design::Paired) <= alpha;
    let design = if base_seeds == new_seeds && seeds_are_unique && has_enough_pairs {
        Design::Paired
    } else {
        Design::Free
    };
    (design, base, new)
}

fn runs(entries: &[&Entry]) -> Runs {
    let count = |valid: Validity| {
        let matching = entries.iter().filter(|entry| entry.results.valid == valid);
        matching.count()
    };
    Runs {
        paths: entries.iter().map(|entry| entry.path.clone()).collect(),
        invalid: count(Validity::Invalid),
        unknown: count(Validity::Unknown),
    }
}
