//! The shared implementation of the disk faults `disk-full`, `disk-error`, `disk-slow` and `disk-hang`.
//!
//! Proof: a test file written and synced on the disk is affected by the fault, and works again after healing. Servers
//! may exit or stop responding because of the fault. They are restarted when the disk is healed, unless a power loss
//! keeps them down (see `holds`).

pub(crate) mod holds;
pub(crate) mod usage;

use crate::cluster::servers::{Servers, await_response};
use crate::faults::kill::restart;
use crate::planning::definition::{Definition, Frequency, Lifetime, Need, Targets};
use crate::planning::overlap::{Overlap, Resource};
use crate::{Context, Effect, Error, FaultTarget, Nemesis, Result, ScheduledFault, Target};
use async_trait::async_trait;
use checker::history::faults::FaultTraits;
use futures::future::{join_all, try_join_all};
use serde_json::json;
use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::Duration;
use testbed::disk::{Disk, DiskFault, PointAction};
use testbed::{NodeId, Process, ProcessState};

/// Maximum time to wait for the test file on a slow disk.
const MAX_PROBE_WAIT: Duration = Duration::from_millis(300);

/// The time in which a server that does not respond is awaited, restarted and awaited again.
pub(crate) const RECOVERY_LIMIT: Duration =
    Duration::from_secs(2 * systems::DEFAULT_STARTUP_TIMEOUT.as_secs() + 10);

/// Returns the definition of a disk fault. Its traits determine whether servers may exit because of it.
pub(crate) const fn definition(
    description: &'static str,
    traits: fn(&ScheduledFault) -> FaultTraits,
    create: fn(&ScheduledFault) -> Box<dyn Nemesis>,
) -> Definition {
    Definition {
        description,
        min_nodes: 1,
        needs: &[Need::Disks],
        frequency: Frequency::Rounds(1),
        lifetime: Lifetime::AsDrawn,
        overhead_ms: 300,
        targets: Targets::Any(TARGETS),
        overlap: Overlap {
            occupies: Some(Resource::Server),
            stops_servers: false,
            in_random_plans: true,
        },
        traits,
        create,
    }
}

/// The targets of disk faults. They always leave a majority unaffected.
pub(crate) const TARGETS: &[Target] = &[Target::Leader, Target::Follower, Target::Minority];

pub(crate) struct DiskNemesis {
    fault: DiskFault,
    /// Set if the fault affects only the operation at a crash point, and not the whole disk.
    at_point: Option<PointAction>,
    /// The affected servers. Recorded before their disks are changed.
    hit: Servers,
    /// Number of affected requests by node. Saved here because healing resets the disk's counter and may take several
    /// attempts.
    met: BTreeMap<NodeId, u64>,
    /// Nodes that also have an active power loss, whose healing will restart their servers.
    left_down: Vec<NodeId>,
}

impl DiskNemesis {
    pub(crate) fn create(fault: DiskFault) -> Box<dyn Nemesis> {
        Self::boxed(fault, None)
    }

    /// Creates the fault that applies `action` to the operation at which its target is frozen.
    pub(crate) fn at_point(action: PointAction) -> Box<dyn Nemesis> {
        Self::boxed(DiskFault::None, Some(action))
    }

    fn boxed(fault: DiskFault, at_point: Option<PointAction>) -> Box<dyn Nemesis> {
        Box::new(Self {
            fault,
            at_point,
            hit: Servers::default(),
            met: BTreeMap::new(),
            left_down: Vec::new(),
        })
    }
}

