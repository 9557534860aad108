//! The steps that stay under way while others run: an operation that is held at a point, and a maintenance task.
//!
//! Either may block the other, which is no violation. Both end when they are healed, and the servers must then recover.

use super::super::chain::Chain;
use super::super::window::Window;
use super::{Acted, Halt, Play, Played};
use crate::explore::Phase;
use crate::maintenance::BackgroundTask;
use crate::points::Trap;
use crate::runner::injection::Injection;
use crate::scenario::step::{Fault, Inject};
use crate::{FaultTarget, Kind, ScheduledFault, Target};
use std::time::Duration;

impl Play<'_, '_, '_> {
    /// Holds an operation of the step's phase. A server that is restarted for that is not waited for, since it may be held
    /// before it responds.
    pub(super) async fn hold(&mut self, step: &mut Inject) -> Played {
        let round = self.round;
        let nodes = self.servers(&step.on).await?;
        if nodes.is_empty() {
            return Err(Halt::Abandoned(format!("{} names no server", step.on)));
        }
        if !self.is_view_current {
            self.refresh().await?;
        }
        if step.phase == Phase::Steady && step.hits.is_none() {
            self.observe_steady(&nodes).await?;
        }
        let healed = self.take_active(&step.healing).await?;
        let mut window = if step.phase == Phase::Recovery {
            let timeout = round.explorer.state().pace.start_timeout();
            Window::start(nodes[0].clone(), timeout)
        } else {
            self.window(step, &nodes).await
        };
        let mut chain = Chain {
            actions: self.actions(step, true),
            planned: step.hits.clone().map(Into::into),
            stays_down: true,
            stall: Duration::ZERO,
        };
        let mut trap = Trap::new(round.run.ctx);
        let armed = round.arm(&mut window, &mut trap, &mut chain).await;
        for active in healed {
            self.heal_one(active).await?;
        }
        // A start that is held says nothing about how long starts take.
        self.forget_restart_times();
        let armed = match armed {
            Ok(armed) => armed,
            Err(error) => {
                let _ = trap.keep_only(&[]).await;
                return Err(Halt::Abandoned(error.to_string()));
            }
        };
        let chained = round.hold(&window, armed, &mut trap, &self.view).await?;
        let victim = Vec::from_iter(chained.victim.clone());
        round.run.last_hit.lock().clone_from(&victim);
        for name in step.victim.iter().chain(&step.survivor) {
            self.names.insert(name.clone(), victim.clone());
        }
        let wanted = step.hits.replace(chained.hits.clone()).unwrap_or_default();
        step.actions.clear();
        self.conclude(chained, &wanted);
        if victim.is_empty() {
            return Err(Halt::Abandoned(
                "no server reached a point to hold it at".into(),
            ));
        }
        Ok(())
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
