//! Checks each setting of a sweep against the target, and ranks the settings by cost.

use super::assessment::Assessment;
use super::cost::{Costs, Spread};
use super::curves::rank;
use super::loss::Loss;
use super::waiting::{Quantile, Summary};
use crate::compat::recommendation::{Candidate, Ranking};
use crate::records::measurement::{Measurement, TargetStatus};
use crate::records::reading::Reading;
use crate::records::sweep::{Cell, Durability, Interval, Measure, Scenario, Sweep, Target};
use serde::{Deserialize, Serialize};
use std::cmp::Ordering;

/// One combination of settings, checked against the target.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CheckedCandidate {
    /// The number of its control cell.
    pub cell: u32,
    pub settings: String,
    /// Share of the best throughput that it loses, rounded down to a multiple of [`STEP`].
    pub lost_share: Option<f64>,
    pub bytes_per_entry: Option<f64>,
    /// The slowest scenario and measure, with its 95th percentile.
    pub slowest: Option<Slowest>,
    /// The smallest number of recoveries in any of its scenarios.
    pub least_n: u64,
    /// Scenarios without a measured recovery.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unseen: Vec<Scenario>,
    pub durability: Option<Durability>,
    /// The RPO in seconds, or a lower bound of it; `None` if it was not measured. See [`Assessment`].
    pub lost_s: Option<f64>,
    /// Whether the loss was measured with the same durability but other settings.
    pub lost_elsewhere: bool,
    /// Why it was not shown to meet the target; empty if it meets it. [`Assessment`] says whether it misses it.
    pub misses: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Slowest {
    pub scenario: Scenario,
    pub measure: Measure,
    pub p95: Quantile,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Recommendation {
    pub target: Target,
    /// From the cheapest to the most expensive.
    pub judged: Vec<CheckedCandidate>,
    /// Index of the cheapest setting that meets the target.
    pub chosen: Option<usize>,
}

/// Throughputs that differ by less than this fraction count as equal, because a few control runs on a busy machine
/// cannot resolve smaller differences.
pub const STEP: f64 = 0.1;
/// With fewer recoveries than this, the 95th percentile is simply the maximum.
pub const MIN_SAMPLES_FOR_P95: u64 = 20;

impl Candidate for CheckedCandidate {
    fn miss_count(&self) -> usize {
        self.misses.len()
    }

    fn p95(&self) -> Option<Reading> {
        Some(self.slowest?.p95.reading())
    }
}

impl Recommendation {
    pub(crate) fn ranking(&self) -> Ranking<'_, CheckedCandidate> {
        Ranking::new(&self.judged)
    }

    pub fn chosen(&self) -> Option<&CheckedCandidate> {
        self.judged.get(self.chosen?)
    }

    /// Returns the setting that is one step cheaper than the chosen one, and so misses the target.
    pub fn cheaper(&self) -> Option<&CheckedCandidate> {
        self.judged.get(self.chosen?.checked_sub(1)?)
    }

    /// Returns the setting with the shortest recovery, for when none meets the target.
    pub fn closest(&self) -> Option<&CheckedCandidate> {
        self.ranking().fastest()
    }

    /// Returns the RTO divided by the measured recovery time: 2 is twice as fast as needed.
    pub fn margin(&self) -> Option<f64> {
        let slowest = self.chosen()?.slowest?;
        Some(self.target.rto_ms? / slowest.p95.ms)
    }
}

pub fn recommend(
    sweep: &Sweep,
    costs: &[Costs],
    losses: &[Loss],
    target: Target,
) -> Recommendation {
    let rates = costs.iter().filter_map(|cost| cost.entries_per_s);
    let best = rates.reduce(|a, b| if b.mean > a.mean { b } else { a });
    let mut checked: Vec<CheckedCandidate> = costs
        .iter()
        .filter_map(|cost| {
            let control = sweep.cell(cost.cell)?;
            let lost_share = cost.entries_per_s.zip(best).map(lost_share);
            Some(check_candidate(
                sweep, cost, control, lost_share, losses, target,
            ))
        })
        .collect();
    sort_by_cost(&mut checked, sweep, costs);
    let chosen = Ranking::new(&checked)
        .position()
        .filter(|_| target.is_given());
    Recommendation {
        target,
        judged: checked,
        chosen,
    }
}

/// A cost of a candidate, if it is known.
type Criterion<'a> = &'a dyn Fn(&CheckedCandidate) -> Option<f64>;

