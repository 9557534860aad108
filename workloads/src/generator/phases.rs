//! Runs generators in sequence.

use super::{Boxed, Owners};
use crate::{Context, Generator, Next};
use checker::Event;
use std::collections::VecDeque;

/// Runs generators in sequence, with a barrier between them: each starts only when all operations of the previous one
/// have completed.
pub struct Phases {
    generators: VecDeque<Boxed>,
    in_flight: Owners<()>,
}

impl Phases {
    pub fn new(generators: impl IntoIterator<Item = Boxed>) -> Self {
        Self {
            generators: generators.into_iter().collect(),
            in_flight: Owners::default(),
        }
    }
}

impl Generator for Phases {
    fn next(&mut self, ctx: &Context<'_>) -> Next {
        while let Some(inner) = self.generators.front_mut() {
            match inner.next(ctx) {
                Next::Op(process, op) => {
                    self.in_flight.claim(process, ());
                    return Next::Op(process, op);
                }
                Next::Done if self.in_flight.is_empty() => {
                    self.generators.pop_front();
                }
                Next::Done => return Next::Pending { until: None },
                pending => return pending,
            }
        }
        Next::Done
    }

    fn observe(&mut self, event: &Event) {
        if self.in_flight.owner_of(event).is_some()
            && let Some(inner) = self.generators.front_mut()
        {
            inner.observe(event);
        }
    }
}
