//! The final reads, which run after all faults are healed: reads that are retried until they succeed, and queues that
//! are drained.

use crate::generator::{Boxed, Retries, TimeLimit, UntilOk};
use crate::{Context, Generator, Next};
use checker::{Event, Op, Phase, Ret, Value};
use std::time::Duration;

/// Maximum number of attempts for each final read.
pub(crate) const TRIES: u32 = 40;
/// Pause between two attempts.
pub(crate) const PAUSE: Duration = Duration::from_millis(250);
/// Time limit for all final reads together.
pub(crate) const TIME: Duration = Duration::from_secs(60);

/// Returns a generator that retries each operation until it has succeeded once.
pub(crate) fn until_ok(ops: impl IntoIterator<Item = Op>) -> Boxed {
    let reads = UntilOk::new(ops, TRIES, PAUSE);
    Box::new(TimeLimit::new(TIME, Box::new(reads)))
}

/// Repeats each operation, one at a time, until it returns nil twice in a row. Once is not enough, because an earlier
/// indefinite operation may still take effect. A failed operation is retried after a pause, up to [`TRIES`] times.
pub(crate) struct Drain(Retries<Source>);

struct Source {
    op: Op,
    tries: u32,
    empty_results: u32,
}

const REQUIRED_EMPTY_RESULTS: u32 = 2;

impl Drain {
    pub fn new(ops: impl IntoIterator<Item = Op>) -> Self {
        let sources = ops.into_iter().map(|op| Source {
            op,
            tries: TRIES,
            empty_results: 0,
        });
        Self(Retries::new(sources))
    }
}

impl Generator for Drain {
    fn next(&mut self, ctx: &Context<'_>) -> Next {
        self.0
            .next(ctx, |source, process| (process, source.op.clone()))
    }

    fn observe(&mut self, event: &Event) {
        let Some(mut source) = self.0.completed(event) else {
            return;
        };
        let mut pause = Duration::ZERO;
        match &event.phase {
            Phase::Ok(Ret::Value(Value::Nil)) => source.empty_results += 1,
            Phase::Ok(Ret::Map(_)) => match crate::catalog::kafka::next_poll(event) {
                Some(next) => (source.op, source.empty_results, source.tries) = (next, 0, TRIES),
                // Consumers may lag.
                None => (source.empty_results, pause) = (source.empty_results + 1, PAUSE),
            },
            Phase::Ok(_) => {
                source.empty_results = 0;
                source.tries = TRIES;
            }
            _ => {
                source.tries -= 1;
                pause = PAUSE;
            }
        }
        if source.empty_results < REQUIRED_EMPTY_RESULTS && source.tries > 0 {
            self.0.retry(event, pause, source);
        }
    }
}
