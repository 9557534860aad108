//! A local search that changes the choices of pops until the sweep has no violation (after WalkSAT; Selman, Kautz and
//! Cohen 1994).
//!
//! Each attempt changes one or two pops near the elements of a violation and repeats the sweep from there. The change
//! is kept if the cost does not grow, and sometimes even if it does, so that a violation can move to where it is easier
//! to resolve.
//!
//! A *rescue* lets a stuck pop use indeterminate operations. A *retreat* discards the recent choices and rewinds the
//! sweep.

use super::problem::OpId;
use super::sweep::{CHECKPOINT_INTERVAL, Choice, Rescue, Sweep, Violation};
use crate::linearizability::heuristics::{Effort, mix};

/// Number of attempts with each [`Strategy`]. No single strategy resolves all violations.
const ATTEMPTS_PER_STRATEGY: u32 = 200;

/// Number of attempts before using one of the last spare indeterminate operations, which a later pop may need.
const ATTEMPTS_BEFORE_RESCUE: u32 = 2_000;

/// Number of attempts before the first retreat.
const ATTEMPTS_BEFORE_RETREAT: u32 = 8_000;

/// Number of events that the first retreat rewinds before the elements of the violations.
const RETREAT_DISTANCE: u32 = 128;

/// Number of the most recent rescues that may be revised.
const MAX_REVISED_RESCUES: usize = 8;

/// Maximum number of random events to sample when looking for a pop to change.
const MAX_DRAWS: usize = 64;

#[derive(Clone, Copy, Default)]
struct Strategy {
    /// Up to this cost, one in `worsening_odds` attempts may raise it by 1.
    max_cost: u32,
    worsening_odds: u32,
    /// Maximum number of times that the search radius around a violation's elements is doubled.
    max_doublings: u32,
}

#[derive(Default)]
pub(super) struct Repair {
    seed: u64,
    strategy: Strategy,
    /// The time up to which violations count, and the number of operations that were open then.
    horizon: u32,
    concurrency: u32,
    /// The violations under the current choices, their cost, and the hashes of the checkpoints.
    violations: Vec<Violation>,
    cost: u32,
    hashes: Vec<u64>,
    /// Before this time, the sweep's state reflects the current choices. From here on it must be replayed.
    stale_from: u32,
    /// The choices that the current attempt has replaced.
    replaced: Vec<(OpId, Choice)>,
    /// The pops that were allowed to use indeterminate operations.
    rescued: Vec<OpId>,
    /// The latest time from which the search has retreated.
    obstacle: u32,
    /// Number of retreats since the search first reached `obstacle`.
    retreats: u32,
}

impl Repair {
    /// Resolves the sweep's violations, or else rewinds the sweep to before them.
    pub fn resolve(&mut self, sweep: &mut Sweep<'_>, effort: &mut Effort) -> Option<()> {
        (self.horizon, self.concurrency) = (sweep.time, sweep.concurrency());
        self.accept(sweep);
        let max_attempts = ATTEMPTS_BEFORE_RETREAT * (1 + (self.retreats + 1).trailing_zeros());
        for attempt in 0..max_attempts {
            self.choose_strategy(attempt);
            let violation = self.random(self.violations.len() as u32) as usize;
            let rescued = self.propose_rescue(sweep, violation, attempt);
            if rescued.is_none() && !self.revise_rescue(sweep, attempt) {
                for _ in 0..=self.random(2) {
                    self.change_nearby_pop(sweep, violation);
                }
            }
            let max_cost = if rescued.is_some() {
                self.cost - 1
            } else {
                let Strategy {
                    max_cost,
                    worsening_odds,
                    ..
                } = self.strategy;
                self.cost + u32::from(self.cost <= max_cost && self.random(worsening_odds) == 0)
            };
            if self.try_changes(sweep, max_cost, effort)? {
                self.rescued.extend(rescued);
            }
            if self.cost == 0 {
                return Some(());
            }
        }
        self.retreat(sweep);
        Some(())
    }

