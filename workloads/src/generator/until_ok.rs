//! Retries each operation until it succeeds. Used for the final reads.

use super::Retries;
use crate::{Context, Generator, Next};
use checker::{Event, Op, Phase, ProcessId};
use std::time::Duration;

/// Attempts each operation until it succeeds, at most `tries` times, with a pause between attempts. Different
/// operations run concurrently. A retry goes to another thread if one is free, because that thread probably uses
/// another node. The operations must be safe to repeat.
#[derive(Debug)]
pub struct UntilOk {
    tries: Retries<Try>,
    pause: Duration,
}

#[derive(Debug)]
struct Try {
    op: Op,
    left: u32,
    last: Option<ProcessId>,
}

impl UntilOk {
    pub fn new(ops: impl IntoIterator<Item = Op>, tries: u32, pause: Duration) -> Self {
        let tries = ops.into_iter().map(|op| Try {
            op,
            left: tries,
            last: None,
        });
        Self {
            tries: Retries::new(tries),
            pause,
        }
    }
}

impl Generator for UntilOk {
    fn next(&mut self, ctx: &Context<'_>) -> Next {
        self.tries.next(ctx, |attempt, first| {
            let last = attempt.last.map(|process| ctx.thread(process));
            let mut free = ctx.free.iter().copied();
            let elsewhere = free.find(|process| Some(ctx.thread(*process)) != last);
            let process = elsewhere.unwrap_or(first);
            attempt.left = attempt.left.saturating_sub(1);
            attempt.last = Some(process);
            (process, attempt.op.clone())
        })
    }

    fn observe(&mut self, event: &Event) {
        if let Some(attempt) = self.tries.completed(event)
            && !matches!(event.phase, Phase::Ok(_))
            && attempt.left > 0
        {
            self.tries.retry(event, self.pause, attempt);
        }
    }
}
