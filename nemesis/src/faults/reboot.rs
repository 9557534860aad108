//! The `reboot` fault: hard-resets machines, and restarts their servers when healed.
//!
//! Data that a machine has not written to its disks is lost. The fault requires nodes that are separate machines, and
//! never reboots the controller's.
//!
//! Proof: the machine stops responding. After healing it has a new boot id, and its server responds.

use crate::cluster::servers::await_response;
use crate::planning::definition::{
    Definition, Frequency, Lifetime, Need, Targets, servers_may_exit,
};
use crate::planning::overlap::{Overlap, Resource};
use crate::{Context, Effect, Error, FaultTarget, Nemesis, Result, Target};
use async_trait::async_trait;
use checker::history::faults::FaultColor;
use futures::future::try_join_all;
use serde_json::json;
use std::time::Duration;
use testbed::Process;
use tokio::time::Instant;

/// Maximum time for a machine to boot. Rack servers test their memory first.
const BOOT_TIMEOUT: Duration = Duration::from_secs(600);
/// Additional time for its server to respond.
const MARGIN: Duration = Duration::from_secs(60);
/// Interval between two polls of a machine that is still down.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

pub(super) static DEFINITION: Definition = Definition {
    description: "machines are rebooted by a hard reset (ssh and vagrant only)",
    min_nodes: 1,
    needs: &[Need::Machines],
    frequency: Frequency::Rounds(1),
    lifetime: Lifetime::AsDrawn,
    overhead_ms: 200,
    targets: Targets::Any(&[
        Target::Leader,
        Target::Follower,
        Target::Minority,
        Target::All,
    ]),
    overlap: Overlap {
        occupies: Some(Resource::Server),
        stops_servers: false,
        in_random_plans: false,
    },
    traits: |_| servers_may_exit(FaultColor::Ink),
    create: |_| Box::new(Reboot::default()),
};

#[derive(Default)]
pub(crate) struct Reboot {
    /// Recorded before any reboot, and cleared once the new servers are running.
    machines: Vec<Machine>,
}

struct Machine {
    server: Process,
    /// The boot id before the reboot.
    boot: String,
}

#[async_trait]
impl Nemesis for Reboot {
    fn limit(&self) -> Duration {
        // Longer than the wait for a machine, so that the error can name the one that did not return.
        BOOT_TIMEOUT + MARGIN
    }

    async fn inject(&mut self, ctx: &Context, target: &FaultTarget) -> Result<Effect> {
        let machines = target.nodes.iter().map(|node| async move {
            let boot = ctx.node(node)?.boot().await?;
            let server = ctx.server(node)?;
            Ok::<_, Error>(Machine { server, boot })
        });
        self.machines = try_join_all(machines).await?;
        let rebooting = self.machines.iter().map(|machine| async move {
            let node = &machine.server.node;
            ctx.node(node)?.reboot(&machine.boot).await?;
            ctx.forget(node);
            let text = json!(format!(
                "the machine stopped responding in boot {}",
                machine.boot
            ));
            Ok::<_, Error>((node.to_string(), text))
        });
        let proof = try_join_all(rebooting).await?.into_iter().collect();
        let at = ctx.clock.now();
        Ok(Effect { at, proof })
    }

    async fn heal(&mut self, ctx: &Context) -> Result<Effect> {
        let healing = self.machines.iter().map(|machine| async move {
            let node = &machine.server.node;
            let text = match await_reboot(ctx, machine).await? {
                None => "the machine did not reboot, and its server is running".to_owned(),
                Some(boot) => {
                    // The old pid may belong to another process after the reboot.
                    if ctx.process(node).as_ref() == Some(&machine.server) {
                        ctx.forget(node);
                    }
                    let server = ctx.running_or_started(node).await?;
                    let waited = await_response(ctx, node).await?;
                    format!(
                        "boot {boot} replaced {}; process {} responded after {} ms",
                        machine.boot,
                        server.pid,
                        waited.as_millis()
                    )
                }
            };
            Ok::<_, Error>((node.to_string(), json!(text)))
        });
        let proof = try_join_all(healing).await?.into_iter().collect();
        self.machines.clear();
        Ok(Effect::now(ctx, proof))
    }
}

/// Waits until the machine has rebooted, and returns the new boot id. Returns `None` if it did not reboot and its
/// server still runs.
async fn await_reboot(ctx: &Context, machine: &Machine) -> Result<Option<String>> {
    let node = ctx.node(&machine.server.node)?;
    let start = Instant::now();
    loop {
        let why = match node.boot().await {
            Ok(boot) if boot != machine.boot => return Ok(Some(boot)),
            // If the server is still registered and running, the reboot never happened. Otherwise it is still pending.
            Ok(_) if ctx.running(node.id()).await?.is_some() => return Ok(None),
            Ok(_) => "its boot id has not changed".to_owned(),
            Err(error) => error.to_string(),
        };
        if start.elapsed() >= BOOT_TIMEOUT {
            return Err(Error::Failed(format!(
                "{}: did not come back within {BOOT_TIMEOUT:?}: {why}",
                machine.server.node
            )));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
