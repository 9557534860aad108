//! Orders the variants that refine a first answer by what they can add to it.
//!
//! If no interval meets the targets, the shortest one decides whether any can. If one meets them and the next measured one does
//! not, the intervals between them are bisected. The other intervals follow, then the smaller states, and last the other settings.

use itertools::Itertools;
use results::tune::{ControlledExperiment, Design, Factor, Level, Sizing};
use std::cmp::Reverse;

/// Variants that are of use only together.
pub(super) struct Candidate {
    pub variants: Vec<usize>,
    /// Whether there is no answer without them.
    pub is_needed: bool,
}

impl Candidate {
    fn optional(variants: impl IntoIterator<Item = usize>) -> Self {
        Self {
            variants: variants.into_iter().collect(),
            is_needed: false,
        }
    }
}

/// Returns the candidates, with the most useful first. Some of their variants may have been measured already.
pub(super) fn candidates(
    design: &Design,
    sizing: &Sizing,
    found: &ControlledExperiment,
    tuned: &Factor,
) -> Vec<Candidate> {
    let mut candidates = Vec::from_iter(next_interval(found, tuned));
    let smaller = sizing.smaller.iter().map(|state| state.variant);
    candidates.push(Candidate::optional(smaller));
    let others = design.factors.iter().filter(|factor| *factor != tuned);
    let others = others.flat_map(Factor::screened);
    candidates.extend(others.map(|level| Candidate::optional([level.variant])));
    candidates
}

fn next_interval(found: &ControlledExperiment, tuned: &Factor) -> Option<Candidate> {
    let measured = found.levels(tuned);
    let (shortest, (level, result)) = (tuned.levels.first()?, measured.first()?);
    if found.chosen.is_none() && level.variant != shortest.variant && result.is_too_rare() {
        return Some(Candidate {
            variants: vec![shortest.variant],
            is_needed: true,
        });
    }
    let result = |level: &Level| found.variant(level.variant);
    let meets_targets = |at: Option<usize>| Some(result(tuned.levels.get(at?)?)?.misses.is_empty());
    let runs = (0..tuned.levels.len()).chunk_by(|at| result(&tuned.levels[*at]).is_none());
    let gaps = runs.into_iter().filter(|(is_gap, _)| *is_gap);
    let gap = gaps.map(|(_, gap)| Vec::from_iter(gap)).min_by_key(|gap| {
        let before = meets_targets(gap[0].checked_sub(1));
        let after = meets_targets(Some(gap[0] + gap.len()));
        let holds_the_limit = before == Some(true) && after != Some(true);
        (!holds_the_limit, before.is_none(), Reverse(gap.len()))
    })?;
    Some(Candidate::optional([
        tuned.levels[gap[gap.len() / 2]].variant
    ]))
}
