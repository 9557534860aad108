//! Checks each setting of a sweep against the target, and ranks the settings by cost.

use super::backups::BackupCell;
use super::cost::{Costs, Spread};
use super::loss::{Loss, Verdict};
use super::waiting::{Quantile, Summary};
use crate::analysis::recommendation::{Candidate, Ranking};
use crate::records::reading::Reading;
use crate::records::sweep::{Cell, Durability, Measure, Scenario, Sweep, Target};
use serde::{Deserialize, Serialize};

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
    /// Largest loss in a power failure, in seconds of writes; `None` if it was not measured.
    pub lost_s: Option<f64>,
    /// Whether the loss was measured with the same durability but other settings.
    pub lost_elsewhere: bool,
    /// The ways in which it misses the target; empty if it meets it.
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
    checked.sort_by(|a, b| {
        let key = |candidate: &CheckedCandidate| {
            let known = |value: Option<f64>| value.unwrap_or(f64::INFINITY);
            (
                known(candidate.lost_share),
                known(candidate.bytes_per_entry),
            )
        };
        let (a, b) = (key(a), key(b));
        a.0.total_cmp(&b.0).then(a.1.total_cmp(&b.1))
    });
    // Backups and uploads follow a schedule, so the longest interval is the cheapest.
    let backup_interval = |candidate: &CheckedCandidate| {
        sweep
            .cell(candidate.cell)
            .and_then(|cell| sweep.restore_interval_s(cell))
            .unwrap_or(0.0)
    };
    checked.sort_by(|a, b| backup_interval(b).total_cmp(&backup_interval(a)));
    let chosen = Ranking::new(&checked)
        .position()
        .filter(|_| target.is_given());
    Recommendation {
        target,
        judged: checked,
        chosen,
    }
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
    let worst = |is_included: &dyn Fn(&Loss) -> bool| {
        losses
            .iter()
            .filter(|loss| loss.verdict != Verdict::Unknown && is_included(loss))
            .map(|loss| match (loss.lost, loss.worst_seconds) {
                (0, _) => 0.0,
                // A single lost write must miss an RPO of 0.
                (_, seconds) => seconds.max(f64::MIN_POSITIVE),
            })
            .reduce(f64::max)
    };
    let is_own =
        |loss: &Loss| loss.scenario.may_lose() && cells().any(|cell| cell.number == loss.cell);
    let is_matching =
        |loss: &Loss| loss.scenario == Scenario::PowerLoss && loss.durability == control.durability;
    let backups = BackupCell::all(sweep, &Default::default())
        .into_iter()
        .filter(|candidate| candidate.cell.belongs_to(control));
    let own_loss_s = backups
        .filter_map(|candidate| candidate.worst_rpo_s())
        .chain(worst(&is_own))
        .reduce(f64::max);
    let lost_s = own_loss_s.or_else(|| worst(&is_matching));
    let mut checked = CheckedCandidate {
        cell: control.number,
        settings: crate::amounts::assigned(&control.settings, " "),
        lost_share,
        bytes_per_entry: cost.bytes_per_entry,
        slowest,
        least_n: min_n.unwrap_or_default(),
        unseen,
        durability: control.durability,
        lost_s,
        lost_elsewhere: own_loss_s.is_none() && lost_s.is_some(),
        misses: Vec::new(),
    };
    checked.misses = misses(&checked, target);
    checked
}

fn misses(candidate: &CheckedCandidate, target: Target) -> Vec<String> {
    let mut misses = Vec::new();
    if let Some(limit) = target.rto_ms {
        match candidate.slowest {
            None => misses.push("no recovery was measured".to_owned()),
            Some(slowest) if !slowest.p95.reading().is_within(limit) => misses.push(format!(
                "{} of {}: {}{} ms at the 95th percentile",
                slowest.measure.name(),
                slowest.scenario,
                if slowest.p95.longer { "≥ " } else { "" },
                slowest.p95.ms.round()
            )),
            Some(_) => {}
        }
        if candidate.slowest.is_some() {
            let unseen = candidate.unseen.iter();
            misses
                .extend(unseen.map(|scenario| format!("no recovery from {scenario} was measured")));
        }
    }
    if let Some(limit) = target.rpo_s {
        match candidate.lost_s {
            None => misses.push("no power loss was measured with this durability".to_owned()),
            Some(lost) if lost > limit => {
                misses.push(format!("up to {lost:.2} s of writes lost"));
            }
            Some(_) => {}
        }
    }
    misses
}
