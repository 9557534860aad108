//! The `request-error` fault: fails the request to the bucket at which a server is stopped. The server may exit, as at a disk error.
//!
//! Proof: a client was waiting for the response.

use crate::faults::disks::{RECOVERY_LIMIT, ensure_responding};
use crate::planning::definition::{
    Definition, Frequency, Lifetime, Need, Targets, servers_may_exit,
};
use crate::planning::overlap::{Overlap, Resource};
use crate::{Context, Effect, Error, FaultTarget, Nemesis, RESTARTED, Result, Target, proof_from};
use async_trait::async_trait;
use bucket::RequestFault;
use checker::history::faults::FaultColor;
use serde_json::json;
use std::time::Duration;
use testbed::Process;

pub(super) static DEFINITION: Definition = Definition {
    description: "a request to the bucket fails, or seems to",
    min_nodes: 1,
    needs: &[Need::Disks],
    frequency: Frequency::Never,
    lifetime: Lifetime::AsDrawn,
    overhead_ms: 200,
    targets: Targets::Always(Target::One),
    overlap: Overlap {
        occupies: Some(Resource::Server),
        stops_servers: false,
        in_random_plans: false,
    },
    traits: |_| servers_may_exit(FaultColor::Amber),
    create: |fault| {
        Box::new(FailedRequest {
            fault: fault.details.response.unwrap_or_default(),
            duration: Duration::from_millis(fault.duration_ms),
            server: None,
        })
    },
};

struct FailedRequest {
    fault: RequestFault,
    duration: Duration,
    server: Option<Process>,
}

#[async_trait]
impl Nemesis for FailedRequest {
    fn limit(&self) -> Duration {
        RECOVERY_LIMIT
    }

    fn waits(&self) -> u32 {
        2
    }

    async fn inject(&mut self, ctx: &Context, target: &FaultTarget) -> Result<Effect> {
        let node = self
            .server
            .insert(ctx.server(&target.nodes[0])?)
            .node
            .as_str();
        if !ctx.bucket()?.gate(node).fail(self.fault, self.duration) {
            return Err(Error::NoEffect(format!(
                "{node} has given up the request at the crash point"
            )));
        }
        Ok(Effect::now(
            ctx,
            proof_from([(
                node,
                json!(format!("the request got `{}`", self.fault.name())),
            )]),
        ))
    }

    async fn heal(&mut self, ctx: &Context) -> Result<Effect> {
        let Some(server) = &self.server else {
            return Ok(Effect::nothing(ctx));
        };
        ctx.bucket()?.gate(server.node.as_str()).heal();
        let state = ensure_responding(ctx, server).await?;
        let is_restarted = ctx.process(&server.node).as_ref() != Some(server);
        let proof = proof_from([
            (server.node.as_str(), json!(state)),
            (RESTARTED, json!(is_restarted)),
        ]);
        self.server = None;
        Ok(Effect::now(ctx, proof))
    }
}
