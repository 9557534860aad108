//! Makes a plan from the seed.
//!
//! Faults follow one another, with a gap in which the cluster can recover and be measured. The time is
//! filled with whole rounds of the chosen kinds; each kind goes through a deck of its targets (a partition
//! through its variants), reshuffled when it is used up. So everything chosen appears when there is room
//! for it, leaders are hit often, and no two runs of different seeds look alike.

use crate::deck::{self, Draw};
use crate::definition::{Lasts, Rhythm};
use crate::links::Shape;
use crate::stream::Stream;
use crate::{Error, Kind, Plan, PlannedFault, Result, Target};
use std::collections::BTreeMap;
use std::time::Duration;

/// Before the first fault: the baseline that recoveries are compared with.
const LEAD_MS: u64 = 2_500;
/// After the last one.
const TAIL_MS: u64 = 1_000;
/// A server that joins late is away for one in so many parts of the run.
const LATE_SHARE: u64 = 4;
const ACTIVE_MS: (u64, u64) = (800, 1_300);
const PAUSE_MS: (u64, u64) = (800, 1_100);

/// What a plan is made for.
#[derive(Clone, Debug)]
pub struct Schedule {
    pub nodes: usize,
    pub duration: Duration,
    pub kinds: Vec<Kind>,
    /// Of partitions.
    pub shapes: Vec<Shape>,
    /// Replaces the targets of every fault that has a choice.
    pub target: Option<Target>,
}

impl Schedule {
    /// Every shape, targets as the decks have them.
    pub fn new(nodes: usize, duration: Duration, kinds: &[Kind]) -> Self {
        Self {
            nodes,
            duration,
            kinds: kinds.to_vec(),
            shapes: Shape::ALL.to_vec(),
            target: None,
        }
    }

    /// The plan of this seed. An error when not even one fault fits into the time.
    pub fn plan(&self, seed: u64) -> Result<Plan> {
        let mut plan = Plan::quiet(seed, self.nodes, self.duration);
        let fits = |shape: &Shape| shape.least_nodes() <= self.nodes;
        let (shapes, left_out) = self.shapes.iter().copied().partition(fits);
        plan.left_out = left_out;
        let mut kinds = self.kinds.clone();
        kinds.sort();
        kinds.dedup();
        if kinds.is_empty() {
            return Ok(plan);
        }
        // The late server stays away for a part of the run, in which the others compact their logs.
        let late_ms = kinds
            .contains(&Kind::Join)
            .then_some(plan.duration_ms / LATE_SHARE);
        let joined_ms = late_ms.map_or(0, |late_ms| late_ms + longest(Kind::Join));
        let room = plan
            .duration_ms
            .saturating_sub(LEAD_MS.max(joined_ms) + TAIL_MS);
        let mut sequence = sequence(&kinds, room, &mut Stream::derive(seed, "nemesis/kinds"));
        sequence.splice(0..0, late_ms.map(|_| Kind::Join));
        if sequence.is_empty() {
            return Err(Error::Refused(format!(
                "no fault fits into {:?}: it takes {} ms at least",
                self.duration,
                LEAD_MS + TAIL_MS + kinds.iter().map(|kind| longest(*kind)).min().unwrap_or(0)
            )));
        }
        let possible = Self {
            shapes,
            ..self.clone()
        };
        let decks = kinds
            .iter()
            .map(|kind| (*kind, deck::of(*kind, &possible, seed)));
        let mut decks: BTreeMap<Kind, Box<dyn Draw>> = decks.collect();
        let mut times = Stream::derive(seed, "nemesis/times");
        let mut start_ms = late_ms.map_or(LEAD_MS, |_| 0);
        for (kind, number) in sequence.into_iter().zip(1..) {
            let Some(deck) = decks.get_mut(&kind) else {
                continue;
            };
            let (variant, target) = deck.draw(self.target.as_ref());
            let duration_ms = match kind.definition().lasts {
                _ if kind == Kind::Join => late_ms.unwrap_or_default(),
                Lasts::UntilEffective(expected) => expected,
                Lasts::AsDrawn => times.between(ACTIVE_MS.0, ACTIVE_MS.1),
            };
            let pause_ms = times.between(PAUSE_MS.0, PAUSE_MS.1);
            plan.faults.push(PlannedFault {
                number,
                kind,
                variant,
                target,
                start_ms,
                duration_ms,
                pause_ms,
                steady_within_ms: None,
                settings: BTreeMap::new(),
                details: Default::default(),
            });
            start_ms += duration_ms + pause_ms + kind.definition().overhead_ms;
        }
        Ok(plan)
    }
}

/// The time to reserve for a fault of this kind, its pause included.
fn longest(kind: Kind) -> u64 {
    let definition = kind.definition();
    let active = match definition.lasts {
        Lasts::UntilEffective(expected) => expected,
        Lasts::AsDrawn => mean(ACTIVE_MS),
    };
    active + definition.overhead_ms + mean(PAUSE_MS)
}

fn mean((least, most): (u64, u64)) -> u64 {
    (least + most) / 2
}

/// The kinds in the order in which they come.
fn sequence(kinds: &[Kind], mut room: u64, stream: &mut Stream) -> Vec<Kind> {
    let mut round: Vec<Kind> = Vec::new();
    let mut spread: Vec<(Kind, u64)> = Vec::new();
    for kind in kinds {
        match kind.definition().rhythm {
            Rhythm::Rounds(times) => round.extend(vec![*kind; times]),
            Rhythm::Every(every_ms) => {
                let count = spread_count(*kind, every_ms, room, kinds.len() == 1);
                room -= count * longest(*kind);
                spread.push((*kind, count));
            }
        }
    }
    let none_spread = spread.iter().all(|(_, count)| *count == 0);
    let mut order: Vec<Kind> = Vec::new();
    let mut deck: Vec<Kind> = Vec::new();
    while !round.is_empty() {
        if deck.is_empty() {
            deck = round.clone();
            stream.shuffle(&mut deck);
        }
        let Some(kind) = deck.pop() else { break };
        if longest(kind) > room {
            // Whether there is any fault at all must not depend on which one a seed draws first.
            let none_yet = order.is_empty() && none_spread;
            match none_yet && round.iter().any(|kind| longest(*kind) <= room) {
                true => continue,
                false => break,
            }
        }
        room -= longest(kind);
        order.push(kind);
    }
    // Spread evenly: the k-th of L stands after k/(L+1) of the others.
    for (kind, count) in spread {
        let others = order.len() as u64;
        for k in (1..=count).rev() {
            order.insert((others * k / (count + 1)) as usize, kind);
        }
    }
    order
}

/// How many faults of a kind that comes once in so much time there are.
fn spread_count(kind: Kind, every_ms: u64, room: u64, alone: bool) -> u64 {
    let wanted = if alone {
        u64::MAX
    } else {
        (room / every_ms).max(2)
    };
    // Where there is little room, at most half of it, but one in any case.
    let share = if alone { room } else { room / 2 };
    let possible = (share / longest(kind)).max(u64::from(room >= longest(kind)));
    wanted.min(possible)
}

#[cfg(test)]
#[path = "schedule_tests.rs"]
mod tests;
