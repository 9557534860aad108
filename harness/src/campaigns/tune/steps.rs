//! Chooses the next step of a tuning. The choice depends only on the recorded trials, so an interruption does not
//! change it.
//!
//! Each variant gets its state. Rounds of recoveries then continue with the variants whose result is still open, and a run with a
//! consistency check ends the tuning.

use super::design::longest_variant;
use results::statistics::mean;
use results::trials::{Effect, MIN_PAIRS, SUFFICIENT_PAIRS};
use results::tune::{
    BASELINE, ControlledExperiment, Design, Factor, Method, Purpose, Sizing, Tradeoff, Tuning,
};
use std::collections::BTreeSet;

#[derive(Clone, Debug, PartialEq)]
pub enum TuningStep {
    /// Write the state of a variant.
    State(usize),
    /// Rounds with these numbers, each with a recovery of these variants.
    Rounds(std::ops::Range<u32>, Vec<usize>),
    /// A run of a variant whose history is checked for consistency.
    Check(usize),
}

/// Number of recoveries after which a variant's verdict is final.
const FINAL_RECOVERIES: usize = 20;
const MAX_ROUNDS: u32 = 200;
/// Number of rounds of restarts between two evaluations.
const BATCH: u32 = 4;
/// A state is only written if this many rounds fit after it.
const RESERVED_ROUNDS: u32 = 5;
/// The same for a smaller state, without which the other smaller states predict nothing. One round accounts for the warm
/// restarts.
const RESERVED_ROUNDS_FOR_PREDICTION: u32 = MIN_PAIRS as u32 + 1;
/// An estimate is clearly on one side of the target at this many standard errors.
const DECISIVE_STANDARD_ERRORS: f64 = 2.5;
/// Initial estimates, in seconds, of a restart and of checking a run.
const RESTART_S: f64 = 2.0;
pub(super) const CHECKING_S: f64 = 5.0;
/// Duration of the load in the consistency check, in seconds.
pub const CHECK_S: f64 = 8.0;

/// Returns the variants that are always tried.
pub fn screened(design: &Design) -> BTreeSet<usize> {
    let levels = design.factors.iter().flat_map(Factor::screened);
    levels
        .map(|level| level.variant)
        .chain([BASELINE])
        .collect()
}

/// Returns the next step, or `None` if the tuning is done. `has_state` reports whether a variant can be restarted.
pub fn next(
    tuning: &Tuning,
    design: &Design,
    has_state: impl Fn(usize) -> bool,
) -> Option<TuningStep> {
    next_step(tuning, design, &Sizing::converted(tuning), has_state)
}

/// Analyzes the trials so far.
pub(super) fn findings(tuning: &Tuning, design: &Design, sizing: &Sizing) -> ControlledExperiment {
    let found = Tradeoff::new(tuning, sizing).answer.controlled;
    found.unwrap_or_else(|| ControlledExperiment::new(tuning, design))
}

/// Like [`next`], with the sizing of the tuning.
pub(super) fn next_step(
    tuning: &Tuning,
    design: &Design,
    sizing: &Sizing,
    has_state: impl Fn(usize) -> bool,
) -> Option<TuningStep> {
    let found = findings(tuning, design, sizing);
    let factor = found.factor(design)?;
    let is_checked = design.method == Method::Restarts || tuning.target.rpo_s.is_some();
    let check_s = if is_checked {
        design.setup_s + CHECK_S + CHECKING_S
    } else {
        0.0
    };
    let planner = Planner {
        tuning,
        design,
        sizing,
        found: &found,
        factor,
        left_s: tuning.left_s() - check_s,
    };
    planner.trials(has_state).or_else(|| {
        let variant = found.chosen.unwrap_or(BASELINE);
        let is_done = tuning
            .trials
            .iter()
            .any(|trial| trial.purpose == Some(Purpose::Check { variant }));
        let is_due = is_checked
            && !is_done
            && !found.tested.is_empty()
            && tuning.left_s() >= check_s - CHECKING_S;
        is_due.then_some(TuningStep::Check(variant))
    })
}

struct Planner<'a> {
    tuning: &'a Tuning,
    design: &'a Design,
    sizing: &'a Sizing,
    found: &'a ControlledExperiment,
    /// The factor that is tuned.
    factor: &'a Factor,
    left_s: f64,
}

