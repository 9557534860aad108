//! Generates a plan from a seed.
//!
//! Faults run one after another, with a pause in which the cluster can recover and be measured. The duration is filled
//! with rounds of the chosen kinds. Each kind draws its targets (a partition, its variants) from a deck that is
//! reshuffled when it runs out. As a result, every chosen fault occurs if time permits, leaders are hit often, and
//! different seeds give different runs.

use crate::cluster::links::Shape;
use crate::faults::definition;
use crate::planning::deck::{self, Draw};
use crate::planning::definition::{Frequency, Lifetime};
use crate::{Error, FaultKind, FaultPlan, Result, ScheduledFault, Stream, Target};
use std::collections::BTreeMap;
use std::time::Duration;

/// Time before the first fault, which provides the baseline for measuring recoveries.
const LEAD_MS: u64 = 2_500;
/// Time reserved after the last fault.
const TAIL_MS: u64 = 1_000;
/// A server that joins late is absent for the run's duration divided by this.
const LATE_JOIN_DIVISOR: u64 = 4;
const ACTIVE_MS: (u64, u64) = (800, 1_300);
const PAUSE_MS: (u64, u64) = (800, 1_100);

/// The parameters for generating a plan.
#[derive(Clone, Debug)]
pub struct Schedule {
    pub nodes: usize,
    pub duration: Duration,
    pub kinds: Vec<FaultKind>,
    /// The partition shapes to draw from.
    pub shapes: Vec<Shape>,
    /// Overrides the target of every fault that allows a choice.
    pub target: Option<Target>,
}

impl Schedule {
    /// Creates a schedule with all partition shapes and the default targets.
    pub fn new(nodes: usize, duration: Duration, kinds: &[FaultKind]) -> Self {
        Self {
            nodes,
            duration,
            kinds: kinds.to_vec(),
            shapes: Shape::ALL.to_vec(),
            target: None,
        }
    }

    /// Generates the plan for this seed. Fails if not even one fault fits into the duration.
    pub fn generate(&self, seed: u64) -> Result<FaultPlan> {
        let mut plan = FaultPlan::quiet(seed, self.nodes, self.duration);
        let fits = |shape: &Shape| shape.min_nodes() <= self.nodes;
        let (shapes, left_out) = self.shapes.iter().copied().partition(fits);
        plan.left_out = left_out;
        let mut kinds = self.kinds.clone();
        kinds.sort();
        kinds.dedup();
        if kinds.is_empty() {
            return Ok(plan);
        }
        // The late server is absent for part of the run, during which the others compact their logs.
        let late_ms = kinds
            .contains(&FaultKind::Join)
            .then_some(plan.duration_ms / LATE_JOIN_DIVISOR);
        let joined_ms = late_ms.map_or(0, |late_ms| late_ms + reserved_ms(FaultKind::Join));
        let available_ms = plan
            .duration_ms
            .saturating_sub(LEAD_MS.max(joined_ms) + TAIL_MS);
        let mut sequence = sequence(
            &kinds,
            available_ms,
            &mut Stream::derive(seed, "nemesis/kinds"),
        );
        sequence.splice(0..0, late_ms.map(|_| FaultKind::Join));
        if sequence.is_empty() {
            return Err(Error::Refused(format!(
                "no fault fits into {:?}: the run must last at least {} ms",
                self.duration,
                LEAD_MS
                    + TAIL_MS
                    + kinds
                        .iter()
                        .map(|kind| reserved_ms(*kind))
                        .min()
                        .unwrap_or(0)
            )));
        }
        let possible = Self {
            shapes,
            ..self.clone()
        };
        let decks = kinds
            .iter()
            .map(|kind| (*kind, deck::for_kind(*kind, &possible, seed)));
        let mut decks: BTreeMap<FaultKind, Box<dyn Draw>> = decks.collect();
        let mut times = Stream::derive(seed, "nemesis/times");
        let mut start_ms = late_ms.map_or(LEAD_MS, |_| 0);
        for (kind, number) in sequence.into_iter().zip(1..) {
            let Some(deck) = decks.get_mut(&kind) else {
                continue;
            };
            let (variant, target) = deck.draw(self.target.as_ref());
            let duration_ms = match definition(kind).lifetime {
                _ if kind == FaultKind::Join => late_ms.unwrap_or_default(),
                Lifetime::UntilEffective(expected) => expected,
                Lifetime::AsDrawn => times.between(ACTIVE_MS.0, ACTIVE_MS.1),
            };
            let pause_ms = times.between(PAUSE_MS.0, PAUSE_MS.1);
            let mut fault = ScheduledFault::new(kind, target, duration_ms);
            fault.number = number;
            fault.variant = variant;
            fault.start_ms = start_ms;
            fault.pause_ms = pause_ms;
            plan.faults.push(fault);
            start_ms += duration_ms + pause_ms + definition(kind).overhead_ms;
        }
        Ok(plan)
    }
}

