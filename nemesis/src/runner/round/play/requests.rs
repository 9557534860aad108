//! The steps that steer the clients.

use super::{Halt, Play, Played, listed};
use crate::explore::pace::{GRACE_TIME, SETTLING_TIME};
use crate::faults::lag::filler;
use crate::runner::Flow;
use crate::scenario::RequestKind;
use crate::scenario::load::Goal;
use crate::scenario::step::{Fill, Load, Send, Write};
use std::time::Duration;
use tokio::time::Instant;

/// Maximum number of writes of `fill` through client programs, whose processes also serve the status requests.
const MAX_FILL_THROUGH_PROGRAMS: u64 = 8;

impl Play<'_, '_, '_> {
    pub(super) async fn set_load(&mut self, load: Load) -> Played {
        self.needs_scenario();
        let control = &self.round.load;
        control.set_load(Some(load));
        if load == Load::Pause {
            self.until(GRACE_TIME, || control.in_flight() == 0).await?;
            self.sleep(SETTLING_TIME).await?;
        }
        Ok(())
    }

    pub(super) async fn write(&mut self, step: &Write) -> Played {
        self.needs_scenario();
        let mut nodes = self.servers(&step.to).await?;
        nodes.retain(|node| !self.is_silenced(node));
        let (control, timeout) = (
            &self.round.load,
            self.round.explorer.state().pace.write_timeout(),
        );
        control.order(
            nodes.clone(),
            RequestKind::Write,
            Goal::Succeeded(step.count),
        );
        let (mut acknowledged, since) = (0, self.round.run.ctx.clock.now());
        // The timeout applies to each write, since `count` may be large.
        while acknowledged < step.count {
            let is_over =
                || control.tally().succeeded > acknowledged || self.check_overtime().is_err();
            self.until(timeout, is_over).await?;
            if control.tally().succeeded == acknowledged {
                break;
            }
            acknowledged = control.tally().succeeded;
        }
        control.cancel();
        if acknowledged < step.count {
            self.check_overtime()?;
            let why = format!(
                "{} acknowledged {acknowledged} of {} writes, and no more within {timeout:.0?}",
                listed(&nodes),
                step.count
            );
            return Err(self.give_up(why).await);
        }
        self.forbid_minority_write(&nodes, since)
    }

    pub(super) async fn send(&mut self, step: &Send) -> Played {
        self.needs_scenario();
        let nodes = self.servers(&step.to).await?;
        let (kind, count) = match step.reads {
            0 => (RequestKind::Write, step.writes),
            reads => (RequestKind::Read, reads),
        };
        let (control, wait) = (&self.round.load, Duration::from_millis(step.wait_ms));
        let (deadline, since) = (Instant::now() + wait, self.round.run.ctx.clock.now());
        control.order(nodes.clone(), kind, Goal::Sent(count));
        // The clients of these servers may all be waiting for earlier requests.
        self.until((2 * SETTLING_TIME).max(wait), || {
            control.tally().sent >= count
        })
        .await?;
        let sent = control.tally().sent;
        let remaining = deadline.saturating_duration_since(Instant::now());
        self.until(remaining, || control.tally().completed >= sent)
            .await?;
        let tally = control.cancel();
        self.evidence.record_sent(&nodes, kind, tally.sent);
        if kind == RequestKind::Write && tally.succeeded > 0 {
            self.forbid_minority_write(&nodes, since)?;
        }
        Ok(())
    }

    pub(super) async fn fill(&mut self, step: &Fill) -> Played {
        self.needs_scenario();
        let (node, ctx) = (self.server(&step.to).await?, self.round.run.ctx);
        let mut writes = step.writes;
        if ctx.system.properties().clients_are_programs {
            writes = writes.min(MAX_FILL_THROUGH_PROGRAMS);
        }
        for number in 0..writes {
            self.fillers
                .spawn(filler::send_one(ctx.clone(), node.clone(), number));
        }
        self.evidence
            .record_sent(&[node], RequestKind::Write, writes);
        self.sleep(SETTLING_TIME).await
    }

    /// Waits up to `timeout` for a condition, and returns whether it holds.
    pub(super) async fn until(&self, timeout: Duration, holds: impl Fn() -> bool) -> Played<bool> {
        match self.round.await_requests(timeout, &holds).await? {
            Flow::Continue => Ok(holds()),
            Flow::Stop => Err(Halt::Stopped),
        }
    }
}