    fn choose_strategy(&mut self, attempt: u32) {
        if attempt < ATTEMPTS_PER_STRATEGY {
            self.strategy = Strategy {
                max_cost: 1,
                worsening_odds: 4,
                max_doublings: (attempt / 16).min(2),
            };
        } else if attempt.is_multiple_of(ATTEMPTS_PER_STRATEGY) {
            self.strategy = Strategy {
                max_cost: 1 + self.random(4),
                worsening_odds: 1 << self.random(5),
                max_doublings: 1 + self.random(4),
            };
        }
    }

    /// Sometimes lets the stuck pop use optional operations. The fewer that are left, the longer the search tries
    /// without them.
    fn propose_rescue(
        &mut self,
        sweep: &mut Sweep<'_>,
        violation: usize,
        attempt: u32,
    ) -> Option<OpId> {
        let Violation { pop, spare, .. } = self.violations[violation];
        let (rescue, spare) = *spare.get(self.random(8) as usize)?;
        if spare == 0 || attempt < ATTEMPTS_BEFORE_RESCUE / (1 + spare / 8).saturating_pow(2) {
            return None;
        }
        self.set_rescue(sweep, pop, Some(rescue));
        Some(pop)
    }

    /// After many attempts, sometimes changes an earlier rescue, which may have used up what is needed now.
    fn revise_rescue(&mut self, sweep: &mut Sweep<'_>, attempt: u32) -> bool {
        if attempt <= ATTEMPTS_BEFORE_RESCUE || self.rescued.is_empty() || self.random(64) != 0 {
            return false;
        }
        let age = self.random(self.rescued.len().min(MAX_REVISED_RESCUES) as u32) as usize;
        let rescue = [None, Some(Rescue::Push), Some(Rescue::Pops)][self.random(3) as usize];
        self.set_rescue(sweep, self.rescued[self.rescued.len() - 1 - age], rescue);
        true
    }

    /// Changes the choice of a pop near the stuck one, or near the push of an element that is involved.
    fn change_nearby_pop(&mut self, sweep: &mut Sweep<'_>, violation: usize) {
        let problem = sweep.problem;
        let count = self.violations[violation].elements.len() as u32;
        let (element, aspect) = (self.random(count + 1) as usize, self.random(4));
        let Violation { pop, elements, .. } = &self.violations[violation];
        let stuck = problem.get(*pop);
        let (time, value) = match (elements.get(element), aspect) {
            (None, _) => (stuck.deadline, stuck.value),
            (Some(element), 0) => (problem.get(element.push).deadline, element.value),
            (Some(element), 1) => (element.earliest, element.value),
            (Some(element), 2) => (element.latest, stuck.value),
            (Some(element), _) => (stuck.deadline, element.value),
        };
        let allows_any_value = self.random(2) == 0;
        let radius = (8 + self.concurrency) << self.random(1 + self.strategy.max_doublings);
        for _ in 0..MAX_DRAWS {
            let near = (time + self.random(radius + radius / 2)).saturating_sub(radius);
            let Some(&id) = problem.events.get(near as usize) else {
                continue;
            };
            let pop = problem.get(id);
            if pop.is_push || pop.call >= self.horizon || !(allows_any_value || pop.value == value)
            {
                continue;
            }
            let choice = Choice {
                wait_until: match self.random(4) {
                    0 => 0,
                    1 => pop.deadline,
                    _ => pop.call + self.random(pop.deadline - pop.call + 1),
                },
                skip: [0, 0, 0, 1, 1, 2, 3, u8::MAX][self.random(8) as usize],
                rescue: sweep.choices[id as usize]
                    .rescue
                    .filter(|_| self.random(2) == 0),
            };
            return self.replace(sweep, id, choice);
        }
    }