impl Planner<'_> {
    fn trials(&self, has_state: impl Fn(usize) -> bool) -> Option<TuningStep> {
        let rounds = self
            .tuning
            .trials
            .iter()
            .filter_map(|trial| match trial.purpose? {
                Purpose::Recovery { round, .. } => Some(round),
                _ => None,
            });
        let done = rounds.max().unwrap_or_default();
        let is_ready = |variant: &usize| self.design.method == Method::Runs || has_state(*variant);
        let mut open = Vec::from_iter(self.open());
        // With large states, an early round shows how much time the later ones need.
        let needs_first_round =
            done == 0 && open.iter().filter(|variant| is_ready(variant)).count() > 1;
        let longest = longest_variant(self.design);
        let missing = open.iter().filter(|variant| !is_ready(variant));
        if !needs_first_round
            && let Some(variant) = missing.min_by_key(|variant| Some(**variant) != longest)
        {
            let ready = open
                .iter()
                .filter(|other| is_ready(other) || *other == variant);
            let round_s: f64 = ready.map(|variant| self.trial_s(*variant)).sum();
            let reserved_rounds = if self.sizing.is_smaller(*variant) {
                RESERVED_ROUNDS_FOR_PREDICTION
            } else {
                RESERVED_ROUNDS
            };
            if self.left_s >= self.state_s() + f64::from(reserved_rounds) * round_s {
                return Some(TuningStep::State(*variant));
            }
        }
        open.retain(is_ready);
        let round_s: f64 = open.iter().map(|variant| self.trial_s(*variant)).sum();
        let batch = if self.design.method == Method::Restarts && done > 0 {
            BATCH - done % BATCH
        } else {
            1
        };
        let count = ((self.left_s / round_s) as u32)
            .min(batch)
            .min(MAX_ROUNDS.saturating_sub(done));
        (open.len() >= self.factor.levels.len().min(2) && count > 0)
            .then(|| TuningStep::Rounds(done + 1..done + 1 + count, open))
    }

    /// Returns the variants for which more recoveries could change the answer.
    fn open(&self) -> BTreeSet<usize> {
        let mut open = BTreeSet::new();
        for factor in &self.design.factors {
            let mut screened = factor.screened();
            let Some(base) = screened.next() else {
                continue;
            };
            for level in screened {
                let never_ends = self
                    .found
                    .variant(level.variant)
                    .is_some_and(|result| result.is_censored());
                if !never_ends
                    && !self
                        .found
                        .effect_at(factor, level)
                        .is_some_and(Effect::is_settled)
                {
                    open.extend([base.variant, level.variant]);
                }
            }
        }
        let levels = self.found.levels(self.factor);
        let chosen = levels
            .iter()
            .position(|(_, result)| Some(result.variant) == self.found.chosen);
        let deciding = chosen.map_or(0..1, |at| at..at + 2);
        let mut is_open = self
            .found
            .variant(BASELINE)
            .is_none_or(|current| current.recoveries.len() < SUFFICIENT_PAIRS);
        for (at, (_, result)) in levels.iter().enumerate() {
            let is_near = self.tuning.target.rto_ms.is_some_and(|rto| {
                (result.p95_ms - rto).abs() < DECISIVE_STANDARD_ERRORS * result.p95_error_ms
            });
            let min_recoveries = if deciding.contains(&at) {
                FINAL_RECOVERIES
            } else {
                SUFFICIENT_PAIRS
            };
            is_open |= !result.is_censored()
                && (result.recoveries.len() < min_recoveries || is_near && deciding.contains(&at));
        }
        // The levels are compared with each other, so they are measured in the same rounds.
        if is_open
            || levels
                .iter()
                .any(|(_, result)| open.contains(&result.variant))
        {
            let uncensored = levels.iter().filter(|(_, result)| !result.is_censored());
            open.extend(
                uncensored
                    .map(|(_, result)| result.variant)
                    .chain([BASELINE]),
            );
            let smaller = self.sizing.smaller.iter();
            open.extend(smaller.map(|state| state.variant));
        }
        open
    }

    fn seconds(&self, predicate: impl Fn(Purpose) -> bool) -> Option<f64> {
        let matching = self
            .tuning
            .trials
            .iter()
            .rev()
            .filter(|trial| trial.purpose.is_some_and(&predicate));
        mean(&Vec::from_iter(
            matching.take(SUFFICIENT_PAIRS).map(|trial| trial.seconds),
        ))
    }

    /// Returns the size of a variant's state, relative to the largest.
    fn share_of_state(&self, variant: usize) -> f64 {
        let mut smaller = self.sizing.smaller.iter();
        smaller
            .find(|state| state.variant == variant)
            .map_or(1.0, |state| {
                state.bytes as f64 / self.design.prefill_bytes as f64
            })
    }

    fn state_s(&self) -> f64 {
        let seen = self.seconds(|purpose| matches!(purpose, Purpose::State { .. }));
        let clusters = f64::from(self.sizing.cluster_count());
        seen.map(|seconds| clusters * seconds)
            .unwrap_or(self.design.setup_s + self.design.load_s)
    }

    fn trial_s(&self, of: usize) -> f64 {
        let own = self.seconds(
            |purpose| matches!(purpose, Purpose::Recovery { variant, .. } if variant == of),
        );
        let scaled = || {
            let full_s = self.seconds(|purpose| {
                matches!(purpose, Purpose::Recovery { variant, .. } if self.share_of_state(variant) == 1.0)
            })?;
            let fixed_s = full_s.min(RESTART_S);
            Some(fixed_s + (full_s - fixed_s) * self.share_of_state(of))
        };
        own.or_else(scaled).unwrap_or(match self.design.method {
            Method::Restarts if self.sizing.is_converted => RESTART_S,
            Method::Restarts => self.sizing.trial_s,
            Method::Runs => self.design.setup_s + self.design.load_s + CHECKING_S,
        })
    }
}
