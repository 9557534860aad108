//! What a tuning does next: a function of what its trials brought, so that one that was killed goes on as it would have.
//!
//! First the screening, in which each factor is tried at two levels. Then the interval that matters most is narrowed down by
//! bisection. Rounds go on with those variants of which something is still open, and one judged run ends it.

use results::statistics::mean;
use results::trials::{ENOUGH, Effect, FEWEST};
use results::tune::{Controlled, Design, Factor, Method, Miss, Purpose, TODAY, Tuning};
use std::collections::BTreeSet;

#[derive(Clone, Debug, PartialEq)]
pub enum TuningStep {
    /// Write the state of a variant.
    State(usize),
    /// Rounds with these numbers, each with a recovery of these variants.
    Rounds(std::ops::Range<u32>, Vec<usize>),
    /// A run of a variant whose history is judged.
    Check(usize),
}

/// Recoveries of a variant before it is held against the target for good, and rounds after which nothing is pursued further.
const SURE: usize = 20;
const MOST_ROUNDS: u32 = 200;
/// Restarts are looked at after so many rounds, not after each.
const BATCH: u32 = 4;
/// An estimate is clear of the target at so many standard errors.
const CLEAR: f64 = 2.5;
/// Levels of an interval that matters are tried until there are so many, to show what lies between, while this share of the time
/// is left.
const SHOWN: (usize, f64) = (4, 0.4);
/// What a restart takes until that is known, and what a run takes besides setting up and its load, in seconds.
const RESTART_S: f64 = 2.0;
const JUDGING_S: f64 = 5.0;
/// The load of the judged run.
pub const CHECK_S: f64 = 8.0;

/// The variants that are tried in any case.
pub fn screened(design: &Design) -> BTreeSet<usize> {
    let levels = design.factors.iter().flat_map(Factor::screened);
    levels.map(|level| level.variant).chain([TODAY]).collect()
}

/// `None`: this is the answer. `has_state`: whether a variant can be restarted.
pub fn next(
    tuning: &Tuning,
    design: &Design,
    has_state: impl Fn(usize) -> bool,
) -> Option<TuningStep> {
    let found = Controlled::of(tuning, design);
    let factor = found.factor(design)?;
    let is_checked = design.method == Method::Restarts || tuning.target.rpo_s.is_some();
    let check_s = if is_checked {
        design.setup_s + CHECK_S + JUDGING_S
    } else {
        0.0
    };
    let planner = Planner {
        tuning,
        design,
        found: &found,
        factor,
        left_s: tuning.left_s() - check_s,
    };
    planner.trials(has_state).or_else(|| {
        let variant = found.chosen.unwrap_or(TODAY);
        let is_done = tuning
            .trials
            .iter()
            .any(|trial| trial.purpose == Some(Purpose::Check { variant }));
        let is_due = is_checked
            && !is_done
            && !found.tested.is_empty()
            && tuning.left_s() >= check_s - JUDGING_S;
        is_due.then_some(TuningStep::Check(variant))
    })
}

