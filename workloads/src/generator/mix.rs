//! A weighted random choice among generators.

use super::{Boxed, Owners, earlier};
use crate::{Context, Generator, Next};
use checker::Event;
use rand::RngExt;
use rand_pcg::Pcg64;

/// Takes each operation from a generator chosen at random by weight. If that one has nothing to offer, the others are
/// polled in order. A generator that is done is removed.
pub struct Mix {
    generators: Vec<(u32, Option<Boxed>)>,
    owners: Owners<usize>,
    rng: Pcg64,
}

impl Mix {
    /// Creates a mix of weighted generators. One with weight 0 is used only when the others have nothing to offer.
    pub fn new(generators: impl IntoIterator<Item = (u32, Boxed)>, rng: Pcg64) -> Self {
        Self {
            generators: generators
                .into_iter()
                .map(|(weight, inner)| (weight, Some(inner)))
                .collect(),
            owners: Owners::default(),
            rng,
        }
    }

    fn choose(&mut self) -> usize {
        let active_weight = |(weight, inner): &(u32, Option<Boxed>)| {
            inner.as_ref().map_or(0, |_| u64::from(*weight))
        };
        let total: u64 = self.generators.iter().map(active_weight).sum();
        if total == 0 {
            return 0;
        }
        let mut remaining = self.rng.random_range(0..total);
        for (at, inner) in self.generators.iter().enumerate() {
            let weight = active_weight(inner);
            if remaining < weight {
                return at;
            }
            remaining -= weight;
        }
        0
    }
}

impl Generator for Mix {
    fn next(&mut self, ctx: &Context<'_>) -> Next {
        if ctx.free.is_empty() {
            // Do not draw a random number: the plan must not depend on how often the generator is polled.
            return if self.generators.iter().any(|(_, inner)| inner.is_some()) {
                Next::Pending { until: None }
            } else {
                Next::Done
            };
        }
        let count = self.generators.len();
        let chosen = self.choose();
        let mut pending = None;
        for at in std::iter::once(chosen).chain((0..count).filter(|at| *at != chosen)) {
            let Some(inner) = self
                .generators
                .get_mut(at)
                .and_then(|(_, inner)| inner.as_mut())
            else {
                continue;
            };
            match inner.next(ctx) {
                Next::Op(process, op) => {
                    self.owners.claim(process, at);
                    return Next::Op(process, op);
                }
                Next::Pending { until } => pending = Some(earlier(pending.flatten(), until)),
                // Keep the generator until its last operation completes, so that it observes the result.
                Next::Done if self.owners.0.values().any(|owner| *owner == at) => {}
                Next::Done => self.generators[at].1 = None,
            }
        }
        pending.map_or(Next::Done, |until| Next::Pending { until })
    }

    fn observe(&mut self, event: &Event) {
        if let Some(at) = self.owners.owner_of(event)
            && let Some(inner) = &mut self.generators[at].1
        {
            inner.observe(event);
        }
    }
}