/// Sorts the candidates from the cheapest. A cost counts only if it is known for all of them, and a longer interval wins a tie.
fn sort_by_cost(candidates: &mut [CheckedCandidate], sweep: &Sweep, costs: &[Costs]) {
    let interval = |cell: u32| sweep.cell(cell)?.interval.map(rank);
    // An interval that was too long for a checkpoint costs at most what the next shorter one does.
    let bytes = |candidate: &CheckedCandidate| {
        let own = costs.iter().find(|cost| cost.cell == candidate.cell)?;
        let shorter = costs.iter().filter(|cost| {
            cost.name == own.name
                && cost.bytes_per_entry.is_some()
                && interval(cost.cell) <= interval(own.cell)
        });
        let nearest = shorter.max_by(|a, b| {
            a.interval
                .map(rank)
                .partial_cmp(&b.interval.map(rank))
                .unwrap_or(Ordering::Equal)
        });
        own.bytes_per_entry.or(nearest?.bytes_per_entry)
    };
    // Backups and uploads follow a schedule, so the longest interval is the cheapest.
    let backups = |candidate: &CheckedCandidate| {
        Some(-sweep.restore_interval_s(sweep.cell(candidate.cell)?)?)
    };
    let criteria: [Criterion; 4] = [
        &backups,
        &|candidate| candidate.lost_share,
        &bytes,
        &|candidate| Some(-interval(candidate.cell)?),
    ];
    let known = criteria
        .into_iter()
        .filter(|cost| candidates.iter().all(|candidate| cost(candidate).is_some()));
    let known = Vec::from_iter(known);
    candidates.sort_by(|a, b| {
        let mut orders = known
            .iter()
            .filter_map(|cost| cost(a).partial_cmp(&cost(b)));
        orders
            .find(|order| order.is_ne())
            .unwrap_or_else(|| a.settings.cmp(&b.settings))
    });
}

/// Returns the lost share of the best throughput in whole steps, or 0 if the confidence intervals overlap. This keeps
/// noise from ordering settings of equal cost.
fn lost_share((rate, best): (Spread, Spread)) -> f64 {
    let is_distinct = rate.high.zip(best.low).is_none_or(|(high, low)| high < low);
    if is_distinct {
        ((1.0 - rate.mean / best.mean) / STEP).floor() * STEP
    } else {
        0.0
    }
}

fn check_candidate(
    sweep: &Sweep,
    cost: &Costs,
    control: &Cell,
    lost_share: Option<f64>,
    losses: &[Loss],
    target: Target,
) -> CheckedCandidate {
    let cells = || sweep.cells.iter().filter(|cell| cell.belongs_to(control));
    let mut slowest: Option<Slowest> = None;
    let mut min_n = None;
    let mut unseen = Vec::new();
    for cell in cells().filter(|cell| cell.scenario != Scenario::Control) {
        let measure = cell.scenario.measure();
        let summary = Summary::new(&sweep.waited(cell.number, measure));
        min_n = Some(min_n.unwrap_or(u64::MAX).min(summary.n));
        if summary.n == 0 {
            unseen.push(cell.scenario);
        }
        if let Some(p95) = summary.p95
            && slowest.is_none_or(|other| p95.reading().order(other.p95.reading()).is_gt())
        {
            slowest = Some(Slowest {
                scenario: cell.scenario,
                measure,
                p95,
            });
        }
    }
    let assessment = Assessment::new(sweep, control, cost, losses, target);
    let has_own_loss = cells().any(|cell| cell.scenario.may_lose());
    let mut checked = CheckedCandidate {
        cell: control.number,
        settings: settings_with_unit(control),
        lost_share,
        bytes_per_entry: cost.bytes_per_entry,
        slowest,
        least_n: min_n.unwrap_or_default(),
        unseen,
        durability: control.durability,
        lost_s: assessment.rpo_s.value(),
        lost_elsewhere: !has_own_loss && matches!(assessment.rpo_s, Measurement::Predicted(_)),
        misses: Vec::new(),
    };
    checked.misses = misses(&checked, &assessment, target);
    checked
}

/// Formats the settings of a cell. An interval in bytes gets its unit, because the store's own setting may count in another.
fn settings_with_unit(cell: &Cell) -> String {
    let mut settings = cell.settings.clone();
    if let Some(Interval::Bytes(bytes)) = cell.interval {
        let plain = settings
            .values_mut()
            .filter(|value| **value == bytes.to_string());
        plain.for_each(|value| value.push('B'));
    }
    crate::amounts::assigned(&settings, " ")
}

fn misses(candidate: &CheckedCandidate, assessment: &Assessment, target: Target) -> Vec<String> {
    let mut misses = Vec::new();
    if let Some(limit) = target
        .rto_ms
        .filter(|limit| assessment.rto_ms.against(*limit) != TargetStatus::Met)
    {
        match candidate.slowest {
            None => misses.push("no recovery was measured".to_owned()),
            Some(slowest) if !slowest.p95.reading().is_within(limit) => misses.push(format!(
                "{} of {}: {}{} ms at the 95th percentile",
                slowest.measure.name(),
                slowest.scenario,
                if slowest.p95.longer { "≥ " } else { "" },
                slowest.p95.ms.round()
            )),
            Some(_) if candidate.unseen.is_empty() => {
                misses.push("some recoveries were not measured".to_owned())
            }
            Some(_) => {}
        }
        if candidate.slowest.is_some() {
            let unseen = candidate.unseen.iter();
            misses
                .extend(unseen.map(|scenario| format!("no recovery from {scenario} was measured")));
        }
    }
    let rpo = assessment.rpo_s;
    match (target.rpo_s.map(|limit| rpo.against(limit)), rpo) {
        (None | Some(TargetStatus::Met), _) => {}
        (Some(TargetStatus::Undecided), Measurement::AtLeast(seconds)) => {
            misses.push(format!(
                "at least {seconds:.2} s of writes lost, and the worst moment was not measured"
            ));
        }
        (_, Measurement::Missing(_)) => {
            misses.push("no power loss was measured with this durability".to_owned())
        }
        _ => misses.push(format!(
            "{} of writes lost",
            rpo.format(|seconds| format!("{seconds:.2} s"))
        )),
    }
    misses
}