    /// Repeats the sweep with the changed choices. Keeps them, or restores the old ones and returns `false`.
    fn try_changes(
        &mut self,
        sweep: &mut Sweep<'_>,
        max_cost: u32,
        effort: &mut Effort,
    ) -> Option<bool> {
        effort.spend(1, 0)?;
        let changed = self.replaced.iter().map(|(id, _)| sweep.problem.get(*id));
        let Some(from) = changed.clone().map(|pop| pop.call).min() else {
            return Some(false);
        };
        let until = changed.map(|pop| pop.deadline).max()?;
        sweep.rewind(from.min(self.stale_from));
        let start = sweep.time;
        let mut is_retained = true;
        while is_retained && sweep.time < self.horizon {
            sweep.step();
            // Reject a change that has no lasting effect, since it would only make later changes harder.
            let last = sweep.checkpoints.len() - 1;
            let has_no_effect = last * CHECKPOINT_INTERVAL > until as usize
                && self.hashes[last] == sweep.checkpoints[last].hash;
            is_retained = !has_no_effect && sweep.cost() <= max_cost;
        }
        if is_retained {
            self.hashes
                .truncate(from as usize / CHECKPOINT_INTERVAL + 1);
            self.replaced.clear();
            self.accept(sweep);
        } else {
            for (id, choice) in self.replaced.drain(..).rev() {
                sweep.choices[id as usize] = choice;
            }
            self.stale_from = from;
        }
        effort.spend((sweep.time - start) as usize / CHECKPOINT_INTERVAL, 0)?;
        Some(is_retained)
    }

    /// Makes the sweep's choices the current ones.
    fn accept(&mut self, sweep: &Sweep<'_>) {
        (self.cost, self.stale_from) = (sweep.cost(), sweep.time);
        self.violations.clone_from(&sweep.violations);
        let new = &sweep.checkpoints[self.hashes.len()..];
        self.hashes
            .extend(new.iter().map(|checkpoint| checkpoint.hash));
    }

    /// Resets all choices from shortly before the violations onward. Every second retreat from the same obstacle
    /// rewinds four times as far, every fourth sixteen times as far, and so on.
    fn retreat(&mut self, sweep: &mut Sweep<'_>) {
        let problem = sweep.problem;
        if self.horizon > self.obstacle {
            (self.obstacle, self.retreats) = (self.horizon, 0);
        }
        self.retreats += 1;
        let involved = self.violations.iter().flat_map(|violation| {
            let pushes = violation.elements.iter().map(|element| element.earliest);
            pushes.chain([problem.get(violation.pop).call])
        });
        let distance = RETREAT_DISTANCE << (2 * self.retreats.trailing_zeros()).min(20);
        let start = involved.min().unwrap_or(0).saturating_sub(distance);
        let mut from = start.min(self.stale_from);
        for &id in &problem.events[start as usize..self.obstacle as usize] {
            sweep.choices[id as usize] = Choice::default();
            from = from.min(problem.get(id).call);
        }
        self.rescued
            .retain(|pop| sweep.choices[*pop as usize].rescue.is_some());
        sweep.rewind(from);
        self.hashes.truncate(sweep.checkpoints.len());
    }

    fn set_rescue(&mut self, sweep: &mut Sweep<'_>, pop: OpId, rescue: Option<Rescue>) {
        self.replace(
            sweep,
            pop,
            Choice {
                rescue,
                ..Choice::default()
            },
        );
    }

    fn replace(&mut self, sweep: &mut Sweep<'_>, pop: OpId, choice: Choice) {
        let old = std::mem::replace(&mut sweep.choices[pop as usize], choice);
        self.replaced.push((pop, old));
    }

    /// Returns a number below `bound`. The sequence is the same in every run.
    fn random(&mut self, bound: u32) -> u32 {
        self.seed += 1;
        ((u64::from(mix(self.seed) as u32) * u64::from(bound)) >> u32::BITS) as u32
    }
}
