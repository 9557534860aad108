//! Derives the [`Story`] of a finding from the records of the run that failed.
//!
//! This file chooses the interval. `faults` reads the fault journal, `lanes` combines it with the status samples, and
//! `violation` finds the moment of the violation in the verdicts. `responder` tells the state of the leader at that moment.

mod faults;
mod lanes;
mod responder;
#[cfg(test)]
pub(crate) mod tests;
mod violation;

use crate::records::recorded::Recorded;
use crate::records::story::{Story, StoryFault, Violation};
use std::ops::Range;

/// Time that is shown before the first event and after the last. It is long enough for most elections.
const MARGIN_MS: f64 = 1_000.0;
/// The interval grows to include a violation by at most this share of the faults' duration, so that they stay legible.
const MAX_EXTENSION_SHARE: f64 = 0.5;
/// A violation that is this close to the faults is included however short they are.
const NEAR_MS: f64 = 2_000.0;

impl Story {
    /// Returns when a client first received a wrong response, if the verdicts name one.
    pub fn first_wrong_response_ms(recorded: &Recorded) -> Option<f64> {
        violation::first_wrong_response_ms(recorded)
    }

    /// Returns the story of the faults numbered `first_fault` and later, or `None` if none of them took effect.
    pub fn new(recorded: &Recorded, first_fault: u32) -> Option<Story> {
        let all_faults = faults::effective(recorded);
        let faults = all_faults.iter().filter(|f| f.number >= first_fault);
        let faults = Vec::from_iter(faults.cloned());
        let violation = violation::find(recorded);
        let interval = interval(&faults, violation.as_ref())?;
        // An earlier fault may still keep a server down, so the lanes depend on all faults.
        let lane = |node: &String| lanes::lane(recorded, node, &all_faults, &interval);
        Some(Story {
            from_ms: interval.start,
            to_ms: interval.end,
            lanes: recorded.run.nodes.iter().map(lane).collect(),
            faults,
            violation,
        })
    }
}

fn interval(faults: &[StoryFault], violation: Option<&Violation>) -> Option<Range<f64>> {
    let mut from = faults.iter().map(|fault| fault.from_ms).reduce(f64::min)?;
    let ends = faults.iter().map(|f| f.to_ms.unwrap_or(f.from_ms));
    let mut to = ends.fold(from, f64::max);
    let max_extension = NEAR_MS.max((to - from) * MAX_EXTENSION_SHARE);
    if let Some(time) = violation.map(|violation| violation.time_ms)
        && (from - max_extension..=to + max_extension).contains(&time)
    {
        (from, to) = (from.min(time), to.max(time));
    }
    Some((from - MARGIN_MS).max(0.0)..to + MARGIN_MS)
}
