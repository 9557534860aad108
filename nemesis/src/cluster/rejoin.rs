//! The steps by which a server leaves the cluster and rejoins it, shared by the faults `members`, `wipe` and `join`.
//!
//! Another fault may interrupt a rejoin, so each completed step is recorded, and the next attempt continues from there.

use crate::cluster::catch_up::{self, Goal, unless_exited};
use crate::cluster::snapshots::SnapshotCounter;
use crate::faults::disks;
use crate::faults::kill;
use crate::{Context, Effect, Error, Result, View, proof_from};
use parking_lot::Mutex;
use serde_json::{Map, Value, json};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use systems::ServerStatus;
use testbed::NodeId;

/// Timeout of one membership change, for a store with a typical startup time. It may include the catch-up.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout of each wait for a change to become visible, for a store with a typical startup time.
pub(crate) const WAIT_TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Maximum duration of all steps together, and the number of waits in it that take longer for a slow store.
pub(crate) const LIMIT: (Duration, u32) = (Duration::from_secs(200), 5);

/// A server that is out of the cluster, or is leaving or rejoining it.
pub(crate) struct AbsentServer {
    pub node: NodeId,
    /// Whether the server may have been removed from the membership.
    is_removed: bool,
    is_empty: bool,
    /// Whether its node is ready for the start of the server.
    is_prepared: bool,
    /// Whether it has stayed a member, and the store's last step for a server without data has been performed.
    is_finished: AtomicBool,
    snapshots: Mutex<SnapshotCounter>,
}

impl AbsentServer {
    /// Creates the state for a server whose last reported status is `status`.
    pub fn new(node: NodeId, status: &ServerStatus) -> Self {
        Self {
            node,
            is_removed: false,
            is_empty: false,
            is_prepared: false,
            is_finished: AtomicBool::new(false),
            snapshots: Mutex::new(SnapshotCounter::new(status)),
        }
    }

    /// Creates the state for a server that has never been a member.
    pub fn unknown(ctx: &Context, node: NodeId) -> Self {
        Self {
            is_removed: changes_members(ctx),
            is_empty: true,
            ..Self::new(node, &ServerStatus::default())
        }
    }

    /// Kills a follower, deletes its data, and lets it rejoin as the store prescribes.
    pub async fn replace(ctx: &Context, node: &NodeId) -> Result<()> {
        if let Some(process) = ctx.process(node) {
            kill::ensure_dead(ctx, &process).await?;
        }
        let mut absent = Self::new(node.clone(), &ServerStatus::default());
        absent.wipe(ctx).await?;
        if !ctx.servers()?.rejoins_empty() {
            absent.remove(ctx).await?;
        }
        absent.start_and_catch_up(ctx).await.map(drop)
    }

    pub fn is_removed(&self) -> bool {
        self.is_removed
    }

    pub fn is_empty(&self) -> bool {
        self.is_empty
    }

    /// Returns whether all that is left of the rejoin is to wait for the server.
    pub fn is_finished(&self) -> bool {
        self.is_finished.load(Ordering::Relaxed)
    }

    /// Returns whether the removal has failed, so that a store that lists its members would refuse to add the server.
    pub async fn is_still_a_member(&self, ctx: &Context) -> bool {
        let Some(admin) = ctx
            .system
            .admin()
            .filter(|_| !self.is_empty && !self.is_prepared)
        else {
            return false;
        };
        let members = admin.members(&self.node).await.ok().flatten();
        members.is_some_and(|members| members.contains(&self.node))
            && ctx.process(&self.node).is_some()
    }

    /// Removes the server from the membership. Returns the time of the removal and the proof.
    pub async fn remove(&mut self, ctx: &Context) -> Result<Effect> {
        self.is_removed = true;
        let timeout = catch_up::timeout(ctx, CHANGE_TIMEOUT);
        let removed = ctx.admin()?.remove_member(&self.node, timeout).await;
        let at = ctx.clock.now();
        // A removal whose response was lost fails when it is repeated.
        let max_wait = if removed.is_ok() {
            WAIT_TIMEOUT
        } else {
            Duration::ZERO
        };
        match (
            await_listed(ctx, &self.node, false, max_wait).await,
            removed,
        ) {
            (Ok(proof), _) => Ok(Effect { at, proof }),
            (Err(error), Ok(())) => Err(error),
            (Err(_), Err(error)) => Err(error.into()),
        }
    }

    /// Stops the server gracefully, or kills it if that takes too long.
    pub async fn stop(&self, ctx: &Context) -> Result<()> {
        let stopped = ctx.servers()?.processes().stop(&self.node).await;
        match ctx.process(&self.node) {
            Some(process) if stopped.is_err() => kill::ensure_dead(ctx, &process).await,
            _ => Ok(stopped?),
        }
    }

    /// Deletes the data of the stopped server, and returns its size in bytes.
    pub async fn wipe(&mut self, ctx: &Context) -> Result<u64> {
        self.is_empty = true;
        self.snapshots = Mutex::new(SnapshotCounter::new(&ServerStatus::default()));
        let node = ctx.node(&self.node)?;
        let bytes = node
            .bytes(&systems::data_dir(node.as_ref()))
            .await
            .unwrap_or(0);
        ctx.servers()?.wipe(&self.node).await?;
        disks::persist_wipe(ctx, &self.node).await?;
        Ok(bytes)
    }