/// Verifies that the fault affects a test file, and returns a description for the proof. `owner` names the disk in
/// errors.
pub(crate) async fn prove(disk: &Arc<dyn Disk>, owner: &str, fault: DiskFault) -> Result<String> {
    let stalled = async {
        if !matches!(fault, DiskFault::Slow(by) if by > MAX_PROBE_WAIT) {
            std::future::pending::<()>().await;
        }
        while disk.affected_requests() == 0 {
            tokio::time::sleep(MAX_PROBE_WAIT / 30).await;
        }
        tokio::time::sleep(MAX_PROBE_WAIT).await;
    };
    let probe = tokio::select! {
        probe = run_blocking(disk, |disk| disk.probe()) => probe?,
        () = stalled => return Ok(format!("a file was still not synced after {MAX_PROBE_WAIT:?}")),
    };
    describe_probe(fault, &probe)
        .filter(|_| disk.affected_requests() > 0)
        .ok_or_else(|| Error::NoEffect(format!("{owner}: a test file was not affected: {probe:?}")))
}

/// Describes the result of a probe, or returns `None` if it does not match the fault.
fn describe_probe(fault: DiskFault, probe: &io::Result<Duration>) -> Option<String> {
    match (fault, probe) {
        // The disk's machine is unreachable.
        (_, Err(error)) if error.kind() == ErrorKind::NotConnected => None,
        (DiskFault::None, Ok(_)) => Some("a file can be written and synced".into()),
        (DiskFault::Full, Err(error)) if error.kind() == ErrorKind::StorageFull => {
            Some(format!("no file can be created: {error}"))
        }
        (DiskFault::Errors, Err(error)) if error.kind() != ErrorKind::StorageFull => {
            Some(format!("no file can be synced: {error}"))
        }
        (DiskFault::Slow(by), Ok(took)) if *took >= by => {
            Some(format!("a file was synced after {} ms", took.as_millis()))
        }
        _ => None,
    }
}

/// Returns the simulated disk of a node, or an error if it has none.
pub(crate) fn for_node(ctx: &Context, node: &NodeId) -> Result<Arc<dyn Disk>> {
    let disk = ctx.node(node)?.disk();
    disk.ok_or_else(|| Error::Failed(format!("{node}: its disk does not support fault injection")))
}

/// Runs a disk operation on a thread where it may block.
pub(crate) async fn run_blocking<T: Send + 'static>(
    disk: &Arc<dyn Disk>,
    operation: impl FnOnce(&dyn Disk) -> T + Send + 'static,
) -> Result<T> {
    // A fake disk never blocks, and another thread would make a simulation depend on the scheduler.
    if cfg!(test) {
        return Ok(operation(disk.as_ref()));
    }
    let disk = Arc::clone(disk);
    testbed::blocking::spawn(move || operation(disk.as_ref()))
        .await
        .map_err(|error| Error::Failed(format!("a disk operation failed: {error}")))
}

/// Makes the removal of a node's data durable, so that no power loss restores it.
pub(crate) async fn persist_wipe(ctx: &Context, node: &NodeId) -> Result<()> {
    if let Some(disk) = ctx.node(node)?.disk() {
        run_blocking(&disk, |disk| disk.write_back_names()).await??;
    }
    Ok(())
}

/// Makes the operator's changes to a node durable. Losing them in a power loss would not be the store's fault.
pub(crate) async fn persist_setup(ctx: &Context, node: &NodeId) -> Result<()> {
    if let Some(disk) = ctx.node(node)?.disk() {
        run_blocking(&disk, |disk| disk.finish_setup()).await??;
    }
    persist_wipe(ctx, node).await
}

/// Fails if a node's data directory has any data.
pub(crate) async fn check_empty(ctx: &Context, id: &NodeId) -> Result<()> {
    let node = ctx.node(id)?;
    match node
        .bytes(&systems::data_dir(node.as_ref()))
        .await
        .unwrap_or(0)
    {
        0 => Ok(()),
        left => Err(Error::NoEffect(format!("{id} still has {left} bytes"))),
    }
}

