//! Decides whether the missing appends are a loss that the store has declared.
//!
//! An append may go missing only across a crash, and only if no promise covered it by then. It must stay missing. And no
//! append that followed it, before the next crash, may remain. Reads that overlap a crash prove nothing.

use super::crashes::{Crash, Timeline};
use super::fates::{Fate, Observations};
use crate::run::recovery::seconds;
use itertools::Itertools;
use serde::Serialize;
use std::fmt;
use std::ops::Range;
use systems::durability::Remainder;

/// The ways to break a declaration, the most telling first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Anomaly {
    Returned,
    Hole,
    Synced,
    Unpermitted,
    StaleRead,
    BeyondCount,
    BeyondTime,
}

pub(super) struct Violation {
    pub anomaly: Anomaly,
    /// The time of the read that completes the proof.
    pub noticed_at: u64,
    evidence: String,
}

/// What one crash has taken.
#[derive(Serialize)]
pub(super) struct Loss {
    at: String,
    pub writes: usize,
    /// The time from the first lost acknowledgement to the last.
    pub seconds: f64,
}

pub(super) struct Analysis {
    pub violation: Option<Violation>,
    pub losses: Vec<Loss>,
    /// For each crash, the period whose operations it may have undone.
    pub undone: Vec<Range<u64>>,
    /// Whether any append was seen or missed.
    pub has_evidence: bool,
}

struct Rules<'a> {
    timeline: &'a Timeline,
    fates: Vec<Fate<'a>>,
    /// The promises at each crash.
    promises: Vec<Vec<(u64, Anomaly)>>,
}

pub(super) fn analyze(observations: &Observations, timeline: &Timeline) -> Analysis {
    let rules = Rules {
        timeline,
        fates: observations.fates(|read| timeline.epoch(read).is_some()),
        promises: timeline
            .crashes
            .iter()
            .map(|crash| timeline.promises(crash, &observations.writes))
            .collect(),
    };
    let (mut violations, mut taken) = (rules.holes(), vec![Vec::new(); timeline.crashes.len()]);
    for fate in &rules.fates {
        match fate.first_missed.map(|missed| rules.explain(fate, missed)) {
            Some(Ok(crash)) => taken[crash].push(fate.append.during.end),
            Some(Err(violation)) => violations.push(violation),
            None => {}
        }
    }
    let violation = violations
        .into_iter()
        .min_by_key(|violation| (violation.anomaly, violation.noticed_at));
    let losses = timeline
        .crashes
        .iter()
        .zip(&taken)
        .filter_map(|(crash, times)| {
            Some(Loss {
                at: crash.name.clone(),
                writes: times.len(),
                seconds: (times.last()? - times.first()?) as f64 / 1e9,
            })
        });
    // A late sync may be the machine's fault, so no other check must report it as lost data.
    let is_late = violation
        .as_ref()
        .is_some_and(|violation| violation.anomaly == Anomaly::BeyondTime);
    Analysis {
        undone: (0..timeline.crashes.len())
            .map(|crash| rules.undone(crash, is_late))
            .collect(),
        has_evidence: rules
            .fates
            .iter()
            .any(|fate| fate.last_seen.or(fate.first_missed).is_some()),
        losses: losses.collect(),
        violation,
    }
}