    /// Does everything that has to precede the start of the server.
    pub async fn prepare(&mut self, ctx: &Context) -> Result<()> {
        if self.is_prepared {
            return Ok(());
        }
        let timeout = catch_up::timeout(ctx, CHANGE_TIMEOUT);
        if self.is_removed {
            ctx.admin()?.register_member(&self.node, timeout).await?;
        }
        if self.is_empty {
            ctx.servers()?.prepare_empty(&self.node, timeout).await?;
            disks::persist_setup(ctx, &self.node).await?;
        }
        self.is_prepared = true;
        Ok(())
    }

    /// Starts the server, makes it a member, and waits until it has caught up. Returns the effect with its last status and the
    /// number of snapshots that it has counted.
    pub async fn start_and_catch_up(
        &mut self,
        ctx: &Context,
    ) -> Result<(Effect, ServerStatus, u64)> {
        let goal = Goal::set(ctx, &self.node).await;
        self.prepare(ctx).await?;
        let (node, began) = (&self.node, ctx.clock.now());
        let process = ctx.running_or_started(node).await?;
        let returned = async {
            let timeout = catch_up::timeout(ctx, CHANGE_TIMEOUT);
            if self.is_removed {
                ctx.admin()?.add_member(node, timeout).await?;
            } else if self.is_empty {
                ctx.servers()?.finish_rejoin(node, timeout).await?;
                self.is_finished.store(true, Ordering::Relaxed);
            }
            let mut effect = Effect::nothing(ctx);
            if self.is_removed {
                effect.proof =
                    await_listed(ctx, node, true, catch_up::timeout(ctx, WAIT_TIMEOUT)).await?;
            }
            let last = Mutex::new(ServerStatus::default());
            let count = |status: &ServerStatus| {
                self.snapshots.lock().observe(status);
                last.lock().clone_from(status);
            };
            let at = goal
                .await_reached(ctx, node, catch_up::timeout(ctx, WAIT_TIMEOUT), count)
                .await?;
            let (status, installed) = (last.into_inner(), self.snapshots.lock().total());
            if status
                .snapshots_installed
                .or(status.snapshots_installed_total)
                .is_some()
            {
                effect
                    .proof
                    .insert("images_installed".into(), json!(installed));
                effect
                    .proof
                    .insert("image_base".into(), json!(status.snapshot_last_base));
            }
            effect.proof.extend(proof_from([
                ("caught_up_to", goal.to_json()),
                ("caught_up_after_ms", json!((at - began) / 1_000_000)),
            ]));
            Ok((effect, status, installed))
        };
        // A fault that has killed the server cannot restart it until this function returns.
        let killed = async {
            while ctx.process(node).as_ref() == Some(&process) {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        };
        tokio::select! {
            biased;
            returned = unless_exited(ctx, node, returned) => returned,
            () = killed => Err(Error::Failed(format!("{node} was killed while it was returning"))),
        }
    }

    /// Waits until the server has counted a snapshot, which it may report late. Returns its status and the count.
    pub async fn await_snapshot(&self, ctx: &Context) -> Result<(ServerStatus, u64)> {
        let node = &self.node;
        let counted = View::until(ctx, WAIT_TIMEOUT, POLL_INTERVAL, |view| {
            let status = view.status(node).cloned();
            let counted = status.map(|status| (self.snapshots.lock().observe(&status), status));
            match counted {
                Some((installed @ 1.., status)) => Ok((status, installed)),
                _ => Err(Error::Failed(format!(
                    "{node} has caught up but reports no installed snapshot {WAIT_TIMEOUT:?} after it was added"
                ))),
            }
        });
        counted.await
    }
}

pub(crate) fn changes_members(ctx: &Context) -> bool {
    ctx.system
        .admin()
        .is_some_and(systems::Admin::changes_members)
}

/// Waits until the cluster lists the server as a voter or, if `is_member` is false, not at all. Returns the proof.
pub(crate) async fn await_listed(
    ctx: &Context,
    node: &NodeId,
    is_member: bool,
    timeout: Duration,
) -> Result<Map<String, Value>> {
    let query = || async {
        let view = View::take(ctx).await;
        let leader = view.leader();
        let status = leader
            .and_then(|leader| view.status(leader))
            .cloned()
            .unwrap_or_default();
        let listed = ctx.admin()?.members(node).await?;
        let voters = listed.map_or(status.voters, |listed| {
            listed.iter().map(NodeId::to_string).collect()
        });
        let is_among = |names: &[String]| names.iter().any(|name| name == node.as_str());
        let is_out = !voters.is_empty()
            && leader != Some(node)
            && !is_among(&voters)
            && !is_among(&status.learners);
        if if is_member { is_among(&voters) } else { is_out } {
            let mut proof = proof_from([("voters", json!(voters.join(" ")))]);
            proof.extend(leader.map(|leader| ("leader".into(), json!(leader.as_str()))));
            return Ok(proof);
        }
        let observed = match leader {
            Some(leader) => format!("{leader} reports the voters {}", voters.join(" ")),
            None if voters.is_empty() => view.summary(),
            None => format!("the members are {}", voters.join(" ")),
        };
        Err(if is_member {
            Error::Failed(format!("{node} was added but is not a member: {observed}"))
        } else {
            Error::NoEffect(format!(
                "{node} was removed but is still a member: {observed}"
            ))
        })
    };
    crate::until(timeout, POLL_INTERVAL, query).await
}