struct Planner<'a> {
    tuning: &'a Tuning,
    design: &'a Design,
    found: &'a Controlled,
    /// The one that is tuned.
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
        if let Some(variant) = open.iter().find(|variant| !is_ready(variant)) {
            let ready = open
                .iter()
                .filter(|other| is_ready(other) || *other == variant);
            let round_s: f64 = ready.map(|variant| self.trial_s(*variant)).sum();
            if self.left_s >= self.state_s() + f64::from(BATCH) * round_s {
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
            .min(MOST_ROUNDS.saturating_sub(done));
        (open.len() > 1 && count > 0).then(|| TuningStep::Rounds(done + 1..done + 1 + count, open))
    }

    /// The variants of which more recoveries could change what is said.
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
                    .is_some_and(|one| one.is_cut_off());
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
            .position(|(_, one)| Some(one.variant) == self.found.chosen);
        let deciding = chosen.map_or(0..1, |at| at..at + 2);
        let mut is_open = self
            .found
            .variant(TODAY)
            .is_none_or(|today| today.recoveries.len() < ENOUGH);
        for (at, (_, one)) in levels.iter().enumerate() {
            let is_near = self
                .tuning
                .target
                .rto_ms
                .is_some_and(|rto| (one.p95_ms - rto).abs() < CLEAR * one.p95_error_ms);
            let wanted = if deciding.contains(&at) { SURE } else { ENOUGH };
            is_open |= !one.is_cut_off()
                && (one.recoveries.len() < wanted || is_near && deciding.contains(&at));
        }
        // The rows of the table are held against each other, so they are measured in the same rounds.
        if is_open || levels.iter().any(|(_, one)| open.contains(&one.variant)) {
            let ending = levels.iter().filter(|(_, one)| !one.is_cut_off());
            open.extend(ending.map(|(_, one)| one.variant).chain([TODAY]));
        }
        open
    }

    /// A level of the tuned interval that is worth trying: between the longest that is short enough and the next that is not.
    fn another_level(&self) -> Option<usize> {
        let levels = &self.factor.levels;
        let tested = |at: usize| self.found.variant(levels[at].variant);
        let tried = Vec::from_iter((0..levels.len()).filter(|at| tested(*at).is_some()));
        let rows = || tried.iter().filter_map(|at| tested(*at));
        let needed = if self.design.method == Method::Restarts {
            ENOUGH
        } else {
            FEWEST
        };
        if tried.len() < 2 || rows().any(|one| one.recoveries.len() < needed && !one.is_cut_off()) {
            return None;
        }
        let costs_differ = self.found.chosen != Some(TODAY)
            && rows().any(|one| one.misses.iter().any(|miss| *miss != Miss::Rto));
        if !self.found.matters && !costs_differ && !rows().any(|one| one.is_cut_off()) {
            return None;
        }
        let kept = tried
            .iter()
            .copied()
            .rfind(|at| tested(*at).is_some_and(|one| !one.is_too_rare()));
        let from = kept.map_or(0, |at| at + 1);
        let to = tried
            .iter()
            .copied()
            .find(|at| *at >= from)
            .unwrap_or(levels.len());
        let between =
            (from < to && (kept.is_some() || self.shorter_may_help(to))).then_some((from + to) / 2);
        let has_room = self.design.method == Method::Restarts
            && tried.len() < SHOWN.0
            && self.left_s > SHOWN.1 * self.tuning.budget_s;
        let shown = || (tried[0]..levels.len()).rfind(|at| has_room && tested(*at).is_none());
        let variant = levels[between.or_else(shown)?].variant;
        (self.left_s >= (2 * FEWEST) as f64 * self.trial_s(variant)).then_some(variant)
    }

    /// Not if the shortest interval that was tried would miss the RTO without any log, too.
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

    fn seconds(&self, is_like: impl Fn(Purpose) -> bool) -> Option<f64> {
        let alike = self
            .tuning
            .trials
            .iter()
            .rev()
            .filter(|trial| trial.purpose.is_some_and(&is_like));
        mean(&Vec::from_iter(
            alike.take(ENOUGH).map(|trial| trial.seconds),
        ))
    }

    fn state_s(&self) -> f64 {
        let seen = self.seconds(|purpose| matches!(purpose, Purpose::State { .. }));
        seen.unwrap_or(self.design.setup_s + self.design.load_s)
    }

    fn trial_s(&self, of: usize) -> f64 {
        let own = self.seconds(
            |purpose| matches!(purpose, Purpose::Recovery { variant, .. } if variant == of),
        );
        let any = || self.seconds(|purpose| matches!(purpose, Purpose::Recovery { .. }));
        own.or_else(any).unwrap_or(match self.design.method {
            Method::Restarts => RESTART_S,
            Method::Runs => self.design.setup_s + self.design.load_s + JUDGING_S,
        })
    }
}
