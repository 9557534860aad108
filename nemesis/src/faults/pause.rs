//! The `pause` fault: suspends servers with SIGSTOP, and resumes them with SIGCONT when healed.
//!
//! Proof: the kernel reports that the process is stopped, and after healing that it is running.

use crate::cluster::servers::{self, Servers};
use crate::planning::definition::{Definition, Frequency, Lifetime, Targets, servers_survive};
use crate::planning::overlap::{Overlap, Resource};
use crate::{Context, Effect, FaultTarget, Nemesis, Result, ScheduledFault, Stream, Target, View};
use async_trait::async_trait;
use checker::history::faults::FaultColor;
use testbed::{ProcessState, Signal};

pub(super) static DEFINITION: Definition = Definition {
    description: "servers are suspended (SIGSTOP) and resumed later (SIGCONT)",
    min_nodes: 1,
    needs: &[],
    frequency: Frequency::Rounds(1),
    lifetime: Lifetime::AsDrawn,
    overhead_ms: 200,
    targets: Targets::Any(&[
        Target::Leader,
        Target::Leader,
        Target::Follower,
        Target::Minority,
        Target::Majority,
    ]),
    overlap: Overlap {
        occupies: Some(Resource::Server),
        stops_servers: true,
        in_random_plans: true,
    },
    traits: |_| servers_survive(FaultColor::Pink),
    create: |_| Box::new(Pause::default()),
};

#[derive(Default)]
pub(crate) struct Pause {
    /// Recorded before any signal is sent.
    stopped: Servers,
}

#[async_trait]
impl Nemesis for Pause {
    fn select_target(
        &self,
        fault: &ScheduledFault,
        view: &View,
        stream: &mut Stream,
    ) -> Result<FaultTarget> {
        Ok(servers::target_nodes(
            fault.target.resolve(view, stream)?,
            view,
        ))
    }

    async fn inject(&mut self, ctx: &Context, target: &FaultTarget) -> Result<Effect> {
        self.stopped = Servers::on_nodes(ctx, &target.nodes)?;
        let at = self
            .stopped
            .signal_all(ctx, Signal::Stop, ProcessState::Stopped)
            .await?;
        Ok(self.stopped.effect(at, "is stopped"))
    }

    async fn heal(&mut self, ctx: &Context) -> Result<Effect> {
        self.stopped.resume(ctx).await
    }
}