impl Rules<'_> {
    /// Returns the crashes in a period, with their positions.
    fn crashes_in(&self, period: Range<u64>) -> impl Iterator<Item = (usize, &Crash)> {
        let crashes = self.timeline.crashes.iter().enumerate();
        crashes.filter(move |(_, crash)| {
            period.start <= crash.during.end && crash.during.start <= period.end
        })
    }

    /// Returns the position of the first crash that was permitted to take a missing append.
    fn explain(&self, fate: &Fate<'_>, missed: u64) -> Result<usize, Violation> {
        let (append, missed_at) = (fate.append, seconds(missed));
        let violation = |anomaly, noticed_at, evidence| Violation {
            anomaly,
            noticed_at,
            evidence,
        };
        if let Some(seen) = fate.last_seen.filter(|seen| *seen > missed) {
            let first = self.crashes_in(append.during.start..missed).last();
            // A backup from before the loss brings the append back.
            if let Some((crash, _)) = first.filter(|_| {
                self.crashes_in(missed..seen)
                    .any(|(_, crash)| crash.restores.is_some())
            }) {
                return Ok(crash);
            }
            let (anomaly, after) = first
                .map_or((Anomaly::StaleRead, String::new()), |(_, crash)| {
                    (Anomaly::Returned, format!(" after {}", crash.name))
                });
            return Err(violation(
                anomaly,
                seen,
                format!(
                    "{append} was missing at {missed_at}{after}, and present at {}",
                    seconds(seen)
                ),
            ));
        }
        let mut mildest = None;
        for (at, crash) in
            self.crashes_in(fate.last_seen.unwrap_or(0).max(append.during.start)..missed)
        {
            match self.promises[at]
                .iter()
                .find(|(before, _)| append.during.end < *before)
            {
                Some((before, anomaly)) => {
                    mildest = mildest
                        .filter(|(other, _, _)| other >= anomaly)
                        .or(Some((*anomaly, *before, crash)))
                }
                None => return Ok(at),
            }
        }
        Err(match mildest {
            None | Some((Anomaly::Unpermitted, ..)) => violation(
                Anomaly::Unpermitted,
                missed,
                format!(
                    "{append} was missing at {missed_at}, with no fault at which the store may lose it"
                ),
            ),
            Some((Anomaly::Synced, sync, crash)) => violation(
                Anomaly::Synced,
                missed,
                format!(
                    "{} took {append}, although a sync at {:.3} s had succeeded",
                    crash.name,
                    sync as f64 / 1e9
                ),
            ),
            Some((anomaly, _, crash)) => violation(
                anomaly,
                missed,
                format!(
                    "{} took {append}, but may only take {}",
                    crash.name, crash.permits
                ),
            ),
        })
    }

    /// Returns the missing appends that a later one has outlived.
    fn holes(&self) -> Vec<Violation> {
        let is_global = self
            .timeline
            .crashes
            .iter()
            .all(|crash| crash.permits.keeps == Remainder::Prefix);
        let grouped = self.fates.iter().filter_map(|fate| {
            Some((
                (
                    self.timeline.epoch(&fate.append.during)?,
                    (!is_global).then_some(&fate.append.key),
                ),
                fate,
            ))
        });
        let groups = grouped
            .into_group_map()
            .into_iter()
            .sorted_by_key(|(group, _)| *group);
        groups.filter_map(|(_, group)| self.hole(group)).collect()
    }

    /// Finds a hole among appends that must survive in order.
    fn hole(&self, mut group: Vec<&Fate<'_>>) -> Option<Violation> {
        group.sort_by_key(|fate| fate.append.during.start);
        // For each position, the append from there on that was seen last.
        let mut survivors = group.clone();
        for at in (1..survivors.len()).rev() {
            if survivors[at].last_seen > survivors[at - 1].last_seen {
                survivors[at - 1] = survivors[at];
            }
        }
        group.iter().find_map(|lost| {
            let (missed, present) = (
                lost.first_missed?,
                lost.last_seen.unwrap_or(0).max(lost.append.during.end),
            );
            let (_, crash) = self
                .crashes_in(present..missed)
                .max_by_key(|(_, crash)| crash.during.end)?;
            let later =
                survivors
                    .get(group.partition_point(|fate| {
                        fate.append.during.start <= lost.append.during.end
                    }))?;
            later
                .last_seen
                .filter(|seen| *seen > crash.during.end && present < missed)?;
            Some(Violation {
                anomaly: Anomaly::Hole,
                noticed_at: missed,
                evidence: format!(
                    "after {}, {} is missing, but the later {} remains",
                    crash.name, lost.append, later.append
                ),
            })
        })
    }

    /// Returns the period whose operations a crash may have undone. In a prefix, whatever precedes a survivor has survived.
    fn undone(&self, at: usize, ignores_time: bool) -> Range<u64> {
        let crash = &self.timeline.crashes[at];
        let promises = self.promises[at]
            .iter()
            .filter(|(_, anomaly)| !(ignores_time && *anomaly == Anomaly::BeyondTime));
        let survivor = self.fates.iter().rfind(|fate| {
            fate.append.during.end < crash.during.start && fate.last_seen > Some(crash.during.end)
        });
        let survivor = survivor
            .filter(|_| crash.permits.keeps == Remainder::Prefix)
            .map(|fate| fate.append.during.start);
        promises
            .map(|(before, _)| *before)
            .chain(survivor)
            .max()
            .unwrap_or(0)..crash.during.end
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = match self.anomaly {
            Anomaly::Returned => "Lost write has returned",
            Anomaly::Hole => "Hole in the surviving writes",
            Anomaly::Synced => "Synced write lost",
            Anomaly::Unpermitted => "Lost write",
            Anomaly::StaleRead => "Stale read",
            Anomaly::BeyondCount | Anomaly::BeyondTime => "Loss beyond the declared bound",
        };
        write!(f, "{name}: {}", self.evidence)
    }
}