/// Returns the time to reserve for a fault of this kind, including its pause.
fn reserved_ms(kind: FaultKind) -> u64 {
    let definition = definition(kind);
    let active = match definition.lifetime {
        Lifetime::UntilEffective(expected) => expected,
        Lifetime::AsDrawn => mean(ACTIVE_MS),
    };
    active + definition.overhead_ms + mean(PAUSE_MS)
}

fn mean((low, high): (u64, u64)) -> u64 {
    (low + high) / 2
}

/// Returns the kinds of the plan's faults in order.
fn sequence(kinds: &[FaultKind], mut available_ms: u64, stream: &mut Stream) -> Vec<FaultKind> {
    let mut round: Vec<FaultKind> = Vec::new();
    let mut spread: Vec<(FaultKind, u64)> = Vec::new();
    for kind in kinds {
        match definition(*kind).frequency {
            Frequency::Rounds(times) => round.extend(vec![*kind; times]),
            Frequency::Never => {}
            Frequency::Every(every_ms) => {
                let count = spread_count(*kind, every_ms, available_ms, kinds.len() == 1);
                available_ms -= count * reserved_ms(*kind);
                spread.push((*kind, count));
            }
        }
    }
    let none_spread = spread.iter().all(|(_, count)| *count == 0);
    let mut order: Vec<FaultKind> = Vec::new();
    let mut deck: Vec<FaultKind> = Vec::new();
    while !round.is_empty() {
        if deck.is_empty() {
            deck = round.clone();
            stream.shuffle(&mut deck);
        }
        let Some(kind) = deck.pop() else { break };
        if reserved_ms(kind) > available_ms {
            // Whether there is any fault at all must not depend on which one a seed draws first.
            let none_yet = order.is_empty() && none_spread;
            if none_yet && round.iter().any(|kind| reserved_ms(*kind) <= available_ms) {
                continue;
            } else {
                break;
            }
        }
        available_ms -= reserved_ms(kind);
        order.push(kind);
    }
    // Spread the periodic faults evenly: the k-th of L comes after k/(L+1) of the other faults.
    for (kind, count) in spread {
        let others = order.len() as u64;
        for k in (1..=count).rev() {
            order.insert((others * k / (count + 1)) as usize, kind);
        }
    }
    order
}

/// Returns the number of faults for a kind that occurs once per `every_ms`.
fn spread_count(kind: FaultKind, every_ms: u64, available_ms: u64, is_only_kind: bool) -> u64 {
    let desired_count = if is_only_kind {
        u64::MAX
    } else {
        (available_ms / every_ms).max(2)
    };
    // If time is short, use at most half of it, but allow one fault if it fits.
    let budget_ms = if is_only_kind {
        available_ms
    } else {
        available_ms / 2
    };
    let possible =
        (budget_ms / reserved_ms(kind)).max(u64::from(available_ms >= reserved_ms(kind)));
    desired_count.min(possible)
}

#[cfg(test)]
mod tests;
