//! A worker task, which performs one operation at a time with one client.

use super::Clock;
use crate::exit::{Failure, Result};
use checker::{Op, Outcome};
use futures::FutureExt;
use std::time::Duration;
use systems::Client;
use tokio::sync::mpsc;

/// Backoff after a failed connection attempt. Without it, a dead node would attract most of the load by failing
/// fastest.
const CONNECT_BACKOFF: Duration = Duration::from_millis(50);

pub enum Completion {
    /// An operation completed. If `backing_off` is set, the worker accepts no operation until it sends `BackoffEnded`.
    Outcome {
        thread: usize,
        time: u64,
        outcome: Outcome,
        backing_off: bool,
    },
    BackoffEnded {
        thread: usize,
    },
}

pub struct Handle {
    jobs: mpsc::UnboundedSender<Op>,
}

impl Handle {
    pub fn invoke(&self, op: Op) -> Result<()> {
        self.jobs
            .send(op)
            .map_err(|_| Failure::harness("a client worker exited before the end of the run"))
    }
}

pub fn spawn(
    thread: usize,
    mut client: Box<dyn Client>,
    clock: Clock,
    deadline: Duration,
    completions: mpsc::UnboundedSender<Completion>,
) -> Handle {
    let (jobs, mut queue) = mpsc::unbounded_channel::<Op>();
    let work = async move {
        while let Some(op) = queue.recv().await {
            let outcome = client.invoke(&op, deadline).await;
            let time = clock.now();
            let backing_off =
                matches!(&outcome, Outcome::Fail(reason) if reason.code() == "connect");
            if matches!(outcome, Outcome::Info(_)) {
                // After an unknown outcome the worker continues as a new process, which needs a new connection.
                client.disconnect();
            }
            if completions
                .send(Completion::Outcome {
                    thread,
                    time,
                    outcome,
                    backing_off,
                })
                .is_err()
            {
                return;
            }
            if backing_off {
                tokio::time::sleep(CONNECT_BACKOFF).await;
                if completions
                    .send(Completion::BackoffEnded { thread })
                    .is_err()
                {
                    return;
                }
            }
        }
    };
    tokio::spawn(work.boxed());
    Handle { jobs }
}
