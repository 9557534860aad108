//! The steps that stay under way while others run: an operation that is held at a point, and a maintenance task.
//!
//! Either may block the other, which is no violation. Both end when they are healed, and the servers must then recover.

use super::super::chain::{Chain, Chained};
use super::super::window::Window;
use super::faults::Active;
use super::{Acted, Play, Played};
use crate::maintenance::BackgroundTask;
use crate::points::Trap;
use crate::runner::injection::Injection;
use crate::scenario::step::Fault;
use crate::{FaultTarget, Kind, Result, ScheduledFault, Target};

impl Play<'_, '_, '_> {
    /// Holds an operation in a window that begins with a healing. A server that is restarted by that is not waited for, since it
    /// may be held before it responds.
    pub(super) async fn hold(
        &mut self,
        mut window: Window,
        mut chain: Chain,
        healed: Option<Active>,
    ) -> Result<Chained> {
        let (round, mut chained) = (self.round, Chained::default());
        let mut trap = Trap::new(round.run.ctx);
        let armed = round.arm(&mut window, &mut trap, &mut chain).await;
        if let Some(active) = healed {
            self.heal_one(active).await?;
        }
        // A start that is held says nothing about how long starts take.
        self.forget_restart_times();
        let held = round.inject_when_hit(&window, armed, &mut trap, None, &self.view, chain.stall);
        if let Some(held) = held.await? {
            chained.hits.push(held.hit);
            chained.victim = Some(held.reached.node);
            chained.in_force = Some(held.injection);
        }
        Ok(chained)
    }

    /// Starts the step's maintenance task, or else each of the store's tasks in turn.
    pub(super) async fn start_tasks(&mut self, step: &Fault) -> Played<Acted> {
        let run = self.round.run;
        let all = || run.ctx.system.maintenance();
        for task in step.task.as_deref().map_or_else(all, |task| vec![task]) {
            let mut planned = ScheduledFault::new(Kind::Maintenance, Target::All, 0);
            planned.details.task = Some(task.to_owned());
            let target = FaultTarget::for_serving_nodes(run.ctx.node_ids(), &self.view);
            let injection = Injection {
                nemesis: Box::new(BackgroundTask::new(task.to_owned())),
                ..Injection::new(&self.begin(planned, &target), target)
            };
            let started = run.start_injection(injection, || ()).await?;
            self.keep(started, step.label.clone(), step.target.clone())?;
        }
        Ok(Acted::Yes)
    }
}
