//! Takes operations from whichever generator is ready.

use super::{Boxed, Owners, earlier};
use crate::{Context, Generator, Next};
use checker::Event;

/// Polls its generators in turn and takes the first operation offered. Polling starts after the generator that produced
/// the last operation, so none starves. It is done when all of them are.
pub struct Any {
    generators: Vec<Boxed>,
    owners: Owners<usize>,
    first: usize,
}

impl Any {
    pub fn new(generators: impl IntoIterator<Item = Boxed>) -> Self {
        Self {
            generators: generators.into_iter().collect(),
            owners: Owners::default(),
            first: 0,
        }
    }
}

impl Generator for Any {
    fn next(&mut self, ctx: &Context<'_>) -> Next {
        let count = self.generators.len();
        let mut pending = None;
        for offset in 0..count {
            let at = (self.first + offset) % count;
            match self.generators[at].next(ctx) {
                Next::Op(process, op) => {
                    self.owners.claim(process, at);
                    self.first = at + 1;
                    return Next::Op(process, op);
                }
                Next::Pending { until } => pending = Some(earlier(pending.flatten(), until)),
                Next::Done => {}
            }
        }
        pending.map_or(Next::Done, |until| Next::Pending { until })
    }

    fn observe(&mut self, event: &Event) {
        if let Some(at) = self.owners.owner_of(event) {
            self.generators[at].observe(event);
        }
    }
}
