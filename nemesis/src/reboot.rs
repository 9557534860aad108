//! Reboot: machines start anew at once, as by their reset buttons, and their servers are started again when healed.
//!
//! What a machine had not written to its disks is lost. Proof: the machine answers no more; afterwards it is in another
//! boot, and its server answers. Only where nodes are machines of their own, and never the controller's.

use crate::definition::{Definition, Lasts, Need, Rhythm, Targets, servers_end};
use crate::servers::answer;
use crate::{Aim, Context, Effect, Error, Kind, Nemesis, Result, Target};
use async_trait::async_trait;
use checker::history::faults::FaultColor;
use futures::future::try_join_all;
use serde_json::json;
use std::time::Duration;
use testbed::Process;
use tokio::time::Instant;

/// For a machine to come back: those in racks test their memory first.
const RETURN_LIMIT: Duration = Duration::from_secs(600);
/// For its server to answer then.
const MARGIN: Duration = Duration::from_secs(60);
/// Between two looks at one that is not there yet.
const LOOK: Duration = Duration::from_millis(200);

pub static DEFINITION: Definition = Definition {
    name: "reboot",
    description: "machines start anew, as by their reset buttons (ssh and vagrant only)",
    least_nodes: 1,
    needs: &[Need::Machines],
    rhythm: Rhythm::Rounds(1),
    lasts: Lasts::AsDrawn,
    overhead_ms: 200,
    targets: Targets::Any(&[
        Target::Leader,
        Target::Follower,
        Target::Minority,
        Target::All,
    ]),
    traits: |_| servers_end(FaultColor::Ink),
    create: |_| Box::new(Reboot::default()),
};

#[derive(Default)]
pub struct Reboot {
    /// Noted before anything is done to them, forgotten when a new server runs.
    machines: Vec<Machine>,
}

struct Machine {
    server: Process,
    /// The boot that it was in.
    boot: String,
}

#[async_trait]
impl Nemesis for Reboot {
    fn kind(&self) -> Kind {
        Kind::Reboot
    }

    fn limit(&self) -> Duration {
        // What does not come back is told by its name before that.
        RETURN_LIMIT + MARGIN
    }

    async fn inject(&mut self, ctx: &Context, aim: &Aim) -> Result<Effect> {
        let machines = aim.nodes.iter().map(|node| async move {
            let boot = ctx.node(node)?.boot().await?;
            let server = ctx.server(node)?;
            Ok::<_, Error>(Machine { server, boot })
        });
        self.machines = try_join_all(machines).await?;
        let rebooting = self.machines.iter().map(|machine| async move {
            let node = &machine.server.node;
            ctx.node(node)?.reboot(&machine.boot).await?;
            ctx.forget(node);
            let text = json!(format!("in boot {} it answers no more", machine.boot));
            Ok::<_, Error>((node.to_string(), text))
        });
        let proof = try_join_all(rebooting).await?.into_iter().collect();
        let at = ctx.clock.now();
        Ok(Effect { at, proof })
    }

    async fn heal(&mut self, ctx: &Context) -> Result<Effect> {
        let healing = self.machines.iter().map(|machine| async move {
            let node = &machine.server.node;
            let text = match back(ctx, machine).await? {
                None => "it did not start anew, and its server runs".to_owned(),
                Some(boot) => {
                    // Its number may be another's in this boot.
                    if ctx.process(node).as_ref() == Some(&machine.server) {
                        ctx.forget(node);
                    }
                    let server = ctx.running_or_started(node).await?;
                    let waited = answer(ctx, node).await?;
                    format!(
                        "boot {boot} took the place of {}; process {} answered after {} ms",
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

/// Waits until the machine is in another boot, which it is in then. `None`: it never left its own, nor did its server.
async fn back(ctx: &Context, machine: &Machine) -> Result<Option<String>> {
    let node = ctx.node(&machine.server.node)?;
    let start = Instant::now();
    loop {
        let why = match node.boot().await {
            Ok(boot) if boot != machine.boot => return Ok(Some(boot)),
            // Told to, but not gone yet; or never told, and then its server is known still.
            Ok(_) if ctx.running(node.id()).await?.is_some() => return Ok(None),
            Ok(_) => "it is in the same boot still".to_owned(),
            Err(error) => error.to_string(),
        };
        if start.elapsed() >= RETURN_LIMIT {
            return Err(Error::Failed(format!(
                "{}: did not come back within {RETURN_LIMIT:?}: {why}",
                machine.server.node
            )));
        }
        tokio::time::sleep(LOOK).await;
    }
}
