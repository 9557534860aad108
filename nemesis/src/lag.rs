//! Lag: a follower is held away from its peers until the leader has compacted its log past it, so that
//! the log alone can't bring it back and the leader has to send an image.
//!
//! Proof: the leader's first log index lies beyond the next one that the follower needs; afterwards, the
//! follower counts an image more than before, of all the state or of what had changed, and has applied what
//! was committed when it returned.

use crate::definition::{Definition, Lasts, Need, Rhythm, Targets};
use crate::partition::{self, Partition};
use crate::{
    Aim, Context, Effect, Error, Kind, Nemesis, PlannedFault, Result, Stream, Target, View, links,
    proof_of,
};
use async_trait::async_trait;
use checker::history::faults::{FaultColor, FaultTraits};
use serde_json::json;
use std::time::Duration;
use systems::ServerStatus;
use testbed::NodeId;
use tokio::time::Instant;

/// Bounds the wait for the leader's compaction, and the one for the follower's return.
const WAIT_LIMIT: Duration = Duration::from_secs(30);
const POLL_PAUSE: Duration = Duration::from_millis(50);
/// What was under way when the links were cut must not arrive after all: kernels repeat it for as long as
/// a connection lives, so the follower is held away for longer than servers keep a silent one.
const LEAST_HOLD: Duration = Duration::from_secs(3);

pub static DEFINITION: Definition = Definition {
    name: "lag",
    description: "a follower is held away until the leader's log no longer reaches back to it",
    least_nodes: 3,
    needs: &[Need::Links, Need::CompactedLog],
    rhythm: Rhythm::Every(30_000),
    lasts: Lasts::UntilEffective(3_500),
    overhead_ms: 1_500,
    targets: Targets::Always(Target::Follower),
    traits: |_| FaultTraits {
        color: FaultColor::Sky,
        keeps_away: true,
        forces_image: true,
        ..FaultTraits::default()
    },
    create: |_| Box::new(Lag::default()),
};

#[derive(Default)]
pub struct Lag {
    partition: Partition,
    /// Set when the leader's log no longer reaches back to it.
    behind: Option<Behind>,
}

struct Behind {
    follower: NodeId,
    /// What it had received in its life when it was left behind.
    images: u64,
}

#[async_trait]
impl Nemesis for Lag {
    fn kind(&self) -> Kind {
        Kind::Lag
    }

    fn limit(&self) -> Duration {
        WAIT_LIMIT + Duration::from_secs(10)
    }

    fn aim(&self, fault: &PlannedFault, view: &View, stream: &mut Stream) -> Result<Aim> {
        let mut nodes = fault.target.resolve(view, stream)?;
        nodes.truncate(1);
        let cuts = links::isolate(&nodes, &view.nodes());
        Ok(partition::aim_at(nodes, cuts, view, None))
    }

    async fn inject(&mut self, ctx: &Context, aim: &Aim) -> Result<Effect> {
        let follower = aim.nodes[0].clone();
        let cut = self.partition.inject(ctx, aim).await?;
        let began = Instant::now();
        let passed = View::until(ctx, WAIT_LIMIT, POLL_PAUSE, |view| {
            let leader = view.leader().filter(|leader| **leader != follower);
            let ahead = leader.and_then(|leader| view.status(leader));
            let held = view.status(&follower);
            if let (Some(ahead), Some(held)) = (ahead, held)
                && began.elapsed() >= LEAST_HOLD
                && has_passed(ahead, held)
                // The others too: whoever leads when the follower returns must have left it behind.
                && view.answers().all(|(node, peer)| *node == follower || has_passed(peer, held))
            {
                return Ok((installed(held), ahead.first_index, held.last_index));
            }
            let first = ahead.and_then(|status| status.first_index);
            let last = held.and_then(|status| status.last_index);
            let or_unknown =
                |index: Option<u64>| index.map_or("unknown".into(), |index| index.to_string());
            Err(Error::NoEffect(format!(
                "in {WAIT_LIMIT:?} the leader's first log index ({}) did not pass the last one of {follower} ({}): write more, or checkpoint more often",
                or_unknown(first),
                or_unknown(last),
            )))
        });
        let (images, first, last) = passed.await?;
        self.behind = Some(Behind { follower, images });
        let mut proof = cut.proof;
        proof.extend(proof_of([
            ("cut_at", json!(cut.at)),
            ("leader_first_index", json!(first)),
            ("follower_last_index", json!(last)),
        ]));
        Ok(Effect::now(ctx, proof))
    }

    async fn heal(&mut self, ctx: &Context) -> Result<Effect> {
        let commit = match &self.behind {
            Some(_) => View::take(ctx).await.committed(),
            None => 0,
        };
        let mut effect = self.partition.heal(ctx).await?;
        let Some(behind) = self.behind.take() else {
            return Ok(effect);
        };
        let caught_up = View::until(ctx, WAIT_LIMIT, POLL_PAUSE, |view| {
            let follower = &behind.follower;
            let silent = || Error::Failed(format!("{follower} does not answer after its return"));
            let status = view.status(follower).ok_or_else(silent)?;
            let images = installed(status).saturating_sub(behind.images);
            match images > 0 && status.applied >= Some(commit) {
                true => Ok((
                    images,
                    status.snapshot_last_base,
                    status.snapshot_last_bytes,
                )),
                false => Err(Error::Failed(format!(
                    "{WAIT_LIMIT:?} after its return {follower} has applied {} of {commit} entries and installed {images} images",
                    status.applied.unwrap_or_default(),
                ))),
            }
        });
        let (images, base, bytes) = caught_up.await?;
        let since = ctx.clock.now().saturating_sub(effect.at) / 1_000_000;
        effect.proof.extend(proof_of([
            ("images_installed", json!(images)),
            ("image_base", json!(base)),
            ("image_bytes", json!(bytes)),
            ("caught_up_to", json!(commit)),
            ("caught_up_after_ms", json!(since)),
        ]));
        Ok(effect)
    }
}

/// Whether the log of one no longer holds the next entry that the other needs.
fn has_passed(ahead: &ServerStatus, held: &ServerStatus) -> bool {
    let indices = ahead.first_index.zip(held.last_index);
    indices.is_some_and(|(first, last)| first > last + 1)
}

/// Images that a server was sent, by the count that outlives restarts if it has one.
pub(crate) fn installed(status: &ServerStatus) -> u64 {
    let counted = status.snapshots_installed_total;
    counted.or(status.snapshots_installed).unwrap_or_default()
}
