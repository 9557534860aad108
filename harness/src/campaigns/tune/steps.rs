//! Chooses the next step of a tuning. The choice depends only on the recorded trials, so an interruption does not
//! change it.
//!
//! The variants that give the first answer get their states and a few rounds of recoveries. [`refinement`] then names further
//! variants, each of which is added if the time that is left suffices to measure it well. Rounds continue with the variants whose
//! result is still open, and a run with a consistency check ends the tuning.

mod refinement;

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
/// Rounds that also have warm restarts. They are only reported, so a few are enough.
pub(super) const WARM_ROUNDS: [u32; 5] = [2, 5, 10, 13, 18];
/// A state that the answer needs is written if this many rounds fit after it. One round accounts for the warm restarts.
const ROUNDS_FOR_ANSWER: usize = MIN_PAIRS + 1;
/// The same for a state that only refines the answer.
const ROUNDS_FOR_REFINEMENT: usize = SUFFICIENT_PAIRS;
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
    let check_s = check_s(tuning, design);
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
        let is_due = check_s > 0.0
            && !is_done
            && !found.tested.is_empty()
            && tuning.left_s() >= check_s - CHECKING_S;
        is_due.then_some(TuningStep::Check(variant))
    })
}

/// Returns the time that is reserved for the consistency check, or 0 if the trials are checked runs themselves.
fn check_s(tuning: &Tuning, design: &Design) -> f64 {
    if design.method == Method::Restarts || tuning.target.rpo_s.is_some() {
        design.setup_s + CHECK_S + CHECKING_S
    } else {
        0.0
    }
}

/// Returns how many seconds the second cluster of a variant may take, so that the first answer still comes in time. Returns `None`
/// if the clusters so far took so long that each variant can have only one.
pub(super) fn time_for_second_cluster(
    tuning: &Tuning,
    design: &Design,
    sizing: &Sizing,
    variant: usize,
) -> Option<f64> {
    if !sizing.first.contains(&variant) {
        return Some(f64::INFINITY);
    }
    let (mut unbuilt, mut slowest_s) = (sizing.first.clone(), 0.0);
    for trial in &tuning.trials {
        if let Some(Purpose::State { variant, .. }) = trial.purpose {
            unbuilt.retain(|other| *other != variant);
            slowest_s = trial.seconds.max(slowest_s);
        }
    }
    let unbuilt_s = unbuilt.len() as f64 * slowest_s;
    let rounds_s = (ROUNDS_FOR_ANSWER * sizing.first.len()) as f64 * sizing.trial_s;
    let spare_s = tuning.left_s() - unbuilt_s - rounds_s - check_s(tuning, design);
    // The variants that follow need a second cluster too.
    (slowest_s + unbuilt_s <= spare_s).then_some(spare_s)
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
        let open = Vec::from_iter(self.open(is_ready));
        let open = Vec::from_iter(open.into_iter().filter(is_ready));
        let round_s: f64 = open.iter().map(|variant| self.trial_s(*variant)).sum();
        // The next refinement depends on the results of the variants that are there.
        let awaits_result = open.iter().any(|variant| {
            self.found.variant(*variant).is_none()
                && (self.sizing.is_first(*variant) || self.factor.level_of(*variant).is_some())
        });
        // With large states, an early round shows how much time the later ones need.
        let needs_first_round = done == 0 && open.len() > 1;
        if !needs_first_round
            && let Some(variant) = self.next_state(is_ready, round_s, awaits_result)
        {
            return Some(TuningStep::State(variant));
        }
        let is_restart = self.design.method == Method::Restarts;
        let batch = if is_restart && !awaits_result {
            BATCH - done % BATCH
        } else {
            1
        };
        let mut left_s = self.left_s;
        let rounds = (done + 1..=MAX_ROUNDS.min(done + batch)).take_while(|round| {
            let has_warm_restarts = is_restart && WARM_ROUNDS.contains(round);
            left_s -= round_s * if has_warm_restarts { 2.0 } else { 1.0 };
            left_s >= 0.0
        });
        let count = rounds.count() as u32;
        (open.len() >= self.factor.levels.len().min(2) && count > 0)
            .then(|| TuningStep::Rounds(done + 1..done + 1 + count, open))
    }

    /// Returns the most useful variant without a state that can still be measured. A round now takes `round_s`.
    fn next_state(
        &self,
        is_ready: impl Fn(&usize) -> bool,
        round_s: f64,
        awaits_result: bool,
    ) -> Option<usize> {
        let mut missing = self.open(|_| true);
        missing.retain(|variant| !is_ready(variant));
        let fits = |variants: &[usize], rounds: usize| {
            let added_s: f64 = variants.iter().map(|variant| self.trial_s(*variant)).sum();
            variants.len() as f64 * self.state_s() + rounds as f64 * (round_s + added_s)
                <= self.left_s
        };
        // A variant with a result has lost its state before a resume.
        let needed = missing.iter().copied().filter(|variant| {
            self.sizing.is_first(*variant) || self.found.variant(*variant).is_some()
        });
        let longest = longest_variant(self.design, self.sizing);
        if let Some(variant) = needed.min_by_key(|variant| Some(*variant) != longest) {
            return fits(&[variant], ROUNDS_FOR_ANSWER).then_some(variant);
        }
        if awaits_result {
            return None;
        }
        let states = (0..self.design.variants.len()).filter(&is_ready).count();
        let max_states = self.sizing.max_states.unwrap_or(usize::MAX);
        let candidates = refinement::candidates(self.design, self.sizing, self.found, self.factor);
        candidates.into_iter().find_map(|mut candidate| {
            candidate
                .variants
                .retain(|variant| missing.contains(variant));
            let (variants, first) = (&candidate.variants, *candidate.variants.first()?);
            let rounds = if candidate.is_needed {
                ROUNDS_FOR_ANSWER
            } else {
                ROUNDS_FOR_REFINEMENT
            };
            (states + variants.len() <= max_states && fits(variants, rounds)).then_some(first)
        })
    }

    /// Returns the variants for which more recoveries could change the answer, if only those that `is_included` were measured.
    fn open(&self, is_included: impl Fn(&usize) -> bool) -> BTreeSet<usize> {
        let mut open = BTreeSet::new();
        for factor in &self.design.factors {
            let mut screened = factor
                .screened()
                .filter(|level| is_included(&level.variant));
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
        let smaller = self.sizing.smaller.iter().map(|state| state.variant);
        let mut is_open = (smaller.clone().filter(&is_included))
            .chain([BASELINE])
            .map(|variant| self.found.variant(variant))
            .any(|result| result.is_none_or(|result| result.recoveries.len() < SUFFICIENT_PAIRS));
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
            open.extend(smaller);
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
