//! What a reader of a comparison needs besides its figures: which stores it is about, when it ran, and what limits it.

use super::{Comparison, Entry, Side, Verdict};
use crate::analysis::measure::Pacing;
use crate::analysis::statistics::median;
use crate::records::conclusion::Conclusion;
use itertools::Itertools;
use serde::Serialize;

/// A machine is busy above this load average for each CPU. The previous run accounts for about half of it.
const BUSY_LOAD: f64 = 2.0;

#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Context {
    /// The user's names for the base and the new side.
    pub names: Option<[String; 2]>,
    /// The store of each side with its version, such as `etcd 3.4.23`.
    pub stores: [String; 2],
    /// The day of the runs, or the first and the last.
    pub date: String,
    /// The reasons to trust the result less, one sentence each.
    pub caveats: Vec<String>,
    /// It has no items if the comparison is only shown, and nothing was asked of it.
    pub conclusion: Conclusion,
}

impl Context {
    pub fn new(base: &Side, new: &Side) -> Self {
        let runs = || {
            base.runs
                .iter()
                .chain(&new.runs)
                .map(|entry| &entry.results.run)
        };
        let days = Vec::from_iter(runs().filter_map(|run| run.started.get(..10)).sorted());
        let loads = runs().filter_map(|run| {
            let number = |fact: &str| {
                let (_, value) = run.machine.iter().find(|(name, _)| name == fact)?;
                value.split(' ').next()?.parse::<f64>().ok()
            };
            Some(number("load at start")? / number("cores")?)
        });
        let load = median(&Vec::from_iter(loads)).filter(|load| *load > BUSY_LOAD);
        let mut caveats = Vec::from_iter(load.map(|load| {
            format!("The machine was busy, with a load of {load:.1} for each CPU. The figures may not hold on an idle one.")
        }));
        for (name, side) in [("base", base), ("new", new)] {
            let results = side.runs.iter().map(|entry| &entry.results);
            let saturated = results
                .filter(|results| results.latency.pacing() == Some(Pacing::Saturated))
                .count();
            if saturated > 0 {
                caveats.push(format!(
                    "The {name} side did not reach the requested rate in {}, whose latencies are therefore lower bounds.",
                    crate::amounts::pluralize(saturated, "run")
                ));
            }
            let deviations = side.runs.iter().map(|entry| &entry.results.run.deviations);
            for settings in deviations.filter(|settings| !settings.is_empty()).unique() {
                caveats.push(format!(
                    "The {name} side does not have its store's own defaults: {}.",
                    settings.iter().join(", ")
                ));
            }
        }
        Self {
            names: None,
            stores: [base, new].map(|side| side.runs.iter().map(store).unique().join(" or ")),
            date: days
                .first()
                .into_iter()
                .chain(days.last())
                .dedup()
                .join(" to "),
            caveats,
            conclusion: Conclusion::default(),
        }
    }
}

fn store(entry: &Entry) -> String {
    let system = &entry.results.system;
    let reported = entry.subject.get(&format!("version of {system}"));
    let version = reported.and_then(|line| {
        let mut words = line.split([' ', '-', '=', ',']);
        let is_version = |word: &&str| {
            word.contains('.') && word.starts_with(|first: char| first.is_ascii_digit())
        };
        words.find_map(|word| Some(word.trim_start_matches('v')).filter(is_version))
    });
    [Some(system.as_str()), version]
        .into_iter()
        .flatten()
        .join(" ")
}

impl Comparison {
    /// Makes all verdicts inconclusive, for this reason.
    pub fn withhold_verdicts(&mut self, reason: &str) {
        self.effects.clear();
        let rows = self.groups.iter_mut().flat_map(|group| &mut group.rows);
        for row in rows.filter(|row| row.verdict < Verdict::NotJudged) {
            (row.verdict, row.p, row.reason) = (Verdict::NotJudged, None, reason.to_owned());
        }
    }

    /// Writes its first sentence anew, with the names of this context.
    pub fn restate(&mut self, context: &Context) {
        self.sentence = super::headline::sentence(self, context);
    }
}
