//! The requests of a chain. Its cluster is silent, because a second of load costs as much CPU time as ten restarts.
//!
//! | when | requests | why |
//! |---|---|---|
//! | before the points are armed | until a few writes are acknowledged | the cluster is back, and its background work is under way |
//! | until a point is reached | the load, up to a limit if functions are armed | they lead to the point |
//! | while a fault at that point is in force | a drawn number | they overtake the stopped thread, or follow the failed operation |

use super::Round;
use crate::Result;
use crate::explore::pace::{POLL_INTERVAL, SLOW_POLL_INTERVAL};
use crate::explore::{Action, Phase};
use crate::runner::Flow;
use crate::scenario::load::Demand;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const WRITES_BEFORE_ARMING: u64 = 3;
/// Functions that this many requests have not reached are given up.
pub(super) const REQUESTS_FOR_FUNCTIONS: u64 = 30;
/// The requests that meet a task while it runs.
pub(super) const REQUESTS_DURING_TASK: u64 = 30;
/// Most crashes need few requests beside them. A race needs one for the same key.
const REQUESTS_DURING_FAULT: [u64; 4] = [2, 2, 8, 40];

impl Round<'_, '_> {
    /// Runs the load until the cluster acknowledges writes, and leaves it running. Returns false if none is acknowledged in time.
    pub(super) async fn begin_burst(&self) -> Result<bool> {
        let since = self.run.ctx.clock.now();
        let timeout = self.explorer.state().pace.write_timeout();
        self.load.set_demand(Demand::Full);
        let is_back = || self.load.writes_since(since) >= WRITES_BEFORE_ARMING;
        let flow = self.await_requests(timeout, &is_back).await?;
        Ok(flow == Flow::Continue && is_back())
    }

    /// Waits until a condition on the clients' requests holds, or `timeout` has passed. The condition is checked far more often
    /// than the servers are supervised, which costs system calls.
    pub(super) async fn await_requests(
        &self,
        timeout: Duration,
        holds: &impl Fn() -> bool,
    ) -> Result<Flow> {
        let deadline = Instant::now() + timeout;
        while !holds() && Instant::now() < deadline {
            if self.run.wait(Instant::now(), None).await? == Flow::Stop {
                return Ok(Flow::Stop);
            }
            let next_supervision = deadline.min(Instant::now() + SLOW_POLL_INTERVAL);
            while !holds() && Instant::now() < next_supervision {
                sleep(POLL_INTERVAL / 2).await;
            }
        }
        Ok(Flow::Continue)
    }

    /// Returns when the requests of a limited burst have been sent.
    pub(super) async fn await_end_of_burst(&self) {
        while !self.load.is_spent() {
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Sets the load for the time in which a fault at a point is in force.
    pub(super) fn set_load_during(&self, action: Action, phase: Phase, is_at_function: bool) {
        // A crash at a file is over at once, whereas a thread is held at its function before.
        let is_overtaken = phase == Phase::Steady && (is_at_function || !action.is_crash());
        if !is_overtaken || !self.load.is_in_bursts() {
            let demand = if is_overtaken {
                Demand::Concurrent
            } else {
                Demand::None
            };
            return self.load.set_demand(demand);
        }
        // A repetition must not depend on a lucky draw, and a delay shows nothing unless it is overtaken.
        let wants_max = self.explorer.state().is_repeating || action == Action::Delay;
        let requests = if wants_max {
            REQUESTS_DURING_FAULT.last()
        } else {
            self.stream.lock().pick(&REQUESTS_DURING_FAULT)
        };
        self.load.burst(requests.copied().unwrap_or(0));
    }
}
