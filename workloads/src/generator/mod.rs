//! Basic generators, and combinators that compose them.
//!
//! | purpose | generator |
//! |---|---|
//! | an endless stream from a function | `Endless` |
//! | one of several, by weight | `Mix` |
//! | whichever is ready | `Any` |
//! | limit the total rate | [`Stagger`] |
//! | limit the number of operations; limit the duration | [`Limit`], [`TimeLimit`] |
//! | run in sequence, with a barrier | `Phases` |
//! | many keys, a group of threads on each | `PerKey` |
//! | retry each operation until it succeeds | `UntilOk` |
//! | repeat reads on all other servers | [`EveryServer`] |
//!
//! A combinator passes an event only to the generator that produced its operation, so a generator never sees the
//! operations of others.

mod any;
mod endless;
mod every_server;
mod limit;
mod mix;
mod per_key;
mod phases;
mod rate;
mod retries;
mod until_ok;

pub(crate) use any::Any;
pub(crate) use endless::Endless;
pub use every_server::EveryServer;
pub use limit::{Limit, TimeLimit};
pub(crate) use mix::Mix;
pub(crate) use per_key::PerKey;
pub(crate) use phases::Phases;
pub use rate::Stagger;
pub(crate) use retries::Retries;
pub(crate) use until_ok::UntilOk;

use crate::{Context, Generator, Next};
use checker::{Event, Phase, ProcessId};
use std::collections::HashMap;

/// A boxed generator, which is how combinators hold their inner generators.
pub type Boxed = Box<dyn Generator>;

impl Generator for Boxed {
    fn next(&mut self, ctx: &Context<'_>) -> Next {
        (**self).next(ctx)
    }

    fn observe(&mut self, event: &Event) {
        (**self).observe(event)
    }
}

/// Records which inner generator produced the pending operation of each process.
#[derive(Debug, Default)]
struct Owners<T>(HashMap<ProcessId, T>);

impl<T: Copy> Owners<T> {
    fn claim(&mut self, process: ProcessId, inner: T) {
        self.0.insert(process, inner);
    }

    /// Returns the generator that an event belongs to. A completion removes the record.
    fn owner_of(&mut self, event: &Event) -> Option<T> {
        match event.phase {
            Phase::Invoke => self.0.get(&event.process).copied(),
            _ => self.0.remove(&event.process),
        }
    }

    fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// Returns the earlier of two wake-up times, where `None` means never.
fn earlier(a: Option<u64>, b: Option<u64>) -> Option<u64> {
    match (a, b) {
        (Some(a), Some(b)) => Some(a.min(b)),
        (a, b) => a.or(b),
    }
}

fn nanos(duration: std::time::Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests;
