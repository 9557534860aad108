//! Chooses the next step of a tuning. The choice depends only on the recorded trials, so an interruption does not
//! change it.
//!
//! First, each factor is tried at its screened levels. Then the interval with the largest effect is narrowed down by
//! bisection, if it has further levels. Rounds continue with the variants whose result is still open, and a run with a
//! consistency check ends the tuning.

use super::design::sized::longest_variant;
use results::statistics::mean;
use results::trials::{Effect, MIN_PAIRS, SUFFICIENT_PAIRS};
use results::tune::{
    BASELINE, ControlledExperiment, Design, Factor, Method, Miss, Purpose, Sizing, Tradeoff, Tuning,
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
/// With a sizing, a state is only written if this many rounds fit after it.
const RESERVED_ROUNDS: u32 = 5;
/// The same for a smaller state, without which the other smaller states predict nothing. One round accounts for the warm
/// restarts.
const RESERVED_ROUNDS_FOR_PREDICTION: u32 = MIN_PAIRS as u32 + 1;
/// An estimate is clearly on one side of the target at this many standard errors.
const DECISIVE_STANDARD_ERRORS: f64 = 2.5;
/// For an interval with an effect: the number of levels to measure for the report, and the share of the time budget
/// that must remain to try another.
const EXTRA_LEVELS: (usize, f64) = (4, 0.4);
/// Initial estimates, in seconds, of a restart and of checking a run.
const RESTART_S: f64 = 2.0;
const CHECKING_S: f64 = 5.0;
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
    next_step(tuning, design, None, has_state)
}

/// Analyzes the trials so far.
pub(super) fn findings(
    tuning: &Tuning,
    design: &Design,
    sizing: Option<&Sizing>,
) -> ControlledExperiment {
    let sized = sizing.and_then(|sizing| Tradeoff::new(tuning, sizing).answer.controlled);
    sized.unwrap_or_else(|| ControlledExperiment::new(tuning, design))
}