/// Fails or delays the operation at which a disk is frozen, and describes what happened.
async fn hit_operation(disk: &Arc<dyn Disk>, node: &NodeId, action: PointAction) -> Result<String> {
    let hit = run_blocking(disk, move |disk| {
        disk.act(action).map(|()| disk.affected_requests())
    });
    if hit.await?? == 0 {
        let text = format!("{node}: the process at the crash point has exited");
        return Err(Error::NoEffect(text));
    }
    Ok(match action {
        PointAction::Delay(delay) => format!("the operation is delayed by {delay:?}"),
        PointAction::NoSpace => "the operation failed with ENOSPC".into(),
        _ => "the operation failed with EIO".into(),
    })
}

#[async_trait]
impl Nemesis for DiskNemesis {
    fn limit(&self) -> Duration {
        RECOVERY_LIMIT
    }

    fn waits(&self) -> u32 {
        2
    }

    async fn inject(&mut self, ctx: &Context, target: &FaultTarget) -> Result<Effect> {
        self.hit = Servers::on_nodes(ctx, &target.nodes)?;
        let disks = target.nodes.iter().map(|node| for_node(ctx, node));
        let disks = disks.collect::<Result<Vec<_>>>()?;
        for server in self.hit.iter() {
            ctx.impairments.disks.begin_disk_fault(server);
        }
        disks.iter().for_each(|disk| disk.set_fault(self.fault));
        let at = ctx.clock.now();
        let (fault, at_point) = (self.fault, self.at_point);
        let probes = target
            .nodes
            .iter()
            .zip(&disks)
            .map(|(node, disk)| async move {
                let met = match at_point {
                    Some(action) => hit_operation(disk, node, action).await?,
                    None => prove(disk, node.as_str(), fault).await?,
                };
                Ok::<_, Error>((node.to_string(), json!(met)))
            });
        let proof = try_join_all(probes).await?.into_iter().collect();
        Ok(Effect { at, proof })
    }

    async fn heal(&mut self, ctx: &Context) -> Result<Effect> {
        for server in self.hit.iter() {
            let disk = for_node(ctx, &server.node)?;
            let is_first_try = !self.met.contains_key(&server.node);
            self.met
                .entry(server.node.clone())
                .or_insert(disk.affected_requests());
            disk.set_fault(DiskFault::None);
            if is_first_try && !ctx.impairments.disks.end_disk_fault(&server.node) {
                self.left_down.push(server.node.clone());
            }
        }
        let (met, left_down) = (&self.met, &self.left_down);
        let healing = self.hit.iter().map(|server| async move {
            let (disk, met) = (for_node(ctx, &server.node)?, met[&server.node]);
            if let Err(error) = run_blocking(&disk, |disk| disk.probe()).await? {
                let text = format!("{}: its disk is still failing: {error}", server.node);
                return Err(Error::Failed(text));
            }
            let restart_note = if left_down.contains(&server.node) {
                "the server starts when the power returns".into()
            } else {
                ensure_responding(ctx, server).await?
            };
            let text = json!(format!("requests affected: {met}; {restart_note}"));
            Ok::<_, Error>((server.node.to_string(), text))
        });
        let proof = join_all(healing).await.into_iter().collect::<Result<_>>()?;
        self.hit.clear();
        Ok(Effect::now(ctx, proof))
    }
}

/// Restarts a server that has exited or does not respond. Returns a description for the proof.
pub(crate) async fn ensure_responding(ctx: &Context, server: &Process) -> Result<String> {
    let current = ctx.process(&server.node);
    let is_running = ctx.node(&server.node)?.state(server).await? != ProcessState::Gone;
    if current.as_ref() == Some(server)
        && is_running
        && await_response(ctx, &server.node).await.is_ok()
    {
        return Ok(format!("process {} responds", server.pid));
    }
    let new = restart(ctx, server).await?;
    await_response(ctx, &new.node).await?;
    let end = if is_running {
        "did not respond"
    } else {
        "had exited"
    };
    Ok(format!(
        "process {} {end} and was replaced by {}",
        server.pid, new.pid
    ))
}
