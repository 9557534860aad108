//! Whether two sets of runs differ: by how much, how surely, and whether they may be compared at all.
//!
//! [`compare`] puts the runs of both sides into groups that belong together ([`grouping`]), says what differs
//! between their circumstances ([`circumstances`]), or whether only their [`environments`] do, and judges each measure
//! ([`row`]). [`aligned`] lays the recoveries over each other. A [`Comparison`] is what is shown, by
//! `report::compare`.

pub mod aligned;
pub mod circumstances;
pub mod environments;
mod grouping;
pub mod headline;
mod row;

pub use row::{Change, Row, Summary, Verdict};

use crate::analysis::measure::Results;
use crate::analysis::statistics::family::{self, Design};
use crate::analysis::trials::Effect;
use aligned::{Aligned, Overlay};
use checker::Validity;
use circumstances::Difference;
use environments::{Environments, Found};
use itertools::Itertools;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// How likely a single false alarm in a whole comparison may be.
pub const ALPHA: f64 = 0.05;

/// One run as it goes into a comparison.
#[derive(Clone, Debug)]
pub struct Entry {
    /// Where it is, to be shown.
    pub path: String,
    pub results: Results,
    /// What must be alike for figures to be comparable: machine, load, versions. By name.
    pub circumstances: BTreeMap<String, String>,
    /// What may differ because it is what people compare: the system and its settings. By name.
    pub subject: BTreeMap<String, String>,
    pub recoveries: Vec<Aligned>,
}

#[derive(Clone, Debug)]
pub struct Side {
    pub label: String,
    pub runs: Vec<Entry>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Comparison {
    pub base: String,
    pub new: String,
    pub alpha: f64,
    pub groups: Vec<Group>,
    /// What could not be put against anything, one sentence each.
    pub left_out: Vec<String>,
    /// Which side is better at what: the sentence at the top of the page.
    #[serde(default)]
    pub sentence: String,
    /// On the [`headline`] measures, where all runs are one group of pairs.
    #[serde(default)]
    pub effects: Vec<Effect>,
    /// What all runs had in common, by name.
    #[serde(default)]
    pub conditions: BTreeMap<String, String>,
}

/// Runs of both sides that belong together: all of them, or those of one cell or test.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Group {
    /// Empty when it is the only one.
    pub name: String,
    pub base: Runs,
    pub new: Runs,
    pub design: Design,
    /// What is compared: settings and systems that differ.
    pub subject: Vec<Difference>,
    /// Set where the runs differ in their environments alone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub environments: Option<Environments>,
    /// Why no measure can be judged.
    pub not_comparable: Option<String>,
    pub rows: Vec<Row>,
    pub overlays: Vec<Overlay>,
}

/// The runs of one side of a group.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Runs {
    pub paths: Vec<String>,
    pub invalid: usize,
    pub unknown: usize,
}

/// How many measures came to which verdict.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tally {
    pub regressed: usize,
    pub improved: usize,
    pub within_noise: usize,
    /// Known on both sides, by too few runs to judge.
    #[serde(default)]
    pub not_judged: usize,
    pub not_comparable: usize,
}

impl Tally {
    fn of(groups: &[Group]) -> Self {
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
            (self.not_judged, "not judged"),
            (self.not_comparable, "not comparable"),
        ];
        let seen = counts.iter().filter(|(count, _)| *count > 0);
        let said = seen.map(|(n, word)| format!("{n} {word}")).join(", ");
        f.write_str(&crate::amounts::or_else(said, "no measure on both sides"))
    }
}

impl Group {
    pub fn tally(&self) -> Tally {
        Tally::of(std::slice::from_ref(self))
    }
}

impl Comparison {
    pub fn tally(&self) -> Tally {
        Tally::of(&self.groups)
    }

    /// How many measures came to which verdict, in words.
    pub fn sentence(&self) -> String {
        let counts = self.tally().to_string();
        // All groups of two sides differ in the same.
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

/// Compares `new` with `base`. With `intended`, differences of the load and of the schedule are what is
/// compared and no reason to refuse. Those of the machines always are, unless the environment is all that differs.
pub fn compare(base: &Side, new: &Side, intended: bool) -> Comparison {
    compare_at(base, new, intended, ALPHA)
}

/// The same with another chance of a false alarm than [`ALPHA`].
pub fn compare_at(base: &Side, new: &Side, intended: bool, in_all: f64) -> Comparison {
    let (pairs, left_out) = grouping::matched(&base.runs, &new.runs);
    // One false alarm in the whole comparison, so each group has its share.
    let alpha = in_all / pairs.len().max(1) as f64;
    let groups = pairs.iter().map(|pair| group(pair, intended, alpha));
    let mut comparison = Comparison {
        base: base.label.clone(),
        new: new.label.clone(),
        alpha: in_all,
        groups: groups.collect(),
        left_out,
        sentence: String::new(),
        effects: Vec::new(),
        conditions: circumstances::common(base.runs.iter().chain(&new.runs)),
    };
    comparison.effects = headline::effects(&comparison, base, new);
    comparison.sentence = headline::sentence(&comparison);
    comparison
}

fn group(pair: &grouping::Pair<'_>, intended: bool, alpha: f64) -> Group {
    let (design, ours, theirs) = arranged(&pair.base, &pair.new, alpha);
    let (ours, theirs) = (ours.as_slice(), theirs.as_slice());
    let (environments, refusal) = match environments::find(ours, theirs) {
        Found::Alone(environments) => (Some(environments), None),
        found => {
            let refusal = circumstances::refusal(ours, theirs, intended);
            (None, refusal.map(|why| why + &found.hint()))
        }
    };
    let not_comparable = refusal.or_else(|| row::too_few(ours.len(), theirs.len(), design, alpha));
    let mut rows = row::rows(ours, theirs, design, alpha, not_comparable.as_deref());
    let subject = match &environments {
        Some(environments) => {
            rows.iter_mut().for_each(Row::leave_to_reader);
            environments.subject(ours, theirs)
        }
        None => circumstances::subject(ours, theirs, intended),
    };
    Group {
        name: pair.name.clone(),
        base: runs(ours),
        new: runs(theirs),
        design,
        subject,
        environments,
        rows,
        overlays: aligned::overlays(ours, theirs),
        not_comparable,
    }
}

/// Runs with the same seeds on both sides had the same faults and operations: they are partners, provided that
/// there are enough of them; in pairs it takes a few more to be sure.
fn arranged<'a>(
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
    let (ours, theirs) = (seeds(&base), seeds(&new));
    let each_once = ours.windows(2).all(|two| two[0] != two[1]);
    let enough = family::least_p(ours.len(), theirs.len(), Design::Paired) <= alpha;
    let design = match ours == theirs && each_once && enough {
        true => Design::Paired,
        false => Design::Free,
    };
    (design, base, new)
}

fn runs(entries: &[&Entry]) -> Runs {
    let count = |valid: Validity| {
        let these = entries.iter().filter(|entry| entry.results.valid == valid);
        these.count()
    };
    Runs {
        paths: entries.iter().map(|entry| entry.path.clone()).collect(),
        invalid: count(Validity::Invalid),
        unknown: count(Validity::Unknown),
    }
}