/// Like [`next`], for a tuning that may have a sizing.
pub(super) fn next_step(
    tuning: &Tuning,
    design: &Design,
    sizing: Option<&Sizing>,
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
    sizing: Option<&'a Sizing>,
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
        let base = self.factor.screened().next()?.variant;
        let mut open = self.open();
        open.extend(
            self.another_level()
                .into_iter()
                .flat_map(|variant| [base, variant]),
        );
        let mut open = Vec::from_iter(open);
        // With large states, an early round shows how much time the later ones need.
        let needs_first_round = self.sizing.is_some()
            && done == 0
            && open.iter().filter(|variant| is_ready(variant)).count() > 1;
        let longest = self.sizing.and_then(|_| longest_variant(self.design));
        let missing = open.iter().filter(|variant| !is_ready(variant));
        if !needs_first_round
            && let Some(variant) = missing.min_by_key(|variant| Some(**variant) != longest)
        {
            let ready = open
                .iter()
                .filter(|other| is_ready(other) || *other == variant);
            let round_s: f64 = ready.map(|variant| self.trial_s(*variant)).sum();
            let reserved_rounds = match self.sizing {
                None => BATCH,
                Some(_) if self.share_of_state(*variant) < 1.0 => RESERVED_ROUNDS_FOR_PREDICTION,
                Some(_) => RESERVED_ROUNDS,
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
                    .is_some_and(|tested_variant| tested_variant.is_censored());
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
            .position(|(_, tested_variant)| Some(tested_variant.variant) == self.found.chosen);
        let deciding = chosen.map_or(0..1, |at| at..at + 2);
        let mut is_open = self
            .found
            .variant(BASELINE)
            .is_none_or(|current| current.recoveries.len() < SUFFICIENT_PAIRS);
        for (at, (_, tested_variant)) in levels.iter().enumerate() {
            let is_near = self.tuning.target.rto_ms.is_some_and(|rto| {
                (tested_variant.p95_ms - rto).abs()
                    < DECISIVE_STANDARD_ERRORS * tested_variant.p95_error_ms
            });
            let min_recoveries = if deciding.contains(&at) {
                FINAL_RECOVERIES
            } else {
                SUFFICIENT_PAIRS
            };
            is_open |= !tested_variant.is_censored()
                && (tested_variant.recoveries.len() < min_recoveries
                    || is_near && deciding.contains(&at));
        }
        // The levels are compared with each other, so they are measured in the same rounds.
        if is_open
            || levels
                .iter()
                .any(|(_, tested_variant)| open.contains(&tested_variant.variant))
        {
            let uncensored = levels
                .iter()
                .filter(|(_, tested_variant)| !tested_variant.is_censored());
            open.extend(
                uncensored
                    .map(|(_, tested_variant)| tested_variant.variant)
                    .chain([BASELINE]),
            );
            let smaller = self.sizing.iter().flat_map(|sizing| &sizing.smaller);
            open.extend(smaller.map(|state| state.variant));
        }
        open
    }

    /// Returns an untried level between the longest interval that meets the targets and the next one that does not.
    fn another_level(&self) -> Option<usize> {
        let levels = &self.factor.levels;
        let tested = |at: usize| self.found.variant(levels[at].variant);
        let tried = Vec::from_iter((0..levels.len()).filter(|at| tested(*at).is_some()));
        let rows = || tried.iter().filter_map(|at| tested(*at));
        let needed = if self.design.method == Method::Restarts {
            SUFFICIENT_PAIRS
        } else {
            MIN_PAIRS
        };
        if tried.len() < 2
            || rows().any(|tested_variant| {
                tested_variant.recoveries.len() < needed && !tested_variant.is_censored()
            })
        {
            return None;
        }
        let costs_differ = self.found.chosen != Some(BASELINE)
            && rows()
                .any(|tested_variant| tested_variant.misses.iter().any(|miss| *miss != Miss::Rto));
        if !self.found.matters
            && !costs_differ
            && !rows().any(|tested_variant| tested_variant.is_censored())
        {
            return None;
        }
        let longest_acceptable = tried
            .iter()
            .copied()
            .rfind(|at| tested(*at).is_some_and(|tested_variant| !tested_variant.is_too_rare()));
        let from = longest_acceptable.map_or(0, |at| at + 1);
        let to = tried
            .iter()
            .copied()
            .find(|at| *at >= from)
            .unwrap_or(levels.len());
        let between = (from < to && (longest_acceptable.is_some() || self.shorter_may_help(to)))
            .then_some((from + to) / 2);
        let has_room = self.design.method == Method::Restarts
            && tried.len() < EXTRA_LEVELS.0
            && self.left_s > EXTRA_LEVELS.1 * self.tuning.budget_s;
        let extra_level = || (tried[0]..levels.len()).rfind(|at| has_room && tested(*at).is_none());
        let variant = levels[between.or_else(extra_level)?].variant;
        (self.left_s >= (2 * MIN_PAIRS) as f64 * self.trial_s(variant)).then_some(variant)
    }

    /// Returns false if the shortest interval so far would miss the RTO even without a log.
    fn shorter_may_help(&self, shortest: usize) -> bool {
        let level = &self.factor.levels[shortest];
        let without_log = || {
            Some(
                self.found.variant(level.variant)?.p95_ms
                    - self.found.ms_per_entry? * level.interval?,
            )
        };
        without_log()
            .zip(self.tuning.target.rto_ms)
            .is_none_or(|(ms, rto)| ms < rto)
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
        let mut smaller = self.sizing.iter().flat_map(|sizing| &sizing.smaller);
        smaller
            .find(|state| state.variant == variant)
            .map_or(1.0, |state| {
                state.bytes as f64 / self.design.prefill_bytes as f64
            })
    }

    fn state_s(&self) -> f64 {
        let seen = self.seconds(|purpose| matches!(purpose, Purpose::State { .. }));
        let clusters = f64::from(self.sizing.map_or(1, Sizing::cluster_count));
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
            Method::Restarts => self.sizing.map_or(RESTART_S, |sizing| sizing.trial_s),
            Method::Runs => self.design.setup_s + self.design.load_s + CHECKING_S,
        })
    }
}
