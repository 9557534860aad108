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
    tries: Retries<Attempt>,
    pause: Duration,
}

#[derive(Debug)]
struct Attempt {
    op: Op,
    tries_left: u32,
    last: Option<ProcessId>,
}

impl UntilOk {
    pub fn new(ops: impl IntoIterator<Item = Op>, tries: u32, pause: Duration) -> Self {
        let tries = ops.into_iter().map(|op| Attempt {
            op,
            tries_left: tries,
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
            let on_other_thread = free.find(|process| Some(ctx.thread(*process)) != last);
            let process = on_other_thread.unwrap_or(first);
            attempt.tries_left = attempt.tries_left.saturating_sub(1);
            attempt.last = Some(process);
            (process, attempt.op.clone())
        })
    }

    fn observe(&mut self, event: &Event) {
        if let Some(attempt) = self.tries.completed(event)
            && !matches!(event.phase, Phase::Ok(_))
            && attempt.tries_left > 0
        {
            self.tries.retry(event, self.pause, attempt);
        }
    }
}
