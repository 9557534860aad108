//! Vector clocks: for each operation, how many operations of each process causally precede it.

use super::links::{Effects, Links};
use crate::graph::{short_cycle, topological_order};
use crate::meter::{Exhausted, Meter};

/// The vector clocks of all operations, stored contiguously. An operation does not precede itself.
pub(super) struct Clocks<'l> {
    sessions: usize,
    counts: Vec<u32>,
    session_of: &'l [Option<(usize, u32)>],
}

pub(super) enum Order<'l> {
    Clocks(Clocks<'l>),
    /// A cycle in the causal order: each operation precedes the next, and the last precedes the first.
    Cycle(Vec<usize>),
}

impl<'l> Clocks<'l> {
    pub fn compute(
        links: &'l Links<'_>,
        effects: &Effects,
        meter: &mut Meter,
    ) -> Result<Order<'l>, Exhausted> {
        let sessions = links.sessions;
        meter.stage("computing vector clocks")?;
        meter.reserve::<u32>(effects.count() * sessions)?;
        let mut counts = vec![0u32; effects.count() * sessions];
        let pass = |cause: u32, effect: u32, meter: &mut Meter| {
            meter.work(sessions)?;
            let (cause, effect) = (cause as usize, effect as usize);
            join(&mut counts, sessions, cause, effect);
            if let Some((session, number)) = links.session_of[cause] {
                let count = &mut counts[effect * sessions + session];
                *count = (*count).max(number);
            }
            Ok(())
        };
        if topological_order(effects, pass, meter)?.len() == effects.count() {
            return Ok(Order::Clocks(Self {
                sessions,
                counts,
                session_of: &links.session_of,
            }));
        }
        let cycle = short_cycle(effects, meter)?.unwrap_or_default();
        let cycle = cycle.into_iter().map(|(at, _)| at as usize);
        Ok(Order::Cycle(cycle.collect()))
    }

    /// Returns how many operations of a session causally precede an operation.
    pub fn known(&self, at: usize, session: usize) -> u32 {
        self.counts[at * self.sessions + session]
    }

    pub fn causes(&self, cause: usize, effect: usize) -> bool {
        self.session_of[cause]
            .is_some_and(|(session, number)| self.known(effect, session) >= number)
    }
}

fn join(counts: &mut [u32], sessions: usize, cause: usize, effect: usize) {
    let (low, high) = (cause.min(effect) * sessions, cause.max(effect) * sessions);
    let (before, after) = counts.split_at_mut(high);
    let (low, high) = (&mut before[low..low + sessions], &mut after[..sessions]);
    let (from, to) = if cause < effect {
        (low, high)
    } else {
        (high, low)
    };
    for (to, from) in to.iter_mut().zip(from) {
        *to = (*to).max(*from);
    }
}
